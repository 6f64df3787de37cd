package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
)

// MovePlan is a layout change that moves slots from live drives to other drives. A slot is one
// position in a partition's list of member drives. At most one slot per partition moves at a time.
//
// A background worker, the mover, carries out the plan. The plan finishes when all shards have
// moved and the drained drives have left the layout.
type MovePlan struct {
	ID uint64 // drawn from the same sequence as replacement IDs; never reused
	// Term is incremented each time a mover (the worker that carries out the plan) takes the plan
	// over. It is 0 before the first mover.
	Term     uint64
	Layout   uint64 // number of the layout that the plan was computed from
	Begun    int64  // Unix nanoseconds
	Total    int    // number of moves, excluding dropped ones
	Done     int    // number of finished moves
	Reverted bool   // The plan was reverted, which dropped its unstarted moves.
	Moves    []placement.PlannedMove
	Leaving  []uint16 // drives that leave the layout once they are unused; ascending
}

// PlanRecord summarizes a finished plan.
type PlanRecord struct {
	ID       uint64
	Layout   uint64 // number of the layout that the plan was computed from
	Begun    int64  // Unix nanoseconds
	Done     int    // number of finished moves
	Reverted bool
}

// maxPlanRecords is the number of finished plans that the state retains.
const maxPlanRecords = 32

// planState is the plan-related part of the state. It is immutable.
type planState struct {
	plan      *MovePlan    // nil if no plan is open
	ended     []PlanRecord // oldest first
	abandoned []uint64     // see State.Abandoned
}

// moveCommand holds the fields specific to plan commands.
type moveCommand struct {
	layout uint64 // number of the layout that the plan was computed from
	moves  []placement.Move
	// spreads has one entry per move. The entry is the maximum number of the partition's members on
	// one node, in the partition's next epoch.
	spreads []uint32
	leaving []uint16
	fences  []metadata.Fence
	profile placement.Profiles // new profiles of the layout; zero keeps the current ones
	// recordsJoins makes a publication, also that of a replacement, record the join epochs of the new
	// members. It requires upgrade.JoinEpochs.
	recordsJoins bool
}

// Plan returns the open plan, if any. The caller must not modify it.
func (s *State) Plan() (*MovePlan, bool) { return s.moves.plan, s.moves.plan != nil }

// EndedPlans returns the most recently finished plans, oldest first. The caller must not modify
// them.
func (s *State) EndedPlans() []PlanRecord { return s.moves.ended }

// DeletionFences returns a fence (bucket ID and epoch) for each bucket that is being deleted. Pass
// the result to PublishMoves.
func (s *State) DeletionFences() (list []metadata.Fence) {
	s.bucketsByID.Root().Walk(func(_ []byte, value any) bool {
		if b := value.(*bucket.Bucket); b.Deleting {
			list = append(list, metadata.Fence{Bucket: b.ID, Epoch: b.Epoch})
		}
		return false
	})
	return list
}

