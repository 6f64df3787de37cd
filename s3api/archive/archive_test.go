package archive

import (
	"archive/zip"
	"bytes"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/share"
	"github.com/ostraka/ostraka/s3api"
)

// bucket is an S3 handler for the bucket "photos". An object whose content is a number fails with
// that status.
type bucket map[string]string

func (b bucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if key := strings.TrimPrefix(r.URL.Path, "/photos/"); key != "" {
		content, exists := b[key]
		if !exists {
			content = "404"
		}
		if status, err := strconv.Atoi(content); err == nil {
			w.WriteHeader(status)
			fmt.Fprintf(w, "<Error><Code>Code%d</Code></Error>", status)
			return
		}
		fmt.Fprint(w, b[key])
		return
	}
	fmt.Fprint(w, "<ListBucketResult>")
	for _, key := range slices.Sorted(maps.Keys(b)) {
		if strings.HasPrefix(key, r.URL.Query().Get("prefix")) {
			fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size></Contents>", url.QueryEscape(key), len(b[key]))
		}
	}
	fmt.Fprint(w, "</ListBucketResult>")
}

type signedByAnn struct{}

func (signedByAnn) Verify(*http.Request) (*auth.Request, error) {
	return &auth.Request{Identity: auth.Identity{UserARN: "ann"}}, nil
}

func download(b bucket, query string) (*httptest.ResponseRecorder, error) {
	h, w := &Handler{verifier: signedByAnn{}, s3: b, accounts: share.New(accountLimits), callers: share.New(callerLimits)}, httptest.NewRecorder()
	return w, h.serve(w, httptest.NewRequest(http.MethodGet, Path+"?"+query, nil))
}

// extract downloads an archive, and returns the response and the content of each file.
func extract(t *testing.T, b bucket, query string) (*httptest.ResponseRecorder, map[string]string) {
	t.Helper()
	w, err := download(b, query)
	if err != nil {
		t.Fatal(err)
	}
	z, err := zip.NewReader(bytes.NewReader(w.Body.Bytes()), int64(w.Body.Len()))
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]string{}
	for _, f := range z.File {
		r, err := f.Open()
		if err != nil {
			t.Fatal(err)
		}
		content, err := io.ReadAll(r)
		if err != nil {
			t.Fatal(err)
		}
		if _, seen := got[f.Name]; seen {
			t.Errorf("the archive has %s twice", f.Name)
		}
		got[f.Name] = string(content)
	}
	return w, got
}

func TestArchiveHasOnlyTheSelectedItems(t *testing.T) {
	_, got := extract(t, bucket{"a/one": "x", "a/one.bak": "no", "a/sub/b": "y", "a/sub/c": "z", "a/two": "no", "a/deleted.bak": "no"},
		"bucket=photos&prefix=a/&item=sub/c&item=one&item=sub/&item=one&item=deleted")
	want := map[string]string{"a/one": "x", "a/sub/b": "y", "a/sub/c": "z", skippedList: "\"a/deleted\": Code404\n"}
	if !maps.Equal(got, want) {
		t.Errorf("the archive has %q, want %q", got, want)
	}
}

func TestArchiveHasSafePathsAndListsSkippedObjects(t *testing.T) {
	w, got := extract(t, bucket{
		"a/b/": "", "a/b/ä +%.txt": "one", "a/b/../../up": "two", "a/b//c": "three", `a/b/..\c:d`: "four",
		"a/b/empty/": "", "a/b/full/": "five", "a/b/secret": "403",
	}, "bucket=photos&prefix=a/b/")
	want := map[string]string{
		"b/": "", "b/ä +%.txt": "one", "b/%2E%2E/%2E%2E/up": "two", "b/%2F/c": "three", "b/..%5Cc%3Ad": "four",
		"b/empty/": "", "b/full/%2F": "five", skippedList: "\"a/b/secret\": Code403\n",
	}
	if !maps.Equal(got, want) || w.Header().Get("Content-Disposition") != "attachment; filename=b.zip" {
		t.Errorf("the archive has %q, want %q; headers: %v", got, want, w.Header())
	}
}

