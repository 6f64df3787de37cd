package auth

import (
	"bufio"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"hash"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
)

const (
	// maxChunkLine limits the length of a chunk's header line. The longest valid line, with 16 hex
	// digits, the signature and CRLF, has 99 bytes.
	maxChunkLine = 128
	// minChunk is the minimum size of every data chunk but the last (S3: InvalidChunkSizeError).
	minChunk = 8 << 10
	// If smaller chunks are allowed, a body may have freeChunks chunks, and one more for every
	// minAverageChunk bytes that have arrived. Each chunk costs CPU time, most of it for its
	// signature. The average is low enough for a stream that sends each line of a text as a chunk.
	freeChunks      = 1 << 16
	minAverageChunk = 32
	// maxTrailers is the maximum total size of the trailers.
	maxTrailers = 8 << 10
	// chunkBuffer is the buffer size of a chunked body. It is independent of the chunk size,
	// because some SDKs send the whole object as one chunk.
	chunkBuffer = 16 << 10
	// wideChunkBuffer replaces it for a signed body of at least minWideBody bytes, if the budget has
	// room. Clients sign chunks of 64 or 128 KiB, so one system call then reads several of them.
	wideChunkBuffer = 256 << 10
	minWideBody     = 4 * wideChunkBuffer

	trailerSignature = "x-amz-trailer-signature"
)

// wideReaders holds idle readers with a buffer of wideChunkBuffer bytes.
var wideReaders = sync.Pool{New: func() any { return bufio.NewReaderSize(nil, wideChunkBuffer) }}

// BufferBudget decides whether a body may use a larger buffer.
type BufferBudget interface {
	// ReserveBuffer reports whether n more bytes may be used until the request ends. It is called at
	// most once, by the first Read of the body.
	ReserveBuffer(n int64) bool
}

// chunkSignature holds the state for verifying chunk signatures, each of which depends on the
// previous one.
type chunkSignature struct {
	key      []byte
	time     string
	scope    string
	previous string // signature of the previous chunk, initially of the request
}

// verify checks a chunk's signature against its digest and advances the chain.
func (c *chunkSignature) verify(digest, declared string) bool {
	return c.advance("AWS4-HMAC-SHA256-PAYLOAD\n"+c.time+"\n"+c.scope+"\n"+c.previous+"\n"+emptySHA256+"\n"+digest, declared)
}

// verifyTrailer checks the signature of the trailers, given the digest of their canonical form.
func (c *chunkSignature) verifyTrailer(digest, declared string) bool {
	return c.advance("AWS4-HMAC-SHA256-TRAILER\n"+c.time+"\n"+c.scope+"\n"+c.previous+"\n"+digest, declared)
}

func (c *chunkSignature) advance(toSign, declared string) bool {
	c.previous = signature(c.key, toSign)
	return sameSignature(c.previous, declared)
}

// chunkedBody decodes the aws-chunked encoding. It returns a chunk's bytes as they arrive, except
// for the last ones, which it withholds until the chunk's signature is verified. It withholds the
// last bytes of the body until the final chunk, the trailers and the end of the source are also
// verified.
type chunkedBody struct {
	src    io.ReadCloser
	br     *bufio.Reader // nil before the first Read, and after the last
	budget BufferBudget  // if nil, the buffer has chunkBuffer bytes

	left     int64 // decoded bytes remaining in the body
	chunk    int64 // decoded bytes remaining in this chunk
	sig      *chunkSignature
	h        hash.Hash // hash of the chunk; nil if chunks are not signed
	declared string    // signature of the chunk

	allowSmall bool  // whether every chunk may be smaller than minChunk
	short      bool  // whether the most recent chunk is smaller than minChunk
	chunks     int64 // number of data chunks so far
	decoded    int64 // total size of those chunks

	trailer   bool // trailers may follow
	announced []string
	required  []string // the announced trailers that the request does not also have as headers
	trailers  http.Header
	err       error // returned by every later Read
}

// newChunkedBody returns the decoder of src. sig is nil if chunks are not signed.
func newChunkedBody(src io.ReadCloser, length int64, sig *chunkSignature, trailer bool, announced []string) *chunkedBody {
	b := &chunkedBody{src: src, left: length, sig: sig, trailer: trailer, announced: announced, required: announced}
	if sig != nil {
		b.h = sha256.New()
	}
	return b
}

