package s3api

import (
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/policy"
)

const (
	replicaTags   = "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
	noReplicaTags = "<Tagging><TagSet></TagSet></Tagging>"
)

// testReplica returns the nth version of a key at another site. n is a digit.
func testReplica(n int, etag string, stamps object.Stamps) *ReplicaVersion {
	return &ReplicaVersion{
		ID: "000000000000000" + string(rune('0'+n)) + "aaaaaaaaaaaaaaaa", ETag: etag, ModTime: time.Date(2020, 1, n, 0, 0, 0, 5, time.UTC),
		Replica: object.Replica{Seq: uint64(n), Stamps: stamps},
	}
}

func (v *ReplicaVersion) headers(body string, more ...string) []string {
	list := []string{ReplicaProtocolHeader, ReplicaProtocol, ReplicaVersionHeader, v.Encode(), "Content-Md5", contentMD5(body)}
	return append(list, more...)
}

// newReplicaWorld returns an endpoint with a bucket that has Object Lock.
func newReplicaWorld(t *testing.T) (*world, *asUser) {
	d := new(asUser)
	w := newWorld(t, withPeople(people{}), func(c *Config) { c.Decider, c.Store = d, realStore(t) })
	w.want(200, "PUT", "/bucket", "", "X-Amz-Bucket-Object-Lock-Enabled", "true")
	return w, d
}

func TestReplicasKeepTheirIdentityInAnyOrder(t *testing.T) {
	w, _ := newReplicaWorld(t)
	first, marker, last := testReplica(1, "one", object.Stamps{}), testReplica(2, "", object.Stamps{}), testReplica(3, "three", object.Stamps{})
	for range 2 {
		w.want(200, "PUT", "/bucket/k", "3", last.headers("3", "X-Amz-Tagging", "a=b", "X-Amz-Meta-Color", "red")...)
		w.want(200, "PUT", "/bucket/k", "1", first.headers("1")...)
		w.want(204, "DELETE", "/bucket/k", "", marker.headers("")...)
	}
	list := w.want(200, "GET", "/bucket?versions", "").body
	at := func(v *ReplicaVersion) int { return strings.Index(list, "<VersionId>"+v.ID) }
	if strings.Count(list, "<VersionId>") != 3 || at(last) < 0 || at(last) > at(marker) || at(marker) > at(first) {
		t.Errorf("the listing does not have the three versions in order: %s", list)
	}
	got := w.want(200, "HEAD", "/bucket/k", "").Header
	for name, want := range map[string]string{
		"Etag": `"three"`, "X-Amz-Version-Id": last.ID, "Last-Modified": last.ModTime.Format(http.TimeFormat), "X-Amz-Meta-Color": "red",
		"X-Amz-Tagging-Count": "1", ReplicationStatusHeader: "REPLICA",
	} {
		if got.Get(name) != want {
			t.Errorf("%s is %q, want %q", name, got.Get(name), want)
		}
	}
	// The ID of a stored version cannot be given to other content.
	w.want(409, "PUT", "/bucket/k", "x", testReplica(1, "other", object.Stamps{}).headers("x")...)
	w.want(409, "PUT", "/bucket/k", "x", testReplica(2, "other", object.Stamps{}).headers("x")...)
	w.want(409, "DELETE", "/bucket/k", "", testReplica(3, "", object.Stamps{}).headers("")...)
	w.want(400, "DELETE", "/bucket/k?versionId="+first.ID, "", marker.headers("")...)
	w.want(400, "PUT", "/bucket/k", "damaged", testReplica(4, "four", object.Stamps{}).headers("4")...)
	w.want(404, "PUT", "/bucket/k?replicaAttributes", replicaTags, testReplica(4, "four", object.Stamps{}).headers(replicaTags)...)
	w.want(200, "PUT", "/bucket/k", "x", first.headers("x")...)
	if a := w.want(200, "GET", "/bucket/k?versionId="+first.ID, ""); a.body != "1" {
		t.Errorf("the first version now has the data %q", a.body)
	}
}

