package replicate

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/bandwidth"
	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/work"
)

const (
	maxConcurrentKeys  = 32 // keys that one lane delivers concurrently
	maxConcurrentLarge = 4  // of which at most this many transfer a large object
	largeSize          = 16 << 20
	maxOffered         = 4096 // recently marked keys that wait in memory; the walk finds the others
	maxDeferred        = 1024 // keys with a large object that wait in memory
	maxTroubled        = 4096 // keys whose temporary failures are remembered; the walk retries the others
	// outageAfter is the number of different keys that must fail in a row before the lane backs off
	// as a whole. Fewer failures delay only those keys.
	outageAfter = 8
	// stalledAfter is the number of failures after which the status names a key.
	stalledAfter = 3
	// probeEvery is the interval between deliveries during an outage. It applies separately to keys that
	// have failed and to other keys, so that retries do not delay new objects.
	probeEvery = time.Second
	// A lane walks the index of pending marks to find the keys that it was not offered. It rests
	// between walks: for minWalkRest if it knows of such keys, and otherwise for at least idleWalkRest.
	minWalkRest  = time.Second
	idleWalkRest = 10 * time.Second
	maxWalkRest  = 5 * time.Minute
	// quorumWalkEvery is the minimum interval between walks that also read the indexes of other drives.
	quorumWalkEvery = 30 * time.Second
)

var backoff = retry.Backoff{First: 500 * time.Millisecond, Max: 30 * time.Second}

// lane delivers the marks of one bucket to one destination. Lanes share nothing, so a slow
// destination delays no other.
type lane struct {
	s        *Sender
	id       laneID
	name     string // of the bucket
	stop     context.CancelFunc
	offered  keyQueue
	slots    chan struct{} // one element per running delivery
	large    chan struct{} // one element per running transfer of a large object
	acks     chan ackRequest
	changing chan struct{} // holds an element while the destination's state is being changed
	rules    atomic.Pointer[laneRules]
	pacer    retry.Pacer
	lookups  *rate.Limiter // for replicas that are known to be missing
	answered *rate.Limiter // for rechecks of answered requests
	// unfinished is set if the lane has seen work that it did not finish, so the next walk is urgent.
	unfinished atomic.Bool

	mu        sync.Mutex      // guards the fields below
	busy      map[string]bool // keys being delivered; true if the key was offered again meanwhile
	troubled  map[string]trouble
	doubts    map[string]doubt
	ownChecks map[string]bool               // see ownchecks.go
	reminders map[string]time.Time          // when keys are to be offered again
	deferred  map[string]bool               // keys that wait for a transfer of a large object to finish
	overflow  bool                          // a key did not fit into deferred
	limiters  map[string]*bandwidth.Limiter // by the ID of a rule that has a bandwidth limit
	streak    int                           // keys that have failed for the first time since the last delivery
	// During an outage, no new key starts before nextProbe, and no retry before nextRetry.
	nextProbe, nextRetry time.Time
	status               LaneStatus
}

// laneRules is a lane's copy of the bucket's rules.
type laneRules struct {
	*bucket.Replication
	id          rulesID
	forwardsAll bool // all rules of the lane's destination forward replicas
}

// keyQueue holds up to maxOffered keys. Unlike a channel, it uses no memory while it is empty.
type keyQueue struct {
	added work.Signal

	mu   sync.Mutex // guards keys
	keys []string
}

func (q *keyQueue) push(key string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.keys) >= maxOffered {
		return false
	}
	q.keys = append(q.keys, key)
	q.added.Kick()
	return true
}

// pop waits for a key. ok is false if ctx ends first.
func (q *keyQueue) pop(ctx context.Context) (key string, ok bool) {
	for ctx.Err() == nil {
		q.mu.Lock()
		if ok = len(q.keys) > 0; ok {
			key, q.keys = q.keys[0], q.keys[1:]
		}
		if q.mu.Unlock(); ok {
			return key, true
		}
		select {
		case <-q.added:
		case <-ctx.Done():
		}
	}
	return "", false
}

// trouble records the temporary failures of a key.
type trouble struct {
	fails   int
	next    time.Time
	offered bool         // the retry has been queued
	unsaved []object.Ack // outcomes that could not be stored
}

// unsavedError carries outcomes that could not be stored. They are retried even if another process has
// become responsible for the key, because they may reveal that a late request overwrote a newer one.
type unsavedError struct {
	error
	acks []object.Ack
}

type ackRequest struct {
	object.KeyAcks
	done chan error
}

// newLane returns a lane that continues the given statistics.
func newLane(s *Sender, id laneID, status LaneStatus, stop context.CancelFunc) *lane {
	return &lane{s: s, id: id, name: status.Bucket, stop: stop, offered: keyQueue{added: work.NewSignal()}, slots: make(chan struct{}, maxConcurrentKeys),
		large: make(chan struct{}, maxConcurrentLarge), acks: make(chan ackRequest, maxConcurrentKeys), changing: make(chan struct{}, 1),
		lookups: rate.NewLimiter(missingPerSecond, missingBurst), answered: rate.NewLimiter(answeredPerSecond, answeredBurst), status: status,
		busy: map[string]bool{}, troubled: map[string]trouble{}, deferred: map[string]bool{},
		doubts: map[string]doubt{}, ownChecks: map[string]bool{}, reminders: map[string]time.Time{}}
}

