package work

import (
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/window"
)

// Overdue is how far periodic work can fall behind before the maintenance window counts as too
// short. One day is normal, because work waits for the window to open.
const Overdue = 48 * time.Hour

// windowWarning is a reason to believe that the maintenance window is too short.
type windowWarning struct {
	text    string
	expires time.Time
}

// Window returns the maintenance window, or nil if there is none.
func (e *Env) Window() *window.Window {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.window
}

// InWindow reports whether periodic work may run now. It is true if there is no window.
func (e *Env) InWindow() bool { return e.Window().Contains(e.Now()) }

// WindowNumber returns a number that increases by one each time the maintenance window opens, or 0
// if there is no window.
func (e *Env) WindowNumber() int {
	if window := e.Window(); window != nil {
		return int(window.NextOpening(e.Now()).Unix() / (24 * 60 * 60))
	}
	return 0
}

// ScanPeriod shortens a period by the length of the maintenance window, if any. A daily scan that
// started late in one window is then due when the next one opens.
func (e *Env) ScanPeriod(period time.Duration) time.Duration {
	if window := e.Window(); window != nil {
		return period - min(window.Length(), period/2)
	}
	return period
}

// WarnShortWindow records why the maintenance window, if any, is too short. The warning lasts until
// the settings change, or until it has not been repeated for a day. It replaces any earlier warning
// with the same key.
func (e *Env) WarnShortWindow(key, reason string) {
	now := e.Now()
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.window == nil {
		return
	}
	if !now.Before(e.warnings[key].expires) {
		e.Logger.Warn("the maintenance window is too short", "reason", reason)
	}
	e.warnings[key] = windowWarning{"the maintenance window is too short: " + reason, now.Add(26 * time.Hour)}
}

// WindowWarnings returns the current warnings about the maintenance window, sorted.
func (e *Env) WindowWarnings() (list []string) {
	now := e.Now()
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, warning := range e.warnings {
		if now.Before(warning.expires) {
			list = append(list, warning.text)
		}
	}
	slices.Sort(list)
	return list
}
