package replicate_test

import (
	"slices"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// deleteLostObject replicates the object "k", destroys its shards, and deletes it after a failed read.
func (w *world) deleteLostObject() {
	w.t.Helper()
	ctx := w.t.Context()
	w.start()
	w.put("k", "data")
	w.wait()
	pass(time.Minute)
	stranger, _ := w.address("stranger")
	for _, d := range w.set.Open() {
		rows, err := d.ShardRows(ctx, erasure.DataID{}, 0, 1)
		w.check(err)
		w.check(d.DeleteShard(ctx, stranger, rows[0].ID.Data, 0, metadata.Ballot{Counter: ^uint64(0), Proposer: ^uint64(0)}))
	}
	if _, err := w.store.Get(ctx, source, "k", object.GetOptions{}); err == nil {
		w.t.Fatal("test setup: the object is readable")
	}
	w.check(w.store.Flush(ctx))
	w.delete("k")
	w.wait()
	w.startUpkeep()
	pass(5 * time.Minute)
	w.want(map[string][]string{"k": {"data"}})
	if s := w.survey(); s.Withheld != 1 || !slices.Equal(s.WithheldKeys, []string{"k"}) || s.Pending != 0 {
		w.t.Errorf("the status is %+v, want one withheld deletion and no pending change", s)
	}
}

func TestResyncEndsTheReportOfAWithheldDeletion(t *testing.T) {
	inWorld(t, object.Unversioned, bucket.ReplicationRule{Deletes: true}, func(w *world) {
		w.deleteLostObject()
		w.check(w.sender.Resync(t.Context(), w.bucket(), destination))
		w.wait()
		if s := w.survey(); s.Withheld != 0 {
			t.Errorf("%d deletions are withheld, want none", s.Withheld)
		}
		w.want(map[string][]string{"k": {"data"}})
	})
}

func TestRemovingTheRuleDropsAWithheldDeletion(t *testing.T) {
	inWorld(t, object.Unversioned, bucket.ReplicationRule{Deletes: true}, func(w *world) {
		w.deleteLostObject()
		w.setRules()
		if pass(5 * time.Minute); w.indexed() != 0 {
			t.Errorf("%d index rows remain, want none", w.indexed())
		}
	})
}
