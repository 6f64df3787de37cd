package cluster

import (
	"slices"

	"github.com/ostraka/ostraka/placement"
)

// successorsAtOwnVersion returns the successors that a proposer at the cluster version of s has put
// into the log. It lets tests exercise the rule noReturningMoves.
func (s *State) successorsAtOwnVersion(drives []uint16, usable func(num uint16) bool) ([]placement.Move, error) {
	if !s.follows(noReturningMoves) {
		return s.Successors(drives, usable)
	}
	plan := s.moves.plan
	if plan == nil {
		plan = new(MovePlan)
	}
	isRemoved := s.removedBy(drives)
	destinations := s.newChooser(func(num uint16) bool {
		isLost := s.Retired(num) || isRemoved(num)
		return !isLost && !s.isJoining(num) && !slices.Contains(plan.Leaving, num) && usable(num)
	})
	for _, move := range plan.Moves {
		destinations.taken[move.Partition] = append(destinations.taken[move.Partition], move.To)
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
	successions, err := s.chooseSuccessions(plan, destinations, isRemoved, redirected)
	return slices.Concat(takeovers, redirects, successions), err
}

// chooseSuccessions chooses the successors for State.withSuccessions. redirected holds the
// partitions whose started move is redirected to another slot.
func (s *State) chooseSuccessions(plan *MovePlan, destinations *chooser, isRemoved func(uint16) bool,
	redirected map[uint32]bool) (list []placement.Move, err error) {
	for _, move := range plan.Moves {
		published := move.State == placement.MovePublished
		isRedirected := move.State == placement.MoveBegun && redirected[move.Partition]
		isPublishedJoin := published && move.Joins()
		if !isRemoved(move.To) || s.isDroppable(move) || isPublishedJoin || isRedirected {
			continue
		}
		successor := move.Move
		if published {
			successor.From = move.To
		}
		if successor.To, err = destinations.choose(move.Partition, move.Position, move.To); err != nil {
			return nil, err
		}
		list = append(list, successor)
	}
	return list, nil
}
