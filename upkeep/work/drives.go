package work

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/stall"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

// minBytesPerSecond is the rate in bytes per second below which a drive counts as hung.
const minBytesPerSecond = 1 << 20

// Drives looks up local and remote drives by number. Shards returns false if the drive is known to
// be offline.
type Drives interface {
	Shards(num uint16) (node.Drive, bool)
}

// BoundedDrives gives background work access to the drives, with a timeout on every call. A drive
// that exceeds the timeout counts as offline until the pass has ended and the call has returned.
type BoundedDrives struct {
	All     Drives
	Open    func() []node.Drive // the local drives
	Timeout time.Duration       // per call, plus one second per MiB and the time that a slow link takes
	log     *slog.Logger

	mu    sync.Mutex      // guards the fields below
	late  map[uint16]bool // drives that timed out in this pass
	stuck map[uint16]int  // calls that have timed out and not returned
	// running counts the goroutines of calls. A sync.WaitGroup would panic if a call began during Wait.
	running int
	idle    chan struct{} // closed when running drops to 0; nil unless Wait is waiting
}

// NewBoundedDrives returns a BoundedDrives. The argument open is a function that returns the local
// drives that are in service.
func NewBoundedDrives(all Drives, open func() []node.Drive, timeout time.Duration, log *slog.Logger) *BoundedDrives {
	return &BoundedDrives{All: all, Open: open, Timeout: timeout, log: log, late: make(map[uint16]bool), stuck: make(map[uint16]int)}
}

// Bound returns the timeout for a call that processes size bytes.
func (b *BoundedDrives) Bound(size int64) time.Duration {
	// integer arithmetic would overflow at 9 GB
	return b.Timeout + time.Duration(float64(size)/minBytesPerSecond*float64(time.Second))
}

// Drive returns a drive whose calls have timeouts. It returns false if the drive is offline or
// timed out in this pass. A drive that timed out also counts as offline in later passes, until the
// abandoned call returns. A hung drive therefore accumulates only the calls that began around its first
// timeout.
func (b *BoundedDrives) Drive(num uint16) (node.Drive, bool) {
	b.mu.Lock()
	away := b.late[num] || b.stuck[num] > 0
	b.mu.Unlock()
	if away {
		return nil, false
	}
	d, ok := b.All.Shards(num)
	if !ok {
		return nil, false
	}
	return node.Supervised(d, b.supervise), true
}

// Replica is like Drive but returns a metadata.Replica.
func (b *BoundedDrives) Replica(num uint16) (metadata.Replica, bool) {
	if d, ok := b.Drive(num); ok {
		return d, true
	}
	return nil, false
}

// Local returns the responsive local drives, with timeouts.
func (b *BoundedDrives) Local() (out []node.Drive) {
	for _, d := range b.Open() {
		b.mu.Lock()
		away := b.late[d.Num()] || b.stuck[d.Num()] > 0
		b.mu.Unlock()
		if !away {
			out = append(out, node.Supervised(d, b.supervise))
		}
	}
	return out
}

// ShardsMarks returns the ShardsMark of each drive, or nil if any drive is not local.
func ShardsMarks(drives []node.Drive) (marks []disk.ShardsMark) {
	for _, d := range drives {
		status, ok := node.LocalStatusOf(d)
		if !ok {
			return nil
		}
		marks = append(marks, status.ShardsMark())
	}
	return marks
}

// InService reports whether a drive is in service, regardless of timeouts.
func (b *BoundedDrives) InService(num uint16) bool {
	_, ok := b.All.Shards(num)
	return ok
}

// Wait blocks until all abandoned calls have returned or ctx is done. Call it after the background
// jobs have stopped. Other calls, such as a query of the usage, may begin while it waits.
func (b *BoundedDrives) Wait(ctx context.Context) error {
	b.mu.Lock()
	if b.running == 0 {
		b.mu.Unlock()
		return nil
	}
	if b.idle == nil {
		b.idle = make(chan struct{})
	}
	idle := b.idle
	b.mu.Unlock()

	select {
	case <-idle:
		return nil
	case <-ctx.Done():
		return errs.Wrap("work.Wait", ctx.Err())
	}
}

// spawn runs f on a goroutine for which Wait waits.
func (b *BoundedDrives) spawn(f func()) {
	b.mu.Lock()
	b.running++
	b.mu.Unlock()

	go func() {
		f()

		b.mu.Lock()
		defer b.mu.Unlock()
		b.running--
		if b.running == 0 && b.idle != nil {
			close(b.idle)
			b.idle = nil
		}
	}()
}

// NewPass clears the set of drives that timed out.
func (b *BoundedDrives) NewPass() {
	b.mu.Lock()
	defer b.mu.Unlock()
	clear(b.late)
}

// Late records a timeout. The drive counts as offline for the rest of the pass.
func (b *BoundedDrives) Late(num uint16) {
	b.mu.Lock()
	b.late[num] = true
	b.mu.Unlock()
	b.log.Warn("a drive is not responding in time and is treated as offline", "drive", num)
}

