package heal

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

// Returned brings a drive that was offline up to date by finding its differences from the other
// drives. The keys are divided into slices, and the drives compare one digest per slice. If no
// digest differs, nothing is scanned. If one does, the drives that share the slice must scan all of
// their head rows to find the slice's rows, because rows are stored in key order and not by slice.
//
// Missing rows are already on the work lists of the other drives. Every Accept leaves an unsettled
// mark on the accepting drives. The mark is removed only when all members have responded, or a
// repair row lists those that did not. The digests confirm that the lists are complete: one
// exchange compares all slices, and only the rows of differing slices are compared.
//
// Shards need no separate comparison. The drive still has the shards that it had before it went
// offline, unless they were damaged, which the scrub detects. Repair rows already cover the shards
// that were written while it was offline. Persist and Accept go to the same drives, so a write's
// repair row lists every member that did not respond or responded without its shard. If a chunk
// after the first is incomplete (Operation.Lacking), the repair row lists all members. The repair
// row remains until every shard has been read back from its drive.
type Returned struct {
	*work.Env
	lists   *Lists
	Passes  *Passes
	orphans *Orphans
	Doubts  *Doubts
	// JoinEpochs installs the epochs that began while a member was offline.
	JoinEpochs func(ctx context.Context, drive uint16, groups []placement.Group) error

	mu   sync.Mutex      // guards the fields below
	here map[uint16]bool // the local drives at the last poll
	todo map[uint16]bool // drives that returned and have not been compared since
	// times counts the returns of each drive. A comparison is invalid if the drive returns again
	// during it.
	times map[uint16]uint64
	away  map[uint16]bool // drives of any process that were offline at the last poll
	// epochs is the number of a layout. All epochs of that layout are known to be installed on all
	// local drives. It is 0 if the drives must be checked.
	epochs uint64
}

// NewReturned returns a Returned. The last argument is a function that installs the epochs that
// began while a member was offline.
func NewReturned(p *Passes, o *Orphans, d *Doubts, join func(ctx context.Context, drive uint16, groups []placement.Group) error) *Returned {
	return &Returned{Env: p.Env, lists: p.lists, Passes: p, orphans: o, Doubts: d, JoinEpochs: join,
		here: make(map[uint16]bool), todo: make(map[uint16]bool), times: make(map[uint16]uint64)}
}

// add records that a drive has returned. The caller must hold r.mu.
func (r *Returned) add(num uint16) {
	r.todo[num] = true
	r.times[num]++
	r.Came.Store(true)
}

// Back records that a local drive has returned after being offline.
func (h *Returned) Back(num uint16) {
	h.mu.Lock()
	h.add(num)
	h.mu.Unlock()
	h.Passes.prioritize(num)
	h.orphans.ScheduleRetry()
	if l := h.Layout(); l != nil && work.Placed(l, num) {
		// a newly added drive cannot have missed anything
		h.Doubts.TaintAway(num)
	}
}

// Returns counts how often a drive has come back online since this process started.
func (h *Returned) Returns(num uint16) uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.times[num]
}

// Pending reports whether any returned drive has not yet been compared with the others.
func (h *Returned) Pending() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.todo) > 0
}

// Behind returns those of the given local drives that have not been compared with the other drives
// yet. The result is sorted.
func (h *Returned) Behind(local []uint16) (list []uint16) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, num := range local {
		if !h.here[num] || h.todo[num] {
			list = append(list, num)
		}
	}
	slices.Sort(list)
	return list
}

