// Package s3api implements the S3 HTTP API. It translates requests into object store calls, and
// their results into headers, XML and error codes.
//
// It contains the operation table (operations.go), the error code table (errors.go), addressing,
// header handling, and XML parsing and encoding. A request passes through these steps:
//
//	limits → address → header size → operation → signature → bucket → permission →
//	expected owner → unknown parameters and headers → handler → response writer
//
// A PUT runs through handler.go (serve, process), objects.go (putObject) and Store.Put, which reads
// the body through package auth and calls back (body.go, verifySums) before it commits.
//
// The package does not deal with how objects are stored, does not verify signatures itself, and
// keeps no state between requests.
//
// # Invariants
//
//   - No input is silently ignored. An unsupported query parameter or x-amz-* header results in
//     NotImplemented or InvalidArgument, and an unknown XML element in MalformedXML or
//     NotImplemented, before any change is made.
//   - The body is not read until the signature, authorization and all other checks that do not need
//     it have passed, so a rejected client that uses 100-continue never sends it. The exception is
//     a POST form, whose fields contain the signature and are read up to a size limit (forms.go).
//   - Keys are valid UTF-8 and are decoded from the escaped path, without cleaning, slash merging
//     or redirects.
//   - If a response body fails midway, the connection is closed, so that it cannot be mistaken for
//     a complete body.
//   - Long copies and multipart completions start their response while they run (keepalive.go).
//     Only the result's closing tag confirms that they are durable.
//   - HEAD and GET run the same code and differ only in the body.
//   - Signatures, session tokens and SSE-C keys never reach an Observer or a logger, even from a
//     query string.
//
// Request documents are parsed completely and strictly, with size limits, by a small parser without
// reflection (xmlread.go). It produces a tree:
//
//	element { name, text, children }   at most 16 deep and 200,000 elements
//
// A continuation token is the base64url encoding of a version byte (1) and the position after which
// to continue.
//
// Store errors map to S3 codes as follows. Unavailable, Unknown, Busy, Stale, Behind, Drive and
// Timeout become SlowDown (503, with Retry-After), because each can be retried. Full becomes
// InsufficientStorage (507), which AWS does not have and SDKs do not retry. Conflict becomes
// OperationAborted (409).
//
// ListObjectsV2 has two extensions to AWS's API. With metadata=true, it returns the metadata of
// each object that the caller may read, at the cost of one read per key. unsorted=true permits any
// order, and returns the sorted order.
package s3api
