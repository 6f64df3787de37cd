package metadata

import (
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/metadata/record"
)

// unsettledMark lists a register's Accepts on this drive that are not known to be settled. An
// Accept is settled once all members are known to have its row and shards, or once a repair row
// lists the members that do not.
//
// The mark covers the Accept of the current row. It also covers earlier Accepts whose data the row
// still references. Settling the current row proves nothing about the earlier Accepts, so they
// remain in the mark.
type unsettledMark struct {
	ballot    Ballot // ballot of the current row's Accept; zero if that Accept is settled
	partition uint32
	since     int64           // time of that Accept, in Unix nanoseconds
	inherited []inheritedMark // oldest first
}

// inheritedMark is an entry of an unsettledMark for an Accept that preceded the current row. If
// there would be more than maxInherited entries, the oldest are combined into one entry with the
// zero ballot. Only a repair can remove that entry.
type inheritedMark struct {
	ballot Ballot
	since  int64
}

// maxInherited limits the entries of one unsettledMark. It is enough for the Accepts that one key
// receives between two batches of decisions.
const maxInherited = 32

// put adds the mark to b. If the mark has no entries left, it deletes the mark instead.
func (u *unsettledMark) put(b *Batch, addr *Address) {
	key := addressKey(nsUnsettled, addr)
	if u.ballot.IsZero() && len(u.inherited) == 0 {
		b.Delete(key)
		return
	}

	value := record.PutBallot([]byte{rowFormat}, 1, u.ballot)
	value = fields.AppendUint(value, 2, uint64(u.partition))
	value = fields.AppendFixed(value, 3, uint64(u.since))
	for _, entry := range u.inherited {
		value = fields.AppendMessage(value, 4, entry.appendTo)
	}
	b.Set(key, withSum(key, value))
}

func (i *inheritedMark) appendTo(b []byte) []byte {
	b = record.PutBallot(b, 1, i.ballot)
	return fields.AppendFixed(b, 2, uint64(i.since))
}

