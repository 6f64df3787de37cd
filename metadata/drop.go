package metadata

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/stall"
	"github.com/ostraka/ostraka/placement"
)

// ManyDropper is a Dropper that handles up to MaxMany registers per call. Only local drives
// implement it, because the node protocol has no such message.
type ManyDropper interface {
	// ReadMany calls Read for each request. The reply to a rejected request is nil.
	ReadMany(ctx context.Context, list []ReadRequest) ([]*ReadReply, error)
	// DropMany calls Drop for each request and reports which ones succeeded.
	DropMany(ctx context.Context, list []DropRequest) ([]bool, error)
}

// ReadMany reads many registers from a drive, one at a time if the drive is not a ManyDropper.
func ReadMany(ctx context.Context, r Replica, list []ReadRequest) ([]*ReadReply, error) {
	if many, ok := r.(ManyDropper); ok {
		return many.ReadMany(ctx, list)
	}
	replies := make([]*ReadReply, len(list))
	for i := range list {
		if reply, err := r.Read(ctx, &list[i]); err == nil {
			replies[i] = reply
		} else if isDriveError(err) {
			break
		}
	}
	return replies, nil
}

// DropMany drops many tombstones on a drive, one at a time if the drive is not a ManyDropper.
func DropMany(ctx context.Context, r Replica, list []DropRequest) ([]bool, error) {
	if many, ok := r.(ManyDropper); ok {
		return many.DropMany(ctx, list)
	}
	d, ok := r.(Dropper)
	if !ok {
		return nil, errs.E("metadata.DropMany", errs.Unsupported, "the drive does not support removing the records of deleted objects")
	}
	done := make([]bool, len(list))
	for i := range list {
		err := d.Drop(ctx, &list[i])
		if done[i] = err == nil; isDriveError(err) {
			break
		}
	}
	return done, nil
}

// isDriveError reports whether err concerns the drive or the caller rather than one register, in
// which case the next request would fail too.
func isDriveError(err error) bool {
	return errs.Is(err, errs.Drive) || errs.Is(err, errs.Unavailable) || errs.Is(err, errs.Timeout) || errs.Is(err, errs.Canceled)
}

// Drop drops one tombstone; see DropTombstones.
func (c *Client) Drop(ctx context.Context, g placement.Group, a Address) (dropped bool, err error) {
	if err := a.Check(); err != nil {
		return false, err
	}
	if err := c.enter("metadata.Drop"); err != nil {
		return false, err
	}
	defer c.work.Done()
	ctx, cancel := stall.WithTimeout(ctx, c.CallTimeout)
	defer cancel()
	t := Tombstone{Group: g, Address: a}
	DropTombstones(ctx, c.Replicas, []*Tombstone{&t})
	return t.Dropped, nil
}

// DropTombstones removes up to MaxMany tombstones from the drives. A tombstone is removed only if
// each of the n members either holds it as decided or has already dropped it. A later call can
// therefore finish an interrupted drop.
//
// Repair calls DropTombstones after Resync has copied the tombstones to all n members. The call is
// cheapest if many of the tombstones have the same members.
func DropTombstones(ctx context.Context, drives Replicas, list []*Tombstone) {
	for step := dropLook; step < dropOver; step++ {
		var calls sync.WaitGroup
		for _, b := range dropBundles(list, step) {
			if r, ok := drives.Replica(b.drive); ok {
				calls.Go(func() { b.call(ctx, r, step) })
			}
		}
		calls.Wait()
	}
	for _, t := range list {
		t.Dropped = !slices.Contains(t.dropped, false)
	}
}

// Tombstone identifies a possible tombstone and receives the result of DropTombstones.
type Tombstone struct {
	Group   placement.Group
	Address Address
	// Now, if set, is the current time. The tombstone is then kept while its key's next sequence
	// number is ahead of it.
	Now time.Time

	// NeededUntil is set if the tombstone was kept for that reason.
	NeededUntil time.Time

	Dropped bool // this call dropped the tombstone
	None    bool // the tombstone does not exist, or no longer exists
	// Uneven is the state ID of a tombstone that all members hold, but under different ballots. It
	// can be dropped only after a Resync.
	Uneven Ballot

	need    int          // number of members that must hold the tombstone, which is all of them
	replies []*ReadReply // indexed like Group.Drives; nil if the drive did not respond
	ballot  Ballot       // the ballot under which all members hold the tombstone, or zero
	dropped []bool       // indexed like Group.Drives
}

// dropStep is a step of DropTombstones. Each step runs for all tombstones together.
type dropStep uint8

const (
	dropLook   dropStep = iota // read one member, which rules out most non-tombstones
	dropRead                   // read the other members
	dropFloors                 // members without a tombstone row sync their lower bound for ballots (the floor)
	dropRows                   // the other members delete their rows
	dropOver
)

// ask returns the members to contact in a step, as indexes into t.Group.Drives.
func (t *Tombstone) ask(step dropStep) (positions []int) {
	switch step {
	case dropLook:
		t.need = len(t.Group.Drives)
		t.replies, t.dropped = make([]*ReadReply, t.need), make([]bool, t.need)
		return []int{0}
	case dropRead:
		r := t.replies[0]
		if t.None = r != nil && r.Row != nil && isLive(r.Row); r == nil || t.None {
			return nil
		}
		for pos := 1; pos < len(t.replies); pos++ {
			positions = append(positions, pos)
		}
		return positions
	case dropFloors:
		t.evaluate()
	}
	if t.ballot.IsZero() {
		return nil
	}
	floors, rows := dropOrder(t.replies)
	if step == dropFloors {
		return floors
	}
	if slices.ContainsFunc(floors, func(pos int) bool { return !t.dropped[pos] }) {
		return nil
	}
	return rows
}

