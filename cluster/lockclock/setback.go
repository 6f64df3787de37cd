package lockclock

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/wallclock"
)

// setBackSlack is how much further SetBack may go than the operator has confirmed.
const setBackSlack = time.Minute

// Covered returns a date after which no object is retained, or the zero time if none has ever been.
func (k *Clock) Covered() time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.now()
	if k.known.covered == 0 {
		return time.Time{}
	}
	return time.UnixMilli(k.known.covered).UTC()
}

// SetBack sets lock time back to the time on which the nodes agree, and returns by how much. It can
// only make retentions last longer. It fails with kind Precondition if lock time is not ahead, or
// if it is ahead by more than confirmed.
func (k *Clock) SetBack(ctx context.Context, confirmed time.Duration) (by time.Duration, err error) {
	const op = "lockclock.SetBack"
	if err := k.c.refresh(ctx); err != nil {
		return 0, errs.Wrap(op, err)
	}
	target, err := k.wall(ctx)
	if err != nil {
		return 0, errs.Wrap(op, err)
	}
	read := k.passed()

	// The write of the document is the commit point.
	err = k.change(ctx, func(r reading, now int64) (*reading, error) {
		r.time = target.Add(k.passed() - read).UnixMilli()
		by = time.UnixMilli(now).Sub(time.UnixMilli(r.time))
		switch {
		case by < time.Second:
			return nil, errs.E(op, errs.Precondition, "the lock time is not ahead of the wall clock, and it is never moved forward")
		case by-setBackSlack > confirmed:
			return nil, errs.E(op, errs.Precondition,
				fmt.Sprintf("the lock time is %s ahead, which is more than was confirmed; repeat the command", wallclock.Format(by)))
		}
		r.setBack = nextSetBack(r.setBack)
		return &r, nil
	})
	if err != nil {
		return 0, errs.Wrap(op, err)
	}
	return by, nil
}

// nextSetBack returns a value of reading.setBack that is above the given one. The lower half is
// random, so that a control plane that was recovered from an older copy does not repeat a value.
func nextSetBack(previous uint64) uint64 {
	return (previous>>32+1)<<32 | uint64(rand.Uint32())
}
