package s3api

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/object"
)

// MinIO removes the slashes at the start of a key, so an application that writes /a.png has the
// object a.png. This file does the same if Config.IgnoreLeadingSlash applies. It runs after the
// signature is verified, and before the request is authorized.

// RemoteUserAgent identifies the requests that one store sends to another, to import, compare or
// replicate objects. Their keys are used as they are.
const RemoteUserAgent = "Ostraka"

func (h *Handler) ignoresLeadingSlash() bool {
	return h.IgnoreLeadingSlash != nil && h.IgnoreLeadingSlash()
}

// keepsLeadingSlash reports whether a request claims to come from another store. Any client can claim that.
func (c *call) keepsLeadingSlash() bool {
	return c.r.UserAgent() == RemoteUserAgent || c.r.Header.Get(ReplicaProtocolHeader) != ""
}

// hiddenKey returns the key without leading slashes that the request would hide by writing key, or "".
func (c *call) hiddenKey(key string) string {
	if !strings.HasPrefix(key, "/") || !c.keepsLeadingSlash() || !c.h.ignoresLeadingSlash() {
		return ""
	}
	return strings.TrimLeft(key, "/")
}

// trimLeadingSlashes rewrites the request's key, its copy source, and the prefix of a listing of
// uploads.
func (c *call) trimLeadingSlashes() error {
	if c.h.IgnoreLeadingSlash == nil {
		return nil
	}
	if c.r.Header.Get("X-Amz-Copy-Source") != "" {
		if err := c.trimCopySource(); err != nil {
			return err
		}
	}
	if c.op.name == "ListMultipartUploads" {
		return c.trimUploadsPrefix()
	}
	if !strings.HasPrefix(c.key, "/") {
		return nil
	}
	if c.keepsLeadingSlash() {
		return c.authorizeHiding()
	}
	key, err := c.resolveKey(&c.info, c.key)
	if err == nil {
		c.key, c.rec.Key = key, key
	}
	return err
}

// authorizeHiding checks a write that keeps its leading slash. The new object hides the one without
// the slash from some clients, so the caller must be allowed to write that one too.
func (c *call) authorizeHiding() error {
	if c.r.Method != http.MethodPut && c.r.Method != http.MethodPost && c.r.Method != http.MethodDelete {
		return nil
	}
	key := c.key
	defer func() { c.key, c.undecided = key, nil }()
	if c.key = c.hiddenKey(key); c.key == "" {
		return nil
	}
	return c.authorizeOperation()
}

func (c *call) trimCopySource() error {
	from, err := c.copySource()
	if err != nil || !strings.HasPrefix(from.key, "/") {
		return nil // The handler reports an invalid source.
	}
	b, _, err := c.findBucketOrView(from.bucket)
	if err != nil {
		return nil
	}
	key, err := c.resolveKey(&b, from.key)
	if err != nil || key == from.key {
		return err
	}
	source := string(appendURLEncoded(nil, from.bucket+"/"+key))
	if from.versionID != nil {
		source += "?versionId=" + url.QueryEscape(*from.versionID)
	}
	c.r.Header = c.r.Header.Clone() // The conditions of policies also read this header.
	c.r.Header.Set("X-Amz-Copy-Source", source)
	return nil
}

// trimUploadsPrefix rewrites the prefix and the key marker of ListMultipartUploads. MinIO's SDKs find
// the upload of /a.png by listing that prefix, and expect the response to spell the key as they do.
func (c *call) trimUploadsPrefix() error {
	sent := c.query.get("prefix")
	if len(sent) > object.MaxKeyLen {
		return nil
	}
	prefix, err := c.resolveKey(&c.info, sent)
	if err != nil || prefix == sent {
		return err
	}

	c.trimmedSlashes = strings.TrimSuffix(sent, prefix)
	c.query = slices.Clone(c.query) // A request that starts over needs the original.
	for i, p := range c.query {
		if p.name == "prefix" || p.name == "key-marker" {
			c.query[i].value = strings.TrimPrefix(p.value, c.trimmedSlashes)
		}
	}
	return nil
}

// withTrimmedSlashes returns a listed key, prefix or marker as the client spells it.
func (c *call) withTrimmedSlashes(key string) string {
	if key == "" {
		return ""
	}
	return c.trimmedSlashes + key
}

// resolveKey returns the key that a client's key refers to. If a key with the leading slash has a
// version, for example after an import, the slash stays. A client can then use every key that it
// finds in a listing.
func (c *call) resolveKey(b *bucket.Bucket, key string) (string, error) {
	trimmed := strings.TrimLeft(key, "/")
	if trimmed == key || trimmed == "" || !c.h.ignoresLeadingSlash() || c.keepsLeadingSlash() {
		return key, nil
	}
	_, err := c.h.Store.Head(c.ctx, *b, key, object.GetOptions{})
	if f := (*object.Failure)(nil); err == nil || errors.As(err, &f) && f.DeleteMarker {
		return key, nil
	}
	if isMissingObject(err) {
		return trimmed, nil
	}
	return "", err
}
