package cli

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/ostraka/ostraka/internal/duration"
	"github.com/ostraka/ostraka/internal/errs"
)

var (
	absoluteTime = regexp.MustCompile(`^(\d{4}-\d\d-\d\d|today|yesterday)?(?:[t ]?(\d\d?:\d\d)(:\d\d(?:\.\d+)?)?)? ?` +
		`(z|utc|gmt|[+-]\d\d(?::?\d\d)?)?$`)
	// agoPattern matches the two ways to mark a duration as past.
	agoPattern = regexp.MustCompile(`(?i)^-| ago$`)
)

const maxAge = 100 * 365 * 24 * time.Hour

// ParsePastTime parses a date, a time of day, both, or a duration before now. A time without a zone is in
// the location of now. The result may still be in the future.
func ParsePastTime(text string, now time.Time) (time.Time, error) {
	invalid := errs.E("admin", errs.Invalid, fmt.Sprintf(`invalid time %q: expected a time such as "2026-03-01 14:30", `+
		`"2026-03-01T14:30:00Z", "yesterday 18:00 UTC" or "2h30m ago"`, text))
	text = strings.Join(strings.Fields(text), " ")
	age, err := duration.Parse(agoPattern.ReplaceAllString(text, ""))
	switch {
	case errors.Is(err, duration.ErrAmbiguous):
		return time.Time{}, errs.E("admin", errs.Invalid, fmt.Sprintf("the time %q %v", text, err))
	case strings.HasPrefix(text, "+"): // The parser accepts this sign, but it suggests the future.
		return time.Time{}, invalid
	case err == nil && age >= time.Second && age <= maxAge:
		return now.Add(-age).Truncate(time.Second), nil
	}

	text = strings.ToLower(text)
	if t, err := time.Parse(time.RFC1123, strings.ToUpper(text)); err == nil && strings.HasSuffix(text, " gmt") { // as in Last-Modified
		return t, nil
	}
	m := absoluteTime.FindStringSubmatch(text)
	if m == nil || m[1]+m[2] == "" {
		return time.Time{}, invalid
	}
	date, clock, seconds, zone := m[1], m[2], m[3], m[4]
	location := now.Location()
	switch {
	case zone == "":
	case zone[0] != '+' && zone[0] != '-':
		location = time.UTC
	default:
		offset, err := time.Parse("-0700", (strings.ReplaceAll(zone, ":", "") + "00")[:5])
		if err != nil {
			return time.Time{}, invalid
		}
		_, east := offset.Zone()
		location = time.FixedZone("", east)
	}
	switch date {
	case "", "today":
		date = now.In(location).Format(time.DateOnly)
	case "yesterday":
		date = now.In(location).AddDate(0, 0, -1).Format(time.DateOnly)
	}
	if clock == "" {
		clock = "00:00"
	}
	if seconds == "" {
		seconds = ":00"
	}
	t, err := time.ParseInLocation(time.DateTime, date+" "+clock+seconds, location)
	if err != nil {
		return time.Time{}, invalid
	}
	return t, nil
}

// DescribePastTime formats t in the location of now and in UTC, followed by its age.
func DescribePastTime(t, now time.Time) string {
	const layout = "2006-01-02 15:04:05.999999999"
	text := t.UTC().Format(layout) + " UTC"
	if local := t.In(now.Location()); local.Format("-07:00") != "+00:00" {
		text = local.Format(layout+" -07:00") + " = " + text
	}
	return text + " (" + Duration(now.Sub(t)) + " ago)"
}
