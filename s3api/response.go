package s3api

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

// response is a successful response. At most one of body and stream is set.
type response struct {
	status int // 200 when 0
	header []field
	body   []byte
	xml    *xmlBuf // buffer that backs body, if it is XML
	stream Body
	length int64 // size of stream in bytes
	// noBody is set for HEAD. Content-Length is still sent.
	noBody bool
	// follow, if set, writes the whole response. It runs after the request has released its
	// concurrency slot, and may run indefinitely.
	follow func()
}

func (p *response) set(name, value string) *response {
	p.header = append(p.header, field{name, value})
	return p
}

// setIfNotEmpty sets a header unless its value is empty.
func (p *response) setIfNotEmpty(name, value string) *response {
	if value != "" {
		p.set(name, value)
	}
	return p
}

// respond returns a response with an XML body.
func respond(x *xmlBuf) *response { return &response{body: x.b, xml: x} }

// write sends p. It returns false if the response failed midway.
func (c *call) write(p *response) bool {
	if p.follow != nil {
		p.follow()
		return true
	}
	if p.stream != nil {
		defer p.stream.Close() // The stream was read completely, or its error is known.
	}
	if c.keepalive != nil {
		if c.keepalive.versionMismatch(p) {
			c.writeError(fail("SlowDown", "Another request completed this upload first. Please try again to get the result."))
			return true
		}
		c.endDocument(p.body)
		return true
	}
	status := cmp.Or(p.status, http.StatusOK)
	header := c.w.Header()
	c.setCommonHeaders(header)
	for _, f := range p.header {
		header[wireName(f.name)] = []string{f.value}
	}
	switch {
	case p.stream != nil || p.noBody:
		header["Content-Length"] = []string{strconv.FormatInt(p.length, 10)}
	case status == http.StatusNoContent || status == http.StatusNotModified:
	default:
		if p.xml != nil {
			header["Content-Type"] = []string{"application/xml"}
		}
		header["Content-Length"] = []string{strconv.Itoa(len(p.body))}
	}
	if _, typed := header["Content-Type"]; !typed {
		header["Content-Type"] = nil // Otherwise net/http would derive a type from the content.
	}
	if p.stream == nil || p.noBody {
		c.head(status)
		if len(p.body) > 0 && !p.noBody {
			n, err := c.w.Write(p.body)
			c.rec.BytesOut = int64(n)
			c.rec.Err = err
			// Reuse the buffer only after a successful write. After a failed write, the HTTP/2
			// server may still be reading from it, even though the stream is closed.
			if err == nil && p.xml != nil {
				p.xml.release()
				p.body, p.xml = nil, nil
			}
		}
		return true
	}
	if p.length > minStreamedSize {
		// Without this header, nginx buffers up to 1 GB in a file, and then stops reading for
		// longer than the write timeout:
		// https://nginx.org/en/docs/http/ngx_http_proxy_module.html#proxy_buffering
		header["X-Accel-Buffering"] = []string{"no"}
	}
	lw := &lazyWriter{c: c, status: status}
	n, err := p.stream.WriteTo(c.pace(lw))
	c.rec.BytesOut = n
	if err == nil && lw.n != p.length {
		err = errs.E("s3api.write", errs.Internal, "body is "+strconv.FormatInt(lw.n, 10)+" bytes, "+strconv.FormatInt(p.length, 10)+" declared")
	}
	if err == nil {
		if !c.headerSent {
			c.head(status)
		}
		return true
	}
	if !c.headerSent {
		clear(header)
		c.writeError(c.h.explain(c, err))
		return true
	}
	c.rec.Err = err
	switch {
	case errors.Is(err, object.ErrReplaced):
		c.h.Logger.Info("download interrupted because the object was overwritten or deleted",
			"request", c.rec.RequestID, "bucket", c.bucket, "key", c.key, "sent", lw.n)
	case c.ctx.Err() == nil && !lw.failed:
		c.h.Logger.Error("response aborted", "request", c.rec.RequestID, "operation", c.rec.Operation, "bucket", c.bucket, "key", c.key, "sent", lw.n, "error", err)
	}
	return false
}

// setCommonHeaders sets the headers common to all responses.
func (c *call) setCommonHeaders(header http.Header) {
	v := []string{serverName, c.rec.RequestID, c.h.hostID}
	header["Server"], header["x-amz-request-id"], header["x-amz-id-2"] = v[0:1:1], v[1:2:2], v[2:3:3]
	c.allowOrigin(header)
}

