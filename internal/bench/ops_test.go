package bench

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// sink is an endpoint that accepts and discards objects. It reports three syncs per object.
type sink struct {
	puts, listed atomic.Int64 // listed is the number of objects at the first listing
}

func (s *sink) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.URL.Path == "/-/metrics":
		fmt.Fprintf(w, "other 5\n%spath=\"a b\"} %d\n%[1]spath=\"c\"} %[3]d\n", syncsMetric, 10+s.puts.Load(), 2*s.puts.Load())
	case r.Method == http.MethodPut:
		if _, err := io.Copy(io.Discard, r.Body); err == nil {
			s.puts.Add(1)
		}
	case r.Method == http.MethodGet:
		s.listed.CompareAndSwap(0, s.puts.Load())
		fmt.Fprint(w, "<ListBucketResult/>")
	}
}

func sinkOptions(t *testing.T, h http.Handler) Options {
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	return Options{Target: Target{Endpoint: server.URL, Region: "us-east-1"}, Bucket: "bucket", Sizes: []int64{1}, Duration: time.Nanosecond, MaxOps: 10 * page}
}

func TestListUsesAFullPageAndSyncsAreCountedPerPhase(t *testing.T) {
	var s sink
	o := sinkOptions(t, &s)
	o.Ops = []string{"put", "list"}
	want := 0.0
	if runtime.GOOS == "linux" {
		o.PIDs, want = []int{os.Getpid()}, 3
	}
	r, err := Run(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	if put, list := r.Results[0], r.Results[1]; s.listed.Load() != page || put.Syncs != want || list.Syncs != 0 {
		t.Errorf("%d objects were listed; %v syncs for a PUT, %v for a LIST; want %d, %v and 0", s.listed.Load(), put.Syncs, list.Syncs, page, want)
	}
}

// Thousands of objects of the largest size would fill a disk.
func TestBulkDeleteCapsTheObjectSize(t *testing.T) {
	var size atomic.Int64
	o := sinkOptions(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			n, _ := io.Copy(io.Discard, r.Body)
			size.Store(n)
			w.WriteHeader(http.StatusForbidden) // one is enough
		}
	}))
	r, err := open(t.Context(), o, o.Target)
	if err != nil {
		t.Fatal(err)
	}
	defer r.close()
	if err := writeMany(t.Context(), &set{r: r, clients: 1, size: 2 * manySize, body: make([]byte, 2*manySize)}); err == nil || size.Load() != manySize {
		t.Errorf("%d bytes were sent, with %v; want %d, and the rejection", size.Load(), err, manySize)
	}
}

func TestDatasetIsCompletedAndKept(t *testing.T) {
	var mu sync.Mutex
	stored, puts, failAt := map[string]bool{}, 0, 1500
	o := sinkOptions(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		mu.Lock()
		defer mu.Unlock()
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		switch {
		case r.URL.Path == "/bucket/":
			if r.Method != http.MethodHead {
				t.Errorf("unexpected request: %s %s", r.Method, r.URL)
			}
		case r.Method == http.MethodPut:
			if puts++; puts == failAt {
				w.WriteHeader(http.StatusForbidden)
				return
			}
			stored[r.URL.Path] = true
		case !stored[r.URL.Path]:
			w.WriteHeader(http.StatusNotFound)
		}
	}))
	o.Ops, o.Dataset = []string{"head"}, 2100
	if _, err := Run(t.Context(), o); err == nil {
		t.Fatal("the run succeeded although an object of the dataset was rejected")
	}
	for _, want := range []int{1100, 0} { // The first batch is not written again.
		mu.Lock()
		puts, failAt = 0, 0
		mu.Unlock()
		r, err := Run(t.Context(), o)
		if err != nil {
			t.Fatal(err)
		}
		if puts != want || len(stored) != o.Dataset || r.Results[0].Errors != 0 {
			t.Errorf("%d PUTs, %d objects, result %+v; want %d PUTs and %d objects", puts, len(stored), r.Results[0], want, o.Dataset)
		}
	}
}

func TestGetOnceRepeatsNoObjectAndListOmitsOwners(t *testing.T) {
	var mu sync.Mutex
	gets := map[string]int{}
	o := sinkOptions(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		switch q := r.URL.Query(); {
		case q.Has("list-type"):
			if q.Get("fetch-owner") == "true" || q.Has("continuation-token") {
				t.Errorf("the listing requests owners or a second page: %s", r.URL)
			}
			fmt.Fprint(w, "<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>t</NextContinuationToken>",
				strings.Repeat("<Contents><Key>k</Key></Contents>", page), "</ListBucketResult>")
		case r.Method == http.MethodGet:
			gets[r.URL.Path]++
			fmt.Fprint(w, "x")
		}
	}))
	o.Ops, o.Dataset, o.Duration, o.MaxOps = []string{"get-once", "list"}, 20, time.Minute, 25
	r, err := Run(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	if get, list := r.Results[0], r.Results[1]; get.Ops != o.Dataset || len(gets) != o.Dataset || list.Ops != o.MaxOps {
		t.Errorf("%d GETs of %d objects and %d listings, want %d, %[4]d and %d", get.Ops, len(gets), list.Ops, o.Dataset, o.MaxOps)
	}
}
