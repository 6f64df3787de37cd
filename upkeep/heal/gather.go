package heal

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/work"
)

// places holds the cursors at which the next pass continues reading a drive's work lists. Nil means
// the start. A pass stops at its register limit, and the next pass resumes there. Blocked registers
// at the front of a long list therefore do not hide the rest.
type places struct {
	repairs, unsettled *metadata.Address
}

// maxWaiting limits the size of Passes.retry, as a multiple of the number of registers per pass.
const maxWaiting = 4

// readWorkLists reads the work lists of the local drives and returns one task per register that is
// due.
func (h *Passes) readWorkLists(ctx context.Context) ([]*task, error) {
	by := make(map[string]*task)
	get := func(a metadata.Address) *task {
		k := string(a.AppendTo(nil))
		t := by[k]
		if t == nil {
			t = &task{Addr: a, Key: k}
			by[k] = t
		}
		return t
	}
	var fails []error
	future := make(map[erasure.DataID]bool)
	defer func() { h.garbage.forgetAll(future) }()
	local := h.Local()
	all := true // every list was read from start to end
	for i := range local {
		d := local[(i+h.turn)%len(local)]
		from := h.from[d.Num()]
		all = all && from == (places{})
		first := func() (more bool, err error) {
			from.repairs, more, err = h.repairsFrom(ctx, d, from.repairs, get, by)
			return more, err
		}
		second := func() (more bool, err error) {
			from.unsettled, more, err = h.unsettledFrom(ctx, d, from.unsettled, get, by)
			return more, err
		}
		if h.turn%2 == 1 {
			first, second = second, first
		}
		more1, err1 := first()
		more2, err2 := second()
		all = all && !more1 && !more2
		h.from[d.Num()] = from
		err := errors.Join(err1, err2, h.adoptGarbage(ctx, d, get, future))
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if err != nil { // the other drives list most of the same registers
			fails = append(fails, err)
			h.Logger.Debug("failed to read a drive's repair queues", "drive", d.Num(), "err", err)
		}
	}
	if !all {
		h.turn++ // start with a different drive and list next time
	}
	h.mu.Lock()
	h.partial = !all
	switch {
	case all:
		for k := range h.retry {
			if by[k] == nil {
				delete(h.retry, k)
			}
		}
		h.backlog = len(by)
	case len(h.retry) > maxWaiting*h.Limits.Pending:
		clear(h.retry) // there is no way to know which entries are still on the lists
		fallthrough
	default:
		h.backlog = max(h.backlog, len(by))
	}
	h.Lost.listsRead(all && len(by) == 0 && len(fails) == 0 && len(local) == len(h.Layout().Drives()))
	for k := range by {
		if p := h.retry[k]; p != nil && p.late && all {
			h.backlog--
		}
	}
	h.mu.Unlock()
	if len(by) == 0 {
		return nil, errors.Join(fails...)
	}
	return h.due(by), nil
}

// due returns the tasks that are not in backoff, each with an estimate of its remaining redundancy.
func (h *Passes) due(by map[string]*task) []*task {
	l := h.Layout()
	here := make(map[uint16]bool)
	for _, d := range l.Drives() {
		_, here[d.Num] = h.Drive(d.Num)
	}
	now := h.Now()
	tasks := make([]*task, 0, len(by))
	h.mu.Lock()
	defer h.mu.Unlock()
	returned := h.catchingUp(now, here)
	for k, t := range by {
		if p := h.retry[k]; p == nil || p.over(now) {
			// A register that only waits for its dead data to be deleted is not missing anything.
			t.spare, t.catchUp = estimate(l, t, here), (p == nil || !p.late) && t.missedBy(l, returned)
			tasks = append(tasks, t)
		}
	}
	return tasks
}

// estimate returns how many more shards of the task's register can probably be lost. It is the
// partition's parity count minus the members that are offline or listed for repair.
func estimate(l *placement.Layout, t *task, here map[uint16]bool) int {
	g := l.Group(l.PartitionOf(t.Addr.Bucket, t.Addr.Key))
	spare := int(g.Profile.Parity)
	for pos, num := range g.Drives {
		if !here[num] || slices.Contains(t.positions, uint8(pos)) {
			spare--
		}
	}
	return spare
}

func (h *Passes) repairsOf(ctx context.Context, d node.Drive, get func(metadata.Address) *task, by map[string]*task) error {
	_, _, err := h.repairsFrom(ctx, d, nil, get, by)
	return err
}

