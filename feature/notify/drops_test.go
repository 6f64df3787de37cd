package notify

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/object"
)

func TestDroppedEventsAreReportedForAnHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log object.DropLog
		expect := func(want string) {
			t.Helper()
			var got string
			for _, f := range dropFindings(log.Recent(), "operator") {
				got += fmt.Sprintf("%s %s %t %v;", f.Code, f.Severity, f.Tenant, f.Details)
			}
			if got != want {
				t.Errorf("got the findings %q, want %q", got, want)
			}
		}
		const ofTenant = "EVENTS_DROPPED info true [bucket theirs];"

		expect("")
		log.Record(&object.Event{Bucket: "photos", Owner: "operator"})
		time.Sleep(object.DropMemory / 2) // This is virtual time.
		log.Record(&object.Event{Bucket: "theirs", Owner: "tenant"})
		expect("EVENTS_DROPPED warning false [bucket photos];" + ofTenant)
		time.Sleep(object.DropMemory / 2)
		expect(ofTenant)
		time.Sleep(object.DropMemory / 2)
		expect("")
	})
}
