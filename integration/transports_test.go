package integration

import (
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
)

// wire is the protocol that clients use to reach the server.
type wire string

const (
	overHTTP  wire = "HTTP"     // HTTP/1.1 without TLS
	overHTTPS wire = "HTTPS"    // HTTP/1.1
	overH2    wire = "HTTPS-h2" // HTTP/2
)

// newServerOver is like newServer, but for clients that use protocol w.
func newServerOver(t *testing.T, w wire, n int, args ...string) *server {
	t.Helper()
	if w == overHTTP {
		return newServer(t, n, args...)
	}
	dir := t.TempDir()
	certificate(t, dir, "wire")
	s := newServer(t, n, append(args, "--tls-cert", filepath.Join(dir, "c.pem"), "--tls-key", filepath.Join(dir, "k.pem"))...)
	s.scheme, s.caFile = "https", filepath.Join(dir, "c.pem")
	s.protocols = new(http.Protocols)
	s.protocols.SetHTTP1(w == overHTTPS)
	s.protocols.SetHTTP2(w == overH2)
	s.client = &http.Client{Timeout: callTimeout, Transport: s.transport()}
	t.Cleanup(s.client.CloseIdleConnections)
	return s
}

// idleConnTimeout makes the test clients close idle connections before the server does. Go's
// transport pools connections that it dialed but did not need, and the server closes a connection
// that sends no request for 15 seconds. A request that coincides with that close fails, and the
// test clients do not retry.
const idleConnTimeout = 5 * time.Second

// transport returns a new transport for the server's protocol.
func (s *server) transport() *http.Transport {
	tr := &http.Transport{MaxIdleConnsPerHost: 64, IdleConnTimeout: idleConnTimeout,
		DisableCompression: true, Protocols: s.protocols}
	if s.scheme == "https" {
		// Another test verifies the certificate.
		tr.TLSClientConfig = &tls.Config{InsecureSkipVerify: true}
	}
	return tr
}

// presigned returns a presigned URL for an object.
func (s *server) presigned(t *testing.T, method, bucket, key string) string {
	t.Helper()
	u, err := newMinioStore(t, s, bucket).core.PresignHeader(t.Context(), method, bucket, key, time.Hour, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	return s.url() + u.RequestURI()
}

// slow is a body that arrives in pieces, with a pause before each.
type slow struct {
	*body
	pieces int
	pause  time.Duration
}

func (r *slow) Read(p []byte) (int, error) {
	piece := r.n/int64(r.pieces) + 1
	if r.at < r.n && r.at%piece == 0 {
		<-time.After(r.pause)
	}
	return r.body.Read(p[:min(int64(len(p)), piece-r.at%piece)])
}

// Over every protocol, slow clients and slow server operations do not time out. A client that
// stalls completely is disconnected.
func TestSlowClientsAreServedOnEveryTransport(t *testing.T) {
	t.Parallel()
	stall := 4 * time.Second
	args := []string{"--unsafe-test-patience", stall.String()}
	if *long && !testing.Short() {
		stall, args = time.Minute, nil // the default timeout
	}
	for _, w := range []wire{overHTTP, overHTTPS, overH2} {
		t.Run(string(w), func(t *testing.T) {
			t.Parallel()
			s := newServerOver(t, w, 4, args...)
			s.withTestLimits()
			s.start()
			c, bucket := s.s3(), s.bucket(t, "slow")
			b := newBody(5, 3*mib)
			const pieces = 10
			up := &slow{newBody(b.seed, b.n), pieces, stall * 15 / 100}
			upload := func(key string, body io.ReadCloser, n int64) (*http.Response, error) {
				ctx, cancel := context.WithTimeout(t.Context(), 20*stall)
				defer cancel()
				r, err := http.NewRequestWithContext(ctx, http.MethodPut, s.presigned(t, http.MethodPut, bucket, key), body)
				if err != nil {
					t.Fatal(err)
				}
				r.ContentLength = n
				tr := s.transport()
				defer tr.CloseIdleConnections()
				resp, err := tr.RoundTrip(r)
				if err == nil {
					resp.Body.Close()
				}
				return resp, err
			}
			if resp, err := upload("k", io.NopCloser(up), b.n); err != nil || resp.StatusCode != 200 || (resp.ProtoMajor == 2) != (w == overH2) {
				t.Fatalf("a slow upload that lasts 1.5 times the stall timeout returned %v, %v; want 200", resp, err)
			}
			fetch(t, c, bucket, "k", b)

			out, err := c.GetObject(t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: aws.String("k")})
			if err != nil {
				t.Fatal(err)
			}
			defer out.Body.Close()
			down := &body{seed: b.seed, n: b.n}
			got, piece := make([]byte, b.n/pieces+1), make([]byte, b.n/pieces+1)
			for left := b.n; left > 0; {
				<-time.After(stall * 15 / 100)
				n, err := io.ReadFull(out.Body, got[:min(int64(len(got)), left)])
				if err != nil {
					t.Fatalf("a slow download that lasts 1.5 times the stall timeout failed: %v", err)
				}
				if _, err := io.ReadFull(down, piece[:n]); err != nil || !bytes.Equal(got[:n], piece[:n]) {
					t.Fatalf("with %d bytes left, the download differs from the object (%v)", left, err)
				}
				left -= int64(n)
			}

			// Simulate a reader that pauses, such as a database that restores a dump.
			big := newBody(6, 48*mib)
			if _, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: &bucket, Key: aws.String("big"), Body: newBody(big.seed, big.n)}); err != nil {
				t.Fatal(err)
			}
			paused, err := c.GetObject(t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: aws.String("big")})
			if err != nil {
				t.Fatal(err)
			}
			defer paused.Body.Close()
			<-time.After(3 * stall)
			if got, n, err := sum(paused.Body); err != nil || n != big.n || got != big.sum() {
				t.Errorf("a reader that pauses for 3 times the stall timeout got %d bytes, %v; want the whole object", n, err)
			}

			dead, end := io.Pipe()
			defer end.Close()
			if resp, err := upload("never", dead, 10); err != nil || resp.StatusCode != 400 {
				t.Errorf("an upload that stalls: %v, %v; want 400", resp, err)
			}
		})
	}
}

// TestClientsOnEveryTransport runs part of the SDK suite over HTTPS, or all of it with -long.
func TestClientsOnEveryTransport(t *testing.T) {
	t.Parallel()
	for _, w := range []wire{overHTTPS, overH2} {
		t.Run(string(w), func(t *testing.T) {
			t.Parallel()
			s := newServerOver(t, w, 4)
			s.start()
			suite := sdkSuite
			if !*long || testing.Short() {
				suite = sdkSuite[:0:0]
				for _, c := range sdkSuite {
					if c.slice {
						suite = append(suite, c)
					}
				}
			}
			for _, c := range suite {
				if !c.plain {
					t.Run(c.name, func(t *testing.T) { c.run(t, s) })
				}
			}
		})
	}
}
