package metadata

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/stall"
	"github.com/ostraka/ostraka/placement"
)

const (
	maxQueued = 8192 // decisions waiting for one drive
	flushAt   = 256  // queued decisions that are sent without further delay
)

// Client runs register operations against the drives of each register's partition. It is safe for
// concurrent use. It starts goroutines that call drives, wait for slow drives after a quorum was
// reached, and send decisions. These goroutines exit at most one PersistTimeout after Close.
type Client struct {
	ClientConfig

	work     sync.WaitGroup
	closing  chan struct{} // closed by Close
	settling settlingWrites
	keys     keyLocks
	ordering lateRounds
	late     lateDrives
	times    responseTimes
	space    spaceReports
	shares   atomic.Pointer[shares] // cached for the layout of the last listing

	finished finishedOps
	deciders sync.Map // *decider by drive number

	mu     sync.RWMutex // guards closed
	closed bool
}

// NewClient returns a Client. It cannot fail.
func NewClient(c ClientConfig) *Client {
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Rand == nil {
		c.Rand = rand.Uint64
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	def := func(d *time.Duration, v time.Duration) {
		if *d <= 0 {
			*d = v
		}
	}
	def(&c.HedgeAfter, 20*time.Millisecond)
	def(&c.CallTimeout, 10*time.Second)
	def(&c.PersistTimeout, 60*time.Second)
	def(&c.SettleAfter, 2*time.Second)
	def(&c.FlushAfter, 4*time.Millisecond)
	if c.Attempts <= 0 {
		c.Attempts = 32
	}
	return &Client{ClientConfig: c, closing: make(chan struct{})}
}

// Close rejects new operations and sends the queued decisions. It then waits until all of the
// client's goroutines have exited or ctx is done. It does not wait for calls that a Starter runs.
//
// A decision that cannot be sent does no harm. The drive keeps the write marked as unsettled, so
// the write is checked later.
func (c *Client) Close(ctx context.Context) error {
	c.mu.Lock()
	if !c.closed {
		c.closed = true
		close(c.closing)
	}
	c.mu.Unlock()
	done := make(chan struct{})
	go func() { // exits after the last drive call, and every drive call has a timeout
		c.work.Wait()
		close(done)
	}()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return errs.Wrap("metadata.Close", ctx.Err())
	}
}

// enter registers an operation, which must finish with c.work.Done. All of the client's work
// belongs to an operation, so Close waits for all of it.
func (c *Client) enter(op string) error {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if c.closed {
		return errs.E(op, errs.Unavailable, "the client is closed")
	}
	c.work.Add(1)
	return nil
}

// header builds the message header for the drive g.Drives[pos].
func (c *Client) header(ctx context.Context, g *placement.Group, pos int, bucketEpoch uint64) Header {
	h := Header{Drive: g.Drives[pos], Partition: g.Partition, Epoch: g.Epoch, BucketEpoch: bucketEpoch}
	if d, ok := ctx.Deadline(); ok {
		h.Deadline = d.UnixNano()
	}
	return h
}

// ballot returns a new, unique ballot that is higher than the given ballot.
func (c *Client) ballot(seen Ballot) Ballot {
	now := max(c.Now().UnixMicro(), 1)
	return Ballot{Counter: max(uint64(now), seen.Counter+1), Proposer: c.Rand()}
}

var errOffline = errs.E("metadata.Client", errs.Drive, "the drive is offline")

// keyLocks serializes this process's writers of one key, which would otherwise preempt each other.
type keyLocks [64]keyStripe

// keyStripe holds the locks of the keys that hash to it.
type keyStripe struct {
	mu   sync.Mutex // guards the map and the reference counts of its entries
	held map[string]*keyLock
}

// enter locks and returns the stripe of a key.
func (all *keyLocks) enter(name string) *keyStripe {
	k := &all[xxh3.HashString(name)%uint64(len(all))]
	k.mu.Lock()
	if k.held == nil {
		k.held = map[string]*keyLock{}
	}
	return k
}

// keyLock is the lock of one key. It exists while a goroutine holds it or waits for it.
type keyLock struct {
	stripe  *keyStripe
	name    string
	turn    chan struct{} // holds one element while the lock is held
	refs    int           // number of goroutines that hold the lock or wait for it
	history keyHistory    // only the holder may use it
}

