package heal

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"sync"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/work"
)

// settlesWithin is how long a write may take to reach all members. A write that a drive still marks
// as unsettled after this time counts as outstanding. Younger writes are still in flight.
const settlesWithin = firstPause

// Outstanding reads the work lists of the local drives and reports the data that may be missing
// from some drives. It fills in every field of the result except Behind and OldProfiles. The result
// covers all writes that were acknowledged at least settlesWithin ago.
//
// The result omits registers that are on a work list but are not missing anything. Examples are
// registers that only need to be marked as decided, or that wait for released data to be deleted.
//
// Outstanding changes nothing, and returns no later than when ctx is done.
func (h *Passes) Outstanding(ctx context.Context) health.Outstanding {
	return h.outstanding(ctx, h.localNumbers(), h.Local(), nil)
}

// outstanding implements Outstanding and Survey. It reads the work lists of the given drives. The
// argument all holds the numbers of all drives of interest; those whose lists were not read are
// reported in the Silent field. The argument survey is nil for Outstanding.
func (h *Passes) outstanding(ctx context.Context, all []uint16, drives []node.Drive, survey *health.Survey) health.Outstanding {
	strict := survey != nil && survey.Strict
	var o health.Outstanding
	l := h.Layout()
	if l == nil {
		return o
	}
	type read struct {
		drive uint16
		by    map[string]*task
		err   error
	}
	var wg sync.WaitGroup
	var mu sync.Mutex // guards the map below
	reads := map[uint16]read{}
	for _, d := range drives {
		wg.Go(func() {
			by, err := h.readOutstanding(ctx, d, strict)
			mu.Lock()
			defer mu.Unlock()
			reads[d.Num()] = read{d.Num(), by, err}
		})
	}
	wg.Wait()
	tasks := map[string]*task{}
	for _, num := range all {
		r, ok := reads[num]
		if !ok || r.err != nil {
			o.Silent = append(o.Silent, num)
		}
		o.More = o.More || len(r.by) >= maxPending
		for k, t := range r.by {
			if in := tasks[k]; in != nil {
				in.positions, in.unsettled = append(in.positions, t.positions...), append(in.unsettled, t.unsettled...)
				in.repair = append(in.repair, t.repair...)
			} else {
				tasks[k] = t
			}
		}
	}
	h.dropComplete(ctx, l, tasks)
	found := h.stillVerified(ctx, l, tasks)
	var checked map[string]health.Readability
	if strict {
		h.dropIntact(ctx, l, tasks)
	} else if survey != nil {
		checked = h.checkReadability(ctx, l, tasks, found)
	}
	wants := map[string]*health.Want{}
	for _, t := range tasks {
		g := l.Group(l.PartitionOf(t.Addr.Bucket, t.Addr.Key))
		var drives []uint16
		for _, p := range t.positions {
			if int(p) < len(g.Drives) {
				drives = append(drives, g.Drives[p])
			}
		}
		is := found[t.Key]
		switch {
		case is != nil && is.wide: // a later chunk may be on any of the offline drives
			drives = slices.Clone(is.away)
		case is != nil:
			drives = slices.DeleteFunc(drives, func(num uint16) bool { return !slices.Contains(is.away, num) })
		}
		slices.Sort(drives)
		drives = slices.Compact(drives)
		switch {
		case is != nil && len(drives) == 0:
			continue // only waiting for dead data to be deleted
		case is == nil && (len(t.unsettled) > 0 || len(drives) == len(g.Drives)):
			// The affected drives are unknown. A repair row that lists every member does not
			// identify a drive, and the shards of chunks after the first are in other partitions.
			drives = nil
		}
		key := strconv.Itoa(int(g.Partition))
		for _, d := range drives {
			key += "," + strconv.Itoa(int(d))
		}
		if key += " " + string(checked[t.Key]); wants[key] == nil {
			wants[key] = &health.Want{Partition: g.Partition, Drives: drives, Checked: checked[t.Key]}
		}
		wants[key].Registers++
	}
	for _, key := range slices.Sorted(maps.Keys(wants)) {
		o.Wants = append(o.Wants, *wants[key])
	}
	slices.Sort(o.Silent)
	return o
}

