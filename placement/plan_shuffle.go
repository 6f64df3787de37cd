package placement

import (
	"math/rand/v2"
	"slices"
)

// shuffle finds a table in which each drive has its target number of slots (partition memberships).
// No partition may exceed a node's or a zone's cap (domains.nodeLimit and zoneLimit). The table
// differs from the initial one in as few slots as possible. There are five steps, each with its own
// method:
//
//   - shed: free the slots of drives that are leaving, and of members that exceed a cap. Assign
//     those slots to other drives.
//   - even: move slots directly from drives above their target to drives below it.
//   - chain: move the remaining excess indirectly. Drive a gives a slot to b, and b gives another
//     to c.
//   - shortcut: save a move, if possible, when a drive both gave and received a slot.
//   - polish: exchange newly assigned slots so that each drive has each member index about equally
//     often.
//
// If a row respects the caps and has lost a member, some other drive can always fill the gap. The
// reason is that such rows are the independent sets of a laminar matroid, and any set smaller than
// a basis can be extended. The first step therefore always finishes within the caps, and no later
// step exceeds them.
type shuffle struct {
	*domains
	// drive indexes by slot (partition·n + member index); the constant hole if unassigned
	before, table []uint16
	// source drive of each slot's unfinished move, or the constant hole; nil if there are none
	source         []uint16
	have, want     []int     // current and target slots of each drive
	at             [][]int32 // slots of each drive, in no order
	index          []int32   // for each slot, its index in w.at[d], where d is the slot's drive
	positionCounts []int32   // how often each drive has each position, indexed by drive·n + position
	receivers      []uint16  // one entry per slot that a drive needs; pruned lazily
	rnd            *rand.Rand
	least          int // lower bound on the number of moves
	stuck          int // number of excess slots that could not be moved, even indirectly
}

// Sentinel drive indexes, which are above MaxDrives.
const (
	hole = ^uint16(0) // no drive
	gone = hole - 1   // a source drive that has left the layout
)

// Search limits.
const (
	lookSlots  = 6         // candidate slots compared when a drive must release one
	lookDrives = 6         // candidate drives compared to receive a slot
	lookPairs  = 64        // attempts to save one move in shuffle.shortcut
	chainTries = 4         // failed calls of shuffle.chain allowed per drive
	chainSteps = 400 << 20 // slot and drive pairs examined by all calls of shuffle.chain together
)

func newShuffle(s *domains, table []uint16) *shuffle {
	drives := len(s.sites)
	w := &shuffle{
		domains: s, before: table, table: slices.Clone(table), have: make([]int, drives),
		at: make([][]int32, drives), index: make([]int32, len(table)), positionCounts: make([]int32, drives*s.n),
		rnd: rand.New(rand.NewPCG(uint64(drives), uint64(len(table)))),
	}
	joins := 0
	for slot, d := range w.table {
		if d == hole { // a member that widening adds to the partition
			joins++
			continue
		}
		w.index[slot] = int32(len(w.at[d]))
		w.at[d] = append(w.at[d], int32(slot))
		w.have[d]++
		w.positionCounts[int(d)*s.n+slot%s.n]++
	}
	w.want = w.targets(w.have)
	w.least = joins
	for d := range w.have {
		w.least += max(0, w.have[d]-w.want[d])
		for range w.want[d] - w.have[d] {
			w.receivers = append(w.receivers, uint16(d))
		}
	}
	return w
}

func (w *shuffle) run() {
	w.shed()
	w.even()
	w.chains()
	w.settle()
	w.shortcut()
	w.polish()
}

// put assigns a slot to drive d. If d is the constant hole, the slot becomes unassigned.
func (w *shuffle) put(slot int, d uint16) {
	if old := w.table[slot]; old != hole {
		list, i := w.at[old], w.index[slot]
		last := list[len(list)-1]
		list[i], w.index[last] = last, i
		w.at[old] = list[:len(list)-1]
		w.have[old]--
		w.positionCounts[int(old)*w.n+slot%w.n]--
	}
	w.table[slot] = d
	if d != hole {
		w.index[slot] = int32(len(w.at[d]))
		w.at[d] = append(w.at[d], int32(slot))
		w.have[d]++
		w.positionCounts[int(d)*w.n+slot%w.n]++
	}
}

