package duration

import (
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"
)

const day = 24 * time.Hour

func TestParseAcceptsDurationsAsUsersTypeThem(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0":                  0,
		"500ms":              500 * time.Millisecond,
		" 30 s\r\n":          30 * time.Second,
		"1h 30m":             90 * time.Minute,
		"1.5h":               90 * time.Minute,
		"90 MINUTES":         90 * time.Minute,
		"2 hours 30 minutes": 150 * time.Minute,
		"1hr":                time.Hour,
		"2 hrs":              2 * time.Hour,
		"14d":                14 * day,
		"0.5d":               12 * time.Hour,
		"1w 2 days":          9 * day,
		"-1d12h":             -36 * time.Hour,
	} {
		if got, err := Parse(text); got != want || err != nil {
			t.Errorf("%q: got %v, %v; want %v", text, got, err, want)
		}
	}
}

func TestParseNamesTheCause(t *testing.T) {
	for text, want := range map[string]string{
		"30":           "write 30s",
		"1M":           "ambiguous",
		"1H30M":        "ambiguous",
		"":             "not a duration",
		"1 5m":         "not a duration",
		"1,5h":         "not a duration",
		"2 months":     "not a duration",
		"99999999999w": "not a duration",
	} {
		if got, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, %v; want an error with %q", text, got, err, want)
		}
	}
}

func TestFlagKeepsItsDefaultUntilItIsSet(t *testing.T) {
	keep := time.Hour
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.Var(NewFlag(&keep), "keep", "")
	if got := flags.Lookup("keep").DefValue; got != "1h0m0s" {
		t.Errorf("the default is %q, want 1h0m0s", got)
	}
	if err := flags.Parse([]string{"--keep", "7d"}); err != nil || keep != 7*day {
		t.Errorf("got %v, %v; want 7 days", keep, err)
	}
}

func FuzzParse(f *testing.F) {
	for _, seed := range []string{"1h30m", "-.5s", "2 days", "1µs"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, err := Parse(text)
		if want, standardErr := time.ParseDuration(text); standardErr == nil && (err != nil || got != want) {
			t.Errorf("%q: got %v, %v; want %v", text, got, err, want)
		}
	})
}
