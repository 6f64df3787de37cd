package merge_test

import (
	"bytes"
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

func shards(w *upkeeptest.World) (n int) {
	for _, d := range w.Healer.Config.Local() {
		n += w.ShardsOn(d.Num())
	}
	return n
}

func TestHundredIdenticalUploadsShareOneCopy(t *testing.T) {
	t.Parallel()
	w := upkeeptest.New(t, object.Enabled)
	want := w.Put("k", 75<<10)
	w.Merge()
	one := shards(w)
	for range 99 {
		w.Put("k", 75<<10)
	}
	w.Put("other", 75<<10)
	if n := shards(w); n < 100*one {
		t.Fatalf("101 uploads have %d shards, want at least 100 times the %d of one", n, one)
	}
	w.Merge()
	w.Collected()
	if n := shards(w); n != 2*one {
		t.Errorf("%d shards remain of two different objects, and one object has %d", n, one)
	}
	list, err := w.Store.ListVersions(t.Context(), "bkt", object.ListVersionsOptions{Prefix: "k", Limit: 1000})
	if err != nil || len(list.Versions) != 100 {
		t.Fatalf("%d versions, %v", len(list.Versions), err)
	}
	for i := range list.Versions {
		if _, got, err := w.Get("k", object.GetOptions{VersionID: &list.Versions[i].VersionID}); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("version %d has %d bytes, %v", i, len(got), err)
		}
	}
	if d := w.Healer.Parts.Merging.Total(); d.Versions != 99 || d.Bytes != 99*75<<10 || d.Left != 0 {
		t.Errorf("got the status %+v", d)
	}
	jobs := w.Healer.Status().Jobs
	if len(jobs) == 0 || jobs[0].Kind != health.KindMerge || jobs[0].Shards != 99 {
		t.Errorf("got the status %+v", jobs)
	}
}

func TestDeduplicationContinuesAfterAWalkWithAFastClock(t *testing.T) {
	t.Parallel()
	const year = 365 * 24 * time.Hour
	w := upkeeptest.New(t, object.Enabled)
	w.Put("k", 75<<10)
	w.Put("k", 75<<10)
	w.Clock.Pass(year)
	w.Merge()
	w.Clock.Pass(-year)
	w.Put("later", 75<<10)
	w.Put("later", 75<<10)
	w.Merge()
	if got := w.Healer.Parts.Merging.Total().Versions; got != 2 {
		t.Errorf("%d versions were deduplicated, want one of each key", got)
	}
}

// asking is a drive that counts the calls it receives. It does not count Digests calls, which are
// cheap.
type asking struct {
	node.Drive
	calls *int
}

func (a asking) Rows(ctx context.Context, m *metadata.RowsRequest) (*metadata.RowsReply, error) {
	*a.calls++
	return a.Drive.Rows(ctx, m)
}

func (a asking) SetJob(ctx context.Context, name string, b []byte) error {
	*a.calls++
	return a.Drive.SetJob(ctx, name, b)
}

func TestDrivesThatDidNotChangeAreNotRead(t *testing.T) {
	t.Parallel()
	w := upkeeptest.New(t, object.Enabled)
	for range 3 {
		w.Put("k", 75<<10)
	}
	w.Merge()
	w.Merge() // Run once more, because the previous merge itself changed the drives.
	calls := 0
	c := w.Healer.Config
	local := c.Local
	c.Local = func() (list []node.Drive) {
		for _, d := range local() {
			list = append(list, asking{d, &calls})
		}
		return list
	}
	w.Healer = upkeep.New(c) // Simulate a restart.
	for range 5 {
		w.Clock.Pass(24 * time.Hour)
		if err := w.Healer.Parts.Merging.Work(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if calls != 0 {
		t.Errorf("nothing has changed: got %d drive reads, want 0", calls)
	}
	w.Put("k", 75<<10)
	w.Merge()
	if d := w.Healer.Parts.Merging.Total(); d.Versions != 1 || calls == 0 {
		t.Errorf("after one more upload, got the status %+v", d)
	}
}

func TestSavedStateStaysReadable(t *testing.T) {
	w := upkeeptest.New(t, object.Enabled)
	w.Put("k", 10)
	w.Merge()
	d := w.Healer.Config.Local()[0]
	b, err := d.Job(t.Context(), "merge")
	var got map[string]any
	if err != nil || json.Unmarshal(b, &got) != nil {
		t.Fatalf("%s, %v", b, err)
	}
	for _, name := range []string{"Day", "Mark", "Since", "Layout", "Round", "Begun", "Ended", "After", "Rows", "Began", "Done"} {
		if _, ok := got[name]; !ok {
			t.Errorf("%s is missing in %s", name, b)
		}
	}
}
