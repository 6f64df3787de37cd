package metadata

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/ostraka/ostraka/metadata/record"
	"github.com/ostraka/ostraka/placement"
)

// Merge writes a new database for a drive whose old one is damaged. No drive of the deployment may be
// running. For each register, the drive gets the row with the highest ballot that has survived, and
// its ceiling rejects every earlier proposal. Each read quorum therefore still sees each chosen state
// that has survived. The caller must record the loss of the others.
type Merge struct {
	Drive  uint16
	Layout *placement.Layout
	// Members holds the readable databases of all drives, including the old one of Drive. Their order
	// must be the same for each drive that is merged.
	Members []MergeSource
	// Uncertain reports whether the intact members of a partition may lack a chosen state. Only then
	// are the rows of damaged members used, because damage can expose outdated rows.
	Uncertain func(partition uint32) bool
	// Ceiling must be at least as high as every ballot that a drive has promised.
	Ceiling uint64
	Now     time.Time

	// Own is the old database of Drive, or nil if it is unreadable.
	Own KV
	// HasShard reports whether the new database has the drive's shard of inline data. If needed is
	// true, it first tries to take the full copy of another member.
	HasShard func(addr *Address, data *Data, needed bool) (bool, error)
}

// MergeSource is the database of one drive. Unreadable rows must appear to be absent.
type MergeSource struct {
	KV      KV
	Drive   uint16
	Damaged bool
	// MayLackEpochs is true if rows of EpochNamespace may be lost or outdated.
	MayLackEpochs bool
}

// AddressOfKey returns the address in the key of a head row or a version row.
func AddressOfKey(key []byte) (Address, bool) {
	if len(key) == 0 || key[0] != nsHead && key[0] != nsVersion {
		return Address{}, false
	}
	addr, _, err := cutAddress(key[1:])
	return addr, err == nil
}

// Write writes all rows that this package owns to the empty database to, without a sync. The first
// Acceptor computes the digests, and usage is counted again on demand. The result is the number of
// registers whose head row did not fit their version rows.
func (m *Merge) Write(ctx context.Context, to KV) (inconsistent int, err error) {
	for _, write := range []func(KV) error{m.copyWorkLists, m.writeBounds, m.writeEpochs} {
		if err := write(to); err != nil {
			return 0, err
		}
	}
	for _, ns := range []byte{nsHead, nsVersion} { // Version rows can outlive their head row.
		err := m.eachAddress(ctx, ns, func(addr *Address) error {
			if written, err := to.Get(headKey(addr)); err != nil || written != nil {
				return err
			}
			wasInconsistent, err := m.mergeRegister(to, addr)
			if wasInconsistent {
				inconsistent++
			}
			return err
		})
		if err != nil {
			return 0, err
		}
	}
	return inconsistent, nil
}

// eachValid calls f for the rows in a namespace whose checksums match. kv may be nil.
func eachValid(kv KV, ns byte, f func(key, value, payload []byte) error) error {
	if kv == nil {
		return nil
	}
	it, err := kv.NewIter([]byte{ns}, []byte{ns + 1})
	if err != nil {
		return err
	}
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		key := bytes.Clone(it.Key())
		value := bytes.Clone(it.Value())
		if payload, invalid := openValue(key, value); invalid == nil {
			err = f(key, value, payload)
		}
	}
	return errors.Join(err, it.Close())
}

func setRow(to KV, key, value []byte) error {
	var b Batch
	b.Set(key, value)
	return to.Apply(&b, false)
}

func (m *Merge) copyWorkLists(to KV) error {
	for _, ns := range []byte{nsUnsettled, nsRepair, nsGarbage} {
		if err := eachValid(m.Own, ns, func(key, value, _ []byte) error { return setRow(to, key, value) }); err != nil {
			return err
		}
	}
	return nil
}

