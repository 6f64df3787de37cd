package integration

import (
	"crypto/md5"
	"fmt"
	"html/template"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/ostraka/ostraka/integration/harness"
)

// uploadPage uses the store like a web application. It uploads through a presigned URL, reads the
// object back, attempts forbidden requests, and finally submits a form whose button follows the
// file field. It reports each result to the server that it was loaded from.
var uploadPage = template.Must(template.New("").Parse(`<!doctype html><meta charset=utf-8>
<form id=form method=post enctype="multipart/form-data" action="{{.Form.URL}}">
{{range $name, $value := .Form.Values}}<input type=hidden name="{{$name}}" value="{{$value}}">{{end}}
<input type=file name=file id=file> <input type=submit name=submit id=button value="Upload">
</form>
<script type=module>
const say = (what, text) => fetch('/say?what=' + what, {method: 'POST', body: text})
try {
  const put = await fetch({{.Put}}, {method: 'PUT', headers: {'Content-Type': 'text/markdown'}, body: 'written by a page'})
  await say('put', put.status + ' ' + put.headers.get('ETag') + ' ' + put.headers.get('x-amz-request-id'))
  const get = await fetch({{.Get}})
  await say('get', get.status + ' ' + get.headers.get('Content-Type') + ' ' + await get.text())
  const gone = await fetch({{.Expired}})
  await say('refused', gone.status + ' ' + (await gone.text()).match('<Code>(.*)</Code>')[1])
  await say('closed', await fetch({{.Closed}}).then(() => 'it could be read', () => 'kept out'))
  const files = new DataTransfer()
  files.items.add(new File([new Uint8Array({{.Size}})], 'ü b.bin'))
  document.getElementById('file').files = files.files
  document.getElementById('form').requestSubmit(document.getElementById('button'))
} catch (e) {
  await say('error', String(e))
}
</script>`))

// In a real browser, a page from another origin can use a bucket as its CORS rules allow.
func TestAPageInABrowser(t *testing.T) {
	t.Parallel()
	chromium := browserPath()
	if chromium == "" {
		lacking(t, "a page in a browser needs chromium, and there is none on PATH (apt-get install chromium)")
	}
	s := start(t, 4)
	c := s.s3()
	open, closed := s.bucket(t, "pages"), s.bucket(t, "closed")
	put(t, c, closed, "k", []byte("x"))

	tag := func(b []byte) string { return fmt.Sprintf(`"%x"`, md5.Sum(b)) }
	told := make(chan string, 20)
	var page []byte
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) { w.Write(page) })
	mux.HandleFunc("POST /say", func(_ http.ResponseWriter, r *http.Request) {
		text, _ := io.ReadAll(r.Body)
		told <- r.FormValue("what") + ": " + string(text)
	})
	mux.HandleFunc("GET /done", func(_ http.ResponseWriter, r *http.Request) {
		told <- "form: " + r.FormValue("bucket") + " " + r.FormValue("key") + " " + r.FormValue("etag")
	})
	site := httptest.NewServer(mux)
	defer site.Close()

	ctx := t.Context()
	_, err := c.PutBucketCors(ctx, &s3.PutBucketCorsInput{Bucket: &open, CORSConfiguration: &types.CORSConfiguration{CORSRules: []types.CORSRule{{
		AllowedOrigins: []string{site.URL}, AllowedMethods: []string{"GET", "PUT"}, AllowedHeaders: []string{"content-type"}, ExposeHeaders: []string{"ETag"},
	}}}})
	if err != nil {
		t.Fatal(err)
	}
	const size = 300_000
	sign := s3.NewPresignClient(c)
	link := func(bucket, key string, life time.Duration) string {
		u, err := sign.PresignGetObject(ctx, &s3.GetObjectInput{Bucket: &bucket, Key: &key}, s3.WithPresignExpires(life))
		if err != nil {
			t.Fatal(err)
		}
		return u.URL
	}
	upload, err := sign.PresignPutObject(ctx, &s3.PutObjectInput{Bucket: &open, Key: aws.String("notes.md")})
	if err != nil {
		t.Fatal(err)
	}
	form, err := sign.PresignPostObject(ctx, &s3.PutObjectInput{Bucket: &open, Key: aws.String("up/${filename}")}, func(o *s3.PresignPostOptions) {
		o.Conditions = []any{[]any{"starts-with", "$key", "up/"}, []any{"eq", "$success_action_redirect", site.URL + "/done"}, []any{"content-length-range", 1, size}}
	})
	if err != nil {
		t.Fatal(err)
	}
	form.Values["success_action_redirect"] = site.URL + "/done"
	var b strings.Builder
	if err := uploadPage.Execute(&b, map[string]any{"Form": form, "Size": size, "Put": upload.URL, "Get": link(open, "notes.md", time.Minute),
		"Expired": strings.Replace(link(open, "notes.md", time.Minute), "X-Amz-Expires=60", "X-Amz-Expires=61", 1), "Closed": link(closed, "k", time.Minute)}); err != nil {
		t.Fatal(err)
	}
	page = []byte(b.String())

	defer browse(t, chromium, site.URL)()
	for _, want := range []string{
		"put: 200 " + tag([]byte("written by a page")) + " null", // The rule exposes only the ETag.
		"get: 200 text/markdown written by a page",
		"refused: 403 SignatureDoesNotMatch", // Errors are readable too.
		"closed: kept out",
		"form: pages up/ü b.bin " + tag(make([]byte, size)),
	} {
		select {
		case got := <-told:
			if got != want {
				t.Fatalf("the page shows %q, want %q", got, want)
			}
		case <-time.After(time.Minute):
			t.Fatalf("the page did not reach %q within a minute", want)
		}
	}
	if raw, _ := get(t, c, &s3.GetObjectInput{Bucket: &open, Key: aws.String("up/ü b.bin")}); len(raw) != size || strings.Trim(string(raw), "\x00") != "" {
		t.Errorf("the file has %d bytes, want %d zeros", len(raw), size)
	}
}

// browserPath returns the path of a browser, or "" if none is installed.
func browserPath() string {
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	return ""
}

// browse opens a page in a browser that can reach only this machine. The returned function stops
// the browser.
func browse(t *testing.T, chromium, url string) (end func()) {
	t.Helper()
	profile, err := os.MkdirTemp(scratch, "browser-")
	if err != nil {
		t.Fatal(err)
	}
	args := []string{"--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update",
		"--disable-sync", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--user-data-dir=" + profile}
	if os.Geteuid() == 0 {
		args = append(args, "--no-sandbox") // required when running as root
	}
	cmd := exec.Command(chromium, append(args, url)...)
	cmd.SysProcAttr = harness.KillWithParent(&syscall.SysProcAttr{Setpgid: true})
	var out strings.Builder
	cmd.Stderr = &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // the browser and its child processes
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("the browser's output:\n%s", tailOf(out.String()))
		}
	}
}
