package bucket

import (
	"cmp"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
)

// UndoWindowDocument is the name of the document that stores the bucket's undo window. Every change
// of the document starts a new bucket epoch.
const UndoWindowDocument = "undo-window"

// MaxUndoDays is the length of the longest undo window.
const MaxUndoDays = 3650

const secondsPerDay = 24 * 60 * 60

// UndoTime is a moment on the two clocks that time an undo window, in Unix seconds. A period ends once
// it has passed on both. The Object Lock clock stops during downtime, so it is usually behind.
type UndoTime struct{ Wall, Lock int64 }

// NewUndoTime returns the moment that is stored as a wall time, and the lag of the Object Lock clock.
func NewUndoTime(wall, lag int64) UndoTime { return UndoTime{Wall: wall, Lock: wall - lag} }

// Lag returns how far the Object Lock clock is behind the wall clock.
func (t UndoTime) Lag() int64 { return t.Wall - t.Lock }

// Reached reports whether both clocks of t have reached end.
func (t UndoTime) Reached(end UndoTime) bool { return t.Wall >= end.Wall && t.Lock >= end.Lock }

// Expect returns the wall clock's time at which end is reached, if there is no downtime after t. The
// delay by the Object Lock clock is rounded, so that the result is stable across calls and servers.
func (t UndoTime) Expect(end UndoTime) time.Time {
	const ignored, step = 60, 10 * 60
	delay := t.Lag() - end.Lag()
	if delay < ignored {
		return time.Unix(end.Wall, 0).UTC()
	}
	return time.Unix(end.Wall+(delay+step-1)/step*step, 0).UTC()
}

// UndoWindow keeps a version from being removed while it is current, and for a number of days after
// it has become noncurrent. The zero value is no window.
//
// Its times are in Unix seconds. Since and ChangeAt belong to the Object Lock clock of one control
// plane, so a window that moves to another one must be restarted.
type UndoWindow struct {
	// Days is the window in force.
	Days uint32
	// Since is when the window started. Versions that were noncurrent by then count from this
	// time. If it is 0, the window has not started yet, and protects every version.
	Since int64
	// ChangeAt is when a pending change takes effect, or 0 if there is none.
	ChangeAt int64
	// NextDays is the window after the pending change. It is at most Days, and 0 disables the window.
	NextDays uint32
	// SinceLag and ChangeLag are how far the Object Lock clock is behind Since and ChangeAt.
	SinceLag, ChangeLag int64

	// Strict also keeps each delete marker while an object version lies below it, so that the history
	// is complete. The remaining fields are zero unless it is set.
	Strict bool
	// EndsStrict is true if the pending change leaves strict mode.
	EndsStrict bool
	// CompleteFrom is the wall clock's time from which the bucket's history is complete, as far as it
	// is still protected. It is 0 until every writer is known to enforce strict mode, and after a reset.
	CompleteFrom int64
	// PreviousDays is the length before a lengthening that some writers may not enforce yet, or 0.
	PreviousDays uint32
}

// HasStrictUndoWindow reports whether any of the buckets has a strict window.
func HasStrictUndoWindow(buckets []Bucket) bool {
	return slices.ContainsFunc(buckets, func(b Bucket) bool { return b.Config.UndoWindow().Strict })
}

// HistoryFrom returns the earliest time for which the bucket's history is complete and still protected,
// given the wall clock's time. The result can be slightly later than now. ok is false if there is no
// such time, because the window is not strict or its history has not started.
func (w UndoWindow) HistoryFrom(now time.Time) (from time.Time, ok bool) {
	if !w.Strict || w.CompleteFrom == 0 {
		return time.Time{}, false
	}
	oldest := now.Add(time.Second-1).Unix() - int64(w.completeDays())*secondsPerDay
	return time.Unix(max(w.CompleteFrom, oldest), 0).UTC(), true
}

// ResetHistory returns the window after versions or delete markers may have been lost. Advance then
// starts the history again.
func (w UndoWindow) ResetHistory() UndoWindow {
	w.CompleteFrom = 0
	w.PreviousDays = 0
	return w
}

// IsEnabled reports whether the window protects versions.
func (w UndoWindow) IsEnabled() bool { return w.Days != 0 }

// IsStarted reports whether the window is enabled, and its time is running.
func (w UndoWindow) IsStarted() bool { return w.Since != 0 }

// IsChanging reports whether a change is pending.
func (w UndoWindow) IsChanging() bool { return w.ChangeAt != 0 }

// ChangeTime returns when the pending change takes effect.
func (w UndoWindow) ChangeTime() UndoTime { return NewUndoTime(w.ChangeAt, w.ChangeLag) }

// ProtectsUntil returns when a started window releases a version that became noncurrent at the
// given time. That time is zero if the version was replaced while the bucket had no window.
func (w UndoWindow) ProtectsUntil(noncurrent UndoTime) UndoTime {
	start := NewUndoTime(w.Since, w.SinceLag)
	length := int64(w.Days) * secondsPerDay
	return UndoTime{Wall: max(noncurrent.Wall, start.Wall) + length, Lock: max(noncurrent.Lock, start.Lock) + length}
}

// UndoRequest is a request to change an undo window.
type UndoRequest struct {
	Days uint32 // 0 disables the window
	// Strict enters or leaves strict mode. If nil, a new window is strict, and an existing one keeps its mode.
	Strict *bool
	// Immediately skips the wait of a request that weakens the window.
	Immediately bool
}

// WantsStrict reports whether the window w is strict once q has taken effect.
func (q UndoRequest) WantsStrict(w UndoWindow) bool {
	switch {
	case q.Days == 0:
		return false
	case q.Strict != nil:
		return *q.Strict
	}
	return w.Strict || !w.IsEnabled()
}

