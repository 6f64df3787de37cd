package replicate

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/parallel"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// This file handles the checks of keys (see object.Check), whose copies can be wrong although no version
// is pending.

// recheckFor is how long the copy of a key is verified after a request with an unknown outcome. A store
// rejects a request that arrives more than 15 minutes after it was signed.
const recheckFor = 16 * time.Minute

// ambiguousCopy is the failure of a key whose copy only an operator may replace.
const ambiguousCopy = "either a delayed request or a client has changed the copy: examine it, and run `ostraka admin replication retry` to replace it"

var recheckDelay = retry.Backoff{First: 4 * time.Second, Max: 90 * time.Second}

// doubt is the schedule for verifying one key. It is kept only in memory, so that it needs no common
// clock. Another process starts it over.
type doubt struct {
	attempt     uint64
	doubted     metadata.Ballot
	began, next time.Time
	checks      int
	repairs     int // of single versions; unlike the other fields, it outlasts a new request
}

// resolvePromotion sends a version that has become current again, if the destination keeps only one
// version per key. resolved is false if the promotion must wait for a rule to be enabled.
func (l *lane) resolvePromotion(ctx context.Context, a metadata.Address, b object.Bucket, c object.Check) (resolved bool, err error) {
	rule := b.Config.Replication().EnabledRule(l.id.destination)
	if rule == nil {
		return false, nil
	}
	d, err := l.open(ctx, b, rule)
	if err != nil {
		return false, err
	}
	if err := l.s.marks.EndPromotion(ctx, a, c, d.LatestOnly()); err != nil {
		return false, Unreadable(err)
	}
	return true, nil
}

// recheck verifies the copy of a key if that is due, and ends the check after recheckFor.
func (l *lane) recheck(ctx context.Context, a metadata.Address, k *object.KeyBacklog) (err error) {
	key, c, now := string(a.Key), k.Check(l.id.destination), time.Now()
	l.mu.Lock()
	d, known := l.doubts[key]
	switch total := k.Totals[l.id.destination]; {
	case !c.NeedsVerification():
		delete(l.doubts, key)
		l.mu.Unlock()
		return nil
	case total.Count > total.Missing && len(c.Requests) == 0, !known && len(l.doubts) >= maxTroubled:
		l.mu.Unlock()
		return nil // A later walk finds the key again.
	case d.attempt != c.Attempt || d.doubted != c.Doubted:
		next := now.Add(recheckDelay.First)
		if known && len(c.Requests) > 0 && d.next.Before(next) {
			next = d.next // Changes of other versions must not postpone the verification.
		}
		d = doubt{attempt: c.Attempt, doubted: c.Doubted, began: now, next: next, repairs: d.repairs}
		l.doubts[key] = d
	}
	l.mu.Unlock()
	if !now.Before(d.next) {
		result, period := intact, recheckFor
		if c.Answered() {
			period = recheckAnsweredFor
		}
		if d.repairs >= maxRepairs {
			l.s.env.Logger.Warn("a key keeps changing at the replication destination; no longer restoring it",
				"bucket", l.name, "key", key, "destination", c.Destination)
			period = 0
		} else if result, err = l.s.verifyCopy(ctx, a, k.Bucket, c, &l.pacer); err != nil {
			return err
		}
		if result == reopened && len(c.Requests) > 0 {
			d.repairs++
		}
		// The second limit applies to a destination that never returns exactly what it was sent.
		if age := now.Sub(d.began); result == intact && age >= period || age >= 2*recheckFor {
			if err := l.s.marks.EndVerification(ctx, a, c); err != nil {
				return Unreadable(err)
			}
			l.remind(key, 0) // The next delivery removes the schedule.
			return nil
		}
		d.checks++
		d.next = time.Now().Add(recheckDelay.Delay(d.checks))
		l.mu.Lock()
		l.doubts[key] = d
		l.mu.Unlock()
	}
	l.remind(key, time.Until(d.next))
	return nil
}

// verdict is the result of verifying a key. A higher value takes precedence.
type verdict uint8

