package disk

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/faultfs"
	"github.com/ostraka/ostraka/internal/vfsx"
	"github.com/ostraka/ostraka/metadata"
)

// withPacks lets a drive write packs.
func withPacks(o Options) Options {
	o.noPacks = false
	return o
}

func packOptions() Options { return withPacks(testOptions()) }

func putPacked(t *testing.T, rng *rand.Rand, d *Drive, sizes ...int) (list []body) {
	t.Helper()
	for _, size := range sizes {
		list = append(list, newBody(rng, size, false))
		check(t, list[len(list)-1].put(d))
	}
	return list
}

func (b body) delete(d *Drive) error {
	return d.DeleteShard(bg, testAddr, b.data.ID, 0, metadata.Ballot{Counter: 1})
}

func (b body) replace(d *Drive) error {
	if _, err := b.streamReplacement(d); err != nil {
		return err
	}
	return b.persist(d)
}

// extent returns where b is stored.
func (b body) extent(t *testing.T, d *Drive) (name string, at extent) {
	t.Helper()
	row, err := d.row(shardChunk{b.data.ID, 0})
	if check(t, err); !row.isPacked() {
		t.Fatalf("the shard has the row %+v, want a packed one", row)
	}
	return d.packs.path(row.at.pack), row.at
}

func packFiles(t *testing.T, d *Drive) []string {
	t.Helper()
	names, err := d.fs.List(d.subdir(shardsDir))
	check(t, err)
	return slices.DeleteFunc(names, func(name string) bool { return parsePackName(name) == 0 })
}

func wantEntries(t *testing.T, where string, d *Drive, want int) {
	t.Helper()
	got := 0
	check(t, ScanPacks(d.fs, d.path, "", func(PackEntry) bool { got++; return true }))
	if got != want {
		t.Fatalf("%s: the packs have %d entries, want %d", where, got, want)
	}
}

// wantOnlyTornEntries checks that a drive without shards has no packs. If the drive has a metadata
// directory, it cannot tell a torn append from a damaged entry, so one pack may remain for those bytes.
// appendSize is the size in bytes of the largest append.
func wantOnlyTornEntries(t *testing.T, where string, d *Drive, mayBeTorn bool, appendSize int64) {
	t.Helper()
	names := packFiles(t, d)
	if len(names) == 0 {
		return
	}
	if !mayBeTorn || d.location == "" || len(names) > 1 {
		t.Fatalf("%s: a drive without shards has the packs %q", where, names)
	}

	data, err := vfsx.ReadFile(d.fs, d.packs.path(parsePackName(names[0])), maxPackSize)
	check(t, err)
	if isAllZeros(data) {
		t.Fatalf("%s: the pack %s has only holes", where, names[0])
	}
	if span := int64(len(bytes.Trim(data, "\x00"))); span > appendSize {
		t.Fatalf("%s: the data in the pack %s spans %d bytes, want at most one append of %d", where, names[0], span, appendSize)
	}
	wantEntries(t, where, d, 0)
}

// scrubRound runs a whole scrub.
func scrubRound(t *testing.T, d *Drive, limit int) (all ScrubReport) {
	t.Helper()
	for all.More = true; all.More; {
		r, err := d.Scrub(bg, erasure.ShardID{Data: all.Next.Data, Chunk: all.Next.Chunk}, limit, nil)
		check(t, err)
		all = ScrubReport{r.Next, r.More, all.Shards + r.Shards, all.Bytes + r.Bytes, append(all.Bad, r.Bad...)}
	}
	return all
}

// onPacks returns a fault that calls f before each operation of a kind on a pack.
func onPacks(kind errorfs.OpKind, f func() error) errorfs.Injector {
	return errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == kind && strings.HasSuffix(op.Path, packSuffix) {
			return f()
		}
		return nil
	})
}

func encodeTestEntry(file []byte, at extent) []byte {
	entry := encodeEntry(append(slices.Clone(file), make([]byte, 2*page)...), len(file), 0, erasure.ShardID{Chunk: 3})
	sealEntry(entry, 0, at)
	return entry
}

