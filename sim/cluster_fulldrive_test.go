package sim

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

// runFullDrive fills one drive of a 2+1 cluster, first to its reserve and then to the last byte.
func (g *grid) runFullDrive() {
	defer g.end()
	if err := g.found(); err != nil {
		g.w.failf("failed to create the cluster: %v", err)
		return
	}
	leader := g.leader(nil)
	if leader == nil {
		g.w.failf("the new cluster has no leader")
		return
	}
	owner := g.storage()[0]
	if owner == leader {
		owner = g.storage()[1]
	}
	drive := owner.drives[0]
	t := &trial{g: g, ctx: context.Background(), bucket: "full", changer: leader.process()}
	t.createBucket(false, "old")

	upload := func(state string, wantFull bool) {
		for i, s := range g.running() {
			// A first full copy may pass, because the other drives have two copies.
			_, _ = t.put(s, "x")
			sleep(time.Second)
			for _, size := range []int{chunkSize / 2, 2*chunkSize + 1, inlineLimit, 1} {
				_, err := t.put(s, strings.Repeat("x", size))
				if wantFull && !errs.Is(err, errs.Full) || !wantFull && err != nil {
					g.w.failf("%s: a PUT of %d bytes through process %d: got %v", state, size, i, err)
				}
			}
		}
	}
	deleteOne := func(key string) {
		if _, err := t.changer.store.Delete(t.ctx, t.bucket, key, object.DeleteOptions{}); err != nil {
			g.w.failf("failed to delete %s beside a full drive: %v", key, err)
		}
	}
	for i := range 2 {
		must(t.changer.store.Put(t.ctx, t.bucket, fmt.Sprint(i), strings.NewReader("x"), object.PutOptions{Size: 1}))
	}

	drive.Low.Store(true)
	sleep(5 * time.Second)
	upload("below the reserve", true)
	deleteOne("0")

	drive.Full.Store(true)
	deleteOne("1") // The drive's write fails, which takes it out of service.
	sleep(10 * time.Second)
	if !owner.process().set.IsFull(drive.num) {
		g.w.failf("the full drive is still in service")
	}
	upload("out of service", true)

	drive.Full.Store(false)
	drive.Low.Store(false)
	sleep(time.Minute)
	upload("with free space", false)
}

func TestClusterRejectsUploadsBesideAFullDrive(t *testing.T) {
	const seed = 2
	left := bubble(t, func() {
		w := newGrid(seed, false, options{cluster: true, shape: &shape{profile: erasure.Profile{Data: 2, Parity: 1}, drives: []int{1, 1, 1}, zones: 1}})
		w.grid.runFullDrive()
		w.bury()
		for _, problem := range w.problems {
			t.Errorf("seed %d: %s", seed, problem)
		}
	})
	if left != "" {
		t.Error(left)
	}
}
