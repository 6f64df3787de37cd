package window

import (
	"testing"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]string{
		"": "", " Off\r\n": "", "1:00-5:30": "01:00-05:30 UTC", "22:00 – 24:00  Asia/Kolkata": "22:00-00:00 Asia/Kolkata",
		"22:00-04:00 America/Argentina/Buenos_Aires": "22:00-04:00 America/Argentina/Buenos_Aires",
	} {
		if w, err := Parse(text); err != nil || w.String() != want {
			t.Errorf("Parse(%q) = %q, %v; want %q", text, w, err, want)
		}
	}
	for _, text := range []string{"22:00", "22-04", "02:00-02:00", "00:00-24:00", "25:00-01:00", "01:60-03:00", "01:00-24:30",
		"01:00-02:00 Local", "01:00-02:00 localtime", "01:00-02:00 Mars/Olympus", "01:00-02:00 ../zone", "01:00-02:00 UTC x"} {
		if w, err := Parse(text); !errs.Is(err, errs.Invalid) {
			t.Errorf("Parse(%q) = %q, %v; want an Invalid error", text, w, err)
		}
	}
}

func TestContains(t *testing.T) {
	w, _ := Parse("22:00-04:00 Europe/Berlin")
	for at, want := range map[string]bool{
		"2027-01-10T20:59:59Z": false, "2027-01-10T21:00:00Z": true, "2027-01-11T02:59:59Z": true, "2027-01-11T03:00:00Z": false,
		"2027-07-10T19:59:59Z": false, "2027-07-10T20:00:00Z": true, "2027-07-11T02:00:00Z": false,
	} {
		now, _ := time.Parse(time.RFC3339, at)
		if got := w.Contains(now); got != want {
			t.Errorf("Contains(%s) = %v, want %v", at, got, want)
		}
	}
	if !(*Window)(nil).Contains(time.Now()) {
		t.Error("a nil window is closed")
	}
}

// These windows start at a time that a clock change skips or repeats.
func TestWindowOpensOnceEveryDayOfTheYear(t *testing.T) {
	for _, text := range []string{"02:00-03:00 Europe/Berlin", "01:30-02:30 America/New_York", "00:00-01:00 America/Santiago",
		"23:30-00:30 America/Nuuk", "02:00-03:00 Australia/Lord_Howe"} {
		w, err := Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		const step = 30 * time.Minute
		openings, open, wasOpen := 0, time.Duration(0), false
		from := w.NextOpening(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC))
		for now := from; now.Sub(from) < 365*24*time.Hour; now = now.Add(step) {
			isOpen := w.Contains(now)
			if isOpen {
				open += step
			}
			if isOpen && !wasOpen {
				openings++
			}
			wasOpen = isOpen
		}
		if openings != 365 || open != 365*time.Hour {
			t.Errorf("%s opens %d times for %v in a year, want 365 times for an hour", text, openings, open)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("22:00-04:00 Europe/Berlin")
	f.Fuzz(func(t *testing.T, text string) {
		w, err := Parse(text)
		if err != nil {
			return
		}
		if again, err := Parse(w.String()); err != nil || again.String() != w.String() || !w.Contains(w.NextOpening(time.Unix(1.8e9, 0))) {
			t.Errorf("%q parses as %q, and that as %q, %v", text, w, again, err)
		}
	})
}
