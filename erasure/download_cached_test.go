package erasure

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

// cachedStore is a store whose sources are CachedSources. The counters of its files show only the
// reads that may block.
type cachedStore struct {
	*store
	misses func(shard int, off int64) bool // if nil, everything is cached
}

type cachedFile struct {
	*memFile
	s     cachedStore
	shard int
}

func (s cachedStore) open(ctx context.Context, j int) (Source, error) {
	if _, err := s.store.open(ctx, j); err != nil {
		return nil, err
	}
	return cachedFile{memFile: s.files[j], s: s, shard: j}, nil
}

func (f cachedFile) ReadCached(p []byte, off int64) bool {
	if f.s.misses != nil && f.s.misses(f.shard, off) || off+int64(len(p)) > int64(len(f.data)) {
		clear(p)
		return false
	}
	copy(p, f.data[off:])
	return true
}

func (s cachedStore) blockingReads() (n int64) {
	for _, f := range s.files {
		n += f.reads.Load()
	}
	return n
}

func (s cachedStore) read(ctx context.Context, c Chunk, w *pausing, r Range, o ReadOptions) error {
	if w.pause == nil {
		w.pause = func(int) {}
	}
	reader, err := OpenChunk(ctx, c, s.open, o)
	if err != nil {
		return err
	}
	defer reader.Close()
	return reader.WriteFlow(ctx, w, r.Offset, r.Length, r.Flow)
}

func TestCachedRangesMatchTheDataWhereverTheCacheEnds(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 1))
	coders := testCoders(t, false)
	b := testBudget(t, 1<<30)
	for _, c := range []Chunk{testChunk(Profile{1, 0}, 2*BlockSize), testChunk(Profile{2, 2}, 5*BlockSize+77), testChunk(Profile{4, 1}, 4*BlockSize+1)} {
		body := testBody(int(c.Size), seed)
		whole := encodeChunk(t, coders, c, body)
		for round := range 24 {
			s := cachedStore{store: whole.clone()}
			if round%2 == 1 {
				s.misses = func(int, int64) bool { return rng.IntN(4) == 0 }
			}
			r := Range{Length: c.Size, Flow: testFlow(t, b, MinReadMemory)}
			if round >= 2 {
				r.Offset = rng.Int64N(c.Size)
				r.Length = 1 + rng.Int64N(c.Size-r.Offset)
			}
			o := ReadOptions{Coders: coders, HedgeAfter: func() time.Duration { return 0 }, Unverified: round%3 == 2}

			var w pausing
			if err := s.read(t.Context(), c, &w, r, o); err != nil || !bytes.Equal(w.data, body[r.Offset:][:r.Length]) {
				t.Fatalf("%s, range %d+%d: got %d bytes and %v, want the data", c.Profile, r.Offset, r.Length, len(w.data), err)
			}
			if n := s.blockingReads(); s.misses == nil && n != 0 {
				t.Fatalf("%s, range %d+%d: %d reads could block although everything is cached", c.Profile, r.Offset, r.Length, n)
			}
		}
	}
}

func TestDamageInThePageCacheIsReportedAndNeverSent(t *testing.T) {
	coders := testCoders(t, false)
	for _, profile := range []Profile{{2, 1}, {2, 0}} {
		c := testChunk(profile, 5*BlockSize)
		g := geometryOf(c.Profile, c.Size)
		body := testBody(int(c.Size), 1)
		whole := encodeChunk(t, coders, c, body)
		for name, off := range map[string]int64{"first block": g.blockOff(0), "later block": g.blockOff(1) + 9, "footer": g.footerOff()} {
			s := cachedStore{store: whole.clone()}
			s.files[1].data = bytes.Clone(s.files[1].data)
			s.files[1].data[off] ^= 1
			reported := make(chan int, g.n)

			var w pausing
			err := s.read(t.Context(), c, &w, Range{Length: c.Size}, ReadOptions{
				Coders:     coders,
				HedgeAfter: func() time.Duration { return 0 },
				OnDamage:   func(shard int, _ error) { reported <- shard },
			})
			if !bytes.HasPrefix(body, w.data) {
				t.Errorf("%s, %s: the client received wrong bytes", profile, name)
			}
			if profile.Parity > 0 && (err != nil || len(w.data) != len(body)) || profile.Parity == 0 && !errs.Is(err, errs.Corrupt) {
				t.Errorf("%s, %s: got %d bytes and %v, want all bytes with parity, and errs.Corrupt without", profile, name, len(w.data), err)
			}
			if n := len(reported); n != 1 || <-reported != 1 {
				t.Errorf("%s, %s: got %d reports, want one of shard 1", profile, name, n)
			}
		}
	}
}

