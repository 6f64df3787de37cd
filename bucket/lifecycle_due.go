package bucket

import (
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/policy"
)

// This file evaluates lifecycle rules. Its functions are pure: they read no clock and do no I/O.

// Day is the length of a lifecycle day. Zero means 24 hours, starting at midnight UTC. Tests
// shorten it to seconds.
type Day time.Duration

func (d Day) seconds() int64 {
	if s := int64(time.Duration(d) / time.Second); s > 0 {
		return s
	}
	return 24 * 60 * 60
}

// Of returns the number of the day that contains t.
func (d Day) Of(t time.Time) int64 {
	n, s := t.Unix(), d.seconds()
	if n < 0 {
		return -((s - 1 - n) / s)
	}
	return n / s
}

// Begin returns the start of day n.
func (d Day) Begin(n int64) time.Time { return time.Unix(n*d.seconds(), 0).UTC() }

// After returns t plus the given number of days, rounded up to the next midnight.
func (d Day) After(t time.Time, days int) time.Time { return d.Begin(d.Of(t) + int64(days) + 1) }

// Aged holds the properties of a version that lifecycle rules evaluate.
type Aged struct {
	Made   time.Time // last modification time
	Stored time.Time // when this site stored the version; later than Made for a replica
	Size   int64
	Class  string // Empty means STANDARD.
	Marker bool   // The version is a delete marker.
	// Tagged reports whether the version has a tag. If nil, the version has no tags.
	Tagged func(key, value string) bool
}

// noncurrentSince returns the time since which versions[i] has been noncurrent. The sender of a
// replica chooses its modification time, so that time alone must not expire another version. Nor
// must a slow clock, which can date the successor before the version itself.
func noncurrentSince(versions []Aged, i int) time.Time {
	successor := &versions[i-1]
	return slices.MaxFunc([]time.Time{successor.Made, successor.Stored, versions[i].Made}, time.Time.Compare)
}

// LifecycleAction is an action that a rule applies to a version.
type LifecycleAction uint8

// The actions.
const (
	// Expire acts on the current version like a DELETE without a version ID. In a versioned bucket,
	// it adds a delete marker.
	Expire LifecycleAction = iota + 1
	// Remove permanently deletes a noncurrent version, or a delete marker that has no older
	// versions.
	Remove
	// Transition changes the storage class of a version.
	Transition
)

// Due is a lifecycle action that is due.
type Due struct {
	Action  LifecycleAction
	Version int    // index into the versions passed to Lifecycle.Due
	Class   string // target class of a transition
	Rule    string // rule ID
	Newer   int    // number of newer noncurrent versions that the rule retains
	since   time.Time
}

// Match is the normalized filter of a rule. An object must satisfy all of its conditions.
type Match struct {
	Prefix          string
	Tags            []policy.Tag
	Larger, Smaller *int64 // size bounds; nil means unbounded
}

// Match returns the rule's filter in normalized form.
func (r *LifecycleRule) Match() Match {
	text := func(s *string) string {
		if s == nil {
			return ""
		}
		return *s
	}
	switch f := r.Filter; {
	case f == nil:
		return Match{Prefix: text(r.Prefix)}
	case f.And != nil:
		return Match{text(f.And.Prefix), f.And.Tags, f.And.ObjectSizeGreaterThan, f.And.ObjectSizeLessThan}
	case f.Tag != nil:
		return Match{Tags: []policy.Tag{*f.Tag}}
	default:
		return Match{text(f.Prefix), nil, f.ObjectSizeGreaterThan, f.ObjectSizeLessThan}
	}
}

// fits reports whether an object matches the prefix and size conditions. It ignores tags, which can
// change.
func (m *Match) fits(key string, size int64) bool {
	return strings.HasPrefix(key, m.Prefix) && (m.Larger == nil || size > *m.Larger) && (m.Smaller == nil || size < *m.Smaller)
}

func (m *Match) tagged(v *Aged) bool {
	return !slices.ContainsFunc(m.Tags, func(t policy.Tag) bool { return v.Tagged == nil || !v.Tagged(t.Key, t.Value) })
}

// inForce yields the rules that are enabled.
func (l *Lifecycle) inForce() iter.Seq[*LifecycleRule] {
	return func(yield func(*LifecycleRule) bool) {
		if l == nil {
			return
		}
		for i := range l.Rules {
			if l.Rules[i].Status == RuleEnabled && !yield(&l.Rules[i]) {
				return
			}
		}
	}
}

