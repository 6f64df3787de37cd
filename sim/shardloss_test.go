package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/loss"
	"github.com/ostraka/ostraka/internal/shardtest"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// This file decides which objects must survive if m = 1. A write is then acknowledged without a spare
// shard if one drive is slow, offline or full, and a fault on another drive loses the object. Each
// fault that destroys shards therefore counts the shards that it leaves on the disks. An object may be
// lost only if a fault left fewer than k of them; the store itself must never lose the last ones.

type chunkID struct {
	data  erasure.DataID
	index uint32
}

// durableCopy returns a copy of what a disk would hold after a power cut.
func (d *simDrive) durableCopy() *vfs.MemFS {
	d.mu.Lock()
	defer d.mu.Unlock()
	image := d.cur.fs.CrashClone(vfs.CrashCloneCfg{})
	for name, s := range d.unwritten {
		s.revert(image, name)
	}
	return image
}

// recordOwner records the key that a shard belongs to.
func (w *world) recordOwner(r *disk.ShardRow) {
	if w.owners == nil {
		w.owners = map[erasure.DataID]string{}
	}
	if len(r.Address.Key) > 0 {
		w.owners[r.ID.Data] = string(r.Address.Key)
	}
}

// storedChunks returns the chunks of which a disk would have a shard after a power cut. Unlike
// durableShards, it also works for a retired drive, which disk.Open rejects.
func (w *world) storedChunks(d *simDrive) (chunks []chunkID) {
	drive, err := disk.OpenReadOnly(d.durableCopy(), d.dir, disk.Options{})
	if errors.As(err, new(*disk.StatusError)) {
		return nil // The drive has not been formatted yet.
	}
	must(0, err)
	defer func() { must(0, drive.Close()) }()
	if drive.Damage != nil {
		w.tracef("the records in %s are damaged: %v", d.dir, drive.Damage)
	}
	for first := range disk.ShardDirs {
		for _, id := range must(drive.Shards(byte(first))) {
			if r := must(drive.ShardRow(id.Data, id.Chunk)); r != nil {
				w.recordOwner(r)
				chunks = append(chunks, chunkID{id.Data, id.Chunk})
			}
		}
	}
	must(0, drive.EachInlineShard(erasure.DataID{}, func(r *disk.ShardRow) bool {
		w.recordOwner(r)
		chunks = append(chunks, chunkID{r.ID.Data, r.ID.Chunk})
		return true
	}))
	return chunks
}

// durableShards returns the chunks of which a disk would have a shard after a power cut, and whether
// that shard is intact. It reads a copy of the disk, so it also works if the drive is offline.
func (w *world) durableShards(d *simDrive) map[chunkID]bool {
	ctx := context.Background()
	drive, err := disk.Open(ctx, d.durableCopy(), d.dir, disk.Options{MemTableSize: 512 << 10, SweepEvery: -1})
	if status := new(disk.StatusError); errors.As(err, &status) {
		w.tracef("the disk in %s holds no usable drive: %v", d.dir, err)
		return nil
	}
	must(0, err)
	defer func() { must(0, drive.Close(ctx)) }()
	shards := map[chunkID]bool{}
	for last, more := (erasure.ShardID{}), true; more; {
		rows := must(drive.ShardRows(ctx, last.Data, last.Chunk, 500))
		for _, r := range rows {
			last = r.ID
			w.recordOwner(&r)
			err := drive.VerifyShard(ctx, erasure.Chunk{Data: last.Data, Index: last.Chunk}, int(last.Index), nil)
			shards[chunkID{last.Data, last.Chunk}] = err == nil
		}
		more = len(rows) > 0
	}
	return shards
}

// intactShards counts the intact shards of every chunk on the store's disks, except for one that may
// be nil.
func (w *world) intactShards(except *simDrive) map[chunkID]int {
	counts := map[chunkID]int{}
	for _, d := range w.live() {
		if d == except {
			continue
		}
		for chunk, intact := range w.durableShards(d) {
			if intact {
				counts[chunk]++
			}
		}
	}
	return counts
}

// mayLoseObjects reports whether the faults of this run can leave too few shards of an object.
func (w *world) mayLoseObjects() bool { return w.profile.Parity == 1 && w.mayLoseShards() }

