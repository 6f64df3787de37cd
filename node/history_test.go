package node

import (
	"encoding/json"
	"math"
	"testing"
	"time"

	"github.com/ostraka/ostraka/disk"
)

func TestHistoryRowsStayWithinTheirLimit(t *testing.T) {
	l := lineage{Origin: disk.NewID(), Rebuilt: time.Now(), Alone: true}
	sightings := map[disk.ID]sighting{}
	for i := range 2 * maxTokens {
		l = l.with(token{ID: disk.NewID(), Ceiling: math.MaxUint64})
		sightings[disk.NewID()] = sighting{Origin: l.Origin, Index: math.MaxInt32, Ceiling: math.MaxUint64 - uint64(i)}
	}
	dropOldestSightings(sightings, disk.NewID())
	for _, row := range []any{l, sightings} {
		if b, err := json.Marshal(row); err != nil || len(b) > disk.MaxJob {
			t.Errorf("the %T has %d bytes (%v), want at most %d", row, len(b), err, disk.MaxJob)
		}
	}

	h := &history{lineage: l, ceiling: math.MaxUint64}
	for index, want := range map[int]bool{maxTokens - 1: false, maxTokens: true} {
		other := &history{sightings: map[disk.ID]sighting{h.id: {Origin: l.Origin, Index: index, Token: disk.NewID()}}}
		if got := h.lacks(other); got != want {
			t.Errorf("an unknown token at index %d counts as lacking: %v, want %v", index, got, want)
		}
	}
}
