package cluster

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/placement"
)

// This file chooses the successors for a forced removal: the drives that take over the moves of the
// removed drives. The caller passes them to Control.ForceRemove, which validates them.

// Successors chooses new destinations for the slots affected by force-removing drives:
//
//   - slots that the open plan has started to move to one of the drives,
//   - slots of lost members that would prevent a started move from finishing, and
//   - slots that one of the drives was taking over in a replacement.
//
// It prefers the move's source drive. Among the other usable drives,
// it prefers those in different failure domains from the partition's other members, then those with
// the fewest slots for their size. If a slot has no candidate, the error is of kind Invalid.
func (s *State) Successors(drives []uint16, usable func(num uint16) bool) ([]placement.Move, error) {
	plan := s.moves.plan
	if plan == nil {
		plan = new(MovePlan)
	}
	leaving := s.LeavingAfter(drives)
	isRemoved := s.removedBy(drives)
	destinations := s.newChooser(func(num uint16) bool {
		isLost := s.Retired(num) || isRemoved(num)
		return !isLost && !s.isJoining(num) && !slices.Contains(leaving, num) && usable(num)
	})
	for _, move := range plan.Moves {
		if !s.isDroppable(move) {
			destinations.taken[move.Partition] = append(destinations.taken[move.Partition], move.To)
		}
	}

	takeovers, err := s.chooseTakeovers(destinations, drives)
	if err != nil {
		return nil, err
	}
	redirects, err := s.chooseRedirects(destinations, isRemoved)
	if err != nil {
		return nil, err
	}
	redirected := make(map[uint32]bool) // by partition
	for _, move := range redirects {
		redirected[move.Partition] = true
	}
	list := append(takeovers, redirects...)

	reroutes, err := s.chooseReroutes(plan, destinations, isRemoved, redirected)
	return append(list, reroutes...), err
}

// chooseTakeovers chooses destinations for the slots of an interrupted replacement that becomes a
// plan.
func (s *State) chooseTakeovers(destinations *chooser, drives []uint16) (list []placement.Move, err error) {
	interrupted := s.interruptedReplacements(drives)
	if len(interrupted) == 0 || s.Abandons(drives) {
		return nil, nil
	}
	r := interrupted[0]
	for _, partition := range s.layout.PartitionsOf(r.Old) {
		move := placement.Move{Partition: partition, Position: s.layout.Group(partition).Position(r.Old), From: r.Old}
		if move.To, err = destinations.choose(partition, move.Position, r.New); err != nil {
			return nil, err
		}
		list = append(list, move)
	}
	return list, nil
}

// chooseRedirects returns the redirected moves (see redirectChange), each with a destination.
func (s *State) chooseRedirects(destinations *chooser, isRemoved func(uint16) bool) (list []placement.Move, err error) {
	isLost := func(num uint16) bool { return num != 0 && (isRemoved(num) || s.Retired(num)) }
	started := s.startedMoves()
	for _, partition := range slices.Sorted(maps.Keys(started)) {
		redirect, _ := s.redirectChange(started[partition], isLost)
		if redirect == nil {
			continue
		}
		if redirect.To == 0 {
			if redirect.To, err = destinations.choose(partition, redirect.Position, redirect.From); err != nil {
				return nil, err
			}
		}
		list = append(list, *redirect)
	}
	return list, nil
}

// chooser picks destination drives for slots.
type chooser struct {
	layout     *placement.Layout
	isEligible func(num uint16) bool // matches the drives that may receive slots
	slotCounts map[uint16]int        // by drive, including the slots chosen so far
	taken      map[uint32][]uint16   // incoming drives, by partition
}

func (s *State) newChooser(isEligible func(num uint16) bool) *chooser {
	c := &chooser{
		layout:     s.layout,
		isEligible: isEligible,
		slotCounts: make(map[uint16]int),
		taken:      make(map[uint32][]uint16),
	}
	for partition := range c.layout.Partitions() {
		for _, num := range c.layout.Group(partition).Drives {
			c.slotCounts[num]++
		}
	}
	return c
}

// choose returns a destination drive for one slot (position) of a partition. replaced is the drive
// that the result replaces; it is used only in the error message.
func (c *chooser) choose(partition uint32, position int, replaced uint16) (uint16, error) {
	group := c.layout.Group(partition)
	involved := slices.Concat(group.Drives, group.Former, c.taken[partition])
	var best placement.Drive
	for _, d := range c.layout.Drives() {
		if slices.Contains(involved, d.Num) || !c.isEligible(d.Num) {
			continue
		}
		score := c.crowding(group, position, d)
		bestScore := c.crowding(group, position, best)
		isEmptier := isFuller(c.slotCounts[best.Num], best, c.slotCounts[d.Num], d)
		if best.Num == 0 || score < bestScore || (score == bestScore && isEmptier) {
			best = d
		}
	}

	if best.Num == 0 {
		return 0, errs.E("cluster.Successors", errs.Invalid,
			fmt.Sprintf("no drive can take over shard %d of partition %d from drive %d", position, partition, replaced))
	}
	c.slotCounts[best.Num]++
	c.taken[partition] = append(c.taken[partition], best.Num)
	return best.Num, nil
}

// crowding scores how many other members of group would share a failure domain with d, if d took
// the given position. Lower is better. Exceeding the parity count on a node is worst, followed by
// exceeding it in a zone. Below that, one member on the same node counts for more than any number
// in the same zone.
func (c *chooser) crowding(group placement.Group, position int, d placement.Drive) int {
	var onNode, inZone int
	for i, num := range group.Drives {
		member, ok := c.layout.Drive(num)
		if !ok || i == position {
			continue
		}
		if member.Node == d.Node {
			onNode++
		}
		if member.Zone == d.Zone {
			inZone++
		}
	}
	parity := int(group.Profile.Parity)
	excessOnNode := max(onNode+1-parity, 0)
	excessInZone := max(inZone+1-parity, 0)
	return excessOnNode<<24 | excessInZone<<16 | onNode<<8 | inZone // One byte each, by importance.
}

// isFuller reports whether drive a has more slots than drive b, relative to their capacities.
func isFuller(slotsA int, a placement.Drive, slotsB int, b placement.Drive) bool {
	if a.Capacity == 0 || b.Capacity == 0 {
		return slotsA > slotsB
	}
	return float64(slotsA)/float64(a.Capacity) > float64(slotsB)/float64(b.Capacity)
}
