package node

import (
	"context"
	"testing"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
)

// numberedRows is a drive with count shard rows. Every 5,000th row is that of a later chunk.
type numberedRows struct {
	Drive
	count, examined int
}

func (d *numberedRows) ShardRows(_ context.Context, after erasure.DataID, _ uint32, limit int) (rows []disk.ShardRow, _ error) {
	for n := int(after[0])<<8 + int(after[1]) + 1; n <= d.count && len(rows) < limit; n++ {
		id := erasure.ShardID{Data: erasure.DataID{byte(n >> 8), byte(n)}}
		if n%5000 == 0 {
			id.Chunk = 1
		}
		rows = append(rows, disk.ShardRow{ID: id})
	}
	d.examined += len(rows)
	return rows, nil
}

func TestLaterChunksScansInBoundedSteps(t *testing.T) {
	drive, found := &numberedRows{count: 20_000}, 0
	for after, calls := (erasure.ShardID{}), 0; after != EndOfShards; calls++ {
		drive.examined = 0
		rows, err := LaterChunks(t.Context(), drive, after)
		if err != nil || calls > 3 || drive.examined > chunkScanPages*chunkScanPage {
			t.Fatalf("call %d examined %d rows (error: %v)", calls, drive.examined, err)
		}
		found, after = found+len(rows)-1, rows[len(rows)-1].ID
	}
	if found != 4 {
		t.Errorf("found %d later chunks, want 4", found)
	}
}