// applyMoves applies the plan commands.
func (s *State) applyMoves(next *State, cmd *command) (any, error) {
	const op = "cluster.apply"
	switch cmd.op {
	case opApplyPlan:
		return s.applyPlan(next, cmd)
	case opForceRemove:
		return s.forceRemove(next, cmd)
	}

	if s.moves.plan == nil || s.moves.plan.ID != cmd.id {
		ended := slices.ContainsFunc(s.moves.ended, func(r PlanRecord) bool { return r.ID == cmd.id })
		canFinishPlan := cmd.op == opMovesDone || cmd.op == opRevertPlan || cmd.op == opReleaseDrive
		if ended && canFinishPlan {
			return nil, nil // The plan has finished; this is a retry after a lost response.
		}
		return nil, errs.E(op, errs.NotFound, fmt.Sprintf("plan %d is not in progress", cmd.id))
	}

	plan := *s.moves.plan
	plan.Moves = slices.Clone(plan.Moves)
	needsTerm := cmd.op != opTakeOverPlan && cmd.op != opRevertPlan && cmd.op != opReplan && cmd.op != opRedirectRebuilds
	if needsTerm && cmd.term != plan.Term {
		return nil, errs.E(op, errs.Stale, fmt.Sprintf("another worker has taken over layout plan %d; "+
			"the request is outdated (current term %d, request's term %d)", plan.ID, plan.Term, cmd.term))
	}

	var result any
	var err error
	switch cmd.op {
	case opTakeOverPlan:
		plan.Term++
		result = encodedResult(protowire.AppendVarint(nil, plan.Term))
	case opBeginMoves:
		err = s.beginMoves(&plan, cmd.move.moves)
	case opPublishMoves:
		err = s.publishMoves(next, &plan, cmd)
	case opMovesDone:
		err = s.movesDone(next, &plan, cmd.move.moves)
	case opRevertPlan:
		s.revertPlan(&plan)
		if !s.follows(noReturningMoves) {
			s.takeBack(&plan, cmd.move.moves)
		}
		s.cancelWidenings(&plan, cmd.move.moves)
		next.layout = s.layoutWithoutUnusedProfile(&plan)
	case opReplan:
		err = s.replan(&plan, cmd)
	case opRedirectRebuilds:
		s.redirectRebuilds(&plan, cmd.move.moves)
	case opReleaseDrive:
		err = s.releaseDrive(next, &plan, cmd.oldDrive)
	}

	if err != nil {
		return nil, err
	}
	next.moves = s.moves.withPlan(&plan)
	if cmd.op == opReleaseDrive && len(next.ForceRemoved()) == 0 {
		next.moves.abandoned = nil
	}
	return result, nil
}

// withPlan returns a copy of m in which plan is the open plan. If plan has no work left, the copy
// records plan as finished instead.
func (m planState) withPlan(plan *MovePlan) planState {
	if len(plan.Moves) > 0 || len(plan.Leaving) > 0 {
		m.plan = plan
		return m
	}
	m.plan = nil
	record := PlanRecord{ID: plan.ID, Layout: plan.Layout, Begun: plan.Begun, Done: plan.Done, Reverted: plan.Reverted}
	firstRetained := max(0, len(m.ended)-maxPlanRecords+1)
	m.ended = append(slices.Clone(m.ended[firstRetained:]), record)
	return m
}

// applyPlan opens a plan, if the layout is still the one that it was computed from.
func (s *State) applyPlan(next *State, cmd *command) (any, error) {
	switch {
	case s.moves.plan != nil:
		return nil, errPlan(errs.Exists, "plan %d is still in progress; wait for it to finish, "+
			"or revert it (see `ostraka admin layout show`)", s.moves.plan.ID)
	case cmd.move.layout != s.layout.Number():
		return nil, errPlan(errs.Stale, "the plan was created for layout %d, but the current layout is %d; "+
			"create a new plan", cmd.move.layout, s.layout.Number())
	case len(cmd.move.moves) == 0 && len(cmd.move.leaving) == 0:
		return nil, errPlan(errs.Invalid, "the plan has no moves")
	}
	layout, err := s.widerLayout(cmd)
	if err != nil {
		return nil, errs.As(applyPlanOp, errs.Invalid, err)
	}

	plan := &MovePlan{
		Layout:  cmd.move.layout,
		Begun:   cmd.time,
		Total:   len(cmd.move.moves),
		Leaving: slices.Clone(cmd.move.leaving),
	}
	slices.Sort(plan.Leaving)
	for i, num := range plan.Leaving {
		_, inLayout := layout.Drive(num)
		isRepeated := i > 0 && plan.Leaving[i-1] == num
		if !inLayout || s.isBeingReplaced(num) || isRepeated {
			return nil, errPlan(errs.Invalid,
				"cannot remove drive %d: it is not in the layout, is being replaced, or is listed twice", num)
		}
	}
	if err := s.checkMoves(layout, cmd.move.moves); err != nil {
		return nil, err
	}
	for _, move := range cmd.move.moves {
		plan.Moves = append(plan.Moves, placement.PlannedMove{Move: move})
	}

	// Plans and replacements take their IDs from one sequence, because drives identify a membership
	// transition only by its number.
	next.lastReplacement++
	plan.ID = next.lastReplacement
	next.layout = layout
	next.moves = s.moves.withPlan(plan) // the commit point of a plan
	return encodedResult(protowire.AppendVarint(nil, plan.ID)), nil
}