// Trailers returns the trailers, once the whole body is verified.
func (b *chunkedBody) Trailers() http.Header {
	if b.err != io.EOF {
		return nil
	}
	return b.trailers
}

// Close closes the request's body.
func (b *chunkedBody) Close() error { return b.src.Close() }

// Read implements io.Reader.
func (b *chunkedBody) Read(p []byte) (int, error) {
	if b.err != nil {
		return 0, b.err
	}
	if b.br == nil {
		b.br = b.newReader()
	}

	n, err := b.decode(p)
	if b.err != nil {
		if b.br.Size() == wideChunkBuffer {
			b.br.Reset(nil)
			wideReaders.Put(b.br)
		}
		b.br = nil
	}
	return n, err
}

// newReader returns the buffered reader of the source. The size is chosen at the first Read, so
// that a request that waits for admission holds no buffer.
func (b *chunkedBody) newReader() *bufio.Reader {
	wantsWide := b.sig != nil && b.left >= minWideBody && b.budget != nil
	if !wantsWide || !b.budget.ReserveBuffer(wideChunkBuffer) {
		return bufio.NewReaderSize(b.src, chunkBuffer)
	}
	wide := wideReaders.Get().(*bufio.Reader)
	wide.Reset(b.src)
	return wide
}

// decode implements Read for a body that has not ended.
func (b *chunkedBody) decode(p []byte) (int, error) {
	if len(p) == 0 && b.left > 0 {
		return 0, nil
	}
	if b.left == 0 {
		b.err = b.finish()
		return 0, b.err
	}
	if b.chunk == 0 {
		if err := b.next(); err != nil {
			b.err = err
			return 0, b.err
		}
	}
	n, err := b.br.Read(p[:min(int64(len(p)), b.chunk)])
	if b.h != nil {
		b.h.Write(p[:n])
	}
	b.chunk -= int64(n)
	b.left -= int64(n)
	if err != nil && b.chunk > 0 {
		b.err = bodyError("auth.Read", err)
		return n, b.err
	}
	if b.chunk == 0 {
		if err := b.endChunk(); err != nil {
			b.err = err
			return 0, b.err
		}
	}
	if b.left == 0 {
		if b.err = b.finish(); b.err != io.EOF {
			return 0, b.err
		}
	}
	return n, nil
}

// next reads the first line of a data chunk.
func (b *chunkedBody) next() error {
	size, err := b.line()
	switch {
	case err != nil:
		return err
	case size == 0 || size > b.left:
		return incomplete("the total size of the chunks differs from x-amz-decoded-content-length")
	case b.chunks >= freeChunks+b.decoded/minAverageChunk:
		return reject("auth.Read", ReasonInvalidChunkSize,
			"The body has too many small chunks. Send chunks with an average size of at least "+strconv.Itoa(minAverageChunk)+" bytes")
	case b.short && !b.allowSmall:
		return reject("auth.Read", ReasonInvalidChunkSize, "Only the last chunk is allowed to have a size less than 8192 bytes")
	}
	b.chunk = size
	b.short = size < minChunk
	b.chunks++
	b.decoded += size
	return nil
}

// endChunk reads the end of a data chunk and verifies its signature.
func (b *chunkedBody) endChunk() error {
	if err := b.crlf(); err != nil {
		return err
	}
	return b.verifyChunk()
}

func (b *chunkedBody) verifyChunk() error {
	if b.sig == nil {
		return nil
	}
	digest := hex.EncodeToString(b.h.Sum(nil))
	b.h.Reset()
	if !b.sig.verify(digest, b.declared) {
		return reject("auth.Read", ReasonSignatureDoesNotMatch, "The signature of a chunk does not match")
	}
	return nil
}

// finish reads the final chunk, the trailers and the end of the source. It returns io.EOF on
// success.
func (b *chunkedBody) finish() error {
	size, err := b.line()
	if err != nil {
		return err
	}
	if size != 0 {
		return incomplete("the total size of the chunks differs from x-amz-decoded-content-length")
	}
	if err := b.verifyChunk(); err != nil {
		return err
	}
	if b.trailer {
		return b.readTrailers()
	}
	if err := b.crlf(); err != nil {
		return err
	}
	switch _, err := b.br.ReadByte(); {
	case err == nil:
		return incomplete("there is data after the last chunk")
	case err != io.EOF:
		return bodyError("auth.Read", err)
	}
	return io.EOF
}

