package erasure

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/bufpool"
	"github.com/ostraka/ostraka/internal/errs"
)

// segment is a run of stripes [a, b) that is being read from the shards. All of its reads request
// the same blocks, each from a different shard.
type segment struct {
	r        *ChunkReader
	a, b     int
	from, to int64  // the requested byte range of the chunk
	want     []bool // by shard index: whether that shard's blocks are needed
	wanted   int
	hits     map[int]cacheHit // by block number in the chunk
	fetching context.Context
	began    time.Time
	event    chan struct{} // capacity 1; signaled when a read finishes
	decoded  *bufpool.Buf
	// blocks is set by segment.collect. It is indexed by stripe, then by shard. Blocks that are not
	// needed are nil.
	blocks [][]byte
	// asRead has one entry for each entry of s.blocks. It is true if the block was read from a
	// shard, and false if it was cached or decoded.
	asRead   []bool
	emitting int // number in the chunk of the block that emit is writing

	// The following are set only for a segment of a Flow.
	flow     *Flow
	charged  int64 // bytes that are counted in flow.meter
	single   bool  // the segment is one block, and has memory only for that; see mayWiden
	widened  bool  // charged now allows for a whole stripe
	decoding bool  // the segment holds a decoder slot

	// Guarded by r.mu.
	tries    []*attempt // by shard; nil if no read was started
	served   bool       // enough reads have finished
	finished bool
}

type cacheHit struct {
	p       []byte
	release func()
}

// attempt is one read of a shard's blocks for a segment.
type attempt struct {
	began time.Time
	ended bool
	late  bool // the read was hedged
	buf   *bufpool.Buf
	data  []byte // the blocks
	err   error

	// Once the read has finished, the fields below are used only by the goroutine that collects and
	// emits the segment.
	blocks []verdict // by stripe
	table  []byte    // checksums
}

// verdict is the verification state of a block that was read. A block is verified just before it is
// used for decoding or written out. Verifying that late is cheap, because writing the block loads
// it into the CPU cache anyway.
type verdict uint8

const (
	unverified verdict = iota
	intact
	corrupt
)

// has reports whether the block was read and is not known to be corrupt.
func (t *attempt) has(stripe int) bool {
	return t != nil && t.ended && t.err == nil && t.blocks[stripe] != corrupt
}

// start consults the cache and starts reading the preferred shards.
func (s *segment) start(ctx context.Context) {
	r := s.r
	s.fetching = ctx
	s.began = time.Now()
	s.tries = make([]*attempt, r.g.n)
	toRead := slices.Clone(s.want)
	for j, want := range s.want {
		if want {
			s.wanted++
			toRead[j] = !s.loadFromCache(j)
		}
	}
	if !slices.Contains(toRead, true) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.single {
		// Reading other shards costs k times the memory and I/O, so even a slow shard is preferred.
		// If it cannot be used, collect reads the others.
		x := r.shards[slices.Index(toRead, true)]
		if !x.failed && (x.hanging == 0 || len(s.candidates()) <= r.g.k) {
			s.launch(x)
		}
		return
	}
	direct := s.wanted < r.g.k
	for j, a := range toRead {
		direct = direct && (!a || r.shards[j].healthy())
	}
	if direct {
		for j, a := range toRead {
			if a {
				s.launch(r.shards[j])
			}
		}
		return
	}
	list := s.candidates()
	if s.wanted < r.g.k { // prefer the shards that hold the requested data
		slices.SortStableFunc(list, func(x, y *shard) int { return btoi(toRead[y.index]) - btoi(toRead[x.index]) })
	} else if first := list[:min(r.g.k, len(list))]; !slices.ContainsFunc(first, func(x *shard) bool { return !s.want[x.index] }) {
		// Nothing will be decoded, so cached shards need not be read.
		list = slices.DeleteFunc(slices.Clone(first), func(x *shard) bool { return !toRead[x.index] })
	}
	for _, x := range list[:min(r.g.k, len(list))] {
		s.launch(x)
	}
}

// loadFromCache fetches the blocks of data shard j from the cache and reports whether all were
// cached.
func (s *segment) loadFromCache(j int) bool {
	r := s.r
	if r.o.Cache == nil || j >= r.g.k {
		return false
	}
	all := true
	for t := s.a; t < s.b; t++ {
		if r.g.content(t, j) == 0 {
			continue
		}
		hit, ok := r.lookUpBlock(t, j)
		if !ok {
			all = false
			continue
		}
		if s.hits == nil {
			s.hits = make(map[int]cacheHit)
		}
		s.hits[t*r.g.k+j] = hit
	}
	return all
}

