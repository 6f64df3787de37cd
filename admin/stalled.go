package admin

import (
	"fmt"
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

// stalledPartitions counts the partitions with a membership change that cannot finish with the
// online drives. The function here reports whether a drive is online, and the function backs
// reports whether an offline drive can return. The result until describes which drives must return,
// and is empty if no offline drive would help.
func stalledPartitions(l *placement.Layout, c Changes, here, backs func(num uint16) bool) (n int, until string) {
	var stuck [][]placement.Move
	for _, moves := range groupMoves(l, c.Moves) {
		if !canComplete(l, moves, here, c.retired) {
			stuck = append(stuck, moves)
		}
	}
	var away []uint16
	partitions := map[uint32]bool{}
	for _, moves := range stuck {
		partitions[moves[0].Partition] = true
		for _, num := range slices.Concat(l.Group(moves[0].Partition).Drives, l.Next(moves).Drives) {
			if !here(num) && backs(num) && !c.retired(num) {
				away = append(away, num)
			}
		}
	}
	slices.Sort(away)
	away = slices.Compact(away)
	var alone []uint16 // drives whose return alone would unblock all partitions
	for _, num := range away {
		with := func(x uint16) bool { return x == num || here(x) }
		if !slices.ContainsFunc(stuck, func(moves []placement.Move) bool { return !canComplete(l, moves, with, c.retired) }) {
			alone = append(alone, num)
		}
	}
	switch {
	case len(alone) == 1:
		until = "drive " + joinNumbers(alone) + " is back online"
	case len(alone) > 1:
		until = "one of drives " + joinNumbers(alone) + " is back online"
	case len(away) > 0:
		until = "enough of drives " + joinNumbers(away) + " are back online"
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
func canComplete(l *placement.Layout, moves []placement.Move, here, retired func(num uint16) bool) bool {
	g, next := l.Group(moves[0].Partition), l.Next(moves)
	q := g.Quorum
	gone, old := 0, 0 // retired members and online members
	for _, num := range g.Drives {
		switch {
		case num == moves[0].From && !moves[0].Joins() && retired(num):
			gone++
		case here(num):
			old++
		}
	}
	hold := 0
	for _, num := range next.Drives {
		if here(num) {
			hold++
		}
	}
	return old >= q.N-q.W+1 && old+gone >= q.Z && 2*old > q.N-gone && hold >= max(q.W, next.Quorum.W)
}

// stalledPartitions counts the partitions that are blocked by a membership change. If the parameter
// gone is not 0, the drive with that number is treated as offline.
func (h *Handler) stalledPartitions(gone uint16) (n int, until string) {
	if h.Changes == nil {
		return 0, ""
	}
	c := h.Changes()
	if len(c.Moves) == 0 {
		return 0, ""
	}
	stays := func(num uint16) bool {
		return num != gone && !slices.ContainsFunc(h.Operator.Replacements(), func(r Replacement) bool { return r.Old == num })
	}
	return stalledPartitions(h.Layout(), c, func(num uint16) bool { return num != gone && h.inService(num) }, stays)
}

// describeStalled formats the message for n blocked partitions.
func describeStalled(n int, of uint32, until string) string {
	verb, fails := "are", "fail"
	if n == 1 {
		verb, fails = "is", "fails"
	}
	text := fmt.Sprintf("%d of %d partitions %s blocked while switching to new drives, and %s with 503", n, of, verb, fails)
	if until != "" {
		text += " until " + until
	}
	return text
}
