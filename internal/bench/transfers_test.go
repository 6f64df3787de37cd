package bench

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"
)

func TestTransfersSendTheRequestsThatTheyName(t *testing.T) {
	var mu sync.Mutex
	requests := map[string]int{}
	o := sinkOptions(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		mu.Lock()
		defer mu.Unlock()
		if r.Method == http.MethodPut && r.Header.Get("X-Amz-Server-Side-Encryption") != "AES256" {
			t.Errorf("PUT %s does not request SSE-S3", r.URL)
		}
		switch {
		case r.Header.Get("Range") != "":
			requests["RANGE"]++
			http.ServeContent(w, r, "", time.Now(), bytes.NewReader(make([]byte, 100)))
		case r.Header.Get("X-Amz-Copy-Source") != "":
			requests["COPY"]++
			fmt.Fprint(w, "<CopyObjectResult/>")
		case strings.HasPrefix(r.Header.Get("X-Amz-Content-Sha256"), "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"):
			requests["PUT signed"]++
		case r.Method == http.MethodGet:
			fmt.Fprint(w, "<ListBucketResult/>")
		}
	}))
	o.AccessKey = "access"
	o.SecretKey = "secret"
	o.Ops = []string{"range", "put-signed", "copy"}
	o.Sizes = []int64{100}
	o.RangeSize = 99
	o.Encrypt = true
	o.Duration = time.Minute
	o.MaxOps = 20

	report, err := Run(t.Context(), o)
	if err != nil || len(report.Results) != len(o.Ops) {
		t.Fatalf("got the report %+v and the error %v", report, err)
	}
	for _, result := range report.Results {
		if result.Ops != o.MaxOps || requests[result.Op] != o.MaxOps {
			t.Errorf("%s: got %d requests and the result %+v, want %d successes", result.Op, requests[result.Op], result, o.MaxOps)
		}
	}
	if size := report.Results[0].Size; size != o.RangeSize {
		t.Errorf("ranges are reported with %d bytes, want %d", size, o.RangeSize)
	}
}
