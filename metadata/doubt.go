package metadata

import "github.com/ostraka/ostraka/placement"

// The replies of a quorum are not simultaneous. A member that has missed a deletion can send its
// old row, and healing can then repair that member and drop the tombstone before the other members
// reply. No reply shows the deletion, so the old row is the newest one. This file recognizes such a
// row, which is called doubtful.
//
// A member that has missed the write sends the same reply as one that has dropped the tombstone, so
// a doubtful row may be current. A second query decides. A tombstone is dropped only after it has
// replaced the old row on every member. If the row still exists, no member had dropped such a
// tombstone when it answered the first query.

// rulesOutDeletion reports whether every write quorum includes one of the given number of members.
// If none of those members has received a deletion, no deletion has been chosen.
func rulesOutDeletion(q placement.Quorum, members int) bool { return members > q.N-q.W }

// hasDroppedNothing reports whether a member's reply shows that it has dropped no tombstone of the
// key with a ballot above limit. The row must not be newer than the row that is in question.
func hasDroppedNothing(row *Row, floor, limit Ballot) bool { return row != nil || !limit.Less(floor) }

// isDoubtful reports whether top, the newest row in the replies to a read, is doubtful.
func isDoubtful(q placement.Quorum, top *Row, replies []*ReadReply) bool {
	members := 0
	for _, r := range replies {
		if r != nil && hasDroppedNothing(r.Row, r.Floor, top.Ballot) {
			members++
		}
	}
	return !rulesOutDeletion(q, members)
}

// isResult reports whether a read may return t. The argument earlier is the outcome of a quorum
// read that the same request had finished before it began this one, or the zero value.
func (t *topRow) isResult(earlier topRow) bool {
	if !t.doubtful {
		return t.chosen
	}
	return t.chosen && earlier.row != nil && earlier.row.State.ID == t.row.State.ID
}

// doubt identifies the last round of a proposer whose newest row was doubtful.
type doubt struct {
	state Ballot // the ID of that row's state
	round Ballot
}

// doubts reports whether top, the newest row in the promises, is doubtful. If so, the proposer must
// begin another round.
//
// If that round finds the same state, no deletion was chosen below the first round's ballot. One
// may have been chosen between the two rounds, but dropping its tombstone raises the floor above
// that ballot.
func (p *proposer) doubts(top *Row) bool {
	limit := top.Ballot
	if top.State.ID == p.doubt.state && limit.Less(p.doubt.round) {
		limit = p.doubt.round
	}
	members := 0
	for _, r := range p.promises {
		if r != nil && hasDroppedNothing(r.Row, r.Floor, limit) {
			members++
		}
	}
	return !rulesOutDeletion(p.q, members)
}
