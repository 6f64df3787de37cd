package doctor

import (
	"slices"
	"testing"
	"time"
)

func TestWarningsKeepTheirTexts(t *testing.T) {
	for _, code := range WarningCodes() {
		if got := Warn(code); got != nil {
			t.Errorf("%s without details: got %+v", code, got)
		}
		findings := append(Warn(code, "a", "b"), RestartNeeded([]string{"address"}))
		if got := WarningTexts(findings); !slices.Equal(got, []string{"a", "b"}) || findings[0].Code != code {
			t.Errorf("%s: the texts are %q, and the findings %+v", code, got, findings)
		}
	}
}

func TestFindingsNameTheNodesThatTheyConcern(t *testing.T) {
	shared := ControlPlaneUsage(1, 1)
	d := Diagnose(&Facts{Reports: []Report{
		{Node: "n1", Findings: shared, Uptime: time.Minute},
		{Node: "n2", Findings: append(Warn(KMSFailing, "refused"), shared...), Uptime: day},
		{Node: "n3", Silent: true},
	}})
	if len(d.Findings) != 2 || d.Findings[0].Nodes != nil || !slices.Equal(d.Findings[1].Nodes, []string{"n2"}) {
		t.Errorf("got %+v, want no node for the control plane, and n2 for the KMS", d.Findings)
	}
	if len(d.Uptimes) != 2 || d.Uptimes["n1"] != time.Minute || d.Uptimes["n2"] != day {
		t.Errorf("the uptimes are %v, want a minute for n1, a day for n2, and none for n3", d.Uptimes)
	}
}

func TestFailuresOfTenantsAreMarked(t *testing.T) {
	stalled := func(s Stall) Facts { return Facts{Reports: []Report{{Stalls: []Stall{s}}}} }
	for i, test := range []struct {
		facts Facts
		want  bool
	}{
		{Facts{FailingTargets: 2, TenantTargets: 2}, true},
		{Facts{FailingTargets: 2, TenantTargets: 1}, false},
		{Facts{FailingDestinations: 1, TenantDestinations: 1}, true},
		{Facts{FailingDestinations: 1, TenantTargets: 1}, false},
		{stalled(Stall{Tenant: true}), true},
		{stalled(Stall{Tenant: true, Behind: true, Growing: true}), true},
		{stalled(Stall{}), false},
	} {
		if x := Diagnose(&test.facts).Findings[0]; x.Tenant != test.want {
			t.Errorf("case %d: Tenant of %s is %t, want %t", i, x.Code, x.Tenant, test.want)
		}
	}
}
