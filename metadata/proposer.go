package metadata

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/callback"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata/record"
	"github.com/ostraka/ostraka/placement"
)

// proposer is the state machine of one operation on one register. It takes events and returns
// steps, without a clock or I/O. The driver (Client or a simulator) sends the requested messages
// and reports the results.
//
//	begin(b) → stepWait … promise(pos, …) → stepPin → pinned(…) →
//	stepAccept → accepted(pos, …) → stepDone
//
// After stepRetry, the driver pauses and then calls begin with a ballot above p.seen. After
// stepCatchUp, the quorum needs the outdated members that are flagged in p.behind. The driver sends
// them the state with all version rows. The driver must report only events of the current ballot.
type proposer struct {
	q    placement.Quorum
	kind RegisterKind
	// op is nil for an identity round. Such a round changes nothing: it proposes the newest state
	// again, so that this state becomes chosen.
	op    *Operation
	query Query // the version rows that the round requests
	ring  ringPolicy
	mut   mutations

	phase     phase
	ballot    Ballot
	seen      Ballot // highest ballot seen
	sent      bool   // an Accept of the operation itself was sent under some ballot
	first     Ballot // the first ballot under which such an Accept was sent
	promises  []*PrepareReply
	failed    []errs.Kind // by member index, for the current phase; 0 if the member has not failed
	responded []bool      // by member index: the member has responded in the current phase
	refused   int         // rejections in the current phase
	without   int         // number of drives that definitely did not apply the current phase's message
	acks      []bool
	behind    []bool
	have      []bool

	// These fields enforce Operation.FullLimit; see fulldrives.go.
	full        []bool // by member index: the member has no space for its shard
	awaited     []bool // by member index: the driver wants the member's outstanding Prepare reply
	awaitsSpace bool   // the Prepare phase has its quorum, and waits only for awaited members

	base      *State
	baseAt    Ballot
	versions  []Version
	state     *State // the proposed state
	identity  bool   // the proposed state is p.base, unchanged
	view      View
	outcome   error // the result to return once p.state is chosen
	err       error
	abandoned bool   // the outcome can never be known
	making    bool   // this round only gets p.base chosen, so that the next round can build on it
	sure      Ballot // ID of the state that was chosen by the last round in which p.making was true
	doubt     doubt
	chosen    bool // p.state is known to be chosen
	preempted bool // some round of the operation met a higher ballot

	orphan     erasure.DataID // if not zero, the round searches for references to this data
	referenced bool           // a reference to the data in p.orphan was found
}

type phase uint8

const (
	phaseIdle phase = iota
	phasePrepare
	phasePin
	phaseAccept
	phaseDone
)

// phaseNames holds the names of the phases that send requests to drives.
var phaseNames = [...]string{phasePrepare: "prepare", phaseAccept: "accept"}

type step uint8

const (
	stepWait step = iota
	stepPin
	stepAccept
	stepCatchUp
	stepRetry
	stepDone
)

func newProposer(q placement.Quorum, kind RegisterKind, op *Operation, mut mutations) *proposer {
	p := &proposer{q: q, kind: kind, op: op, mut: mut, ring: ringPolicy{quiet: quietRing, contended: record.MaxRing}}
	if op != nil {
		p.query = op.Query
		p.sent, p.first = !op.Sent.IsZero(), op.Sent
	}
	return p
}

// begin starts a round under ballot b, which must be above p.seen.
func (p *proposer) begin(b Ballot) {
	n := p.q.N
	p.phase, p.ballot, p.making = phasePrepare, b, false
	p.seen = record.MaxBallot(p.seen, b)
	p.promises = make([]*PrepareReply, n)
	p.have = make([]bool, n)
	p.behind = make([]bool, n)
	p.full = make([]bool, n)
	p.awaited = make([]bool, n)
	p.awaitsSpace = false
	p.enter(phasePrepare)
}

func (p *proposer) enter(ph phase) {
	p.phase, p.refused, p.without = ph, 0, 0
	p.failed = make([]errs.Kind, p.q.N)
	p.responded = make([]bool, p.q.N)
}

// persist returns the shard that the drive at pos must persist, or nil.
func (p *proposer) persist(pos int) *Persist {
	if p.op == nil || pos >= len(p.op.Persist) {
		return nil
	}
	return p.op.Persist[pos]
}

