package disk

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
)

// These tests use a drive at "d" whose metadata directory is "ssd".

var testLocation = "ssd/" + LocationName(3, testIdentity(3).Drive)

func ssdOptions() Options {
	o := testOptions()
	o.MetadataDirs = []string{"other", "ssd"}
	return o
}

// makeSSDDrive is like makeDrive, for a drive with a metadata location.
func makeSSDDrive(t *testing.T, fs vfs.FS, o Options) *Drive {
	t.Helper()
	mkdir(t, fs, "d")
	mkdir(t, fs, "ssd")
	id := testIdentity(3)
	id.MetadataDir = "ssd"
	check(t, Format(fs, "d", id))
	d := openDrive(t, fs, o)
	check(t, d.MarkFormed(bg))
	return d
}

// putBodies stores an inline shard and a shard file.
func putBodies(t *testing.T, rng *rand.Rand, d *Drive) []body {
	t.Helper()
	list := []body{newBody(rng, 3000, true), newBody(rng, 9000, false)}
	check(t, errors.Join(list[0].put(d), list[1].put(d)))
	return list
}

func checkBodies(t *testing.T, where string, d *Drive, list []body) {
	t.Helper()
	for _, b := range list {
		if err := b.check(d); err != nil {
			t.Fatalf("%s: %v", where, err)
		}
	}
}

// snapshot returns the files as they would be after the process was killed.
func snapshot(fs *vfs.MemFS) *vfs.MemFS {
	return fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, 1))})
}

// restore replaces dir in fs with its contents in from.
func restore(t *testing.T, fs, from vfs.FS, dir string) {
	t.Helper()
	check(t, fs.RemoveAll(dir))
	_, err := vfs.Clone(from, fs, dir, dir, vfs.CloneSync)
	check(t, err)
}

func exists(fs vfs.FS, name string) bool {
	_, err := fs.Stat(name)
	return err == nil
}

func TestDriveIsOfflineUnlessItsMetadataMatches(t *testing.T) {
	t.Parallel()
	rng, fs := newRand(t), vfs.NewCrashableMem()
	d := makeSSDDrive(t, fs, ssdOptions())
	mustClose(t, d)
	stopped := snapshot(fs)

	// The same backup is restored and used elsewhere, until it has the final generation number.
	diverged := snapshot(fs)
	other := openDrive(t, diverged, ssdOptions())

	d = openDrive(t, fs, ssdOptions())
	early := snapshot(fs)
	bodies := putBodies(t, rng, d)
	d.generation.advanceIfWritten(bg)
	late := snapshot(fs)
	bodies = append(bodies, putBodies(t, rng, d)...)
	crashed := snapshot(fs)
	mustClose(t, d)
	for other.Identity().Generation.Number < d.Identity().Generation.Number {
		check(t, other.generation.advance())
	}
	mustClose(t, other)

	foreign := vfs.NewMem()
	mkdir(t, foreign, "d")
	mkdir(t, foreign, "ssd")
	id := testIdentity(4)
	id.MetadataDir = "ssd"
	check(t, Format(foreign, "d", id))
	mustClose(t, openDrive(t, foreign, ssdOptions()))
	check(t, foreign.Rename("ssd/"+LocationName(id.Num, id.Drive), testLocation))

	empty, database := vfs.NewMem(), testLocation+"/"+metaDir
	for _, c := range []struct {
		name        string
		state, from vfs.FS // dir is taken from from, and everything else from state
		dir         string
		status      Status
		message     string
	}{
		{"unmounted metadata disk", fs, empty, "ssd", Missing, "mount the metadata disk"},
		{"missing database", fs, empty, database, Missing, "does not exist"},
		{"another drive's location", fs, foreign, "ssd", WrongDrive, "the metadata of drive 4"},
		{"another drive's database", fs, foreign, database, WrongDrive, "belongs to another drive"},
		{"metadata from the previous run", fs, stopped, "ssd", Mismatched, "is older than the drive"},
		{"metadata from just before a shutdown", fs, late, "ssd", Mismatched, "is older than the drive"},
		{"metadata from earlier in a run that crashed", crashed, early, "ssd", Mismatched, "is older than the drive"},
		{"only the database is old", fs, late, database, Mismatched, "is older than the drive"},
		{"metadata of a diverged copy", fs, diverged, "ssd", Mismatched, "from a different copy"},
		{"drive from the previous run", fs, stopped, "d", Mismatched, "it is older than its metadata"},
		{"drive from just before a shutdown", fs, late, "d", Mismatched, "it is older than its metadata"},
	} {
		mixed := snapshot(c.state.(*vfs.MemFS))
		restore(t, mixed, c.from, c.dir)
		before := Inspect(mixed, "d").Identity.Revision
		if _, err := Open(bg, mixed, "d", ssdOptions()); StatusOf(err) != c.status || !strings.Contains(err.Error(), c.message) {
			t.Fatalf("%s: got %v, want status %q and %q", c.name, err, c.status, c.message)
		}
		if after := Inspect(mixed, "d").Identity.Revision; after != before {
			t.Errorf("%s: the identity was rewritten", c.name)
		}
		restore(t, mixed, c.state, c.dir)
		d := openDrive(t, mixed, ssdOptions())
		checkBodies(t, c.name, d, bodies)
		mustClose(t, d)
	}
	if _, err := Open(bg, fs, "d", testOptions()); StatusOf(err) != Missing || !strings.Contains(err.Error(), "--metadata-dir is not set") {
		t.Errorf("without metadata directories: %v, want status Missing and a mention of --metadata-dir", err)
	}

	// If there are two copies, the newer one is used.
	_, err := vfs.Clone(stopped, fs, "ssd", "other")
	check(t, err)
	checkBodies(t, "two copies", openDrive(t, fs, ssdOptions()), bodies)
}