// Due returns the actions that are due for a key, in execution order. versions must list all
// versions of the key, newest first. versioned reports whether the bucket retains versions.
//
// next is the earliest time at which another action can become due, provided that the only changes
// to the key are the passing of time, tag changes and deletions of noncurrent versions. If next is
// zero, no action can become due. If next is no later than the evaluation time (the at argument),
// an action can become due at any moment.
//
// A version that is about to be permanently deleted is not transitioned first. A version that is
// about to get a delete marker is transitioned first.
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/lifecycle-conflicts.html
func (l *Lifecycle) Due(key string, versions []Aged, versioned bool, at time.Time, day Day) (due []Due, next time.Time) {
	newer := 0 // newer noncurrent versions, excluding delete markers, which have no data to retain
	for i := range versions {
		d := decision{key: key, v: &versions[i], at: at, next: next}
		for r := range l.inForce() {
			m := r.Match()
			if !m.fits(key, d.v.Size) {
				continue
			}
			d.rule, d.held = r.ID, !m.tagged(d.v)
			if i == 0 {
				d.current(r, len(versions) == 1, day)
			} else {
				d.noncurrent(r, noncurrentSince(versions, i), newer, day)
			}
			if !d.v.Marker {
				d.transitions(l, r, &m, i, versions, newer, day)
			}
		}
		next = d.next
		if d.class.Action != 0 && rank(d.class.Class) > rank(d.v.Class) && (d.end.Action == 0 || d.end.Action == Expire && versioned) {
			d.class.Version = i
			due = append(due, d.class)
		}
		if d.end.Action != 0 {
			d.end.Version = i
			due = append(due, d.end)
		}
		if i > 0 && !d.v.Marker {
			newer++
		}
	}
	return due, next
}

// decision collects the expiration and the transition that are due for one version.
type decision struct {
	key      string
	v        *Aged
	at, next time.Time
	rule     string
	// held is true if the rule does not apply yet because of a condition that can change: the
	// version's tags, or the number of newer versions.
	held       bool
	end, class Due
}

// when reports whether an action scheduled for t is due. Otherwise it moves d.next back to t, if t
// is earlier.
func (d *decision) when(t time.Time, held bool) bool {
	if !t.After(d.at) && !held {
		return true
	}
	if d.next.IsZero() || t.Before(d.next) {
		d.next = t
	}
	return false
}

// ends records an expiration if it is due. If several rules apply, the one that was due first wins.
func (d *decision) ends(action LifecycleAction, t time.Time, held bool, keep int) {
	if d.when(t, held) && (d.end.Action == 0 || t.Before(d.end.since)) {
		d.end = Due{Action: action, Rule: d.rule, Newer: keep, since: t}
	}
}

func (d *decision) current(r *LifecycleRule, alone bool, day Day) {
	e := r.Expiration
	if e == nil {
		return
	}
	action, held := Expire, d.held
	if d.v.Marker {
		action, held = Remove, d.held || !alone
	}
	switch {
	case e.Days != nil:
		d.ends(action, day.After(d.v.Made, *e.Days), held, 0)
	case e.Date != nil:
		d.ends(action, e.Date.Time, held, 0)
	case e.ExpiredObjectDeleteMarker != nil && *e.ExpiredObjectDeleteMarker && d.v.Marker:
		d.ends(Remove, d.v.Made, held, 0)
	}
}

// retained returns the value of an optional NewerNoncurrentVersions.
func retained(keep *int) int {
	if keep == nil {
		return 0
	}
	return *keep
}

func (d *decision) noncurrent(r *LifecycleRule, since time.Time, newer int, day Day) {
	if e := r.NoncurrentVersionExpiration; e != nil {
		keep := retained(e.NewerNoncurrentVersions)
		d.ends(Remove, day.After(since, e.NoncurrentDays), d.held || newer < keep, keep)
	}
}

// smallest is the minimum object size for a transition, unless the rule has a size filter.
const smallest = 128 << 10

func (d *decision) transitions(l *Lifecycle, r *LifecycleRule, m *Match, i int, versions []Aged, newer int, day Day) {
	small := d.v.Size < smallest && m.Larger == nil && m.Smaller == nil
	to := func(class string, t time.Time, keep int) {
		held := d.held || newer < keep
		if small && (l.MinimumSize != VariesByClass || rank(class) < rank("GLACIER")) || rank(class) <= rank(d.v.Class) && (held || t.After(d.at)) {
			return
		}
		if next := (Due{Action: Transition, Class: class, Rule: d.rule, Newer: keep, since: t}); d.when(t, held) && (d.class.Action == 0 || cheaper(&next, &d.class)) {
			d.class = next
		}
	}
	if i > 0 {
		for _, t := range r.NoncurrentVersionTransitions {
			to(t.StorageClass, day.After(noncurrentSince(versions, i), t.NoncurrentDays), retained(t.NewerNoncurrentVersions))
		}
		return
	}
	for _, t := range r.Transitions {
		switch {
		case t.Days != nil:
			to(t.StorageClass, day.After(d.v.Made, *t.Days), 0)
		case t.Date != nil:
			to(t.StorageClass, t.Date.Time, 0)
		}
	}
}

