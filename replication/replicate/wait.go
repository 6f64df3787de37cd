package replicate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/object"
)

const (
	waitEvery    = 100 * time.Millisecond
	confirmEvery = time.Second // while a destination cannot be checked
)

// Wait returns once every change of a bucket that was acknowledged before the call is at all its
// destinations, or is listed as lost or withheld.
//
// It returns an error of kind Precondition if such a change has failed permanently,
// if a destination has only disabled rules, if it has a Status.Problem, or if it is missing a copy.
// It keeps waiting while a destination is unreachable, even if nothing is pending.
// If ctx ends first, it returns the last status together with the error. It retries failed surveys.
func (s *Sender) Wait(ctx context.Context, name string) (list []Status, err error) {
	const op = "replicate.Wait"
	targets := map[string]Status{} // the first complete survey of each destination
	confirmed := false
	var failure error // of the last round that ctx has not interrupted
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
			if b, err := s.store.HeadBucket(ctx, name); err == nil {
				s.Probe(ctx, b) // The bucket may be back. The next survey shows that.
			}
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
		pause := waitEvery
		if done && !confirmed {
			if done, err = s.Confirm(ctx, name, list); errs.Is(err, errs.Precondition) {
				return list, err
			} else if err != nil {
				pause = confirmEvery
			}
			if confirmed = err == nil; confirmed && !done {
				clear(targets) // Wait for the repairs too.
			}
		}
		if done {
			return list, nil
		}
		if ctx.Err() == nil {
			failure = err
		}
		if !retry.Sleep(ctx, max(pause, min(3*time.Since(began), 10*time.Second))) {
			return list, errs.Wrap(op, cmp.Or(failure, err, ctx.Err()))
		}
	}
}

// Confirm checks at the destinations of a bucket what its marks cannot show: that each destination is
// reachable and still the same bucket, that no delayed request has changed a copy, and that a sample of the
// copies exists. It returns false while a changed copy awaits its repair. If an operator must intervene, the
// error has the kind Precondition.
func (s *Sender) Confirm(ctx context.Context, name string, surveyed []Status) (confirmed bool, err error) {
	b, err := s.store.HeadBucket(ctx, name)
	if err != nil {
		return false, err
	}
	pending := make([]bool, len(surveyed))
	failures := make([]error, len(surveyed))
	var confirming sync.WaitGroup
	for i := range surveyed {
		confirming.Go(func() { pending[i], failures[i] = s.confirmDestination(ctx, b, surveyed[i]) })
	}
	confirming.Wait()

	if i := slices.IndexFunc(failures, func(err error) bool { return errs.Is(err, errs.Precondition) }); i >= 0 {
		return false, failures[i]
	}
	err = cmp.Or(failures...)
	return err == nil && !slices.Contains(pending, true), err
}

// confirmDestination is Confirm for one destination. pending is true if a copy awaits its repair.
func (s *Sender) confirmDestination(ctx context.Context, b object.Bucket, status Status) (pending bool, err error) {
	const op = "replicate.Confirm"
	incomplete := func(problem string) error {
		return errs.E(op, errs.Precondition, "replication to "+status.Destination+" is incomplete: "+problem)
	}
	rule := b.Config.Replication().EnabledRule(status.Destination)
	if rule == nil || b.Config.Paused() != "" {
		return false, errStateChanged
	}
	probeErr := s.probe(ctx, b, rule, false)
	if b, err = s.store.HeadBucket(ctx, b.Name); err != nil {
		return false, err
	}
	status.State = b.Config.DestinationState(status.Destination)
	switch {
	case status.Problem() != "":
		return false, incomplete(status.Problem())
	case errors.Is(probeErr, ErrNoBucket):
		return false, incomplete(NoBucketProblem)
	case probeErr != nil:
		return false, errs.E(op, errs.Unavailable, "cannot reach "+status.Destination+": "+probeErr.Error())
	}

	if pending, err = s.verifyCopies(ctx, b, &status); err != nil {
		return false, errs.E(op, errs.Unavailable, "cannot recheck the copies at "+status.Destination+": "+err.Error())
	}
	if err := s.checkSample(ctx, b, rule); err != nil {
		return false, errs.E(op, errs.Unavailable, "cannot verify the copies at "+status.Destination+": "+errs.Public(err))
	}
	if v := s.VerificationOf(b, rule); len(v.Misses) > 0 {
		return false, incomplete(v.Problem())
	}
	return pending, nil
}
