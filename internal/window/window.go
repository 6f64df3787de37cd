// Package window implements the daily maintenance window.
package window

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"time"
	_ "time/tzdata" // All nodes must know the zone, also on hosts without a zone database.

	"github.com/ostraka/ostraka/internal/errs"
)

// Window is a daily period that opens at a local time. It has the same length on every day, also
// when daylight saving time starts or ends. A nil Window is always open.
type Window struct {
	start, end time.Time // Only the time of day is used.
	zone       *time.Location
}

var syntax = regexp.MustCompile(`^(\d\d?:\d\d) *[-–] *(\d\d?:\d\d)(?: +([A-Za-z][\w/+-]{0,63}))?$`)

// Parse parses text such as "22:00-04:00 Europe/Berlin". The default zone is UTC. For "" and "off",
// it returns nil.
func Parse(text string) (*Window, error) {
	const op = "window.Parse"
	if text = strings.TrimSpace(text); text == "" || strings.EqualFold(text, "off") {
		return nil, nil
	}
	invalid := errs.E(op, errs.Invalid, fmt.Sprintf("invalid maintenance window %.100q: expected two different "+
		`times and an optional time zone, such as "22:00-04:00 Europe/Berlin", or "off"`, text))
	parts := syntax.FindStringSubmatch(text)
	if parts == nil {
		return nil, invalid
	}
	start, startErr := time.Parse("15:04", parts[1])
	end, endErr := time.Parse("15:04", strings.Replace(parts[2], "24:00", "00:00", 1))
	if startErr != nil || endErr != nil || start.Equal(end) {
		return nil, invalid
	}
	name := cmp.Or(parts[3], "UTC")
	zone, err := time.LoadLocation(name)
	if err != nil || name == "Local" || name == "localtime" { // These two differ between nodes.
		return nil, errs.E(op, errs.Invalid, fmt.Sprintf("unknown time zone %q: use a name such as Europe/Berlin or UTC", name))
	}
	return &Window{start, end, zone}, nil
}

// String returns the canonical text of w, or "" if w is nil.
func (w *Window) String() string {
	if w == nil {
		return ""
	}
	return w.start.Format("15:04") + "-" + w.end.Format("15:04") + " " + w.zone.String()
}

// Length returns how long the window stays open. w must not be nil.
func (w *Window) Length() time.Duration {
	return (w.end.Sub(w.start) + 24*time.Hour) % (24 * time.Hour)
}

// Contains reports whether the window is open at t.
func (w *Window) Contains(t time.Time) bool {
	return w == nil || !w.NextOpening(t.Add(-w.Length())).After(t)
}

// NextOpening returns the first time after t at which the window opens, or t if w is nil.
func (w *Window) NextOpening(t time.Time) time.Time {
	if w == nil {
		return t
	}
	year, month, day := t.In(w.zone).Date()
	for day--; ; day++ { // A start time that a clock change skips can move across midnight.
		if opening := time.Date(year, month, day, w.start.Hour(), w.start.Minute(), 0, 0, w.zone); opening.After(t) {
			return opening
		}
	}
}
