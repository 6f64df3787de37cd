package disk

import (
	"cmp"
	"errors"
	"io/fs"
	"sync/atomic"
	"syscall"

	"github.com/ostraka/ostraka/internal/bufpool"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
	"github.com/ostraka/ostraka/metadata"
)

const (
	// maxBuffered limits the bytes of a drive's shards that wait in memory to be packed. Further
	// shards are written to files.
	maxBuffered = 48 << 20
	// maxRetained limits the memory of the shards that wait in their writers' buffers. Such a buffer
	// can also hold the other shards of a chunk. Further shards are copied.
	maxRetained = 48 << 20
	// The size at which a pack is sealed doubles with each pack, so that the packs of a small
	// deployment can become empty too.
	firstPackSize = 4 << 20
	maxPackSize   = 1 << 30
)

// packBuffer is a vfsx.Writer that holds a shard file in memory until it is persisted.
type packBuffer struct {
	p       *packs
	size    int          // of the file
	buf     *bufpool.Buf // the file without shared; nil until the first write
	written int          // bytes in buf
	// shared is the part of the file after the first page that remains in the writer's buffer, owner.
	shared []byte
	owner  *bufpool.Buf
}

// newBuffer returns a buffer for a shard file, or nil if the shard must be written to a file.
func (p *packs) newBuffer(size int64) *packBuffer {
	if size < 2*page || size > maxPacked || p.d.o.noPacks || !p.canPunch() {
		return nil
	}
	if p.buffered.Add(size) > maxBuffered {
		p.buffered.Add(-size)
		return nil
	}
	return &packBuffer{p: p, size: int(size)}
}

func (p *packs) canPunch() bool {
	if known := p.punchable.Load(); known != nil {
		return *known
	}
	ok, err := vfsx.CanPunch(p.d.fs, p.d.subdir(shardsDir))
	if err != nil && !errors.Is(err, fs.ErrPermission) && !errors.Is(err, syscall.EINVAL) {
		return false // The cause may be temporary.
	}
	if p.punchable.Swap(&ok) == nil && !ok {
		p.d.log.Info("storing each shard in its own file, because the file system cannot free parts of a file", "cause", err)
	}
	return ok
}

// isKnownToLackHoles reports whether canPunch has found that holes free no space. It does no I/O.
func (p *packs) isKnownToLackHoles() bool {
	known := p.punchable.Load()
	return known != nil && !*known
}

func (b *packBuffer) Write(p []byte) (int, error) {
	b.add(p)
	return len(p), nil
}

func (b *packBuffer) add(p []byte) {
	if b.buf == nil {
		b.buf = b.p.pool.Get(b.size - len(b.shared) + 2*page) // see encodeEntry
	}
	b.written += copy(b.buf.Bytes()[b.written:], p)
}

// share takes the whole file from p, copying only the pages that encodeEntry rewrites. It reports
// false if p must be written instead.
func (b *packBuffer) share(p []byte, owner *bufpool.Buf) bool {
	if owner == nil || len(p) != b.size || len(p) <= 3*page {
		return false
	}
	if b.p.retained.Add(retainedSize(owner)) > maxRetained {
		b.p.retained.Add(-retainedSize(owner))
		return false
	}
	owner.Retain()
	b.owner, b.shared = owner, p[page:len(p)-2*page]
	b.add(p[:page])
	b.add(p[len(p)-2*page:])
	return true
}

// retainedSize returns the memory of a packBuffer that shares owner.
func retainedSize(owner *bufpool.Buf) int64 { return int64(owner.Cap() + 5*page) }

func (b *packBuffer) SyncData() error { return nil }
func (b *packBuffer) Size() int64     { return int64(b.written + len(b.shared)) }
func (b *packBuffer) Reserved() bool  { return false }

func (b *packBuffer) Close() error {
	b.p.buffered.Add(-int64(b.size))
	if b.buf != nil {
		b.buf.Release()
	}
	if b.owner != nil {
		b.p.retained.Add(-retainedSize(b.owner))
		b.owner.Release()
	}
	return nil
}

// appendJob is a shard that waits to be appended. Its submitter holds the shard's lock.
type appendJob struct {
	shared, rest []byte // the two parts of the entry
	old, row     *ShardRow
	isMove       bool // all entries of the batch are copies; see pack_compaction.go
	err          error
}

// newAppendJob prepares the complete shard of w for packs.appends.
func newAppendJob(w *shardWriter, b *packBuffer, addr metadata.Address) (*appendJob, error) {
	old, err := w.d.row(w.c)
	if err != nil {
		return nil, err
	}
	rest := encodeEntry(b.buf.Bytes(), b.written, len(b.shared), w.spec.ID)
	return &appendJob{shared: b.shared, rest: rest, old: old, row: w.row(addr)}, nil
}

