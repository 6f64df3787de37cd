package doctor

import (
	"testing"
	"time"
)

func TestOneWrongClockCausesOneFinding(t *testing.T) {
	const off = 5 * time.Hour
	slow, fast, disagree := []Finding{SlowClock("slow")}, []Finding{FastClock("fast")}, []Finding{ClocksDisagree()}
	for name, test := range map[string]struct {
		reports []Report
		want    string
	}{
		"a slow node":              {[]Report{{}, {}, {Ahead: -off, Findings: slow}}, "CLOCK_WRONG error"},
		"a fast node":              {[]Report{{}, {}, {Ahead: off, Findings: fast}}, "CLOCK_WRONG error"},
		"a node without a finding": {[]Report{{}, {}, {Ahead: off}}, "CLOCK_SKEWED error"},
		"two nodes":                {[]Report{{Findings: disagree}, {Ahead: off, Findings: disagree}}, "CLOCK_SKEWED error"},
		"one of two in 1970":       {[]Report{{Findings: disagree}, {Ahead: -off, Findings: slow}}, "CLOCK_WRONG error"},
		"without a peer's report":  {[]Report{{Findings: disagree}}, "CLOCK_WRONG warning"},
	} {
		if got := severities(Facts{Reports: test.reports}); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestLossIsComparedOnlyWithPlausibleTimes(t *testing.T) {
	const year = 365 * 24 * time.Hour
	now := time.Now()
	for _, test := range []struct {
		accepted, checked time.Duration
		unchecked, future bool
	}{
		{-time.Hour, -time.Minute, false, false},
		{-time.Minute, -time.Hour, true, false},
		{time.Second, -time.Hour, true, false},
		{-time.Minute, year, true, false},
		{year, 0, false, true},
	} {
		var f Facts
		f.AddHeldLoss(1, now.Add(test.accepted), now.Add(test.checked), now)
		if len(f.HeldLosses) != 1 || f.UncheckedLoss != test.unchecked || f.FutureLoss != test.future {
			t.Errorf("%+v: got the losses %v, unchecked %v, future %v", test, f.HeldLosses, f.UncheckedLoss, f.FutureLoss)
		}
	}
}
