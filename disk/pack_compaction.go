package disk

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
)

// Compaction empties a pack of which less than a quarter is live. It appends verified copies of the
// live entries to the active pack, like a repair, and so writes at most one byte for every three
// deleted ones. The commit of the copies queues the originals as holes. Only reclaim frees
// them: it removes the pack once all its entries are deleted and have no readers.

const (
	// moveBatch and moveEntries limit the bytes and the number of the entries that share one
	// commit. Other appends wait for that commit, and so do the shards that share a lock with its
	// entries.
	moveBatch   = 2 << 20
	moveEntries = 64
	// minSealedEarly is the size from which the active pack is sealed if it is mostly dead.
	minSealedEarly = 1 << 20
)

// quarterOfReserve is the part of the reserve that compaction may use if it frees space.
func quarterOfReserve(reserve uint64) uint64 { return reserve / 4 }

// CompactPacks compacts the packs that are mostly dead. It calls throttle with the number of bytes
// before each step, and stops if that fails. If no pack needs work, it does no I/O. A pack that
// cannot be emptied is retried by a later call, after a growing delay. Calls must not overlap.
func (d *Drive) CompactPacks(ctx context.Context, throttle func(context.Context, int) error) error {
	p := d.packs
	select {
	case <-p.scanned:
	default:
		return nil
	}
	for _, pack := range p.ledger.filter(func(s packState) bool { return s.needsCount() }) {
		if err := throttle(ctx, page); err != nil {
			return err
		}
		if _, err := p.count(ctx, pack); err != nil {
			return err
		}
	}

	var stopped error // by throttle
	pace := func(size int64) error {
		stopped = throttle(ctx, int(size))
		return stopped
	}
	for _, pack := range p.candidates() {
		err := p.compact(ctx, pack, pace)
		if fatal := cmp.Or(stopped, ctx.Err(), d.ctx.Err(), d.faultError()); fatal != nil {
			return errs.Wrap("disk.CompactPacks", fatal)
		}
		if err != nil {
			p.ledger.update(pack, func(s *packState) { s.compaction.schedule() })
			d.log.Warn("failed to compact a pack; will retry", "file", p.path(pack), "cause", err)
		}
	}
	return nil
}

// count reads the rows of a pack, and updates the ledger.
func (p *packs) count(ctx context.Context, pack uint64) (packUsage, error) {
	before := p.ledger.get(pack)
	usage, err := call(ctx, p.d, "disk.CompactPacks", func(context.Context) (u packUsage, err error) {
		if u.size, err = indexedEnd(p.d.store, pack); err != nil {
			return u, err
		}
		err = p.eachExtent(packKey(nsExtent, pack), packLimit(nsExtent, pack), func(r extentRow) bool {
			if r.deleted {
				u.deleted = true
			} else {
				u.live += r.length
			}
			return true
		})
		if u.live < u.size {
			p.warnIfNoHoles()
		}
		return u, err
	})
	if err != nil {
		return usage, err
	}
	if usage.size < 0 {
		p.ledger.remove(pack)
		return usage, nil
	}

	noHoles := p.isKnownToLackHoles()
	p.ledger.updateExisting(pack, func(s *packState) {
		// A previous run may have failed to free the deleted entries.
		if !s.counted && usage.deleted && !s.freeing.isScheduled() && (!noHoles || usage.live == 0) {
			s.freeing.at = time.Now()
		}
		s.counted = true
		s.usage = usage
		s.released -= before.released // Later holes may be missing from the count.
	})
	return usage, nil
}

// candidates returns the packs to compact, starting with the fewest live bytes.
func (p *packs) candidates() []uint64 {
	inUse := p.isInUse()
	list := p.ledger.filter(func(s packState) bool {
		mustWait := s.compaction.isScheduled() && !s.compaction.isDue(inUse)
		return s.usage.live > 0 && s.usage.isMostlyDead() && !mustWait && !s.unknownBytes
	})
	list = slices.DeleteFunc(list, func(pack uint64) bool {
		return pack == p.active.id.Load() && p.active.size.Load() < minSealedEarly
	})
	slices.SortStableFunc(list, func(a, b uint64) int { return cmp.Compare(p.ledger.get(a).usage.live, p.ledger.get(b).usage.live) })
	return list
}

