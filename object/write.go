package object

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/tracing"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
)

// This file is the first half of a write: it generates a data ID, and erasure-codes the data under
// that ID. Small data is inline: its shards stay in memory until the commit stores them in the
// metadata database. Larger data is streamed to shard files, one chunk at a time (writechunks.go).
// The second half is in commit.go.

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

	first chunkShards   // chunk 0; empty if the data is inline
	later []chunkShards // chunks 1, 2, …

	// The commit passes the fields below to metadata.Operation.
	persist   []*metadata.Persist // the inline or first chunk's shard of each member of the key's partition
	quorum    int                 // the number of those shards that must be durable
	unwritten []int               // the members whose shard of the first chunk was not written
	query     metadata.Query      // the version rows that the commit needs

	annotations *annotationCopy // the annotations that are committed with the data, or nil

	// The commit sets the flags below.
	sent     atomic.Bool // a record that references the data has been sent to drives
	unpinned atomic.Bool // a shard of a later chunk is not known to be durable
	lost     atomic.Bool // a shard's drive is no longer a member

	replaced  replacedShares // nil unless the data is being re-encoded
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

// chunkShards tracks the shard files of one chunk.
type chunkShards struct {
	index     uint32             // the chunk's number
	group     placement.Group    // the drives of the chunk's partition
	positions []int              // for each shard, the index of its drive in group
	quorum    int                // the number of shards that must be durable
	writers   []disk.ShardWriter // for each shard, its writer, or nil if the shard was not written
}

// persistTimeout is the time limit for a drive to make one shard durable.
const persistTimeout = time.Minute

// drive returns the number of the drive of shard j.
func (c *chunkShards) drive(j int) uint16 { return c.group.Drives[c.positions[j]] }

