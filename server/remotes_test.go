package server

import (
	"encoding/json"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/admin/client"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
)

func TestStoredRemoteIsTested(t *testing.T) {
	var code atomic.Value // the remote's error code
	code.Store("AccessDenied")
	remote := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusForbidden)
		_, _ = w.Write([]byte("<Error><Code>" + code.Load().(string) + "</Code></Error>"))
	}))
	defer remote.Close()
	s := replicationSite{opened(t, func(c *config.Server) {
		c.RootAccessKey = accessKeyOf("root")
		c.RootSecretKey = siteSecret
	}, t.TempDir()), t}
	s.admin(200, "root", "remotes/set", adminapi.RemoteRequest{Name: "dr", URL: remote.URL, AccessKey: "key", SecretKey: "secret"})

	// Credentials for replication need not be allowed to list buckets.
	s.admin(200, "root", "remotes/test", adminapi.RemoteName{Name: "dr"})
	s.admin(404, "root", "remotes/test", adminapi.RemoteName{Name: "other"})

	code.Store("InvalidAccessKeyId")
	if got := s.admin(412, "root", "remotes/test", adminapi.RemoteName{Name: "dr"}); !strings.Contains(got, "InvalidAccessKeyId") {
		t.Errorf("the response %s does not contain the remote's error", got)
	}
}

func TestNewKeysKeepTheOtherSettingsOfARemote(t *testing.T) {
	remote := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusForbidden)
		_, _ = w.Write([]byte("<Error><Code>AccessDenied</Code></Error>"))
	}))
	defer remote.Close()
	s := replicationSite{opened(t, func(c *config.Server) {
		c.RootAccessKey = accessKeyOf("root")
		c.RootSecretKey = siteSecret
	}, t.TempDir()), t}
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: remote.Certificate().Raw})
	s.admin(200, "root", "remotes/set", adminapi.RemoteRequest{
		Name: "dr", URL: remote.URL, Region: "moon", CA: string(ca), AccessKey: "old", SecretKey: "secret",
	})

	got := s.admin(200, "root", "remotes/set-keys", adminapi.RemoteKeysRequest{Name: "dr", AccessKey: "new", SecretKey: "other"})
	var list adminapi.RemoteList
	if err := json.Unmarshal([]byte(got), &list); err != nil {
		t.Fatal(err)
	}
	if r := list.Remotes[0]; r.AccessKey != "new" || r.Region != "moon" || !r.HasCA {
		t.Errorf("got %+v, want the new key with the previous region and CA", r)
	}

	s.admin(404, "root", "remotes/set-keys", adminapi.RemoteKeysRequest{Name: "other", AccessKey: "new", SecretKey: "other"})
}

func TestDenialByARemoteDoesNotBlameTheCaller(t *testing.T) {
	remote := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/unlistable/" && r.URL.Query().Has("versioning") {
			return
		}
		w.WriteHeader(http.StatusForbidden)
		_, _ = w.Write([]byte("<Error><Code>AccessDenied</Code></Error>"))
	}))
	defer remote.Close()
	s, _ := newReplicationSites(t)
	s.admin(200, "root", "remotes/set", adminapi.RemoteRequest{Name: "old", URL: remote.URL, AccessKey: "key", SecretKey: "secret"})
	local := httptest.NewServer(s.handler)
	defer local.Close()

	const callerHint, remoteHint = " (the caller's keys)", "the remote's credentials)"
	for _, c := range []struct {
		user, path string
		body       any
		want       string
	}{
		{"root", "compare", adminapi.CompareRequest{Remote: "old", RemoteBucket: "closed", Bucket: "data"}, remoteHint},
		{"root", "compare", adminapi.CompareRequest{Remote: "old", RemoteBucket: "unlistable", Bucket: "data"}, remoteHint},
		{"root", "imports/check", adminapi.ImportCheckRequest{Remote: "old", Bucket: "closed"}, remoteHint},
		{"root", "imports/start", adminapi.ImportRequest{Remote: "old", Buckets: []string{"closed"}}, remoteHint},
		{"ann", "compare", adminapi.CompareRequest{Remote: "old", RemoteBucket: "closed", Bucket: "data"}, callerHint},
	} {
		caller := client.Client{
			Endpoint:    local.URL,
			Region:      "us-east-1",
			Credentials: auth.Credentials{AccessKeyID: accessKeyOf(c.user), Secret: siteSecret},
			DeniedHint:  callerHint,
		}
		_, err := caller.Do(t.Context(), client.Request{Method: http.MethodPost, Path: c.path, Body: c.body}, new(any))
		if !errs.Is(err, errs.Denied) || !strings.HasSuffix(errs.Public(err), c.want) {
			t.Errorf("%s: %s %+v: got %v, want a denial that ends with %q", c.user, c.path, c.body, err, c.want)
		}
	}
}
