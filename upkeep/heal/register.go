package heal

import (
	"context"
	"errors"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/work"
)

// outcome is the result of an attempt to repair a register.
type outcome uint8

const (
	failed   outcome = iota // an error occurred, or damage remains; retry
	changed                 // no damage remains, but a concurrent write created a state that is not verified; retry
	blocked                 // repaired as far as possible while drives are offline
	Verified                // verified on every drive; released data is waiting for its grace period to pass
	whole                   // verified on every drive, and nothing is left to do
)

// Repairs brings individual registers up to date with their chosen state.
type Repairs struct {
	*work.Env
	Lists   *Lists
	Shards  *Shards
	tombs   *Tombs
	garbage *Garbage
	lost    *Lost
}

// NewRepairs returns a Repairs that uses the given components.
func NewRepairs(lists *Lists, shards *Shards, tombs *Tombs, garbage *Garbage) *Repairs {
	return &Repairs{Env: lists.Env, Lists: lists, Shards: shards, tombs: tombs, garbage: garbage, lost: NewLost(lists.Logger)}
}

// repairRegister brings the shards and rows of one register up to date with its chosen state. It
// then removes the members that it verified from the repair rows.
func (h *Repairs) repairRegister(ctx context.Context, t *task) (outcome, error) {
	const op = "heal.register"
	l := h.Layout()
	g := l.Group(l.PartitionOf(t.Addr.Bucket, t.Addr.Key))
	_, ok, err := h.Buckets.BucketEpoch(ctx, t.Addr.Bucket)
	if err != nil {
		return failed, errs.Wrap(op, err)
	}
	// Use the highest bucket epoch to bypass the fence of a bucket deletion. That is safe, because
	// a repair proposes nothing new.
	read := metadata.ReadOptions{BucketEpoch: ^uint64(0)}
	if !ok {
		// The bucket was deleted after it had been fenced against writes and verified to be empty.
		// The released data of its last objects may still be on the drives.
		view, err := h.Meta.Read(ctx, g, t.Addr, read)
		if err == nil && view.State != nil && view.State.Current != nil {
			// The register still has a version. It comes from a write that only a few drives had
			// accepted when the bucket was checked for emptiness, and none of those drives took
			// part in the check. The write was never acknowledged, and nothing else would remove
			// it.
			if err = h.garbage.writeTombstone(ctx, g, ^uint64(0), t.Addr); err == nil {
				view, err = h.Meta.Read(ctx, g, t.Addr, read)
			}
		}
		if err != nil {
			return failed, errs.Wrap(op, err)
		}
		// A member that missed the tombstone still references the data in its row. Update the
		// members now. Otherwise such a member would never delete the data: not as garbage, not as
		// an orphan, and not through State.Dead.
		var here []int
		for pos, num := range g.Drives {
			if _, ok := h.Drive(num); ok {
				here = append(here, pos)
			}
		}
		if err := h.Meta.Resync(ctx, g, t.Addr, here); err != nil {
			return failed, errs.Wrap(op, err)
		}
		// the bucket is deleted, so none of the register's data needs to be verified
		t.sound = &sound{state: work.StateOf(view), epoch: g.Epoch, layout: l.Number()}
		switch done, err := h.garbage.collectDeadList(ctx, t.Addr, view.State); {
		case err != nil || len(here) < len(g.Drives):
			return blocked, err
		case !done:
			return Verified, nil
		}
		return whole, h.Lists.clear(ctx, t, g, nil, t.positions)
	}
	view, err := h.Meta.Read(ctx, g, t.Addr, read)
	if err != nil {
		return failed, errs.Wrap(op, err)
	}
	var bad bad
	var fails []error
	narrow := true // all shards are in the register's own partition
	err = h.Bodies(ctx, g, t.Addr, view, func(d *metadata.Data) error {
		narrow = narrow && d.Chunks() <= 1
		for i := range d.Chunks() {
			b, err := h.Shards.Chunk(ctx, l, g, t.Addr, d, i)
			bad.away, bad.damaged = append(bad.away, b.away...), bad.damaged+b.damaged
			fails = append(fails, err)
		}
		return ctx.Err()
	})
	if err = errors.Join(append(fails, err)...); err != nil {
		if errors.Is(err, ErrLost) {
			err = h.confirmLoss(ctx, t, l, g, view, err)
		}
		return failed, errs.Wrap(op, err)
	}
	var here []int // indexes of the online members
	var done []uint8
	away := slices.Clone(bad.away)
	// The variable unnamed is true if a member could not be checked and no repair row lists that
	// member. The unsettled mark that a write left may then be the only record that the member is
	// missing something.
	unnamed := false
	for pos, num := range g.Drives {
		// the drive was offline during the shard check, but may be online again
		missed := slices.Contains(bad.away, num)
		unnamed = unnamed || missed && !slices.Contains(t.positions, uint8(pos))
		if _, ok := h.Drive(num); !ok {
			away = append(away, num)
			continue
		}
		here = append(here, pos)
		if !missed {
			done = append(done, uint8(pos))
		}
	}
	// Update the rows only after the shards. Updating the rows also removes the register's
	// unsettled mark, which until then is the record that shards may be missing. If some shards are
	// still missing, first add a repair row to take over that role.
	settled := work.StateOf(view)
	if unnamed && len(t.unsettled) == 0 {
		settled = metadata.Ballot{} // the zero ballot keeps the unsettled marks on other drives
	}
	if len(bad.away)+bad.damaged > 0 && len(t.repair) == 0 || unnamed && len(t.unsettled) > 0 {
		if err := h.Lists.keep(ctx, t, g); err != nil {
			return failed, errs.Wrap(op, err)
		}
	}
	if err := h.Meta.ResyncVerified(ctx, g, t.Addr, here, settled); err != nil {
		return failed, errs.Wrap(op, err)
	}
	// Only this state was verified, so check that the register has not changed.
	again, err := h.Meta.Read(ctx, g, t.Addr, read)
	if err != nil {
		return failed, errs.Wrap(op, err)
	}
	if bad.damaged > 0 {
		return failed, nil
	}
	if !work.SameState(view, again) {
		return changed, nil
	}
	t.sound = &sound{state: work.StateOf(again), away: away, wide: !narrow, epoch: g.Epoch, layout: l.Number()}
	if len(away) == 0 && len(t.positions) > 1 && awaitsCollection(again.State) {
		// The repair rows stay until the released data is deleted. Remove the verified members now,
		// so that they do not count as incomplete if another drive fails in the meantime. This must
		// precede the deletion, which changes the verified state.
		if err := h.Lists.clearRows(ctx, t, g, again, done, true); err != nil {
			return failed, errs.Wrap(op, err)
		}
	}
	over, err := h.garbage.collectDeadList(ctx, t.Addr, again.State)
	switch {
	case !narrow && len(bad.away) > 0:
		// Keep all repair rows. They can list only members of the register's own partition. They
		// therefore cannot say which drive is missing a shard of a chunk in another partition.
		return blocked, err
	case len(away) > 0 || err != nil:
		// Remove the verified members from the repair rows. Otherwise every drive that ever missed
		// a write would appear incomplete until the last offline drive returns. Offline members
		// stay in the repair rows, and the drives keep their unsettled marks. A repair row is also
		// kept if released data is still waiting to be deleted.
		return blocked, errors.Join(err, h.Lists.clearRows(ctx, t, g, again, done, !over))
	case !over:
		return Verified, nil
	}
	if again.State != nil && again.State.Current == nil {
		h.tombs.Hint(&t.Addr)
	}
	return whole, h.Lists.clear(ctx, t, g, again, done)
}