// row returns the slots of a slot's partition.
func (w *shuffle) row(slot int) []uint16 {
	first := slot - slot%w.n
	return w.table[first : first+w.n]
}

// waits reports whether a slot cannot be reassigned because its shards are still moving.
func (w *shuffle) waits(slot int) bool { return w.source != nil && w.source[slot] != hole }

// fits reports whether drive d may take a slot without exceeding the node and zone caps. It also
// returns how many other members of the partition are on d's node and in d's zone.
func (w *shuffle) fits(slot int, d uint16) (node, zone int, ok bool) {
	at := &w.sites[d]
	first := slot - slot%w.n
	if at.leaving || w.waits(slot) || w.source != nil && slices.Contains(w.source[first:first+w.n], d) {
		return 0, 0, false
	}
	for i, e := range w.table[first : first+w.n] {
		if e == hole || first+i == slot {
			continue
		}
		if e == d {
			return 0, 0, false
		}
		o := &w.sites[e]
		if o.node == at.node {
			node++
		}
		if o.zone == at.zone {
			zone++
		}
	}
	return node, zone, node < w.nodeLimit[at.node] && zone < w.zoneLimit[at.zone]
}

// cost scores the assignment of a slot to drive d; lower is better. In order of importance, it
// prefers:
//
//   - fewer than m members of the partition on one node, which preserves a spare shard;
//   - a member index that d rarely has, and that the slot's current drive often has;
//   - members in different failure domains.
func (w *shuffle) cost(slot int, d uint16, node, zone int) float64 {
	c := float64(node)/2 + float64(zone)/8
	if node+1 >= w.m && w.m > 1 {
		c += 1000
	}
	c += 16 * w.positionLoad(d, slot)
	if old := w.table[slot]; old != hole && !w.sites[old].leaving {
		c -= 4 * w.positionLoad(old, slot)
	}
	return c
}

// positionLoad returns how often drive d has the member index of the given slot, relative to the
// drive's fair share. A result of 1 means exactly the fair share.
func (w *shuffle) positionLoad(d uint16, slot int) float64 {
	return float64(int(w.positionCounts[int(d)*w.n+slot%w.n])*w.n) / float64(max(w.want[d], 1))
}

// pickReceiver picks a random drive that is below its target, weighted by its deficit.
func (w *shuffle) pickReceiver() (uint16, bool) {
	for len(w.receivers) > 0 {
		i := w.rnd.IntN(len(w.receivers))
		d := w.receivers[i]
		if w.have[d] < w.want[d] {
			return d, true
		}
		w.receivers[i] = w.receivers[len(w.receivers)-1]
		w.receivers = w.receivers[:len(w.receivers)-1]
	}
	return 0, false
}

// findReceiver finds a drive below its target for a slot. It takes the best of a few random
// candidates, and falls back to searching all drives.
func (w *shuffle) findReceiver(slot int) (best uint16, found bool) {
	least := 0.0
	try := func(d uint16) {
		if node, zone, ok := w.fits(slot, d); ok {
			if c := w.cost(slot, d, node, zone); !found || c < least {
				best, least, found = d, c, true
			}
		}
	}
	for range 2 * lookDrives {
		d, ok := w.pickReceiver()
		if !ok {
			return 0, false
		}
		try(d)
	}
	if found {
		return best, true
	}
	for d := range w.have {
		if w.have[d] < w.want[d] {
			try(uint16(d))
		}
	}
	return best, found
}

// leastLoaded finds the least loaded drive that may take a slot. Load is measured as a fraction of
// the drive's target. The result may be a drive that has already reached its target.
func (w *shuffle) leastLoaded(slot int) (best uint16, found bool) {
	for d := range w.have {
		if _, _, ok := w.fits(slot, uint16(d)); ok && (!found || w.excess(uint16(d)) < w.excess(best)) {
			best, found = uint16(d), true
		}
	}
	return best, found
}

