package placement

import (
	"math/bits"
	"math/rand/v2"
	"slices"
)

// mixing is the number of exchanges tried per slot of a new table.
const mixing = 6

// table builds the table of a multi-node cluster. It has one row of drive indexes per partition.
// There are three steps:
//
//   - Deal: line up the slots of all drives, ordered by zone, node and drive, and deal them to the
//     rows round-robin. A drive has no more slots than there are rows, so it appears at most once
//     per row. With P rows, a domain with x slots appears ⌊x/P⌋ or ⌈x/P⌉ times in each row. Members
//     are thus spread as widely as the sizes allow.
//   - Mix: exchange members between rows at random, preserving these properties. Each drive then
//     shares partitions with drives all over the cluster, so that the whole cluster helps to
//     rebuild it.
//   - Order: arrange each row so that every drive appears in each column equally often (±1).
func (s *domains) table() [][]int {
	want := s.targets(make([]int, len(s.sites)))
	rows := make([][]int, s.parts)
	room := make([]int, s.n*s.parts)
	for p := range rows {
		rows[p] = room[p*s.n : p*s.n : (p+1)*s.n]
	}
	cell := 0
	for node := range s.nodes { // sorted by zone
		for d, at := range s.sites {
			for range want[d] {
				if at.node != node {
					break
				}
				rows[cell%s.parts] = append(rows[cell%s.parts], d)
				cell++
			}
		}
	}
	s.mix(rows, want)
	orderColumns(rows, s.n, len(s.sites))
	return rows
}

// mix exchanges members between rows at random. It does not worsen the spread: a row never gets
// more members in a node or zone than any row had there before mixing.
func (s *domains) mix(rows [][]int, want []int) {
	nodes, zones := make([]int, len(s.nodes)), make([]int, len(s.zones))
	for d, at := range s.sites {
		nodes[at.node] += want[d]
		zones[at.zone] += want[d]
	}
	fits := func(row []int, i, d int) bool {
		at := &s.sites[d]
		node, zone := 1, 1
		for j, e := range row {
			if e == d {
				return false
			}
			if j == i {
				continue
			}
			if s.sites[e].node == at.node {
				node++
			}
			if s.sites[e].zone == at.zone {
				zone++
			}
		}
		// A node or zone with x slots may appear at most ⌈x/parts⌉ times in a row.
		return (node-1)*s.parts < nodes[at.node] && (zone-1)*s.parts < zones[at.zone]
	}
	rnd := rand.New(rand.NewPCG(uint64(s.n), uint64(s.parts)))
	for range mixing * s.n * s.parts {
		p, q := rows[rnd.IntN(s.parts)], rows[rnd.IntN(s.parts)]
		i, j := rnd.IntN(s.n), rnd.IntN(s.n)
		if d, e := p[i], q[j]; fits(p, i, e) && fits(q, j, d) {
			p[i], q[j] = e, d
		}
	}
}

// orderColumns orders the members of each row so that every drive appears in each of the n columns
// (positions) equally often (±1).
//
// It splits each drive's slots into groups of n. Rows and groups form a bipartite graph with
// maximum degree n. The edges of that graph can be colored with n colors (Kőnig's theorem), and
// each color is a column.
func orderColumns(rows [][]int, n, drives int) {
	c := &edgeColoring{n: n}
	first := make([]int, drives+1) // the first group of each drive
	places := make([]int, drives)
	for _, row := range rows {
		for _, d := range row {
			places[d]++
		}
	}
	for d := range drives {
		first[d+1] = first[d] + (places[d]+n-1)/n
		places[d] = 0
	}
	groups := first[drives]
	c.rows, c.groups = slices.Repeat([]int32{-1}, len(rows)*n), slices.Repeat([]int32{-1}, groups*n)
	c.freeRows, c.freeGroups = make([]uint32, len(rows)), make([]uint32, groups)
	all := uint32(1<<n - 1) // erasure.MaxShards is 32: for n = 32 this is all ones too
	for i := range c.freeRows {
		c.freeRows[i] = all
	}
	for i := range c.freeGroups {
		c.freeGroups[i] = all
	}
	drive := make([]int, groups)
	for r, row := range rows {
		for _, d := range row {
			g := first[d] + places[d]/n
			places[d]++
			drive[g] = d
			c.place(r, g)
		}
	}
	for r, row := range rows {
		for pos := range row {
			row[pos] = drive[c.rows[r*n+pos]]
		}
	}
}

// edgeColoring is a partial edge coloring of the graph between rows and groups (see orderColumns).
// It is indexed both ways: rows[row·n + color] is the group, and groups[group·n + color] is the
// row. Unassigned entries are -1. freeRows and freeGroups have one bit set for each free color.
type edgeColoring struct {
	n                    int
	rows, groups         []int32
	freeRows, freeGroups []uint32
	path                 []edge // scratch space
}

type edge struct{ row, group int }

// place adds an edge between row and group, and colors it.
func (c *edgeColoring) place(row, group int) {
	if both := c.freeRows[row] & c.freeGroups[group]; both != 0 {
		c.set(row, group, bits.TrailingZeros32(both))
		return
	}
	// The row and the group each have a free color, a and b, since neither has n edges yet. Swap
	// the two colors along the alternating path that starts with the group's edge of color a. The
	// path enters rows only through edges of color a, so it never reaches this row, which has none.
	// Afterward, color a is free at both the row and the group.
	a, b := bits.TrailingZeros32(c.freeRows[row]), bits.TrailingZeros32(c.freeGroups[group])
	path := c.path[:0]
	for g := group; ; {
		r := c.groups[g*c.n+a]
		if r < 0 {
			break
		}
		path = append(path, edge{int(r), g})
		next := c.rows[int(r)*c.n+b]
		if next < 0 {
			break
		}
		g = int(next)
		path = append(path, edge{int(r), g})
	}
	for i, e := range path {
		c.clear(e.row, e.group, [2]int{a, b}[i%2])
	}
	for i, e := range path {
		c.set(e.row, e.group, [2]int{b, a}[i%2])
	}
	c.set(row, group, a)
	c.path = path
}

func (c *edgeColoring) set(row, group, colour int) {
	c.rows[row*c.n+colour], c.groups[group*c.n+colour] = int32(group), int32(row)
	c.freeRows[row] &^= 1 << colour
	c.freeGroups[group] &^= 1 << colour
}

func (c *edgeColoring) clear(row, group, colour int) {
	c.rows[row*c.n+colour], c.groups[group*c.n+colour] = -1, -1
	c.freeRows[row] |= 1 << colour
	c.freeGroups[group] |= 1 << colour
}