// lookUpBlock returns data shard j's block of stripe t, if the block cache has it.
func (r *ChunkReader) lookUpBlock(t, j int) (cacheHit, bool) {
	if r.o.Cache == nil {
		return cacheHit{}, false
	}
	p, release, ok := r.o.Cache.Get(r.c.Data, r.c.Index, uint32(t*r.g.k+j))
	if ok && len(p) != r.g.content(t, j) {
		release()
		return cacheHit{}, false
	}
	return cacheHit{p, release}, ok
}

// candidates lists the usable shards that have not been tried, best first. The caller holds r.mu.
func (s *segment) candidates() []*shard {
	list := make([]*shard, 0, len(s.r.order))
	for _, healthy := range []bool{true, false} {
		for _, x := range s.r.order {
			if !x.failed && s.tries[x.index] == nil && x.healthy() == healthy {
				list = append(list, x)
			}
		}
	}
	return list
}

// launch starts reading the segment's blocks from x. The caller holds r.mu.
func (s *segment) launch(x *shard) {
	t := &attempt{began: time.Now()}
	s.tries[x.index] = t
	s.r.coders.spawn(func() {
		res := s.r.fetch(s.fetching, x, s.a, s.b)
		s.deliver(x, t, res)
	})
}

// deliver stores the result of a read. If the segment is already finished, it releases the buffer.
func (s *segment) deliver(x *shard, t *attempt, res attempt) {
	s.r.mu.Lock()
	defer s.r.mu.Unlock()
	if t.late {
		s.r.coders.late.Add(-1)
		x.hanging--
		if res.err == nil && !s.served && !s.finished {
			// This read was late, but the hedged reads of other shards were no faster. Either all
			// drives or this process were slow, so do not count the delay against this shard.
			x.hedged--
		}
	}
	t.ended, t.data, t.blocks, t.table, t.err = true, res.data, res.blocks, res.table, res.err
	if s.finished {
		if res.buf != nil {
			res.buf.Release()
		}
		return
	}
	t.buf = res.buf
	signal(s.event)
}

// collect waits until all requested blocks have been read or can be decoded, and then decodes the
// missing ones. It reads further shards when one fails or is late. If segment.emit later finds a
// damaged block, collect is called again.
func (s *segment) collect(ctx context.Context) error {
	r := s.r
	hedge := r.hedgeAfter() * mebibytes(s.b-s.a)
	var timer *time.Timer
	for {
		r.mu.Lock()
		now := time.Now()
		wait := s.hedge(now, hedge)
		short, lost := s.assess()
		var slots chan struct{} // not nil while the segment waits for a decoder slot
		if short > 0 {
			var ok bool
			if ok, slots = s.mayWiden(); !ok {
				short = 0
			}
		}
		for _, x := range s.candidates() {
			if short <= 0 {
				break
			}
			s.launch(x)
			short--
			if hedge > 0 && (wait == 0 || wait > hedge) {
				wait = hedge
			}
		}
		complete := s.complete()
		s.served = complete
		r.mu.Unlock()
		if complete {
			if !s.verifyDecodeInputs() {
				continue
			}
			return s.decode()
		}
		if err := ctx.Err(); err != nil {
			return errs.Wrap("erasure.read", err)
		}
		if lost >= 0 {
			return r.tooFewShardsError("erasure.read", s.badBlocks(lost))
		}
		var expired <-chan time.Time
		if wait > 0 {
			if timer == nil {
				timer = time.NewTimer(wait)
				defer timer.Stop()
			} else {
				timer.Reset(wait)
			}
			expired = timer.C
		}
		select {
		case <-s.event:
		case <-expired:
		case slots <- struct{}{}:
			s.decoding = true
		case <-ctx.Done():
			return errs.Wrap("erasure.read", ctx.Err())
		}
	}
}

// mebibytes returns the size of a read of the given number of blocks, in the unit of the latency
// estimate.
func mebibytes(blocks int) time.Duration { return time.Duration((blocks*BlockSize + 1<<20 - 1) >> 20) }

