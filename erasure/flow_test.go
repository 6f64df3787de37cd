package erasure

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/internal/budget"
)

// testBudget returns a budget with one decoder slot, and checks at the end that nothing is charged.
func testBudget(t testing.TB, limit int64) *budget.Budget {
	b := budget.New(budget.Config{Limits: [budget.Kinds]budget.Limit{{Cost: budget.Cost{Bytes: limit}}}, Decoders: 1})
	t.Cleanup(func() {
		if n := charged(b); n != 0 {
			t.Errorf("%d bytes stay charged, want 0", n)
		}
	})
	return b
}

func charged(b *budget.Budget) int64 { return b.Stats(budget.Downloads).Used.Bytes }

func testFlow(t testing.TB, b *budget.Budget, prepaid int64) *Flow {
	l := b.Charge(budget.Downloads, budget.Owner{}, budget.Cost{Bytes: prepaid})
	t.Cleanup(l.Release)
	return NewFlow(l, prepaid)
}

// pausing is a client that calls pause with its offset before it reads or writes.
type pausing struct {
	data  []byte // to send, or received
	at    int
	pause func(at int)
}

func (c *pausing) Write(p []byte) (int, error) {
	c.pause(len(c.data))
	c.data = append(c.data, p...)
	return len(p), nil
}

func (c *pausing) Read(p []byte) (int, error) {
	c.pause(c.at)
	n := copy(p[:min(len(p), 100_000)], c.data[c.at:])
	c.at += n
	return n, nil
}

func readFlow(coders *Coders, c Chunk, s *store, w io.Writer, off, n int64, f *Flow, o ReadOptions) error {
	o.Coders = coders
	r, err := OpenChunk(context.Background(), c, s.open, o)
	if err != nil {
		return err
	}
	defer r.Close()
	return r.WriteFlow(context.Background(), w, off, n, f)
}

func writeFlow(t testing.TB, coders *Coders, c Chunk, r io.Reader, f *Flow) []*memSink {
	sinks, mem := make([]Sink, c.Profile.N()), make([]*memSink, c.Profile.N())
	for j := range sinks {
		mem[j] = newSink()
		mem[j].data = make([]byte, 0, ShardFileSize(c.Profile, c.Size))
		sinks[j] = mem[j]
	}
	if _, err := NewEncoder(Options{Coders: coders}).EncodeFlow(context.Background(), c, r, len(sinks), sinks, f); err != nil {
		t.Error(err)
	}
	return mem
}

func TestFastStreamsUseLargeShardIO(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		coders, b, c := testCoders(t, false), testBudget(t, 1<<30), testChunk(Profile{8, 4}, ChunkSize)
		s := &store{}
		for _, m := range writeFlow(t, coders, c, zeroReader{}, testFlow(t, b, MinWriteMemory(c.Profile, c.Size))) {
			if mean := len(m.data) / m.writes; mean < 1<<20 || m.bad != "" {
				t.Errorf("the mean write has %d KiB, want at least 1 MiB; %s", mean>>10, m.bad)
			}
			s.files = append(s.files, &memFile{data: m.data})
		}
		if err := readFlow(coders, c, s, io.Discard, 0, c.Size, testFlow(t, b, MinReadMemory), ReadOptions{}); err != nil {
			t.Fatal(err)
		}
		if mean := s.files[0].bytes.Load() / s.files[0].reads.Load(); mean < 1<<20 {
			t.Errorf("the mean read has %d KiB, want at least 1 MiB", mean>>10)
		}
	})
}

func TestPausedDownloadKeepsOneBuffer(t *testing.T) {
	c := testChunk(Profile{8, 4}, 22<<20+5)
	body := testBody(int(c.Size), 1)
	whole := encodeChunk(t, testCoders(t, false), c, body)
	for _, tc := range []struct {
		name          string
		limit, most   int64
		pauseAt, lost int
	}{
		{"from the start", 1 << 30, BlockSize, 0, -1},
		{"after a fast start", 1 << 30, 2 << 20, 4 << 20, -1},
		{"in a decoded block", 1 << 30, BlockSize, 0, 0},
		{"in a decoded block, without memory to borrow", 1, BlockSize, 2 << 20, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			coders, b, s := testCoders(t, true), testBudget(t, tc.limit), whole.clone()
			if tc.lost >= 0 {
				s.files[tc.lost] = nil
			}
			f := testFlow(t, b, MinReadMemory)
			client := &pausing{pause: func(at int) {
				if at != tc.pauseAt {
					return
				}
				time.Sleep(time.Minute)
				if held := coders.pool.Stats().InUse; held > tc.most || held != charged(b) || len(f.lease.Decoders()) != 0 {
					t.Errorf("paused %s: %d KiB held, %d KiB charged, %d decoder slots; want at most %d KiB",
						tc.name, held>>10, charged(b)>>10, len(f.lease.Decoders()), tc.most>>10)
				}
			}}
			if err := readFlow(coders, c, s, client, 0, c.Size, f, ReadOptions{}); err != nil || !bytes.Equal(client.data, body) {
				t.Errorf("paused %s: %d bytes, %v, want the original data", tc.name, len(client.data), err)
			}
		})
	}
}

