package disk

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/bufpool"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
	"github.com/ostraka/ostraka/metadata"
)

// ShardSpec describes a shard file that is about to be written.
type ShardSpec struct {
	ID       erasure.ShardID
	FileSize int64 // exact size, as returned by erasure.ShardFileSize
	Owner    erasure.Owner
	// If Replace is true, the shard replaces any existing shard of this chunk. A persisted shard
	// remains readable until the new one is persisted. Repair sets Replace for a shard that is
	// damaged, unreadable or misplaced.
	Replace bool
	// Recoded means that the shard belongs to a re-encoding, which frees at least as much space on
	// this drive. The shard may then use part of the reserve.
	Recoded bool
}

// ShardWriter writes one shard file. The drive tracks the writer until the shard is persisted (by
// Prepare, Pin or PersistShard) or aborted. Abort may interrupt a Write, which then fails.
type ShardWriter interface {
	erasure.Sink
	// Abort removes the file, unless it has been persisted. It may be called while a Write hangs.
	Abort()
}

// ShardStat is the result of StatShard.
type ShardStat struct {
	Row ShardRow // without the inline shard
	// Inline is true if the shard is stored in its row instead of a file.
	Inline bool
}

// shardChunk identifies a chunk of object data. A drive has at most one shard of each chunk.
type shardChunk struct {
	data  erasure.DataID
	chunk uint32
}

func (c shardChunk) key() []byte { return shardKey(c.data, c.chunk) }

// lockShard acquires and returns the lock that serializes operations on c.
func (d *Drive) lockShard(c shardChunk) *sync.Mutex {
	m := &d.shardLocks[d.shardLock(c)]
	m.Lock()
	return m
}

// shardLock returns the index of the lock for c. To hold several locks, acquire them in index
// order.
func (d *Drive) shardLock(c shardChunk) int {
	locks := len(d.shardLocks)
	idSuffix := int(le.Uint16(c.data[len(c.data)-2:]))
	return (idSuffix + int(c.chunk%uint32(locks))) % locks
}

// shardDir returns the directory of the data's shard files, which is named after the first byte of id.
func (d *Drive) shardDir(id erasure.DataID) string {
	return d.fs.PathJoin(d.path, shardsDir, id.String()[:2])
}

func (d *Drive) shardPath(id erasure.ShardID) string {
	return d.fs.PathJoin(d.shardDir(id.Data), shardName(id))
}

// shardName returns a shard's file name: the data ID in hex, then the chunk and index in decimal.
func shardName(id erasure.ShardID) string {
	return id.Data.String() + "." + strconv.FormatUint(uint64(id.Chunk), 10) + "." + strconv.Itoa(int(id.Index))
}

// parseShardName is the inverse of shardName. It accepts only the exact names that shardName returns.
func parseShardName(s string) (id erasure.ShardID, ok bool) {
	parts := strings.Split(s, ".")
	if len(parts) != 3 {
		return id, false
	}
	data, err1 := erasure.ParseDataID(parts[0])
	chunk, err2 := strconv.ParseUint(parts[1], 10, 32)
	index, err3 := strconv.ParseUint(parts[2], 10, 8)
	id = erasure.ShardID{Data: data, Chunk: uint32(chunk), Index: uint8(index)}
	return id, err1 == nil && err2 == nil && err3 == nil && shardName(id) == s
}

// row reads a shard row. It returns nil if there is none.
func (d *Drive) row(c shardChunk) (*ShardRow, error) {
	b, err := d.store.Get(c.key())
	if err != nil || b == nil {
		return nil, err
	}
	r := new(ShardRow)
	if err := r.unmarshal(c.data, c.chunk, b); err != nil {
		d.retire("a shard row", err)
		return nil, err
	}
	return r, nil
}

// CreateShard creates a shard file, or a buffer for a shard that will be packed, and reserves space
// for it. It returns errs.Exists if the shard already exists or is being written, errs.Full if free
// space is below the reserve, and errs.Drive if the drive has failed.
//
// With spec.Replace, a conflicting writer is aborted if it is stale. Its file is removed in the
// background, after which a retry succeeds. An active writer is kept, because the nodes that repair
// a shard concurrently would otherwise abort each other.
func (d *Drive) CreateShard(ctx context.Context, spec ShardSpec) (ShardWriter, error) {
	const op = "disk.CreateShard"
	if spec.FileSize < 0 || spec.FileSize%erasure.Align != 0 {
		return nil, errs.E(op, errs.Invalid, fmt.Sprintf("shard file size %d is not a multiple of the page size", spec.FileSize))
	}

	w := &shardWriter{
		d:       d,
		spec:    spec,
		c:       shardChunk{spec.ID.Data, spec.ID.Chunk},
		touched: d.o.Now(),
	}
	if spec.Replace {
		if other := d.writer(w.c); other != nil && other.isStale() {
			other.Abort()
		}
	}

	err := d.run(ctx, op, func(context.Context) error { return d.createWriter(w) })
	if err != nil {
		// If createWriter is still running, it notices the abort and removes the file that it creates.
		w.Abort()
		return nil, err
	}
	return w, nil
}

