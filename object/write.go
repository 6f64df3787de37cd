package object

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/tracing"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
)

// This file is the first half of a write: it generates a data ID, and erasure-codes the data under
// that ID. Small data is inline: its shards stay in memory until the commit stores them in the
// metadata database. Larger data is streamed to shard files, one chunk at a time (write_chunks.go).
// The second half is in write_commit.go.

// stagedData is data that has been written to the drives but is not yet referenced by a record. It
// holds the state needed to commit the data or to delete it.
type stagedData struct {
	s    *Store
	addr metadata.Address // the register that will reference the data
	// data is allocated separately, so that a record cached by a drive does not keep this struct
	// alive.
	data       *metadata.Data
	sums       Sums            // the size and digests of the client's bytes
	transforms *transformChain // nil if the data is stored unchanged
	flow       *erasure.Flow   // the memory for encoding; nil if the write needs no admission
	fullCopies bool            // every member gets a full copy with the record; see useFullCopies
	// catalogRecord is true for the writes of the Iceberg catalog that are exempt from quotas.
	catalogRecord bool

	first chunkShards   // chunk 0; empty if the data is inline
	later []chunkShards // chunks 1, 2, …

	// The commit passes the fields below to metadata.Operation.
	persist   []*metadata.Persist // the inline or first chunk's shard of each member of the key's partition
	quorum    int                 // the number of those shards that must be durable
	full      int                 // the members that are known to have no space for those shards
	unwritten []int               // the members whose shard of the first chunk was not written
	query     metadata.Query      // the version rows that the commit needs

	annotations *annotationCopy // the annotations that are committed with the data, or nil

	// The commit sets the flags below.
	sent     atomic.Bool // a record that references the data has been sent to drives
	unpinned atomic.Bool // the last call of pin did not make every shard of the later chunks durable
	lost     atomic.Bool // a shard's drive is no longer a member

	replaced  replacedShares // the space that the old data takes on each drive; nil unless re-encoding
	fullDrive atomic.Uint32  // a drive that rejected its shard because it is full, or 0
}

// allChunks iterates over the chunks of w.
func (w *stagedData) allChunks(yield func(*chunkShards) bool) {
	if !yield(&w.first) {
		return
	}
	for i := range w.later {
		if !yield(&w.later[i]) {
			return
		}
	}
}

// checkWriteQuorum returns an Unavailable error unless a write quorum of the key's partition is
// online, so that a request body is not read in vain. It returns Full instead if the quorum is
// missing only because some drives have full disks.
func (s *Store) checkWriteQuorum(op string, g placement.Group) error {
	var online, full int
	for _, num := range g.Drives {
		if _, ok := s.drives.Shards(num); ok {
			online++
		} else if s.isOutOfRoom(num) {
			full++
		}
	}

	switch {
	case online >= g.Quorum.W:
		return nil
	case online+full >= g.Quorum.W:
		return errs.E("object."+op, errs.Full,
			fmt.Sprintf("%d of the %d drives for this key are out of service because their disks are full", full, g.Quorum.N))
	}
	return errs.E("object."+op, errs.Unavailable,
		fmt.Sprintf("%d of the %d drives for this key are available, but a write requires %d", online, g.Quorum.N, g.Quorum.W))
}

// write reads the body from h, applies the transforms, and writes the result to the drives. addr is
// the register that will reference the data. becomesCurrent must be true only if the data is for
// the record's current version. After an error, the drives collect any leftover shards.
func (s *Store) write(
	ctx context.Context, op string, loc *keyLocation, addr metadata.Address, class string, h *hasher, transforms *transformChain,
	becomesCurrent bool,
) (*stagedData, error) {
	return s.writeInChunks(ctx, op, loc, addr, class, h, transforms, becomesCurrent, s.c.ChunkSize, nil)
}

// writeInChunks is like write with a given chunk size. A re-encoding also passes the space that the
// old data takes on each drive. For other writes, replaced is nil.
func (s *Store) writeInChunks(
	ctx context.Context, op string, loc *keyLocation, addr metadata.Address, class string, h *hasher, transforms *transformChain,
	becomesCurrent bool, chunkSize int64, replaced replacedShares,
) (*stagedData, error) {
	if err := s.checkWriteQuorum(op, loc.group); err != nil {
		return nil, err
	}
	if s.hasReducedRedundancy(loc, class) {
		if err := s.markReducedRedundancy(ctx, &loc.bucket); err != nil {
			return nil, errs.Wrap("object."+op, err)
		}
	}

	var flow *erasure.Flow
	var err error
	if addr.Kind != metadata.KindUpload { // The data of an upload is its manifest, which needs no admission.
		flow, err = s.admitWrite(ctx, loc, class, h, transforms, chunkSize)
		if err != nil {
			return nil, errs.Wrap("object."+op, err)
		}
	}

	ctx, span := tracing.Begin(ctx, "take the body")
	stored, size := transforms.apply(h, h.size)
	w := &stagedData{
		s:          s,
		addr:       addr,
		data:       &metadata.Data{ID: s.newDataID(size), Size: size},
		transforms: transforms,
		flow:       flow,
		replaced:   replaced,
	}
	if size > int64(s.c.InlineLimit) {
		w.data.ChunkSize = chunkSize // Data without a chunk size is inline.
	}
	w.catalogRecord = ctx.Value(catalogKey{}) != nil && ctx.Value(noQuotaKey{}) != nil
	w.chooseProfile(loc, class)
	if becomesCurrent {
		w.useFullCopies(loc)
	}

	if w.data.Inline() {
		err = w.encodeInline(loc, stored)
	} else {
		err = w.writeChunks(ctx, loc, withoutCopy(stored))
	}
	if err == nil {
		w.sums, err = h.finish()
	}
	span.End(err)
	if err != nil {
		w.abort()
		return nil, writeError(op, err)
	}
	return w, nil
}

