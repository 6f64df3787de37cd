// Package bandwidth limits the bytes per second that imports and replication transfer.
package bandwidth

import (
	"cmp"
	"context"
	"io"

	"golang.org/x/time/rate"
)

const (
	step  = 32 << 10 // bytes per wait; a long wait would look like a stalled connection
	burst = 2 * step
)

// Limiter is a limit that concurrent transfers share. A nil Limiter is unlimited.
type Limiter struct{ tokens *rate.Limiter }

// New returns a limiter, or nil if bytesPerSecond is not positive.
func New(bytesPerSecond float64) *Limiter {
	if bytesPerSecond <= 0 {
		return nil
	}
	l := &Limiter{rate.NewLimiter(rate.Limit(bytesPerSecond), burst)}
	l.SetRate(bytesPerSecond)
	return l
}

// SetRate changes the limit, also for running transfers. bytesPerSecond must be positive.
func (l *Limiter) SetRate(bytesPerSecond float64) {
	l.tokens.SetLimit(rate.Limit(bytesPerSecond))
	l.tokens.SetBurst(max(burst, int(min(bytesPerSecond/100, 1<<30)))) // At high rates, this makes up for late timers.
}

// Wait blocks until n more bytes may be transferred.
func (l *Limiter) Wait(ctx context.Context, n int) error {
	for ; l != nil && n > 0; n -= step {
		if err := l.tokens.WaitN(ctx, min(n, step)); err != nil {
			return err
		}
	}
	return nil
}

// Reader returns a reader that reads source in small steps, and calls wait with the size of each.
func Reader(ctx context.Context, source io.Reader, wait func(context.Context, int) error) io.Reader {
	return reader{ctx, source, wait}
}

type reader struct {
	ctx    context.Context
	source io.Reader
	wait   func(context.Context, int) error
}

func (r reader) Read(p []byte) (int, error) {
	n, err := r.source.Read(p[:min(len(p), step)])
	return n, cmp.Or(r.wait(r.ctx, n), err)
}
