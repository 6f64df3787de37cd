package replicate

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

// This file defines the stored results of the verification of copies. sample.go finds the misses, and
// schedule.go decides when to look for them. A miss never stops or repeats a delivery.

// MaxMisses limits the misses that are stored for a destination. A comparison pauses at this number.
const MaxMisses = 20

const allMayExpire = "an operator has declared that the destination may remove any copy"

// Verification holds what the verifications have shown about one destination of a bucket.
type Verification struct {
	Since  time.Time `json:"since"`            // when the destination was first seen
	Resync string    `json:"resync,omitempty"` // the resync for which the results are valid
	Outage outage    `json:"outage,omitzero"`

	Sampled  time.Time `json:"sampled,omitzero"`  // when a sample was last attempted
	Verified time.Time `json:"verified,omitzero"` // when copies were last examined, and none was missing
	Misses   []Miss    `json:"misses,omitempty"`
	// SampleError and ComparisonError are the reasons why the destination does not allow these checks.
	SampleError     string `json:"sample_error,omitempty"`
	ComparisonError string `json:"comparison_error,omitempty"`

	Compared  time.Time `json:"compared,omitzero"`   // when a comparison last finished
	After     string    `json:"after,omitempty"`     // the last key that the unfinished comparison has covered
	Requested bool      `json:"requested,omitempty"` // an operator has requested a comparison
	// Returned is a key that exists only at a mirror, although its deletion is replicated. There can be more.
	Returned string `json:"returned,omitempty"`

	// ExpiryDays, if set, is the age of an object from which the destination may remove its copy.
	ExpiryDays *int `json:"expiry_days,omitempty"`
}

// Miss is a delivered current version whose copy is missing or differs.
type Miss struct {
	Key       string    `json:"key"`
	VersionID string    `json:"version_id"`
	Modified  time.Time `json:"modified"`
	Problem   string    `json:"problem"`
}

// Problem describes the misses and their remedy, or returns "".
func (v *Verification) Problem() string {
	if len(v.Misses) == 0 {
		return ""
	}
	return fmt.Sprintf("the copies of at least %d of the delivered objects are missing or differ; to send all objects again, "+
		"run `ostraka admin replication resync`; if the destination's own rules have removed them, "+
		"run `ostraka admin replication declare-expiry`", len(v.Misses))
}

// mayHaveExpired reports whether the destination's own rules may have removed the copy of a version. A
// copy is never older than its version.
func (v *Verification) mayHaveExpired(modified, now time.Time) bool {
	return v.allMayExpire() || v.ExpiryDays != nil && !modified.After(now.UTC().AddDate(0, 0, -*v.ExpiryDays))
}

func (v *Verification) allMayExpire() bool { return v.ExpiryDays != nil && *v.ExpiryDays == 0 }

// replaceMisses records that the given keys were examined, and that the given misses were found.
func (v *Verification) replaceMisses(examined []string, found []Miss, now time.Time) {
	others := slices.DeleteFunc(slices.Clone(v.Misses), func(m Miss) bool { return slices.Contains(examined, m.Key) })
	list := slices.DeleteFunc(append(others, found...), func(m Miss) bool { return v.mayHaveExpired(m.Modified, now) })
	v.Misses = list[:min(len(list), MaxMisses)]
}

// Records stores a Verification for each key. Its methods must be safe for concurrent use.
type Records interface {
	// Load returns a record, or the zero value. It must not block or read a drive.
	Load(key string) Verification
	// Update changes a record atomically. It may call change several times.
	Update(ctx context.Context, key string, change func(*Verification)) error
	// Keys returns the keys of all records. It must not block or read a drive.
	Keys() []string
	Delete(ctx context.Context, key string) error
	// IsDurable reports whether the records survive a restart or a change of the leader. It must not block.
	IsDurable() bool
}

// MemoryRecords implements Records in memory. The zero value is ready for use.
type MemoryRecords struct {
	mu      sync.Mutex // guards records
	records map[string]Verification
}

// Load implements Records.
func (m *MemoryRecords) Load(key string) Verification {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.records[key]
}

// Update implements Records.
func (m *MemoryRecords) Update(_ context.Context, key string, change func(*Verification)) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.records == nil {
		m.records = map[string]Verification{}
	}
	v := m.records[key]
	change(&v)
	m.records[key] = v
	return nil
}

// Keys implements Records.
func (m *MemoryRecords) Keys() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Keys(m.records))
}

// Delete implements Records.
func (m *MemoryRecords) Delete(_ context.Context, key string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.records, key)
	return nil
}

// IsDurable implements Records.
func (*MemoryRecords) IsDurable() bool { return false }

// recordKey identifies a rule's destination. If the rule is removed and added again, the key changes.
func recordKey(b object.Bucket, rule *bucket.ReplicationRule) string {
	return fmt.Sprintf("%d/%s/%s", b.ID, rule.Destination(), rule.Readded)
}

