package cluster

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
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

// moves is the plan-related part of the state. It is immutable.
type moves struct {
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
}

// Plan returns the open plan, if any. The caller must not modify it.
func (s *State) Plan() (*MovePlan, bool) { return s.moves.plan, s.moves.plan != nil }

// EndedPlans returns the most recently finished plans, oldest first. The caller must not modify
// them.
func (s *State) EndedPlans() []PlanRecord { return s.moves.ended }

// DeletionFences returns a fence (bucket ID and epoch) for each bucket that is being deleted. Pass
// the result to PublishMoves.
func (s *State) DeletionFences() (list []metadata.Fence) {
	s.byID.Root().Walk(func(_ []byte, x any) bool {
		if b := x.(*bucket.Bucket); b.Deleting {
			list = append(list, metadata.Fence{Bucket: b.ID, Epoch: b.Epoch})
		}
		return false
	})
	return list
}

// applyMoves applies the plan commands.
func (s *State) applyMoves(next *State, c *command) (any, error) {
	const op = "cluster.apply"
	switch c.op {
	case opApplyPlan:
		return s.applyPlan(next, c)
	case opForceRemove:
		return s.forceRemove(next, c)
	}
	if s.moves.plan == nil || s.moves.plan.ID != c.id {
		ended := slices.ContainsFunc(s.moves.ended, func(r PlanRecord) bool { return r.ID == c.id })
		if ended && (c.op == opMovesDone || c.op == opRevertPlan || c.op == opReleaseDrive) {
			return nil, nil // The plan has finished; this is a retry after a lost response.
		}
		return nil, errs.E(op, errs.NotFound, fmt.Sprintf("plan %d is not in progress", c.id))
	}
	p := *s.moves.plan
	p.Moves = slices.Clone(p.Moves)
	if c.op != opTakeOverPlan && c.op != opRevertPlan && c.op != opReplan && c.term != p.Term {
		return nil, errs.E(op, errs.Stale, fmt.Sprintf("another worker has taken over layout plan %d; the request is outdated (current term %d, request's term %d)", p.ID, p.Term, c.term))
	}
	var result any
	var err error
	switch c.op {
	case opTakeOverPlan:
		p.Term++
		result = encoded(protowire.AppendVarint(nil, p.Term))
	case opBeginMoves:
		err = s.beginMoves(&p, c.move.moves)
	case opPublishMoves:
		err = s.publishMoves(next, &p, c)
	case opMovesDone:
		err = s.movesDone(next, &p, c.move.moves)
	case opRevertPlan:
		s.revert(&p)
		if s.Supports(upgrade.ReturningMoves) {
			s.takeBack(&p, c.move.moves)
		}
		next.layout = s.narrowed(&p)
	case opReplan:
		err = s.replan(&p, c)
	case opReleaseDrive:
		err = s.releaseDrive(next, &p, c.old)
	}
	if err != nil {
		return nil, err
	}
	next.moves = s.moves.with(&p)
	if c.op == opReleaseDrive && len(next.ForceRemoved()) == 0 {
		next.moves.abandoned = nil
	}
	return result, nil
}

// with returns a copy of m in which p is the open plan. If p has no work left, the copy records p
// as finished instead.
func (m moves) with(p *MovePlan) moves {
	if len(p.Moves) > 0 || len(p.Leaving) > 0 {
		m.plan = p
		return m
	}
	m.plan = nil
	r := PlanRecord{ID: p.ID, Layout: p.Layout, Begun: p.Begun, Done: p.Done, Reverted: p.Reverted}
	from := max(0, len(m.ended)-maxPlanRecords+1)
	m.ended = append(slices.Clone(m.ended[from:]), r)
	return m
}

