package disk

import (
	"sync/atomic"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/vfsx"
	"github.com/ostraka/ostraka/metadata"
)

// A shard's row promises its file. So the row is removed first, and no file goes before that is durable.

// deletedRows counts the shard rows that were deleted since the drive was opened.
type deletedRows struct {
	all     atomic.Uint64
	durable atomic.Uint64 // so many are known to be; it may fall behind, which costs a sync
}

// deleteRow deletes the row of a shard, without a sync. The shard's lock is held.
func (d *Drive) deleteRow(c shardChunk) error {
	b := new(metadata.Batch)
	b.Delete(c.key())
	if err := d.store.Apply(b, false); err != nil {
		return err
	}
	d.deleted.all.Add(1)
	return nil
}

// syncDeleted makes durable what deleteRow did, unless it is.
func (d *Drive) syncDeleted() error {
	all := d.deleted.all.Load()
	if d.deleted.durable.Load() >= all {
		return nil
	}
	if err := d.store.Apply(new(metadata.Batch), true); err != nil {
		return err
	}
	d.deleted.durable.Store(all)
	return nil
}

// removeFile removes a file that has no row. One that is not there is fine.
func (d *Drive) removeFile(name string) error {
	if err := d.faultError(); err != nil {
		return err
	}
	if err := d.syncDeleted(); err != nil {
		return err
	}
	if err := d.fs.Remove(name); err != nil && !vfsx.IsNotExist(err) {
		return d.failed("remove", name, err)
	}
	return nil
}

// dropShard removes a shard, durably. The shard's lock is held.
func (d *Drive) dropShard(c shardChunk, row *ShardRow) error {
	if err := d.deleteRow(c); err != nil {
		return err
	}
	if row.Inline != nil {
		return d.syncDeleted()
	}
	return d.removeFile(d.shardPath(row.ID))
}

// removeUnused removes the file of id if it has neither a row nor a writer.
func (d *Drive) removeUnused(id erasure.ShardID) (removed bool, err error) {
	c := shardChunk{id.Data, id.Chunk}
	defer d.lockShard(c).Unlock()
	if w := d.writer(c); w != nil && w.spec.ID == id {
		return false, nil
	}
	row, err := d.row(c)
	if err != nil || row != nil && row.ID == id && row.Inline == nil {
		return false, err
	}
	err = d.removeFile(d.shardPath(id))
	return err == nil, err
}
