package verify

import (
	"context"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/upkeep/heal"
	"github.com/ostraka/ostraka/upkeep/sweep"
)

// A drive that goes offline, even briefly, invalidates the result of the last integrity check. The
// drive may have missed writes, or its file system may have lost files.
//
// A partial check makes the result valid again. It examines every register whose partition includes
// that drive. It verifies that the register has equal rows on all members, and that each of its
// shards on that drive is present with the correct length. Problems are repaired as in a full
// check. The partial check skips the shards of other drives and reads no shard contents. Corrupt
// bytes are left to the scrubs, as usual.
//
// The coordinator runs the partial check between full checks. The partial check starts over if
// another drive goes offline or the process restarts.

// partialCheckState is the state of the partial check, which examines drives that came back online.
// Only the jobs goroutine uses it.
type partialCheckState struct {
	Seen      uint64 // the result of Doubts.Events when the current partial check started
	Running   bool
	cursor    sweep.Cursor
	started   time.Time
	shards    int64
	notBefore time.Time // earliest start of the next partial check
}

// partialCheckDelayFactor is the delay between partial checks, as a multiple of their duration.
// Without it, a drive that repeatedly goes offline would keep the other drives busy with checks.
const partialCheckDelayFactor = 4

// PartialCheckDue reports whether a partial check is enough to make the last result valid again. A
// partial check examines only the drives that came back online.
func (c *Check) PartialCheckDue(state *checkState) bool {
	return state.Tainted == heal.WasAway && !state.Verified.IsZero() && state.Begun.IsZero() && c.CheckEvery >= 0 && !c.Paused()
}

// runPartialCheck runs the partial check of returned drives, if no other work is pending.
func (c *Check) runPartialCheck(ctx context.Context) error {
	state, partial := &c.state, &c.partial
	layout := c.Layout()
	online, offline := c.Members(layout)
	driveEvents := c.doubts.Events()
	if !c.PartialCheckDue(state) || len(offline) > 0 || c.Replacing() || c.PlanOpen() || c.returned.Pending() ||
		!c.passes.Idle() || c.Now().Before(partial.notBefore) {
		partial.Running = false
		return nil
	}
	for _, drive := range online {
		if rebuilding, err := c.Incomplete(ctx, drive); rebuilding || err != nil {
			return err
		}
	}
	if !partial.Running || partial.Seen != driveEvents {
		partial.Running, partial.Seen, partial.cursor, partial.started, partial.shards = true, driveEvents, nil, c.Now(), 0
	}
	returnedDrives := state.Away
	if len(returnedDrives) == 0 { // saved by a release that did not record the drives
		for _, member := range layout.Drives() {
			returnedDrives = append(returnedDrives, member.Num)
		}
	}
	includesDrive := func(driveNum uint16) bool { return slices.Contains(returnedDrives, driveNum) }
	keySlices := sweep.SlicesWith(layout, includesDrive)
	for more := len(keySlices) > 0; more; {
		if c.Paused() || !c.isCoordinator() || c.Replacing() || c.PlanOpen() {
			return nil // resumed later
		}
		if c.doubts.Wanted() {
			return nil // the requested full check supersedes it
		}
		page, err := c.verifyPage(ctx, layout, online, partial.cursor.Address(), keySlices, confirmPresence, includesDrive)
		if err != nil {
			return errs.Wrap("verify.runPartialCheck", err)
		}
		if page.findings > page.repaired+int64(len(page.lost)) {
			return errs.E("verify.runPartialCheck", errs.Unavailable, "some problems could not be repaired yet")
		}
		partial.shards += page.shards
		partial.cursor, more = sweep.CursorOf(page.next), page.more
		if c.doubts.Events() != partial.Seen {
			return nil // the next call starts over
		}
	}
	if _, offline := c.Members(layout); len(offline) > 0 || layout.Number() != c.Layout().Number() {
		return nil
	}
	partial.Running = false
	if err := c.persistTaint(ctx); err != nil {
		return err
	}
	if c.doubts.Events() != partial.Seen || state.Tainted != heal.WasAway {
		return nil
	}
	previousState := *state
	state.Tainted, state.Away = "", nil
	// Commit point: the last result is valid again.
	if err := c.saveState(ctx); err != nil {
		*state = previousState
		return err
	}
	now := c.Now()
	partial.notBefore = now.Add(partialCheckDelayFactor * now.Sub(partial.started))
	c.mu.Lock()
	c.publishedState = *state
	c.mu.Unlock()
	c.Logger.Info("checked the drives that came back online; no data is missing", "drives", returnedDrives,
		"shards", partial.shards)
	return nil
}

// mergeDrives adds the drives of the second list to the first list. It returns the result and
// reports whether any drive was added.
func mergeDrives(drives, added []uint16) ([]uint16, bool) {
	changed := false
	for _, driveNum := range added {
		if !slices.Contains(drives, driveNum) {
			drives, changed = append(slices.Clone(drives), driveNum), true
		}
	}
	return drives, changed
}
