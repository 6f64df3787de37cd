package integration

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
)

// openFiles starts the server with a limit of n open files.
func (s *server) openFiles(n int) {
	s.t.Helper()
	s.exe = filepath.Join(s.t.TempDir(), "limited")
	script := fmt.Sprintf("#!/bin/sh\nulimit -n %d && exec '%s' \"$@\"\n", n, *exe)
	if err := os.WriteFile(s.exe, []byte(script), 0o755); err != nil {
		s.t.Fatal(err)
	}
}

// crowd opens n connections, sends text(i) on each, and leaves them open until the test finishes.
func (s *server) crowd(t *testing.T, n int, text func(i int) string) []net.Conn {
	t.Helper()
	var all []net.Conn
	for i := range n {
		c, err := net.Dial("tcp", s.addr)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		// The server may have closed it already.
		_, _ = io.WriteString(c, text(i))
		all = append(all, c)
	}
	return all
}

// Unauthenticated connections cannot use up the file descriptors that the drives need.
func TestIdleConnectionsTakeNoDriveOutOfService(t *testing.T) {
	t.Parallel()
	s := newServer(t, 4)
	s.openFiles(256)
	s.start()
	bucket := s.bucket(t, "crowded")
	s.crowd(t, 300, func(i int) string {
		return []string{"", "GET / HTTP/1.1\r\nHost: x\r\n", "GET /-/live HTTP/1.1\r\nHost: x\r\n\r\n"}[i%3]
	})
	c := s.s3()
	end := time.Now().Add(4 * time.Second) // The server checks its drives every second.
	for i := 0; i < 20 || time.Now().Before(end); i++ {
		b := newBody(uint64(i), 300*kib) // large enough for shard files
		key := fmt.Sprint(i)
		if _, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: &bucket, Key: &key, Body: newBody(b.seed, b.n)}); err != nil {
			t.Fatalf("put %d: %v", i, err)
		}
		if err := check(t.Context(), c, bucket, key, b); err != nil {
			t.Fatalf("get %d: %v", i, err)
		}
	}
	if online, err := s.metric("ostraka_drive_state", `state="online"`); err != nil || online != 4 {
		t.Errorf("%v drives are in service, %v; want 4", online, err)
	}
	if log := s.log.String(); strings.Contains(log, "drive went offline") || strings.Contains(log, "out of service") || strings.Contains(log, "replace") {
		t.Errorf("the log reports a drive fault:\n%s", log)
	}
}

// A low open-file limit reduces concurrency. Further requests queue, and no client needs to retry.
func TestExcessUploadsAreQueued(t *testing.T) {
	t.Parallel()
	s := newServer(t, 4)
	s.openFiles(256)
	s.start()
	bucket := s.bucket(t, "busy")
	var all sync.WaitGroup
	for i := range 40 { // slow uploads
		u := s.presigned(t, http.MethodPut, bucket, fmt.Sprint(i))
		all.Go(func() {
			req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, u, &slow{newBody(uint64(i), 300*kib), 3, 500 * time.Millisecond})
			if err != nil {
				t.Error(err)
				return
			}
			req.ContentLength = 300 * kib
			resp, err := http.DefaultTransport.RoundTrip(req)
			if err != nil {
				t.Error(err)
				return
			}
			resp.Body.Close()
			if resp.StatusCode != http.StatusOK {
				t.Errorf("upload %d: %s", i, resp.Status)
			}
		})
	}
	all.Wait()
}