// need returns how many of the shards in op.Persist must be durable before an Accept is sent.
func (p *proposer) need() int {
	if p.op == nil || p.mut.noHave {
		return 0
	}
	n := 0
	for _, s := range p.op.Persist {
		if s != nil {
			n++
		}
	}
	if n == p.q.N {
		return max(p.op.Need, p.q.W)
	}
	return min(p.op.Need, n)
}

func count(list []bool) int {
	n := 0
	for _, v := range list {
		if v {
			n++
		}
	}
	return n
}

// promise processes the result of a Prepare, either a reply or an error, from the drive at pos.
func (p *proposer) promise(pos int, r *PrepareReply, err error) step {
	if p.phase != phasePrepare {
		// A late reply can still confirm that the drive has its shard, which avoids a repair.
		if err == nil && r.Have && p.phase != phaseIdle {
			p.have[pos] = true
		}
		if err == nil && r.Promised && p.op == nil && p.phase != phaseIdle {
			p.promises[pos] = r // Only settles reads a late promise.
		}
		return stepWait
	}
	if p.responded[pos] {
		return stepWait
	}
	p.responded[pos] = true
	p.awaited[pos] = false
	p.full[pos] = p.persist(pos) != nil && reportsFull(r, err)
	switch {
	case err != nil:
		p.failed[pos] = kindOf(err)
	case !r.Promised:
		p.seen = record.MaxBallot(p.seen, r.Hint)
		p.refused++
		p.have[pos] = r.Have
	default:
		p.promises[pos] = r
		p.have[pos] = r.Have
		if r.Row != nil {
			p.seen = record.MaxBallot(p.seen, r.Row.Ballot)
		}
		p.seen = record.MaxBallot(p.seen, r.Floor)
		if s := p.persist(pos); s != nil && !r.Have {
			p.failed[pos] = errs.Kind(r.PersistKind)
		}
	}
	return p.promised()
}

func kindOf(err error) errs.Kind {
	if k := errs.KindOf(err); k != errs.Internal {
		return k
	}
	return errs.Drive
}

// promised returns the next step, given the promises received so far.
func (p *proposer) promised() step {
	yes, both, pending, pendingShards := 0, 0, 0, 0
	for pos := range p.responded {
		switch {
		case !p.responded[pos]:
			pending++
			if p.persist(pos) != nil {
				pendingShards++
			}
		case p.promises[pos] != nil:
			yes++
			if p.persist(pos) != nil && p.have[pos] {
				both++
			}
		}
	}
	need := p.need()
	if yes >= p.q.W && both >= need {
		if p.isTooFull() {
			return p.fail()
		}
		p.awaitsSpace = p.mayBeTooFull()
		if p.awaitsSpace {
			return stepWait
		}
		return p.choose()
	}
	switch {
	case yes+pending < p.q.W && yes+pending+p.refused < p.q.W:
		return p.fail()
	case both+pendingShards < need && both+pendingShards+p.refused < need:
		if yes >= p.q.W && p.sent {
			// Too few shards are durable to propose the operation now. However, an Accept of this
			// operation was sent in an earlier round, so continue in order to check whether that
			// Accept took effect.
			return p.choose()
		}
		if yes+pending >= p.q.W && p.sent {
			return stepWait
		}
		return p.fail()
	case pending == 0 || yes+pending < p.q.W:
		return p.retry()
	}
	return stepWait
}

// expire treats all drives that have not responded yet as timed out.
func (p *proposer) expire() step {
	switch p.phase {
	case phasePrepare:
		for pos := range p.responded {
			if !p.responded[pos] {
				p.responded[pos], p.failed[pos] = true, errs.Timeout
			}
		}
		clear(p.awaited)
		return p.promised()
	case phaseAccept:
		for pos := range p.responded {
			if !p.responded[pos] {
				p.responded[pos], p.failed[pos] = true, errs.Timeout
			}
		}
		return p.counted()
	}
	return stepWait
}

func (p *proposer) retry() step {
	p.phase, p.preempted = phaseIdle, p.preempted || p.refused > 0
	return stepRetry
}

// interruptedError is an errs.Stale or errs.Unknown error that carries the ballot under which the
// operation's Accept was sent.
type interruptedError struct {
	kind errs.Kind
	sent Ballot
}

func (e *interruptedError) Error() string { return e.Unwrap().Error() }
func (e *interruptedError) Unwrap() error {
	if e.kind == errs.Stale {
		return errs.E("metadata.Update", errs.Stale, "the write was interrupted by a change to the drive layout or to the bucket's state")
	}
	return errs.E("metadata.Update", errs.Unknown, "too few drives responded to determine whether the write succeeded")
}

