package heal

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/work"
)

// maxGraces limits the number of data IDs whose grace period is tracked.
const maxGraces = 1 << 18

// Garbage deletes dead data that a single drive cannot collect on its own.
type Garbage struct {
	*work.Env
	Removed atomic.Uint64 // data IDs deleted from every drive that held them
	graces  int           // maximum number of entries in the grace period map below

	mu    sync.Mutex             // guards the fields below
	since map[erasure.DataID]met // when each dead data ID was seen; graceOver limits the size
	swept time.Time              // when stale entries were last pruned from the map above
}

// NewGarbage returns a Garbage. Grace periods are kept in memory and restart with each process.
func NewGarbage(e *work.Env) *Garbage {
	return &Garbage{Env: e, graces: maxGraces, since: make(map[erasure.DataID]met)}
}

// collectDeadList deletes the data in a register's dead list (State.Dead) that drives cannot
// collect on their own. That is data with several chunks, and the parts of dead manifests. The
// result done is false if any entry has to wait.
func (h *Garbage) collectDeadList(ctx context.Context, a metadata.Address, st *metadata.State) (done bool, err error) {
	if st == nil || a.Kind == metadata.KindPart && st.Current != nil {
		// while the upload is open, a completion may reference a part's replaced data
		return true, nil
	}
	done = true
	var fails []error
	for i := range st.Dead {
		d := &st.Dead[i]
		if !spansDrives(d) {
			continue
		}
		if !h.graceOver(d.Data.ID) {
			done = false
			continue
		}
		// Once a chosen state has released data, no proposal can reference that data again. It is
		// therefore safe to delete it with a guard ballot that is higher than every real ballot.
		err := h.dead(ctx, &metadata.GarbageRow{Address: a, Dead: *d, Guard: metadata.Ballot{Counter: ^uint64(0), Proposer: ^uint64(0)}})
		if err != nil {
			done = false
			fails = append(fails, err)
			continue
		}
		h.forget(d.Data.ID)
	}
	return done, errors.Join(fails...)
}

// dead deletes all shards of one piece of released data. If the data is a manifest, its parts are
// deleted first. The entry is then removed from the register's list of released data (State.Dead).
func (h *Garbage) dead(ctx context.Context, r *metadata.GarbageRow) error {
	const op = "heal.dead"
	l := h.Layout()
	g := l.Group(l.PartitionOf(r.Address.Bucket, r.Address.Key))
	epoch, ok, err := h.Buckets.BucketEpoch(ctx, r.Address.Bucket)
	if err != nil {
		return errs.Wrap(op, err)
	}
	if r.Dead.Manifest && ok {
		if err := h.parts(ctx, l, g, epoch, &r.Address, r.Dead.Upload); err != nil {
			return errs.Wrap(op, err)
		}
	}
	var offline error
	for i := range r.Dead.Data.Chunks() {
		cg := g
		if i > 0 {
			cg = l.Group(l.ChunkPartition(r.Dead.Data.ID, i, g.Partition))
		}
		for _, num := range work.Holders(cg) {
			d, ok := h.Drive(num)
			if _, there := l.Drive(num); !there || h.Retired(num) {
				continue // a current or previous member that is permanently lost
			}
			if !ok {
				offline = errs.E(op, errs.Unavailable, "cannot finish garbage collection: a drive that might hold unused shards is offline")
				continue
			}
			if err := d.DeleteShard(ctx, r.Address, r.Dead.Data.ID, i, r.Guard); err != nil {
				return errs.Wrap(op, err)
			}
		}
	}
	if offline != nil {
		return offline
	}
	if !ok {
		epoch = ^uint64(0) // The highest epoch passes the fence of the deleted bucket.
	}
	return errs.Wrap(op, h.clearDead(ctx, g, epoch, r))
}

// parts removes the registers of an upload whose object was deleted. It first replaces the parts
// with tombstones, which releases their data, and then the upload itself.
func (h *Garbage) parts(ctx context.Context, l *placement.Layout, g placement.Group, epoch uint64, a *metadata.Address, upload metadata.UploadID) error {
	var offline []uint16
	for _, d := range l.Drives() {
		if _, ok := h.Drive(d.Num); !ok {
			offline = append(offline, d.Num)
		}
	}
	cover, err := l.Cover(0, offline...)
	if err != nil {
		return err
	}
	from := uint32(1)
	for {
		p, err := h.Meta.Scan(ctx, cover, metadata.ScanOptions{Kind: metadata.KindPart, Bucket: a.Bucket, BucketEpoch: epoch,
			Prefix: a.Key, Upload: upload, From: from, Limit: 1000})
		if err != nil {
			return err
		}
		numbers := make([]int, len(p.Items))
		for i := range p.Items {
			numbers[i], from = int(p.Items[i].Address.Part), p.Items[i].Address.Part+1
		}
		if err := h.Buckets.DropParts(ctx, a.Bucket, a.Key, upload, numbers); err != nil {
			return err
		}
		if !p.Truncated || len(p.Items) == 0 {
			break
		}
	}
	return h.writeTombstone(ctx, g, epoch, metadata.Address{Kind: metadata.KindUpload, Bucket: a.Bucket, Key: a.Key, Upload: upload})
}

