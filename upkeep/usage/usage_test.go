package usage_test

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

const repaired = "after repairs"

// operations generates random client operations.
type operations struct {
	*upkeeptest.World
	rng     *rand.Rand
	uploads map[string]string // object keys, by upload ID
	away    uint16            // the offline drive, or 0
}

func (o *operations) key() string { return fmt.Sprint("k", o.rng.IntN(12)) }

func (o *operations) class() string { return []string{"", "REDUCED_REDUNDANCY"}[o.rng.IntN(2)] }

// allowed fails the test if err is not an expected client error.
func (o *operations) allowed(err error) {
	o.T.Helper()
	if err != nil && errs.KindOf(err) != errs.NotFound && errs.KindOf(err) != errs.Invalid && errs.KindOf(err) != errs.Precondition {
		o.T.Fatalf("%v (%v)", err, errs.KindOf(err))
	}
}

func (o *operations) step(ctx context.Context) {
	o.T.Helper()
	s := o.Store
	switch o.rng.IntN(12) {
	case 0, 1, 2, 3:
		b := bytes.Repeat([]byte("x"), o.rng.IntN([]int{100, 5000, 80 << 10}[o.rng.IntN(3)]))
		_, err := s.Put(ctx, "bkt", o.key(), bytes.NewReader(b), object.PutOptions{Size: int64(len(b)), Class: o.class()})
		o.allowed(err)
	case 4, 5:
		_, err := s.Delete(ctx, "bkt", o.key(), object.DeleteOptions{})
		o.allowed(err)
	case 6:
		list, err := s.ListVersions(ctx, "bkt", object.ListVersionsOptions{Limit: 100})
		o.allowed(err)
		if n := len(list.Versions); n > 0 {
			v := list.Versions[o.rng.IntN(n)]
			_, err = s.Delete(ctx, "bkt", v.Key, object.DeleteOptions{VersionID: &v.VersionID})
			o.allowed(err)
		}
	case 7:
		key := o.key()
		id, err := s.CreateUpload(ctx, "bkt", key, object.UploadOptions{Class: o.class()})
		o.allowed(err)
		o.uploads[id.UploadID] = key
	default:
		for id, key := range o.uploads {
			if o.rng.IntN(3) > 0 {
				b := bytes.Repeat([]byte("p"), 1+o.rng.IntN(9000))
				_, err := s.PutPart(ctx, "bkt", key, id, 1+o.rng.IntN(3), bytes.NewReader(b), object.PartOptions{Size: int64(len(b))})
				o.allowed(err)
				return
			}
			parts, err := s.ListParts(ctx, "bkt", key, id, 0, 10)
			o.allowed(err)
			if o.rng.IntN(3) == 0 || len(parts.Parts) == 0 {
				o.allowed(s.AbortUpload(ctx, "bkt", key, id))
			} else {
				var list []object.CompletedPart
				for _, p := range parts.Parts {
					if o.rng.IntN(4) > 0 || len(list) == 0 {
						list = append(list, object.CompletedPart{Number: p.Number, ETag: p.ETag})
					}
				}
				_, err = s.CompleteUpload(ctx, "bkt", key, id, list, object.CompleteOptions{})
				o.allowed(err)
			}
			delete(o.uploads, id)
			return
		}
	}
}

// compare checks that the usage counters on the drives match the usage computed by listing. Before
// cleanup it tolerates excess upload bytes, because the parts of a deleted object count toward an
// open upload of the same key until they are removed.
func (o *operations) compare(ctx context.Context, when string) {
	o.T.Helper()
	counted, err := o.Store.Usage(ctx, true)
	if err != nil || counted.Listed {
		o.T.Fatalf("%s: the drives report no usage: %v", when, err)
	}
	o.Clock.Pass(time.Second) // Advance the clock so that the cached listing is not reused.
	listed, err := o.Store.ListUsage(ctx, true)
	if err != nil {
		o.T.Fatal(err)
	}
	if c, l := &counted.Buckets[0], &listed.Buckets[0]; when != repaired && l.Uploads > 0 && c.UploadBytes > l.UploadBytes {
		c.UploadBytes = l.UploadBytes
	}
	if !reflect.DeepEqual(counted.Buckets, listed.Buckets) {
		o.T.Fatalf("%s: the listed usage is\n%+v, but the drives report\n%+v", when, listed.Buckets, counted.Buckets)
	}
}

