// Package notify delivers S3 event notifications to their targets.
//
// A pending event is stored in the metadata record of its key, atomically with the change that
// caused it (see object/event.go). Each process sends the events of the partitions whose first
// online member is a local drive. It finds events in two ways. When a drive learns that a change
// with an event was chosen, it remembers the key for a short time, and the process polls those
// keys. A periodic walk of the drives' event index finds all other events. Once the target has
// accepted a message, its event is removed from the record. Delivery is therefore at least once,
// even across crashes.
//
// A request waits only if its key has too many pending events (object/event_wait.go). A failing
// target is retried with exponential backoff, and its events remain stored in the metadata records
// in the meantime.
package notify

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/tick"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/work"
)

// Store holds the pending events. object.Store implements it.
type Store interface {
	AckEvents(ctx context.Context, list []object.EventAck) []error
	// BucketsWithNotifications returns the buckets that have a notification configuration.
	BucketsWithNotifications() []object.Bucket
	// AckTestEvent records that the test event of b's configuration was delivered, unless the
	// configuration has since been replaced.
	AckTestEvent(ctx context.Context, b object.Bucket) error
}

// Target is a destination for notification messages. It receives the format of AWS, unless it has
// a method MinIOFormat that returns true. See also Broker.
type Target interface {
	// Send returns once the target has accepted the message or ctx is done. It must be safe for
	// concurrent use. It returns ErrRefused if the target is reachable and may accept other
	// messages.
	Send(ctx context.Context, message []byte) error
}

// ErrRefused means that a target responded but rejected the message.
var ErrRefused = errors.New("the target rejected the message")

// Targets resolves an ARN to a target and its name, for a bucket owned by the given account. It
// returns a NotFound error if the account has no such target.
type Targets interface {
	Target(arn, owner string) (name string, t Target, err error)
}

const (
	pollInterval = 200 * time.Millisecond // interval for polling the drives' recent events
	// busyEvery is a shorter polling interval. It applies for one pollInterval after a record with
	// a nearly full event list was seen.
	busyEvery               = 10 * time.Millisecond
	quietEvery              = time.Second      // polling interval while no bucket has notifications
	sweepEvery              = 10 * time.Second // interval between walks of the event index
	sendWithin              = 10 * time.Second
	maxConcurrentDeliveries = 16   // concurrent deliveries per target
	refusalsPerRound        = 16   // attempts between two pauses, if a target rejects every message
	maxQueued               = 1024 // messages queued in memory per target
	// ackBatches is the number of concurrent batches that remove delivered events. Together they
	// cover as many records as a server has concurrent requests, so removal keeps up with writes.
	ackBatches = 8
	// delivery pauses when this many delivered events await removal from their records
	maxUnacked  = 32 << 10
	maxPause    = time.Minute // maximum backoff for a failing target
	settled     = 30 * time.Second
	maxRest     = 10 * time.Minute   // maximum additional delay between walks
	missingAge  = time.Hour          // age at which events for a nonexistent target are dropped
	longestWait = 7 * 24 * time.Hour // age at which undeliverable events are dropped
)

// pause returns the backoff after a number of consecutive failures.
func pause(fails int) time.Duration {
	return retry.Backoff{First: time.Second, Max: maxPause}.Delay(fails - 1)
}

// Status holds this process's delivery statistics for one target.
type Status struct {
	Name                    string
	Pending                 int // events waiting for delivery
	Sent, Failed, Abandoned uint64
	Error                   string    // the error of the last attempt; "" if it succeeded
	Since                   time.Time // when the failures started
}

// Notifier delivers the events of one process's drives.
type Notifier struct {
	*work.Env
	// Drops tracks the buckets whose events have waited too long for their target, or were lost with the
	// memory of an earlier sender.
	Drops object.DropLog

	store   Store
	targets Targets
	leads   func() bool
	wake    work.Signal

	// The fields below are used only by the goroutine of Run.
	cursor  map[uint16]*metadata.Address // position in each drive's event index
	walking []uint16                     // drives that remain in the current walk; empty between walks
	swept   time.Time
	began   time.Time     // start of the current walk
	spent   time.Duration // time spent on the current walk
	counts  map[string]int
	busy    time.Time                 // when a record with a nearly full event list was last seen
	tests   map[uint64]testEventRetry // by bucket ID; used only by the goroutine that sends test events

	full fullRecords

	mu            sync.Mutex // guards the fields below
	queues        map[string]*targetQueue
	ackInProgress bool // a call to Store.AckEvents is in progress
	// known holds the events that must not be queued again. While an event is queued or in flight,
	// its time is zero. After the event has been removed from its record, its time is when the
	// event was last seen in a drive's row.
	known map[eventID]time.Time
	// adopted holds the queued events that now exist only in memory, because their records had too
	// many events and evicted them. Each value is a function to call if that event is lost.
	adopted map[eventID]func()
	over    []*event // finished events to remove from their records
}