const applyPlanOp = "cluster.ApplyPlan"

// errPlan returns the error for a plan that cannot be opened.
func errPlan(kind errs.Kind, format string, args ...any) error {
	return errs.E(applyPlanOp, kind, fmt.Sprintf(format, args...))
}

// checkMoves checks that the moves of a new plan fit the layout and each other.
func (s *State) checkMoves(layout *placement.Layout, list []placement.Move) error {
	slots := make(map[slot]bool, len(list))
	sources := make(map[partitionDrive]bool, len(list))
	destinations := make(map[partitionDrive]bool, len(list))
	for _, move := range list {
		if err := layout.MayMove(move); err != nil {
			return errs.As(applyPlanOp, errs.Invalid, err)
		}
		if s.isBeingReplaced(move.From) || s.Retired(move.To) {
			return errPlan(errs.Invalid, "cannot move a shard: either source drive %d is being replaced, "+
				"or destination drive %d is lost", move.From, move.To)
		}
		if s.isJoining(move.To) {
			return errPlan(errs.Invalid, "drive %d is replacing another drive", move.To)
		}
		destination := partitionDrive{move.Partition, move.To}
		if slots[slotOf(move)] || destinations[destination] {
			return errPlan(errs.Invalid, "the plan has two moves with the same shard "+
				"or the same destination drive in partition %d", move.Partition)
		}
		slots[slotOf(move)] = true
		destinations[destination] = true
		if !move.Joins() {
			sources[partitionDrive{move.Partition, move.From}] = true
		}
	}

	for _, move := range list {
		if sources[partitionDrive{move.Partition, move.To}] {
			return errPlan(errs.Invalid, "invalid plan: drive %d would both leave and join partition %d", move.To, move.Partition)
		}
	}
	return nil
}

// slot identifies a position in a partition's list of member drives.
type slot struct {
	partition uint32
	position  int
}

// slotOf returns the slot that a move reassigns.
func slotOf(move placement.Move) slot { return slot{move.Partition, move.Position} }

// partitionDrive identifies a drive as a member or a destination of one partition.
type partitionDrive struct {
	partition uint32
	drive     uint16
}

// dropMoves removes the matching moves, and no longer counts them in Total. It modifies p.Moves in
// place, so the slice must not be shared with a published state.
func (p *MovePlan) dropMoves(matches func(placement.PlannedMove) bool) {
	before := len(p.Moves)
	p.Moves = slices.DeleteFunc(p.Moves, matches)
	p.Total -= before - len(p.Moves)
}

// find returns the index of a move, or -1.
func (p *MovePlan) find(move placement.Move) int {
	return slices.IndexFunc(p.Moves, func(planned placement.PlannedMove) bool { return planned.Move == move })
}

// beginMoves marks moves as started. From then on, the mover (the worker that carries out the plan)
// may wedge the members of the affected partitions. A wedged member accepts no more writes in the
// current epoch.
func (s *State) beginMoves(plan *MovePlan, list []placement.Move) error {
	for _, move := range list {
		i := plan.find(move)
		if i < 0 {
			return errs.E("cluster.BeginMoves", errs.NotFound,
				"cannot start a shard move: it is no longer in the layout plan")
		}
		if plan.Moves[i].State != placement.MovePlanned {
			continue
		}
		if err := s.checkMove(move); err != nil {
			return errs.As("cluster.BeginMoves", errs.Invalid, err)
		}
		plan.Moves[i].State = placement.MoveBegun
	}
	return nil
}

