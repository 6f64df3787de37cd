package metadata

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/metadata/record"
)

// This file makes processes take turns on a key that they all write. It affects only the timing of
// rounds and the choice of ballots, so safety does not depend on it.
//
// A process with queued writes starts each one with a higher ballot than the last. It would keep the
// key for as long as its queue lasts, without ever noticing the writers that it preempts. Two rules
// prevent that:
//
//   - A preempted writer retries with a ballot that leads the clock by more than a round. The
//     drives then reject the next Prepare of the process that has the key.
//   - After its first preemption, a write waits while the other processes take their turns.

const (
	// maxLead limits how far a ballot is ahead of the clock, or of the highest ballot seen.
	maxLead = 100 * time.Millisecond
	// leadAfterRetries is the number of failed retries after which a single writer's ballot leads.
	leadAfterRetries = 2
	// minTurn is the number of rounds that a process grants each rival, even if it has no queue.
	minTurn = 3
	// A pause is limited to maxPause. If rounds are slow, it may last for eight rounds, up to
	// maxSlowPause.
	maxPause     = 512 * time.Millisecond
	maxSlowPause = 2 * time.Second
)

// keyHistory describes this process's recent rounds on one key. The key's lock guards it, and it is
// discarded when no writer is queued.
type keyHistory struct {
	ballot Ballot        // of the last committed round
	round  time.Duration // moving average of the committed rounds; 0 if there was none
	lead   time.Duration // by which the last preempted write raised its ballot
	served int           // rounds committed since the process last yielded
}

// recordCommit records a round that was committed under ballot b.
func (h *keyHistory) recordCommit(b Ballot, took time.Duration) {
	if h.round == 0 {
		h.round = took
	}
	h.round += (took - h.round) / 4
	h.ballot = b
	h.served++
}

// finishWrite releases a writer's lock. If the write's ballot leads, it then waits for the clock to
// catch up. Version numbers derive from ballots (see SeqTime), and must not be later than those
// that another site assigns after the write has been acknowledged.
func (c *Client) finishWrite(ctx context.Context, lock *keyLock) {
	history := lock.history
	lock.unlock()
	if history.lead == 0 {
		return
	}
	// The ballot may include a rival's lead. Any difference beyond that is clock skew.
	ahead := min(history.ballot.Time().Sub(c.Now()), 2*history.lead)
	if ahead > 0 {
		retry.Sleep(ctx, ahead)
	}
}

// contender decides when an operation retries, and with which ballot.
type contender struct {
	c           *Client
	g           *Group
	a           *Address
	p           *proposer
	bucketEpoch uint64
	lock        *keyLock

	yielded bool
	retries int // not counting the one after the yield
}

// nextBallot waits until the operation should retry, and returns the ballot for that round. The
// last round took the given time. The result ok is false if ctx is done.
func (w *contender) nextBallot(ctx context.Context, took time.Duration) (b Ballot, ok bool) {
	round := w.lock.history.round
	if round == 0 {
		round = 2 * took // A rejected round usually ends after its first phase.
	}
	round = max(round, time.Millisecond)

	isWrite := w.p.op != nil
	if w.p.preempted && isWrite && !w.yielded && w.suspectsRival() {
		w.yielded = true
		w.yield(ctx, round)
	} else {
		w.retries++
		w.backOff(ctx, took, round)
	}
	if ctx.Err() != nil {
		return Ballot{}, false
	}

	b = w.c.ballot(w.p.seen)
	// Single writers get their turn by chance, and would only lose time in finishWrite.
	needsLead := !isWrite || w.retries >= leadAfterRetries || w.lock.queued() > 1
	if w.p.preempted && needsLead {
		lead := min(round*3/2, maxLead)
		w.lock.history.lead = lead
		b.Counter += uint64(lead.Microseconds())
	}
	return b, true
}

// suspectsRival reports whether the write should attribute its preemption to another writer. After
// a restart or a fast clock, drives reject the first ballot of every write with one that is far in
// the future. A single write must not wait for a turn in that case.
func (w *contender) suspectsRival() bool {
	return w.lock.queued() > 1 || w.p.seen.Time().Sub(w.c.Now()) <= 2*maxLead
}

// backOff waits for a random time, whose limit doubles with each retry. Competing writers avoid
// each other only if they wait longer than a round takes.
func (w *contender) backOff(ctx context.Context, took, round time.Duration) {
	idle := retry.Backoff{First: time.Millisecond, Max: maxPause}
	busy := retry.Backoff{First: took, Max: min(8*took, maxSlowPause)}
	limit := max(idle.Delay(w.retries), busy.Delay(w.retries))
	clockIsBehind := w.c.Now().Before(w.p.seen.Time())
	if retry.Sleep(ctx, w.random(limit)) && w.p.preempted && clockIsBehind {
		w.peek(ctx, round) // The next ballot must be based on the latest one of the others.
	}
}

// yield waits until each other process has had a turn as long as that of this process. It returns
// early if the record stops changing, because a single rival must not leave the key idle.
func (w *contender) yield(ctx context.Context, round time.Duration) {
	history := &w.lock.history
	writes := max(min(history.served, w.lock.queued()), minTurn)
	turn := time.Duration(writes) * round
	history.served = 0
	longest := max(maxPause, min(8*round, maxSlowPause))
	turn = turn*3/4 + w.random(turn/2) // The processes must not all return at once.

	began := time.Now()
	total := min(2*turn, longest)
	for interval := 2 * round; ; interval = min(2*interval, 8*round) {
		if !retry.Sleep(ctx, min(interval, total-time.Since(began))) {
			return
		}
		seen := w.p.seen
		row := w.peek(ctx, round)
		if row == nil || !seen.Less(row.Ballot) {
			return
		}
		// The ring has about one entry for each process that has recently written the key.
		total = min(time.Duration(len(row.State.Ring))*turn, longest)
		if time.Since(began) >= total {
			return
		}
	}
}

// peek returns one drive's row of the key, and raises the highest ballot seen to that of the row.
// It returns nil if the drive has no row, fails or is late.
func (w *contender) peek(ctx context.Context, round time.Duration) *Row {
	r := w.c.newQuorumRead(ctx, w.g, w.a, &ReadOptions{BucketEpoch: w.bucketEpoch, Unannotated: true})
	defer r.cancel()
	r.queryMore(1)
	if r.waiting == 0 {
		return nil
	}

	late := time.NewTimer(max(w.c.HedgeAfter, round))
	defer late.Stop()
	select {
	case e := <-r.events:
		if e.err != nil || e.reply.Row == nil {
			return nil
		}
		w.p.seen = record.MaxBallot(w.p.seen, e.reply.Row.Ballot)
		return e.reply.Row
	case <-late.C:
		r.recordLateDrives()
	case <-ctx.Done():
	}
	return nil
}

// random returns a duration below limit, which must be positive.
func (w *contender) random(limit time.Duration) time.Duration {
	return time.Duration(w.c.Rand() % uint64(limit))
}
