package metadata

import (
	"testing"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/placement"
)

func TestMergePrefersTheHighestBallotAndThenAConsistentCopy(t *testing.T) {
	copyOf := func(counter uint64, decided bool, versions int) *storedRegister {
		state := State{Current: &Version{Seq: 2}, Older: 1}
		return &storedRegister{row: &Row{Ballot: Ballot{Counter: counter}, Decided: decided, State: state}, versions: make([]Version, versions)}
	}
	ascending := []*storedRegister{{}, {versions: make([]Version, 1)}, copyOf(1, true, 0), copyOf(1, false, 1), copyOf(1, true, 1), copyOf(2, false, 0)}
	for i, a := range ascending {
		for j, b := range ascending {
			if got := a.isBetterThan(b); got != (i > j) {
				t.Errorf("copy %d is better than copy %d: got %v, want %v", i, j, got, i > j)
			}
		}
	}
}

func TestMergeComposesAStateFromAllReadableVersions(t *testing.T) {
	data := &Data{ID: erasure.DataID{1}, Profile: erasure.Profile{Data: 1}, Size: 10}
	version := func(seq uint64, id byte) Version {
		return Version{Kind: VersionObject, Seq: seq, ID: VersionID{id}, Data: data}
	}
	stale := version(2, 0)
	for name, row := range map[string]*Row{
		"lost head row":     nil,
		"outdated head row": {State: State{Current: &stale, Older: 1, NextSeq: 3, NullSeq: 2, Dead: []DeadData{{Data: *data}}}},
	} {
		r := storedRegister{row: row, versions: []Version{version(5, 5), version(4, 0), version(1, 1)}}
		if r.isConsistent() {
			t.Fatalf("%s: the copy counts as consistent", name)
		}
		r.compose(Ballot{Counter: 9, Proposer: 1})
		s := r.row.State
		if !r.isConsistent() || r.row.Decided || s.Current.Seq != 5 || s.Older != 2 || s.NextSeq != 6 || s.NullSeq != 4 {
			t.Errorf("%s: got %+v, want an undecided state with the versions 5, 4 and 1", name, s)
		}
		if len(s.Shared) != 1 || len(s.Shared[0].Seqs) != 3 || len(s.Dead) > 0 {
			t.Errorf("%s: got the shared data %v and the dead data %v, want the data to be shared by all versions", name, s.Shared, s.Dead)
		}
	}
}

// Drive 4 has replaced drive 3 while it was offline, and still has a record of an earlier membership.
// The other members have deleted that key, and have dropped its tombstone.
func TestMergeIgnoresTheRecordsOfAnEarlierMembership(t *testing.T) {
	drive := func(num byte) placement.Drive {
		return placement.Drive{Num: uint16(num), ID: [16]byte{num}, Node: [16]byte{1}}
	}
	first, err := placement.NewLayout([]placement.Drive{drive(1), drive(2), drive(3)}, erasure.Profile{Data: 2, Parity: 1}, 1)
	must(t, err)
	grown, err := first.WithDrive(drive(4))
	must(t, err)
	layout, err := grown.Swap(3, 4, []uint32{0, 1})
	must(t, err)
	layout = layout.WithJoinEpochs(grown)
	addr := &Address{Kind: KindObject, Bucket: 1, Key: []byte("deleted")}
	partition := layout.PartitionOf(addr.Bucket, addr.Key)

	for name, c := range map[string]struct {
		installed                            uint64
		mayLackEpochs, bothDamaged, wantKept bool
	}{
		"has not joined":         {},
		"has joined":             {installed: layout.Group(partition).Epoch, wantKept: true},
		"may have joined":        {mayLackEpochs: true, wantKept: true},
		"may have the last copy": {bothDamaged: true, wantKept: true},
	} {
		var rows Batch
		row := &Row{Ballot: Ballot{Counter: 1}, Decided: true, State: State{Current: &Version{Kind: VersionDeleteMarker, Seq: 1}}}
		rows.Set(headKey(addr), encodeRow(headKey(addr), row))
		(&epochRow{installed: c.installed, wedged: 1}).put(&rows, partition)
		rejoined := new(memKV)
		must(t, rejoined.Apply(&rows, true))

		m := &Merge{
			Drive:  1,
			Layout: layout,
			Members: []MergeSource{
				{KV: new(memKV), Drive: 1, Damaged: true},
				{KV: new(memKV), Drive: 2, Damaged: c.bothDamaged},
				{KV: rejoined, Drive: 4, MayLackEpochs: c.mayLackEpochs},
			},
			Uncertain: func(uint32) bool { return true }, // This holds during any plan.
		}
		repaired := new(memKV)
		_, err := m.Write(t.Context(), repaired)
		must(t, err)
		if value, err := repaired.Get(headKey(addr)); err != nil || (value != nil) != c.wantKept {
			t.Errorf("%s: got the row %x and %v, want a row: %t", name, value, err, c.wantKept)
		}
	}
}