// excess returns a drive's number of slots as a fraction of its target. If the result is above 1,
// the drive must release slots.
func (w *shuffle) excess(d uint16) float64 {
	if w.sites[d].leaving {
		return 1e9
	}
	return float64(w.have[d]) / float64(max(w.want[d], 1))
}

// shed frees, in each partition, the slots of drives that are leaving and of members that exceed
// the limit per node or per zone. It then assigns the free slots to other drives.
func (w *shuffle) shed() {
	nodes, zones := make([]int, len(w.nodes)), make([]int, len(w.zones))
	must := 0
	for _, p := range w.rnd.Perm(w.parts) {
		var holes []int
		first := p * w.n
		for i, d := range w.row(first) {
			if d == hole || w.sites[d].leaving && !w.waits(first+i) {
				w.put(first+i, hole)
				holes = append(holes, first+i)
			}
		}
		for _, over := range []struct {
			count []int
			limit []int
			of    func(s *site) int
		}{
			{nodes, w.nodeLimit, func(s *site) int { return s.node }},
			{zones, w.zoneLimit, func(s *site) int { return s.zone }},
		} {
			for slot := w.above(first, over.count, over.limit, over.of); slot >= 0; slot = w.above(first, over.count, over.limit, over.of) {
				w.put(slot, hole)
				holes = append(holes, slot)
			}
		}
		must += len(holes)
		for _, slot := range holes {
			d, ok := w.findReceiver(slot)
			if !ok {
				d, ok = w.leastLoaded(slot) // Normally some drive fits; see the comment on shuffle.
			}
			if !ok {
				// No drive may take the slot. Either other slots are still moving, or the only
				// suitable drive is the source of an unfinished move. Keep the original member.
				d = w.before[slot]
			}
			w.put(slot, d)
		}
	}
	w.least = max(w.least, must)
}

// revertPartialWidenings reverts the partitions that did not get all of their additional members,
// and returns the number of these partitions. A member cannot be added if other slots are still
// moving, or if the only suitable drive is the source of an unfinished move.
func (w *shuffle) revertPartialWidenings() (narrow int) {
	for first := 0; first < len(w.table); first += w.n {
		if !slices.Contains(w.row(first), hole) {
			continue
		}
		narrow++
		for i, d := range w.before[first : first+w.n] {
			w.put(first+i, d)
		}
	}
	return narrow
}

// above checks whether a partition has too many members in some failure domain. If so, it returns
// the slot to free. Among the members in such domains, it picks the one whose drive is furthest
// above its target. Otherwise it returns -1. The arguments are:
//
//   - first: the partition's first slot.
//   - count: scratch space.
//   - limit: the maximum number of members of each domain.
//   - of: a function that maps a drive to its domain.
func (w *shuffle) above(first int, count, limit []int, of func(*site) int) int {
	row := w.row(first)
	for _, d := range row {
		if d != hole {
			count[of(&w.sites[d])]++
		}
	}
	best := -1
	for i, d := range row {
		if d == hole || w.waits(first+i) {
			continue
		}
		domain := of(&w.sites[d])
		if count[domain] > limit[domain] && (best < 0 || w.excess(d) > w.excess(w.table[best])) {
			best = first + i
		}
	}
	for _, d := range row {
		if d != hole {
			count[of(&w.sites[d])] = 0
		}
	}
	return best
}

// even moves slots directly from drives above their target to drives below it.
func (w *shuffle) even() {
	var giving []uint16
	for d := range w.have {
		for range w.have[d] - w.want[d] {
			giving = append(giving, uint16(d))
		}
	}
	w.rnd.Shuffle(len(giving), func(i, j int) { giving[i], giving[j] = giving[j], giving[i] })
	for _, from := range giving {
		if slot, to, ok := w.pair(from); ok {
			w.put(slot, to)
		}
	}
}

