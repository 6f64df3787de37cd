package object

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// Object Lock is enforced inside the record update that would remove a version, so it applies to
// every caller, whatever the reason for the removal. An update cannot bypass the check: the update
// must list the version's data as dead, and the only source of that list is roundState.releaseData,
// which checks the lock, and the bucket's undo window (see undo_window.go).
//
// Bucket deletion and re-encoding need no check. A bucket can be deleted only if it has no
// versions, and re-encoding replaces only the data of a version.

// LockClock decides when retention periods expire. A wall clock is not sufficient, because it can
// be set forward. See package cluster/lockclock.
type LockClock interface {
	// Now returns the time to compare with retain-until dates. This time lags behind the wall clock
	// if the process cannot confirm that as much time has passed as the wall clock shows.
	Now() time.Time
	// Cover informs the clock that a version is about to be retained until the given time. It must
	// be called before the retention is stored, and may contact the control plane.
	Cover(ctx context.Context, until time.Time) error
	// Uncovered informs the clock that an existing version is retained until the given time, in
	// case no earlier call to Cover reported that retention. It does not block.
	Uncovered(until time.Time)
}

// wallClock is the default LockClock.
type wallClock struct{ now func() time.Time }

func (c wallClock) Now() time.Time                         { return c.now() }
func (c wallClock) Cover(context.Context, time.Time) error { return nil }
func (c wallClock) Uncovered(time.Time)                    {}

// locked reports whether v is protected from removal at now, in Unix seconds. With bypass, only
// compliance retention and a legal hold protect it.
func locked(v *metadata.Version, bypass bool, now int64) bool {
	return v.LegalHold || retained(v, bypass, now)
}

func retained(v *metadata.Version, bypass bool, now int64) bool {
	return v.RetainUntil > now && (v.RetainMode != bucket.Governance || !bypass)
}

// weakensRetention reports whether replacing v with next would shorten an active retention or
// change its mode.
func weakensRetention(v, next *metadata.Version, bypass bool, now int64) bool {
	return retained(v, bypass, now) && (next.RetainUntil < v.RetainUntil || next.RetainMode != v.RetainMode)
}

// errLocked returns the error for an operation that v's lock forbids. now is the lock clock's time.
func errLocked(op string, v *metadata.Version, now time.Time) error {
	f := &Failure{Reason: ErrLocked, VersionID: versionIDOf(v)}
	if v.RetainUntil > now.Unix() && !v.LegalHold {
		f.RetainUntil, f.LockTime = time.Unix(v.RetainUntil, 0).UTC(), now
	}
	return fail(op, f)
}

// roundState holds the state that a request needs to remove and add versions.
type roundState struct {
	locks     LockClock
	windows   UndoWindows
	peers     PeerClocks                 // nil if the Control does not implement it
	bypass    bool                       // bypass governance retention
	completed map[metadata.UploadID]bool // uploads that are known to be completed

	ballot        metadata.Ballot // of the current round
	requestedRows []uint64        // the version rows that the current round has requested
	// currentSeq is the sequence number of the version that is current in the round, or 0.
	currentSeq uint64
	// requestedNewest is true if the current round has also requested the newest version row.
	requestedNewest bool
	query           metadata.Query // of the current round
	// hasSearched is true once query has been changed for checkMarker.
	hasSearched bool
	bucket      *Bucket // the request's current revision
	// slowClock, if set, is the error for a change that would store the time.
	slowClock error
	// changes describes each proposed change for the bucket's listeners; see withListeners.
	changes map[*metadata.Change][]*Change
}

// releaseData returns an error unless v may be removed. Otherwise it returns v's data, which the
// caller must list as dead in the change that removes v.
func (r *roundState) releaseData(v *metadata.Version) ([]metadata.DeadData, error) {
	if err := r.checkUnlocked(v); err != nil {
		return nil, err
	}
	if err := r.checkUndoWindow(v); err != nil {
		return nil, err
	}
	if err := r.requireCompleted(v); err != nil {
		return nil, err
	}
	return v.Dead(), nil
}

