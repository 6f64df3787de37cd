package bench

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"
)

func TestAShortMixHasTheDocumentedShares(t *testing.T) {
	var mu sync.Mutex
	requests := map[string]int{}
	stored := map[string]bool{}
	o := sinkOptions(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		mu.Lock()
		defer mu.Unlock()
		switch {
		case !strings.Contains(r.URL.Path, "/bench-"):
			fmt.Fprint(w, "<ListBucketResult/>")
		case r.Method == http.MethodPut:
			stored[r.URL.Path] = true
			if strings.HasPrefix(r.Header.Get("X-Amz-Content-Sha256"), "STREAMING-AWS4-HMAC-SHA256-PAYLOAD") {
				requests[r.Method]++
			}
		case !stored[r.URL.Path]:
			t.Errorf("%s %s names an object that does not exist", r.Method, r.URL.Path)
		case r.Method == http.MethodDelete:
			requests[r.Method]++
			delete(stored, r.URL.Path)
			w.WriteHeader(http.StatusNoContent)
		default:
			requests[r.Method]++
			http.ServeContent(w, r, "", time.Now(), bytes.NewReader(make([]byte, 100)))
		}
	}))
	o.AccessKey = "access"
	o.SecretKey = "secret"
	o.Ops = []string{"mixed"}
	o.Sizes = []int64{100}
	o.Clients = 1
	o.Duration = time.Minute
	o.MaxOps = 40

	if _, err := Run(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	want := map[string]int{http.MethodGet: 18, http.MethodHead: 12, http.MethodPut: 6, http.MethodDelete: 4}
	if !maps.Equal(requests, want) {
		t.Errorf("got the requests %v, want %v", requests, want)
	}
}
