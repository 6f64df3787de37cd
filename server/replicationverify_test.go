package server

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/doctor"
)

// faultyFront serves a destination, and can stop responding or reject requests.
type faultyFront struct {
	http.Handler
	requests                atomic.Int64
	down, revoked, noAccess atomic.Bool
}

func (f *faultyFront) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.requests.Add(1)
	query := r.URL.Query()
	isListing := query.Has("versions") || query.Has("list-type")
	switch {
	case f.down.Load():
		panic(http.ErrAbortHandler)
	case f.revoked.Load():
		http.Error(w, "<Error><Code>InvalidAccessKeyId</Code></Error>", http.StatusForbidden)
	case f.noAccess.Load() && isListing:
		http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
	default:
		f.Handler.ServeHTTP(w, r)
	}
}

// newBackedUpSites returns sites in which the bucket data, with the objects a and b, has been copied.
func newBackedUpSites(t *testing.T) (source, destination replicationSite, front *faultyFront) {
	source, destination = newReplicationSites(t)
	front = &faultyFront{Handler: destination.handler}
	server := httptest.NewServer(front)
	t.Cleanup(server.Close)
	source.admin(200, "root", "remotes/set", adminapi.RemoteRequest{Name: "dr", URL: server.URL, AccessKey: accessKeyOf("root"), SecretKey: siteSecret})
	source.add(200, "root", "")
	source.want(200, "root", "PUT", "/data/a", "a")
	source.want(200, "root", "PUT", "/data/b", "b")
	source.admin(200, "root", "replication/wait", adminapi.ReplicationWaitRequest{Bucket: "data"})
	return source, destination, front
}

func (s replicationSite) destinationStatus(user string) adminapi.ReplicationStatus {
	s.t.Helper()
	var list adminapi.ReplicationList
	mustSucceed(s.t, json.Unmarshal([]byte(s.want(200, user, "GET", adminapi.BasePath+"replication?bucket=data", "")), &list))
	return list.Buckets[0].Destinations[0]
}

func (s replicationSite) replicationFindings() []doctor.Finding {
	s.t.Helper()
	var d doctor.Diagnosis
	mustSucceed(s.t, json.Unmarshal([]byte(s.want(200, "root", "GET", adminapi.BasePath+"doctor", "")), &d))
	return slices.DeleteFunc(d.Findings, func(x doctor.Finding) bool {
		return x.Code != doctor.ReplicationIncomplete && x.Code != doctor.DeliveryFailing
	})
}

func TestIdleDestinationThatFailsIsUnreachableWithoutAFinding(t *testing.T) {
	t.Parallel()
	source, _, front := newBackedUpSites(t)
	before := front.requests.Load()
	current := source.destinationStatus("root")
	// The periodic probe can add a request.
	if n := front.requests.Load() - before; current.State != adminapi.ReplicationCurrent || current.Verified == nil || n > 2 {
		t.Errorf("got %+v after %d requests, want a verified copy and one request for each probe", current, n)
	}
	for _, fault := range []*atomic.Bool{&front.down, &front.revoked} {
		fault.Store(true)
		got := source.destinationStatus("ann")
		if got.State != adminapi.ReplicationUnreachable || got.Error == "" || strings.Contains(got.Error, "127.0.0.1") ||
			got.LastAnswer == nil || got.Watermark.After(*got.LastAnswer) {
			t.Errorf("got %+v, want an unreachable destination with its last answer", got)
		}
		if findings := source.replicationFindings(); len(findings) != 0 {
			t.Errorf("a short outage causes %+v", findings)
		}
		fault.Store(false)
	}

	front.noAccess.Store(true)
	if got := source.admin(200, "root", "replication/wait", adminapi.ReplicationWaitRequest{Bucket: "data"}); !strings.Contains(got, `"done": true`) {
		t.Errorf("without the permission to read, the wait returns %s", got)
	}
	got := source.destinationStatus("root")
	if got.State != adminapi.ReplicationCurrent || !strings.Contains(got.NotVerified, "s3:ListBucket") || len(source.replicationFindings()) != 0 {
		t.Errorf("without the permission to read: %+v", got)
	}
}

