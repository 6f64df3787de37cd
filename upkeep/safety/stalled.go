package safety

import (
	"slices"

	"github.com/ostraka/ostraka/placement"
)

// Changes holds the moves of the current plan that have started but are not published yet. These
// moves can block partitions.
type Changes struct {
	Moves []placement.Move
	// reports whether a drive is permanently out of service; may be nil
	Retired func(num uint16) bool
}

// retired reports whether a drive is permanently out of service.
func (c *Changes) retired(num uint16) bool { return c.Retired != nil && c.Retired(num) }

// stalled counts the partitions with a membership change that cannot finish with the remaining
// drives. The result until describes which drives must return, and is empty if none would help.
func (s *scenario) stalled() (n int, until string) {
	l, c, online := s.Layout, s.Changes, s.remains
	var stuck [][]placement.Move
	for _, moves := range groupMoves(l, c.Moves) {
		if !canComplete(l, moves, online, c.retired) {
			stuck = append(stuck, moves)
		}
	}
	var offline []uint16
	partitions := map[uint32]bool{}
	for _, moves := range stuck {
		partitions[moves[0].Partition] = true
		for _, num := range slices.Concat(l.Group(moves[0].Partition).Drives, l.Next(moves).Drives) {
			if !online(num) && !s.removes(num) && !c.retired(num) {
				offline = append(offline, num)
			}
		}
	}
	slices.Sort(offline)
	offline = slices.Compact(offline)
	var alone []uint16 // drives whose return alone would unblock all partitions
	for _, num := range offline {
		with := func(x uint16) bool { return x == num || online(x) }
		if !slices.ContainsFunc(stuck, func(moves []placement.Move) bool { return !canComplete(l, moves, with, c.retired) }) {
			alone = append(alone, num)
		}
	}
	switch {
	case len(alone) == 1:
		until = numbered(alone) + " is back online"
	case len(alone) > 1:
		until = "one of " + numbered(alone) + " is back online"
	case len(offline) > 0:
		until = "enough of " + numbered(offline) + " are back online"
	}
	return len(partitions), until
}

// groupMoves groups the moves that are executed together. A group is either the move of a single
// slot, or the moves of all drives that join the same partition. It omits moves that the layout
// already reflects.
func groupMoves(l *placement.Layout, list []placement.Move) (out [][]placement.Move) {
	joins := map[uint32]int{} // index into out, by partition
	for _, m := range list {
		if m.Partition >= l.Partitions() || m.Position < 0 || m.Position >= l.N() {
			continue
		}
		g := l.Group(m.Partition)
		at, again := joins[m.Partition]
		switch {
		case m.Joins() != (m.Position >= len(g.Drives)) || !m.Joins() && g.Drives[m.Position] != m.From:
			// The move has already been published.
		case again && m.Joins():
			out[at] = append(out[at], m)
		default:
			if m.Joins() {
				joins[m.Partition] = len(out)
			}
			out = append(out, []placement.Move{m})
		}
	}
	return out
}

// canComplete reports whether a started membership change can finish with the online drives. Enough
// current members must be able to report the chosen values and be wedged, and enough new members
// must be able to store the values. See "Change of membership" in docs/internals/protocol.md.
func canComplete(l *placement.Layout, moves []placement.Move, online, retired func(num uint16) bool) bool {
	g, next := l.Group(moves[0].Partition), l.Next(moves)
	q := g.Quorum
	gone, old := 0, 0 // retired members and online members
	for _, num := range g.Drives {
		switch {
		case num == moves[0].From && !moves[0].Joins() && retired(num):
			gone++
		case online(num):
			old++
		}
	}
	hold := 0
	for _, num := range next.Drives {
		if online(num) {
			hold++
		}
	}
	return old >= q.N-q.W+1 && old+gone >= q.Z && 2*old > q.N-gone && hold >= max(q.W, next.Quorum.W)
}
