package disk

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// heldCall blocks until it is released.
type heldCall struct {
	letGo chan struct{}
	done  chan error
}

func (c heldCall) Run(metadata.Replica) { <-c.letGo }
func (c heldCall) Done(err error)       { c.done <- err }

// gateOnly returns a drive that can only run calls. A leaked worker fails the synctest bubble.
func gateOnly(t *testing.T, limit int) *Drive {
	d := &Drive{o: Options{Now: time.Now}, log: slog.New(slog.DiscardHandler), faulted: make(chan struct{})}
	d.gate = newGate(limit, time.Minute, time.Now, d.serve)
	t.Cleanup(func() {
		if err := d.gate.close(bg); err != nil {
			t.Error(err)
		}
	})
	return d
}

func TestStartedCallsAreBoundedAndCompleteOnce(t *testing.T) {
	for _, fails := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			const limit = 2 * maxIdleWorkers
			d, c := gateOnly(t, limit), heldCall{make(chan struct{}), make(chan error, 3*limit)}
			for i := range limit + 1 {
				if got := d.Start(c); got != (i < limit) {
					t.Errorf("call %d of %d was started: %v", i+1, limit, got)
				}
			}
			if fails {
				if d.Quarantine("it hangs", nil); len(c.done) != limit {
					t.Errorf("%d of %d hanging calls on a failed drive returned, want all", len(c.done), limit)
				}
			}
			close(c.letGo)
			synctest.Wait()
			if len(c.done) != limit || len(d.gate.workers) != maxIdleWorkers {
				t.Errorf("%d results and %d workers, want %d and %d", len(c.done), len(d.gate.workers), limit, maxIdleWorkers)
			}
			for range len(c.done) {
				if err := <-c.done; errs.Is(err, errs.Drive) != fails {
					t.Errorf("drive failure %v: the call returned %v, want a Drive error exactly if the drive failed", fails, err)
				}
			}
			if got := d.Start(c); got == fails {
				t.Errorf("drive failure %v: another call was started: %v, want the opposite", fails, got)
			}
		})
	}
}

func TestAbandonedResultIsReleased(t *testing.T) {
	for _, kind := range []errs.Kind{errs.Canceled, errs.Drive} {
		synctest.Test(t, func(t *testing.T) {
			d, letGo, dropped := gateOnly(t, 1), make(chan struct{}), 0
			ctx, cancel := context.WithCancel(bg)
			defer cancel()
			got, err := callOr(ctx, d, "test", func(context.Context) (int, error) {
				if kind == errs.Drive {
					d.Quarantine("it hangs", nil)
				} else {
					cancel()
				}
				<-letGo
				return 7, nil
			}, func(v int) { dropped += v })
			close(letGo)
			synctest.Wait()
			if wantKind(t, err, kind); got != 0 || dropped != 7 {
				t.Errorf("got %d, and %d was released; want 0 and 7", got, dropped)
			}
		})
	}
}
