package metadata

import "github.com/ostraka/ostraka/metadata/record"

// replaceState adds to b the version row changes that make s the register's state. It returns the
// new head row and the change in usage. The argument row is the old head row, or nil. The argument
// full holds all version rows of s, if the sender has included them.
//
// Until the new row is known to be chosen, it carries an undo record. That record describes the
// previous state, and lists the data that becomes garbage once the row is chosen (Undo.Lost).
// If the previous state cannot be restored, the record is marked as Lossy and has only that list.
func (a *Acceptor) replaceState(
	b *Batch, addr *Address, row *Row, ballot Ballot, s *State, method applyMethod, full []Version,
) (*Row, Usage, error) {
	next := &Row{Ballot: ballot, State: *s}
	edit := versionEdit{a: a, addr: addr, b: b}
	var err error
	switch method {
	case applyBallot: // s is the stored state, so only the ballot changes.
		next.Decided = row.Decided
		next.State = row.State
		next.Undo = row.Undo
	case applyDelta: // s follows the stored state.
		next.Undo = newUndo(addr.Kind, row)
		err = edit.apply(&s.Delta, next.Undo)
	case applyRedo: // s follows the stored state's predecessor, so undo the stored state first.
		edit.revert(row.Undo)
		next.Undo = &Undo{Row: row.Undo.Row, Lost: row.Undo.Lost, Guarded: row.Undo.Guarded}
		err = edit.apply(&s.Delta, next.Undo)
	case applyRevert: // s is the stored state's predecessor, whose own undo record was not kept.
		edit.revert(row.Undo)
		next.State = row.Undo.Row.State
		next.Decided = row.Undo.Row.Decided
		if !next.Decided {
			next.Undo = &Undo{Lossy: true, Lost: row.Undo.Lost}
		}
	case applyReplace, applyWhole: // s does not depend on the stored rows, so all are replaced.
		next.Undo = &Undo{Lossy: true}
		next.Undo.Lost, err = edit.deleteAll(row, s, full)
	}
	if err != nil {
		return nil, nil, err
	}
	if method == applyWhole {
		for i := range full {
			edit.set(&full[i])
		}
	}

	// Data that the new state references again must not become garbage.
	if next.Undo != nil && len(next.Undo.Lost) > 0 && method != applyBallot {
		undo := *next.Undo
		if !a.mut.keepNamed {
			undo.Lost = unreferenced(addr.Kind, undo.Lost, &next.State, full)
		}
		undo.Lost = undo.Lost[:min(len(undo.Lost), maxLost)] // Orphan collection finds the rest.
		next.Undo = &undo
	}

	usage, err := a.usageChange(addr, row, next, method, full)
	return next, usage, err
}

// newUndo returns the undo record for a state that was computed from row, which may be nil.
func newUndo(kind RegisterKind, row *Row) *Undo {
	undo := &Undo{}
	if row == nil {
		return undo
	}

	undo.Row = record.Bare(row)
	if !row.Decided {
		// The old row is being replaced before it was marked as chosen, so the data that it
		// released was never recorded as garbage. Carry that data over into the new undo record.
		undo.Lost, _ = garbageOf(kind, row)
		// If the old row had skipped states, some of that data may be proposed again. Its deletion
		// must then yield to newer ballots; see garbageOf.
		undo.Guarded = row.Undo == nil || row.Undo.Lossy || row.Undo.Guarded
	}
	return undo
}

// versionEdit changes the version rows of one register within a batch.
type versionEdit struct {
	a    *Acceptor
	addr *Address
	b    *Batch
	// reverted holds the version rows that revert has changed, by sequence number. Nil is a removed
	// row.
	reverted map[uint64]*Version
}

// deleteAll deletes the version rows of the old head row, which may be nil. It returns the data
// that is released if the state s, with the version rows full, takes the place of that row.
func (v *versionEdit) deleteAll(row *Row, s *State, full []Version) (released []DeadData, err error) {
	if row == nil {
		return nil, nil
	}

	var oldVersions []Version
	if row.State.Older > 0 {
		if oldVersions, _, err = v.a.readVersionRows(v.addr, ^uint64(0), maxLost); err != nil {
			return nil, err
		}
		v.b.DeleteRange(versionSpan(v.addr, ^uint64(0)))
	}

	kind := v.addr.Kind
	if undo := row.Undo; undo != nil {
		released = append(released, undo.Lost...)
		if undo.Row != nil {
			released = append(released, releasedData(kind, &undo.Row.State, s, undo.Put, full)...)
		}
	}
	return append(released, releasedData(kind, &row.State, s, oldVersions, full)...), nil
}

// set writes a version row.
func (v *versionEdit) set(row *Version) {
	key := versionKey(v.addr, row.Seq)
	v.b.Set(key, encodeVersion(key, row))
}

// get returns the version row with sequence number seq, as it was before the delta was applied.
func (v *versionEdit) get(seq uint64) (*Version, error) {
	if row, ok := v.reverted[seq]; ok {
		return row, nil
	}
	key := versionKey(v.addr, seq)
	value, err := v.a.kv.Get(key)
	if err != nil || value == nil {
		return nil, err
	}
	row, err := decodeVersion(key, value)
	return &row, err
}

// revert restores the version rows recorded in u.
func (v *versionEdit) revert(u *Undo) {
	v.reverted = map[uint64]*Version{}
	for _, seq := range u.Added {
		v.reverted[seq] = nil
		v.b.Delete(versionKey(v.addr, seq))
	}
	for i := range u.Put {
		v.reverted[u.Put[i].Seq] = &u.Put[i]
		v.set(&u.Put[i])
	}
}

// apply writes d and records in u how to undo it.
func (v *versionEdit) apply(d *Delta, u *Undo) error {
	for i := range d.Put {
		old, err := v.get(d.Put[i].Seq)
		if err != nil {
			return err
		}
		if old != nil {
			u.Put = append(u.Put, *old)
		} else {
			u.Added = append(u.Added, d.Put[i].Seq)
		}
		v.set(&d.Put[i])
	}

	for _, seq := range d.Drop {
		old, err := v.get(seq)
		if err != nil {
			return err
		}
		if old != nil {
			u.Put = append(u.Put, *old)
			v.b.Delete(versionKey(v.addr, seq))
		}
	}
	return nil
}