func (i *inheritedMark) unmarshal(b []byte) error {
	f := record.Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			i.ballot = f.Ballot()
		case 2:
			i.since = int64(f.Fixed())
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

func (u *unsettledMark) unmarshal(b []byte) error {
	f := record.Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			u.ballot = f.Ballot()
		case 2:
			u.partition = f.Uint32()
		case 3:
			u.since = int64(f.Fixed())
		case 4:
			var i inheritedMark
			f.Message(i.unmarshal)
			u.inherited = append(u.inherited, i)
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

func (u *UnsettledRow) unmarshal(b []byte) error {
	var m unsettledMark
	if err := m.unmarshal(b); err != nil {
		return err
	}
	u.Ballot = m.ballot
	u.Partition = m.partition
	u.Since = m.since
	if len(m.inherited) > 0 {
		u.Since = m.inherited[0].since
	}
	return nil
}

// keepsData reports whether the new state may still reference data that the old row references. It
// may return false positives.
func keepsData(kind RegisterKind, row *Row, next *State) bool {
	if row == nil {
		return false
	}
	kept := hasOlderData(kind, next)
	eachReference(row.State.Current, func(d DeadData) { kept = kept || stateReferences(kind, next, d.Data.ID) })
	return kept
}

// hasOlderData reports whether s references data other than that of its current version.
func hasOlderData(kind RegisterKind, s *State) bool {
	return s.Older > 0 || kind == KindPart && len(s.Dead) > 0
}

// readMark reads a register's unsettledMark. It returns nil if there is none. A damaged mark is
// treated as a mark that only a repair can remove. The caller holds the register's lock.
func (a *Acceptor) readMark(addr *Address) (*unsettledMark, error) {
	key := addressKey(nsUnsettled, addr)
	value, err := a.kv.Get(key)
	if err != nil || value == nil {
		return nil, err
	}

	u := new(unsettledMark)
	b, err := openValue(key, value)
	if err == nil {
		err = u.unmarshal(b)
	}
	if errs.Is(err, errs.Corrupt) {
		return &unsettledMark{inherited: []inheritedMark{{}}}, nil
	}
	return u, err
}

// inheritedMarks returns the entries of the register's existing unsettledMark, for use in the mark
// of a new row.
func (a *Acceptor) inheritedMarks(addr *Address) ([]inheritedMark, error) {
	u, err := a.readMark(addr)
	if err != nil || u == nil {
		return nil, err
	}
	list := u.inherited
	if !u.ballot.IsZero() {
		list = append(list, inheritedMark{ballot: u.ballot, since: u.since})
	}
	if len(list) > maxInherited { // Combine the two oldest entries.
		list[1] = inheritedMark{since: list[0].since}
		list = list[1:]
	}
	return list, nil
}

// settleMark removes the ballot of decision m from the register's unsettledMark. The argument own
// is true if that ballot belongs to the current row. In that case, the mark's entry for the current
// row is cleared. The map holds the marks that the batch has changed so far.
func (a *Acceptor) settleMark(b *Batch, marks map[string]*unsettledMark, m *Decision, own bool) error {
	name := string(m.Address.AppendTo(nil))
	u, ok := marks[name]
	if !ok {
		var err error
		if u, err = a.readMark(&m.Address); err != nil {
			return err
		}
		marks[name] = u
	}
	if u == nil {
		return nil
	}

	n := len(u.inherited)
	u.inherited = slices.DeleteFunc(u.inherited, func(i inheritedMark) bool { return i.ballot == m.Ballot })
	if own {
		u.ballot = Ballot{}
	}
	if own || len(u.inherited) < n {
		u.put(b, &m.Address)
	}
	return nil
}

// Unsettled lists the registers whose row was accepted on this drive, but whose outcome on the
// other members is unknown. Client.Resync removes a register from this list.
func (a *Acceptor) Unsettled(after *Address, limit int) (list []UnsettledRow, err error) {
	err = a.pageAddresses(nsUnsettled, after, limit, func(addr Address, b []byte) error {
		list = append(list, UnsettledRow{Address: addr})
		return list[len(list)-1].unmarshal(b)
	})
	return list, errs.Wrap("metadata.Unsettled", err)
}

// ClearUnsettled removes a register from the list that Unsettled returns, by deleting its unsettled
// mark. It does so in two cases: the register no longer has a local row, or its row is decided and
// is not the row that the mark refers to.
//
// A nonzero u.State changes the behavior. It means that all data of that state was verified or is
// covered by a repair row. If the local row holds that state, ClearUnsettled removes only the
// mark's entries for earlier writes.
//
// If the drive has left the register's partition, the mark is always deleted, because nothing will
// settle the row that the drive has kept. The members must then have verified the register, or have
// a repair row for it.
func (a *Acceptor) ClearUnsettled(u UnsettledRow) error {
	const op = "metadata.ClearUnsettled"
	if err := u.Address.Check(); err != nil {
		return err
	}

	head := headKey(&u.Address)
	st := a.stripeOf(&u.Address)
	a.fence.RLock() // keeps the drive from joining the partition
	defer a.fence.RUnlock()
	st.mu.Lock()
	defer st.mu.Unlock()
	row, err := a.readRow(head)
	if err != nil {
		return errs.Wrap(op, err)
	}
	mark, err := a.readMark(&u.Address)
	if err != nil || mark == nil {
		return errs.Wrap(op, err)
	}

	var b Batch
	switch {
	case mark.partition == u.Partition && a.hasLeft(u.Partition):
		b.Delete(addressKey(nsUnsettled, &u.Address))
	case !u.State.IsZero():
		if row == nil || row.State.ID != u.State || len(mark.inherited) == 0 {
			return nil
		}
		mark.inherited = nil
		mark.put(&b, &u.Address)
	case row != nil && (!row.Decided || row.Ballot == u.Ballot):
		return nil
	default:
		b.Delete(addressKey(nsUnsettled, &u.Address))
	}
	return errs.Wrap(op, a.kv.Apply(&b, false))
}
