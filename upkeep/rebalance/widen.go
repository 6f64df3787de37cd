package rebalance

import (
	"slices"

	"github.com/ostraka/ostraka/placement"
)

// To widen a partition, all new drives join it in a single membership change. Existing shards stay
// where they are. Only rows are copied, unless the new drives already received them while the
// partition was blocked.

// canStartWidening reports whether enough drives appear to be online to start widening a partition.
// There are three conditions:
//
//   - All new drives are online.
//   - Enough members are online to end the partition's current epoch.
//   - The online members and the new drives together form a write quorum, which must have all rows
//     when the new epoch begins.
func (m *Moves) canStartWidening(layout *placement.Layout, moves []placement.Move) bool {
	for _, move := range moves {
		if _, ok := m.Drive(move.To); !ok {
			return false
		}
	}
	group := layout.Group(moves[0].Partition)
	onlineMembers := m.countOnlineExceptSource(group, moves[0])
	return onlineMembers >= max(group.Quorum.Z, group.Quorum.N-group.Quorum.W+1, group.Quorum.N/2+1) &&
		onlineMembers+len(moves) >= max(group.Quorum.W, layout.Next(moves).Quorum.W)
}

// onlyWidening reports whether all moves only widen partitions. No shards need to be copied then,
// and the comparison with the other members finds any missing rows.
func onlyWidening(moves []placement.Move) bool {
	return !slices.ContainsFunc(moves, func(move placement.Move) bool { return !move.Joins() })
}

// wideningMoves returns the plan's moves that widen a partition, or nil if they cannot be made now.
func (p *MovePlan) wideningMoves(layout *placement.Layout, partition uint32) (moves []placement.Move) {
	group := layout.Group(partition)
	for _, move := range p.Moves {
		if move.Partition == partition && move.Joins() && move.State != placement.MovePublished {
			if layout.MayMove(move.Move) != nil {
				return nil
			}
			moves = append(moves, move.Move)
		}
	}
	if group.Former != nil || len(group.Drives)+len(moves) != layout.N() {
		return nil
	}
	return moves
}