// try is like lock but does not wait. It returns nil if the key is already locked.
func (all *keyLocks) try(name string) *keyLock {
	k := all.enter(name)
	defer k.mu.Unlock()
	if k.held[name] != nil {
		return nil
	}
	l := &keyLock{stripe: k, name: name, turn: make(chan struct{}, 1), refs: 1}
	l.turn <- struct{}{}
	k.held[name] = l
	return l
}

// lock waits for the key's lock. The caller must unlock the result exactly once.
func (all *keyLocks) lock(ctx context.Context, name string) (*keyLock, error) {
	k := all.enter(name)
	l := k.held[name]
	if l == nil {
		l = &keyLock{stripe: k, name: name, turn: make(chan struct{}, 1)}
		k.held[name] = l
	}
	l.refs++
	k.mu.Unlock()

	select {
	case l.turn <- struct{}{}:
		return l, nil
	default:
	}
	select {
	case l.turn <- struct{}{}:
		return l, nil
	case <-ctx.Done():
		l.leave()
		return nil, errs.Wrap("metadata.Client", ctx.Err())
	}
}

func (l *keyLock) unlock() {
	<-l.turn
	l.leave()
}

func (l *keyLock) leave() {
	l.stripe.mu.Lock()
	defer l.stripe.mu.Unlock()
	l.refs--
	if l.refs == 0 {
		delete(l.stripe.held, l.name)
	}
}

// queued returns the number of goroutines that hold the lock or wait for it.
func (l *keyLock) queued() int {
	l.stripe.mu.Lock()
	defer l.stripe.mu.Unlock()
	return l.refs
}

// decider queues the Decide messages for one drive and sends them in batches, one batch at a time.
type decider struct {
	c     *Client
	drive uint16
	full  chan struct{} // wakes the sender when a batch is complete

	mu      sync.Mutex // guards the fields below
	queue   []*pending
	running bool
}

// pending is a queued decision. Once the decision has been sent, changes to d no longer reach the
// drive.
type pending struct {
	d    Decision
	sent bool
}

func (c *Client) decider(drive uint16) *decider {
	d, ok := c.deciders.Load(drive)
	if !ok {
		d, _ = c.deciders.LoadOrStore(drive, &decider{c: c, drive: drive, full: make(chan struct{}, 1)})
	}
	return d.(*decider)
}

// add queues m without blocking. If the queue is full, the decision is dropped. That is safe:
// without the decision, the drive keeps the write marked as unsettled, so the write is checked
// later.
func (d *decider) add(m Decision) *pending {
	p := &pending{d: m}
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.queue) >= maxQueued {
		p.sent = true
		return p
	}
	d.queue = append(d.queue, p)
	if len(d.queue) == flushAt {
		select {
		case d.full <- struct{}{}:
		default:
		}
	}
	if !d.running {
		d.running = true
		d.c.work.Go(d.run)
	}
	return p
}

// settle adds to the queued decision p the indexes of the members that are missing the write. If p
// was already sent, it queues another decision.
//
// The argument settled is true if the list of missing members is complete. The drive then records
// those members in a repair row. It can also remove its unsettled mark, which is the reminder to
// check the write.
func (d *decider) settle(p *pending, missing []uint8, settled bool) {
	if !settled && len(missing) == 0 {
		return
	}
	d.mu.Lock()
	p.d.Missing, p.d.Settled = missing, settled
	again := p.sent
	m := p.d
	d.mu.Unlock()
	if again {
		d.add(m)
	}
}

func (d *decider) run() {
	timer := time.NewTimer(d.c.FlushAfter)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-d.full:
		case <-d.c.closing:
		}
		d.mu.Lock()
		batch := d.queue
		d.queue = nil
		for _, p := range batch {
			p.sent = true
		}
		list := make([]Decision, len(batch))
		for i, p := range batch {
			list[i] = p.d
		}
		if len(list) == 0 {
			d.running = false
			d.mu.Unlock()
			return
		}
		d.mu.Unlock()
		d.send(list)
		timer.Reset(d.c.FlushAfter)
	}
}

func (d *decider) send(list []Decision) {
	rep, ok := d.c.Replicas.Replica(d.drive)
	if !ok {
		return
	}
	ctx, cancel := stall.WithTimeout(context.Background(), d.c.CallTimeout)
	defer cancel()
	// While all members are online, a call waits for only a few syncs regardless of its size. One call
	// for the whole queue therefore keeps up with many writers.
	if err := rep.Decide(ctx, list); err != nil {
		d.c.Logger.Debug("failed to notify a drive of committed writes", "drive", d.drive, "count", len(list), "err", err)
	}
}
