package object

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/freshness"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/metadata"
)

// This file keeps writes from acting on outdated bucket settings. Versioning, Object Lock and default
// encryption start a new bucket epoch, so the drives reject older writers. Client requests also carry a
// freshness.Check, which covers all other settings.

// catchUpTimeout is how long a request that drives have rejected waits for their nodes' state.
const catchUpTimeout = 2 * time.Second

// errBucketChanged ends a round whose place has an outdated revision of the bucket.
var errBucketChanged = errs.E("object", errs.Conflict, "the bucket's settings have changed")

// defaults records the decisions that a write has based on the bucket's defaults.
type defaults struct {
	// encrypted is set if the data was prepared for the default encryption of config.
	encrypted bool
	config    *bucket.Config
	// retained is the new version if it has no retention of its own. Each round must copy it.
	retained *metadata.Version
}

// useDefaultEncryption records that the caller has chosen the encryption by the settings in handle. It
// fails if they have changed since, and so does every later refresh of p.
func (p *place) useDefaultEncryption(op string, handle Bucket) error {
	p.defaults.encrypted, p.defaults.config = true, handle.Config
	return p.checkEncryption(op)
}

func (p *place) checkEncryption(op string) error {
	choice := func(c *bucket.Config) (algorithm [2]string) {
		if e := c.Encryption(); e != nil {
			algorithm = [2]string{e.Algorithm, e.KeyID}
		}
		return algorithm
	}
	if p.defaults.encrypted && choice(p.defaults.config) != choice(p.bucket.Config) {
		return errs.E("object."+op, errs.Unavailable, "the bucket's default encryption changed during the request; send the request again")
	}
	return nil
}

// reapplyDefaults updates a write after the bucket of its place p has been refreshed. was is the
// previous configuration.
func (s *Store) reapplyDefaults(ctx context.Context, op string, p *place, was *bucket.Config) error {
	if err := p.checkEncryption(op); err != nil {
		return err
	}
	v := p.defaults.retained
	if v == nil || was.Retention() == p.bucket.Config.Retention() {
		return nil
	}
	v.RetainMode, v.RetainUntil = 0, 0
	return s.retain(ctx, op, p, v)
}

// checkSettings completes the request's freshness.Check once a round has its promises. It returns
// errBucketChanged if the round must be repeated with the current revision of the bucket.
func (s *Store) checkSettings(ctx context.Context, p *place) error {
	changed, err := freshness.AfterQuorum(ctx)
	if err != nil || !changed || p.checked {
		return err
	}
	p.checked = true
	b, _ := s.control.BucketByID(p.bucket.ID)
	if b.Epoch != p.bucket.Epoch || b.Versioning != p.bucket.Versioning || b.Config != p.bucket.Config {
		return errBucketChanged
	}
	return nil
}

// advancedLocally reports whether the local state has a newer layout or bucket epoch than p. If not, it
// first catches up with the nodes that have replied, which needs no leader.
func (s *Store) advancedLocally(ctx context.Context, p *place) bool {
	advanced := func() bool {
		b, ok := s.control.BucketByID(p.bucket.ID)
		// Only the leader knows whether a deletion is still in progress.
		return ok && !b.Deleting && (b.Epoch != p.bucket.Epoch || s.control.Layout().Number() != p.layout.Number())
	}
	if s.c.Freshness == nil {
		return false
	}
	if !advanced() {
		ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
		defer cancel()
		_ = s.c.Freshness.CatchUp(ctx, freshness.Mark{}) // After an error, the caller asks the leader.
	}
	return advanced()
}

// fenceSettings makes the drives reject writers that have missed a change of b's versioning, Object Lock
// or default encryption. It runs even if the request has changed nothing, because an earlier attempt may
// have stopped before its fence.
func (s *Store) fenceSettings(ctx context.Context, op string, b Bucket) error {
	if s.drives == nil || !s.c.Features.Supports(upgrade.CurrentSettings) { // A draft has no drives.
		return nil
	}
	b, err := s.bucket(ctx, op, b, true)
	if err != nil || b.Epoch == 1 {
		return err
	}
	if err := s.fenceDrives(ctx, b, false); err != nil {
		return &errs.Error{Op: "object." + op, Kind: errs.Unavailable, Err: err,
			Msg: "the setting is stored, but too few drives are online to enforce it; bring the drives back online, and repeat the request"}
	}
	return nil
}
