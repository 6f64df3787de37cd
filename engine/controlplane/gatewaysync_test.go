package controlplane

import (
	"context"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// openWithBucket returns a control plane, and the ID of its bucket.
func openWithBucket(t *testing.T) (*Control, uint64) {
	ctx := t.Context()
	fs := vfs.NewMem()
	check(t, fs.MkdirAll("/d", 0o755))
	set, err := node.OpenSet(ctx, []string{"/d"}, node.Options{FS: fs, WatchEvery: -1})
	check(t, err)
	t.Cleanup(func() { check(t, set.Close(context.Background())) })

	opened, err := cluster.Open(ctx, cluster.Config{Drives: (&engine.Drives{Set: set}).Copies()})
	check(t, err)
	c := New(opened)
	t.Cleanup(c.Close)

	layout, err := placement.NewLayout([]placement.Drive{{Num: 1, ID: set.Founders()[0].Drive}}, erasure.Profile{Data: 1}, 3)
	check(t, err)
	check(t, opened.Init(ctx, set.Cluster(), layout, cluster.Account{ID: "a"}, cluster.AccessKey{}))
	b, err := opened.CreateBucket(ctx, bucket.Bucket{Name: "bkt", Owner: "a"})
	check(t, err)
	return c, b.ID
}

func TestSilentGatewaysAreSkippedOnlyIfTheRevisionCheckCoversTheChange(t *testing.T) {
	for _, tc := range []struct {
		unconfirmed bool
		checked     bool
	}{
		{checked: true},
		{unconfirmed: true},
	} {
		t.Run(fmt.Sprintf("unconfirmed %v", tc.unconfirmed), func(t *testing.T) {
			ctx := t.Context()
			c, id := openWithBucket(t)
			var skips []bool
			c.SetGatewaySync(func(_ context.Context, maySkipSilent func() bool) {
				if tc.unconfirmed && !c.State().HasUnconfirmedSettings() { // The leader's record may arrive during the wait.
					_, err := c.PutDocument(ctx, cluster.Document{Collection: cluster.UnconfirmedCollection, Key: "settings", Value: []byte{}})
					check(t, err)
				}
				skips = append(skips, maySkipSilent())
			})
			expect := func(change string, want bool) {
				t.Helper()
				if len(skips) != 1 || skips[0] != want {
					t.Errorf("%s: the syncs could skip silent gateways: %v, want [%v]", change, skips, want)
				}
				skips = nil
			}

			check(t, c.SetVersioning(ctx, id, bucket.Enabled))
			expect("versioning", tc.checked)
			check(t, c.SetBucketConfig(ctx, id, bucket.PolicyDocument, nil))
			expect("policy", tc.checked)
			for _, document := range []string{bucket.LifecycleDocument, bucket.ReplicationDocument, bucket.QuotaDocument} {
				check(t, c.SetBucketConfig(ctx, id, document, nil))
				expect(document, false)
			}
			c.SyncGateways(ctx)
			expect("keys, accounts and restores", false)
		})
	}
}

func TestTransactionWaitsForGatewaysAndCannotChangeAnUndoWindow(t *testing.T) {
	c, id := openWithBucket(t)
	syncs := 0
	c.SetGatewaySync(func(context.Context, func() bool) { syncs++ })
	set := func(document string) error {
		return c.Transact(t.Context(), func(tx *cluster.Transaction) error { return tx.SetBucketConfig(id, document, nil) })
	}

	if err := set(bucket.PolicyDocument); err != nil || syncs != 1 {
		t.Errorf("a policy: got %v and %d syncs, want 1 sync", err, syncs)
	}
	if err := set(bucket.UndoWindowDocument); !errs.Is(err, errs.Invalid) {
		t.Errorf("an undo window: got %v, want an error of kind Invalid", err)
	}
}
