package transport

import (
	"context"
	"encoding/xml"
	"net/http"

	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
)

// Some stores, such as `rclone serve s3`, ignore a query parameter that they do not implement. They
// take PUT /KEY?tagging for an upload, and replace the object's data with the XML document. A
// subresource is therefore written only after a GET has shown that the store recognizes it.
//
// Multipart requests need no such probe, because they contain an upload ID that the store has issued.

// subresource is a mutable attribute of an object.
type subresource struct {
	name string // of the query parameter
	root string // the root element of its document
}

var (
	tagging   = subresource{"tagging", "Tagging"}
	legalHold = subresource{"legal-hold", "LegalHold"}
	retention = subresource{"retention", "Retention"}
)

// versionRequest returns a request for a version of the transfer's key. If id is empty, the request is
// for the current version.
func (t *transfer) versionRequest(method, id string, query ...string) remote.Request {
	r := t.request(method, query...)
	if id != "" && t.site.versioned() {
		r.Query.Set("versionId", id)
	}
	return r
}

// supports reports whether the destination implements a subresource. id selects an existing version for
// the probe.
func (t *transfer) supports(ctx context.Context, s subresource, id string) (bool, error) {
	if t.site.isOstraka || t.site.MinIO {
		return true, nil
	}
	if _, known := t.site.subresources.Load(s); known {
		return true, nil
	}
	// A negative result is not cached. It may be caused by this object, and would drop the changes of others.
	_, supported, err := t.readSubresource(ctx, s, id)
	if err == nil && supported {
		t.site.subresources.Store(s, true)
	}
	return supported, err
}

// readSubresource returns the document of a subresource. The document is nil if the destination
// implements the subresource, but the version has none or the credentials may not read it.
func (t *transfer) readSubresource(ctx context.Context, s subresource, id string) (document []byte, supported bool, err error) {
	resp, err := t.do(ctx, t.versionRequest(http.MethodGet, id, s.name, ""))
	switch code := responseOf(err).Code; {
	case err == nil:
		// A response with an ETag is the object itself, whose data may look like the expected document.
		var root struct{ XMLName xml.Name }
		switch err := xml.Unmarshal(resp.Body, &root); {
		case resp.Header.Get("Etag") != "":
		case err == nil && root.XMLName.Local == s.root:
			return resp.Body, true, nil
		case s == tagging && len(resp.Body) == 0 && t.Version.Size > 0: // Ceph 16 sends no document if there are no tags.
			return taggingDocument(nil), true, nil
		}
		return nil, false, nil
	case errs.Is(err, errs.Unsupported):
		return nil, false, nil
	case code == "NoSuchTagSet", code == "NoSuchObjectLockConfiguration", code == "ObjectLockConfigurationNotFoundError":
		return nil, true, nil
	case code == "AccessDenied":
		// If only the subresource is denied, the store distinguishes it from the object.
		r := t.versionRequest(http.MethodGet, id)
		if t.Version.Size > 0 {
			r.Header.Set("Range", "bytes=0-0")
		}
		_, err = t.do(ctx, r)
		return nil, err == nil, err
	}
	return nil, false, err
}

// putSubresource writes a subresource of a version. If the destination does not implement the
// subresource, supported is false and nothing is changed.
func (t *transfer) putSubresource(ctx context.Context, s subresource, id string, document []byte, bypass bool) (supported bool, err error) {
	if supported, err = t.supports(ctx, s, id); !supported {
		return false, err
	}
	if t.protocol == MinIO { // It does not reject an outdated change.
		if err := t.Announce(ctx); err != nil {
			return true, err
		}
	}
	r := t.versionRequest(http.MethodPut, id, s.name, "")
	if bypass {
		r.Header.Set("X-Amz-Bypass-Governance-Retention", "true")
	}
	if _, err = t.do(ctx, withDocument(r, document)); responseOf(err).Status == http.StatusNotImplemented {
		return false, nil
	}
	return true, err
}