// hasReducedRedundancy reports whether a storage class is REDUCED_REDUNDANCY, or has less parity
// than the standard class.
func (s *Store) hasReducedRedundancy(loc *keyLocation, class string) bool {
	parity := func(class string) uint8 { return s.ProfileOf(loc.layout, class, loc.group.Partition).Parity }
	return class == ClassReduced || parity(class) < parity("")
}

// newDataID generates the ID for data of size bytes. Inline data gets an ID that is ordered by
// time.
func (s *Store) newDataID(size int64) erasure.DataID {
	if size > int64(s.c.InlineLimit) {
		return erasure.NewDataID()
	}
	return erasure.NewInlineID(s.c.Now())
}

// chunkSizeFor returns the chunk size for re-encoding d. Data with a single chunk, such as an
// annotation, remains a single chunk.
func (s *Store) chunkSizeFor(d *metadata.Data) int64 {
	if d.Chunks() == 1 {
		return max(s.c.ChunkSize, d.Size)
	}
	return s.c.ChunkSize
}

// chooseProfile selects the erasure profile of the class, at a width that fits the partitions of
// all chunks. Partitions never become narrower, so the profile will always fit.
func (w *stagedData) chooseProfile(loc *keyLocation, class string) {
	profiles := loc.layout.BodyProfiles(w.data.ID, w.data.Chunks(), loc.group.Partition)
	w.data.Profile = w.s.profileOf(profiles, class)
	if width := profiles.Width(); width != loc.layout.FirstWidth() {
		w.data.Width = uint8(width)
	}
}

// writeError assigns the appropriate kind to an error from the body or the drives.
func writeError(op string, err error) error {
	var reason *Reason
	switch {
	case errors.As(err, &reason):
		return fail(op, &Failure{Reason: reason})
	case errs.Is(err, errs.Incomplete) && isEOF(err):
		return &errs.Error{
			Op:   "object." + op,
			Kind: errs.Incomplete,
			Msg:  ErrIncompleteBody.text,
			Err:  errors.Join(&Failure{Reason: ErrIncompleteBody}, err),
		}
	}
	return errs.Wrap("object."+op, err)
}

// isEOF reports whether err means that a reader has ended.
func isEOF(err error) bool { return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) }

// encodeInline reads small data and encodes it into inline shards, which the commit sends to the
// drives.
func (w *stagedData) encodeInline(loc *keyLocation, stored io.Reader) error {
	buf := w.s.pool.Get(int(w.data.Size))
	defer buf.Release()
	data := buf.Bytes()[:w.data.Size]
	_, err := io.ReadFull(stored, data)
	if isEOF(err) {
		return ErrIncompleteBody
	}
	if err != nil {
		return sourceError(err)
	}
	w.data.Transforms, err = w.transforms.record()
	if err != nil {
		return err
	}

	var shards [][]byte
	if w.fullCopies {
		// Every drive gets the same encoded copy, and derives its own row from it.
		var row []byte
		row, err = erasure.EncodeCopy(w.data.Profile, w.data.ID, data)
		shards = slices.Repeat([][]byte{row}, len(loc.group.Drives))
	} else {
		shards, err = w.s.coders.EncodeInline(w.data.Profile, w.data.ID, data)
	}
	if err != nil {
		return err
	}

	positions := loc.group.Places(w.data.Profile, w.data.Width, w.data.ID)
	w.full = w.s.countOutOfRoom(loc.group, positions)
	if err := w.checkFullDrives(loc.group, w.full); err != nil {
		return err
	}
	mayUseReserve := w.replaced.take(loc.group, positions, w.data.Profile, w.data.Size)
	w.persist = make([]*metadata.Persist, len(loc.group.Drives))
	for shard, pos := range positions {
		w.persist[pos] = &metadata.Persist{Data: *w.data, Index: uint8(shard), Inline: shards[shard], Recoded: mayUseReserve[shard]}
	}
	w.quorum = placement.ShardQuorum(w.data.Profile, loc.group.Spread)
	return nil
}

// sourceError assigns the kind Incomplete to an error from the client's body that has no kind.
func sourceError(err error) error {
	var known *errs.Error
	if errors.As(err, &known) || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return errs.As("object.body", errs.Incomplete, err)
}
