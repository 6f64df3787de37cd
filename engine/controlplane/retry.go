package controlplane

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/errs"
)

// The Persist function retries a change once every persistInterval, for up to persistTimeout.
const (
	persistTimeout  = 20 * time.Second
	persistInterval = 100 * time.Millisecond
)

const notResponding = "the control plane is not responding; check `ostraka admin drive list` and try again (repeating the operation is safe)"

// Persist retries an idempotent control plane change while its outcome is unknown or the control
// plane is unavailable, as during a leader election. If it gives up, and any attempt can still take
// effect, the error is of kind Unknown.
func Persist(ctx context.Context, change func() error) error {
	until := time.NewTimer(persistTimeout)
	defer until.Stop()
	pause := time.NewTicker(persistInterval)
	defer pause.Stop()
	canTakeEffect := false
	giveUp := func(err error) error {
		if !canTakeEffect {
			return err
		}
		return cluster.UnknownOutcome(err)
	}
	for {
		err := change()
		switch errs.KindOf(err) {
		case errs.Unknown:
			canTakeEffect = true
		case errs.Unavailable:
		case errs.Canceled, errs.Timeout:
			return giveUp(err)
		default:
			return err
		}
		select {
		case <-pause.C:
		case <-until.C:
			return giveUp(&errs.Error{Op: "server", Kind: errs.Unavailable, Msg: notResponding, Err: err})
		case <-ctx.Done():
			return giveUp(err)
		}
	}
}