// wireName returns a header name with the capitalization that AWS uses. HTTP ignores case, but old
// clients match "ETag" exactly, and SDKs pass user metadata names to programs unchanged.
func wireName(name string) string {
	const amz = "x-amz-"
	switch {
	case strings.EqualFold(name, "ETag"):
		return "ETag"
	case len(name) > len(amz) && strings.EqualFold(name[:len(amz)], amz):
		return strings.ToLower(name)
	}
	return http.CanonicalHeaderKey(name)
}

func (c *call) head(status int) {
	c.headerSent = true
	c.rec.Status = status
	c.rec.FirstByte = c.h.Now().Sub(c.rec.Start)
	c.w.WriteHeader(status)
}

// lazyWriter delays the response header until the first byte, so that an earlier failure can still
// be sent as an error.
type lazyWriter struct {
	c      *call
	status int
	n      int64
	failed bool // whether a write to the client failed
}

func (l *lazyWriter) Write(b []byte) (int, error) {
	if !l.c.headerSent {
		l.c.head(l.status)
	}
	n, err := l.c.w.Write(b)
	l.n += int64(n)
	l.failed = l.failed || err != nil
	return n, err
}

// writeError sends an error response.
func (c *call) writeError(f *failure) {
	c.rec.Code, c.rec.Err = f.code, f
	c.recordRejectedKey(f)
	status := f.httpStatus()
	if status >= 500 && status != http.StatusNotImplemented && !f.expected {
		c.h.Logger.Error("request failed", "request", c.rec.RequestID, "operation", c.rec.Operation, "bucket", c.bucket, "key", c.key, "code", f.code, "error", f)
	}
	if c.keepalive != nil {
		c.endDocument(errorDocument(f, c.r.URL.EscapedPath(), c.rec.RequestID, c.h.hostID))
		return
	}
	header := c.w.Header()
	c.setCommonHeaders(header)
	for _, x := range f.headers {
		header[wireName(x.name)] = []string{x.value}
	}
	if status == http.StatusServiceUnavailable {
		header["Retry-After"] = []string{"1"}
	}
	if status == http.StatusNotModified {
		c.head(status)
		return
	}
	header["Content-Type"] = []string{"application/xml"}
	if c.level == levelWebsite {
		header["Content-Type"] = []string{"text/html; charset=utf-8"}
		for _, x := range websiteErrorHeaders(f) {
			header[wireName(x.name)] = []string{x.value}
		}
	}
	if c.r.Method == http.MethodHead {
		c.head(status)
		return
	}
	body := c.errorBody(f)
	header["Content-Length"] = []string{strconv.Itoa(len(body))}
	c.head(status)
	n, _ := c.w.Write(body) // An error can no longer be reported to the client.
	c.rec.BytesOut = int64(n)
}

// errorBody formats an error for the API that received the request.
func (c *call) errorBody(f *failure) []byte {
	if c.level == levelWebsite {
		return c.errorPage(f)
	}
	body := errorDocument(f, c.r.URL.EscapedPath(), c.rec.RequestID, c.h.hostID)
	if c.level == levelTags {
		return controlError(body)
	}
	return body
}

// errorDocument returns the XML body of an error response. Its Error element has no namespace.
func errorDocument(f *failure, resource, requestID, hostID string) []byte {
	x := &xmlBuf{b: make([]byte, 0, 512)}
	x.b = append(x.b, xmlHeader...)
	x.open("Error")
	x.elem("Code", f.code)
	x.open("Message") // AWS does not escape quotes here, and clients match on them.
	message := string(appendEscaped(nil, replaceControls(f.text())))
	x.b = append(x.b, strings.ReplaceAll(message, "&quot;", `"`)...)
	x.close("Message")
	for _, e := range f.extras {
		x.echo(e.name, e.value)
	}
	x.elem("Resource", resource)
	x.elem("RequestId", requestID)
	x.elem("HostId", hostID)
	x.close("Error")
	return x.b
}

// requestID returns a random ID of 16 uppercase hex digits, as on AWS.
func requestID() string {
	const hex = "0123456789ABCDEF"
	var b [16]byte
	v := rand.Uint64()
	for i := range b {
		b[i] = hex[v&15]
		v >>= 4
	}
	return string(b[:])
}

// minStreamedSize is the body size above which a response asks nginx to stream the body. It is a
// little below the size of nginx's buffer file, because nginx does not cache a response that it streams.
const minStreamedSize = 960 << 20