// createWriter reserves the space for w's shard, and then registers w.
func (d *Drive) createWriter(w *shardWriter) error {
	if err := d.reserveSpace(w.spec.FileSize, true, spareForShard(w.spec.Recoded, w.spec.FileSize)); err != nil {
		return err
	}
	w.unallocated.Store(w.spec.FileSize)
	err := d.registerWriter(w)
	if err != nil {
		w.markAllocated()
	}
	return err
}

// registerWriter adds w to the drive's writers and creates its file, unless the shard already exists or
// is being written.
func (d *Drive) registerWriter(w *shardWriter) error {
	defer d.lockShard(w.c).Unlock()
	d.mu.Lock()
	_, writing := d.writers[w.c]
	closed := d.closed
	if !writing && !closed {
		d.writers[w.c] = w
	}
	d.mu.Unlock()
	switch {
	case closed:
		return errs.E("disk.CreateShard", errs.Drive, "drive is closed")
	case writing:
		return errs.E("disk.CreateShard", errs.Exists, "cannot create the shard: it is already being written")
	}

	err := d.createFile(w)
	if err != nil {
		d.unregisterWriter(w)
	}
	return err
}

// createFile gives w the place to write to: a buffer for a pack, a new file, or a replacement file
// next to the existing shard. The caller must hold the shard's lock.
func (d *Drive) createFile(w *shardWriter) error {
	row, err := d.row(w.c)
	if err != nil {
		return err
	}
	if row == nil || w.spec.Replace {
		if buffer := d.packs.newBuffer(w.spec.FileSize); buffer != nil {
			return w.opened(buffer)
		}
	}

	var file vfsx.Writer
	w.path = d.shardPath(w.spec.ID)
	if row == nil {
		file, err = d.files.Create(w.path, w.spec.FileSize)
	}
	// A file without a row is kept too, because it may have been acknowledged; see recoverFile.
	if row != nil || errs.Is(err, errs.Exists) {
		// Without a metadata location, a missing row proves that the file was never acknowledged.
		mayBeAcknowledged := row != nil || d.location != ""
		if mayBeAcknowledged && !w.spec.Replace {
			return errs.E("disk.CreateShard", errs.Exists, "shard already exists")
		}
		w.path += replacementSuffix
		w.replacing = true
		if err := d.removeFile(w.path); err != nil { // An earlier process may have left the file.
			return err
		}
		file, err = d.files.Create(w.path, w.spec.FileSize)
	}
	if err != nil {
		return d.failed("create", w.path, err)
	}

	if file.Reserved() {
		w.markAllocated()
	}
	return w.opened(file)
}

// unregisterWriter removes w from the drive's writers.
func (d *Drive) unregisterWriter(w *shardWriter) {
	w.markAllocated()
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.writers[w.c] == w {
		delete(d.writers, w.c)
	}
}

// writer returns the writer of c, or nil if no shard of c is being written.
func (d *Drive) writer(c shardChunk) *shardWriter {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.writers[c]
}

// isWriting reports whether the writer of c is using the named file. The caller must hold the shard's
// lock.
func (d *Drive) isWriting(c shardChunk, name string) bool {
	w := d.writer(c)
	return w != nil && w.path == name
}

// shardWriter is a shard file being written.
type shardWriter struct {
	d    *Drive
	spec ShardSpec
	c    shardChunk

	// createFile sets these two fields while it holds the shard's lock.
	path      string // empty if the shard is buffered for a pack
	replacing bool   // the file replaces an existing shard; see commitReplacement

	// unallocated is the space granted to this file that may not be allocated on disk yet; see
	// usageSample.
	unallocated atomic.Int64

	// mu guards the fields below. It is not held during I/O.
	mu        sync.Mutex
	file      vfsx.Writer // nil before it is opened and after it is closed
	busy      bool        // busy is true while a Write or a sync is using w.file.
	written   int64
	touched   time.Time // when the writer was last used
	err       error     // first error; fails all later writes
	aborted   bool
	persisted bool
	// driveClosed is true once the drive is closed. The goroutine that is using w.file must then close it.
	driveClosed bool
}

