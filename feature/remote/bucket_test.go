package remote

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/ostraka/ostraka/internal/errs"
)

func TestOnlyAnS3ResponseShowsThatASettingIsAbsent(t *testing.T) {
	const page = "<!DOCTYPE html><html><body>Sign in</body></html>"
	for _, c := range []struct {
		status int
		body   string
		absent bool
	}{
		{200, page, false},
		{404, page, false},
		{501, page, false},
		{200, "blocked", false},
		{404, "", false},
		{200, "<Error><Code>InternalError</Code></Error>", false},
		{200, "", true},
		{200, "<ListBucketResult></ListBucketResult>", true},
		{404, "<Error><Code>NoSuchBucketPolicy</Code></Error>", true},
		{501, "<Error><Code>NotImplemented</Code></Error>", true},
	} {
		b := memoryBucket(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/" { // The remote is online, so the page concerns only this request.
				return
			}
			w.Header().Set("Content-Type", http.DetectContentType([]byte(c.body)))
			w.WriteHeader(c.status)
			fmt.Fprint(w, c.body)
		})
		for subresource, root := range map[string]string{"policy": "", "versioning": "VersioningConfiguration"} {
			if document, err := b.Document(t.Context(), subresource, root); document != nil ||
				c.absent && err != nil || !c.absent && !errs.Is(err, errs.Invalid) {
				t.Errorf("?%s with %d %q: got %q, %v, want absent = %v", subresource, c.status, c.body, document, err, c.absent)
			}
		}
	}
}

func TestPublicAccessBlockOfCephIsRecognized(t *testing.T) {
	const root, format = "PublicAccessBlockConfiguration", "<%s><BlockPublicPolicy>true</BlockPublicPolicy></%[1]s>"
	b := memoryBucket(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, format, "Block"+root) })
	got, err := b.Document(t.Context(), "publicAccessBlock", root)
	if want := fmt.Sprintf(format, root); string(got) != want || err != nil {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}