// evaluate decides from the replies whether the tombstone can be dropped.
func (t *Tombstone) evaluate() {
	if b, ok := evaluateTombstone(t.replies, t.need); ok {
		t.NeededUntil = t.neededUntil()
		if t.NeededUntil.IsZero() {
			t.ballot = b
		}
	} else if !slices.Contains(t.replies, nil) {
		t.None = !slices.ContainsFunc(t.replies, func(r *ReadReply) bool { return r.Row != nil && !isLive(r.Row) })
		t.Uneven = unevenState(t.replies)
	}
}

// neededUntil returns the value of NeededUntil for a tombstone that can be dropped. Replies are
// missing only under mutations.dropAtW.
func (t *Tombstone) neededUntil() time.Time {
	for _, r := range t.replies {
		if r == nil || r.Row == nil || t.Now.IsZero() {
			continue
		}
		if until := neededUntil(r.Row, t.Now); until.After(t.Now) {
			return until
		}
	}
	return time.Time{}
}

// isLive reports whether a row has any version.
func isLive(r *Row) bool { return r.State.Current != nil || r.State.Older > 0 }

// unevenState returns the state ID if all members hold the same state under different ballots.
func unevenState(replies []*ReadReply) (state Ballot) {
	first := replies[0].Row
	for _, r := range replies {
		if r.Row == nil || r.Row.State.ID != first.State.ID {
			return Ballot{}
		}
		if r.Row.Ballot != first.Ballot {
			state = first.State.ID
		}
	}
	return state
}

// dropBundle holds one step's requests to one drive.
type dropBundle struct {
	drive uint16
	list  []*Tombstone
	pos   []int // for each tombstone, the index of this drive in Group.Drives
}

func dropBundles(list []*Tombstone, step dropStep) map[uint16]*dropBundle {
	to := map[uint16]*dropBundle{}
	for _, t := range list {
		for _, pos := range t.ask(step) {
			num := t.Group.Drives[pos]
			b := to[num]
			if b == nil {
				b = &dropBundle{drive: num}
				to[num] = b
			}
			b.list, b.pos = append(b.list, t), append(b.pos, pos)
		}
	}
	return to
}

// call sends the requests to the drive and stores the replies.
func (b *dropBundle) call(ctx context.Context, r Replica, step dropStep) {
	if step <= dropRead {
		if replies, err := ReadMany(ctx, r, b.reads()); err == nil {
			b.read(replies)
		}
	} else if done, err := DropMany(ctx, r, b.drops()); err == nil {
		b.drop(done)
	}
}

func (b *dropBundle) header(i int) Header {
	g := &b.list[i].Group
	return Header{Drive: b.drive, Partition: g.Partition, Epoch: g.Epoch}
}

func (b *dropBundle) reads() []ReadRequest {
	list := make([]ReadRequest, len(b.list))
	for i, t := range b.list {
		list[i] = ReadRequest{Header: b.header(i), Address: t.Address, Unannotated: true}
	}
	return list
}

func (b *dropBundle) drops() []DropRequest {
	list := make([]DropRequest, len(b.list))
	for i, t := range b.list {
		list[i] = DropRequest{Header: b.header(i), Address: t.Address, Ballot: t.ballot}
	}
	return list
}

// read stores the replies in their tombstones.
func (b *dropBundle) read(replies []*ReadReply) {
	for i, t := range b.list {
		t.replies[b.pos[i]] = replies[i]
	}
}

func (b *dropBundle) drop(done []bool) {
	for i, t := range b.list {
		t.dropped[b.pos[i]] = done[i]
	}
}

// dropOrder splits the members into two lists of indexes. The members in the first list have no
// tombstone row. They reject older writes only through their floor, the partition's lower bound for
// ballots. The second list holds the other members. Drop must make the floors of the first list
// durable before any member of the second list deletes its row.
func dropOrder(replies []*ReadReply) (floors, rows []int) {
	for pos, r := range replies {
		if r != nil && r.Row == nil {
			floors = append(floors, pos)
		} else {
			rows = append(rows, pos)
		}
	}
	return floors, rows
}

// evaluateTombstone reports whether enough replies hold the same decided tombstone. The argument
// need is the required number. Callers pass the number of members, n, because a member that did not
// respond could resurrect the deleted state.
//
// A member without a row also counts if its floor (its lower bound for ballots) is at least the
// tombstone's ballot. Such a member has already dropped the tombstone, or it joined in a later
// epoch. In either case it accepts nothing older.
func evaluateTombstone(replies []*ReadReply, need int) (Ballot, bool) {
	var b Ballot
	held, n := 0, 0
	for _, r := range replies {
		if r == nil || r.Row == nil {
			continue
		}
		if !r.Row.Decided || !droppable(&r.Row.State) || held > 0 && r.Row.Ballot != b {
			return Ballot{}, false
		}
		b = r.Row.Ballot
		held++
	}
	for _, r := range replies {
		if r != nil && (r.Row != nil || !r.Floor.Less(b)) {
			n++
		}
	}
	return b, held > 0 && n >= need
}
