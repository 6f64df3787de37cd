package heal_test

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/object"
)

// The test copies objects onto themselves, deletes, overwrites and re-encodes in random order,
// while all collectors run and drives go offline and return. Every version must stay readable, and
// no shard may remain after all are deleted.
func TestSharedDataSurvivesUntilLastVersion(t *testing.T) {
	t.Parallel()
	runs := 6
	if testing.Short() {
		runs = 2
	}
	for range runs {
		seed := rand.Uint64()
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 1))
			w := newWorld(t, []object.Versioning{object.Enabled, object.Enabled, object.Unversioned,
				object.Suspended}[rng.IntN(4)])
			runSelfCopyWorkload(t, w, rng)
		})
	}
}

type savedVersion struct {
	id      string
	content []byte
}

func runSelfCopyWorkload(t *testing.T, w *world, rng *rand.Rand) {
	ctx := context.Background()
	versioned := w.Control.Only.Versioning == object.Enabled
	addVersion := func(versions []savedVersion, id string, content []byte) []savedVersion {
		if !versioned {
			versions = nil
		}
		return append(versions, savedVersion{id, content})
	}
	versionsByKey := map[string][]savedVersion{}
	assertContents := func(when string) {
		t.Helper()
		for key, versions := range versionsByKey {
			for i := range versions {
				if _, got, err := w.Get(key, object.GetOptions{VersionID: &versions[i].id}); err != nil ||
					!bytes.Equal(got, versions[i].content) {
					t.Fatalf("%s: version %d of %q has the wrong content: %d bytes, want %d (error: %v)", when, i, key,
						len(got), len(versions[i].content), err)
				}
			}
		}
	}
	lastAction := ""
	for step := range 40 {
		key := []string{"a", "b"}[rng.IntN(2)]
		versions := versionsByKey[key]
		size := []int{100, 20 << 10, 175 << 10, 300 << 10}[rng.IntN(4)]
		switch choice := rng.IntN(17); {
		case choice < 2 || len(versions) == 0:
			content := bytes.Repeat([]byte{byte(step), key[0]}, size/2)
			class := []string{"", object.ClassReduced}[rng.IntN(2)]
			i, err := w.Store.Put(ctx, "bkt", key, bytes.NewReader(content),
				object.PutOptions{Size: int64(len(content)), Class: class})
			if err != nil {
				t.Fatal(err)
			}
			lastAction = "a PUT"
			versionsByKey[key] = addVersion(versions, i.VersionID, content)
		case choice == 2:
			content, completeUpload := w.Upload(key, 75<<10, size, 900+step)
			completeUpload()
			i, err := w.Store.Head(ctx, "bkt", key, object.GetOptions{})
			if err != nil {
				t.Fatal(err)
			}
			lastAction = "an upload"
			versionsByKey[key] = addVersion(versions, i.Info.VersionID, content)
		case choice < 8:
			source := versions[rng.IntN(len(versions))]
			copied, err := w.Store.Copy(ctx, "bkt", key, "bkt", key,
				object.CopyOptions{ReplaceMeta: true, SourceVersionID: &source.id,
					Put: object.PutOptions{Class: []string{"", object.ClassReduced, object.ClassReduced}[rng.IntN(3)]}})
			if err != nil {
				t.Fatal(err)
			}
			lastAction = "a copy"
			versionsByKey[key] = addVersion(versions, copied.Info.VersionID, source.content)
		case choice < 11:
			i := rng.IntN(len(versions))
			if _, err := w.Store.Delete(ctx, "bkt", key, object.DeleteOptions{VersionID: &versions[i].id}); err != nil {
				t.Fatal(err)
			}
			lastAction = "a deletion"
			versionsByKey[key] = slices.Delete(versions, i, i+1)
		case choice == 11:
			w.Clock.Pass(2 * time.Hour)
			profile := []erasure.Profile{{Data: 3, Parity: 1}, {Data: 2, Parity: 1}, {Data: 1, Parity: 1}}[rng.IntN(3)]
			w.Reduce(profile.Data, profile.Parity)
			if _, err := w.RecodeKey(w.Store, key, nil); err != nil {
				t.Fatal(err)
			}
			lastAction = "a re-encoding"
		case choice > 13:
			source := versions[rng.IntN(len(versions))]
			i, err := w.Store.Head(ctx, "bkt", key, object.GetOptions{VersionID: &source.id})
			if err != nil {
				t.Fatal(err)
			}
			if i.Info.Upload {
				continue
			}
			uploaded, err := w.Store.Put(ctx, "bkt", key, bytes.NewReader(source.content),
				object.PutOptions{Size: int64(len(source.content)), Class: i.Info.Class})
			if err != nil {
				t.Fatal(err)
			}
			w.Merge()
			lastAction = "a PUT of identical content, followed by deduplication"
			versionsByKey[key] = addVersion(versions, uploaded.VersionID, source.content)
		case choice == 12:
			w.Down[1].Store(true)
			w.Heal()
			assertContents("with a drive offline")
			w.Down[1].Store(false)
			w.Healer.Returned(1)
			lastAction = "a drive outage"
		default:
			if _, err := w.Healer.Orphans(ctx, time.Minute); err != nil {
				t.Fatal(err)
			}
			lastAction = "a collection of orphans"
		}
		if rng.IntN(2) == 0 {
			w.Heal()
			assertContents(fmt.Sprintf("step %d, %s", step, lastAction))
		}
	}
	for key := range versionsByKey {
		w.Clock.Pass(2 * time.Hour)
		if _, err := w.RecodeKey(w.Store, key, nil); err != nil {
			t.Fatal(err)
		}
	}
	w.Swept()
	assertContents("after garbage collection")
	for key, versions := range versionsByKey {
		for i := range versions {
			if _, err := w.Store.Delete(ctx, "bkt", key, object.DeleteOptions{VersionID: &versions[i].id}); err != nil {
				t.Fatal(err)
			}
		}
	}
	remaining := 0
	for range 10 {
		// Several sweeps are needed, because parts are deleted only after their manifest's grace
		// period.
		w.Swept()
		remaining = 0
		for _, drive := range w.Healer.Config.Local() {
			remaining += w.ShardsOn(drive.Num())
		}
		if remaining == 0 {
			return
		}
	}
	for _, drive := range w.Healer.Config.Local() {
		rows, err := drive.ShardRows(ctx, erasure.DataID{}, 0, 10000)
		if err != nil {
			t.Fatal(err)
		}
		for i := range rows {
			t.Logf("drive %d still has shard %v, which belongs to a record of kind %v", drive.Num(), rows[i].ID, rows[i].Address.Kind)
		}
	}
	t.Errorf("%d shards remain after all versions were deleted, want 0", remaining)
}