// publishMoves makes the destination drives of started moves members of their partitions. It skips
// moves that are already published, so that retries are safe.
func (s *State) publishMoves(next *State, plan *MovePlan, cmd *command) error {
	const op = "cluster.PublishMoves"
	if len(cmd.move.spreads) != len(cmd.move.moves) {
		return errs.E(op, errs.Invalid,
			"internal error: the number of quorum settings does not match the number of shard moves")
	}
	// The command lists the bucket deletion fences that the members of the next epoch have
	// received. Reject the command if another bucket deletion has started since. A drive that is
	// leaving the partition is still alive and accepts fences like any member. The new deletion may
	// therefore have counted that drive toward its quorum.
	for _, fence := range s.DeletionFences() {
		if !slices.Contains(cmd.move.fences, fence) {
			return errs.E(op, errs.Conflict, "a bucket deletion started while shards were being reassigned to other drives")
		}
	}

	var ordinary, successions, handovers []placement.Move
	var spreads, successionSpreads, handoverSpreads []int
	var indexes []int // indexes in plan.Moves of the ordinary moves
	for i, move := range cmd.move.moves {
		index := plan.find(move)
		switch {
		case index < 0:
			return errs.E(op, errs.NotFound, "cannot finish a shard move: it is no longer in the layout plan")
		case plan.Moves[index].State == placement.MovePublished:
			continue
		case plan.Moves[index].State != placement.MoveBegun:
			return errs.E(op, errs.Invalid, "internal error: a shard move was committed before it started")
		}
		if s.isSuccession(move) {
			successions = append(successions, move)
			successionSpreads = append(successionSpreads, s.successionSpread(move, int(cmd.move.spreads[i])))
			continue
		}
		if s.IsHandover(move) {
			handovers = append(handovers, move)
			handoverSpreads = append(handoverSpreads, int(cmd.move.spreads[i]))
			continue
		}
		ordinary = append(ordinary, move)
		spreads = append(spreads, int(cmd.move.spreads[i]))
		indexes = append(indexes, index)
	}

	layout := s.layout
	if len(ordinary) > 0 {
		var err error
		if layout, err = layout.MoveOrTakeBack(ordinary, spreads); err != nil {
			return err
		}
		layout = s.markUnfinishedRebuilds(layout, ordinary)
		for _, index := range indexes {
			plan.Moves[index].State = placement.MovePublished
			plan.Moves[index].At = layout.Number()
		}
		s.dropTakenBack(plan, ordinary)
	}
	layout, err := plan.publishSuccessions(layout, successions, successionSpreads)
	if err != nil {
		return err
	}
	if layout, err = plan.publishHandovers(layout, handovers, handoverSpreads); err != nil {
		return err
	}
	next.layout = layout // the commit point of the membership change
	return nil
}

// movesDone finishes moves whose shards have all been verified on their destination drives.
func (s *State) movesDone(next *State, plan *MovePlan, list []placement.Move) error {
	// A listed move that is no longer in the plan has already finished, and is ignored.
	done := make(map[placement.Move]bool, len(list))
	for _, move := range list {
		done[move] = true
	}

	remaining := plan.Moves[:0]
	for _, move := range plan.Moves {
		switch {
		case !done[move.Move]:
			remaining = append(remaining, move)
		case move.State != placement.MovePublished:
			return errs.E("cluster.MovesDone", errs.Invalid,
				"internal error: a shard move was reported as done before it was committed")
		case s.Retired(move.To):
			return errs.E("cluster.MovesDone", errs.Invalid, "the destination drive of a move is lost")
		default:
			plan.Done++
		}
	}

	plan.Moves = remaining
	// The commit point: the source drives may now delete their shards.
	next.layout = s.layout.Moved(list)
	return nil
}

// revertPlan drops the moves that have not started. It keeps the unstarted moves that complete a
// started one: successions (see isSuccession) and return moves (see layout_takeback.go).
func (s *State) revertPlan(plan *MovePlan) {
	plan.dropMoves(s.isDroppable)
	plan.Reverted = true
	plan.Leaving = nil
}