// recordLoss records that a fault has corrupted the given shard files, or destroys a whole disk.
func (w *world) recordLoss(files []shardtest.Shard, destroyed *simDrive) {
	if !w.mayLoseObjects() {
		return
	}
	var hit []chunkID
	for _, file := range files {
		hit = append(hit, chunkID{file.ID.Data, file.ID.Chunk})
	}
	if destroyed != nil {
		hit = append(hit, w.storedChunks(destroyed)...)
	}
	if len(hit) > 0 {
		w.recordRemaining(hit, w.intactShards(destroyed))
	}
}

// recordRemaining records how many intact shards a fault has left of the chunks that it has hit.
func (w *world) recordRemaining(hit []chunkID, counts map[chunkID]int) {
	if w.remaining == nil {
		w.remaining = map[chunkID]int{}
	}
	for _, chunk := range hit {
		if was, ok := w.remaining[chunk]; !ok || counts[chunk] < was {
			w.remaining[chunk] = counts[chunk]
		}
	}
}

// loseSpareless damages or destroys the weak drive while the drive d is still missing shards. It does
// so for half of the seeds with m = 1, because independent faults would rarely lose an object.
func (w *world) loseSpareless(d *simDrive) {
	if !w.mayLoseObjects() || d == w.weak || w.seed%4 > 1 {
		return
	}
	if w.rng.IntN(2) == 0 {
		w.countIf(w.flip(w.weak, 20), "flip")
	} else if undo := w.replace(w.weak); undo != nil {
		undo()
	}
}

// prepareRetirement is like recordLoss for a drive that is about to be replaced although it still
// works. The drive receives shards until the process has closed it, so the returned function waits for
// that and then records the loss. A shard that the store removes from another drive in the meantime
// still counts as remaining.
func (w *world) prepareRetirement(d *simDrive) (record func()) {
	if !w.mayLoseObjects() {
		return func() {}
	}
	counts := w.intactShards(d)
	return func() {
		for range 1000 {
			if _, open := w.cur.set.Local(d.num); !open {
				break
			}
			sleep(10 * time.Millisecond)
		}
		for chunk, n := range w.intactShards(d) {
			counts[chunk] = max(counts[chunk], n)
		}
		w.recordRemaining(w.storedChunks(d), counts)
	}
}

// A lostRead is a GET whose response said that the object is lost.
type lostRead struct {
	bucket, key string
	needed      int // the number of data shards at that time
}

// reportsLoss reports whether a response is the error for an object that has too few shards.
func reportsLoss(code int, answer *httptest.ResponseRecorder) bool {
	return code == http.StatusInternalServerError && strings.Contains(answer.Body.String(), "too many of its shards are lost")
}

// recordLostRead records that the store has reported the session's key as lost.
func (o *session) recordLostRead() {
	read := lostRead{bucket: o.bucket, key: o.key, needed: int(o.s.control.Layout().Profile().Data)}
	o.w.mu.Lock()
	defer o.w.mu.Unlock()
	o.w.lostReads = append(o.w.lostReads, read)
}

// checkLostReads checks that a fault is to blame for each GET that reported a loss. It runs after the
// clients have stopped, because a client can notice a loss before the fault has recorded it.
func (w *world) checkLostReads() {
	w.mu.Lock()
	reads := slices.Clone(w.lostReads)
	w.mu.Unlock()
	for _, read := range reads {
		explained := false
		for chunk, left := range w.remaining {
			if w.owners[chunk.data] == read.key && left < read.needed {
				explained = true
			}
		}
		if !explained {
			w.failf("a GET reported %s/%s as lost, but no fault left fewer than %d of its shards", read.bucket, read.key, read.needed)
		}
		w.count("lost object read")
	}
}

