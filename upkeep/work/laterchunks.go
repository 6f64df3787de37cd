package work

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
)

// chunkScanCost is the cost that the rate limiter charges for a page of shard rows.
const chunkScanCost = 128 * NominalBytes

// CompareChunks orders shards by data ID and chunk, like the shard rows of a drive.
func CompareChunks(a, b erasure.ShardID) int {
	return cmp.Or(bytes.Compare(a.Data[:], b.Data[:]), cmp.Compare(a.Chunk, b.Chunk))
}

// ReadLaterChunks returns each drive's shard rows for chunks other than chunk 0, from the given ID
// (exclusive) to end. In the last page, end is node.EndOfShards.
func ReadLaterChunks(
	ctx context.Context, e *Env, drives []node.Drive, after erasure.ShardID,
) (rows [][]disk.ShardRow, end erasure.ShardID, err error) {
	rows, end = make([][]disk.ShardRow, len(drives)), node.EndOfShards
	failures := make([]error, len(drives))
	Each(len(drives), drives, func(d node.Drive) {
		i := slices.IndexFunc(drives, func(other node.Drive) bool { return other.Num() == d.Num() })
		rows[i], failures[i] = node.LaterChunks(ctx, d, after)
	})
	for i, list := range rows {
		if failures[i] != nil || len(list) == 0 {
			return nil, end, cmp.Or(failures[i], errs.E("work.ReadLaterChunks", errs.Internal, "a list of shards has no continuation key"))
		}
		if last := list[len(list)-1].ID; CompareChunks(last, end) < 0 {
			end = last
		}
	}
	for i, list := range rows {
		rows[i] = slices.DeleteFunc(list[:len(list)-1], func(row disk.ShardRow) bool {
			return CompareChunks(row.ID, end) > 0 || row.Address.Check() != nil
		})
	}
	if end != node.EndOfShards {
		err = e.Pace.Take(ctx, chunkScanCost)
	}
	return rows, end, err
}