// markAllocated records that the file's space has been allocated, or never will be.
func (w *shardWriter) markAllocated() {
	if n := w.unallocated.Swap(0); n > 0 {
		w.d.usage.markAllocated(uint64(n))
	}
}

var errAborted = errs.E("disk.ShardWriter", errs.Canceled, "shard was aborted")

// opened attaches the newly created file to the writer. If the writer has been aborted or the drive
// has been closed, opened closes the file instead.
func (w *shardWriter) opened(file vfsx.Writer) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.aborted {
		return errors.Join(errAborted, file.Close(), w.removeFile())
	}
	if w.driveClosed {
		return errors.Join(w.err, file.Close())
	}
	w.file = file
	return nil
}

// use marks the writer as busy and returns its file for I/O.
func (w *shardWriter) use() (vfsx.Writer, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.aborted:
		return nil, errAborted
	case w.err != nil:
		return nil, w.err
	case w.file == nil || w.busy || w.persisted:
		return nil, errs.E("disk.ShardWriter", errs.Internal,
			"cannot use the shard writer: it is busy with another call or has already finished")
	}
	if err := w.d.faultError(); err != nil {
		return nil, err
	}

	w.busy = true
	w.touched = w.d.o.Now()
	return w.file, nil
}

// idleSince reports whether w has been idle since before limit.
func (w *shardWriter) idleSince(limit time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.busy && w.touched.Before(limit)
}

// staleWriterAge is the idle time after which a writer is assumed to be left over from a request
// that never learned its outcome.
const staleWriterAge = 30 * time.Second

// isStale reports whether w has been idle for staleWriterAge, or the clock has moved backward. A
// writer is not idle during I/O.
func (w *shardWriter) isStale() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	idle := w.d.o.Now().Sub(w.touched)
	return !w.busy && (idle >= staleWriterAge || idle < 0)
}

// releaseFile releases the file after I/O that wrote n bytes and returned err. If the writer was
// aborted or the drive closed during the I/O, it discards the file.
func (w *shardWriter) releaseFile(n int64, err error) {
	w.mu.Lock()
	w.busy = false
	w.touched = w.d.o.Now()
	w.written += n
	if w.err == nil {
		w.err = err
	}
	ended := w.aborted || w.driveClosed
	w.mu.Unlock()
	if ended {
		w.discard()
	}
}

// Write implements erasure.Sink. Because the caller owns p, Write blocks until the kernel has
// consumed p, even if ctx is done.
func (w *shardWriter) Write(ctx context.Context, p []byte) error { return w.WriteShared(ctx, p, nil) }

// WriteShared implements bufpool.SharedWriter. If owner is nil, p is not retained.
func (w *shardWriter) WriteShared(ctx context.Context, p []byte, owner *bufpool.Buf) error {
	if err := ctx.Err(); err != nil {
		return errs.Wrap("disk.Write", err)
	}
	file, err := w.use()
	if err != nil {
		return err
	}
	defer w.d.stats.writes.record(time.Now())

	n, err := w.writeTo(file, p, owner)
	w.releaseFile(int64(n), err)
	return err
}

// writeTo appends p to the file that use has returned. A pack buffer retains p instead of copying it
// if it can.
func (w *shardWriter) writeTo(file vfsx.Writer, p []byte, owner *bufpool.Buf) (int, error) {
	if w.written+int64(len(p)) > w.spec.FileSize {
		return 0, errs.E("disk.Write", errs.Invalid, "shard is longer than its declared size")
	}
	if buffer, ok := file.(*packBuffer); ok && buffer.share(p, owner) {
		return len(p), nil
	}

	n, err := file.Write(p)
	if err != nil {
		return n, w.d.failed("write", w.path, err)
	}
	return n, nil
}

// Abort implements ShardWriter.
func (w *shardWriter) Abort() {
	w.mu.Lock()
	if w.aborted || w.persisted {
		w.mu.Unlock()
		return
	}
	w.aborted = true
	busy := w.busy
	w.mu.Unlock()
	if !busy {
		w.discard()
	}
}

// Persisted reports whether the shard is durable. From then on, Abort has no effect.
func (w *shardWriter) Persisted() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.persisted
}

