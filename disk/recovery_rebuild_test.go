package disk

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/ostraka/ostraka/disk/internal/pebblefile"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
)

var (
	places      = flag.Int("damage.places", 14, "number of places that TestRandomDamageCostsOnlyWhatItTouches damages")
	damagedKind = flag.String("damage.kind", "", "skip its places in the kinds of file whose names lack this text")
)

// withLargeObjects adds objects in a pack and in files, and returns them.
func (x *damageTest) withLargeObjects() []storedObject {
	x.options.noPacks = false
	d := x.open()
	before := len(x.objects)
	for _, size := range []int{70_000, 80_000, 90_000, 1100_000} {
		x.put(d, newBody(x.rng, size, false))
	}
	x.flushAndClose(d)
	return slices.Clone(x.objects[before:])
}

// eachCrash runs steps, and calls check with the state after a power cut before some of their writes. It
// takes up to limit of those states.
func (x *damageTest) eachCrash(limit int, steps func(vfs.FS) error, check func(vfs.FS)) {
	var mu sync.Mutex
	var states []*vfs.MemFS
	writes := 0
	x.must(steps(wrapFaults(x.mem, &fault{rule: func(op errorfs.Op) error {
		mu.Lock()
		defer mu.Unlock()
		// MemFS does not model an unsynced rename between directories, so both get all or none of it.
		if op.Kind.ReadOrWrite() != errorfs.OpIsWrite || op.Kind == errorfs.OpMkdirAll {
			return nil
		}
		writes++
		config := vfs.CrashCloneCfg{UnsyncedDataPercent: 100 * x.rng.IntN(2), RNG: x.rng}
		if len(states) < limit {
			states = append(states, x.mem.CrashClone(config))
		} else if i := x.rng.IntN(writes); i < limit {
			states[i] = x.mem.CrashClone(config)
		}
		return nil
	}})))
	for _, state := range append(states, x.mem) {
		check(state)
	}
}

// awaitAdoption fails unless the drive has adopted the given objects, and has dropped its mark.
func (x *damageTest) awaitAdoption(d *Drive, objects []storedObject) {
	x.Helper()
	time.Sleep(time.Minute)
	for _, o := range objects {
		x.must(o.check(d))
	}
	if id := d.Identity(); id.adoptsShards() {
		x.Errorf("the drive has the features %v, want the adoption to be finished", id.Features.Mandatory)
	}
}

func TestRebuildKeepsShardsAfterACrashAtAnyStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newDamageTest(t, nil)
		large := x.withLargeObjects()
		features := Inspect(x.mem, "d").Identity.Features.Mandatory
		next := Identity{Drive: NewID(), Num: 9, Created: time.Now()}
		wantKind(t, Rebuild(x.mem, "d", next, nil), errs.Precondition)
		x.must(SetSuccessor(x.mem, "d", 3, next.Drive))

		rebuild := func(fs vfs.FS) error {
			if Inspect(fs, "d").Identity.Drive != next.Drive {
				x.must(Rebuild(fs, "d", next, nil))
			}
			d := openDrive(t, fs, x.options)
			x.must(d.MarkFormed(bg))
			x.awaitAdoption(d, large)
			wantKind(t, x.objects[0].check(d), errs.NotFound)
			return d.Close(bg)
		}
		x.eachCrash(few(200, 12), rebuild, func(fs vfs.FS) {
			x.must(rebuild(fs))
			d := openDrive(t, fs, x.options)
			if id := d.Identity(); id.Num != 9 || len(id.Rebuilds) != 1 || !slices.Equal(id.Features.Mandatory, features) {
				t.Fatalf("got the identity %+v, want drive 9 with one rebuild and the features %v", id, features)
			}
			old, err := OpenReadOnly(fs, d.OldDatabases()[0], x.options)
			x.must(err)
			row, err := old.ShardRow(x.objects[0].data.ID, 0)
			x.must(errors.Join(old.Damage, err, old.Close()))
			if row == nil {
				t.Fatal("the old database has lost a shard")
			}
			x.must(d.RemoveOldDatabases(bg))
			if _, err := fs.Stat(old.Path); err == nil || len(d.OldDatabases()) > 0 {
				t.Fatal("the old database was not removed")
			}
			mustClose(t, d)
		})
	})
}

// repair runs all steps of a repair on the drive "d", which is the only one.
func (x *damageTest) repair(fs vfs.FS) ([]Gap, error) {
	return x.repairUntil(fs, func(d *Drive) error { return d.FinishRepair(bg) })
}

// repairUntil is like repair, but calls last in place of the commit point.
func (x *damageTest) repairUntil(fs vfs.FS, last func(*Drive) error) (gaps []Gap, err error) {
	s, err := OpenStopped(bg, fs, "d", x.options)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	if s.Damaged == nil {
		return nil, nil
	}
	gaps, err = s.Gaps(bg)
	x.must(err)
	layout, err := placement.NewLayout([]placement.Drive{{Num: 3, ID: s.Identity.Drive}}, erasure.Profile{Data: 1}, 4)
	x.must(errors.Join(err, s.BeginRepair()))
	merge := metadata.Merge{Drive: 3, Layout: layout, Uncertain: func(uint32) bool { return true }, Ceiling: 1 << 40, Now: time.Now()}
	if kv := s.Database(); kv != nil {
		merge.Members = []metadata.MergeSource{{KV: kv, Drive: 3, Damaged: true}}
	}
	_, err = s.WriteDatabase(bg, merge, nil)
	x.must(err)
	x.must(s.CheckReads(s.Planned))
	d, err := s.Open(bg)
	x.must(err)
	return gaps, errors.Join(last(d), d.Close(context.Background()))
}