// Stopwatch measures the time spent waiting for the rate limiter, so that timeouts can exclude it.
type Stopwatch struct {
	mu     sync.Mutex // guards the fields below
	in     int        // callers that are waiting now
	since  time.Time  // when the first of them started waiting
	waited time.Duration
}

// Pausing wraps a rate-limiting function, so that the Stopwatch measures the time spent in that
// function.
func (s *Stopwatch) Pausing(throttle func(context.Context, int) error) func(context.Context, int) error {
	if throttle == nil {
		return nil
	}
	return func(ctx context.Context, n int) error {
		s.mu.Lock()
		if s.in++; s.in == 1 {
			s.since = time.Now()
		}
		s.mu.Unlock()
		defer func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			if s.in--; s.in == 0 {
				s.waited += time.Since(s.since)
			}
		}()
		return throttle(ctx, n)
	}
}

// Take returns the waiting time since the previous call.
func (s *Stopwatch) Take() (d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	d, s.waited = s.waited, 0
	if s.in > 0 {
		now := time.Now()
		d, s.since = d+now.Sub(s.since), now
	}
	return d
}

// StartTimeout calls expire once the given time has passed, unless stop is called first. It does not
// count the time that s measures, or that slow links delay the requests of the returned context.
func (s *Stopwatch) StartTimeout(ctx context.Context, limit time.Duration, expire func()) (_ context.Context, stop func()) {
	timer := new(stall.Timer)
	ctx = timer.Attach(ctx)
	var mu sync.Mutex // guards stopped, so that the timer does not restart afterwards
	stopped := false
	var check func()
	check = func() {
		mu.Lock()
		defer mu.Unlock()
		switch more := s.Take(); {
		case stopped:
		case more > 0:
			timer.AfterFunc(more, check)
		default:
			expire()
		}
	}
	timer.AfterFunc(limit, check)

	return ctx, func() {
		mu.Lock()
		defer mu.Unlock()
		stopped = true
		timer.Stop()
	}
}

// supervise implements node.Supervisor. It abandons a call after a timeout that grows with the call's
// size, and excludes the time spent in its throttle.
func (b *BoundedDrives) supervise(ctx context.Context, call node.Call) error {
	callCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	throttled := new(Stopwatch)
	expired := make(chan struct{})
	callCtx, stop := throttled.StartTimeout(callCtx, b.Bound(call.Size), func() { close(expired) })
	done := make(chan struct{})
	b.spawn(func() {
		defer close(done)
		defer stop()
		call.Run(callCtx, throttled.Pausing(call.Throttle))
	})

	select {
	case <-done:
		return nil
	case <-ctx.Done():
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			b.abandon(call, done)
		} else {
			// A quorum read cancels its slowest calls, which says nothing about the health of their drives.
			b.spawn(func() { b.awaitCanceled(call, done, expired) })
		}
		return errs.Wrap("work.drive", ctx.Err())
	case <-expired:
		b.Late(call.Drive)
		b.abandon(call, done)
		return errs.E("work.drive", errs.Timeout, "the drive did not respond in time")
	}
}

// awaitCanceled discards the result of a canceled call. It abandons the call if its timeout expires first.
func (b *BoundedDrives) awaitCanceled(call node.Call, done, expired <-chan struct{}) {
	select {
	case <-expired:
		b.abandon(call, done)
	case <-done:
		if call.Discard != nil {
			call.Discard()
		}
	}
}

// abandon makes a call's drive count as offline until done is closed, and then discards the result.
func (b *BoundedDrives) abandon(call node.Call, done <-chan struct{}) {
	b.mu.Lock()
	b.stuck[call.Drive]++
	b.mu.Unlock()
	b.spawn(func() {
		<-done
		if call.Discard != nil {
			call.Discard()
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		b.stuck[call.Drive]--
		if b.stuck[call.Drive] == 0 {
			delete(b.stuck, call.Drive)
		}
	})
}

// Members returns the layout's drives that are online, and the numbers of those that are offline.
// An offline drive is omitted if it is neither a member of a partition nor the source of a move. An
// example is a new drive that is not formatted yet.
func (b *BoundedDrives) Members(l *placement.Layout) (here []node.Drive, away []uint16) {
	for _, m := range l.Drives() {
		if d, ok := b.Drive(m.Num); ok {
			here = append(here, d)
		} else if Placed(l, m.Num) {
			away = append(away, m.Num)
		}
	}
	return here, away
}

// Placed reports whether a drive is a member of any partition or the source of a move.
func Placed(l *placement.Layout, num uint16) bool {
	return len(l.PartitionsOf(num)) > 0 || len(l.MovesFrom(num)) > 0
}

// IsFull reports whether a local drive is full.
func (b *BoundedDrives) IsFull(ctx context.Context, d node.Drive) bool {
	status, ok := node.LocalStatusOf(d)
	if !ok {
		return false
	}
	var info disk.DriveInfo
	err := b.supervise(ctx, node.Call{Drive: d.Num(), Run: func(context.Context, node.Throttle) { info = status.Info() }})
	return err == nil && info.State == disk.StateFull
}
