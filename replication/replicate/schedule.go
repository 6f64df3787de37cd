package replicate

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/tick"
	"github.com/ostraka/ostraka/object"
)

// The leader checks a sample of each destination's copies every day, and compares the whole bucket every
// month. Both read the drives, so they wait for the maintenance window. If a destination is never
// online in the window, it still gets a sample every week.

const (
	sampleEvery  = 24 * time.Hour
	compareEvery = 30 * 24 * time.Hour
	// The first checks of a destination wait, so that it has received some objects.
	firstSampleAfter     = time.Hour
	firstComparisonAfter = 24 * time.Hour
	// maxWindowWait is the time for which a check waits for the destination to be online in the window.
	maxWindowWait = 7 * 24 * time.Hour

	stepTimeout = 30 * time.Minute // for a sample, or for one step of a comparison
	maxStepRest = time.Minute
)

const comparisonOverdue = "the comparison of all objects is overdue, because it runs only if the destination is online " +
	"in the maintenance window; change the window, or run `ostraka admin replication verify`"

var (
	verificationRetry = retry.Backoff{First: time.Hour, Max: 24 * time.Hour}
	// awaitedSampleRetry starts sooner, because the state is unknown until the sample has finished.
	awaitedSampleRetry = retry.Backoff{First: time.Minute, Max: verificationRetry.Max}
)

// hasPassed reports whether a period has passed since the given time, or the clock has been set far back.
func hasPassed(last, now time.Time, period time.Duration) bool { return now.Sub(last).Abs() >= period }

// dueChecks returns the checks of a destination that should run now.
func (s *Sender) dueChecks(v *Verification, p *probeState) (sample, compare bool) {
	now := s.now()
	if now.Before(p.retryAt) && p.retryAt.Sub(now) <= verificationRetry.Max {
		return false, false
	}
	// A bucket that has been missing is probably empty now. A requested comparison starts with a sample,
	// which also rechecks the known misses.
	sample = p.awaitsSample || p.wasMissing() || v.Requested && v.After == ""
	if !s.env.InWindow() {
		isOverdue := hasPassed(v.Since, now, maxWindowWait) && hasPassed(v.Sampled, now, maxWindowWait)
		return sample || isOverdue, v.Requested
	}

	sample = sample || hasPassed(v.Since, now, firstSampleAfter) && hasPassed(v.Sampled, now, s.env.ScanPeriod(sampleEvery))
	// If a comparison was refused, it is tried again after each sample that succeeds.
	compare = hasPassed(v.Since, now, firstComparisonAfter) && (v.After != "" || hasPassed(v.Compared, now, compareEvery)) &&
		(v.ComparisonError == "" || sample)
	return sample, v.Requested || compare && len(v.Misses) < MaxMisses
}

// isComparisonOverdue reports whether the maintenance window has kept a due comparison from starting for
// maxWindowWait.
func (s *Sender) isComparisonOverdue(v *Verification) bool {
	if s.env.Window() == nil || v.Requested || v.After != "" || len(v.Misses) > 0 {
		return false
	}
	now := s.now()
	return hasPassed(v.Since, now, firstComparisonAfter+maxWindowWait) && hasPassed(v.Compared, now, compareEvery+maxWindowWait)
}

// verifyAll runs the checks that are due, one at a time, while this process is the leader.
func (s *Sender) verifyAll(ctx context.Context) {
	for s.inspector != nil && retry.Sleep(ctx, tick.Within(probeTick)) {
		if !s.leads() {
			continue
		}
		s.dropUnusedRecords(ctx)
		for _, p := range s.currentPlans() {
			for _, rule := range contactedRules(p.bucket) {
				began := time.Now()
				if s.verifyIfDue(ctx, p.bucket.Name, rule.Destination()) {
					retry.Sleep(ctx, min(time.Since(began), maxStepRest))
				}
			}
		}
	}
}