// level reports whether all online drives have the same rows. They can differ if a drive missed a
// write that the other drives acknowledged.
func (o *operations) level(ctx context.Context) bool {
	o.T.Helper()
	l := o.Control.Layout()
	here, _ := o.Healer.Members(l)
	// Comparing against one drive suffices, because every drive has every partition.
	differ, err := sweep.Differing(ctx, l, here[0], here)
	if err != nil {
		o.T.Fatal(err)
	}
	return len(differ) == 0
}

// The usage counters on the drives must match a listing after random operations, while drives go
// offline, come back and are replaced.
func TestUsageMatchesListing(t *testing.T) {
	for _, versioning := range []object.Versioning{object.Unversioned, object.Enabled, object.Suspended} {
		synctest.Test(t, func(t *testing.T) {
			seed := upkeeptest.SeedOf(t)
			t.Logf("seed %d", seed)
			ctx := t.Context()
			o := &operations{World: upkeeptest.New(t, versioning), rng: rand.New(rand.NewPCG(seed, 1)), uploads: map[string]string{}}
			rounds := 12
			if testing.Short() {
				rounds = 5
			}
			for round := range rounds {
				if round%3 == 1 {
					// Take one of the four drives offline, which the cluster tolerates.
					o.away = uint16(1 + o.rng.IntN(4))
					o.Down[o.away].Store(true)
				}
				for range 40 {
					o.step(ctx)
				}
				o.Settle()
				if !o.level(ctx) {
					// After a minute, the drives that report usage are selected again.
					o.Pass(time.Minute)
				}
				o.compare(ctx, fmt.Sprintf("round %d, drive %d away", round, o.away))
				switch {
				case o.away != 0:
					o.Down[o.away].Store(false)
					o.Healer.Returned(o.away)
					o.away = 0
					o.compare(ctx, "with a drive that was offline, before it has caught up")
				case round%3 == 0:
					o.Stop()
					o.Start(o.FS)
					o.compare(ctx, "after a restart")
				}
				o.Check()
				for range 3 {
					// Several passes are needed, because each cleanup step produces more garbage.
					o.Heal()
				}
				o.compare(ctx, repaired)
			}
		})
	}
}

// A drive misses a write and a deletion between two usage queries, and is not repaired. Within a
// minute, the usage for those keys must come from another drive.
func TestMissedWritesAreCountedWithinAMinute(t *testing.T) {
	for num := 1; num <= 4; num++ {
		synctest.Test(t, func(t *testing.T) {
			o := &operations{World: upkeeptest.New(t, object.Unversioned)}
			o.Put("old", 100)
			o.Settle()
			o.compare(t.Context(), "before")
			o.Down[num].Store(true)
			o.Put("new", 30)
			o.Delete("old")
			o.Settle()
			o.Down[num].Store(false)
			if o.level(t.Context()) {
				t.Fatalf("drive %d has missed nothing", num)
			}
			o.Pass(time.Minute)
			o.compare(t.Context(), fmt.Sprint("a minute after drive ", num, " missed them"))
		})
	}
}

// A replacement drive must not be queried for usage until it has been rebuilt.
func TestReplacementDriveIsQueriedOnlyAfterRebuild(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		o := &operations{World: upkeeptest.New(t, object.Enabled), rng: rand.New(rand.NewPCG(1, 1)), uploads: map[string]string{}}
		o.Fill(30)
		o.Settle()
		o.compare(ctx, "before")
		o.Replace(2, 5)
		o.compare(ctx, "with an empty drive")
		o.Rebuilt()
		o.compare(ctx, "with a new drive")
		for _, num := range []uint16{1, 3} {
			// Only the replacement drive and one other drive stay online.
			o.Down[num].Store(true)
		}
		got, err := o.Healer.Parts.Usage.Collect(ctx)
		if err != nil || got.Inexact > 0 || len(got.Buckets) != 1 {
			t.Errorf("with two drives, got %+v, %v", got, err)
		}
		for _, num := range []uint16{1, 3, 4, 5} {
			o.Down[num].Store(true)
		}
		if _, err := o.Healer.Parts.Usage.Collect(ctx); !errs.Is(err, errs.Unavailable) {
			t.Errorf("no drive is online, but usage is reported: %v", err)
		}
	})
}