// applyPlan opens a plan, if the layout is still the one that it was computed from.
func (s *State) applyPlan(next *State, c *command) (any, error) {
	const op = "cluster.ApplyPlan"
	reject := func(k errs.Kind, format string, args ...any) (any, error) {
		return nil, errs.E(op, k, fmt.Sprintf(format, args...))
	}
	l := s.layout
	switch {
	case s.moves.plan != nil:
		return reject(errs.Exists, "plan %d is still in progress; wait for it to finish, or revert it (see `ostraka admin layout show`)", s.moves.plan.ID)
	case c.move.layout != l.Number():
		return reject(errs.Stale, "the plan was created for layout %d, but the current layout is %d; create a new plan", c.move.layout, l.Number())
	case len(c.move.moves) == 0 && len(c.move.leaving) == 0:
		return reject(errs.Invalid, "the plan has no moves")
	}
	l, err := s.widerLayout(c)
	if err != nil {
		return nil, errs.As(op, errs.Invalid, err)
	}
	p := &MovePlan{Layout: c.move.layout, Begun: c.time, Total: len(c.move.moves), Leaving: slices.Clone(c.move.leaving)}
	slices.Sort(p.Leaving)
	for i, num := range p.Leaving {
		if _, ok := l.Drive(num); !ok || s.replaced(num) || i > 0 && p.Leaving[i-1] == num {
			return reject(errs.Invalid, "cannot remove drive %d: it is not in the layout, is being replaced, or is listed twice", num)
		}
	}
	type role struct {
		partition uint32
		drive     uint16
	}
	slots := make(map[slot]bool, len(c.move.moves))
	from, to := make(map[role]bool, len(c.move.moves)), make(map[role]bool, len(c.move.moves))
	for _, m := range c.move.moves {
		if err := l.MayMove(m); err != nil {
			return nil, errs.As(op, errs.Invalid, err)
		}
		if s.replaced(m.From) || s.Retired(m.To) {
			return reject(errs.Invalid, "cannot move a shard: either source drive %d is being replaced, or destination drive %d is lost", m.From, m.To)
		}
		if s.isJoining(m.To) {
			return reject(errs.Invalid, "drive %d is replacing another drive", m.To)
		}
		at := slot{m.Partition, m.Position}
		if slots[at] || to[role{m.Partition, m.To}] {
			return reject(errs.Invalid, "the plan has two moves with the same shard or the same destination drive in partition %d", m.Partition)
		}
		slots[at], to[role{m.Partition, m.To}] = true, true
		if !m.Joins() {
			from[role{m.Partition, m.From}] = true
		}
		p.Moves = append(p.Moves, placement.PlannedMove{Move: m})
	}
	for r := range to {
		if from[r] {
			return reject(errs.Invalid, "invalid plan: drive %d would both leave and join partition %d", r.drive, r.partition)
		}
	}
	// Plans and replacements take their IDs from one sequence, because drives identify a membership
	// transition only by its number.
	next.lastReplacement++
	p.ID = next.lastReplacement
	next.moves, next.layout = s.moves.with(p), l // the commit point of a plan
	return encoded(protowire.AppendVarint(nil, p.ID)), nil
}

// find returns the index of a move, or -1.
func (p *MovePlan) find(m placement.Move) int {
	return slices.IndexFunc(p.Moves, func(x placement.PlannedMove) bool { return x.Move == m })
}

// beginMoves marks moves as started. From then on, the mover (the worker that carries out the plan)
// may wedge the members of the affected partitions. A wedged member accepts no more writes in the
// current epoch.
func (s *State) beginMoves(p *MovePlan, list []placement.Move) error {
	for _, m := range list {
		i := p.find(m)
		if i < 0 {
			return errs.E("cluster.BeginMoves", errs.NotFound, "cannot start a shard move: it is no longer in the layout plan")
		}
		if p.Moves[i].State != placement.MovePlanned {
			continue
		}
		if err := s.mayMove(m); err != nil {
			return errs.As("cluster.BeginMoves", errs.Invalid, err)
		}
		p.Moves[i].State = placement.MoveBegun
	}
	return nil
}

