package heal

import (
	"testing"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/upkeep/work"
)

// The table of grace periods must evict unused entries. If another process deletes some data, this
// process never queries that data ID again and never calls recordDeletion for it.
func TestGraceTableIsBounded(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	garbageCollector := NewGarbage(&work.Env{Now: func() time.Time { return now }, Grace: time.Minute})
	garbageCollector.maxTrackedIDs = 3
	ids := make([]erasure.DataID, 5)
	for i := range ids {
		ids[i] = erasure.NewDataID()
		if garbageCollector.graceExpired(ids[i]) {
			t.Fatal("the grace period of new data expired immediately")
		}
	}
	now = now.Add(garbageCollector.Grace)
	for i, id := range ids {
		if expired := garbageCollector.graceExpired(id); expired != (i < 3) {
			t.Errorf("data ID %d of 5: grace period expired = %v, want true only for the 3 IDs that fit in the table", i, expired)
		}
	}
	for range 4 { // only the first ID is queried
		now = now.Add(graceIdleTimeout / 2)
		if !garbageCollector.graceExpired(ids[0]) {
			t.Error("the grace period of a regularly queried data ID restarted")
		}
	}
	if garbageCollector.graceExpired(ids[4]) {
		t.Error("the grace period of new data expired immediately")
	}
	if count := len(garbageCollector.gracePeriods); count != 2 {
		t.Errorf("the grace period table has %d data IDs, want only the 2 that were queried recently", count)
	}
	now = now.Add(garbageCollector.Grace)
	if !garbageCollector.graceExpired(ids[4]) {
		t.Error("the grace period of a data ID does not expire although the table now has space for it")
	}
}
