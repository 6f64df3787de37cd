package rebalance

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/heal"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

const (
	installAtOnce = 64 // rows written concurrently, so that they share syncs
	// maxBehind limits the total size in bytes of the addresses that are kept for retry
	// (fillState.Behind). At the limit, copying waits until retries have shortened the list.
	maxBehind = 32 << 10
	// verifyRounds limits how often rows are compared. If every round repaired its differences, any
	// that remain are due to concurrent writes.
	verifyRounds = 4
)

// filling describes a job that copies rows and shards to destination drives, for a rebuild
// (rebuild.go) or a move (move.go). The job walks all registers in address order. For each
// register, it first copies the shards from the source drive of the move. If that is not possible,
// it reconstructs them from the other shards. It reads the new shards back to verify them, and then
// installs the row.
type filling struct {
	state  *fillState
	drives map[uint16]node.Drive // the destination drives
	// want selects the partition members to fill, by group and member index. If nil, the
	// destination drives are filled in all of their partitions.
	want func(g placement.Group, position int) bool
	save func(context.Context) error // persists the state field
	show func()                      // publishes progress
}

// Filler copies rows and shards to the destination drives of rebuilds and moves. See filling.
type Filler struct {
	*work.Env
	lists   *heal.Lists
	shards  *heal.Shards
	repairs *heal.Repairs
	// keepLost persists the list of lost data.
	keepLost func(context.Context) error
}

// NewFiller returns a Filler. keepLost persists the list of lost data.
func NewFiller(r *heal.Repairs, keepLost func(context.Context) error) *Filler {
	return &Filler{Env: r.Env, lists: r.Lists, shards: r.Shards, repairs: r, keepLost: keepLost}
}

// fillState is the persistent progress of a filling job. After a restart, the work done since the
// last save is repeated, and finds that its results already exist.
type fillState struct {
	After         sweep.Cursor
	Walked        bool // the walk has visited all registers
	Done, Total   int64
	Shards, Bytes int64
	TotalBytes    int64
	Bad, Repaired int64          // records that needed individual repair, and how many of them were repaired
	Behind        []sweep.Cursor // registers that failed and must be retried
}

func (s *fillState) BytesOfBehind() (n int) {
	for _, c := range s.Behind {
		n += len(c)
	}
	return n
}

// targets runs the callback for each member of g that is being filled, with the member's index and
// its drive.
func (f *filling) targets(g placement.Group, found func(position int, to node.Drive)) {
	for pos, num := range g.Drives {
		if to := f.drives[num]; to != nil && (f.want == nil || f.want(g, pos)) {
			found(pos, to)
		}
	}
}

// fillPage copies the next page of registers to the destination drives.
func (h *Filler) fillPage(ctx context.Context, f *filling) error {
	l := h.Layout()
	online, offline := h.Members(l)
	var empty []uint16
	for num := range f.drives {
		if !slices.ContainsFunc(online, func(d node.Drive) bool { return d.Num() == num }) {
			return errs.E("rebalance.fillPage", errs.Unavailable, "the new drive is not in service")
		}
		if f.want == nil {
			empty = append(empty, num) // a drive being rebuilt does not count toward a quorum
		}
	}
	if !h.findsAllRecords(l, offline, empty) {
		return errUnreadable
	}
	w, err := sweep.Read(ctx, h.Env, l, online, f.state.After.Address(), nil)
	if err != nil {
		return err
	}
	if err := h.Pace.Take(ctx, len(w.List)*work.NominalBytes); err != nil {
		return err
	}
	failed := h.copyRegisters(ctx, f, l, w.List)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	h.lists.QueueNoted(ctx)
	for _, a := range failed {
		c := sweep.CursorOf(a)
		if len(c)+f.state.BytesOfBehind() > maxBehind {
			// Retry the failed registers now to shorten the list. This also removes those whose
			// data is lost.
			if err := h.retryFailed(ctx, f); ctx.Err() != nil || len(c)+f.state.BytesOfBehind() > maxBehind {
				return errors.Join(err, errs.E("rebalance.fillPage", errs.Unavailable, "too many records could not be copied to the new drive"))
			}
		}
		f.state.Behind = append(f.state.Behind, c)
		f.state.Bad++
	}
	f.state.Done += int64(len(w.List))
	f.state.After, f.state.Walked = sweep.CursorOf(w.Next), !w.More
	return f.save(ctx) // commit point: this page is not visited again
}