// eventID uniquely identifies the delivery of an event to one target.
type eventID struct {
	address string
	at      metadata.Ballot
	route   int
}

// event is a queued or in-flight message.
type event struct {
	id     eventID
	addr   metadata.Address
	line   *targetQueue
	made   time.Time
	route  object.EventRoute
	owner  string
	change *object.Event
	fails  int
	next   time.Time // earliest time of the next attempt
}

// targetQueue is the delivery queue of one target.
type targetQueue struct {
	Status
	queue    []*event // sorted by failure count, so that a rejected message does not block others
	busy     int
	fails    int
	rejected int       // events whose first delivery failed since the last success
	refusals int       // rejections since the target was found to reject everything
	next     time.Time // earliest time of the next attempt
	warned   time.Time // when a failure was last logged
	missing  time.Time // when the target was first found not to exist; zero if it exists
	more     bool      // the queue has overflowed
	// unresolved is set if this queue holds the events for an ARN that had no target.
	unresolved bool
}

// add puts an event into the queue.
func (l *targetQueue) add(e *event) {
	i, _ := slices.BinarySearchFunc(l.queue, e.fails+1, func(o *event, fails int) int { return o.fails - fails })
	l.queue = slices.Insert(l.queue, i, e)
}

// promote moves a queued event to the front, unless its delivery has failed before.
func (l *targetQueue) promote(id eventID) {
	if i := slices.IndexFunc(l.queue, func(e *event) bool { return e.id == id }); i > 0 && l.queue[i].fails == 0 {
		e := l.queue[i]
		copy(l.queue[1:], l.queue[:i])
		l.queue[0] = e
	}
}

// failing reports whether the target appears to accept no messages at all. A single failed call
// does not count as such an outage, and neither does a single message that the target always
// rejects.
func (l *targetQueue) failing() bool { return l.fails > 1 || l.rejected > maxConcurrentDeliveries }

// recordRefusal updates the backoff after the target has rejected a message. A few rejections delay no other
// message. If the target seems to reject everything, the attempts come in rounds with growing pauses.
func (l *targetQueue) recordRefusal(now time.Time) {
	l.fails = 1
	switch {
	case l.rejected <= maxConcurrentDeliveries:
		l.next = time.Time{}
	case !now.Before(l.next): // Rejections of messages that were already in flight do not count.
		l.refusals++
		if l.refusals%refusalsPerRound == 0 {
			l.next = now.Add(pause(l.refusals / refusalsPerRound))
		}
	}
}

// nextDue returns the position of the event to send now, or -1. A round of attempts starts with the newest
// event, so that a backlog of unacceptable messages cannot hide that the target accepts others.
func (l *targetQueue) nextDue(now time.Time) int {
	if l.refusals > 0 && l.refusals%refusalsPerRound == 0 {
		for i, e := range slices.Backward(l.queue) {
			if e.fails == 0 {
				return i
			}
		}
	}
	return slices.IndexFunc(l.queue, func(e *event) bool { return !now.Before(e.next) })
}

// shouldDrop reports whether an event has waited so long for a failing target that it should be
// dropped.
func (l *targetQueue) shouldDrop(e *event, now time.Time) bool {
	if l.missing.IsZero() {
		return (e.fails > 0 || l.fails > 1) && now.Sub(e.made) >= longestWait
	}
	return now.Sub(e.made) >= missingAge && now.Sub(l.missing) >= missingAge
}

// New returns a Notifier. The last argument is a function that reports whether this process
// performs the cluster-wide tasks.
func New(e *work.Env, store Store, targets Targets, leads func() bool) *Notifier {
	return &Notifier{Env: e, store: store, targets: targets, leads: leads, wake: work.NewSignal(), cursor: map[uint16]*metadata.Address{},
		queues: map[string]*targetQueue{}, known: map[eventID]time.Time{}, adopted: map[eventID]func(){},
		full: fullRecords{records: map[string]fullRecord{}, added: work.NewSignal()}}
}

