package object

import (
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ostraka/ostraka/internal/bufpool"
	"github.com/ostraka/ostraka/internal/md5lanes"
)

const (
	blockSize  = 256 << 10 // bytes per hashed block
	hashBlocks = 8         // maximum pending blocks per stream
	// manyStreams is a threshold on the number of open streams. Once it is reached, each new stream
	// may have only hashBlocks/2 pending blocks, because hashing rounds fill quickly with that many
	// streams. It is also the size from which a hashGroup is full.
	manyStreams = 16
)

// hashScheduler is a scheduler that hashes the blocks of all uploads in progress (streams),
// concurrently with their encoding. Package md5lanes can compute several MD5s side by side, one per
// lane, in little more time than a single one. The scheduler therefore works in rounds, each of
// which hashes one block from each of several streams.
//
// A stream's blocks wait for other streams to fill a round, unless waiting would block the stream's
// reader or delay the end of the stream. If a running round has an unused lane, the blocks always
// wait for that round to finish instead of starting another.
//
// Streams are scheduled in groups, so that a large machine has no lock that all uploads share.
type hashScheduler struct {
	pool   *bufpool.Pool
	groups []hashGroup
}

// hashGroup is a set of streams that are hashed in common rounds.
type hashGroup struct {
	lanes   func(streams int) int // maximum streams per round, given the number of members
	members atomic.Int64          // streams that have joined, and have not finished leaving

	mu      sync.Mutex // guards the fields below
	open    int        // MD5 streams that may add more blocks
	waiting []*hasher  // streams with pending blocks that are not in a round, in FIFO order
	spare   int        // how many more streams the running rounds could have held, in total
}

// hashRound is the set of streams from which one block each is hashed together.
type hashRound struct {
	streams []*hasher
	spare   int // the round's part of hashGroup.spare
}

func newHashScheduler(pool *bufpool.Pool) *hashScheduler {
	// A full group can keep at least two cores busy.
	return newGroupedScheduler(pool, max(runtime.GOMAXPROCS(0)/2, 1), md5lanes.Lanes)
}

func newGroupedScheduler(pool *bufpool.Pool, groups int, lanes func(streams int) int) *hashScheduler {
	s := &hashScheduler{pool: pool, groups: make([]hashGroup, groups)}
	for i := range s.groups {
		s.groups[i].lanes = lanes
	}
	return s
}

// hashBlock is a filled block that is ready to be hashed.
type hashBlock struct {
	bytes   []byte
	release func() // called once the block is hashed
}

// join registers h for concurrent hashing until h.group.leave is called.
func (s *hashScheduler) join(h *hasher) {
	blocks := hashBlocks / 2
	if h.md5 == nil {
		// A stream without MD5 never waits for other streams, so it needs neither them nor many blocks.
		h.group = &hashGroup{}
		h.group.members.Add(1)
	} else {
		g := s.chooseGroup()
		members := g.members.Add(1)
		if g == &s.groups[0] && members <= manyStreams {
			blocks = hashBlocks
		}
		g.mu.Lock()
		g.open++
		g.mu.Unlock()
		h.group = g
	}

	h.scheduler = s
	h.slots = make(chan struct{}, blocks)
	h.pending = make(chan hashBlock, blocks)
}

// chooseGroup returns the first group that is not full, so that the rounds of most groups use all
// lanes. If all are full, it returns the smallest. Concurrent callers can overfill a group, which is
// harmless.
func (s *hashScheduler) chooseGroup() *hashGroup {
	smallest := &s.groups[0]
	for i := range s.groups {
		g := &s.groups[i]
		members := g.members.Load()
		if members < manyStreams {
			return g
		}
		if members < smallest.members.Load() {
			smallest = g
		}
	}
	return smallest
}

// leave marks the end of h's input and blocks until all of its blocks are hashed.
func (g *hashGroup) leave(h *hasher) {
	g.mu.Lock()
	if h.md5 != nil {
		g.open--
	}
	h.ended = true
	g.startRounds()
	g.mu.Unlock()
	for range cap(h.slots) {
		h.slots <- struct{}{}
	}
	g.members.Add(-1)
}

