package remote

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/outbound/outboundtest"
)

// bucketAt returns a bucket on a server of the outbound suite. It sends no request.
func bucketAt(t *testing.T, s *outboundtest.Server, h http.HandlerFunc) *Bucket {
	s.ServeHTTPS(h)
	c, err := NewClient(Config{URL: s.URL(), Region: defaultRegion, CA: string(s.CA()), dial: s.Dial,
		Credentials: auth.Credentials{AccessKeyID: "key", Secret: "secret"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	b := &Bucket{Name: "bkt", client: c}
	b.Reader = s3Reader{b}
	b.setRegion(defaultRegion)
	return b
}

func deleteKey(ctx context.Context, b *Bucket) error {
	_, err := b.Do(ctx, Request{Method: http.MethodDelete, Key: "key"})
	return err
}

func TestWritesPassTheOutboundSuite(t *testing.T) {
	outboundtest.Run(t, outboundtest.Client{
		Timeout: stallTimeout + 10*time.Second,
		Start: func(t *testing.T, s *outboundtest.Server) outboundtest.Instance {
			b := bucketAt(t, s, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
			return outboundtest.Instance{Call: func(ctx context.Context) error { return deleteKey(ctx, b) }}
		},
	})
}

func TestReadsPassTheOutboundSuite(t *testing.T) {
	outboundtest.Run(t, outboundtest.Client{
		Timeout: 2*stallTimeout + time.Minute, // the request, and the check whether the remote is online
		Start: func(t *testing.T, s *outboundtest.Server) outboundtest.Instance {
			b := bucketAt(t, s, func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("X-Amz-Request-Id", "1")
				fmt.Fprint(w, "<Tagging/>")
			})
			return outboundtest.Instance{Call: func(ctx context.Context) error {
				_, err := b.Exists(ctx, "key", "null")
				return err
			}}
		},
	})
}

func TestSlowWriteSucceedsAfterItsConnectionWasSuspected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := outboundtest.NewServer(t)
		b := bucketAt(t, s, func(http.ResponseWriter, *http.Request) {})
		s.Set(outboundtest.Fault{Delay: stallTimeout - time.Second})
		for i, suspected := range []bool{true, false, false} {
			if err := deleteKey(t.Context(), b); (err != nil) != suspected {
				t.Errorf("request %d: got %v, want a failure: %t", i, err, suspected)
			}
		}
	})
}

func TestOnlyTheRemotesOwnResponseCounts(t *testing.T) {
	const (
		page       = "<!DOCTYPE html><html><body>Back soon</body></html>"
		staticETag = `"5f3c9a1b-264"`
		objectETag = `"8d777f385d3dfec8815d20f7496026dc"`
	)
	for _, c := range []struct {
		method, contentType, etag, body string
		confirmed                       bool
	}{
		{"DELETE", "text/html", "", "", true},
		{"DELETE", "text/html", "", page, false},
		{"DELETE", "application/xml", "", "<Maintenance/>", false},
		{"DELETE", "application/json", "", `{"status":"maintenance"}`, false},
		{"DELETE", "application/xml", "", "<Error><Code>InternalError</Code></Error>", false},
		{"PUT", "text/plain", "", "Back soon", false},
		{"PUT", "text/html", objectETag, "\n", true},
		{"POST", "text/html", "", ` <?xml version="1.0"?><CompleteMultipartUploadResult/>`, true},
		{"POST", "application/xml", "", "<InitiateMultipartUpload><UploadId>1</UploadId></InitiateMultipartUpload>", true},
		{"POST", "application/xml", "", "  ", false},
		{"POST", "text/html", "", "<H1>Back soon</H1>", false},
		{"GET", "text/html", objectETag, page, true},
		{"GET", "text/html", staticETag, page, false},
		{"GET", "text/html", "", "<Tagging/>", true},
		{"HEAD", "text/html", objectETag, "", true},
		{"HEAD", "text/html", staticETag, "", false},
	} {
		b := openFake(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", c.contentType)
			w.Header().Set("Etag", c.etag)
			fmt.Fprint(w, c.body)
		})
		_, err := b.Do(t.Context(), Request{Method: c.method, Key: "key"})
		if (err == nil) != c.confirmed || err != nil && !errs.Is(err, errs.Unavailable) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

// An import would skip the users and quotas of a store that it does not recognize.
func TestPageDoesNotHideThatTheRemoteIsMinIO(t *testing.T) {
	for _, status := range []int{200, 400, 403, 404} {
		synctest.Test(t, func(t *testing.T) {
			s := outboundtest.NewServer(t)
			c := bucketAt(t, s, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Server", "MinIO") }).client
			c.OutageTimeout = 5 * time.Minute
			s.Set(outboundtest.Fault{Page: status})
			time.AfterFunc(time.Minute, func() { s.Set(outboundtest.Fault{}) })
			if is, err := c.IsMinIO(t.Context()); !is || err != nil {
				t.Errorf("after a page with the status %d: got %t, %v", status, is, err)
			}
		})
	}
}