// pair finds a slot of the given drive, and a drive below its target that can take that slot. It
// picks the best of a few random candidates, and falls back to the first pair that fits.
func (w *shuffle) pair(from uint16) (slot int, to uint16, found bool) {
	least := 0.0
	for range lookSlots {
		at := int(w.at[from][w.rnd.IntN(len(w.at[from]))])
		for range lookDrives {
			d, ok := w.pickReceiver()
			if !ok {
				return 0, 0, false
			}
			if node, zone, ok := w.fits(at, d); ok {
				if c := w.cost(at, d, node, zone); !found || c < least {
					slot, to, least, found = at, d, c, true
				}
			}
		}
	}
	if found {
		return slot, to, true
	}
	for _, at := range w.at[from] {
		for range lookDrives {
			d, _ := w.pickReceiver()
			if _, _, ok := w.fits(int(at), d); ok {
				return int(at), d, true
			}
		}
	}
	return 0, 0, false
}

// chains moves the excess slots that remain after shuffle.even. It moves each one along the
// shortest chain of drives (see shuffle.chain).
func (w *shuffle) chains() {
	steps := chainSteps
	for from := range w.have {
		for tries := 0; w.have[from] > w.want[from]; {
			if w.chain(uint16(from), &steps) {
				continue
			}
			if tries++; tries == chainTries {
				w.stuck += w.have[from] - w.want[from]
				break
			}
		}
	}
}

// chain indirectly moves one slot from the given drive to a drive below its target. The first drive
// gives a slot to a second, which gives another slot to a third, and so on.
//
// It searches for the chain that adds the fewest moves to the plan. Two kinds of step add no move.
// One is reassigning a slot that has already moved. The other is returning a drive to a partition
// that it left, while another member leaves instead.
func (w *shuffle) chain(from uint16, steps *int) bool {
	via := make([]int32, len(w.have)) // the slot by which a drive is reached
	var rest []uint16                 // drives not reached
	for d := range via {
		via[d] = -1
		if uint16(d) != from && !w.sites[d].leaving {
			rest = append(rest, uint16(d))
		}
	}
	reach := func(slot int32, d uint16) bool {
		*steps--
		if via[d] >= 0 || d == from {
			return false
		}
		if _, _, ok := w.fits(int(slot), d); !ok {
			return false
		}
		via[d] = slot
		return true
	}
	for front := []uint16{from}; len(front) > 0 && *steps > 0; {
		// Drives that are reachable without an additional move.
		for i := 0; i < len(front); i++ {
			for _, slot := range w.at[front[i]] {
				free := rest
				if w.table[slot] == w.before[slot] {
					first := int(slot) - int(slot)%w.n
					free = w.before[first : first+w.n]
				}
				for _, e := range free {
					if e == hole || !reach(slot, e) {
						continue
					}
					if w.have[e] < w.want[e] {
						return w.follow(from, e, via)
					}
					front = append(front, e)
				}
			}
		}
		// Drives that are reachable with one additional move.
		var next []uint16
		for _, d := range front {
			for _, slot := range w.at[d] {
				rest = slices.DeleteFunc(rest, func(e uint16) bool { return via[e] >= 0 })
				for _, e := range rest {
					if !reach(slot, e) {
						continue
					}
					if w.have[e] < w.want[e] {
						return w.follow(from, e, via)
					}
					next = append(next, e)
				}
			}
		}
		front = next
	}
	return false
}

// follow applies the moves of a chain, starting at its end, and reports whether all succeeded. A
// chain that crosses a partition twice can block itself; the search then restarts.
func (w *shuffle) follow(from, to uint16, via []int32) bool {
	for to != from {
		slot := int(via[to])
		d := w.table[slot]
		if _, _, ok := w.fits(slot, to); !ok {
			return false
		}
		w.put(slot, to)
		to = d
	}
	return true
}

// settle puts each member that remains in its partition back at its original member index.
func (w *shuffle) settle() {
	for first := 0; first < len(w.table); first += w.n {
		w.settleRow(first)
	}
}

func (w *shuffle) settleRow(first int) {
	row, before := w.row(first), w.before[first:first+w.n]
	for i, d := range before {
		for row[i] != d {
			j := slices.Index(row, d)
			if j < 0 {
				break
			}
			w.swap(first+i, first+j)
		}
	}
}

