package compare

import (
	"context"
	"crypto/md5" // ETags are MD5 sums.
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

// fakeBucket serves objects with its own version IDs and times.
type fakeBucket struct {
	objects             map[string]string
	versioned, archived bool
}

func (f fakeBucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	etag := func(data string) string { return fmt.Sprintf("%x", md5.Sum([]byte(data))) }
	data, exists := f.objects[strings.TrimPrefix(r.URL.Path, "/copy/")]
	switch q := r.URL.Query(); {
	case q.Has("versioning") && f.versioned:
		fmt.Fprint(w, "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	case q.Has("versions") || q.Has("list-type"):
		fmt.Fprint(w, "<ListVersionsResult>")
		for _, key := range slices.Sorted(maps.Keys(f.objects)) {
			if strings.HasPrefix(key, q.Get("prefix")) {
				fmt.Fprintf(w, "<Version><Key>%s</Key><VersionId>v</VersionId><LastModified>2020-01-02T03:04:05Z</LastModified>"+
					"<ETag>%s</ETag><Size>%d</Size></Version>",
					key, etag(f.objects[key]), len(f.objects[key]))
			}
		}
		fmt.Fprint(w, "</ListVersionsResult>")
	case !exists || q.Has("tagging"):
		http.Error(w, "<Error><Code>NoSuchKey</Code></Error>", http.StatusNotFound)
	case f.archived && r.Method == http.MethodGet:
		http.Error(w, "<Error><Code>InvalidObjectState</Code></Error>", http.StatusForbidden)
	default:
		w.Header().Set("ETag", etag(data))
		w.Header().Set("Content-Type", "binary/octet-stream")
		fmt.Fprint(w, data)
	}
}

// newBuckets returns a local bucket with the given objects, and the remote bucket f.
func newBuckets(t *testing.T, versioning bucket.Versioning, objects map[string]string, f fakeBucket) *Buckets {
	t.Helper()
	server := httptest.NewServer(f)
	t.Cleanup(server.Close)
	client, err := remote.NewClient(remote.Config{URL: server.URL, Credentials: auth.Credentials{AccessKeyID: "k", Secret: "s"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	w := upkeeptest.New(t, versioning)
	for key, data := range objects {
		if _, err := w.Store.Put(t.Context(), "bkt", key, strings.NewReader(data), object.PutOptions{Size: int64(len(data))}); err != nil {
			t.Fatal(err)
		}
	}
	b := &Buckets{Storage: Storage{Objects: w.Store.Store}, Local: w.Control.Only}
	if b.Source, err = client.OpenBucket(t.Context(), "copy"); err != nil {
		t.Fatal(err)
	}
	return b
}

func differingKeys(t *testing.T, b *Buckets, q adminapi.CompareRequest) (keys string, page *adminapi.BucketPage) {
	t.Helper()
	q.Remote, q.RemoteBucket = "dr", "copy"
	page, err := b.compare(t.Context(), &q, func(context.Context, object.Bucket, *bucket.ReplicationRule) (bool, error) { return false, nil })
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range page.Problems {
		keys += " " + p.Key
	}
	return strings.TrimSpace(keys), page
}

func TestCurrentObjectsAreComparedIfEitherBucketIsUnversioned(t *testing.T) {
	const changed, all = "changed here there", "changed here same there"
	for _, c := range []struct {
		local, remote bool // versioned
		request       adminapi.CompareRequest
		want          string
	}{
		{false, true, adminapi.CompareRequest{}, changed},
		{true, false, adminapi.CompareRequest{Data: true}, changed},
		{false, false, adminapi.CompareRequest{}, changed},
		{true, true, adminapi.CompareRequest{Current: true}, changed},
		{true, true, adminapi.CompareRequest{}, all},
		{false, false, adminapi.CompareRequest{Exact: true}, all},
	} {
		b := newBuckets(t, map[bool]bucket.Versioning{true: bucket.Enabled}[c.local], map[string]string{"same": "1", "changed": "2", "here": "1"},
			fakeBucket{versioned: c.remote, objects: map[string]string{"same": "1", "changed": "1", "there": "1"}})
		if got, page := differingKeys(t, b, c.request); got != c.want || page.Replicated {
			t.Errorf("%+v: got %+v", c, page)
		}
	}
}

func TestArchivedReplicasAreComparedByETag(t *testing.T) {
	b := newBuckets(t, bucket.Unversioned, map[string]string{"same": "1", "changed": "2"},
		fakeBucket{archived: true, objects: map[string]string{"same": "1", "changed": "1"}})
	rules := bucket.Replication{Rules: []bucket.ReplicationRule{{Remote: "dr", Bucket: "copy", Class: "GLACIER"}}}
	b.Local.Config = bucket.Parse(map[string][]byte{bucket.ReplicationDocument: rules.Encode()})
	for _, q := range []adminapi.CompareRequest{{}, {Data: true}, {Current: true}} {
		if got, page := differingKeys(t, b, q); got != "changed" || !strings.Contains(fmt.Sprint(page.Notes), "archived") {
			t.Errorf("%+v: got %+v, want one difference and a note", q, page)
		}
	}
}

func TestMetadataIsComparedAsText(t *testing.T) {
	for _, c := range []struct {
		served, stored string
		same           bool
	}{
		{"=?UTF-8?Q?Gr=C3=B6=C3=9Fe?=", "=?UTF-8?B?R3LDtsOfZQ==?=", true},
		{"=?UTF-8?Q?Gr=C3=B6=C3=9Fe?=", "Größe", true},
		{"Größe", "=?ISO-8859-1?Q?Gr=F6=DFe?=", true},
		{"=?UTF-8?Q?=C3=83=C2=B6?=", "ö", true}, // AWS
		{"=?UTF-8?B?YQpi?=", "a\nb", true},
		{"=?UTF-8?Q?a?=", "=?UTF-8?B?PT9VVEYtOD9RP2E/PQ==?=", true}, // a form field that looks encoded
		{"padded", " padded ", true},
		{"=?UTF-8?Q?Gr=C3=BC=C3=9Fe?=", "Größe", false},
		{"a", "A", false},
	} {
		a := &remote.Attributes{Meta: []metadata.Field{{Name: "author", Value: c.served}}}
		local := new(object.Info)
		local.Meta = []metadata.Field{{Name: "author", Value: c.stored}}
		if got := AttributeDifference(a, local); (got == "") != c.same {
			t.Errorf("%q and %q: got %q, want equal = %t", c.served, c.stored, got, c.same)
		}
	}
}

func TestWalkOfARangeVisitsOnlyItsKeys(t *testing.T) {
	b := newBuckets(t, bucket.Unversioned, map[string]string{"a": "", "c": "", "e": "", "g": ""},
		fakeBucket{objects: map[string]string{"b": "", "d": "", "f": ""}})
	var got string
	err := b.Walk(t.Context(), WalkOptions{After: "b", Until: "e", Workers: 1,
		Listed: func(k *Key) bool { got += k.Name; return true }, Visit: b.Resolve})
	if got != "cde" || err != nil {
		t.Errorf("visited %q, %v; want cde", got, err)
	}
}