// abandon stops the writer when the drive closes. It leaves the file on disk, and the sweep after
// the next Open removes it.
//
// abandon closes the file without waiting for an Abort, because an open file would prevent the
// drive from being unmounted. If another goroutine is opening or using the file, that goroutine
// closes it.
func (w *shardWriter) abandon() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.driveClosed = true
	w.err = errs.E("disk.ShardWriter", errs.Drive, "drive is closed")
	if !w.busy && w.file != nil {
		_ = w.file.Close() // The data was never acknowledged.
		w.file = nil
	}
}

// discard closes and removes the file of an aborted writer. It does so in the background, so that a
// hanging drive does not block the caller of Abort.
func (w *shardWriter) discard() {
	w.mu.Lock()
	file := w.file
	w.file = nil
	w.mu.Unlock()
	if buffer, ok := file.(*packBuffer); ok {
		_ = buffer.Close() // This only releases memory.
		file = nil
	}
	if file == nil {
		w.d.unregisterWriter(w)
		return
	}

	removing := w.d.spawn(func() {
		_ = file.Close() // An aborted file has nothing to lose.
		// Another writer can use the name only after the file has been removed.
		defer w.d.lockShard(w.c).Unlock()
		_ = w.removeFile() // A failure quarantines the drive.
		w.d.unregisterWriter(w)
	})
	if !removing { // The drive is closed. The sweep after the next Open removes the file.
		_ = file.Close()
	}
}

// removeFile removes the writer's file, if it has one.
func (w *shardWriter) removeFile() error {
	if w.path == "" {
		return nil
	}
	return w.d.removeFile(w.path)
}

// persistFile makes w's file durable and writes its row, which is the commit point of a shard. The
// caller must hold the shard's lock.
func (d *Drive) persistFile(w *shardWriter, addr metadata.Address) error {
	file, err := w.useComplete()
	if err != nil {
		return err
	}
	return w.endPersist(file, d.commitShard(w, file, addr))
}

// commitShard syncs the complete file of w, or appends its buffer to a pack, and writes the row.
func (d *Drive) commitShard(w *shardWriter, file vfsx.Writer, addr metadata.Address) error {
	if buffer, ok := file.(*packBuffer); ok {
		job, err := newAppendJob(w, buffer, addr)
		if err != nil {
			return err
		}
		d.packs.appends.do(job)
		return job.finish(d)
	}
	if w.replacing {
		return d.commitReplacement(w, file, addr)
	}

	if err := d.syncShard(file, w.spec.ID); err != nil {
		return err
	}
	return d.putRow(w.row(addr))
}

// useComplete is like use, but fails unless the whole file has been written.
func (w *shardWriter) useComplete() (vfsx.Writer, error) {
	file, err := w.use()
	if err == nil && w.written != w.spec.FileSize {
		err = errs.E("disk.Persist", errs.NotFound,
			fmt.Sprintf("shard is incomplete: %d of %d bytes were written", w.written, w.spec.FileSize))
		w.releaseFile(0, nil)
	}
	return file, err
}

// endPersist releases the file after an attempt to persist it, whose result it returns.
func (w *shardWriter) endPersist(file vfsx.Writer, err error) error {
	w.mu.Lock()
	if err == nil {
		w.persisted = true
		w.aborted = false // A concurrent Abort came too late.
	} else if w.err == nil {
		w.err = err
	}
	w.busy = false
	// Remove a failed replacement or buffer. That is safe, because no row refers to it.
	if err != nil && (w.replacing || w.path == "") {
		w.aborted = true
	}
	aborted := w.aborted
	if !aborted {
		w.file = nil
	}
	w.mu.Unlock()

	if aborted {
		w.discard()
		return err
	}
	_ = file.Close() // The data is durable, or the shard has already failed.
	if err == nil {
		w.d.unregisterWriter(w)
	}
	return err
}

// row returns the row that describes w's complete file.
func (w *shardWriter) row(addr metadata.Address) *ShardRow {
	return &ShardRow{ID: w.spec.ID, Size: w.spec.FileSize, Address: addr, Persisted: w.d.o.Now()}
}

// putRow durably writes a shard's row. The caller must hold the shard's lock.
func (d *Drive) putRow(r *ShardRow) (err error) {
	c := shardChunk{r.ID.Data, r.ID.Chunk}
	var old *ShardRow
	if r.Inline == nil {
		if old, err = d.row(c); err != nil {
			return err
		}
	}

	defer d.acceptor.Use()
	b := new(metadata.Batch)
	replaceRow(b, c, old, r)
	return d.store.Apply(b, true)
}