// hedge marks overdue reads as late and returns the time until the next read is overdue, or 0 if
// there is none. The caller holds r.mu.
func (s *segment) hedge(now time.Time, after time.Duration) time.Duration {
	var next time.Duration
	if after <= 0 {
		return 0
	}
	for j, t := range s.tries {
		if t == nil || t.ended || t.late {
			continue
		}
		left := t.began.Add(after).Sub(now)
		if left <= 0 {
			t.late = true
			s.r.coders.late.Add(1)
			s.r.shards[j].hedged++
			s.r.shards[j].hanging++
		} else if next == 0 || left < next {
			next = left
		}
	}
	return next
}

// covered reports whether shard j's block of stripe t is available. The caller holds r.mu.
func (s *segment) covered(t, j int) bool {
	if _, hit := s.hits[t*s.r.g.k+j]; hit && j < s.r.g.k {
		return true
	}
	if j < s.r.g.k && s.r.g.content(t, j) == 0 && !s.r.shards[j].rebuilt {
		return true // the block contains only padding
	}
	return s.tries[j].has(t - s.a)
}

// tally summarizes the state of stripe t. The caller holds r.mu. The results are:
//
//   - good: the number of blocks that are available
//   - coming: the number of blocks that are being read and are not overdue
//   - late: the number of blocks whose read is overdue
//   - served: the requested blocks, or any k blocks, are available
//   - direct: all missing requested blocks are being read, and none is overdue
//   - mayArrive: all missing requested blocks are being read
func (s *segment) tally(t int) (good, coming, late int, served, direct, mayArrive bool) {
	for _, x := range s.tries {
		switch {
		case x == nil:
		case x.has(t - s.a):
			good++
		case !x.ended && x.late:
			late++
		case !x.ended:
			coming++
		}
	}
	served, direct, mayArrive = true, true, true
	for j, want := range s.want {
		if want && !s.covered(t, j) {
			served = false
			x := s.tries[j]
			mayArrive = mayArrive && x != nil && !x.ended
			direct = direct && x != nil && !x.ended && !x.late
		}
	}
	return good, coming, late, served || good >= s.r.g.k, direct, mayArrive
}

// assess returns two values. The first is the number of additional shards to read. The second is
// the index of a stripe that can no longer be recovered, or −1 if there is none. The caller holds
// r.mu.
func (s *segment) assess() (short, lost int) {
	k, spare := s.r.g.k, len(s.candidates())
	lost = -1
	for t := s.a; t < s.b; t++ {
		good, coming, late, served, direct, mayArrive := s.tally(t)
		if served || direct {
			continue
		}
		short = max(short, k-good-coming)
		if !mayArrive && good+coming+late+spare < k {
			lost = t
		}
	}
	return short, lost
}

// complete reports whether the requested blocks of every stripe are available or can be decoded.
// The caller holds r.mu.
func (s *segment) complete() bool {
	for t := s.a; t < s.b; t++ {
		if _, _, _, served, _, _ := s.tally(t); !served {
			return false
		}
	}
	return true
}

// badBlocks returns the errors of the shards whose block of stripe t is unreadable or corrupt.
func (s *segment) badBlocks(t int) map[int]error {
	s.r.mu.Lock()
	defer s.r.mu.Unlock()
	bad := make(map[int]error)
	for j, x := range s.tries {
		switch {
		case x == nil || !x.ended:
		case x.err != nil:
			bad[j] = x.err
		case x.blocks[t-s.a] == corrupt:
			bad[j] = errBlock
		}
	}
	return bad
}

var errBlock = errs.E("erasure.read", errs.Corrupt, "checksum mismatch in a shard block")

// verify reports whether the block read from shard j for stripe t matches its checksum.
func (s *segment) verify(j, t int) bool {
	x := s.tries[j]
	v := &x.blocks[t-s.a]
	if *v == unverified {
		*v = intact
		if !s.r.verifyBlock(s.r.shards[j], t, s.part(x.data, t), x.table) {
			*v = corrupt
		}
	}
	return *v == intact
}

// verifyBlock reports whether p, the block of x for stripe t, matches its checksum in table. If not,
// it reports the damage. The shard stays in use, because its other blocks may be intact and needed.
func (r *ChunkReader) verifyBlock(x *shard, t int, p, table []byte) bool {
	if r.o.Unverified || blockSum(r.c.Shard(x.index), t, p) == getSum(table[t*sumSize:]) {
		return true
	}
	r.reportDamage(x, errBlock)
	return false
}

