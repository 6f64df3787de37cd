package placement

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// graph is a flow network for the reference model. It computes the maximum flow with augmenting
// paths (Edmonds and Karp 1972).
type graph struct {
	to, room []int // by edge: target and remaining capacity; edge i^1 is the reverse of edge i
	out      [][]int
}

func (g *graph) vertex() int {
	g.out = append(g.out, nil)
	return len(g.out) - 1
}

func (g *graph) edge(a, b, room int) {
	g.out[a] = append(g.out[a], len(g.to))
	g.out[b] = append(g.out[b], len(g.to)+1)
	g.to, g.room = append(g.to, b, a), append(g.room, room, 0)
}

func (g *graph) greatest(source, sink int) (flow int) {
	for {
		by := slices.Repeat([]int{-1}, len(g.out))
		queue := []int{source}
		for len(queue) > 0 && by[sink] < 0 {
			v := queue[0]
			queue = queue[1:]
			for _, e := range g.out[v] {
				if w := g.to[e]; g.room[e] > 0 && by[w] < 0 && w != source {
					by[w] = e
					queue = append(queue, w)
				}
			}
		}
		if by[sink] < 0 {
			return flow
		}
		least := 1 << 60
		for v := sink; v != source; v = g.to[by[v]^1] {
			least = min(least, g.room[by[v]])
		}
		for v := sink; v != source; v = g.to[by[v]^1] {
			g.room[by[v]] -= least
			g.room[by[v]^1] += least
		}
		flow += least
	}
}

// naiveFlow returns how many member slots can be filled in total, given parts partitions of n
// members each. A drive may appear in a partition only once, and a partition may have at most
// nodeCap members per node and zoneCap per zone. Drive d can fill at most room[d] slots.
func naiveFlow(drives []GoalDrive, room []int, parts, n, nodeCap, zoneCap int) int {
	g := &graph{}
	source, sink := g.vertex(), g.vertex()
	last := make([]int, len(drives))
	for d := range drives {
		last[d] = g.vertex()
		g.edge(last[d], sink, room[d])
	}
	for range parts {
		p := g.vertex()
		g.edge(source, p, n)
		zones, nodes := map[string]int{}, map[[16]byte]int{}
		for d := range drives {
			if drives[d].Leaving {
				continue
			}
			if _, ok := zones[drives[d].Zone]; !ok {
				zones[drives[d].Zone] = g.vertex()
				g.edge(p, zones[drives[d].Zone], zoneCap)
			}
			if _, ok := nodes[drives[d].Node]; !ok {
				nodes[drives[d].Node] = g.vertex()
				g.edge(zones[drives[d].Zone], nodes[drives[d].Node], nodeCap)
			}
			g.edge(nodes[drives[d].Node], last[d], 1)
		}
	}
	return g.greatest(source, sink)
}

// usableBound returns the largest number of bytes per partition member for which an assignment
// exists that respects nodeCap, zoneCap and the drives' capacities. If there are many partitions,
// it uses the planner's tree flow instead of naiveFlow. TestTreeFlowEqualsMaximumNetworkFlow checks
// that the two agree.
func usableBound(goal []GoalDrive, parts, n, nodeCap, zoneCap int) uint64 {
	drives, leaving := make([]Drive, len(goal)), make([]bool, len(goal))
	for i := range goal {
		drives[i], leaving[i] = goal[i].Drive, goal[i].Leaving
	}
	tree := newDomains(drives, leaving, n, nodeCap, parts)
	tree.nodeCap, tree.zoneCap = nodeCap, zoneCap
	low, high := uint64(0), uint64(1)<<50
	for high-low > high>>10 {
		mid := low + (high-low)/2
		flow := 0
		if parts > 8 {
			for d := range tree.sites {
				tree.sites[d].weight = max(float64(drives[d].Capacity/mid), 1e-3)
			}
			flow = int(tree.network().whole(1))
		} else {
			room := make([]int, len(drives))
			for d := range drives {
				room[d] = int(min(drives[d].Capacity/mid, uint64(parts)))
			}
			flow = naiveFlow(goal, room, parts, n, nodeCap, zoneCap)
		}
		if flow >= n*parts {
			low = mid
		} else {
			high = mid
		}
	}
	return low
}

