package placement

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"strings"
)

// This file computes how many slots (partition memberships) each drive should have, as a flow
// problem. Slots flow from the cluster through zones and nodes to drives, and each of these has a
// limit. A drive takes at most one slot per partition and is also limited by its size. A node takes
// at most NodeCap slots per partition, and a zone at most ZoneCap. These two limits are called the
// caps.
//
// The network is a tree, so the maximum flow can be computed from the leaves up. Each vertex passes
// the smaller of its limit and the sum of its children.
//
// Every flow can be realized as a table. The sets of n drives that respect the nested caps are the
// integral points of a totally unimodular system. An integral point of a multiple of such a system
// is a sum of integral points of the system.

// site is the planner's view of a drive. Its node and zone fields are indexes into domains.nodes
// and domains.zones.
type site struct {
	node, zone int
	weight     float64 // capacity, in any unit; above 0
	leaving    bool
}

// domains holds the drives of a goal and their failure domains. It also holds the caps, which limit
// how many members of one partition may be on one node and in one zone. The caps are as low as is
// feasible.
type domains struct {
	n, m, parts int
	sites       []site
	nodes       [][16]byte
	zones       []string
	nodeZone    []int // zone of each node
	// nodeCap and zoneCap limit the members of one partition on a node and in a zone.
	nodeCap, zoneCap int
	// nodeLimit and zoneLimit hold the limit of each node and zone: its share of a partition's
	// members, rounded up. No limit exceeds the cap.
	nodeLimit, zoneLimit []int
}

// newDomains groups drives into nodes and zones. At least n drives must not be leaving. If a node's
// drives specify different zones, the node is assigned to the alphabetically first.
func newDomains(drives []Drive, leaving []bool, n, m, parts int) *domains {
	s := &domains{n: n, m: m, parts: parts, sites: make([]site, len(drives))}
	zoneOf := map[[16]byte]string{}
	for i := range drives {
		z, ok := zoneOf[drives[i].Node]
		if !ok || drives[i].Zone < z {
			zoneOf[drives[i].Node] = drives[i].Zone
		}
	}
	for node, zone := range zoneOf {
		s.nodes = append(s.nodes, node)
		s.zones = append(s.zones, zone)
	}
	slices.Sort(s.zones)
	s.zones = slices.Compact(s.zones)
	slices.SortFunc(s.nodes, func(a, b [16]byte) int {
		return cmp.Or(strings.Compare(zoneOf[a], zoneOf[b]), bytes.Compare(a[:], b[:]))
	})
	index := map[[16]byte]int{}
	for i, node := range s.nodes {
		index[node] = i
		s.nodeZone = append(s.nodeZone, slices.Index(s.zones, zoneOf[node]))
	}
	weights := weigh(drives)
	for i := range drives {
		node := index[drives[i].Node]
		s.sites[i] = site{node: node, zone: s.nodeZone[node], weight: float64(weights[i]), leaving: leaving != nil && leaving[i]}
	}
	s.setCaps()
	tooHigh := s.levelOf(s.network()) / (1 - maxCapacityLoss)
	s.lowerCaps(tooHigh)
	s.setLimits(tooHigh)
	return s
}

// setCaps sets the initial nodeCap and zoneCap. Each is the lowest value that still lets a
// partition have all n members, but at least the parity count m. The node cap is determined first,
// so the zone cap never raises it.
func (s *domains) setCaps() {
	drives := make([]int, len(s.nodes))
	for _, d := range s.sites {
		if !d.leaving {
			drives[d.node]++
		}
	}
	least := max(s.m, 1)
	for s.nodeCap = least; s.nodeCap < s.n; s.nodeCap++ {
		room := 0
		for _, have := range drives {
			room += min(have, s.nodeCap)
		}
		if room >= s.n {
			break
		}
	}
	zones := make([]int, len(s.zones))
	for node, have := range drives {
		zones[s.nodeZone[node]] += min(have, s.nodeCap)
	}
	for s.zoneCap = least; s.zoneCap < s.n; s.zoneCap++ {
		room := 0
		for _, have := range zones {
			room += min(have, s.zoneCap)
		}
		if room >= s.n {
			break
		}
	}
}

const (
	// maxCapacityLoss is the fraction of the usable capacity below which a wider spread is worth
	// its cost.
	maxCapacityLoss = 0.05
	// shareSlack is the fraction by which a domain's share may exceed a whole number of members,
	// and still be rounded down. It covers drives of the same nominal size.
	shareSlack = 0.02
)

