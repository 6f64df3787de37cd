package metadata

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/ostraka/ostraka/erasure"
)

// A working drive is being replaced, and the mover is killed at every seventh message in turn
// (every 28th with -short). Two other members then die, which leaves too few to finish the change.
// The same transition must then be able to replace one of the dead members instead, and keep the
// drive that was going to leave.
func TestStartedChangeIsRedirectedToADeadMember(t *testing.T) {
	runs, from, step := 0, 0, 7
	if testing.Short() {
		from, step = 7*rand.IntN(4), 28
	}
	t.Logf("from message %d on, in steps of %d", from, step)
	for i := from; ; i += step {
		finished := false
		synctest.Test(t, func(t *testing.T) {
			w := newSwapWorld(t, erasure.Profile{Data: 4, Parity: 2}, 1)
			want := w.fill(2)
			w.loneRow("k0", 4)
			var mu sync.Mutex
			left := i
			ctx, kill := context.WithCancelCause(t.Context())
			defer kill(nil)
			for _, d := range w.drives {
				d.hook = func(string, bool) error {
					mu.Lock()
					defer mu.Unlock()
					if left--; left < 0 {
						kill(errKilled)
						return errKilled
					}
					return nil
				}
			}
			_, err := w.cl.Swap(ctx, w.swap(1, false))
			if finished = ctx.Err() == nil; finished {
				must(t, err)
				must(t, w.cl.Close(t.Context()))
				return
			}
			for _, d := range w.drives {
				d.hook = nil
			}
			w.reopen()
			w.gone(2, true)
			w.gone(3, true)
			begun := false
			for _, num := range []uint16{1, 4, 5, 6} {
				begun = begun || len(*w.drives[num-1].epochs.Load()) > 0
			}
			if len(w.now().PartitionsOf(1)) == 0 {
				// The change was already published, so there is nothing to redirect.
				must(t, w.cl.Close(t.Context()))
				return
			}
			if report, err := w.cl.Swap(t.Context(), w.swap(1, false)); err == nil {
				t.Fatalf("message %d: a live member was replaced with only four of six members online: %+v", i, report)
			}
			sw := w.swap(2, true)
			report, err := w.cl.Swap(t.Context(), sw)
			if err != nil || len(report.Skipped) > 0 {
				t.Fatalf("message %d, started %v: the next term returned %v, %+v, want no skipped partitions", i, begun, err, report)
			}
			if l := w.now(); len(l.PartitionsOf(1)) != int(l.Partitions()) || len(l.PartitionsOf(2)) > 0 {
				t.Fatalf("message %d: the drive that stays has %d partitions, the dead one %d, want all and 0",
					i, len(l.PartitionsOf(1)), len(l.PartitionsOf(2)))
			}
			// The unacknowledged write of k0 may or may not survive, but all reads must agree.
			delete(want, "k0")
			w.readTwice("k0", []uint16{1, 4, w.spare})
			w.check(want)
			w.rewrite(want)
			w.check(want)
			must(t, w.cl.Close(t.Context()))
		})
		runs++
		if finished || t.Failed() {
			break
		}
	}
	if runs < 15*7/step {
		t.Errorf("only %d messages", runs)
	}
	t.Logf("%d movers ended", runs-1)
}
