package metadata

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/metadata/record"
)

// epochRow is a drive's durable membership state in one partition. A drive without an epochRow
// serves only epoch 1.
type epochRow struct {
	installed uint64 // epoch in which the drive was installed; 0 if never
	before    uint64 // value of the installed field before this transition changed it
	wedged    uint64 // epochs up to this one are rejected
	// The unfinished membership change (transition) that last stopped this drive from serving an
	// epoch, and the highest term of that transition seen so far.
	transition, term uint64
	// ballot that counts as promised for every register; set by Wedge and InstallEpoch
	floor Ballot
}

// serves reports whether a drive in membership state r may handle requests in epoch e.
func (r epochRow) serves(e uint64) bool { return e > r.wedged && (e == 1 || e == r.installed) }

// over returns the last epoch that the drive will never serve again, or 0 if there is none.
func (r epochRow) over() uint64 {
	if r.installed > r.wedged {
		return r.installed - 1
	}
	return r.wedged
}

// ended reports whether the drive is between two epochs: it has stopped serving one epoch (it is
// wedged), and the next epoch is not installed yet.
func (r epochRow) ended() bool { return r.wedged > 0 && r.installed <= r.wedged }

// takenOver returns r as if an earlier term of m's transition had written it, provided that a
// superseded attempt of another transition has. Otherwise it returns r.
func (r epochRow) takenOver(m *WedgeRequest) epochRow {
	if r.transition != 0 && r.transition != m.Transition && r.term < m.Superseded[r.transition] {
		r.transition, r.term = m.Transition, 0
	}
	return r
}

// evaluateWedge decides whether the coordinator of a membership change may stop (wedge) the given
// epoch on this drive. It returns the resulting membership state.
func evaluateWedge(r epochRow, epoch, transition, term uint64, floor Ballot) (next epochRow, ok bool) {
	switch {
	case r.wedged > epoch || r.installed > epoch+1:
		return r, false
	case r.transition == transition && term < r.term:
		return r, false
	case r.installed == epoch+1:
		// The coordinator of an earlier term installed the next epoch but did not publish it.
		// Otherwise the current coordinator would not be trying to stop this epoch. That
		// installation can be undone, because Publish will fail for the earlier term. If both terms
		// are the same, Publish might still succeed, so reject the request.
		if r.transition != transition || term == r.term {
			return r, false
		}
		r.installed = r.before
	case r.wedged == epoch && r.transition != transition && r.transition != 0:
		return r, false
	}
	r.wedged, r.transition, r.term = epoch, transition, term
	r.floor = record.MaxBallot(r.floor, floor)
	return r, true
}

// evaluateInstallEpoch decides whether a drive may be installed in epoch, and returns the resulting
// row.
func evaluateInstallEpoch(r epochRow, epoch, transition, term uint64, floor Ballot, published bool) (next epochRow, ok bool) {
	switch {
	case transition == 0 && !published:
		return r, false
	case r.installed >= epoch:
		// The epoch is already installed. Reject the request if another coordinator installed it,
		// because that coordinator may have transferred different rows.
		return r, r.installed == epoch && (transition == 0 || r.transition == transition && r.term == term)
	case transition != 0 && (r.wedged != epoch-1 || r.transition != transition || r.term != term):
		return r, false
	}
	r.before, r.installed = r.installed, epoch
	if transition == 0 && r.wedged < epoch {
		r.transition, r.term = 0, 0 // the transition finished without this drive
	}
	r.floor = record.MaxBallot(r.floor, floor)
	return r, true
}

func (r *epochRow) appendTo(b []byte) []byte {
	b = fields.AppendUint(b, 1, r.installed)
	b = fields.AppendUint(b, 2, r.before)
	b = fields.AppendUint(b, 3, r.wedged)
	b = fields.AppendUint(b, 4, r.transition)
	b = fields.AppendUint(b, 5, r.term)
	return record.PutBallot(b, 6, r.floor)
}