// SentBallot returns the first ballot under which an Accept was sent for an Update that failed with
// err, which must be of kind Stale or Unknown. If the kind is Stale, a zero ballot means that no
// Accept was sent or that none was applied. If the kind is Unknown and the ballot is zero, the
// Update must not be retried.
//
// A caller that retries in the next epoch with the same ID must pass the ballot as Operation.Sent,
// so that the operation is applied at most once.
func SentBallot(err error) Ballot {
	if e, ok := errors.AsType[*interruptedError](err); ok {
		return e.sent
	}
	return Ballot{}
}

// countResponses counts the members that have not failed in the current phase.
func (p *proposer) countResponses() (n int) {
	for _, k := range p.failed {
		if k == errs.Internal {
			n++
		}
	}
	return n
}

// tooFewDrivesError returns an error that states how many of a key's drives responded and how many
// are required.
func tooFewDrivesError(op string, responses, of, need int) error {
	if responses >= need { // some replies did not count for another reason
		return errs.E(op, errs.Unavailable, "too few drives responded")
	}
	return errs.E(op, errs.Unavailable, fmt.Sprintf("%d of the %d drives for this key responded, but %d are required", responses, of, need))
}

// fail finishes the operation because too few drives are available. If even one drive replied
// Stale, the error is Stale, so that the caller reloads the layout. If other drives are offline, a
// retry that includes that one drive may be enough for a quorum.
func (p *proposer) fail() step {
	const op = "metadata.Update"
	counts := map[errs.Kind]int{}
	for _, k := range p.failed {
		counts[k]++
	}
	acceptedByNone := p.phase == phaseAccept && p.ballot == p.first && p.without == p.q.N
	p.phase = phaseDone
	switch {
	case counts[errs.Stale] > 0 && p.sent && !acceptedByNone:
		p.err = &interruptedError{errs.Stale, p.first}
	case counts[errs.Stale] > 0:
		p.err = &interruptedError{errs.Stale, Ballot{}}
	case p.sent:
		p.err = &interruptedError{errs.Unknown, p.first}
	case counts[errs.Full] > 0 && p.q.N-counts[errs.Full] < max(p.need(), p.q.W):
		p.err = errs.E(op, errs.Full, "too few drives have free space")
	case p.isTooFull():
		p.err = errs.E(op, errs.Full, "too few drives have free space for the data to survive a drive failure")
	case counts[errs.Full] > 0:
		p.err = errs.E(op, errs.Unavailable, fmt.Sprintf("too few drives can accept the write: %d of the %d drives for this key responded, %d of those are full, and %d are required",
			p.countResponses()+counts[errs.Full], p.q.N, counts[errs.Full], max(p.need(), p.q.W)))
	default:
		p.err = tooFewDrivesError(op, p.countResponses(), p.q.N, max(p.need(), p.q.W))
	}
	return stepDone
}

