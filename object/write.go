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

// stagedData represents data that has been written to the drives but is not yet referenced by a
// record. It holds the state needed to commit the data or to delete it.
type stagedData struct {
	s    *Store
	addr metadata.Address // the register that will reference the data
	// data is allocated separately, so that a record cached by a drive does not keep this struct
	// alive.
	data        *metadata.Data
	transforms  *transformChain
	flow        *erasure.Flow // nil if the write needs no admission
	sums        Sums
	persist     []*metadata.Persist // indexed by position in the key's partition
	quorum      int                 // shard quorum for persist
	later       []laterChunk        // chunks 1, 2, …
	first       chunkShards
	annotations *annotationCopy // annotations that are committed with the data
	query       metadata.Query  // version rows that the commit needs

	fullCopies bool        // every member gets a full copy with the record
	sent       atomic.Bool // a record that references the data has been sent to drives
	unpinned   atomic.Bool // a shard of a later chunk is not known to be durable
	lost       atomic.Bool // a shard's drive is no longer a member

	unwritten []int // positions whose shard of the first chunk was not written

	replaced  replacedShares // nil unless the data is being re-encoded
	fullDrive atomic.Uint32  // a drive that rejected its shard because it is full, or 0
}

// chunkShards holds the writers of one chunk, by shard index. A missing writer is nil.
type chunkShards struct {
	index     uint32
	group     placement.Group
	positions []int // position of each shard index
	quorum    int
	writers   []disk.ShardWriter
}

type laterChunk struct{ chunkShards }

// persistTimeout is the time limit for a drive to make one shard durable.
const persistTimeout = time.Minute

// drive returns the number of the drive of shard j.
func (c *chunkShards) drive(j int) uint16 { return c.group.Drives[c.positions[j]] }

// checkWriteQuorum returns an Unavailable error unless a write quorum of the key's partition is online, so
// that a request body is not read in vain. It returns Full instead if the quorum is missing only
// because some drives have full disks.
func (s *Store) checkWriteQuorum(op string, g placement.Group) error {
	up, full := 0, 0
	for _, num := range g.Drives {
		if _, ok := s.drives.Shards(num); ok {
			up++
		} else if s.c.OutOfRoom != nil && s.c.OutOfRoom(num) {
			full++
		}
	}
	if up < g.Quorum.W && up+full >= g.Quorum.W {
		return errs.E("object."+op, errs.Full, fmt.Sprintf("%d of the %d drives for this key are out of service because their disks are full", full, g.Quorum.N))
	}
	if up < g.Quorum.W {
		return errs.E("object."+op, errs.Unavailable,
			fmt.Sprintf("%d of the %d drives for this key are available, but a write requires %d", up, g.Quorum.N, g.Quorum.W))
	}
	return nil
}

// write reads the body from h, applies the transforms in f, and writes the result to the drives.
// addr is the register that will reference the data. The argument current must be true only if the
// data is for the record's current version. After an error, the drives collect any leftover shards.
func (s *Store) write(ctx context.Context, op string, loc *keyLocation, addr metadata.Address, class string, h *hasher, f *transformChain, current bool) (*stagedData, error) {
	return s.writeInChunks(ctx, op, loc, addr, class, h, f, current, s.c.ChunkSize, nil)
}

