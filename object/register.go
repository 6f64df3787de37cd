package object

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/freshness"
	"github.com/ostraka/ostraka/internal/parallel"
	"github.com/ostraka/ostraka/metadata"
)

// read reads a register of loc from a quorum.
func (s *Store) read(ctx context.Context, op string, loc *keyLocation, a metadata.Address, o metadata.ReadOptions) (*metadata.View, error) {
	w := retryBudget{shared: loc.retryBudget}
	o.Turn = loc.turn
	for {
		o.BucketEpoch = loc.bucket.Epoch
		v, err := s.meta.Read(ctx, loc.group, a, o)
		if err == nil {
			if _, err := freshness.AfterQuorum(ctx); err != nil {
				return nil, err
			}
			foundObject := a.Kind == metadata.KindObject && v.State != nil && v.State.Current != nil
			if foundObject && !loc.ignoresDeletion {
				if err := s.requireNoDeletion(ctx, op, loc.bucket); err != nil {
					return nil, err
				}
			}
		}
		if err == nil || !s.isStaleLocation(loc, err) {
			return v, errs.Wrap("object."+op, err)
		}
		if err := s.follow(ctx, op, loc, false, &w, err); err != nil {
			return nil, err
		}
	}
}

// decideFunc is a callback that computes the change that an update makes to the state base. It may
// be called several times; see register_round.go for the rules that follow from this.
type decideFunc func(base *metadata.State, r versionRows, round *roundState) (*metadata.Change, error)

// update runs one operation on a register of loc until it is committed or fails. If d returns
// needRow, needRows, needNewestRow or needCompleted, update fetches the rows or marks the upload,
// and retries. If d returns noChange{} or unchanged{}, update succeeds without a change.
func (s *Store) update(
	ctx context.Context, op string, loc *keyLocation, a metadata.Address, o metadata.Operation, d decideFunc,
) (outcome, error) {
	return s.updateBody(ctx, op, loc, a, o, d, nil)
}

// updateBatch calls f concurrently for n register updates. Each call gets a metadata.Turn, through
// which the updates share their messages and syncs. The Turn is nil if n is 1.
func (s *Store) updateBatch(n int, f func(i int, turn *metadata.Turn)) {
	if n == 1 {
		f(0, nil)
		return
	}
	for from := 0; from < n; from += metadata.MaxMany {
		turns := s.meta.Together(min(n-from, metadata.MaxMany))
		parallel.For(len(turns), len(turns), func(i int) {
			defer turns[i].Leave()
			f(from+i, turns[i])
		})
	}
}

// outcome is the result of an update.
type outcome struct {
	view *metadata.View // nil if no change was needed
	// change is the change that was committed, which is not always the last one computed (see
	// proposals). If another process applied the same operation ID, change is the last change that
	// this process computed, or nil.
	change *metadata.Change
}

// proposals records the changes that the rounds of one update proposed, by ballot. The committed
// change is not always the last one. For example, a round is preempted after its first Accept, and
// the next round computes a different change on a different base. A third round then finds that
// another writer has committed the first change after all. State.Ring records the ballot of the
// change that was committed.
type proposals struct {
	last *metadata.Change
	sent []proposal
}

type proposal struct {
	ballot metadata.Ballot
	change *metadata.Change
}

// chosen returns the change that was chosen for the operation, according to st.
func (m *proposals) chosen(st *metadata.State, id metadata.OpID) *metadata.Change {
	for i := range st.Ring {
		if st.Ring[i].Op != id {
			continue
		}
		for _, p := range m.sent {
			if p.ballot == st.Ring[i].Ballot {
				return p.change
			}
		}
	}
	return m.last
}

