package object

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"io"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/bufpool"
	"github.com/ostraka/ostraka/internal/checksum"
)

// readSome reads and discards the next n bytes from h.
func readSome(t *testing.T, h *hasher, n int64) {
	t.Helper()
	if _, err := io.CopyN(io.Discard, struct{ io.Reader }{h}, n); err != nil {
		t.Error(err)
	}
}

func checkMD5(t *testing.T, h *hasher, b []byte) {
	t.Helper()
	sums, err := h.finish()
	if want := md5.Sum(b); err != nil || !bytes.Equal(sums.MD5, want[:]) {
		t.Errorf("%d bytes: MD5 %x, %v; want %x", len(b), sums.MD5, err, want)
	}
}

func fixedLanes(n int) func(int) int { return func(int) int { return n } }

// checkAtRest verifies that s has no open or waiting streams and has released all buffers.
func checkAtRest(t *testing.T, s *hashScheduler) {
	t.Helper()
	if n := s.pool.Stats().Buffers; n != 0 {
		t.Errorf("%d buffers were not released", n)
	}
	for i := range s.groups {
		g := &s.groups[i]
		g.mu.Lock()
		if g.members.Load() != 0 || g.open != 0 || len(g.waiting) != 0 || g.spare != 0 {
			t.Errorf("group %d has %d members, %d open streams, %d waiting streams and %d spare lanes, want 0 of each",
				i, g.members.Load(), g.open, len(g.waiting), g.spare)
		}
		g.mu.Unlock()
	}
}

func TestStreamsOfDifferentGroupsShareNoLock(t *testing.T) {
	s := newGroupedScheduler(bufpool.New(bufpool.Options{}), 2, fixedLanes(8))
	defer s.pool.Close()
	b := body(1, minConcurrentHash)
	var idle []*hasher
	open := func(n int) {
		for range n {
			idle = append(idle, s.newHasher(nil, minConcurrentHash, nil, false))
		}
	}
	open(manyStreams)

	s.groups[0].mu.Lock() // The test hangs if a stream beyond the full group needs this lock.
	h := s.newHasher(bytes.NewReader(b), int64(len(b)), nil, false)
	readSome(t, h, int64(len(b)))
	checkMD5(t, h, b)
	s.groups[0].mu.Unlock()

	open(manyStreams + 4)
	for i := range s.groups {
		if n := s.groups[i].members.Load(); n != manyStreams+2 {
			t.Errorf("group %d has %d members, want %d", i, n, manyStreams+2)
		}
	}
	for _, h := range idle {
		h.close()
	}
	checkAtRest(t, s)
}

// A stream waits so that its blocks can be hashed in one round with those of other streams. It does
// not wait if it has reached its end or if waiting would block its reader.
func TestStreamsAreHashedTogether(t *testing.T) {
	g := newGroupedScheduler(bufpool.New(bufpool.Options{Poison: true}), 1, fixedLanes(8))
	waits := func(want ...*hasher) {
		t.Helper()
		group := &g.groups[0]
		group.mu.Lock()
		defer group.mu.Unlock()
		if !slices.Equal(group.waiting, want) {
			t.Fatalf("%d streams wait, want %d", len(group.waiting), len(want))
		}
	}
	open := func(b []byte) *hasher {
		h := g.newHasher(bytes.NewReader(b), int64(len(b)), nil, false)
		t.Cleanup(h.close)
		return h
	}
	a, b, c := body(1, 2*hashBlocks*blockSize), body(2, 2*blockSize+5), body(3, 2*blockSize)
	first, second, third := open(a), open(b), open(c)

	readSome(t, first, blockSize)
	readSome(t, second, blockSize)
	waits(first, second)
	readSome(t, third, blockSize)
	waits()
	readSome(t, second, blockSize+5)
	checkMD5(t, second, b) // The other streams have no blocks pending.
	// This reads more blocks than the stream can buffer.
	readSome(t, first, int64(len(a)-blockSize))
	checkMD5(t, first, a)
	readSome(t, third, blockSize)
	checkMD5(t, third, c)
	checkAtRest(t, g)
}