// verifyDecodeInputs verifies the blocks of every stripe that needs decoding and reports whether
// all are intact.
func (s *segment) verifyDecodeInputs() bool {
	s.r.mu.Lock()
	var use [][2]int
	for t := s.a; t < s.b; t++ {
		isMissing := false
		for j, want := range s.want {
			isMissing = isMissing || want && !s.covered(t, j)
		}
		for j, x := range s.tries {
			if isMissing && x.has(t-s.a) {
				use = append(use, [2]int{j, t})
			}
		}
	}
	s.r.mu.Unlock()
	fit := true
	for _, u := range use {
		fit = s.verify(u[0], u[1]) && fit
	}
	return fit
}

// decode gathers the wanted blocks, and computes those that were not read.
func (s *segment) decode() error {
	r := s.r
	r.mu.Lock() // later results are ignored
	tries := make([]attempt, r.g.n)
	for j, t := range s.tries {
		if t != nil && t.ended {
			tries[j] = *t
		}
	}
	var missing [][2]int
	s.blocks, s.asRead = make([][]byte, (s.b-s.a)*r.g.n), make([]bool, (s.b-s.a)*r.g.n)
	for t := s.a; t < s.b; t++ {
		for j, want := range s.want {
			if !want {
				continue
			}
			at := (t-s.a)*r.g.n + j
			place := &s.blocks[at]
			if hit, ok := s.hits[t*r.g.k+j]; ok && j < r.g.k {
				*place = hit.p
			} else if tries[j].has(t - s.a) {
				*place, s.asRead[at] = s.part(tries[j].data, t), true
			} else if !s.covered(t, j) {
				missing = append(missing, [2]int{t, j})
			}
		}
	}
	r.mu.Unlock()
	if len(missing) == 0 {
		return nil
	}

	size := 0
	for _, l := range missing {
		size += r.g.span(l[0], l[0]+1)
	}
	if s.decoded != nil {
		// The buffer is left from an earlier call, after which s.emit found a damaged block.
		s.decoded.Release()
	}
	s.decoded = r.coders.pool.Get(size)
	room := s.decoded.Bytes()
	for i := 0; i < len(missing); {
		t := missing[i][0]
		shards, required := make([][]byte, r.g.n), make([]bool, r.g.n)
		for j := range shards {
			if tries[j].has(t-s.a) && tries[j].blocks[t-s.a] == intact {
				// skip blocks that arrived after verifyDecodeInputs
				shards[j] = s.part(tries[j].data, t)
			}
		}
		stored := r.g.span(t, t+1)
		for ; i < len(missing) && missing[i][0] == t; i++ {
			j := missing[i][1]
			shards[j], required[j] = room[:0:stored], true
			s.blocks[(t-s.a)*r.g.n+j] = room[:stored]
			room = room[stored:]
		}
		if err := r.coders.reconstruct(r.c.Profile, shards, required); err != nil {
			return err
		}
	}
	return nil
}

// part returns the block of stripe t. The first argument holds one shard's blocks for the whole
// segment.
func (s *segment) part(data []byte, t int) []byte {
	at := (t - s.a) * BlockSize
	return data[at : at+s.r.g.span(t, t+1)]
}

// errDamaged means that segment.emit found a damaged block. segment.collect must then be called
// again for the rest of the segment.
var errDamaged = errors.New("a block is damaged")

// emit verifies the requested bytes, writes them in order, and offers uncached blocks to the cache.
// After errDamaged, the next call resumes at the same offset.
func (s *segment) emit(w io.Writer) error {
	r := s.r
	for t := s.a; t < s.b; t++ {
		for j := range r.g.k {
			at := (t-s.a)*r.g.n + j
			n := r.g.content(t, j)
			if !s.want[j] || n == 0 {
				continue
			}
			start := r.g.bodyOff(t, j)
			lo, hi := max(s.from-start, 0), min(s.to-start, int64(n))
			if lo >= hi {
				continue
			}
			block := t*r.g.k + j
			_, hit := s.hits[block]
			if s.asRead[at] && !s.verify(j, t) {
				return errDamaged
			}
			p := s.blocks[at][:n]
			if !hit && r.o.Cache != nil {
				r.o.Cache.Put(r.c.Data, r.c.Index, uint32(block), p)
			}
			s.emitting = block
			if err := writeFull(w, p[lo:hi]); err != nil {
				return err
			}
			s.from = start + hi
		}
	}
	return nil
}

