package disk

import (
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// lookEvery is how often compactions looks whether a compaction that waits may run beside others.
const lookEvery = 100 * time.Millisecond

// openFirst is how long a store that was just opened compacts nothing, unless much is written to it. After a crash all stores of the process have
// compactions to begin anew, which took most of its time until it could serve.
const openFirst = 5 * time.Second

// compactions has a record store run as many compactions at a time as the store allows itself, like Pebble's own scheduler. That
// one looks ten times a second whether more are allowed, also when there is nothing to compact: on an idle store that is most of
// what happens. This one looks only while a compaction waits.
//
// It implements pebble.CompactionScheduler, for one store, and is the handle of all its compactions.
type compactions struct {
	db   pebble.DBForCompaction // set by Register, before anything else is called
	from time.Time              // when the first may run; set by Register
	stop chan struct{}          // closed by Unregister
	look sync.WaitGroup         // the goroutine that looks

	// mu guards the fields below. It is taken after the locks of the store, and not held when the store is called, but for
	// GetAllowedWithoutPermission, which takes none.
	mu       sync.Mutex
	free     sync.Cond // granting has ended
	running  int
	refused  int // compactions, so far
	looking  bool
	granting bool
	closed   bool
}

func newCompactions() *compactions {
	c := &compactions{stop: make(chan struct{})}
	c.free.L = &c.mu
	return c
}

// Register implements pebble.CompactionScheduler.
func (c *compactions) Register(_ int, db pebble.DBForCompaction) {
	c.db, c.from = db, time.Now().Add(openFirst)
}

// early reports whether the store was just opened, and its compactions can wait. It allows more than one at a time once tables have piled up: a fast
// machine writes within a second as many as have all writes wait for a compaction.
func (c *compactions) early() bool {
	return time.Now().Before(c.from) && c.db.GetAllowedWithoutPermission() <= 1
}

// Unregister implements pebble.CompactionScheduler. The store is not called any more once it returns.
func (c *compactions) Unregister() {
	c.mu.Lock()
	c.closed = true
	close(c.stop)
	for c.granting {
		c.free.Wait()
	}
	c.mu.Unlock()
	c.look.Wait()
}

// TrySchedule implements pebble.CompactionScheduler.
func (c *compactions) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return false, nil
	}
	if !c.early() && c.db.GetAllowedWithoutPermission() > c.running {
		c.running++
		return true, c
	}
	// The store remembers that a compaction waits, and does not ask again. The next one that ends lets it run, or more are
	// allowed before.
	c.refused++
	if !c.looking {
		c.looking = true
		c.look.Go(c.watch)
	}
	return false, nil
}

// UpdateGetAllowedWithoutPermission implements pebble.CompactionScheduler. It may be called under locks of the store: who looks,
// will see.
func (c *compactions) UpdateGetAllowedWithoutPermission() {}

// watch looks until nothing waits any more.
func (c *compactions) watch() {
	ticker := time.NewTicker(lookEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-c.stop:
			return
		}
		if c.early() {
			continue
		}
		c.mu.Lock()
		refused := c.refused
		c.looking = c.grant() || c.refused != refused
		again := c.looking
		c.mu.Unlock()
		if !again {
			return
		}
	}
}

// grant lets compactions run that wait, as many as are allowed, and reports whether there may be more. The caller holds c.mu, which
// is given back meanwhile.
func (c *compactions) grant() (more bool) {
	for c.granting {
		c.free.Wait()
	}
	c.granting = true
	more = true
	for more && !c.closed && c.db.GetAllowedWithoutPermission() > c.running {
		c.mu.Unlock()
		more, _ = c.db.GetWaitingCompaction()
		more = more && c.db.Schedule(c)
		c.mu.Lock()
		if more {
			c.running++ // it may have ended by now: then Done was first
		}
	}
	c.granting = false
	c.free.Broadcast()
	return more
}

// Done implements pebble.CompactionGrantHandle: a compaction has ended.
func (c *compactions) Done() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running--
	c.grant()
}

// Started, MeasureCPU and CumulativeStats implement pebble.CompactionGrantHandle.
func (c *compactions) Started()                                          {}
func (c *compactions) MeasureCPU(pebble.CompactionGoroutineKind)         {}
func (c *compactions) CumulativeStats(pebble.CompactionGrantHandleStats) {}
