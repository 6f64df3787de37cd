package httpfront

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

// serving serves h until the test ends, and returns the address.
func serving(t *testing.T, h http.Handler) string {
	return servingAs(t, Config{Handler: h})
}

func servingAs(t *testing.T, c Config) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error, 1)
	c.Drain = func() time.Duration { return 10 * time.Second }
	s := New(c)
	go func() { done <- s.Serve(ctx, l) }()
	t.Cleanup(func() {
		stop()
		if err := <-done; err != nil {
			t.Errorf("Serve: %v", err)
		}
	})
	return l.Addr().String()
}

// A rejection must reach a client that has not sent any of its body, either because it waits for
// 100 Continue or because it announced more than the server would drain.
func TestRejectionsDoNotWaitForTheBody(t *testing.T) {
	addr := serving(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "no", http.StatusForbidden)
	}))
	for name, head := range map[string]string{
		"expect":       "PUT /b/k HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: 100\r\n\r\n",
		"expect large": "PUT /b/k HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: 5000000000\r\n\r\n",
		"large":        "PUT /b/k HTTP/1.1\r\nHost: x\r\nContent-Length: 5000000000\r\n\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			c, err := net.Dial("tcp", addr)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			if err := c.SetDeadline(time.Now().Add(20 * time.Second)); err != nil {
				t.Fatal(err)
			}
			if _, err := io.WriteString(c, head); err != nil {
				t.Fatal(err)
			}
			resp, err := http.ReadResponse(bufio.NewReader(c), nil)
			if err != nil {
				t.Fatalf("no response: %v", err)
			}
			defer resp.Body.Close()
			if resp.StatusCode != http.StatusForbidden {
				t.Errorf("status %d, want 403", resp.StatusCode)
			}
			if _, err := io.Copy(io.Discard, resp.Body); err != nil {
				t.Error(err)
			}
		})
	}
}

// A client that sends its whole body before reading the response must get the response, not a TCP
// reset.
func TestRejectionReachesAClientThatIsStillSending(t *testing.T) {
	for name, c := range map[string]struct {
		read   int64
		expect string
		again  bool // the connection is reusable
	}{
		"nothing was read":        {0, "", true},
		"some was read":           {1 << 20, "", true},
		"it did not wait for 100": {0, "Expect: 100-continue\r\n", false},
	} {
		read := c.read
		t.Run(name, func(t *testing.T) {
			requests := 1
			if c.again {
				requests = 2
			}
			expect := c.expect
			addr := serving(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if _, err := io.CopyN(io.Discard, r.Body, read); err != nil {
					t.Error(err)
				}
				r.Body.Close() // Real handlers close the body too.
				w.Header().Set("Content-Length", "3")
				w.WriteHeader(http.StatusServiceUnavailable)
				io.WriteString(w, "no\n")
			}))
			c, err := net.Dial("tcp", addr)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			if err := c.SetDeadline(time.Now().Add(20 * time.Second)); err != nil {
				t.Fatal(err)
			}
			br := bufio.NewReader(c)
			for i := range requests {
				body := make([]byte, 16<<20)
				if _, err := fmt.Fprintf(c, "PUT /b/k HTTP/1.1\r\nHost: x\r\n%sContent-Length: %d\r\n\r\n", expect, len(body)); err != nil {
					t.Fatal(err)
				}
				if _, err := c.Write(body); err != nil {
					t.Fatalf("request %d: sending: %v", i, err)
				}
				resp, err := http.ReadResponse(br, nil)
				if err != nil {
					t.Fatalf("request %d: no response: %v", i, err)
				}
				if _, err := io.Copy(io.Discard, resp.Body); err != nil || resp.StatusCode != http.StatusServiceUnavailable {
					t.Errorf("request %d: status %d, %v; want 503", i, resp.StatusCode, err)
				}
			}
		})
	}
}

// The user metadata of an object can have more entries than the 500 that net/http accepts by default.
func TestOnlyTheSizeOfHeadersIsLimited(t *testing.T) {
	addr := serving(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+addr, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Close = true
	for i := range 700 {
		r.Header.Set(fmt.Sprintf("X-Amz-Meta-%x", i), "v")
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		t.Errorf("status %d, want 200", resp.StatusCode)
	}
}

// deadlines records the read deadlines that are set on a connection.
type deadlines struct {
	http.ResponseWriter
	read []time.Time
}

func (d *deadlines) SetReadDeadline(t time.Time) error { d.read = append(d.read, t); return nil }
func (d *deadlines) SetWriteDeadline(time.Time) error  { return nil }

// net/http drains a body that the handler did not read, and sets no deadline for that itself.
func TestUnreadBodiesHaveADeadline(t *testing.T) {
	d := &deadlines{ResponseWriter: httptest.NewRecorder()}
	r := httptest.NewRequest(http.MethodPut, "/b/k", io.LimitReader(nil, 0))
	own := r.Body
	New(Config{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})}).ServeHTTP(d, r)
	if len(d.read) == 0 || d.read[len(d.read)-1].IsZero() {
		t.Error("there is no read deadline when the handler has returned")
	}
	if r.Body != own {
		t.Error("the handler replaced the body of the server's original request")
	}
}

func TestShutdownAbortsRequestsAtTheTimeout(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	began := make(chan struct{})
	h := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		close(began)
		<-r.Context().Done()
	})
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		ended <- New(Config{Handler: h, Drain: func() time.Duration { return 10 * time.Millisecond }}).Serve(ctx, l)
	}()
	answered := make(chan error, 1)
	go func() {
		resp, err := http.Get("http://" + l.Addr().String())
		if err == nil {
			resp.Body.Close()
		}
		answered <- err
	}()
	<-began
	stop()
	if err := <-ended; !errs.Is(err, errs.Timeout) {
		t.Errorf("Serve ended with %v, want kind timeout", err)
	}
	if err := <-answered; err == nil {
		t.Error("the aborted request got a response")
	}
}

func TestEmptyChunkedBodyGetsOneContinue(t *testing.T) {
	addr := serving(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if n, err := io.Copy(io.Discard, r.Body); n != 0 || err != nil {
			t.Errorf("the body has %d bytes, %v", n, err)
		}
	}))
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(20 * time.Second)); err != nil {
		t.Fatal(err)
	}
	br := bufio.NewReader(c)
	for range 2 {
		if _, err := io.WriteString(c, "PUT /b/k HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nTransfer-Encoding: chunked\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		for _, want := range []int{http.StatusContinue, http.StatusOK} {
			resp, err := http.ReadResponse(br, nil)
			if err != nil || resp.StatusCode != want {
				t.Fatalf("got %v, %v; want %d", resp, err, want)
			}
			if want == http.StatusContinue {
				if _, err := io.WriteString(c, "0\r\n\r\n"); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
}