// releaseDrive permanently removes an unused drive from the layout.
func (s *State) releaseDrive(next *State, plan *MovePlan, num uint16) error {
	i := slices.Index(plan.Leaving, num)
	if i < 0 {
		return nil // The drive was already released, or the plan was reverted.
	}
	if _, rebuilding := CreatorOf(s.replacements, num); rebuilding && !s.follows(noReturningMoves) {
		return errs.E("cluster.ReleaseDrive", errs.Busy,
			fmt.Sprintf("cannot remove drive %d yet: it is still replacing another drive", num))
	}
	if drive, ok := s.layout.Drive(num); ok {
		layout, err := s.layout.Without(num)
		if err != nil {
			return err
		}
		next.layout = layout // the commit point of a release
		s.recordDrain(next, drive)
		next.retire(num)
	}
	plan.Leaving = slices.Delete(slices.Clone(plan.Leaving), i, i+1)
	return nil
}

// retire marks a drive number as permanently out of use.
func (s *State) retire(num uint16) {
	if index, ok := slices.BinarySearch(s.retired, num); !ok {
		s.retired = slices.Insert(slices.Clone(s.retired), index, num)
	}
}

// adjustPlanToReplacement adjusts the open plan when a lost drive is replaced; see inheritMoves.
func (s *State) adjustPlanToReplacement(old, replacement uint16) {
	if s.moves.plan == nil {
		return
	}
	if s.follows(noReturningMoves) {
		s.dropMovesOfReplacedDrive(old, replacement)
		return
	}
	s.inheritMoves(old, replacement)
}

// adjustPlanToSwap adjusts the open plan after a replacement drive has taken the old drive's slot
// in the given partitions. The plan may have its own move for the same slot. If that move is
// published, the replacement drive becomes its destination. Otherwise the replacement drive becomes
// its source, and the move starts over, because the swap has ended its epoch. before is the layout
// before the swap.
func (s *State) adjustPlanToSwap(before *placement.Layout, old, replacement uint16, partitions []uint32) {
	if s.moves.plan == nil {
		return
	}
	plan := *s.moves.plan
	list := plan.Moves[:0:0] // The first append allocates, so the published moves stay unchanged.
	changed := false
	for _, move := range plan.Moves {
		isSwappedSlot := slices.Contains(partitions, move.Partition) &&
			before.Group(move.Partition).Position(old) == move.Position
		if isSwappedSlot {
			changed = true
			switch {
			case move.State == placement.MovePublished:
				move.To = replacement
			case !s.follows(noReturningMoves) && move.To != replacement:
				move.From = replacement
				move.State = placement.MovePlanned
			default:
				plan.Total--
				continue
			}
		}
		list = append(list, move)
	}

	if !changed {
		return
	}
	plan.Moves = list
	plan.Term++ // A new term forces the worker that carries out the plan to reload it.
	s.moves = s.moves.withPlan(&plan)
}

// ApplyPlan opens a plan that was computed from the given layout number, and returns the plan's ID.
//
// The argument leaving lists the drives to remove from the layout once no partition references
// them. If the plan adds members to partitions, the argument profile is the new erasure profile.
// Otherwise it is zero.
//
// The error is of kind Stale if the layout has changed, Exists if another plan is open, and Invalid
// if a move or the profile is not valid.
func (c *Control) ApplyPlan(ctx context.Context, layout uint64, list []placement.Move,
	leaving []uint16, profile placement.Profiles) (id uint64, err error) {
	cmd := &command{
		op:   opApplyPlan,
		time: time.Now().UnixNano(),
		move: moveCommand{layout: layout, moves: list, leaving: leaving, profile: profile},
	}
	return numberOf(c.submit(ctx, cmd))
}

// TakeOverPlan makes the caller the worker that carries out a plan, by starting the plan's next
// term. Commands from workers of earlier terms are then rejected.
func (c *Control) TakeOverPlan(ctx context.Context, id uint64) (term uint64, err error) {
	return numberOf(c.submit(ctx, &command{op: opTakeOverPlan, id: id}))
}

