package replicate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
)

const waitEvery = 100 * time.Millisecond

// Wait returns once every change of a bucket that was acknowledged before the call is at all its
// destinations, or is listed as lost or withheld.
//
// It returns an error of kind Precondition if such a change has failed permanently,
// if a destination has only disabled rules, or if it has a Status.Problem.
// If ctx ends first, it returns the last status together with the error. It retries failed surveys.
func (s *Sender) Wait(ctx context.Context, name string) (list []Status, err error) {
	const op = "replicate.Wait"
	targets := map[string]Status{} // the first complete survey of each destination
	confirmed := false
	for first := true; ; first = false {
		began := time.Now()
		latest, err := s.Survey(ctx, name)
		switch {
		case errs.Is(err, errs.NotFound):
			return nil, err
		case err == nil && len(latest) == 0:
			return nil, errs.E(op, errs.NotFound, "the bucket "+name+" has no replication rules")
		case err == nil:
			list = latest
		}
		if first && slices.ContainsFunc(latest, func(x Status) bool { return x.State.Deleted }) {
			_, _ = s.Confirm(ctx, name, nil) // The bucket may be back. The next survey shows that.
			continue
		}
		done := err == nil
		for i := range latest {
			is := &latest[i]
			target, ok := targets[is.Destination]
			if !ok || target.Backfilling || target.rules != is.rules {
				target = *is
				targets[is.Destination] = target
			}
			if is.Disabled {
				return list, errs.E(op, errs.Precondition, "the rules for "+is.Destination+" are disabled; enable or remove them")
			}
			if problem := is.Problem(); problem != "" {
				return list, errs.E(op, errs.Precondition, "replication to "+is.Destination+" is incomplete: "+problem)
			}
			// A backfill may still clear the failure, as a resync does.
			if !is.Backfilling && is.Failed > 0 && !target.last.Less(is.firstFailed) {
				return list, errs.E(op, errs.Precondition, fmt.Sprintf("replication to %s has failed for %d of the changes", is.Destination, is.Failed))
			}
			done = done && !is.Backfilling && is.covers(target.last)
		}
		if done && !confirmed {
			if done, err = s.Confirm(ctx, name, list); errs.Is(err, errs.Precondition) {
				return list, err
			}
			if confirmed = err == nil; confirmed && !done {
				clear(targets) // Wait for the repairs too.
			}
		}
		if done {
			return list, nil
		}
		if !retry.Sleep(ctx, max(waitEvery, min(3*time.Since(began), 10*time.Second))) {
			return list, errs.Wrap(op, cmp.Or(err, ctx.Err()))
		}
	}
}

// Confirm checks at the destinations of a bucket what its marks cannot show: that each destination is
// still the same bucket, and that no delayed request has changed a copy. It returns false while such a copy
// awaits its repair. If an operator must intervene, the error has the kind Precondition.
func (s *Sender) Confirm(ctx context.Context, name string, surveyed []Status) (confirmed bool, err error) {
	const op = "replicate.Confirm"
	b, err := s.store.HeadBucket(ctx, name)
	if err != nil {
		return false, err
	}
	s.Identify(ctx, b)
	if b, err = s.store.HeadBucket(ctx, name); err != nil {
		return false, err
	}
	confirmed = true
	for _, status := range surveyed {
		if status.State = b.Config.DestinationState(status.Destination); status.Problem() != "" {
			return false, errs.E(op, errs.Precondition, "replication to "+status.Destination+" is incomplete: "+status.Problem())
		}
		pending, err := s.verifyCopies(ctx, b, &status)
		if err != nil {
			return false, errs.E(op, errs.Unavailable, "cannot recheck the copies at "+status.Destination+": "+err.Error())
		}
		confirmed = confirmed && !pending
	}
	return confirmed, nil
}
