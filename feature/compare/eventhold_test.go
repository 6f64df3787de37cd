package compare

import (
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/object"
)

func TestEventHoldIsComparedAsALegalHold(t *testing.T) {
	now := time.Now()
	lock := func(days int, hold bool) object.Lock {
		return object.Lock{RetainMode: bucket.Compliance, RetainUntil: now.AddDate(0, 0, days), LegalHold: hold}
	}
	for _, c := range []struct {
		name          string
		eventHold     bool
		remote, local object.Lock
		want          string
	}{
		{"copied without a hold", true, lock(30, false), lock(30, false), "the legal hold differs"},
		{"the date has moved with the hold", true, lock(30, false), lock(25, true), ""},
		{"the date was extended beyond the hold", true, lock(90, false), lock(25, true), "the retention differs"},
		{"released", false, lock(30, false), lock(25, true), "the retention differs"},
	} {
		a := &remote.Attributes{Lock: c.remote, EventHold: c.eventHold, EventHoldDays: 30}
		if got := AttributeDifference(a, &object.Info{Lock: c.local}); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
