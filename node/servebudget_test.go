package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rpc"
	"github.com/ostraka/ostraka/node"
)

func TestServedShardsStayWithinTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budget.New(budget.Config{Limits: [budget.Kinds]budget.Limit{budget.Peers: {Cost: budget.Cost{Bytes: 1 << 20, Files: 2}}}})
		d := memDrive(t)
		c, content := oneChunk(t, 1, 100<<10)
		w, err := d.CreateShard(bg, spec(c))
		if err == nil {
			err = stream(t, c, content, w)
		}
		if err == nil {
			err = d.PersistChunk(bg, c.Data, c.Index)
		}
		if err != nil {
			t.Fatal(err)
		}
		remote := node.NewRemote(newRPC(t, newLimitedNode(t, d, b).pipe), d.Num())
		src, err := remote.OpenShard(bg, c.Shard(0))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := remote.OpenShard(bg, c.Shard(0)); !errs.Is(err, errs.Busy) {
			t.Errorf("opening a shard beyond the peer's part: %v, want errs.Busy", err)
		}
		repair, err := remote.OpenShard(rpc.WithMeta(bg, rpc.Meta{Priority: rpc.Background}), c.Shard(0))
		if err != nil {
			t.Fatalf("the peer's client requests block its repairs: %v", err)
		}
		time.AfterFunc(time.Minute, b.Charge(budget.Peers, budget.Owner{}, budget.Cost{Bytes: 1 << 20}).Release)
		began := time.Now()
		if _, err := erasure.ReadHeader(bg, src); err != nil || time.Since(began) != time.Minute {
			t.Errorf("a read without memory returned %v after %v, want it to wait", err, time.Since(began))
		}
		src.Close()
		repair.Close()
		synctest.Wait()
		if used := b.Stats(budget.Peers).Used; used != (budget.Cost{}) {
			t.Errorf("%+v stays charged", used)
		}
	})
}
