package node_test

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/rpc"
	"github.com/ostraka/ostraka/internal/rpc/rpctest"
	"github.com/ostraka/ostraka/node"
)

// pacedDrive takes a fixed time for each write.
type pacedDrive struct {
	discardingDrive
	writeTime time.Duration
}

func (d pacedDrive) CreateShard(context.Context, disk.ShardSpec) (disk.ShardWriter, error) {
	return pacedWriter(d.writeTime), nil
}

type pacedWriter time.Duration

func (pacedWriter) Abort() {}

func (w pacedWriter) Write(context.Context, []byte) error {
	time.Sleep(time.Duration(w))
	return nil
}

func TestWindowIsWidenedOnlyOnLongFastLinksWithinTheBudget(t *testing.T) {
	const shardMiB = 20
	for name, tc := range map[string]struct {
		roundTrip time.Duration
		pause     time.Duration // between the writes of 1 MiB
		writeTime time.Duration // of the drive, for each of them
		memory    int64
		widened   bool
	}{
		"long link":   {roundTrip: 100 * time.Millisecond, memory: 1 << 30, widened: true},
		"short link":  {roundTrip: time.Millisecond, memory: 1 << 30},
		"slow stream": {roundTrip: 100 * time.Millisecond, pause: time.Second, memory: 1 << 30},
		"slow drive":  {roundTrip: 100 * time.Millisecond, writeTime: time.Second, memory: 1 << 30},
		"no memory":   {roundTrip: 100 * time.Millisecond, memory: 1 << 20},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := budget.New(budget.Config{Limits: [budget.Kinds]budget.Limit{budget.Peers: {Cost: budget.Cost{Bytes: tc.memory}}}})
				d := pacedDrive{discardingDrive{Drive: memDrive(t)}, tc.writeTime}
				far := newLimitedNode(t, d, b)
				var delay rpctest.Delay
				delay.Set(tc.roundTrip)
				remote := node.NewRemote(newRPC(t, func(ctx context.Context) (net.Conn, error) {
					c, err := far.pipe(ctx)
					return delay.Wrap(c), err
				}), d.Num())
				if _, _, err := remote.ShardUsage(bg); err != nil { // This measures the round trip.
					t.Fatal(err)
				}

				w, err := remote.CreateShard(bg, disk.ShardSpec{FileSize: shardMiB << 20})
				if err != nil {
					t.Fatal(err)
				}
				defer w.Abort()
				began := time.Now()
				piece := make([]byte, 1<<20)
				var borrowed int64
				for range shardMiB {
					time.Sleep(tc.pause)
					if err := w.Write(bg, piece); err != nil {
						t.Fatal(err)
					}
					borrowed = max(borrowed, b.Stats(budget.Peers).Used.Bytes)
				}

				roundTrips := int(time.Since(began) / tc.roundTrip)
				if wasWide := roundTrips < shardMiB/2; wasWide != tc.widened {
					t.Errorf("%d MiB took %d round trips; want a widened window: %t", shardMiB, roundTrips, tc.widened)
				}
				if (borrowed == rpc.ExtraWindow) != tc.widened {
					t.Errorf("the server borrowed %d bytes; want a widened window: %t", borrowed, tc.widened)
				}
				synctest.Wait()
				if used := b.Stats(budget.Peers).Used; used != (budget.Cost{}) {
					t.Errorf("%+v stays charged", used)
				}
			})
		})
	}
}
