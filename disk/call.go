package disk

import (
	"context"
	"sync/atomic"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// Start implements metadata.Starter.
func (d *Drive) Start(c metadata.Call) bool {
	return d.fault.Load() == nil && d.gate.trySlot() && d.gate.start("disk.Start", c) == nil
}

// serve runs c on a worker. Nothing is answered once the drive is out of service, even if it was done.
func (d *Drive) serve(c metadata.Call) error {
	c.Run(d.acceptor)
	return d.faultError()
}

// call runs f on behalf of the drive d. When ctx ends first, or the drive fails, that is returned and f is left
// to end by itself, its result dropped: f must not touch memory that its caller may use again.
func call[T any](ctx context.Context, d *Drive, op string, f func(context.Context) (T, error)) (T, error) {
	return callOr(ctx, d, op, f, nil)
}

// run is call for functions without a result.
func run(ctx context.Context, d *Drive, op string, f func(context.Context) error) error {
	_, err := call(ctx, d, op, func(ctx context.Context) (struct{}, error) { return struct{}{}, f(ctx) })
	return err
}

// callOr is call for results that must be given back: drop gets what nobody took.
func callOr[T any](ctx context.Context, d *Drive, op string, f func(context.Context) (T, error), drop func(T)) (T, error) {
	var zero T
	if err := d.faultError(); err != nil {
		return zero, err
	}
	if err := ctx.Err(); err != nil {
		return zero, errs.Wrap(op, err)
	}
	if err := d.gate.slot(ctx, op, d.faulted); err != nil {
		return zero, err
	}
	c := &awaited[T]{ctx: ctx, f: f, drop: drop, done: make(chan struct{})}
	if err := d.gate.start(op, c); err != nil {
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
		c.giveBack()
		return zero, fault
	case fault != nil:
		return zero, fault
	}
	return zero, errs.Wrap(op, ctx.Err())
}

// awaited is a call for which somebody waits.
type awaited[T any] struct {
	ctx  context.Context
	f    func(context.Context) (T, error)
	drop func(T)

	done    chan struct{}
	settled atomic.Bool // by the caller leaving, or by f returning: the result belongs to who comes second
	v       T
	err     error
}

// Run implements metadata.Call.
func (c *awaited[T]) Run(metadata.Replica) {
	c.v, c.err = c.f(c.ctx)
	if !c.settled.CompareAndSwap(false, true) {
		c.giveBack()
	}
}

// Done implements metadata.Call.
func (c *awaited[T]) Done(error) { close(c.done) }

func (c *awaited[T]) giveBack() {
	if c.err == nil && c.drop != nil {
		c.drop(c.v)
	}
}
