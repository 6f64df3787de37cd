package auth

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"hash"
	"io"
	"strings"

	"github.com/ostraka/ostraka/internal/errs"
)

// PayloadMode specifies how a request body is authenticated.
type PayloadMode uint8

// Payload modes, one for each form of x-amz-content-sha256.
const (
	ModeUnsigned                 PayloadMode = iota // UNSIGNED-PAYLOAD, presigned or anonymous
	ModeSHA256                                      // the digest of the body
	ModeStreamingSigned                             // STREAMING-AWS4-HMAC-SHA256-PAYLOAD
	ModeStreamingSignedTrailer                      // STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER
	ModeStreamingUnsignedTrailer                    // STREAMING-UNSIGNED-PAYLOAD-TRAILER
)

// Values of x-amz-content-sha256 for aws-chunked bodies.
const (
	StreamingSigned          = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"
	StreamingSignedTrailer   = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER"
	StreamingUnsignedTrailer = "STREAMING-UNSIGNED-PAYLOAD-TRAILER"
)

func (m PayloadMode) streaming() bool { return m >= ModeStreamingSigned }
func (m PayloadMode) signedChunks() bool {
	return m == ModeStreamingSigned || m == ModeStreamingSignedTrailer
}
func (m PayloadMode) hasTrailers() bool {
	return m == ModeStreamingSignedTrailer || m == ModeStreamingUnsignedTrailer
}

// parsePayload returns the mode for a value of x-amz-content-sha256.
func parsePayload(value string) (PayloadMode, *Error) {
	const op = "auth.parsePayload"
	switch value {
	case UnsignedPayload:
		return ModeUnsigned, nil
	case StreamingSigned:
		return ModeStreamingSigned, nil
	case StreamingSignedTrailer:
		return ModeStreamingSignedTrailer, nil
	case StreamingUnsignedTrailer:
		return ModeStreamingUnsignedTrailer, nil
	}
	if isHex(strings.ToLower(value), 2*sha256.Size) {
		return ModeSHA256, nil
	}
	if strings.HasPrefix(value, "STREAMING-AWS4-ECDSA-") {
		return 0, reject(op, ReasonSignatureVersionNotSupported, "Signature Version 4A is not supported")
	}
	return 0, reject(op, ReasonInvalidArgument, "x-amz-content-sha256 must be "+UnsignedPayload+", "+StreamingUnsignedTrailer+", "+
		StreamingSigned+", "+StreamingSignedTrailer+" or a valid sha256 value.")
}

// StripChunked removes "aws-chunked" from a Content-Encoding value, because it describes the
// transfer and S3 does not store it. The other encodings are unchanged.
func StripChunked(contentEncoding string) string {
	var kept []string
	found := false
	for e := range strings.SplitSeq(contentEncoding, ",") {
		if strings.EqualFold(strings.Trim(e, " \t"), "aws-chunked") {
			found = true
			continue
		}
		kept = append(kept, e)
	}
	if !found {
		return contentEncoding
	}
	return strings.Trim(strings.Join(kept, ","), " \t,")
}

const mismatchText = "The provided 'x-amz-content-sha256' header does not match what was computed."

// bodyError wraps an error from reading the request body.
func bodyError(op string, err error) *Error {
	if k := errs.KindOf(err); k != errs.Internal {
		return &Error{Reason: ReasonIncompleteBody, err: errs.As(op, k, err)}
	}
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF // A truncated body must not look like a normal end of input.
	}
	return rejectWithCause(op, ReasonIncompleteBody,
		"You did not provide the number of bytes specified by the Content-Length HTTP header", err)
}

// plainBody reads a request body that is not chunked. Before it returns the last bytes, it verifies
// the body's length and, if one was declared, its SHA-256 digest.
type plainBody struct {
	src   io.ReadCloser
	known bool  // whether the length was declared
	left  int64 // remaining bytes, if known
	h     hash.Hash
	want  string
	err   error // returned by every later Read
}

func newPlainBody(src io.ReadCloser, length int64, digest string) *plainBody {
	b := &plainBody{src: src, known: length >= 0, left: length, want: digest}
	if digest != "" {
		b.h = sha256.New()
	}
	return b
}

// Read implements io.Reader.
func (b *plainBody) Read(p []byte) (int, error) {
	const op = "auth.Read"
	if b.err != nil {
		return 0, b.err
	}
	if b.known {
		if b.left == 0 {
			b.err = b.end()
			return 0, b.err
		}
		p = p[:min(int64(len(p)), b.left)]
	}
	n, err := b.src.Read(p)
	if b.h != nil {
		b.h.Write(p[:n])
	}
	if b.known {
		b.left -= int64(n)
	}
	switch {
	case b.known && b.left == 0, !b.known && err == io.EOF:
		// The body is complete. If verification fails, withhold the last bytes, because a caller
		// that counts bytes does not call Read again.
		if b.err = b.end(); b.err != io.EOF {
			return 0, b.err
		}
		return n, nil
	case err != nil:
		b.err = bodyError(op, err)
		return n, b.err
	}
	return n, nil
}

// end returns io.EOF if the digest matches, and an error otherwise.
func (b *plainBody) end() error {
	if b.h != nil && !sameSignature(hex.EncodeToString(b.h.Sum(nil)), b.want) {
		return reject("auth.Read", ReasonXAmzContentSHA256Mismatch, mismatchText)
	}
	return io.EOF
}

// Close closes the request's body.
func (b *plainBody) Close() error { return b.src.Close() }
