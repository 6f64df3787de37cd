package disk

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
	"github.com/ostraka/ostraka/metadata"
)

var bg = context.Background()

// testOptions returns options for a small drive without garbage collection, so that tests control
// all removals. The drive writes shard files; see packOptions.
func testOptions() Options {
	return Options{MemTableSize: 256 << 10, SweepEvery: -1, Epoch: func(uint32) (uint64, bool) { return 1, true },
		noPacks: true}
}

func testIdentity(num uint16) Identity {
	return Identity{Cluster: ID{1, 2, 3}, Drive: ID{9, byte(num)}, Num: num, Created: time.Unix(1700000000, 0).UTC(),
		Founders: []Founder{{Num: num, Drive: ID{9, byte(num)}, Path: "d"}}}
}

// makeDrive formats and opens a drive at path "d" of fs.
func makeDrive(t testing.TB, fs vfs.FS, o Options) *Drive {
	t.Helper()
	mkdir(t, fs, "d")
	if err := Format(fs, "d", testIdentity(3)); err != nil {
		t.Fatal(err)
	}
	d := openDrive(t, fs, o)
	if err := d.MarkFormed(bg); err != nil {
		t.Fatal(err)
	}
	return d
}

// mkdir durably creates a top-level directory.
func mkdir(t testing.TB, fs vfs.FS, dir string) {
	t.Helper()
	if err := fs.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	root, err := fs.OpenDir("")
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(root.Sync(), root.Close()); err != nil {
		t.Fatal(err)
	}
}

func openDrive(t testing.TB, fs vfs.FS, o Options) *Drive {
	t.Helper()
	d, err := Open(bg, fs, "d", o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := d.Close(bg); err != nil {
			t.Errorf("close: %v", err)
		}
	})
	return d
}

func mustClose(t testing.TB, d *Drive) {
	t.Helper()
	if err := d.Close(bg); err != nil {
		t.Fatalf("close: %v", err)
	}
}

// testClock advances only through Add. It is atomic because operations may read it after they have
// returned a result.
type testClock struct{ ns atomic.Int64 }

func newClock() *testClock {
	c := new(testClock)
	c.ns.Store(1e18)
	return c
}

func (c *testClock) Now() time.Time      { return time.Unix(0, c.ns.Load()) }
func (c *testClock) Add(d time.Duration) { c.ns.Add(int64(d)) }

var (
	one      = erasure.Profile{Data: 1}
	testAddr = metadata.Address{Kind: metadata.KindObject, Bucket: 7, Key: []byte("a/key")}
)

// body is object data with its descriptor.
type body struct {
	data  metadata.Data
	bytes []byte
}

func newBody(rng *rand.Rand, size int, inline bool) body {
	b := body{bytes: make([]byte, size)}
	for i := range b.bytes {
		b.bytes[i] = byte(rng.Uint32())
	}
	for i := range b.data.ID {
		b.data.ID[i] = byte(rng.Uint32())
	}
	b.data.Profile, b.data.Size = one, int64(size)
	if !inline {
		b.data.ChunkSize = erasure.ChunkSize
	}
	return b
}

func (b body) chunk() erasure.Chunk {
	return erasure.Chunk{Data: b.data.ID, Profile: one, Size: b.data.Size, Owner: erasure.Owner{Bucket: 7, Key: testAddr.Key}}
}

func (b body) spec() ShardSpec {
	return ShardSpec{ID: b.chunk().Shard(0), FileSize: erasure.ShardFileSize(one, b.data.Size), Owner: b.chunk().Owner}
}

// stream writes the shard file of b to d without persisting it.
func (b body) stream(d *Drive) (ShardWriter, error) { return b.streamSpec(d, b.spec()) }

// streamReplacement is like stream, but replaces an existing shard.
func (b body) streamReplacement(d *Drive) (ShardWriter, error) {
	spec := b.spec()
	spec.Replace = true
	return b.streamSpec(d, spec)
}

func (b body) streamSpec(d *Drive, spec ShardSpec) (ShardWriter, error) {
	w, err := d.CreateShard(bg, spec)
	if err != nil {
		return nil, err
	}
	if _, err := erasure.NewEncoder(erasure.EncoderOptions{}).Encode(bg, b.chunk(), bytes.NewReader(b.bytes), 1, []erasure.Sink{w}); err != nil {
		w.Abort()
		return nil, err
	}
	return w, nil
}