const (
	// maxCompleteChecks is the maximum number of registers that Outstanding checks on the drives.
	// Any further registers count as needing repair. completeAtOnce is the number of concurrent
	// checks.
	maxCompleteChecks = 256
	completeAtOnce    = 4
	// lateFor is how long the shards of a verified register are assumed to stay intact, in
	// multiples of the interval between passes. After that time, a pass has read them again.
	lateFor = 3
)

// dropComplete removes the tasks whose registers are fully stored.
//
// An unsettled mark means only that some members did not respond to a write. If a task has only
// such marks, it is enough to check that the rows and shards exist.
//
// A repair row, however, may refer to a shard that exists but is damaged. A task with repair rows
// is therefore removed only under two conditions: a pass has recently verified the register, and
// the existence check shows that no incomplete write has happened since.
func (h *Passes) dropComplete(ctx context.Context, l *placement.Layout, tasks map[string]*task) {
	now := h.Now()
	var look []*task
	h.mu.Lock()
	for k, t := range tasks {
		p := h.retry[k]
		late := p != nil && p.late && (!p.over(now) || now.Sub(p.until) < lateFor*h.Every)
		if (late || len(t.repair) == 0) && len(look) < maxCompleteChecks {
			look = append(look, t)
		}
	}
	h.mu.Unlock()
	var mu sync.Mutex // guards tasks
	work.Each(completeAtOnce, look, func(t *task) {
		if h.complete(ctx, l, t.Addr) {
			mu.Lock()
			defer mu.Unlock()
			delete(tasks, t.Key)
		}
	})
}

// stillVerified returns the registers whose last verification is still valid, by task key. A pass
// has verified such a register on all responding drives. As far as this process knows, the register
// has not been written or reported as damaged since.
//
// It returns nil if all drives are online, because dropComplete then checks every member.
func (h *Passes) stillVerified(ctx context.Context, l *placement.Layout, tasks map[string]*task) map[string]*sound {
	here := func(num uint16) bool { _, ok := h.Drive(num); return ok }
	all := true
	for _, d := range l.Drives() {
		all = all && here(d.Num)
	}
	if all {
		return nil
	}
	found := map[string]*sound{}
	h.mu.Lock()
	for k, t := range tasks {
		p := h.retry[k]
		if p == nil || p.sound == nil || len(t.unsettled) > 0 || len(t.repair) == 0 || len(found) >= maxVerifiedChecks ||
			slices.ContainsFunc(t.repair, func(a asked) bool {
				return !slices.ContainsFunc(p.sound.asked, func(b asked) bool { return a.num == b.num && a.at == b.at })
			}) {
			continue
		}
		found[k] = p.sound
	}
	h.mu.Unlock()
	maps.DeleteFunc(found, func(k string, is *sound) bool {
		// Discard the result if a drive has come back online and the data spans several partitions.
		// That drive may be missing a shard of a later chunk. Such a chunk is in another partition,
		// and a health.Want can describe only the register's own partition.
		return is.wide && (l.Number() != is.layout || slices.ContainsFunc(is.away, here)) || !h.hasVerifiedState(ctx, l, tasks[k], is)
	})
	return found
}

// maxVerifiedChecks limits the number of registers that stillVerified reads from local drives.
const maxVerifiedChecks = 10_000