// shardStore is the acceptor's view of the drive's shards. Its methods are called from within the
// drive's blocking operations.
type shardStore struct{ d *Drive }

// Persist implements metadata.Shards.
func (s shardStore) Persist(_ context.Context, addr metadata.Address, m *metadata.Persist) error {
	if m.Data.Inline() {
		return s.d.persistInline(addr, m)
	}
	return s.d.persist(shardChunk{m.Data.ID, 0}, &addr, int(m.Index))
}

// PersistChunk implements metadata.Shards.
func (s shardStore) PersistChunk(_ context.Context, id erasure.DataID, chunk uint32) error {
	return s.d.persist(shardChunk{id, chunk}, nil, anyIndex)
}

// Have implements metadata.Shards.
func (s shardStore) Have(_ context.Context, id erasure.DataID, chunk uint32) (bool, error) {
	r, err := s.d.row(shardChunk{id, chunk})
	return r != nil && !r.isRemnant(), err
}

// Inline implements metadata.Shards.
func (s shardStore) Inline(_ context.Context, id erasure.DataID) ([]byte, error) {
	r, err := s.d.row(shardChunk{id, 0})
	if err != nil || r == nil {
		return nil, err
	}
	return r.Inline, nil
}

// Row implements metadata.Shards.
func (s shardStore) Row(addr *metadata.Address, m *metadata.Persist) (metadata.Op, error) {
	head, payload, err := erasure.CopyInline(m.Data.Profile, m.Data.ID, m.Data.Size, int(m.Index), m.Inline)
	if err == nil {
		err = s.d.reserveSpace(int64(len(payload)), false, eighthOfReserve)
	}
	if err != nil {
		return metadata.Op{}, errs.Wrap("disk.Persist", err)
	}

	value := make([]byte, 0, len(head)+len(addr.Key)+64)
	value = s.d.newInlineRow(*addr, m).appendBefore(value)
	return metadata.Op{
		Kind:  metadata.OpSet,
		Key:   shardKey(m.Data.ID, 0),
		Value: append(value, head...),
		Tail:  payload,
	}, nil
}

// Room implements metadata.Shards.
func (s shardStore) Room() error { return s.d.reserveSpace(0, false, noReserve) }

// RowRoom implements metadata.Shards.
func (s shardStore) RowRoom() error { return s.d.reserveSpace(0, false, half) }

// anyIndex makes persist accept a shard with any index.
const anyIndex = -1

// persist makes the shard that is being written for c durable, if it has the given shard index. If
// addr is nil, the shard's row refers to the owner that the writer was created with.
func (d *Drive) persist(c shardChunk, addr *metadata.Address, index int) error {
	const op = "disk.Persist"
	defer d.lockShard(c).Unlock()
	w := d.writer(c)
	if w == nil {
		// There is no writer. The shard may already be persisted, because a writer is removed once
		// its row is written.
		switch row, err := d.row(c); {
		case err != nil:
			return err
		case row != nil && index != anyIndex && int(row.ID.Index) != index:
			return errs.E(op, errs.NotFound,
				fmt.Sprintf("this drive has shard %d of the data, but shard %d was requested", row.ID.Index, index))
		case row != nil && !row.isRemnant():
			return nil
		}
	}
	if w == nil || index != anyIndex && int(w.spec.ID.Index) != index {
		return errs.E(op, errs.NotFound, "shard not found on this drive")
	}

	if addr == nil {
		a := OwnerAddress(w.spec.Owner)
		addr = &a
	}
	return d.persistFile(w, *addr)
}

// verifyInline checks the inline shard that a Persist carries.
func verifyInline(m *metadata.Persist) error {
	return erasure.VerifyInline(m.Data.Profile, m.Data.ID, m.Data.Size, int(m.Index), m.Inline)
}

// persistInline verifies an inline shard, and stores it durably.
func (d *Drive) persistInline(addr metadata.Address, m *metadata.Persist) error {
	if err := verifyInline(m); err != nil {
		return errs.Wrap("disk.Persist", err)
	}

	defer d.lockShard(shardChunk{m.Data.ID, 0}).Unlock()
	row, err := d.inlineRow(addr, m)
	if err != nil || row == nil {
		return err
	}
	return d.putRow(row)
}