// choose takes the newest state in the Prepare replies as the base state, and decides which state
// to propose.
func (p *proposer) choose() step {
	var top *Row
	var floor Ballot
	carry, decided := 0, false
	for _, r := range p.promises {
		if r == nil {
			continue
		}
		floor = record.MaxBallot(floor, r.Floor)
		if r.Row != nil && (top == nil || top.Ballot.Less(r.Row.Ballot)) {
			top, p.versions = r.Row, r.Versions
		}
	}
	p.base, p.baseAt = nil, Ballot{}
	if top != nil {
		p.base, p.baseAt = &top.State, top.Ballot
		for _, r := range p.promises {
			if r == nil || r.Row == nil {
				continue
			}
			if r.Row.Ballot == top.Ballot {
				carry++
			}
			decided = decided || r.Row.Decided && r.Row.State.ID == top.State.ID
		}
	} else {
		p.versions = nil
	}
	if p.orphan != (erasure.DataID{}) && slices.ContainsFunc(p.promises, func(r *PrepareReply) bool { return r != nil && r.Names }) {
		p.phase, p.referenced = phaseDone, true
		return stepDone
	}
	if top != nil && p.doubts(top) && !p.mut.trustedBase {
		p.doubt = doubt{state: top.State.ID, round: p.ballot}
		return p.retry()
	}
	chosen := top == nil || decided || carry >= p.q.W || top.State.ID == p.sure
	low := floor
	if p.mut.noFloorLow {
		low = Ballot{}
	}
	if p.base != nil {
		low = p.base.Low
	}
	if p.op == nil {
		if p.base == nil {
			// None of the drives that promised has a row, so no state was ever chosen below this
			// ballot. However, another drive may have an unchosen row that a reader has seen.
			// Propose an empty state, so that such a row can never be chosen.
			return p.propose(&State{ID: p.ballot, Low: low}, false, nil)
		}
		return p.propose(p.base, true, nil)
	}
	if p.base != nil && !p.mut.noRing && slices.ContainsFunc(p.base.Ring, func(e RingEntry) bool { return e.Op == p.op.ID }) {
		return p.propose(p.base, true, nil) // another proposer completed the operation
	}
	if p.sent && !p.mut.noRing && !low.Less(p.first) {
		p.phase, p.abandoned = phaseDone, true
		p.err = errs.E("metadata.Update", errs.Unknown, "it is no longer possible to determine whether the write succeeded")
		if p.preempted {
			p.err = errs.As("metadata.Update", errs.Unknown, ErrContention)
		}
		return stepDone
	}
	if !p.persisted() {
		return p.fail() // the round continued only to check for an earlier Accept
	}
	if p.op.Round != nil {
		p.op.Round(p.ballot)
	}
	change, err := callback.Run(func() (*Change, error) { return p.op.Apply(p.base, p.versions) })
	if err != nil {
		if chosen && !p.sent && !p.overrules() || p.mut.noFinish {
			p.phase, p.err = phaseDone, err
			p.view = View{State: p.base, Ballot: p.baseAt, Versions: p.versions}
			return stepDone
		}
		return p.reject(low, err)
	}
	next := p.next(change, low)
	if len(next.Dead) > record.MaxDead {
		err = errs.E("metadata.Update", errs.Busy, "this key was overwritten too often; retry after garbage collection has removed its old data")
		if p.sent {
			return p.reject(low, err)
		}
		p.phase, p.err = phaseDone, err
		return stepDone
	}
	if !chosen && p.needsChosenBase(next) {
		p.making = true
		return p.propose(p.base, true, nil)
	}
	return p.propose(next, false, nil)
}

// overrules reports whether Operation.Overrule applies in this round.
func (p *proposer) overrules() bool {
	if p.op.Overrule == OverruleUnlessFull {
		// The Prepare set Room, so Have means that the drive has free space.
		return !slices.ContainsFunc(p.promises, func(r *PrepareReply) bool { return r != nil && !r.Have })
	}
	return p.op.Overrule == OverruleAlways
}

// reject fails the operation with err, but only after it has proposed the base state again and that
// state is chosen under the current ballot. Failing immediately would be unsafe. In an earlier
// round, some drives may have accepted a state newer than the base state. That newer state must not
// be chosen after the failure has been reported.
func (p *proposer) reject(low Ballot, err error) step {
	if p.base == nil {
		return p.propose(&State{ID: p.ballot, Low: low}, true, err)
	}
	return p.propose(p.base, true, err)
}

func (p *proposer) persisted() bool {
	both := 0
	for pos, r := range p.promises {
		if r != nil && p.persist(pos) != nil && p.have[pos] {
			both++
		}
	}
	return both >= p.need()
}

// next builds the state that results from applying c to p.base.
func (p *proposer) next(c *Change, low Ballot) *State {
	s := &State{ID: p.ballot, Current: c.Current, Older: c.Older, NextSeq: c.NextSeq, NullSeq: c.NullSeq,
		Low: low, Delta: Delta{Put: c.Put, Drop: c.Drop}, WithBody: p.op.WithBody}
	if p.base != nil {
		s.Prev, s.Index, s.Extra = p.base.ID, p.base.Index+1, p.base.Extra
		s.Ring = slices.Clone(p.base.Ring)
		for _, d := range p.base.Dead {
			if (keepDead(&d) || p.kind == KindPart) && !slices.Contains(c.ClearDead, d.Data.ID) {
				s.Dead = append(s.Dead, d)
			}
		}
	}
	inheritFlags(s, p.base, c)
	if p.kind == KindObject && !p.mut.noShared {
		s.Shared = sharing(p.base, c)
	}
	if !p.mut.noEvents {
		s.Events = pendingEvents(p.base, c, p.ballot)
	} else if c.Tell != nil {
		s.Events = []Event{{At: p.ballot, Note: c.Tell}}
	}
	for _, d := range c.Dead {
		if p.kind == KindObject && !p.mut.noShared && stillReferenced(s, d.Data.ID) {
			continue
		}
		same := func(e DeadData) bool { return e.Data.ID == d.Data.ID }
		if !slices.ContainsFunc(s.Dead, same) && !slices.Contains(c.ClearDead, d.Data.ID) {
			s.Dead = append(s.Dead, d)
		}
	}
	p.ring.add(s, RingEntry{Op: p.op.ID, Ballot: p.ballot}, p.preempted)
	return s
}

