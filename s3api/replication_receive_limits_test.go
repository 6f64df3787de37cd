package s3api

import (
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/policy"
)

func allowActions(resource string, actions ...string) string {
	return `"Effect":"Allow","Action":["` + strings.Join(actions, `","`) + `"],"Resource":"arn:aws:s3:::` + resource + `"`
}

func TestWeakeningTheLockOfAReplicaNeedsTheLockActions(t *testing.T) {
	w, d := newReplicaWorld(t)
	governance := func(year string, more ...string) []string {
		return append([]string{lockModeHeader, "GOVERNANCE", lockDateHeader, year + "-01-01T00:00:00Z"}, more...)
	}
	held := governance("2150", lockHoldHeader, "ON")
	w.want(200, "PUT", "/bucket/k", "1", testReplica(1, "one", object.Stamps{Retention: 5, Hold: 5}).headers("1", held...)...)
	allow := func(actions ...string) []string {
		return []string{allowActions("*", append(actions, ReplicateObjectAction)...)}
	}
	const denyOff = `"Effect":"Deny","Action":"s3:PutObjectLegalHold","Resource":"*",` +
		`"Condition":{"StringEquals":{"s3:object-lock-legal-hold":"OFF"}}`
	const both = "s3:PutObjectRetention and s3:BypassGovernanceRetention"
	for i, c := range []struct {
		statements []string
		stamps     object.Stamps
		lock       []string
		missing    string // the actions that the error names, or "" if the update succeeds
	}{
		{allow(), object.Stamps{Retention: 4, Hold: 4}, nil, ""}, // The update is outdated, and changes nothing.
		{allow(), object.Stamps{Hold: 6}, []string{lockHoldHeader, "OFF"}, "s3:PutObjectLegalHold"},
		{allow(), object.Stamps{Hold: 6}, nil, "s3:PutObjectLegalHold"},
		{append(allow("s3:*"), denyOff), object.Stamps{Hold: 6}, nil, "s3:PutObjectLegalHold"},
		{allow(), object.Stamps{Retention: 6}, nil, both},
		{allow("s3:PutObjectRetention"), object.Stamps{Retention: 6}, governance("2140"), both},
		{allow("s3:BypassGovernanceRetention"), object.Stamps{Retention: 6}, governance("2140"), both},
		{allow(), object.Stamps{Retention: 5}, []string{lockModeHeader, "COMPLIANCE", lockDateHeader, "2020-01-01T00:00:00Z"}, both},
		{allow(), object.Stamps{Retention: 6}, governance("2160"), ""},
		{allow("s3:PutObjectLegalHold"), object.Stamps{Hold: 6}, nil, ""},
		{allow("s3:PutObjectRetention", "s3:BypassGovernanceRetention"), object.Stamps{Retention: 7}, nil, ""},
	} {
		d.user = &policy.Principal{Identity: identityPolicy(t, c.statements...)}
		a := w.do("PUT", "/bucket/k?replicaAttributes", noReplicaTags, testReplica(1, "one", c.stamps).headers(noReplicaTags, c.lock...)...)
		if c.missing == "" && a.StatusCode != 200 || c.missing != "" && (a.StatusCode != 403 || !strings.Contains(a.body, c.missing)) {
			t.Errorf("update %d: status %d, want the missing actions %q: %s", i, a.StatusCode, c.missing, a.body)
		}
	}
	d.user = nil
	if h := w.want(200, "HEAD", "/bucket/k", "").Header; h.Get(lockModeHeader) != "" || h.Get(lockHoldHeader) == "ON" {
		t.Errorf("the version is still locked: %v", h)
	}
}

func TestExpiredRetentionDoesNotEvadeTheDefault(t *testing.T) {
	w, _ := newReplicaWorld(t)
	const config = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>" +
		"<Mode>GOVERNANCE</Mode><Days>30</Days></DefaultRetention></Rule></ObjectLockConfiguration>"
	w.want(200, "PUT", "/bucket?object-lock", config, "Content-Md5", contentMD5(config))
	// The first request stores the version, and the others merge their retention into it.
	for _, stamp := range []uint64{0, 0, 9} {
		v := testReplica(1, "one", object.Stamps{Retention: stamp})
		w.want(200, "PUT", "/bucket/k", "1", v.headers("1", lockModeHeader, "COMPLIANCE", lockDateHeader, "2000-01-01T00:00:00Z")...)
		h := w.want(200, "HEAD", "/bucket/k", "").Header
		until, err := time.Parse(time.RFC3339, h.Get(lockDateHeader))
		if err != nil || h.Get(lockModeHeader) != "GOVERNANCE" || time.Until(until) < 29*24*time.Hour {
			t.Errorf("stamp %d: the retention is %s until %v (%v), want the default", stamp, h.Get(lockModeHeader), until, err)
		}
	}
}

