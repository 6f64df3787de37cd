package sweep

import (
	"context"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

// PartitionsIn returns the range of partitions whose registers are in a digest slice.
func PartitionsIn(l *placement.Layout, slice uint16) (first, count uint32) {
	if bits := int(l.Bits()); bits > placement.SliceBits {
		extra := bits - placement.SliceBits
		return uint32(slice) << extra, 1 << extra
	}
	return uint32(slice) >> (placement.SliceBits - int(l.Bits())), 1
}

// Differing returns the slices of the key hash space in which a drive's rows differ from those of
// another member. The result is sorted. A slice that spans partitions with different members may be
// reported even if no row is missing.
//
// Digests are not read from all drives at the same instant, so a slice that is being written can
// differ temporarily. Differing compares up to digestLooks times and returns only the slices that
// differed every time.
func Differing(ctx context.Context, l *placement.Layout, d node.Drive, others []node.Drive) ([]uint16, error) {
	list, err := differingOnce(ctx, l, d, others)
	for i := 1; i < digestLooks && err == nil && len(list) > 0; i++ {
		if !retry.Sleep(ctx, digestPause) {
			return nil, ctx.Err()
		}
		var again []uint16
		again, err = differingOnce(ctx, l, d, others)
		list = slices.DeleteFunc(list, func(s uint16) bool { _, still := slices.BinarySearch(again, s); return !still })
	}
	return list, err
}

const (
	digestLooks = 3
	digestPause = 100 * time.Millisecond
)

func differingOnce(ctx context.Context, l *placement.Layout, d node.Drive, others []node.Drive) ([]uint16, error) {
	own, err := d.Digests(ctx)
	if err != nil {
		return nil, err
	}
	differ := make([]bool, placement.Slices)
	for _, o := range others {
		if o.Num() == d.Num() {
			continue
		}
		theirs, err := o.Digests(ctx)
		if err != nil {
			return nil, err
		}
		if len(own) != len(differ) || len(theirs) != len(differ) {
			return nil, errs.E("sweep.compare", errs.Internal, "internal error: a drive returned the wrong number of metadata checksums")
		}
		for s := range differ {
			if differ[s] || own[s] == theirs[s] {
				continue
			}
			first, count := PartitionsIn(l, uint16(s))
			for p := first; p < first+count; p++ {
				g := l.Group(p)
				if g.Position(d.Num()) >= 0 && (g.Position(o.Num()) >= 0 || count > 1) {
					differ[s] = true
					break
				}
			}
		}
	}
	var list []uint16
	for s, yes := range differ {
		if yes {
			list = append(list, uint16(s))
		}
	}
	return list, nil
}

// SlicesWith returns the slices of the key hash space that are stored on certain drives. The
// callback selects those drives. A slice is included if at least one of its partitions has a
// selected member. The result is sorted.
func SlicesWith(l *placement.Layout, of func(num uint16) bool) (list []uint16) {
	for s := range uint32(placement.Slices) {
		first, count := PartitionsIn(l, uint16(s))
		for p := first; p < first+count; p++ {
			if slices.ContainsFunc(l.Group(p).Drives, of) {
				list = append(list, uint16(s))
				break
			}
		}
	}
	return list
}