// Run delivers events until ctx is done, and waits for its goroutines before it returns.
func (n *Notifier) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	tests := work.NewSignal()
	running.Go(func() {
		work.Every(ctx, n.Logger, tests, maxPause, "failed to send test notifications; will retry", n.sendTestEvents)
	})
	running.Go(func() { n.resyncStalled(ctx) })
	timer := time.NewTimer(0)
	defer timer.Stop()
	var tells bool              // whether any bucket has a notification configuration (cached)
	var known time.Time         // when the cached value above expires
	var changed <-chan struct{} // nil unless the Notifier is idle
	for {
		select {
		case <-ctx.Done():
			return
		case <-changed:
			changed = nil
			timer.Reset(tick.Next(quietEvery))
			continue
		case <-n.wake:
		case <-timer.C:
		}
		changed = nil
		nextChange := n.NextChange()
		n.findPending(ctx)
		n.send(ctx, &running)
		n.ackEvents(ctx, &running)
		if now := time.Now(); !tells || !now.Before(known) {
			if tells, known = len(n.store.BucketsWithNotifications()) > 0, now.Add(testEvery); tells {
				tests.Kick()
			}
		}
		switch {
		case time.Since(n.busy) < pollInterval:
			timer.Reset(busyEvery)
		case tells:
			timer.Reset(pollInterval)
		case n.hasWork():
			timer.Reset(tick.Next(quietEvery))
		default:
			changed = nextChange
			timer.Reset(tick.Next(sweepEvery / 2))
		}
	}
}

// hasWork reports whether the Notifier tracks an event, or is reading an event index.
func (n *Notifier) hasWork() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.known) > 0 || len(n.walking) > 0
}

// queueOf returns the queue of a target, creating it if necessary. The caller must hold n.mu.
func (n *Notifier) queueOf(name string) *targetQueue {
	l := n.queues[name]
	if l == nil {
		l = &targetQueue{Status: Status{Name: name}}
		n.queues[name] = l
	}
	return l
}

// enqueueEvents adds a record's pending events to the queues. It skips events that are already
// queued or delivered.
//
// Evicted events exist only in the memory of the sender that has adopted them. If a record with an
// eviction is new to this Notifier, as after a restart, those events therefore count as dropped.
func (n *Notifier) enqueueEvents(a *metadata.Address, st *metadata.State) {
	now, address := n.Now(), string(a.AppendTo(nil))
	n.mu.Lock()
	defer n.mu.Unlock()
	var displacing *object.Event
	var wasTracked, isTracked bool
	for i := range st.Events {
		// Writes to a key wait while its record is full of events. Send the oldest events of such a
		// record before the queued events of other keys.
		urgent := len(st.Events) >= metadata.MaxEvents && i < maxConcurrentDeliveries
		is := &st.Events[i]
		change, err := object.ParseEvent(is.Note)
		if err != nil { // a newer build may be able to parse it
			n.Logger.Warn("failed to parse a pending notification event", "bucket", n.BucketName(a.Bucket), "err", err)
			continue
		}
		if change.HasDisplaced() {
			displacing = change
		}
		for _, route := range change.PendingRoutes() {
			e := &event{id: eventID{address, is.At, route.Index}, addr: *a, made: change.Time, route: route, owner: change.Owner, change: change}
			isNew := n.enqueue(e, urgent, now)
			if isNew && len(st.Events) >= metadata.MaxEvents/2 {
				n.busy = time.Now()
			}
			_, known := n.known[e.id] // It is false if the queue is full.
			wasTracked = wasTracked || !isNew
			isTracked = isTracked || known
		}
	}
	if displacing != nil && isTracked && !wasTracked {
		n.Drops.Record(displacing)
	}
}

// enqueue adds an event to the queue of its target if there is space. It reports whether the event
// was new to the Notifier, that is, not in n.known. The caller must hold n.mu.
func (n *Notifier) enqueue(e *event, urgent bool, now time.Time) (unknown bool) {
	told, known := n.known[e.id]
	if known && !told.IsZero() { // this drive missed the event's removal
		n.known[e.id] = now
		return false
	}
	name, t, _ := n.targets.Target(e.route.Target, e.owner) // send reports any error
	l := n.queueOf(queueName(name, e.route.Target, e.owner))
	l.unresolved = name == ""
	if n.counts != nil {
		n.counts[l.Name]++
	}
	if !known {
		if !n.makeSpace(l, t, e, urgent) {
			return true
		}
		n.known[e.id], e.line = time.Time{}, l
		l.add(e)
	}
	if urgent {
		l.promote(e.id)
	}
	return !known
}