func TestEntryReproducesAnyFile(t *testing.T) {
	rng := newRand(t)
	for range 200 {
		file := make([]byte, (2+rng.IntN(4))*page)
		for p := range slices.Chunk(file, page) {
			for i := range []int{0, rng.IntN(page), page}[rng.IntN(3)] {
				p[i] = byte(rng.Uint32())
			}
			p[page-1] = byte(rng.IntN(2))
		}
		entry := encodeTestEntry(file, extent{pack: 7})
		open := func() io.ReaderAt {
			at := placed{extent{7, 0, int64(len(entry))}, erasure.ShardID{Chunk: 3}}
			return &entryReader{placed: at, from: bytes.NewReader(entry), size: int64(len(file))}
		}
		readsToEnd := func(from int) bool {
			got := bytes.Repeat([]byte{0xff}, len(file)-from)
			n, err := open().ReadAt(got, int64(from))
			return err == nil && bytes.Equal(got[:n], file[from:])
		}
		for from := 0; from < len(file); from += page / 2 {
			if !readsToEnd(from) {
				t.Fatalf("one read of a file of %d bytes from %d to its end returned other bytes", len(file), from)
			}
		}
		from := rng.IntN(len(file))
		if got, err := io.ReadAll(io.NewSectionReader(open(), int64(from), maxPacked)); err != nil || !bytes.Equal(got, file[from:]) {
			t.Fatalf("reading a file of %d bytes from %d returned %d other bytes, %v", len(file), from, len(got), err)
		}
		descriptor := len(entry) - descriptorSize
		blocks, footer := int(le.Uint32(entry[descriptor+32:])), int(le.Uint16(entry[descriptor+38:]))
		at := rng.IntN(len(entry))
		entry[at] ^= 1
		if got, err := io.ReadAll(io.NewSectionReader(open(), 0, maxPacked)); err == nil && bytes.Equal(got, file) && slices.Max(file[:page]) > 0 {
			t.Fatalf("damage at byte %d of %d has no effect", at, len(entry))
		}
		if (at < blocks || at >= descriptor-footer && at < descriptor) && readsToEnd(page) {
			t.Fatalf("damage at byte %d of %d has no effect on a read of the blocks and the footer", at, len(entry))
		}
	}
}

func FuzzScanEntries(f *testing.F) {
	f.Add(encodeTestEntry(bytes.Repeat([]byte("shard\x00\x00\x00"), 3*page/8), extent{pack: 7}), true)
	f.Add(encodeTestEntry(make([]byte, 2*page), extent{pack: 7}), false)
	f.Fuzz(func(t *testing.T, pack []byte, reseal bool) {
		if n := len(pack); reseal && n >= descriptorSize && int64(le.Uint32(pack[n-24:])) <= int64(n-8) {
			pack = slices.Clone(pack)
			sealEntry(pack, 0, extent{pack: 7}) // Get past the checksum.
		}
		end := int64(len(pack))
		check(t, scanEntries(bytes.NewReader(pack), extent{length: end}, func(e *entry) bool {
			n, err := io.Copy(io.Discard, io.NewSectionReader(&entryReader{placed: e.placed, from: bytes.NewReader(pack)}, 0, 2*maxPacked))
			if err != nil || n != e.size || e.end() > end {
				t.Fatalf("entry %+v before offset %d returned %d of %d bytes, %v", e.extent, end, n, e.size, err)
			}
			end = e.offset
			return true
		}))
	})
}

func TestFirstPackMarksTheDrive(t *testing.T) {
	t.Parallel()
	rng, fs := newRand(t), vfs.NewMem()
	d := makeDrive(t, fs, testOptions())
	list := putPacked(t, rng, d, 9000)
	if len(packFiles(t, d)) > 0 || len(d.Identity().Features.Mandatory) > 0 {
		t.Fatal("a drive without packs has a pack or a mandatory feature")
	}
	mustClose(t, d)
	d = openDrive(t, fs, packOptions())
	list = append(list, putPacked(t, rng, d, 1, 8320, 1<<20, 1<<20+1)...)
	wantEntries(t, "all but the largest", d, 3)
	if _, at := list[2].extent(t, d); at.length != 3*page {
		t.Errorf("a shard of a 65 KiB object at 8+4 takes %d bytes, want three pages", at.length)
	}
	if got := Inspect(fs, "d").Identity.Features.Mandatory; !slices.Equal(got, []string{featurePacks}) {
		t.Errorf("the mandatory features are %q, want only the pack feature", got)
	}
	check(t, list[0].replace(d))
	if exists(fs, d.shardPath(list[0].spec().ID)) {
		t.Error("a file that an entry has replaced still exists")
	}
	mustClose(t, d)

	d = openDrive(t, fs, testOptions())
	check(t, list[1].replace(d)) // A file replaces an entry.
	check(t, errors.Join(d.sweep.checkAll(0), d.packs.reclaim(bg)))
	wantEntries(t, "after both replacements", d, 3)
	checkBodies(t, "files and entries", d, list)
	if r := scrubRound(t, d, 2); r.Shards != len(list) || len(r.Bad) > 0 {
		t.Errorf("the scrub reported %+v, want all shards intact", r)
	}
}