// compact moves the intact entries of a pack. It does nothing if the drive is too full.
func (p *packs) compact(ctx context.Context, pack uint64, pace func(size int64) error) error {
	const op = "disk.CompactPacks"
	d := p.d
	spare, needed := p.spaceForCompaction(pack)
	if fits, err := call(ctx, d, op, func(context.Context) (bool, error) { return d.hasSpace(needed, spare), nil }); !fits {
		return err
	}
	if ok, err := p.prepareCompaction(ctx, pack); !ok {
		return err
	}
	unknown, err := p.hasUnknownBytes(ctx, pack, pace)
	if err != nil {
		return err
	}
	if unknown {
		p.recordUnknownBytes(pack)
		return nil
	}

	d.log.Debug("compacting a pack", "file", p.path(pack))
	before := p.moved.Load()
	damaged, err := p.moveAll(ctx, pack, spare, pace)
	moved := p.moved.Load() - before
	if moved > 0 {
		err = cmp.Or(err, p.reclaim(ctx))
	}
	d.log.Debug("stopped compacting a pack", "file", p.path(pack), "moved", moved, "cause", err)
	if err == nil && damaged > 0 {
		err = errs.E(op, errs.Corrupt, "the pack has damaged or unreadable shards, which stay in it until they are repaired")
	}
	if err == nil {
		_, err = p.count(ctx, pack) // Readers may keep the empty pack from being removed.
	}
	return err
}

// spaceForCompaction returns how much of the reserve the compaction of a pack may use, and how many
// bytes must fit before it starts.
func (p *packs) spaceForCompaction(pack uint64) (spare func(reserve uint64) uint64, needed int64) {
	s := p.ledger.get(pack)
	if p.isKnownToLackHoles() || s.unfreed > 0 {
		// Only the removal of the pack frees space, so an incomplete compaction would just use
		// more.
		return quarterOfReserve, s.usage.live
	}
	return noReserve, min(s.usage.live, moveBatch)
}

// prepareCompaction reports whether a pack is still mostly dead, and then ends the appends to it.
func (p *packs) prepareCompaction(ctx context.Context, pack uint64) (bool, error) {
	const op = "disk.CompactPacks"
	usage, err := p.count(ctx, pack)
	if err != nil || usage.live == 0 || !usage.isMostlyDead() {
		return false, err
	}
	return call(ctx, p.d, op, func(context.Context) (bool, error) {
		p.appends.exclusively(func() {
			if p.active.id.Load() == pack {
				p.active.seal()
			}
		})
		end, err := indexedEnd(p.d.store, pack)
		if err != nil {
			return false, err
		}
		size, err := p.fileSize(pack)
		switch {
		case err != nil:
			return false, err
		case size > end: // see recoverTail
			return false, errs.E(op, errs.Unavailable, "the end of the pack has not been checked yet")
		case size < end:
			p.noticeLoss(pack)
		}
		return true, nil
	})
}