// offer queues a key for delivery. If the queue is full, it leaves the key to the next walk and
// returns false.
func (l *lane) offer(key string) bool {
	queued := l.offered.push(key)
	if !queued {
		l.unfinished.Store(true)
	}
	return queued
}

// offerRetries queues the keys whose backoff has ended, or whose reminder is due.
func (l *lane) offerRetries() {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	for key, t := range l.troubled {
		if !t.offered && !now.Before(t.next) {
			t.offered = l.offer(key)
			l.troubled[key] = t
		}
	}
	for key, at := range l.reminders {
		if !now.Before(at) && l.offer(key) {
			delete(l.reminders, key)
		}
	}
}

// remind offers a key again after a delay. If too many keys wait, it leaves the key to the walks.
func (l *lane) remind(key string, after time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	at := time.Now().Add(after)
	if earlier, known := l.reminders[key]; known && at.Before(earlier) || !known && len(l.reminders) < 2*maxTroubled {
		l.reminders[key] = at
	}
}

// setRules applies the bucket's rules. A change or a resync may remove the cause of failures, so it ends
// all backoffs.
func (l *lane) setRules(rules *bucket.Replication, id rulesID) {
	was := l.rules.Load()
	if was != nil && was.id == id {
		return
	}
	l.rules.Store(&laneRules{rules, id, !slices.ContainsFunc(rules.Rules, func(r bucket.ReplicationRule) bool {
		return r.Replicas != bucket.ForwardReplicas && r.Destination() == l.id.destination
	})})
	if was == nil {
		return
	}
	l.unfinished.Store(true)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.streak = 0
	for key, t := range l.troubled {
		t.next = time.Time{}
		l.troubled[key] = t
	}
}

// idle reports whether the lane has no key in progress.
func (l *lane) idle() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.busy)+len(l.troubled)+len(l.deferred) == 0
}

func (l *lane) statistics() LaneStatus {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.status
}

func (l *lane) run(ctx context.Context) {
	// A slow transfer keeps its lease, so each lane needs its own account in the memory budget.
	ctx = budget.WithJob(ctx, l.name+" to "+l.id.destination)

	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { l.storeAcks(ctx) })
	running.Go(func() {
		for key, ok := l.offered.pop(ctx); ok; key, ok = l.offered.pop(ctx) {
			l.start(ctx, key, &running)
		}
	})
	for quorumWalk := time.Now(); ctx.Err() == nil; {
		began := time.Now()
		if began.Sub(quorumWalk) < quorumWalkEvery || l.walkQuorum(ctx, &running) != nil {
			l.walk(ctx, &running)
		} else {
			quorumWalk = time.Now()
		}
		// A walk that finds only failed objects must not use much of the drives' time.
		until := time.Now().Add(min(max(restFactor*time.Since(began), idleWalkRest), maxWalkRest))
		for retry.Sleep(ctx, minWalkRest) && !l.unfinished.Swap(false) && time.Now().Before(until) {
		}
	}
}

// walk starts a delivery for each key in the index of the local drive that is responsible for it.
func (l *lane) walk(ctx context.Context, running *sync.WaitGroup) {
	for _, d := range l.s.env.Local() {
		for after, last := "", false; !last && ctx.Err() == nil; {
			var keys []string
			var err error
			if keys, last, err = indexPage(ctx, d, l.id.bucket, after); err != nil {
				break
			}
			for _, after = range keys {
				if a := addressOf(l.id.bucket, after); l.s.owns(d, &a) {
					l.start(ctx, after, running)
				}
			}
		}
	}
}

// walkQuorum is like walk, but reads the indexes of a read quorum. It finds the keys that the
// responsible drive is missing, for example because it is full or healing is paused.
func (l *lane) walkQuorum(ctx context.Context, running *sync.WaitGroup) error {
	for after, last := "", false; !last; {
		var keys []string
		var err error
		if keys, last, err = l.s.quorumPage(ctx, l.s.env.Layout(), l.id.bucket, after); err != nil {
			return err
		}
		for _, after = range keys {
			l.start(ctx, after, running)
		}
	}
	return nil
}

