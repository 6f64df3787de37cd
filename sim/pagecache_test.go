package sim

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

// pageCache is the page cache of each drive, in bytes. In every simulation, the second read of a
// shard therefore uses the cache, and local drives serve it on the reader's goroutine.
const pageCache = 1 << 30

// hotScene is a server with an object whose only data shard is cached on the local drive d.
type hotScene struct {
	*world
	t    *testing.T
	d    *simDrive
	key  string
	body []byte
}

// withHotShard runs f in a new scene, whose store has one data shard and the given parity.
func withHotShard(t *testing.T, parity int, f func(h *hotScene)) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	left := bubble(t, func() {
		w := newWorldOf(seed, rand.New(rand.NewPCG(seed, 3)), erasure.Profile{Data: 1, Parity: uint8(parity)}, 1+parity, false)
		w.cache = -1
		w.raft = false
		w.links.slow = 0
		defer w.bury()
		defer w.shutDown()
		if !w.boot() {
			t.Fatal(w.problems)
		}
		s := w.cur
		must(s.store.CreateBucket(s.ctx, plainBucket, object.CreateBucketOptions{Owner: rootAccount}))

		h := &hotScene{world: w, t: t, body: w.values.single(chunkSize/2, 0).body}
		for attempt := 0; h.d == nil; attempt++ { // The data shard of some keys is on a remote drive.
			if attempt == 64 {
				t.Fatal("no read came from the page cache")
			}
			h.key = fmt.Sprint("key", attempt)
			must(s.store.Put(s.ctx, plainBucket, h.key, bytes.NewReader(h.body), object.PutOptions{Size: int64(len(h.body)), Owner: rootAccount}))
			sleep(time.Second)
			must(0, h.get(func() {}))
			must(0, h.get(func() {}))
			for _, d := range w.drives {
				if d.Cache.Hits.Load() > 0 {
					h.d = d
				}
			}
		}
		f(h)
		for _, p := range w.problems {
			t.Error(p)
		}
	})
	if left != "" {
		t.Error(left)
	}
}

// get reads the object, and calls opened before it reads the first block.
func (h *hotScene) get(opened func()) error {
	obj, err := h.cur.store.Get(h.cur.ctx, plainBucket, h.key, object.GetOptions{})
	if err != nil {
		return err
	}
	defer obj.Close()
	opened()
	sink := &judge{want: h.body}
	_, err = obj.WriteTo(sink)
	if sink.wrong || err == nil && sink.at != len(h.body) {
		h.t.Errorf("a GET returned wrong bytes, or only %d of %d", sink.at, len(h.body))
	}
	return err
}

func TestABlockThatIsDamagedInThePageCacheIsNeverSentAndGetsEvicted(t *testing.T) {
	for _, parity := range []int{0, 2} {
		withHotShard(t, parity, func(h *hotScene) {
			for _, shard := range shardFiles(h.d) {
				h.d.Cache.Damage(shard.Path, shard.BlockOffset(0)+100)
			}
			err := h.get(func() {})
			// Without parity, the GET succeeds only if the repair evicts the block before it is read again.
			if err != nil && (parity > 0 || !errs.Is(err, errs.Corrupt)) {
				t.Errorf("parity %d: a GET returned %v, want success, or errs.Corrupt without parity", parity, err)
			}
			reported := h.cur.store.Stats().DamagedShards
			if reported == 0 {
				t.Errorf("parity %d: the damage was not reported", parity)
			}

			sleep(2 * time.Minute) // The repair finds the disk's copy intact.
			hits := h.d.Cache.Hits.Load()
			err = h.get(func() {})
			if again := h.cur.store.Stats().DamagedShards - reported; err != nil || again != 0 || h.d.Cache.Hits.Load() == hits {
				t.Errorf("parity %d: after the repair, a GET returned %v and found damage %d times, want an intact cached read", parity, err, again)
			}
		})
	}
}

func TestHotShardsStayReadableWhileTheirDriveHangs(t *testing.T) {
	for _, evicted := range []bool{false, true} {
		withHotShard(t, 2, func(h *hotScene) {
			began := time.Now()
			hits := h.d.Cache.Hits.Load()
			var end time.Time
			err := h.get(func() {
				h.d.Cache.Empty.Store(evicted)
				end = h.hangDisk(h.d, func() {})
			})
			if took, cached := time.Since(began), h.d.Cache.Hits.Load() > hits; err != nil || took > 5*time.Second || cached == evicted {
				t.Errorf("evicted %v: a GET whose drive began to hang returned %v after %v, from the cache: %v", evicted, err, took, cached)
			}

			began = time.Now()
			if err := h.get(func() {}); err != nil || time.Since(began) > 5*time.Second {
				t.Errorf("evicted %v: a GET during the hang returned %v after %v", evicted, err, time.Since(began))
			}

			sleep(time.Until(end) + time.Minute)
			if err := h.get(func() {}); err != nil || h.cur.store.Stats().DamagedShards != 0 {
				t.Errorf("evicted %v: a GET after the hang returned %v, with %d reports of damage", evicted, err, h.cur.store.Stats().DamagedShards)
			}
		})
	}
}