// queueName returns the name of the delivery queue for a target. The argument name is the target's
// name, or empty if the target does not exist. In that case the result is built from the ARN and
// the owner. A MinIO ARN contains no account, so the owner is needed to keep the events of
// different accounts apart.
func queueName(name, arn, owner string) string {
	if name == "" {
		return arn + " " + owner
	}
	return name
}

// makeSpace reports whether e can be added to the queue of the target t. If the queue is full, it
// may evict less important events, which the next walk finds again. The caller must hold n.mu.
func (n *Notifier) makeSpace(l *targetQueue, t Target, e *event, urgent bool) bool {
	limit := maxQueued
	_, isBroker := t.(Broker)
	if isBroker {
		limit = maxBrokerQueue
	}
	if len(l.queue) < limit {
		return true
	}
	l.more = true
	ordered := isBroker || t == nil // An unavailable target may turn out to be a broker.
	last := l.queue[len(l.queue)-1]
	if last.fails == 0 && (!urgent || l.failing()) || ordered && last.id.address == e.id.address {
		return false
	}
	l.queue = slices.DeleteFunc(l.queue, func(o *event) bool {
		if o != last && (!ordered || o.id.address != last.id.address) {
			return false
		}
		delete(n.known, o.id)
		if lost := n.adopted[o.id]; lost != nil {
			// The event existed only in memory, so no walk can find it again.
			delete(n.adopted, o.id)
			lost()
		}
		return true
	})
	return true
}

// send starts as many deliveries as each target currently allows.
func (n *Notifier) send(ctx context.Context, running *sync.WaitGroup) {
	now := n.Now()
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.over) >= maxUnacked {
		return
	}
	n.mergeQueues()
	for _, l := range n.queues {
		most := maxConcurrentDeliveries
		if l.fails > 0 {
			most = 1
			l.queue = slices.DeleteFunc(l.queue, func(e *event) bool {
				if len(n.over) >= maxQueued || !l.shouldDrop(e, now) {
					return false
				}
				l.Abandoned++
				n.Drops.Record(e.change)
				n.over = append(n.over, e)
				return true
			})
		}
		for l.busy < most && !now.Before(l.next) {
			i := l.nextDue(now)
			if i < 0 {
				break
			}
			e := l.queue[i]
			// Resolve the target only once. If it became a broker later, the event would reach it outside
			// a batch: without its key, and out of order.
			_, t, err := n.targets.Target(e.route.Target, e.owner)
			if broker, ok := t.(Broker); ok {
				n.sendBatch(ctx, running, l, broker, now)
				break
			}
			l.queue = slices.Delete(l.queue, i, i+1)
			if err != nil {
				n.recordResult(e, err, now)
				continue
			}
			l.busy++
			running.Go(func() {
				limited, cancel := context.WithTimeout(ctx, sendWithin)
				defer cancel()
				if err := t.Send(limited, e.message(t).Body); err == nil || ctx.Err() == nil {
					// an interruption by shutdown is not a failure
					n.recordDelivery(e, err)
				}
			})
		}
		if l.more && len(l.queue) == 0 && l.fails == 0 && len(n.walking) == 0 {
			l.more, n.swept = false, time.Time{}
		}
	}
}

// deliver sends one message to a target. The callback builds the message for that target. If the
// callback returns nil, nothing is sent.
func (n *Notifier) deliver(ctx context.Context, arn, owner string, compose func(Target) []byte) error {
	ctx, cancel := context.WithTimeout(ctx, sendWithin)
	defer cancel()
	_, t, err := n.targets.Target(arn, owner)
	if err != nil {
		return err
	}
	if message := compose(t); message != nil {
		return t.Send(ctx, message)
	}
	return nil
}

// recordDelivery records the result of a delivery that was in flight.
func (n *Notifier) recordDelivery(e *event, err error) {
	now := n.Now()
	n.mu.Lock()
	defer n.mu.Unlock()
	defer n.wake.Kick()
	e.line.busy--
	n.recordResult(e, err, now)
}

