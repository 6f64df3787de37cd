// Package duration parses the durations that users type in flags, settings and files.
package duration

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
	"time"

	str2duration "github.com/xhit/go-str2duration/v2"
)

// unitPattern matches a unit, with the white space around it.
var unitPattern = regexp.MustCompile(`\s*\pL+\s*`)

// unitSymbols maps the names of units to the symbols that the parser accepts.
var unitSymbols = map[string]string{
	"sec": "s", "secs": "s", "second": "s", "seconds": "s",
	"min": "m", "mins": "m", "minute": "m", "minutes": "m",
	"hr": "h", "hrs": "h", "hour": "h", "hours": "h",
	"day": "d", "days": "d",
	"week": "w", "weeks": "w",
}

// ErrAmbiguous is the error for the unit M, which means months in rclone and minutes in lower case.
var ErrAmbiguous = errors.New("has the ambiguous unit M: use m for minutes, or days for months, such as 30d")

// Parse parses a duration such as "90m", "1d12h" or "2 hours". A day has 24 hours. The text of an error
// continues a sentence that starts with the input, as in `"5" has no unit`.
func Parse(text string) (time.Duration, error) {
	text = strings.TrimSpace(text)
	isAmbiguous := false
	short := unitPattern.ReplaceAllStringFunc(text, func(unit string) string {
		unit = strings.TrimSpace(unit)
		isAmbiguous = isAmbiguous || unit == "M"
		unit = strings.ToLower(unit)
		if symbol, ok := unitSymbols[unit]; ok {
			return symbol
		}
		return unit
	})
	if isAmbiguous {
		return 0, ErrAmbiguous
	}

	d, err := str2duration.ParseDuration(short)
	if err == nil {
		return d, nil
	}
	if _, err := strconv.ParseFloat(text, 64); err == nil {
		return 0, errors.New("has no unit: write " + text + "s for seconds")
	}
	return 0, errors.New("is not a duration such as 30s, 5m, 36h or 7d")
}

// Flag is a duration that implements pflag.Value.
type Flag time.Duration

// NewFlag returns a flag value that stores its duration in d. The current value of d is the default.
func NewFlag(d *time.Duration) *Flag { return (*Flag)(d) }

// Set implements pflag.Value.
func (f *Flag) Set(text string) error {
	d, err := Parse(text)
	if err != nil {
		return errors.New("it " + err.Error())
	}
	*f = Flag(d)
	return nil
}

// String implements pflag.Value. The help omits a default of "0".
func (f *Flag) String() string {
	if *f == 0 {
		return "0"
	}
	return time.Duration(*f).String()
}

// Type implements pflag.Value.
func (*Flag) Type() string { return "duration" }
