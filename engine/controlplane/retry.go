package controlplane

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

// The Persist function retries a change once every persistInterval, for up to persistTimeout.
const (
	persistTimeout  = 20 * time.Second
	persistInterval = 100 * time.Millisecond
)

// Persist retries an idempotent control plane change while its outcome is unknown or the control
// plane is unavailable, as during a leader election.
func Persist(ctx context.Context, change func() error) error {
	until := time.NewTimer(persistTimeout)
	defer until.Stop()
	pause := time.NewTicker(persistInterval)
	defer pause.Stop()
	for {
		err := change()
		if !errs.Is(err, errs.Unknown) && !errs.Is(err, errs.Unavailable) {
			return err
		}
		select {
		case <-pause.C:
		case <-until.C:
			return &errs.Error{Op: "server", Kind: errs.Unavailable, Msg: "the control plane is not responding; check `ostraka admin drive list` and try again (repeating the operation is safe)", Err: err}
		case <-ctx.Done():
			return err
		}
	}
}