// publishMoves makes the destination drives of started moves members of their partitions. It skips
// moves that are already published, so that retries are safe.
func (s *State) publishMoves(next *State, p *MovePlan, c *command) error {
	const op = "cluster.PublishMoves"
	if len(c.move.spreads) != len(c.move.moves) {
		return errs.E(op, errs.Invalid, "internal error: the number of quorum settings does not match the number of shard moves")
	}
	// The command lists the bucket deletion fences that the members of the next epoch have
	// received. Reject the command if another bucket deletion has started since. A drive that is
	// leaving the partition is still alive and accepts fences like any member. The new deletion may
	// therefore have counted that drive toward its quorum.
	for _, f := range s.DeletionFences() {
		if !slices.Contains(c.move.fences, f) {
			return errs.E(op, errs.Conflict, "a bucket deletion started while shards were being reassigned to other drives")
		}
	}
	var todo, successions []placement.Move
	var spreads, successionSpreads []int
	var changed []int // indexes in p.Moves of the moves in todo
	for i, m := range c.move.moves {
		at := p.find(m)
		switch {
		case at < 0:
			return errs.E(op, errs.NotFound, "cannot finish a shard move: it is no longer in the layout plan")
		case p.Moves[at].State == placement.MovePublished:
			continue
		case p.Moves[at].State != placement.MoveBegun:
			return errs.E(op, errs.Invalid, "internal error: a shard move was committed before it started")
		}
		if s.isSuccession(m) {
			successions = append(successions, m)
			successionSpreads = append(successionSpreads, s.successionSpread(m, int(c.move.spreads[i])))
			continue
		}
		todo, spreads, changed = append(todo, m), append(spreads, int(c.move.spreads[i])), append(changed, at)
	}
	l := s.layout
	if len(todo) > 0 {
		var err error
		if l, err = l.MoveOrTakeBack(todo, spreads); err != nil {
			return err
		}
		for _, at := range changed {
			p.Moves[at].State, p.Moves[at].At = placement.MovePublished, l.Number()
		}
		s.dropTakenBack(p, todo)
	}
	l, err := p.publishSuccessions(l, successions, successionSpreads)
	if err != nil {
		return err
	}
	next.layout = l // the commit point of the membership change
	return nil
}

// movesDone finishes moves whose shards have all been verified on their destination drives.
func (s *State) movesDone(next *State, p *MovePlan, list []placement.Move) error {
	// A listed move that is no longer in the plan has already finished, and is ignored.
	done := make(map[placement.Move]bool, len(list))
	for _, m := range list {
		done[m] = true
	}
	left := p.Moves[:0]
	for _, m := range p.Moves {
		switch {
		case !done[m.Move]:
			left = append(left, m)
		case m.State != placement.MovePublished:
			return errs.E("cluster.MovesDone", errs.Invalid, "internal error: a shard move was reported as done before it was committed")
		case s.Retired(m.To):
			return errs.E("cluster.MovesDone", errs.Invalid, "the destination drive of a move is lost")
		default:
			p.Done++
		}
	}
	p.Moves = left
	// The commit point: the source drives may now delete their shards.
	next.layout = s.layout.Moved(list)
	return nil
}

// revert drops the moves that have not started. It keeps successions and returns, because they
// complete a move that has already started.
func (s *State) revert(p *MovePlan) {
	n := len(p.Moves)
	p.Moves = slices.DeleteFunc(p.Moves, s.droppable)
	p.Total -= n - len(p.Moves)
	p.Reverted, p.Leaving = true, nil
}

// releaseDrive permanently removes an unused drive from the layout.
func (s *State) releaseDrive(next *State, p *MovePlan, num uint16) error {
	i := slices.Index(p.Leaving, num)
	if i < 0 {
		return nil // The drive was already released, or the plan was reverted.
	}
	if _, rebuilding := CreatorOf(s.replacements, num); rebuilding && s.Supports(upgrade.ReturningMoves) {
		return errs.E("cluster.ReleaseDrive", errs.Busy, fmt.Sprintf("cannot remove drive %d yet: it is still replacing another drive", num))
	}
	if _, ok := s.layout.Drive(num); ok {
		l, err := s.layout.Without(num)
		if err != nil {
			return err
		}
		next.layout = l // the commit point of a release
		next.retire(num)
	}
	p.Leaving = slices.Delete(slices.Clone(p.Leaving), i, i+1)
	return nil
}

// retire marks a drive number as permanently out of use.
func (s *State) retire(num uint16) {
	if at, ok := slices.BinarySearch(s.retired, num); !ok {
		s.retired = slices.Insert(slices.Clone(s.retired), at, num)
	}
}

// planReplaced adjusts the open plan when a lost drive is replaced; see inheritMoves. Without
// upgrade.ReturningMoves, unstarted moves that involve the old drive are dropped, and started moves
// to it are redirected to the replacement drive.
func (s *State) planReplaced(old, replacement uint16) {
	if s.moves.plan == nil {
		return
	}
	if s.Supports(upgrade.ReturningMoves) {
		s.inheritMoves(old, replacement)
		return
	}
	p := *s.moves.plan
	n := len(p.Moves)
	p.Moves = slices.DeleteFunc(slices.Clone(p.Moves), func(m placement.PlannedMove) bool {
		return (m.From == old || m.To == old) && s.droppable(m)
	})
	p.Total -= n - len(p.Moves)
	s.wholeJoins(&p)
	s.layout = s.narrowed(&p)
	for i := range p.Moves {
		if m := &p.Moves[i]; m.To == old && m.State != placement.MovePublished {
			m.To = replacement
		}
	}
	p.Leaving = slices.DeleteFunc(slices.Clone(p.Leaving), func(num uint16) bool { return num == old })
	p.Term++ // A new term forces the worker that carries out the plan to reload it.
	s.moves = s.moves.with(&p)
}

