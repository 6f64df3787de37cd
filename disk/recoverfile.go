package disk

import (
	"errors"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
)

// recoverFile is the startup sweep's counterpart of removeUnused for a drive that has a metadata
// location. On such a drive, a missing row does not prove that the shard was never acknowledged:
// the database may be a copy from the last seconds before a crash, which has the current
// generation. recoverFile therefore gives an intact file a row, and leaves the decision to orphan
// collection, which consults a quorum. It removes only a file that fails verification, or that was
// superseded by another shard of the same chunk.
func (d *Drive) recoverFile(id erasure.ShardID) (removed bool, err error) {
	c := shardChunk{id.Data, id.Chunk}
	defer d.lockShard(c).Unlock()
	if w := d.writer(c); w != nil && !w.replacing {
		return false, nil
	}
	row, err := d.row(c)
	if err != nil || row != nil && row.ID == id && row.Inline == nil {
		return false, err
	}
	name := d.shardPath(id)
	superseded := row != nil
	if row != nil && row.Inline == nil {
		_, err := d.fs.Stat(d.shardPath(row.ID))
		if superseded = err == nil; err != nil && !vfsx.IsNotExist(err) {
			return false, err
		}
	}
	if !superseded {
		switch row, err := d.rowFromFile(id); {
		case err == nil:
			return false, d.adoptFile(name, row)
		case !errs.Is(err, errs.Corrupt):
			return false, err
		}
	}
	err = d.removeFile(name)
	return err == nil, err
}

// rowFromFile verifies every checksum of a shard file, and returns the row that describes it.
func (d *Drive) rowFromFile(id erasure.ShardID) (*ShardRow, error) {
	name := d.shardPath(id)
	r, err := d.files.Open(name)
	if err != nil {
		return nil, err
	}
	src := &shardSource{d: d, r: r, name: name, id: id}
	defer src.Close()
	h, err := erasure.ReadHeader(d.ctx, src)
	if err != nil {
		return nil, err
	}
	if h.ID() != id {
		return nil, errs.E("disk.sweep", errs.Corrupt, "the shard header belongs to another shard")
	}
	if err := erasure.VerifyShard(d.ctx, src, h.Chunk, int(id.Index), nil); err != nil {
		return nil, err
	}
	return &ShardRow{ID: id, Size: r.Size(), Address: OwnerAddress(h.Chunk.Owner), Persisted: d.o.Now()}, nil
}

// adoptFile makes a verified shard file durable, and then writes its row.
func (d *Drive) adoptFile(name string, row *ShardRow) error {
	f, err := d.fs.OpenReadWrite(name, vfsx.WriteCategory)
	if err != nil {
		return d.failed("open", name, err)
	}
	if err := errors.Join(f.SyncData(), f.Close(), d.files.SyncDir(d.shardDir(row.ID.Data))); err != nil {
		return d.failedSync("sync", name, err)
	}
	return d.putRow(row)
}
