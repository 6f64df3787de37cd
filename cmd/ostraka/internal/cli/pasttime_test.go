package cli

import (
	"strings"
	"testing"
	"time"
)

var noonInBerlin = time.Date(2026, 3, 2, 12, 0, 0, 500, time.FixedZone("CET", 3600))

func TestParsePastTime(t *testing.T) {
	for text, want := range map[string]string{
		"2026-03-01T14:30:00Z":           "2026-03-01T14:30:00Z",
		"2026-03-01T14:30:00.000000123Z": "2026-03-01T14:30:00.000000123Z",
		"2026-03-01T14:30:00+00:00":      "2026-03-01T14:30:00Z",
		" 2026-03-01  14:30\r\n":         "2026-03-01T13:30:00Z",
		"2026-03-01 14:30:15 utc":        "2026-03-01T14:30:15Z",
		"2026-03-01 9:05 -0530":          "2026-03-01T14:35:00Z",
		"2026-03-01 14:30+02":            "2026-03-01T12:30:00Z",
		"2026-03-01":                     "2026-02-28T23:00:00Z",
		"2026-03-01 UTC":                 "2026-03-01T00:00:00Z",
		"Sun, 01 Mar 2026 14:30:00 GMT":  "2026-03-01T14:30:00Z",
		"09:15":                          "2026-03-02T08:15:00Z",
		"Yesterday 18:00":                "2026-03-01T17:00:00Z",
		"90m":                            "2026-03-02T09:30:00Z",
		"90 MINUTES AGO":                 "2026-03-02T09:30:00Z",
		"-1d12h":                         "2026-02-28T23:00:00Z",
		"2 hours 30 minutes ago":         "2026-03-02T08:30:00Z",
		"1.5h ago":                       "2026-03-02T09:30:00Z",

		"": "", "UTC": "", "ago": "", "15": "", "5ms": "", "2 months ago": "", "99999999999w": "", "03/01/2026": "",
		"2026-02-30": "", "2026-03-01 25:00": "", "2026-03-01 14:30 CST": "", "Sun, 01 Mar 2026 14:30:00 PST": "", "14:30 +99": "",
		"1M": "", "3 M ago": "", "1M2d": "", "1H30M": "", "+2h": "",
	} {
		got, err := ParsePastTime(text, noonInBerlin)
		if (err != nil) != (want == "") || err == nil && got.UTC().Format(time.RFC3339Nano) != want {
			t.Errorf("%q: got %v, %v, want %q", text, got.UTC(), err, want)
		}
	}
}

func TestDescribePastTimeNamesTheZone(t *testing.T) {
	at := time.Date(2026, 3, 2, 8, 30, 0, 0, time.UTC)
	if got, want := DescribePastTime(at, noonInBerlin), "2026-03-02 09:30:00 +01:00 = 2026-03-02 08:30:00 UTC (2h30m ago)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := DescribePastTime(at, noonInBerlin.UTC()); !strings.HasPrefix(got, "2026-03-02 08:30:00 UTC (") {
		t.Errorf("got %q, want only the time in UTC", got)
	}
}

func FuzzParsePastTime(f *testing.F) {
	for _, seed := range []string{"2026-03-01T14:30:00.5+02:00", "yesterday 9:00 utc", "1w 2d ago", "14:30-07"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, err := ParsePastTime(text, noonInBerlin)
		if year := got.UTC().Year(); err != nil || year < 0 || year > 9999 {
			return
		}
		if again, err := ParsePastTime(got.UTC().Format(time.RFC3339Nano), noonInBerlin); err != nil || !again.Equal(got) {
			t.Errorf("%q is %v, which is parsed as %v, %v", text, got, again, err)
		}
	})
}