func (b body) persist(d *Drive) error {
	s := &metadata.Persist{Data: b.data}
	if b.data.Inline() {
		rows, err := erasure.EncodeInline(one, b.data.ID, b.bytes)
		if err != nil {
			return err
		}
		s.Inline = rows[0]
	}
	return d.PersistShard(bg, testAddr, s)
}

// put stores b on d, durably.
func (b body) put(d *Drive) error {
	if !b.data.Inline() {
		if _, err := b.stream(d); err != nil {
			return err
		}
	}
	return b.persist(d)
}

// check returns an error unless b is present and intact on d.
func (b body) check(d *Drive) error {
	if err := d.VerifyShard(bg, b.chunk(), 0, nil); err != nil {
		return err
	}
	if !b.data.Inline() {
		src, err := d.OpenShard(bg, b.chunk().Shard(0))
		if err != nil {
			return err
		}
		defer src.Close()
		return b.checkSource(src)
	}
	row, err := d.InlineShard(bg, b.data.ID)
	if err != nil {
		return err
	}
	got, _, err := erasure.DecodeInline(one, b.data.ID, b.data.Size, [][]byte{row})
	if err == nil && !bytes.Equal(got, b.bytes) {
		err = errors.New("other bytes came back")
	}
	return err
}

func (b body) checkSource(src erasure.Source) error {
	got := make([]byte, len(b.bytes))
	if n, err := src.ReadAt(bg, got, 4096); n < len(got) {
		return err
	}
	if !bytes.Equal(got, b.bytes) {
		return errors.New("other bytes came back")
	}
	return nil
}

func wantKind(t testing.TB, err error, k errs.Kind) {
	t.Helper()
	if !errs.Is(err, k) {
		t.Fatalf("got error %v (%v), want kind %v", err, errs.KindOf(err), k)
	}
}

func newRand(t testing.TB) *rand.Rand {
	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	return rand.New(rand.NewPCG(seed, 1))
}

// few returns n, or short if the -short flag is set. short must be enough iterations to cover each
// kind of fault.
func few(n, short int) int {
	if testing.Short() {
		return short
	}
	return n
}

// both runs f once with a shard file and once with an inline shard.
func both(t *testing.T, f func(t *testing.T, d *Drive, b body)) {
	for _, inline := range []bool{false, true} {
		name := "file"
		if inline {
			name = "inline"
		}
		t.Run(name, func(t *testing.T) {
			size := 700 << 10
			if inline {
				size = 5000
			}
			f(t, makeDrive(t, vfs.NewMem(), testOptions()), newBody(newRand(t), size, inline))
		})
	}
}

func TestShardLifecycle(t *testing.T) {
	both(t, func(t *testing.T, d *Drive, b body) {
		id := b.chunk().Shard(0)
		_, err := d.StatShard(bg, id)
		wantKind(t, err, errs.NotFound)
		if err := b.put(d); err != nil {
			t.Fatal(err)
		}
		if err := b.persist(d); err != nil {
			t.Fatalf("persisting again: %v", err)
		}
		if err := b.check(d); err != nil {
			t.Fatal(err)
		}
		st, err := d.StatShard(bg, id)
		if err != nil || st.Inline != b.data.Inline() || !bytes.Equal(st.Row.Address.Key, testAddr.Key) || st.Row.Address.Kind != metadata.KindObject {
			t.Fatalf("stat: %+v, %v, want the stored shard's size and address", st, err)
		}
		rows, err := d.ShardRows(bg, erasure.DataID{}, 0, 10)
		if err != nil || len(rows) != 1 || rows[0].ID != id {
			t.Fatalf("rows: %+v, %v, want only the stored shard", rows, err)
		}
		if rows, err = d.ShardRows(bg, id.Data, id.Chunk, 10); err != nil || len(rows) != 0 {
			t.Fatalf("rows after the last one: got %+v, %v, want none", rows, err)
		}
		_, err = d.CreateShard(bg, b.spec())
		wantKind(t, err, errs.Exists)

		var src erasure.Source
		if !b.data.Inline() {
			if src, err = d.OpenShard(bg, id); err != nil {
				t.Fatal(err)
			}
		}
		for range 2 { // The second deletion finds nothing and must succeed.
			if err := d.DeleteShard(bg, testAddr, id.Data, 0, metadata.Ballot{Counter: 1}); err != nil {
				t.Fatal(err)
			}
		}
		_, err = d.StatShard(bg, id)
		wantKind(t, err, errs.NotFound)
		if src != nil {
			if err := b.checkSource(src); err != nil {
				t.Fatalf("reading an open shard after its deletion: %v", err)
			}
			src.Close()
			_, err = d.OpenShard(bg, id)
			wantKind(t, err, errs.NotFound)
			if names, _ := d.fs.List(d.shardDir(id.Data)); len(names) != 0 {
				t.Fatalf("files left: %v, want none", names)
			}
		}
	})
}

