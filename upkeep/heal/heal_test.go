package heal_test

import (
	"bytes"
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/objecttest"
	"github.com/ostraka/ostraka/upkeep"
)

func TestDriveIsRepairedAfterOutage(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	ctx := context.Background()
	w.Put("deleted", 100)
	w.Put("replaced", 175<<10)
	w.Down[1].Store(true)
	want := map[string][]byte{"small": w.Put("small", 100), "chunked": w.Put("chunked", 175<<10), "replaced": w.Put("replaced", 75<<10)}
	if _, err := w.Store.Delete(ctx, "bkt", "deleted", object.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	w.Heal()
	if w.Repairs() == 0 {
		t.Fatal("nothing is to be repaired while a drive is away")
	}
	w.Down[1].Store(false)
	w.Heal()
	w.Heal()
	for key, b := range want {
		w.Whole(key)
		// After the repair, every object must be readable from any two drives.
		for i := 1; i <= 4; i++ {
			for j := 1; j < i; j++ {
				w.Down[i].Store(true)
				w.Down[j].Store(true)
				obj, err := w.Store.Get(ctx, "bkt", key, object.GetOptions{})
				if err != nil {
					t.Fatalf("%s without drives %d and %d: %v", key, i, j, err)
				}
				var got bytes.Buffer
				_, err = obj.WriteTo(&got)
				obj.Close()
				if err != nil || !bytes.Equal(got.Bytes(), b) {
					t.Fatalf("%s without drives %d and %d: %d bytes, %v", key, i, j, got.Len(), err)
				}
				w.Down[i].Store(false)
				w.Down[j].Store(false)
			}
		}
	}
	if n := w.Repairs(); n != 0 {
		t.Errorf("%d repair rows are left: %+v", n, w.Healer.Progress())
	}
	if p := w.Healer.Progress(); p.Shards == 0 || p.Repaired == 0 || p.Failed != 0 {
		t.Errorf("progress: %+v", p)
	}
}

func TestDamagedShardsFoundByReadsAreRepaired(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	ctx := context.Background()
	w.Put("k", 175<<10)
	w.Heal()
	in, err := w.Store.Inspect(ctx, "bkt", "k", false)
	if err != nil {
		t.Fatal(err)
	}
	// Delete one shard of each chunk without changing the object's record.
	id, err := erasure.ParseDataID(in.DataID)
	if err != nil {
		t.Fatal(err)
	}
	stranger := metadata.Address{Kind: metadata.KindObject, Bucket: 1, Key: []byte("stranger")}
	for _, s := range in.Shards {
		if s.Index != 0 {
			continue
		}
		d, _ := w.Shards(s.Drive)
		if err := d.DeleteShard(ctx, stranger, id, uint32(s.Chunk), metadata.Ballot{Counter: ^uint64(0), Proposer: ^uint64(0)}); err != nil {
			t.Fatal(err)
		}
		if _, err := d.StatShard(ctx, erasure.ShardID{Data: id, Chunk: uint32(s.Chunk)}); !errs.Is(err, errs.NotFound) {
			t.Fatalf("the shard is still there: %v", err)
		}
	}
	obj, err := w.Store.Get(ctx, "bkt", "k", object.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	var got bytes.Buffer
	if _, err := obj.WriteTo(&got); err != nil || got.Len() != 175<<10 {
		t.Fatalf("degraded get: %d bytes, %v", got.Len(), err)
	}
	obj.Close()
	if err := w.Store.Flush(ctx); err != nil {
		t.Fatal(err)
	}
	if w.Repairs() == 0 {
		t.Fatal("the read left no repair row")
	}
	w.Heal()
	w.Whole("k")
}

func TestReplacedMultipartObjectLeavesNothing(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	ctx := context.Background()
	up, err := w.Store.CreateUpload(ctx, "bkt", "k", object.UploadOptions{})
	if err != nil {
		t.Fatal(err)
	}
	var list []object.CompletedPart
	for i, size := range []int{150 << 10, 100, 75 << 10} {
		p, err := w.Store.PutPart(ctx, "bkt", "k", up.UploadID, i+1, bytes.NewReader(make([]byte, size)), object.PartOptions{Size: int64(size)})
		if err != nil {
			t.Fatal(err)
		}
		list = append(list, object.CompletedPart{Number: i + 1, ETag: p.ETag})
	}
	if _, err := w.Store.CompleteUpload(ctx, "bkt", "k", up.UploadID, list, object.CompleteOptions{}); err != nil {
		t.Fatal(err)
	}
	w.Settle()
	w.Whole("k")
	w.Put("k", 100)
	for range 5 {
		w.Heal()
	}
	w.Whole("k")
	if n := w.Repairs(); n != 0 {
		t.Errorf("%d repair rows are left: %+v", n, w.Healer.Progress())
	}
	// Each drive's sweeper deletes the shards on its own garbage list. So besides the new data, a
	// drive may still have only single-chunk data that is on that list.
	for num := range w.Down {
		d, ok := w.Shards(uint16(num))
		if !ok {
			continue
		}
		rows, err := d.ShardRows(ctx, erasure.DataID{}, 0, 1000)
		if err != nil {
			t.Fatal(err)
		}
		garbage, err := d.Garbage(ctx, w.Clock.Now().Add(time.Hour), 1000)
		if err != nil {
			t.Fatal(err)
		}
		listed := map[erasure.DataID]bool{}
		for _, g := range garbage {
			listed[g.Dead.Data.ID] = true
		}
		in, err := w.Store.Inspect(ctx, "bkt", "k", false)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range rows {
			if r.ID.Chunk > 0 {
				t.Errorf("drive %d still has %v", num, r.ID)
			}
			if r.ID.Data.String() != in.DataID && !listed[r.ID.Data] {
				t.Errorf("drive %d has %v, which nothing lists", num, r.ID)
			}
		}
	}
	if p := w.Healer.Progress(); p.Removed == 0 {
		t.Errorf("progress: %+v", p)
	}
}

func TestCrashBetweenAcceptAndDecision(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Enabled)
	ctx := context.Background()
	w.Put("k", 100)
	w.Put("k", 75<<10)
	w.Down[2].Store(true)
	w.Put("k", 50)
	w.Down[2].Store(false)
	for range 2 {
		w.Heal()
	}
	w.Whole("k")
	for num := range w.Down {
		d, ok := w.Shards(uint16(num))
		if !ok {
			continue
		}
		left, err := d.Unsettled(ctx, nil, 1000)
		if err != nil || len(left) != 0 {
			t.Errorf("drive %d: unsettled %v, %v", num, left, err)
		}
	}
	versions, err := w.Store.ListVersions(ctx, "bkt", object.ListVersionsOptions{Limit: 10})
	if err != nil || len(versions.Versions) != 3 {
		t.Fatalf("versions: %+v, %v", versions, err)
	}
}

func TestOrphansAreRemovedAndNothingElse(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Enabled)
	ctx := context.Background()
	w.Put("k", 100)
	w.Put("k", 175<<10)
	w.Heal()
	// Simulate a gateway that crashed after persisting shards for k. It leaves inline shards and a
	// chunk other than chunk 0.
	addr := metadata.Address{Kind: metadata.KindObject, Bucket: 1, Key: []byte("k")}
	g := w.Control.Present.Group(w.Control.Present.PartitionOf(1, addr.Key))
	body := []byte("never named")
	dead := metadata.Data{ID: erasure.NewDataID(), Profile: erasure.Profile{Data: 2, Parity: 2}, Size: int64(len(body))}
	rows, err := erasure.EncodeInline(dead.Profile, dead.ID, body)
	if err != nil {
		t.Fatal(err)
	}
	for pos, num := range g.Drives {
		d, _ := w.Shards(num)
		if err := d.PersistShard(ctx, addr, &metadata.Persist{Data: dead, Index: uint8(pos), Inline: rows[pos]}); err != nil {
			t.Fatal(err)
		}
	}
	if n, err := w.Healer.Orphans(ctx, time.Hour); err != nil || n != 0 {
		t.Fatalf("young orphans: %d, %v", n, err)
	}
	w.Clock.Pass(2 * time.Hour)
	if n, err := w.Healer.Orphans(ctx, time.Hour); err != nil || n != 1 {
		t.Fatalf("old orphans: %d, %v", n, err)
	}
	for _, num := range g.Drives {
		d, _ := w.Shards(num)
		if _, err := d.InlineShard(ctx, dead.ID); !errs.Is(err, errs.NotFound) {
			t.Errorf("drive %d still has the orphan: %v", num, err)
		}
	}
	w.Whole("k")
	versions, err := w.Store.ListVersions(ctx, "bkt", object.ListVersionsOptions{Limit: 10})
	if err != nil || len(versions.Versions) != 2 {
		t.Fatalf("versions: %+v, %v", versions, err)
	}
	for _, v := range versions.Versions {
		obj, err := w.Store.Get(ctx, "bkt", "k", object.GetOptions{VersionID: &v.VersionID})
		if err != nil {
			t.Fatal(err)
		}
		var got bytes.Buffer
		if _, err := obj.WriteTo(&got); err != nil || int64(got.Len()) != v.Size {
			t.Errorf("version %s: %d bytes, %v", v.VersionID, got.Len(), err)
		}
		obj.Close()
	}
}