// A copy of the metadata from just before a crash has the current generation.
func TestSweepKeepsIntactShardsThatTheMetadataDoesNotList(t *testing.T) {
	t.Parallel()
	for _, back := range []bool{false, true} {
		rng, fs := newRand(t), vfs.NewCrashableMem()
		d := makeSSDDrive(t, fs, ssdOptions())
		copied := snapshot(fs)
		acked, partial := newBody(rng, 300_000, false), newBody(rng, 9000, false)
		check(t, acked.put(d))
		w, err := d.CreateShard(bg, partial.spec())
		check(t, err)
		check(t, w.Write(bg, make([]byte, 8192)))
		after := snapshot(fs)
		mustClose(t, d)
		restore(t, after, copied, "ssd")

		d = openDrive(t, after, ssdOptions())
		if back {
			check(t, d.MoveMetadata(bg, ""))
			d = openDrive(t, after, testOptions())
		}
		check(t, d.sweep.checkAll(0))
		checkBodies(t, fmt.Sprint("moved back: ", back), d, []body{acked})
		st, err := d.StatShard(bg, acked.spec().ID)
		if err != nil || st.Row.Address.Bucket != testAddr.Bucket || string(st.Row.Address.Key) != string(testAddr.Key) {
			t.Errorf("orphan collection needs the shard's address, but got %+v, %v", st.Row.Address, err)
		}
		if exists(after, d.shardPath(partial.spec().ID)) {
			t.Error("an incomplete shard was kept")
		}
	}
}

