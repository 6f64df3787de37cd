// Package lockclock determines when the retention period of a locked object has ended.
//
// Setting a machine's wall clock ahead would end locks early, so retention is measured in a
// separate lock time. A control plane document stores the lock time and the latest date until which
// any object may be retained:
//
//   - While any object may be retained, lock time advances with the monotonic clocks of the running
//     processes. Wall clock changes and downtime of the whole cluster do not count.
//   - While no object is retained, nothing is written, and the next lock restarts lock time from
//     the wall clock. In a cluster, that is the time on which most nodes agree.
//   - While a bucket has a started undo window, its objects count as retained. The leader keeps
//     extending the covered date. If that fails for too long, lock time stops, but never restarts.
//
// Each process computes lock time as the stored value plus the time elapsed locally since it read
// that value. The leader saves lock time periodically, so that a full restart loses little. A
// process that has missed an update has an earlier lock time, never a later one.
//
// Invariants:
//
//   - Lock time never decreases in any process, unless the operator sets it back (SetBack).
//   - Lock time never exceeds the wall clock reading when no object was last retained, plus the
//     time elapsed since.
//   - A version is written with a retention date only after the document covers that date (Cover).
//     A process that has not seen that update therefore reports the version as locked.
//
// If all clocks are ahead when lock time restarts, it keeps that error. Package object, which
// decides which versions are locked, therefore also waits for the wall clock.
package lockclock

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
)

const (
	collection = "lock"
	document   = "time"

	writeEvery    = time.Hour   // interval for saving lock time while any object is retained
	checkInterval = time.Minute // interval for checking whether a save is due
	// idleDelay is how much longer a save waits while the drives should stay asleep.
	idleDelay = 24 * time.Hour
	// coverMargin is the margin that Cover adds to a retention date. With this margin, a bucket's
	// default retention causes only one write of the document per day.
	coverMargin = 24 * time.Hour
	tries       = 16 // retries after a conflicting write
	lastWrite   = 2 * time.Second
)

// Control is the part of the control plane that a Clock uses. *cluster.Control implements it.
type Control interface {
	State() *cluster.State
	PutDocument(ctx context.Context, d cluster.Document) (cluster.Document, error)
	Refresh(ctx context.Context) error
	Leads() bool
}

// Clock tracks lock time in one process. It is safe for concurrent use.
type Clock struct {
	// Idle, if set, reports whether the drives should stay asleep. The hourly save then waits. The
	// argument is the control plane revision of the last save. Set Idle before calling Run.
	Idle func(saved uint64) bool
	// AllNodesOnline reports whether every storage node is reachable. If nil, they are assumed to be.
	// Set it before calling Run.
	AllNodesOnline func() bool

	c   documents
	log *slog.Logger
	// wall returns the time from which lock time may restart.
	wall func(context.Context) (time.Time, error)
	// passed returns the elapsed time according to a monotonic clock.
	passed func() time.Duration
	// keepsRunning reports whether lock time must not restart, even after the covered date.
	keepsRunning func() bool
	hasLeader    func() bool
	hasPeers     func() bool // reports whether other processes share the control plane

	// Only Run uses these two fields. See followReadings.
	isGateway   bool
	oldRevision uint64

	mu       sync.Mutex // guards the fields below
	revision uint64     // revision of the last document read
	written  reading    // content of that document
	known    reading
	// at is the monotonic time (the result of k.passed) at which lock time had the value
	// k.known.time.
	at              time.Duration
	latestUncovered time.Time // latest retention date reported to Uncovered
	// syncedAt is the monotonic time from which no peer's lock time is more than syncMargin ahead.
	// It is never until synchronize has succeeded.
	syncedAt time.Duration
	// isConfirmed is true once this process has had the latest reading. Before that, it cannot tell its
	// own downtime from that of the whole cluster.
	isConfirmed bool
	// fullChecks counts the consecutive checks at which all storage nodes were online, up to
	// requiredFullChecks. It is 0 while there is no leader or no undo window.
	fullChecks int
}

// documents is a narrower form of Control that is easier to fake in the model test.
type documents interface {
	read() cluster.Document
	write(ctx context.Context, d cluster.Document) (cluster.Document, error)
	refresh(ctx context.Context) error
	leads() bool
}

type control struct{ Control }

