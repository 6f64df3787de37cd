package rebalance_test

import (
	"testing"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/lost"
)

func TestDrainCarriesTheShardsOfWrittenOffData(t *testing.T) {
	t.Parallel()
	for _, damaged := range []bool{true, false} {
		w := newWorldOf(t, object.Unversioned, 6)
		want := w.Put("k", 20<<10)
		w.Heal()
		shards := w.FirstChunks("k", 0)
		w.Rot(shards)
		if err := w.WriteOff(w.Affected(true)...); err != nil {
			t.Fatal(err)
		}
		var source uint16
		for num, row := range shards {
			if row.ID.Index > 0 == damaged {
				source = num
			}
		}
		control := w.installFakeMoveControl()
		control.startPlan(w.drainMoves(source), source)
		w.runPlanToCompletion(control)
		if entries := w.Affected(false); len(entries) != 1 || entries[0].State != lost.WrittenOff {
			t.Fatalf("after the drain, the list is %+v, want the write-off", entries)
		}
		// Undo the damage of one file. The object then needs the shard that has moved.
		moved := map[uint16]disk.ShardRow{}
		for num, row := range w.FirstChunks("k", 0) {
			_, stayed := shards[num]
			if num != source && row.ID.Index > 0 && stayed != damaged && len(moved) == 0 {
				moved[num] = row
			}
		}
		w.Rot(moved)
		w.Reads("k", want)
	}
}
