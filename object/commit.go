package object

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
)

// operation returns the commit operation that persists and pins the written data.
func (w *stagedData) operation(loc *keyLocation) metadata.Operation {
	o := metadata.Operation{ID: newOpID(), SingleUse: true, Persist: w.persist, Need: w.quorum,
		WithBody: w.fullCopies, Query: w.query, Unwritten: w.unwritten}
	if !w.data.Inline() {
		o.Lacking = func() bool { return w.lost.Load() || w.unpinned.Load() }
	}
	if len(w.later) > 0 {
		o.Pin = func(ctx context.Context, b metadata.Ballot) error { return w.pin(ctx, loc, b) }
	}
	w.annotations.join(&o)
	return o
}

// commit runs the record update that references the written data. If the update definitely failed,
// commit deletes the data. If some shards were lost, the register protocol durably queues their
// repair once all members have responded or timed out.
func (w *stagedData) commit(ctx context.Context, op string, loc *keyLocation, d decideFunc) (outcome, error) {
	done, err := w.s.updateBody(ctx, op, loc, w.addr, w.operation(loc), d, w)
	switch {
	case err == nil:
		w.s.scheduleRelease(w)
		w.annotations.release()
		return done, nil
	case mayHaveCommitted(err):
		// The record may reference the data, so the data must be kept. Only a consensus round on
		// the record can tell, and orphan collection runs one later.
		w.s.scheduleRelease(w)
		w.annotations.release()
		return outcome{}, err
	}
	w.abort()
	return outcome{}, err
}

// mayHaveCommitted reports whether a commit that returned err may have taken effect or still may.
func mayHaveCommitted(err error) bool {
	k := errs.KindOf(err)
	return k == errs.Unknown || k == errs.Internal
}

// pin makes the shards of every chunk after the first durable, and protects them from garbage
// collection for the round with ballot b. It succeeds if each chunk reaches its shard quorum.
func (w *stagedData) pin(ctx context.Context, loc *keyLocation, b metadata.Ballot) error {
	have := make([]atomic.Int32, len(w.later))
	w.unpinned.Store(false)
	var hint sync.Map
	var stale atomic.Bool
	n := w.data.Profile.N()
	each(len(w.later)*n, driveConcurrency, func(i int) {
		c, j := &w.later[i/n], i%n
		if c.writers[j] == nil {
			w.unpinned.Store(true)
			return
		}
		num := c.drive(j)
		d, ok := w.s.drives.Shards(num)
		if !ok {
			w.unpinned.Store(true)
			return
		}
		ctx, cancel := context.WithTimeout(ctx, persistTimeout)
		defer cancel()
		r, err := d.Pin(ctx, &metadata.PinRequest{
			Header: metadata.Header{Drive: num, Partition: c.group.Partition, Epoch: c.group.Epoch, BucketEpoch: loc.bucket.Epoch},
			Data:   w.data.ID, Chunk: c.index, Ballot: b})
		if err == nil && r.Have {
			have[i/n].Add(1)
			return
		}
		w.unpinned.Store(true)
		if errs.Is(err, errs.Stale) {
			stale.Store(true)
		}
		hint.Store(i/n, err)
	})
	for i := range w.later {
		if got := int(have[i].Load()); got < w.later[i].quorum {
			cause, _ := hint.Load(i)
			err, _ := cause.(error)
			kind := errs.Unavailable
			if stale.Load() {
				kind = errs.Stale // the chunk's partition may have changed members
			}
			return &errs.Error{Op: "object.pin", Kind: kind, Err: err,
				Msg: fmt.Sprintf("only %d shards of chunk %d are durable, but %d are required", got, i+1, w.later[i].quorum)}
		}
	}
	return nil
}

// followLayout updates the shard locations of w to match the partition members in layout l. A shard on a
// drive that is no longer a member counts as lost. Such a shard is not uploaded again: the commit
// queues a repair, which rebuilds the shard on the new member. followLayout returns an Unavailable error
// if too few shards remain.
func (w *stagedData) followLayout(l *placement.Layout) error {
	if w.data.Inline() {
		return nil // inline shards are indexed by position and sent with every Prepare
	}
	if err := w.followChunk(&w.first, l); err != nil {
		return err
	}
	for i := range w.later {
		if err := w.followChunk(&w.later[i].chunkShards, l); err != nil {
			return err
		}
	}
	return nil
}

func (w *stagedData) followChunk(c *chunkShards, l *placement.Layout) error {
	next := l.Group(c.group.Partition)
	if next.Epoch <= c.group.Epoch {
		return nil
	}
	persist := slices.Clone(w.persist) // calls from the previous epoch may still read the old slice
	left := 0
	for j, sw := range c.writers {
		if sw == nil {
			continue
		}
		if pos := c.positions[j]; next.Drives[pos] != c.group.Drives[pos] {
			sw.Abort()
			c.writers[j] = nil
			w.lost.Store(true)
			if c.index == 0 {
				persist[pos] = nil
			}
			continue
		}
		left++
	}
	c.group, w.persist = next, persist
	if left < c.quorum {
		return errs.E("object.follow", errs.Unavailable,
			fmt.Sprintf("the layout changed during the write: only %d shards of chunk %d are on the correct drives, but %d are required", left, c.index, c.quorum))
	}
	return nil
}

