package cluster

import (
	"context"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
)

// Version is the cluster version at which this build creates and finalizes a store.
const Version = upgrade.Version

// Supports reports whether all nodes of the cluster, including future ones, understand a feature.
// Once it is true it stays true. Code that applies a Raft command must call Supports on the state
// to which the command is being applied.
func (s *State) Supports(f *upgrade.Feature) bool { return f.SupportedAt(s.Version) }

// Supports is State.Supports for the current state. It can be used as an upgrade.Gate.
func (c *Control) Supports(f *upgrade.Feature) bool { return c.State().Supports(f) }

// Finalize raises the cluster version to Version, which locks out older builds permanently. The
// caller must have checked that all members, including offline ones, support that version.
func (c *Control) Finalize(ctx context.Context) error { return c.FinalizeAt(ctx, Version) }

// FinalizeAt is like Finalize for a version up to Version.
func (c *Control) FinalizeAt(ctx context.Context, version uint64) error {
	if c.State().Version >= version {
		return nil
	}
	_, _, err := c.submitIdempotent(ctx, &command{op: opFinalize, version: version})
	return errs.Wrap("cluster.Finalize", err)
}

// BelowOldest reports whether the store exists, and must be raised to upgrade.Oldest before this build
// can serve it; see package barrier.
func (s *State) BelowOldest() bool { return s.Initialized() && s.Version < upgrade.Oldest }

// AtVersionZero reports whether the store predates cluster versions, or does not exist yet. Until the
// barrier has raised such a store, it can hold no documents, and gateways of release 0.8.0 are Raft
// learners that need its secrets.
func (s *State) AtVersionZero() bool { return s.follows(withoutDocuments) }

// AwaitOldest blocks while State.BelowOldest is true. It returns false if ctx is done first.
func (c *Control) AwaitOldest(ctx context.Context) bool {
	for {
		changed := c.Changed()
		if !c.State().BelowOldest() {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}
