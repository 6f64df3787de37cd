package server

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/object"
)

const enableVersioningXML = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"

func TestMirrorIsKeptIfItsDestinationCannotReceiveVersions(t *testing.T) {
	source, destination := newReplicationSites(t)
	source.add(200, "root", "")
	q := adminapi.ReplicationVersioningRequest{Bucket: "data"}
	refused := func(reason string) {
		t.Helper()
		if got := source.admin(412, "root", "replication/enable-versioning", q); !strings.Contains(got, reason) {
			t.Errorf("got %s, want %q", got, reason)
		}
	}
	source.admin(403, "ann", "replication/enable-versioning", q)
	refused("versioning is not enabled")
	destination.want(200, "root", "PUT", "/shared/key", "copy")
	refused("stored without versioning")
	destination.want(200, "root", "PUT", "/shared?versioning", enableVersioningXML)
	refused("stored without versioning")

	destination.want(204, "root", "DELETE", "/shared/key?versionId=null", "")
	source.put(200, "root", " disabled")
	refused("are disabled")
	source.put(200, "root", "")
	q.DryRun = true
	source.admin(200, "root", "replication/enable-versioning", q)
	if b, _ := source.control.State().Bucket("data"); b.Versioning != bucket.Unversioned || b.Config.Replication() == nil {
		t.Errorf("the bucket has changed: %+v", b)
	}
}

func TestInterruptedReplacementOfAMirrorIsReportedAndCompleted(t *testing.T) {
	for _, versioned := range []bool{false, true} {
		source, destination := newReplicationSites(t)
		destination.want(200, "root", "PUT", "/shared?versioning", enableVersioningXML)
		source.want(200, "root", "PUT", "/data/unmarked", "data")
		source.add(200, "root", "")

		// While the bucket is read-only, the leader cannot complete the replacement.
		objects := source.env.Engine.Objects
		b, _ := source.control.State().Bucket("data")
		mustSucceed(t, objects.SetBucketConfig(t.Context(), b, bucket.ImportDocument, []byte("dr")))
		staged := b.Config.WithStagedReplication(b.Config.Replication().ForVersionedBucket())
		mustSucceed(t, objects.SetBucketConfig(t.Context(), b, bucket.ReplicationDocument, staged))
		if versioned {
			mustSucceed(t, objects.SetVersioning(object.ByImport(t.Context()), b, bucket.Enabled))
		}
		for _, path := range []string{"info", "replication", "replication?bucket=data"} {
			if got := source.want(200, "root", "GET", adminapi.BasePath+path, ""); !strings.Contains(got, "enable-versioning data") {
				t.Errorf("%s does not report the interruption: %s", path, got)
			}
		}
		source.add(412, "root", "other/")

		mustSucceed(t, objects.SetBucketConfig(t.Context(), b, bucket.ImportDocument, nil))
		source.awaitRules("data")
		source.admin(200, "root", "replication/wait", adminapi.ReplicationWaitRequest{Bucket: "data"})
		destination.want(200, "root", "GET", "/shared/unmarked?versionId=null", "")
	}
}

func (s replicationSite) awaitRules(name string) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	for {
		changed := s.control.Changed()
		if b, _ := s.control.State().Bucket(name); b.Config.Replication() != nil {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			s.t.Fatalf("the bucket %s has no rules", name)
		}
	}
}

func TestDryRunOfAnUndoWindowNeedsNoObjectLockAndChangesNothing(t *testing.T) {
	s, _ := newReplicationSites(t)
	q := adminapi.UndoWindowRequest{Bucket: "data", Days: new(30), Strict: new(true), DryRun: true}
	s.admin(200, "root", "undo-windows/set", q)
	s.want(200, "root", "PUT", "/data?versioning", enableVersioningXML)
	s.want(200, "root", "PUT", "/data?object-lock", "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>")
	if got := s.admin(200, "root", "undo-windows/set", q); strings.Contains(got, "data") {
		t.Errorf("the dry run has set a window: %s", got)
	}
	q.Bucket = "missing"
	s.admin(404, "root", "undo-windows/set", q)
}
