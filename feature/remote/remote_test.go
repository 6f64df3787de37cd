package remote

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/errs"
)

// openFake opens an unversioned bucket whose listings and objects are served by h.
func openFake(t *testing.T, h http.HandlerFunc) *Bucket {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("versioning") || !strings.HasPrefix(r.URL.Path, "/bkt") {
			w.WriteHeader(http.StatusNotImplemented)
			return
		}
		h(w, r)
	}))
	t.Cleanup(server.Close)
	c, err := NewClient(Config{URL: server.URL, Region: defaultRegion, Credentials: auth.Credentials{AccessKeyID: "key", Secret: "secret"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	b, err := c.OpenBucket(t.Context(), "bkt")
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// servePages lists the keys a to f, two per page.
func servePages(w http.ResponseWriter, r *http.Request) {
	keys := []string{"a", "b", "c", "d", "e", "f"}
	next := slices.Index(keys, max(r.FormValue("start-after"), r.FormValue("continuation-token"))) + 1
	page := keys[next:min(next+2, len(keys))]
	fmt.Fprintf(w, "<ListBucketResult><IsTruncated>%t</IsTruncated>", next+2 < len(keys))
	for _, key := range page {
		fmt.Fprintf(w, "<Contents><Key>%s</Key></Contents>", key)
	}
	fmt.Fprintf(w, "<NextContinuationToken>%s</NextContinuationToken></ListBucketResult>", page[len(page)-1])
}

func TestListingResumesAfterFailures(t *testing.T) {
	var requests atomic.Int32
	b := openFake(t, func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1)%2 == 0 {
			fmt.Fprint(w, "<ListBucketResult><Contents><Key>")
			return
		}
		servePages(w, r)
	})
	got := ""
	for versions, err := range b.Keys(t.Context(), "") {
		if err != nil {
			t.Fatal(err)
		}
		got += versions[0].Key
	}
	if got != "abcdef" {
		t.Errorf("listed %q, want abcdef", got)
	}
}

func TestCanceledListingFails(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var last error
	for _, last = range openFake(t, servePages).Keys(ctx, "") {
		cancel()
	}
	if !errs.Is(last, errs.Canceled) {
		t.Errorf("the listing ended with %v, want a cancellation", last)
	}
}

func TestAbsenceRequiresAnS3Error(t *testing.T) {
	b := openFake(t, func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusNotFound)
		fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", strings.TrimPrefix(r.URL.Path, "/bkt/"))
	})
	for code, absent := range map[string]bool{"NoSuchKey": true, "NoSuchVersion": true, "NoSuchBucket": false, "Other": false} {
		if exists, err := b.Exists(t.Context(), code, "null"); exists || (err == nil) != absent {
			t.Errorf("%s: got %t, %v; want absent = %t", code, exists, err, absent)
		}
	}
}

func TestResumedReadDetectsOverwrite(t *testing.T) {
	b := openFake(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Range") == "" {
			w.Header().Set("Etag", `"old"`)
			w.Header().Set("Content-Length", "4")
		} else {
			w.Header().Set("Etag", `"new"`)
			w.Header().Set("Content-Range", "bytes 2-3/4")
			w.WriteHeader(http.StatusPartialContent)
		}
		fmt.Fprint(w, "xx")
	})
	o, err := b.Open(t.Context(), &Version{Key: "key", ID: "null", ETag: "old", Size: 4})
	if err != nil {
		t.Fatal(err)
	}
	defer o.Close()
	if data, err := io.ReadAll(o); !errs.Is(err, errs.Conflict) {
		t.Errorf("read %q, %v; want a conflict", data, err)
	}
}

func TestPartsOfSize(t *testing.T) {
	encrypted, plain := []Part{{2, 5245440}, {5, 5245475}, {9, 39}}, []Part{{2, 5 << 20}, {5, 5<<20 + 3}, {9, 7}}
	const size = 10<<20 + 10
	for _, c := range []struct {
		parts, want []Part
		minio       bool
	}{{plain, plain, true}, {encrypted, plain, true}, {encrypted, nil, false}, {[]Part{{1, size + 1}, {2, -1}}, nil, true}} {
		if got := partsOfSize(c.parts, size, c.minio); !slices.Equal(got, c.want) {
			t.Errorf("partsOfSize(%v, %t) = %v, want %v", c.parts, c.minio, got, c.want)
		}
	}
}

func FuzzParseAttributes(f *testing.F) {
	f.Add("COMPLIANCE", "2030-01-02T03:04:05.678Z", "NhCmhg==-3")
	f.Add("other", "", "-")
	f.Add("", "", "md5=,crc32c=4waSgw==")
	f.Fuzz(func(t *testing.T, mode, until, sum string) {
		a, err := ParseAttributes(http.Header{
			"X-Amz-Object-Lock-Mode": {mode}, "X-Amz-Object-Lock-Retain-Until-Date": {until}, "X-Amz-Checksum-Crc32": {sum},
			"X-Goog-Hash": {sum}})
		if err == nil && ((mode != "") != (a.Lock.RetainMode != 0) || a.Checksum != nil && len(a.Checksum.Value) != 4) {
			t.Errorf("got %+v", a)
		}
	})
}
