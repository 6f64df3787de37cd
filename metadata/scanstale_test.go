package metadata

import (
	"context"
	"testing"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/placement"
)

// A drive is replaced but keeps running. Under the old layout, that drive and a member that missed
// the newest write would form a read quorum that lacks the write. A listing that uses the old
// layout must therefore fail with errs.Stale.
func TestListingWithAnOldLayoutIsStale(t *testing.T) {
	w := newSwapWorld(t, erasure.Profile{Data: 2, Parity: 2}, 1)
	list := func(l *placement.Layout) (keys int, err error) {
		t.Helper()
		cover, err := l.Cover(0)
		must(t, err)
		page, err := w.cl.Scan(t.Context(), cover, ScanOptions{Kind: KindObject, Bucket: addr("k").Bucket, Limit: 100})
		return len(page.Items), err
	}
	_, err := w.put(t.Context(), w.cl, "before", "1")
	must(t, err)
	w.reopen() // Wait until all rows are decided, so that the listings have nothing to resolve.
	old := w.now()
	if n, err := list(old); err != nil || n != 1 {
		t.Fatalf("before: %d keys, %v, want 1 key", n, err)
	}

	// The listing must also fail between the two epochs, when the newest state is unknown.
	sw := w.swap(1, false)
	publish := sw.Publish
	between := false
	sw.Publish = func(ctx context.Context, parts []uint32) error {
		_, err := list(old)
		between = errs.Is(err, errs.Stale)
		return publish(ctx, parts)
	}
	if r, err := w.cl.Swap(t.Context(), sw); err != nil || len(r.Skipped) > 0 {
		t.Fatalf("swap: %+v %v, want no skipped partitions", r, err)
	}
	if !between {
		t.Error("a listing used an epoch that the members no longer serve")
	}

	_, err = w.put(t.Context(), w.cl, "after", "2")
	must(t, err)
	w.reopen()
	if n, err := list(old); !errs.Is(err, errs.Stale) {
		t.Errorf("by the old layout: %d keys, %v; want stale", n, err)
	}
	if n, err := list(w.now()); err != nil || n != 2 {
		t.Errorf("by the new layout: %d keys, %v; want 2", n, err)
	}
	must(t, w.cl.Close(t.Context()))
}

// epochRow.over must return the last epoch that the drive will never serve again, and
// epochRow.serves must agree with it.
func TestOverIsTheLastEpochThatIsNotServedAgain(t *testing.T) {
	for _, c := range []struct {
		row  epochRow
		over uint64
	}{
		{epochRow{}, 0},
		{epochRow{wedged: 1}, 1},
		{epochRow{wedged: 1, installed: 2}, 1},
		{epochRow{wedged: 2, installed: 2}, 2},
		{epochRow{wedged: 2, before: 2}, 2},
		{epochRow{installed: 4}, 3}, // The drive joined in epoch 4 and was never wedged.
	} {
		if got := c.row.over(); got != c.over {
			t.Errorf("%+v: over %d, want %d", c.row, got, c.over)
		}
		if c.over > 1 && c.row.serves(c.over) {
			t.Errorf("%+v serves epoch %d", c.row, c.over)
		}
	}
}
