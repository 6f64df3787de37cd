package heal

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

// TombstoneCollector removes tombstones. A tombstone can be dropped when all members are online and
// have stored it as decided (metadata.DropTombstones). Until then, listings have to skip it.
// TombstoneCollector learns of possible tombstones through hints, which come from the garbage rows
// that deletions leave and from every walk. Once per OrphanEvery it also scans each drive for
// tombstones that it missed.
type TombstoneCollector struct {
	*work.Env
	workLists     *Lists
	interval      time.Duration // interval between scans for missed tombstones
	maxCandidates int           // maximum number of entries in the map of candidates, TombstoneCollector.candidates
	sweep         *sweep.Sweep[sweep.Periodic, metadata.RegisterRow]
	Dropped       atomic.Uint64 // tombstones dropped

	mu         sync.Mutex                     // guards the fields below
	candidates map[string]*tombstoneCandidate // registers that may be tombstones, by address
	// slicesToRescan records hints that were discarded because the map of candidates was full. It
	// maps the hint's slice of the key hash space to the time when that happened.
	slicesToRescan map[uint16]time.Time
	// slicesAwaitingDrives records discarded hints for tombstones that are blocked by an offline
	// drive. It maps the hint's slice of the key hash space to one such register in the slice.
	slicesAwaitingDrives map[uint16]metadata.Address
	// garbageHintedUntil holds, for each drive, a Unix time in nanoseconds. Garbage older than
	// that has already been passed to Hint.
	garbageHintedUntil map[uint16]int64
}

// NewTombstoneCollector returns a TombstoneCollector that scans each drive for missed tombstones
// once per the given interval.
func NewTombstoneCollector(env *work.Env, workLists *Lists, interval time.Duration) *TombstoneCollector {
	t := &TombstoneCollector{Env: env, workLists: workLists, interval: interval, maxCandidates: maxTombstoneCandidates,
		candidates: make(map[string]*tombstoneCandidate), slicesToRescan: make(map[uint16]time.Time),
		slicesAwaitingDrives: make(map[uint16]metadata.Address), garbageHintedUntil: make(map[uint16]int64)}
	t.sweep = sweep.NewSweep(env, work.JobTombs, func(state *sweep.Periodic) *sweep.Walk { return &state.Walk },
		sweep.Registers, t)
	return t
}

type tombstoneCandidate struct {
	addr     metadata.Address
	dueAt    time.Time
	attempts int
	// members holds the sorted drives of the tombstone's partition while the tombstone is being
	// dropped.
	members []uint16
}

const (
	maxTombstoneCandidates = 1 << 16 // see TombstoneCollector.maxCandidates
	tombstoneBatchSize     = 4096    // registers per batch
	// tombstoneConcurrency is the number of concurrent requests, each for up to metadata.MaxMany
	// registers.
	tombstoneConcurrency = 2
	maxTombstoneAttempts = 8 // after this many attempts, a tombstone is left to the next walk
	// tombstoneDelay is the delay between a hint and the attempt to drop, which lets the decision
	// reach all members.
	tombstoneDelay = 10 * time.Second
	// longestTombstoneWait is how long further attempts wait for a tombstone whose sequence number is
	// ahead of the clock.
	longestTombstoneWait = 10 * time.Minute
	// garbageVisibilityDelay is the maximum delay before new garbage becomes visible.
	garbageVisibilityDelay = 2 * time.Second
)

// Hint records a register that may be a tombstone.
func (t *TombstoneCollector) Hint(addr *metadata.Address) { t.addCandidate(addr, tombstoneDelay) }

