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
	"github.com/ostraka/ostraka/internal/upgrade"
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
func (s PartitionSet) Has(p uint32) bool { return int(p/8) < len(s) && s[p/8]&(1<<(p%8)) != 0 }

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
	*s = append(*s, make([]byte, max(int(p/8)+1-len(*s), 0))...)
	(*s)[p/8] |= 1 << (p % 8)
}

// Losses returns the accepted losses, oldest first. The caller must not modify their partition
// sets.
func (s *State) Losses() (list []Loss) {
	for d := range s.Documents(LossCollection) {
		// Only this file writes the documents, and the state is checksummed.
		if x, err := decodeLoss(d.Value); err == nil {
			list = append(list, x)
		}
	}
	return list
}

// Survivors counts the members of g that are not gone.
func Survivors(g placement.Group, isRemoved func(uint16) bool) (n int) {
	for _, num := range g.Drives {
		if !isRemoved(num) {
			n++
		}
	}
	return n
}

// ShortPartitions returns the partitions that have too few members left to replace one that is
// gone.
func (s *State) ShortPartitions(isRemoved func(uint16) bool) (short PartitionSet) {
	check := func(g placement.Group, next placement.Quorum) {
		if left := Survivors(g, isRemoved); left < g.Quorum.N && !reconfig.Ends(g.Quorum, next, left, true) {
			short.add(g.Partition)
		}
	}
	for p := range s.layout.Partitions() {
		g := s.layout.Group(p)
		check(g, g.Quorum)
	}
	if plan := s.moves.plan; plan != nil { // A move can raise the write quorum.
		for _, m := range plan.Moves {
			if m.State != placement.MovePublished && !m.Joins() && isRemoved(m.From) {
				check(s.layout.Group(m.Partition), s.layout.Next([]placement.Move{m.Move}).Quorum)
			}
		}
	}
	return short
}

// PendingLoss returns the loss that AcceptLoss would record, or false if there is nothing to
// accept. It has no partitions if drives were retired but all partitions can be rebuilt.
func (s *State) PendingLoss() (x Loss, ok bool) {
	earlier := s.Losses()
	x = Loss{ID: uint64(len(earlier)) + 1, Drives: s.retired, Buckets: s.byID.Len()}
	hash := sha256.New()
	fmt.Fprintln(hash, s.ClusterID, x.Drives)
	for _, p := range s.ShortPartitions(s.Retired).List() {
		g := s.layout.Group(p)
		if s.AcceptedAsLost(g) != nil {
			continue
		}
		fmt.Fprintln(hash, p, g.Epoch, g.Drives)
		if x.Partitions.add(p); Survivors(g, s.Retired) <= g.Quorum.N-g.Quorum.W {
			x.Uncertain.add(p)
		}
	}
	x.Number = fmt.Sprintf("%d-%x", x.ID, hash.Sum(nil)[:6])
	known := 0
	for _, e := range earlier {
		known = max(known, len(e.Drives))
	}
	return x, x.Partitions != nil || len(x.Drives) > known
}

// AcceptedAsLost returns the retired members of g if one accepted loss covers all of them, and
// otherwise nil. Losing a further member therefore needs a further confirmation.
func (s *State) AcceptedAsLost(g placement.Group) (retired []uint16) {
	for _, num := range g.Drives {
		if s.Retired(num) {
			retired = append(retired, num)
		}
	}
	for _, x := range s.Losses() {
		if x.Partitions.Has(g.Partition) && !slices.ContainsFunc(retired, func(num uint16) bool { return !slices.Contains(x.Drives, num) }) {
			return retired
		}
	}
	return nil
}

// Restarting counts the partitions of x that still have one of its drives as a member.
func (s *State) Restarting(x Loss) (n int) {
	for _, p := range x.Partitions.List() {
		if slices.ContainsFunc(s.layout.Group(p).Drives, func(num uint16) bool { return slices.Contains(x.Drives, num) }) {
			n++
		}
	}
	return n
}

// MustYield reports whether a replacement or plan must not start to change a partition, because
// another one goes first. Without a write quorum, a change needs all survivors, so two changes that
// each stopped some of them would both have to retry. The order is: started moves, replacements by
// ID, other moves.
func (s *State) MustYield(id uint64, g placement.Group) bool {
	if Survivors(g, s.Retired) >= g.Quorum.W {
		return false
	}
	started := func(m placement.PlannedMove) bool {
		return m.Partition == g.Partition && m.State == placement.MoveBegun
	}
	if p := s.moves.plan; p != nil && p.ID != id && slices.ContainsFunc(p.Moves, started) {
		return true
	}
	first := slices.IndexFunc(s.replacements, func(r Replacement) bool { return g.Position(r.Old) >= 0 })
	return first >= 0 && s.replacements[first].ID != id
}

// SupersededAttempts returns the attempts of replacements and plans that can no longer publish an
// epoch, for a membership change that starts from l. It returns nil if l is older than the layout
// of s, because the change could then undo an epoch that one of the attempts has published. For the
// same reason, it never lists an unknown transition: a restore may have forgotten its epochs.
func (s *State) SupersededAttempts(l *placement.Layout) metadata.Superseded {
	if !s.Supports(upgrade.LostPartitions) || l.Number() < s.layout.Number() {
		return nil
	}
	terms := metadata.Superseded{}
	for _, id := range s.moves.abandoned {
		terms[id] = math.MaxUint64
	}
	for _, r := range s.replacements {
		terms[r.ID] = r.Term
	}
	if p := s.moves.plan; p != nil {
		terms[p.ID] = p.Term
	}
	return terms
}

