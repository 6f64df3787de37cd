package work

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

// The timeout must grow with the size without overflowing. An object can be 50 TB, and rewriting it
// processes several times that amount.
func TestTimeoutGrowsWithSize(t *testing.T) {
	b := &BoundedDrives{Timeout: time.Second}
	last := time.Duration(0)
	for size := int64(0); size < 1<<50; size = 2*size + 1 {
		got := b.Bound(size)
		if least := time.Duration(size/minBytesPerSecond) * time.Second; got < last || got < least {
			t.Errorf("the timeout for %d bytes is %v, and %v for fewer; want it to grow, and to be at least %v", size, got, last, least)
		}
		last = got
	}
}

// silent is a single drive that never responds to reads.
type silent struct{ node.Drive }

func (d silent) Shards(uint16) (node.Drive, bool) { return d, true }
func (silent) Num() uint16                        { return 1 }
func (silent) Read(ctx context.Context, _ *metadata.ReadRequest) (*metadata.ReadReply, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestHungDriveTimesOutOncePerTombstoneBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBoundedDrives(silent{}, nil, time.Second, slog.New(slog.DiscardHandler))
		list := make([]*metadata.Tombstone, metadata.MaxMany)
		for i := range list {
			list[i] = &metadata.Tombstone{Group: placement.Group{Drives: []uint16{1}}, Address: metadata.Address{Kind: metadata.KindObject, Bucket: 1, Key: []byte{byte(i)}}}
		}
		begun := time.Now()
		metadata.DropTombstones(t.Context(), b, list)
		if took := time.Since(begun); took != time.Second {
			t.Errorf("the call waited %v, want the timeout of 1s", took)
		}
		if _, ok := b.Replica(1); ok {
			t.Error("an unresponsive drive was queried again")
		}
		for _, s := range list {
			if s.Dropped || s.None {
				t.Fatalf("got dropped %v and none %v, although no node has reported", s.Dropped, s.None)
			}
		}
		if err := b.Wait(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// slow is a remote drive that takes half a second to report that it has no row.
type slow struct{ silent }

func (d slow) Shards(uint16) (node.Drive, bool) { return d, true }
func (slow) Read(context.Context, *metadata.ReadRequest) (*metadata.ReadReply, error) {
	<-time.After(time.Second / 2)
	return new(metadata.ReadReply), nil
}

func TestUnbatchedCallsHaveSeparateTimeouts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBoundedDrives(slow{}, nil, time.Second, slog.New(slog.DiscardHandler))
		d, _ := b.Replica(1)
		if replies, err := metadata.ReadMany(t.Context(), d, make([]metadata.ReadRequest, 10)); err != nil || replies[9] == nil {
			t.Errorf("got %v, %v; want ten replies", replies, err)
		}
		if err := b.Wait(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// At shutdown, a query of the usage can call the drives while the server waits for them.
func TestCallsMayBeginDuringWait(t *testing.T) {
	b := NewBoundedDrives(silent{}, nil, time.Minute, slog.New(slog.DiscardHandler))
	call := node.Call{Drive: 1, Run: func(context.Context, func(context.Context, int) error) {}}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for range 1000 {
			if err := b.supervise(t.Context(), call); err != nil {
				t.Error(err)
			}
		}
	}()
	for range 1000 {
		if err := b.Wait(t.Context()); err != nil {
			t.Error(err)
		}
	}
	<-done
}

func TestCanceledCallMakesADriveOfflineOnlyAfterItsTimeout(t *testing.T) {
	for _, duration := range []time.Duration{time.Second, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			b := NewBoundedDrives(silent{}, nil, time.Minute, slog.New(slog.DiscardHandler))
			wantOnline := func(when string, want bool) {
				t.Helper()
				synctest.Wait()
				if _, online := b.Drive(1); online != want {
					t.Errorf("a call of %v, %s: got online %v, want %v", duration, when, online, want)
				}
			}
			ctx, cancel := context.WithCancel(t.Context())
			discards := 0
			run := func(context.Context, node.Throttle) {
				cancel()
				<-time.After(duration)
			}
			if err := b.supervise(ctx, node.Call{Drive: 1, Run: run, Discard: func() { discards++ }}); err == nil {
				t.Error("the canceled call succeeded")
			}
			wantOnline("just after the cancellation", true)
			<-time.After(time.Minute)
			wantOnline("after the timeout", duration < time.Minute)
			if err := b.Wait(t.Context()); err != nil {
				t.Error(err)
			}
			wantOnline("after the call has returned", true)
			if discards != 1 {
				t.Errorf("the result was discarded %d times, want once", discards)
			}
		})
	}
}