// propose moves to the Accept phase, or first to the Pin phase if the operation has pins.
func (p *proposer) propose(s *State, identity bool, outcome error) step {
	p.state, p.identity, p.outcome = s, identity, outcome
	if !identity && p.op != nil && p.op.Pin != nil {
		p.enter(phasePin)
		return stepPin
	}
	return p.accept()
}

// pinned processes the result of Operation.Pin.
func (p *proposer) pinned(err error) step {
	if p.phase != phasePin {
		return stepWait
	}
	if err != nil {
		p.phase = phaseDone
		switch p.err = err; {
		case p.sent && errs.Is(err, errs.Stale):
			p.err = &interruptedError{errs.Stale, p.first}
		case p.sent:
			p.err = errs.As("metadata.Update", errs.Unknown, err)
		}
		return stepDone
	}
	return p.accept()
}

func (p *proposer) accept() step {
	p.enter(phaseAccept)
	p.acks = make([]bool, p.q.N)
	if !p.identity && p.op != nil && !p.sent {
		p.sent, p.first = true, p.ballot
	}
	return stepAccept
}

// accepted processes the result of an Accept, either a reply or an error, from the drive at pos.
// The driver may keep calling accepted after stepDone to learn which drives are missing the state.
func (p *proposer) accepted(pos int, r *AcceptReply, err error) step {
	if p.phase == phaseDone && p.acks != nil {
		p.responded[pos] = true
		if err == nil && r.Accepted {
			p.acks[pos] = true
		}
		return stepWait
	}
	if p.phase != phaseAccept || p.responded[pos] {
		return stepWait
	}
	switch {
	case err != nil:
		p.failed[pos], p.responded[pos] = kindOf(err), true
		if p.failed[pos] == errs.Stale || errors.Is(err, errOffline) {
			p.without++
		}
	case r.Accepted:
		p.acks[pos], p.responded[pos], p.behind[pos] = true, true, false
	case r.Behind:
		if p.behind[pos] { // still behind after receiving the version rows
			p.failed[pos], p.responded[pos], p.behind[pos] = errs.Behind, true, false
		} else {
			p.behind[pos] = true
		}
	default:
		p.seen = record.MaxBallot(p.seen, r.Hint)
		p.refused++
		p.responded[pos] = true
	}
	return p.counted()
}

// catchUpFailed records that the drive at pos could not be caught up to the state.
func (p *proposer) catchUpFailed(pos int) step {
	if p.phase != phaseAccept || p.responded[pos] {
		return stepWait
	}
	p.failed[pos], p.responded[pos], p.behind[pos] = errs.Behind, true, false
	return p.counted()
}

// catchUpPreempted is like catchUpFailed, for the case that the drives that accepted the state have
// already replaced it. No drive has failed, so the operation is retried if it misses its quorum.
func (p *proposer) catchUpPreempted(pos int) step {
	if p.phase == phaseAccept && !p.responded[pos] {
		p.refused++
	}
	return p.catchUpFailed(pos)
}

// counted returns the next step, given the acknowledgements received so far.
func (p *proposer) counted() step {
	acks, behind := count(p.acks), count(p.behind)
	if acks >= p.q.W && p.making {
		p.sure = p.state.ID
		return p.retry()
	}
	if acks >= p.q.W && p.hasEnoughCopies() {
		p.phase, p.chosen = phaseDone, true
		p.err = p.outcome
		p.view = View{State: p.state, Ballot: p.ballot}
		if p.identity {
			p.view.Versions = p.versions
		}
		return stepDone
	}
	pending := 0
	for pos, responded := range p.responded {
		if !responded && !p.behind[pos] {
			pending++
		}
	}
	switch {
	case acks+pending >= p.q.W:
		return stepWait
	case acks+pending+behind >= p.q.W && acks > 0:
		return stepCatchUp
	case acks+pending+behind >= p.q.W && pending > 0:
		// wait for a drive to accept, because it is the source of version rows for outdated drives
		return stepWait
	case p.refused > 0 || behind > 0:
		return p.retry()
	case slices.Contains(p.failed, errs.Stale):
		if pending > 0 {
			return stepWait // wait to learn whether a drive carries the state into the next epoch
		}
		return p.fail()
	}
	// Drives failed after the Accept was sent. A retry may or may not succeed.
	if p.identity && !p.sent {
		p.phase = phaseDone
		p.err = tooFewDrivesError("metadata.Update", p.countResponses(), p.q.N, p.q.W)
		return stepDone
	}
	return p.fail()
}

