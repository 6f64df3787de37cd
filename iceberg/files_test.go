package iceberg

import (
	"bytes"
	"testing"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

func TestCatalogFilesDoNotQueueBehindBackgroundTransfers(t *testing.T) {
	w := upkeeptest.New(t, object.Unversioned)
	w.Budget = budget.New(budget.Config{Limits: [budget.Kinds]budget.Limit{budget.BackgroundReads: {Streams: 1}, budget.BackgroundWrites: {Streams: 1}}})
	for _, k := range []budget.Kind{budget.BackgroundReads, budget.BackgroundWrites} {
		t.Cleanup(w.Budget.Charge(k, budget.Owner{Account: "bkt"}, budget.Cost{}).Release)
	}
	w.Control.Only.Config = w.Control.Only.Config.With(bucket.IcebergDocument, []byte(bucket.IcebergEnabled))
	store, end := w.Gateway()
	defer end()
	f := bucketFiles{&Config{Env: feature.Env{Engine: &engine.Engine{Objects: store.Store}}}, w.Control.Only}
	want := bytes.Repeat([]byte("snapshot"), 10_000)
	if _, err := f.put(t.Context(), "metadata.json", want, object.Conditions{}); err != nil {
		t.Fatal(err)
	}
	if got, _, err := f.get(t.Context(), "metadata.json", 1<<20); err != nil || !bytes.Equal(got, want) {
		t.Errorf("got %d bytes and %v, want %d bytes", len(got), err, len(want))
	}
}