func TestSweepKeepsADamagedShardOnlyAsASourceOfBlocks(t *testing.T) {
	t.Parallel()
	fs := vfs.NewCrashableMem()
	d := makeSSDDrive(t, fs, ssdOptions())
	copied := snapshot(fs)
	b := newBody(newRand(t), 300_000, false)
	check(t, b.put(d))
	after, id := snapshot(fs), b.spec().ID
	mustClose(t, d)
	restore(t, after, copied, "ssd")
	flip(t, after, d.shardPath(id), 100_000)

	d = openDrive(t, after, ssdOptions())
	check(t, d.sweep.checkAll(0))
	src, err := d.OpenShard(bg, id)
	check(t, err)
	check(t, src.Close())
	_, err = d.StatShard(bg, id)
	wantKind(t, err, errs.Corrupt)
	wantKind(t, b.persist(d), errs.NotFound)
	if have, err := (shardStore{d}).Have(bg, id.Data, 0); have || err != nil {
		t.Errorf("Have returned %v and %v, but a write must not count the shard", have, err)
	}
	if repairs, err := d.Repairs(bg, nil, 10); len(repairs) != 1 || string(repairs[0].Address.Key) != string(testAddr.Key) {
		t.Errorf("the queued repairs are %+v (%v), want one for the shard's key", repairs, err)
	}
	if rows, err := d.ShardRows(bg, erasure.DataID{}, 0, 10); len(rows) != 1 {
		t.Errorf("orphan collection needs the shard's row, but got %+v (%v)", rows, err)
	}

	spec := b.spec()
	spec.Replace = true
	w, err := d.CreateShard(bg, spec)
	check(t, err)
	f, err := fs.Open(d.shardPath(id))
	check(t, err)
	intact, err := io.ReadAll(f)
	check(t, errors.Join(err, f.Close(), w.Write(bg, intact), b.persist(d)))
	checkBodies(t, "after the repair", d, []body{b})
}

func TestIdleDriveKeepsItsGeneration(t *testing.T) {
	t.Parallel()
	d := makeSSDDrive(t, vfs.NewMem(), ssdOptions())
	putBodies(t, newRand(t), d)
	d.generation.advanceIfWritten(bg)
	before := d.Identity().Generation
	d.generation.advanceIfWritten(bg)
	if after := d.Identity().Generation; after != before || before.Number < 2 {
		t.Errorf("the generation went from %v to %v", before, after)
	}
}

// crashAtEveryStep calls do with a wrapper of fs. It returns the states that a power failure or a
// killed process would leave before each modification, and at the end. Modifications count only
// after do has called start.
func crashAtEveryStep(rng *rand.Rand, fs *vfs.MemFS, do func(fs vfs.FS, start func())) map[string]*vfs.MemFS {
	var mu sync.Mutex
	started := false // guarded by mu
	states := map[string]*vfs.MemFS{}
	record := func(step string, last bool) {
		mu.Lock()
		defer mu.Unlock()
		if !started {
			return
		}
		started = !last // Background operations of an open drive continue after the last step.
		for _, percent := range []int{0, []int{50, 100}[rng.IntN(2)]} {
			name := fmt.Sprintf("state %d, before %s, with %d%% of the unsynced data", len(states), step, percent)
			states[name] = fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rng})
		}
	}
	do(wrapFaults(fs, &fault{rule: func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() == errorfs.OpIsWrite && op.Kind != errorfs.OpFileClose {
			record(fmt.Sprintf("operation %d on %s", op.Kind, op.Path), false)
		}
		return nil
	}}), func() {
		mu.Lock()
		defer mu.Unlock()
		started = true
	})
	record("the end", true)
	return states
}

func TestMoveSurvivesAPowerCutAtEveryStep(t *testing.T) {
	for name, dir := range map[string]string{"out": "ssd", "back": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			rng, fs := newRand(t), vfs.NewCrashableMem()
			mkdir(t, fs, "ssd")
			create, unused := makeSSDDrive, testLocation
			if dir != "" {
				create, unused = func(t *testing.T, fs vfs.FS, o Options) *Drive { return makeDrive(t, fs, o) }, "d/"+metaDir
			}
			d := create(t, fs, ssdOptions())
			bodies := putBodies(t, rng, d)
			mustClose(t, d)
			states := crashAtEveryStep(rng, fs, func(fs vfs.FS, start func()) {
				d := openDrive(t, fs, ssdOptions())
				bodies = append(bodies, putBodies(t, rng, d)...) // These are only in the log.
				start()
				check(t, d.MoveMetadata(bg, dir))
			})
			moved := 0
			for where, fs := range states {
				d, err := Open(bg, fs, "d", ssdOptions())
				if err != nil {
					t.Fatalf("%s: %v", where, err)
				}
				checkBodies(t, where, d, bodies)
				if (d.MetadataPath() != "") == (dir != "") {
					moved++
				}
				// A leftover copy must not replace writes that were made after the crash.
				all := append(putBodies(t, rng, d), bodies...)
				if err := d.MoveMetadata(bg, dir); err != nil {
					t.Fatalf("%s: repeating the move: %v", where, err)
				}
				fs = fs.CrashClone(vfs.CrashCloneCfg{})
				d = openDrive(t, fs, ssdOptions())
				checkBodies(t, where+", after repeating the move", d, all)
				id := d.Identity()
				if exists(fs, unused) || slices.Equal(id.Features.Mandatory, []string{featureMetadataDir}) != (dir != "") {
					t.Fatalf("%s: %s exists: %v; features: %v", where, unused, exists(fs, unused), id.Features)
				}
				mustClose(t, d)
			}
			if t.Logf("%d states, %d of them after the commit point", len(states), moved); moved == 0 || moved == len(states) {
				t.Error("the crashes were not on both sides of the commit point")
			}
		})
	}
}