// checkUnlocked returns an error if Object Lock protects v. A lock on v also protects v's
// annotations.
func (r *roundState) checkUnlocked(v *metadata.Version) error {
	if v.LegalHold || v.RetainUntil != 0 {
		if now := r.locks.Now(); locked(v, r.bypass, now.Unix()) {
			r.locks.Uncovered(time.Unix(v.RetainUntil, 0))
			return errLocked("lock", v, now)
		}
	}
	return nil
}

// requireCompleted returns needCompleted if a multipart upload created v and that upload is not
// known to be marked completed. The upload must be marked before v is replaced or removed, because
// a retried completion could then no longer find v.
func (r *roundState) requireCompleted(v *metadata.Version) error {
	if v == nil || v.Upload == (metadata.UploadID{}) || r.completed[v.Upload] {
		return nil
	}
	return &needCompleted{v.Upload}
}

func (r *roundState) addCompleted(id metadata.UploadID) {
	if r.completed == nil {
		r.completed = make(map[metadata.UploadID]bool)
	}
	r.completed[id] = true
}

// Lock holds the Object Lock settings of a new version. With the zero value, the bucket's default
// retention applies, if any.
type Lock struct {
	RetainUntil time.Time // zero for no retention; rounded up to a whole second
	RetainMode  uint8     // 0, bucket.Governance or bucket.Compliance
	LegalHold   bool
	HoldOff     bool // report the legal hold as OFF instead of omitting it
}

// IsSet reports whether any lock setting is specified.
func (l *Lock) IsSet() bool { return *l != Lock{} }

// lockVersion validates a request's lock settings and copies them to the new version.
func (s *Store) lockVersion(op string, v *metadata.Version, l *Lock) error {
	if !l.IsSet() {
		return nil
	}
	v.RetainMode, v.RetainUntil, v.LegalHold, v.HoldOff = l.RetainMode, lockSeconds(l.RetainUntil), l.LegalHold, l.HoldOff
	return s.checkNotPast(op, l.RetainUntil)
}

// lockSeconds returns t in Unix seconds, rounded up, or 0 if t is zero.
func lockSeconds(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.Add(time.Second - 1).Unix()
}

// retain applies the bucket's default retention to v, starting now, unless v has a retention of its
// own. It then registers v's retention with the lock clock. Call it after the data is written and
// before the commit. If the default changes, a refresh of loc updates v.
func (s *Store) retain(ctx context.Context, op string, loc *keyLocation, v *metadata.Version) error {
	if v.RetainUntil == 0 {
		loc.defaults.retained = v
	}
	if r := loc.bucket.Config.Retention(); r.Mode != 0 && v.RetainUntil == 0 {
		if err := s.checkDefaultRetention(op, &loc.bucket); err != nil {
			return err
		}
		from := s.now()
		if now := s.c.Locks.Now(); now.After(from) { // the wall clock is behind
			from = now
		}
		v.RetainMode, v.RetainUntil = r.Mode, lockSeconds(r.From(from))
	}
	if v.RetainUntil == 0 {
		return nil
	}
	return errs.Wrap("object."+op, s.c.Locks.Cover(ctx, time.Unix(v.RetainUntil, 0)))
}

// Retain sets the retention of a version, or removes it if until is zero. An active retention can
// only be extended, unless it is in governance mode and bypass is set.
func (s *Store) Retain(ctx context.Context, bucket Bucket, key string, versionID *string, until time.Time, mode uint8, bypass bool) (Info, error) {
	const op = "Retain"
	if err := s.checkNotBehind(ctx, op); err != nil {
		return Info{}, err
	}
	if err := s.checkNotPast(op, until); err != nil {
		return Info{}, err
	}
	if !until.IsZero() {
		if err := s.c.Locks.Cover(ctx, until.Add(time.Second)); err != nil {
			return Info{}, errs.Wrap("object."+op, err)
		}
	}
	return s.modify(ctx, op, bucket, key, versionID, bypass, func(v *metadata.Version) error {
		v.RetainUntil, v.RetainMode = lockSeconds(until), mode
		return nil
	})
}

// Hold sets or removes the legal hold of a version.
func (s *Store) Hold(ctx context.Context, bucket Bucket, key string, versionID *string, on bool) (Info, error) {
	const op = "Hold"
	return s.modify(ctx, op, bucket, key, versionID, false, func(v *metadata.Version) error {
		v.LegalHold, v.HoldOff = on, !on
		return nil
	})
}
