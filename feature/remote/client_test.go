package remote

import (
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/time/rate"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/errs"
)

// inMemory is a transport that calls a handler, and opens no connection.
type inMemory http.HandlerFunc

func (h inMemory) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h(w, r)
	return w.Result(), nil
}

func newMemoryClient(t *testing.T, c Config, h inMemory) *Client {
	t.Helper()
	c.Credentials = auth.Credentials{AccessKeyID: "old", Secret: "secret"}
	client, err := NewClient(c)
	if err != nil {
		t.Fatal(err)
	}
	client.HTTP.Transport, client.OutageTimeout = h, 10*time.Second
	return client
}

func memoryBucket(t *testing.T, h inMemory) *Bucket {
	b := &Bucket{Name: "bkt", client: newMemoryClient(t, Config{URL: "http://localhost"}, h)}
	b.Reader = s3Reader{b}
	b.setRegion(defaultRegion)
	return b
}

func reject(w http.ResponseWriter, r *http.Request, status int, code string) {
	if w.WriteHeader(status); r.Method != http.MethodHead {
		fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
	}
}

func serveEmptyObject(w http.ResponseWriter) {
	w.Header().Set("ETag", `"etag"`)
	w.Header().Set("Content-Length", "0")
}

func TestRequestsOutlastThrottling(t *testing.T) {
	for status, code := range map[int]string{http.StatusServiceUnavailable: "SlowDown", http.StatusTooManyRequests: ""} {
		synctest.Test(t, func(t *testing.T) {
			var until time.Time
			b := memoryBucket(t, func(w http.ResponseWriter, r *http.Request) {
				if time.Now().Before(until) {
					reject(w, r, status, code)
					return
				}
				serveEmptyObject(w)
				fmt.Fprint(w, "<ListBucketResult></ListBucketResult>")
			})
			for name, call := range map[string]func() error{
				"HEAD":    func() error { _, err := b.Current(t.Context(), "key"); return err },
				"GET":     func() error { _, err := b.Exists(t.Context(), "key", ""); return err },
				"listing": func() error { _, err := b.ListKey(t.Context(), "key"); return err },
			} {
				until = time.Now().Add(time.Minute)
				if err := call(); err != nil {
					t.Errorf("%s after a minute of %d: %v", name, status, err)
				}
			}
			until = time.Now().Add(time.Hour)
			if _, err := b.Exists(t.Context(), "key", ""); !errors.Is(err, ErrOffline) {
				t.Errorf("endless throttling: got %v, want ErrOffline", err)
			}
		})
	}
}

func TestThrottledClientStaysNearTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit, workers, each = 100, 32, 100
		limiter := rate.NewLimiter(limit, limit/10)
		var rejected atomic.Int64
		b := memoryBucket(t, func(w http.ResponseWriter, r *http.Request) {
			if time.Sleep(5 * time.Millisecond); r.URL.Path == "/bkt/hot" || !limiter.Allow() {
				rejected.Add(1)
				reject(w, r, http.StatusServiceUnavailable, "SlowDown")
				return
			}
			serveEmptyObject(w)
		})
		hot, started := make(chan error), time.Now()
		go func() {
			_, err := b.Exists(t.Context(), "hot", "")
			hot <- err
		}()
		var running sync.WaitGroup
		for range workers {
			running.Go(func() {
				for range each {
					if _, err := b.Exists(t.Context(), "key", ""); err != nil {
						t.Error(err)
					}
				}
			})
		}
		running.Wait()
		if achieved := workers * each / time.Since(started).Seconds(); achieved < 0.8*limit || rejected.Load() > workers*each/4 {
			t.Errorf("%.0f of %d requests per second, with %d rejections for %d requests", achieved, limit, rejected.Load(), workers*each)
		}
		if err := <-hot; responseOf(err).Code != "SlowDown" || errors.Is(err, ErrOffline) {
			t.Errorf("a key that is always throttled: got %v, want an error for that key only", err)
		}
	})
}

