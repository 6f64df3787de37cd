package metadata

import (
	"context"
	"slices"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/placement"
)

// This file handles small objects that are stored as a full copy on every member (an inline copy).
// The copy is sent with Accept instead of Prepare, and is written in the same batch as the first
// state that references it (State.WithBody), so that a PUT syncs only once. Any W members that have
// the state then also have the data. Two rules maintain this invariant:
//
//   - A drive accepts such a state only with its data, unless the state is known to be chosen. If
//     the data is missing, the drive replies Behind, and the proposer sends both.
//   - If a later state still references the data, it is proposed only after the state that carried
//     the data has been chosen. See proposer.choose.

// needsBody reports whether the drive needs the inline copy of the object data of s and has not
// received it. The argument method specifies how s will be applied to the stored row. The argument
// whole is true if the sender has already sent everything that exists for this drive. In that case
// no copy is required.
func (a *Acceptor) needsBody(method applyMethod, s *State, body *Persist, whole bool) bool {
	return s.WithBody && takesBody(method) && body == nil && !whole && !a.mut.bareState
}

// takesBody reports whether applying a state with the method may require the state's inline copy.
// That is the case if the state may be new to this drive. Otherwise the drive already has the copy.
func takesBody(method applyMethod) bool { return method != applyBallot && method != applyRevert }

// inlineCopyOf returns the data whose inline copy is written together with s, or nil.
func inlineCopyOf(s *State) *Data {
	if s == nil || !s.WithBody || s.Current == nil {
		return nil
	}
	return s.Current.Data
}

// putBody adds this drive's inline copy to the batch that writes s.
func (a *Acceptor) putBody(b *Batch, addr *Address, method applyMethod, s *State, body *Persist) error {
	if body == nil || !takesBody(method) {
		return nil
	}
	data := inlineCopyOf(s)
	if data == nil || data.ID != body.Data.ID || !body.Data.Inline() {
		return errs.E("metadata.putBody", errs.Invalid,
			"the object data in the request does not belong to the metadata record being written")
	}

	row, err := a.shards.Row(addr, body)
	if err != nil {
		return err
	}
	// Always true in production. The mutation makes a test lose the first copy.
	if !a.mut.lostBody || body.Index != 0 {
		b.Ops = append(b.Ops, row)
	}
	return nil
}

// bodyOf returns this drive's copy of the inline object data that was written together with the
// row's state. It returns nil if there is none.
func (a *Acceptor) bodyOf(ctx context.Context, row *Row) ([]byte, error) {
	if row == nil {
		return nil, nil
	}
	data := inlineCopyOf(&row.State)
	if data == nil {
		return nil, nil
	}
	return a.shards.Inline(ctx, data.ID)
}

// copyFor builds the Persist that stores the inline data of s on the member with index pos. The
// argument copied is another drive's copy of that data. copyFor returns nil if the member stores no
// copy, because it joined the partition after the data was written.
func copyFor(g *placement.Group, s *State, copied []byte, pos int) *Persist {
	d := s.Current.Data
	i := slices.Index(g.Places(d.Profile, d.Width, d.ID), pos)
	if i < 0 {
		return nil
	}
	return &Persist{Data: *d, Index: uint8(i), Inline: copied}
}

// references reports whether s references id.
func (p *proposer) references(s *State, id erasure.DataID) bool {
	return stateReferences(p.kind, s, id)
}

// needsChosenBase reports whether the new state still references inline data that was written
// together with the previous state, p.base. Until p.base is known to be chosen, that data may be on
// too few drives. The proposer must then get p.base chosen first.
func (p *proposer) needsChosenBase(next *State) bool {
	data := inlineCopyOf(p.base)
	return data != nil && !p.mut.unsureBase && p.references(next, data.ID)
}

// prepareRequest builds the Prepare for the drive at pos.
func (p *proposer) prepareRequest(h Header, a *Address, pos int) *PrepareRequest {
	m := &PrepareRequest{
		Header:  h,
		Address: *a,
		Ballot:  p.ballot,
		Query:   p.query,
		Orphan:  p.orphan,
	}
	if p.op == nil {
		return m
	}

	// Once an Accept has been sent, a nearly full drive must not reject the Prepare, because the
	// proposer needs the reply to learn the outcome of that Accept.
	m.Grows = p.op.Grows && !p.sent
	if p.op.WithBody {
		// The data follows with the Accept, so the drive only checks that it has free space.
		m.Room = p.persist(pos) != nil
	} else {
		m.Persist = p.persist(pos)
		m.Room = p.op.Overrule == OverruleUnlessFull
	}
	return m
}

// acceptRequest builds the Accept for the drive at pos.
func (p *proposer) acceptRequest(h Header, a *Address, pos int) *AcceptRequest {
	m := &AcceptRequest{Header: h, Address: *a, Ballot: p.ballot, State: *p.state}
	if !p.identity && p.op != nil && p.op.WithBody {
		m.Body = p.persist(pos)
	}
	return m
}

// hasEnoughCopies reports whether enough of the drives that acknowledged the Accept have the inline
// copy. A drive has no copy only if it joined the partition after the data was encoded.
func (p *proposer) hasEnoughCopies() bool {
	if p.identity || p.op == nil || !p.op.WithBody {
		return true
	}
	n := 0
	for pos, ok := range p.acks {
		if ok && p.persist(pos) != nil {
			n++
		}
	}
	return n >= p.need()
}
