package salvage

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"slices"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// A candidate is data in shard files whose record may be lost. The header of a shard file names the
// bucket and key that the data was written for. It does not show whether the write was committed,
// or how the data was compressed or encrypted.

// shardFile is one shard, in a file or a pack, on one drive.
type shardFile struct {
	erasure.ShardID
	drive *disk.ReadOnly
}

// findCandidates submits the data in the shard files that no known record accounts for. It holds the
// file names of one of the drives' 256 shard directories in memory at a time.
func (r *run) findCandidates(ctx context.Context) {
	for dir := 0; dir < disk.ShardDirs && ctx.Err() == nil; dir++ {
		var files []shardFile
		for _, d := range r.drives {
			ids, err := d.Shards(byte(dir))
			if err != nil {
				r.incomplete(fmt.Sprintf("%s: failed to list shards: %v", d.Path, err))
			}
			for _, id := range ids {
				files = append(files, shardFile{id, d})
			}
		}
		slices.SortFunc(files, func(a, b shardFile) int {
			return cmp.Or(bytes.Compare(a.Data[:], b.Data[:]), cmp.Compare(a.Chunk, b.Chunk))
		})
		for len(files) > 0 && ctx.Err() == nil {
			n := 1
			for n < len(files) && files[n].Data == files[0].Data {
				n++
			}
			if chunks := readChunks(ctx, files[:n]); len(chunks) > 0 && r.isCandidate(&chunks[0]) {
				r.submit(ctx, r.candidateItem(chunks))
			}
			files = files[n:]
		}
	}
}

// readChunks returns the chunks that the headers of the files describe. The files must be sorted by
// chunk.
func readChunks(ctx context.Context, files []shardFile) (chunks []erasure.Chunk) {
	for _, f := range files {
		if len(chunks) > 0 && chunks[len(chunks)-1].Index == f.Chunk {
			continue
		}
		src, err := f.drive.OpenShard(ctx, f.ShardID)
		if err != nil {
			continue
		}
		if h, err := erasure.ReadHeader(ctx, src); err == nil && h.ID() == f.ShardID {
			chunks = append(chunks, h.Chunk)
		}
		_ = src.Close() // The file is only read.
	}
	return chunks
}

// isCandidate reports whether the data of c is selected, and may belong to a version whose record
// was not found.
func (r *run) isCandidate(c *erasure.Chunk) bool {
	if !r.selects(c.Owner.Bucket, c.Owner.Key) {
		return false
	}
	record, referenced := r.lookUp(c.Owner.Bucket, c.Owner.Key), false
	unreadable := r.eachVersion(record, func(v version) bool {
		referenced = refersTo(v.Version, c)
		return !referenced
	})
	return !referenced && (!record.quorum || record.restarted || r.retainsShards || unreadable > 0)
}

func refersTo(v *metadata.Version, c *erasure.Chunk) bool {
	return dataID(v) == c.Data || v.Manifest != nil && v.Upload == c.Owner.Upload ||
		slices.ContainsFunc(v.Tail, func(a metadata.Appended) bool { return a.Data.ID == c.Data }) ||
		slices.ContainsFunc(v.Annotations, func(a metadata.Annotation) bool { return a.Data.ID == c.Data })
}

// candidateItem returns the item that joins the chunks of one data ID.
func (r *run) candidateItem(chunks []erasure.Chunk) *item {
	first := &chunks[0]
	b, _ := r.bucket(first.Owner.Bucket)
	it := &item{tree: treeCandidates, id: first.Data.String(),
		Line: Line{Bucket: b.Name, Key: string(first.Owner.Key), Status: Uncertain, Reason: reasonNoRecord, Part: first.Owner.Part}}
	it.suffix = it.id
	if it.Part != 0 { // The names of one upload's parts sort in the order of the parts.
		it.UploadID = hex.EncodeToString(first.Owner.Upload[:])
		it.suffix = fmt.Sprintf("%s.%05d.%s", it.UploadID, it.Part, it.id)
	}
	for _, c := range chunks {
		it.Size += c.Size
	}
	it.write = func(ctx context.Context, w io.Writer, off, n int64) error {
		for i, c := range chunks {
			if int(c.Index) != i {
				return errs.E(op, errs.Corrupt, fmt.Sprintf("no drive has a shard of chunk %d", i))
			}
			if from, to := max(off, 0), min(off+n, c.Size); from < to {
				if err := r.readChunk(ctx, c, w, from, to-from); err != nil {
					return err
				}
			}
			off -= c.Size
		}
		return nil
	}
	return it
}