func TestRequestsWaitForRenewedCredentials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := memoryBucket(t, func(w http.ResponseWriter, r *http.Request) {
			switch {
			case !strings.Contains(r.Header.Get("Authorization"), "Credential=new/"):
				reject(w, r, http.StatusBadRequest, "ExpiredToken")
			case r.URL.Path == "/bkt/private":
				reject(w, r, http.StatusForbidden, "AccessDenied")
			default:
				serveEmptyObject(w)
			}
		})
		if _, err := b.Exists(t.Context(), "key", ""); !errors.Is(err, ErrOffline) || !strings.Contains(errs.Public(err), "renew") {
			t.Errorf("without a renewal: got %v, want ErrOffline with advice", err)
		}
		renewal := time.Now().Add(5 * time.Second)
		b.client.renewed = func() auth.Credentials {
			return auth.Credentials{AccessKeyID: map[bool]string{true: "old", false: "new"}[time.Now().Before(renewal)], Secret: "secret"}
		}
		if v, err := b.Current(t.Context(), "key"); err != nil || v == nil {
			t.Errorf("with a renewal: got %v, %v", v, err)
		}
		if _, err := b.Do(t.Context(), Request{Method: http.MethodPut, Key: "key"}); err != nil {
			t.Errorf("a write after the renewal: %v", err)
		}
		if _, err := b.Current(t.Context(), "private"); !errs.Is(err, errs.Denied) {
			t.Errorf("a denied key: got %v, want a denial", err)
		}
	})
}

func TestBucketURLsAndRegions(t *testing.T) {
	for _, c := range []struct {
		config       Config
		bucket, want string // want is the bucket's URL, or a part of the error
	}{
		{Config{URL: "https://store.test:443"}, "bkt", "https://store.test/bkt/"},
		{Config{URL: "http://store.test:9000", Addressing: virtualStyle}, "bkt", "http://bkt.store.test:9000/"},
		{Config{URL: "https://s3.amazonaws.com"}, "bkt", "https://bkt.s3.dualstack.eu-west-1.amazonaws.com/"},
		{Config{URL: "https://s3.amazonaws.com"}, "a.b", "https://s3.dualstack.eu-west-1.amazonaws.com/a.b/"},
		{Config{URL: "https://s3.eu-west-1.amazonaws.com", Addressing: pathStyle}, "bkt", "https://s3.eu-west-1.amazonaws.com/bkt/"},
		{Config{URL: "https://s3.us-east-2.amazonaws.com"}, "bkt", "--remote-region eu-west-1"},
		{Config{URL: "https://store.test", Region: "other"}, "bkt", "--remote-region eu-west-1"},
		{Config{URL: "https://store.test", Addressing: virtualStyle}, "other.test/", "the bucket name is invalid"},
	} {
		client := newMemoryClient(t, c.config, func(w http.ResponseWriter, r *http.Request) {
			switch {
			case strings.Contains(r.Header.Get("Authorization"), "/eu-west-1/"):
			case r.URL.Query().Has("versioning"):
				w.Header().Set("X-Amz-Bucket-Region", "eu-west-1")
				reject(w, r, http.StatusMovedPermanently, "PermanentRedirect")
			}
		})
		if b, err := client.OpenBucket(t.Context(), c.bucket); err == nil && b.url != c.want || err != nil && !strings.Contains(errs.Public(err), c.want) {
			t.Errorf("%+v, %s: got %+v, %v; want %s", c.config, c.bucket, b, err, c.want)
		}
	}
}

