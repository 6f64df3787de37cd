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

// Tombs removes tombstones. A tombstone can be dropped when all members are online and have stored
// it as decided (metadata.DropTombstones). Until then, listings have to skip it. Tombs learns of
// possible tombstones through hints, which come from the garbage rows that deletions leave and from
// every walk. Once per OrphanEvery it also scans each drive for tombstones that it missed.
type Tombs struct {
	*work.Env
	lists   *Lists
	every   time.Duration // interval between scans for missed tombstones
	most    int           // maximum number of entries in the map of candidates, Tombs.at
	sweep   *sweep.Sweep[sweep.Periodic, metadata.RegisterRow]
	Dropped atomic.Uint64 // tombstones dropped

	mu sync.Mutex       // guards the fields below
	at map[string]*tomb // registers that may be tombstones, by address
	// slices records hints that were discarded because the map of candidates was full. It maps the
	// hint's slice of the key hash space to the time when that happened.
	slices map[uint16]time.Time
	// held records discarded hints for tombstones that are blocked by an offline drive. It maps the
	// hint's slice of the key hash space to one such register in the slice.
	held map[uint16]metadata.Address
	// met holds, for each drive, a Unix time in nanoseconds. Garbage older than that has already
	// been passed to Hint.
	met map[uint16]int64
}

// NewTombs returns a Tombs that scans each drive for missed tombstones once per the given interval.
func NewTombs(e *work.Env, lists *Lists, every time.Duration) *Tombs {
	h := &Tombs{Env: e, lists: lists, every: every, most: maxTombs, at: make(map[string]*tomb), slices: make(map[uint16]time.Time), held: make(map[uint16]metadata.Address), met: make(map[uint16]int64)}
	h.sweep = sweep.NewSweep(e, work.JobTombs, func(s *sweep.Periodic) *sweep.Walk { return &s.Walk }, sweep.Registers, h)
	return h
}

type tomb struct {
	addr  metadata.Address
	due   time.Time
	tries int
	// members holds the sorted drives of the tombstone's partition while the tombstone is being
	// dropped.
	members []uint16
}

const (
	maxTombs  = 1 << 16 // see Tombs.most
	tombBatch = 4096    // registers per batch
	// tombCalls is the number of concurrent requests, each for up to metadata.MaxMany registers.
	tombCalls = 2
	tombTries = 8 // after this many attempts, a tombstone is left to the next walk
	// tombAfter is the delay between a hint and the attempt to drop, which lets the decision reach
	// all members.
	tombAfter = 10 * time.Second
	// garbageLate is the maximum delay before new garbage becomes visible.
	garbageLate = 2 * time.Second
)

// Hint records a register that may be a tombstone.
func (h *Tombs) Hint(a *metadata.Address) { h.remember(a, tombAfter) }

// HintGarbage calls Hint for the registers in a drive's garbage list, which must be sorted oldest
// first. The argument more is true if the list was truncated.
//
// Every pass sees the same garbage until its grace period ends. Hint is nevertheless called only
// once per entry, or twice if the entry is very recent.
func (h *Tombs) HintGarbage(drive uint16, list []metadata.GarbageRow, more bool) {
	late := h.Now().Add(-garbageLate).UnixNano()
	h.mu.Lock()
	from := min(h.met[drive], late) // the clock may have been set back
	h.met[drive] = late
	if more {
		h.met[drive] = min(late, list[len(list)-1].At)
	}
	h.mu.Unlock()
	for i := range list {
		if list[i].At >= from {
			h.Hint(&list[i].Address)
		}
	}
}

// remember schedules an attempt to drop a register after a delay.
func (h *Tombs) remember(a *metadata.Address, after time.Duration) {
	now := h.Now()
	key := string(a.AppendTo(nil))
	held := h.blockedByOfflineDrive(h.Layout(), a)
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.at[key] != nil:
	case held && len(h.at) >= h.most/2:
		h.held[placement.Slice(a.Bucket, a.Key)] = *a
	case len(h.at) < h.most:
		h.at[key] = &tomb{addr: *a, due: now.Add(after)}
	default:
		h.slices[placement.Slice(a.Bucket, a.Key)] = now
	}
}

