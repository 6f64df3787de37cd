package metadata

import (
	"context"
	"slices"
	"sync"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/placement"
)

// ManyDropper is a Dropper that takes up to MaxMany registers at once, as the drives of this process do. Nodes have no message for that.
type ManyDropper interface {
	// ReadMany is Read for each; nil: refused.
	ReadMany(ctx context.Context, list []ReadRequest) ([]*ReadReply, error)
	// DropMany is Drop for each, and reports which it did.
	DropMany(ctx context.Context, list []DropRequest) ([]bool, error)
}

// ReadMany reads many registers of a drive, one by one if it is no ManyDropper.
func ReadMany(ctx context.Context, r Replica, list []ReadRequest) ([]*ReadReply, error) {
	if many, ok := r.(ManyDropper); ok {
		return many.ReadMany(ctx, list)
	}
	replies := make([]*ReadReply, len(list))
	for i := range list {
		if reply, err := r.Read(ctx, &list[i]); err == nil {
			replies[i] = reply
		} else if unanswered(err) {
			break
		}
	}
	return replies, nil
}

// DropMany has a drive drop many tombstones, as ReadMany.
func DropMany(ctx context.Context, r Replica, list []DropRequest) ([]bool, error) {
	if many, ok := r.(ManyDropper); ok {
		return many.DropMany(ctx, list)
	}
	d, ok := r.(Dropper)
	if !ok {
		return nil, errs.E("metadata.DropMany", errs.Unsupported, "the drive cannot drop tombstones")
	}
	done := make([]bool, len(list))
	for i := range list {
		err := d.Drop(ctx, &list[i])
		if done[i] = err == nil; unanswered(err) {
			break
		}
	}
	return done, nil
}

// unanswered reports whether err is about the drive or the caller rather than about one register, so that the next would fare no better.
func unanswered(err error) bool {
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
	ctx, cancel := context.WithTimeout(ctx, c.CallTimeout)
	defer cancel()
	t := Tombstone{Group: g, Address: a}
	DropTombstones(ctx, c.Replicas, []*Tombstone{&t})
	return t.Dropped, nil
}

// DropTombstones removes those of up to MaxMany tombstones that all n members hold decided, or have dropped before: one that was cut short is
// finished by another. Whoever repairs calls it, once Resync has brought them to all n members. It costs least where many have the same members.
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

// Tombstone is a register that may be one, and what DropTombstones found.
type Tombstone struct {
	Group   placement.Group
	Address Address

	Dropped bool // by this call
	None    bool // there is none, or none any more
	// Uneven is the state of a tombstone that all members hold, but not under one ballot. Only a Resync changes that.
	Uneven Ballot

	need    int          // members that have to hold it: all
	replies []*ReadReply // by position; nil: not heard
	ballot  Ballot       // under which all hold it; zero: they do not
	dropped []bool       // by position
}

// dropStep is what is done to many tombstones at once.
type dropStep uint8

const (
	dropLook   dropStep = iota // one member is read: it tells most that are none
	dropRead                   // the others are
	dropFloors                 // who holds a tombstone by its floor alone makes that durable
	dropRows                   // then the others let go of their rows
	dropOver
)

// ask returns the positions that a step asks.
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
		t.judge()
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

// judge decides by the replies.
func (t *Tombstone) judge() {
	if b, ok := judgeTombstone(t.replies, t.need); ok {
		t.ballot = b
	} else if !slices.Contains(t.replies, nil) {
		t.None = !slices.ContainsFunc(t.replies, func(r *ReadReply) bool { return r.Row != nil && !isLive(r.Row) })
		t.Uneven = unevenState(t.replies)
	}
}

// isLive reports whether a row is that of something that is there.
func isLive(r *Row) bool { return r.State.Current != nil || r.State.Older > 0 }

// unevenState returns the state that all have, if their ballots differ.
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

// dropBundle is what a step asks of one drive.
type dropBundle struct {
	drive uint16
	list  []*Tombstone
	pos   []int // of the drive in the group of each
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

// call asks the drive, and keeps what it answers.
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

// read and drop take the answers.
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

// dropOrder returns the positions of those that hold a tombstone by their floor alone, and of the others. The floors are to be durable, which
// a drop sees to, before any of the others lets go of its row.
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

// judgeTombstone reports whether need replies, of all that there are, hold the same decided
// tombstone. need is n: a member that was not heard might resurrect what the tombstone covers. A member
// whose floor has reached the tombstone and that has no row has dropped it already, or began with a later
// epoch: either way it takes nothing older.
func judgeTombstone(replies []*ReadReply, need int) (Ballot, bool) {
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