func TestGzipObjectsAreReadAsStored(t *testing.T) {
	const stored = "stored"
	for name, c := range map[string]struct {
		plain, accepting http.Header // the responses to requests without and with Accept-Encoding
		encoding         string      // of the stored object
	}{
		"Google": {http.Header{"X-Goog-Stored-Content-Encoding": {"gzip"}, "Etag": {`W/"etag"`}}, http.Header{"Etag": {`"etag"`}}, "gzip"},
		"R2": {http.Header{"Etag": {`W/"etag"`}},
			http.Header{"Etag": {`"etag"`}, "Content-Length": {strconv.Itoa(len(stored))}}, "gzip"},
		"proxy":                     {http.Header{"Etag": {`"etag"`}}, http.Header{"Etag": {`W/"etag"`}}, ""},
		"proxy that keeps the ETag": {http.Header{"Etag": {`"etag"`}}, http.Header{"Etag": {`"etag"`}}, ""},
	} {
		b := memoryBucket(t, func(w http.ResponseWriter, r *http.Request) {
			header, accepts := c.plain, r.Header.Get("Accept-Encoding") == "gzip"
			if accepts {
				header = c.accepting
				w.Header().Set("Content-Encoding", "gzip")
			}
			for name, values := range header {
				w.Header()[name] = values
			}
			if w.WriteHeader(http.StatusOK); strings.Contains(r.Header.Get("Authorization"), "accept-encoding") {
				t.Error("Accept-Encoding is signed")
			}
			fmt.Fprint(w, map[bool]string{true: stored, false: "transformed"}[accepts == (c.encoding == "gzip")])
		})
		v := &Version{Key: "key", ID: "null", ETag: "etag", Size: int64(len(stored))}
		o, err := b.Open(t.Context(), v)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if data, err := io.ReadAll(o); string(data) != stored || err != nil || (len(o.Headers) == 1) != (c.encoding != "") {
			t.Errorf("%s: read %q, %v with the headers %v", name, data, err, o.Headers)
		}
		o.Close()
		if _, err := b.Stat(t.Context(), v); err != nil {
			t.Errorf("%s: Stat: %v", name, err)
		}
	}
}

func TestStoreThatIgnoresTaggingDoesNotSupportTags(t *testing.T) {
	b := memoryBucket(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Etag", `"8d777f385d3dfec8815d20f7496026dc"`)
		fmt.Fprint(w, "<html>the object</html>")
	})
	if err := b.CheckTags(t.Context(), &Version{Key: "key"}); !errs.Is(err, errs.Unsupported) {
		t.Errorf("got %v, want an error of kind Unsupported", err)
	}
}

func TestHTTPSIsTunneledThroughTheProxy(t *testing.T) {
	store := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<ListAllMyBucketsResult/>") }))
	t.Cleanup(store.Close)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodConnect || r.Header.Get("Proxy-Authorization") != "Basic dXNlcjpwQHNz" { // user:p@ss
			w.WriteHeader(http.StatusProxyAuthRequired)
			return
		}
		far, err := net.Dial("tcp", store.Listener.Addr().String())
		if err != nil {
			t.Error(err)
			return
		}
		defer far.Close()
		near, _, _ := http.NewResponseController(w).Hijack()
		fmt.Fprint(near, "HTTP/1.1 200 OK\r\n\r\n")
		go func() {
			_, _ = io.Copy(near, far) // It ends when either side closes.
			near.Close()
		}()
		_, _ = io.Copy(far, near)
	}))
	t.Cleanup(proxy.Close)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: store.Certificate().Raw})
	for password, works := range map[string]bool{"p%40ss": true, "wrong-password": false} {
		c, err := NewClient(Config{URL: store.URL, CA: string(ca), Proxy: "user:" + password + "@" + proxy.Listener.Addr().String()})
		if err != nil {
			t.Fatal(err)
		}
		if err := c.checkCredentials(t.Context()); (err == nil) != works || err != nil && strings.Contains(err.Error(), password) {
			t.Errorf("with the password %s: got %v", password, err)
		}
		c.Close()
	}
}

func FuzzParseProxy(f *testing.F) {
	for _, text := range []string{"proxy:3128", "https://u:p@proxy/", "ftp://proxy", "http://u:p/q@proxy", ""} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if u, err := parseProxy(text); err == nil && (u.Hostname() == "" || u.Scheme == "ftp" || strings.Contains(u.Host, "@")) {
			t.Errorf("%q was accepted as %v", text, u)
		}
	})
}