// copyRegisters copies the missing rows and shards of the listed registers to the destination
// drives. It returns the registers that failed.
func (h *Filler) copyRegisters(ctx context.Context, f *filling, l *placement.Layout, list []sweep.Register) (failed []*metadata.Address) {
	bad := make([]error, len(list))
	fills := make(map[uint16][]*small) // by drive
	// for each entry of the map above, the index of its register in the list
	owners := make(map[uint16][]int)
	type large struct {
		at   int
		data metadata.Data
		i    uint32
		to   node.Drive
	}
	var larges []large
	for at := range list {
		r := &list[at]
		view, err := r.Chosen(ctx, h.Meta)
		if err == nil {
			err = h.Bodies(ctx, r.Group, r.Addr, view, func(d *metadata.Data) error {
				for i := range d.Chunks() {
					cg := work.ChunkGroup(l, r.Group, d, i)
					places, err := work.PlacesOf(cg, d)
					if err != nil {
						return err
					}
					f.targets(cg, func(pos int, to node.Drive) {
						switch j := slices.Index(places, pos); {
						case j < 0:
						case d.Inline():
							fills[to.Num()] = append(fills[to.Num()], &small{Addr: r.Addr, Group: r.Group, Data: *d, Index: j})
							owners[to.Num()] = append(owners[to.Num()], at)
						default:
							larges = append(larges, large{at, *d, i, to})
						}
					})
				}
				return ctx.Err()
			})
		}
		bad[at] = err
	}
	for num, list := range fills {
		h.fill(ctx, f.drives[num], list)
		for i, s := range list {
			if at := owners[num][i]; s.Err != nil && bad[at] == nil {
				bad[at] = s.Err
			}
			if s.Written {
				f.state.Shards++
				f.state.Bytes += int64(s.shardBytes())
			}
		}
	}
	var mu sync.Mutex // guards the error slice, f.state.Shards and f.state.Bytes
	work.Each(h.Concurrency, larges, func(x large) {
		r := &list[x.at]
		written, err := h.fillChunk(ctx, l, r.Group, r.Addr, &x.data, x.i, x.to)
		mu.Lock()
		defer mu.Unlock()
		if err != nil && bad[x.at] == nil {
			bad[x.at] = err
		}
		if written > 0 {
			f.state.Shards++
			f.state.Bytes += written
		}
		f.show()
	})
	type place struct {
		at, pos int
		to      node.Drive
	}
	var rows []place
	for at := range list {
		if bad[at] == nil {
			f.targets(list[at].Group, func(pos int, to node.Drive) { rows = append(rows, place{at, pos, to}) })
		}
	}
	work.Each(installAtOnce, rows, func(x place) {
		if err := h.installRow(ctx, &list[x.at], x.pos, x.to); err != nil {
			mu.Lock()
			bad[x.at] = err
			mu.Unlock()
		}
	})
	for at, err := range bad {
		if err != nil {
			h.Logger.Info("failed to copy a record to the new drive; will retry", "bucket", list[at].Addr.Bucket, "err", err)
			failed = append(failed, &list[at].Addr)
		}
	}
	return failed
}

// fillChunk ensures that the destination drive has an intact shard of one chunk. It normally writes
// only that shard. The other shards serve as sources, and only the parts that are read are
// verified.
func (h *Filler) fillChunk(ctx context.Context, l *placement.Layout, g placement.Group, a metadata.Address, d *metadata.Data, i uint32, to node.Drive) (written int64, err error) {
	cg, c := work.ChunkGroup(l, g, d, i), work.ChunkOf(a, d, i)
	places, err := work.PlacesOf(cg, d)
	if err != nil {
		return 0, err
	}
	j := slices.Index(places, cg.Position(to.Num()))
	err = h.VerifyShard(ctx, to, c, j)
	if err == nil || ctx.Err() != nil {
		return 0, err
	}
	if errs.Is(err, errs.NotFound) {
		shards := make([]heal.ShardState, d.Profile.N())
		for x := range shards {
			s := &shards[x]
			s.Num = cg.Drives[places[x]]
			s.Former = h.Former(cg, places[x])
			if s.Drive, _ = h.Drive(s.Num); x != j {
				s.Good = s.Drive != nil
				s.Presumed = true
			}
		}
		shards[j].Drive = to
		if err = h.shards.RebuildFiles(ctx, a, d, c, shards, []int{j}); err == nil && shards[j].Good {
			return erasure.ShardFileSize(c.Profile, c.Size), nil
		}
	}
	if ctx.Err() != nil {
		return 0, ctx.Err()
	}
	// The shard or one of its sources is damaged. Verify and repair all shards of the chunk.
	if _, err := h.shards.Chunk(ctx, l, g, a, d, i); errors.Is(err, heal.ErrLost) {
		// The record may have changed since it was read. Only RepairRecord, which rereads it,
		// reports a loss.
		return 0, errs.E("rebalance.fillChunk", errs.Unavailable, "too few shards were found; will reread the object's metadata in case it has changed")
	} else if err != nil {
		return 0, err
	}
	if err := h.VerifyShard(ctx, to, c, j); err != nil {
		return 0, err
	}
	return erasure.ShardFileSize(c.Profile, c.Size), nil
}

