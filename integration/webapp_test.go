package integration

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
)

// A page from another origin uses the SDK for JavaScript, with the CORS rule of the manual.
func TestAWebApplicationInABrowser(t *testing.T) {
	t.Parallel()
	chromium := browserPath()
	if chromium == "" {
		lacking(t, "a page in a browser needs chromium, and there is none on PATH (apt-get install chromium)")
	}
	bundle := filepath.Join(t.TempDir(), "app.js")
	runNode(t, nil, "node_modules/rolldown/bin/cli.mjs", "test/webapp.mjs", "--platform", "browser", "--no-codeSplitting", "--file", bundle)

	s := start(t, 1, "--compat", "minio", "--open-buckets") // The picture is published with an ACL.
	c := s.s3()
	bucket := s.bucket(t, "photos")
	results := make(chan string, 20)
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "<!doctype html><body><script type=module src=/app.js></script>")
	})
	mux.HandleFunc("GET /app.js", func(w http.ResponseWriter, r *http.Request) { http.ServeFile(w, r, bundle) })
	mux.HandleFunc("GET /settings", func(w http.ResponseWriter, _ *http.Request) {
		json.NewEncoder(w).Encode(map[string]string{"endpoint": s.url(), "bucket": bucket, "accessKeyId": accessKey, "secretAccessKey": secretKey})
	})
	mux.HandleFunc("POST /result", func(_ http.ResponseWriter, r *http.Request) {
		text, _ := io.ReadAll(r.Body)
		results <- string(text)
	})
	site := httptest.NewServer(mux)
	defer site.Close()

	var rules types.CORSConfiguration
	command := replaced(t, blockOf(t, "docs/guides/cors.md", "sh"), "https://app.example.net", site.URL)
	if err := json.Unmarshal([]byte(strings.Split(command, "'")[1]), &rules); err != nil {
		t.Fatal(err)
	}
	if _, err := c.PutBucketCors(t.Context(), &s3.PutBucketCorsInput{Bucket: &bucket, CORSConfiguration: &rules}); err != nil {
		t.Fatal(err)
	}
	if _, err := c.PutObject(t.Context(), &s3.PutObjectInput{
		Bucket:       &bucket,
		Key:          aws.String("logo.svg"),
		Body:         strings.NewReader(`<svg xmlns="http://www.w3.org/2000/svg" width="7" height="7"/>`),
		ContentType:  aws.String("image/svg+xml"),
		CacheControl: aws.String("max-age=3600"),
		ACL:          types.ObjectCannedACLPublicRead,
	}); err != nil {
		t.Fatal(err)
	}

	defer browse(t, chromium, site.URL)()
	for _, want := range []string{"show: 7", "fetch: 200", "STS error: readable", "IAM: TypeError", "credentials: temporary", "upload: 5243880"} {
		select {
		case got := <-results:
			if got != want {
				t.Errorf("the page reports %q, want %q", got, want)
			}
		case <-time.After(3 * time.Minute):
			t.Fatalf("the page did not reach %q", want)
		}
	}
}