// writeFull writes p to the destination of a download.
func writeFull(w io.Writer, p []byte) error {
	n, err := w.Write(p)
	if err == nil && n < len(p) {
		err = io.ErrShortWrite
	}
	return errs.Wrap("erasure.WriteRange", err)
}

// finish releases the segment's buffers. Reads in flight release theirs when they return.
func (s *segment) finish() {
	for _, hit := range s.hits {
		hit.release()
	}
	s.hits = nil
	s.r.mu.Lock()
	s.finished = true
	for _, t := range s.tries {
		if t != nil && t.buf != nil {
			t.buf.Release()
			t.buf = nil
		}
	}
	s.r.mu.Unlock()
	if s.decoded != nil {
		s.decoded.Release()
		s.decoded = nil
	}
	if s.flow != nil {
		s.flow.meter.Give(s.charged)
		if s.decoding {
			<-s.flow.lease.Decoders()
		}
		s.charged, s.decoding = 0, false
	}
}

// fetch reads blocks [a, b) of x.
func (r *ChunkReader) fetch(ctx context.Context, x *shard, a, b int) attempt {
	src, err := r.acquire(ctx, x)
	if err != nil {
		return attempt{err: err}
	}
	defer r.done(x)

	// The last blocks and the footer are read together, so a small shard takes a single read.
	stored, foot := r.g.span(a, b), 0
	table := r.tableOf(x)
	var footerRead sync.WaitGroup
	var footerErr error
	switch _, remote := src.(PendingSource); {
	case table != nil || r.o.Unverified:
	case b == r.g.blocks():
		foot = r.g.footerLen()
	case remote:
		footerRead.Go(func() { table, footerErr = r.readTable(ctx, x, src) })
	default:
		if table, err = r.readTable(ctx, x, src); err != nil {
			return attempt{err: err}
		}
	}

	buf := r.coders.pool.Get(stored + foot)
	began := time.Now()
	err = readFull(ctx, src, buf.Bytes(), r.g.blockOff(a))
	footerRead.Wait()
	if footerErr != nil { // readTable has recorded the failure.
		buf.Release()
		return attempt{err: footerErr}
	}
	if err != nil {
		buf.Release()
		if ctx.Err() == nil {
			r.fail(x, err, false)
		}
		return attempt{err: err}
	}
	r.coders.latency.observe(time.Since(began) / mebibytes(b-a))
	if foot > 0 {
		if table, err = r.setTable(x, buf.Bytes()[stored:]); err != nil {
			buf.Release()
			return attempt{err: err}
		}
	}

	r.mu.Lock()
	x.errors = 0
	r.mu.Unlock()
	return attempt{buf: buf, data: buf.Bytes()[:stored], blocks: make([]verdict, b-a), table: table}
}

// reportDamage reports damage to OnDamage without marking the shard as failed.
func (r *ChunkReader) reportDamage(x *shard, err error) {
	r.mu.Lock()
	report := !x.reported && r.o.OnDamage != nil
	x.reported = x.reported || report
	r.mu.Unlock()
	if report {
		r.o.OnDamage(x.index, err)
	}
}

func (r *ChunkReader) tableOf(x *shard) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	return x.table
}

// readTable reads the footer of x and returns its checksum table. Concurrent callers share a single
// read.
func (r *ChunkReader) readTable(ctx context.Context, x *shard, src Source) ([]byte, error) {
	select {
	case x.footerLock <- struct{}{}:
		defer func() { <-x.footerLock }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if table := r.tableOf(x); table != nil {
		return table, nil
	}
	buf := r.coders.pool.Get(r.g.footerLen())
	defer buf.Release()
	if err := readFull(ctx, src, buf.Bytes(), r.g.footerOff()); err != nil {
		if ctx.Err() == nil {
			r.fail(x, err, false)
		}
		return nil, err
	}
	return r.setTable(x, buf.Bytes())
}

// setTable verifies a footer and stores its checksum table. A bad footer makes the whole shard
// unusable, because no block can be verified.
func (r *ChunkReader) setTable(x *shard, footer []byte) ([]byte, error) {
	table, err := decodeFooter(footer, r.c, x.index)
	if err != nil {
		r.fail(x, err, true)
		return nil, err
	}
	table = slices.Clone(table)
	r.mu.Lock()
	x.table = table
	r.mu.Unlock()
	return table, nil
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}