// drain blocks until all of h's pending blocks are hashed. The caller must hold one of h.slots.
func (g *hashGroup) drain(h *hasher) {
	g.mu.Lock()
	h.ended = true
	g.startRounds()
	g.mu.Unlock()
	for range cap(h.slots) - 1 {
		h.slots <- struct{}{}
	}
	for range cap(h.slots) - 1 {
		<-h.slots
	}
	g.mu.Lock()
	h.ended = false
	g.mu.Unlock()
}

// add queues a block. The caller must have acquired one of h.slots for it.
func (g *hashGroup) add(h *hasher, b hashBlock) {
	g.mu.Lock()
	defer g.mu.Unlock()
	h.pending <- b
	switch {
	case h.queued:
	case h.md5 == nil:
		go g.runWithoutMD5(h) // exits when h has no more blocks; leave waits for that
	default:
		g.waiting = append(g.waiting, h)
	}
	h.queued = true
	g.startRounds()
}

// startRounds starts new hashing rounds as long as two conditions hold: g.due reports true, and
// more streams are waiting than the running rounds can take on with their unused lanes. The caller
// must hold mu.
func (g *hashGroup) startRounds() {
	for len(g.waiting) > g.spare && g.due() {
		go g.run(g.take(nil)) // exits when no stream is due; leave waits for its blocks
	}
}

// due reports whether a round should start because waiting would gain nothing or would stall a
// stream. The caller must hold mu.
func (g *hashGroup) due() bool {
	return len(g.waiting) >= max(min(g.width(), g.open), 1) ||
		// Start before a stream's reader runs out of free blocks.
		slices.ContainsFunc(g.waiting, func(h *hasher) bool { return h.ended || len(h.pending) >= cap(h.pending)-2 })
}

// width returns the maximum number of streams in a round that starts now.
func (g *hashGroup) width() int { return g.lanes(int(g.members.Load())) }

// take removes the streams for the next round from the waiting list. It reuses the memory of
// streams. The caller must hold mu.
func (g *hashGroup) take(streams []*hasher) hashRound {
	width := g.width()
	n := min(len(g.waiting), width)
	round := hashRound{streams: append(streams[:0], g.waiting[:n]...), spare: width - n}
	g.waiting = slices.Delete(g.waiting, 0, n)
	g.spare += round.spare
	return round
}

// run hashes rounds until no stream is due.
func (g *hashGroup) run(round hashRound) {
	for {
		hashNextBlocks(round.streams)

		g.mu.Lock()
		g.spare -= round.spare
		for _, h := range round.streams {
			if h.hashed() {
				g.waiting = append(g.waiting, h)
			}
		}
		if !g.due() {
			g.mu.Unlock()
			return
		}
		round = g.take(round.streams)
		g.startRounds()
		g.mu.Unlock()
	}
}

// hashNextBlocks hashes and releases one pending block of each stream.
func hashNextBlocks(streams []*hasher) {
	var blocks [md5lanes.MaxLanes]hashBlock
	var pieces [md5lanes.MaxLanes]md5lanes.Piece
	// Slow checksums cannot be computed side by side like MD5, so compute them in a separate
	// goroutine for each stream.
	var others sync.WaitGroup
	for i, h := range streams {
		b := <-h.pending // never blocks
		blocks[i] = b
		pieces[i] = md5lanes.Piece{Hash: h.md5, Bytes: b.bytes}
		if len(h.slow) > 0 {
			others.Go(func() { h.hashSlow(b.bytes) })
		}
	}
	md5lanes.Write(pieces[:len(streams)])
	others.Wait()

	for _, b := range blocks[:len(streams)] {
		b.release()
	}
}

// runWithoutMD5 hashes the blocks of a stream that has no MD5.
func (g *hashGroup) runWithoutMD5(h *hasher) {
	for more := true; more; {
		b := <-h.pending // never blocks
		h.hashSlow(b.bytes)
		b.release()

		g.mu.Lock()
		more = h.hashed()
		g.mu.Unlock()
	}
}

// hashed frees the slot of a block that has been released, and reports whether h has more blocks.
// The caller must hold h.group.mu.
func (h *hasher) hashed() (more bool) {
	more = len(h.pending) > 0
	h.queued = more
	<-h.slots // h may be closed after this, unless it has more blocks
	return more
}