// BeginMoves records that the worker that carries out the plan is starting the given moves. The
// worker starts a move by wedging the partition's members, which stops their writes in the current
// epoch. The moves can then no longer be dropped.
//
// The error is of kind Stale if another worker has taken the plan over since the given term. It is
// of kind NotFound if a move was dropped or the plan has finished.
func (c *Control) BeginMoves(ctx context.Context, id, term uint64, list []placement.Move) error {
	_, err := c.submit(ctx, &command{op: opBeginMoves, id: id, term: term, move: moveCommand{moves: list}})
	return err
}

// PublishMoves makes the destination drive of each move a member of its partition, starting with
// the partition's next epoch.
//
// The argument spreads has one entry per move: the maximum number of the partition's members on one
// node in that epoch. The argument fences lists the bucket deletions that the new members have been
// informed of. If another deletion has started, the error is of kind Conflict. Other errors are
// those of BeginMoves, or of kind Invalid.
func (c *Control) PublishMoves(ctx context.Context, id, term uint64, list []placement.Move,
	spreads []int, fences []metadata.Fence) error {
	cmd := &command{op: opPublishMoves, id: id, term: term, move: moveCommand{moves: list, fences: fences}}
	cmd.move.recordsJoins = c.Supports(upgrade.JoinEpochs)
	for _, spread := range spreads {
		cmd.move.spreads = append(cmd.move.spreads, uint32(max(spread, 0)))
	}
	_, err := c.submit(ctx, cmd)
	return err
}

// MovesDone records that all shards of the moves have been verified on their destination drives, so
// the source drives' shards are no longer needed.
func (c *Control) MovesDone(ctx context.Context, id, term uint64, list []placement.Move) error {
	_, err := c.submit(ctx, &command{op: opMovesDone, id: id, term: term, move: moveCommand{moves: list}})
	return err
}

// RevertPlan drops the unstarted moves of a plan. Published moves stay in effect, and another plan
// can undo them. No drive leaves the layout.
func (c *Control) RevertPlan(ctx context.Context, id uint64) error {
	return c.RevertPlanAndMoves(ctx, id, nil)
}

// RevertPlanAndMoves is like RevertPlan, but also takes the listed started moves back to their
// source drives. It ignores moves that have finished or have no source to return to.
func (c *Control) RevertPlanAndMoves(ctx context.Context, id uint64, started []placement.Move) error {
	_, err := c.submit(ctx, &command{op: opRevertPlan, id: id, move: moveCommand{moves: started}})
	return err
}

// ReleaseDrive permanently removes a drive from the layout after a plan has drained it. If the
// drive hosts a Raft voter, the voter is moved first. The error is of kind Busy if it has not moved
// although another drive could take it (see State.AwaitedVotes). It is of kind Invalid while the
// drive is still a member of a partition, or while a partition's shards are still moving off it.
func (c *Control) ReleaseDrive(ctx context.Context, id, term uint64, num uint16) error {
	if err := c.evacuate(ctx, num); err != nil {
		return errs.Wrap("cluster.ReleaseDrive", err)
	}
	if drained, _ := c.State().AwaitedVotes(c.Voters()); slices.Contains(drained, num) {
		return errs.E("cluster.ReleaseDrive", errs.Busy, fmt.Sprintf("cannot remove drive %d yet: "+
			"its vote in the control plane must first move to another drive (see `ostraka doctor`)", num))
	}
	_, err := c.submit(ctx, &command{op: opReleaseDrive, id: id, term: term, oldDrive: num})
	return err
}

// numberOf decodes a result that consists of one number.
func numberOf(result any, err error) (uint64, error) {
	if err != nil {
		return 0, err
	}
	b, _ := result.(encodedResult)
	v, n := protowire.ConsumeVarint(b)
	if n < 0 {
		return 0, errMalformed()
	}
	return v, nil
}
