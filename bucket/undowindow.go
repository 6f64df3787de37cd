package bucket

import (
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
)

// UndoWindowDocument is the name of the document that stores the bucket's undo window. Every change
// of the document starts a new bucket epoch.
const UndoWindowDocument = "undo-window"

// MaxUndoDays is the length of the longest undo window.
const MaxUndoDays = 3650

const secondsPerDay = 24 * 60 * 60

// UndoWindow keeps a version from being removed while it is current, and for a number of days after
// it has become noncurrent. The zero value is no window.
//
// Its times are in Unix seconds. They belong to the Object Lock clock of one control plane, so a
// window that moves to another one must be restarted.
type UndoWindow struct {
	// Days is the window in force.
	Days uint32
	// Since is when the window started. Versions that were noncurrent by then count from this
	// time. If it is 0, the window has not started yet, and protects every version.
	Since int64
	// ChangeAt is when a pending change takes effect, or 0 if there is none.
	ChangeAt int64
	// NextDays is the window after the pending change. It is less than Days, and 0 disables the window.
	NextDays uint32
}

// IsEnabled reports whether the window protects versions.
func (w UndoWindow) IsEnabled() bool { return w.Days != 0 }

// IsStarted reports whether the window is enabled, and its time is running.
func (w UndoWindow) IsStarted() bool { return w.Since != 0 }

// IsChanging reports whether a change is pending.
func (w UndoWindow) IsChanging() bool { return w.ChangeAt != 0 }

// ProtectsUntil returns when a started window releases a version that became noncurrent at the
// given time. That time is 0 if the version was replaced while the bucket had no window.
func (w UndoWindow) ProtectsUntil(noncurrentSince int64) int64 {
	return max(noncurrentSince, w.Since) + int64(w.Days)*secondsPerDay
}

// Request returns the window after a request for the given length at the time now. A length that is
// not shorter applies immediately, and cancels any pending change. A shorter one becomes the
// pending change. Repeating that request does not postpone it. A new window is not started yet.
func (w UndoWindow) Request(days uint32, now int64) UndoWindow {
	switch {
	case days >= w.Days:
		return UndoWindow{Days: days, Since: w.Since}
	case w.IsChanging() && w.NextDays == days:
		return w
	}
	w.NextDays = days
	w.ChangeAt = w.ProtectsUntil(now)
	return w
}

// Advance returns the window after it has been started, or after its pending change has taken
// effect, if either is due. earliest and latest are the bounds of the current time.
func (w UndoWindow) Advance(earliest, latest int64) UndoWindow {
	switch {
	case w.IsEnabled() && !w.IsStarted():
		w.Since = latest
		return w
	case !w.IsChanging() || earliest < w.ChangeAt:
		return w
	case w.NextDays == 0:
		return UndoWindow{}
	}
	return UndoWindow{Days: w.NextDays, Since: w.Since}
}

// Restore returns the window after a restore of the saved one. It is never shorter than w. The
// saved pending change is ignored, because it may have been canceled since.
func (w UndoWindow) Restore(saved UndoWindow) UndoWindow {
	if saved.Days <= w.Days {
		return w
	}
	return UndoWindow{Days: saved.Days, Since: w.Since}
}

var undoFormat = fields.Format{Op: "bucket.decodeUndoWindow", Malformed: errs.Corrupt}

// Document returns the stored form of the window, or nil if it is not enabled. Its numbered fields
// are Days (1), Since (2), ChangeAt (3) and NextDays (4).
func (w UndoWindow) Document() []byte {
	if !w.IsEnabled() {
		return nil
	}
	b := fields.AppendUint(nil, 1, uint64(w.Days))
	b = fields.AppendUint(b, 2, uint64(w.Since))
	b = fields.AppendUint(b, 3, uint64(w.ChangeAt))
	return fields.AppendUint(b, 4, uint64(w.NextDays))
}

// UndoWindow returns the bucket's undo window.
func (c *Config) UndoWindow() UndoWindow {
	if c == nil {
		return UndoWindow{}
	}
	return c.undoWindow
}

// undoWindowOf parses the undo window from documents. If the document cannot be parsed, it returns
// the longest window, so that no version is left unprotected.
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
		default:
			f.Unknown()
		}
	}
	if f.Err() != nil || !w.IsEnabled() {
		return UndoWindow{Days: MaxUndoDays}
	}
	return w
}
