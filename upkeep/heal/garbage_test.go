package heal

import (
	"testing"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/upkeep/work"
)

// The table of grace periods must evict unused entries. If another process deletes some data, this
// process never queries that data ID again and never calls forget for it.
func TestGraceTableIsBounded(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	h := NewGarbage(&work.Env{Now: func() time.Time { return now }, Grace: time.Minute})
	h.maxTracked = 3
	ids := make([]erasure.DataID, 5)
	for i := range ids {
		ids[i] = erasure.NewDataID()
		if h.graceExpired(ids[i]) {
			t.Fatal("a grace was over at once")
		}
	}
	now = now.Add(h.Grace)
	for i, id := range ids {
		if over := h.graceExpired(id); over != (i < 3) {
			t.Errorf("body %d of 5, with room for 3: its grace is over: %v", i, over)
		}
	}
	for range 4 { // only the first ID is queried
		now = now.Add(graceIdleTimeout / 2)
		if !h.graceExpired(ids[0]) {
			t.Error("the grace of what is asked for began anew")
		}
	}
	if h.graceExpired(ids[4]) {
		t.Error("a grace was over at once")
	}
	if n := len(h.gracePeriods); n != 2 {
		t.Errorf("%d bodies are remembered, two are asked for", n)
	}
	now = now.Add(h.Grace)
	if !h.graceExpired(ids[4]) {
		t.Error("the grace of what there is room for now does not end")
	}
}
