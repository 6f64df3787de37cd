package replicate

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/tick"
	"github.com/ostraka/ostraka/object"
)

// The leader probes every destination each minute, because an empty backlog says nothing about a
// destination. The results are kept in memory, so that the drives can sleep. Only the start and the end
// of a long outage are stored.

const (
	probeInterval = time.Minute
	probeTick     = 5 * time.Second // interval for looking for probes that are due
	probeTimeout  = 10 * time.Second
	probeRetry    = 5 * time.Second // delay before the second attempt, if the previous probe succeeded
	maxProbes     = 256             // concurrent probes
	// probeLifetime is how long a successful probe shows that a destination is reachable.
	probeLifetime = 2 * time.Minute

	saveOutageAfter = 15 * time.Minute
	// maxSilence and maxRejection are the times after which a failing probe needs an operator. A
	// destination that runs only at night stays below maxSilence.
	maxSilence   = 36 * time.Hour
	maxRejection = 5 * time.Minute
)

// ErrRejected marks an error of Destinations.Identify if the remote has rejected the credentials.
var ErrRejected = errors.New("the destination has rejected the credentials")

// Reach is the result of the probes of one destination.
type Reach struct {
	Known    bool      // a probe has failed, or has succeeded recently
	Failure  string    // why the last probe failed, or ""
	NoBucket bool      // the failure is that the bucket does not exist
	Answered time.Time // when a probe last succeeded; zero if unknown
	Overdue  bool      // the failure has lasted so long that an operator must act
}

// outage describes a period in which all probes have failed. It is zero if there is none.
type outage struct {
	Since    time.Time `json:"since"`             // Answered or, if that is unknown, the first failure
	Answered time.Time `json:"answered,omitzero"` // the last success before it
}

// probeState is what this process has observed of a destination.
type probeState struct {
	firstSeen time.Time
	running   bool      // a periodic probe is in progress
	started   time.Time // of the last periodic probe, by the monotonic clock
	observed  time.Time // when the latest recorded probe started, by the monotonic clock

	err      error
	answered time.Time
	outage   outage
	rejected time.Time // since when the remote has responded, but has rejected every probe

	absences        int  // probes that have not found the bucket
	sampledAbsences int  // the part of absences that has preceded a completed sample
	awaitsSample    bool // see Evidence.AwaitsSample

	retryAt   time.Time // before which no verification starts, after one has failed
	failures  int       // consecutive verifications that have failed
	verifyErr string    // why the last one failed
}

// wasMissing reports whether a probe has not found the bucket since the last sample.
func (p *probeState) wasMissing() bool { return p.absences > p.sampledAbsences }

// probeStateOf returns the state of a destination. The caller holds s.mu.
func (s *Sender) probeStateOf(b object.Bucket, rule *bucket.ReplicationRule) *probeState {
	key := recordKey(b, rule)
	if s.probes[key] == nil {
		s.probes[key] = &probeState{firstSeen: s.now(), awaitsSample: !s.records.IsDurable()}
	}
	return s.probes[key]
}

// now returns the wall clock's time.
func (s *Sender) now() time.Time { return s.env.Now().Round(0) }

// ReachOf returns what the probes of this process show about a rule's destination.
func (s *Sender) ReachOf(b object.Bucket, rule *bucket.ReplicationRule) Reach {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.probes[recordKey(b, rule)]
	if p == nil || p.observed.IsZero() {
		return Reach{}
	}
	if p.err == nil {
		return Reach{Known: time.Since(p.observed) < probeLifetime, Answered: p.answered}
	}

	now := s.now()
	rejectedLong := !p.rejected.IsZero() && now.Sub(p.rejected) >= maxRejection
	return Reach{
		Known:    true,
		Failure:  p.err.Error(),
		NoBucket: errors.Is(p.err, ErrNoBucket),
		Answered: p.outage.Answered,
		Overdue:  rejectedLong || now.Sub(p.outage.Since) >= maxSilence,
	}
}

// probe contacts a rule's destination, and returns the failure. The result is recorded, unless ctx ends
// first. If persistent is set, a failure is recorded only after a second attempt.
func (s *Sender) probe(ctx context.Context, b object.Bucket, rule *bucket.ReplicationRule, persistent bool) error {
	began := time.Now()
	limited, cancel := context.WithTimeout(ctx, probeTimeout)
	found, err := s.destinations.Identify(limited, b, rule)
	if err != nil && limited.Err() != nil {
		err = errors.New("the remote has not responded within " + probeTimeout.String())
	}
	cancel()
	if err != nil && ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil && persistent && retry.Sleep(ctx, probeRetry) {
		return s.probe(ctx, b, rule, false)
	}

	// A destination with a new ID must not appear as reachable and unchanged.
	if err == nil || errors.Is(err, ErrNoBucket) {
		if _, failed := s.storeIdentity(ctx, b, rule, found, err); failed != nil && err == nil {
			return failed
		}
	}
	s.recordProbe(b, rule, began, err)
	return err
}