func (c control) read() cluster.Document {
	d, _ := c.State().Document(collection, document)
	return d
}
func (c control) write(ctx context.Context, d cluster.Document) (cluster.Document, error) {
	return c.PutDocument(ctx, d)
}
func (c control) refresh(ctx context.Context) error { return c.Refresh(ctx) }
func (c control) leads() bool                       { return c.Leads() }

// agreeingControl is a Control that compares the clocks of the nodes, as *cluster.Control does.
type agreeingControl interface {
	AgreedTime(ctx context.Context) (time.Time, error)
}

// New returns the Clock for a process.
func New(c Control, log *slog.Logger) *Clock {
	began := time.Now()
	k := newClock(control{c}, time.Now, func() time.Duration { return time.Since(began) })
	k.log = log
	if agreeing, ok := c.(agreeingControl); ok {
		k.wall = agreeing.AgreedTime
	}
	if led, ok := c.(leaderControl); ok {
		k.hasLeader = led.HasLeader
	}
	k.keepsRunning = func() bool { return hasStartedUndoWindow(c.State()) }
	k.hasPeers = func() bool { return len(c.State().Nodes()) > 1 }
	return k
}

func newClock(c documents, wall func() time.Time, passed func() time.Duration) *Clock {
	k := &Clock{c: c, log: slog.New(slog.DiscardHandler), passed: passed, syncedAt: never}
	k.wall = func(context.Context) (time.Time, error) { return wall(), nil }
	k.keepsRunning = func() bool { return false }
	k.hasLeader = func() bool { return true }
	k.hasPeers = func() bool { return false }
	k.Now()
	return k
}

// A reading is the content of the control plane document that stores lock time. Its times are in
// Unix milliseconds.
type reading struct {
	time    int64 // lock time when the document was written
	covered int64 // No object is retained beyond this time.
	// setBack rises whenever the operator sets lock time back. It is 0 before the first time.
	setBack uint64
}

// isIdle reports whether no object is retained at the lock time now. Only then may lock time
// restart from the wall clock.
func (r reading) isIdle(now int64) bool { return now >= r.covered }

// Now returns this process's lock time. Retention periods that end at or before it have expired. If
// the process knows of no lock, Now returns the Unix epoch.
func (k *Clock) Now() time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	return time.UnixMilli(k.now()).UTC()
}

// now returns lock time, after reloading the document if it has changed. The caller holds mu.
func (k *Clock) now() int64 {
	if d := k.c.read(); d.Revision != k.revision {
		k.learn(d)
	}
	return k.estimate()
}

// estimate returns the current lock time: the last reading plus the time elapsed since. The result
// does not advance past the latest retention date that the reading covers. After that date, a new
// lock may have restarted lock time from a different value. The caller holds mu.
func (k *Clock) estimate() int64 {
	return min(k.known.time+(k.passed()-k.at).Milliseconds(), max(k.known.covered, k.known.time))
}

// learn adopts the content of a document. It moves lock time backward only if the operator has done
// so. The caller holds mu.
func (k *Clock) learn(d cluster.Document) {
	next, err := decode(d.Value)
	if err != nil {
		k.log.Error("failed to read the Object Lock clock from the control plane; retained objects stay locked", "err", err)
		return
	}
	k.written = next
	switch {
	case next.setBack == k.known.setBack:
		next.time = max(next.time, k.estimate())
	case next.setBack < k.known.setBack: // The control plane was recovered from an older copy.
		next.time = min(next.time, k.estimate())
		next.setBack = k.known.setBack
	}
	k.known, k.at, k.revision = next, k.passed(), d.Revision
}

// Cover ensures that lock time keeps advancing on every process until the given date. Call it
// before writing a version with that retention date.
func (k *Clock) Cover(ctx context.Context, until time.Time) error {
	const op = "lockclock.Cover"
	if !until.Truncate(time.Millisecond).After(k.Covered()) {
		return nil
	}
	if !k.Now().Before(k.Covered()) { // A restart must not overlook a new undo window.
		if err := k.c.refresh(ctx); err != nil {
			return errs.Wrap(op, err)
		}
	}
	wall, disputed := k.wall(ctx)
	var restarted bool
	err := k.change(ctx, func(r reading, now int64) (*reading, error) {
		restarted = false
		switch {
		case until.UnixMilli() <= r.covered:
			return nil, nil
		case !r.isIdle(now), r.covered != 0 && k.keepsRunning():
			r.time = now
		case disputed != nil: // A start in the past would be permanent.
			return nil, errs.E(op, errs.Unavailable,
				"cannot start the Object Lock clock, because "+errs.Public(disputed)+"; correct the system clocks")
		default:
			// No object is retained, so a wall clock that is set ahead cannot end a lock early.
			r.time = max(now, wall.UnixMilli())
			restarted = true
		}
		r.covered = until.Add(coverMargin).UnixMilli()
		return &r, nil
	})
	if err == nil && restarted { // Every peer starts from this reading.
		k.setSyncedAt(k.passed())
	}
	return errs.Wrap(op, err)
}

