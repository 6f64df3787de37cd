package salvage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/loss"
	"github.com/ostraka/ostraka/metadata"
)

// decoder reads data by its ID from whichever drives have its shards. It needs no layout.
type decoder struct {
	*source
	coders *erasure.Coders
}

// shortageError means that the given drives have too few intact shards of a chunk.
type shortageError struct {
	error
	chunk loss.Chunk
}

func (e *shortageError) Unwrap() error { return e.error }

func tooFew(c loss.Chunk, message string) error {
	return &shortageError{errs.E(op, errs.Corrupt, message), c}
}

// provesLoss reports whether a failed read shows that no further drive or key can help. referenced
// means that a quorum shows the version to exist. A drive that was not given has not answered.
func (d decoder) provesLoss(err error, referenced bool) bool {
	short, ok := errors.AsType[*shortageError](err)
	if !ok || d.state == nil {
		return false
	}
	facts := loss.Facts{Worst: short.chunk, StillReferenced: referenced}
	for _, listed := range d.state.Layout().Drives() {
		if !d.state.Retired(listed.Num) && !slices.ContainsFunc(d.databases, func(db database) bool { return db.member == listed.Num }) {
			facts.Worst.Unanswered++
		}
	}
	return loss.Classify(facts) == loss.Lost
}

// readStored writes n verified bytes of data, starting at offset off, to w.
func (d decoder) readStored(ctx context.Context, data *metadata.Data, w io.Writer, off, n int64) error {
	if data.Inline() {
		body, err := d.readInline(data)
		if err == nil {
			_, err = w.Write(body[off : off+n])
		}
		return err
	}
	for n > 0 {
		index := off / data.ChunkSize
		start := index * data.ChunkSize
		c := erasure.Chunk{Data: data.ID, Index: uint32(index), Profile: data.Profile, Size: min(data.ChunkSize, data.Size-start)}
		step := min(n, start+c.Size-off)
		if err := d.readChunk(ctx, c, w, off-start, step); err != nil {
			return err
		}
		off, n = off+step, n-step
	}
	return nil
}

func (d decoder) readInline(data *metadata.Data) ([]byte, error) {
	rows, found, unreadable := make([][]byte, data.Profile.N()), 0, 0
	var drives []*disk.ReadOnly
	for _, db := range d.databases {
		drives = append(drives, db.drive)
	}
	for _, drive := range append(drives, d.forks...) {
		row, err := drive.ShardRow(data.ID, 0)
		if err != nil {
			unreadable++
		}
		if err != nil || row == nil {
			continue
		}
		if j := int(row.ID.Index); erasure.VerifyInline(data.Profile, data.ID, data.Size, j, row.Inline) == nil && rows[j] == nil {
			rows[j] = row.Inline
			if found++; found == int(data.Profile.Data) {
				body, _, err := d.coders.DecodeInline(data.Profile, data.ID, data.Size, rows)
				return body, err
			}
		}
	}
	return nil, tooFew(loss.Chunk{Needed: int(data.Profile.Data), Intact: found, Unanswered: unreadable},
		fmt.Sprintf("found %d intact shards, but %d are needed", found, data.Profile.Data))
}

func (d decoder) readChunk(ctx context.Context, c erasure.Chunk, w io.Writer, off, n int64) error {
	open := func(ctx context.Context, index int) (erasure.Source, error) { return d.openShard(ctx, c, index) }
	r, err := erasure.OpenChunk(ctx, c, open, erasure.ReadOptions{Coders: d.coders})
	if err == nil {
		err = r.WriteRange(ctx, w, off, n)
		r.Close()
	}
	if few, ok := errors.AsType[*erasure.ShardsError](err); ok {
		return tooFew(loss.Chunk{Needed: int(c.Profile.Data), Unanswered: len(few.Unreachable), Decoding: loss.TooFewBlocks},
			fmt.Sprintf("chunk %d needs %d of its %d shards, but %d are missing and %d are damaged or unreadable",
				c.Index, c.Profile.Data, c.Profile.N(), len(few.Missing), len(few.Damaged)+len(few.Unreachable)))
	}
	return err
}

// openShard opens one shard. Several drives can have it, such as a replaced drive and its
// replacement. In that case it prefers a copy that is intact.
func (d decoder) openShard(ctx context.Context, c erasure.Chunk, index int) (erasure.Source, error) {
	var chosen erasure.Source
	var unreadable error
	for _, drive := range slices.Concat(d.drives, d.forks) {
		next, err := drive.OpenShard(ctx, c.Shard(index))
		if err != nil {
			if !errs.Is(err, errs.NotFound) {
				unreadable = err
			}
			continue
		}
		if chosen != nil && d.isIntact(ctx, chosen) {
			_ = next.Close() // The file is only read.
			break
		}
		if chosen != nil {
			_ = chosen.Close()
		}
		chosen = next
	}
	if chosen == nil {
		return nil, cmp.Or(unreadable, errs.E(op, errs.NotFound, "no drive has the shard"))
	}
	return chosen, nil
}

func (d decoder) isIntact(ctx context.Context, src erasure.Source) bool {
	h, err := erasure.ReadHeader(ctx, src)
	return err == nil && erasure.VerifyShard(ctx, src, h.Chunk, int(h.Shard), d.coders) == nil
}