// writeInChunks is like write with a given chunk size. A re-encoding also passes the shares of the old
// data.
func (s *Store) writeInChunks(
	ctx context.Context, op string, loc *keyLocation, addr metadata.Address, class string, h *hasher, f *transformChain, current bool, chunk int64,
	replaced replacedShares,
) (*stagedData, error) {
	if err := s.checkWriteQuorum(op, loc.group); err != nil {
		return nil, err
	}
	if class == ClassReduced || s.ProfileOf(loc.layout, class, loc.group.Partition).Parity < s.ProfileOf(loc.layout, "", loc.group.Partition).Parity {
		if err := s.markReducedRedundancy(ctx, &loc.bucket); err != nil {
			return nil, errs.Wrap("object."+op, err)
		}
	}
	var flow *erasure.Flow
	if addr.Kind != metadata.KindUpload { // A manifest is not a client's body.
		var err error
		if flow, err = s.admitWrite(ctx, loc, class, h, f, chunk); err != nil {
			return nil, errs.Wrap("object."+op, err)
		}
	}
	ctx, span := tracing.Begin(ctx, "take the body")
	stored, size := f.apply(h, h.size)
	w := &stagedData{s: s, addr: addr, transforms: f, flow: flow, replaced: replaced, data: &metadata.Data{ID: s.newDataID(size), Size: size}}
	if size > int64(s.c.InlineLimit) {
		w.data.ChunkSize = chunk
	}
	if w.chooseProfile(loc, class); current {
		w.useFullCopies(loc)
	}
	var err error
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

// newDataID generates the ID for data of size bytes. Until the cluster upgrade is finalized, all
// IDs are fully random, because a rollback is still possible and older builds perform best with
// random IDs.
func (s *Store) newDataID(size int64) erasure.DataID {
	if size > int64(s.c.InlineLimit) || !s.c.Features.Supports(upgrade.SmallObjects) || s.c.OrderedIDs != nil && !s.c.OrderedIDs() {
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
	var r *Reason
	switch {
	case errors.As(err, &r):
		return fail(op, &Failure{Reason: r})
	case errs.Is(err, errs.Incomplete) && (errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)):
		return &errs.Error{Op: "object." + op, Kind: errs.Incomplete, Msg: ErrIncompleteBody.text,
			Err: errors.Join(&Failure{Reason: ErrIncompleteBody}, err)}
	}
	return errs.Wrap("object."+op, err)
}

// encodeInline encodes small data into inline shards, which are sent with Prepare.
func (w *stagedData) encodeInline(loc *keyLocation, stored io.Reader) (err error) {
	buf := w.s.pool.Get(int(w.data.Size))
	defer buf.Release()
	body := buf.Bytes()[:w.data.Size]
	if n, err := io.ReadFull(stored, body); err != nil {
		if n < len(body) && (errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)) {
			return ErrIncompleteBody
		}
		return sourceError(err)
	}
	if w.data.Transforms, err = w.transforms.record(); err != nil {
		return err
	}
	var encoded [][]byte
	if w.fullCopies { // Every drive gets the same encoded copy, and derives its own row from it.
		row, err := erasure.EncodeCopy(w.data.Profile, w.data.ID, body)
		if err != nil {
			return err
		}
		encoded = slices.Repeat([][]byte{row}, len(loc.group.Drives))
	} else if encoded, err = w.s.coders.EncodeInline(w.data.Profile, w.data.ID, body); err != nil {
		return err
	}
	w.persist = make([]*metadata.Persist, len(loc.group.Drives))
	positions := loc.group.Places(w.data.Profile, w.data.Width, w.data.ID)
	recoded := w.replaced.take(loc.group, positions, w.data.Profile, w.data.Size)
	for j, pos := range positions {
		w.persist[pos] = &metadata.Persist{Data: *w.data, Index: uint8(j), Inline: encoded[j], Recoded: recoded[j]}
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

// writeChunks encodes large data chunk by chunk. While a chunk is written, the previous one is synced in
// the background, so that little is left to sync when the commit pins the shards.
func (w *stagedData) writeChunks(ctx context.Context, loc *keyLocation, stored io.Reader) (err error) {
	var flushed sync.WaitGroup
	defer flushed.Wait()
	for i := range w.data.Chunks() {
		size := min(w.data.ChunkSize, w.data.Size-int64(i)*w.data.ChunkSize)
		l := loc.layout
		if i > 0 {
			l = w.s.control.Layout() // members may have changed during the upload
		}
		c, err := w.openChunk(ctx, l.Group(l.ChunkPartition(w.data.ID, i, loc.group.Partition)), i, size)
		if i == 0 {
			w.first = c
		} else {
			w.later = append(w.later, laterChunk{c})
		}
		if err != nil {
			return err
		}
		if err := w.encodeChunk(ctx, &c, size, stored); err != nil {
			return err
		}
		if i > 0 {
			flushed.Wait()
			flushed.Go(func() { w.syncChunk(ctx, &c) })
		}
	}
	if w.data.Transforms, err = w.transforms.record(); err != nil {
		return err
	}
	w.persist = make([]*metadata.Persist, len(loc.group.Drives))
	for j, sw := range w.first.writers {
		if sw != nil {
			w.persist[w.first.positions[j]] = &metadata.Persist{Data: *w.data, Index: uint8(j)}
		} else {
			w.unwritten = append(w.unwritten, w.first.positions[j])
		}
	}
	w.quorum = w.first.quorum
	return nil
}

// openChunk creates the shard writers of one chunk. It fails if it cannot open a shard quorum.
func (w *stagedData) openChunk(ctx context.Context, g placement.Group, index uint32, size int64) (chunkShards, error) {
	prof := w.data.Profile
	c := chunkShards{index: index, group: g, positions: g.Places(prof, w.data.Width, w.data.ID),
		quorum: placement.ShardQuorum(prof, g.Spread), writers: make([]disk.ShardWriter, prof.N())}
	fileSize := erasure.ShardFileSize(prof, size)
	owner := w.owner()
	recoded := w.replaced.take(g, c.positions, prof, size)
	var last atomic.Value
	var full atomic.Int32
	each(prof.N(), prof.N(), func(j int) {
		d, ok := w.s.drives.Shards(c.drive(j))
		if !ok {
			return
		}
		// The timeout applies to the CreateShard call, not to the writer that it returns.
		ctx, cancel := context.WithTimeout(ctx, w.s.c.CallTimeout)
		defer cancel()
		sw, err := d.CreateShard(ctx, disk.ShardSpec{ID: erasure.ShardID{Data: w.data.ID, Chunk: index, Index: uint8(j)},
			FileSize: fileSize, Owner: owner, Recoded: recoded[j]})
		if err != nil {
			last.Store(error(&errs.Error{Op: "object.open", Kind: errs.KindOf(err), Err: err}))
			if errs.Is(err, errs.Full) {
				full.Add(1)
				w.fullDrive.Store(uint32(c.drive(j)))
			}
			return
		}
		c.writers[j] = sw
	})
	have := 0
	for _, sw := range c.writers {
		if sw != nil {
			have++
		}
	}
	if have >= c.quorum {
		return c, nil
	}
	cause, _ := last.Load().(error)
	kind := errs.Unavailable
	if prof.N()-int(full.Load()) < c.quorum {
		// the quorum is out of reach even if offline drives return
		kind = errs.Full
	}
	return c, &errs.Error{Op: "object.open", Kind: kind, Err: cause,
		Msg: fmt.Sprintf("only %d drives accepted a shard of chunk %d, but %d are required", have, index, c.quorum)}
}

func (w *stagedData) owner() erasure.Owner {
	return erasure.Owner{Bucket: w.addr.Bucket, Key: w.addr.Key, Upload: w.addr.Upload, Part: w.addr.Part}
}

// encodeChunk streams one chunk into its writers. Failed writers are aborted and set to nil.
func (w *stagedData) encodeChunk(ctx context.Context, c *chunkShards, size int64, stored io.Reader) error {
	sinks := make([]erasure.Sink, len(c.writers))
	for j, sw := range c.writers {
		if sw != nil {
			sinks[j] = sw
		}
	}
	res, err := w.s.encoder.EncodeFlow(ctx, erasure.Chunk{Data: w.data.ID, Index: c.index, Profile: w.data.Profile,
		Size: size, Owner: w.owner()}, stored, c.quorum, sinks, w.flow)
	for j, e := range res.Failed {
		if e != nil && c.writers[j] != nil {
			w.s.log.Debug("stopped writing a shard to a slow or failed drive", "drive", c.drive(j), "data", w.data.ID, "chunk", c.index, "error", e)
			if errs.Is(e, errs.Full) { // A remote drive reports this only now.
				w.fullDrive.Store(uint32(c.drive(j)))
			}
			c.writers[j].Abort()
			c.writers[j] = nil
		}
	}
	if num := w.fullDrive.Load(); err != nil && num != 0 && w.replaced != nil {
		return errs.E("object.encode", errs.Full, fmt.Sprintf("drive %d is full", num))
	}
	return err
}

// syncChunk syncs the shards of a chunk after the first, ahead of the commit. It ignores failures,
// because pin reports them during the commit.
func (w *stagedData) syncChunk(ctx context.Context, c *chunkShards) {
	each(len(c.writers), len(c.writers), func(j int) {
		if c.writers[j] == nil {
			return
		}
		if d, ok := w.s.drives.Shards(c.drive(j)); ok {
			ctx, cancel := context.WithTimeout(ctx, persistTimeout)
			defer cancel()
			if err := d.PersistChunk(ctx, w.data.ID, c.index); err != nil {
				w.s.log.Debug("failed to sync a shard before the commit", "drive", c.drive(j), "data", w.data.ID, "error", err)
			}
		}
	})
}