// writeBounds writes the ceiling, and the highest bucket fences and floors of all members.
func (m *Merge) writeBounds(to KV) error {
	highest := map[string]Ballot{}
	raise := func(key, value []byte, rank Ballot) error {
		if known, ok := highest[string(key)]; ok && !known.Less(rank) {
			return nil
		}
		highest[string(key)] = rank
		return setRow(to, key, value)
	}
	for _, source := range m.Members {
		fencesErr := eachValid(source.KV, nsFence, func(key, value, payload []byte) error {
			epoch, _ := binary.Uvarint(payload)
			return raise(key, value, Ballot{Counter: epoch})
		})
		floorsErr := eachValid(source.KV, nsFloor, func(key, value, payload []byte) error {
			floor, ok := record.CutBallot(payload)
			if !ok || len(key) != 5 || !m.shares(source, binary.BigEndian.Uint32(key[1:])) {
				return nil
			}
			return raise(key, value, floor)
		})
		if err := errors.Join(fencesErr, floorsErr); err != nil {
			return err
		}
	}
	key := ceilingKey()
	return setRow(to, key, withSum(key, binary.AppendUvarint([]byte{rowFormat}, m.newBallot().Counter)))
}

// newBallot returns the ballot of the states that the merge has to compose.
func (m *Merge) newBallot() Ballot { return Ballot{Counter: m.Ceiling + 1, Proposer: 1} }

// shares reports whether source is the drive itself, or both are members of a partition.
func (m *Merge) shares(source MergeSource, partition uint32) bool {
	if source.Drive == m.Drive {
		return true
	}
	if partition >= m.Layout.Partitions() {
		return false
	}
	g := m.Layout.Group(partition)
	return g.Position(m.Drive) >= 0 && g.Position(source.Drive) >= 0
}

// writeEpochs writes the most advanced membership state of each partition. The drive may serve the
// epoch of the layout, because it gets the rows of all members.
func (m *Merge) writeEpochs(to KV) error {
	rows := map[uint32]epochRow{}
	for _, source := range m.Members {
		err := eachValid(source.KV, nsEpoch, func(key, _, payload []byte) error {
			var row epochRow
			if len(key) != 5 || row.unmarshal(payload) != nil {
				return nil
			}
			partition := binary.BigEndian.Uint32(key[1:])
			if !m.shares(source, partition) {
				return nil
			}
			known := rows[partition]
			floor := record.MaxBallot(row.floor, known.floor)
			if cmp.Or(cmp.Compare(row.wedged, known.wedged), cmp.Compare(row.installed, known.installed), cmp.Compare(row.term, known.term)) > 0 {
				known = row
			}
			known.floor = floor
			rows[partition] = known
			return nil
		})
		if err != nil {
			return err
		}
	}

	for _, partition := range m.Layout.PartitionsOf(m.Drive) {
		if epoch := m.Layout.Group(partition).Epoch; epoch > 1 {
			rows[partition], _ = evaluateInstallEpoch(rows[partition], epoch, 0, 0, Ballot{}, true)
		}
	}
	for _, partition := range slices.Sorted(maps.Keys(rows)) {
		key := epochKey(partition)
		row := rows[partition]
		if err := setRow(to, key, withSum(key, row.appendTo([]byte{rowFormat}))); err != nil {
			return err
		}
	}
	return nil
}

