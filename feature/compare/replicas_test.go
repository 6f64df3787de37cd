package compare

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/policy"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

func TestReplicaListingsAreCompared(t *testing.T) {
	// A version is written ID=CONTENT, newest first. The content "-" is a delete marker. A local ID that
	// starts with p is pending, and one that starts with n has no mark.
	for _, c := range []struct {
		name, local, remote string
		mode                string // ids, plain, mirror or current
		problem, excluded   string
	}{
		{"equal", "2=b 1=a", "2=b 1=a", "ids", "", ""},
		{"a version was deleted here", "2=b", "2=b 1=a", "ids", "", "only at the remote"},
		{"a client deleted the key there", "1=a", "x=- 1=a", "ids", "", "also has a newer version"},
		{"a noncurrent version was deleted there", "2=b 1=a", "2=b", "ids", "", "noncurrent"},
		{"a noncurrent version was never delivered", "2=b p1=a", "2=b", "ids", "pending", ""},
		{"the remote has lost the key", "2=b 1=a", "", "ids", "resync", "noncurrent"},
		{"the current version was deleted there", "2=b 1=a", "1=a", "ids", "if a client deleted it there", ""},
		{"a delete marker is missing", "n2=- 1=a", "1=a", "ids", "does not exist", ""},
		{"the ID was not kept", "1=a", "x=a", "ids", "does not exist", "only at the remote"},
		{"another order", "2=b 1=a", "1=a 2=b", "ids", "order", ""},
		{"generated IDs", "3=- 2=b 1=a", "z=- y=b x=a", "plain", "", ""},
		{"repeated content", "3=a 2=b 1=a", "z=a y=b x=a", "plain", "", ""},
		{"the newest version was sent again", "2=b 1=a", "z=b y=a x=b", "plain", "", "only at the remote"},
		{"an old upload arrived last", "2=b 1=a", "z=a y=b x=a", "plain", "older version", "only at the remote"},
		{"a deletion was overtaken", "2=- 1=a", "y=a x=-", "plain", "older version", ""},
		{"a client recreated the key there", "2=- 1=a", "x=b 2=- 1=a", "ids", "", "newer version"},
		{"only the histories differ", "2=b 1=a", "y=b", "current", "", ""},
		{"the current version is hidden", "1=a", "y=- x=a", "current", "delete marker", ""},
		{"the key is deleted only here", "2=- 1=a", "x=a", "current", "only at the remote", ""},
		{"mirrored", "null=a", "null=a", "mirror", "", ""},
		{"not mirrored", "null=a", "", "mirror", "does not exist", ""},
		{"a deletion is missing", "", "null=a", "mirror", "should have deleted it", ""},
	} {
		rules := bucket.Replication{Rules: []bucket.ReplicationRule{{Remote: "dr", Bucket: "copy", DeleteMarkers: true, Deletes: true}}}
		r := &replicas{destination: "dr/copy", keepsIDs: c.mode == "ids", Buckets: &Buckets{Source: new(remote.Bucket),
			Local: object.Bucket{Config: bucket.Parse(map[string][]byte{bucket.ReplicationDocument: rules.Encode()})}}}
		k := &Key{Name: "key"}
		for v := range strings.FieldsSeq(c.local) {
			id, content, _ := strings.Cut(v, "=")
			status, special := map[byte]string{'p': object.ReplicationPending, 'n': ""}[id[0]]
			if !special {
				status = object.ReplicationCompleted
			}
			k.Local = append(k.Local, object.Info{Key: k.Name, VersionID: id, ETag: content, DeleteMarker: content == "-", Replication: status})
		}
		for v := range strings.FieldsSeq(c.remote) {
			id, content, _ := strings.Cut(v, "=")
			k.Source = append(k.Source, remote.Version{Key: k.Name, ID: id, ETag: content, DeleteMarker: content == "-"})
		}
		p := r.planVersions(k)
		if r.currentOnly = c.mode == "current"; r.currentOnly || c.mode == "mirror" {
			p = r.planMirror(k)
		}
		if (p.problem == nil) != (c.problem == "") || p.problem != nil && !strings.Contains(p.problem.Problem, c.problem) {
			t.Errorf("%s: the problem is %v, want %q", c.name, p.problem, c.problem)
		}
		if (p.excluded == nil) != (c.excluded == "") || p.excluded != nil && !strings.Contains(p.excluded.Problem, c.excluded) {
			t.Errorf("%s: the exclusion is %v, want %q", c.name, p.excluded, c.excluded)
		}
	}
}