// start delivers a key in the background, if this process is responsible for it. It waits for a free
// slot, and during an outage.
func (l *lane) start(ctx context.Context, key string, running *sync.WaitGroup) {
	a := addressOf(l.id.bucket, key)
	_, local := l.s.owner(&a)
	l.mu.Lock()
	unsaved, fails := l.troubled[key].unsaved, l.troubled[key].fails
	if !local && unsaved == nil {
		delete(l.doubts, key)
		delete(l.ownChecks, key)
		l.forget(key)
		l.offerDeferred()
		l.mu.Unlock()
		return
	}
	admitted, pause := l.admit(key, time.Now())
	l.mu.Unlock()
	if !admitted {
		return
	}
	if pause > 0 {
		retry.Sleep(ctx, pause)
	}
	select {
	case l.slots <- struct{}{}:
	case <-ctx.Done():
		return
	}
	running.Go(func() {
		more, err := false, l.acknowledge(ctx, a, unsaved...)
		if err == nil && local {
			more, err = l.deliver(ctx, key)
		}
		if _, unsaved := errors.AsType[*unsavedError](err); err != nil && fails%8 == stalledAfter-1 && !unsaved &&
			!errors.Is(err, ErrChanged) {
			l.reportStall(ctx, a, err)
		}
		<-l.slots
		if errors.Is(err, ErrChanged) {
			more, err = retry.Sleep(ctx, pollEvery), nil
		}
		if ctx.Err() == nil && l.finish(key, more, err) {
			l.offer(key)
		}
	})
}

// admit reports whether a key may be delivered, and after which pause. The caller holds l.mu.
func (l *lane) admit(key string, now time.Time) (ok bool, pause time.Duration) {
	t, known := l.troubled[key]
	if _, busy := l.busy[key]; busy {
		l.busy[key] = true
		return false, 0
	}
	switch outage := l.streak >= outageAfter; {
	case now.Before(t.next), outage && known && now.Before(l.nextRetry):
		t.offered = false
		l.troubled[key] = t
		return false, 0
	case outage && known:
		l.nextRetry = now.Add(probeEvery)
	case outage:
		pause = max(l.nextProbe.Sub(now), 0)
		l.nextProbe = now.Add(pause + probeEvery)
	}
	l.busy[key] = false
	return true, pause
}

// finish records the result of a key's delivery, and reports whether to deliver it again now.
func (l *lane) finish(key string, more bool, err error) (again bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	again = l.busy[key] || more
	delete(l.busy, key)
	l.offerDeferred()
	t, known := l.troubled[key]
	if err == nil {
		l.forget(key)
		return again
	}
	e, unsaved := errors.AsType[*unsavedError](err)
	_, needsLock := errors.AsType[*lockError](err)
	if !known && !unsaved && !needsLock && !IsUnreadable(err) {
		l.streak++
	}
	if known || len(l.troubled) < maxTroubled {
		t = trouble{fails: t.fails + 1, next: time.Now().Add(backoff.Delay(t.fails))}
		if unsaved {
			t.unsaved = e.acks
		}
		l.troubled[key] = t
	}
	if l.status.Errors++; l.status.Since.IsZero() {
		l.status.Since = l.s.env.Now()
	}
	if l.status.Error == "" && !known && l.streak < outageAfter {
		return false // A single failure is not worth reporting.
	}
	if l.status.Error == "" {
		l.s.env.Logger.Warn("replication is failing; will retry", "bucket", l.status.Bucket, "destination", l.id.destination, "err", err)
	}
	l.status.Error = err.Error()
	return false
}

// forget removes the failures of a key. The lane's error is cleared with the last failing key. The
// caller holds l.mu.
func (l *lane) forget(key string) {
	if delete(l.troubled, key); len(l.troubled) > 0 {
		return
	}
	if l.status.Error != "" {
		l.s.env.Logger.Info("replication is working again", "bucket", l.status.Bucket, "destination", l.id.destination)
	}
	l.streak, l.status.Error, l.status.Since = 0, "", time.Time{}
}

// postpone remembers a key whose large object cannot be transferred yet.
func (l *lane) postpone(key string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.deferred) < maxDeferred {
		l.deferred[key] = true
	} else {
		l.overflow = true
	}
}

// offerDeferred queues a postponed key if a large object can be transferred. The caller holds l.mu.
func (l *lane) offerDeferred() {
	if len(l.large) == cap(l.large) {
		return
	}
	for key := range l.deferred {
		delete(l.deferred, key)
		l.offer(key)
		return
	}
	if l.overflow {
		l.overflow = false
		l.unfinished.Store(true)
	}
}

// delivered records that the destination has accepted a change, which ends an outage.
func (l *lane) delivered(size int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.status.Sent, l.status.Bytes = l.status.Sent+1, l.status.Bytes+uint64(size)
	l.streak = 0
}

// acknowledge stores outcomes for a key, in one batch with those of the lane's other keys.
func (l *lane) acknowledge(ctx context.Context, a metadata.Address, acks ...object.Ack) error {
	if len(acks) == 0 {
		return nil
	}
	r := ackRequest{object.KeyAcks{Address: a, Acks: acks}, make(chan error, 1)}
	select {
	case l.acks <- r:
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case err := <-r.done:
		if err != nil {
			return &unsavedError{err, acks}
		}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (l *lane) storeAcks(ctx context.Context) {
	for {
		var batch []ackRequest
		select {
		case r := <-l.acks:
			batch = append(batch, r)
		case <-ctx.Done():
			return
		}
		for len(l.acks) > 0 {
			batch = append(batch, <-l.acks)
		}
		list := make([]object.KeyAcks, len(batch))
		for i := range batch {
			list[i] = batch[i].KeyAcks
		}
		for i, err := range l.s.marks.Acknowledge(ctx, list) {
			batch[i].done <- err
		}
	}
}