func TestHashingManyConcurrentStreams(t *testing.T) {
	all := body(1, minConcurrentHash+8*blockSize)
	widening := func(streams int) int { // as on Zen 5
		if streams < 5 {
			return 2
		}
		return 8
	}
	for name, lanes := range map[string]func(int) int{"1": fixedLanes(1), "2": fixedLanes(2), "8": fixedLanes(8), "2 or 8": widening} {
		t.Run(name+" lanes", func(t *testing.T) {
			g := newGroupedScheduler(bufpool.New(bufpool.Options{Poison: true}), 1, lanes)
			var wg sync.WaitGroup
			for i := range 11 {
				wg.Go(func() {
					for j := range 3 {
						b := all[i+j:][:minConcurrentHash+(i+j)*blockSize/2]
						algos := []checksum.Algorithm{checksum.CRC32C, checksum.SHA256}[:2-i%2]
						// The first writer computes no MD5.
						h := g.newHasher(bytes.NewReader(b), int64(len(b)), algos, i == 0)
						readSome(t, h, int64(len(b)))
						if j == 0 { // Simulate a client that disconnects.
							h.close()
							continue
						}
						sums, err := h.finish()
						wantMD5, wantSHA := md5.Sum(b), sha256.Sum256(b)
						if err != nil || i > 0 && !bytes.Equal(sums.MD5, wantMD5[:]) || len(algos) == 2 && !bytes.Equal(sums.Checksums[1].Value, wantSHA[:]) {
							t.Errorf("body %d of writer %d: %+v, %v; want MD5 %x, SHA-256 %x", j, i, sums, err, wantMD5, wantSHA)
						}
					}
				})
			}
			wg.Wait()
			checkAtRest(t, g)
		})
	}
}

// discardSink is an erasure.Sink that discards its shard.
type discardSink struct{}

func (discardSink) Write(context.Context, []byte) error { return nil }

// stallingReader pauses for longer than the encoder waits for a group, at every fifth read.
type stallingReader struct {
	io.Reader
	reads int
}

func (r *stallingReader) Read(p []byte) (int, error) {
	if r.reads++; r.reads%5 == 0 {
		time.Sleep(3 * time.Second)
	}
	return r.Reader.Read(p[:min(len(p), 200_000)])
}

func TestUploadsAreHashedInTheEncodersBuffers(t *testing.T) {
	b := body(1, 5<<20+77)
	for _, profile := range []erasure.Profile{{Data: 1, Parity: 1}, {Data: 3, Parity: 2}, {Data: 12, Parity: 4}} {
		for _, client := range []string{"fast", "stalling", "disconnected", "without spare memory"} {
			synctest.Test(t, func(t *testing.T) {
				ring, groups := bufpool.New(bufpool.Options{}), bufpool.New(bufpool.Options{Poison: true})
				defer groups.Close()
				g, limit := newGroupedScheduler(ring, 1, fixedLanes(8)), int64(1<<30)
				defer g.newHasher(nil, minConcurrentHash, nil, false).close() // An idle upload makes blocks wait.
				var r io.Reader = bytes.NewReader(b)
				switch client {
				case "stalling":
					r = &stallingReader{Reader: r}
				case "disconnected":
					r = io.LimitReader(r, 4<<20)
				case "without spare memory":
					limit = 1
				}
				c := erasure.Chunk{Data: erasure.NewDataID(), Profile: profile, Size: int64(len(b)), Owner: erasure.Owner{Bucket: 1, Key: []byte("k")}}
				least := erasure.MinWriteMemory(profile, c.Size)
				lease := budget.New(budget.Config{Limits: [budget.Kinds]budget.Limit{{Cost: budget.Cost{Bytes: limit}}}}).
					Charge(budget.Downloads, budget.Owner{}, budget.Cost{Bytes: least})
				defer lease.Release()
				h := g.newHasher(r, c.Size, nil, false)
				e := erasure.NewEncoder(erasure.Options{Coders: erasure.NewCoders(groups)})
				sinks := slices.Repeat([]erasure.Sink{discardSink{}}, profile.N())
				if _, err := e.EncodeFlow(t.Context(), c, withoutCopy(h), len(sinks), sinks, erasure.NewFlow(lease, least)); (err != nil) != (client == "disconnected") {
					t.Errorf("%v, %s: %v", profile, client, err)
				} else if err == nil {
					checkMD5(t, h, b)
				}
				h.close()
				synctest.Wait()
				if copies, s := ring.Stats().Gets, groups.Stats(); copies != 0 || s.Buffers != 0 || limit == 1 && s.PeakInUse > least {
					t.Errorf("%v, %s: %d blocks were copied; the encoder's buffers: %+v, and a stripe has %d bytes", profile, client, copies, s, least)
				}
			})
		}
	}
}
