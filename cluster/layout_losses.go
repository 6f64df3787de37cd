package cluster

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/metadata/reconfig"
	"github.com/ostraka/ostraka/placement"
)

// LossCollection holds one document for each accepted loss.
const LossCollection = "losses"

const pausedByLoss = "a data loss was accepted"

// Loss is an operator's permission to restart partitions that have too few members for a membership
// change. Replacements and layout plans carry the restart out. The document is kept as a report.
// See docs/internals/restarting-partitions.md.
type Loss struct {
	ID         uint64   // starts at 1
	Number     string   // identifies the plan that the operator has confirmed
	Drives     []uint16 // the drives that were retired at the time, ascending; see also WithLossesOf
	Partitions PartitionSet
	Uncertain  PartitionSet // the partitions whose survivors may have missed committed writes
	Buckets    int          // number of buckets that were paused
	// Accepted and Released are Unix nanoseconds. Released is 0 while unreferenced shards are kept.
	Accepted, Released int64
}

// PartitionSet is a bitmap of partitions.
type PartitionSet []byte

// Has reports whether p is in the set.
func (s PartitionSet) Has(p uint32) bool {
	return int(p/8) < len(s) && s[p/8]&(1<<(p%8)) != 0
}

// List returns the partitions in ascending order.
func (s PartitionSet) List() (list []uint32) {
	for p := range uint32(8 * len(s)) {
		if s.Has(p) {
			list = append(list, p)
		}
	}
	return list
}

func (s *PartitionSet) add(p uint32) {
	for len(*s) <= int(p/8) {
		*s = append(*s, 0)
	}
	(*s)[p/8] |= 1 << (p % 8)
}

// Losses returns the accepted losses, oldest first. The caller must not modify their partition
// sets.
func (s *State) Losses() (list []Loss) {
	for d := range s.Documents(LossCollection) {
		// Only this file writes the documents, and the state is checksummed.
		if loss, err := decodeLoss(d.Value); err == nil {
			list = append(list, loss)
		}
	}
	return list
}

// Survivors counts the members of group that isRemoved does not match.
func Survivors(group placement.Group, isRemoved func(uint16) bool) (n int) {
	for _, num := range group.Drives {
		if !isRemoved(num) {
			n++
		}
	}
	return n
}

// ShortPartitions returns the partitions that have lost a member, and have too few members left to
// replace it. isRemoved reports whether a drive is lost.
func (s *State) ShortPartitions(isRemoved func(uint16) bool) (short PartitionSet) {
	addIfShort := func(group placement.Group, nextQuorum placement.Quorum) {
		const oldDriveLost = true
		survivors := Survivors(group, isRemoved)
		hasLostMember := survivors < group.Quorum.N
		if hasLostMember && !reconfig.Ends(group.Quorum, nextQuorum, survivors, oldDriveLost) {
			short.add(group.Partition)
		}
	}
	for partition := range s.layout.Partitions() {
		group := s.layout.Group(partition)
		addIfShort(group, group.Quorum)
	}
	if s.moves.plan == nil {
		return short
	}

	// A move that replaces the lost member can raise the write quorum, and then needs more survivors.
	for _, move := range s.moves.plan.Moves {
		if move.State != placement.MovePublished && !move.Joins() && isRemoved(move.From) {
			nextQuorum := s.layout.Next([]placement.Move{move.Move}).Quorum
			addIfShort(s.layout.Group(move.Partition), nextQuorum)
		}
	}
	return short
}

// PendingLoss returns the loss that AcceptLoss would record, or false if there is nothing to
// accept. It has no partitions if drives were retired but all partitions can be rebuilt.
func (s *State) PendingLoss() (loss Loss, ok bool) {
	earlier := s.Losses()
	loss = Loss{ID: uint64(len(earlier)) + 1, Drives: s.retired, Buckets: s.bucketsByID.Len()}

	// The number that the operator confirms contains a hash of the plan, so a changed plan needs a
	// new confirmation.
	hash := sha256.New()
	fmt.Fprintln(hash, s.ClusterID, loss.Drives)
	for _, partition := range s.ShortPartitions(s.Retired).List() {
		group := s.layout.Group(partition)
		if s.AcceptedAsLost(group) != nil {
			continue
		}
		fmt.Fprintln(hash, partition, group.Epoch, group.Drives)
		loss.Partitions.add(partition)
		// A write commits on W of the N members, so up to N-W members may have missed it.
		if Survivors(group, s.Retired) <= group.Quorum.N-group.Quorum.W {
			loss.Uncertain.add(partition)
		}
	}
	loss.Number = fmt.Sprintf("%d-%x", loss.ID, hash.Sum(nil)[:6])

	// Retirement is permanent, so a longer list of retired drives includes all earlier ones.
	acceptedDrives := 0
	for _, previous := range earlier {
		acceptedDrives = max(acceptedDrives, len(previous.Drives))
	}
	return loss, loss.Partitions != nil || len(loss.Drives) > acceptedDrives
}

