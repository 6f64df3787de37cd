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
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// openAtVersion returns a control plane of the given cluster version, and the ID of its bucket.
func openAtVersion(t *testing.T, version uint64) (*Control, uint64) {
	ctx := t.Context()
	fs := vfs.NewMem()
	check(t, fs.MkdirAll("/d", 0o755))
	set, err := node.OpenSet(ctx, []string{"/d"}, node.Options{FS: fs, WatchEvery: -1})
	check(t, err)
	t.Cleanup(func() { check(t, set.Close(context.Background())) })

	opened, err := cluster.Open(ctx, cluster.Config{Drives: (&engine.Drives{Set: set}).Copies(), Behind: cluster.Version - version})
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
		version     uint64
		unconfirmed bool
		checked     bool
	}{
		{version: 4},
		{version: 5, checked: true},
		{version: 5, unconfirmed: true},
	} {
		t.Run(fmt.Sprintf("version %d, unconfirmed %v", tc.version, tc.unconfirmed), func(t *testing.T) {
			ctx := t.Context()
			c, id := openAtVersion(t, tc.version)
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
