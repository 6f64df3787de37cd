package disk

import (
	"context"
	"fmt"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
)

// ShardStat is the result of StatShard.
type ShardStat struct {
	Row ShardRow // without the inline shard
	// Inline is true if the shard is stored in its row instead of a file.
	Inline bool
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
	case row.isRemnant(): // The startup sweep has adopted a damaged file.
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
// error. It also drops a hot shard from the page cache.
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
	d.dropCachedCopy(ctx, id)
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
