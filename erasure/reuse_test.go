package erasure

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/ostraka/ostraka/internal/errs"
)

// With ReuseBlocks, a shard is rebuilt exactly if, in each stripe, either its own block or any k blocks
// are intact.
func TestRebuildReusesOnlyIntactBlocks(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	rng, coders := rand.New(rand.NewPCG(seed, 1)), newTestCoders(t)
	for round := range 40 {
		p := []Profile{{1, 1}, {2, 1}, {2, 2}, {3, 1}}[round%4]
		stripe, stripes := int(p.Data)*BlockSize, 1+rng.IntN(6)
		size := (stripes-1)*stripe + []int{1, 77, 1 + rng.IntN(stripe), stripe}[rng.IntN(4)]
		c, target := testChunk(p, size), rng.IntN(p.N())
		s := encodeChunk(t, coders, c, testBody(size, 5))
		want, recoverable := bytes.Clone(s.files[target].data), true
		for block := range stripes {
			damaged := int(p.Parity) + btoi(rng.IntN(8) == 0)
			for _, j := range rng.Perm(p.N())[:damaged] {
				s.files[j].data[headerSize+block*BlockSize] ^= 1
				recoverable = recoverable && (j != target || damaged == int(p.Parity))
			}
		}
		out := newSink()
		err := Rebuild(t.Context(), c, s.open, map[int]Sink{target: out}, ReadOptions{Coders: coders, ReuseBlocks: true})
		if recoverable && (err != nil || !bytes.Equal(out.data, want)) || !recoverable && !errs.Is(err, errs.Corrupt) {
			t.Fatalf("shard %d of %d bytes with %v: recoverable %v, equal %v, error %v", target, size, p, recoverable, bytes.Equal(out.data, want), err)
		}
	}
}
