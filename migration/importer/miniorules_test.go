package importer

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/policy"
)

const minioTargets = `[
	{"arn":"arn:minio:replication::1:copy","endpoint":"backup.test:9000","secure":true,"path":"on","targetbucket":"copy",
	 "credentials":{"accessKey":"key","secretKey":"secret"},"bandwidthlimit":1000},
	{"arn":"arn:minio:replication::2:sync","endpoint":"other.test","targetbucket":"sync","replicationSync":true,"resetID":"1",
	 "credentials":{"accessKey":"key"}},
	{"arn":"arn:minio:replication::3:bad","endpoint":"other.test/path","targetbucket":"bad","credentials":{"accessKey":"key"}}]`

func minioRuleXML(id, target, elements string) string {
	return "<Rule><ID>" + id + "</ID>" + elements + "<Destination><Bucket>arn:minio:replication::" + target + "</Bucket></Destination></Rule>"
}

func enabledXML(element string) string {
	return "<" + element + "><Status>Enabled</Status></" + element + ">"
}

func planOfRules(t *testing.T, rules ...string) *replicationPlan {
	t.Helper()
	document := "<ReplicationConfiguration>" + strings.Join(rules, "") + "</ReplicationConfiguration>"
	p, err := planReplication([]byte(document), []byte(minioTargets))
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestMinIORulesAreConvertedOrReported(t *testing.T) {
	const on = "<Status>Enabled</Status>"
	markers := enabledXML("DeleteMarkerReplication")
	p := planOfRules(t,
		minioRuleXML("all", "1:copy", on+markers+enabledXML("DeleteReplication")+enabledXML("ExistingObjectReplication")+
			"<Priority>1</Priority><Filter><Prefix>a/</Prefix><And></And><Tag></Tag></Filter>"),
		minioRuleXML("tagged", "1:copy", on+markers+"<Filter><And><Prefix>b/</Prefix><Tag><Key>k</Key><Value>v</Value></Tag></And></Filter>"),
		minioRuleXML("off", "1:copy", "<Status>Disabled</Status><Prefix>c/</Prefix>"),
		minioRuleXML("sync", "2:sync", on),
		minioRuleXML("bad", "3:bad", on),
		minioRuleXML("orphan", "4:none", on))
	if len(p.remotes) != 2 || p.remotes[0].URL != "https://backup.test:9000" || p.remotes[0].Addressing != "path" {
		t.Fatalf("the remotes are %+v", p.remotes)
	}
	name := p.remotes[0].Name
	want := []bucket.ReplicationRule{
		{ID: "all", Priority: 1, Prefix: "a/", Remote: name, Bucket: "copy", DeleteMarkers: true, Bandwidth: 1000, Checked: true},
		{ID: "tagged", Prefix: "b/", Tags: []policy.Tag{{Key: "k", Value: "v"}}, Remote: name, Bucket: "copy", Bandwidth: 1000, Checked: true},
		{ID: "off", Disabled: true, Prefix: "c/", Remote: name, Bucket: "copy", Bandwidth: 1000, Checked: true},
		{ID: "sync", Remote: p.remotes[1].Name, Bucket: "sync", Checked: true},
	}
	got := string(p.rules.Encode())
	if want := string((&bucket.Replication{Rules: want}).Encode()); got != want {
		t.Errorf("the rules are\n%s, want\n%s", got, want)
	}
	losses := []string{"deletions of versions", "tag filter", "no longer synchronous", `"bad" was not copied`, `"orphan" was not copied`}
	if !slices.EqualFunc(p.losses, losses, strings.Contains) {
		t.Errorf("the losses are %q, want %q", p.losses, losses)
	}
}

func TestConvertedRulesDeleteNoMoreThanMinIO(t *testing.T) {
	const (
		on     = "<Status>Enabled</Status>"
		higher = "<Priority>3</Priority>"
		tag    = "<Tag><Key>keep</Key><Value>yes</Value></Tag>"
	)
	tagged := func(prefix string) string {
		return "<Filter><And><Prefix>" + prefix + "</Prefix>" + tag + "</And></Filter>"
	}
	base := minioRuleXML("base", "1:copy", on+enabledXML("DeleteMarkerReplication")+"<Priority>2</Priority><Prefix>a/</Prefix>")
	for name, test := range map[string]struct {
		target, elements string
		keepsMarkers     bool
	}{
		"a tag filter":           {"1:copy", on + higher + "<Filter>" + tag + "</Filter>", false},
		"a longer prefix":        {"1:copy", on + higher + tagged("a/b"), false},
		"a dropped rule":         {"1:copy", on + higher + "<Prefix>a/" + strings.Repeat("x", 2000) + "</Prefix>", false},
		"another prefix":         {"1:copy", on + higher + tagged("b/"), true},
		"another target":         {"2:sync", on + higher + tagged("a/"), true},
		"a lower priority":       {"1:copy", on + "<Priority>1</Priority>" + tagged("a/"), true},
		"a disabled rule":        {"1:copy", "<Status>Disabled</Status>" + higher + tagged("a/"), true},
		"a rule that works here": {"1:copy", on + higher + "<Prefix>a/b</Prefix>", true},
	} {
		p := planOfRules(t, base, minioRuleXML("other", test.target, test.elements))
		isReported := strings.Contains(strings.Join(p.losses, "\n"), `"base" no longer replicates delete markers`)
		if got := p.rules.Rules[0].DeleteMarkers; got != test.keepsMarkers || isReported == got {
			t.Errorf("%s: delete markers are replicated: %t, want %t; the losses are %q", name, got, test.keepsMarkers, p.losses)
		}
	}
}

func TestOnlyChangesThatMinIOWouldHaveSentAreUnsent(t *testing.T) {
	const first, second = "arn:minio:replication::1:copy=", "arn:minio:replication::2:sync="
	p := planOfRules(t, minioRuleXML("new", "1:copy", ""), minioRuleXML("existing", "1:copy", enabledXML("ExistingObjectReplication")),
		minioRuleXML("resync", "2:sync", ""))
	for _, x := range []struct {
		rule, status   string
		object, marker bool
	}{
		{"new", first + "PENDING;", true, true},
		{"new", second + "COMPLETED;" + first + "FAILED;", true, true},
		{"new", second + "FAILED;" + first + "COMPLETED;", false, false},
		{"new", "PENDING", true, true},
		{"new", "", false, false},
		{"existing", "", true, false},
		{"existing", second + "COMPLETED;", true, false},
		{"existing", first + "COMPLETED;", false, false},
		{"existing", "COMPLETED", true, false},
		{"existing", "REPLICA", false, false},
		{"resync", second + "COMPLETED;", true, false},
		{"the operator's", "PENDING", true, false},
	} {
		rule := &bucket.ReplicationRule{ID: x.rule}
		object := p.isUnsent(rule, &remote.Version{}, x.status)
		marker := p.isUnsent(rule, &remote.Version{DeleteMarker: true}, x.status)
		if object != x.object || marker != x.marker {
			t.Errorf("%+v: got %t for an object, and %t for a delete marker", x, object, marker)
		}
	}
}

func TestProtectionFindingsNameOnlyBucketsThatWereHandedOver(t *testing.T) {
	migrated := bucket.Parse(map[string][]byte{
		bucket.PausedDocument:    []byte(bucket.PausedByMigration),
		bucket.MigrationDocument: bucket.Migration{Unconverted: []string{"a tier"}}.Encode(),
	})
	got := protectionFindings([]bucket.Bucket{
		{Name: "done", Config: migrated},
		{Name: "importing", Config: migrated.With(bucket.ImportDocument, []byte("old"))},
		{Name: "plain"},
		{Name: "recovered", Config: bucket.Parse(map[string][]byte{bucket.PausedDocument: []byte(bucket.PausedByMigration + "; data loss")})},
	})
	want := []doctor.Finding{
		doctor.UnstartedReplication([]string{"done"}, true),
		doctor.UnconvertedProtections(map[string][]string{"done": {"a tier"}}),
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("the findings are %+v, want %+v", got, want)
	}
}

// The server would reject the whole configuration because of such a rule.
func TestNotificationRuleWithOnlyReadEventsIsReported(t *testing.T) {
	const document = "<NotificationConfiguration><QueueConfiguration><Queue>arn:minio:sqs::reads:webhook</Queue>" +
		"<Event>s3:ObjectAccessed:*</Event></QueueConfiguration></NotificationConfiguration>"
	run := new(settingsRun)
	kept, err := run.notification([]byte(document))
	if err != nil || kept != nil || len(run.notes) != 1 || !strings.Contains(run.notes[0], "never sends") {
		t.Errorf("got %q, %v and the notes %q, want no rule and one note", kept, err, run.notes)
	}
}
