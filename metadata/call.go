package metadata

import (
	"context"

	"github.com/ostraka/ostraka/internal/tracing"
)

// Starter is a Replica that runs calls on its own goroutines, as local drives do. A caller can then
// contact several drives concurrently without starting a goroutine for each. Start bypasses the
// Replica's other methods. A type that wraps those methods must therefore not forward Start.
type Starter interface {
	// Start starts c without waiting. If it cannot do so now, it returns false and calls no method
	// of c. If c needs no I/O, Start may complete it before returning.
	Start(c Call) bool
}

// Call is an asynchronous request to a drive.
type Call interface {
	// Run sends the request to r and stores the reply. It may block forever.
	Run(r Replica)
	// Done is called exactly once and must not block. A nil error means that Run has returned.
	// Otherwise the drive has failed and Run may still be running, so the reply must not be read.
	Done(err error)
}

// start sends a message to a drive, and does not wait.
func (c *Client) start(r Replica, call Call) {
	if s, ok := r.(Starter); ok && s.Start(call) {
		return
	}
	c.work.Go(func() {
		call.Run(r)
		call.Done(nil)
	})
}

// roundCall is a Call that sends the Prepare or the Accept of a consensus round to one drive.
type roundCall struct {
	ctx     context.Context
	span    tracing.Span
	prepare *PrepareRequest
	accept  *AcceptRequest
	space   *spaceReport // If not nil, the result of the Prepare updates it.
	e       event
	events  chan<- event
}

// Run implements Call.
func (c *roundCall) Run(r Replica) {
	if c.e.phase == phasePrepare {
		c.e.prepare, c.e.err = r.Prepare(c.ctx, c.prepare)
	} else {
		c.e.accept, c.e.err = r.Accept(c.ctx, c.accept)
	}
}

// Done implements Call.
func (c *roundCall) Done(err error) {
	e := event{pos: c.e.pos, phase: c.e.phase, err: err}
	if err == nil {
		e = c.e
	}
	if c.space != nil {
		c.space.record(e.prepare, e.err)
	}
	c.span.End(e.err)
	c.events <- e
}

// readCall is a Call that sends one Read request to one drive.
type readCall struct {
	ctx    context.Context
	span   tracing.Span
	m      ReadRequest
	shared *sharedRow // optional
	e      readEvent
	events chan<- readEvent
}

// Run implements Call.
func (c *readCall) Run(r Replica) {
	if a, local := r.(*Acceptor); local {
		c.e.reply, c.e.err = a.readSharing(c.ctx, &c.m, c.shared)
	} else {
		c.e.reply, c.e.err = r.Read(c.ctx, &c.m)
	}
}

// Done implements Call.
func (c *readCall) Done(err error) {
	e := readEvent{pos: c.e.pos, err: err}
	if err == nil {
		e = c.e
	}
	c.span.End(e.err)
	c.events <- e
}