// More shards are damaged than there are parity shards, but each is damaged in a different stripe,
// so every stripe can be reconstructed. The object must be readable both before and after the
// repair.
func TestDamageInEveryShardIsRepairedStripeByStripe(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name string
		// If true, two drives are offline, so repair is impossible and must not destroy any data.
		away   bool
		shards int
	}{{"all here", false, 4}, {"three of four", false, 3}, {"two away", true, 2}} {
		t.Run(tc.name, func(t *testing.T) {
			w := newWorld(t, object.Unversioned)
			ctx := context.Background()
			old := w.Store
			w.Store = objecttest.Named{Store: object.New(object.Config{Control: w.Control, Drives: w, Meta: w.Meta, Now: w.Clock.Now, CacheBytes: -1})}
			defer func() { w.Store = old }()
			defer func(s objecttest.Named) {
				if err := s.Close(ctx); err != nil {
					t.Error(err)
				}
			}(w.Store)
			want := w.Put("k", 8*erasure.BlockSize) // four stripes of two blocks
			in, err := w.Store.Inspect(ctx, "bkt", "k", false)
			if err != nil {
				t.Fatal(err)
			}
			id, err := erasure.ParseDataID(in.DataID)
			if err != nil {
				t.Fatal(err)
			}
			for _, s := range in.Shards {
				if s.Index < tc.shards {
					w.Flip(s.Drive, erasure.ShardID{Data: id, Index: uint8(s.Index)}, 4096+int64(s.Index)*erasure.BlockSize+17)
				} else if tc.away {
					w.Down[s.Drive].Store(true)
				}
			}
			row := metadata.RepairRow{Address: metadata.Address{Kind: metadata.KindObject, Bucket: 1, Key: []byte("k")}, Positions: []uint8{0}}
			for _, d := range w.Healer.Config.Local() {
				row.Partition = w.Control.Present.PartitionOf(1, []byte("k"))
				if err := d.AddRepair(ctx, row); err != nil {
					t.Fatal(err)
				}
			}
			w.Heal()
			for i := range w.Down {
				w.Down[i].Store(false)
			}
			read := func() {
				t.Helper()
				obj, err := w.Store.Get(ctx, "bkt", "k", object.GetOptions{})
				if err != nil {
					t.Fatal(err)
				}
				defer obj.Close()
				var got bytes.Buffer
				if _, err := obj.WriteTo(&got); err != nil || !bytes.Equal(got.Bytes(), want) {
					t.Fatalf("%d bytes, %v", got.Len(), err)
				}
			}
			read()
			w.Heal()
			w.Whole("k")
			read()
		})
	}
}