// checkSurvivors checks that exactly the versions with enough intact shards are available, and that a
// fault is to blame for each of the others. It deletes those, so that the remaining checks can require
// a healthy store, and returns false if it has deleted any. All drives must be online.
func (w *world) checkSurvivors(c *client) (complete bool) {
	if len(w.remaining) == 0 {
		return true
	}
	w.endUploads() // Their parts may be lost too.
	s, complete := w.cur, true
	var counts map[chunkID]int
	for _, name := range []string{plainBucket, versionedBucket, churnBucket} {
		page, err := s.store.ListVersions(s.ctx, name, object.ListVersionsOptions{Limit: object.MaxListKeys})
		if err != nil && !errs.Is(err, errs.NotFound) {
			w.failf("list the versions of %s: %v", name, err)
		}
		for _, info := range page.Versions {
			if info.DeleteMarker {
				continue
			}
			if counts == nil {
				counts = w.intactShards(nil)
			}
			if o := w.session(c, name, info.Key); !o.survives(page.Bucket, info.VersionID, counts) {
				o.removeLost(info.VersionID)
				complete = false
			}
		}
	}
	return complete
}

// survives checks one version against the numbers of intact shards, and reports whether all of its
// data can be repaired.
func (o *session) survives(b object.Bucket, id string, counts map[chunkID]int) bool {
	w, what := o.w, fmt.Sprintf("version %s of %s/%s", id, o.bucket, o.key)
	v, needed, optional, err := o.dataOfVersion(b, id)
	if err != nil {
		w.failf("read the records of %s: %v", what, err)
		return true
	}
	lacksShards := func(d *metadata.Data) (lacks bool) {
		for i := range d.Chunks() {
			chunk, k := chunkID{d.ID, i}, int(d.Profile.Data)
			if counts[chunk] >= k {
				continue
			}
			lacks = true
			if left, hit := w.remaining[chunk]; (!hit || left >= k) && slices.Contains(needed, d) {
				w.failf("the store has lost %s: chunk %d of %v has %d intact shards and needs %d, but no fault left so few",
					what, i, d.ID, counts[chunk], k)
			}
		}
		return lacks
	}
	lost, doubtful := slices.ContainsFunc(needed, lacksShards), slices.ContainsFunc(optional, lacksShards)
	_, res := o.fetch(o.ctx, object.GetOptions{VersionID: &id})
	worst := object.NewLosses(o.s.store.Store).Examine(o.ctx, b, []byte(o.key), v, true).Worst
	state := worst.State()
	switch {
	case res != "ok" && res != "unknown":
		w.failf("a GET of %s ends as %s", what, res)
	case !lost && !doubtful && (res != "ok" || state != loss.Readable):
		w.failf("%s has enough shards, but a GET ends as %s, and the store finds it %v", what, res, state)
	case lost && res != "ok" && state != loss.Lost:
		// A GET can still succeed from the cache, or if only a part of a shard that it skips is corrupt.
		w.failf("%s has too few shards, but the store finds it %v: %+v", what, state, worst)
	}
	w.countIf(lost, "object lost")
	return !lost && !doubtful
}

// dataOfVersion reads a version and the data that it needs. If a part was uploaded again during the
// completion, only one of its uploads is needed; these are returned as optional.
func (o *session) dataOfVersion(b object.Bucket, id string) (v *metadata.Version, needed, optional []*metadata.Data, err error) {
	l, a := o.s.control.Layout(), metadata.Address{Kind: metadata.KindObject, Bucket: b.ID, Key: []byte(o.key)}
	group, options := l.Group(l.PartitionOf(a.Bucket, a.Key)), metadata.ReadOptions{BucketEpoch: b.Epoch}
	var seq uint64
	if id != object.NullVersion {
		seq = must(strconv.ParseUint(id[:16], 16, 64))
		options.Query.Seqs = []uint64{seq}
	}
	view, err := o.s.meta.Read(o.ctx, group, a, options)
	if err != nil {
		return nil, nil, nil, err
	}
	if v = view.State.Current; seq != 0 && v.Seq != seq {
		v = &view.Versions[0]
	}
	needed = slices.Collect(v.Bodies)
	for a.Kind, a.Upload, a.Part = metadata.KindPart, v.Upload, 1; a.Part <= v.PartCount; a.Part++ {
		part, err := o.s.meta.Read(o.ctx, group, a, metadata.ReadOptions{BucketEpoch: b.Epoch})
		switch {
		case err != nil:
			return nil, nil, nil, err
		case part.State == nil || part.State.Current == nil:
			return nil, nil, nil, fmt.Errorf("part %d has no record", a.Part)
		case len(part.State.Dead) == 0:
			needed = append(needed, part.State.Current.Data)
			continue
		}
		optional = append(optional, part.State.Current.Data)
		for i := range part.State.Dead {
			optional = append(optional, &part.State.Dead[i].Data)
		}
	}
	return v, needed, optional, nil
}