func TestConcurrentShardsShareTheirIO(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var syncs, reads atomic.Int32
		proceed := make(chan struct{})
		count := func(n *atomic.Int32) func() error { return func() error { n.Add(1); <-proceed; return nil } }
		fs := errorfs.Wrap(errorfs.Wrap(vfs.NewMem(), onPacks(errorfs.OpFileSyncData, count(&syncs))), onPacks(errorfs.OpFileReadAt, count(&reads)))
		rng, d := newRand(t), makeDrive(t, fs, packOptions())
		list := make([]body, 40)
		for i := range list {
			list[i] = newBody(rng, 20_000, false)
			le.PutUint16(list[i].data.ID[14:], uint16(i)) // Each shard has its own lock.
		}
		var all sync.WaitGroup
		for _, b := range list {
			all.Go(func() {
				if err := b.put(d); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		close(proceed)
		if all.Wait(); syncs.Load() > 2 {
			t.Errorf("got %d syncs, want at most 2", syncs.Load())
		}
		reads.Store(0)
		if r := scrubRound(t, d, 64); r.Shards != len(list) || r.Bytes != 40*list[0].spec().FileSize || reads.Swap(0) != 1 {
			t.Errorf("the scrub reported %+v, or needed several reads", r)
		}
		src, err := d.OpenShard(bg, list[0].spec().ID)
		check(t, err)
		if check(t, errors.Join(erasure.VerifyShard(bg, src, list[0].chunk(), 0, nil), src.Close())); reads.Load() != 1 {
			t.Errorf("reading a shard of one block took %d reads, want 1", reads.Load())
		}
		if inUse := d.packs.pool.Stats().InUse; inUse != 0 || d.packs.buffered.Load() != 0 {
			t.Errorf("%d bytes of buffers are still in use", inUse)
		}
	})
}

func TestShardsBeyondTheBufferLimitBecomeFiles(t *testing.T) {
	rng, d := newRand(t), makeDrive(t, vfs.NewMem(), packOptions())
	var writers []ShardWriter
	for range maxBuffered / maxPacked {
		spec := newBody(rng, 1, false).spec()
		spec.FileSize = maxPacked
		w, err := d.CreateShard(bg, spec)
		check(t, err)
		writers = append(writers, w)
	}
	list := putPacked(t, rng, d, 1<<20)
	wantEntries(t, "at the limit", d, 0)
	for _, w := range writers {
		w.Abort()
	}
	checkBodies(t, "both", d, append(list, putPacked(t, rng, d, 1<<20)...))
	wantEntries(t, "after the aborts", d, 1)
}

func TestPackedShardsSurviveAPowerCutAtEveryStep(t *testing.T) {
	t.Parallel()
	for name, o := range map[string]Options{"one disk": packOptions(), "metadata directory": withPacks(ssdOptions())} {
		t.Run(name, func(t *testing.T) { testPowerCuts(t, o) })
	}
}

func testPowerCuts(t *testing.T, o Options) {
	type image struct {
		fs            *vfs.MemFS
		step          string
		kept, deleted []body
		isTorn        bool
	}
	var (
		rng, crashRNG, mem = newRand(t), newRand(t), vfs.NewCrashableMem()
		mu                 sync.Mutex // guards now, images and crashRNG
		now                *image
		images             []image
	)
	cut := func(op errorfs.Op) error {
		mu.Lock()
		defer mu.Unlock()
		if now != nil && op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			for _, unsynced := range []int{0, 70} {
				fs := mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: unsynced, RNG: crashRNG})
				images = append(images, image{fs, fmt.Sprintf("before %v of %s, with %d%% of the unsynced data", op.Kind, op.Path, unsynced),
					now.kept, now.deleted, unsynced > 0})
			}
		}
		return nil
	}
	create := func(t *testing.T, fs vfs.FS, o Options) *Drive { return makeDrive(t, fs, o) }
	if len(o.MetadataDirs) > 0 {
		create = makeSSDDrive
	}
	d := create(t, faultfs.WithoutRecycling(errorfs.Wrap(mem, errorfs.InjectorFunc(cut))), o)
	expect := func(kept, deleted []body) {
		mu.Lock()
		now = &image{kept: kept, deleted: deleted}
		mu.Unlock()
	}
	b := []body{newBody(rng, 9000, false), newBody(rng, 20_000, false), newBody(rng, 5000, false)}
	for i := range b {
		expect(b[:i], nil)
		check(t, b[i].put(d))
	}
	_, largest := b[1].extent(t, d)
	expect(b, nil)
	check(t, errors.Join(b[0].replace(d), d.packs.reclaim(bg)))
	for i := range b {
		expect(b[i+1:], b[:i])
		row, err := d.row(shardChunk{b[i].data.ID, 0})
		// Like garbage collection, delete the row without a sync.
		check(t, errors.Join(err, d.deleteRow(shardChunk{b[i].data.ID, 0}, row), d.packs.reclaim(bg)))
	}
	expect(nil, b)
	check(t, d.store.Apply(new(metadata.Batch), true))
	mu.Lock()
	now = nil
	mu.Unlock()

	for _, m := range images {
		d := openDrive(t, m.fs, o)
		if len(packFiles(t, d)) > 0 && !slices.Contains(d.Identity().Features.Mandatory, featurePacks) {
			t.Fatalf("%s: the drive has a pack, but not the feature", m.step)
		}
		check(t, errors.Join(d.sweep.checkAll(0), d.packs.reclaim(bg)))
		checkBodies(t, m.step, d, m.kept)
		for _, gone := range m.deleted {
			if err := gone.check(d); !errs.Is(err, errs.NotFound) {
				t.Fatalf("%s: reading a deleted shard returned %v, want kind NotFound", m.step, err)
			}
		}
		r := scrubRound(t, d, 64)
		for _, bad := range r.Bad {
			if !bad.Row.isRemnant() || d.location == "" {
				t.Fatalf("%s: a row has lost its shard: %v", m.step, bad.Err)
			}
		}
		for _, each := range b {
			check(t, each.delete(d))
		}
		check(t, d.packs.reclaim(bg))
		wantOnlyTornEntries(t, m.step, d, m.isTorn, largest.length)
		mustClose(t, d)
	}
}