// HintGarbage calls Hint for the registers in a drive's garbage list, which must be sorted oldest
// first. The argument truncated is true if the list was truncated.
//
// Every pass sees the same garbage until its grace period ends. Hint is nevertheless called only
// once per entry, or twice if the entry is very recent.
func (t *TombstoneCollector) HintGarbage(drive uint16, rows []metadata.GarbageRow, truncated bool) {
	garbageVisibleBefore := t.Now().Add(-garbageVisibilityDelay).UnixNano()
	t.mu.Lock()
	hintGarbageFrom := min(t.garbageHintedUntil[drive], garbageVisibleBefore) // the clock may have been set back
	t.garbageHintedUntil[drive] = garbageVisibleBefore
	if truncated {
		t.garbageHintedUntil[drive] = min(garbageVisibleBefore, rows[len(rows)-1].At)
	}
	t.mu.Unlock()
	for i := range rows {
		if rows[i].At >= hintGarbageFrom {
			t.Hint(&rows[i].Address)
		}
	}
}

// addCandidate schedules an attempt to drop a register after a delay.
func (t *TombstoneCollector) addCandidate(addr *metadata.Address, delay time.Duration) {
	now := t.Now()
	key := string(addr.AppendTo(nil))
	blocked := t.blockedByOfflineDrive(t.Layout(), addr)
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.candidates[key] != nil:
	case blocked && len(t.candidates) >= t.maxCandidates/2:
		t.slicesAwaitingDrives[placement.Slice(addr.Bucket, addr.Key)] = *addr
	case len(t.candidates) < t.maxCandidates:
		t.candidates[key] = &tombstoneCandidate{addr: *addr, dueAt: now.Add(delay)}
	default:
		t.slicesToRescan[placement.Slice(addr.Bucket, addr.Key)] = now
	}
}

// blockedByOfflineDrive reports whether a member of the register's partition is offline, which
// prevents dropping its tombstone. Blocked tombstones may fill only half of the map of candidates,
// so that other tombstones can still be dropped.
func (t *TombstoneCollector) blockedByOfflineDrive(layout *placement.Layout, addr *metadata.Address) bool {
	return layout != nil && slices.ContainsFunc(layout.Group(layout.PartitionOf(addr.Bucket, addr.Key)).Drives, func(driveNum uint16) bool {
		_, ok := t.Drive(driveNum)
		return !ok
	})
}

// Drop drops the due tombstones whose members are all online.
func (t *TombstoneCollector) Drop(ctx context.Context) error {
	layout := t.Layout()
	t.dropDueTombstones(ctx, layout)
	return t.rescanForDiscardedHints(ctx, layout)
}

// dropDueTombstones drops the hinted tombstones that are due.
func (t *TombstoneCollector) dropDueTombstones(ctx context.Context, layout *placement.Layout) {
	for ctx.Err() == nil && t.May(nil) {
		now := t.Now()
		var due []*tombstoneCandidate
		t.mu.Lock()
		for _, candidate := range t.candidates {
			if !now.Before(candidate.dueAt) {
				if due = append(due, candidate); len(due) == tombstoneBatchSize {
					break
				}
			}
		}
		t.mu.Unlock()
		t.sortForBatching(layout, due)
		work.Each(tombstoneConcurrency, slices.Collect(slices.Chunk(due, metadata.MaxMany)), func(batch []*tombstoneCandidate) {
			if !t.May(nil) {
				return // they remain due
			}
			finished := t.dropBatch(ctx, layout, batch)
			for i, candidate := range batch {
				t.recordAttempt(layout, candidate, finished[i], now)
			}
		})
		if len(due) < tombstoneBatchSize {
			return
		}
	}
}

// sortForBatching sorts registers by member set and then by key, because such batches are cheaper
// to drop.
func (t *TombstoneCollector) sortForBatching(layout *placement.Layout, due []*tombstoneCandidate) {
	for _, candidate := range due {
		candidate.members = slices.Sorted(slices.Values(layout.Group(layout.PartitionOf(candidate.addr.Bucket,
			candidate.addr.Key)).Drives))
	}
	slices.SortFunc(due, func(a, b *tombstoneCandidate) int {
		return cmp.Or(slices.Compare(a.members, b.members), cmp.Compare(a.addr.Bucket, b.addr.Bucket),
			bytes.Compare(a.addr.Key, b.addr.Key))
	})
}

