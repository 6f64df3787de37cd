package node_test

import (
	"bytes"
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rpc/rpctest"
	"github.com/ostraka/ostraka/node"
)

// openingDrive takes its time to open a shard, whose content is "shard".
type openingDrive struct {
	discardingDrive
	takes time.Duration
	err   error
}

func (d openingDrive) OpenShard(context.Context, erasure.ShardID) (erasure.Source, error) {
	time.Sleep(d.takes)
	return textSource{}, d.err
}

type textSource struct{}

func (textSource) Close() error { return nil }

func (textSource) ReadAt(_ context.Context, p []byte, off int64) (int, error) {
	return bytes.NewReader([]byte("shard")).ReadAt(p, off)
}

// readPending reads the shard of an openingDrive without waiting until it is open.
func readPending(r *node.Remote) error {
	src, err := r.StartRead(bg, erasure.ShardID{})
	if err != nil {
		return err
	}
	defer src.Close()
	got := make([]byte, len("shard"))
	if _, err := src.ReadAt(bg, got, 0); err != nil {
		return err
	}
	if string(got) != "shard" {
		return errs.E("test", errs.Corrupt, "read other bytes than the shard's")
	}
	return nil
}

func TestEarlyReadEndsWhenTheShardIsOpened(t *testing.T) {
	missing := errs.E("test", errs.NotFound, "no such shard")
	for name, d := range map[string]openingDrive{
		"open":    {takes: time.Millisecond},
		"missing": {takes: time.Millisecond, err: missing},
		// The node rejects the early read, as older builds do.
		"open late":    {takes: 3 * time.Second},
		"missing late": {takes: 3 * time.Second, err: missing},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				err := readPending(behindLine(t, d, new(rpctest.Line)).(*node.Remote))
				took := time.Since(began)
				if (err == nil) != (d.err == nil) || errs.KindOf(err) != errs.KindOf(d.err) || took != d.takes {
					t.Errorf("got the error %v after %v, want %v after %v", err, took, d.err, d.takes)
				}
			})
		})
	}
}

func TestPipelinedCallsFailIfTheConnectionCloses(t *testing.T) {
	write := func(r *node.Remote) error {
		w, err := r.StartWrite(bg, disk.ShardSpec{FileSize: 10}, time.Minute)
		if err != nil {
			return err
		}
		defer w.Abort()
		return w.Write(bg, make([]byte, 10))
	}
	if err := checkEveryClosePoint(t, damagedDrive{discardingDrive{}}, nearEndOfHandshake, write); !errs.Is(err, errs.Full) {
		t.Errorf("a write without a fault returned %v, want kind Full", err)
	}
	if err := checkEveryClosePoint(t, openingDrive{}, nearEndOfHandshake, readPending); err != nil {
		t.Errorf("a read without a fault returned %v", err)
	}
}

// countingDrive counts the shards that it creates.
type countingDrive struct {
	discardingDrive
	created *atomic.Int64
}

func (d countingDrive) CreateShard(context.Context, disk.ShardSpec) (disk.ShardWriter, error) {
	d.created.Add(1)
	return discardingWriter{}, nil
}

func TestAbortThatOvertakesItsShardPreventsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := countingDrive{created: new(atomic.Int64)}
		far := newFarNode(t, d)
		var bulk rpctest.Delay
		var dials atomic.Int64
		r := node.NewRemote(newRPC(t, func(ctx context.Context) (net.Conn, error) {
			c, err := far.pipe(ctx)
			if dials.Add(1) == 1 { // The stream needs the first connection, and the abort the second.
				c = bulk.Wrap(c)
			}
			return c, err
		}), d.Num())

		bulk.Set(time.Second)
		w, err := r.StartWrite(bg, disk.ShardSpec{FileSize: 20}, time.Minute)
		if err == nil {
			err = w.Write(bg, make([]byte, 10))
		}
		if err != nil {
			t.Fatal(err)
		}
		w.Abort()
		time.Sleep(2 * time.Second)
		if n := d.created.Load(); n != 0 {
			t.Errorf("the drive has created %d shards, want none", n)
		}
	})
}
