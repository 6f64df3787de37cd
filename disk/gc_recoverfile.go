package disk

import (
	"errors"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
	"github.com/ostraka/ostraka/metadata"
)

// recoverFile is the startup sweep's counterpart of removeUnused for a drive that has a metadata
// location. On such a drive, a missing row does not prove that the shard was never acknowledged:
// the database may be a copy from the last seconds before a crash, which has the current
// generation. The same applies to a drive whose database was rebuilt or rolled back. recoverFile
// therefore gives the file a row, and leaves the decision to orphan collection, which consults a
// quorum. It queues a repair if the file is damaged.
//
// A file gets no row if its header is damaged, or if the chunk's row describes a shard that is at
// least as good. Reads and repairs can still use its blocks, so it is removed only if it has neither
// a header nor a footer, or if the drive has an intact copy of the same shard.
func (s *startupSweep) recoverFile(id erasure.ShardID) (removed bool, err error) {
	row, removed, err := s.adoptOrRemove(id)
	if err == nil {
		err = s.repairRemnant(row)
	}
	return removed, err
}

// repairRemnant queues a repair if row is not nil and describes a damaged shard. The acceptor's locks
// precede the shard's, so the caller must not hold that one.
func (s *startupSweep) repairRemnant(row *ShardRow) error {
	if row == nil || !row.isRemnant() {
		return nil
	}
	// The drive has no layout, but a repair verifies every shard, whichever member its row lists.
	return s.d.acceptor.AddRepair(metadata.RepairRow{Address: row.Address, Positions: []uint8{0}})
}

// adoptOrRemove returns the row of the file if the file is kept.
func (s *startupSweep) adoptOrRemove(id erasure.ShardID) (_ *ShardRow, removed bool, err error) {
	d := s.d
	c := shardChunk{id.Data, id.Chunk}
	defer d.lockShard(c).Unlock()
	if w := d.writer(c); w != nil && w.path != "" && !w.replacing {
		return nil, false, nil
	}
	row, err := d.row(c)
	if err != nil || row.isFile() && row.ID == id {
		return row, false, err
	}
	name := d.shardPath(id)
	if _, err := d.fs.Stat(name); err != nil { // syncExisting would create a missing file.
		return nil, false, err
	}
	if err := s.syncExisting(name); err != nil {
		return nil, false, err
	}

	var adopt, remove bool
	found, err := s.rowFromFile(id)
	if err == nil {
		adopt, err = s.improvesOnRow(found)
	} else if errs.Is(err, errs.Corrupt) {
		remove, err = s.isFileFooterMissing(name)
	}
	switch {
	case err != nil:
		return nil, false, err
	case adopt:
		return found, false, d.putRow(found)
	case remove || row.isPacked() && row.ID == id && s.isListedShardIntact(id):
		err = d.removeFile(name)
		return nil, err == nil, err
	}
	d.log.Info("keeping a damaged or surplus shard file that has no metadata entry", "file", name)
	return nil, false, nil
}

// isListedShardIntact reports whether the shard that has the row of id passes verification.
func (s *startupSweep) isListedShardIntact(id erasure.ShardID) bool {
	r, name, err := s.d.packs.open(id, s.d.files.Open)
	if err != nil {
		return false
	}
	row, err := s.rowFromShard(r, name, id)
	return err == nil && !row.isRemnant()
}

// rowFromFile verifies every checksum of a shard file, and returns the row that describes it. The
// error is of kind Corrupt only if the header is damaged.
func (s *startupSweep) rowFromFile(id erasure.ShardID) (*ShardRow, error) {
	name := s.d.shardPath(id)
	r, err := s.d.files.Open(name)
	if err != nil {
		return nil, err
	}
	return s.rowFromShard(r, name, id)
}

// rowFromShard is rowFromFile for an open file or entry, which it closes.
func (s *startupSweep) rowFromShard(r vfsx.Reader, name string, id erasure.ShardID) (*ShardRow, error) {
	d := s.d
	src := &shardSource{d: d, r: r, name: name, id: id}
	defer src.Close()
	h, err := erasure.ReadHeader(d.ctx, src)
	if err != nil {
		return nil, err
	}
	if h.ID() != id {
		return nil, errs.E("disk.sweep", errs.Corrupt, "the shard header belongs to another shard")
	}
	s.adopted.Add(1)
	row := &ShardRow{ID: id, Address: OwnerAddress(h.Chunk.Owner), Persisted: d.o.Now()}
	if err := erasure.VerifyShard(d.ctx, src, h.Chunk, int(id.Index), nil); err == nil {
		row.Size = r.Size()
	} else if !errs.Is(err, errs.Corrupt) {
		return nil, err
	}
	return row, nil
}

// syncExisting makes a file of a previous run and its name durable, and evicts the file from the page
// cache. Call it before verifying the file. After a failed sync, Linux keeps the unwritten pages in the
// cache and marks them as clean, so they are readable, and no later sync writes them.
func (s *startupSweep) syncExisting(name string) error {
	d := s.d
	f, err := d.fs.OpenReadWrite(name, vfsx.WriteCategory)
	if err != nil {
		return d.failed("open", name, err)
	}
	if err := errors.Join(f.SyncData(), f.Close(), d.files.SyncDir(d.fs.PathDir(name))); err != nil {
		return d.failedSync("sync", name, err)
	}
	vfsx.EvictFrom(d.fs, name)
	return nil
}

// improvesOnRow reports whether a shard that was found without a row should replace the shard that
// has the chunk's row. It should if that one is missing, or is the only damaged one of the two. The
// caller must hold the shard's lock.
func (s *startupSweep) improvesOnRow(found *ShardRow) (bool, error) {
	old, err := s.d.row(shardChunk{found.ID.Data, found.ID.Chunk})
	if err != nil || old == nil || old.Inline != nil {
		return old == nil, err
	}
	id := old.ID
	r, name, err := s.d.packs.open(id, s.d.files.Open)
	if err == nil {
		old, err = s.rowFromShard(r, name, id)
	}
	if errs.Is(err, errs.Corrupt) && found.isRemnant() {
		// A shard with a damaged header can have intact blocks, which its torn repair lacks.
		return s.isFooterMissing(id)
	}
	if vfsx.IsNotExist(err) || errs.Is(err, errs.Corrupt) {
		return true, nil
	}
	return err == nil && old.isRemnant() && !found.isRemnant(), err
}

// isFooterMissing reports whether the last page of a shard is missing or has only zeros, as in a
// hole. No block of such a shard can be verified.
func (s *startupSweep) isFooterMissing(id erasure.ShardID) (bool, error) {
	r, _, err := s.d.packs.open(id, s.d.files.Open)
	if err != nil {
		return false, err
	}
	defer r.Close()
	return s.endsWithZeros(r)
}

// isFileFooterMissing is isFooterMissing for a file, even if its shard also has an entry in a pack.
func (s *startupSweep) isFileFooterMissing(name string) (bool, error) {
	r, err := s.d.files.Open(name)
	if err != nil {
		return false, err
	}
	defer r.Close()
	return s.endsWithZeros(r)
}

func (s *startupSweep) endsWithZeros(r vfsx.Reader) (bool, error) {
	if r.Size() < page {
		return true, nil
	}
	return s.d.packs.isZero(r, extent{offset: r.Size() - page, length: page})
}
