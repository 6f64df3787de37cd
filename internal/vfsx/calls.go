package vfsx

import (
	"errors"
	"strings"
	"sync/atomic"
	"time"
)

// callKind groups the file system calls whose progress is measured together. The kinds are separate
// because the kernel's caches complete some of them even while the disk hangs.
type callKind uint8

const (
	readCall callKind = iota
	lookupCall
	writeCall
	syncCall
	checkCall // a periodic check of the drive; see WrapChecks
	// otherCall never counts as a stall. It includes directory listings, which can take minutes on a
	// working disk.
	otherCall
	callKinds
)

// ErrFenced is the error of a modification after Calls.Fence.
var ErrFenced = errors.New("the drive is closed")

// Calls counts the file system calls of one drive, in order to detect that its disk hangs. Counting
// takes no lock and does not read the clock.
type Calls struct {
	root string
	// The second set of counters is for paths outside root, because a metadata disk can hang or work
	// independently of the drive's own disk.
	counters [2][callKinds]callCounter
	fenced   atomic.Bool
}

type callCounter struct {
	started, returned atomic.Uint64

	// Only Poll uses these fields.
	wasPending   bool
	lastReturned uint64
	waited       time.Duration
}

// Stall is how long calls have been pending while no call of the same kind has returned.
type Stall struct {
	Reads  time.Duration // of the calls that modify nothing
	Writes time.Duration // of modifications and syncs
}

// Longest returns the longer of the two durations.
func (s Stall) Longest() time.Duration { return max(s.Reads, s.Writes) }

// NewCalls returns the counters for the drive in the directory root.
func NewCalls(root string) *Calls { return &Calls{root: strings.TrimSuffix(root, "/")} }

// Poll returns the current stall. One goroutine must call it once per interval. Poll adds up these
// intervals instead of reading the clock, so the time for which the process or the machine is
// suspended does not count.
func (c *Calls) Poll(interval time.Duration) (stall Stall) {
	for disk := range c.counters {
		for kind := range otherCall {
			waited := c.counters[disk][kind].poll(interval)
			if kind == writeCall || kind == syncCall {
				stall.Writes = max(stall.Writes, waited)
			} else {
				stall.Reads = max(stall.Reads, waited)
			}
		}
	}
	return stall
}

func (n *callCounter) poll(interval time.Duration) time.Duration {
	returned := n.returned.Load()
	if n.wasPending && returned == n.lastReturned {
		n.waited += interval
		return n.waited
	}
	n.wasPending = n.started.Load() > returned
	n.lastReturned = returned
	n.waited = 0
	return 0
}

// Pending returns the number of calls that have not returned.
func (c *Calls) Pending() (pending int) {
	for disk := range c.counters {
		for kind := range callKinds {
			n := &c.counters[disk][kind]
			returned := n.returned.Load()
			pending += int(n.started.Load() - returned)
		}
	}
	return pending
}

// Fence makes every later modification fail with ErrFenced. Once Pending has then returned 0, nothing
// that uses c can change the drive again.
func (c *Calls) Fence() { c.fenced.Store(true) }

// diskCalls counts the calls to one disk.
type diskCalls struct {
	counters *[callKinds]callCounter
	fenced   *atomic.Bool
	// checks makes all calls that modify nothing count as checkCall.
	checks bool
}

// at returns the counters of the disk that has the named file.
func (c *Calls) at(name string) diskCalls {
	if rest, ok := strings.CutPrefix(name, c.root); ok && (rest == "" || rest[0] == '/') {
		return diskCalls{counters: &c.counters[0], fenced: &c.fenced}
	}
	return diskCalls{counters: &c.counters[1], fenced: &c.fenced}
}

// count runs one call of the given kind.
func count[T any](d diskCalls, kind callKind, call func() (T, error)) (T, error) {
	modifies := kind == writeCall || kind == syncCall
	if d.checks && !modifies {
		kind = checkCall
	}
	n := &d.counters[kind]
	n.started.Add(1) // This precedes the test of the fence, so Pending cannot miss a modification.
	defer n.returned.Add(1)
	if modifies && d.fenced.Load() {
		var zero T
		return zero, ErrFenced
	}
	return call()
}

// run is like count, for a call that returns only an error.
func (d diskCalls) run(kind callKind, call func() error) error {
	_, err := count(d, kind, func() (struct{}, error) { return struct{}{}, call() })
	return err
}