func TestSlowStreamsHoldTheMinimum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		coders, b, c := testCoders(t, true), testBudget(t, 1<<30), testChunk(Profile{4, 2}, 14<<20)
		body := testBody(int(c.Size), 2)
		slowAfter := func(fast, grace int, most int64) func(int) {
			return func(at int) {
				if at < fast {
					return
				}
				time.Sleep(time.Second)
				if held := coders.pool.Stats().InUse; at > fast+grace && held > most {
					t.Errorf("%d KiB held at offset %d, want at most %d KiB", held>>10, at, most>>10)
				}
			}
		}
		least := MinWriteMemory(c.Profile, c.Size)
		s := &store{}
		for _, m := range writeFlow(t, coders, c, &pausing{data: body, pause: slowAfter(2<<20, 400_000, least)}, testFlow(t, b, least)) {
			s.files = append(s.files, &memFile{data: m.data})
		}
		client := &pausing{pause: slowAfter(0, 2<<20, BlockSize+32<<10)} // The last block is read with the footer.
		if err := readFlow(coders, c, s, client, 0, c.Size, testFlow(t, b, MinReadMemory), ReadOptions{}); err != nil || !bytes.Equal(client.data, body) {
			t.Errorf("%d bytes, %v, want the original data", len(client.data), err)
		}
	})
}

func TestWaitingForADecoderSlotIsNoDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		coders, c := testCoders(t, true), testChunk(Profile{2, 1}, 1<<20)
		body := testBody(int(c.Size), 3)
		s, f := encodeChunk(t, coders, c, body), testFlow(t, testBudget(t, 1), MinReadMemory)
		s.files[0] = nil
		f.lease.Decoders() <- struct{}{}
		time.AfterFunc(time.Hour, func() { <-f.lease.Decoders() })
		var got bytes.Buffer
		began := time.Now()
		err := readFlow(coders, c, s, &got, 0, c.Size, f, ReadOptions{OnDamage: func(shard int, err error) {
			if shard != 0 {
				t.Errorf("shard %d was reported: %v", shard, err)
			}
		}})
		if err != nil || !bytes.Equal(got.Bytes(), body) || time.Since(began) != time.Hour {
			t.Errorf("%d bytes after %v, %v, want the original data after one hour", got.Len(), time.Since(began), err)
		}
	})
}

// Whatever the speed, the budget and the faults, the files and the bytes are those of a plain stream.
func TestFlowsMatchPlainStreams(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	for range 10 {
		synctest.Test(t, func(t *testing.T) {
			coders, b := testCoders(t, true), testBudget(t, 1<<(20+rng.IntN(10)))
			c := testChunk(Profile{uint8(1 + rng.IntN(9)), uint8(2 + rng.IntN(2))}, 1+rng.IntN(1<<(16+rng.IntN(8))))
			body := testBody(int(c.Size), seed)
			pause := func(int) {
				if rng.IntN(4) == 0 {
					time.Sleep(time.Duration(rng.Int64N(int64(3 * time.Second))))
				}
			}
			s := encodeChunk(t, coders, c, body)
			for j, m := range writeFlow(t, coders, c, &pausing{data: body, pause: pause}, testFlow(t, b, MinWriteMemory(c.Profile, c.Size))) {
				if !bytes.Equal(m.data, s.files[j].data) || m.bad != "" {
					t.Fatalf("%s, %d bytes: shard %d differs; %s", c.Profile, c.Size, j, m.bad)
				}
			}
			rotten := s.files[rng.IntN(len(s.files))].data
			rotten[headerSize+rng.IntN(len(rotten)-headerSize)]++
			s.files[rng.IntN(len(s.files))].block = func(ctx context.Context) bool { <-ctx.Done(); return true }
			off := rng.Int64N(c.Size) * int64(rng.IntN(2))
			n := c.Size - off - rng.Int64N(c.Size-off)*int64(rng.IntN(2))
			client := &pausing{pause: pause}
			if err := readFlow(coders, c, s, client, off, n, testFlow(t, b, MinReadMemory), ReadOptions{}); err != nil || !bytes.Equal(client.data, body[off:off+n]) {
				t.Errorf("%s, %d bytes, range %d+%d: got %d bytes, %v, want the original data",
					c.Profile, c.Size, off, n, len(client.data), err)
			}
		})
	}
}

// BenchmarkShardIO reports the mean size of the shard reads and writes of eight concurrent streams of
// 64 MiB, with the profile 8+4 and a share of 1 GiB.
func BenchmarkShardIO(b *testing.B) {
	coders, bodies, c := testCoders(b, false), testBudget(b, 1<<30), testChunk(Profile{8, 4}, ChunkSize)
	var mu sync.Mutex
	var reads, writes, read, written int64
	for b.Loop() {
		var streams sync.WaitGroup
		for range 8 {
			up, down := testFlow(b, bodies, MinWriteMemory(c.Profile, c.Size)), testFlow(b, bodies, MinReadMemory)
			streams.Go(func() {
				s, sinks := &store{}, writeFlow(b, coders, c, zeroReader{}, up)
				for _, m := range sinks {
					s.files = append(s.files, &memFile{data: m.data})
				}
				if err := readFlow(coders, c, s, io.Discard, 0, c.Size, down, ReadOptions{}); err != nil {
					b.Error(err)
				}
				up.lease.Release()
				down.lease.Release()
				mu.Lock()
				defer mu.Unlock()
				for j, f := range s.files {
					reads, read = reads+f.reads.Load(), read+f.bytes.Load()
					writes, written = writes+int64(sinks[j].writes), written+int64(len(f.data))
				}
			})
		}
		streams.Wait()
	}
	b.ReportMetric(float64(read/reads>>10), "KiB/read")
	b.ReportMetric(float64(written/writes>>10), "KiB/write")
}
