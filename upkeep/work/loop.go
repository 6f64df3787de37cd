package work

import (
	"context"
	"log/slog"
	"time"

	"github.com/ostraka/ostraka/internal/parallel"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/tick"
)

// Signal wakes a loop. Sending never blocks, and pending signals are coalesced into one.
type Signal chan struct{}

// NewSignal returns a Signal that is not pending.
func NewSignal() Signal { return make(Signal, 1) }

// Kick sends the signal.
func (s Signal) Kick() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// nudgePause is the minimum interval before a signaled run.
const nudgePause = time.Second

// Every calls f immediately, then periodically and on each signal, until ctx is done. If f fails,
// Every logs a warning. The string argument is the message of that warning.
func Every(ctx context.Context, log *slog.Logger, ask Signal, period time.Duration, ended string, f func(context.Context) error) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	var rested time.Time // earliest time of the next signaled run
	for {
		select {
		case <-ctx.Done():
			return
		case <-ask:
			if wait := time.Until(rested); wait > 0 && !retry.Sleep(ctx, wait) {
				return
			}
			select {
			case <-ask: // this run also covers signals sent during the wait
			default:
			}
		case <-timer.C:
		}
		if err := f(ctx); err != nil && ctx.Err() == nil {
			log.Warn(ended, "err", err)
		}
		if ctx.Err() != nil {
			return
		}
		timer.Reset(tick.Within(period))
		rested = time.Now().Add(min(nudgePause, period))
	}
}

// Each calls f for every element of list, at most n at a time, and waits for all.
func Each[T any](n int, list []T, f func(T)) {
	parallel.For(len(list), n, func(i int) { f(list[i]) })
}

// Passed reports whether d has passed since a stored time. A time in the future counts as passed,
// because the clock must have been set back.
func Passed(now, since time.Time, d time.Duration) bool {
	return since.After(now) || now.Sub(since) >= d
}

// ClockSkew is how far in the future a stored time may be before the clock is assumed to have been
// set back.
const ClockSkew = time.Minute

// NextChange returns a channel that is closed when the buckets or their settings may have changed.
// Call it before reading them. If the Env cannot report changes, the channel is already closed, so
// that a caller of tick.AwaitChange polls.
func (e *Env) NextChange() <-chan struct{} {
	if e.Changed != nil {
		return e.Changed()
	}
	closed := make(chan struct{})
	close(closed)
	return closed
}
