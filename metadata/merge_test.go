package metadata

import (
	"testing"

	"github.com/ostraka/ostraka/erasure"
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
