package httpfront

import (
	"context"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// Patience is how long a client may stall. What it is waiting for itself does not count: a copy may take hours.
type Patience struct {
	// Send bounds the time until the next bytes of a body.
	Send time.Duration
	// Take bounds the time in which nothing of an answer is taken. Readers pause for good reasons: a database restores what it was sent,
	// and a proxy that has buffered a gigabyte reads no more before its own client has all of it.
	Take time.Duration
	// Crowded bounds it instead where others wait for the place of the request.
	Crowded time.Duration
}

// DefaultPatience is used where a Config says nothing.
var DefaultPatience = Patience{Send: time.Minute, Take: time.Hour, Crowded: time.Minute}

func (p Patience) withDefaults() Patience {
	if p.Send <= 0 {
		p.Send = DefaultPatience.Send
	}
	if p.Take <= 0 {
		p.Take = DefaultPatience.Take
	}
	if p.Crowded <= 0 {
		p.Crowded = min(DefaultPatience.Crowded, p.Take)
	}
	return p
}

// watch ends the requests whose clients stall. Each notes when a call that reads its body or writes its answer begins and ends, and
// only one that lasts too long gets a deadline, which has passed by then. A deadline that is set ahead would do for HTTP/1, where it concerns calls
// under way; over HTTP/2 it resets the stream at its time, whether anybody writes or not.
type watch struct {
	Patience
	epoch  time.Time
	queued func(net.Conn) int // see the function

	mu      sync.Mutex // guards running, and the deadlines of what is in it
	running map[*exchange]struct{}
}

// exchange is one request and its answer.
type exchange struct {
	w  *watch
	rc *http.ResponseController
	// When the call under way began, in nanoseconds since watch.epoch; 0: there is none.
	reading, writing atomic.Int64
	// When it was answered although its body had not ended, in the same way; see linger.
	answered atomic.Int64
	hurry    atomic.Bool // others want its place: nothing more of the body is taken in
	conn     net.Conn    // that it has for itself; nil over HTTP/2

	// A write may last for minutes although the client takes what it is sent: the kernel wakes who writes only once a part of megabytes has left. So it is
	// looked what is left of them. Guarded by watch.mu.
	left  int
	moved int64 // when that had last changed by leastTaken, since watch.epoch
}

// leastTaken is what a client has to take to be seen to take something: with a byte now and then it would keep its place for ever.
const leastTaken = 32 << 10

// waits returns since when the client has taken nothing of what is being written; 0: nothing is. The caller holds watch.mu.
func (x *exchange) waits() int64 {
	at := x.writing.Load()
	if at != 0 {
		at = max(at, x.moved)
	}
	return at
}

// passed is a deadline that has passed.
var passed = time.Unix(1, 0)

func newWatch(p Patience) *watch {
	return &watch{Patience: p, epoch: time.Now(), queued: queued, running: make(map[*exchange]struct{})}
}

func (w *watch) now() int64 { return int64(time.Since(w.epoch)) + 1 }

// begin notes a new exchange; nil if there are most already, and none of them is one that dismiss ends. 0: no bound.
func (w *watch) begin(rc *http.ResponseController, conn net.Conn, most int) *exchange {
	x := &exchange{w: w, rc: rc, conn: conn}
	w.mu.Lock()
	defer w.mu.Unlock()
	if most > 0 && len(w.running) >= most && w.dismissOne() == nil {
		return nil
	}
	w.running[x] = struct{}{}
	return x
}

// end forgets an exchange. What net/http has buffered of the answer is written after it, and gets a deadline that net/http takes back.
func (x *exchange) end() {
	x.w.mu.Lock()
	delete(x.w.running, x)
	x.w.mu.Unlock()
	// A connection that knows no deadlines, or is closed, has nothing to bound.
	_ = x.rc.SetWriteDeadline(time.Now().Add(x.w.Take))
}

// run looks after the requests until ctx ends.
func (w *watch) run(ctx context.Context) {
	tick := time.NewTicker(max(min(w.Send, w.Take)/8, time.Millisecond))
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			w.look()
		case <-ctx.Done():
			return
		}
	}
}

func (w *watch) look() {
	now := w.now()
	w.mu.Lock()
	defer w.mu.Unlock()
	for x := range w.running {
		cut(&x.reading, now-int64(w.Send), x.rc.SetReadDeadline)
		if x.conn != nil && x.writing.Load() != 0 {
			if left := w.queued(x.conn); max(left-x.left, x.left-left) >= leastTaken {
				x.left, x.moved = left, now
			}
		}
		if x.waits() < now-int64(w.Take) {
			cut(&x.writing, now-int64(w.Take), x.rc.SetWriteDeadline)
		}
	}
}

// cut ends the call that began at at if it began before limit, unless it ends by itself in this moment.
func cut(at *atomic.Int64, limit int64, set func(time.Time) error) {
	began := at.Load()
	if began == 0 || began >= limit {
		return
	}
	_ = set(passed) // as in end
	if at.Load() != began {
		_ = set(time.Time{})
	}
}

// relieve is Server.Relieve.
func (w *watch) relieve() bool {
	limit := w.now() - int64(w.Crowded)
	w.mu.Lock()
	defer w.mu.Unlock()
	var longest *exchange
	for x := range w.running {
		if at := x.waits(); at != 0 && at < limit {
			longest, limit = x, at
		}
	}
	if longest == nil {
		return false
	}
	delete(w.running, longest) // it is on its way out: the next call finds another
	_ = longest.rc.SetWriteDeadline(passed)
	return true
}

// dismiss ends the exchange that was answered the longest ago, and whose client still sends: strangers could hold every place so. ok: there
// was one; conn is its connection, which the caller closes, nil if that has others.
func (w *watch) dismiss() (conn net.Conn, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	x := w.dismissOne()
	if x == nil {
		return nil, false
	}
	return x.conn, true
}

// dismissOne is dismiss, with w.mu held.
func (w *watch) dismissOne() (longest *exchange) {
	var since int64
	for x := range w.running {
		if at := x.answered.Load(); at != 0 && (longest == nil || at < since) {
			longest, since = x, at
		}
	}
	if longest != nil {
		delete(w.running, longest) // as in relieve
		longest.hurry.Store(true)
		_ = longest.rc.SetReadDeadline(passed)
	}
	return longest
}
