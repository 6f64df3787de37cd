package node

import (
	"bytes"
	"context"
	"math"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
)

// One call of LaterChunks examines at most chunkScanPages pages of chunkScanPage shard rows.
const chunkScanPages, chunkScanPage = 8, 1000

// EndOfShards follows every shard in ID order.
var EndOfShards = erasure.ShardID{Data: erasure.DataID(bytes.Repeat([]byte{0xff}, 16)), Chunk: math.MaxUint32}

// chunkScanner is a drive that passes LaterChunks on as one call. Every stub is one.
type chunkScanner interface {
	laterChunks(ctx context.Context, after erasure.ShardID) ([]disk.ShardRow, error)
}

var _ chunkScanner = (*Remote)(nil)

// LaterChunks scans some of the shard rows that follow after, and returns those of chunks other than
// chunk 0. An additional last row has only an ID: that of the last row examined, or EndOfShards.
// A remote drive is scanned by its own node.
func LaterChunks(ctx context.Context, d Drive, after erasure.ShardID) (found []disk.ShardRow, err error) {
	if scanner, ok := d.(chunkScanner); ok {
		return scanner.laterChunks(ctx, after)
	}
	for page := 0; page < chunkScanPages && len(found) < chunkScanPage && after != EndOfShards; page++ {
		rows, err := d.ShardRows(ctx, after.Data, after.Chunk, chunkScanPage)
		if err != nil {
			return nil, err
		}
		for _, row := range rows {
			if after = row.ID; after.Chunk > 0 {
				found = append(found, row)
			}
		}
		if len(rows) < chunkScanPage {
			after = EndOfShards
		}
	}
	return append(found, disk.ShardRow{ID: after}), nil
}