func TestACacheMissOnAHungDriveIsHedged(t *testing.T) {
	c := testChunk(Profile{2, 1}, 6*BlockSize)
	g := geometryOf(c.Profile, c.Size)
	body := testBody(int(c.Size), 1)
	whole := encodeChunk(t, testCoders(t, false), c, body)
	for name, absent := range map[string]int64{"footer": g.footerOff(), "block": g.blockOff(1)} {
		synctest.Test(t, func(t *testing.T) {
			s := cachedStore{store: whole.clone(), misses: func(shard int, off int64) bool { return shard == 1 && off == absent }}
			recovered := make(chan struct{})
			defer close(recovered)
			s.files[1].block = func(context.Context) bool {
				<-recovered
				return true
			}

			var w pausing
			began := time.Now()
			err := s.read(t.Context(), c, &w, Range{Length: c.Size}, ReadOptions{Coders: testCoders(t, false)})
			if took := time.Since(began); err != nil || !bytes.Equal(w.data, body) || took == 0 || took > time.Second {
				t.Errorf("absent %s: got %d bytes and %v after %v, want all after a hedged read", name, len(w.data), err, took)
			}
		})
	}
}

func TestCachedDownloadHoldsOneBlockAndMeasuresItsClient(t *testing.T) {
	c := testChunk(Profile{2, 1}, 2*startBytes)
	whole := encodeChunk(t, testCoders(t, false), c, make([]byte, c.Size))
	for delay, wantFast := range map[time.Duration]bool{0: true, time.Second: false} {
		synctest.Test(t, func(t *testing.T) {
			coders := testCoders(t, false)
			b := testBudget(t, 1<<30)
			flow := testFlow(t, b, 0)
			w := pausing{data: make([]byte, 0, c.Size), pause: func(at int) {
				if used := coders.pool.Stats().InUse; used != BlockSize || charged(b) != BlockSize {
					t.Errorf("at %d, %d bytes are in use and %d are charged, want one block", at, used, charged(b))
				}
				if at < startBytes && flow.Fast() {
					t.Errorf("the client counts as fast after only %d bytes", at)
				}
				time.Sleep(delay)
			}}
			err := cachedStore{store: whole.clone()}.read(t.Context(), c, &w, Range{Length: c.Size, Flow: flow}, ReadOptions{Coders: coders})
			if err != nil || flow.Fast() != wantFast {
				t.Errorf("with %v per block: got %v, and the client is fast: %v, want %v", delay, err, flow.Fast(), wantFast)
			}
		})
	}
}

func TestCachedDownloadUsesTheBlockCacheAndCanBeCanceled(t *testing.T) {
	coders := testCoders(t, false)
	c := testChunk(Profile{2, 1}, 4*BlockSize)
	body := testBody(int(c.Size), 1)
	s := cachedStore{store: encodeChunk(t, coders, c, body)}
	cache := &mapCache{m: map[string][]byte{}}
	o := ReadOptions{Coders: coders, Cache: cache, HedgeAfter: func() time.Duration { return 0 }}

	var read []int64
	s.misses = func(_ int, off int64) bool {
		read = append(read, off)
		return false
	}
	for pass := range 2 {
		read = nil
		var w pausing
		err := s.read(t.Context(), c, &w, Range{Offset: 5, Length: 2 * BlockSize}, o)
		if err != nil || !bytes.Equal(w.data, body[5:][:2*BlockSize]) || slices.Contains(read, headerSize) != (pass == 0) || cache.held != 0 {
			t.Errorf("pass %d: got %d bytes and %v, read the offsets %v, and held %d blocks", pass, len(w.data), err, read, cache.held)
		}
	}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	w := pausing{pause: func(int) { cancel() }}
	for _, f := range s.files {
		f.block = func(ctx context.Context) bool { return ctx.Err() != nil }
	}
	o.Cache = nil
	if err := s.read(ctx, c, &w, Range{Length: c.Size}, o); !errors.Is(err, context.Canceled) || len(w.data) != BlockSize {
		t.Errorf("got %d bytes and %v after a cancellation, want one block and context.Canceled", len(w.data), err)
	}
}
