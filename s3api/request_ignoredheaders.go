package s3api

import (
	"net/http"
	"slices"
	"strings"
)

// Clients send some x-amz-* headers with operations that they cannot affect. For example, Bun puts
// its ACL and storage class options into every presigned URL. This file removes such headers. All
// other headers that an operation does not support are rejected; see row.check.

// headerRules maps canonical header names to a function that reports whether the header cannot
// change the meaning of an operation that does not support it.
type headerRules map[string]func(op *operation, value string) bool

func (m headerRules) add(harmless func(*operation, string) bool, groups ...[]string) {
	for _, name := range slices.Concat(groups...) {
		m[http.CanonicalHeaderKey(name)] = harmless
	}
}

// ignores reports whether a header, given by its canonical name, has no effect on an operation.
func (m headerRules) ignores(op *row, name, value string) bool {
	harmless := m[name]
	return harmless != nil && !op.headers[strings.ToLower(name)] && harmless(op.operation, value)
}

// responseHeaders lists the x-amz-* headers that S3 defines only for responses. Clients such as s3cmd
// repeat the headers of a HEAD response in a copy.
var responseHeaders = []string{
	"x-amz-abort-date", "x-amz-abort-rule-id", "x-amz-access-point-alias", "x-amz-archive-status",
	"x-amz-bucket-arn", "x-amz-bucket-location-name", "x-amz-bucket-location-type", "x-amz-bucket-region",
	"x-amz-copy-source-version-id", "x-amz-delete-marker", "x-amz-error-code", "x-amz-error-message",
	"x-amz-expiration", "x-amz-id-2", "x-amz-missing-meta", "x-amz-mp-parts-count", "x-amz-object-size",
	"x-amz-object-version-id", "x-amz-replication-status", "x-amz-request-charged", "x-amz-request-id",
	"x-amz-restore", "x-amz-restore-output-path", "x-amz-tagging-count", "x-amz-version-id",
}

// ignoredHeaders contains the rules that apply in every mode.
var ignoredHeaders = func() headerRules {
	m := headerRules{}
	// These describe data to store. x-amz-server-side-encryption is not listed, because AWS rejects
	// it in reads.
	m.add(func(op *operation, _ string) bool { return op.storesNothing() }, aclHeaders, bodyHeaders, customerHeaders, directives, []string{
		"x-amz-storage-class", "x-amz-tagging", "x-amz-website-redirect-location",
		"x-amz-object-lock-mode", "x-amz-object-lock-retain-until-date", "x-amz-object-lock-legal-hold",
		"x-amz-object-lock-event-hold-duration-days", "x-amz-object-lock-event-hold-duration-years",
		"x-amz-object-ownership", "x-amz-bucket-object-lock-enabled",
	})
	// No object has an event hold.
	m.add(func(op *operation, value string) bool { return value == "OFF" || op.storesNothing() }, []string{"x-amz-object-lock-event-hold"})
	m.add(func(*operation, string) bool { return true }, responseHeaders, listHeaders, []string{
		// These select optional parts of a response.
		"x-amz-checksum-mode", "x-amz-object-attributes", "x-amz-max-parts", "x-amz-part-number-marker",
		// These lift a protection that the operation does not have. No bucket has MFA delete.
		"x-amz-bucket-object-lock-token", "x-amz-mfa", "x-amz-bypass-governance-retention",
		"x-amz-confirm-remove-self-bucket-access", "x-amz-skip-destination-validation",
	})
	return m
}()

// ignoredInMinIOMode contains the further rules of MinIO compatibility mode. For example, MinIO's SDK
// for .NET repeats the headers of CreateMultipartUpload with every part.
var ignoredInMinIOMode = func() headerRules {
	m := headerRules{}
	// These are attributes of a new object. Requests for a subresource create none, apart from
	// CreateMultipartUpload, which supports them. But a client could mean them for the data of an
	// annotation, or for the subresource that stores the same attribute.
	onSubresourcesExcept := func(related ...string) func(*operation, string) bool {
		return func(op *operation, _ string) bool {
			return len(op.query) > 0 && op.query[0] != "annotation" && !slices.Contains(related, op.query[0])
		}
	}
	m.add(onSubresourcesExcept(), aclHeaders, directives)
	m.add(onSubresourcesExcept("default-storage-class"), []string{"x-amz-storage-class"})
	m.add(onSubresourcesExcept("tagging"), []string{"x-amz-tagging"})
	m.add(onSubresourcesExcept("website"), []string{"x-amz-website-redirect-location"})

	// MinIO does not ignore a lock in CompleteMultipartUpload.
	m.add(func(op *operation, _ string) bool {
		return op.name == "UploadPart" || op.name == "UploadPartCopy" || op.name == "DeleteObjects"
	}, []string{"x-amz-object-lock-mode", "x-amz-object-lock-retain-until-date", "x-amz-object-lock-legal-hold"})

	// MinIO also rejects an encryption method in the read of an object.
	readsObject := set("GetObject", "HeadObject", "GetObjectAttributes")
	m.add(func(op *operation, _ string) bool {
		return op.name == "DeleteObjects" || op.storesNothing() && !readsObject[op.name]
	}, encryptionHeaders)
	return m
}()

// storesNothing reports whether the operation only reads or deletes.
func (op *operation) storesNothing() bool {
	return op.method == http.MethodGet || op.method == http.MethodHead || op.method == http.MethodDelete
}

// ignoresHeader reports whether a header, given by its canonical name, has no effect on the request.
func (c *call) ignoresHeader(name, value string) bool {
	return ignoredHeaders.ignores(c.op, name, value) || ignoredInMinIOMode.ignores(c.op, name, value) && c.h.minioMode()
}

// dropIgnoredHeaders removes the headers that have no effect, and the query parameters with their
// names. It must run before authorization. Otherwise, a client could satisfy a policy's condition
// on s3:x-amz-acl, which is meant for uploads, by adding that header to a download.
func (c *call) dropIgnoredHeaders() {
	if c.op.header == replicaSelector {
		return // A header that a later version of the protocol adds must not be lost.
	}
	for name, values := range c.r.Header {
		if len(values) == 1 && c.ignoresHeader(name, values[0]) {
			delete(c.r.Header, name)
		}
	}
	c.query = slices.DeleteFunc(c.query, func(p param) bool {
		const prefix = "x-amz-"
		return len(p.name) > len(prefix) && strings.EqualFold(p.name[:len(prefix)], prefix) && !commonParams[p.name] &&
			c.ignoresHeader(http.CanonicalHeaderKey(p.name), p.value)
	})
}
