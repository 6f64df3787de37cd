package auth

import (
	"bytes"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/ostraka/ostraka/internal/checksum"
)

// This file determines the payload hash of a request, and wraps its body in the reader that verifies
// it.

// maxFormBody limits the body size of IAM and STS requests. Their clients do not send the payload
// hash, so the body must be read before the signature can be checked.
const maxFormBody = 1 << 20

// payloadsOf returns the payload hashes that the client may have signed. form is the body, if it
// had to be read to compute the hash.
func payloadsOf(r *http.Request, c claim, params []param, service string) (payloads []string, form []byte, err *Error) {
	const op = "auth.payloadsOf"
	headers := r.Header.Values("X-Amz-Content-Sha256")
	if len(headers) > 1 {
		return nil, nil, reject(op, ReasonInvalidRequest, "x-amz-content-sha256 occurs more than once")
	}
	if c.presigned {
		// A signed header takes precedence, then the query parameter, then UNSIGNED-PAYLOAD. Some
		// SDKs sign the header's value without listing the header as signed.
		if len(headers) == 1 && slices.Contains(c.signed, "x-amz-content-sha256") {
			return headers, nil, nil
		}
		for _, p := range params {
			if strings.EqualFold(p.name, "X-Amz-Content-Sha256") {
				return []string{p.value}, nil, nil
			}
		}
		payloads = append([]string{UnsignedPayload}, headers...)
		if service != "s3" {
			// Services other than S3 do not use UNSIGNED-PAYLOAD. Their presigned URLs sign the
			// hash of an empty body.
			payloads = append(payloads, emptySHA256)
		}
		return payloads, nil, nil
	}

	if len(headers) == 1 {
		return headers, nil, nil
	}
	if service == "s3" {
		return nil, nil, reject(op, ReasonMissingSecurityHeader, "Missing required header for this request: x-amz-content-sha256")
	}

	if r.Body != nil {
		var e error
		if form, e = io.ReadAll(io.LimitReader(r.Body, maxFormBody+1)); e != nil {
			return nil, nil, bodyError(op, e)
		}
		if len(form) > maxFormBody {
			return nil, nil, reject(op, ReasonEntityTooLarge, "Your request is larger than the maximum allowed size")
		}
	}
	if form == nil {
		form = []byte{}
	}
	return []string{HashPayload(form)}, form, nil
}

// setBody sets out.Body. payload is the signed payload hash. form is the body if it has already
// been read and verified. sig is nil if there is no seed signature for chunks.
func (v *Verifier) setBody(out *Request, r *http.Request, payload string, form []byte, sig *chunkSignature) *Error {
	const op = "auth.setBody"
	body := r.Body
	if body == nil {
		body = http.NoBody
	}
	mode, err := parsePayload(payload)
	if err != nil {
		return err
	}

	// An unsigned hash header on a presigned URL can restrict an unsigned payload, but cannot
	// replace a signed hash.
	if h := r.Header.Get("X-Amz-Content-Sha256"); h != "" && h != payload {
		if mode != ModeUnsigned {
			return reject(op, ReasonInvalidRequest, "x-amz-content-sha256 differs from the payload hash that was signed")
		}
		if mode, err = parsePayload(h); err != nil {
			return err
		}
		payload = h
	}
	if mode.signedChunks() && (sig == nil || out.Presigned) {
		return reject(op, ReasonInvalidRequest, "x-amz-content-sha256 specifies signed chunks, which require an Authorization header")
	}
	out.Mode = mode
	if mode == ModeSHA256 {
		out.PayloadSHA256 = strings.ToLower(payload)
	}

	announced, err := announcedTrailers(r)
	if err != nil {
		return err
	}
	// The AWS SDK for Java can announce a trailer and then send that checksum as a header.
	required := slices.DeleteFunc(slices.Clone(announced), func(name string) bool { return r.Header.Get(name) != "" })
	if len(required) > 0 && !mode.hasTrailers() {
		return reject(op, ReasonInvalidRequest, "x-amz-trailer requires a STREAMING-...-TRAILER value in x-amz-content-sha256")
	}

	if mode.streaming() {
		length, err := decodedLength(r)
		if err != nil {
			return err
		}
		if !mode.signedChunks() {
			sig = nil
		}
		b := newChunkedBody(body, length, sig, mode.hasTrailers(), announced)
		b.required = required
		b.allowSmall = v.cfg.SmallChunksIf != nil && v.cfg.SmallChunksIf()
		out.Body = b
		out.DecodedLength = length
		out.chunks = b
		return nil
	}
	if form != nil {
		out.Body = formBody{bytes.NewReader(form), body}
		out.DecodedLength = int64(len(form))
		out.PayloadSHA256 = HashPayload(form)
		return nil
	}

	out.DecodedLength = r.ContentLength
	if body == http.NoBody {
		out.DecodedLength = 0
	}
	if mode == ModeSHA256 && out.DecodedLength == 0 && out.PayloadSHA256 != emptySHA256 {
		return reject(op, ReasonXAmzContentSHA256Mismatch, mismatchText)
	}
	out.Body = newPlainBody(body, out.DecodedLength, out.PayloadSHA256)
	return nil
}

// formBody is a body that was read already.
type formBody struct {
	*bytes.Reader
	io.Closer
}

// announcedTrailers parses x-amz-trailer. Only checksums can be trailers.
func announcedTrailers(r *http.Request) ([]string, *Error) {
	var names []string
	for _, line := range r.Header.Values("X-Amz-Trailer") {
		for name := range strings.SplitSeq(line, ",") {
			name = strings.ToLower(strings.Trim(name, " \t"))
			if name == "" {
				continue
			}
			if _, ok := checksum.FromHeader(name); !ok || slices.Contains(names, name) {
				return nil, reject("auth.announcedTrailers", ReasonInvalidRequest,
					"The value specified in the x-amz-trailer header is not supported")
			}
			names = append(names, name)
		}
	}
	return names, nil
}

// decodedLength parses x-amz-decoded-content-length.
func decodedLength(r *http.Request) (int64, *Error) {
	const op = "auth.decodedLength"
	values := r.Header.Values("X-Amz-Decoded-Content-Length")
	if len(values) == 0 {
		return 0, reject(op, ReasonMissingContentLength, "You must provide the x-amz-decoded-content-length HTTP header.")
	}
	n, err := strconv.ParseUint(values[0], 10, 63)
	if err != nil || len(values) > 1 {
		return 0, reject(op, ReasonInvalidArgument, "x-amz-decoded-content-length is invalid")
	}
	return int64(n), nil
}
