// Package stall provides timeouts for requests to other nodes that do not count the time which a
// slow link takes. Such a timeout detects a hung drive or node as quickly as a fixed one, but does
// not fail a request that is queued behind other data.
//
// The context of a request carries a Watch. Package rpc tells it, through Begin, whenever the request
// waits for a connection. If a wait lasts, the Watch sends a ping on that connection. Frames arrive
// in order, and a node answers pings without using a drive. The request is therefore delayed by the
// link for as long as the ping is unanswered, and by the node afterwards.
//
// A delay by the link is excused only while the link moves data: each MinRate bytes on any connection
// to the node excuse one second. A dead link or a trickle thus still ends in a timeout. Nor is
// it excused once the node is known to have had the request for half of the timeout; see IsHung.
package stall

import (
	"context"
	"slices"
	"sync"
	"time"
)

// MinRate is the rate, in bytes per second, below which the link to a node counts as stalled.
const MinRate = 16 << 10

// pingGap is the time between the answer to a wait's ping and its next ping. Later pings show whether
// the response is queued behind other data, or the node still has the request.
const pingGap = 500 * time.Millisecond

// maxJitter is by how much a round trip may exceed the shortest one, and still count as latency.
const maxJitter = 20 * time.Millisecond

// Link is a connection to another node. Its methods do not block.
type Link interface {
	// Ping queues a ping behind all earlier frames, and returns its number, which is not 0.
	Ping() uint64
	// Answered reports whether the node has answered the ping with that number.
	Answered(ping uint64) bool
	// Moved returns the bytes that have arrived so far, on all connections to the node and in both
	// directions.
	Moved() int64
	// RoundTrip returns the shortest recent response time of the node, or 0 if it is unknown.
	RoundTrip() time.Duration
}

// Watch measures for how long slow links delay the requests that use its context. The zero value is
// ready for Attach.
type Watch struct {
	outer *Watch // the Watch of the parent context, or nil

	mu         sync.Mutex // guards the fields below, and those of the waits
	waits      []*wait
	latency    time.Duration // see Latency
	latencyEnd time.Time     // the end of the last period that latency includes
	roundTrip  time.Duration // see RoundTrip
	lastEnd    time.Time     // when the last wait ended
}

// wait is the state of a request that waits for a link.
type wait struct {
	link     Link
	began    time.Time
	polled   time.Time     // the time of the last poll, or the start of the wait
	moved    int64         // Link.Moved at that time
	ping     uint64        // the unanswered ping, or 0
	pingSent time.Time     // valid if ping is not 0
	nextPing time.Time     // valid if ping is 0
	unpaid   time.Duration // delay by the link that moved bytes have not excused yet
	// The node had the request, and did not respond, at least from heldFrom until heldUntil. These are
	// the times at which the first ping was answered, and at which the last answered ping was sent.
	heldFrom, heldUntil time.Time
}

type watchKey struct{}

// Attach returns a context whose requests w watches. Call it once.
func (w *Watch) Attach(ctx context.Context) context.Context {
	w.outer, _ = ctx.Value(watchKey{}).(*Watch)
	return context.WithValue(ctx, watchKey{}, w)
}

// WithWatchOf returns a context like ctx whose requests are watched like those of other.
func WithWatchOf(ctx, other context.Context) context.Context {
	return context.WithValue(ctx, watchKey{}, other.Value(watchKey{}))
}

// Begin tells the watches of ctx that a request waits for link, until the caller calls end.
func Begin(ctx context.Context, link Link) (end func()) {
	w, _ := ctx.Value(watchKey{}).(*Watch)
	if w == nil {
		return func() {}
	}
	now := time.Now()
	return w.begin(wait{link: link, began: now, polled: now, moved: link.Moved()})
}

// begin adds a copy of x to w and to each outer watch.
func (w *Watch) begin(x wait) (end func()) {
	var endOuter func()
	if w.outer != nil {
		endOuter = w.outer.begin(x)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.waits = append(w.waits, &x)

	return func() {
		if endOuter != nil {
			endOuter()
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		w.waits = slices.DeleteFunc(w.waits, func(other *wait) bool { return other == &x })
		roundTrip := x.link.RoundTrip()
		w.roundTrip = max(w.roundTrip, roundTrip)
		w.lastEnd = time.Now()
		w.addLatency(x.began, min(w.lastEnd.Sub(x.began), roundTrip+min(roundTrip, maxJitter)))
	}
}

// addLatency adds the part of a period that no earlier one has covered. The caller must hold mu.
func (w *Watch) addLatency(from time.Time, d time.Duration) {
	if end := from.Add(d); end.After(w.latencyEnd) {
		w.latency += min(d, end.Sub(w.latencyEnd))
		w.latencyEnd = end
	}
}

// Latency returns the time that finished requests have spent on round trips alone, and therefore
// neither at a drive nor in a queue. Concurrent round trips count once.
func (w *Watch) Latency() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.latency
}

// RoundTrip returns the round trip to the farthest node for which a finished request has waited.
func (w *Watch) RoundTrip() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.roundTrip
}

// IsHung reports whether the nodes have had all pending requests for at least half of a timeout, during
// which no other request has finished. The caller then ignores the excused time, so that a full link
// does not delay the detection of a hung drive.
func (w *Watch) IsHung(timeout time.Duration) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, x := range w.waits {
		if x.heldFrom.IsZero() || min(x.heldUntil.Sub(x.heldFrom), x.heldUntil.Sub(w.lastEnd)) < timeout/2 {
			return false
		}
	}
	return len(w.waits) > 0
}

// Poll returns the time by which a deadline should move, because slow links have delayed the requests
// since the last call. The result stalled is the longest delay by a link that is not excused, because
// the link is slower than MinRate. Call Poll several times per second while a request is late.
func (w *Watch) Poll() (excused, stalled time.Duration) {
	now := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, x := range w.waits {
		excused = max(excused, x.poll(now))
		if x.ping != 0 {
			stalled = max(stalled, x.unpaid)
		}
	}
	return excused, stalled
}

// poll advances the wait to now, and returns the newly excused time.
func (x *wait) poll(now time.Time) (excused time.Duration) {
	elapsed := now.Sub(x.polled)
	moved := x.link.Moved()
	earned := time.Duration(float64(moved-x.moved) / MinRate * float64(time.Second))
	x.polled = now
	x.moved = moved

	switch {
	case x.ping == 0:
		if !now.Before(x.nextPing) {
			x.ping = x.link.Ping()
			x.pingSent = now
		}
	case x.link.Answered(x.ping):
		excused = min(x.unpaid, earned)
		x.ping = 0
		x.unpaid = 0
		x.nextPing = now.Add(pingGap)
		x.heldUntil = x.pingSent
		if x.heldFrom.IsZero() {
			x.heldFrom = now
		}
	default:
		x.unpaid += elapsed
		excused = min(x.unpaid, earned)
		x.unpaid -= excused
	}
	return excused
}
