package cluster

import (
	"context"
	"fmt"
	"math"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/placement"
)

// This file creates the first layout of a new cluster. Until then, the cluster has a placeholder
// layout from its first node. Without a bucket, no metadata record can have been written, so the
// whole layout can be replaced without contacting any drive. That happens at one of two times:
//
//   - Once an expected number of nodes have joined. Until then, buckets cannot be created, and the
//     object layer treats the cluster as having no layout.
//   - If no number is expected, before the leader creates the first bucket.

// Expectation describes the nodes that a new cluster waits for before it creates its first layout.
type Expectation struct {
	Nodes uint32 // number of storage nodes; 0 if the cluster is not waiting
	// UntilFirstBucket is set instead of Nodes if the first layout uses the nodes that have joined
	// when the first bucket is created. It requires upgrade.LayoutAtFirstBucket.
	UntilFirstBucket bool
	// Profile and Reduced are the erasure profiles of the first layout. If zero, they are chosen
	// when the layout is created.
	Profile, Reduced erasure.Profile
}

// maxExpected is the maximum value of Expectation.Nodes.
const maxExpected = maxNodes

// waitingMessage returns the reason why the cluster rejects new buckets.
func (e Expectation) waitingMessage() string {
	return fmt.Sprintf("the new cluster is waiting for %d storage nodes before it creates its first layout", e.Nodes)
}

// Expects returns the cluster's Expectation. Its field Nodes is 0 if the cluster is not waiting.
func (s *State) Expects() Expectation { return s.expectation }

// LayoutAwaitsBucket reports whether the first bucket will cause the first layout to be created. An
// operator who has applied a plan or replaced a drive has chosen the layout already.
func (s *State) LayoutAwaitsBucket() bool {
	return s.expectation.UntilFirstBucket && s.IsPristine() && s.lastReplacement == 0
}

// prepareFirstBucket calls Config.BeforeFirstBucket if the encoded change creates the first bucket.
// The leader calls it before it proposes a change.
func (c *Control) prepareFirstBucket(raw []byte) error {
	if c.config.BeforeFirstBucket == nil || !c.State().LayoutAwaitsBucket() {
		return nil
	}
	cmd, err := decodeCommand(raw)
	if err != nil || cmd.op != opCreateBucket {
		return err
	}
	return c.config.BeforeFirstBucket()
}

// IsPristine reports whether no data has ever been stored under the layout.
func (s *State) IsPristine() bool {
	return s.nextBucketID == 1 && len(s.retired) == 0 && len(s.replacements) == 0 && s.moves.plan == nil
}

// Expect makes a new cluster wait for nodes before it creates its first layout. It may be called
// again while the cluster is waiting. Once a bucket has been created or a drive replaced, the error
// is of kind Precondition.
func (c *Control) Expect(ctx context.Context, e Expectation) error {
	if (e.Nodes == 0) != e.UntilFirstBucket || e.Nodes > maxExpected {
		return errs.E("cluster.Expect", errs.Invalid,
			fmt.Sprintf("the expected number of nodes must be between 1 and %d", maxExpected))
	}
	_, _, err := c.submitIdempotent(ctx, &command{op: opExpect, value: e.append(nil)})
	return err
}

// LayOut installs layout as the first layout, which ends the wait that Expect started. The drives
// of layout must already have drive numbers. The number argument is the layout number that the
// caller last saw; if the layout has changed since, the error is of kind Stale.
func (c *Control) LayOut(ctx context.Context, layout *placement.Layout, number uint64) error {
	_, _, err := c.submitIdempotent(ctx, &command{op: opLayOut, layout: layout, epoch: number})
	return err
}

// applyBootstrap applies opExpect and opLayOut.
func (s *State) applyBootstrap(next *State, cmd *command) (any, error) {
	reject := func(kind errs.Kind, msg string) (any, error) { return nil, errs.E("cluster.apply", kind, msg) }
	if !s.IsPristine() {
		return reject(errs.Precondition, "the cluster has already stored data; use a layout plan to change its layout")
	}
	if cmd.op == opExpect {
		e, err := decodeExpectation(cmd.value)
		if err != nil {
			return nil, err
		}
		next.expectation = e
		return nil, nil
	}

	switch {
	case s.expectation.Nodes == 0 && !s.LayoutAwaitsBucket():
		return reject(errs.Precondition, "the cluster already has its first layout")
	case cmd.layout == nil || cmd.layout.Bits() != s.layout.Bits():
		return reject(errs.Invalid, "the new layout must have as many partitions as the current layout")
	case cmd.epoch != s.layout.Number():
		return reject(errs.Stale,
			fmt.Sprintf("the current layout is %d, but the request was made for layout %d", s.layout.Number(), cmd.epoch))
	}

	layout, err := cmd.layout.Succeeding(s.layout)
	if err != nil {
		return nil, err
	}
	next.layout = layout // the commit point of the first layout
	// If the first bucket fails to be created now, its next attempt includes later nodes.
	if !s.expectation.UntilFirstBucket {
		next.expectation = Expectation{}
	}
	return nil, nil
}

func (e Expectation) append(b []byte) []byte {
	b = fields.AppendUint(b, 1, uint64(e.Nodes))
	b = fields.AppendUint(b, 2, uint64(e.Profile.Data))
	b = fields.AppendUint(b, 3, uint64(e.Profile.Parity))
	b = fields.AppendUint(b, 4, uint64(e.Reduced.Data))
	b = fields.AppendUint(b, 5, uint64(e.Reduced.Parity))
	if e.UntilFirstBucket {
		b = fields.AppendUint(b, 6, 1)
	}
	return b
}

func decodeExpectation(b []byte) (e Expectation, err error) {
	err = eachField(b, func(f field) (bool, error) {
		limit := uint64(math.MaxUint8)
		switch f.num {
		case 1:
			e.Nodes = uint32(f.integer)
			limit = maxExpected
		case 2:
			e.Profile.Data = uint8(f.integer)
		case 3:
			e.Profile.Parity = uint8(f.integer)
		case 4:
			e.Reduced.Data = uint8(f.integer)
		case 5:
			e.Reduced.Parity = uint8(f.integer)
		case 6:
			e.UntilFirstBucket = f.integer == 1
			limit = 1
		default:
			return false, nil
		}
		if f.integer > limit {
			return true, errMalformed()
		}
		return true, nil
	})
	return e, err
}