// repairsFrom reads a drive's repair rows into the task map, starting after the given address. It
// stops when the map reaches the limit for one pass. In that case it returns the address at which
// to resume, and true. Otherwise it returns nil and false.
func (h *Passes) repairsFrom(ctx context.Context, d node.Drive, after *metadata.Address, get func(metadata.Address) *task, by map[string]*task) (at *metadata.Address, more bool, err error) {
	for len(by) < h.Limits.Pending {
		list, err := d.Repairs(ctx, after, h.Limits.Page)
		if err != nil {
			return nil, false, err
		}
		for i := range list {
			t := get(list[i].Address)
			t.repair = append(t.repair, asked{d.Num(), list[i].Asked, list[i].Positions})
			for _, p := range list[i].Positions {
				if !slices.Contains(t.positions, p) {
					t.positions = append(t.positions, p)
				}
			}
		}
		if len(list) < h.Limits.Page {
			return nil, false, nil
		}
		after = &list[len(list)-1].Address
	}
	return after, true, nil
}

// unsettledFrom is like repairsFrom, but reads a drive's unsettled marks. These flag writes that
// may be missing on other members.
func (h *Passes) unsettledFrom(ctx context.Context, d node.Drive, after *metadata.Address, get func(metadata.Address) *task, by map[string]*task) (at *metadata.Address, more bool, err error) {
	// An entry with a future timestamp was written before the clock was set back. Checking its
	// write now is always safe.
	now := h.Now()
	old, ahead := now.Add(-h.settleAfter).UnixNano(), now.Add(work.ClockSkew).UnixNano()
	for len(by) < h.Limits.Pending {
		list, err := d.Unsettled(ctx, after, h.Limits.Page)
		if err != nil {
			return nil, false, err
		}
		for i := range list {
			if list[i].Since <= old || list[i].Since > ahead {
				t := get(list[i].Address)
				t.unsettled = append(t.unsettled, d.Num())
			}
		}
		if len(list) < h.Limits.Page {
			return nil, false, nil
		}
		after = &list[len(list)-1].Address
	}
	return after, true, nil
}

// adoptGarbage takes over the garbage that a drive cannot collect on its own. It turns each such
// entry into a repair row. That row and the entry in the register's State.Dead both remain until
// every drive that holds the data has deleted it.
//
// adoptGarbage also passes all of the drive's garbage to Tombs, because a register with garbage may
// be a tombstone.
//
// If an entry's timestamp is in the future, adoptGarbage deletes the data itself. It then adds the
// data ID to the set in the last argument.
func (h *Passes) adoptGarbage(ctx context.Context, d node.Drive, get func(metadata.Address) *task, future map[erasure.DataID]bool) error {
	list, err := d.Garbage(ctx, time.Unix(0, math.MaxInt64), garbagePage) // of any age
	if err != nil {
		return err
	}
	h.Tombs.HintGarbage(d.Num(), list, len(list) == garbagePage)
	ahead := h.Now().Add(work.ClockSkew).UnixNano()
	var done []metadata.GarbageRow
	for i := range list {
		g := &list[i]
		if !spansDrives(&g.Dead) {
			// The drive normally deletes this data itself. If the clock was set back, however, the
			// drive would wait until the timestamp is reached again. Apply this process's grace
			// period instead.
			if g.At > ahead && h.garbage.graceOver(g.Dead.Data.ID) {
				if err := d.DeleteShard(ctx, g.Address, g.Dead.Data.ID, 0, g.Guard); err != nil && !errs.Is(err, errs.NotFound) {
					h.Logger.Debug("failed to delete an unused shard whose timestamp is in the future; will retry", "drive", d.Num(), "err", err)
					continue
				}
				future[g.Dead.Data.ID] = true
				done = append(done, *g)
			}
			continue
		}
		if g.Address.Kind == metadata.KindPart {
			// The register of a removed part has no State.Dead list, so the garbage row is the only
			// record of this data.
			if h.garbage.graceOver(g.Dead.Data.ID) && h.garbage.dead(ctx, g) == nil {
				done = append(done, *g)
				h.garbage.forget(g.Dead.Data.ID)
			}
			continue
		}
		row := metadata.RepairRow{Address: g.Address, Partition: g.Partition, Positions: []uint8{0}, Asked: metadata.NewAsked()}
		if err := d.AddRepair(ctx, row); err != nil {
			return err
		}
		h.garbage.graceOver(g.Dead.Data.ID) // start the grace period
		t := get(g.Address)
		t.repair = append(t.repair, asked{d.Num(), row.Asked, row.Positions})
		if !slices.Contains(t.positions, row.Positions[0]) {
			t.positions = append(t.positions, row.Positions[0])
		}
		done = append(done, *g)
	}
	if len(done) == 0 {
		return nil
	}
	return d.ClearGarbage(ctx, done)
}

// garbagePage is the number of garbage rows per drive that one pass examines.
const garbagePage = 10_000
