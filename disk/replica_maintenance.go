package disk

import (
	"context"
	"errors"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// DeleteShard removes the drive's shard of a chunk on behalf of orphan or garbage collection. A
// missing shard is not an error. The shard's row is deleted and synced before the file is removed,
// and open handles remain readable.
//
// DeleteShard returns errs.Conflict if a local metadata row references the data. It also does so if
// the drive holds a promise or pin with a ballot higher than the given one, because the write with
// that ballot may still reference the data.
func (d *Drive) DeleteShard(ctx context.Context, addr metadata.Address, id erasure.DataID, chunk uint32, guard metadata.Ballot) error {
	return d.run(ctx, "disk.DeleteShard", func(context.Context) error { return d.deleteShard(addr, id, chunk, guard) })
}

func (d *Drive) deleteShard(addr metadata.Address, id erasure.DataID, chunk uint32, guard metadata.Ballot) error {
	c := shardChunk{id, chunk}
	deleted, err := d.acceptor.MayDelete(addr, id, chunk, guard, func() error {
		defer d.lockShard(c).Unlock()
		row, err := d.row(c)
		if errors.Is(err, errDamagedShard) {
			return d.dropShard(c, nil)
		}
		if err != nil {
			return err
		}
		if row != nil {
			err = d.dropShard(c, row)
		}
		return err
	})
	if err == nil && !deleted {
		err = errs.E("disk.DeleteShard", errs.Conflict, "cannot delete the shard: it is in use, or a write in progress may still need it")
	}
	if err == nil {
		// Also remove a shard that was never persisted. Its writer will get an error.
		if w := d.writer(c); w != nil {
			w.Abort()
		}
	}
	return err
}

// Drop implements metadata.Dropper.
func (d *Drive) Drop(ctx context.Context, m *metadata.DropRequest) error {
	return d.run(ctx, "disk.Drop", func(ctx context.Context) error { return d.acceptor.Drop(ctx, m) })
}

// ReadMany implements metadata.ManyDropper.
func (d *Drive) ReadMany(ctx context.Context, list []metadata.ReadRequest) ([]*metadata.ReadReply, error) {
	return call(ctx, d, "disk.ReadMany", func(ctx context.Context) ([]*metadata.ReadReply, error) { return d.acceptor.ReadMany(ctx, list) })
}

// DropMany implements metadata.ManyDropper.
func (d *Drive) DropMany(ctx context.Context, list []metadata.DropRequest) ([]bool, error) {
	return call(ctx, d, "disk.DropMany", func(ctx context.Context) ([]bool, error) { return d.acceptor.DropMany(ctx, list) })
}

// Repairs lists the metadata records (registers) whose row or shard may be missing on some drive;
// see metadata.Acceptor.
func (d *Drive) Repairs(ctx context.Context, after *metadata.Address, limit int) ([]metadata.RepairRow, error) {
	return call(ctx, d, "disk.Repairs", func(context.Context) ([]metadata.RepairRow, error) { return d.acceptor.Repairs(after, limit) })
}

// AddRepair durably queues a repair.
func (d *Drive) AddRepair(ctx context.Context, r metadata.RepairRow) error {
	return d.run(ctx, "disk.AddRepair", func(context.Context) error { return d.acceptor.AddRepair(r) })
}

// ClearRepair removes repair work that is done from the repair queue. r.Positions identifies the
// repaired members of the partition.
func (d *Drive) ClearRepair(ctx context.Context, r metadata.RepairRow) error {
	return d.run(ctx, "disk.ClearRepair", func(context.Context) error { return d.acceptor.ClearRepair(r) })
}

// Unsettled lists the metadata records (registers) that are marked as unsettled. The mark means
// that some member drive is not known to have responded.
func (d *Drive) Unsettled(ctx context.Context, after *metadata.Address, limit int) ([]metadata.UnsettledRow, error) {
	return call(ctx, d, "disk.Unsettled", func(context.Context) ([]metadata.UnsettledRow, error) { return d.acceptor.Unsettled(after, limit) })
}

// ClearUnsettled removes the unsettled mark (see Unsettled) from a metadata record that has since
// been settled.
func (d *Drive) ClearUnsettled(ctx context.Context, u metadata.UnsettledRow) error {
	return d.run(ctx, "disk.ClearUnsettled", func(context.Context) error { return d.acceptor.ClearUnsettled(u) })
}

// Garbage lists data that became garbage before the given time on this drive's clock, oldest first.
// The drive removes its own shards of that data automatically.
func (d *Drive) Garbage(ctx context.Context, before time.Time, limit int) ([]metadata.GarbageRow, error) {
	return call(ctx, d, "disk.Garbage", func(context.Context) ([]metadata.GarbageRow, error) { return d.acceptor.Garbage(before, limit) })
}

// ClearGarbage deletes garbage rows whose shards have been removed or left to orphan collection.
func (d *Drive) ClearGarbage(ctx context.Context, rows []metadata.GarbageRow) error {
	return d.run(ctx, "disk.ClearGarbage", func(context.Context) error { return d.acceptor.ClearGarbage(rows) })
}

// Names reports whether any local row of the metadata record at addr references the given data.
// Uncommitted rows count too.
func (d *Drive) Names(ctx context.Context, addr metadata.Address, id erasure.DataID) (bool, error) {
	return call(ctx, d, "disk.Names", func(context.Context) (bool, error) { return d.acceptor.Names(addr, id) })
}

// Backlog lists registers that may have pending replication marks; see metadata.Acceptor.
func (d *Drive) Backlog(ctx context.Context, after *metadata.Address, limit int) ([]metadata.Address, error) {
	return call(ctx, d, "disk.Backlog", func(ctx context.Context) ([]metadata.Address, error) { return d.acceptor.Backlog(ctx, after, limit) })
}

// NextBucket returns the first bucket in a range that has records here; see metadata.Acceptor.
func (d *Drive) NextBucket(ctx context.Context, first, limit uint64) (uint64, error) {
	return call(ctx, d, "disk.NextBucket", func(ctx context.Context) (uint64, error) { return d.acceptor.NextBucket(ctx, first, limit) })
}

// RecentBacklog returns registers whose replication marks were recently decided; see
// metadata.Acceptor.
func (d *Drive) RecentBacklog() []metadata.Address { return d.acceptor.RecentBacklog() }

// Events lists the metadata records that have pending notification events; see metadata.Acceptor.
func (d *Drive) Events(ctx context.Context, after *metadata.Address, limit int) ([]metadata.Address, error) {
	return call(ctx, d, "disk.Events", func(ctx context.Context) ([]metadata.Address, error) { return d.acceptor.Events(ctx, after, limit) })
}

// HeardEvents returns the pending notification events of recent changes. It includes a change once
// the drive has learned that the change is committed (chosen). It does no I/O.
func (d *Drive) HeardEvents() []metadata.EventHint { return d.acceptor.HeardEvents() }
