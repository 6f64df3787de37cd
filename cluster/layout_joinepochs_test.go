package cluster

import (
	"testing"

	"github.com/ostraka/ostraka/placement"
)

// The previous release cannot decode a layout with join epochs, so its commands must not record any.
func TestJoinEpochsAreRecordedOnlyOnRequest(t *testing.T) {
	for recordsJoins, wantEpoch := range map[bool]uint64{false: 0, true: 2} {
		m := newReturning(t, 5, 2, 2)
		move := m.firstMoveOff()
		m.begun([]placement.Move{move}, nil, placement.Profiles{})
		publication := moveCommand{moves: []placement.Move{move}, spreads: []uint32{1}, recordsJoins: recordsJoins}
		m.must(&command{op: opPublishMoves, id: m.s.moves.plan.ID, term: m.term(), move: publication})

		layout, err := placement.Decode(m.s.Layout().Append(nil))
		if err != nil {
			t.Fatal(err)
		}
		for _, drive := range layout.Drives() {
			want := uint64(0)
			if drive.Num == move.To {
				want = wantEpoch
			}
			if got := layout.JoinEpoch(move.Partition, drive.Num); got != want {
				t.Errorf("recordsJoins=%v: drive %d has the join epoch %d, want %d", recordsJoins, drive.Num, got, want)
			}
		}
	}
}