// moveAll moves the intact entries of a pack, and queues repairs for the others, which it counts.
func (p *packs) moveAll(ctx context.Context, pack uint64, spare func(uint64) uint64, pace func(int64) error) (damaged int, err error) {
	err = p.eachLivePage(ctx, pack, func(entries []placed) error {
		for len(entries) > 0 {
			batch, size := cutBatch(entries)
			entries = entries[len(batch):]
			if err := pace(size); err != nil {
				return err
			}
			failed, err := call(ctx, p.d, "disk.CompactPacks", func(context.Context) ([]placed, error) {
				return p.move(batch, size, spare)
			})
			if err == nil && len(failed) > 0 {
				damaged += len(failed)
				err = p.queueRepairs(ctx, failed)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	return damaged, err
}

// cutBatch returns the first entries that share one commit, and their total length.
func cutBatch(entries []placed) (batch []placed, size int64) {
	n := 0
	for n < min(len(entries), moveEntries) && (n == 0 || size+entries[n].length <= moveBatch) {
		size += entries[n].length
		n++
	}
	return entries[:n], size
}

// entryCopy is an entry that was read for a move.
type entryCopy struct {
	placed
	bytes []byte
	// header is the shard's header if the entry is intact, and nil otherwise.
	header *erasure.Header
}

// move appends copies of entries of one pack, whose total length is size. It returns the live
// entries that it has left, because they are damaged or unreadable.
func (p *packs) move(batch []placed, size int64, spare func(uint64) uint64) (failed []placed, _ error) {
	d := p.d
	if !d.grantPackSpace(size, spare) {
		return nil, errs.E("disk.CompactPacks", errs.Full, "drive is full")
	}
	buf := p.pool.Get(int(size))
	defer buf.Release()
	copies, err := p.readEntries(batch, buf.Bytes())
	if err != nil {
		return nil, err
	}

	// Without the locks and this test of the rows, a copy could undo a deletion or a repair.
	defer d.lockShards(len(batch), func(i int) shardChunk { return shardChunk{batch[i].id.Data, batch[i].id.Chunk} })()
	var jobs []*appendJob
	for _, c := range copies {
		old, err := p.currentRow(c.placed)
		switch {
		case err != nil:
			return nil, err
		case old == nil:
		case c.header == nil || matches(c.header, old) != nil:
			failed = append(failed, c.placed)
		default:
			row := *old // The append changes only the extent.
			jobs = append(jobs, &appendJob{rest: c.bytes, old: old, row: &row, isMove: true})
		}
	}
	if len(jobs) == 0 {
		return failed, nil
	}
	// The moves share no commit with uploads, which would otherwise fail with them.
	p.appends.exclusively(func() { p.commit(jobs) })
	if err := jobs[0].err; err != nil {
		return nil, err
	}
	for _, j := range jobs {
		p.moved.Add(j.row.at.length)
	}
	return failed, nil
}

// readEntries reads entries of one pack from the disk into buf, and verifies them.
func (p *packs) readEntries(batch []placed, buf []byte) (copies []entryCopy, _ error) {
	d, name := p.d, p.path(batch[0].pack)
	file, err := d.files.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	for _, at := range batch {
		c := entryCopy{placed: at, bytes: buf[:at.length]}
		buf = buf[at.length:]
		if d.sectors.backoff.isWaiting(fileRange{name, at.offset, at.end()}) {
			copies = append(copies, c)
			continue
		}
		n, err := file.ReadAt(c.bytes, at.offset)
		switch {
		case n == len(c.bytes):
			c.header = p.verifyCopy(c)
		case vfsx.Exhausted(err):
			return nil, err
		case !isEOF(err):
			d.onReadFailed("read", name, err)
		}
		copies = append(copies, c)
	}
	return copies, errs.Wrap("disk.CompactPacks", d.ctx.Err()) // A canceled verification is no damage.
}

// verifyCopy returns the shard's header if every checksum of the entry is valid, and nil otherwise.
// That includes the entry's own checksum, which a move replaces.
func (p *packs) verifyCopy(c entryCopy) *erasure.Header {
	if e := parseEntry(c.bytes, c.end()); e == nil || e.placed != c.placed {
		return nil
	}
	src := plainSource{&entryReader{placed: c.placed, from: shifted{bytes.NewReader(c.bytes), c.offset}}}
	h, err := erasure.ReadHeader(p.d.ctx, src)
	if err != nil || erasure.VerifyShard(p.d.ctx, src, h.Chunk, int(c.id.Index), p.coders) != nil {
		return nil
	}
	return &h
}

// prepareMoves runs between the sync and the commit of the copies of entries. The
// commit releases the originals, which may be the only ones.
func (p *packs) prepareMoves(jobs []*appendJob) error {
	d := p.d
	file, err := d.files.Open(p.path(jobs[0].row.at.pack))
	if err != nil {
		return err
	}
	defer file.Close()
	all := extent{offset: jobs[0].row.at.offset}
	all.length = jobs[len(jobs)-1].row.at.end() - all.offset
	buf := p.pool.Get(int(all.length))
	defer buf.Release()
	if n, err := file.ReadAt(buf.Bytes(), all.offset); int64(n) < all.length {
		return errs.As("disk.CompactPacks", errs.Drive, err)
	}
	for _, j := range jobs {
		if !bytes.HasPrefix(buf.Bytes()[j.row.at.offset-all.offset:], j.rest) {
			return errs.E("disk.CompactPacks", errs.Corrupt, "a copied shard reads back with other bytes")
		}
	}
	if d.location == "" {
		return nil
	}
	// An earlier snapshot of the drive lacks the copies. It must not open with a later one of the
	// database, which would free the originals.
	return d.generation.advance()
}

// hasSpace reports whether size bytes fit into the drive's file system, apart from the part of the
// reserve that spare excludes. Unlike a grant, it does not count them as used.
func (d *Drive) hasSpace(size int64, spare func(reserve uint64) uint64) bool {
	_, avail, known := d.sampleUsage()
	reserve := d.usage.kept()
	return !known || avail >= reserve-spare(reserve)+uint64(size)
}

// grantPackSpace grants space for entries that are appended without a writer, and for their rows.
func (d *Drive) grantPackSpace(size int64, spare func(reserve uint64) uint64) bool {
	return (d.metaUsage == nil || d.grant(d.metaUsage, 0, false, spare)) && d.grant(&d.usage, size, false, spare)
}