// recordAttempt records the result of an attempt that started at the given time.
func (t *TombstoneCollector) recordAttempt(layout *placement.Layout, candidate *tombstoneCandidate, finished bool, started time.Time) {
	blocked := !finished && t.blockedByOfflineDrive(layout, &candidate.addr)
	t.mu.Lock()
	defer t.mu.Unlock()
	candidate.attempts++
	switch {
	case blocked && len(t.candidates) > t.maxCandidates/2:
		t.slicesAwaitingDrives[placement.Slice(candidate.addr.Bucket, candidate.addr.Key)] = candidate.addr
		fallthrough
	case finished || candidate.attempts >= maxTombstoneAttempts:
		delete(t.candidates, string(candidate.addr.AppendTo(nil)))
	default:
		candidate.dueAt = started.Add(tombstoneDelay << candidate.attempts)
	}
}

// dropBatch drops up to metadata.MaxMany tombstones. For each, it reports whether the tombstone was
// dropped, did not exist, or is left to a later scan.
func (t *TombstoneCollector) dropBatch(ctx context.Context, layout *placement.Layout, batch []*tombstoneCandidate) (finished []bool) {
	finished = make([]bool, len(batch))
	if t.Pace.Take(ctx, len(batch)*work.NominalBytes) != nil {
		return finished
	}
	now := t.Clock().Correct(t.Now())
	requests := make([]*metadata.Tombstone, len(batch))
	for i, candidate := range batch {
		requests[i] = &metadata.Tombstone{Group: layout.Group(layout.PartitionOf(candidate.addr.Bucket,
			candidate.addr.Key)), Address: candidate.addr}
		if t.mayBeWrittenAgain(&candidate.addr) {
			requests[i].Now = now
		}
	}
	metadata.DropTombstones(ctx, t, requests)
	for i, request := range requests {
		finished[i] = request.Dropped || request.None || request.NeededUntil.After(now.Add(longestTombstoneWait))
		if request.Dropped {
			t.Dropped.Add(1)
		}
		// The members have the tombstone under different ballots, because a new member received it
		// under the first ballot of its epoch. Nothing else would raise the other members to that
		// ballot, so resync them. The next attempt can then drop the tombstone.
		if !request.Uneven.IsZero() {
			if err := t.Meta.ResyncVerified(ctx, request.Group, request.Address, nil, request.Uneven); err != nil &&
				ctx.Err() == nil {
				t.Logger.Debug("failed to copy a deleted key's tombstone to all drives; will retry", "bucket",
					request.Address.Bucket, "err", err)
			}
		}
	}
	return finished
}

// mayBeWrittenAgain reports whether a register belongs to a key whose bucket still exists.
func (t *TombstoneCollector) mayBeWrittenAgain(addr *metadata.Address) bool {
	return addr.Kind == metadata.KindObject && (t.NameOfBucket == nil || t.NameOfBucket(addr.Bucket) != "")
}

// canAddCandidates reports whether the map of candidates has space for another page of scan
// results.
func (t *TombstoneCollector) canAddCandidates() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.candidates) <= t.maxCandidates/2
}

// errScanPostponed stops a scan that will be restarted later, because the map of candidates is full
// or other work has priority.
var errScanPostponed = errors.New("postponed the scan for tombstones: too many await removal, or other work has priority")

