package integration

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
)

// says waits until the server has printed text.
func (s *server) says(text string) {
	s.t.Helper()
	poll(s.t, time.Minute, 5*time.Millisecond, "the log to contain "+text, func() error {
		if !strings.Contains(s.log.String(), text) {
			return errNotSaid
		}
		return nil
	})
}

var errNotSaid = io.ErrNoProgress

// ask sends a GET, with the token if it is not empty, and returns the status and body.
func (s *server) ask(url, token string) (int, string) {
	s.t.Helper()
	req, err := http.NewRequest(http.MethodGet, url, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, raw := answer(s.t, s.client, req)
	return resp.StatusCode, raw
}

// At startup, the server warns about secrets that other local users can read and about expiring
// certificates.
func TestStartupWarnsOfExposedSecretsAndExpiry(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cert := certificate(t, dir, "short-lived") // valid for one hour
	for _, name := range []string{"k.pem"} {
		if err := os.Chmod(filepath.Join(dir, name), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	m := newMember(t, "server", 1, nil, "z1", "--tls-cert", filepath.Join(dir, "c.pem"), "--tls-key", filepath.Join(dir, "k.pem"))
	pool := x509.NewCertPool()
	pool.AddCert(cert)
	m.scheme = "https"
	m.client = &http.Client{Timeout: callTimeout, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: pool}}}
	if err := os.WriteFile(m.secret, []byte("ostraka-0123456789abcdefghijklmnopqrstuvwxyz\r\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	m.start()
	m.says("setting=cluster-secret-file")
	m.says("setting=tls-key")
	m.says("the HTTPS certificate expires soon")
	if left, err := m.metric("ostraka_tls_certificate_days_left"); err != nil || left <= 0 || left > 1.0/24 {
		t.Errorf("the certificate is valid for %v days, %v; want less than an hour", left, err)
	}
	m.stop(20 * time.Second)
	// Simulate a copy that did not preserve file modes.
	if err := filepath.WalkDir(m.dirs[0], func(path string, d os.DirEntry, err error) error {
		if err != nil || !d.IsDir() {
			return err
		}
		return os.Chmod(path, 0o755)
	}); err != nil {
		t.Fatal(err)
	}
	m.start()
	m.says("removed the access of other users")
	for name, want := range map[string]os.FileMode{".": 0o755, "meta": 0o700, "shards": 0o700} {
		info, err := os.Stat(filepath.Join(m.dirs[0], name))
		if err != nil {
			t.Fatal(err)
		}
		if got := info.Mode().Perm(); got != want {
			t.Errorf("after the start, %s has the mode %#o, want %#o", name, got, want)
		}
	}
}

// An operator address or a token hides metrics and readiness details from clients that can reach
// only the S3 port.
func TestMetricsAndDetailsCanBeRestricted(t *testing.T) {
	t.Parallel()
	operator := freeAddress(t)
	s := start(t, 4, "--operator-address", operator)
	s.takeDrive(1)
	s.takeDrive(2)
	s.takeDrive(3)
	poll(t, time.Minute, 20*time.Millisecond, "the store to be unready", func() error {
		if err := s.probe("/-/ready"); err == nil {
			return errNotSaid
		}
		return nil
	})
	if code, body := s.ask(s.url()+"/-/ready", ""); code != 503 || strings.Contains(body, "drives") || !strings.Contains(body, "not ready") {
		t.Errorf("readiness at the S3 address is %d %s, want 503 without details", code, body)
	}
	if code, body := s.ask("http://"+operator+"/-/ready", ""); code != 503 || !strings.Contains(body, "drives") {
		t.Errorf("readiness at the operator's address is %d %s, want 503 with details", code, body)
	}
	if code, body := s.ask(s.url()+"/-/metrics", ""); code != 401 || !strings.Contains(body, "--metrics-token-file") {
		t.Errorf("metrics at the S3 address returned %d, want 401 with advice", code)
	}
	if code, _ := s.ask("http://"+operator+"/-/metrics", ""); code != 200 {
		t.Errorf("metrics at the operator's address returned %d, want 200", code)
	}
	if code, _ := s.ask("http://"+operator+"/bucket", ""); code != 404 {
		t.Errorf("S3 at the operator's address returned %d, want 404", code)
	}

	token := "0123456789abcdef-token"
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("\ufeff"+token+"\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s = start(t, 1, "--metrics-token-file", file)
	answers := func(all map[string]int) {
		t.Helper()
		for given, want := range all {
			if code, _ := s.ask(s.url()+"/-/metrics", given); code != want {
				t.Errorf("with the token %q, the metrics returned %d, want %d", given, code, want)
			}
		}
	}
	answers(map[string]int{"": 401, token + "x": 401, token: 200})
	// A leaked token is replaced by editing the file.
	if err := os.WriteFile(file, []byte("another-"+token), 0o600); err != nil {
		t.Fatal(err)
	}
	poll(t, time.Minute, 50*time.Millisecond, "the new token to be accepted", func() error {
		if code, _ := s.ask(s.url()+"/-/metrics", "another-"+token); code != 200 {
			return errNotSaid
		}
		return nil
	})
	answers(map[string]int{"": 401, token: 401})
}

// Clients that can reach only the S3 port must not learn bucket names.
func TestMetricsNameBucketsToOperatorsOnly(t *testing.T) {
	t.Parallel()
	token := "0123456789abcdef-token"
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte(token), 0o600); err != nil {
		t.Fatal(err)
	}
	const has = `ostraka_bucket_objects{bucket="confidential",state="current"} 1`
	for _, closed := range []bool{false, true} {
		var flags []string
		if closed {
			flags = []string{"--metrics-token-file", file}
		}
		s := start(t, 1, flags...)
		c := s.clientOf(rootPair)
		if err := c.MakeBucket(t.Context(), "confidential", minio.MakeBucketOptions{}); err != nil {
			t.Fatal(err)
		}
		if _, err := c.PutObject(t.Context(), "confidential", "k", strings.NewReader("x"), 1, minio.PutObjectOptions{}); err != nil {
			t.Fatal(err)
		}
		code, body := s.ask(s.url()+"/-/metrics", token)
		if code != 200 || strings.Contains(body, has) != closed || strings.Contains(body, "confidential") != closed {
			t.Errorf("protected = %v: the metrics returned %d and contain the bucket name: %v; want it only if protected",
				closed, code, strings.Contains(body, "confidential"))
		}
	}
}

// A new store rejects a root secret of fewer than 16 characters. An existing store with such a
// secret still starts.
func TestNewRootSecretsAreLong(t *testing.T) {
	t.Parallel()
	short := []string{"OSTRAKA_ROOT_ACCESS_KEY=admin", "OSTRAKA_ROOT_SECRET_KEY=password"}
	dir := t.TempDir()
	if out := refused(t, short, "server", "--address", "127.0.0.1:0", dir); !strings.Contains(out, "needs 16") {
		t.Errorf("the error does not state the minimum length: %s", out)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("the rejected start left %v in the directory, %v", left, err)
	}

	s := start(t, 1)
	s.stop(20 * time.Second)
	s.env = append(s.env, short...)
	poll(t, time.Minute, time.Millisecond, "a short secret in place of a long one to be rejected", func() error {
		s.launch() // The first start may have exited before it recorded its credentials.
		defer s.kill()
		select {
		case <-s.proc.Exited:
			if !strings.Contains(s.log.String(), "needs 16") {
				t.Errorf("the log does not state the minimum length: %s", s.log.Tail())
			}
			return nil
		case <-time.After(10 * time.Second):
			return errNotSaid
		}
	})
}