func TestLostCopyIsAFindingUntilAResyncOrADeclaration(t *testing.T) {
	t.Parallel()
	source, destination, _ := newBackedUpSites(t)
	wait := adminapi.ReplicationWaitRequest{Bucket: "data"}
	wantMiss := func(key string) {
		t.Helper()
		got := source.destinationStatus("root")
		findings := source.replicationFindings()
		if got.State != adminapi.ReplicationIncomplete || got.Watermark != nil || len(got.Misses) != 1 || got.Misses[0].Key != key {
			t.Errorf("got %+v, want a miss of %s", got, key)
		}
		if len(findings) != 1 || findings[0].Code != doctor.ReplicationIncomplete || findings[0].Tenant {
			t.Errorf("got the findings %+v", findings)
		}
	}
	wantNoMiss := func() {
		t.Helper()
		source.admin(200, "root", "replication/wait", wait)
		if got, findings := source.destinationStatus("root"), source.replicationFindings(); got.State != adminapi.ReplicationCurrent || len(findings) != 0 {
			t.Errorf("got %+v and %+v", got, findings)
		}
	}

	destination.want(204, "root", "DELETE", "/shared/a", "")
	source.admin(412, "root", "replication/wait", wait)
	wantMiss("a")
	source.admin(400, "root", "replication/declare-expiry", adminapi.ReplicationExpiryRequest{Bucket: "data", Days: new(-1)})
	source.admin(200, "root", "replication/declare-expiry", adminapi.ReplicationExpiryRequest{Bucket: "data", Days: new(0)})
	wantNoMiss()
	source.admin(200, "root", "replication/declare-expiry", adminapi.ReplicationExpiryRequest{Bucket: "data"})
	source.admin(412, "root", "replication/wait", wait)
	source.admin(200, "root", "replication/resync", adminapi.ReplicationResyncRequest{Bucket: "data"})
	wantNoMiss()

	destination.want(200, "root", "PUT", "/shared/b", "x") // as a delayed request would
	source.admin(200, "ann", "replication/verify", adminapi.ReplicationRequest{Bucket: "data"})
	awaitCondition(t, "the comparison", func() bool { return source.destinationStatus("root").Compared != nil })
	wantMiss("b")
}

func TestComparisonReportsADeletedObjectThatHasReturnedToAMirror(t *testing.T) {
	t.Parallel()
	source, destination := newReplicationSites(t)
	wait := adminapi.ReplicationWaitRequest{Bucket: "data"}
	compare := func() (status adminapi.ReplicationStatus) {
		t.Helper()
		source.admin(200, "root", "replication/verify", adminapi.ReplicationRequest{Bucket: "data"})
		awaitCondition(t, "the comparison", func() bool {
			status = source.destinationStatus("root")
			return !status.Verifying
		})
		return status
	}

	destination.want(200, "root", "PUT", "/shared/older-than-the-rule", "x")
	source.admin(200, "root", "replication/add", adminapi.ReplicationAddRequest{Bucket: "data", Destination: "dr/shared", Deletes: true})
	source.want(200, "root", "PUT", "/data/a", "a")
	source.admin(200, "root", "replication/wait", wait)
	source.want(204, "root", "DELETE", "/data/a", "")
	source.admin(200, "root", "replication/wait", wait)

	// A listing has whole seconds, and an object from the rule's first second counts as older than the rule.
	second := time.Now().Unix()
	awaitCondition(t, "the next second", func() bool { return time.Now().Unix() > second })
	destination.want(200, "root", "PUT", "/shared/a", "a") // as a delayed request would
	if got := compare(); !strings.Contains(got.NotVerified, "do not exist here") || len(source.replicationFindings()) != 0 {
		t.Errorf("got %+v, want a report without a finding", got)
	}
	source.admin(200, "root", "replication/wait", wait)

	destination.want(204, "root", "DELETE", "/shared/a", "")
	if got := compare(); got.NotVerified != "" {
		t.Errorf("after the object was deleted again: %+v", got)
	}
}

// At the destination, a delete marker would stay above the version that is sent after the switch.
func TestMissPreventsEnablingVersioningUntilAResync(t *testing.T) {
	t.Parallel()
	source, destination := newReplicationSites(t)
	wait := adminapi.ReplicationWaitRequest{Bucket: "data"}
	enable := adminapi.ReplicationVersioningRequest{Bucket: "data"}
	destination.want(200, "root", "PUT", "/shared?versioning", enableVersioningXML)
	source.add(200, "root", "")
	source.want(200, "root", "PUT", "/data/a", "a")
	source.admin(200, "root", "replication/wait", wait)

	destination.want(204, "root", "DELETE", "/shared/a", "")
	if got := source.admin(412, "root", "replication/enable-versioning", enable); !strings.Contains(got, "resync") {
		t.Errorf("got %s, want the advice to resync", got)
	}
	source.admin(200, "root", "replication/resync", adminapi.ReplicationResyncRequest{Bucket: "data"})
	source.admin(200, "root", "replication/wait", wait)
	source.admin(200, "root", "replication/enable-versioning", enable)
	source.admin(200, "root", "replication/wait", wait)
	destination.want(200, "root", "GET", "/shared/a", "")
}
