package upkeeptest

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/ostraka/ostraka/erasure"
)

// Swept runs repair passes and orphan collection until every remaining shard is referenced and all
// referenced data has the profile of its class. It fails the test if that does not happen.
func (w *World) Swept() {
	w.T.Helper()
	var left []string
	for range 10 {
		w.Heal()
		if _, err := w.Healer.Orphans(context.Background(), time.Minute); err != nil {
			w.T.Fatalf("the collection of orphans: %v", err)
		}
		left = w.unnamed()
		if n := w.Old(); n > 0 {
			left = append(left, fmt.Sprintf("%d bodies in a former profile", n))
		}
		if len(left) == 0 {
			return
		}
	}
	w.T.Fatalf("these entries were never collected:\n%s", strings.Join(left, "\n"))
}

// Merge advances the clock and runs the daily deduplication.
func (w *World) Merge() {
	w.T.Helper()
	w.Heal() // an undecided row would be postponed to the next day
	for range 2 {
		w.Clock.Pass(24 * time.Hour)
		if err := w.Healer.Parts.Merging.Work(context.Background()); err != nil {
			w.T.Fatalf("the merging: %v", err)
		}
	}
}

// unnamed lists the unreferenced shards.
func (w *World) unnamed() (list []string) {
	w.T.Helper()
	ctx := context.Background()
	for _, d := range w.Healer.Config.Local() {
		rows, err := d.ShardRows(ctx, erasure.DataID{}, 0, 10000)
		if err != nil {
			w.T.Fatal(err)
		}
		for i := range rows {
			if named, err := d.Names(ctx, rows[i].Address, rows[i].ID.Data); err != nil || !named {
				list = append(list, fmt.Sprintf("%v on drive %d, of a register of kind %v (%v)", rows[i].ID, d.Num(), rows[i].Address.Kind, err))
			}
		}
	}
	return list
}