// recordResult records the result of a delivery attempt. The caller must hold n.mu.
func (n *Notifier) recordResult(e *event, err error, now time.Time) {
	l := e.line
	if err == nil {
		l.Sent++
		l.rejected = 0
		l.refusals = 0
		l.fails, l.next, l.missing, l.Error, l.Since = 0, time.Time{}, time.Time{}, "", time.Time{}
		n.over = append(n.over, e)
		return
	}
	l.Failed++
	gone := errs.Is(err, errs.NotFound)
	if l.fails == 0 {
		l.Since = now
	}
	if !gone && l.fails == 0 && now.Sub(l.warned) >= maxPause {
		// do not log nonexistent targets, which any client can reference
		l.warned = now
		n.Logger.Warn("notification delivery failed; events stay queued", "target", l.Name, "err", err)
	}
	if !gone {
		l.missing = time.Time{}
	} else if l.missing.IsZero() {
		l.missing = now
	}
	l.Error = err.Error()
	switch {
	case errors.Is(err, ErrRefused):
		l.recordRefusal(now)
	case !now.Before(l.next): // concurrent failures count once
		l.fails++
		l.next = now.Add(pause(l.fails))
	}
	if e.fails == 0 {
		l.rejected++
	}
	e.fails++
	e.next = now.Add(pause(e.fails))
	l.add(e)
}

// ackEvents removes delivered and dropped events from their records.
func (n *Notifier) ackEvents(ctx context.Context, running *sync.WaitGroup) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.over) == 0 || n.ackInProgress {
		return
	}
	var list []object.EventAck
	var of [][]*event
	at := map[string]int{}
	rest := n.over[:0:0]
	for _, e := range n.over {
		i, ok := at[e.id.address]
		switch {
		case !ok && len(list) == ackBatches*metadata.MaxMany:
			rest = append(rest, e)
			continue
		case !ok:
			i = len(list)
			at[e.id.address], list, of = i, append(list, object.EventAck{Address: e.addr}), append(of, nil)
		}
		if of[i] = append(of[i], e); e.change.HasSeveralRoutes() {
			list[i].Routes = append(list[i].Routes, object.RouteAck{At: e.id.at, Index: e.id.route})
		} else {
			list[i].Events = append(list[i].Events, e.id.at)
		}
	}
	n.over, n.ackInProgress = rest, true
	running.Go(func() {
		fails := make([]error, len(list))
		var batches sync.WaitGroup
		for from := 0; from < len(list); from += metadata.MaxMany {
			batches.Go(func() { copy(fails[from:], n.store.AckEvents(ctx, list[from:min(from+metadata.MaxMany, len(list))])) })
		}
		batches.Wait()
		now := n.Now()
		n.mu.Lock()
		defer n.mu.Unlock()
		n.ackInProgress = false
		for i, err := range fails {
			for _, e := range of[i] {
				if err != nil { // retry with the next batch
					n.over = append(n.over, e)
					continue
				}
				n.known[e.id] = now
				delete(n.adopted, e.id)
			}
		}
		if !slices.ContainsFunc(fails, func(err error) bool { return err != nil }) {
			n.wake.Kick()
		}
	})
}

// TargetFailing implements object.EventSender.
func (n *Notifier) TargetFailing(arn, owner string) bool {
	if n.targets == nil {
		return true
	}
	name, _, _ := n.targets.Target(arn, owner)
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.queues[queueName(name, arn, owner)]
	return l != nil && l.failing()
}

// Adopt implements object.EventSender.
func (n *Notifier) Adopt(a metadata.Address, at metadata.Ballot, lost func()) bool {
	id := eventID{address: string(a.AppendTo(nil)), at: at}
	n.mu.Lock()
	defer n.mu.Unlock()
	acknowledged, known := n.known[id]
	if known && acknowledged.IsZero() {
		n.adopted[id] = lost
	}
	return known
}

// Status returns the statistics of all targets that have had events since startup, sorted by name.
// A nonexistent target is listed under its ARN and owner while it has pending events, and is then
// merged into the entry named "".
func (n *Notifier) Status() (list []Status) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, l := range n.queues {
		is := l.Status
		if is.Pending = len(l.queue) + l.busy; l.more {
			// The queue overflowed, so the metadata records hold more pending events than the
			// queue.
			is.Pending = max(is.Pending, l.Status.Pending)
		}
		list = append(list, is)
	}
	slices.SortFunc(list, func(a, b Status) int {
		if a.Name < b.Name {
			return -1
		}
		return 1
	})
	return list
}