// waterfall orders the storage classes. Objects transition only toward the end of the list.
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/lifecycle-transition-general-considerations.html
var waterfall = []string{"STANDARD_IA", "INTELLIGENT_TIERING", "ONEZONE_IA", "GLACIER_IR", "GLACIER", "DEEP_ARCHIVE"}

// rank returns the 1-based position of a class in waterfall, or 0 for other classes such as
// STANDARD.
func rank(class string) int { return slices.Index(waterfall, class) + 1 }

// TransitionClasses returns the valid target classes of a transition.
func TransitionClasses() []string { return slices.Clone(waterfall) }

// cheaper reports whether transition a takes precedence over b. If both are due on the same day,
// INTELLIGENT_TIERING takes precedence over all but the archive classes.
func cheaper(a, b *Due) bool {
	const tiering = "INTELLIGENT_TIERING"
	if (a.Class == tiering) != (b.Class == tiering) && a.since.Equal(b.since) && max(rank(a.Class), rank(b.Class)) < rank("GLACIER") {
		return a.Class == tiering
	}
	return rank(a.Class) > rank(b.Class)
}

// Expires returns when the current version of a key expires, and the ID of the rule. The time is
// zero if the version never expires.
func (l *Lifecycle) Expires(key string, v *Aged, day Day) (at time.Time, rule string) {
	for r := range l.inForce() {
		m, e := r.Match(), r.Expiration
		if e == nil || !m.fits(key, v.Size) || !m.tagged(v) {
			continue
		}
		var t time.Time
		switch {
		case e.Days != nil:
			t = day.After(v.Made, *e.Days)
		case e.Date != nil:
			t = e.Date.Time
		default:
			continue
		}
		if at.IsZero() || t.Before(at) {
			at, rule = t, r.ID
		}
	}
	return at, rule
}

// Aborts returns when an incomplete upload is aborted, and the ID of the rule. The time is zero if
// no rule applies.
func (l *Lifecycle) Aborts(key string, initiated time.Time, day Day) (at time.Time, rule string) {
	for r := range l.inForce() {
		a := r.AbortIncompleteMultipartUpload
		if a == nil || !strings.HasPrefix(key, r.Match().Prefix) {
			continue
		}
		if t := day.After(initiated, a.DaysAfterInitiation); at.IsZero() || t.Before(at) {
			at, rule = t, r.ID
		}
	}
	return at, rule
}

// AbortsUploads reports whether an enabled rule aborts incomplete multipart uploads.
func (l *Lifecycle) AbortsUploads() bool {
	for r := range l.inForce() {
		if r.AbortIncompleteMultipartUpload != nil {
			return true
		}
	}
	return false
}

// LooksBack reports whether an enabled rule acts on noncurrent versions. If no rule does,
// noncurrent versions affect the evaluation only when the current version is a delete marker.
func (l *Lifecycle) LooksBack() bool {
	for r := range l.inForce() {
		if r.NoncurrentVersionExpiration != nil || r.NoncurrentVersionTransitions != nil {
			return true
		}
	}
	return false
}

// Soonest returns the earliest time at which an action can be due for a version that is written or
// replaced at or after from. Zero means never.
func (l *Lifecycle) Soonest(from time.Time, day Day) (at time.Time) {
	sooner := func(t time.Time) {
		if at.IsZero() || t.Before(at) {
			at = t
		}
	}
	days := func(n int) { sooner(day.After(from, n)) }
	date := func(d *Date) {
		if t := day.After(from, 0); d.After(t) {
			sooner(d.Time)
		} else {
			sooner(t)
		}
	}
	for r := range l.inForce() {
		if e := r.Expiration; e != nil {
			switch {
			case e.Days != nil:
				days(*e.Days)
			case e.Date != nil:
				date(e.Date)
			case e.ExpiredObjectDeleteMarker != nil && *e.ExpiredObjectDeleteMarker:
				days(0)
			}
		}
		for _, t := range r.Transitions {
			if t.Days != nil {
				days(*t.Days)
			} else if t.Date != nil {
				date(t.Date)
			}
		}
		if e := r.NoncurrentVersionExpiration; e != nil {
			days(e.NoncurrentDays)
		}
		for _, t := range r.NoncurrentVersionTransitions {
			days(t.NoncurrentDays)
		}
		if a := r.AbortIncompleteMultipartUpload; a != nil {
			days(a.DaysAfterInitiation)
		}
	}
	return at
}