// levelOf returns the level at which a network carries all slots. The usable capacity is inversely
// proportional to it. It is huge if the limits are too low for n members.
func (s *domains) levelOf(root *vertex) float64 { return levelFor(float64(s.n*s.parts), root.flow) }

// lowerCaps lowers the node cap and then the zone cap, as long as the level stays below tooHigh.
// Otherwise a node that is slightly larger than the others would get an extra member of a few
// partitions, and the cluster would tolerate fewer node failures.
func (s *domains) lowerCaps(tooHigh float64) {
	for _, limit := range []*int{&s.nodeCap, &s.zoneCap} {
		for *limit > 1 {
			*limit--
			if s.levelOf(s.network()) >= tooHigh {
				*limit++
				break
			}
		}
	}
}

// setLimits sets nodeLimit and then zoneLimit. It applies shareSlack if the level stays below
// tooHigh.
func (s *domains) setLimits(tooHigh float64) {
	s.nodeLimit = slices.Repeat([]int{s.nodeCap}, len(s.nodes))
	s.zoneLimit = slices.Repeat([]int{s.zoneCap}, len(s.zones))
	tighten := func(limits []int, domainOf func(site) int) {
		share, _ := s.shares()
		slots := make([]float64, len(limits))
		for d, at := range s.sites {
			slots[domainOf(at)] += share[d]
		}
		for _, slack := range []float64{shareSlack, 0} {
			for i := range limits {
				limits[i] = max((ceil(slots[i]*(1-slack))+s.parts-1)/s.parts, 1)
			}
			if s.levelOf(s.networkWithin(s.nodeLimit, s.zoneLimit)) < tooHigh {
				return
			}
		}
	}
	tighten(s.nodeLimit, func(at site) int { return at.node })
	tighten(s.zoneLimit, func(at site) int { return at.zone })
}

// vertex is a vertex of the flow network: either a drive, or a failure domain with child vertices.
type vertex struct {
	limit    float64 // maximum number of slots
	weight   float64 // above 0 for a drive; 0 for a domain
	drive    int     // index of the drive
	children []*vertex
}

// network returns the tree of zones, nodes and the drives that stay, limited by the caps.
func (s *domains) network() *vertex {
	return s.networkWithin(slices.Repeat([]int{s.nodeCap}, len(s.nodes)), slices.Repeat([]int{s.zoneCap}, len(s.zones)))
}

// networkWithin is like network, with a limit for each node and zone.
func (s *domains) networkWithin(nodeLimit, zoneLimit []int) *vertex {
	parts := float64(s.parts)
	nodes := make([]*vertex, len(s.nodes))
	root := &vertex{limit: math.Inf(1)}
	for _, limit := range zoneLimit {
		root.children = append(root.children, &vertex{limit: parts * float64(limit)})
	}
	for i := range nodes {
		nodes[i] = &vertex{limit: parts * float64(nodeLimit[i])}
		zone := root.children[s.nodeZone[i]]
		zone.children = append(zone.children, nodes[i])
	}
	for i, d := range s.sites {
		if !d.leaving {
			nodes[d.node].children = append(nodes[d.node].children, &vertex{limit: parts, weight: d.weight, drive: i})
		}
	}
	return root
}

// flow returns the number of slots that pass through v at the given level. The level is the number
// of slots that each drive gets per unit of weight. The result never decreases as the level rises.
func (v *vertex) flow(level float64) float64 {
	if v.weight > 0 {
		return min(v.limit, float64(v.weight*level))
	}
	sum := 0.0
	for _, child := range v.children {
		sum += child.flow(level)
	}
	return min(v.limit, sum)
}

// whole is like vertex.flow, but rounds each drive's number of slots down to an integer.
func (v *vertex) whole(level float64) float64 {
	if v.weight > 0 {
		return min(v.limit, float64(floor(float64(v.weight*level))))
	}
	sum := 0.0
	for _, child := range v.children {
		sum += child.whole(level)
	}
	return min(v.limit, sum)
}

// levelFor returns the lowest level (slots per unit of weight) at which the given flow function
// reaches the given amount. If the amount is unreachable, it returns a very large level.
func levelFor(amount float64, flow func(level float64) float64) float64 {
	amount -= amount * 1e-12 // allow for rounding errors in sums
	low, high := 0.0, 1e-18
	for flow(high) < amount {
		if high *= 2; high > 1e30 {
			return high // unreachable amount: all drives are full
		}
	}
	for range 80 {
		mid := low + (high-low)/2
		if flow(mid) < amount {
			low = mid
		} else {
			high = mid
		}
	}
	return high
}

