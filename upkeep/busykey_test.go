package upkeep_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/objecttest"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/heal"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
	"github.com/ostraka/ostraka/upkeep/work"
)

var busyKey = metadata.Address{Kind: metadata.KindObject, Bucket: 1, Key: []byte("busy")}

// busyWorld has a versioned key that is written whenever background work reads its older versions.
type busyWorld struct {
	*upkeeptest.World
	undecided bool // The drives never know that their state is chosen.

	mu    sync.Mutex                           // serializes the writes
	write func(gateway objecttest.Named) error // If nil, the key is not written.
}

func newBusyWorld(t *testing.T, versions int) *busyWorld {
	w := &busyWorld{World: upkeeptest.New(t, object.Enabled)}
	for range versions {
		w.Put("busy", 20<<10)
	}
	w.Heal()
	w.write = func(gateway objecttest.Named) error {
		_, err := gateway.Put(t.Context(), "bkt", "busy", strings.NewReader("0123456789"), object.PutOptions{Size: 10})
		return err
	}
	w.Rewire(func(c *upkeep.Config) { c.Drives = w })
	return w
}

func (w *busyWorld) Shards(num uint16) (node.Drive, bool) {
	d, ok := w.World.Shards(num)
	if !ok {
		return nil, false
	}
	return busyDrive{d, w}, true
}

type busyDrive struct {
	node.Drive
	w *busyWorld
}

// Versions returns two versions at a time, so that a few versions fill several pages.
func (d busyDrive) Versions(ctx context.Context, m *metadata.VersionsRequest) (*metadata.VersionsReply, error) {
	d.w.mu.Lock()
	defer d.w.mu.Unlock()
	if write := d.w.write; write != nil {
		gateway, wait := d.w.Gateway()
		if err := write(gateway); err != nil {
			d.w.T.Error(err)
		}
		wait() // for the slowest drive
	}
	short := *m
	short.Limit = 2
	reply, err := d.Drive.Versions(ctx, &short)
	if err == nil && reply.Row != nil && d.w.undecided {
		reply.Row.Decided = false
	}
	return reply, err
}

func (w *busyWorld) walk(mode work.VersionMode) *work.VersionWalk {
	w.T.Helper()
	l := w.Control.Layout()
	g := l.Group(l.PartitionOf(busyKey.Bucket, busyKey.Key))
	view, err := w.Meta.Read(w.T.Context(), g, busyKey, metadata.ReadOptions{BucketEpoch: ^uint64(0)})
	if err != nil {
		w.T.Fatal(err)
	}
	return w.Healer.Versions(g, busyKey, view, mode)
}

// dataIDs returns the data that a walk visits.
func (w *busyWorld) dataIDs(mode work.VersionMode) (map[erasure.DataID]bool, error) {
	ids := map[erasure.DataID]bool{}
	err := w.walk(mode).EachData(w.T.Context(), nil, func(d *metadata.Data) error {
		ids[d.ID] = true
		return nil
	})
	return ids, err
}

// versionIDs returns the IDs of the key's versions, newest first.
func (w *busyWorld) versionIDs() (ids []string) {
	w.T.Helper()
	page, err := w.Store.ListVersions(w.T.Context(), "bkt", object.ListVersionsOptions{Limit: 100})
	if err != nil {
		w.T.Fatal(err)
	}
	for _, v := range page.Versions {
		ids = append(ids, v.VersionID)
	}
	return ids
}

func TestVersionWalkModesOnABusyKey(t *testing.T) {
	t.Parallel()
	for _, undecided := range []bool{false, true} {
		t.Run(fmt.Sprint("undecided=", undecided), func(t *testing.T) {
			w := newBusyWorld(t, 6)
			w.undecided = undecided
			ids := w.versionIDs()
			put := w.write
			_, err := w.Store.PutAnnotation(t.Context(), "bkt", "busy", "note", strings.NewReader("text"),
				object.AnnotationOptions{VersionID: &ids[4], Size: 4})
			if err != nil {
				t.Fatal(err)
			}
			w.Settle()
			w.write = nil
			want, err := w.dataIDs(work.ExactState)
			if err != nil || len(want) != 7 {
				t.Fatalf("without writes: %d data IDs and the error %v, want 6 versions and an annotation", len(want), err)
			}

			w.write = put
			got, err := w.dataIDs(work.ExistingThroughout)
			if err != nil || !maps.Equal(got, want) {
				t.Errorf("ExistingThroughout visited %d of %d data IDs, with the error %v", len(got), len(want), err)
			}
			w.Settle()
			if _, err := w.dataIDs(work.ExactState); !errs.Is(err, errs.Unavailable) {
				t.Errorf("ExactState returned %v, want Unavailable", err)
			}
		})
	}
}