// checkWriteQuorum returns an Unavailable error unless a write quorum of the key's partition is
// online, so that a request body is not read in vain. It returns Full instead if the quorum is
// missing only because some drives have full disks.
func (s *Store) checkWriteQuorum(op string, g placement.Group) error {
	var online, full int
	for _, num := range g.Drives {
		if _, ok := s.drives.Shards(num); ok {
			online++
		} else if s.c.OutOfRoom != nil && s.c.OutOfRoom(num) {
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
// time. Until the cluster upgrade is finalized, all IDs are fully random, because a rollback is
// still possible and older builds perform best with random IDs.
func (s *Store) newDataID(size int64) erasure.DataID {
	if size > int64(s.c.InlineLimit) || !s.c.Features.Supports(upgrade.SmallObjects) {
		return erasure.NewDataID()
	}
	if s.c.OrderedIDs != nil && !s.c.OrderedIDs() {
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

// writeChunks encodes large data chunk by chunk. While a chunk is written, the previous one is
// synced in the background, so that little is left to sync when the commit pins the shards.
func (w *stagedData) writeChunks(ctx context.Context, loc *keyLocation, stored io.Reader) (err error) {
	var syncing sync.WaitGroup
	defer syncing.Wait()
	for i := range w.data.Chunks() {
		size := min(w.data.ChunkSize, w.data.Size-int64(i)*w.data.ChunkSize)
		l := loc.layout
		if i > 0 {
			l = w.s.control.Layout() // Members may have changed during the upload.
		}

		// Record the chunk even after an error, so that abort finds its writers.
		c, err := w.openChunk(ctx, l.Group(l.ChunkPartition(w.data.ID, i, loc.group.Partition)), i, size)
		if i == 0 {
			w.first = c
		} else {
			w.later = append(w.later, c)
		}
		if err != nil {
			return err
		}

		if err := w.encodeChunk(ctx, &c, size, stored); err != nil {
			return err
		}
		if i > 0 { // The commit itself syncs the first chunk.
			syncing.Wait()
			syncing.Go(func() { w.syncChunk(ctx, &c) })
		}
	}

	w.data.Transforms, err = w.transforms.record()
	if err != nil {
		return err
	}

	w.persist = make([]*metadata.Persist, len(loc.group.Drives))
	for shard, writer := range w.first.writers {
		pos := w.first.positions[shard]
		if writer != nil {
			w.persist[pos] = &metadata.Persist{Data: *w.data, Index: uint8(shard)}
		} else {
			w.unwritten = append(w.unwritten, pos)
		}
	}
	w.quorum = w.first.quorum
	return nil
}

// openChunk creates the shard writers of one chunk. It fails if it cannot open a shard quorum.
func (w *stagedData) openChunk(ctx context.Context, g placement.Group, index uint32, size int64) (chunkShards, error) {
	profile := w.data.Profile
	c := chunkShards{
		index:     index,
		group:     g,
		positions: g.Places(profile, w.data.Width, w.data.ID),
		quorum:    placement.ShardQuorum(profile, g.Spread),
		writers:   make([]disk.ShardWriter, profile.N()),
	}
	fileSize := erasure.ShardFileSize(profile, size)
	mayUseReserve := w.replaced.take(g, c.positions, profile, size)

	var lastErr atomic.Value
	var fullDrives atomic.Int32
	each(profile.N(), profile.N(), func(shard int) {
		drive, online := w.s.drives.Shards(c.drive(shard))
		if !online {
			return
		}
		// The timeout applies to the CreateShard call, not to the writer that it returns.
		ctx, cancel := context.WithTimeout(ctx, w.s.c.CallTimeout)
		defer cancel()
		writer, err := drive.CreateShard(ctx, disk.ShardSpec{
			ID:       erasure.ShardID{Data: w.data.ID, Chunk: index, Index: uint8(shard)},
			FileSize: fileSize,
			Owner:    shardOwner(w.addr),
			Recoded:  mayUseReserve[shard],
		})
		if err == nil {
			c.writers[shard] = writer
			return
		}
		lastErr.Store(error(&errs.Error{Op: "object.open", Kind: errs.KindOf(err), Err: err}))
		if errs.Is(err, errs.Full) {
			fullDrives.Add(1)
			w.fullDrive.Store(uint32(c.drive(shard)))
		}
	})

	opened := 0
	for _, writer := range c.writers {
		if writer != nil {
			opened++
		}
	}
	if opened >= c.quorum {
		return c, nil
	}

	kind := errs.Unavailable
	if profile.N()-int(fullDrives.Load()) < c.quorum {
		kind = errs.Full // The quorum is out of reach even if the offline drives return.
	}
	cause, _ := lastErr.Load().(error)
	return c, &errs.Error{
		Op:   "object.open",
		Kind: kind,
		Msg:  fmt.Sprintf("only %d drives accepted a shard of chunk %d, but %d are required", opened, index, c.quorum),
		Err:  cause,
	}
}

// shardOwner returns the owner that shard files record for the data of a register.
func shardOwner(a metadata.Address) erasure.Owner {
	return erasure.Owner{Bucket: a.Bucket, Key: a.Key, Upload: a.Upload, Part: a.Part}
}

// encodeChunk streams one chunk into its writers. Failed writers are aborted and set to nil.
func (w *stagedData) encodeChunk(ctx context.Context, c *chunkShards, size int64, stored io.Reader) error {
	sinks := make([]erasure.Sink, len(c.writers))
	for shard, writer := range c.writers {
		if writer != nil {
			sinks[shard] = writer
		}
	}
	chunk := erasure.Chunk{Data: w.data.ID, Index: c.index, Profile: w.data.Profile, Size: size, Owner: shardOwner(w.addr)}
	result, err := w.s.encoder.EncodeFlow(ctx, chunk, stored, c.quorum, sinks, w.flow)

	for shard, shardErr := range result.Failed {
		if shardErr == nil || c.writers[shard] == nil {
			continue
		}
		w.s.log.Debug("stopped writing a shard to a slow or failed drive",
			"drive", c.drive(shard), "data", w.data.ID, "chunk", c.index, "error", shardErr)
		if errs.Is(shardErr, errs.Full) { // A remote drive reports this only now.
			w.fullDrive.Store(uint32(c.drive(shard)))
		}
		c.writers[shard].Abort()
		c.writers[shard] = nil
	}

	reencoding := w.replaced != nil
	if full := w.fullDrive.Load(); err != nil && reencoding && full != 0 {
		return errs.E("object.encode", errs.Full, fmt.Sprintf("drive %d is full", full))
	}
	return err
}

// syncChunk syncs the shards of a chunk after the first, ahead of the commit. It ignores failures,
// because pin reports them during the commit.
func (w *stagedData) syncChunk(ctx context.Context, c *chunkShards) {
	each(len(c.writers), len(c.writers), func(shard int) {
		if c.writers[shard] == nil {
			return
		}
		drive, online := w.s.drives.Shards(c.drive(shard))
		if !online {
			return
		}
		ctx, cancel := context.WithTimeout(ctx, persistTimeout)
		defer cancel()
		if err := drive.PersistChunk(ctx, w.data.ID, c.index); err != nil {
			w.s.log.Debug("failed to sync a shard before the commit", "drive", c.drive(shard), "data", w.data.ID, "error", err)
		}
	})
}