// blockedByOfflineDrive reports whether a member of the register's partition is offline, which
// prevents dropping its tombstone. Blocked tombstones may fill only half of the map of candidates,
// so that other tombstones can still be dropped.
func (h *Tombs) blockedByOfflineDrive(l *placement.Layout, a *metadata.Address) bool {
	return l != nil && slices.ContainsFunc(l.Group(l.PartitionOf(a.Bucket, a.Key)).Drives, func(num uint16) bool {
		_, ok := h.Drive(num)
		return !ok
	})
}

// Drop drops the due tombstones whose members are all online.
func (h *Tombs) Drop(ctx context.Context) error {
	l := h.Layout()
	h.dropDue(ctx, l)
	return h.dropSlices(ctx, l)
}

// dropDue drops the hinted tombstones that are due.
func (h *Tombs) dropDue(ctx context.Context, l *placement.Layout) {
	for ctx.Err() == nil && h.May(nil) {
		now := h.Now()
		var due []*tomb
		h.mu.Lock()
		for _, t := range h.at {
			if !now.Before(t.due) {
				if due = append(due, t); len(due) == tombBatch {
					break
				}
			}
		}
		h.mu.Unlock()
		h.sortForBatching(l, due)
		work.Each(tombCalls, slices.Collect(slices.Chunk(due, metadata.MaxMany)), func(list []*tomb) {
			if !h.May(nil) {
				return // they remain due
			}
			over := h.dropTombs(ctx, l, list)
			for i, t := range list {
				h.recordAttempt(l, t, over[i], now)
			}
		})
		if len(due) < tombBatch {
			return
		}
	}
}

// sortForBatching sorts registers by member set and then by key, because such batches are cheaper
// to drop.
func (h *Tombs) sortForBatching(l *placement.Layout, due []*tomb) {
	for _, t := range due {
		t.members = slices.Sorted(slices.Values(l.Group(l.PartitionOf(t.addr.Bucket, t.addr.Key)).Drives))
	}
	slices.SortFunc(due, func(a, b *tomb) int {
		return cmp.Or(slices.Compare(a.members, b.members), cmp.Compare(a.addr.Bucket, b.addr.Bucket), bytes.Compare(a.addr.Key, b.addr.Key))
	})
}

// recordAttempt records the result of an attempt that started at the given time.
func (h *Tombs) recordAttempt(l *placement.Layout, t *tomb, over bool, at time.Time) {
	held := !over && h.blockedByOfflineDrive(l, &t.addr)
	h.mu.Lock()
	defer h.mu.Unlock()
	t.tries++
	switch {
	case held && len(h.at) > h.most/2:
		h.held[placement.Slice(t.addr.Bucket, t.addr.Key)] = t.addr
		fallthrough
	case over || t.tries >= tombTries:
		delete(h.at, string(t.addr.AppendTo(nil)))
	default:
		t.due = at.Add(tombAfter << t.tries)
	}
}

// dropTombs drops up to metadata.MaxMany tombstones. For each, it reports whether the tombstone was
// dropped or did not exist.
func (h *Tombs) dropTombs(ctx context.Context, l *placement.Layout, list []*tomb) (over []bool) {
	over = make([]bool, len(list))
	if h.Pace.Take(ctx, len(list)*work.NominalBytes) != nil {
		return over
	}
	ask := make([]*metadata.Tombstone, len(list))
	for i, t := range list {
		ask[i] = &metadata.Tombstone{Group: l.Group(l.PartitionOf(t.addr.Bucket, t.addr.Key)), Address: t.addr}
	}
	metadata.DropTombstones(ctx, h, ask)
	for i, t := range ask {
		if over[i] = t.Dropped || t.None; t.Dropped {
			h.Dropped.Add(1)
		}
		// The members have the tombstone under different ballots, because a new member received it
		// under the first ballot of its epoch. Nothing else would raise the other members to that
		// ballot, so resync them. The next attempt can then drop the tombstone.
		if !t.Uneven.IsZero() {
			if err := h.Meta.ResyncVerified(ctx, t.Group, t.Address, nil, t.Uneven); err != nil && ctx.Err() == nil {
				h.Logger.Debug("failed to copy a deleted key's tombstone to all drives; will retry", "bucket", t.Address.Bucket, "err", err)
			}
		}
	}
	return over
}