// planSwapped adjusts the open plan after a replacement drive has taken the old drive's slot in the
// given partitions. The plan may have its own move for the same slot. If that move is published,
// the replacement drive becomes its destination. Otherwise the replacement drive becomes its
// source, and the move starts over, because the swap has ended its epoch. Without
// upgrade.ReturningMoves, such a move is dropped.
func (s *State) planSwapped(was *placement.Layout, old, replacement uint16, partitions []uint32) {
	if s.moves.plan == nil {
		return
	}
	p := *s.moves.plan
	list := p.Moves[:0:0]
	changed := false
	for _, m := range p.Moves {
		if slices.Contains(partitions, m.Partition) && was.Group(m.Partition).Position(old) == m.Position {
			changed = true
			switch {
			case m.State == placement.MovePublished:
				m.To = replacement
			case s.Supports(upgrade.ReturningMoves) && m.To != replacement:
				m.From = replacement
				m.State = placement.MovePlanned
			default:
				p.Total--
				continue
			}
		}
		list = append(list, m)
	}
	if !changed {
		return
	}
	p.Moves = list
	p.Term++ // A new term forces the worker that carries out the plan to reload it.
	s.moves = s.moves.with(&p)
}

// ApplyPlan opens a plan that was computed from the given layout number, and returns the plan's ID.
//
// The argument leaving lists the drives to remove from the layout once no partition references
// them. If the plan adds members to partitions, the argument profile is the new erasure profile.
// Otherwise it is zero.
//
// The error is of kind Stale if the layout has changed, Exists if another plan is open, and Invalid
// if a move or the profile is not valid.
func (k *Control) ApplyPlan(ctx context.Context, layout uint64, list []placement.Move, leaving []uint16, profile placement.Profiles) (id uint64, err error) {
	c := &command{op: opApplyPlan, time: time.Now().UnixNano(), move: moveCommand{layout: layout, moves: list, leaving: leaving, profile: profile}}
	return numberOf(k.change(ctx, c))
}

// TakeOverPlan makes the caller the worker that carries out a plan, by starting the plan's next
// term. Commands from workers of earlier terms are then rejected.
func (k *Control) TakeOverPlan(ctx context.Context, id uint64) (term uint64, err error) {
	return numberOf(k.change(ctx, &command{op: opTakeOverPlan, id: id}))
}

// BeginMoves records that the worker that carries out the plan is starting the given moves. The
// worker starts a move by wedging the partition's members, which stops their writes in the current
// epoch. The moves can then no longer be dropped.
//
// The error is of kind Stale if another worker has taken the plan over since the given term. It is
// of kind NotFound if a move was dropped or the plan has finished.
func (k *Control) BeginMoves(ctx context.Context, id, term uint64, list []placement.Move) error {
	_, err := k.change(ctx, &command{op: opBeginMoves, id: id, term: term, move: moveCommand{moves: list}})
	return err
}

// PublishMoves makes the destination drive of each move a member of its partition, starting with
// the partition's next epoch.
//
// The argument spreads has one entry per move: the maximum number of the partition's members on one
// node in that epoch. The argument fences lists the bucket deletions that the new members have been
// informed of. If another deletion has started, the error is of kind Conflict. Other errors are
// those of BeginMoves, or of kind Invalid.
func (k *Control) PublishMoves(ctx context.Context, id, term uint64, list []placement.Move, spreads []int, fences []metadata.Fence) error {
	c := &command{op: opPublishMoves, id: id, term: term, move: moveCommand{moves: list, fences: fences}}
	for _, f := range spreads {
		c.move.spreads = append(c.move.spreads, uint32(max(f, 0)))
	}
	_, err := k.change(ctx, c)
	return err
}

// MovesDone records that all shards of the moves have been verified on their destination drives, so
// the source drives' shards are no longer needed.
func (k *Control) MovesDone(ctx context.Context, id, term uint64, list []placement.Move) error {
	_, err := k.change(ctx, &command{op: opMovesDone, id: id, term: term, move: moveCommand{moves: list}})
	return err
}

