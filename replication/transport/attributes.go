package transport

import (
	"cmp"
	"context"
	"crypto/md5" // S3 requires Content-MD5 for these requests.
	"encoding/base64"
	"encoding/xml"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/sse"
	"github.com/ostraka/ostraka/replication/replicate"
	"github.com/ostraka/ostraka/s3api"
)

// setAttributes sets the headers for the version's immutable attributes.
func (t *transfer) setAttributes(h http.Header) {
	v := t.Version
	if !t.site.isOstraka {
		h.Set("Content-Type", "binary/octet-stream") // Stores differ in their defaults.
	}
	for _, f := range v.Headers {
		h.Set(f.Name, f.Value)
	}
	for _, f := range v.Meta {
		h.Set("X-Amz-Meta-"+f.Name, s3api.MetaHeader(f.Value))
	}
	// Other stores reject most classes, or archive the object so that it cannot be read.
	class := t.Rule.Class
	if t.site.isOstraka || t.site.MinIO && v.Class == object.ClassReduced {
		class = cmp.Or(class, v.Class)
	}
	if class != "" {
		h.Set("X-Amz-Storage-Class", class)
	}
	// Key names mean nothing at another site, so the destination chooses the key.
	switch {
	case t.encryption == nil || t.site.encrypts:
	case t.encryption.Method == sse.KMS && t.site.isOstraka:
		h.Set("X-Amz-Server-Side-Encryption", bucket.AWSKMS)
	default:
		h.Set("X-Amz-Server-Side-Encryption", bucket.AES256)
	}
}

// hasRetention reports whether the version has a retention that the destination accepts. Only Ostraka
// accepts one that has expired.
func (t *transfer) hasRetention() bool {
	return t.Version.RetainMode != 0 && (t.protocol == Ostraka || t.Version.RetainUntil.After(time.Now()))
}

func (t *transfer) setLock(h http.Header) {
	if t.omitsLock() {
		return
	}
	v := t.Version
	if t.hasRetention() {
		h.Set("X-Amz-Object-Lock-Mode", bucket.LockMode(v.RetainMode))
		h.Set("X-Amz-Object-Lock-Retain-Until-Date", v.RetainUntil.UTC().Format(time.RFC3339))
	}
	if v.LegalHold || v.HoldOff {
		h.Set("X-Amz-Object-Lock-Legal-Hold", holdStatus(v.LegalHold))
	}
}

func holdStatus(on bool) string {
	if on {
		return "ON"
	}
	return "OFF"
}

// updateAttributes sets the tags and the lock of a copy with standard S3 requests. If id is empty, it
// changes the current version.
func (t *transfer) updateAttributes(ctx context.Context, id string) error {
	v := t.Version
	if err := t.updateTags(ctx, id); err != nil || t.omitsLock() {
		return err
	}
	putLock := func(s subresource, document []byte, bypass bool) error {
		supported, err := t.putSubresource(ctx, s, id, document, bypass)
		if err == nil && !supported {
			return replicate.Permanent("the destination does not support the " + s.name + " of objects")
		}
		return err
	}
	if v.LegalHold || v.HoldOff {
		if err := putLock(legalHold, []byte("<LegalHold><Status>"+holdStatus(v.LegalHold)+"</Status></LegalHold>"), false); err != nil {
			return err
		}
	}
	document := []byte("<Retention></Retention>")
	if t.hasRetention() {
		document = fmt.Appendf(nil, "<Retention><Mode>%s</Mode><RetainUntilDate>%s</RetainUntilDate></Retention>",
			bucket.LockMode(v.RetainMode), v.RetainUntil.UTC().Format(time.RFC3339))
	} else if v.State.Stamps.Retention == 0 {
		return nil // The copy keeps the destination's default retention.
	}
	err := putLock(retention, document, false)
	if errs.Is(err, errs.Denied) || errs.Is(err, errs.Invalid) { // Only a weaker retention needs the permission to bypass.
		err = putLock(retention, document, true)
	}
	return err
}

func withDocument(r remote.Request, document []byte) remote.Request {
	sum := md5.Sum(document)
	r.Header.Set("Content-Md5", base64.StdEncoding.EncodeToString(sum[:]))
	r.Document = document
	return r
}

func escapeXML(text string) string {
	var b strings.Builder
	_ = xml.EscapeText(&b, []byte(text)) // A Builder never fails.
	return b.String()
}

func unquote(etag string) string { return strings.Trim(etag, `"`) }