func TestServerErrorAbortsTheDownload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		defer func() {
			if v := recover(); v != http.ErrAbortHandler || time.Since(start) != (maxAttempts-1)*time.Second {
				t.Errorf("the handler ended with %v after %v, want retries and an aborted response", v, time.Since(start))
			}
		}()
		_, _ = download(bucket{"a": "data", "b": "503"}, "bucket=photos")
	})
}

func TestDownloadFinishesWhileOtherTransfersExhaustTheBudget(t *testing.T) {
	b := budget.New(budget.Config{Limits: [budget.Kinds]budget.Limit{budget.Downloads: {Streams: 1}}})
	defer b.Charge(budget.Downloads, budget.Owner{Account: "another"}, budget.Cost{}).Release()
	admitting := func(w http.ResponseWriter, r *http.Request) {
		lease, err := b.AdmitTransfer(&budget.Client{Context: r.Context()}, budget.Transfer{})
		if err != nil {
			t.Errorf("%s: %v", r.URL, err)
		}
		defer lease.Release()
		bucket{"a": "data"}.ServeHTTP(w, r)
	}
	h := &Handler{verifier: signedByAnn{}, s3: http.HandlerFunc(admitting), budget: b, accounts: share.New(accountLimits), callers: share.New(callerLimits)}
	w := httptest.NewRecorder()
	if err := h.serve(w, httptest.NewRequest(http.MethodGet, Path+"?bucket=photos", nil)); err != nil || !strings.Contains(w.Body.String(), "data") {
		t.Errorf("got %v and the archive %q", err, w.Body)
	}
}

func TestInvalidAndOversizedDownloadsFailBeforeTheResponse(t *testing.T) {
	large := bucket{}
	for i := range maxKeyBytes/1000 + 1 {
		large[fmt.Sprintf("%01000d", i)] = ""
	}
	for query, b := range map[string]bucket{
		"bucket=a/b": nil, "bucket=photos&prefix=a": nil, "bucket=photos&dry_run=1": nil, "bucket=photos&x=1": nil, "bucket=photos": large,
		"bucket=photos&item=": nil,
	} {
		if w, err := download(b, query); !errs.Is(err, errs.Invalid) || w.Body.Len() > 0 {
			t.Errorf("%s: %v after %d bytes", query, err, w.Body.Len())
		}
	}
}

func TestOneTenantCannotTakeAllDownloadSlots(t *testing.T) {
	h := New(s3api.Config{StoreID: "operator"}, nil, nil)
	var releases []func()
	var got []int
	for _, caller := range strings.Fields("a/ann a/bob b/ann c/ann d/ann e/ann f/ann operator/ann operator/bob operator/eve") {
		account, _, _ := strings.Cut(caller, "/")
		before := len(releases)
		for range 20 {
			if release, err := h.acquire(&auth.Identity{AccountID: account, UserARN: caller}); err == nil {
				releases = append(releases, release)
			}
		}
		got = append(got, len(releases)-before)
	}
	if want := []int{4, 0, 1, 1, 1, 1, 0, 4, 4, 0}; !slices.Equal(got, want) {
		t.Errorf("the callers got %v slots, want %v", got, want)
	}
	for _, release := range releases {
		release()
	}
	if n := h.accounts.InUse() + h.callers.InUse(); n != 0 {
		t.Errorf("%d slots are still taken", n)
	}
}

func FuzzFilePath(f *testing.F) {
	for _, seed := range []string{"a/b", "../a", "/a", "a//", ".. /a", `..\a`, "c:a", "a\x00"} {
		f.Add(seed, int64(0))
	}
	f.Fuzz(func(t *testing.T, rest string, size int64) {
		if got := filePath(rest, size); got != "" && !filepath.IsLocal(got) || strings.ContainsAny(got, "\\:\x00") {
			t.Errorf("%q becomes the unsafe path %q", rest, got)
		}
	})
}