// inlineRow returns the row to write for a verified Persist, or nil if a valid row already exists.
// The caller must hold the shard's lock.
func (d *Drive) inlineRow(addr metadata.Address, m *metadata.Persist) (*ShardRow, error) {
	row, err := d.row(shardChunk{m.Data.ID, 0})
	if err != nil {
		return nil, err
	}
	if row != nil && row.Inline != nil && row.ID.Index == m.Index {
		// Replace a damaged row, or the damage would never be repaired.
		err := erasure.VerifyInline(row.Profile, m.Data.ID, row.BodySize, int(m.Index), row.Inline)
		if err == nil || errs.Is(err, errs.Unsupported) {
			return nil, nil
		}
	}

	size := int64(len(m.Inline))
	if err := d.reserveSpace(size, false, spareForShard(m.Recoded, size)); err != nil {
		return nil, err
	}
	return d.newInlineRow(addr, m), nil
}

func (d *Drive) newInlineRow(addr metadata.Address, m *metadata.Persist) *ShardRow {
	return &ShardRow{
		ID:        erasure.ShardID{Data: m.Data.ID, Index: m.Index},
		Inline:    m.Inline,
		Size:      int64(len(m.Inline)),
		Address:   addr,
		Persisted: d.o.Now(),
		Profile:   m.Data.Profile,
		BodySize:  m.Data.Size,
	}
}

// OwnerAddress returns the address of the metadata record (register) that o refers to.
func OwnerAddress(o erasure.Owner) metadata.Address {
	a := metadata.Address{Kind: metadata.KindObject, Bucket: o.Bucket, Key: o.Key, Upload: o.Upload, Part: o.Part}
	switch {
	case o.Part != 0:
		a.Kind = metadata.KindPart
	case o.Upload != [16]byte{}:
		a.Kind = metadata.KindUpload
	}
	return a
}

// PersistShard makes the shard of chunk 0, or an inline shard, durable. It makes no ballot promise
// in the register protocol (the consensus protocol for metadata records). It is meant for repair,
// which only writes values that the protocol has already chosen.
func (d *Drive) PersistShard(ctx context.Context, addr metadata.Address, s *metadata.Persist) error {
	return d.run(ctx, "disk.PersistShard", func(ctx context.Context) error {
		return shardStore{d}.Persist(ctx, addr, s)
	})
}

// PersistChunk makes the shard of a chunk other than chunk 0 durable without pinning it. It is
// meant for repair.
func (d *Drive) PersistChunk(ctx context.Context, id erasure.DataID, chunk uint32) error {
	return d.run(ctx, "disk.PersistChunk", func(ctx context.Context) error {
		return shardStore{d}.PersistChunk(ctx, id, chunk)
	})
}

// InlineShard returns the inline shard for a data ID, or errs.NotFound if there is none.
func (d *Drive) InlineShard(ctx context.Context, id erasure.DataID) ([]byte, error) {
	return call(ctx, d, "disk.InlineShard", func(ctx context.Context) ([]byte, error) {
		b, err := shardStore{d}.Inline(ctx, id)
		if err == nil && b == nil {
			err = errs.E("disk.InlineShard", errs.NotFound, "no such shard")
		}
		return b, err
	})
}

// OpenShard opens a shard file for reading. It stays readable after the shard was deleted. The
// error is errs.NotFound when the file is absent. Unreadable blocks read as damaged ones; see
// badsectors.go.
func (d *Drive) OpenShard(ctx context.Context, id erasure.ShardID) (erasure.Source, error) {
	open := d.files.Open
	cached := d.rereads.shouldCache(id)
	if cached {
		open = d.files.OpenCached
	}

	src, err := d.openShard(ctx, id, open)
	if err != nil {
		return nil, err
	}
	src.tracker = &d.rereads
	src.cached = cached
	return src, nil
}

// openShard opens a shard file with the given open function. Callers that verify the shard must
// pass d.files.Open, so that they read from the disk instead of the page cache.
func (d *Drive) openShard(ctx context.Context, id erasure.ShardID, open func(name string) (vfsx.Reader, error)) (*shardSource, error) {
	return callOr(ctx, d, "disk.OpenShard", func(context.Context) (*shardSource, error) {
		r, name, err := d.openGuarded(id, open)
		if vfsx.IsNotExist(err) {
			return nil, d.missingFileError(name, errs.E("disk.OpenShard", errs.NotFound, "no such shard"))
		}
		if err != nil {
			return nil, d.readFailed(name, err)
		}
		return &shardSource{d: d, r: r, name: name, id: id}, nil
	}, func(s *shardSource) { _ = s.Close() })
}