// An unsigned request gets a response before its body arrives, and does not take a concurrency slot
// from signed requests.
func TestUnsignedRequestsCannotExhaustSlots(t *testing.T) {
	t.Parallel()
	s := start(t, 4)
	bucket := s.bucket(t, "open")
	all := s.crowd(t, 1030, func(int) string {
		return "POST /open?delete HTTP/1.1\r\nHost: " + s.addr + "\r\nContent-MD5: 1B2M2Y8AsgTpgAmY7PhCfg==\r\nContent-Length: 1000\r\n\r\n<Delete>"
	})
	c := s.s3()
	for i := range 20 {
		put(t, c, bucket, fmt.Sprint(i), []byte("x"))
	}
	if _, err := c.GetObject(t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: aws.String("7")}); err != nil {
		t.Error(err)
	}
	last := all[len(all)-1]
	if err := last.SetReadDeadline(time.Now().Add(10 * time.Second)); err != nil {
		t.Fatal(err)
	}
	line := make([]byte, len("HTTP/1.1 403"))
	if _, err := io.ReadFull(last, line); err != nil || string(line) != "HTTP/1.1 403" {
		t.Errorf("an anonymous client that stops sending got %q, %v; want 403", line, err)
	}
}

// A rejected client cannot hold a connection that other clients need, even if it keeps sending.
func TestRejectedClientsCannotExhaustConnections(t *testing.T) {
	t.Parallel()
	s := newServer(t, 4)
	s.openFiles(256)
	s.start()
	bucket := s.bucket(t, "crowded")
	text := "PUT /crowded/k HTTP/1.1\r\nHost: x\r\nContent-Length: 1000000\r\n\r\n"
	all := s.crowd(t, 300, func(int) string { return text })
	ended := make(chan struct{})
	go func() { // ends with the test
		defer close(ended)
		for t.Context().Err() == nil {
			for i, c := range all {
				if _, err := io.WriteString(c, "x"); err == nil {
					continue
				}
				c.Close()
				if n, err := net.Dial("tcp", s.addr); err == nil {
					all[i] = n
					_, _ = io.WriteString(n, text) // as in crowd
				}
			}
			<-time.After(100 * time.Millisecond)
		}
		for _, c := range all {
			c.Close()
		}
	}()
	t.Cleanup(func() { <-ended })
	c := s.s3()
	for i := range 20 {
		put(t, c, bucket, fmt.Sprint(i), []byte("x"))
		<-time.After(100 * time.Millisecond)
	}
}

// The remainder of a rejected body is never parsed as the next request. Behind a proxy, the
// connection is shared with other clients.
func TestRejectedBodyIsNotParsedAsARequest(t *testing.T) {
	t.Parallel()
	s := start(t, 1)
	c := s.raw(t)
	c.send("PUT /bucket/key HTTP/1.1\r\nHost: " + s.addr + "\r\nContent-Length: 100\r\n\r\n12345")
	if got := c.status(); got.StatusCode != 403 && got.StatusCode != 404 {
		t.Fatalf("an unsigned PUT returned %s, want 403 or 404", got.Status)
	}
	<-time.After(1500 * time.Millisecond) // The server drains the body for one second.
	// The connection should be closed by now.
	_, _ = io.WriteString(c.conn, "GET /-/live HTTP/1.1\r\nHost: "+s.addr+"\r\n\r\n")
	if line, err := c.r.ReadString('\n'); err == nil {
		t.Errorf("the rest of the body got the response %q, want a closed connection", line)
	}
}

// An oversized query is rejected before it is parsed. The parameters of a presigned URL fit within
// the limit.
func TestQueryLengthIsLimited(t *testing.T) {
	t.Parallel()
	s := start(t, 1)
	for _, c := range []struct {
		what, query string
		status      int
	}{
		{"60 KB", strings.Repeat("a=b&", 15000), 400},
		{"300 parameters", strings.Repeat("a&", 300), 400},
		{"one long parameter", "prefix=" + strings.Repeat("p", 20000), 400},
		{"a token of 8 KB and 100 parameters", "X-Token=" + strings.Repeat("t", 8000) + strings.Repeat("&x-amz-meta-a=b", 100), 403},
	} {
		resp, err := http.Get(s.url() + "/?" + c.query)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != c.status {
			t.Errorf("%s: %s, want %d", c.what, resp.Status, c.status)
		}
	}
}