func TestStartupScanLeavesTheActivePackAlone(t *testing.T) {
	var d *Drive
	var armed atomic.Bool
	d = makeDrive(t, errorfs.Wrap(vfs.NewMem(), onPacks(errorfs.OpFileSyncData, func() error {
		if armed.Load() {
			return d.packs.recoverTails() // The entry is written, but has no row yet.
		}
		return nil
	})), packOptions())
	armed.Store(true)
	list := putPacked(t, newRand(t), d, 9000, 9000)
	// reclaim never frees a hole that covers a live entry, so the bodies alone would not show the fault.
	if n := d.stats.swept.Load(); n > 0 {
		t.Errorf("the scan has released the end of the active pack %d times", n)
	}
	check(t, d.packs.reclaim(bg))
	checkBodies(t, "after the scan", d, list)
}

func TestReaderKeepsADeletedEntry(t *testing.T) {
	rng, d := newRand(t), makeDrive(t, vfs.NewMem(), packOptions())
	list := putPacked(t, rng, d, 9000, 9000, 9000)
	src, err := d.OpenShard(bg, list[0].spec().ID)
	check(t, err)
	for i, b := range list {
		check(t, errors.Join(b.delete(d), d.packs.reclaim(bg)))
		wantEntries(t, "with a reader", d, len(list)-i)
	}
	check(t, errors.Join(list[0].checkSource(src), src.Close(), d.packs.reclaim(bg)))
	check(t, d.packs.eachExtent([]byte{nsExtent}, []byte{nsHole + 1}, func(r extentRow) bool {
		t.Errorf("the row %+v still exists, want none", r)
		return true
	}))
	if names := packFiles(t, d); len(names) > 0 {
		t.Errorf("the empty packs %q still exist, want none", names)
	}
	checkBodies(t, "in a new pack", d, putPacked(t, rng, d, 9000))
}

func TestReaderWaitsForAnAppendInProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slowSync := onPacks(errorfs.OpFileSyncData, func() error { time.Sleep(time.Second); return nil })
		d, b := makeDrive(t, errorfs.Wrap(vfs.NewMem(), slowSync), packOptions()), newBody(newRand(t), 9000, false)
		done := make(chan error)
		go func() { done <- b.put(d) }()
		synctest.Wait()
		src, err := d.OpenShard(bg, b.spec().ID)
		check(t, errors.Join(<-done, err))
		check(t, errors.Join(b.checkSource(src), src.Close()))
	})
}

func TestFailedAppend(t *testing.T) {
	for _, kind := range []errorfs.OpKind{errorfs.OpFileWrite, errorfs.OpFileSyncData} {
		for cause, want := range map[error]errs.Kind{syscall.ENOSPC: errs.Full, syscall.EIO: errs.Drive} {
			var on atomic.Bool
			rng, fs := newRand(t), vfs.NewMem()
			d := makeDrive(t, wrapFaults(fs, failWhile(&on, shardsDir, cause, kind)), packOptions())
			list, failed := putPacked(t, rng, d, 9000), newBody(rng, 9000, false)
			on.Store(true)
			wantKind(t, failed.put(d), want)
			on.Store(false)
			if quarantined := d.Fault() != nil; quarantined != (want == errs.Drive) {
				t.Fatalf("after %v of %v, quarantined is %v", cause, kind, quarantined)
			} else if quarantined {
				mustClose(t, d)
				d = openDrive(t, fs, packOptions())
				check(t, d.sweep.checkAll(0))
			}
			wantKind(t, failed.check(d), errs.NotFound)
			check(t, errors.Join(failed.put(d), d.packs.reclaim(bg)))
			checkBodies(t, "after the retry", d, append(list, failed))
			if wantEntries(t, "after the retry", d, 2); len(packFiles(t, d)) != 2 {
				t.Errorf("after %v of %v, the pack was used again", cause, kind)
			}
		}
	}
}

func TestAppendThatPrecedesTheSealKeepsThePack(t *testing.T) {
	var d *Drive
	var armed atomic.Bool
	rng, mem := newRand(t), vfs.NewMem()
	late := newBody(rng, 9000, false)
	d = makeDrive(t, afterStat{mem, func(name string) {
		if strings.HasSuffix(name, packSuffix) && armed.Swap(false) {
			check(t, late.put(d))
		}
	}}, packOptions())
	<-d.packs.scanned
	check(t, putPacked(t, rng, d, 9000)[0].delete(d))
	armed.Store(true)
	check(t, errors.Join(d.packs.reclaim(bg), late.check(d)))
}

type afterStat struct {
	vfs.FS
	do func(name string)
}

func (a afterStat) Stat(name string) (vfs.FileInfo, error) {
	defer a.do(name)
	return a.FS.Stat(name)
}

func TestLargeBatchIsAppended(t *testing.T) {
	t.Parallel()
	rng, d := newRand(t), makeDrive(t, vfs.NewMem(), packOptions())
	var jobs []*appendJob
	list := slices.Repeat([]body{newBody(rng, 1<<20, false)}, 9)
	for i := range list {
		list[i].data.ID[0] = byte(i)
		sw, err := list[i].stream(d)
		check(t, err)
		w := sw.(*shardWriter)
		job, err := newAppendJob(w, w.file.(*packBuffer), testAddr)
		check(t, err)
		jobs = append(jobs, job)
	}
	d.packs.appends.do(jobs...)
	checkBodies(t, "one batch", d, list)
}

func TestNoPackIsCreatedOrForgottenInABareMountPoint(t *testing.T) {
	rng, fs := newRand(t), vfs.NewMem()
	d := makeDrive(t, fs, packOptions())
	check(t, putPacked(t, rng, d, 9000)[0].delete(d))
	check(t, errors.Join(fs.Rename("d/shards", "detached"), fs.MkdirAll("d/shards", 0o700)))
	wantKind(t, newBody(rng, 9000, false).put(d), errs.Drive)
	wantKind(t, d.packs.reclaim(bg), errs.Drive)
	check(t, errors.Join(fs.Remove("d/shards"), fs.Rename("detached", "d/shards"), d.packs.reclaim(bg)))
	wantEntries(t, "after remounting", d, 0)
}

