package server

import (
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/migration/miniovolume/volumetest"
	"github.com/ostraka/ostraka/object"
)

// MinIO has sent both objects of the recorded bucket, but has failed to send its delete marker.
func TestConversionKeepsReplicationRulesPausedWithTheirBacklog(t *testing.T) {
	t.Parallel()
	dirs := volumetest.Extract(t, "two-sets")
	if _, _, err := convertVolume(t, dirs, ""); err == nil { // One object does not match its ETag.
		t.Fatal("the first attempt succeeded")
	}
	s, _, err := convertVolume(t, dirs, "OSTRAKA_CONVERT_SKIP_UNREADABLE=on")
	mustSucceed(t, err)
	objects := s.stack.engine.Objects
	b, err := objects.LatestBucket(t.Context(), "replicated")
	mustSucceed(t, err)
	rules := b.Config.Replication()
	if b.Config.Paused() != bucket.PausedByMigration || rules == nil || len(rules.Rules) != 1 {
		t.Fatalf("the bucket has the pause %q and the rules %+v", b.Config.Paused(), rules)
	}
	if rule := rules.Rules[0]; rule.Bucket != "destination" || !rule.DeleteMarkers || !s.stack.imports.Remotes.HasSecretKey(rule.Remote) {
		t.Errorf("the rule %+v or its remote is incomplete", rule)
	}
	if notes := b.Config.Migration().Unconverted; len(notes) != 1 || !strings.Contains(notes[0], "deletions of versions") {
		t.Errorf("the unconverted protections are %q, want only the deletions of versions", notes)
	}

	page, err := objects.ListVersions(t.Context(), b, object.ListVersionsOptions{Limit: 10})
	mustSucceed(t, err)
	if len(page.Versions) != 3 {
		t.Fatalf("the bucket has %d versions, want 3", len(page.Versions))
	}
	for _, v := range page.Versions {
		if pending := v.Replication == object.ReplicationPending; pending != v.DeleteMarker {
			t.Errorf("%s, delete marker %t: the replication status is %q", v.Key, v.DeleteMarker, v.Replication)
		}
	}
	for _, m := range s.stack.modules {
		if m.Name == "replication" && len(m.FailingTargets(t.Context())) > 0 {
			t.Error("the paused rule is reported as failing")
		}
	}
	findings := moduleList(s.stack.modules).findings()
	for _, code := range []string{doctor.ReplicationNotStarted, doctor.ProtectionNotConverted} {
		if !slices.ContainsFunc(findings, func(x doctor.Finding) bool { return x.Code == code }) {
			t.Errorf("the findings %+v do not include %s", findings, code)
		}
	}
}