// confirmLoss confirms and records that a register's data has too few shards. It still updates the
// rows, and keeps a repair row on the lists.
func (h *Repairs) confirmLoss(ctx context.Context, t *task, l *placement.Layout, g placement.Group, view *metadata.View, lost error) error {
	// Shards that are being moved can be located only with the current layout. If the search used
	// an older layout, not finding them does not prove that they are lost.
	now := h.Layout()
	err := h.Bodies(ctx, g, t.Addr, view, func(d *metadata.Data) error {
		for i := range d.Chunks() {
			if work.ChunkGroup(l, g, d, i).Epoch != work.ChunkGroup(now, now.Group(g.Partition), d, i).Epoch {
				return errs.E("heal.foundLost", errs.Conflict, "the partition moved to other drives during the check")
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	again, err := h.Meta.Read(ctx, g, t.Addr, metadata.ReadOptions{BucketEpoch: ^uint64(0)})
	if err != nil {
		return err
	}
	if !work.SameState(view, again) {
		return errs.E("heal.foundLost", errs.Conflict, "the record changed concurrently")
	}
	if len(t.repair) == 0 {
		if err := h.Lists.keep(ctx, t, g); err != nil {
			return err
		}
	}
	var here []int
	for pos, num := range g.Drives {
		if _, ok := h.Drive(num); ok {
			here = append(here, pos)
		}
	}
	if err := h.Meta.ResyncVerified(ctx, g, t.Addr, here, work.StateOf(again)); err != nil {
		return err
	}
	h.lost.addLost(t.Addr)
	return lost
}

// ErrUnkept reports that a register could not be repaired and that no drive stored a repair row for
// it. The caller must not advance past the register.
var ErrUnkept = errs.E("heal.mend", errs.Unavailable, "failed to queue the unfinished repair: no drive could store it")

// RepairRecord repairs a register immediately. If the repair is incomplete, it adds a repair row.
// If that fails too, the error includes ErrUnkept.
func (h *Repairs) RepairRecord(ctx context.Context, a metadata.Address) (outcome, error) {
	got, err := h.repairRegister(ctx, &task{Addr: a, Key: string(a.AppendTo(nil))})
	if got < Verified || err != nil {
		if kept := h.Lists.Ask(ctx, a); kept != nil {
			return got, errors.Join(ErrUnkept, kept, err)
		}
		h.Lists.Nudge()
	}
	return got, err
}