// AcceptedAsLost returns the retired members of group if one accepted loss covers all of them, and
// otherwise nil. Losing a further member therefore needs a further confirmation.
func (s *State) AcceptedAsLost(group placement.Group) (retired []uint16) {
	for _, num := range group.Drives {
		if s.Retired(num) {
			retired = append(retired, num)
		}
	}
	for _, loss := range s.Losses() {
		isUncovered := func(num uint16) bool { return !slices.Contains(loss.Drives, num) }
		if loss.Partitions.Has(group.Partition) && !slices.ContainsFunc(retired, isUncovered) {
			return retired
		}
	}
	return nil
}

// Restarting counts the partitions of loss that still have one of its drives as a member.
func (s *State) Restarting(loss Loss) (n int) {
	isLost := func(num uint16) bool { return slices.Contains(loss.Drives, num) }
	for _, partition := range loss.Partitions.List() {
		if slices.ContainsFunc(s.layout.Group(partition).Drives, isLost) {
			n++
		}
	}
	return n
}

// MustYield reports whether the replacement or plan with the given ID must not start to change a
// partition, because another one goes first. Without a write quorum, a change needs all survivors,
// so two changes that each stopped some of them would both have to retry. The order is: started
// moves, replacements by ID, other moves.
func (s *State) MustYield(id uint64, group placement.Group) bool {
	if Survivors(group, s.Retired) >= group.Quorum.W {
		return false
	}
	started := func(move placement.PlannedMove) bool {
		return move.Partition == group.Partition && move.State == placement.MoveBegun
	}
	if plan := s.moves.plan; plan != nil && plan.ID != id && slices.ContainsFunc(plan.Moves, started) {
		return true
	}
	first := slices.IndexFunc(s.replacements, func(r Replacement) bool { return group.Position(r.Old) >= 0 })
	return first >= 0 && s.replacements[first].ID != id
}

// SupersededAttempts returns the attempts of replacements and plans that can no longer publish an
// epoch, for a membership change that starts from layout. It returns nil if layout is older than
// the layout of s, because the change could then undo an epoch that one of the attempts has
// published. For the same reason, it never lists an unknown transition: a restore may have
// forgotten its epochs.
func (s *State) SupersededAttempts(layout *placement.Layout) metadata.Superseded {
	if layout.Number() < s.layout.Number() {
		return nil
	}
	terms := metadata.Superseded{}
	for _, id := range s.moves.abandoned {
		terms[id] = math.MaxUint64
	}
	for _, r := range s.replacements {
		terms[r.ID] = r.Term
	}
	if plan := s.moves.plan; plan != nil {
		terms[plan.ID] = plan.Term
	}
	return terms
}

// HoldsShards reports whether the unreferenced shards of a partition's keys must be kept.
func (s *State) HoldsShards(partition uint32) bool {
	return slices.ContainsFunc(s.Losses(), func(loss Loss) bool {
		return loss.Released == 0 && loss.Partitions.Has(partition)
	})
}

// HoldsAnyShards reports whether HoldsShards is true for some partition.
func (s *State) HoldsAnyShards() bool {
	return slices.ContainsFunc(s.Losses(), func(loss Loss) bool {
		return loss.Released == 0 && len(loss.Partitions) > 0
	})
}

// acceptLoss applies opAcceptLoss.
func (s *State) acceptLoss(next *State, cmd *command) error {
	const op = "cluster.AcceptLoss"
	if _, ok := s.LossByNumber(cmd.document); ok {
		return nil // A retry after a lost response.
	}
	loss, ok := s.PendingLoss()
	if !ok || loss.Number != cmd.document {
		return errs.E(op, errs.Precondition,
			"this is not the number of the current plan; run `ostraka admin lost accept` to review the plan again")
	}
	loss.Accepted = cmd.time
	next.documents = s.documents.with(new(loss.document(next.Applied))) // the commit point
	next.pauseBuckets(pausedByLoss, nil)
	next.resetHistories()
	return nil
}