// recordProbe records the result of a probe, unless a later probe has already finished.
func (s *Sender) recordProbe(b object.Bucket, rule *bucket.ReplicationRule, began time.Time, err error) {
	saved := s.records.Load(recordKey(b, rule)).Outage
	now := s.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.probeStateOf(b, rule)
	if began.Before(p.observed) {
		return
	}
	p.observed = began
	p.err = err
	if errors.Is(err, ErrNoBucket) {
		p.absences++
	}

	switch {
	case err == nil:
		p.answered = now
		p.outage = outage{}
	case !p.outage.Since.IsZero():
	case !p.answered.IsZero():
		p.outage = outage{Since: p.answered, Answered: p.answered}
	case !saved.Since.IsZero(): // It started before this process became the leader.
		p.outage = saved
	default:
		p.outage = outage{Since: now}
	}
	if p.outage.Since.After(now) { // The clock was set back.
		p.outage = outage{Since: now}
	}

	isRejection := errors.Is(err, ErrRejected) || errors.Is(err, ErrNoBucket)
	if !isRejection {
		p.rejected = time.Time{}
	} else if p.rejected.IsZero() || p.rejected.After(now) {
		p.rejected = now
	}
}

// saveOutage stores a long outage, so that it survives a restart, and removes it once it has ended.
func (s *Sender) saveOutage(ctx context.Context, b object.Bucket, rule *bucket.ReplicationRule) error {
	s.mu.Lock()
	p := *s.probeStateOf(b, rule)
	s.mu.Unlock()
	saved := s.records.Load(recordKey(b, rule)).Outage
	if s.now().Sub(p.outage.Since) < saveOutageAfter {
		p.outage = outage{}
	}
	if p.observed.IsZero() || p.outage.Since.Equal(saved.Since) {
		return nil
	}
	return s.updateVerification(ctx, b, rule, func(v *Verification) { v.Outage = p.outage })
}

// Probe probes the destinations of b now. ReachOf and later surveys show the results.
func (s *Sender) Probe(ctx context.Context, b object.Bucket) {
	var probing sync.WaitGroup
	defer probing.Wait()
	for _, rule := range contactedRules(b) {
		probing.Go(func() { _ = s.probe(ctx, b, rule, false) }) // ReachOf reports the failure.
	}
}

// contactedRules returns an enabled rule for each destination of b that may be contacted.
func contactedRules(b object.Bucket) (list []*bucket.ReplicationRule) {
	if b.Config.HasUnstartedRules() {
		return nil
	}
	for _, destination := range destinationsOf(b) {
		if rule := b.Config.Replication().EnabledRule(destination); rule != nil {
			list = append(list, rule)
		}
	}
	return list
}

// probeAll probes each destination every probeInterval, while this process is the leader.
func (s *Sender) probeAll(ctx context.Context) {
	var probing sync.WaitGroup
	defer probing.Wait()
	slots := make(chan struct{}, maxProbes)
	for ok := true; ok; ok = retry.Sleep(ctx, tick.Within(probeTick)) {
		current := map[string]bool{}
		leads := s.leads()
		var plans []*plan
		if leads {
			plans = s.currentPlans()
		}
		for _, p := range plans {
			for _, rule := range contactedRules(p.bucket) {
				current[recordKey(p.bucket, rule)] = true
				if state := s.startProbe(p.bucket, rule); state != nil {
					probing.Go(func() { s.probePeriodically(ctx, p.bucket, rule, state, slots) })
				}
			}
		}

		// A process that is not the leader drops all its results, which would be outdated if it became one.
		s.mu.Lock()
		maps.DeleteFunc(s.probes, func(key string, p *probeState) bool {
			isNew := leads && s.now().Sub(p.firstSeen).Abs() < probeInterval // The plans lag behind new rules.
			return !current[key] && !isNew
		})
		s.mu.Unlock()
	}
}

// startProbe returns the state of a destination if its periodic probe is due, and otherwise nil.
func (s *Sender) startProbe(b object.Bucket, rule *bucket.ReplicationRule) *probeState {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.probeStateOf(b, rule)
	if p.running || !p.started.IsZero() && time.Since(p.started) < probeInterval {
		return nil
	}
	p.running = true
	p.started = time.Now()
	return p
}

// probePeriodically runs the probe that startProbe has started, once a slot is free.
func (s *Sender) probePeriodically(ctx context.Context, b object.Bucket, rule *bucket.ReplicationRule, p *probeState, slots chan struct{}) {
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		p.running = false
	}()
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
	case <-ctx.Done():
		return
	}

	wasReachable := s.ReachOf(b, rule).Failure == ""
	_ = s.probe(ctx, b, rule, wasReachable) // ReachOf reports the failure.
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if err := s.saveOutage(ctx, b, rule); err != nil {
		s.env.Logger.Debug("failed to store the outage of a replication destination; will retry", "err", err)
	}
}