// change updates the document with the result of f, unless that is nil. f receives the current
// reading and lock time. change retries on conflicts.
func (k *Clock) change(ctx context.Context, f func(r reading, now int64) (*reading, error)) error {
	for i := 0; ; i++ {
		k.mu.Lock()
		now := k.now()
		next, err := f(k.known, now)
		revision := k.revision
		k.mu.Unlock()
		if next == nil || err != nil {
			return err
		}
		d := cluster.Document{Collection: collection, Key: document, Revision: revision, Value: next.encode()}
		written, err := k.c.write(ctx, d)
		if err == nil {
			k.mu.Lock()
			defer k.mu.Unlock()
			k.isConfirmed = true
			if written.Revision > k.revision {
				k.learn(written)
			}
			return nil
		}
		if !errs.Is(err, errs.Stale) || i == tries {
			return err
		}
		if err := k.c.refresh(ctx); err != nil {
			return err
		}
	}
}

// Uncovered reports the retention date of a stored version to the Clock. If Cover has not recorded
// a date that late, Run later calls Cover for this date.
//
// Such a version can exist after the control plane was recovered from an older copy of its state.
// Without this call, lock time would stop before the date, and the retention would never end.
func (k *Clock) Uncovered(until time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.now(); until.UnixMilli() > k.known.covered && until.After(k.latestUncovered) {
		k.latestUncovered = until
	}
}

// Run saves lock time periodically until ctx is canceled, and then once more, so that a restart
// loses less than a minute.
func (k *Clock) Run(ctx context.Context) {
	t := time.NewTicker(checkInterval)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			every := writeEvery
			if k.Idle != nil && k.Idle(k.c.read().Revision) {
				every += idleDelay
			}
			k.tick(ctx, every)
		case <-ctx.Done():
			last, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastWrite)
			defer cancel()
			k.tick(last, checkInterval)
			return
		}
	}
}

// tick calls Cover for the date reported to Uncovered, if any, and synchronizes with the peers. On
// the leader, it then saves lock time in three cases: lock time has advanced by at least the given
// interval since the last save, the last retention period has ended since the last save, or the
// document has lost a set-back.
func (k *Clock) tick(ctx context.Context, every time.Duration) {
	k.mu.Lock()
	latestUncovered := k.latestUncovered
	k.latestUncovered = time.Time{}
	k.mu.Unlock()
	var err error
	if !latestUncovered.IsZero() {
		err = k.Cover(ctx, latestUncovered)
	}
	if err == nil {
		err = k.synchronize(ctx)
	}
	if err == nil && k.c.leads() {
		err = k.change(ctx, func(r reading, now int64) (*reading, error) {
			over := r.isIdle(now) && k.written.time < r.covered
			if !over && now-k.written.time < every.Milliseconds() && k.written.setBack == r.setBack {
				return nil, nil
			}
			r.time = now
			return &r, nil
		})
	}
	if err != nil {
		k.log.Debug("failed to save the Object Lock clock; if the whole cluster stops now, the time since the last save will not count toward retention periods, so objects will stay locked longer", "err", err)
	}
}

var format = fields.Format{Op: "lockclock.decode", Malformed: errs.Corrupt}

// encode returns the document. Field 1 is the lock time and field 2 the covered date, each as eight
// bytes of Unix milliseconds. Field 3 is setBack. It is omitted if it is 0, and needs cluster
// version 6.
func (r reading) encode() []byte {
	b := fields.AppendFixed(nil, 1, uint64(r.time))
	b = fields.AppendFixed(b, 2, uint64(r.covered))
	return fields.AppendUint(b, 3, r.setBack)
}

func decode(b []byte) (r reading, err error) {
	f := fields.Read(&format, b)
	for f.Next() {
		switch f.Num {
		case 1:
			r.time = int64(f.Fixed())
		case 2:
			r.covered = int64(f.Fixed())
		case 3:
			r.setBack = f.Uint64()
		default:
			f.Unknown()
		}
	}
	return r, f.Err()
}