// RevertPlan drops the unstarted moves of a plan. Published moves stay in effect, and another plan
// can undo them. No drive leaves the layout.
func (k *Control) RevertPlan(ctx context.Context, id uint64) error {
	return k.RevertPlanAndMoves(ctx, id, nil)
}

// RevertPlanAndMoves is like RevertPlan, but also takes the listed started moves back to their
// source drives. It ignores moves that have finished or have no source to return to. Without
// upgrade.ReturningMoves, it ignores all of them.
func (k *Control) RevertPlanAndMoves(ctx context.Context, id uint64, started []placement.Move) error {
	_, err := k.change(ctx, &command{op: opRevertPlan, id: id, move: moveCommand{moves: started}})
	return err
}

// ReleaseDrive permanently removes a drive from the layout after a plan has drained it. If the
// drive hosts a Raft voter, the voter is moved first. The error is of kind Invalid while the drive
// is still a member of a partition, or while a partition's shards are still moving off it.
func (k *Control) ReleaseDrive(ctx context.Context, id, term uint64, num uint16) error {
	if err := k.evacuate(ctx, num); err != nil {
		return errs.Wrap("cluster.ReleaseDrive", err)
	}
	_, err := k.change(ctx, &command{op: opReleaseDrive, id: id, term: term, old: num})
	return err
}

// numberOf decodes a result that consists of one number.
func numberOf(result any, err error) (uint64, error) {
	if err != nil {
		return 0, err
	}
	b, _ := result.(encoded)
	v, n := protowire.ConsumeVarint(b)
	if n < 0 {
		return 0, errMalformed()
	}
	return v, nil
}

// appendMoves appends moves as varints: partition, position, from, to.
func appendMoves(b []byte, list []placement.Move) []byte {
	for _, m := range list {
		b = protowire.AppendVarint(b, uint64(m.Partition))
		b = protowire.AppendVarint(b, uint64(m.Position))
		b = protowire.AppendVarint(b, uint64(m.From))
		b = protowire.AppendVarint(b, uint64(m.To))
	}
	return b
}

// maxMoves limits the moves in one plan to the number of slots in the largest layout with the
// widest profile.
const maxMoves = 1 << (placement.MaxBits + 5)

func decodeMoves(b []byte) (list []placement.Move, err error) {
	v, err := decodeNumbers[uint64](b, 4*maxMoves, math.MaxUint64)
	if err != nil || len(v)%4 != 0 {
		return nil, errMalformed()
	}
	for ; len(v) > 0; v = v[4:] {
		m, err := moveOf(v)
		if err != nil {
			return nil, err
		}
		list = append(list, m)
	}
	return list, nil
}

func moveOf(v []uint64) (placement.Move, error) {
	if v[0] >= 1<<placement.MaxBits || v[1] > 255 || v[2] > 1<<16-1 || v[3] > 1<<16-1 {
		return placement.Move{}, errMalformed()
	}
	return placement.Move{Partition: uint32(v[0]), Position: int(v[1]), From: uint16(v[2]), To: uint16(v[3])}, nil
}

// append appends the fields 40 to 45 of a command.
func (m *moveCommand) append(b []byte) []byte {
	b = fields.AppendUint(b, 40, m.layout)
	b = fields.AppendBytes(b, 41, appendMoves(nil, m.moves))
	b = fields.AppendBytes(b, 42, appendNumbers(nil, m.spreads))
	b = fields.AppendBytes(b, 43, appendNumbers(nil, m.leaving))
	var fences []byte
	for _, f := range m.fences {
		fences = protowire.AppendVarint(protowire.AppendVarint(fences, f.Bucket), f.Epoch)
	}
	b = fields.AppendBytes(b, 44, fences)
	return fields.AppendBytes(b, 45, appendProfiles(nil, m.profile))
}

// field decodes one of the fields that append writes.
func (m *moveCommand) field(f field) (known bool, err error) {
	switch f.num {
	case 40:
		m.layout = f.u
	case 41:
		m.moves, err = decodeMoves(f.bytes)
	case 42:
		m.spreads, err = decodeNumbers[uint32](f.bytes, maxMoves, 255)
	case 43:
		m.leaving, err = decodeNumbers[uint16](f.bytes, placement.MaxDrives, 1<<16-1)
	case 44:
		v, e := decodeNumbers[uint64](f.bytes, maxField, math.MaxUint64)
		if e != nil || len(v)%2 != 0 {
			return true, errMalformed()
		}
		for ; len(v) > 0; v = v[2:] {
			m.fences = append(m.fences, metadata.Fence{Bucket: v[0], Epoch: v[1]})
		}
	case 45:
		m.profile, err = decodeProfiles(f.bytes)
	default:
		return false, nil
	}
	return true, err
}