// finish removes the file that the job has replaced, if any, and returns the job's result.
func (j *appendJob) finish(d *Drive) error {
	if j.err == nil && j.old.isFile() {
		_ = d.removeFile(d.shardPath(j.old.ID)) // Otherwise the sweep after the next Open removes it.
	}
	return j.err
}

// activePack is the pack that is being appended to.
type activePack struct {
	id    atomic.Uint64 // 0 if there is none; may be read at any time
	size  atomic.Int64  // of the synced entries; may be read at any time
	file  vfsx.Writer
	inode vfsx.Inode
	limit int64
}

// seal ends the appends to the pack.
func (a *activePack) seal() {
	if a.file != nil {
		_ = a.file.Close() // Everything that was acknowledged is synced.
	}
	a.file = nil
	a.id.Store(0)
	a.size.Store(0)
}

// commit appends a batch of entries and writes their rows.
func (p *packs) commit(jobs []*appendJob) {
	err := p.activate()
	if err == nil {
		err = p.append(jobs)
	}
	if err != nil {
		p.active.seal()
	}
	for _, j := range jobs {
		j.err = err
	}
}

// activate creates a pack, unless the active one can take more entries.
func (p *packs) activate() error {
	d, a := p.d, &p.active
	if d.ctx.Err() != nil {
		return errs.E("disk.Persist", errs.Drive, "drive is closed")
	}
	if err := d.faultError(); err != nil {
		return err
	}
	if a.file != nil {
		if a.file.Size() >= a.limit {
			a.limit = min(2*a.limit, maxPackSize)
		} else if inode, size := p.statPack(a.id.Load()); inode == a.inode && size == a.file.Size() {
			return nil // The file has not been removed, replaced or truncated.
		} else {
			p.noticeLoss(a.id.Load())
		}
		a.seal()
	}
	if err := d.Present(); err != nil { // Never create a pack in a bare mount point.
		return err
	}
	if err := d.updateIdentity(usePacks); err != nil {
		return d.failed("write identity", identityFile, err)
	}
	random := NewID()
	id := le.Uint64(random[:]) | 1
	a.id.Store(id) // before the startup scan can see the file
	file, err := d.files.Create(p.path(id), 0)
	if err != nil {
		return d.failed("create", p.path(id), err)
	}
	a.file = file
	a.inode, _ = p.statPack(id)
	return nil
}

// statPack returns a size of -1 after an error.
func (p *packs) statPack(pack uint64) (inode vfsx.Inode, size int64) {
	fi, err := p.d.fs.Stat(p.path(pack))
	if err != nil {
		return inode, -1
	}
	inode, _ = vfsx.InodeOf(fi)
	return inode, fi.Size()
}

func (p *packs) append(jobs []*appendJob) error {
	d, file := p.d, p.active.file
	all := extent{pack: p.active.id.Load(), offset: file.Size()}
	b := new(metadata.Batch)
	for _, j := range jobs {
		j.row.at = extent{all.pack, all.end(), int64(len(j.shared) + len(j.rest))}
		all.length += j.row.at.length
		sealEntry(j.rest, len(j.shared), j.row.at)
		replaceRow(b, shardChunk{j.row.ID.Data, j.row.ID.Chunk}, j.old, j.row)
	}
	err := p.writeEntries(jobs, all)
	if err == nil && jobs[0].isMove {
		err = p.prepareMoves(jobs)
	}
	if err != nil {
		if d.fault.Load() == nil { // Free the part that was written.
			b = new(metadata.Batch)
			queueHole(b, placed{extent: all, id: jobs[0].row.ID}) // Without an ID, it could be a pack hole.
			setIndexedEnd(b, all)
			err = cmp.Or(d.store.Apply(b, false), err)
		}
		return err
	}
	setIndexedEnd(b, all)
	p.active.size.Store(all.end())
	defer d.acceptor.Use()
	return d.store.Apply(b, true) // the commit point
}

// writeEntries makes the entries durable in the active pack, with as few writes as possible.
func (p *packs) writeEntries(jobs []*appendJob, all extent) error {
	d, file, name := p.d, p.active.file, p.path(all.pack)
	pieces := make([][]byte, 0, 2*len(jobs))
	for _, j := range jobs {
		if len(j.shared) > 0 {
			pieces = append(pieces, j.shared)
		}
		pieces = append(pieces, j.rest)
	}
	if err := vfsx.WriteAll(file, pieces); err != nil {
		return d.failed("write", name, err)
	}
	d.stats.syncs.Add(1)
	if err := file.SyncData(); err != nil {
		return d.syncError(name, err, nil)
	}
	if all.offset == 0 {
		d.stats.syncs.Add(1)
		if err := d.files.SyncDir(d.subdir(shardsDir)); err != nil {
			return d.syncError(name, nil, err)
		}
	}
	return nil
}