// EnableVerification makes the Sender verify copies, and store the results. Call it before Run.
func (s *Sender) EnableVerification(inspector Inspector, records Records) {
	s.inspector = inspector
	s.records = records
}

// VerificationOf returns the results for a rule's destination.
func (s *Sender) VerificationOf(b object.Bucket, rule *bucket.ReplicationRule) Verification {
	v := s.records.Load(recordKey(b, rule))
	s.normalize(&v, b, rule)
	return v
}

// normalize initializes a new record, and drops the results from before the last resync.
func (s *Sender) normalize(v *Verification, b object.Bucket, rule *bucket.ReplicationRule) {
	if v.Since.IsZero() {
		s.mu.Lock()
		v.Since = s.probeStateOf(b, rule).firstSeen
		s.mu.Unlock()
	}
	if resync := s.planOf(b).statusOf(rule.Destination()).rules.resync; v.Resync != resync {
		v.Resync = resync
		v.Misses = nil
		v.Sampled = time.Time{}
		v.Verified = time.Time{}
		v.After = ""
	}
}

// statusOf returns the entry of p.statuses for a destination, or the zero value.
func (p *plan) statusOf(destination string) Status {
	if i := slices.IndexFunc(p.statuses, func(s Status) bool { return s.Destination == destination }); i >= 0 {
		return p.statuses[i]
	}
	return Status{}
}

// updateVerification changes the record of a rule's destination. It fails if the rules have changed, or a
// resync has been requested, since b was read.
func (s *Sender) updateVerification(ctx context.Context, b object.Bucket, rule *bucket.ReplicationRule, change func(*Verification)) error {
	latest, err := s.store.HeadBucket(ctx, b.Name)
	if err != nil {
		return err
	}
	destination := rule.Destination()
	if latest.ID != b.ID || s.planOf(latest).statusOf(destination).rules != s.planOf(b).statusOf(destination).rules {
		return errStateChanged
	}
	return s.records.Update(ctx, recordKey(b, rule), func(v *Verification) {
		s.normalize(v, b, rule)
		change(v)
	})
}

// RequestComparison makes the leader compare the whole bucket with a rule's destination, also outside the
// maintenance window.
func (s *Sender) RequestComparison(ctx context.Context, b object.Bucket, rule *bucket.ReplicationRule) error {
	if reason := b.Config.Paused(); reason != "" {
		return errs.E("replicate.RequestComparison", errs.Precondition, PauseProblem(reason))
	}
	err := s.updateVerification(ctx, b, rule, func(v *Verification) {
		if !v.Requested {
			v.Requested = true
			v.After = ""
		}
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	s.probeStateOf(b, rule).retryAt = time.Time{}
	return err
}

// DeclareExpiry records that a rule's destination may remove the copies of objects that are at least the
// given number of days old, and drops the misses that this explains. If days is nil, it withdraws the
// declaration.
func (s *Sender) DeclareExpiry(ctx context.Context, b object.Bucket, rule *bucket.ReplicationRule, days *int) error {
	return s.updateVerification(ctx, b, rule, func(v *Verification) {
		v.ExpiryDays = days
		v.ComparisonError = ""
		v.replaceMisses(nil, nil, s.now())
	})
}

// Evidence is what the probes and the verifications have shown about a destination.
type Evidence struct {
	Reach
	Verification
	// NotVerified is the reason why the copies, or some of them, cannot be verified, or "".
	NotVerified string
	// AwaitsSample means that an earlier process may have found a miss that it could not store.
	AwaitsSample bool

	wasMissing bool // the bucket has been missing since the last sample
}

// EvidenceOf returns the evidence for a rule's destination. Only the leader has recent probes.
func (s *Sender) EvidenceOf(b object.Bucket, rule *bucket.ReplicationRule) Evidence {
	e := Evidence{Reach: s.ReachOf(b, rule), Verification: s.VerificationOf(b, rule)}
	s.mu.Lock()
	p := *s.probeStateOf(b, rule)
	s.mu.Unlock()

	if s.inspector != nil {
		e.AwaitsSample = p.awaitsSample
		e.wasMissing = p.wasMissing()
	}
	switch failure := cmp.Or(e.SampleError, e.ComparisonError, p.verifyErr); {
	case e.allMayExpire():
		e.NotVerified = allMayExpire
	case failure != "":
		e.NotVerified = failure
	case e.Returned != "":
		e.NotVerified = returnedObjects
	case s.isComparisonOverdue(&e.Verification):
		e.NotVerified = comparisonOverdue
	}
	return e
}

// SuggestsLoss reports whether the destination has lost delivered objects, or has probably lost them
// together with its bucket. Its watermark is then not valid.
func (e *Evidence) SuggestsLoss() bool { return len(e.Misses) > 0 || e.NoBucket || e.wasMissing }

// SupportsCurrent reports whether a destination with an empty backlog may be reported as current.
func (e *Evidence) SupportsCurrent() bool {
	return e.Known && e.Failure == "" && !e.SuggestsLoss() && !e.AwaitsSample
}
