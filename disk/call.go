package disk

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// Start implements metadata.Starter.
func (d *Drive) Start(c metadata.Call) bool {
	if d.fault.Load() != nil || d.writesHung.Load() {
		return false
	}
	if d.acceptor.RunFromMemory(c) {
		c.Done(d.gate.check("disk.Start"))
		return true
	}
	return d.gate.trySlot() && d.gate.start("disk.Start", c) == nil
}

// serve runs c on a worker. If the drive is out of service by the time c finishes, serve returns
// the fault, even if c succeeded.
func (d *Drive) serve(c metadata.Call) error {
	began := time.Now()
	c.Run(d.acceptor)
	d.stats.calls.record(began)
	return d.faultError()
}

// call runs f on one of d's workers. If ctx is done or the drive fails first, call returns that
// error. In that case f keeps running and its result is discarded, so f must not touch memory that
// the caller may reuse.
func call[T any](ctx context.Context, d *Drive, op string, f func(context.Context) (T, error)) (T, error) {
	return callOr(ctx, d, op, f, nil)
}

// run is like call, for functions that return only an error.
func (d *Drive) run(ctx context.Context, op string, f func(context.Context) error) error {
	_, err := call(ctx, d, op, func(ctx context.Context) (struct{}, error) { return struct{}{}, f(ctx) })
	return err
}

// callOr is like call, for results that must be released. If the result cannot be returned to the
// caller, callOr passes it to the drop callback.
func callOr[T any](ctx context.Context, d *Drive, op string, f func(context.Context) (T, error), drop func(T)) (T, error) {
	var zero T
	if err := d.faultError(); err != nil {
		return zero, err
	}
	if err := ctx.Err(); err != nil {
		return zero, errs.Wrap(op, err)
	}
	gate, err := d.gateFor(op)
	if err != nil {
		return zero, err
	}
	if err := gate.slot(ctx, op, d.faulted); err != nil {
		return zero, err
	}
	c := &blockingCall[T]{ctx: ctx, f: f, drop: drop, done: make(chan struct{})}
	if err := gate.start(op, c); err != nil {
		return zero, err
	}
	select {
	case <-c.done:
	case <-ctx.Done():
	}
	returned := !c.settled.CompareAndSwap(false, true)
	switch fault := d.faultError(); {
	case returned && (c.err != nil || fault == nil):
		return c.v, c.err
	case returned:
		c.releaseResult()
		return zero, fault
	case fault != nil:
		return zero, fault
	}
	return zero, errs.Wrap(op, ctx.Err())
}

// blockingCall is a call whose caller waits for the result.
type blockingCall[T any] struct {
	ctx  context.Context
	f    func(context.Context) (T, error)
	drop func(T)

	done chan struct{}
	// settled decides who owns the result. It is set when the caller stops waiting or when f
	// returns, whichever happens first. If the caller finds it already set, the caller takes the
	// result. If the worker finds it already set, the worker releases the result.
	settled atomic.Bool
	v       T
	err     error
}

// Run implements metadata.Call.
func (c *blockingCall[T]) Run(metadata.Replica) {
	c.v, c.err = c.f(c.ctx)
	if !c.settled.CompareAndSwap(false, true) {
		c.releaseResult()
	}
}

// Done implements metadata.Call.
func (c *blockingCall[T]) Done(error) { close(c.done) }

func (c *blockingCall[T]) releaseResult() {
	if c.err == nil && c.drop != nil {
		c.drop(c.v)
	}
}