// WithLossesOf returns a copy of s that also has the losses that only other has, under new IDs. If
// there are any, it pauses all buckets. These losses hold shards as before, but list no drives:
// they were confirmed for another layout, so they must neither permit nor wait for a restart in
// this one.
func (s *State) WithLossesOf(other *State) *State {
	next := *s
	for _, loss := range other.Losses() {
		known := next.Losses()
		if slices.ContainsFunc(known, func(own Loss) bool {
			return own.Number == loss.Number && own.Accepted == loss.Accepted
		}) {
			continue
		}
		loss.ID = uint64(len(known)) + 1
		loss.Drives = nil
		next.documents = next.documents.with(new(loss.document(next.Applied)))
		next.pauseBuckets(pausedByLoss, nil)
	}
	return &next
}

// LossByNumber returns the loss that was accepted with the given plan number.
func (s *State) LossByNumber(number string) (Loss, bool) {
	for _, loss := range s.Losses() {
		if loss.Number == number {
			return loss, true
		}
	}
	return Loss{}, false
}

// AcceptLoss records the result of State.PendingLoss and pauses all buckets. The error is of kind
// Precondition unless number is that of the pending loss, or of one that is already accepted.
func (c *Control) AcceptLoss(ctx context.Context, number string) error {
	const op = "cluster.AcceptLoss"
	_, err := c.submitDocumentChange(ctx, op, &command{op: opAcceptLoss, document: number, time: time.Now().UnixNano()})
	return err
}

// ReleaseLoss allows the deletion of the unreferenced shards that are kept for a loss. It is
// idempotent.
func (c *Control) ReleaseLoss(ctx context.Context, id uint64) (Loss, error) {
	const op = "cluster.ReleaseLoss"
	s := c.State()
	d, ok := s.Document(LossCollection, lossKey(id))
	if !ok {
		return Loss{}, errs.E(op, errs.NotFound, fmt.Sprintf("loss %d does not exist; see `ostraka admin lost report`", id))
	}
	loss, err := decodeLoss(d.Value)
	if err != nil || loss.Released != 0 {
		return loss, err
	}
	if n := s.Restarting(loss); n > 0 {
		return loss, errs.E(op, errs.Precondition,
			fmt.Sprintf("%d partitions are still restarting; wait, and check `ostraka admin lost report`", n))
	}
	loss.Released = time.Now().UnixNano()
	_, err = c.PutDocument(ctx, loss.document(d.Revision))
	return loss, err
}

func lossKey(id uint64) string { return fmt.Sprintf("%010d", id) }

// document encodes the loss as a document with the given revision.
func (l *Loss) document(revision uint64) Document {
	b := fields.AppendUint(nil, 1, l.ID)
	b = fields.AppendString(b, 2, l.Number)
	b = fields.AppendBytes(b, 3, appendNumbers(nil, l.Drives))
	b = fields.AppendBytes(b, 4, l.Partitions)
	b = fields.AppendBytes(b, 5, l.Uncertain)
	b = fields.AppendUint(b, 6, uint64(l.Buckets))
	b = fields.AppendUint(b, 7, uint64(l.Accepted))
	b = fields.AppendUint(b, 8, uint64(l.Released))
	return Document{Collection: LossCollection, Key: lossKey(l.ID), Revision: revision, Value: b}
}

func decodeLoss(b []byte) (loss Loss, err error) {
	err = eachField(b, func(f field) (known bool, err error) {
		switch f.num {
		case 1:
			loss.ID = f.integer
		case 2:
			loss.Number = string(f.bytes)
		case 3:
			loss.Drives, err = decodeNumbers[uint16](f.bytes, 1<<16, math.MaxUint16)
		case 4:
			loss.Partitions = f.bytes
		case 5:
			loss.Uncertain = f.bytes
		case 6:
			loss.Buckets = int(f.integer)
		case 7:
			loss.Accepted = int64(f.integer)
		case 8:
			loss.Released = int64(f.integer)
		default:
			return false, nil
		}
		return true, err
	})
	return loss, err
}