// HoldsShards reports whether the unreferenced shards of a partition's keys must be kept.
func (s *State) HoldsShards(partition uint32) bool {
	return slices.ContainsFunc(s.Losses(), func(x Loss) bool { return x.Released == 0 && x.Partitions.Has(partition) })
}

// HoldsAnyShards reports whether HoldsShards is true for some partition.
func (s *State) HoldsAnyShards() bool {
	return slices.ContainsFunc(s.Losses(), func(x Loss) bool { return x.Released == 0 && len(x.Partitions) > 0 })
}

// acceptLoss applies opAcceptLoss.
func (s *State) acceptLoss(next *State, c *command) error {
	const op = "cluster.AcceptLoss"
	if !s.Supports(upgrade.LostPartitions) {
		return errNotFinalized(op)
	}
	if _, ok := s.LossByNumber(c.document); ok {
		return nil // A retry after a lost response.
	}
	x, ok := s.PendingLoss()
	if !ok || x.Number != c.document {
		return errs.E(op, errs.Precondition, "this is not the number of the current plan; run `ostraka admin lost accept` to review the plan again")
	}
	x.Accepted = c.time
	next.documents = s.documents.with(new(x.document(next.Applied))) // the commit point
	next.pauseBuckets(pausedByLoss, nil)
	return nil
}

// WithLossesOf returns a copy of s that also has the losses that only other has, under new IDs. If
// there are any, it pauses all buckets. These losses hold shards as before, but list no drives: they
// were confirmed for another layout, so they must neither permit nor wait for a restart in this one.
func (s *State) WithLossesOf(other *State) *State {
	next := *s
	for _, x := range other.Losses() {
		known := next.Losses()
		if slices.ContainsFunc(known, func(k Loss) bool { return k.Number == x.Number && k.Accepted == x.Accepted }) {
			continue
		}
		x.ID, x.Drives = uint64(len(known))+1, nil
		next.documents = next.documents.with(new(x.document(next.Applied)))
		next.pauseBuckets(pausedByLoss, nil)
	}
	return &next
}

// LossByNumber returns the loss that was accepted with the given plan number.
func (s *State) LossByNumber(number string) (Loss, bool) {
	for _, x := range s.Losses() {
		if x.Number == number {
			return x, true
		}
	}
	return Loss{}, false
}

// AcceptLoss records the result of State.PendingLoss and pauses all buckets. The error is of kind
// Precondition unless number is that of the pending loss, or of one that is already accepted.
func (k *Control) AcceptLoss(ctx context.Context, number string) error {
	const op = "cluster.AcceptLoss"
	if !k.State().Supports(upgrade.LostPartitions) {
		return errNotFinalized(op)
	}
	_, err := k.changeDocument(ctx, op, &command{op: opAcceptLoss, document: number, time: time.Now().UnixNano()})
	return err
}

// ReleaseLoss allows the deletion of the unreferenced shards that are kept for a loss. It is
// idempotent.
func (k *Control) ReleaseLoss(ctx context.Context, id uint64) (Loss, error) {
	const op = "cluster.ReleaseLoss"
	s := k.State()
	d, ok := s.Document(LossCollection, lossKey(id))
	if !ok {
		return Loss{}, errs.E(op, errs.NotFound, fmt.Sprintf("loss %d does not exist; see `ostraka admin lost report`", id))
	}
	x, err := decodeLoss(d.Value)
	if err != nil || x.Released != 0 {
		return x, err
	}
	if n := s.Restarting(x); n > 0 {
		return x, errs.E(op, errs.Precondition, fmt.Sprintf("%d partitions are still restarting; wait, and check `ostraka admin lost report`", n))
	}
	x.Released = time.Now().UnixNano()
	_, err = k.PutDocument(ctx, x.document(d.Revision))
	return x, err
}

func lossKey(id uint64) string { return fmt.Sprintf("%010d", id) }

func (x *Loss) document(revision uint64) Document {
	b := fields.AppendUint(nil, 1, x.ID)
	b = fields.AppendString(b, 2, x.Number)
	b = fields.AppendBytes(b, 3, appendNumbers(nil, x.Drives))
	b = fields.AppendBytes(b, 4, x.Partitions)
	b = fields.AppendBytes(b, 5, x.Uncertain)
	b = fields.AppendUint(b, 6, uint64(x.Buckets))
	b = fields.AppendUint(b, 7, uint64(x.Accepted))
	b = fields.AppendUint(b, 8, uint64(x.Released))
	return Document{Collection: LossCollection, Key: lossKey(x.ID), Revision: revision, Value: b}
}

func decodeLoss(b []byte) (x Loss, err error) {
	err = eachField(b, func(f field) (known bool, err error) {
		switch f.num {
		case 1:
			x.ID = f.u
		case 2:
			x.Number = string(f.bytes)
		case 3:
			x.Drives, err = decodeNumbers[uint16](f.bytes, 1<<16, 1<<16-1)
		case 4:
			x.Partitions = f.bytes
		case 5:
			x.Uncertain = f.bytes
		case 6:
			x.Buckets = int(f.u)
		case 7:
			x.Accepted = int64(f.u)
		case 8:
			x.Released = int64(f.u)
		default:
			return false, nil
		}
		return true, err
	})
	return x, err
}