// Request returns the window after the request q at the time now. The part of q that strengthens
// the window applies immediately. The part that shortens it or leaves strict mode replaces any pending
// change. Repeating that request does not postpone it. A new window is not started yet.
func (w UndoWindow) Request(q UndoRequest, now UndoTime) UndoWindow {
	strict := q.WantsStrict(w)
	if q.Immediately {
		return w.with(q.Days, strict)
	}

	next := w.with(max(w.Days, q.Days), w.Strict || strict)
	if next.Days == q.Days && next.Strict == strict {
		return next
	}
	next.NextDays = q.Days
	next.EndsStrict = next.Strict && !strict
	at := next.ProtectsUntil(now)
	if w.IsChanging() && w.NextDays == next.NextDays && w.EndsStrict == next.EndsStrict {
		at = w.ChangeTime()
	}
	next.ChangeAt = at.Wall
	next.ChangeLag = at.Lag()
	return next
}

// with returns the window with the given length and mode in force, and no pending change.
func (w UndoWindow) with(days uint32, strict bool) UndoWindow {
	if days == 0 {
		return UndoWindow{}
	}
	next := UndoWindow{Days: days, Since: w.Since, SinceLag: w.SinceLag, Strict: strict}
	if !strict || w.CompleteFrom == 0 {
		return next
	}
	next.CompleteFrom = w.CompleteFrom
	if w.completeDays() < days {
		next.PreviousDays = w.completeDays()
	}
	return next
}

// completeDays returns the length of the window that every writer enforces.
func (w UndoWindow) completeDays() uint32 { return cmp.Or(w.PreviousDays, w.Days) }

// Advance returns the window after the steps that are due, once every writer enforces w. It starts the
// window and its history, and applies the pending change. earliest and latest are the bounds of the
// current time. The history is dated by the wall clock of earliest, which is this server's.
func (w UndoWindow) Advance(earliest, latest UndoTime) UndoWindow {
	wall := earliest.Wall + 1 // The fraction of the second has been cut off.
	switch {
	case w.Strict && w.CompleteFrom == 0:
		w.CompleteFrom = wall
	case w.PreviousDays != 0: // The shorter window has released the versions from before this time.
		w.CompleteFrom = max(w.CompleteFrom, wall-int64(w.PreviousDays)*secondsPerDay)
		w.PreviousDays = 0
	}

	switch {
	case w.IsEnabled() && !w.IsStarted():
		w.Since = latest.Wall
		w.SinceLag = latest.Lag()
	case w.IsChanging() && earliest.Reached(w.ChangeTime()):
		return w.with(w.NextDays, w.Strict && !w.EndsStrict)
	}
	return w
}

// Restore returns the window after a restore of the saved one. It is never shorter or less strict than
// either. The saved pending change is ignored, because it may have been canceled since, and so are
// the saved times.
func (w UndoWindow) Restore(saved UndoWindow) UndoWindow {
	days := max(w.Days, saved.Days)
	strict := w.Strict || saved.Strict
	if days == w.Days && strict == w.Strict {
		return w
	}
	return w.with(days, strict)
}

var undoFormat = fields.Format{Op: "bucket.decodeUndoWindow", Malformed: errs.Corrupt}

// Document returns the stored form of the window, or nil if it is not enabled. Its numbered fields
// are Days (1), Since (2), ChangeAt (3), NextDays (4), Strict (5), EndsStrict (6), CompleteFrom (7),
// PreviousDays (8), SinceLag (9) and ChangeLag (10). Zero values are omitted.
func (w UndoWindow) Document() []byte {
	if !w.IsEnabled() {
		return nil
	}
	b := fields.AppendUint(nil, 1, uint64(w.Days))
	b = fields.AppendUint(b, 2, uint64(w.Since))
	b = fields.AppendUint(b, 3, uint64(w.ChangeAt))
	b = fields.AppendUint(b, 4, uint64(w.NextDays))
	b = fields.AppendBool(b, 5, w.Strict)
	b = fields.AppendBool(b, 6, w.EndsStrict)
	b = fields.AppendUint(b, 7, uint64(w.CompleteFrom))
	b = fields.AppendUint(b, 8, uint64(w.PreviousDays))
	b = fields.AppendUint(b, 9, uint64(w.SinceLag))
	return fields.AppendUint(b, 10, uint64(w.ChangeLag))
}

// UndoWindow returns the bucket's undo window.
func (c *Config) UndoWindow() UndoWindow {
	if c == nil {
		return UndoWindow{}
	}
	return c.undoWindow
}

// undoWindowOf parses the undo window from documents. If the document cannot be parsed, it returns
// the longest strict window, so that no version is left unprotected.
func undoWindowOf(documents map[string][]byte) (w UndoWindow) {
	document, ok := documents[UndoWindowDocument]
	if !ok {
		return UndoWindow{}
	}
	f := fields.Read(&undoFormat, document)
	for f.Next() {
		switch f.Num {
		case 1:
			w.Days = f.Uint32()
		case 2:
			w.Since = f.Int63()
		case 3:
			w.ChangeAt = f.Int63()
		case 4:
			w.NextDays = f.Uint32()
		case 5:
			w.Strict = f.Bool()
		case 6:
			w.EndsStrict = f.Bool()
		case 7:
			w.CompleteFrom = f.Int63()
		case 8:
			w.PreviousDays = f.Uint32()
		case 9:
			w.SinceLag = f.Int63()
		case 10:
			w.ChangeLag = f.Int63()
		default:
			f.Unknown()
		}
	}
	if f.Err() != nil || !w.IsEnabled() {
		return UndoWindow{Days: MaxUndoDays, Strict: true}
	}
	return w
}
