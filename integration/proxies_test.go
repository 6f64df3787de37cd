package integration

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/ostraka/ostraka/integration/harness"
)

// blockOf returns the first fenced block of a language on a page.
func blockOf(t *testing.T, page, language string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", page))
	if err != nil {
		t.Fatal(err)
	}
	_, rest, ok := strings.Cut(string(text), "\n```"+language+"\n")
	block, _, ok2 := strings.Cut(rest, "\n```\n")
	if !ok || !ok2 {
		t.Fatalf("%s has no block of %s", page, language)
	}
	return block + "\n"
}

// replaced applies old, new replacement pairs to text. Each old string must be present.
func replaced(t *testing.T, text string, pairs ...string) string {
	t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		if !strings.Contains(text, pairs[i]) {
			t.Fatalf("the configuration of the page has no %q", pairs[i])
		}
		text = strings.ReplaceAll(text, pairs[i], pairs[i+1])
	}
	return text
}

// proxy is a reverse proxy in front of a server.
type proxy struct {
	plain, secure string // addresses
	dir           string
	log           *harness.Log
}

// runProxy starts a proxy and waits until it forwards requests to the server.
func runProxy(t *testing.T, p *proxy, command string, args ...string) {
	t.Helper()
	if _, err := exec.LookPath(command); err != nil {
		lacking(t, command+" is not installed")
	}
	cmd := exec.Command(command, args...)
	cmd.Env = append(os.Environ(), "XDG_CONFIG_HOME="+p.dir) // Caddy saves its configuration there.
	proc, log := startDaemon(t, cmd)
	p.log = log
	waitForProcess(t, command, proc, log, time.Minute, 20*time.Millisecond, func() error {
		resp, err := http.Get("http://" + p.plain + "/")
		if err != nil {
			return err
		}
		resp.Body.Close()
		if resp.StatusCode != http.StatusForbidden { // the response to an unsigned request
			return errors.New(resp.Status)
		}
		return nil
	})
}

// runNginx starts nginx with the servers of a configuration.
func runNginx(t *testing.T, p *proxy, servers string) {
	t.Helper()
	p.dir = t.TempDir()
	name := filepath.Join(p.dir, "nginx.conf")
	user := ""
	if os.Geteuid() == 0 {
		user = "user root;\n" // Only root may write to the directory.
	}
	temp := ""
	for _, what := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		temp += fmt.Sprintf("  %s_temp_path %s/%s;\n", what, p.dir, what)
	}
	conf := user + "daemon off;\nmaster_process off;\npid " + p.dir + "/pid;\nerror_log stderr warn;\nevents {}\nhttp {\n  access_log off;\n" + temp + servers + "}\n"
	if err := os.WriteFile(name, []byte(conf), 0o600); err != nil {
		t.Fatal(err)
	}
	runProxy(t, p, "nginx", "-e", "stderr", "-p", p.dir, "-c", name)
}

// keyPair creates a certificate, its key, and a file that contains both.
func keyPair(t *testing.T) (cert, key, both string, pool *x509.CertPool) {
	t.Helper()
	dir := t.TempDir()
	pool = x509.NewCertPool()
	pool.AddCert(certificate(t, dir, "proxy.test"))
	cert, key, both = filepath.Join(dir, "c.pem"), filepath.Join(dir, "k.pem"), filepath.Join(dir, "both.pem")
	a, err := os.ReadFile(cert)
	b, err2 := os.ReadFile(key)
	if err = errors.Join(err, err2, os.WriteFile(both, append(a, b...), 0o600)); err != nil {
		t.Fatal(err)
	}
	return cert, key, both, pool
}

// TestBehindNginx runs Debian's nginx with the configuration of docs/operations/reverse-proxies.md.
func TestBehindNginx(t *testing.T) {
	t.Parallel()
	p := &proxy{plain: freeAddress(t), secure: freeAddress(t)}
	s := start(t, 1, "--trusted-proxy", "127.0.0.1")
	cert, key, _, pool := keyPair(t)
	runNginx(t, p, replaced(t, blockOf(t, "docs/operations/reverse-proxies.md", "nginx"), "127.0.0.1:9000", s.addr, "listen 80;", "listen "+p.plain+";", "listen 443 ", "listen "+p.secure+" ",
		"/etc/nginx/s3.pem", cert, "/etc/nginx/s3.key", key))
	p.serves(t, pool)
	p.servesJavaScript(t, s, cert)
}