// The remote has an earlier object of the same size, and its ETag is not an MD5 sum.
func TestDataOfAnUndeliveredVersionIsComparedIfTheETagsDiffer(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/copy/key" {
			fmt.Fprint(w, "<VersioningConfiguration></VersioningConfiguration>")
			return
		}
		if r.URL.Query().Has("tagging") {
			http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
			return
		}
		w.Header().Set("ETag", `"opaque"`)
		fmt.Fprint(w, "old")
	}))
	t.Cleanup(server.Close)
	client, err := remote.NewClient(remote.Config{URL: server.URL, Region: "us-east-1",
		Credentials: auth.Credentials{AccessKeyID: "k", Secret: "s"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	source, err := client.OpenBucket(t.Context(), "copy")
	if err != nil {
		t.Fatal(err)
	}
	w := upkeeptest.New(t, object.Enabled)
	local, err := w.Store.Put(t.Context(), "bkt", "key", strings.NewReader("new"), object.PutOptions{Size: 3})
	if err != nil {
		t.Fatal(err)
	}
	r := &replicas{destination: "dr/copy", Buckets: &Buckets{Storage: Storage{Objects: w.Store.Store}, Source: source, Local: w.Control.Only}}
	replica := &remote.Version{Key: "key", ID: object.NullVersion, ETag: "opaque", Size: 3, Listed: new(remote.Attributes)}
	for status, want := range map[string]string{
		object.ReplicationPending:   "the data differs",
		object.ReplicationFailed:    "the data differs",
		object.ReplicationCompleted: "", // The data of a delivered version is read only with --data.
	} {
		local.Replication = status
		if got, err := r.difference(t.Context(), pair{&local, replica}); got != want || err != nil {
			t.Errorf("%s: got %q, %v; want %q", status, got, err, want)
		}
	}
	local.Replication, local.Tags = object.ReplicationCompleted, []metadata.Field{{Name: "a", Value: "b"}}
	if got, err := r.difference(t.Context(), pair{&local, replica}); !strings.Contains(got, "s3:GetObjectTagging") || err != nil {
		t.Errorf("without permission to read tags: got %q, %v", got, err)
	}
	// --current pairs versions with different IDs and times, and reads them even if they were delivered.
	r.currentOnly, r.keepsIDs = true, true
	if got, err := r.difference(t.Context(), pair{&local, replica}); got != "the data differs" || err != nil {
		t.Errorf("with --current: got %q, %v; want different data", got, err)
	}
}

func TestCurrentComparesAKeyThatNoLongerMatchesItsRule(t *testing.T) {
	rules := bucket.Replication{Rules: []bucket.ReplicationRule{{Remote: "dr", Bucket: "copy", Prefix: "in/", Tags: []policy.Tag{{Key: "r", Value: "1"}}}}}
	r := &replicas{destination: "dr/copy", currentOnly: true, Buckets: &Buckets{
		Local: object.Bucket{Config: bucket.Parse(map[string][]byte{bucket.ReplicationDocument: rules.Encode()})}}}
	untagged, old := []object.Info{{Size: 1}}, []remote.Version{{Size: 2}}
	for k, differs := range map[*Key]bool{
		{Name: "in/overwritten", Local: untagged, Source: old}: true,
		{Name: "in/deleted", Source: old}:                      true,
		{Name: "in/never-replicated", Local: untagged}:         false,
		{Name: "other-prefix", Local: untagged, Source: old}:   false,
	} {
		if got, err := r.check(t.Context(), k); (got != nil) != differs || err != nil {
			t.Errorf("%s: got %v, %v; want a difference: %v", k.Name, got, err, differs)
		}
	}
}