func TestGenerationSurvivesTwoCrashesAtAnyStep(t *testing.T) {
	t.Parallel()
	rng, fs := newRand(t), vfs.NewCrashableMem()
	mustClose(t, makeSSDDrive(t, fs, ssdOptions()))
	var bodies []body
	for where, fs := range crashAtEveryStep(rng, fs, func(fs vfs.FS, start func()) {
		d := openDrive(t, fs, ssdOptions())
		bodies = putBodies(t, rng, d)
		start()
		check(t, d.generation.advance())
	}) {
		// Cut the power again while the next start writes one of its identity files.
		var second atomic.Pointer[vfs.MemFS]
		var renames atomic.Int64
		nth := int64(1 + rng.IntN(6))
		d, err := Open(bg, wrapFaults(fs, &fault{rule: func(op errorfs.Op) error {
			if op.Kind == errorfs.OpRename && strings.Contains(op.Path, ".json") && renames.Add(1) <= nth {
				second.Store(fs.CrashClone(vfs.CrashCloneCfg{}))
			}
			return nil
		}}), "d", ssdOptions())
		if err != nil {
			t.Fatalf("%s: %v", where, err)
		}
		mustClose(t, d)
		if d, err = Open(bg, second.Load(), "d", ssdOptions()); err != nil {
			t.Fatalf("%s, and again before rename %d: %v", where, nth, err)
		}
		checkBodies(t, where, d, bodies)
		mustClose(t, d)
	}
}

func TestDriveFromBeforeTheMoveIsOffline(t *testing.T) {
	t.Parallel()
	fs := vfs.NewCrashableMem()
	mkdir(t, fs, "ssd")
	mustClose(t, makeDrive(t, fs, testOptions()))
	backup := snapshot(fs)
	check(t, openDrive(t, fs, ssdOptions()).MoveMetadata(bg, "ssd"))
	mustClose(t, openDrive(t, fs, ssdOptions()))
	restore(t, fs, backup, "d")
	if _, err := Open(bg, fs, "d", ssdOptions()); StatusOf(err) != Mismatched {
		t.Errorf("got %v, want a mismatch", err)
	}
	wantKind(t, openDrive(t, fs, testOptions()).MoveMetadata(bg, "ssd"), errs.Exists)
	if names, err := fs.List(testLocation + "/" + metaDir); len(names) == 0 {
		t.Errorf("the newer metadata was removed: %v", err)
	}
}

func TestOrdinaryDriveHasNoGeneration(t *testing.T) {
	t.Parallel()
	fs := vfs.NewMem()
	d := makeDrive(t, fs, ssdOptions())
	putBodies(t, newRand(t), d)
	revision := d.Identity().Revision
	mustClose(t, d)
	d = openDrive(t, fs, ssdOptions())
	text, err := vfsx.ReadFile(fs, "d/"+identityFile, maxIdentity)
	check(t, err)
	row, err := d.generation.readRow()
	check(t, err)
	s := string(text)
	if d.Identity().Revision != revision || row != (generationRow{}) || strings.Contains(s, "generation") || strings.Contains(s, "metadata") {
		t.Errorf("generation row %+v, identity %s", row, s)
	}
}

// twoDisks reports separate free space for the drive and for its metadata directory.
type twoDisks struct {
	vfs.FS
	drive, ssd atomic.Uint64
}