// TestBehindHAProxy runs Debian's HAProxy with the configuration of
// docs/operations/reverse-proxies.md.
func TestBehindHAProxy(t *testing.T) {
	t.Parallel()
	p := &proxy{plain: freeAddress(t), secure: freeAddress(t), dir: t.TempDir()}
	s := start(t, 1, "--trusted-proxy", "127.0.0.1")
	cert, _, both, pool := keyPair(t)
	name := filepath.Join(p.dir, "haproxy.cfg")
	conf := replaced(
		t,
		blockOf(t, "docs/operations/reverse-proxies.md", "haproxy"),
		"127.0.0.1:9000",
		s.addr,
		"bind :80\n",
		"bind "+p.plain+"\n",
		"bind :443 ",
		"bind "+p.secure+" ",
		"/etc/haproxy/s3.pem",
		both,
	)
	if err := os.WriteFile(name, []byte(conf), 0o600); err != nil {
		t.Fatal(err)
	}
	runProxy(t, p, "haproxy", "-db", "-f", name)
	p.serves(t, pool)
	p.servesJavaScript(t, s, cert)
}

// client returns clients that are configured only with the proxy's address.
func (p *proxy) client(t *testing.T, secure bool, pool *x509.CertPool) (*minio.Core, *http.Client) {
	t.Helper()
	tr := ownTransport(t)
	addr := p.plain
	if secure {
		addr = p.secure
		tr.TLSClientConfig = &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12}
		tr.ForceAttemptHTTP2 = true
	}
	c, err := minio.NewCore(
		addr,
		&minio.Options{Creds: credentials.NewStaticV4(accessKey, secretKey, ""), Region: region, Secure: secure, Transport: tr, MaxRetries: 1, BucketLookup: minio.BucketLookupPath},
	)
	if err != nil {
		t.Fatal(err)
	}
	return c, &http.Client{Transport: tr}
}

// oddKeys are object keys that proxies tend to normalize.
var oddKeys = []string{"plain", "a b+c", "x//y", "/leading", "trailing/", "100%2Fdone%", "ümläut/日本", "a/./b", "q?u=1&e#r", "tilde~'()*!", "semi;colon"}

// serves runs typical client operations through the proxy, over HTTP and HTTPS.
func (p *proxy) serves(t *testing.T, pool *x509.CertPool) {
	for _, secure := range []bool{false, true} {
		c, plain := p.client(t, secure, pool)
		scheme := map[bool]string{false: "http", true: "https"}[secure]
		bucket := "by-" + scheme
		ctx := t.Context()
		if err := c.MakeBucket(ctx, bucket, minio.MakeBucketOptions{}); err != nil {
			t.Fatalf("%s: creating a bucket: %v", scheme, err)
		}
		for i, key := range oddKeys {
			body := fmt.Appendf(nil, "%d %s", i, key)
			meta := map[string]string{"under_score": "kept"}
			if _, err := c.PutObject(ctx, bucket, key, bytes.NewReader(body), int64(len(body)), "", "", minio.PutObjectOptions{UserMetadata: meta}); err != nil {
				t.Errorf("%s: PUT %q: %v", scheme, key, err)
				continue
			}
			r, info, _, err := c.GetObject(ctx, bucket, key, minio.GetObjectOptions{})
			if err != nil {
				t.Errorf("%s: GET %q: %v", scheme, key, err)
				continue
			}
			got, err := io.ReadAll(r)
			if r.Close(); err != nil || !bytes.Equal(got, body) || info.UserMetadata["Under_score"] != "kept" {
				t.Errorf("%s: %q is %q with %v, want %q: %v", scheme, key, got, info.UserMetadata, body, err)
			}
			p.presigned(t, c, plain, bucket, key)
		}
		list, err := c.ListObjectsV2(bucket, "", "", "", "", 1000)
		if err != nil || len(list.Contents) != len(oddKeys) {
			t.Errorf("%s: %d keys are listed, want %d: %v", scheme, len(list.Contents), len(oddKeys), err)
		}
		p.large(t, c, scheme, bucket)
		resp, err := plain.Get(scheme + "://" + c.EndpointURL().Host + "/-/metrics")
		if err != nil || resp.StatusCode != http.StatusNotFound {
			t.Errorf("%s: an anonymous request for the metrics returned %v %v, want 404", scheme, resp, err)
		}
		if err == nil {
			resp.Body.Close()
		}
	}
}