// updateBody is like update for an operation that references written data. body may be nil. If the
// partition changes members, the operation is retried in the new epoch with the same ID, without
// writing the data again.
func (s *Store) updateBody(
	ctx context.Context, op string, loc *keyLocation, a metadata.Address, o metadata.Operation, d decideFunc, body *stagedData,
) (outcome, error) {
	round := &roundState{locks: retentionClock{s}, bucket: &loc.bucket}
	round.peers, _ = s.control.(PeerClocks)
	round.windows = NewUndoWindows(s)
	round.slowClock = s.checkNotBehind(ctx, op)
	wait := retryBudget{shared: loc.retryBudget}
	var created proposals
	var events eventWait
	var loss lossCheck
	if o.ID == 0 {
		o.ID, o.SingleUse = newOpID(), true
	}
	o.Round = func(b metadata.Ballot) {
		round.ballot = b
		round.query = o.Query
		round.requestedRows = o.Query.Seqs
		round.requestedNewest = o.Query.Below == ^uint64(0)
	}
	o.Apply = func(base *metadata.State, requested []metadata.Version) (c *metadata.Change, err error) {
		if err := s.checkSettings(ctx, loc); err != nil {
			return nil, err
		}
		round.currentSeq = metadata.HeldBy(base).Seq
		c, err = d(base, versionRows(requested), round)
		if err == nil && a.Kind == metadata.KindObject {
			round.stampNoncurrent(base, versionRows(requested), c)
		}
		if err == nil && a.Kind == metadata.KindObject && involvesReplication(loc, base, c) {
			m := marking{loc: loc, ballot: round.ballot, now: s.now(), rules: loc.bucket.Config.Replication()}
			if m.removesLost, err = loss.removesLost(s, loc, base, c); err == nil {
				err = m.apply(base, versionRows(requested), c)
			}
		}
		if err == nil {
			err = events.admit(base, c)
		}
		created.last = c
		return c, err
	}
	pin := o.Pin
	o.Pin = func(ctx context.Context, b metadata.Ballot) error {
		created.sent = append(created.sent, proposal{b, created.last})
		if body != nil {
			body.sent.Store(true)
		}
		if pin == nil {
			return nil
		}
		return pin(ctx, b)
	}
	for i := 0; ; {
		if loc.bucket.Deleting && !loc.beganInDeletion {
			// An earlier read of the request has loaded the epoch of a bucket deletion. With
			// that epoch, the write would pass the deletion's fence.
			if err := s.refresh(ctx, op, loc, true); err != nil {
				return outcome{}, o.UnknownIfSent(err)
			}
		}
		if body != nil {
			if err := body.followLayout(loc.layout); err != nil {
				return outcome{}, o.UnknownIfSent(err)
			}
			o.Persist = body.persist
		}
		o.BucketEpoch = loc.bucket.Epoch
		update := s.meta.Update
		if loc.turn != nil {
			update = loc.turn.Update
		}
		v, err := update(ctx, loc.group, a, o)
		if err == nil {
			c := created.chosen(v.State, o.ID)
			events.countLoss(s, a, c)
			s.publishChanges(&loc.bucket, round.changes[c], v.State, o.ID)
			return outcome{v, c}, nil
		}
		var row *needRow
		var missingRows needRows
		var rowsBelow *needRowsBelow
		var up *needCompleted
		var same unchanged
		switch {
		case errors.As(err, &noChange{}):
			return outcome{}, nil
		case errors.As(err, &same):
			if o.Overrule != metadata.OverruleNever {
				return outcome{}, nil // This was the second round.
			}
			if o.Overrule = s.checkMembers(ctx, loc, a, same.base); o.Overrule == metadata.OverruleNever {
				return outcome{}, nil
			}
		case errors.Is(err, errBucketChanged):
			if err := s.reload(ctx, op, loc, true, nil); err != nil {
				return outcome{}, o.UnknownIfSent(err)
			}
			loc.checked = true
		case errors.Is(err, errEventsFull):
			if err := events.wait(ctx, s, op, loc); err != nil {
				return outcome{}, o.UnknownIfSent(err)
			}
		case s.isStaleLocation(loc, err):
			if o.Sent.IsZero() {
				o.Sent = metadata.SentBallot(err)
			}
			if err := s.follow(ctx, op, loc, true, &wait, err); err != nil {
				return outcome{}, o.UnknownIfSent(err)
			}
		case i == maxAttempts && !errs.Is(err, errs.Unknown): // Busy would claim that nothing was applied.
			return outcome{}, errs.As("object."+op, errs.Busy, err)
		case errors.Is(err, errCountShards):
			i++
			if err := loss.count(ctx, s, loc); err != nil && !s.isStaleLocation(loc, err) {
				return outcome{}, o.UnknownIfSent(err)
			}
		case errors.As(err, &row):
			i++
			if !slices.Contains(o.Query.Seqs, row.seq) {
				o.Query.Seqs = append(slices.Clip(o.Query.Seqs), row.seq)
			}
		case errors.As(err, &missingRows):
			i++
			o.Query.Seqs = slices.Concat(o.Query.Seqs, missingRows)
		case errors.As(err, &rowsBelow):
			i++
			o.Query.Below = rowsBelow.seq
			o.Query.Page = rowsBelow.page
			round.hasSearched = true
		case errors.As(err, &needNewestRow{}):
			i++
			o.Query.Below = ^uint64(0)
		case errors.As(err, &up):
			i++
			if err := s.multipart(op, loc, up.upload).ensureCompleted(ctx); err != nil {
				return outcome{}, err
			}
			round.addCompleted(up.upload)
		default:
			return outcome{}, errs.Wrap("object."+op, err)
		}
	}
}

func newOpID() metadata.OpID {
	var b [8]byte
	for {
		rand.Read(b[:])
		if id := binary.BigEndian.Uint64(b[:]); id != 0 {
			return metadata.OpID(id)
		}
	}
}

func newSalt() (b [8]byte) {
	rand.Read(b[:])
	return b
}