func (f *twoDisks) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	if strings.HasPrefix(path, "ssd") {
		return vfs.DiskUsage{AvailBytes: f.ssd.Load(), TotalBytes: 1 << 30}, nil
	}
	return vfs.DiskUsage{AvailBytes: f.drive.Load(), TotalBytes: 1 << 40}, nil
}

func TestFreeSpaceCoversBothLocations(t *testing.T) {
	t.Parallel()
	const reserve, plenty = 1 << 20, 1 << 29
	rng, fs, o, clock := newRand(t), &twoDisks{FS: vfs.NewMem()}, ssdOptions(), newClock()
	o.Now, o.ReserveBytes = clock.Now, reserve
	d := makeSSDDrive(t, fs, o)
	for _, c := range []struct {
		drive, ssd uint64
		full       bool
		reason     string
	}{{plenty, reserve - 1, true, metadataFull}, {reserve - 1, plenty, true, ""}, {plenty, reserve + 100_000, false, ""}} {
		fs.drive.Store(c.drive)
		fs.ssd.Store(c.ssd)
		clock.Add(2 * time.Second)
		info := d.Info()
		if (info.State == StateFull) != c.full || d.Full() != c.full || info.Reason != c.reason ||
			info.Avail != c.drive || info.Metadata.Avail != c.ssd {
			t.Errorf("%+v: got %+v with %+v", c, info, info.Metadata)
		}
		// The file is larger than the free space of the metadata directory.
		for _, b := range []body{newBody(rng, 2<<20, false), newBody(rng, 3000, true)} {
			if err := b.put(d); errs.Is(err, errs.Full) != c.full || !c.full && err != nil {
				t.Errorf("%+v: storing %d bytes: %v", c, b.data.Size, err)
			}
		}
	}
}

func TestDriveWithTwoCurrentCopiesOfItsMetadataIsOffline(t *testing.T) {
	t.Parallel()
	for _, dirs := range [][]string{{"other", "ssd", "ssd"}, {"ssd", "other", "ssd"}} {
		fs, o := vfs.NewMem(), testOptions()
		o.MetadataDirs = dirs
		d := makeSSDDrive(t, fs, o)
		bodies := putBodies(t, newRand(t), d)
		mustClose(t, d)
		// Copying was interrupted after the location file.
		partial := "other/" + fs.PathBase(testLocation)
		check(t, fs.MkdirAll(partial+"/"+metaDir, privateDir))
		check(t, vfs.Copy(fs, testLocation+"/"+locationFile, partial+"/"+locationFile))
		_, err := Open(bg, fs, "d", o)
		if StatusOf(err) != Mismatched || !strings.Contains(err.Error(), partial) || !strings.Contains(err.Error(), testLocation) {
			t.Fatalf("%q: got %v, want an error that names both copies", dirs, err)
		}
		check(t, fs.RemoveAll(partial))
		checkBodies(t, "after removing the copy", openDrive(t, fs, o), bodies)
	}
}

func TestMoveBackFailsIfTheScanFails(t *testing.T) {
	t.Parallel()
	for _, kind := range []errorfs.OpKind{errorfs.OpList, errorfs.OpOpen} {
		fs := vfs.NewCrashableMem()
		d := makeSSDDrive(t, fs, ssdOptions())
		copied, acked := snapshot(fs), newBody(newRand(t), 9000, false)
		check(t, acked.put(d))
		after := snapshot(fs)
		mustClose(t, d)
		restore(t, after, copied, "ssd")

		d = openDrive(t, wrapFaults(after, &fault{rule: func(op errorfs.Op) error {
			if op.Kind == kind && strings.HasPrefix(op.Path, "d/"+shardsDir+"/") {
				return syscall.EIO
			}
			return nil
		}}), ssdOptions())
		if err := d.MoveMetadata(bg, ""); err == nil || !Inspect(after, "d").Identity.HasMetadataDir() {
			t.Fatalf("operation %d failed, but the metadata was moved: %v", kind, err)
		}
		check(t, openDrive(t, after, ssdOptions()).MoveMetadata(bg, ""))
		checkBodies(t, "after repeating the move", openDrive(t, after, testOptions()), []body{acked})
	}
}
