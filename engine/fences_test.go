package engine

import (
	"context"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

// fencedDrive records the epochs of the fences that it receives, and fails to store the first one.
type fencedDrive struct {
	metadata.Replica
	epochs []uint64
}

func (d *fencedDrive) Fence(_ context.Context, m *metadata.FenceRequest) error {
	if d.epochs = append(d.epochs, m.Epoch); len(d.epochs) == 1 {
		return errs.E("test", errs.Stale, "a partition is switching to new drives")
	}
	return nil
}

func TestInterruptedFenceIsFinishedOnce(t *testing.T) {
	ctx, fs := t.Context(), vfs.NewMem()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	check(fs.MkdirAll("/d", 0o755))
	set, err := node.OpenSet(ctx, []string{"/d"}, node.Options{FS: fs, WatchEvery: -1})
	check(err)
	defer set.Close(context.Background())
	control, err := cluster.Open(ctx, cluster.Config{Drives: (&Drives{Set: set}).Copies()})
	check(err)
	defer control.Close()
	l, err := placement.NewLayout([]placement.Drive{{Num: 1, ID: set.Founders()[0].Drive}}, erasure.Profile{Data: 1}, 3)
	check(err)
	check(control.Init(ctx, set.Cluster(), l, cluster.Account{ID: "a"}, cluster.AccessKey{}))
	b, err := control.CreateBucket(ctx, bucket.Bucket{Name: "bkt", Owner: "a"})
	check(err)
	check(control.SetVersioning(ctx, b.ID, bucket.Enabled))

	var f fencer
	d := &fencedDrive{}
	for pass := range 5 {
		if pass == 1 {
			check(control.SetVersioning(ctx, b.ID, bucket.Suspended))
		}
		check(control.PutAccessKey(ctx, cluster.AccessKey{ID: "unrelated"}))
		f.note(control.State())
		f.fence(ctx, 1, d)
	}
	if want := []uint64{3, 3}; !slices.Equal(d.epochs, want) {
		t.Errorf("the drive has received the epochs %v, want %v", d.epochs, want)
	}
}
