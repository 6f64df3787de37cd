package remote

import (
	"context"
	"net/http"
	"strings"
)

// sendForStoredBytes sends a request for an object, and returns a response with the bytes that the
// remote stores.
//
// Google and R2 decompress an object with "Content-Encoding: gzip" unless the request accepts gzip.
// If every request did, proxies would compress other objects. The header is therefore sent only after a
// response that may have been decompressed. The signature does not cover it, because Google changes it.
func (c *Client) sendForStoredBytes(ctx context.Context, r request) (*http.Response, error) {
	r.object = false
	plain, err := c.sendOnce(ctx, r)
	if err != nil || isGzip(plain) {
		return plain, err
	}
	storedAsGzip := plain.Header.Get("X-Goog-Stored-Content-Encoding") == "gzip"
	if !storedAsGzip && !hasWeakETag(plain) && plain.ContentLength >= 0 {
		return plain, nil
	}
	r.header = r.header.Clone()
	r.header.Set("Accept-Encoding", "gzip")
	encoded, err := c.sendOnce(ctx, r)
	if err == nil && (!isGzip(encoded) || !storedAsGzip && (hasWeakETag(encoded) || encoded.ContentLength < 0 && !hasWeakETag(plain))) {
		plain, encoded = encoded, plain // The object is not stored as gzip, although a proxy may have compressed it.
	}
	plain.Body.Close()
	return encoded, err
}

func isGzip(resp *http.Response) bool {
	return strings.Contains(resp.Header.Get("Content-Encoding"), "gzip")
}

// hasWeakETag reports whether the ETag is weak or missing, as it is after the content was transformed.
func hasWeakETag(resp *http.Response) bool {
	etag := resp.Header.Get("Etag")
	return etag == "" || strings.HasPrefix(etag, "W/")
}