func TestVersionWalkFindsDataThatPassesToANewerVersion(t *testing.T) {
	t.Parallel()
	w := newBusyWorld(t, 6)
	w.write = nil
	want, err := w.dataIDs(work.ExactState)
	if err != nil {
		t.Fatal(err)
	}
	oldest := w.versionIDs()[5]
	w.write = func(gateway objecttest.Named) error {
		w.write = nil
		_, err := gateway.Copy(t.Context(), "bkt", "busy", "bkt", "busy", object.CopyOptions{SourceVersionID: &oldest, ReplaceMeta: true})
		if err == nil {
			_, err = gateway.Delete(t.Context(), "bkt", "busy", object.DeleteOptions{VersionID: &oldest})
		}
		return err
	}
	got, err := w.dataIDs(work.ExistingThroughout)
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("visited %v, with the error %v; want %v", slices.Collect(maps.Keys(got)), err, slices.Collect(maps.Keys(want)))
	}
}

// With versioning suspended, a copy of the null version replaces it. Its data is never shared.
func TestVersionWalkFindsDataThatMovesWithTheNullVersion(t *testing.T) {
	t.Parallel()
	w := newBusyWorld(t, 0)
	w.write = nil
	w.Control.Only.Versioning = object.Suspended
	w.Put("busy", 20<<10)
	w.Settle()
	w.Control.Only.Versioning = object.Enabled
	for range 5 {
		w.Put("busy", 20<<10)
	}
	w.Settle()
	w.Control.Only.Versioning = object.Suspended
	want, err := w.dataIDs(work.ExactState)
	if err != nil || len(want) != 6 {
		t.Fatalf("without writes: %d data IDs and the error %v, want 6", len(want), err)
	}
	null := object.NullVersion
	w.write = func(gateway objecttest.Named) error {
		w.write = nil
		_, err := gateway.Copy(t.Context(), "bkt", "busy", "bkt", "busy", object.CopyOptions{SourceVersionID: &null, ReplaceMeta: true})
		return err
	}
	got, err := w.dataIDs(work.ExistingThroughout)
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("visited %d of %d data IDs, with the error %v", len(got), len(want), err)
	}
	if after, err := w.dataIDs(work.ExactState); err != nil || !maps.Equal(after, want) {
		t.Errorf("test setup: the copy did not keep the data, or the walk failed: %v", err)
	}
}

func TestBusyKeyIsRepaired(t *testing.T) {
	t.Parallel()
	w := newBusyWorld(t, 3)
	w.Vanish(1, "busy")
	damaged := w.DataOf("busy")
	w.Put("busy", 10)
	w.Settle()
	w.Ask(2, "busy")
	w.Heal()
	d, _ := w.World.Shards(1)
	if row, err := work.ShardFrom(t.Context(), d, damaged, 0); row == nil || err != nil {
		t.Errorf("the shard of the older version was not rebuilt: %v", err)
	}
	if status := w.Healer.Status(); status.Blocked+status.Failing > 0 || w.Repairs() > 0 {
		t.Errorf("%d repair rows remain, and the status is %+v", w.Repairs(), status)
	}
}

func TestCheckFinishesAndChecksAllKeysOfABusyKey(t *testing.T) {
	t.Parallel()
	w := newBusyWorld(t, 4)
	w.Healer.Parts.Check.Keys = func(_ context.Context, _ *metadata.Address, v *metadata.Version) error {
		if v.Size == 10 {
			return nil
		}
		return errs.E("test", errs.NotFound, "the encryption key is missing")
	}
	w.Healer.StartCheck()
	if status := w.Check(); status.Verified.IsZero() || status.MissingKeys != 4 {
		t.Errorf("verified at %v, with %d missing keys; want a finished check and 4: %q", status.Verified, status.MissingKeys, status.Why)
	}
}

func TestBusyKeyBlocksNeitherTheSafetyCheckNorARebuild(t *testing.T) {
	t.Parallel()
	w := newBusyWorld(t, 4)
	if err := w.Healer.Parts.Lists.QueueRepair(t.Context(), busyKey); err != nil {
		t.Fatal(err)
	}
	online := map[uint16]node.Drive{}
	for num := range uint16(4) {
		online[num+1], _ = w.Shards(num + 1)
	}
	if audit := heal.Audit(t.Context(), w.Healer.Env, online, nil, []uint16{1}); !audit.Complete || audit.Unverified.Count > 0 {
		t.Errorf("the audit is inconclusive: %+v", audit)
	}
	w.Replace(1, 5)
	w.Rebuilt()
}

// hasShard reports whether a drive has a shard of the data.
func (w *busyWorld) hasShard(num uint16, id erasure.DataID) bool {
	w.T.Helper()
	d, _ := w.World.Shards(num)
	row, err := work.ShardFrom(w.T.Context(), d, id, 0)
	if err != nil {
		w.T.Fatal(err)
	}
	return row != nil
}

// changeTag is a write that adds no data.
func (w *busyWorld) changeTag(gateway objecttest.Named) error {
	_, err := gateway.Modify(w.T.Context(), "bkt", "busy", nil, func(v *metadata.Version) error {
		v.Tags = []metadata.Field{{Name: "changed", Value: rand.Text()}}
		return nil
	})
	return err
}