func TestPackIsFreedIfHolesNeedSpace(t *testing.T) { synctest.Test(t, testHolesThatNeedSpace) }

func testHolesThatNeedSpace(t *testing.T) {
	var full atomic.Bool
	d := makeDrive(t, wrapFaults(vfs.NewMem(), failWhile(&full, shardsDir, syscall.ENOSPC, errorfs.OpFileWriteAt, errorfs.OpFileWrite, errorfs.OpCreate)), packOptions())
	list := putPacked(t, newRand(t), d, 9000, 9000, 9000)
	full.Store(true)
	check(t, errors.Join(list[0].delete(d), d.packs.reclaim(bg)))
	full.Store(false)
	time.Sleep(firstPackRetry)
	check(t, d.packs.reclaim(bg))
	wantEntries(t, "after the retry", d, 2)
	full.Store(true)
	check(t, errors.Join(list[1].delete(d), d.packs.reclaim(bg), list[2].delete(d), d.packs.reclaim(bg)))
	if names := packFiles(t, d); len(names) > 0 {
		t.Errorf("the empty packs %q still exist, want none", names)
	}
}

func TestDamageCostsOnlyTheEntriesThatItTouches(t *testing.T) {
	t.Parallel()
	rng, fs := newRand(t), vfs.NewMem()
	d := makeDrive(t, fs, packOptions())
	list := putPacked(t, rng, d, 9000, 300_000, 9000)
	for _, back := range []int64{1, descriptorSize + 1, 1000, 10_000, 300_000} {
		name, at := list[1].extent(t, d)
		flip(t, fs, name, at.end()-back)
		wantKind(t, list[1].check(d), errs.Corrupt)
		r := scrubRound(t, d, 2)
		if r.Shards != 3 || len(r.Bad) != 1 || r.Bad[0].Row.ID != list[1].spec().ID || !errs.Is(r.Bad[0].Err, errs.Corrupt) {
			t.Fatalf("with damage %d bytes before the end, the scrub reported %+v, want one corrupt shard", back, r)
		}
		check(t, errors.Join(list[1].replace(d), d.packs.reclaim(bg)))
		checkBodies(t, "after the repair", d, list)
	}
	name, _ := list[2].extent(t, d)
	check(t, fs.Remove(name))
	_, err := d.StatShard(bg, list[2].spec().ID)
	wantKind(t, err, errs.Corrupt)
	if r := scrubRound(t, d, 64); len(r.Bad) != 3 {
		t.Errorf("without the pack, the scrub reported %+v, want 3 bad shards", r)
	}
	checkBodies(t, "after the active pack was removed", d, putPacked(t, rng, d, 9000))
}

// A copy of the metadata from just before a crash has the current generation.
func TestRestoredMetadataAdoptsTheEndsOfPacks(t *testing.T) {
	t.Parallel()
	rng, fs := newRand(t), vfs.NewCrashableMem()
	d := makeSSDDrive(t, fs, withPacks(ssdOptions()))
	old := putPacked(t, rng, d, 9000, 9000, 9000)
	check(t, old[2].delete(d))
	copied := snapshot(fs)
	check(t, old[0].replace(d))
	name, at := old[0].extent(t, d)
	flip(t, fs, name, 100) // the entry that the copy refers to
	late := putPacked(t, rng, d, 9000, 9000)
	flip(t, fs, name, at.end()+100)
	after := fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rng})
	mustClose(t, d)
	restore(t, after, copied, "ssd")

	var unreadable atomic.Bool
	unreadable.Store(true)
	d = openDrive(t, wrapFaults(after, failWhile(&unreadable, shardsDir, syscall.EIO, errorfs.OpFileReadAt)), withPacks(ssdOptions()))
	if err := d.sweep.checkAll(0); !errors.Is(err, syscall.EIO) {
		t.Fatalf("scanning an unreadable pack: %v, want EIO", err)
	}
	// Even if all indexed entries of the pack are deleted, its end is kept.
	check(t, errors.Join(old[0].delete(d), old[1].delete(d), d.packs.reclaim(bg)))
	unreadable.Store(false)
	check(t, errors.Join(d.sweep.checkAll(0), d.packs.reclaim(bg)))
	checkBodies(t, "adopted", d, []body{old[0], late[1]})
	wantKind(t, old[2].check(d), errs.NotFound)
	wantKind(t, late[0].check(d), errs.Corrupt)
	if repairs, err := d.Repairs(bg, nil, 10); len(repairs) != 1 {
		t.Errorf("the queued repairs are %+v (%v), want one for the damaged entry", repairs, err)
	}
}

