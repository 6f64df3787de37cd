package server

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
)

// postIf sends an admin request with a secret and a conditional header, and returns the response.
func (s replicationSite) postIf(header, value, path string, request any) *httptest.ResponseRecorder {
	s.t.Helper()
	body, err := json.Marshal(request)
	mustSucceed(s.t, err)
	r := httptest.NewRequest("POST", "http://localhost"+adminapi.BasePath+path, bytes.NewReader(body))
	r.RequestURI = adminapi.BasePath + path
	r.Header.Set(header, value)
	keys := auth.Credentials{AccessKeyID: accessKeyOf("root"), Secret: siteSecret}
	mustSucceed(s.t, auth.SignRequest(r, keys, "ostraka-secrets", "s3", auth.HashPayload(body), time.Now()))
	w := httptest.NewRecorder()
	s.handler.ServeHTTP(w, r)
	return w
}

func TestConditionalAdminWrites(t *testing.T) {
	source, destination := newReplicationSites(t)
	var duringCheck atomic.Pointer[func()] // runs once, while the source checks a remote's keys
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if f := duringCheck.Swap(nil); f != nil {
			(*f)()
		}
		destination.handler.ServeHTTP(w, r)
	}))
	defer other.Close()

	remote := adminapi.RemoteRequest{Name: "new", URL: other.URL, AccessKey: accessKeyOf("root"), SecretKey: siteSecret}
	keys := adminapi.RemoteKeysRequest{Name: remote.Name, AccessKey: remote.AccessKey, SecretKey: remote.SecretKey}
	target := adminapi.NotifyTargetRequest{Name: "new", URL: other.URL}
	revision := func() string {
		var list struct{ Remotes, Targets []adminapi.Remote }
		for _, path := range []string{"remotes", "notify/targets"} {
			mustSucceed(t, json.Unmarshal([]byte(source.want(200, "root", "GET", adminapi.BasePath+path, "")), &list))
		}
		var latest uint64
		for _, item := range append(list.Remotes, list.Targets...) {
			latest = max(latest, item.Revision)
		}
		return fmt.Sprintf(`"%d"`, latest)
	}
	want := func(status int, header, value, path string, request any) {
		t.Helper()
		before := revision()
		if w := source.postIf(header, value, path, request); w.Code != status {
			t.Fatalf("%s with %s: %s: got %d %s, want %d", path, header, value, w.Code, w.Body, status)
		}
		if changed := revision() != before; changed != (status == 200) {
			t.Fatalf("%s with %s: %s: status %d, but changed is %v", path, header, value, status, changed)
		}
	}

	for path, request := range map[string]any{"remotes/set": remote, "notify/put": target} {
		want(400, "If-None-Match", `"1"`, path, request)
		want(400, "If-Match", "*", path, request)
		want(412, "If-Match", revision(), path, request)
		want(200, "If-None-Match", "*", path, request)
		want(409, "If-None-Match", "*", path, request)
		created := revision()
		want(200, "If-Match", created, path, request)
		want(412, "If-Match", created, path, request)
	}
	want(412, "If-Match", `"1"`, "remotes/set-keys", keys)

	remove := func() { source.admin(200, "root", "remotes/remove", adminapi.RemoteName{Name: remote.Name}) }
	duringCheck.Store(&remove)
	source.admin(412, "root", "remotes/set-keys", keys)

	theirs := remote
	theirs.Addressing = "path"
	create := func() { source.admin(200, "root", "remotes/set", theirs) }
	duringCheck.Store(&create)
	if w := source.postIf("If-None-Match", "*", "remotes/set", remote); w.Code != 409 {
		t.Errorf("a creation during the check of the keys: got %d %s, want 409", w.Code, w.Body)
	}
	if list := source.want(200, "root", "GET", adminapi.BasePath+"remotes", ""); !strings.Contains(list, `"path"`) {
		t.Errorf("the other client's remote was replaced: %s", list)
	}
}