// missingFileError chooses the error to report for a shard file that does not exist. If the drive's directory
// is still present, it returns the error that the caller passed in. Otherwise the disk has been
// unmounted and the shard's state is unknown, so it returns a read error.
func (d *Drive) missingFileError(name string, missing error) error {
	if err := d.Present(); err != nil {
		return d.readFailed(name, err)
	}
	for _, path := range []string{name, d.fs.PathDir(name)} {
		if d.isDanglingLink(path) {
			return d.readFailed(name, fmt.Errorf("%s is a dangling link", path))
		}
	}
	return missing
}

// readFailed counts a failed read and returns the error for the caller.
func (d *Drive) readFailed(name string, err error) error {
	if k := errs.KindOf(err); k == errs.Canceled || k == errs.Timeout || errors.Is(err, errUnreadableFile) {
		return err
	}
	if vfsx.Exhausted(err) {
		// A resource limit is not a drive fault; see Drive.failed.
		return &errs.Error{Op: "disk.Read", Kind: errs.Busy, Err: err}
	}
	d.onReadFailed("read", name, err)
	if f := d.faultError(); f != nil {
		return f
	}
	return &errs.Error{Op: "disk.Read", Kind: errs.Drive, Msg: "shard cannot be read", Err: err}
}

// shardSource implements erasure.Source.
type shardSource struct {
	d    *Drive
	r    vfsx.Reader
	name string
	id   erasure.ShardID

	tracker *rereads // If not nil, it is notified of the duration and the size of the reads.
	cached  bool     // read through the page cache
	read    atomic.Int64
}

// ReadAt implements erasure.Source. Because the caller owns p, ReadAt blocks until the kernel
// returns, even if ctx is done.
func (s *shardSource) ReadAt(ctx context.Context, p []byte, off int64) (int, error) {
	if err := ctx.Err(); err != nil {
		return 0, errs.Wrap("disk.ReadAt", err)
	}
	if err := s.d.faultError(); err != nil {
		return 0, err
	}

	start := time.Now()
	n, err := s.r.ReadAt(p, off)
	s.read.Add(int64(n))
	took := s.d.stats.reads.record(start)
	if s.tracker != nil && !s.cached {
		s.tracker.observe(n, took)
	}
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		err = s.d.readFailed(s.name, err)
	}
	return n, err
}

func (s *shardSource) Close() error {
	if s.tracker != nil {
		s.tracker.recordRead(s.id, s.read.Load(), s.r.Size(), s.cached)
	}
	return s.r.Close()
}

// StatShard returns information about a shard. It returns errs.NotFound if there is no row, and
// errs.Corrupt if the row exists but its file is missing or has the wrong size.
func (d *Drive) StatShard(ctx context.Context, id erasure.ShardID) (ShardStat, error) {
	return call(ctx, d, "disk.StatShard", func(context.Context) (ShardStat, error) { return d.stat(id) })
}

func (d *Drive) stat(id erasure.ShardID) (ShardStat, error) {
	const op = "disk.StatShard"
	row, err := d.row(shardChunk{id.Data, id.Chunk})
	if err != nil {
		return ShardStat{}, err
	}
	if row == nil || row.ID.Index != id.Index {
		return ShardStat{}, errs.E(op, errs.NotFound, "no such shard")
	}

	st := ShardStat{Row: *row, Inline: row.Inline != nil}
	st.Row.Inline = nil
	if st.Inline {
		return st, nil
	}

	name := d.shardPath(id)
	if row.isPacked() {
		name = d.packs.path(row.at.pack)
	}
	fi, err := d.statGuarded(name)
	switch {
	case vfsx.IsNotExist(err):
		current, err := d.row(shardChunk{id.Data, id.Chunk})
		if err == nil && current != nil && current.at != row.at {
			return d.stat(id) // A repair or a compaction has stored the shard elsewhere.
		}
		if row.isPacked() {
			d.packs.noticeLoss(row.at.pack)
		}
		return st, d.missingFileError(name, errs.E(op, errs.Corrupt, "the shard file is missing"))
	case err != nil:
		return st, d.readFailed(name, err)
	case row.isRemnant():
		return st, errs.E(op, errs.Corrupt, "the shard file is damaged or incomplete")
	case row.isPacked() && fi.Size() < row.at.end():
		d.packs.noticeLoss(row.at.pack)
		return st, errs.E(op, errs.Corrupt, "the shard's pack is truncated")
	case row.isFile() && fi.Size() != row.Size:
		return st, errs.E(op, errs.Corrupt, fmt.Sprintf("the shard file has %d bytes, expected %d", fi.Size(), row.Size))
	}
	return st, nil
}