// verifyIfDue checks a sample and runs one step of a comparison, as far as they are due. It reports whether
// one of them was.
func (s *Sender) verifyIfDue(ctx context.Context, name, destination string) bool {
	b, err := s.store.HeadBucket(ctx, name)
	rule := b.Config.Replication().EnabledRule(destination)
	if err != nil || rule == nil || !s.leads() {
		return false
	}
	status := s.planOf(b).statusOf(destination)
	e := s.EvidenceOf(b, rule)
	if !status.provable() || !e.Known || e.Failure != "" {
		return false
	}
	s.mu.Lock()
	p := s.probeStateOf(b, rule)
	observed := *p
	s.mu.Unlock()
	sample, compare := s.dueChecks(&e.Verification, &observed)
	if !sample && !compare {
		return false
	}

	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	if sample {
		err = s.checkSample(ctx, b, rule)
	}
	if compare && err == nil {
		err = s.compareStep(ctx, b, rule)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case err == nil:
		p.failures = 0
		p.verifyErr = ""
	case !errs.Is(err, errs.Stale): // After a change of the rules, the next round starts over.
		backoff := verificationRetry
		if p.awaitsSample {
			backoff = awaitedSampleRetry
		}
		p.retryAt = s.now().Add(backoff.Delay(p.failures))
		p.failures++
		p.verifyErr = errs.Public(err)
		s.env.Logger.Info("failed to verify the copies at a replication destination; will retry",
			"bucket", name, "destination", destination, "err", err)
	}
	return true
}

// compareStep continues the comparison of a bucket with a rule's destination, and stores its progress.
func (s *Sender) compareStep(ctx context.Context, b object.Bucket, rule *bucket.ReplicationRule) error {
	x := s.newVerifier(b, rule)
	update := func(change func(*Verification)) error { return s.updateVerification(ctx, b, rule, change) }
	refuse := func(reason string) error {
		return update(func(v *Verification) {
			v.ComparisonError = reason
			v.Requested = false
		})
	}
	if x.before.SampleError != "" || x.before.allMayExpire() {
		return refuse(cmp.Or(x.before.SampleError, allMayExpire))
	}

	search := returnedSearch{x: x}
	expect := func(ctx context.Context, v *object.Info) (*Copy, error) {
		if search.isDeletion(v) {
			return nil, search.add(ctx, v)
		}
		c, err := x.expect(ctx, v)
		return c, localFailure(err)
	}
	suspects, next, err := s.inspector.ListSuspects(ctx, b, rule, x.before.After, expect)
	var result inspection
	if err == nil {
		result, err = x.inspectKeys(ctx, suspects, func(string) bool { return true })
	}
	var returned string
	if err == nil {
		returned, err = search.confirm(ctx)
	}
	if errs.Is(err, errs.Precondition) {
		return refuse(errs.Public(err))
	} else if err != nil {
		return err
	}

	now := s.now()
	return update(func(v *Verification) {
		v.ComparisonError = ""
		v.replaceMisses(result.examined, result.misses, now)
		v.replaceReturned(x.before.After, next, returned)
		switch {
		case v.After != x.before.After || v.Requested != x.before.Requested: // A request has restarted the comparison.
		case len(v.Misses) == MaxMisses: // Some misses may not have been stored, so this step must be repeated.
			v.Requested = false
			v.Compared = time.Time{}
		case next != "":
			v.After = next
		default:
			v.After = ""
			v.Requested = false
			v.Compared = now
			if len(v.Misses) == 0 {
				v.Verified = now
			}
		}
	})
}

// dropUnusedRecords deletes the records of destinations that have been removed.
func (s *Sender) dropUnusedRecords(ctx context.Context) {
	keys := s.records.Keys() // The buckets are read afterward, so they include the rule of each record.
	if len(keys) == 0 {
		return
	}
	used := map[string]bool{}
	for _, b := range s.marks.Buckets() {
		for _, rule := range b.Config.Replication().Rules {
			used[recordKey(b, &rule)] = true
		}
	}
	for _, key := range slices.DeleteFunc(keys, func(key string) bool { return used[key] }) {
		if err := s.records.Delete(ctx, key); err != nil {
			s.env.Logger.Debug("failed to delete the verification results of a removed rule; will retry", "err", err)
			return
		}
	}
}
