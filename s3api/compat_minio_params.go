package s3api

import (
	"net/url"
	"slices"
	"strings"
)

// This file rewrites the irregular parameters that MinIO accepts into the form that AWS requires.

// normalizeMinIORequest rewrites the parameters of a request in MinIO compatibility mode. It must run
// after the signature is verified and before authorization, so that the action, the condition keys,
// the handler and the audit log all see the same request. For example, a DELETE with an empty
// versionId deletes the current object, so it needs s3:DeleteObject and not s3:DeleteObjectVersion.
func (c *call) normalizeMinIORequest() {
	if c.op.header == replicaSelector || !c.h.minioMode() {
		return
	}

	for _, name := range []string{"versionId", "version-id-marker", "encoding-type"} {
		c.query = c.query.withoutEmpty(name)
	}
	c.query = slices.DeleteFunc(c.query, func(p param) bool { return p == param{"max-uploads", "0"} })
	for i, p := range c.query {
		if p.name == "encoding-type" && strings.EqualFold(p.value, "url") {
			c.query[i].value = "url"
		}
	}

	if c.op.name == "GetObject" || c.op.name == "HeadObject" {
		// Pages add parameters such as cors=1 to the address of a file, to bypass a cache.
		c.query = slices.DeleteFunc(c.query, func(p param) bool {
			return c.op.resources[p.name] && !c.h.table.readsObjectWith(p.name)
		})
	}

	const sourceHeader = "X-Amz-Copy-Source"
	source, version, _ := strings.Cut(c.r.Header.Get(sourceHeader), "?")
	if version == "versionId=" {
		c.r.Header.Set(sourceHeader, source)
	}
}

// withoutEmpty removes a parameter if it has no value. If a repeated parameter has a value anywhere,
// all of its occurrences stay. Otherwise, versionId=&versionId=ID would erase a version, whereas
// MinIO uses the first value and adds a delete marker.
func (q query) withoutEmpty(name string) query {
	if slices.ContainsFunc(q, func(p param) bool { return p.name == name && p.value != "" }) {
		return q
	}
	return slices.DeleteFunc(q, func(p param) bool { return p.name == name })
}

// unescapeAsMinIO decodes the bucket and the key of a copy source, which many applications do not
// encode. A plus sign stays a plus sign, and text with an invalid escape is used as it is.
func unescapeAsMinIO(path string) (string, error) {
	if decoded, err := url.PathUnescape(path); err == nil {
		return decoded, nil
	}
	return path, nil
}
