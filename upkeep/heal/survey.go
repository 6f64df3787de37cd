package heal

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/work"
)

const (
	// markSettleTime is how long a strict survey waits for writes in flight to finish. A write that
	// is still marked as unsettled after this time counts as outstanding.
	markSettleTime = 250 * time.Millisecond
	// maxVerifiedSize is the size of the largest data whose shards a strict survey reads, in bytes.
	maxVerifiedSize = 16 << 20
	// maxIncomplete is the number of incomplete registers after which a strict survey stops reading
	// shards. Repairs are then still in progress, and further reads would only slow them down.
	maxIncomplete = 4
)

// Survey is like Outstanding, but can read the work lists of remote drives, and checks whether the
// listed registers are still readable while drives are offline. It uses only calls that older
// releases also serve.
func (h *Passes) Survey(ctx context.Context, s health.Survey) health.Outstanding {
	all, drives := s.Drives, []node.Drive(nil)
	if all == nil {
		all, drives = h.localNumbers(), h.Local()
	}
	for _, num := range s.Drives {
		if d, ok := h.Drive(num); ok {
			drives = append(drives, d)
		}
	}
	return h.outstanding(ctx, all, drives, &s)
}

// localNumbers returns the numbers of the open local drives.
func (h *Passes) localNumbers() (list []uint16) {
	for _, d := range h.Open() {
		list = append(list, d.Num())
	}
	return list
}

// lastingMarks returns the registers that have the same unsettled write in two reads of a drive,
// markSettleTime apart. Unlike oldMarks, it includes writes that were acknowledged a moment ago and
// have not reached all drives. It also does not depend on the clock of the drive's node.
func (h *Passes) lastingMarks(ctx context.Context, d node.Drive) (marks []metadata.Address, err error) {
	each := func(f func(key string, row *metadata.UnsettledRow)) error {
		var after *metadata.Address
		for n := 0; n < maxPending; n += work.ListPage {
			list, err := d.Unsettled(ctx, after, work.ListPage)
			for i := range list {
				f(string(list[i].Address.AppendTo(nil)), &list[i])
			}
			if err != nil || len(list) < work.ListPage {
				return err
			}
			after = &list[len(list)-1].Address
		}
		return errs.E("heal.Survey", errs.Busy, "stopped checking the drive's unfinished writes, because there are too many")
	}
	since := map[string]int64{}
	if err := each(func(key string, row *metadata.UnsettledRow) { since[key] = row.Since }); err != nil || len(since) == 0 {
		return nil, err
	}
	if !retry.Sleep(ctx, markSettleTime) {
		return nil, ctx.Err()
	}
	err = each(func(key string, row *metadata.UnsettledRow) {
		if first, ok := since[key]; ok && first == row.Since {
			marks = append(marks, row.Address)
		}
	})
	return marks, err
}

// dropIntact removes the tasks whose rows and shards are all intact. If a key is overwritten
// frequently, its repair row stays on the work list. Without dropIntact, such a row could delay a
// safety decision indefinitely. dropIntact does nothing if there are too many tasks to read their
// shards.
func (h *Passes) dropIntact(ctx context.Context, l *placement.Layout, tasks map[string]*task) {
	if len(tasks) > maxCompleteChecks {
		return
	}
	var list []*task
	for _, t := range tasks {
		list = append(list, t)
	}
	var incomplete atomic.Int32
	var mu sync.Mutex // guards tasks
	work.Each(completeAtOnce, list, func(t *task) {
		switch {
		case ctx.Err() != nil || incomplete.Load() >= maxIncomplete:
		case h.complete(ctx, l, t.Addr) && h.intact(ctx, l, t.Addr):
			mu.Lock()
			defer mu.Unlock()
			delete(tasks, t.Key)
		default:
			incomplete.Add(1)
		}
	})
}

