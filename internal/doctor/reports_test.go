package doctor

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestReportedFindingsAreMergedAndOrdered(t *testing.T) {
	full := Finding{Code: DrivesFull, Severity: Warning, Summary: "Full.", Details: []string{"/d1"}}
	d := Diagnose(&Facts{HealingPaused: true, Reports: []Report{
		{Node: "n1", Findings: []Finding{full}},
		{Node: "n2", Findings: []Finding{full}},
	}})
	var got []string
	for _, x := range d.Findings {
		got = append(got, x.Code+" "+strings.Join(x.Details, "; "))
	}
	want := []string{"HEALING_PAUSED ", "DRIVES_FULL /d1; reported by nodes n1, n2"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestGatewaysReceiveNoDetails(t *testing.T) {
	r := Report{Findings: []Finding{
		{Code: DrivesFull, Details: []string{"secret"}, Branches: []Branch{wait("secret")}},
	}}
	if got := fmt.Sprint(r.WithoutDetails()); strings.Contains(got, "secret") || !strings.Contains(got, DrivesFull) {
		t.Errorf("the report for a gateway is %s", got)
	}
	if len(r.Findings[0].Details) == 0 {
		t.Error("the original report has lost its details")
	}
}

// Alerts identify a problem by its nodes, so those must not change with the node that reports it.
func TestFindingsNameTheirSubjectInsteadOfTheirReporter(t *testing.T) {
	for _, c := range []struct {
		finding Finding
		subject string
		nodes   []string
	}{
		{FailingImport("old-store", []string{"timeout"}), "old-store", nil},
		{HeldImportDeletions("old-store", "photos", 9, 10), "old-store", nil},
		{ChangedKMSKeys([]string{"key"})[0], "Vault", nil},
		{FailingConnections("n3", "timeout"), "n3", []string{"n3"}},
		{FailingLDAP("timeout"), "LDAP", []string{"n1"}},
	} {
		got := Diagnose(&Facts{Reports: []Report{{Node: "n1", Findings: []Finding{c.finding}}}}).Findings[0]
		if !strings.Contains(got.Summary, c.subject) || !slices.Equal(got.Nodes, c.nodes) {
			t.Errorf("%s: got %q on the nodes %q, want %q on %q", got.Code, got.Summary, got.Nodes, c.subject, c.nodes)
		}
	}
}
