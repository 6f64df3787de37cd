package upkeeptest

import (
	"context"
	"slices"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/upkeep"
)

// DamageRecord makes the Runner's listings and lookups of a key fail on the given drives, as if a
// block of their databases were damaged.
func (w *World) DamageRecord(key string, drives ...uint16) {
	damaged := map[uint16]node.Drive{}
	for _, num := range drives {
		d, _ := w.Shards(num)
		damaged[num] = damagedRecord{d, key}
	}
	w.Rewire(func(c *upkeep.Config) { c.Drives = w.Patched(damaged) })
}

// DamageRows makes the Runner's reads fail on one drive for the shard rows of the given data, and for all
// older versions.
func (w *World) DamageRows(num uint16, data erasure.DataID) {
	d, _ := w.Shards(num)
	w.Rewire(func(c *upkeep.Config) { c.Drives = w.Patched(map[uint16]node.Drive{num: damagedRows{d, data}}) })
}

type damagedRows struct {
	node.Drive
	data erasure.DataID
}

func (d damagedRows) ShardRows(ctx context.Context, after erasure.DataID, chunk uint32, limit int) ([]disk.ShardRow, error) {
	rows, err := d.Drive.ShardRows(ctx, after, chunk, limit)
	if slices.ContainsFunc(rows, func(r disk.ShardRow) bool { return r.ID.Data == d.data }) {
		return nil, errDamagedRecord
	}
	return rows, err
}

func (d damagedRows) Copy(context.Context, *metadata.VersionsRequest) (*metadata.VersionsReply, error) {
	return nil, errDamagedRecord
}

var errDamagedRecord = errs.E("disk.Iter", errs.Drive, "the table is damaged")

type damagedRecord struct {
	node.Drive
	key string
}

func (d damagedRecord) Rows(ctx context.Context, m *metadata.RowsRequest) (*metadata.RowsReply, error) {
	reply, err := d.Drive.Rows(ctx, m)
	if err == nil && slices.ContainsFunc(reply.Rows, func(r metadata.RegisterRow) bool { return string(r.Address.Key) == d.key }) {
		return nil, errDamagedRecord
	}
	return reply, err
}

func (d damagedRecord) Lookup(ctx context.Context, m *metadata.LookupRequest) (*metadata.RowsReply, error) {
	if slices.ContainsFunc(m.Addresses, func(a metadata.Address) bool { return string(a.Key) == d.key }) {
		return nil, errDamagedRecord
	}
	return d.Drive.Lookup(ctx, m)
}