// VerifyShard reads the shard of c with the given index and verifies every checksum. If c.Profile
// is zero, the profile is taken from the file's header. If throttle is not nil, it is called with
// the length of each read beforehand. VerifyShard returns errs.NotFound, errs.Corrupt, or a read
// error.
func (d *Drive) VerifyShard(ctx context.Context, c erasure.Chunk, index int, throttle func(context.Context, int) error) error {
	const op = "disk.VerifyShard"
	id := c.Shard(index)
	st, err := d.StatShard(ctx, id)
	if err != nil {
		return err
	}

	if st.Inline {
		b, err := d.InlineShard(ctx, id.Data)
		if err != nil {
			return err
		}
		return errs.Wrap(op, erasure.VerifyInline(st.Row.Profile, id.Data, st.Row.BodySize, index, b))
	}
	if st.Row.isPacked() {
		intact, err := d.verifyPacked(ctx, c, &st.Row, throttle)
		if err != nil || intact {
			return err
		}
	}
	return d.verifyBlocks(ctx, c, index, throttle)
}

// verifyPacked checks a packed shard with a single read. If it cannot confirm that the shard is
// intact, verifyBlocks determines what is wrong.
func (d *Drive) verifyPacked(ctx context.Context, c erasure.Chunk, row *ShardRow, throttle func(context.Context, int) error) (bool, error) {
	if throttle != nil {
		if err := throttle(ctx, int(row.Size)); err != nil {
			return false, err
		}
	}

	job := &verifyJob{placed: row.placed()}
	err := d.run(ctx, "disk.VerifyShard", func(context.Context) error {
		d.packs.verify([]*verifyJob{job})
		return nil
	})
	return err == nil && job.confirms(c), err
}

// verifyBlocks reads a shard from the disk, and verifies its header, its footer and every block.
func (d *Drive) verifyBlocks(ctx context.Context, c erasure.Chunk, index int, throttle func(context.Context, int) error) error {
	const op = "disk.VerifyShard"
	file, err := d.openShard(ctx, c.Shard(index), d.files.Open)
	if err != nil {
		return err
	}
	src := d.bounded(file)
	defer src.Close()
	if throttle != nil {
		src = throttled{src, throttle}
	}

	if !c.Profile.Valid() {
		h, err := erasure.ReadHeader(ctx, src)
		if err != nil {
			return errs.Wrap(op, err)
		}
		c.Profile = h.Chunk.Profile
		c.Size = h.Chunk.Size
	}
	return errs.Wrap(op, erasure.VerifyShard(ctx, src, c, index, nil))
}

// throttled is a source that calls a throttling callback before each read.
type throttled struct {
	erasure.Source
	throttle func(context.Context, int) error
}

func (t throttled) ReadAt(ctx context.Context, p []byte, off int64) (int, error) {
	if err := t.throttle(ctx, len(p)); err != nil {
		return 0, err
	}
	return t.Source.ReadAt(ctx, p, off)
}

// ShardRows returns the shard rows that follow the given data ID and chunk, up to the given limit.
// The rows are in ID order and have no inline payloads. Pass the zero ID to start from the
// beginning. Scrub and orphan collection use ShardRows to enumerate shards.
func (d *Drive) ShardRows(ctx context.Context, after erasure.DataID, chunk uint32, limit int) ([]ShardRow, error) {
	return call(ctx, d, "disk.ShardRows", func(ctx context.Context) ([]ShardRow, error) {
		lower := append(shardKey(after, chunk), 0)
		if after == (erasure.DataID{}) && chunk == 0 {
			lower = shardKey(after, 0)
		}
		it, err := d.store.NewIter(lower, []byte{nsShard + 1})
		if err != nil {
			return nil, err
		}

		var rows []ShardRow
		for ok := it.First(); ok && len(rows) < limit && ctx.Err() == nil; ok = it.Next() {
			id, n, ok := parseShardKey(it.Key())
			var r ShardRow
			value := it.Value()
			if it.Err() != nil {
				break // A failed read is not corruption. Close returns the error.
			}
			if !ok {
				err = errs.E("disk.ShardRows", errs.Corrupt, "cannot parse the key of a shard's metadata entry")
			} else {
				err = r.unmarshal(id, n, value)
			}
			if err != nil {
				d.retire("a shard row", err)
				return nil, errors.Join(err, it.Close())
			}
			if r.Inline != nil {
				// Drop the payload, which points into memory that the iterator owns.
				r.Inline = []byte{}
			}
			rows = append(rows, r)
		}
		return rows, it.Close()
	})
}