// room reports whether the map of candidates has space for another page of scan results.
func (h *Tombs) room() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.at) <= h.most/2
}

// errLater stops a scan that will be restarted later, because the map of candidates is full or
// other work has priority.
var errLater = errors.New("the removal of deleted objects' metadata is postponed")

// dropSlices scans for the tombstones whose hints were discarded because the map of candidates was
// full. It scans only the slices of the key hash space that those hints belonged to. This includes
// slices that were blocked by an offline drive that is now online again.
func (h *Tombs) dropSlices(ctx context.Context, l *placement.Layout) error {
	if !h.room() || !h.May(nil) {
		return nil
	}
	now := h.Now()
	h.mu.Lock()
	for s, a := range h.held {
		if !h.blockedByOfflineDrive(l, &a) {
			delete(h.held, s)
			h.slices[s] = time.Time{}
		}
	}
	only := make([]uint16, 0, len(h.slices))
	for s := range uint16(placement.Slices) {
		if at, ok := h.slices[s]; ok && now.Sub(at) >= tombAfter {
			only = append(only, s)
			delete(h.slices, s) // an overflow during the scan schedules another one
		}
	}
	h.mu.Unlock()
	if len(only) == 0 {
		return nil
	}
	for _, d := range h.Local() {
		err := sweep.Pages(ctx, h.Env, d, sweep.RegistersOf(only), func(rows []metadata.RegisterRow) error {
			if h.find(rows); !h.room() {
				h.dropDue(ctx, l)
			}
			if !h.room() || !h.May(nil) {
				return errLater
			}
			return nil
		})
		if err != nil {
			h.mu.Lock()
			for _, s := range only {
				h.slices[s] = now
			}
			h.mu.Unlock()
			if errors.Is(err, errLater) {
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
func (h *Tombs) scheduleCleanup(a *metadata.Address, w *metadata.Row) {
	st := &w.State
	if st.Current == nil && st.Older == 0 {
		after := tombAfter
		if w.Decided { // the other members usually have it as decided too
			after = 0
		}
		h.remember(a, after)
	}
	if !(a.Kind == metadata.KindPart && st.Current != nil) && slices.ContainsFunc(st.Dead, func(d metadata.DeadData) bool { return spansDrives(&d) }) {
		h.lists.Note(*a)
	}
}

// Search scans the local drives that are due.
func (h *Tombs) Search(ctx context.Context) error {
	var fails []error
	for _, d := range h.Local() {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		fails = append(fails, h.sweep.Drive(ctx, d))
	}
	return errors.Join(fails...)
}

// Due reports whether a drive is due for a scan.
func (h *Tombs) Due(ctx context.Context, d node.Drive, s *sweep.Periodic) (bool, error) {
	return s.Due(h.Now(), h.every, func() error { return h.sweep.Keep(ctx, d, s) })
}

// Begin does nothing.
func (h *Tombs) Begin(*sweep.Periodic) {}

// May reports whether scanning and dropping may continue. Catching up a drive that has come back
// online has priority.
func (h *Tombs) May(*sweep.Periodic) bool { return !h.Paused() && !h.Came.Load() }

// Visit examines one page of rows. It looks for tombstones, and for released data that is not on
// the work lists. It queues repairs for that data before the scan advances, because the page is not
// visited again until the next scan.
func (h *Tombs) Visit(ctx context.Context, _ node.Drive, _ *sweep.Periodic, rows []metadata.RegisterRow) error {
	h.find(rows)
	h.lists.QueueNoted(ctx)
	return nil
}

// End records that a drive's scan has finished.
func (h *Tombs) End(_ node.Drive, s *sweep.Periodic) { s.End() }

func (h *Tombs) find(rows []metadata.RegisterRow) {
	for i := range rows {
		if w := rows[i].Row; w != nil {
			h.scheduleCleanup(&rows[i].Address, w)
		}
	}
}
