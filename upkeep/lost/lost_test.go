package lost_test

import (
	"maps"
	"testing"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/lost"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

func TestListFindsEveryAffectedVersionOnce(t *testing.T) {
	const versions = 3 * upkeeptest.Page
	w := upkeeptest.New(t, object.Enabled)
	for range versions {
		w.Put("many", 3000)
	}
	w.Put("small", 100)
	w.Delete("small")
	w.Put("forgotten", 175<<10)
	_, complete := w.Upload("parts", 10<<10, 10<<10)
	complete()
	w.Heal() // A write can succeed without the drive that survives.
	l := lost.Lister{Env: w.Healer.Env, Objects: w.Store.Store, Bucket: w.Control.BucketByID, Uncertain: map[uint32]time.Time{}}
	expect := func(want map[string]int) {
		t.Helper()
		got := map[string]int{}
		for q := (lost.Query{}); ; {
			page, err := l.List(t.Context(), q)
			if err != nil {
				t.Fatal(err)
			}
			for _, e := range page.Entries {
				got[e.Key+" "+string(e.State)]++
			}
			if q.Cursor = page.Next; q.Cursor == "" {
				break
			}
		}
		if !maps.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
	expect(nil)
	w.ForgetRecord(4, "forgotten")
	for num := 1; num <= 3; num++ {
		w.Down[num].Store(true)
	}
	for p := range w.Control.Layout().Partitions() {
		l.Uncertain[p] = w.Clock.Now().Add(time.Second)
	}
	expect(map[string]int{"many unavailable": versions, "parts unavailable": 1, "small uncertain": 2, "forgotten unrecorded": 1})
	w.Replaces.Retired = []uint16{1, 2, 3}
	expect(map[string]int{"many lost": versions, "parts lost": 1, "small uncertain": 2, "forgotten unrecorded": 1})
	if _, err := l.List(t.Context(), lost.Query{Cursor: "e30"}); !errs.Is(err, errs.Invalid) {
		t.Errorf("an invalid cursor: got %v", err)
	}
}