// removeLost deletes a lost version, as an operator would.
func (o *session) removeLost(id string) {
	w := o.w
	// Delete the key first, because the history cannot express that an older version becomes current.
	o.begin()
	_, err := o.s.store.Delete(o.ctx, o.bucket, o.key, object.DeleteOptions{Owner: rootAccount})
	o.end(input{op: "del", key: max(slices.Index(churnNames[:], o.key), 0)}, o.outcome(err), 0)
	if err == nil {
		_, err = o.s.store.Delete(o.ctx, o.bucket, o.key, object.DeleteOptions{VersionID: &id})
	}
	if w.tracef("lost version %s of %s/%s is deleted: %v", id, o.bucket, o.key, err); err != nil {
		w.failf("delete the lost version %s of %s/%s: %v", id, o.bucket, o.key, err)
	}
	w.versions = slices.DeleteFunc(w.versions, func(v version) bool { return v.id == id })
}

// putWithAndWithoutSpareShard writes the object "redundant" to all drives. It then writes the object
// "exposed", and removes its shard from the second drive, which has no space for a repair.
func (w *world) putWithAndWithoutSpareShard() {
	s := w.cur
	for _, name := range []string{plainBucket, versionedBucket} {
		must(s.store.CreateBucket(s.ctx, name, object.CreateBucketOptions{Owner: rootAccount}))
	}
	put := func(key string) {
		v := w.values.single(chunkSize/2, 0)
		options := object.PutOptions{Size: int64(len(v.body)), Owner: rootAccount}
		must(s.store.Put(s.ctx, plainBucket, key, bytes.NewReader(v.body), options))
		sleep(time.Minute)
	}
	put("redundant")
	earlier := shardFiles(w.drives[1])
	put("exposed")
	w.drives[1].Low.Store(true)
	sleep(time.Minute)
	for _, shard := range shardFiles(w.drives[1]) {
		if shard.ID != earlier[0].ID {
			must(0, shard.Remove())
		}
	}
}

func TestOnlyObjectsWithoutASpareShardMayBeLost(t *testing.T) {
	for _, c := range []struct {
		name    string
		profile erasure.Profile
		// unrecorded also corrupts the second drive, as a bug in the store might.
		unrecorded bool
	}{
		{"1+1", erasure.Profile{Data: 1, Parity: 1}, false},
		{"2+1", erasure.Profile{Data: 2, Parity: 1}, false},
		{"a loss without a fault", erasure.Profile{Data: 1, Parity: 1}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			left := bubble(t, func() {
				const seed = 1
				w := newWorldOf(seed, rand.New(rand.NewPCG(seed, 3)), c.profile, c.profile.N(), false)
				w.cache, w.raft = -1, false
				defer w.bury()
				defer w.shutDown()
				if !w.boot() {
					t.Fatal(w.problems)
				}
				w.putWithAndWithoutSpareShard()
				wrecked := shardFiles(w.drives[0])
				wreck(t, w.drives[0])
				if w.recordLoss(wrecked, nil); c.unrecorded {
					wreck(t, w.drives[1])
				}
				w.drives[1].Low.Store(false)
				if w.checkSurvivors(&client{w: w, rng: w.rng}) {
					t.Error("the check found no lost object")
				}
				if c.unrecorded {
					if len(w.problems) != 1 || !strings.Contains(w.problems[0], "the store has lost version null of plain/redundant") {
						t.Errorf("got the problems %q, want only the loss of the redundant object", w.problems)
					}
					return
				}
				if len(w.problems) > 0 || w.faults["object lost"] != 1 {
					t.Errorf("got the problems %q and %d lost objects, want none and 1", w.problems, w.faults["object lost"])
				}
				o := must(w.cur.store.Get(context.Background(), plainBucket, "redundant", object.GetOptions{}))
				defer o.Close()
				must(o.WriteTo(io.Discard))
			})
			if left != "" {
				t.Error(left)
			}
		})
	}
}