// abortWith fails the operation because the driver has run out of time or attempts.
func (p *proposer) abortWith(cause error) {
	if p.phase == phaseDone {
		return
	}
	p.phase = phaseDone
	kind := errs.Unavailable
	if p.sent {
		kind = errs.Unknown
	} else if k := errs.KindOf(cause); k == errs.Canceled || k == errs.Timeout || k == errs.Busy {
		kind = k
	}
	p.err = errs.As("metadata.Update", kind, cause)
}

// missing returns the indexes of the members that are not known to have both the row and the shard.
// It is called once the state is chosen and every drive has responded or timed out.
func (p *proposer) missing() (list []uint8) {
	isDegraded := p.op != nil && p.op.Lacking != nil && p.op.Lacking()
	for pos, ok := range p.acks {
		unwritten := p.op != nil && slices.Contains(p.op.Unwritten, pos)
		if !ok || isDegraded || unwritten || p.persist(pos) != nil && !p.have[pos] && !p.op.WithBody {
			list = append(list, uint8(pos))
		}
	}
	return list
}

// settles reports whether the drives may remove this round's unsettled marks, which are the reminders
// to check a write. They may if the proposer knows which drives have the state's shards. A proposer that
// only confirmed another proposer's state does not know that, so its marks stay until a repair has
// checked the shards.
//
// The exception is an identity round that has changed only the ballot. The drives then still have any
// marks of the round that made the state chosen, and keep those until they are settled. The new marks
// are still needed in two cases. If a member lacks the new ballot, a membership change finds it through
// them. If the state is a tombstone, their repair schedules its removal.
func (p *proposer) settles() bool {
	if p.op == nil {
		return p.allMembersHadDecidedState() && !slices.Contains(p.acks, false) && p.state.Current != nil
	}
	return p.outcome == nil
}

// allMembersHadDecidedState reports whether every member had the proposed state when it promised, and at
// least one had it marked as chosen.
func (p *proposer) allMembersHadDecidedState() bool {
	decided := false
	for _, r := range p.promises {
		if r == nil || r.Row == nil || r.Row.State.ID != p.state.ID {
			return false
		}
		decided = decided || r.Row.Decided
	}
	return decided
}

// topRow is the outcome of a quorum read.
type topRow struct {
	row      *Row // nil if the register is absent
	chosen   bool
	doubtful bool  // the key may have been deleted since; see doubt.go
	holders  []int // indexes of the members that hold the state
	highest  Ballot
}

// evaluateRead evaluates the replies to a read. A nil entry is a drive that has not responded. The
// result enough is false if more replies are needed.
//
// If top.chosen is false, the newest row is not known to be chosen and must not be returned to a
// client yet. The caller must first make it chosen with an identity round, which proposes the same
// state again (see Client.resolve).
func evaluateRead(q placement.Quorum, replies []*ReadReply) (top topRow, enough bool) {
	n, carry := 0, 0
	for _, r := range replies {
		if r == nil {
			continue
		}
		n++
		top.highest = record.MaxBallot(top.highest, r.Floor)
		if r.Row == nil {
			continue
		}
		top.highest = record.MaxBallot(top.highest, r.Row.Ballot)
		if top.row == nil || top.row.Ballot.Less(r.Row.Ballot) {
			top.row = r.Row
		}
	}
	if n < q.R {
		return top, false
	}
	if top.row == nil {
		top.chosen = true
		return top, true
	}
	for pos, r := range replies {
		if r == nil || r.Row == nil || r.Row.State.ID != top.row.State.ID {
			continue
		}
		top.holders = append(top.holders, pos)
		if r.Row.Ballot == top.row.Ballot {
			carry++
		}
		top.chosen = top.chosen || r.Row.Decided
	}
	top.chosen = top.chosen || carry >= q.W
	top.doubtful = isDoubtful(q, top.row, replies)
	return top, true
}
