package adminapi

import (
	"maps"
	"slices"

	"github.com/ostraka/ostraka/placement"
)

// DisksWithMetadata is like Disks, but a drive also fails with its disk in the map named metadata.
// A drive that is on two of the failed disks counts twice, so mayLose is never too high.
func DisksWithMetadata(l *placement.Layout, here func(num uint16) bool, on, metadata map[uint16]string, lose int) (n, mayLose int) {
	held := map[string]int{}
	drives := 0 // A drive that is on two disks counts twice.
	countMetadata := func(num uint16) bool {
		name, ok := metadata[num]
		if ok = ok && here(num) && name != on[num]; ok {
			held[name]++
		}
		return ok
	}
	for _, d := range l.Drives() {
		if !here(d.Num) {
			continue
		}
		drives++
		if countMetadata(d.Num) {
			drives++
		}
		if name, ok := on[d.Num]; ok {
			held[name]++
		} else {
			n++
		}
	}
	n += len(held)
	if n == drives {
		return 0, lose
	}
	mayLose = lose
	for p := range l.Partitions() {
		if mayLose == 0 {
			break
		}
		clear(held)
		var most []int // number of the partition's drives on each disk, largest first
		for _, num := range l.Group(p).Drives {
			countMetadata(num)
			switch name, ok := on[num]; {
			case !here(num):
			case ok:
				held[name]++
			default:
				most = append(most, 1)
			}
		}
		most = slices.AppendSeq(most, maps.Values(held))
		slices.SortFunc(most, func(a, b int) int { return b - a })
		var gone, may int
		for _, members := range most {
			gone += members
			if gone > lose {
				break
			}
			may++
		}
		if may < len(most) {
			mayLose = min(mayLose, may)
		}
	}
	return n, mayLose
}
