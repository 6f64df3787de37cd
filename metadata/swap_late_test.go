package metadata

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
)

// stuckWorld is a swapWorld in which one drive gets stuck after a given number of membership change
// messages. From then on, the drive responds late or not at all.
type stuckWorld struct {
	*swapWorld
	num   uint16        // the stuck drive
	delay time.Duration // delay of each reply once stuck; 0 means no reply

	mu   sync.Mutex // guards left
	left int
}

// defaultRequiredTimeout is the default of Swap.Patience, which limits how long the mover waits for
// a drive.
const defaultRequiredTimeout = 2 * time.Second

type stuckDrive struct {
	*wire
	o *stuckWorld
}

func (o *stuckWorld) Replica(num uint16) (Replica, bool) {
	r, ok := o.swapWorld.Replica(num)
	if w, is := r.(*wire); is && num == o.num {
		return stuckDrive{w, o}, ok
	}
	return r, ok
}

// answers counts one message. If the drive is stuck, it blocks until the delay has passed or ctx is
// done.
func (d stuckDrive) answers(ctx context.Context) error {
	d.o.mu.Lock()
	d.o.left--
	stuck := d.o.left < 0
	d.o.mu.Unlock()
	if !stuck {
		return ctx.Err()
	}
	var late <-chan time.Time
	if d.o.delay > 0 {
		late = time.After(d.o.delay)
	}
	select {
	case <-late:
	case <-ctx.Done():
	}
	return ctx.Err()
}

// stands reports whether any drive is wedged.
func (w *swapWorld) stands() bool {
	for _, d := range w.drives {
		if d.Acceptor.isChangingMembership() {
			return true
		}
	}
	return false
}

func answered[M, R any](ctx context.Context, d stuckDrive, m M, f func(context.Context, M) (R, error)) (r R, err error) {
	if err := d.answers(ctx); err != nil {
		return r, err
	}
	return f(ctx, m)
}

func (d stuckDrive) Wedge(ctx context.Context, m *WedgeRequest) (*WedgeReply, error) {
	return answered(ctx, d, m, d.wire.Wedge)
}
func (d stuckDrive) Rows(ctx context.Context, m *RowsRequest) (*RowsReply, error) {
	return answered(ctx, d, m, d.wire.Rows)
}
func (d stuckDrive) Lookup(ctx context.Context, m *LookupRequest) (*RowsReply, error) {
	return answered(ctx, d, m, d.wire.Lookup)
}
func (d stuckDrive) Transfer(ctx context.Context, m *TransferRequest) (*TransferReply, error) {
	return answered(ctx, d, m, d.wire.Transfer)
}
func (d stuckDrive) Digests(ctx context.Context) ([]Digest, error) {
	return answered(ctx, d, 0, func(ctx context.Context, _ int) ([]Digest, error) { return d.wire.Digests(ctx) })
}
func (d stuckDrive) InstallEpoch(ctx context.Context, m *InstallEpochRequest) error {
	_, err := answered(ctx, d, m, func(ctx context.Context, m *InstallEpochRequest) (int, error) { return 0, d.wire.InstallEpoch(ctx, m) })
	return err
}

// One drive stops responding during a membership change, at each possible message in turn. The
// change must soon continue without that drive, because its partitions are blocked while it waits.
// The drive joins later.
func TestStuckDriveDoesNotKeepPartitionsBlocked(t *testing.T) {
	for _, c := range []struct {
		name  string
		stuck uint16 // number of the drive that gets stuck
	}{{"a member", 3}, {"the leaving drive", 1}, {"the replacement drive", 5}} {
		t.Run(c.name, func(t *testing.T) {
			var longest time.Duration
			everyMessage(t, 1, 4, func(t *testing.T, i int) bool {
				// The loop starts at message 1, because no partition is blocked before the first
				// reply.
				w := newSwapWorld(t, erasure.Profile{Data: 2, Parity: 2}, 1)
				want := w.fill(8)
				w.loneRow("k0", 4) // Give the mover a row to copy.
				delete(want, "k0")
				o := &stuckWorld{swapWorld: w, num: c.stuck, left: i}
				cl := NewClient(ClientConfig{Replicas: o})
				begun := time.Now()
				for try := 0; ; try++ {
					report, err := cl.Swap(t.Context(), w.swap(1, false))
					if err == nil && len(report.Skipped) == 0 {
						break
					}
					if try == 3 {
						t.Fatalf("message %d: %v (%+v)", i, err, report)
					}
					if !w.stands() { // The drive got stuck before any partition was blocked.
						o.mu.Lock()
						o.left = 1 << 20
						o.mu.Unlock()
						begun = time.Now()
					}
					time.Sleep(time.Second)
				}
				longest = max(longest, time.Since(begun))
				o.mu.Lock()
				finished := o.left >= 0 && o.left < 1<<19
				o.left = 1 << 20
				o.mu.Unlock()
				must(t, cl.Close(t.Context()))
				w.check(want)
				for _, d := range w.layout.Drives() {
					must(t, w.cl.Join(t.Context(), w.now(), d.Num, w.groups()))
				}
				w.rewrite(want)
				w.check(want)
				must(t, w.cl.Close(t.Context()))
				return finished
			})
			if longest > 3*defaultRequiredTimeout {
				t.Errorf("partitions were blocked for %v, want at most three timeouts", longest)
			}
			t.Logf("the longest pause was %v", longest)
		})
	}
}

// A one-drive cluster is being widened, and its only drive becomes slow once it is wedged. The
// change must succeed when the mover is given a longer Patience. With a fixed timeout, every term
// would fail at the same step, and the partitions would stay blocked forever.
func TestLongerTimeoutWaitsForARequiredSlowDrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWidenWorld(t, erasure.Profile{Data: 1}, erasure.Profile{Data: 2, Parity: 2}, 2)
		want := w.fill(8)
		// The drive becomes slow after two messages: the probe and the wedge.
		o := &stuckWorld{swapWorld: w, num: 1, left: 2, delay: 3 * defaultRequiredTimeout / 2}
		cl := NewClient(ClientConfig{Replicas: o})
		for term := range 3 {
			begun := time.Now()
			report, err := cl.Swap(t.Context(), w.widen())
			if !errs.Is(err, errs.Unavailable) || len(report.Skipped) != 4 || len(report.Wedged) != 4 || !w.stands() {
				t.Fatalf("term %d: %v, %+v; want 4 blocked partitions", term, err, report)
			}
			if d := time.Since(begun); d > 2*defaultRequiredTimeout {
				t.Errorf("term %d: partitions were blocked for %v by a drive that had timed out, want at most two timeouts", term, d)
			}
		}
		sw := w.widen()
		sw.Patience = 2 * defaultRequiredTimeout
		report, err := cl.Swap(t.Context(), sw)
		if err != nil || len(report.Swapped) != 4 || len(report.Wedged) != 0 {
			t.Fatalf("with a longer timeout: got %v, %+v, want 4 swapped partitions", err, report)
		}
		must(t, cl.Close(t.Context()))
		w.check(want)
		w.rewrite(want)
		w.check(want)
		must(t, w.cl.Close(t.Context()))
	})
}