// The simulation replaces drives without the safety check of the admin API, as --force does.
func TestReplacingAWorkingDriveLosesOnlyObjectsWithoutAnIntactShard(t *testing.T) {
	t.Run("the old drive is intact", func(t *testing.T) { replaceDriveWithTheOnlyShard(t, false, 0) })
	t.Run("the old drive is damaged", func(t *testing.T) { replaceDriveWithTheOnlyShard(t, true, 1) })
}

func replaceDriveWithTheOnlyShard(t *testing.T, damaged bool, wantLost int) {
	left := bubble(t, func() {
		const seed = 1
		w := newWorldOf(seed, rand.New(rand.NewPCG(seed, 3)), erasure.Profile{Data: 1, Parity: 1}, 2, false)
		w.cache, w.raft = -1, false
		defer w.bury()
		defer w.shutDown()
		if !w.boot() {
			t.Fatal(w.problems)
		}
		spare := w.addSlot()
		if w.shutDown(); !w.boot() {
			t.Fatal(w.problems)
		}
		w.putWithAndWithoutSpareShard()
		if damaged {
			wreck(t, w.drives[0])
		}
		w.wanted = &wanted{old: w.drives[0].num, at: spare, id: disk.NewID()}
		w.pursue()
		w.drives[1].Low.Store(false)
		w.await("the replacement to finish", w.here)
		w.checkSurvivors(&client{w: w, rng: w.rng})
		if len(w.problems) > 0 || w.faults["object lost"] != wantLost {
			t.Errorf("got the problems %q and %d lost objects, want none and %d", w.problems, w.faults["object lost"], wantLost)
		}
	})
	if left != "" {
		t.Error(left)
	}
}

func TestAGetMayReportALossOnlyIfAFaultCausedIt(t *testing.T) {
	left := bubble(t, func() {
		const seed = 1
		w := newWorldOf(seed, rand.New(rand.NewPCG(seed, 3)), erasure.Profile{Data: 1, Parity: 1}, 2, false)
		w.cache = -1
		w.raft = false
		defer w.bury()
		defer w.shutDown()
		if !w.boot() {
			t.Fatal(w.problems)
		}
		w.putWithAndWithoutSpareShard()
		wrecked := shardFiles(w.drives[0])
		wreck(t, w.drives[0])
		w.recordLoss(wrecked, nil)
		wreck(t, w.drives[1]) // No fault records this damage, as if a bug in the store had caused it.
		c := &client{w: w, rng: w.rng}
		w.session(c, plainBucket, "exposed").httpGet()
		w.session(c, plainBucket, "redundant").httpGet()
		w.checkLostReads()
		if n := w.faults["lost object read"]; n != 2 {
			t.Errorf("%d GETs reported a loss, want 2", n)
		}
		if len(w.problems) != 1 || !strings.Contains(w.problems[0], "a GET reported plain/redundant as lost") {
			t.Errorf("got the problems %q, want only the loss of the redundant object", w.problems)
		}
	})
	if left != "" {
		t.Error(left)
	}
}

func TestFaultsWithoutAnEffectAreNotCounted(t *testing.T) {
	left := bubble(t, func() {
		const seed = 1
		w := newWorldOf(seed, rand.New(rand.NewPCG(seed, 3)), erasure.Profile{Data: 1}, 1, false)
		w.raft = false
		defer w.bury()
		defer w.shutDown()
		if !w.boot() {
			t.Fatal(w.problems)
		}
		// Without parity, no shard may be lost, and an empty store reads no shard.
		for _, kind := range []string{"flip", "replace", "read-eio", "write-eio"} {
			w.fault(options{faults: []string{kind}})
		}
		ctx, s := context.Background(), w.cur.store
		must(s.CreateBucket(ctx, plainBucket, object.CreateBucketOptions{Owner: rootAccount}))
		_, _ = s.Put(ctx, plainBucket, "k", strings.NewReader("x"), object.PutOptions{Size: 1})
		w.shutDown()
		if got, want := fmt.Sprint(w.faults), "map[write-eio:1]"; got != want {
			t.Errorf("counted %s, want %s", got, want)
		}
	})
	if left != "" {
		t.Error(left)
	}
}
