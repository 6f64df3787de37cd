package rebalance

import (
	"context"
	"slices"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

// This file keeps partitions without a quorum from delaying the rebuild of the others.

// noQuorumAdvice ends the errors of jobs that wait for partitions without a quorum.
const noQuorumAdvice = "; bring the drives back, or see `ostraka admin lost accept`"

var (
	errNotJoined  = errs.E("rebalance.join", errs.Unavailable, "some partitions could not be reassigned yet: too few of their drives respond"+noQuorumAdvice)
	errUnreadable = errs.E("rebalance.fillPage", errs.Unavailable, "some partitions have no read quorum"+noQuorumAdvice)
)

// findsAllRecords reports whether a walk without the offline drives finds every record that still
// exists. Each partition needs a read quorum, to which empty drives do not count, or all of its
// surviving members.
func (h *Filler) findsAllRecords(l *placement.Layout, offline, empty []uint16) bool {
	unusable := func(num uint16) bool { return slices.Contains(offline, num) || slices.Contains(empty, num) }
	mayReturn := func(num uint16) bool { return slices.Contains(offline, num) && !h.Retired(num) }
	for p := range l.Partitions() {
		if g := l.Group(p); cluster.Survivors(g, unusable) < g.Quorum.R && slices.ContainsFunc(g.Drives, mayReturn) {
			return false
		}
	}
	return true
}

// lacksWriteQuorum reports whether a partition cannot be written until retired members are
// replaced.
func lacksWriteQuorum(g placement.Group, retired func(uint16) bool) bool {
	return cluster.Survivors(g, retired) < g.Quorum.W
}

// partialState is the progress of fillPartially.
type partialState struct {
	Partitions int // the number of the drive's partitions at the start of the walk
	After      sweep.Cursor
	Walked     bool
}

// fillPartially rebuilds what it can while a replacement waits for partitions without a quorum. It
// ignores records that fail, because the replacement does not finish without a complete walk.
func (h *Rebuilds) fillPartially(ctx context.Context, b *rebuild, urgent func() bool) error {
	to, ok := h.Drive(b.Replacement.New)
	partitions := len(h.Layout().PartitionsOf(b.Replacement.New))
	if !ok || partitions == 0 {
		return nil
	}
	s := &b.state.Partial
	if s.Partitions != partitions {
		*s = partialState{Partitions: partitions}
	}
	f := &filling{state: &b.state.fillState, drives: map[uint16]node.Drive{to.Num(): to}, show: func() { h.show(b, func(*health.Job) {}) }}
	for !s.Walked && !h.Paused() && !h.joinPending() && !urgent() {
		l := h.Layout()
		online, offline := h.Members(l)
		page, err := sweep.Read(ctx, h.Env, l, online, s.After.Address(), nil)
		if err != nil {
			return err
		}
		if err := h.Pace.Take(ctx, len(page.List)*work.NominalBytes); err != nil {
			return err
		}
		h.filler.copyRegisters(ctx, f, l, slices.DeleteFunc(page.List, func(r sweep.Register) bool {
			return cluster.Survivors(r.Group, func(num uint16) bool { return slices.Contains(offline, num) }) < r.Group.Quorum.R
		}))
		if ctx.Err() != nil {
			return ctx.Err()
		}
		s.After, s.Walked = sweep.CursorOf(page.Next), !page.More
		if err := work.Save(ctx, to, work.JobRebuild, &b.state); err != nil {
			return err
		}
		f.show()
	}
	return nil
}