// intact reports whether every shard of a register passes verification. It returns false for data
// that is too large to read quickly.
func (h *Passes) intact(ctx context.Context, l *placement.Layout, a metadata.Address) bool {
	unverified := errs.E("heal.intact", errs.Unavailable, "a shard could not be verified as intact")
	unlimited := func(context.Context, int) error { return nil }
	return h.eachData(ctx, l, a, func(g placement.Group, d *metadata.Data) error {
		for i := range d.Chunks() {
			cg := work.ChunkGroup(l, g, d, i)
			places, err := work.PlacesOf(cg, d)
			if err != nil || d.Size > maxVerifiedSize {
				return unverified
			}
			for j, pos := range places {
				drive, ok := h.Drive(cg.Drives[pos])
				if !ok || drive.VerifyShard(ctx, work.ChunkOf(a, d, i), j, unlimited) != nil {
					return unverified
				}
			}
		}
		return nil
	}) == nil
}

// eachData reads a register and calls f for the data that it references. It fails if there are more
// than maxMeasuredData items.
func (h *Passes) eachData(ctx context.Context, l *placement.Layout, a metadata.Address, f func(placement.Group, *metadata.Data) error) error {
	g := l.Group(l.PartitionOf(a.Bucket, a.Key))
	view, err := h.Meta.Read(ctx, g, a, metadata.ReadOptions{BucketEpoch: ^uint64(0)})
	if err != nil {
		return err
	}
	n := 0
	return h.Bodies(ctx, g, a, view, func(d *metadata.Data) error {
		if n++; n > maxMeasuredData || d.Chunks() > maxMeasuredChunks {
			return errs.E("heal.eachData", errs.Busy, "skipped checking an object, because it has too many shards")
		}
		return f(g, d)
	})
}

// maxReadabilityChecks is the number of registers whose shards one survey counts.
const maxReadabilityChecks = 64

// checkReadability checks whether registers are still readable despite the offline drives. It
// counts the shards of some of the registers at risk, and returns the results by task key. It uses
// at most half of the time that ctx allows.
func (h *Passes) checkReadability(
	ctx context.Context, l *placement.Layout, tasks map[string]*task, verified map[string]*sound,
) map[string]health.Readability {
	here, complete := map[uint16]bool{}, true
	for _, d := range l.Drives() {
		_, here[d.Num] = h.Drive(d.Num)
		complete = complete && here[d.Num]
	}
	if complete {
		return nil
	}
	var list []*task
	for _, wasVerified := range []bool{false, true} { // Start with the unverified registers.
		for _, t := range tasks {
			if len(list) < maxReadabilityChecks && (verified[t.Key] != nil) == wasVerified &&
				(len(t.unsettled) > 0 || estimate(l, t, here) < 0) {
				list = append(list, t)
			}
		}
	}
	if end, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(end)/2)
		defer cancel()
	}
	var mu sync.Mutex // guards the map below
	found := map[string]health.Readability{}
	work.Each(completeAtOnce, list, func(t *task) {
		is := health.Readable
		h.mu.Lock()
		if p := h.retry[t.Key]; p != nil && p.short {
			is = health.Unchecked // Some of the shards that exist may be damaged.
		}
		h.mu.Unlock()
		err := h.eachData(ctx, l, t.Addr, func(g placement.Group, d *metadata.Data) error {
			for i := range d.Chunks() {
				if h.Spare(ctx, l, g, d, i) < 0 {
					is = health.Unreadable
				}
			}
			return ctx.Err()
		})
		if err == nil {
			mu.Lock()
			defer mu.Unlock()
			found[t.Key] = is
		}
	})
	return found
}

// MissingEpochs returns those of the given drives that cannot serve one of their partitions,
// because they were offline when its members changed. It includes drives that do not respond.
func (h *Returned) MissingEpochs(ctx context.Context, drives []uint16) (list []uint16) {
	l := h.Layout()
	for _, num := range drives {
		partitions := slices.DeleteFunc(l.PartitionsOf(num), func(p uint32) bool { return l.Group(p).Epoch <= 1 })
		d, ok := h.Drive(num)
		if !ok || len(partitions) == 0 {
			continue
		}
		epochs, err := d.Installed(ctx, partitions)
		behind := err != nil || len(epochs) != len(partitions)
		for i := 0; !behind && i < len(epochs); i++ {
			behind = epochs[i] < l.Group(partitions[i]).Epoch
		}
		if behind {
			list = append(list, num)
		}
	}
	return list
}