// swap exchanges the drives of two slots.
func (w *shuffle) swap(a, b int) {
	d, e := w.table[a], w.table[b]
	w.put(a, e)
	w.put(b, d)
}

// shortcut removes detours. In a detour, drive b gave its slot t to drive c and received another
// slot s. If b can keep t and c can take s instead, one move is saved.
func (w *shuffle) shortcut() {
	gave, took := make([][]int32, len(w.have)), make([][]int32, len(w.have))
	for slot, d := range w.table {
		if b := w.before[slot]; b != d {
			if b != hole {
				gave[b] = append(gave[b], int32(slot))
			}
			took[d] = append(took[d], int32(slot))
		}
	}
	for b := range w.have {
		if len(took[b]) == 0 || w.sites[b].leaving {
			continue
		}
		for _, t := range gave[b] {
			for range min(lookPairs, 4*len(took[b])) {
				if s := took[b][w.rnd.IntN(len(took[b]))]; w.cut(int(s), int(t), uint16(b)) {
					break
				}
			}
		}
	}
}

// cut removes one detour (see shortcut). If drive b gave up slot t and received slot s, it tries to
// exchange the drives of the two slots, and reports whether it did.
func (w *shuffle) cut(s, t int, b uint16) bool {
	c := w.table[t]
	if w.before[t] != b || w.table[s] != b || w.before[s] == b || c == b || !w.exchange(s, t) {
		return false
	}
	w.settleRow(s - s%w.n)
	return true
}

// exchange exchanges two slots of different partitions if both drives fit.
func (w *shuffle) exchange(s, t int) bool {
	if s-s%w.n == t-t%w.n {
		return false
	}
	d, e := w.table[s], w.table[t]
	if _, _, ok := w.fits(s, e); !ok {
		return false
	}
	if _, _, ok := w.fits(t, d); !ok {
		return false
	}
	w.swap(s, t)
	return true
}

// polish exchanges drives among the reassigned slots, so that each drive has each member index
// about equally often.
func (w *shuffle) polish() {
	var moved []int
	for slot, d := range w.table {
		if d != w.before[slot] {
			moved = append(moved, slot)
		}
	}
	if len(moved) < 2 {
		return
	}
	for range 6 * len(moved) {
		s, t := moved[w.rnd.IntN(len(moved))], moved[w.rnd.IntN(len(moved))]
		d, e := w.table[s], w.table[t]
		i, j := s%w.n, t%w.n
		if i == j || d == e || d == w.before[s] || e == w.before[t] || w.gain(d, i, j)+w.gain(e, j, i) <= 0 {
			continue
		}
		if s-s%w.n == t-t%w.n {
			w.swap(s, t)
			continue
		}
		// Skip the exchange if a drive would return to a partition that it left. The drive would
		// not get its original member index back.
		if slices.Contains(w.before[s-s%w.n:s-s%w.n+w.n], e) || slices.Contains(w.before[t-t%w.n:t-t%w.n+w.n], d) || !w.keepsNodeSpread(s, t) {
			continue
		}
		w.exchange(s, t)
	}
}

// gain returns how much more evenly drive d is spread over the member indexes if it trades index i
// for index j in one partition.
func (w *shuffle) gain(d uint16, i, j int) int {
	return int(w.positionCounts[int(d)*w.n+i]) - int(w.positionCounts[int(d)*w.n+j]) - 1
}

// keepsNodeSpread reports whether the drives of two slots can be exchanged without concentrating
// members on a node. For each slot, it counts the partition's other members on the same node as the
// slot's drive. The larger of the two counts must not increase.
func (w *shuffle) keepsNodeSpread(s, t int) bool {
	sNow, _, _ := w.fits(s, w.table[s])
	tNow, _, _ := w.fits(t, w.table[t])
	sThen, _, _ := w.fits(s, w.table[t])
	tThen, _, _ := w.fits(t, w.table[s])
	return max(sThen, tThen) <= max(sNow, tNow)
}