// rescanForDiscardedHints scans for the tombstones whose hints were discarded because the map of
// candidates was full. It scans only the slices of the key hash space that those hints belonged to.
// This includes slices that were blocked by an offline drive that is now online again.
func (t *TombstoneCollector) rescanForDiscardedHints(ctx context.Context, layout *placement.Layout) error {
	if !t.canAddCandidates() || !t.May(nil) {
		return nil
	}
	now := t.Now()
	t.mu.Lock()
	for slice, addr := range t.slicesAwaitingDrives {
		if !t.blockedByOfflineDrive(layout, &addr) {
			delete(t.slicesAwaitingDrives, slice)
			t.slicesToRescan[slice] = time.Time{}
		}
	}
	toScan := make([]uint16, 0, len(t.slicesToRescan))
	for slice := range uint16(placement.Slices) {
		if overflowedAt, ok := t.slicesToRescan[slice]; ok && now.Sub(overflowedAt) >= tombstoneDelay {
			toScan = append(toScan, slice)
			delete(t.slicesToRescan, slice) // an overflow during the scan schedules another one
		}
	}
	t.mu.Unlock()
	if len(toScan) == 0 {
		return nil
	}
	for _, drive := range t.Local() {
		err := sweep.Pages(ctx, t.Env, drive, sweep.RegistersOf(toScan), func(rows []metadata.RegisterRow) error {
			if t.scheduleCleanups(rows); !t.canAddCandidates() {
				t.dropDueTombstones(ctx, layout)
			}
			if !t.canAddCandidates() || !t.May(nil) {
				return errScanPostponed
			}
			return nil
		})
		if err != nil {
			t.mu.Lock()
			for _, slice := range toScan {
				t.slicesToRescan[slice] = now
			}
			t.mu.Unlock()
			if errors.Is(err, errScanPostponed) {
				return nil
			}
			return err
		}
	}
	return nil
}

// scheduleCleanup schedules the cleanup that a register's state requires. There are two kinds:
// dropping a tombstone, and deleting released data that no drive can collect on its own. Such data
// is normally on the work lists already. If a drive has lost those entries, however, nothing else
// would find the data.
func (t *TombstoneCollector) scheduleCleanup(addr *metadata.Address, row *metadata.Row) {
	state := &row.State
	if state.Current == nil && state.Older == 0 {
		delay := tombstoneDelay
		if row.Decided { // the other members usually have it as decided too
			delay = 0
		}
		t.addCandidate(addr, delay)
	}
	if !(addr.Kind == metadata.KindPart && state.Current != nil) &&
		slices.ContainsFunc(state.Dead, func(dead metadata.DeadData) bool { return needsCrossDriveDeletion(&dead) }) {
		t.workLists.Note(*addr)
	}
}

// Search scans the local drives that are due.
func (t *TombstoneCollector) Search(ctx context.Context) error { return t.sweep.Scan(ctx, t.Local()) }

// Due reports whether a drive is due for a scan.
func (t *TombstoneCollector) Due(ctx context.Context, drive node.Drive, state *sweep.Periodic) (bool, error) {
	return state.Due(t.Now(), t.ScanPeriod(t.interval), func() error { return t.sweep.Save(ctx, drive, state) })
}

// Begin does nothing.
func (t *TombstoneCollector) Begin(*sweep.Periodic) {}

// May reports whether scanning and dropping may continue. Catching up a drive that has come back
// online has priority.
func (t *TombstoneCollector) May(*sweep.Periodic) bool { return !t.Paused() && !t.Came.Load() }

// Visit examines one page of rows. It looks for tombstones, and for released data that is not on
// the work lists. It queues repairs for that data before the scan advances, because the page is not
// visited again until the next scan.
func (t *TombstoneCollector) Visit(ctx context.Context, _ node.Drive, _ *sweep.Periodic, rows []metadata.RegisterRow) error {
	t.scheduleCleanups(rows)
	t.workLists.QueueNoted(ctx)
	return nil
}

// End records that a drive's scan has finished.
func (t *TombstoneCollector) End(_ node.Drive, state *sweep.Periodic) { state.End() }

func (t *TombstoneCollector) scheduleCleanups(rows []metadata.RegisterRow) {
	for i := range rows {
		if row := rows[i].Row; row != nil {
			t.scheduleCleanup(&rows[i].Address, row)
		}
	}
}
