package work

import (
	"context"

	"github.com/ostraka/ostraka/internal/errs"
)

// ErrPaused means that an operator has paused background work. The rate-limiting function that
// Rewriting passes to its callback returns it.
var ErrPaused = errs.E("work.Rewriting", errs.Unavailable, "background work is paused")

// Rewriting calls f, which rewrites the given number of bytes. It passes f a rate-limiting function
// to call. The call to f has a timeout that is proportional to the size, and that excludes time
// spent waiting for the rate limit or for slow links.
func (e *Env) Rewriting(ctx context.Context, size int64, f func(ctx context.Context, pace func(context.Context, int) error) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	w := new(Stopwatch)
	ctx, stop := w.StartTimeout(ctx, e.Bound(rewriteWork*size), func() { cancel(context.DeadlineExceeded) })
	defer stop()
	return f(ctx, w.Pausing(func(ctx context.Context, n int) error {
		if e.Paused() {
			return ErrPaused // unfinished data is discarded; finished parts are kept
		}
		return e.Pace.Take(ctx, n)
	}))
}

// rewriteWork is an approximate upper bound on the bytes read and written per byte of data.
const rewriteWork = 4