func TestShardsSurviveReopening(t *testing.T) {
	fs := vfs.NewMem()
	rng := newRand(t)
	d := makeDrive(t, fs, testOptions())
	file, row, unfinished := newBody(rng, 300<<10, false), newBody(rng, 9000, true), newBody(rng, 300<<10, false)
	for _, b := range []body{file, row} {
		if err := b.put(d); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := unfinished.stream(d); err != nil {
		t.Fatal(err)
	}
	mustClose(t, d)
	d = openDrive(t, fs, testOptions())
	for _, b := range []body{file, row} {
		if err := b.check(d); err != nil {
			t.Fatal(err)
		}
	}
	wantKind(t, unfinished.persist(d), errs.NotFound)
	// The file from the previous run is removed, either here or by the sweep.
	if err := unfinished.put(d); err != nil {
		t.Fatal(err)
	}
	if err := unfinished.check(d); err != nil {
		t.Fatal(err)
	}
}

func TestAnUnfinishedShardCannotBePersisted(t *testing.T) {
	d := makeDrive(t, vfs.NewMem(), testOptions())
	b := newBody(newRand(t), 300<<10, false)
	w, err := d.CreateShard(bg, b.spec())
	if err != nil {
		t.Fatal(err)
	}
	_, err = d.CreateShard(bg, b.spec())
	wantKind(t, err, errs.Exists)
	if err := w.Write(bg, make([]byte, 4096)); err != nil {
		t.Fatal(err)
	}
	wantKind(t, b.persist(d), errs.NotFound)
	wantKind(t, w.Write(bg, make([]byte, b.spec().FileSize)), errs.Invalid)
	w.Abort()
	w.Abort()
	wantKind(t, w.Write(bg, make([]byte, 4096)), errs.Canceled)
	waitFor(t, func() bool { return d.Info().Writing == 0 })
	if names, _ := d.fs.List(d.shardDir(b.data.ID)); len(names) != 0 {
		t.Fatalf("files left: %v, want none", names)
	}
	if err := b.put(d); err != nil {
		t.Fatalf("a new attempt after Abort: %v", err)
	}
	w.Abort() // This writer no longer owns the shard.
	if err := b.check(d); err != nil {
		t.Fatal(err)
	}
}

// waitFor yields until cond is true. The goroutine that it waits for must not block.
func waitFor(t testing.TB, cond func() bool) {
	t.Helper()
	deadline := time.After(10 * time.Second)
	for !cond() {
		select {
		case <-deadline:
			t.Fatal("timed out waiting for the condition")
		case <-time.After(time.Millisecond):
		}
	}
}

// A writer is aborted one day after its last use. Other writers are unaffected.
func TestOnlyWritersIdleForADayAreAborted(t *testing.T) {
	clock, o := newClock(), testOptions()
	o.Now = clock.Now
	d := makeDrive(t, vfs.NewMem(), o)
	rng := newRand(t)
	begin := func() (body, ShardWriter) {
		b := newBody(rng, 300<<10, false)
		w, err := d.CreateShard(bg, b.spec())
		if err != nil {
			t.Fatal(err)
		}
		return b, w
	}
	left, forgotten := begin()
	_, slow := begin()
	clock.Add(writerIdle - time.Minute)
	if err := slow.Write(bg, make([]byte, 4096)); err != nil {
		t.Fatal(err)
	}
	b, fresh := begin()
	clock.Add(2 * time.Minute)
	d.dropIdleWriters()
	wantKind(t, forgotten.Write(bg, make([]byte, 4096)), errs.Canceled)
	waitFor(t, func() bool { // The file is removed in the background.
		names, err := d.fs.List(d.shardDir(left.data.ID))
		return d.Info().Writing == 2 && err == nil && !slices.Contains(names, shardName(left.spec().ID))
	})
	if err := slow.Write(bg, make([]byte, 4096)); err != nil {
		t.Errorf("a writer that was used two minutes ago: %v", err)
	}
	if _, err := erasure.NewEncoder(erasure.EncoderOptions{}).Encode(bg, b.chunk(), bytes.NewReader(b.bytes), 1, []erasure.Sink{fresh}); err != nil {
		t.Fatalf("a writer that was created two minutes ago: %v", err)
	}
	if err := errors.Join(b.persist(d), b.check(d)); err != nil {
		t.Error(err)
	}
	slow.Abort()
}

// StatShard alone must detect a file that was truncated or extended.
func TestShardFileWithWrongLengthIsCorrupt(t *testing.T) {
	fs := vfs.NewMem()
	d := makeDrive(t, fs, testOptions())
	b := newBody(newRand(t), 300<<10, false)
	if err := b.put(d); err != nil {
		t.Fatal(err)
	}
	id := b.chunk().Shard(0)
	if _, err := d.StatShard(bg, id); err != nil {
		t.Fatal(err)
	}
	whole, err := vfsx.ReadFile(fs, d.shardPath(id), 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name    string
		content []byte
	}{{"empty", nil}, {"without its last byte", whole[:len(whole)-1]}, {"with a byte more", append(slices.Clone(whole), 0)}} {
		writeFile(t, fs, d.shardPath(id), c.content)
		if _, err := d.StatShard(bg, id); !errs.Is(err, errs.Corrupt) {
			t.Errorf("a file %s: %v, want corrupt", c.name, err)
		}
	}
	writeFile(t, fs, d.shardPath(id), whole)
	if _, err := d.StatShard(bg, id); err != nil {
		t.Errorf("reading the undamaged shard: %v", err)
	}
}

func TestAbortAfterPersistKeepsTheShard(t *testing.T) {
	d := makeDrive(t, vfs.NewMem(), testOptions())
	b := newBody(newRand(t), 10<<10, false)
	w, err := b.stream(d)
	if err != nil {
		t.Fatal(err)
	}
	if err := b.persist(d); err != nil {
		t.Fatal(err)
	}
	w.Abort()
	if err := b.check(d); err != nil {
		t.Fatal(err)
	}
}

func TestReplaceRepairsADamagedShard(t *testing.T) {
	fs := vfs.NewMem()
	d := makeDrive(t, fs, testOptions())
	b := newBody(newRand(t), 300<<10, false)
	if err := b.put(d); err != nil {
		t.Fatal(err)
	}
	flip(t, fs, d.shardPath(b.chunk().Shard(0)), 5000)
	wantKind(t, b.check(d), errs.Corrupt)
	spec := b.spec()
	spec.Replace = true
	w, err := d.CreateShard(bg, spec)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := erasure.NewEncoder(erasure.EncoderOptions{}).Encode(bg, b.chunk(), bytes.NewReader(b.bytes), 1, []erasure.Sink{w}); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(b.persist(d), b.check(d)); err != nil {
		t.Fatal(err)
	}
	if err := fs.Remove(d.shardPath(b.chunk().Shard(0))); err != nil {
		t.Fatal(err)
	}
	_, err = d.StatShard(bg, b.chunk().Shard(0))
	wantKind(t, err, errs.Corrupt)
}

// flip inverts one byte of a file in memory.
func flip(t testing.TB, fs *vfs.MemFS, name string, at int64) {
	t.Helper()
	f, err := fs.OpenReadWrite(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var b [1]byte
	if _, err := f.ReadAt(b[:], at); err != nil {
		t.Fatalf("%s at %d: %v", name, at, err)
	}
	b[0] ^= 0xff
	if _, err := f.WriteAt(b[:], at); err != nil {
		t.Fatal(err)
	}
	if err := f.Sync(); err != nil {
		t.Fatal(err)
	}
}

func TestDamagedInlineShardIsRejected(t *testing.T) {
	d := makeDrive(t, vfs.NewMem(), testOptions())
	b := newBody(newRand(t), 900, true)
	rows, err := erasure.EncodeInline(one, b.data.ID, b.bytes)
	if err != nil {
		t.Fatal(err)
	}
	rows[0][len(rows[0])-1] ^= 1
	wantKind(t, d.PersistShard(bg, testAddr, &metadata.Persist{Data: b.data, Inline: rows[0]}), errs.Corrupt)
	_, err = d.InlineShard(bg, b.data.ID)
	wantKind(t, err, errs.NotFound)
}

func TestSweepRemovesOnlyUnpersistedFiles(t *testing.T) {
	fs := vfs.NewMem()
	rng := newRand(t)
	d := makeDrive(t, fs, testOptions())
	var persisted, unfinished []body
	for i := range 40 {
		b := newBody(rng, 1+rng.IntN(20<<10), false)
		var err error
		if i%2 == 0 {
			persisted = append(persisted, b)
			err = b.put(d)
		} else {
			unfinished = append(unfinished, b)
			_, err = b.stream(d)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	stray := fs.PathJoin(d.shardDir(persisted[0].data.ID), "notes.txt")
	f, err := fs.Create(stray, vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	f.Close()
	mustClose(t, d)

	d = openDrive(t, fs, testOptions())
	live := newBody(rng, 9000, false) // started during the sweep
	if _, err := live.stream(d); err != nil {
		t.Fatal(err)
	}
	for i := range 256 { // Emulate the background sweep without its pauses.
		dir := d.fs.PathJoin(d.path, shardsDir, shardName(erasure.ShardID{Data: erasure.DataID{byte(i)}})[:2])
		names, err := fs.List(dir)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range names {
			if id, ok := parseShardName(name); ok {
				_ = d.sweep.checkFile(id, false)
			}
		}
	}
	if err := live.persist(d); err != nil {
		t.Fatalf("a shard that was created after Open was swept: %v", err)
	}
	for _, b := range append(persisted, live) {
		if err := b.check(d); err != nil {
			t.Errorf("a persisted shard: %v", err)
		}
	}
	for _, b := range unfinished {
		if _, err := fs.Stat(d.shardPath(b.chunk().Shard(0))); err == nil {
			t.Errorf("an unfinished shard still exists, want it removed")
		}
	}
	if _, err := fs.Stat(stray); err != nil {
		t.Errorf("a file that is not a shard was removed: %v", err)
	}
	if n := d.Info().Swept; n > uint64(len(unfinished)) || n == 0 {
		t.Errorf("swept %d files, want up to %d", n, len(unfinished))
	}
}

func TestFullDriveRejectsOnlyNewShards(t *testing.T) {
	fs := vfs.NewMem()
	clock := newClock()
	o := testOptions()
	o.Now = clock.Now
	o.ReserveBytes = 1 << 20
	fs.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 2 << 20, TotalBytes: 1 << 30, UsedBytes: 1<<30 - 2<<20})
	d := makeDrive(t, fs, o)
	rng := newRand(t)
	stored, begun := newBody(rng, 9000, false), newBody(rng, 9000, false)
	if err := stored.put(d); err != nil {
		t.Fatal(err)
	}
	if _, err := begun.stream(d); err != nil {
		t.Fatal(err)
	}
	fs.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 1<<20 - 1, TotalBytes: 1 << 30})
	clock.Add(2 * time.Second)
	_, err := d.CreateShard(bg, newBody(rng, 9000, false).spec())
	wantKind(t, err, errs.Full)
	wantKind(t, newBody(rng, 900, true).put(d), errs.Full)
	if s := d.Info().State; s != StateFull {
		t.Errorf("state %q, want full", s)
	}
	if err := begun.persist(d); err != nil {
		t.Errorf("persisting a shard that was created earlier: %v", err)
	}
	if err := stored.check(d); err != nil {
		t.Errorf("reading: %v", err)
	}
	if err := d.DeleteShard(bg, testAddr, stored.data.ID, 0, metadata.Ballot{Counter: 1}); err != nil {
		t.Errorf("deleting: %v", err)
	}
	if _, err := d.Prepare(bg, &metadata.PrepareRequest{Header: metadata.Header{Epoch: 1}, Address: testAddr, Ballot: metadata.Ballot{Counter: 5}}); err != nil {
		t.Errorf("Prepare: %v", err)
	}
	fs.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 1 << 21, TotalBytes: 1 << 30})
	clock.Add(2 * time.Second)
	if err := newBody(rng, 900, true).put(d); err != nil {
		t.Errorf("after space was freed: %v", err)
	}
}

