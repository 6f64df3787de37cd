package usage

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/work"
)

// compareInterval is how often the digests of the members are compared.
const compareInterval = time.Minute

// assignment maps each slice of the key hash space to the member that reports the slice's usage.
// The assignment changes as little as possible, because a drive must reread its counters when it is
// asked for different slices.
type assignment struct {
	layout     uint64 // the layout that the assignment is for
	online     []uint16
	lastResort []uint16 // drives that are chosen only as a last resort
	compared   time.Time
	slices     map[uint16][]uint16 // the sorted slices of each drive
}

// choose updates the assignment of slices to drives if necessary. The argument unresponsive holds
// the drives that did not respond; they are never chosen. Two kinds of drives are chosen only as a
// last resort:
//
//   - Drives that have not finished counting.
//   - Drives whose digest of a slice differs from that of most members, because they were offline
//     or are being rebuilt.
func (c *assignment) choose(ctx context.Context, e *work.Env, unresponsive, uncounted map[uint16]bool) error {
	l := e.Layout()
	if l == nil {
		return errs.E("usage.choose", errs.Unavailable, "the cluster has no layout yet")
	}
	members, _ := e.Members(l)
	var online, lastResort []uint16
	for _, d := range members {
		if unresponsive[d.Num()] {
			continue
		}
		online = append(online, d.Num())
		if uncounted[d.Num()] {
			lastResort = append(lastResort, d.Num())
		}
	}
	now := e.Now()
	if c.slices != nil && c.layout == l.Number() && slices.Equal(c.online, online) && slices.Equal(c.lastResort, lastResort) && !work.Passed(now, c.compared, compareInterval) {
		return nil
	}
	digests := make([][]metadata.Digest, len(members))
	var queries sync.WaitGroup
	for i, d := range members {
		if !unresponsive[d.Num()] {
			queries.Go(func() {
				if list, err := d.Digests(ctx); err == nil && len(list) == placement.Slices {
					digests[i] = list
				}
			})
		}
	}
	queries.Wait()
	digestsByDrive := map[uint16][]metadata.Digest{}
	for i, d := range members {
		if digests[i] != nil {
			digestsByDrive[d.Num()] = digests[i]
		}
	}
	previous := make([]uint16, placement.Slices)
	for num, list := range c.slices {
		for _, s := range list {
			previous[s] = num
		}
	}
	next := map[uint16][]uint16{}
	for s := range uint16(placement.Slices) {
		num, ok := bestMember(membersOf(l, s), previous[s], s, digestsByDrive, lastResort)
		if !ok {
			return errs.E("usage.choose", errs.Unavailable, "cannot compute usage: some partitions have no responding drive")
		}
		next[num] = append(next[num], s)
	}
	c.layout, c.online, c.lastResort, c.compared, c.slices = l.Number(), online, lastResort, now, next
	return nil
}

// membersOf returns the drives that have all keys of a slice.
func membersOf(l *placement.Layout, s uint16) []uint16 {
	first, last := partitionsOf(l, s)
	list := l.Group(first).Drives
	for p := first + 1; p <= last; p++ {
		list = slices.DeleteFunc(slices.Clone(list), func(num uint16) bool { return l.Group(p).Position(num) < 0 })
	}
	return list
}

// partitionsOf returns the first and last partition that may contain keys of a slice.
func partitionsOf(l *placement.Layout, s uint16) (first, last uint32) {
	n := uint64(l.Partitions())
	return uint32(uint64(s) * n / placement.Slices), uint32((uint64(s+1)*n - 1) / placement.Slices)
}

// bestMember chooses the member for a slice. It prefers drives that have finished counting, then
// drives whose digest of the slice matches that of the most members, and then the previous choice.
func bestMember(members []uint16, previous, slice uint16, digestsByDrive map[uint16][]metadata.Digest, lastResort []uint16) (num uint16, ok bool) {
	bestScore := -1
	for i := range members {
		m := members[(i+int(slice))%len(members)] // rotate to spread the slices over the drives
		own, online := digestsByDrive[m]
		if !online {
			continue
		}
		score := 0
		for _, o := range members {
			if other, ok := digestsByDrive[o]; ok && other[slice] == own[slice] {
				score += 2
			}
		}
		if !slices.Contains(lastResort, m) {
			score += 4 * len(members)
		}
		if m == previous {
			score++
		}
		if score > bestScore {
			bestScore, num, ok = score, m, true
		}
	}
	return num, ok
}
