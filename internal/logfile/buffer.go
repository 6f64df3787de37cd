package logfile

import (
	"bytes"
	"errors"
	"io"
	"sync"
	"time"
)

// Buffer limits.
const (
	maxBuffered = 4 << 20                // maximum buffered bytes; further lines are dropped
	gather      = 100 * time.Millisecond // minimum interval between writes, unless a caller waits
	retryEvery  = time.Second            // interval between attempts after a write has failed
	closeWait   = 3 * time.Second        // how long Close waits for the destination

	// BlockedAfter is the duration from which a write that has not returned counts as a problem.
	BlockedAfter = 10 * time.Second
)

var (
	// ErrOverrun reports that lines were dropped because the buffer was full.
	ErrOverrun = errors.New("the log destination is too slow or unwritable, so lines were dropped")
	// ErrBlocked reports that the destination does not accept data, as if its reader had stopped.
	ErrBlocked = errors.New("the log destination does not accept data")
)

// Buffer writes lines to a destination from a background goroutine, which runs until Close. While the
// destination is blocked or its writes fail, the Buffer keeps a bounded number of lines, and drops newer ones
// as a whole. It is safe for concurrent use.
type Buffer struct {
	to   io.WriteCloser
	wait time.Duration                 // how long Write waits for the destination
	fail func(err error, lines uint64) // reports lost lines, in batches
	wake chan struct{}
	stop chan struct{}
	done chan struct{}

	mu      sync.Mutex // guards all below
	buf     []byte
	next    *attempt  // the write that will include buf
	writing []byte    // the lines of the running write
	started time.Time // of the running write; zero if there is none
	err     error     // of the last write
	behind  bool      // A caller has stopped waiting, and the destination has not caught up since.
	dropped uint64    // since the last call to fail
	lost    uint64    // total
	closed  bool
}

// attempt is one write to the destination.
type attempt struct {
	done chan struct{}
	err  error // valid once done is closed
}

// NewBuffer returns a Buffer for Line. It closes the destination on Close. fail is called with the cause and
// number of lost lines, once the destination works again or the Buffer is closed.
func NewBuffer(to io.WriteCloser, fail func(err error, lines uint64)) *Buffer {
	return NewWaitingBuffer(to, 0, fail)
}

// NewWaitingBuffer is like NewBuffer, but returns a Buffer for Write, which waits for up to the given time.
func NewWaitingBuffer(to io.WriteCloser, wait time.Duration, fail func(err error, lines uint64)) *Buffer {
	b := &Buffer{
		to:   to,
		wait: wait,
		fail: fail,
		wake: make(chan struct{}, 1),
		stop: make(chan struct{}),
		done: make(chan struct{}),
		next: &attempt{done: make(chan struct{})},
	}
	go b.run()
	return b
}

// Line adds a line. appendTo must append the line, including a final line feed, to its argument. It
// is not called if the buffer is full. It runs under the buffer's lock, so it must neither block
// nor retain the slice.
func (b *Buffer) Line(appendTo func([]byte) []byte) {
	_, _ = b.add(appendTo) // A dropped line is counted.
}

// add adds a line. It returns the write to wait for, or the reason why waiting is pointless.
func (b *Buffer) add(appendTo func([]byte) []byte) (*attempt, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed || len(b.buf) >= maxBuffered {
		b.dropped++
		b.lost++
		return nil, ErrOverrun
	}
	b.buf = appendTo(b.buf)
	select {
	case b.wake <- struct{}{}:
	default:
	}
	switch {
	case b.err != nil:
		return nil, b.err
	case b.behind:
		return nil, ErrBlocked
	}
	return b.next, nil
}

// Write adds whole lines, and waits until they are written. After one call has waited in vain, calls do not
// wait until the destination has caught up. An error other than ErrOverrun means that the lines are buffered.
func (b *Buffer) Write(lines []byte) (int, error) {
	write, err := b.add(func(buf []byte) []byte { return append(buf, lines...) })
	if err != nil {
		return 0, err
	}
	timeout := time.NewTimer(b.wait)
	defer timeout.Stop()
	select {
	case <-write.done:
	case <-timeout.C:
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	select {
	case <-write.done:
	default:
		b.behind = true
		return 0, ErrBlocked
	}
	if write.err != nil {
		return 0, write.err
	}
	return len(lines), nil
}

// Problem returns why lines cannot be written now, or nil.
func (b *Buffer) Problem() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.started.IsZero() && time.Since(b.started) >= BlockedAfter {
		return ErrBlocked
	}
	return b.err
}

// Lost returns how many lines were dropped since the start.
func (b *Buffer) Lost() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.lost
}

// Close flushes the buffer and closes the destination. If the destination is blocked, Close gives up after a
// few seconds. It then leaves the destination open and the goroutine in its write, which nothing can interrupt.
func (b *Buffer) Close() error {
	b.mu.Lock()
	again := b.closed
	b.closed = true
	b.mu.Unlock()
	if again {
		return nil
	}
	close(b.stop)
	timeout := time.NewTimer(closeWait)
	defer timeout.Stop()
	select {
	case <-b.done:
		b.discard(b.Problem())
		return b.to.Close()
	case <-timeout.C:
		b.discard(ErrBlocked)
		return nil
	}
}

// discard reports the unwritten lines as lost.
func (b *Buffer) discard(cause error) {
	b.mu.Lock()
	unwritten := uint64(bytes.Count(b.buf, []byte{'\n'}) + bytes.Count(b.writing, []byte{'\n'}))
	b.buf = nil
	b.lost += unwritten
	lines := unwritten + b.dropped
	b.dropped = 0
	b.mu.Unlock()
	if cause == nil {
		cause = ErrOverrun
	}
	if lines > 0 {
		b.fail(cause, lines)
	}
}

func (b *Buffer) run() {
	defer close(b.done)
	var spare []byte
	for {
		select {
		case <-b.wake:
		case <-b.stop:
			b.flush(spare)
			return
		}
		for failed := true; failed; {
			spare, failed = b.flush(spare)
			pause := gather
			if failed {
				pause = retryEvery
			} else if b.wait > 0 {
				break
			}
			select {
			case <-time.After(pause):
			case <-b.stop:
				b.flush(spare)
				return
			}
		}
	}
}

// flush writes the buffered lines. It installs the spare slice as the buffer for new lines, and returns a
// slice for reuse. After a failure, the unwritten bytes return to the buffer, so that no line is torn.
func (b *Buffer) flush(spare []byte) (reusable []byte, failed bool) {
	b.mu.Lock()
	if len(b.buf) == 0 {
		b.mu.Unlock()
		return spare, false
	}
	lines := b.buf
	write := b.next
	b.buf = spare[:0]
	b.next = &attempt{done: make(chan struct{})}
	b.writing = lines
	b.started = time.Now()
	b.mu.Unlock()

	n, err := b.to.Write(lines)

	b.mu.Lock()
	b.writing = nil
	b.started = time.Time{}
	b.err = err
	write.err = err
	close(write.done)
	if err != nil {
		newer := b.buf
		b.buf = append(append(lines[:0], lines[n:]...), newer...)
		b.mu.Unlock()
		return newer, true
	}
	b.behind = b.behind && len(b.buf) > 0
	dropped := b.dropped
	b.dropped = 0
	b.mu.Unlock()

	if dropped > 0 {
		b.fail(ErrOverrun, dropped)
	}
	return lines, false
}