// Free space is sampled once per second, but a fast drive can fill its whole reserve in less time.
func TestReserveIsEnforcedBetweenSamples(t *testing.T) {
	for _, inline := range []bool{false, true} {
		fs := vfs.NewMem()
		o := testOptions()
		o.Now = newClock().Now // a frozen clock
		o.ReserveBytes = 1 << 20
		fs.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 1<<20 + 50_000, TotalBytes: 1 << 30})
		d := makeDrive(t, fs, o)
		rng := newRand(t)
		if err := newBody(rng, 9000, inline).put(d); err != nil {
			t.Fatalf("inline %v: %v", inline, err)
		}
		fs.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 1<<20 - 1, TotalBytes: 1 << 30})
		var err error
		for i := 0; i < 10 && err == nil; i++ {
			err = newBody(rng, 9000, inline).put(d)
		}
		wantKind(t, err, errs.Full)
		if !d.Full() {
			t.Errorf("inline %v: the drive rejects shards, but Full is false, want true", inline)
		}
	}
}

func TestControlIsRestrictedToItsNamespace(t *testing.T) {
	d := makeDrive(t, vfs.NewMem(), testOptions())
	kv := d.Control()
	var b metadata.Batch
	b.Set([]byte("c1"), []byte("v"))
	b.Set([]byte("c2"), []byte("w"))
	if err := kv.Apply(&b, true); err != nil {
		t.Fatal(err)
	}
	if v, err := kv.Get([]byte("c1")); err != nil || string(v) != "v" {
		t.Fatalf("got %q, %v, want \"v\"", v, err)
	}
	if v, err := kv.Get([]byte("c9")); err != nil || v != nil {
		t.Fatalf("absent: got %q, %v, want nil", v, err)
	}
	it, err := kv.NewIter(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	var keys []string
	for ok := it.First(); ok; ok = it.Next() {
		keys = append(keys, string(it.Key())+"="+string(it.Value()))
	}
	if err := it.Close(); err != nil || !slices.Equal(keys, []string{"c1=v", "c2=w"}) {
		t.Fatalf("got %v, %v, want c1=v and c2=w", keys, err)
	}
	var bad metadata.Batch
	bad.Set([]byte("c3"), []byte("x"))
	bad.Delete([]byte("s"))
	wantKind(t, kv.Apply(&bad, true), errs.Invalid)
	var wide metadata.Batch
	wide.DeleteRange([]byte("c"), []byte("z"))
	wantKind(t, kv.Apply(&wide, true), errs.Invalid)
	_, err = kv.Get([]byte("a"))
	wantKind(t, err, errs.Invalid)
	_, err = kv.NewIter([]byte("a"), nil)
	wantKind(t, err, errs.Invalid)
	var all metadata.Batch
	all.DeleteRange([]byte("c"), []byte("d"))
	if err := kv.Apply(&all, true); err != nil {
		t.Fatal(err)
	}
	if v, err := kv.Get([]byte("c1")); err != nil || v != nil {
		t.Fatalf("after the range was deleted: %q, %v, want nil", v, err)
	}
}

func TestGetManyMatchesGet(t *testing.T) {
	rng := newRand(t)
	d := makeDrive(t, vfs.NewMem(), testOptions())
	key := func(i int) []byte { return fmt.Append(nil, "c", 1000+i) }
	for i := range 900 {
		var b metadata.Batch
		if i%7 == 0 {
			b.Delete(key(rng.IntN(300)))
		}
		b.Set(key(rng.IntN(300)), bytes.Repeat([]byte{byte(i)}, 1+rng.IntN(3000)))
		if err := d.store.Apply(&b, false); err != nil {
			t.Fatal(err)
		}
		if i == 300 { // Fill the last level.
			check(t, d.store.db.Compact(bg, []byte("c"), []byte("d"), false))
		}
		if i%250 == 249 { // Spread the rows over several tables and the memtable.
			if err := d.store.db.Flush(); err != nil {
				t.Fatal(err)
			}
		}
	}
	for range 50 {
		keys := make([][]byte, rng.IntN(40))
		for i := range keys {
			keys[i] = key(rng.IntN(320))
		}
		if rng.IntN(3) > 0 {
			slices.SortFunc(keys, bytes.Compare)
		}
		getMany := d.store.GetMany
		if rng.IntN(2) == 0 {
			getMany = d.store.GetScattered
		}
		values, err := getMany(keys)
		if err != nil || len(values) != len(keys) {
			t.Fatalf("got %d values for %d keys (%v), want one per key", len(values), len(keys), err)
		}
		for i := range keys {
			if want, err := d.store.Get(keys[i]); err != nil || !bytes.Equal(values[i], want) || (values[i] == nil) != (want == nil) {
				t.Errorf("%s: %d bytes, want %d, %v", keys[i], len(values[i]), len(want), err)
			}
		}
	}
}

func TestGarbageIsCollectedAfterTheGracePeriod(t *testing.T) {
	clock := newClock()
	o := testOptions()
	o.Now = clock.Now
	fs := vfs.NewCrashableMem()
	d := makeDrive(t, fs, o)
	rng := newRand(t)
	first, second := newBody(rng, 3000, true), newBody(rng, 40<<10, false)
	counter := uint64(clock.Now().UnixMicro())
	var prev *metadata.State
	for i, b := range []body{first, second} {
		if err := b.put(d); err != nil {
			t.Fatal(err)
		}
		bal := metadata.Ballot{Counter: counter + uint64(i), Proposer: 1}
		st := metadata.State{ID: bal, Current: &metadata.Version{Kind: metadata.VersionObject, Seq: uint64(i + 1), Size: b.data.Size, Data: &b.data}, NextSeq: uint64(i + 2)}
		if prev != nil {
			st.Prev, st.Index, st.Dead = prev.ID, 1, []metadata.DeadData{{Data: first.data}}
		}
		prev = &st
		h := metadata.Header{Epoch: 1}
		if r, err := d.Prepare(bg, &metadata.PrepareRequest{Header: h, Address: testAddr, Ballot: bal}); err != nil || !r.Promised {
			t.Fatalf("prepare: %+v, %v, want Promised", r, err)
		}
		if r, err := d.Accept(bg, &metadata.AcceptRequest{Header: h, Address: testAddr, Ballot: bal, State: st}); err != nil || !r.Accepted {
			t.Fatalf("accept: %+v, %v, want Accepted", r, err)
		}
		if err := d.Decide(bg, []metadata.Decision{{Header: h, Address: testAddr, Ballot: bal, Settled: true}}); err != nil {
			t.Fatal(err)
		}
	}
	if err := d.collect(bg); err != nil {
		t.Fatal(err)
	}
	if err := first.check(d); err != nil {
		t.Fatalf("collected before its grace: %v", err)
	}
	clock.Add(61 * time.Second)
	if err := d.store.Apply(new(metadata.Batch), true); err != nil { // decisions are not synced either
		t.Fatal(err)
	}
	if err := d.collect(bg); err != nil {
		t.Fatal(err)
	}
	wantKind(t, first.check(d), errs.NotFound)
	if err := second.check(d); err != nil {
		t.Fatalf("live data: %v", err)
	}
	// The removal was not synced. A shard that reappears after a power failure must still be listed
	// as garbage.
	after := openDrive(t, fs.CrashClone(vfs.CrashCloneCfg{}), o)
	if err := first.check(after); err != nil {
		t.Errorf("a database row was removed with a sync: %v", err)
	}
	if err := after.collect(bg); err != nil {
		t.Fatal(err)
	}
	wantKind(t, first.check(after), errs.NotFound)
	if err := second.check(after); err != nil {
		t.Errorf("live data after a power cut: %v", err)
	}
	wantKind(t, d.DeleteShard(bg, testAddr, second.data.ID, 0, metadata.Ballot{Counter: counter + 100}), errs.Conflict)
	if rows, err := d.Garbage(bg, clock.Now().Add(time.Hour), 10); err != nil || len(rows) != 0 {
		t.Fatalf("garbage left: %+v, %v, want none", rows, err)
	}
}

// A drive must not remove a manifest that an upload references, and must not lose track of it if
// the clock jumps forward.
func TestDeadManifestIsLeftToRepair(t *testing.T) {
	for _, jump := range []time.Duration{61 * time.Second, 24 * time.Hour} {
		t.Run(jump.String(), func(t *testing.T) {
			clock := newClock()
			o := testOptions()
			o.Now = clock.Now
			d := makeDrive(t, vfs.NewMem(), o)
			manifest := newBody(newRand(t), 300, true)
			if err := manifest.put(d); err != nil {
				t.Fatal(err)
			}
			first := metadata.Ballot{Counter: uint64(clock.Now().UnixMicro()), Proposer: 1}
			second := metadata.Ballot{Counter: first.Counter + 1, Proposer: 1}
			upload := metadata.UploadID{7}
			states := []metadata.State{
				{ID: first, NextSeq: 2, Current: &metadata.Version{Kind: metadata.VersionObject, Seq: 1, Upload: upload, Manifest: &manifest.data}},
				{ID: second, Prev: first, Index: 1, NextSeq: 2, Dead: []metadata.DeadData{{Data: manifest.data, Manifest: true, Upload: upload}}},
			}
			for _, st := range states {
				h := metadata.Header{Epoch: 1}
				if r, err := d.Prepare(bg, &metadata.PrepareRequest{Header: h, Address: testAddr, Ballot: st.ID}); err != nil || !r.Promised {
					t.Fatalf("prepare: %+v, %v, want Promised", r, err)
				}
				if r, err := d.Accept(bg, &metadata.AcceptRequest{Header: h, Address: testAddr, Ballot: st.ID, State: st}); err != nil || !r.Accepted {
					t.Fatalf("accept: %+v, %v, want Accepted", r, err)
				}
				if err := d.Decide(bg, []metadata.Decision{{Header: h, Address: testAddr, Ballot: st.ID, Settled: true}}); err != nil {
					t.Fatal(err)
				}
			}
			clock.Add(jump)
			if err := d.collect(bg); err != nil {
				t.Fatal(err)
			}
			if err := manifest.check(d); err != nil {
				t.Errorf("the manifest that the upload still references: %v", err)
			}
			if rows, err := d.Garbage(bg, clock.Now().Add(time.Hour), 10); err != nil || len(rows) != 0 {
				t.Errorf("garbage left: %+v, %v, want none", rows, err)
			}
			if list, err := d.Repairs(bg, nil, 10); err != nil || len(list) != 1 || string(list[0].Address.Key) != string(testAddr.Key) {
				t.Errorf("repair rows: %+v, %v, want one for the test's key", list, err)
			}
		})
	}
}

func TestOnOSFileSystem(t *testing.T) {
	for _, buffered := range []bool{false, true} {
		t.Run(map[bool]string{false: "direct", true: "buffered"}[buffered], func(t *testing.T) {
			path := t.TempDir()
			if err := Format(vfs.Default, path, testIdentity(1)); err != nil {
				t.Fatal(err)
			}
			o := testOptions()
			o.Buffered = buffered
			d, err := Open(bg, vfs.Default, path, o)
			if err != nil {
				t.Fatal(err)
			}
			t.Logf("direct I/O: %v", d.Info().Direct)
			if buffered && d.Info().Direct {
				t.Error("the drive uses direct I/O, want buffered I/O as configured")
			}
			if err := d.MarkFormed(bg); err != nil {
				t.Fatal(err)
			}
			rng := newRand(t)
			bodies := []body{newBody(rng, 3<<20+17, false), newBody(rng, 1, false), newBody(rng, 70000, true)}
			for _, b := range bodies {
				if err := errors.Join(b.put(d), b.check(d)); err != nil {
					t.Fatal(err)
				}
			}
			_, err = Open(bg, vfs.Default, path, testOptions())
			if StatusOf(err) != InUse || !strings.Contains(err.Error(), path) {
				t.Fatalf("opened twice: %v, want status InUse and the path", err)
			}
			mustClose(t, d)
			if d, err = Open(bg, vfs.Default, path, o); err != nil {
				t.Fatal(err)
			}
			defer mustClose(t, d)
			for _, b := range bodies {
				if err := b.check(d); err != nil {
					t.Fatal(err)
				}
			}
			src, err := d.OpenShard(bg, bodies[0].chunk().Shard(0))
			if err != nil {
				t.Fatal(err)
			}
			defer src.Close()
			got := make([]byte, 5001) // The offset, length and buffer are all unaligned.
			if _, err := src.ReadAt(bg, got[1:], 4096+777); err != nil || !bytes.Equal(got[1:], bodies[0].bytes[777:777+5000]) {
				t.Fatalf("an unaligned read: %v", err)
			}
			if _, err := src.ReadAt(bg, got, bodies[0].spec().FileSize); err != io.EOF {
				t.Fatalf("a read at the end: %v, want EOF", err)
			}
		})
	}
}

func TestAShardFileCostsThreeSyncs(t *testing.T) {
	d := makeDrive(t, vfs.NewMem(), testOptions())
	before := d.Info().Syncs
	if err := newBody(newRand(t), 5000, false).put(d); err != nil {
		t.Fatal(err)
	}
	if got := d.Info().Syncs - before; got != 3 {
		t.Errorf("got %d syncs, want 3: of the file, of its directory, and of its row", got)
	}
}
