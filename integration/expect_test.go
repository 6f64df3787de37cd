package integration

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
)

// The aws CLI sends Expect: 100-continue for every file, including empty ones. The next request on
// the connection must get its own response immediately.
func TestClientAWSCLISyncsEmptyFiles(t *testing.T) {
	t.Parallel()
	for _, w := range []wire{overHTTP, overHTTPS} {
		t.Run(string(w), func(t *testing.T) {
			t.Parallel()
			s := newServerOver(t, w, 4)
			s.start()
			syncEmptyFiles(t, s)
		})
	}
}

func syncEmptyFiles(t *testing.T, s *server) {
	a := newAWS(t, s)
	a.run("s3", "mb", "s3://tiny")
	dir := t.TempDir()
	const files = 24
	for i := range files {
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprintf("f%02d", i)), []byte(strings.Repeat("x", i%2*i)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	// Disable retries: after a misread response, the CLI waits for another one that never arrives.
	if err := os.WriteFile(filepath.Join(a.home, "config"), []byte("[default]\nmax_attempts = 1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	a.run("s3", "sync", "--only-show-errors", "--cli-read-timeout", "30", dir, "s3://tiny")
	found, err := allKeys(t.Context(), s.s3(), "tiny", "")
	if err != nil {
		t.Fatal(err)
	}
	for i := range files {
		if size, ok := found[fmt.Sprintf("f%02d", i)]; !ok || size != int64(i%2*i) {
			t.Errorf("file %d is stored: %v, with %d bytes", i, ok, size)
		}
	}
}

// rawClient sends raw HTTP/1 on one connection.
type rawClient struct {
	t    *testing.T
	conn net.Conn
	r    *bufio.Reader
}

func (s *server) raw(t *testing.T) *rawClient {
	t.Helper()
	c, err := net.Dial("tcp", s.addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	if err := c.SetDeadline(time.Now().Add(30 * time.Second)); err != nil {
		t.Fatal(err)
	}
	return &rawClient{t: t, conn: c, r: bufio.NewReader(c)}
}

func (c *rawClient) send(text string) {
	c.t.Helper()
	if _, err := io.WriteString(c.conn, text); err != nil {
		c.t.Fatal(err)
	}
}

// status reads the next response, including the body of a final response.
func (c *rawClient) status() *http.Response {
	c.t.Helper()
	resp, err := http.ReadResponse(c.r, nil)
	if err != nil {
		c.t.Fatalf("no response: %v", err)
	}
	if resp.StatusCode >= 200 {
		if _, err := io.Copy(io.Discard, resp.Body); err != nil {
			c.t.Fatal(err)
		}
	}
	return resp
}

func TestExpectContinueWithEmptyBody(t *testing.T) {
	t.Parallel()
	s := start(t, 4)
	m := newMinioStore(t, s, "expect")
	if err := m.core.MakeBucket(t.Context(), "expect", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	target := func(key string) string {
		u, err := m.core.PresignedPutObject(t.Context(), "expect", key, time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		return (&url.URL{Path: u.Path, RawQuery: u.RawQuery}).String()
	}
	head := func(path, version, rest string) string {
		return "PUT " + path + " HTTP/" + version + "\r\nHost: " + s.addr + "\r\n" + rest + "\r\n"
	}
	const expect = "Expect: 100-continue\r\n"

	t.Run("the connection stays open", func(t *testing.T) {
		c := s.raw(t)
		for i, step := range []struct {
			what, send, body string
			want             []int
		}{
			{"an empty body", head(target("empty"), "1.1", expect+"Content-Length: 0\r\n"), "", []int{100, 200}},
			{"a body", head(target("full"), "1.1", expect+"Content-Length: 3\r\n"), "abc", []int{100, 200}},
			{"a rejected empty body", head("/expect/refused", "1.1", expect+"Content-Length: 0\r\n"), "", []int{100, 403}},
			{"an empty body without Expect", head(target("plain"), "1.1", "Content-Length: 0\r\n"), "", []int{200}},
			{"an empty body again", head(target("again"), "1.1", expect+"Content-Length: 0\r\n"), "", []int{100, 200}},
		} {
			c.send(step.send)
			for _, want := range step.want {
				if got := c.status(); got.StatusCode != want || got.Close {
					t.Fatalf("request %d, %s: %s (connection closed: %v), want %d on an open connection",
						i, step.what, got.Status, got.Close, want)
				}
				if want == 100 {
					c.send(step.body)
				}
			}
		}
	})
	t.Run("the body of a rejected request is not requested", func(t *testing.T) {
		c := s.raw(t)
		c.send(head("/expect/refused", "1.1", expect+"Content-Length: 3\r\n"))
		// The client may still send the body, so the connection must not be reused.
		if got := c.status(); got.StatusCode != 403 || !got.Close {
			t.Errorf("got %s, connection closed: %v; want 403 and a closed connection", got.Status, got.Close)
		}
	})
	t.Run("HTTP/1.0 gets no 100 Continue", func(t *testing.T) {
		c := s.raw(t)
		c.send(head(target("old"), "1.0", expect+"Content-Length: 0\r\n"))
		if got := c.status(); got.StatusCode != 200 {
			t.Errorf("%s, want 200", got.Status)
		}
	})
	found, err := allKeys(t.Context(), s.s3(), "expect", "")
	if err != nil || len(found) != 5 {
		t.Errorf("the stored objects are %v, %v; want 5", found, err)
	}
}
