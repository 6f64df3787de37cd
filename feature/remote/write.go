package remote

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/xml"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

// expectFrom is the body size from which a request waits for the remote to accept its header. A remote
// that rejects a request during a large body closes the connection, and its reason would be lost.
const expectFrom = 256 << 10

// Request is a request for a bucket or one of its objects.
type Request struct {
	Method string
	Key    string // if empty, the request is for the bucket
	Query  url.Values
	Header http.Header
	// Document is a small body, which is signed.
	Document []byte
	// Data yields a body of Size bytes, which is not signed. Header should have its checksum.
	Data io.Reader
	Size int64
}

// Response is a successful response.
type Response struct {
	Header http.Header
	Body   []byte
}

// Do sends a request once. It never retries, because only the caller knows whether a request is
// idempotent. If the remote reports an error, the result wraps a *ResponseError. A proxy's page is an
// error of the kind Unavailable, whatever its status.
func (b *Bucket) Do(ctx context.Context, r Request) (*Response, error) {
	target := b.url + s3utils.EncodePath(r.Key)
	if len(r.Query) > 0 {
		target += "?" + s3utils.QueryEncode(r.Query)
	}
	body, size, payload := io.Reader(http.NoBody), int64(0), emptySHA256
	switch {
	case r.Size > 0:
		body, size, payload = io.NopCloser(r.Data), r.Size, auth.UnsignedPayload
	case len(r.Document) > 0:
		body, size, payload = bytes.NewReader(r.Document), int64(len(r.Document)), auth.HashPayload(r.Document)
	}
	req, err := http.NewRequestWithContext(ctx, r.Method, target, body)
	if err != nil {
		return nil, errs.As(op, errs.Invalid, err)
	}
	req.ContentLength = size
	maps.Copy(req.Header, r.Header)
	if size >= expectFrom {
		req.Header.Set("Expect", "100-continue")
	}
	if err := auth.SignRequest(req, b.client.CurrentCredentials(), cmp.Or(b.Region, defaultRegion), "s3", payload, time.Now()); err != nil {
		return nil, err
	}
	resp, err := b.client.roundTrip(req)
	if e := responseOf(err); e.page && e.Status != http.StatusNotImplemented {
		return nil, e.asOutage()
	} else if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	document, err := io.ReadAll(io.LimitReader(resp.Body, maxDocument))
	if err != nil {
		return nil, classify(err)
	}
	if r.Method != http.MethodGet && rootElement(document) == "Error" { // A completion can fail after its status was sent.
		failure := &ResponseError{Status: http.StatusInternalServerError, Header: resp.Header}
		_ = xml.Unmarshal(document, failure) // The status suffices.
		return nil, failure.withKind()
	}
	if !r.confirms(resp.Header, document) {
		return nil, errPage
	}
	return &Response{Header: resp.Header, Body: document}, nil
}

// Revision returns a number that changes whenever this process learns of a change to a remote. It is
// 0 if there is no such remote.
func (r *Remotes) Revision(name string) uint64 {
	document, _ := r.env.Control.State().Document(collection.Name, name)
	return document.Revision
}

// MinIOVersionID returns the ID that a replicated version has at MinIO, which accepts only UUIDs and
// the null version. An ID of 32 hex digits only gains hyphens. Other IDs are hashed.
func MinIOVersionID(id string) string {
	if id == object.NullVersion {
		return id
	}
	raw, err := hex.DecodeString(strings.ReplaceAll(id, "-", ""))
	if err != nil || len(raw) != 16 {
		sum := sha256.Sum256([]byte(id))
		raw = sum[:16]
	}
	s := hex.EncodeToString(raw)
	return s[:8] + "-" + s[8:12] + "-" + s[12:16] + "-" + s[16:20] + "-" + s[20:]
}