func TestPacksAreReadOffline(t *testing.T) {
	t.Parallel()
	rng, fs := newRand(t), vfs.NewMem()
	d := makeDrive(t, fs, packOptions())
	// An object can contain an entry. Here it is exposed, because the entry around it is damaged.
	forged := newBody(rng, 5*page, false)
	copy(forged.bytes, encodeTestEntry(make([]byte, 2*page), extent{pack: 7}))
	check(t, forged.put(d))
	list := putPacked(t, rng, d, 9000, 300_000, 9000)
	name, at := forged.extent(t, d)
	flip(t, fs, name, at.end()-1)
	_, at = list[1].extent(t, d)
	flip(t, fs, name, at.offset)
	check(t, list[1].replace(d))
	wantEntries(t, "with an outdated copy", d, 4)
	mustClose(t, d)

	for _, lose := range []func() error{
		func() error { return nil },
		func() error { return fs.RemoveAll("d/" + metaDir) },
		func() error { return fs.Rename(name, "d/shards/found.pack") },
	} {
		check(t, lose())
		r, err := OpenReadOnly(fs, "d", Options{})
		check(t, err)
		for _, b := range list {
			id := b.spec().ID
			if ids, err := r.Shards(id.Data[0]); err != nil || !slices.Contains(ids, id) {
				t.Errorf("the shards are %v (%v), want %v among them", ids, err, id)
			}
			src, err := r.OpenShard(bg, id)
			check(t, err)
			check(t, errors.Join(b.checkSource(src), src.Close()))
		}
		if ids, _ := r.Shards(0); slices.Contains(ids, erasure.ShardID{Chunk: 3}) {
			t.Error("the forged entry was accepted")
		}
		check(t, r.Close())
	}
}

func TestScanStepsOverUnreadablePages(t *testing.T) {
	var pack []byte
	for range 5 {
		pack = append(pack, encodeTestEntry(bytes.Repeat([]byte{1, 0}, 2*page), extent{pack: 7, offset: int64(len(pack))})...)
	}
	found := 0
	err := scanEntries(badSector{pack, int64(len(pack))/5*3 - 1}, extent{7, 0, int64(len(pack))}, func(*entry) bool { found++; return true })
	if found != 4 || !errors.Is(err, syscall.EIO) {
		t.Errorf("the scan found %d entries and returned %v, want 4 and the read error", found, err)
	}
}

type badSector struct {
	data []byte
	at   int64
}

func (b badSector) ReadAt(p []byte, off int64) (int, error) {
	if off <= b.at && b.at < off+int64(len(p)) {
		return 0, syscall.EIO
	}
	return copy(p, b.data[off:]), nil
}

func TestHolesFreeSpaceOnARealFileSystem(t *testing.T) {
	t.Chdir(t.TempDir())
	if ok, err := vfsx.CanPunch(vfs.Default, "."); !ok {
		t.Skipf("the file system has no holes: %v", err)
	}
	check(t, errors.Join(os.Mkdir("d", 0o700), Format(vfs.Default, "d", testIdentity(3))))
	d := openDrive(t, vfs.Default, packOptions())
	list := putPacked(t, newRand(t), d, 600_000, 600_000, 9000)
	name, _ := list[0].extent(t, d)
	check(t, errors.Join(list[0].delete(d), d.packs.reclaim(bg)))
	checkBodies(t, "next to a hole", d, list[1:])
	var stat syscall.Stat_t
	check(t, syscall.Stat(name, &stat))
	if kib := stat.Blocks / 2; kib > 700 {
		t.Errorf("the pack takes %d KiB, want about 600", kib)
	}
}

var flagMutations = flag.Bool("mutations", false, "rebuild the tests of packs with deliberate bugs, and check that they fail")