// line reads the first line of a chunk: its size and, if chunks are signed, its signature.
func (b *chunkedBody) line() (size int64, err error) {
	raw, e := b.br.ReadSlice('\n')
	if errors.Is(e, bufio.ErrBufferFull) || len(raw) > maxChunkLine {
		return 0, incomplete("a chunk header is too long")
	}
	if e != nil {
		return 0, bodyError("auth.Read", e)
	}
	text, ok := strings.CutSuffix(string(raw), "\r\n")
	if !ok {
		return 0, incomplete("a chunk header does not end in CRLF")
	}
	if b.sig != nil {
		var sig string
		text, sig, ok = strings.Cut(text, ";chunk-signature=")
		if !ok || !isHex(sig, signatureLen) {
			return 0, incomplete("a chunk has no valid chunk-signature")
		}
		b.declared = sig
	}
	// Reject signs, leading zeros and extensions, so that a size has only one representation.
	if text == "" || len(text) > 1 && text[0] == '0' || strings.Trim(text, "0123456789abcdefABCDEF") != "" {
		return 0, incomplete("a chunk has no valid size")
	}
	n, e := strconv.ParseUint(text, 16, 63)
	if e != nil {
		return 0, incomplete("a chunk has no valid size")
	}
	return int64(n), nil
}

// crlf reads the two bytes that end a chunk.
func (b *chunkedBody) crlf() error {
	for _, want := range []byte("\r\n") {
		c, err := b.br.ReadByte()
		if err != nil {
			return bodyError("auth.Read", err)
		}
		if c != want {
			return incomplete("a chunk does not end in CRLF")
		}
	}
	return nil
}

// readTrailers reads the rest of the source. Because clients differ, it accepts CRLF or LF line
// endings and empty lines. Every trailer must have been announced.
func (b *chunkedBody) readTrailers() error {
	raw, err := io.ReadAll(io.LimitReader(b.br, maxTrailers+1))
	if err != nil {
		return bodyError("auth.Read", err)
	}
	if len(raw) > maxTrailers {
		return badTrailer("the trailers are too long")
	}
	text, ok := strings.CutSuffix(string(raw), "\n")
	if !ok {
		return incomplete("the body ends within its trailers")
	}
	trailers := make(http.Header)
	var canonical strings.Builder
	declared := ""
	for line := range strings.SplitSeq(text, "\n") {
		line = strings.TrimSuffix(line, "\r")
		if line == "" {
			continue
		}
		name, value, ok := strings.Cut(line, ":")
		name, value = strings.ToLower(name), strings.Trim(value, " \t")
		switch {
		case !ok || declared != "":
			return badTrailer("a line of the trailers is not of the form name:value")
		case b.sig != nil && name == trailerSignature:
			if !isHex(value, signatureLen) {
				return badTrailer("the trailer signature is malformed")
			}
			declared = value
		case !slices.Contains(b.announced, name) || trailers.Get(name) != "" || value == "" || strings.ContainsAny(value, "\r\x00"):
			return badTrailer("each trailer must be listed in x-amz-trailer, appear only once and have a value")
		default:
			trailers.Set(name, value)
			canonical.WriteString(name + ":" + value + "\n")
		}
	}
	if slices.ContainsFunc(b.required, func(name string) bool { return trailers.Get(name) == "" }) {
		return badTrailer("a trailer that x-amz-trailer announced is missing")
	}
	if b.sig != nil && !b.sig.verifyTrailer(HashPayload([]byte(canonical.String())), declared) {
		return reject("auth.Read", ReasonSignatureDoesNotMatch, "The signature of the trailers does not match")
	}
	b.trailers = trailers
	return io.EOF
}

func incomplete(what string) error {
	return reject("auth.Read", ReasonIncompleteBody, "The request body terminated unexpectedly: "+what)
}

func badTrailer(what string) error {
	return reject("auth.Read", ReasonMalformedTrailer,
		"The request contained trailing data that was not well-formed or did not conform to our published schema: "+what)
}
