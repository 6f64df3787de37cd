package disk

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// This file removes a drive's own shards of what decided rows let go of.

const (
	garbagePage = 256
	// garbageTries is how many graces a row of garbage is tried for before its shards are left to the
	// collection of orphans, which asks a quorum.
	garbageTries = 10
)

// collect removes the shards here of garbage whose grace has passed.
func (d *Drive) collect(ctx context.Context) error {
	now := d.o.Now()
	var last *metadata.GarbageRow
	for {
		rows, err := d.dueGarbage(ctx, last, now.Add(-d.o.Grace))
		if err != nil || len(rows) == 0 {
			return err
		}
		// All rows go before the first file, so that one sync serves them. Files go after an error too: only the sweep of a start would find them.
		ended, files, err := d.collectPage(ctx, rows, now)
		if err := errors.Join(err, d.removeFiles(ctx, files)); err != nil {
			return err
		}
		if err := d.ClearGarbage(ctx, ended); err != nil {
			return err
		}
		if len(rows) < garbagePage {
			return nil
		}
		last = &rows[len(rows)-1]
	}
}

// dueGarbage returns the next page for collect, and has the rows of its registers read.
func (d *Drive) dueGarbage(ctx context.Context, after *metadata.GarbageRow, before time.Time) ([]metadata.GarbageRow, error) {
	return call(ctx, d, "disk.Garbage", func(context.Context) ([]metadata.GarbageRow, error) {
		rows, err := d.acceptor.GarbageAfter(after, before, garbagePage)
		d.acceptor.ReadAhead(len(rows), func(i int) *metadata.Address { return &rows[i].Address })
		return rows, err
	})
}

// collectPage removes the shard rows of a page of garbage. It returns the garbage that ends with it, and the files that have lost their rows.
func (d *Drive) collectPage(ctx context.Context, rows []metadata.GarbageRow, now time.Time) (ended []metadata.GarbageRow, files []erasure.ShardID, _ error) {
	for _, g := range rows {
		c, err := call(ctx, d, "disk.collect", func(ctx context.Context) (collected, error) { return d.collectRows(ctx, &g) })
		if files = append(files, c.files...); err != nil {
			return nil, files, err
		}
		wide := g.Dead.Manifest || g.Dead.Data.Chunks() > 1
		switch {
		case wide && g.Address.Kind != metadata.KindPart:
			// What has shards or parts beyond this drive is repair's to end: a repair row of its register takes the place of the row,
			// whatever the clock says of its age, since the register's dead list announces nothing again.
			err := d.AddRepair(ctx, metadata.RepairRow{Address: g.Address, Partition: g.Partition, Positions: []uint8{0}})
			if err != nil {
				return nil, files, err
			}
			ended = append(ended, g)
		case !c.kept && !wide || now.Sub(time.Unix(0, g.At)) > garbageTries*d.o.Grace:
			// A part's register lists nothing as dead once it is gone: the row waits for repair as long as
			// it may, and what is left is an orphan.
			ended = append(ended, g)
		}
	}
	return ended, files, nil
}

// collected is what became of the shards here of one dead body.
type collected struct {
	files []erasure.ShardID // whose rows are gone
	kept  bool              // one had to stay
}

// collectRows removes the rows of all shards here of one dead body. A manifest stays: its upload names it until repair has ended that.
//
// Nothing is synced: what loses a removal in a power cut loses the end of the row of garbage, too, which is written later.
func (d *Drive) collectRows(ctx context.Context, g *metadata.GarbageRow) (c collected, err error) {
	if g.Dead.Manifest {
		return collected{kept: true}, nil
	}
	data, chunks := &g.Dead.Data, []uint32{0}
	if !data.Inline() {
		if chunks, err = d.chunksOf(data); err != nil {
			return c, err
		}
	}
	for _, chunk := range chunks {
		if ctx.Err() != nil {
			return c, errs.Wrap("disk.collect", ctx.Err())
		}
		at := shardChunk{data.ID, chunk}
		removed, err := d.acceptor.MayDelete(g.Address, data.ID, chunk, g.Guard, func() error {
			defer d.lockShard(at).Unlock()
			if data.Inline() { // which has no file, and so need not be read
				return d.deleteRow(at)
			}
			row, err := d.row(at)
			if err != nil || row == nil {
				return err
			}
			c.files = append(c.files, row.ID)
			return d.deleteRow(at)
		})
		if err != nil {
			return c, err
		}
		c.kept = c.kept || !removed
	}
	return c, nil
}

// removeFiles removes files whose rows are gone, unless repair has written them anew. It tries all, and returns the first error.
func (d *Drive) removeFiles(ctx context.Context, files []erasure.ShardID) (first error) {
	for _, id := range files {
		_, err := call(ctx, d, "disk.collect", func(context.Context) (bool, error) { return d.removeUnused(id) })
		first = cmp.Or(first, err)
	}
	return first
}

// chunksOf lists the chunks of a body that the drive has a shard of.
func (d *Drive) chunksOf(data *metadata.Data) (chunks []uint32, err error) {
	if data.Chunks() == 1 { // a look-up is answered by filters, where an iterator reads every level
		row, err := d.row(shardChunk{data.ID, 0})
		if row != nil {
			chunks = []uint32{0}
		}
		return chunks, err
	}
	it, err := d.store.NewIter(shardKey(data.ID, 0), append(shardKey(data.ID, ^uint32(0)), 0))
	if err != nil {
		return nil, err
	}
	for ok := it.First(); ok; ok = it.Next() {
		if _, chunk, ok := parseShardKey(it.Key()); ok {
			chunks = append(chunks, chunk)
		}
	}
	return chunks, it.Close()
}