func TestReplicaUpdatesNeverWeakenCompliance(t *testing.T) {
	w, _ := newReplicaWorld(t)
	lock := func(mode, year string) []string {
		return []string{lockModeHeader, mode, lockDateHeader, year + "-01-01T00:00:00.000Z"}
	}
	w.want(200, "PUT", "/bucket/k", "1", testReplica(1, "one", object.Stamps{}).headers("1", lock("COMPLIANCE", "2150")...)...)
	for i, c := range []struct{ lock, want []string }{
		{lock("COMPLIANCE", "2140"), lock("COMPLIANCE", "2150")},
		{lock("GOVERNANCE", "2160"), lock("COMPLIANCE", "2150")},
		{nil, lock("COMPLIANCE", "2150")},
		{lock("COMPLIANCE", "2160"), lock("COMPLIANCE", "2160")},
	} {
		v := testReplica(1, "one", object.Stamps{Retention: uint64(time.Now().Add(time.Duration(i+1) * time.Hour).UnixMicro())})
		w.want(200, "PUT", "/bucket/k?replicaAttributes", noReplicaTags, v.headers(noReplicaTags, c.lock...)...)
		h := w.want(200, "HEAD", "/bucket/k", "").Header
		if got := []string{lockModeHeader, h.Get(lockModeHeader), lockDateHeader, h.Get(lockDateHeader)}; !slices.Equal(got, c.want) {
			t.Errorf("after an update to %q, the retention is %q, want %q", c.lock, got, c.want)
		}
	}
	w.want(200, "PUT", "/bucket/expired", "1", testReplica(1, "one", object.Stamps{}).headers("1", lock("COMPLIANCE", "2021")...)...)

	w.want(200, "PUT", "/unlocked", "")
	v := testReplica(1, "one", object.Stamps{})
	w.want(409, "PUT", "/unlocked/k", "1", v.headers("1")...)
	w.want(200, "PUT", "/unlocked?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	w.want(400, "PUT", "/unlocked/k", "1", v.headers("1", lock("COMPLIANCE", "2150")...)...)
}

func TestReplicaRequestsNeedTheirOwnPermissions(t *testing.T) {
	w, d := newReplicaWorld(t)
	stored := testReplica(1, "one", object.Stamps{})
	governance := []string{lockModeHeader, "GOVERNANCE", lockDateHeader, "2150-01-01T00:00:00Z"}
	w.want(200, "PUT", "/bucket/locked", "1", stored.headers("1", append(governance, lockHoldHeader, "ON")...)...)
	statement := func(effect, actions string) string {
		return `"Effect":"` + effect + `","Action":["s3:` + strings.ReplaceAll(actions, " ", `","s3:`) + `"],"Resource":"*"`
	}
	const usual = "PutObject DeleteObject PutObjectTagging PutObjectRetention AbortMultipartUpload ListMultipartUploadParts"
	marker, update := testReplica(2, "", object.Stamps{}).headers(""), "/bucket/locked?replicaAttributes"
	changed := func(s object.Stamps, tags string, more ...string) []string {
		return testReplica(1, "one", s).headers(tags, more...)
	}
	for _, c := range []struct {
		allow, deny          string
		method, target, body string
		headers              []string
		want                 int
	}{
		{usual, "", "PUT", "/bucket/k", "1", stored.headers("1"), 403},
		{usual, "", "POST", "/bucket/k?uploads", "", stored.headers(""), 403},
		{usual, "", "POST", "/bucket/k?uploadId=1", "", stored.headers(""), 403},
		{usual, "", "PUT", update, replicaTags, stored.headers(replicaTags), 403},
		{usual + " ReplicateObject", "", "DELETE", "/bucket/k", "", marker, 403},
		{usual, "", "PUT", "/bucket/k", "1", stored.headers("1")[2:], 501},
		{"ReplicateObject", "", "PUT", "/bucket/k", "1", nil, 403},
		{"*", "", "PUT", "/bucket/k", "1", stored.headers("1"), 403},
		{"*Object", "", "PUT", update, replicaTags, stored.headers(replicaTags), 403},
		{"*", "", "DELETE", "/bucket/k", "", marker, 403},
		{"* Replicate*", "", "PUT", "/bucket/k", "1", stored.headers("1", "If-None-Match", "*"), 501},
		{"* Replicate*", "", "PUT", "/bucket/k", "1", stored.headers("1", "If-Match", `"one"`), 501},
		{"* Replicate*", "", "POST", "/bucket/k?uploadId=1", "", stored.headers("", "If-None-Match", "*"), 501},
		{"* Replicate*", "PutObject", "PUT", "/bucket/k", "1", stored.headers("1"), 403},
		{"* Replicate*", "DeleteObject", "DELETE", "/bucket/k", "", marker, 403},
		{"* Replicate*", "ReplicateTags", "PUT", "/bucket/k", "1", stored.headers("1", "X-Amz-Tagging", "a=b"), 403},
		{"* Replicate*", "ReplicateTags", "PUT", update, replicaTags, changed(object.Stamps{Tags: 1}, replicaTags), 403},
		{"* Replicate*", "PutObjectRetention", "PUT", "/bucket/k", "1", stored.headers("1", governance...), 403},
		{"* Replicate*", "BypassGovernanceRetention", "PUT", update, noReplicaTags, changed(object.Stamps{Retention: 1}, noReplicaTags), 403},
		{"* Replicate*", "PutObjectLegalHold", "PUT", update, noReplicaTags, changed(object.Stamps{Hold: 1}, noReplicaTags, lockHoldHeader, "OFF"), 403},
		{"ReplicateObject", "", "PUT", "/bucket/k", "1", stored.headers("1", append(governance, "X-Amz-Tagging", "a=b")...), 200},
		{"ReplicateObject", "", "PUT", update, replicaTags, changed(object.Stamps{Tags: 1}, replicaTags), 200},
		{"ReplicateDelete", "", "DELETE", "/bucket/k", "", marker, 204},
	} {
		statements := []string{statement("Allow", c.allow)}
		if c.deny != "" {
			statements = append(statements, statement("Deny", c.deny))
		}
		d.user = &policy.Principal{Identity: identityPolicy(t, statements...)}
		if a := w.do(c.method, c.target, c.body, c.headers...); a.StatusCode != c.want {
			t.Errorf("allow %q, deny %q: %s %s: status %d, want %d: %s", c.allow, c.deny, c.method, c.target, a.StatusCode, c.want, a.body)
		}
	}
}

func TestReplicaRequestsMustBeSignedAndSupported(t *testing.T) {
	w, _ := newReplicaWorld(t) // Its policies allow everything to everyone.
	w.handler.Public = func(string) bool { return true }
	headers := testReplica(1, "one", object.Stamps{}).headers("1")
	credentials := auth.Credentials{AccessKeyID: testKey, Secret: testSecret}
	presigned, err := auth.Presign(w.request("PUT", "/bucket/k", "1", headers...), credentials, "us-east-1", "s3", time.Hour, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	unsigned := w.request("PUT", "/bucket/k", "1")
	if err := auth.SignRequest(unsigned, credentials, "us-east-1", "s3", auth.UnsignedPayload, time.Now()); err != nil {
		t.Fatal(err)
	}
	unsigned.Header.Set(headers[0], headers[1])
	unsigned.Header.Set(headers[2], headers[3])
	for name, req := range map[string]*http.Request{
		"anonymous":        w.request("PUT", "/bucket/k", "1", headers...),
		"presigned":        w.request("PUT", strings.TrimPrefix(presigned, w.server.URL), "1", headers...),
		"unsigned headers": unsigned,
	} {
		if a := w.send(req); a.code() != "AccessDenied" {
			t.Errorf("%s: status %d, want AccessDenied: %s", name, a.StatusCode, a.body)
		}
	}
	w.want(501, "PUT", "/bucket/k", "1", append(slices.Clone(headers), ReplicaProtocolHeader, "2")...)
	w.want(404, "HEAD", "/bucket/k", "")
}

func TestReplicaRouteIsValidated(t *testing.T) {
	w, _ := newReplicaWorld(t)
	v := testReplica(1, "one", object.Stamps{})
	for _, via := range [][]string{{"a", ""}, {strings.Repeat("a", 65)}, slices.Repeat([]string{"a"}, object.MaxReplicaHops+1)} {
		v.Via = via
		w.want(400, "PUT", "/bucket/k", "1", v.headers("1")...)
	}
	v.Via, v.Destination = []string{"a", "b"}, "another bucket"
	w.wantCode(409, "InvalidBucketState", "PUT", "/bucket/k", "1", v.headers("1")...)
	v.Destination = w.want(200, "GET", "/bucket?versioning", "", ReplicaProtocolHeader, ReplicaProtocol).Header.Get(ReplicaBucketHeader)
	w.want(200, "PUT", "/bucket/k", "1", v.headers("1")...)
}

func FuzzReplicaVersion(f *testing.F) {
	f.Add(testReplica(1, "one-2", object.Stamps{Tags: 1, Retention: 2, Hold: 3}).Encode())
	f.Add("id=a%20b&seq=9223372036854775808&time=1&tags=0&retention=0&hold=0")
	f.Add("id=%zz")
	f.Add("id=a&seq=1&time=1&tags=0&retention=0&hold=0&via=a.b&destination=c")
	f.Fuzz(func(t *testing.T, text string) {
		v, err := parseReplicaVersion(text)
		if err != nil {
			return
		}
		if again, err := parseReplicaVersion(v.Encode()); err != nil || !reflect.DeepEqual(again, v) {
			t.Errorf("%q was parsed as %+v, and its encoding as %+v, %v", text, v, again, err)
		}
	})
}
