package compare

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/object"
)

func TestHiddenCurrentVersionIsADifferenceUnlessItIsExcluded(t *testing.T) {
	// The remote's bucket "expiring" has a lifecycle rule, and its version "replica" came from the source.
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch q := r.URL.Query(); {
		case q.Has("versioning"):
			fmt.Fprint(w, "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
		case q.Has("lifecycle") && strings.HasPrefix(r.URL.Path, "/expiring"):
			fmt.Fprint(w, "<LifecycleConfiguration><Rule></Rule></LifecycleConfiguration>")
		case q.Has("lifecycle"):
			http.Error(w, "<Error><Code>NoSuchLifecycleConfiguration</Code></Error>", http.StatusNotFound)
		case q.Get("versionId") == "replica":
			w.Header().Set("X-Amz-Replication-Status", object.ReplicationReplica)
		}
	}))
	t.Cleanup(server.Close)
	client, err := remote.NewClient(remote.Config{URL: server.URL, Region: "us-east-1", Credentials: auth.Credentials{AccessKeyID: "k", Secret: "s"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)

	live := object.Info{ETag: "new", Size: 3}
	for _, c := range []struct {
		name, bucket string
		local        object.Info
		served       remote.Version
		differs      bool
	}{
		{"an outdated copy of a mirror", "copy", live, remote.Version{ID: "own", Size: 4}, true},
		{"an equal copy of a mirror", "copy", live, remote.Version{ID: "own", ETag: "new", Size: 3}, false},
		{"a deleted object", "copy", object.Info{DeleteMarker: true}, remote.Version{ID: "own"}, true},
		{"a version that was deleted locally", "copy", live, remote.Version{ID: "replica", Size: 4}, false},
		{"a delete marker", "copy", live, remote.Version{ID: "own", DeleteMarker: true}, true},
		{"an expiration", "expiring", live, remote.Version{ID: "own", DeleteMarker: true}, false},
	} {
		source, err := client.OpenBucket(t.Context(), c.bucket)
		if err != nil {
			t.Fatal(err)
		}
		r := &replicas{keepsIDs: true, Buckets: &Buckets{Source: source}}
		c.served.Key = "key"
		got, err := r.servedDifference(t.Context(), &Key{Local: []object.Info{c.local}, Source: []remote.Version{c.served}})
		if (got != "") != c.differs || err != nil {
			t.Errorf("%s: got %q, %v; want a difference: %t", c.name, got, err, c.differs)
		}
	}
}