// presigned reads and writes a key through presigned URLs.
func (p *proxy) presigned(t *testing.T, c *minio.Core, plain *http.Client, bucket, key string) {
	t.Helper()
	do := func(method string, link *url.URL, body string) (string, error) {
		req, err := http.NewRequestWithContext(t.Context(), method, link.String(), strings.NewReader(body))
		if err != nil {
			return "", err
		}
		resp, err := plain.Do(req)
		if err != nil {
			return "", err
		}
		defer resp.Body.Close()
		got, err := io.ReadAll(resp.Body)
		if err == nil && resp.StatusCode != http.StatusOK {
			err = fmt.Errorf("%s: %s", resp.Status, got)
		}
		return string(got), err
	}
	put, err := c.PresignedPutObject(t.Context(), bucket, key, time.Minute)
	if err == nil {
		_, err = do(http.MethodPut, put, "presigned "+key)
	}
	if err != nil {
		t.Errorf("a presigned PUT of %q: %v", key, err)
		return
	}
	get, err := c.PresignedGetObject(t.Context(), bucket, key, time.Minute, nil)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := do(http.MethodGet, get, ""); err != nil || got != "presigned "+key {
		t.Errorf("a presigned GET of %q: %q, %v", key, got, err)
	}
}

// large uploads and downloads a multipart object.
func (p *proxy) large(t *testing.T, c *minio.Core, scheme, bucket string) {
	t.Helper()
	size := int64(64 << 20)
	if *long {
		size = 2 << 30 // more than nginx buffers in a file
	}
	b := newBody(7, size)
	info, err := c.Client.PutObject(t.Context(), bucket, "large", b, size, minio.PutObjectOptions{PartSize: 16 << 20})
	if err != nil {
		t.Errorf("%s: uploading %d bytes: %v", scheme, size, err)
		return
	}
	if want := scheme + "://" + c.EndpointURL().Host + "/" + bucket + "/large"; info.Location != want {
		t.Errorf("%s: the upload's location is %s, want %s", scheme, info.Location, want)
	}
	r, _, _, err := c.GetObject(t.Context(), bucket, "large", minio.GetObjectOptions{})
	if err != nil {
		t.Errorf("%s: GET: %v", scheme, err)
		return
	}
	defer r.Close()
	if err := sameStream(r, newBody(b.seed, b.n)); err != nil {
		t.Errorf("%s: the large object: %v", scheme, err)
	}
}

// TestBehindAGenericProxy uses a minimal nginx configuration, which rewrites the Host
// header and buffers responses in files.
func TestBehindAGenericProxy(t *testing.T) {
	t.Parallel()
	p := &proxy{plain: freeAddress(t)}
	s := start(t, 1, "--public-host", "https://"+p.plain)
	runNginx(t, p, "server { listen "+p.plain+"; client_max_body_size 0; location / { proxy_pass http://"+s.addr+"; } }\n")
	c, _ := p.client(t, false, nil)
	if err := c.MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{}); err != nil {
		t.Fatalf("a request whose Host was changed: %v", err)
	}
	b := newBody(8, 64<<20)
	info, err := c.Client.PutObject(t.Context(), "bucket", "key", b, 64<<20, minio.PutObjectOptions{PartSize: 16 << 20})
	if want := "https://" + p.plain + "/bucket/key"; err != nil || info.Location != want {
		t.Fatalf("the location is %q, want %q: %v", info.Location, want, err)
	}
	r, _, _, err := c.GetObject(t.Context(), "bucket", "key", minio.GetObjectOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if err := sameStream(r, newBody(b.seed, b.n)); err != nil {
		t.Error(err)
	}
}

// sameStream compares a stream with a body.
func sameStream(got io.Reader, want *body) error {
	a, b := make([]byte, 256<<10), make([]byte, 256<<10)
	for at := int64(0); ; {
		n, err := io.ReadFull(got, a)
		m, _ := io.ReadFull(want, b) // A short read at the end is expected.
		if !bytes.Equal(a[:n], b[:m]) {
			return fmt.Errorf("the data differs within %d bytes after offset %d: got %d bytes, want %d: %w", len(a), at, n, m, cmp.Or(err, io.ErrUnexpectedEOF))
		}
		at += int64(n)
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}
