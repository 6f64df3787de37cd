package sweep

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/metadata"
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
// differ temporarily. Differing compares up to digestAttempts times and returns only the slices
// that differed every time.
func Differing(ctx context.Context, l *placement.Layout, d node.Drive, others []node.Drive) ([]uint16, error) {
	return DifferingAny(ctx, l, []node.Drive{d}, others)
}

// DifferingAny returns the union of Differing for several drives. It reads the digests of each drive
// only once per comparison.
func DifferingAny(ctx context.Context, l *placement.Layout, drives, others []node.Drive) ([]uint16, error) {
	list, err := differingOnce(ctx, l, drives, others)
	for i := 1; i < digestAttempts && err == nil && len(list) > 0; i++ {
		if !retry.Sleep(ctx, digestPause) {
			return nil, ctx.Err()
		}
		var again []uint16
		again, err = differingOnce(ctx, l, drives, others)
		list = slices.DeleteFunc(list, func(s uint16) bool { _, still := slices.BinarySearch(again, s); return !still })
	}
	return list, err
}

const (
	digestAttempts = 3
	digestPause    = 100 * time.Millisecond
)

func differingOnce(ctx context.Context, l *placement.Layout, drives, others []node.Drive) (list []uint16, err error) {
	digests, compared := make(map[uint16][]metadata.Digest), make(map[uint16]bool)
	for i, d := range slices.Concat(drives, others) {
		if digests[d.Num()] != nil {
			continue
		}
		compared[d.Num()] = i < len(drives)
		if digests[d.Num()], err = d.Digests(ctx); err != nil {
			return nil, err
		} else if len(digests[d.Num()]) != placement.Slices {
			return nil, errs.E("sweep.compare", errs.Internal, "internal error: a drive returned the wrong number of metadata checksums")
		}
	}
	all := slices.Collect(maps.Keys(digests))
	lists := slices.Collect(maps.Values(digests))
	for s := range uint16(placement.Slices) {
		if !slices.ContainsFunc(lists, func(other []metadata.Digest) bool { return other[s] != lists[0][s] }) {
			continue // All drives agree, whichever of them are members.
		}
		first, count := PartitionsIn(l, s)
		differs := false
		for p := first; p < first+count && !differs; p++ {
			members, peers := l.Group(p).Drives, all
			if count == 1 {
				peers = members
			}
			differs = slices.ContainsFunc(members, func(num uint16) bool {
				return compared[num] && slices.ContainsFunc(peers, func(peer uint16) bool {
					return digests[peer] != nil && digests[peer][s] != digests[num][s]
				})
			})
		}
		if differs {
			list = append(list, s)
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