// abort deletes the written data on a best-effort basis. It must be called only if no record
// references the data.
func (w *stagedData) abort() {
	unfinished := []*chunkShards{&w.first}
	for i := range w.later {
		unfinished = append(unfinished, &w.later[i].chunkShards)
	}
	w.abortWriters()
	w.annotations.abort()
	if w.persist == nil || w.fullCopies && !w.sent.Load() { // nothing was sent to any drive
		return
	}
	w.s.cleanup(func(ctx context.Context) { w.deleteShards(ctx, unfinished) })
}

// deleteShards deletes the persisted shards. It passes the highest possible ballot, which overrides any
// pin. This is safe because only the failed write knows the data ID.
func (w *stagedData) deleteShards(ctx context.Context, chunks []*chunkShards) {
	all := metadata.Ballot{Counter: ^uint64(0), Proposer: ^uint64(0)}
	del := func(num uint16, chunk uint32) {
		if d, ok := w.s.drives.Shards(num); ok {
			if err := d.DeleteShard(ctx, w.addr, w.data.ID, chunk, all); err != nil && !errs.Is(err, errs.NotFound) {
				w.s.log.Debug("failed to delete a shard of a failed write; garbage collection will remove it", "drive", num, "data", w.data.ID, "error", err)
			}
		}
	}
	if w.data.Inline() {
		g := w.s.groupOf(w.addr)
		for pos, persist := range w.persist {
			if persist != nil && pos < len(g.Drives) {
				del(g.Drives[pos], 0)
			}
		}
		return
	}
	for _, c := range chunks {
		for j, sw := range c.writers {
			if sw != nil {
				del(c.drive(j), c.index)
			}
		}
	}
}

// abortWriters aborts every shard writer. Shards that are already persisted are unaffected.
func (w *stagedData) abortWriters() {
	abort := func(c *chunkShards) {
		for _, sw := range c.writers {
			if sw != nil {
				sw.Abort()
			}
		}
	}
	abort(&w.first)
	for i := range w.later {
		abort(&w.later[i].chunkShards)
	}
}

// releaseQueue is a queue of committed writes whose shard writers are kept open for a while. This gives
// slow drives time to persist their shards, which then need not be rebuilt. There is no background
// goroutine: each call to Store.scheduleRelease also aborts the writers of expired entries.
type releaseQueue struct {
	mu        sync.Mutex // guards the fields below
	list      []releaseEntry
	added     int // entries added since fully persisted ones were last pruned
	remaining int // entries that remained after that pruning
}

type releaseEntry struct {
	due time.Time
	w   *stagedData
}

const (
	releaseAfter  = 30 * time.Second
	pruneInterval = 1024
	maxReleases   = 16 * pruneInterval // limit on writes that wait for a drive
)

// scheduleRelease schedules the shard writers of w to be aborted later. Aborting keeps the shards that have
// been persisted by then, and discards the others.
func (s *Store) scheduleRelease(w *stagedData) {
	if w.first.writers == nil {
		return
	}
	now := s.now()
	r := &s.releases
	r.mu.Lock()
	r.list = append(r.list, releaseEntry{now.Add(releaseAfter), w})
	if r.added++; r.added > max(r.remaining, pruneInterval) {
		// Drop the writes whose shards are all durable. On a fast machine, the list grows this long
		// even if no drive is slow.
		r.list = slices.DeleteFunc(r.list, func(e releaseEntry) bool { return e.w.persisted() })
		r.added, r.remaining = 0, len(r.list)
	}
	most := maxReleases
	if s.c.Late > 0 {
		most = min(most, s.c.Late)
	}
	n := 0
	for n < len(r.list) && (len(r.list)-n > most || !now.Before(r.list[n].due)) {
		n++
	}
	due := slices.Clone(r.list[:n])
	r.list = slices.Delete(r.list, 0, n)
	r.mu.Unlock()
	for _, e := range due {
		e.w.abortWriters()
	}
}

// persisted reports whether every shard is known to be durable, so that no writer needs to be
// aborted. This is never known for drives on other nodes.
func (w *stagedData) persisted() bool {
	durable := func(c *chunkShards) bool {
		return !slices.ContainsFunc(c.writers, func(sw disk.ShardWriter) bool {
			is, ok := sw.(interface{ Persisted() bool })
			return sw != nil && !(ok && is.Persisted())
		})
	}
	return durable(&w.first) && !slices.ContainsFunc(w.later, func(c laterChunk) bool { return !durable(&c.chunkShards) })
}

func (s *Store) releaseAll() {
	s.releases.mu.Lock()
	list := s.releases.list
	s.releases.list = nil
	s.releases.mu.Unlock()
	for _, e := range list {
		e.w.abortWriters()
	}
}
