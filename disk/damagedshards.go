package disk

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable/block"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// This file handles damage in blob files. Pebble cannot skip a value when it rewrites such a file, so
// rewrites are suspended until no table refers to a damaged value:
//
//  1. Find the rows whose values are damaged. A shard row in a blob file is always an inline shard,
//     because other shard rows are smaller than separateFrom.
//  2. Write the shards again that can still be verified in the damaged blocks.
//  3. Queue the repair of the others, which overwrites their rows.
//  4. Delete the rows that no repair has replaced after keepDamagedShards.
//  5. Compact the tables that refer to the file.
//
// After a crash, a read, a rewrite or the scrub finds the damage again, and the steps are repeated.

// keepDamagedShards is how long a damaged inline shard is kept, unless the drive is full. Without
// parity it is the only copy, and a faulty cable can make it look damaged for a while.
const keepDamagedShards = time.Hour

// errDamagedShard is the error of reading an inline shard whose value is damaged.
var errDamagedShard = errs.E("disk.Read", errs.Corrupt, "the shard is damaged in the metadata database")

// damagedBlobFile holds the rows that have a damaged value in one blob file.
type damagedBlobFile struct {
	blocks  int       // the number of damaged blocks that the rows cover
	since   time.Time // when the rows were found
	shards  []separatedRow
	records []separatedRow
}

// separatedRow is a row whose value is in a blob file.
type separatedRow struct {
	key    []byte
	length int // of the value
}

// examineBlobFile runs the steps that are due for a blob file. The result is valid even after an
// error.
func (w *damageWatcher) examineBlobFile(file liveFile, blocks []*damageError) (*damagedBlobFile, error) {
	d := w.d
	s := w.d.store
	blob := w.blobs[file.path]
	if blob == nil || blob.blocks < len(blocks) {
		var err error
		if blob, err = w.surveyBlobFile(file); err != nil {
			return blob, err
		}
		w.blobs[file.path] = blob
	}

	var shardsErr, recordsErr error
	blob.shards, shardsErr = s.withDamagedValues(d.ctx, blob.shards)
	blob.records, recordsErr = s.withDamagedValues(d.ctx, blob.records)
	if err := errors.Join(shardsErr, recordsErr); err != nil {
		return blob, err
	}
	blob.blocks = len(s.damage.inFile(file.path))
	if len(blob.shards) > 0 && (d.Full() || time.Since(blob.since) >= keepDamagedShards) {
		if err := w.deleteShards(blob.shards); err != nil {
			return blob, err
		}
		blob.shards = nil
	}
	if len(blob.shards)+len(blob.records) > 0 {
		return blob, nil
	}

	ctx, cancel := d.untilFault()
	defer cancel()
	if err := s.compactRange(ctx, file.referencedFrom, file.referencedTo, func(uint64) bool { return true }); err != nil {
		return blob, err
	}
	s.damage.markUnused(blocks)
	delete(w.blobs, file.path)
	return blob, nil
}

// surveyBlobFile runs steps 1 to 3.
func (w *damageWatcher) surveyBlobFile(file liveFile) (*damagedBlobFile, error) {
	d := w.d
	s := w.d.store
	blob := &damagedBlobFile{since: time.Now()}
	rows, err := s.rowsInBlobFile(d.ctx, file.blobID)
	if err == nil {
		rows, err = s.withDamagedValues(d.ctx, rows)
	}
	if err != nil {
		return blob, err
	}
	for _, row := range rows {
		if _, _, ok := parseShardKey(row.key); ok {
			blob.shards = append(blob.shards, row)
		} else {
			blob.records = append(blob.records, row)
		}
	}
	if len(blob.shards) == 0 {
		return blob, nil
	}

	owners, err := w.ownersOf(blob.shards)
	if err != nil {
		return blob, err
	}
	for _, damage := range s.damage.inFile(file.path) {
		if err := w.recoverShards(damage.at, blob.shards, owners); err != nil {
			return blob, err
		}
	}
	found := len(blob.shards)
	if blob.shards, err = s.withDamagedValues(d.ctx, blob.shards); err != nil {
		return blob, err
	}
	d.log.Warn("found damaged shards of small objects in the metadata database", "file", file.path,
		"recovered", found-len(blob.shards), "damaged", len(blob.shards))
	return blob, w.queueRepairs(blob.shards, owners)
}

func (r separatedRow) shard() shardChunk {
	id, chunk, _ := parseShardKey(r.key)
	return shardChunk{id, chunk}
}

// ownersOf scans the records for the owners of shards, because the address in a damaged row is
// unreliable. A shard without an owner is garbage, or belongs to a write that this drive has missed.
func (w *damageWatcher) ownersOf(shards []separatedRow) (map[erasure.DataID]metadata.Address, error) {
	ids := map[erasure.DataID]bool{}
	for _, row := range shards {
		ids[row.shard().data] = true
	}
	return metadata.FindOwners(w.d.ctx, w.d.store, ids)
}

// recoverShards writes the shards again that are intact within a damaged block, or become so if one
// bit is corrected. A shard's own checksum includes its data ID.
func (w *damageWatcher) recoverShards(at fileRange, shards []separatedRow, owners map[erasure.DataID]metadata.Address) error {
	d := w.d
	values := d.store.fs.damagedContents(at)
	for _, damaged := range shards {
		c := damaged.shard()
		owner, ok := owners[c.data]
		if !ok {
			continue
		}
		row := findInlineShard(values, c, damaged.length)
		if row == nil {
			continue
		}
		row.Address = owner
		row.Persisted = d.o.Now()
		if err := d.replaceIfDamaged(c, row); err != nil {
			return err
		}
	}
	return nil
}

