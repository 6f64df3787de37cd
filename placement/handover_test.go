package placement

import (
	"bytes"
	"slices"
	"testing"

	"github.com/ostraka/ostraka/internal/errs"
)

func TestHandoverIsRememberedUntilTheSlotHasMoved(t *testing.T) {
	l := mustLayout(t, cluster(1, equal(5)...), 2, 1, 3)
	var others []uint16
	for _, d := range l.Drives() {
		if l.Group(2).Position(d.Num) < 0 {
			others = append(others, d.Num)
		}
	}
	rebuild := Move{Partition: 2, Position: 1, From: l.Group(2).Drives[1], To: others[0]}
	handover := Move{Partition: 2, Position: 1, From: others[0], To: others[1]}
	back := Move{Partition: 2, Position: 1, From: others[1], To: others[0]}
	if _, err := l.HandOver([]Move{rebuild}, []int{1}); !errs.Is(err, errs.Invalid) {
		t.Errorf("handing over a slot without a source: got %v, want Invalid", err)
	}

	// advance checks the next layout after a round trip through its encoding.
	advance := func(next *Layout, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		if next.Number() != l.Number()+1 {
			t.Errorf("layout %d follows layout %d", next.Number(), l.Number())
		}
		if l, err = Decode(next.Append(nil)); err != nil {
			t.Fatal(err)
		}
	}
	want := func(partial bool, moving ...Move) {
		t.Helper()
		if l.HasPartialSource(2, 1) != partial || l.HasPartialSource(2, 0) || !slices.Equal(l.Moving(), moving) {
			t.Errorf("partial source: %v, moves %v, want %v and %v", l.HasPartialSource(2, 1), l.Moving(), partial, moving)
		}
	}
	advance(l.Move([]Move{rebuild}, []int{1}))
	want(false, rebuild)

	advance(l.HandOver([]Move{handover}, []int{1}))
	want(true, handover)
	const checksumSize = 8
	stored := []byte{0x82, 0x01, 2, 2, 1} // field 16, with partition 2 and position 1
	if b := l.Append(nil); !bytes.HasSuffix(b[:len(b)-checksumSize], stored) {
		t.Errorf("the encoding %x does not end with %x", b, stored)
	}

	advance(l.MoveOrTakeBack([]Move{back}, []int{1}))
	want(true, back)
	advance(l.Moved([]Move{back}), nil)
	want(false)
}