// lost returns the objects without a record or a shard. Each missing record must be in a gap.
func (x *damageTest) lost(fs vfs.FS, gaps []Gap) (list []storedObject) {
	x.Helper()
	d, err := Open(bg, fs, "d", x.options) // The cleanup of openDrive would retain every copy of the drive.
	x.must(err)
	defer mustClose(x, d)
	x.scrub(d)
	time.Sleep(2 * minReadDelay)
	if damage := d.Damage(); damage.Records != "" {
		x.Fatalf("the drive has the damage %+v", damage)
	}
	for _, o := range x.objects {
		reply, err := d.Read(bg, &metadata.ReadRequest{Header: metadata.Header{Epoch: 1}, Address: o.address})
		x.must(err)
		covers := func(g Gap) bool {
			from, hasFrom := metadata.AddressOfKey(g.From)
			to, hasTo := metadata.AddressOfKey(g.To)
			return g.Overlaps('a', 'a') && (!hasFrom || bytes.Compare(from.Key, o.address.Key) <= 0) && (!hasTo || bytes.Compare(to.Key, o.address.Key) >= 0)
		}
		if reply.Row == nil && !slices.ContainsFunc(gaps, covers) {
			x.Fatalf("the record of %s is lost, but is in none of the gaps %q", o.address.Key, gaps)
		}
		err = o.check(d)
		if err != nil && !errs.Is(err, errs.NotFound) && !errs.Is(err, errs.Corrupt) {
			x.Fatal(err)
		}
		if reply.Row == nil || err != nil {
			list = append(list, o)
		}
	}
	return list
}

func TestRepairKeepsWhatIsReadableAfterACrashAtAnyStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newDamageTest(t, nil)
		x.withLargeObjects()
		flip(t, x.mem, x.largest(pebblefile.TableSuffix), 10) // the block with the first records
		gaps, err := x.repair(x.mem.CrashClone(vfs.CrashCloneCfg{}))
		x.must(err)

		want := -1
		steps := func(fs vfs.FS) error { _, err := x.repair(fs); return err }
		x.eachCrash(few(200, 12), steps, func(fs vfs.FS) {
			if id := Inspect(fs, "d").Identity; id.Repair != nil {
				if _, err := Open(bg, fs, "d", x.options); StatusOf(err) != Retired || id.MayReinstate() {
					t.Fatalf("opening a drive during its repair: %v, want it to stay retired", err)
				}
			}
			x.must(steps(fs))
			got := len(x.lost(fs, gaps))
			if want < 0 {
				want = got
			}
			if got != want || got == 0 || got > 40 {
				t.Fatalf("%d objects are lost, want the %d of the first run, and only small ones", got, want)
			}
		})
	})
}

// TestRandomDamageCostsOnlyWhatItTouches damages random places in each kind of database file of a
// single drive, and repairs the drive if that is necessary. Only objects with a row in a damaged block
// may be lost. The test logs their number.
func TestRandomDamageCostsOnlyWhatItTouches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newDamageTest(t, nil)
		x.withManyRecords()
		x.withLargeObjects()
		d := x.open()
		for range 30 { // These stay in the log.
			x.put(d, newBody(x.rng, 9000, true))
		}
		mustClose(t, d)
		image := x.mem
		kinds := []string{pebblefile.TableSuffix, pebblefile.BlobSuffix, pebblefile.LogSuffix, pebblefile.ManifestPrefix,
			"ostraka." + pebblefile.ManifestPrefix, pebblefile.OptionsPrefix, sumsFile}
		for _, kind := range kinds {
			if !strings.Contains(kind, *damagedKind) {
				continue
			}
			for _, isSector := range []bool{false, true} {
				var losses []int
				repairs := 0
				for range max(*places/len(kinds)/2, 1) {
					x.mem = image.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: x.rng})
					x.sectors.Clear()
					name, at := x.randomPlace(kind)
					var touched map[erasure.DataID]bool // One flipped bit is corrected.
					if isSector {
						touched = x.objectsInSector(name, at)
						x.sectors.Spoil(name, at)
					} else {
						x.flipBit(name, at)
					}
					fs := x.sectors.Wrap(x.mem)
					gaps, err := x.repair(fs)
					if err != nil {
						t.Fatalf("%s at %d: %v", name, at, err)
					}
					if len(Inspect(fs, "d").Identity.Rebuilds) > 0 {
						repairs++
					}
					lost := x.lost(fs, gaps)
					losses = append(losses, len(lost))
					if others := slices.DeleteFunc(lost, func(o storedObject) bool { return touched[o.data.ID] }); len(others) > 0 {
						t.Errorf("%s at %d, sector %v: %d objects are lost beside the %d in the damaged blocks", name, at, isSector, len(others), len(touched))
					}
				}
				slices.Sort(losses)
				t.Logf("%s, sector %v: %d places, %d repairs; of %d objects, the median lost is %d, and the most %d",
					kind, isSector, len(losses), repairs, len(x.objects), losses[len(losses)/2], slices.Max(losses))
			}
		}
	})
}

// randomPlace returns one of all bytes in the files of a kind.
func (x *damageTest) randomPlace(kind string) (name string, at int64) {
	var total int64
	for _, file := range x.files(kind) {
		info, err := x.mem.Stat(file)
		x.must(err)
		total += info.Size()
		if info.Size() > 0 && x.rng.Int64N(total) < info.Size() {
			name = file
			at = x.rng.Int64N(info.Size())
		}
	}
	return name, at
}
