package server

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
)

func TestRuleCreatesItsDestination(t *testing.T) {
	source, destination := newReplicationSites(t)
	add := func(status int, user, bucket, to string) string {
		t.Helper()
		q := adminapi.ReplicationAddRequest{Bucket: bucket, Destination: to, Existing: true, CreateDestination: true}
		return source.admin(status, user, "replication/add", q)
	}
	inspect := func(remote, bucket string, exists, versioned, hasObjects bool) {
		t.Helper()
		var got adminapi.RemoteBucket
		body := source.want(200, "root", "GET", adminapi.BasePath+"remotes/bucket?bucket="+bucket+"&remote="+remote, "")
		mustSucceed(t, json.Unmarshal([]byte(body), &got))
		if got.Exists != exists || got.Versioned != versioned || got.HasObjects == nil || *got.HasObjects != hasObjects {
			t.Errorf("%s/%s is %s, want exists: %v, versioned: %v, objects: %v", remote, bucket, body, exists, versioned, hasObjects)
		}
	}

	// A grant allows neither creating nor examining buckets.
	source.admin(200, "root", "remotes/grant", adminapi.RemoteGrantRequest{Remote: "dr"})
	add(403, "ann", "data", "dr/fresh")
	source.want(403, "ann", "GET", adminapi.BasePath+"remotes/bucket?bucket=shared&remote=dr", "")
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
	source.admin(200, "root", "remotes/set", adminapi.RemoteRequest{Name: "self", URL: self.URL, AccessKey: accessKeyOf("root"), SecretKey: siteSecret})
	source.want(200, "root", "PUT", "/plain", "")
	add(412, "root", "plain", "self/plain")
	inspect("self", "plain", true, false, false)

	// Object Lock is passed on to a new destination. An unsuitable destination stays as it is.
	source.want(200, "root", "PUT", "/plain?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	source.want(200, "root", "PUT", "/plain?object-lock", "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>")
	add(200, "root", "plain", "dr/locked")
	destination.want(200, "root", "GET", "/locked?object-lock", "")
	noLocks := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Amz-Bucket-Object-Lock-Enabled") != "" {
			http.Error(w, "<Error><Code>NotImplemented</Code></Error>", http.StatusNotImplemented)
			return
		}
		destination.handler.ServeHTTP(w, r)
	}))
	defer noLocks.Close()
	source.admin(200, "root", "remotes/set", adminapi.RemoteRequest{Name: "basic", URL: noLocks.URL, AccessKey: accessKeyOf("root"), SecretKey: siteSecret})
	if got := add(200, "root", "plain", "basic/copy"); !strings.Contains(got, "without Object Lock") {
		t.Errorf("the response does not mention the missing Object Lock: %s", got)
	}
	destination.want(200, "root", "PUT", "/unlocked", "")
	destination.want(200, "root", "PUT", "/existing", "")
	add(200, "root", "plain", "dr/existing")
	source.want(200, "root", "PUT", "/plain?object-lock", "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>"+
		"<Rule><DefaultRetention><Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>")
	add(412, "root", "plain", "dr/unlocked")
	inspect("dr", "unlocked", true, false, false)
}

func TestDuplicateDestinationCausesANote(t *testing.T) {
	source, destination := newReplicationSites(t)
	destination.want(200, "root", "PUT", "/other", "")
	var remotes adminapi.RemoteList
	mustSucceed(t, json.Unmarshal([]byte(source.want(200, "root", "GET", adminapi.BasePath+"remotes", "")), &remotes))
	alias := adminapi.RemoteRequest{Name: "alias", URL: remotes.Remotes[0].URL + "/", AccessKey: accessKeyOf("root"), SecretKey: siteSecret}
	source.admin(200, "root", "remotes/set", alias)

	const note = "data replicates to both dr/shared and alias/shared"
	for _, c := range []struct {
		destination, prefix string
		notes               int
	}{
		{"dr/shared", "a/", 0},
		{"dr/shared", "a/1", 0},
		{"alias/other", "", 0},
		{"alias/shared", "b/", 0},
		{"alias/shared", "a/2", 1},
		{"alias/shared", "", 1},
	} {
		q := adminapi.ReplicationAddRequest{Bucket: "data", Destination: c.destination, Prefix: c.prefix}
		if got := source.admin(200, "root", "replication/add", q); strings.Count(got, "same URL") != c.notes {
			t.Errorf("%s with the prefix %q: got %s, want %d notes about duplicates", c.destination, c.prefix, got, c.notes)
		}
	}
	for _, path := range []string{"replication", "replication?bucket=data"} {
		if got := source.want(200, "root", "GET", adminapi.BasePath+path, ""); !strings.Contains(got, note) {
			t.Errorf("%s: got %s, want the note %q", path, got, note)
		}
	}
}
