package bodies

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/doctor"
)

func TestWarningsNameTheExhaustedLimitsForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budget.New(budget.Config{Limits: [budget.Kinds]budget.Limit{budget.Uploads: {Streams: 1}}})
		findings := Module(feature.Env{Budget: b}).Findings
		warnings := func() []string { return doctor.WarningTexts(findings()) }
		if _, err := b.TryAdmit(budget.Uploads, budget.Owner{}, budget.Cost{}); err != nil || len(warnings()) != 0 {
			t.Fatalf("the first upload: %v, %q", err, warnings())
		}
		if _, err := b.TryAdmit(budget.Uploads, budget.Owner{}, budget.Cost{}); err == nil {
			t.Fatal("the second upload was admitted")
		}
		b.SlotRejections().Record()
		if list := warnings(); len(list) != 2 || !strings.Contains(list[0], "concurrent requests") || !strings.Contains(list[1], "`uploads`") {
			t.Errorf("warnings after two rejections: %q", list)
		}
		if !findings()[0].Tenant {
			t.Error("any client can cause rejections, but their finding would cause an alert")
		}
		time.Sleep(warnFor + time.Second)
		if list := warnings(); len(list) != 0 {
			t.Errorf("warnings remain: %q", list)
		}
	})
}