// Without -mutations, this test only checks that each mutation still fits the source.
func TestPackMutations(t *testing.T) {
	for _, m := range []struct{ name, file, from, to, test string }{
		{"rows precede the sync", "pack_append.go", "err := file.SyncData()", "err := error(nil)", "TestPackedShardsSurviveAPowerCutAtEveryStep"},
		{"holes precede the sync", "pack_holes.go", "Apply(new(metadata.Batch), true)", "Apply(new(metadata.Batch), false)", "TestPackedShardsSurviveAPowerCutAtEveryStep"},
		{"holes ignore readers", "pack_holes.go", "if !p.isRead(r.id) {", "if true {", "TestReaderKeepsADeletedEntry"},
		{"copies precede the sync", "pack_append.go", "err := file.SyncData()", "err := error(nil)",
			"TestCompactionSurvivesAPowerCutAtEveryStep"},
		{"moves ignore repairs", "pack_loss.go", "row.placed() != at", "false", "TestCompactionUndoesNoDeletionOrRepair"},
		{"the scan frees new entries", "pack_recover.go", "pack != p.active.id.Load()", "true", "TestStartupScanLeavesTheActivePackAlone"},
		{"the scan frees acknowledged entries", "pack_recover.go", "d.keepsUnlistedShards()", "false", "TestRestoredMetadataAdoptsTheEndsOfPacks"},
	} {
		source, err := os.ReadFile(m.file)
		if err != nil || !bytes.Contains(source, []byte(m.from)) {
			t.Fatalf("%s does not contain %q: %v", m.file, m.from, err)
		}
		if !*flagMutations {
			continue
		}
		dir := t.TempDir()
		file, err := filepath.Abs(m.file)
		check(t, errors.Join(err, os.WriteFile(dir+"/mutant.go", bytes.ReplaceAll(source, []byte(m.from), []byte(m.to)), 0o600),
			os.WriteFile(dir+"/overlay", fmt.Appendf(nil, `{"Replace": {%q: %q}}`, file, dir+"/mutant.go"), 0o600)))
		out, _ := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-overlay", dir+"/overlay", "-run", "^"+m.test+"$", ".").CombinedOutput()
		if !bytes.Contains(out, []byte("--- FAIL: "+m.test)) {
			t.Errorf("%s did not notice that %s:\n%s", m.test, m.name, out)
		}
	}
}

// BenchmarkOpenWithPackedShards reports the time and memory to open a drive and check its packs. The
// shards have rows, but their packs are sparse.
func BenchmarkOpenWithPackedShards(b *testing.B) {
	for _, shards := range []int{100_000, 1_000_000} {
		b.Run(fmt.Sprint(shards), func(b *testing.B) {
			b.Chdir(b.TempDir())
			must := func(err error) {
				if err != nil {
					b.Fatal(err)
				}
			}
			o := packOptions()
			o.MemTableSize = 0
			must(errors.Join(os.Mkdir("d", 0o700), Format(vfs.Default, "d", testIdentity(3))))
			rng, d := newRand(b), openDrive(b, vfs.Default, o)
			const perPack = 4000
			for pack := range uint64(shards / perPack) {
				batch, at := new(metadata.Batch), extent{pack: pack + 1}
				for range perPack {
					at = extent{at.pack, at.end(), 62 * page}
					row := &ShardRow{ID: newBody(rng, 0, false).spec().ID, Size: 64 * page, Address: testAddr, Persisted: time.Now(), at: at}
					replaceRow(batch, shardChunk{row.ID.Data, 0}, nil, row)
				}
				setIndexedEnd(batch, at)
				name := d.packs.path(at.pack)
				must(errors.Join(d.store.Apply(batch, false), os.WriteFile(name, nil, 0o600), os.Truncate(name, at.end())))
			}
			mustClose(b, d)
			var before, open runtime.MemStats
			for b.Loop() {
				b.StopTimer()
				runtime.GC()
				runtime.ReadMemStats(&before)
				b.StartTimer()
				d, err := Open(context.Background(), vfs.Default, "d", o)
				must(err)
				must(errors.Join(d.packs.recoverTails(), d.packs.reclaim(bg)))
				b.StopTimer()
				runtime.GC()
				runtime.ReadMemStats(&open)
				mustClose(b, d)
				b.StartTimer()
			}
			b.ReportMetric(float64(int64(open.HeapAlloc-before.HeapAlloc))/1024, "heap-KiB")
		})
	}
}