func (r *epochRow) unmarshal(b []byte) error {
	*r = epochRow{}
	f := record.Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			r.installed = f.Uint64()
		case 2:
			r.before = f.Uint64()
		case 3:
			r.wedged = f.Uint64()
		case 4:
			r.transition = f.Uint64()
		case 5:
			r.term = f.Uint64()
		case 6:
			r.floor = f.Ballot()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

func (r *epochRow) put(b *Batch, partition uint32) {
	key := epochKey(partition)
	b.Set(key, withSum(key, r.appendTo([]byte{rowFormat})))
}

// loadEpochs reads the memberships of the drive.
func (a *Acceptor) loadEpochs() error {
	rows := map[uint32]epochRow{}
	err := a.forEachRow([]byte{nsEpoch}, func(key, b []byte) error {
		var r epochRow
		if len(key) != 5 {
			return errs.E("metadata.loadEpochs", errs.Corrupt, "malformed key in the metadata database")
		}
		err := r.unmarshal(b)
		rows[binary.BigEndian.Uint32(key[1:])] = r
		return err
	})
	a.storeEpochs(rows)
	return err
}

// storeEpochs replaces the in-memory membership state with rows.
func (a *Acceptor) storeEpochs(rows map[uint32]epochRow) {
	over := make([]EndedEpoch, 0, len(rows))
	for p, r := range rows {
		if e := r.over(); e > 0 && !a.mut.staleList {
			over = append(over, EndedEpoch{Partition: p, Epoch: e})
		}
	}
	slices.SortFunc(over, func(x, y EndedEpoch) int { return cmp.Compare(x.Partition, y.Partition) })
	// stored first, so that a scan that sees a row of a new epoch also sees that the old epoch
	// ended
	a.endedEpochs.Store(&over)
	a.epochs.Store(&rows)
}

// epochRow returns the drive's membership state in a partition. It is zero if the membership never
// changed.
func (a *Acceptor) epochRow(partition uint32) epochRow { return (*a.epochs.Load())[partition] }

// setEpochs makes the given membership states durable and then puts them into effect. The caller
// holds a.fence for writing.
//
// The argument away lists the partitions in which the drive missed the previous epoch. In the same
// batch, the undecided rows of those partitions get void ballots, which rank below all proposed
// ballots (see asVoid).
func (a *Acceptor) setEpochs(b *Batch, rows map[uint32]epochRow, away map[uint32]bool) error {
	defer a.Use()
	for p, r := range rows {
		r.put(b, p)
	}
	done := func() {}
	if len(away) > 0 && !a.mut.noVoid {
		var err error
		if done, err = a.voidRows(b, away); err != nil {
			return err
		}
	}
	err := a.kv.Apply(b, true)
	// Call the done function, which clears the row caches, before the new epochs take effect. From
	// then on, readers can see the rows whose ballots were lowered.
	done()
	if err != nil {
		return err
	}
	all := maps.Clone(*a.epochs.Load())
	maps.Copy(all, rows)
	a.storeEpochs(all)
	return nil
}

// asVoid returns the void form of b. A void ballot is lower than every ballot that is ever
// proposed. Among themselves, void ballots keep the order of their original counters.
func asVoid(b Ballot) Ballot { return Ballot{Counter: 0, Proposer: b.Counter} }

// isVoid reports whether b is a void ballot.
func isVoid(b Ballot) bool { return b.Counter == 0 }

// voidRows adds writes to b that give a void ballot to every undecided row in the given partitions.
// A void ballot ranks below all proposed ballots. The rows still reference their data, so the data
// is not deleted.
//
// The caller must call the returned function after applying b, even if that fails. The caller holds
// a.fence for writing. That lock keeps other writers from changing rows, or the unsettled marks of
// undecided rows.
func (a *Acceptor) voidRows(b *Batch, partitions map[uint32]bool) (done func(), err error) {
	const op = "metadata.voidRows"
	var list []Address
	err = a.forEachRow([]byte{nsUnsettled}, func(key, value []byte) error {
		var mark unsettledMark
		if err := mark.unmarshal(value); err != nil {
			return err
		}
		if !partitions[mark.partition] {
			return nil
		}
		addr, rest, err := cutAddress(bytes.Clone(key[1:]))
		if err != nil || len(rest) > 0 {
			return errs.E(op, errs.Corrupt, "malformed key in the metadata database")
		}
		list = append(list, addr)
		return nil
	})
	if err != nil {
		return nil, err
	}
	locked := map[*stripe]bool{}
	done = func() {
		for st := range locked {
			st.clearCache()
			st.mu.Unlock()
		}
	}
	// Lock the stripes in the same order as other batches do.
	slices.SortFunc(list, func(x, y Address) int { return cmp.Compare(a.stripeNum(&x), a.stripeNum(&y)) })
	for i := range list {
		head := headKey(&list[i])
		row, err := a.readRow(head)
		if err != nil {
			done()
			return nil, err
		}
		if row == nil || row.Decided || isVoid(row.Ballot) {
			continue
		}
		if st := a.stripeOf(&list[i]); !locked[st] {
			st.mu.Lock()
			locked[st] = true
		}
		row.Ballot = asVoid(row.Ballot)
		b.Set(head, encodeRow(head, row))
	}
	return done, nil
}

// Wedge makes this drive permanently stop serving the given epochs of the given partitions. The
// commit point is a single database batch that covers all of the partitions.
func (a *Acceptor) Wedge(_ context.Context, m *WedgeRequest) (*WedgeReply, error) {
	const op = "metadata.Wedge"
	if len(m.Partitions) != len(m.Epochs) || len(m.Partitions) > MaxBatch || m.Floor.Counter > MaxCounter {
		return nil, errs.E(op, errs.Invalid, "internal error: invalid request to pause partitions for a layout change")
	}
	if m.Floor.IsZero() {
		a.fence.RLock()
		defer a.fence.RUnlock()
	} else {
		a.fence.Lock() // waits for writes in flight and blocks new promises
		defer a.fence.Unlock()
	}
	reply := &WedgeReply{Floors: make([]Ballot, len(m.Partitions)), Installed: make([]uint64, len(m.Partitions))}
	for bucket, epoch := range a.fences {
		reply.Fences = append(reply.Fences, Fence{Bucket: bucket, Epoch: epoch})
	}
	slices.SortFunc(reply.Fences, func(a, b Fence) int { return cmp.Compare(a.Bucket, b.Bucket) })
	for i := range a.keys {
		st := &a.keys[i]
		st.mu.RLock()
		reply.Hint = record.MaxBallot(reply.Hint, st.highest)
		st.mu.RUnlock()
	}
	rows, away := map[uint32]epochRow{}, map[uint32]bool{}
	for i, p := range m.Partitions {
		r := a.epochRow(p)
		if m.Transition != 0 && r.wedged == m.Epochs[i] && r.transition == m.Transition {
			reply.Begun = append(reply.Begun, p)
		}
		reply.Floors[i], reply.Installed[i] = a.floor(p), r.installed
		reply.Hint = record.MaxBallot(reply.Hint, reply.Floors[i])
		next, ok := evaluateWedge(r.takenOver(m), m.Epochs[i], m.Transition, m.Term, m.Floor)
		published, member := a.epoch(p)
		if !ok || published > m.Epochs[i] {
			reply.Refused = append(reply.Refused, p)
			continue
		}
		rows[p] = next
		if member && m.Epochs[i] > 1 && next.installed != m.Epochs[i] {
			away[p] = true
		}
	}
	if !reply.Hint.Less(m.Floor) {
		return reply, nil
	}
	if len(rows) > 0 {
		if err := a.setEpochs(new(Batch), rows, away); err != nil {
			return nil, errs.Wrap(op, err)
		}
	}
	reply.Done = true
	return reply, nil
}

// Transfer writes some of the rows that a partition's next epoch begins with. The complete set of
// those rows is called the partition's image.
func (a *Acceptor) Transfer(ctx context.Context, m *TransferRequest) (*TransferReply, error) {
	const op = "metadata.Transfer"
	if m.Transition == 0 || m.Floor.IsZero() {
		return a.remove(ctx, m)
	}
	if len(m.Rows) > MaxRows || m.Floor.IsZero() || m.Floor.Counter > MaxCounter {
		return nil, errs.E(op, errs.Invalid, "internal error: invalid request to copy metadata for a layout change")
	}
	for i := range m.Rows {
		r := &m.Rows[i]
		if err := r.Address.Check(); err != nil {
			return nil, err
		}
		if r.State.ID.IsZero() || m.Floor.Less(r.State.ID) {
			return nil, errs.E(op, errs.Invalid, "internal error: a copied metadata record has an invalid sequence number")
		}
	}
	a.fence.RLock() // keeps other coordinators from taking over the membership change
	defer a.fence.RUnlock()
	for i := range m.Rows {
		if r := a.epochRow(m.Rows[i].Partition); !r.ended() || r.transition != m.Transition || r.term != m.Term || r.floor != m.Floor {
			return nil, errs.E(op, errs.Stale, "cannot copy the partition's metadata: this layout change has not paused requests to the partition")
		}
	}
	reply := new(TransferReply)
	wrote := false
	for first := 0; first < len(m.Rows); {
		if err := ctx.Err(); err != nil {
			return nil, errs.Wrap(op, err)
		}
		count, wroteRun, err := a.transferRun(m, first, reply)
		if err != nil {
			return nil, errs.Wrap(op, err)
		}
		first += count
		wrote = wrote || wroteRun
	}
	if wrote {
		// One sync at the end is enough for all rows. The partition is stopped (wedged), so only
		// the coordinator of a membership change reads it. No client can see a row before it is
		// durable.
		var b Batch
		r := a.epochRow(m.Rows[0].Partition)
		r.put(&b, m.Rows[0].Partition)
		if err := a.kv.Apply(&b, true); err != nil {
			return nil, errs.Wrap(op, err)
		}
	}
	return reply, nil
}

// transferRun writes the run of rows that starts at m.Rows[first], without a sync, and returns its
// length. It adds the rows that it cannot apply to reply.
func (a *Acceptor) transferRun(m *TransferRequest, first int, reply *TransferReply) (count int, wrote bool, err error) {
	list := m.Rows[first:]
	st, heads := a.nextRun(len(list), func(i int) *Address { return &list[i].Address })
	st.mu.Lock()
	defer st.mu.Unlock()
	rows, err := a.rowsOf(st, heads)
	if err != nil {
		return 0, false, err
	}
	for i, row := range rows {
		wroteRow, behind, err := a.transfer(st, heads[i], row, m.Floor, &list[i])
		if err != nil {
			return 0, false, err
		}
		if behind {
			reply.Behind = append(reply.Behind, uint32(first+i))
		}
		wrote = wrote || wroteRow
	}
	return len(rows), wrote, nil
}

// transfer replaces one row, which may be nil, without a sync. The caller holds st's lock.
func (a *Acceptor) transfer(st *stripe, head []byte, row *Row, floor Ballot, t *TransferRow) (wrote, behind bool, err error) {
	if row != nil && !row.Ballot.Less(floor) {
		return false, false, nil
	}
	h := chooseApplyMethod(row, &t.State, t.Whole)
	if h == applyImpossible || !t.Decided && a.needsBody(h, &t.State, t.Body, t.Whole) {
		return false, true, nil
	}
	ballot := floor
	if a.mut.noReballot && !t.Decided {
		if ballot = t.State.ID; row != nil {
			ballot = record.MaxBallot(ballot, row.Ballot)
		}
	}
	var b Batch
	next, held, err := a.replaceState(&b, &t.Address, row, ballot, &t.State, h, t.Full)
	if err == nil {
		err = a.putBody(&b, &t.Address, h, &t.State, t.Body)
	}
	if err != nil {
		return false, false, err
	}
	if t.Decided {
		a.markDecided(&b, &t.Address, t.Partition, next)
	}
	b.Set(head, encodeRow(head, next))
	if !next.Decided {
		mark := unsettledMark{ballot: ballot, partition: t.Partition, since: a.now().UnixNano()}
		if mark.inherited, err = a.inheritedMarks(&t.Address); err != nil {
			return false, false, err
		}
		mark.put(&b, &t.Address)
	}
	err = a.writeRow(st, &t.Address, head, row, next, held, &b, false)
	st.highest = record.MaxBallot(st.highest, ballot)
	return err == nil, false, err
}

// InstallEpoch makes this drive a member in new epochs. The commit point is a single database
// batch. That batch contains the epochs, the lower bound for ballots in each epoch (its floor), and
// the bucket fences. It also lowers the ballots of outdated undecided rows (see voidRows).
func (a *Acceptor) InstallEpoch(_ context.Context, m *InstallEpochRequest) error {
	const op = "metadata.InstallEpoch"
	if len(m.Partitions) != len(m.Epochs) || len(m.Partitions) != len(m.Floors) || len(m.Partitions) > MaxBatch {
		return errs.E(op, errs.Invalid, "internal error: invalid request to activate a layout change")
	}
	a.fence.Lock()
	defer a.fence.Unlock()
	rows, away := map[uint32]epochRow{}, map[uint32]bool{}
	for i, p := range m.Partitions {
		epoch, member := a.epoch(p)
		next, ok := evaluateInstallEpoch(a.epochRow(p), m.Epochs[i], m.Transition, m.Term, m.Floors[i], member && epoch == m.Epochs[i])
		if !ok || m.Epochs[i] < 2 || m.Floors[i].Counter > MaxCounter {
			return errs.E(op, errs.Stale, "this attempt to change the partition's drives was superseded by a newer attempt")
		}
		if a.mut.noFloorTravels {
			next.floor = Ballot{}
		}
		if next != a.epochRow(p) {
			rows[p] = next
			if m.Transition == 0 {
				away[p] = true
			}
		}
	}
	var b Batch
	fences := map[uint64]uint64{}
	for _, f := range m.Fences {
		if f.Epoch > max(a.fences[f.Bucket], fences[f.Bucket]) {
			fences[f.Bucket] = f.Epoch
		}
	}
	for bucket, epoch := range fences {
		putFence(&b, bucket, epoch)
	}
	if len(rows) == 0 && len(fences) == 0 {
		return nil
	}
	if err := a.setEpochs(&b, rows, away); err != nil {
		return errs.Wrap(op, err)
	}
	for bucket, epoch := range fences {
		a.rememberFence(bucket, epoch)
	}
	return nil
}

// Installed returns the epoch in which this drive was installed, for each of the partitions.
func (a *Acceptor) Installed(_ context.Context, partitions []uint32) ([]uint64, error) {
	list := make([]uint64, len(partitions))
	for i, p := range partitions {
		list[i] = a.epochRow(p).installed
	}
	return list, nil
}

// isChangingMembership reports whether any of the drive's partitions is between two epochs.
// Partitions that the drive has left, according to the layout, are ignored.
func (a *Acceptor) isChangingMembership() bool {
	for p, r := range *a.epochs.Load() {
		if epoch, member := a.epoch(p); r.ended() && (member || epoch <= r.wedged) {
			return true
		}
	}
	return false
}