// writeTombstone replaces a register's state with a tombstone. A register with noncurrent versions
// is left unchanged. For an object register, writeTombstone is called only if the bucket has been
// deleted, which means that the bucket was verified to have no versions.
func (h *Garbage) writeTombstone(ctx context.Context, g placement.Group, epoch uint64, a metadata.Address) error {
	_, err := h.Meta.Update(ctx, g, a, metadata.Operation{ID: newOpID(), BucketEpoch: epoch,
		Apply: func(base *metadata.State, _ []metadata.Version) (*metadata.Change, error) {
			if base == nil || base.Current == nil || base.Older > 0 {
				return nil, errNothing
			}
			if a.Kind == metadata.KindObject {
				return &metadata.Change{NextSeq: base.NextSeq, Dead: base.Current.Dead()}, nil
			}
			// Data in a part's State.Dead list is not collected while the part exists. Clear the
			// list, so that the data becomes garbage.
			c := &metadata.Change{NextSeq: base.NextSeq}
			for i := range base.Dead {
				c.ClearDead = append(c.ClearDead, base.Dead[i].Data.ID)
			}
			return c, nil
		}})
	if errors.Is(err, errNothing) {
		return nil
	}
	return err
}

// errNothing stops an operation that has nothing to change.
var errNothing = errs.E("heal.apply", errs.Precondition, "the metadata record needs no change")

// clearDead removes an entry from its register's list of released data (State.Dead).
func (h *Garbage) clearDead(ctx context.Context, g placement.Group, epoch uint64, r *metadata.GarbageRow) error {
	_, err := h.Meta.Update(ctx, g, r.Address, metadata.Operation{ID: newOpID(), BucketEpoch: epoch,
		Apply: func(base *metadata.State, _ []metadata.Version) (*metadata.Change, error) {
			if base == nil {
				return nil, errNothing
			}
			listed := false
			for i := range base.Dead {
				listed = listed || base.Dead[i].Data.ID == r.Dead.Data.ID
			}
			if !listed {
				return nil, errNothing
			}
			return &metadata.Change{Current: base.Current, Older: base.Older, NextSeq: base.NextSeq, NullSeq: base.NullSeq,
				ClearDead: []erasure.DataID{r.Dead.Data.ID}}, nil
		}})
	if errors.Is(err, errNothing) {
		return nil
	}
	return err
}

// newOpID generates a random operation ID.
func newOpID() metadata.OpID {
	var b [8]byte
	rand.Read(b[:])
	return metadata.OpID(binary.BigEndian.Uint64(b[:]) | 1)
}

// forget stops tracking the grace period of deleted data, and counts the deletion.
func (h *Garbage) forget(id erasure.DataID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.since, id)
	h.Removed.Add(1)
}

// forgetAll stops tracking the grace periods of garbage that was deleted from single drives.
func (h *Garbage) forgetAll(ids map[erasure.DataID]bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for id := range ids {
		delete(h.since, id)
	}
}

// spansDrives reports whether released data has shards or parts that a drive cannot find from its
// own rows.
func spansDrives(d *metadata.DeadData) bool { return d.Manifest || d.Data.Chunks() > 1 }

// awaitsCollection reports whether a state lists released data that healing must delete.
func awaitsCollection(st *metadata.State) bool {
	return st != nil &&
		slices.ContainsFunc(st.Dead, func(d metadata.DeadData) bool { return spansDrives(&d) })
}

// graceOver reports whether the grace period of a piece of released data has passed. The first call
// for an ID starts the grace period. If the map h.since is full, the grace period starts only when
// a later call finds space for the ID.
func (h *Garbage) graceOver(id erasure.DataID) bool {
	now := h.Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	m, ok := h.since[id]
	if !ok || m.first.After(now) {
		if h.pruneGraces(now); ok || len(h.since) < h.graces {
			h.since[id] = met{now, now}
		}
		return false
	}
	m.last = now
	h.since[id] = m
	return now.Sub(m.first) >= h.Grace
}

// met records when dead data was first seen and last queried.
type met struct{ first, last time.Time }

// pruneGraces periodically removes the entries of h.since that are no longer queried. That happens
// if the data was deleted by another process, or without a call to Garbage.forget. If the data does
// still exist, its grace period restarts. The caller must hold h.mu.
func (h *Garbage) pruneGraces(now time.Time) {
	unasked := max(unaskedAfter, 2*h.Grace)
	if !work.Passed(now, h.swept, unasked/2) {
		return
	}
	h.swept = now
	for id, m := range h.since {
		if work.Passed(now, m.last, unasked) {
			delete(h.since, id)
		}
	}
}

// unaskedAfter is how long an entry of Garbage.since is kept without being queried. It exceeds the
// longest retry backoff.
const unaskedAfter = time.Hour
