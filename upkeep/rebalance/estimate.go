package rebalance

import (
	"context"

	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

// estimateContents estimates the number of a drive's records and the size of its shards. It returns
// zeros if the drive does not respond.
//
// Empty objects, delete markers and uploads have no shards, and the usage counts include no parts.
// The larger of the two numbers is therefore the better estimate.
func estimateContents(ctx context.Context, drive node.Drive) (records, bytes int64) {
	shards, bytes, err := drive.ShardUsage(ctx)
	if err != nil {
		return 0, 0
	}
	allSlices := make([]uint16, placement.Slices)
	for i := range allSlices {
		allSlices[i] = uint16(i)
	}
	usage, err := drive.Usage(ctx, &metadata.UsageRequest{Slices: allSlices})
	if err != nil {
		return shards, bytes
	}
	for _, bucket := range usage.Buckets {
		for _, item := range bucket.Usage {
			if item.Kind != metadata.UsageNoncurrent {
				records += item.Count
			}
		}
	}
	return max(records, shards), bytes
}

// reportedTotal returns the number of records to show as a job's total. If the walk has exceeded its
// estimate by more than a sampling error, the total is 0, which means unknown.
func (s *copyProgress) reportedTotal() int64 {
	if !s.Walked && s.Done > s.Total+s.Total/10 {
		return 0
	}
	return max(s.Total, s.Done)
}