// damagedContents returns the uncompressed contents of a damaged block as far as they are readable.
func (fs databaseFS) damagedContents(at fileRange) []byte {
	if at.end-at.start < block.TrailerLen {
		return nil
	}
	f, err := fs.FS.Open(at.name)
	if err != nil {
		return nil
	}
	defer f.Close() //nolint:errcheck // The file is only read.
	raw, _, err := readTolerantly(f, at.start, at.end)
	if err != nil {
		return nil
	}
	correctBlock(raw)
	if contents, ok := decompressBlock(raw); ok {
		return contents
	}
	return raw
}

// maxBlock limits the size of a block's contents, in case the size itself is damaged.
const maxBlock = 64 << 20

// decompressBlock returns the contents of a block in newly allocated memory.
func decompressBlock(raw []byte) ([]byte, bool) {
	n := len(raw) - block.TrailerLen
	switch kind := block.CompressionIndicator(raw[n]); kind {
	case block.NoCompressionIndicator:
		return bytes.Clone(raw[:n]), true
	case block.SnappyCompressionIndicator:
		size, err := block.DecompressedLen(kind, raw[:n])
		if err != nil || size > maxBlock {
			return nil, false
		}
		contents := make([]byte, size)
		return contents, block.DecompressInto(kind, raw[:n], contents) == nil
	}
	return nil, false
}

// findInlineShard searches b for the intact row of c that has the given length. It returns nil if
// there is none.
func findInlineShard(b []byte, c shardChunk, length int) *ShardRow {
	firstByte := new(ShardRow).appendTo(nil)[0]
	for ; len(b) >= length; b = b[1:] {
		if b[0] != firstByte {
			continue
		}
		row := new(ShardRow)
		if row.unmarshal(c.data, c.chunk, b[:length]) != nil || row.Inline == nil {
			continue
		}
		if erasure.VerifyInline(row.Profile, c.data, row.BodySize, int(row.ID.Index), row.Inline) == nil {
			row.Size = int64(len(row.Inline))
			return row
		}
	}
	return nil
}

// replaceIfDamaged replaces the row of c, unless a repair or a deletion has done so. If row is nil, it
// deletes the row.
func (d *Drive) replaceIfDamaged(c shardChunk, row *ShardRow) error {
	return d.run(d.ctx, "disk.replaceIfDamaged", func(context.Context) error {
		defer d.lockShard(c).Unlock()
		if _, err := d.row(c); !errors.Is(err, errDamagedShard) {
			return err
		}
		if row == nil {
			return d.dropShard(c, nil)
		}
		return d.putRow(row)
	})
}

// queueRepairs durably queues the repair of the shards that have an owner.
func (w *damageWatcher) queueRepairs(shards []separatedRow, owners map[erasure.DataID]metadata.Address) error {
	d := w.d
	layout, err := d.awaitLayout(d.ctx)
	if err != nil {
		return err
	}
	var repairs []metadata.RepairRow
	for _, row := range shards {
		if owner, ok := owners[row.shard().data]; ok {
			repairs = append(repairs, RepairRowFor(layout, d.Num(), &ShardRow{Address: owner}))
		}
	}
	return d.run(d.ctx, "disk.queueRepairs", func(context.Context) error { return d.acceptor.AddRepairs(repairs) })
}

// deleteShards runs step 4. It looks for the owners again, because a record can arrive after its shard.
func (w *damageWatcher) deleteShards(shards []separatedRow) error {
	owners, err := w.ownersOf(shards)
	if err != nil {
		return err
	}
	if err := w.queueRepairs(shards, owners); err != nil {
		return err
	}
	for _, row := range shards {
		if err := w.d.replaceIfDamaged(row.shard(), nil); err != nil {
			return err
		}
	}
	w.d.log.Warn("removed damaged shards that could not be repaired; see `ostraka admin lost list`", "count", len(shards))
	return nil
}

// rowsInBlobFile returns the rows whose values are in a blob file. It reads no values.
func (s *store) rowsInBlobFile(ctx context.Context, blobID uint64) (rows []separatedRow, _ error) {
	it, err := s.newIter(nil, nil)
	if err != nil {
		return nil, err
	}
	for ok := it.First(); ok && ctx.Err() == nil; ok = it.Next() {
		if value := it.it.LazyValue(); isInBlobFile(value, blobID) {
			rows = append(rows, separatedRow{bytes.Clone(it.Key()), value.Len()})
		}
	}
	return rows, errors.Join(it.Close(), ctx.Err())
}

func isInBlobFile(value pebble.LazyValue, blobID uint64) bool {
	return value.Fetcher != nil && uint64(value.Fetcher.BlobFileID) == blobID
}

// withDamagedValues returns those of the rows whose values are damaged now. After an error, it
// returns all rows.
func (s *store) withDamagedValues(ctx context.Context, rows []separatedRow) (damaged []separatedRow, _ error) {
	for _, row := range rows {
		_, err := s.Get(row.key)
		if damage := damageIn(err); damage != nil && isBlobFile(damage.at.name) {
			damaged = append(damaged, row)
		} else if err = errors.Join(err, ctx.Err()); err != nil {
			return rows, err
		}
	}
	return damaged, nil
}