// append appends fields 40 to 42 of a state. It appends nothing if there has never been a plan.
func (m *moves) append(b []byte) []byte {
	if p := m.plan; p != nil {
		x := fields.AppendUint(nil, 1, p.ID)
		x = fields.AppendUint(x, 2, p.Term)
		x = fields.AppendUint(x, 3, p.Layout)
		x = fields.AppendUint(x, 4, uint64(p.Begun))
		x = fields.AppendUint(x, 5, uint64(p.Total))
		x = fields.AppendUint(x, 6, uint64(p.Done))
		x = fields.AppendBool(x, 7, p.Reverted)
		var list []byte
		for _, m := range p.Moves {
			list = appendMoves(list, []placement.Move{m.Move})
			list = protowire.AppendVarint(protowire.AppendVarint(list, uint64(m.State)), m.At)
		}
		x = fields.AppendBytes(x, 8, list)
		x = fields.AppendBytes(x, 9, appendNumbers(nil, p.Leaving))
		b = fields.AppendBytes(b, 40, x)
	}
	for _, r := range m.ended {
		x := fields.AppendUint(nil, 1, r.ID)
		x = fields.AppendUint(x, 2, r.Layout)
		x = fields.AppendUint(x, 3, uint64(r.Begun))
		x = fields.AppendUint(x, 4, uint64(r.Done))
		b = fields.AppendBytes(b, 41, fields.AppendBool(x, 5, r.Reverted))
	}
	for _, id := range m.abandoned {
		b = fields.AppendUint(b, 42, id)
	}
	return b
}

// field decodes one of the fields that append writes.
func (m *moves) field(f field) (known bool, err error) {
	switch f.num {
	case 40:
		m.plan, err = decodePlan(f.bytes)
	case 41:
		var r PlanRecord
		err = eachField(f.bytes, func(f field) (bool, error) {
			switch f.num {
			case 1:
				r.ID = f.u
			case 2:
				r.Layout = f.u
			case 3:
				r.Begun = int64(f.u)
			case 4:
				r.Done = int(f.u)
			case 5:
				r.Reverted = f.u != 0
			default:
				return false, nil
			}
			return true, nil
		})
		if len(m.ended) == maxPlanRecords || r.ID == 0 {
			err = errMalformed()
		}
		m.ended = append(m.ended, r)
	case 42:
		m.abandoned = append(m.abandoned, f.u)
	default:
		return false, nil
	}
	return true, err
}

func decodePlan(b []byte) (*MovePlan, error) {
	p := new(MovePlan)
	err := eachField(b, func(f field) (known bool, err error) {
		switch f.num {
		case 1:
			p.ID = f.u
		case 2:
			p.Term = f.u
		case 3:
			p.Layout = f.u
		case 4:
			p.Begun = int64(f.u)
		case 5:
			p.Total = int(f.u)
		case 6:
			p.Done = int(f.u)
		case 7:
			p.Reverted = f.u != 0
		case 8:
			p.Moves, err = decodePlanned(f.bytes)
		case 9:
			p.Leaving, err = decodeNumbers[uint16](f.bytes, placement.MaxDrives, 1<<16-1)
		default:
			return false, nil
		}
		return true, err
	})
	if err == nil && (p.ID == 0 || !slices.IsSorted(p.Leaving) || len(p.Moves) == 0 && len(p.Leaving) == 0) {
		err = errMalformed()
	}
	return p, err
}

func decodePlanned(b []byte) (list []placement.PlannedMove, err error) {
	v, err := decodeNumbers[uint64](b, 6*maxMoves, math.MaxUint64)
	if err != nil || len(v)%6 != 0 {
		return nil, errMalformed()
	}
	for ; len(v) > 0; v = v[6:] {
		m, err := moveOf(v)
		if err != nil || v[4] > uint64(placement.MovePublished) {
			return nil, errMalformed()
		}
		list = append(list, placement.PlannedMove{Move: m, State: placement.MoveState(v[4]), At: v[5]})
	}
	return list, nil
}