// naiveCaps returns the lowest limits on members per node and per zone, each at least m, that allow
// one partition of n members to be placed. It minimizes the node limit first.
func naiveCaps(drives []GoalDrive, n, m int) (nodeCap, zoneCap int) {
	one := slices.Repeat([]int{1}, len(drives))
	for nodeCap = max(m, 1); naiveFlow(drives, one, 1, n, nodeCap, n) < n; nodeCap++ {
	}
	for zoneCap = max(m, 1); naiveFlow(drives, one, 1, n, nodeCap, zoneCap) < n; zoneCap++ {
	}
	return nodeCap, zoneCap
}

// usableWithinLimits is like usableBound, for the planner's limits of each node and zone.
func usableWithinLimits(goal []GoalDrive, parts, n, m int) uint64 {
	var drives []Drive
	var leaving []bool
	for _, d := range goal {
		drives = append(drives, d.Drive)
		leaving = append(leaving, d.Leaving)
	}
	s := newDomains(drives, leaving, n, m, parts)
	return uint64(weightUnit / levelFor(float64(n*parts), s.networkWithin(s.nodeLimit, s.zoneLimit).whole))
}

// checkCaps fails the test if the caps exceed those of naiveCaps, or if the limits cost 5% of the
// capacity.
func checkCaps(t *testing.T, seed uint64, drives []GoalDrive, n, m, nodeCap, zoneCap int) {
	t.Helper()
	mostNode, mostZone := naiveCaps(drives, n, m)
	if nodeCap > mostNode || zoneCap > mostZone {
		t.Fatalf("seed %d: caps %d and %d, want at most %d and %d", seed, nodeCap, zoneCap, mostNode, mostZone)
	}
	const parts = 1 << 16 // so many that rounding does not matter
	got := usableWithinLimits(drives, parts, n, m)
	best := usableBound(drives, parts, n, mostNode, mostZone)
	if float64(got) < 0.949*float64(best) {
		t.Fatalf("seed %d: caps %d and %d leave %d of %d usable bytes", seed, nodeCap, zoneCap, got, best)
	}
}

// randomHosts returns drives with random sizes, nodes and zones, numbered from first.
func randomHosts(rnd *rand.Rand, first, drives, nodes, zones int) []Drive {
	list := make([]Drive, drives)
	for i := range list {
		node := rnd.IntN(nodes)
		list[i] = host(first+i, node, fmt.Sprint("zone ", node%zones), (1+rnd.Uint64N(4))<<40)
		if rnd.IntN(4) == 0 {
			list[i].Capacity += rnd.Uint64N(8 << 40)
		}
	}
	return list
}

func TestTreeFlowEqualsMaximumNetworkFlow(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 3))
	for range 60 {
		parts, n := 1+rnd.IntN(6), 1+rnd.IntN(7)
		drives := randomHosts(rnd, 1, n+rnd.IntN(8), 1+rnd.IntN(6), 1+rnd.IntN(3))
		goal := make([]GoalDrive, len(drives))
		for i := range drives {
			goal[i].Drive = drives[i]
		}
		s := newDomains(drives, nil, n, rnd.IntN(n), parts)
		checkCaps(t, seed, goal, n, s.m, s.nodeCap, s.zoneCap)
		for range 4 {
			level := rnd.Float64() * 1e-8 * float64(parts)
			room := make([]int, len(drives))
			for d := range room {
				room[d] = floor(s.sites[d].weight * level)
			}
			got := min(s.network().whole(level), float64(n*parts))
			if want := naiveFlow(goal, room, parts, n, s.nodeCap, s.zoneCap); int(got) != want {
				t.Fatalf("seed %d: got %v for the capacities %v in %d partitions of %d, want %d", seed, got, room, parts, n, want)
			}
		}
	}
}

// If every drive already has its target number of partitions, recomputing the targets must not
// change them. Otherwise a plan that follows another would move data needlessly.
func TestMetTargetsAreStable(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 5))
	for range 3000 {
		n := 1 + rnd.IntN(4)
		drives := randomHosts(rnd, 1, n+rnd.IntN(12), 1+rnd.IntN(7), 1+rnd.IntN(3))
		s := newDomains(drives, make([]bool, len(drives)), n, rnd.IntN(n), 4<<rnd.IntN(3))
		have := make([]int, len(drives))
		for range n * s.parts {
			have[rnd.IntN(len(have))]++
		}
		if want := s.targets(have); !slices.Equal(s.targets(want), want) {
			t.Fatalf("seed %d: drives with %v slots get the targets %v, and then %v, want stable targets",
				seed, have, want, s.targets(want))
		}
	}
}
