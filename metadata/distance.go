package metadata

import (
	"cmp"
	"slices"
	"time"

	"github.com/ostraka/ostraka/placement"
)

// Reads and listings prefer near drives. Response times count only in coarse steps, so that equally
// near drives share the load. The first step ends at stepFactor times the fastest remote drive, plus
// stepMargin, and each further step ends at stepFactor times the previous one.
const (
	stepFactor = 3
	stepMargin = 5 * time.Millisecond // more than the differences within a site
)

// fastest returns the lowest response time of the remote drives, or 0 if none has been measured.
func (c *Client) fastest(drives []uint16) (lowest time.Duration) {
	for _, drive := range drives {
		if !c.Far(drive) {
			continue
		}
		if average := c.times.average(drive); average > 0 {
			lowest = min(cmp.Or(lowest, average), average)
		}
	}
	return lowest
}

// Distances appends a number for each of the drives to list, which is lower for nearer drives. The
// step of the response time decides, and within a step the zone. A local drive has the distance 0. A
// drive that has not been measured is in the first step.
func (c *Client) Distances(list []int, drives []uint16) []int {
	if c.Far == nil {
		return append(list, make([]int, len(drives))...)
	}
	firstStep := stepFactor*c.fastest(drives) + stepMargin
	for _, drive := range drives {
		distance := 0
		if c.Far(drive) {
			average := c.times.average(drive)
			for end := firstStep; average > end; end *= stepFactor {
				distance += 2
			}
			if c.InOtherZone != nil && c.InOtherZone(drive) {
				distance++
			}
		}
		list = append(list, distance)
	}
	return list
}

// NearFirst sorts order by the distances of its drives, and keeps the order of equally near ones. The
// elements of order are indexes into drives.
func (c *Client) NearFirst(order []int, drives []uint16) {
	distances := c.Distances(make([]int, 0, 32), drives)
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(distances[a], distances[b]) })
}

// Probe measures the response time of one remote member of g in the background, unless all have been
// measured recently. It reads the register a, which need not exist. Listings call it, because their own
// response times depend on the size of the page.
func (c *Client) Probe(g placement.Group, a Address, bucketEpoch uint64) {
	if c.Far == nil || !slices.ContainsFunc(g.Drives, c.Far) || c.enter("metadata.Probe") != nil {
		return
	}
	defer c.work.Done()
	c.probe(&g, &a, bucketEpoch, make([]*ReadReply, len(g.Drives)))
}
