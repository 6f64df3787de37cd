package object

import (
	"slices"
	"sync"

	"github.com/ostraka/ostraka/internal/bufpool"
	"github.com/ostraka/ostraka/internal/md5lanes"
)

const (
	blockSize  = 256 << 10 // bytes that are hashed at a time
	hashBlocks = 8         // blocks of one body on their way to that, at most
	manyBodies = 16        // from so many on they have half as many blocks each: another body is never far
)

// hashing hashes the blocks of all bodies that are being written, beside their encoding. Several MD5s at once take hardly longer than one (see
// md5lanes), so it works in rounds, each of which takes one block of as many bodies as there are lanes. The blocks of one body wait for those of
// others as long as neither its reader nor its end does, and in any case for a round under way that has a lane to spare.
type hashing struct {
	pool  *bufpool.Pool
	lanes int // bodies in a round, at most

	mu      sync.Mutex // guards the fields below
	open    int        // bodies with an MD5 of which more blocks may come
	waiting []*hasher  // have blocks and are in no round; who came first is first
	spare   int        // lanes that the rounds under way do not use
}

func newHashing(pool *bufpool.Pool) *hashing { return &hashing{pool: pool, lanes: md5lanes.Lanes()} }

// hashBlock is a block that was filled.
type hashBlock struct {
	buf *bufpool.Buf
	n   int
}

func (b hashBlock) bytes() []byte { return b.buf.Bytes()[:b.n] }

// join has the blocks of h hashed here, until leave.
func (g *hashing) join(h *hasher) {
	n := hashBlocks
	g.mu.Lock()
	if h.md5 == nil || g.open >= manyBodies { // what waits for nobody needs no more, either
		n /= 2
	}
	if h.md5 != nil {
		g.open++
	}
	g.mu.Unlock()
	h.beside, h.places, h.full = g, make(chan struct{}, n), make(chan hashBlock, n)
}

// leave says that no more blocks of h come, and returns when all are hashed.
func (g *hashing) leave(h *hasher) {
	g.mu.Lock()
	if h.md5 != nil {
		g.open--
	}
	h.ended = true
	g.begin()
	g.mu.Unlock()
	for range cap(h.places) {
		h.places <- struct{}{}
	}
}

// add takes over a block, which has its place.
func (g *hashing) add(h *hasher, b hashBlock) {
	g.mu.Lock()
	defer g.mu.Unlock()
	h.full <- b
	switch {
	case h.queued:
	case h.md5 == nil:
		go g.runAlone(h) // ends when h has no more blocks, for which leave waits
	default:
		g.waiting = append(g.waiting, h)
	}
	h.queued = true
	g.begin()
}

// begin begins rounds for what is due, and has no lane in those under way. The caller holds mu.
func (g *hashing) begin() {
	for len(g.waiting) > g.spare && g.due() {
		go g.run(g.take(nil)) // ends when nothing is due; leave waits for its blocks
	}
}

// due reports whether waiting longer gains nothing, or would hold somebody up. The caller holds mu.
func (g *hashing) due() bool {
	return len(g.waiting) >= max(min(g.lanes, g.open), 1) ||
		slices.ContainsFunc(g.waiting, func(h *hasher) bool { return h.ended || len(h.full) >= cap(h.full)-2 }) // which leaves its reader room
}

// take appends the bodies of the next round to round, which is empty. The caller holds mu.
func (g *hashing) take(round []*hasher) []*hasher {
	n := min(len(g.waiting), g.lanes)
	round = append(round, g.waiting[:n]...)
	g.waiting = slices.Delete(g.waiting, 0, n)
	g.spare += g.lanes - n
	return round
}

// run hashes one round after the other.
func (g *hashing) run(round []*hasher) {
	blocks, pieces := make([]hashBlock, g.lanes), make([]md5lanes.Piece, g.lanes)
	for len(round) > 0 {
		var others sync.WaitGroup // slow checksums have no lanes: each takes a core, if there is one
		for i, h := range round {
			blocks[i] = <-h.full // there is one
			pieces[i] = md5lanes.Piece{Hash: h.md5, Bytes: blocks[i].bytes()}
			if len(h.slow) > 0 {
				others.Go(func() { h.hashSlow(blocks[i].bytes()) })
			}
		}
		md5lanes.Write(pieces[:len(round)])
		others.Wait()

		g.mu.Lock()
		g.spare -= g.lanes - len(round)
		for i, h := range round {
			if h.hashed(blocks[i]) {
				g.waiting = append(g.waiting, h)
			}
		}
		if round = round[:0]; g.due() {
			round = g.take(round)
			g.begin()
		}
		g.mu.Unlock()
	}
}

// runAlone hashes the blocks of a body without an MD5.
func (g *hashing) runAlone(h *hasher) {
	for more := true; more; {
		b := <-h.full // there is one
		h.hashSlow(b.bytes())
		g.mu.Lock()
		more = h.hashed(b)
		g.mu.Unlock()
	}
}

// hashed gives b back, and reports whether h has more blocks. The caller holds the lock of h.beside.
func (h *hasher) hashed(b hashBlock) (more bool) {
	more = len(h.full) > 0
	h.queued = more
	b.buf.Release()
	<-h.places // from here on h may be gone, unless it has more
	return more
}