// A bucket can be deleted while the data of its last deleted objects is still in its grace period.
// That data must still be garbage collected.
func TestDeletedBucketLeavesNoLargeObjects(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	ctx := context.Background()
	// The overwrite and the delete start two grace periods that end one pass apart. Collecting the
	// data of one must not wait for the other.
	w.Put("k", 175<<10)
	w.Put("k", 175<<10)
	w.Heal()
	if _, err := w.Store.Delete(ctx, "bkt", "k", object.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	w.Control.Gone = true
	for range 4 {
		w.Heal()
	}
	for _, d := range w.Healer.Config.Local() {
		rows, err := d.ShardRows(ctx, erasure.DataID{}, 0, 1000)
		if err != nil || len(rows) != 0 {
			t.Errorf("drive %d still has %d shards: %v", d.Num(), len(rows), err)
		}
	}
	if n := w.Repairs(); n != 0 {
		t.Errorf("%d repair rows are left", n)
	}
	// A tombstone that still listed the data would be queued for repair by every later scan.
	w.Clock.Pass(time.Hour)
	w.Collected()
	if n := w.Heads(); n != 0 {
		t.Errorf("%d tombstones are left", n)
	}
}

// If a member missed an object's tombstone, its row must be repaired even though the bucket was
// deleted. Otherwise the row would reference the object's data forever, because no later request
// triggers a repair.
func TestRowsOfDeletedBucketAreRepairedBeforeClearing(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	ctx := context.Background()
	sizes := map[string]int{"small": 100, "large": 175 << 10}
	addrs := map[string]metadata.Address{}
	ids := map[string]erasure.DataID{}
	for key, size := range sizes {
		w.Put(key, size)
		addrs[key], ids[key] = metadata.Address{Kind: metadata.KindObject, Bucket: 1, Key: []byte(key)}, w.DataOf(key)
	}
	w.Heal()
	w.Down[1].Store(true)
	for key := range sizes {
		w.Delete(key)
	}
	w.Control.Gone = true
	w.Heal()
	w.Heal()
	if w.Repairs() == 0 {
		t.Fatal("a member is away, and nothing asks for a repair of its rows")
	}
	w.Down[1].Store(false)
	d, _ := w.Shards(1)
	for key, a := range addrs {
		if named, err := d.Names(ctx, a, ids[key]); err != nil || !named {
			t.Fatalf("%s: the member that was away did not miss the deletion: %v", key, err)
		}
	}
	for range 4 {
		w.Heal()
	}
	for key, a := range addrs {
		if named, err := d.Names(ctx, a, ids[key]); err != nil || named {
			t.Errorf("%s: the member that was away still names the data: %v", key, err)
		}
	}
	if n := w.Repairs(); n != 0 {
		t.Errorf("%d repair rows are left", n)
	}
	w.Clock.Pass(48 * time.Hour)
	if _, err := w.Healer.Orphans(ctx, time.Hour); err != nil {
		t.Fatal(err)
	}
	for key, id := range ids {
		if n := w.shardsOf(id); n != 0 {
			t.Errorf("%s: %d shards are left", key, n)
		}
	}
}

// Only one drive accepts a write, and that drive then goes offline. The other drives report the
// bucket as empty, so it is deleted. The shards of the partial write must still be garbage
// collected.
func TestPartialWriteInDeletedBucketIsCollected(t *testing.T) {
	t.Parallel()
	for _, size := range []int{100, 25 << 10, 175 << 10} {
		t.Run(fmt.Sprint(size, " bytes"), func(t *testing.T) {
			w := newWorld(t, object.Unversioned)
			ctx := context.Background()
			var others sync.WaitGroup
			others.Add(1)
			w.with(lossy{world: w, refuse: map[uint16]bool{1: true, 2: true, 3: true}, others: &others})
			if _, err := w.Store.Put(ctx, "bkt", "k", bytes.NewReader(make([]byte, size)), object.PutOptions{Size: int64(size)}); !errs.Is(err, errs.Unknown) {
				t.Fatalf("put with one accept: %v", err)
			}
			w.with(w)
			w.Down[4].Store(true)
			w.Control.Gone = true
			w.Heal()
			w.Down[4].Store(false)
			for range 6 {
				w.Heal()
			}
			if n := w.Repairs(); n != 0 {
				t.Errorf("%d repair rows are left", n)
			}
			w.Clock.Pass(48 * time.Hour)
			for range 3 {
				// Each drive deletes its own single-chunk shards, through its sweeper or through
				// orphan collection.
				if _, err := w.Healer.Orphans(ctx, time.Hour); err != nil {
					t.Error(err)
				}
				w.Heal()
			}
			for _, d := range w.Healer.Config.Local() {
				if rows, err := d.ShardRows(ctx, erasure.DataID{}, 0, 1000); err != nil || len(rows) != 0 {
					t.Errorf("drive %d has %d shards of a bucket that is gone: %v", d.Num(), len(rows), err)
				}
			}
		})
	}
}

// lossy wraps the world's drives so that they drop all decision messages. In addition, drive num
// cannot verify shards.
type lossy struct {
	*world
	num    uint16
	refuse map[uint16]bool // drives that reject every Accept, once the other drives have accepted
	others *sync.WaitGroup // counts the accepts that the rejecting drives wait for
}

type lossyDrive struct {
	node.Drive
	unreadable, refuses bool
	others              *sync.WaitGroup
}

func (d lossyDrive) Accept(ctx context.Context, m *metadata.AcceptRequest) (*metadata.AcceptReply, error) {
	if d.refuses {
		d.others.Wait()
		return nil, errs.E("test", errs.Drive, "lost")
	}
	if d.others != nil {
		defer d.others.Done()
	}
	return d.Drive.Accept(ctx, m)
}

func (d lossyDrive) Decide(context.Context, []metadata.Decision) error {
	return errs.E("test", errs.Drive, "lost")
}

func (d lossyDrive) VerifyShard(ctx context.Context, c erasure.Chunk, index int, throttle func(context.Context, int) error) error {
	if d.unreadable {
		return errs.E("test", errs.Drive, "cannot be read now")
	}
	return d.Drive.VerifyShard(ctx, c, index, throttle)
}

func (l lossy) Shards(num uint16) (node.Drive, bool) {
	d, ok := l.World.Shards(num)
	return lossyDrive{d, num == l.num, l.refuse[num], l.others}, ok
}

func (l lossy) Replica(num uint16) (metadata.Replica, bool) { return l.Shards(num) }

// with replaces the world's metadata client with one that uses the replicas r.
func (w *world) with(r metadata.Replicas) {
	w.T.Helper()
	if err := w.Meta.Close(context.Background()); err != nil {
		w.T.Fatal(err)
	}
	c := w.Meta.ClientConfig
	c.Replicas = r
	*w.Meta = *metadata.NewClient(c) //nolint:govet // nobody uses it now
}

// If a pass settles a register but cannot verify all of its shards, the unverified shards must stay
// queued for the next pass.
func TestSettlingKeepsUnverifiedShardsQueued(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	ctx := context.Background()
	w.with(lossy{world: w})
	w.Put("k", 25<<10)
	w.with(w)
	in, err := w.Store.Inspect(ctx, "bkt", "k", false)
	if err != nil {
		t.Fatal(err)
	}
	id, err := erasure.ParseDataID(in.DataID)
	if err != nil {
		t.Fatal(err)
	}
	num := in.Shards[0].Drive
	stranger := metadata.Address{Kind: metadata.KindObject, Bucket: 1, Key: []byte("stranger")}
	d, _ := w.Shards(num)
	if err := d.DeleteShard(ctx, stranger, id, 0, metadata.Ballot{Counter: ^uint64(0), Proposer: ^uint64(0)}); err != nil {
		t.Fatal(err)
	}
	w.Rewire(func(c *upkeep.Config) { c.Drives = lossy{world: w, num: num} })
	w.Heal()
	w.Rewire(func(c *upkeep.Config) { c.Drives = w })
	for range 2 {
		w.Heal()
	}
	w.Whole("k")
	if n := w.Repairs(); n != 0 {
		t.Errorf("%d repair rows are left", n)
	}
}

// A reader that completes an undecided write does not know which shards the writer stored. It must
// therefore leave the register unsettled, so that repair verifies the shards.
func TestReadersSettleNothing(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	ctx := context.Background()
	var others sync.WaitGroup
	others.Add(2)
	w.with(lossy{world: w, refuse: map[uint16]bool{1: true, 2: true}, others: &others})
	body := make([]byte, 25<<10)
	if _, err := w.Store.Put(ctx, "bkt", "k", bytes.NewReader(body), object.PutOptions{Size: int64(len(body))}); !errs.Is(err, errs.Unknown) {
		t.Fatalf("put with two accepts: %v", err)
	}
	w.with(w)
	in, err := w.Store.Inspect(ctx, "bkt", "k", false) // This read completes the undecided write.
	for try := 0; err != nil && try < 100; try++ {
		// Retry, because a read may reach only the two drives that rejected the write and then
		// correctly finds no object.
		in, err = w.Store.Inspect(ctx, "bkt", "k", false)
	}
	if err != nil {
		t.Fatal(err)
	}
	id, err := erasure.ParseDataID(in.DataID)
	if err != nil {
		t.Fatal(err)
	}
	stranger := metadata.Address{Kind: metadata.KindObject, Bucket: 1, Key: []byte("stranger")}
	d, _ := w.Shards(in.Shards[3].Drive)
	if err := d.DeleteShard(ctx, stranger, id, 0, metadata.Ballot{Counter: ^uint64(0), Proposer: ^uint64(0)}); err != nil {
		t.Fatal(err)
	}
	// Several passes are needed if the failed put left a partial shard. The first pass aborts the
	// shard's writer, the file is deleted in the background, and a later pass rewrites the shard.
	for range 4 {
		w.Heal()
	}
	w.Whole("k")
	for _, d := range w.Healer.Config.Local() {
		if left, err := d.Unsettled(ctx, nil, 1000); err != nil || len(left) != 0 {
			t.Errorf("drive %d: unsettled %v, %v", d.Num(), left, err)
		}
	}
}

// unpinned wraps the world's drives so that drive num fails to store any chunk after chunk 0.
type unpinned struct {
	*world
	num uint16
}

type unpinnedDrive struct{ node.Drive }

func (d unpinnedDrive) Pin(context.Context, *metadata.PinRequest) (*metadata.PinReply, error) {
	return nil, errs.E("test", errs.Timeout, "slow")
}

func (d unpinnedDrive) PersistChunk(context.Context, erasure.DataID, uint32) error {
	return errs.E("test", errs.Timeout, "slow")
}

func (u unpinned) Shards(num uint16) (node.Drive, bool) {
	d, ok := u.World.Shards(num)
	if ok && num == u.num {
		d = unpinnedDrive{d}
	}
	return d, ok
}

// If a drive stores the record and chunk 0 but fails to store a later chunk, repair must restore
// that chunk.
func TestLaterChunksThatWereNotPinnedAreRepaired(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	ctx := context.Background()
	s := objecttest.Named{Store: object.New(object.Config{Control: w.Control, Drives: unpinned{w, 2}, Meta: w.Meta, Now: w.Clock.Now, InlineLimit: 4 << 10,
		ChunkSize: 64 << 10, CacheBytes: -1})}
	body := make([]byte, 175<<10)
	if _, err := s.Put(ctx, "bkt", "k", bytes.NewReader(body), object.PutOptions{Size: int64(len(body))}); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(ctx); err != nil { // Close discards the shards that were not persisted.
		t.Fatal(err)
	}
	for range 2 {
		w.Heal()
	}
	w.Whole("k")
	if n := w.Repairs(); n != 0 {
		t.Errorf("%d repair rows are left", n)
	}
}

// If an abort is interrupted after it has changed the upload's status, the upload's parts must
// still be garbage collected.
func TestPartsOfInterruptedAbortAreCollected(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	ctx := context.Background()
	var ids []string
	for range 2 {
		up, err := w.Store.CreateUpload(ctx, "bkt", "k", object.UploadOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := w.Store.PutPart(ctx, "bkt", "k", up.UploadID, 1, bytes.NewReader(make([]byte, 25<<10)), object.PartOptions{Size: 25 << 10}); err != nil {
			t.Fatal(err)
		}
		ids = append(ids, up.UploadID)
	}
	a := metadata.Address{Kind: metadata.KindUpload, Bucket: 1, Key: []byte("k")}
	if _, err := hex.Decode(a.Upload[:], []byte(ids[0])); err != nil {
		t.Fatal(err)
	}
	g := w.Control.Present.Group(w.Control.Present.PartitionOf(1, a.Key))
	_, err := w.Meta.Update(ctx, g, a, metadata.Operation{ID: 7, BucketEpoch: 1,
		Apply: func(base *metadata.State, _ []metadata.Version) (*metadata.Change, error) {
			v := *base.Current
			v.Status = metadata.UploadAborted
			return &metadata.Change{Current: &v, NextSeq: base.NextSeq}, nil
		}})
	if err != nil {
		t.Fatal(err)
	}
	w.Heal()
	if _, err := w.Healer.Orphans(ctx, time.Minute); err != nil {
		t.Fatal(err)
	}
	for _, kind := range []metadata.RegisterKind{metadata.KindUpload, metadata.KindPart} {
		a.Kind, a.Part = kind, uint32(kind-metadata.KindUpload)
		v, err := w.Meta.Read(ctx, g, a, metadata.ReadOptions{BucketEpoch: 1})
		if err != nil || v.State == nil || v.State.Current != nil {
			t.Errorf("register of kind %d is still there: %+v, %v", kind, v, err)
		}
	}
	if parts, err := w.Store.ListParts(ctx, "bkt", "k", ids[1], 0, 10); err != nil || len(parts.Parts) != 1 {
		t.Errorf("the open upload: %+v, %v", parts, err)
	}
}

func TestBlockedRegistersDoNotHideOthers(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Healer.Parts.Passes.Limits.Pending, w.Healer.Parts.Passes.Limits.Page = 5, 2
	w.Put("z", 25<<10)
	w.Heal()
	w.Down[1].Store(true)
	for i := range 40 {
		w.Put(fmt.Sprint("a", i), 100)
	}
	w.Settle()
	w.Vanish(2, "z")
	w.Ask(3, "z")
	for range 40 {
		// The registers at the front of the work lists are all blocked by the offline drive.
		w.pass(time.Minute)
		if s := w.Healer.Status(); s.Backlog == 0 {
			t.Fatalf("nothing is to be done while a drive is away: %+v", s)
		}
	}
	id := w.DataOf("z")
	d, _ := w.Shards(2)
	rows, err := d.ShardRows(context.Background(), erasure.DataID{}, 0, 1000)
	if err != nil || !slices.ContainsFunc(rows, func(r disk.ShardRow) bool { return r.ID.Data == id }) {
		t.Errorf("the last register on the lists was never repaired: %v, %+v", err, w.Healer.Progress())
	}
	w.Down[1].Store(false)
	for range 40 {
		w.Heal()
	}
	if n, s := w.Repairs(), w.Healer.Status(); n != 0 || s.Backlog != 0 {
		t.Errorf("with all drives: %d repair rows are left, %+v", n, s)
	}
	w.Whole("z")
}

func TestBacklogLargerThanOnePassIsReportedAsALowerBound(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	passes := w.Healer.Parts.Passes
	passes.Limits.Pending, passes.Limits.Page = 5, 2
	for i := range 20 {
		w.Put(fmt.Sprint("a", i), 100)
	}
	w.Settle()
	for i := range 20 {
		w.Ask(3, fmt.Sprint("a", i))
	}
	for range 20 {
		w.pass(time.Second)
		if n, s := w.Repairs(), w.Healer.Status(); n > 0 && (s.Backlog == 0 || !s.MoreBacklog || passes.Idle()) {
			t.Fatalf("%d repairs are left, but the status is %+v (idle: %v)", n, s, passes.Idle())
		}
	}
	if n, s := w.Repairs(), w.Healer.Status(); n != 0 || s.Backlog != 0 || s.MoreBacklog || !passes.Idle() {
		t.Errorf("after the last pass, %d repairs are left, and the status is %+v", n, s)
	}
}