func TestReplicasFromTheFutureFailWithARetryableError(t *testing.T) {
	w, _ := newReplicaWorld(t)
	wantSkew := func(name, method, target, body string, v *ReplicaVersion) {
		t.Helper()
		if a := w.do(method, target, body, v.headers(body)...); a.StatusCode != 503 || !strings.Contains(a.body, "clock skew") {
			t.Errorf("%s: %s %s: status %d, want 503 about clock skew: %s", name, method, target, a.StatusCode, a.body)
		}
	}
	far := time.Now().Add(72 * time.Hour)
	for name, change := range map[string]func(*ReplicaVersion){
		"time":            func(v *ReplicaVersion) { v.ModTime = time.Now().Add(4 * time.Hour) },
		"sequence number": func(v *ReplicaVersion) { v.Seq = uint64(far.UnixNano()) },
		"highest number":  func(v *ReplicaVersion) { v.Seq = 1<<63 - 1 },
		"tags stamp":      func(v *ReplicaVersion) { v.Stamps.Tags = uint64(far.UnixMicro()) },
		"retention stamp": func(v *ReplicaVersion) { v.Stamps.Retention = uint64(far.UnixMicro()) },
		"hold stamp":      func(v *ReplicaVersion) { v.Stamps.Hold = uint64(far.UnixMicro()) },
	} {
		v := testReplica(1, "one", object.Stamps{})
		change(v)
		wantSkew(name, "PUT", "/bucket/k", "1", v)
		v.ETag = ""
		wantSkew(name, "DELETE", "/bucket/k", "", v)
	}
	if list := w.want(200, "GET", "/bucket?versions", "").body; strings.Contains(list, "<VersionId>") {
		t.Errorf("a rejected version was stored: %s", list)
	}

	// An announced sequence number is a day ahead of a clock that may itself be ahead.
	v := testReplica(1, "one", object.Stamps{})
	v.ModTime = time.Now().Add(time.Hour)
	v.Seq, v.Stamps.Tags = uint64(v.ModTime.Add(24*time.Hour).UnixNano()), uint64(v.ModTime.UnixMicro())
	w.want(200, "PUT", "/bucket/k", "1", v.headers("1")...)
	v.Stamps.Tags = uint64(far.UnixMicro())
	wantSkew("update", "PUT", "/bucket/k?replicaAttributes", replicaTags, v)
}

func TestProbeListsTheMissingReplicationActions(t *testing.T) {
	w, d := newReplicaWorld(t)
	missing := func(prefix string) string {
		a := w.want(200, "GET", "/bucket?versioning", "", ReplicaProtocolHeader, ReplicaProtocol, ReplicaPrefixHeader, url.QueryEscape(prefix))
		return a.Header.Get(ReplicaMissingHeader)
	}
	d.user = &policy.Principal{Identity: identityPolicy(t, allowActions("*", "s3:*"), allowActions("bucket/a b/*", ReplicateObjectAction))}
	for prefix, want := range map[string]string{"*": "s3:ReplicateObject s3:ReplicateDelete", "a b/c*": "s3:ReplicateDelete"} {
		if got := missing(prefix); got != want {
			t.Errorf("%s: got %q, want %q", prefix, got, want)
		}
	}

	guide, err := os.ReadFile("../docs/guides/remotes.md")
	if err != nil {
		t.Fatal(err)
	}
	_, text, _ := strings.Cut(string(guide), "## Destination requirements")
	_, text, _ = strings.Cut(text, "```json")
	text, _, _ = strings.Cut(text, "```")
	example, err := policy.Parse(policy.Managed, strings.ReplaceAll(strings.TrimSpace(text), "photos", "bucket"))
	if err != nil {
		t.Fatalf("the policy in the guide: %v", err)
	}
	d.user = &policy.Principal{Identity: []*policy.Policy{example}}
	if got := missing("*"); got != "" {
		t.Errorf("the policy in the guide is missing %s", got)
	}
	locked := []string{lockModeHeader, "GOVERNANCE", lockDateHeader, "2150-01-01T00:00:00Z", lockHoldHeader, "ON"}
	w.want(200, "PUT", "/bucket/k", "1", testReplica(1, "one", object.Stamps{}).headers("1", locked...)...)
	w.want(200, "PUT", "/bucket/k", "1", testReplica(1, "one", object.Stamps{Retention: 1, Hold: 1}).headers("1")...)
}
