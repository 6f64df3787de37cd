package server

import (
	"encoding/json"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin"
)

func TestRuleCreatesItsDestination(t *testing.T) {
	source, destination := newReplicationSites(t)
	add := func(status int, user, bucket, to string) string {
		t.Helper()
		q := admin.ReplicationAddRequest{Bucket: bucket, Destination: to, Existing: true, CreateDestination: true}
		return source.admin(status, user, "replication/add", q)
	}
	inspect := func(remote, bucket string, exists, versioned, hasObjects bool) {
		t.Helper()
		var got admin.RemoteBucket
		body := source.want(200, "root", "GET", admin.BasePath+"remotes/bucket?bucket="+bucket+"&remote="+remote, "")
		mustSucceed(t, json.Unmarshal([]byte(body), &got))
		if got.Exists != exists || got.Versioned != versioned || got.HasObjects == nil || *got.HasObjects != hasObjects {
			t.Errorf("%s/%s is %s, want exists: %v, versioned: %v, objects: %v", remote, bucket, body, exists, versioned, hasObjects)
		}
	}

	// A grant allows neither creating nor examining buckets.
	source.admin(200, "root", "remotes/grant", admin.RemoteGrantRequest{Remote: "dr"})
	add(403, "ann", "data", "dr/fresh")
	source.want(403, "ann", "GET", admin.BasePath+"remotes/bucket?bucket=shared&remote=dr", "")
	inspect("dr", "fresh", false, false, false)

	add(200, "root", "data", "dr/fresh")
	inspect("dr", "fresh", true, true, false)
	add(200, "root", "data", "dr/fresh")

	destination.want(200, "root", "PUT", "/shared/object", "x")
	inspect("dr", "shared", true, false, true)
	if got := add(200, "root", "data", "dr/shared"); !strings.Contains(got, "already has objects") {
		t.Errorf("the response does not warn of the destination's objects: %s", got)
	}
	inspect("dr", "shared", true, true, true)

	// The source's versioning never changes, even if it is named as its own destination.
	self := httptest.NewServer(source.handler)
	defer self.Close()
	source.admin(200, "root", "remotes/set", admin.RemoteRequest{Name: "self", URL: self.URL, AccessKey: accessKeyOf("root"), SecretKey: siteSecret})
	source.want(200, "root", "PUT", "/plain", "")
	add(412, "root", "plain", "self/plain")
	inspect("self", "plain", true, false, false)

	// Object Lock is passed on to a new destination. An unsuitable destination stays as it is.
	source.want(200, "root", "PUT", "/plain?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	source.want(200, "root", "PUT", "/plain?object-lock", "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>")
	add(200, "root", "plain", "dr/locked")
	destination.want(200, "root", "GET", "/locked?object-lock", "")
	destination.want(200, "root", "PUT", "/unlocked", "")
	add(412, "root", "plain", "dr/unlocked")
	inspect("dr", "unlocked", true, false, false)
}