// fill divides the given number of slots among the drives under v. It does so in proportion to
// their weights, as far as the limits allow.
func (v *vertex) fill(amount float64, share []float64) {
	if v.weight > 0 {
		share[v.drive] = amount
		return
	}
	level := levelFor(amount, func(level float64) float64 {
		sum := 0.0
		for _, child := range v.children {
			sum += child.flow(level)
		}
		return sum
	})
	for _, child := range v.children {
		child.fill(child.flow(level), share)
	}
}

// shares returns each drive's fractional number of slots in the flow that maximizes usable
// capacity. The result fullest is the level of that flow, in slots per unit of weight. In any
// table, the fullest drive has at least that many slots per unit of weight.
func (s *domains) shares() (share []float64, fullest float64) {
	root := s.networkWithin(s.nodeLimit, s.zoneLimit)
	share = make([]float64, len(s.sites))
	total := float64(s.n * s.parts)
	root.fill(total, share)
	return share, levelFor(total, root.flow)
}

// targets returns an integer number of slots for each drive. The argument holds the number of slots
// that each drive has now. The results respect the node and zone limits, and add up to the number
// of slots in the table.
//
// Each drive gets its share rounded down. The remaining slots go first to drives that already have
// more than that, which avoids moves. The rest go to the drives that would be least full with
// another slot.
func (s *domains) targets(have []int) []int {
	share, _ := s.shares()
	t := &tally{domains: s, out: make([]int, len(share)), nodes: make([]int, len(s.nodes)), zones: make([]int, len(s.zones)), left: s.n * s.parts}
	nodes, zones := make([]float64, len(s.nodes)), make([]float64, len(s.zones))
	for d, at := range s.sites {
		t.add(d, floor(share[d]))
		nodes[at.node] += share[d]
		zones[at.zone] += share[d]
	}
	// Assign the remaining slots under two rules:
	//
	//   - No drive should be fuller than the fullest drive of the best possible table.
	//   - No node or zone should exceed its share by a whole slot.
	//
	// If the rules cannot both be met, the second is dropped first. At each stage, a drive that
	// already has the extra slot keeps it. A table that meets its targets therefore gets the same
	// targets again.
	level := levelFor(float64(s.n*s.parts), s.networkWithin(s.nodeLimit, s.zoneLimit).whole)
	most := func(d int) int { return floor(s.sites[d].weight * level) }
	apart := func(d int) bool {
		at := &s.sites[d]
		return t.nodes[at.node] < ceil(nodes[at.node]) && t.zones[at.zone] < ceil(zones[at.zone])
	}
	t.fill(func(d int) bool { return t.out[d] < min(have[d], most(d)) && apart(d) })
	t.fill(func(d int) bool { return t.out[d] < most(d) && apart(d) })
	t.fill(func(d int) bool { return t.out[d] < min(have[d], most(d)) })
	t.fill(func(d int) bool { return t.out[d] < most(d) })
	// assigns nothing in practice, because the previous call can place all slots
	t.fill(func(d int) bool { return true })
	return t.out
}

// floor and ceil round v, treating values within rounding error of an integer as that integer.
func floor(v float64) int { return int(math.Floor(v + 1e-6)) }
func ceil(v float64) int  { return int(math.Ceil(v - 1e-6)) }

// tally tracks the slots assigned so far.
type tally struct {
	*domains
	out, nodes, zones []int // slots of each drive, node and zone
	left              int   // unassigned slots
}

func (t *tally) add(d, places int) {
	t.out[d] += places
	t.nodes[t.sites[d].node] += places
	t.zones[t.sites[d].zone] += places
	t.left -= places
}

// fill assigns slots one at a time, emptiest drive first. A drive is eligible if it is within the
// limits and the callback returns true for it. fill stops when no eligible drive or no slot is
// left.
func (t *tally) fill(wants func(d int) bool) {
	order := make([]int, len(t.out))
	for d := range order {
		order[d] = d
	}
	for again := true; again && t.left > 0; {
		again = false
		slices.SortStableFunc(order, func(a, b int) int {
			return cmp.Compare(float64(t.out[a]+1)/t.sites[a].weight, float64(t.out[b]+1)/t.sites[b].weight)
		})
		for _, d := range order {
			at := &t.sites[d]
			if t.left > 0 && !at.leaving && t.out[d] < t.parts && t.nodes[at.node] < t.nodeLimit[at.node]*t.parts &&
				t.zones[at.zone] < t.zoneLimit[at.zone]*t.parts && wants(d) {
				t.add(d, 1)
				again = true
			}
		}
	}
}