const (
	intact      verdict = iota
	undelivered         // a change is pending; it may be the repair that an earlier call has requested
	reopened            // the call has made a change pending again
)

// verifyCopy compares the copy of a key with the change that was delivered last, and makes that change
// pending again if a delayed request may have undone it.
func (s *Sender) verifyCopy(ctx context.Context, a metadata.Address, b object.Bucket, c object.Check, pacer *retry.Pacer) (verdict, error) {
	if b.Config.Replication() == nil {
		return intact, nil
	}
	var result verdict
	if len(c.Requests) > 0 {
		var err error
		// A check has both kinds of requests only if the destination's versioning has changed.
		if result, err = s.verifyVersions(ctx, a, b, c, pacer); err != nil || len(c.Delayed()) == 0 {
			return result, err
		}
	}
	v, mark, err := s.marks.Expected(ctx, a, c.Destination)
	switch {
	case err != nil:
		return result, Unreadable(err)
	case mark == nil:
		return result, nil
	case !mark.Pending() && v != nil && v.DeleteMarker && (c.VersionRemoved || !v.IsLatest):
		return result, nil // The removal of a version must never delete the key at the destination.
	}
	found, err := s.verifyTransfer(ctx, a, &Transfer{Source: b, Key: string(a.Key), Version: v, Mark: *mark, Pacer: pacer, Delayed: c.Delayed()})
	return max(result, found), err
}

// verifyTransfer compares one version or deletion with its copy, and reopens its mark if necessary.
func (s *Sender) verifyTransfer(ctx context.Context, a metadata.Address, t *Transfer) (verdict, error) {
	b, v, destination := t.Source, t.Version, t.Mark.Destination
	switch {
	case t.Mark.Missing, t.Mark.HasYielded(), v.IsLost(destination):
		return intact, nil
	case t.Mark.Pending():
		return undelivered, nil
	}
	if t.Rule = ruleFor(t, destination); t.Rule == nil || t.Rule.Disabled || b.Config.DestinationState(destination).Replaced {
		return intact, nil
	}
	d, err := s.openUnlessPaused(ctx, b, t.Rule)
	if err != nil || d.Ordered() != (len(t.Requests) > 0) {
		return intact, err
	}
	difference, err := d.Verify(ctx, t)
	if errors.Is(err, ErrChanged) || IsPermanent(err) || err == nil && difference == Same {
		return intact, nil
	} else if err != nil {
		return intact, err
	}
	var seq uint64
	if v != nil {
		seq = v.Seq
	}
	log, failure := s.env.Logger.With("bucket", b.Name, "key", t.Key, "destination", destination), ""
	switch difference {
	case ClientChange:
		log.Warn("a client has changed a key at the replication destination; keeping that change")
		return intact, nil
	case Ambiguous:
		failure = ambiguousCopy
	default:
		if !s.ownsCheck(laneID{b.ID, destination}, t.Key) {
			if _, local := s.owner(&a); !local {
				return undelivered, nil // The responsible process decides at its next recheck.
			}
			failure = ambiguousCopy
			break
		}
		log.Warn("a delayed request has changed a key at the replication destination; restoring the source's state")
	}
	if err := s.marks.Reopen(ctx, a, seq, t.Mark, difference != OtherAttributes, failure); err != nil {
		return intact, Unreadable(err)
	}
	return reopened, nil
}

// verifyCopies verifies the doubtful keys that a survey has listed, and reports whether one is
// pending.
func (s *Sender) verifyCopies(ctx context.Context, b object.Bucket, status *Status) (pending bool, err error) {
	keys := slices.Concat(status.doubtful, status.answered)
	results := make([]verdict, len(keys))
	var pacer retry.Pacer
	err = parallel.Try(len(results), maxConcurrentReads, func(i int) error {
		a := addressOf(b.ID, keys[i])
		k, err := s.marks.Backlog(ctx, a, 0, nil)
		if c := k.Check(status.Destination); err == nil && c.NeedsVerification() {
			results[i], err = s.verifyCopy(ctx, a, k.Bucket, c, &pacer)
		}
		return err
	})
	return slices.ContainsFunc(results, func(v verdict) bool { return v != intact }), err
}
