package backup

import (
	"context"
	"fmt"
	"slices"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
)

// EpochSource is the part of a drive that CheckEpochs reads. *disk.Drive implements it.
type EpochSource interface {
	Num() uint16
	Path() string
	Wedge(context.Context, *metadata.WedgeRequest) (*metadata.WedgeReply, error)
	Rows(context.Context, *metadata.RowsRequest) (*metadata.RowsReply, error)
}

// CheckEpochs returns an error of kind Precondition if the drive has taken part in a change of membership
// that s does not contain. It changes nothing.
//
// A change that s lists as unfinished is taken over as after a crash. That is safe only if the next epoch
// has never served a write. If the drive has installed that epoch, s must therefore come from a recovery file
// (confirmed), and the drive must have no record from the epoch.
func CheckEpochs(ctx context.Context, s *cluster.State, confirmed bool, d EpochSource) error {
	if s.Retired(d.Num()) {
		return nil
	}
	l, changing := s.Layout(), s.ChangingPartitions()
	ahead := 0
	installed := map[uint32]metadata.Ballot{} // the floors of unpublished epochs, by partition
	for first := uint32(0); first < l.Partitions(); first += metadata.MaxBatch {
		// A Wedge without a floor is a query. It is refused for each epoch that the drive has ended.
		query := metadata.WedgeRequest{Drive: d.Num()}
		for p := first; p < min(first+metadata.MaxBatch, l.Partitions()); p++ {
			epoch := l.Group(p).Epoch
			if changing[p] {
				epoch++
			}
			query.Partitions, query.Epochs = append(query.Partitions, p), append(query.Epochs, epoch)
		}
		reply, err := d.Wedge(ctx, &query)
		if err != nil {
			return err
		}
		for i, p := range query.Partitions {
			_, refused := slices.BinarySearch(reply.Refused, p)
			if later := reply.Installed[i] > l.Group(p).Epoch; refused || later && !confirmed {
				ahead++
			} else if later {
				installed[p] = reply.Floors[i]
			}
		}
	}
	served, err := countServed(ctx, l, d, installed)
	if err != nil || ahead+served == 0 {
		return err
	}
	return errs.E("backup.CheckEpochs", errs.Precondition, fmt.Sprintf("the layout of the restore is older than drive %s in %d partitions. "+
		"Repeat `ostraka admin restore --drive` with --replace and a newer backup or --recovery-file. "+
		"If there is none, copy the objects out with `ostraka salvage`", d.Path(), ahead+served))
}

// countServed counts the partitions in which the drive has a record above the given floor, and removes them
// from floors.
func countServed(ctx context.Context, l *placement.Layout, d EpochSource, floors map[uint32]metadata.Ballot) (n int, err error) {
	for page := (&metadata.RowsReply{More: true}); page.More && len(floors) > 0; {
		if page, err = d.Rows(ctx, &metadata.RowsRequest{After: page.Next}); err != nil {
			return 0, err
		}
		for _, r := range page.Rows {
			p := l.PartitionOf(r.Address.Bucket, r.Address.Key)
			if floor, ok := floors[p]; ok && r.Row != nil && floor.Less(r.Row.Ballot) {
				delete(floors, p)
				n++
			}
		}
	}
	return n, nil
}

// readFences returns the highest bucket epoch that one of the drives requires, by bucket ID.
func readFences(ctx context.Context, drives []*disk.Drive) (map[uint64]uint64, error) {
	fences := map[uint64]uint64{}
	for _, d := range drives {
		reply, err := d.Wedge(ctx, &metadata.WedgeRequest{Drive: d.Num()})
		if err != nil {
			return nil, err
		}
		for _, f := range reply.Fences {
			fences[f.Bucket] = max(fences[f.Bucket], f.Epoch)
		}
	}
	return fences, nil
}
