package object

import (
	"bytes"
	"crypto/md5"
	"crypto/sha256"
	"fmt"
	"io"
	"slices"
	"sync"
	"testing"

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

// checkAtRest verifies that g has no open or waiting streams and has released all buffers.
func checkAtRest(t *testing.T, g *hashing) {
	t.Helper()
	g.mu.Lock()
	defer g.mu.Unlock()
	if st := g.pool.Stats(); st.Buffers != 0 || g.open != 0 || len(g.waiting) != 0 || g.spare != 0 {
		t.Errorf("%d buffers were not given back, %d bodies are open, %d wait, %d lanes are spare", st.Buffers, g.open, len(g.waiting), g.spare)
	}
}

// A stream waits so that its blocks can be hashed in one round with those of other streams. It does
// not wait if it has reached its end or if waiting would block its reader.
func TestStreamsAreHashedTogether(t *testing.T) {
	g := &hashing{pool: bufpool.New(bufpool.Options{Poison: true}), lanes: 8}
	waits := func(want ...*hasher) {
		t.Helper()
		g.mu.Lock()
		defer g.mu.Unlock()
		if !slices.Equal(g.waiting, want) {
			t.Fatalf("%d bodies wait, want %d", len(g.waiting), len(want))
		}
	}
	open := func(b []byte) *hasher {
		h := g.new(bytes.NewReader(b), int64(len(b)), nil, false)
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
	all := body(1, hashBeside+8*blockSize)
	for _, lanes := range []int{1, 2, 8} {
		t.Run(fmt.Sprint(lanes, " lanes"), func(t *testing.T) {
			g := &hashing{pool: bufpool.New(bufpool.Options{Poison: true}), lanes: lanes}
			var wg sync.WaitGroup
			for i := range 11 {
				wg.Go(func() {
					for j := range 3 {
						b := all[i+j:][:hashBeside+(i+j)*blockSize/2]
						algos := []checksum.Algorithm{checksum.CRC32C, checksum.SHA256}[:2-i%2]
						// The first writer computes no MD5.
						h := g.new(bytes.NewReader(b), int64(len(b)), algos, i == 0)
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