// installRow installs the chosen row of a register on the destination drive, which is the member
// with index pos.
func (h *Filler) installRow(ctx context.Context, r *sweep.Register, pos int, to node.Drive) error {
	row, chosen := r.Top()
	if own := r.Rows[pos]; chosen && own != nil && own.Decided && own.State.ID == row.State.ID {
		return nil
	}
	if chosen && row.State.Older == 0 {
		m := &metadata.InstallRequest{Header: metadata.Header{Drive: to.Num(), Partition: r.Group.Partition, Epoch: r.Group.Epoch},
			Address: r.Addr, Row: *row}
		m.Row.Decided, m.Row.Undo = true, nil
		if to.Install(ctx, m) == nil {
			return nil
		}
	}
	// Not all of the register's shards were verified. Pass the zero ballot so that the drives keep
	// their unsettled marks, the reminders to check the write.
	return h.Meta.ResyncVerified(ctx, r.Group, r.Addr, []int{pos}, metadata.Ballot{})
}

// reconcile retries the failed registers, compares the destination drives with all other drives,
// and repairs the differences. The callback selects the slices of the key hash space to compare. If
// it is nil, all slices are compared.
func (h *Filler) reconcile(ctx context.Context, f *filling, among func(slice uint16) bool) error {
	if err := h.retryFailed(ctx, f); err != nil {
		return err
	}
	for num, to := range f.drives {
		if err := h.reconcileDrive(ctx, f, num, to, among); err != nil {
			return err
		}
	}
	return nil
}

func (h *Filler) reconcileDrive(ctx context.Context, f *filling, num uint16, to node.Drive, among func(slice uint16) bool) error {
	const op = "rebalance.verify"
	for range verifyRounds {
		if h.Paused() {
			return errs.E(op, errs.Busy, "healing is paused")
		}
		l := h.Layout()
		online, offline := h.Members(l)
		// A permanently lost drive need not be compared.
		if offline = slices.DeleteFunc(offline, h.Retired); len(offline) > 0 {
			return errs.E(op, errs.Unavailable, "cannot verify the new drive's records: another drive that is needed for the comparison is offline")
		}
		differ, err := sweep.Differing(ctx, l, to, online)
		if among != nil {
			differ = slices.DeleteFunc(differ, func(s uint16) bool { return !among(s) })
		}
		if err != nil || len(differ) == 0 {
			return err
		}
		n := 0
		err = sweep.ReadSlices(ctx, h.Env, l, online, differ, func(list []sweep.Register) error {
			list = slices.DeleteFunc(list, func(r sweep.Register) bool {
				pos := r.Group.Position(num)
				top, chosen := r.Top()
				return pos < 0 || chosen && r.Rows[pos] != nil && r.Rows[pos].State.ID == top.State.ID
			})
			n += len(list)
			left, lost := h.repairEach(ctx, h.copyRegisters(ctx, f, l, list))
			f.state.Bad += int64(lost)
			if len(left) > 0 {
				return errs.E(op, errs.Unavailable, "the new drive is missing records that could not be copied")
			}
			return ctx.Err()
		})
		if err != nil || n == 0 {
			return err
		}
	}
	return nil // any remaining differences are new writes
}

// repairEach individually repairs registers that failed in a batch, and returns those that need
// another attempt. A register whose data is lost is only counted. It keeps its repair row and is
// listed in the status.
func (h *Filler) repairEach(ctx context.Context, list []*metadata.Address) (left []*metadata.Address, lost int) {
	for _, a := range list {
		if ctx.Err() != nil {
			return append(left, a), lost
		}
		l := h.Layout()
		switch got, err := h.repairs.RepairRecord(ctx, *a); {
		case errors.Is(err, heal.ErrLost) && !errors.Is(err, heal.ErrUnkept):
			lost++
		case lacksWriteQuorum(l.Group(l.PartitionOf(a.Bucket, a.Key)), h.Retired) && !errors.Is(err, heal.ErrUnkept):
			// The repair row takes over. The partition's restart may be waiting for this job.
		case got < heal.Verified || err != nil:
			left = append(left, a)
		}
	}
	return left, lost
}

// retryFailed retries the registers that failed earlier, which are listed in f.state.Behind.
func (h *Filler) retryFailed(ctx context.Context, f *filling) error {
	s := f.state
	if len(s.Behind) == 0 {
		return nil
	}
	l := h.Layout()
	var list []sweep.Register
	for _, c := range s.Behind {
		if a := c.Address(); a != nil {
			list = append(list, sweep.UnreadRegister(l, a))
		}
	}
	left, lost := h.repairEach(ctx, h.copyRegisters(ctx, f, l, list))
	if ctx.Err() != nil {
		return ctx.Err()
	}
	// Persist the list of lost data before removing those registers from the retry list.
	if err := h.keepLost(ctx); err != nil {
		return err
	}
	s.Repaired += int64(len(s.Behind) - len(left) - lost)
	s.Behind = nil
	for _, a := range left {
		s.Behind = append(s.Behind, sweep.CursorOf(a))
	}
	if err := f.save(ctx); err != nil {
		return err
	}
	if len(left) > 0 {
		return errs.E("rebalance.catchUp", errs.Unavailable, "some records could not be copied to the new drive yet")
	}
	return nil
}
