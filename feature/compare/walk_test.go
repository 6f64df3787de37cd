package compare

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"sync/atomic"
	"testing"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/feature/remote"
)

func TestWalkLimitsQueuedVersions(t *testing.T) {
	const keys, versionsPerKey, queue = 20, 50, 100
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("versioning") {
			fmt.Fprint(w, "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
			return
		}
		fmt.Fprint(w, "<ListVersionsResult>")
		for i := range keys * versionsPerKey {
			fmt.Fprintf(w, "<Version><Key>%02d</Key><VersionId>%d</VersionId></Version>", i/versionsPerKey, i)
		}
		fmt.Fprint(w, "</ListVersionsResult>")
	}))
	t.Cleanup(server.Close)
	client, err := remote.NewClient(remote.Config{URL: server.URL, Region: "us-east-1", Credentials: auth.Credentials{AccessKeyID: "k", Secret: "s"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	b := new(Buckets)
	if b.Source, err = client.OpenBucket(t.Context(), "bkt"); err != nil {
		t.Fatal(err)
	}
	var visited atomic.Int64
	listed, peak := int64(0), int64(0)
	err = b.Walk(t.Context(), WalkOptions{
		Workers: 1, Queue: queue,
		Listed: func(k *Key) bool {
			listed += int64(len(k.Source))
			peak = max(peak, listed-visited.Load())
			return true
		},
		Visit: func(_ context.Context, k *Key) error {
			for range 1000 { // Let the listing run ahead.
				runtime.Gosched()
			}
			visited.Add(int64(len(k.Source)))
			return nil
		},
	})
	if err != nil || visited.Load() != keys*versionsPerKey {
		t.Fatalf("visited %d versions, %v; want %d", visited.Load(), err, keys*versionsPerKey)
	}
	// The listing and the worker each hold one key.
	if limit := int64(queue + 2*versionsPerKey); peak > limit {
		t.Errorf("%d versions were in memory, want at most %d", peak, limit)
	}
}