// eachAddress calls f for the addresses in a namespace of each member, so an address can repeat.
func (m *Merge) eachAddress(ctx context.Context, ns byte, f func(*Address) error) error {
	for _, source := range m.Members {
		var previous []byte
		err := eachValid(source.KV, ns, func(key, _, _ []byte) error {
			addr, ok := AddressOfKey(key)
			if !ok || bytes.Equal(headKey(&addr), previous) || !m.shares(source, m.Layout.PartitionOf(addr.Bucket, addr.Key)) {
				return ctx.Err()
			}
			previous = headKey(&addr)
			return cmp.Or(ctx.Err(), f(&addr))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// storedRegister is one database's copy of a register.
type storedRegister struct {
	drive    uint16
	row      *Row      // nil if there is none
	versions []Version // newest first
}

// readRegister reads a register from one member. It omits rows that cannot be decoded.
func readRegister(source MergeSource, addr *Address) (storedRegister, error) {
	r := storedRegister{drive: source.Drive}
	head := headKey(addr)
	value, err := source.KV.Get(head)
	if err != nil {
		return r, err
	}
	if value != nil {
		r.row, _ = decodeRow(head, value)
	}

	it, err := source.KV.NewIter(versionSpan(addr, math.MaxUint64))
	if err != nil {
		return r, err
	}
	for ok := it.First(); ok; ok = it.Next() {
		if v, err := decodeVersion(it.Key(), bytes.Clone(it.Value())); err == nil {
			r.versions = append(r.versions, v)
		}
	}
	return r, it.Close()
}

// isConsistent reports whether the version rows are those of the head row.
func (r *storedRegister) isConsistent() bool {
	if r.row == nil || r.row.State.Older != uint64(len(r.versions)) {
		return false
	}
	current := r.row.State.Current
	return len(r.versions) == 0 || current != nil && r.versions[0].Seq < current.Seq
}

// isBetterThan orders copies by ballot, and then prefers those that are consistent or decided.
func (r *storedRegister) isBetterThan(other *storedRegister) bool {
	switch {
	case r.row == nil || other.row == nil:
		return r.row != nil || other.row == nil && len(r.versions) > len(other.versions)
	case r.row.Ballot != other.row.Ballot:
		return other.row.Ballot.Less(r.row.Ballot)
	case r.isConsistent() != other.isConsistent():
		return r.isConsistent()
	}
	return r.row.Decided && !other.row.Decided
}

// mergeRegister writes the best copy of a register, and reports whether it was inconsistent.
func (m *Merge) mergeRegister(to KV, addr *Address) (inconsistent bool, _ error) {
	g := m.Layout.Group(m.Layout.PartitionOf(addr.Bucket, addr.Key))
	isMember := g.Position(m.Drive) >= 0
	var best, own, beforeJoin storedRegister
	intact := 0
	joined := g.Quorum.N
	for _, source := range m.Members {
		if !m.shares(source, g.Partition) {
			continue
		}
		r, err := readRegister(source, addr)
		if err != nil {
			return false, err
		}
		if source.Drive == m.Drive {
			own = r
		}
		awaitsJoin, err := m.awaitsJoin(source, g.Partition)
		if err != nil {
			return false, err
		}
		if awaitsJoin {
			joined--
		} else if !source.Damaged {
			intact++
		}
		switch isUsable := !source.Damaged || !isMember || m.Uncertain(g.Partition); {
		case isUsable && awaitsJoin && r.isBetterThan(&beforeJoin):
			beforeJoin = r
		case isUsable && !awaitsJoin && r.isBetterThan(&best):
			best = r
		}
	}
	// The rows of an earlier membership can have keys that were deleted since. They are used only if a
	// write quorum can consist of damaged members.
	mayLackChosen := intact == 0 || joined-intact >= g.Quorum.W
	if mayLackChosen && beforeJoin.isBetterThan(&best) {
		best = beforeJoin
	}
	if best.row == nil && len(best.versions) == 0 {
		return false, nil
	}

	isOwn := own.isConsistent() && best.row != nil && own.row.State.ID == best.row.State.ID
	if inconsistent = !best.isConsistent(); inconsistent {
		best.compose(m.newBallot())
	}
	if !best.row.Decided && (best.drive != m.Drive || inconsistent) {
		best.row.Undo = &Undo{Lossy: true}
	}
	return inconsistent, m.writeRegister(to, addr, g, &best, isOwn && !inconsistent)
}

// awaitsJoin reports whether source has not served a partition since it last became a member. A running
// server would discard its rows of that partition.
func (m *Merge) awaitsJoin(source MergeSource, partition uint32) (bool, error) {
	joinEpoch := m.Layout.JoinEpoch(partition, source.Drive)
	if joinEpoch == 0 || source.MayLackEpochs {
		return false, nil
	}
	key := epochKey(partition)
	value, err := source.KV.Get(key)
	if err != nil || value == nil {
		return value == nil, err
	}
	var row epochRow
	payload, invalid := openValue(key, value)
	return invalid == nil && row.unmarshal(payload) == nil && row.installed < joinEpoch, nil
}

// compose replaces the head row with an undecided one that has all readable versions.
func (r *storedRegister) compose(ballot Ballot) {
	var state State
	if r.row != nil {
		state = r.row.State
	}
	all := r.versions
	if c := state.Current; c != nil && !slices.ContainsFunc(all, func(v Version) bool { return v.Seq == c.Seq }) {
		all = append(all, *c)
		slices.SortFunc(all, func(a, b Version) int { return cmp.Compare(b.Seq, a.Seq) })
	}
	state.NullSeq = 0
	all = slices.DeleteFunc(all, func(v Version) bool { // A key has at most one null version.
		isNull := v.ID == VersionID{} && v.ForeignID == ""
		if isNull && state.NullSeq == 0 {
			state.NullSeq = v.Seq
		}
		return isNull && state.NullSeq != v.Seq
	})

	state.ID = ballot
	state.Prev = Ballot{}
	state.Delta = Delta{}
	state.WithBody = false
	state.Current = nil
	state.Older = 0
	r.versions = nil
	if len(all) > 0 {
		state.Current = &all[0]
		state.Older = uint64(len(all) - 1)
		state.NextSeq = max(state.NextSeq, all[0].Seq+1)
		r.versions = all[1:]
	}
	summarizeVersions(&state, all)
	r.row = &Row{Ballot: ballot, State: state}
}

// summarizeVersions sets the fields of a state that describe all of its versions, which are given
// newest first.
func summarizeVersions(state *State, all []Version) {
	users := map[[16]byte]*SharedData{}
	var shared []*SharedData
	state.Backlog.Pending = 0
	for _, v := range slices.Backward(all) {
		if len(v.Replication) > 0 {
			state.Backlog.Tracked = true
			state.Backlog.Pending++
		}
		state.HasForeignIDs = state.HasForeignIDs || v.ForeignID != ""
		for data := range v.Bodies {
			entry := users[data.ID]
			if entry == nil {
				entry = &SharedData{ID: data.ID}
				users[data.ID] = entry
			}
			if data == v.Manifest {
				entry.Parts = v.Size
			}
			entry.Seqs = append(entry.Seqs, v.Seq)
			if len(entry.Seqs) == 2 {
				shared = append(shared, entry)
			}
		}
	}

	state.Shared = nil
	for _, entry := range shared {
		state.Shared = append(state.Shared, *entry)
	}
	state.Dead = slices.DeleteFunc(slices.Clone(state.Dead), func(d DeadData) bool { return users[d.Data.ID] != nil })
}

// writeRegister writes a consistent register with its indexes. It queues a repair unless the drive has
// had the same decided state before, and still has its inline shards.
func (m *Merge) writeRegister(to KV, addr *Address, g placement.Group, r *storedRegister, isOwn bool) error {
	var b Batch
	var failed error
	complete := isOwn && r.row.Decided
	checkShard := func(d DeadData) {
		if !d.Data.Inline() {
			return
		}
		// A drive may have an undecided state only together with its full copy.
		carried := inlineCopyOf(&r.row.State)
		has, err := m.HasShard(addr, &d.Data, carried != nil && carried.ID == d.Data.ID)
		complete = complete && has
		failed = cmp.Or(failed, err)
	}

	head := headKey(addr)
	b.Set(head, encodeRow(head, r.row))
	eachReference(r.row.State.Current, checkShard)
	for i := range r.versions {
		key := versionKey(addr, r.versions[i].Seq)
		b.Set(key, encodeVersion(key, &r.versions[i]))
		eachReference(&r.versions[i], checkShard)
	}
	indexEvents(&b, addr, nil, r.row)
	indexBacklog(&b, addr, nil, r.row)
	if !r.row.Decided {
		mark := unsettledMark{ballot: r.row.Ballot, partition: g.Partition, since: m.Now.UnixNano()}
		mark.put(&b, addr)
	}
	if position := g.Position(m.Drive); !complete && position >= 0 {
		key := addressKey(nsRepair, addr)
		b.Set(key, withSum(key, appendRepair(g.Partition, repairEntry{positions: []uint8{uint8(position)}, token: NewRepairToken()})))
	}
	if failed != nil {
		return failed
	}
	return to.Apply(&b, false)
}