// hasVerifiedState reports whether the register is still in the state that a pass verified. It
// reads the row from a local drive that has a repair row for the register.
func (h *Passes) hasVerifiedState(ctx context.Context, l *placement.Layout, t *task, is *sound) bool {
	g := l.Group(l.PartitionOf(t.Addr.Bucket, t.Addr.Key))
	num := t.repair[0].num
	d, ok := h.Drive(num)
	if !ok || g.Position(num) < 0 || g.Epoch != is.epoch {
		return false
	}
	r, err := d.Read(ctx, &metadata.ReadRequest{Header: metadata.Header{Drive: num, Partition: g.Partition, Epoch: g.Epoch, BucketEpoch: ^uint64(0)}, Address: t.Addr})
	switch {
	case err != nil:
		return false
	case r.Row == nil:
		return is.state.IsZero()
	}
	return r.Row.State.ID == is.state
}

// complete reports whether all members have the same row for a register, and every shard is present
// with the correct length. It also returns false if that cannot be determined cheaply.
func (h *Passes) complete(ctx context.Context, l *placement.Layout, a metadata.Address) bool {
	g := l.Group(l.PartitionOf(a.Bucket, a.Key))
	var row *metadata.Row
	for pos, num := range g.Drives {
		d, ok := h.Drive(num)
		if !ok {
			return false
		}
		r, err := d.Read(ctx, &metadata.ReadRequest{Header: metadata.Header{Drive: num, Partition: g.Partition, Epoch: g.Epoch, BucketEpoch: ^uint64(0)}, Address: a})
		if err != nil || pos > 0 && (r.Row == nil) != (row == nil) || row != nil && r.Row.State.ID != row.State.ID {
			return false
		}
		row = r.Row
	}
	if row == nil {
		return true
	}
	incomplete := errs.E("heal.complete", errs.NotFound, "cannot confirm that the object has all its shards: one is missing, or there are too many to check")
	bodies := 0
	return h.Bodies(ctx, g, a, &metadata.View{State: &row.State, Ballot: row.Ballot}, func(d *metadata.Data) error {
		if bodies++; bodies > maxMeasuredData || d.Chunks() > maxMeasuredChunks {
			return incomplete
		}
		for i := range d.Chunks() {
			if h.Spare(ctx, l, g, d, i) < int(d.Profile.Parity) {
				return incomplete
			}
		}
		return nil
	}) == nil
}

// readOutstanding reads one drive's repair rows, and the writes that the drive has marked as
// unsettled for too long. If the argument strict is true, it also reads recent unsettled writes.
func (h *Passes) readOutstanding(ctx context.Context, d node.Drive, strict bool) (map[string]*task, error) {
	by := make(map[string]*task)
	get := func(a metadata.Address) *task {
		k := string(a.AppendTo(nil))
		if by[k] == nil {
			by[k] = &task{Addr: a, Key: k}
		}
		return by[k]
	}
	// Read the unsettled writes before the repair rows. A decision moves a register from the first
	// list to the second, so the opposite order could miss the register in both lists.
	readMarks := h.oldMarks
	if strict {
		readMarks = h.lastingMarks
	}
	marks, err := readMarks(ctx, d)
	err = errors.Join(err, h.repairsOf(ctx, d, get, by))
	for _, a := range marks {
		if len(by) >= maxPending {
			break
		}
		t := get(a)
		t.unsettled = append(t.unsettled, d.Num())
	}
	return by, err
}

// oldMarks returns the registers with a write that a drive has marked as unsettled for too long. It
// returns at most about maxPending registers.
func (h *Passes) oldMarks(ctx context.Context, d node.Drive) (marks []metadata.Address, err error) {
	now := h.Now()
	old, ahead := now.Add(-settlesWithin).UnixNano(), now.Add(work.ClockSkew).UnixNano()
	var after *metadata.Address
	for len(marks) < maxPending {
		list, err := d.Unsettled(ctx, after, work.ListPage)
		if err != nil {
			return marks, err
		}
		for i := range list {
			if list[i].Since <= old || list[i].Since > ahead {
				marks = append(marks, list[i].Address)
			}
		}
		if len(list) < work.ListPage {
			break
		}
		after = &list[len(list)-1].Address
	}
	return marks, nil
}
