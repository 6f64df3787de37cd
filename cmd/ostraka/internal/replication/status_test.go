package replication

import (
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
)

func TestReplicationOutputQualifiesTheWatermark(t *testing.T) {
	now := time.Now()
	b := adminapi.BucketReplication{
		Bucket: "photos",
		Rules:  []adminapi.ReplicationRule{{ID: "dr", Destination: "dr/photos"}},
		Destinations: []adminapi.ReplicationStatus{{
			Destination:    "dr/photos",
			State:          adminapi.ReplicationCurrent,
			Watermark:      &now,
			Surveyed:       &now,
			UnansweredKeys: 7,
			LostVersions:   1,
			Lost:           []adminapi.KeyProblem{{Key: "a\nb", VersionID: "v1", Problem: "written off"}},
		}},
	}
	var status strings.Builder
	if err := printReplication(&status, &adminapi.ReplicationList{Buckets: []adminapi.BucketReplication{b}}); err != nil {
		t.Fatal(err)
	}
	if !regexp.MustCompile(`COMPLETE UP TO +UNANSWERED +VERIFIED\n.* 7 +not verified\n`).MatchString(status.String()) {
		t.Errorf("the status does not show 7 unanswered keys beside the watermark:\n%s", &status)
	}

	const want = "photos to dr/photos: 1 version lost before replication\n" + `"photos/a\nb" (version v1): written off`
	for command, got := range map[string]string{"status": status.String(), "wait": describeCompletion(&b)} {
		if !strings.Contains(got, want) {
			t.Errorf("%s prints %q, want it to contain %q", command, got, want)
		}
	}
	if got := describeCompletion(&adminapi.BucketReplication{Bucket: "photos"}); got != "photos: all earlier changes are replicated" {
		t.Errorf("without lost versions, wait prints %q", got)
	}
}

func TestStatusNotesThatAnnotationsAreOmitted(t *testing.T) {
	var withRule, withoutRule, imported strings.Builder
	rules := []adminapi.ReplicationRule{{Existing: true}}
	err := errors.Join(
		printReplication(&withRule, &adminapi.ReplicationList{Buckets: []adminapi.BucketReplication{{Rules: rules}}}),
		printReplication(&withoutRule, &adminapi.ReplicationList{Buckets: []adminapi.BucketReplication{{}}}),
		printImport(&imported, &adminapi.Import{}))
	if err != nil {
		t.Fatal(err)
	}
	for out, want := range map[*strings.Builder]bool{&withRule: true, &withoutRule: false, &imported: true} {
		if strings.Contains(out.String(), "annotations") != want {
			t.Errorf("got %q, want a note about annotations: %t", out, want)
		}
	}
}

func TestReplicationWaitListsWithheldDeletions(t *testing.T) {
	got := describeCompletion(&adminapi.BucketReplication{Bucket: "photos", Destinations: []adminapi.ReplicationStatus{{
		Destination:       "dr/photos",
		WithheldDeletions: 1,
		Withheld:          []adminapi.KeyProblem{{Key: "k", Problem: "not sent"}},
	}}})
	for _, want := range []string{"are replicated, except for", "photos to dr/photos: 1 deletion withheld", `"photos/k": not sent`} {
		if !strings.Contains(got, want) {
			t.Errorf("wait prints %q, want it to contain %q", got, want)
		}
	}
}

func TestReplicationOutputNamesRulesThatExcludeOlderObjects(t *testing.T) {
	const add = "to copy them, run: ostraka admin replication add photos dr/photos --existing"
	for _, c := range []struct {
		rule adminapi.ReplicationRule
		want string // empty if nothing is excluded
	}{
		{adminapi.ReplicationRule{}, add},
		{adminapi.ReplicationRule{Prefix: "a'b", Deletes: true, Bandwidth: 1500}, add + ` --prefix='a'\''b' --deletes --bandwidth 1500`},
		{adminapi.ReplicationRule{DeleteMarkers: true}, add + " --delete-markers"},
		{adminapi.ReplicationRule{Prefix: "a\nb"}, "ExistingObjectReplication"},
		{adminapi.ReplicationRule{Tags: map[string]string{"a": "b"}}, "ExistingObjectReplication"},
		{adminapi.ReplicationRule{ReplicaModifications: true}, "ExistingObjectReplication"},
		{adminapi.ReplicationRule{Existing: true}, ""},
		{adminapi.ReplicationRule{Disabled: true}, ""},
	} {
		c.rule.Destination = "dr/photos"
		b := adminapi.BucketReplication{Bucket: "photos", Rules: []adminapi.ReplicationRule{c.rule}}
		var status strings.Builder
		if err := printReplication(&status, &adminapi.ReplicationList{Buckets: []adminapi.BucketReplication{b}}); err != nil {
			t.Fatal(err)
		}
		for _, got := range []string{status.String(), describeCompletion(&b)} {
			if strings.Contains(got, "older than the rule") != (c.want != "") || !strings.Contains(got, c.want) {
				t.Errorf("for the rule %+v, the output is %q, want the advice %q", c.rule, got, c.want)
			}
		}
	}
}
