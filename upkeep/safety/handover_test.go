package safety

import (
	"testing"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/placement"
)

// After a handover, both drives of the slot are online, but its shards are still being rebuilt.
func TestSlotThatWasHandedOverDoesNotCount(t *testing.T) {
	must := func(l *placement.Layout, err error) *placement.Layout {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	profile := erasure.Profile{Data: 2, Parity: 1}
	l := layoutOf(t, profile, 3, 3)
	for _, d := range layoutOf(t, profile, 5, 5).Drives()[3:] {
		l = must(l.WithDrive(d))
	}
	position := l.Group(0).Position(1)
	handover := []placement.Move{{Position: position, From: 4, To: 5}}
	l = must(l.Move([]placement.Move{{Position: position, From: 1, To: 4}}, []int{1}))
	l = must(l.HandOver(handover, []int{1}))

	if v := Decide(allOnline(l), []uint16{2}, Permanent); v.Answer == Safe {
		t.Error("a second drive may be removed during the rebuild")
	}
	if v := Decide(allOnline(l.Moved(handover)), []uint16{2}, Permanent); v.Answer != Safe {
		t.Errorf("after the rebuild: got %v %q, want Safe", v.Answer, v.Reasons)
	}
}
