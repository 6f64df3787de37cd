package remote

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/ostraka/ostraka/internal/errs"
)

// UsesTLS reports whether requests for the bucket use HTTPS.
func (b *Bucket) UsesTLS() bool { return strings.HasPrefix(b.url, "https:") }

// FirstObjects returns the current objects among the first n entries under a prefix.
func (b *Bucket) FirstObjects(ctx context.Context, prefix string, n int) (objects []Version, err error) {
	p, err := (&lister{Bucket: b, prefix: prefix, maxKeys: n}).fetchPage(ctx, false)
	if err != nil {
		return nil, err
	}
	for i := range p.Entries {
		objects = append(objects, p.Entries[i].version())
	}
	return objects, nil
}

// ServesAnonymously reports whether an unsigned request can read the current object v. An error means that
// the remote is unavailable.
func (b *Bucket) ServesAnonymously(ctx context.Context, v *Version) (bool, error) {
	r := b.objectRequest(http.MethodGet, v.Key, "")
	if v.Size > 0 {
		r.header.Set("Range", "bytes=0-0")
	}
	// The sign-in page of a proxy also has the status 200, but not the object's ETag.
	return b.tryAnonymously(ctx, r, func(h http.Header, _ []byte) bool { return v.ETag != "" && etagOf(h) == v.ETag })
}

// ListsAnonymously reports whether an unsigned request can list a prefix. An error means that the remote is
// unavailable.
func (b *Bucket) ListsAnonymously(ctx context.Context, prefix string) (bool, error) {
	r := request{url: b.url, header: http.Header{}, query: url.Values{"list-type": {"2"}, "max-keys": {"1"}, "prefix": {prefix}}}
	return b.tryAnonymously(ctx, r, func(_ http.Header, body []byte) bool { return rootElement(body) == "ListBucketResult" })
}

// tryAnonymously sends an unsigned GET request. It reports whether the request succeeds, and genuine accepts
// the header and the start of the body.
func (b *Bucket) tryAnonymously(ctx context.Context, r request, genuine func(http.Header, []byte) bool) (ok bool, err error) {
	if len(r.query) > 0 {
		r.url += "?" + s3utils.QueryEncode(r.query)
	}
	err = b.client.Retry(ctx, func() error {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, r.url, http.NoBody)
		if err != nil {
			return errs.As(op, errs.Invalid, err)
		}
		req.Header = r.header
		resp, err := b.client.roundTrip(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(io.LimitReader(resp.Body, 4<<10))
		ok = err == nil && genuine(resp.Header, body)
		return classify(err)
	})
	if err != nil && ctx.Err() == nil && !errs.Is(err, errs.Unavailable) {
		return false, nil
	}
	return ok, err
}