// With a heal limit, verifying the current version takes seconds, so the key has always changed when
// the repair asks for the older version.
func TestThrottledRepairRebuildsAShardWhileATagChangesEverySecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &busyWorld{World: upkeeptest.New(t, object.Enabled)}
		w.Put("busy", 60<<10)
		damaged := w.DataOf("busy")
		w.Heal()
		w.Vanish(1, "busy")
		w.Put("busy", 60<<10)
		w.Settle()
		w.Ask(2, "busy")
		w.Healer.Configure(health.Settings{Rate: 16 << 10})

		ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
		var running sync.WaitGroup
		defer running.Wait()
		defer stop()
		var changes atomic.Int64
		running.Go(func() {
			gateway, end := w.Gateway()
			defer end()
			for retry.Sleep(ctx, time.Second) {
				w.Clock.Pass(time.Second) // The heal limit uses this clock.
				if err := w.changeTag(gateway); err != nil {
					t.Error(err)
				}
				changes.Add(1)
			}
		})

		if err := w.Healer.Pass(ctx); err != nil {
			t.Fatal(err)
		}
		if !w.hasShard(1, damaged) || w.Repairs() > 0 {
			t.Errorf("the shard is rebuilt: %v; %d repair rows remain", w.hasShard(1, damaged), w.Repairs())
		}
		if n := changes.Load(); n < 3 {
			t.Errorf("test setup: the tag changed only %d times during the repair", n)
		}
	})
}

func TestCheckVerifiesDataThatIsAddedWhileItReadsAKey(t *testing.T) {
	t.Parallel()
	w := newBusyWorld(t, 4)
	var added erasure.DataID
	w.write = func(gateway objecttest.Named) error {
		w.write = nil
		w.Put("busy", 20<<10)
		w.Settle()
		added = w.DataOf("busy")
		w.Vanish(1, "busy") // No work list has an entry for this.
		return nil
	}
	w.Healer.StartCheck()
	if status := w.Check(); status.Verified.IsZero() || added == (erasure.DataID{}) {
		t.Fatalf("test setup: the check did not finish, or did not read the key: %q", status.Why)
	}
	if !w.hasShard(1, added) {
		t.Error("the check did not rebuild the missing shard of the added version")
	}
}

func TestMoveDecidesAboutUnreferencedDataOfABusyKey(t *testing.T) {
	t.Parallel()
	w, oldest := newBusyWorldWithOldData(t)
	layout := w.Control.Layout()
	group := layout.Group(layout.PartitionOf(busyKey.Bucket, busyKey.Key))
	for id, want := range map[erasure.DataID]bool{oldest: true, {1}: false} {
		if named, _, err := w.Healer.ReferenceState(t.Context(), group, busyKey, id); named != want || err != nil {
			t.Errorf("%v is referenced: %v (%v), want %v", id, named, err, want)
		}
	}
}

// newBusyWorldWithOldData also returns the data of the oldest version, which is on the last page.
func newBusyWorldWithOldData(t *testing.T) (*busyWorld, erasure.DataID) {
	w := newBusyWorld(t, 1)
	oldest := w.DataOf("busy")
	for range 5 {
		w.Put("busy", 20<<10)
	}
	w.Settle()
	return w, oldest
}

// A member can keep a tombstone that the others have dropped. After the key has been created again,
// that tombstone is an earlier state, although it has the higher State.Index.
func TestVersionWalkIgnoresALeftoverTombstone(t *testing.T) {
	t.Parallel()
	w := newBusyWorld(t, 3)
	w.write = nil
	for _, id := range w.versionIDs() {
		if _, err := w.Store.Delete(t.Context(), "bkt", "busy", object.DeleteOptions{VersionID: &id}); err != nil {
			t.Fatal(err)
		}
	}
	w.Settle()
	l := w.Control.Layout()
	g := l.Group(l.PartitionOf(busyKey.Bucket, busyKey.Key))
	first, _ := w.World.Shards(g.Drives[0])
	second, _ := w.World.Shards(g.Drives[1])
	header := metadata.Header{Drive: first.Num(), Partition: g.Partition, Epoch: g.Epoch}
	tombstone, err := first.Versions(t.Context(), &metadata.VersionsRequest{Header: header, Address: busyKey, Below: ^uint64(0)})
	if err != nil {
		t.Fatal(err)
	}
	if dropped, err := w.Meta.Drop(t.Context(), g, busyKey); !dropped || err != nil {
		t.Fatalf("dropping the tombstone: got %v, %v, want true", dropped, err)
	}

	w.Put("busy", 20<<10)
	w.Put("busy", 20<<10)
	w.Settle()
	walk := w.walk(work.ExistingThroughout)
	walk.Members = []node.Drive{outdatedDrive{first, tombstone}, second}
	visited := 0
	err = walk.Each(t.Context(), func(*metadata.Version) error {
		visited++
		return nil
	})
	if visited != 2 || err != nil {
		t.Errorf("visited %d versions, with the error %v; want 2", visited, err)
	}
}

// outdatedDrive answers every request for versions with an earlier reply.
type outdatedDrive struct {
	node.Drive
	reply *metadata.VersionsReply
}

func (d outdatedDrive) Versions(context.Context, *metadata.VersionsRequest) (*metadata.VersionsReply, error) {
	return d.reply, nil
}
