package replication

import (
	"reflect"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/replication/replicate"
)

func TestAddRuleConvertsLegacyRulesAndReplacesItsOwn(t *testing.T) {
	r := &bucket.Replication{Rules: []bucket.ReplicationRule{
		{ID: "dr-copy", Remote: "dr", Bucket: "copy", Prefix: "logs/", Legacy: true, XML: "<Prefix>logs/</Prefix>"},
	}}
	for _, existing := range []bool{false, true} {
		if err := addRule(r, bucket.ReplicationRule{Remote: "dr", Bucket: "copy", Existing: existing}, bucket.Enabled); err != nil {
			t.Fatal(err)
		}
	}
	want := []bucket.ReplicationRule{
		{ID: "dr-copy", Priority: 1, Remote: "dr", Bucket: "copy", Prefix: "logs/"},
		{ID: "dr-copy-2", Priority: 2, Remote: "dr", Bucket: "copy", Existing: true},
	}
	if !reflect.DeepEqual(r.Rules, want) {
		t.Errorf("got %+v, want %+v", r.Rules, want)
	}
}

func TestDestinationIsCurrentOnlyAfterACompleteSurvey(t *testing.T) {
	now := time.Now()
	for want, survey := range map[string]replicate.Status{
		adminapi.ReplicationUnknown:     {},
		adminapi.ReplicationBackfilling: {Surveyed: now, Backfilling: true},
		adminapi.ReplicationPending:     {Surveyed: now, Pending: 1},
		adminapi.ReplicationFailing:     {Surveyed: now, Pending: 1, Failed: 1},
		adminapi.ReplicationCurrent:     {Surveyed: now, Watermark: now},
	} {
		if got := describeDestination("dr/copy", &survey, true, ""); got.State != want {
			t.Errorf("%+v: the state is %s, want %s", survey, got.State, want)
		}
		if got := describeDestination("dr/copy", &survey, false, ""); got.State != adminapi.ReplicationDisabled || got.Watermark != nil {
			t.Errorf("%+v: got %+v for disabled rules, want no watermark", survey, got)
		}
	}
}

func TestStatusHidesKeysFromUsersWhoCannotListThem(t *testing.T) {
	for mayList, want := range map[bool]int{false: 0, true: 1} {
		status := adminapi.ReplicationStatus{Failed: 1, Failures: []adminapi.KeyProblem{{Key: "secret"}}}
		if redact(&status, mayList); len(status.Failures) != want || status.Failed != 1 {
			t.Errorf("with the permission to list %t: got %+v, want %d keys", mayList, status, want)
		}
	}
}