// PollDrives detects drives that have gone offline or returned.
func (h *Returned) PollDrives(ctx context.Context) {
	local := h.Open()
	h.Passes.pollFreeSpace(ctx, local)
	h.mu.Lock()
	now := make(map[uint16]bool, len(local))
	for _, d := range local {
		now[d.Num()] = true
		if !h.here[d.Num()] {
			h.add(d.Num())
			h.orphans.ScheduleRetry()
			h.Passes.RetryAll() // most retries are waiting for drives
			h.AskUpkeep.Kick()
		}
	}
	h.here = now
	h.mu.Unlock()
	l := h.Layout()
	h.orphans.pruneSkipped(l, now)
	away := make(map[uint16]bool)
	for _, m := range l.Drives() {
		if !h.InService(m.Num) && work.Placed(l, m.Num) {
			away[m.Num] = true
		}
	}
	if len(away) > 0 {
		h.Doubts.TaintAway(slices.Collect(maps.Keys(away))...)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for num := range h.away {
		if !away[num] {
			h.orphans.ScheduleRetry()
		}
	}
	h.away = away
}

// Compare compares the returned drives with the others and queues the necessary repairs.
func (h *Returned) Compare(ctx context.Context) error {
	// clear the flag before reading h.todo, so that a drive that returns later triggers another run
	h.Came.Store(false)
	h.mu.Lock()
	var todo []uint16
	times := make(map[uint16]uint64)
	for num := range h.todo {
		todo = append(todo, num)
		times[num] = h.times[num]
	}
	h.mu.Unlock()
	slices.Sort(todo)
	l := h.Layout()
	fails := []error{h.join(ctx, l, todo)}
	for _, num := range todo {
		if _, member := l.Drive(num); member {
			d, ok := h.Drive(num)
			if !ok {
				continue
			}
			if err := h.compare(ctx, l, d); err != nil {
				fails = append(fails, err)
				continue
			}
		}
		h.mu.Lock()
		if h.times[num] == times[num] {
			delete(h.todo, num)
		} else {
			h.AskUpkeep.Kick()
		}
		h.mu.Unlock()
	}
	return errors.Join(fails...)
}

// join installs the epochs of partitions that changed members while a drive was offline or
// unresponsive. It checks all local drives if the layout is new, and otherwise only the returned
// ones.
func (h *Returned) join(ctx context.Context, l *placement.Layout, returned []uint16) error {
	h.mu.Lock()
	all := h.epochs != l.Number()
	h.mu.Unlock()
	var fails []error
	answers := make(map[uint16]bool)
	for _, d := range h.Local() {
		answers[d.Num()] = true
		if _, member := l.Drive(d.Num()); !member || !all && !slices.Contains(returned, d.Num()) {
			continue
		}
		var groups []placement.Group
		partitions := l.PartitionsOf(d.Num())
		partitions = slices.DeleteFunc(partitions, func(p uint32) bool { return l.Group(p).Epoch <= 1 })
		if len(partitions) == 0 {
			continue
		}
		epochs, err := d.Installed(ctx, partitions)
		for i := 0; err == nil && i < len(epochs); i++ {
			if g := l.Group(partitions[i]); epochs[i] < g.Epoch {
				groups = append(groups, g)
			}
		}
		if err == nil && len(groups) > 0 {
			err = h.JoinEpochs(ctx, d.Num(), groups)
		}
		fails = append(fails, err)
	}
	err := errors.Join(fails...)
	// An unresponsive drive was skipped above. That drive never went offline, so nothing will
	// report that it is back.
	hangs := slices.ContainsFunc(h.Open(), func(d node.Drive) bool { return !answers[d.Num()] })
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.epochs = l.Number(); err != nil || hangs {
		h.epochs = 0 // check again; a drive cannot serve a partition until its epoch is installed
	}
	return err
}

// compare finds the rows that a drive is missing and queues repairs for them.
func (h *Returned) compare(ctx context.Context, l *placement.Layout, d node.Drive) error {
	all, _ := h.Members(l)
	var here []node.Drive
	for _, o := range all {
		switch late, err := h.Incomplete(ctx, o); {
		case err != nil:
			return err
		case !late:
			here = append(here, o)
		case o.Num() == d.Num():
			return nil // its rebuild brings it up to date
		}
	}
	differ, err := sweep.Differing(ctx, l, d, here)
	if err != nil || len(differ) == 0 {
		return err
	}
	n, listed := 0, h.Passes.listedRepairs(ctx, here)
	// The drive has not caught up until it has been compared, so the comparison has priority too.
	err = sweep.ReadSlices(work.WithPriority(ctx), h.Env, l, here, differ, func(list []sweep.Register) error {
		for i := range list {
			r := &list[i]
			// Skip members that are the destination of an unfinished move. The move job copies
			// their rows.
			moving := func(num uint16) bool {
				_, ok := r.Group.FormerAt(r.Group.Position(num))
				return ok
			}
			compared := func(num uint16) bool {
				return !moving(num) && slices.ContainsFunc(here, func(d node.Drive) bool { return d.Num() == num })
			}
			if r.Unsettled || r.Group.Position(d.Num()) < 0 || moving(d.Num()) || r.Equal(compared) {
				continue // already on a work list as an unsettled write, or no repair is needed
			}
			n++
			outdated := outdatedPositions(r, compared, d.Num())
			if t := listed[string(r.Addr.AppendTo(nil))]; t != nil && t.lists(outdated) {
				continue // Another repair row would make the running repair start over.
			}
			if err := h.lists.keepPositions(ctx, &task{Addr: r.Addr}, r.Group, outdated); err != nil {
				return err
			}
		}
		return nil
	})
	if n > 0 {
		h.Logger.Info("a drive missed writes while it was offline; repairing", "drive", d.Num(), "key_ranges", len(differ), "records", n)
		h.Passes.prioritize(d.Num())
		h.lists.Nudge()
	}
	return err
}

// outdatedPositions returns the indexes of the compared members that do not have the register's
// newest row. The repair row lists only these members, so that the status can tell which drives are
// catching up. If the rows only need to be marked as decided, the result is the index of the drive
// that came back online.
func outdatedPositions(r *sweep.Register, compared func(num uint16) bool, returned uint16) (list []uint8) {
	top, _ := r.Top()
	for pos, row := range r.Rows {
		if compared(r.Group.Drives[pos]) && (row == nil || row.State.ID != top.State.ID) {
			list = append(list, uint8(pos))
		}
	}
	if list == nil {
		return []uint8{uint8(r.Group.Position(returned))}
	}
	return list
}
