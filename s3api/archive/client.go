package archive

import (
	"bytes"
	"cmp"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
)

// client sends the S3 requests of one download.
type client struct {
	s3     http.Handler
	outer  *http.Request // the download, whose client address and headers the requests inherit
	bucket string
}

// listed is an object of a listing.
type listed struct {
	Key          string
	Size         int64
	LastModified time.Time
	skipped      string // the S3 error code, if the object could not be read
}

// listSelection returns the objects of a download, or an error if they exceed the limits of an
// archive. Each item is the rest of a key after prefix, or a subfolder if it ends with a slash.
// Without items, all objects under prefix are selected.
func (c *client) listSelection(prefix string, items []string) ([]listed, error) {
	if len(items) == 0 {
		items = []string{""}
	}
	var s selection
	folder := "" // the last subfolder, whose contents are already selected
	for _, item := range slices.Compact(slices.Sorted(slices.Values(items))) {
		if folder != "" && strings.HasPrefix(item, folder) {
			continue
		}
		single := item != "" && !strings.HasSuffix(item, "/")
		if !single {
			folder = item
		}
		if err := c.list(&s, prefix+item, single); err != nil {
			return nil, err
		}
	}
	return s.objects, nil
}

// selection collects the objects of a download.
type selection struct {
	objects  []listed
	keyBytes int
}

// list adds the objects under prefix to s. If single is true, it adds only the key that equals
// prefix. It does so even if that object does not exist, so that the archive reports it as missing.
func (c *client) list(s *selection, prefix string, single bool) (err error) {
	const op = "archive.list"
	query := url.Values{"list-type": {"2"}, "prefix": {prefix}, "encoding-type": {"url"}}
	if single {
		query.Set("max-keys", "1") // A key sorts before all keys that it is a prefix of.
	}
	for {
		var body bytes.Buffer
		if failed, err := c.send("", query, func() (io.Writer, error) { return &body, nil }); err != nil {
			return err
		} else if failed != nil {
			return failed.asError()
		}
		var page struct {
			Contents              []listed
			NextContinuationToken string
		}
		if err := xml.Unmarshal(body.Bytes(), &page); err != nil {
			return errs.As(op, errs.Internal, err)
		}
		for i := range page.Contents {
			o := &page.Contents[i]
			if o.Key, err = url.QueryUnescape(o.Key); err != nil {
				return errs.As(op, errs.Internal, err)
			}
		}
		if single {
			if len(page.Contents) == 0 || page.Contents[0].Key != prefix {
				page.Contents = []listed{{Key: prefix}}
			}
			page.Contents = page.Contents[:1]
		}
		for _, o := range page.Contents {
			s.objects, s.keyBytes = append(s.objects, o), s.keyBytes+len(o.Key)
		}
		if len(s.objects) > maxObjects || s.keyBytes > maxKeyBytes {
			return errs.E(op, errs.Invalid, fmt.Sprintf("a ZIP download is limited to %d objects and %d MiB of object names; "+
				"download the subfolders separately, or use an S3 client such as rclone", maxObjects, maxKeyBytes>>20))
		}
		if single || page.NextContinuationToken == "" {
			return nil
		}
		query.Set("continuation-token", page.NextContinuationToken)
	}
}

// failure is an S3 error response.
type failure struct {
	status        int
	Code, Message string
}

func (f *failure) asError() error {
	kind := errs.Invalid
	switch {
	case f.status == http.StatusForbidden:
		kind = errs.Denied
	case f.status == http.StatusNotFound:
		kind = errs.NotFound
	case f.status >= http.StatusInternalServerError:
		kind = errs.Unavailable
	}
	return errs.E("archive", kind, cmp.Or(f.Message, f.Code))
}

// send sends a GET request for an object, or for the bucket if key is empty. If the request
// succeeds, it writes the response body to the writer that open returns.
// It retries a 503 response, which a rate limit can cause.
func (c *client) send(key string, query url.Values, open func() (io.Writer, error)) (*failure, error) {
	for attempt := 1; ; attempt++ {
		failed, err := c.sendOnce(key, query, open)
		if failed == nil || failed.status != http.StatusServiceUnavailable || attempt == maxAttempts ||
			!retry.Sleep(c.outer.Context(), time.Second) {
			return failed, err
		}
	}
}

const maxAttempts = 10 // for each S3 request

func (c *client) sendOnce(key string, query url.Values, open func() (io.Writer, error)) (*failure, error) {
	if err := c.outer.Context().Err(); err != nil {
		return nil, errs.Wrap("archive.send", err)
	}
	r := c.outer.Clone(c.outer.Context())
	r.URL = &url.URL{Path: "/" + c.bucket + "/" + key, RawQuery: strings.ReplaceAll(query.Encode(), "+", "%20")}
	r.RequestURI, r.Body, r.ContentLength = r.URL.RequestURI(), http.NoBody, 0
	for name := range r.Header {
		if name == "Range" || name == "Origin" || strings.HasPrefix(name, "If-") || strings.HasPrefix(name, "X-Amz-") {
			delete(r.Header, name)
		}
	}
	w := &response{header: http.Header{}, open: open}
	c.s3.ServeHTTP(w, r)
	if w.status == http.StatusOK {
		return nil, w.err
	}
	f := &failure{status: w.status}
	if xml.Unmarshal(w.failure.Bytes(), f) != nil {
		f.Code = http.StatusText(w.status)
	}
	return f, nil
}

// response is an http.ResponseWriter that streams a successful response and records a failed one.
type response struct {
	header  http.Header
	status  int
	open    func() (io.Writer, error)
	body    io.Writer
	err     error // from open or body
	failure bytes.Buffer
}

func (w *response) Header() http.Header { return w.header }

func (w *response) WriteHeader(status int) {
	if w.status != 0 {
		return
	}
	if w.status, w.body = status, &w.failure; status == http.StatusOK {
		w.body, w.err = w.open()
	}
}

func (w *response) Write(p []byte) (n int, err error) {
	if w.WriteHeader(http.StatusOK); w.err == nil {
		n, w.err = w.body.Write(p)
	}
	return n, w.err
}
