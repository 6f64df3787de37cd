package remote

import (
	"bytes"
	"net/http"
	"regexp"
	"strings"

	"github.com/ostraka/ostraka/internal/errs"
)

// A proxy in front of a remote can respond with a page of its own, under any status. Such a page says nothing
// about the request. Its content type does not identify it: objects can be HTML, and stores label their empty
// responses in many ways.

var errPage = errs.E(op, errs.Unavailable,
	"the response is not from an S3 server, and may be a proxy's maintenance page: check the remote's URL and any proxy in front of it")

var (
	// s3Element matches the root elements of S3's documents, such as ListBucketResult, but not html or H1.
	s3Element = regexp.MustCompile(`^[A-Z][a-z]\w{3,}$`)
	// resultElement matches the root elements of the responses to writes. Stores that are based on gofakes3
	// omit the suffix when they create an upload.
	resultElement = regexp.MustCompile(`^[A-Z]\w+(Result|Response|Output|MultipartUpload)$`)
	digestETag    = regexp.MustCompile(`^(W/)?"?[0-9a-fA-F]{32}`)
)

func isBlank(body []byte) bool { return len(bytes.TrimSpace(body)) == 0 }

// isPage reports whether a body, or its start, is neither empty nor an S3 document.
func isPage(body []byte) bool { return !isBlank(body) && !s3Element.MatchString(rootElement(body)) }

// describesObject reports whether the header of a successful response comes from an object store. A web
// server also sends an ETag with a static page, but that is not a digest.
func describesObject(h http.Header) bool {
	for name := range h {
		if strings.HasPrefix(name, "X-Amz-") || strings.HasPrefix(name, "X-Goog-") {
			return true
		}
	}
	etag := h.Get("Etag")
	return digestETag.MatchString(etag) || etag != "" && !strings.Contains(h.Get("Content-Type"), "html")
}

// confirms reports whether a response with a 2xx status is the remote's own answer to r.
func (r *Request) confirms(h http.Header, body []byte) bool {
	switch r.Method {
	case http.MethodHead:
		return r.Key == "" || describesObject(h)
	case http.MethodGet:
		return !isPage(body) || r.Key != "" && describesObject(h)
	case http.MethodPost: // It always has a result. A completion sends spaces until then.
		return resultElement.MatchString(rootElement(body))
	}
	return isBlank(body) || resultElement.MatchString(rootElement(body))
}
