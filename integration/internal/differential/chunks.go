package differential

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// A chunking describes a body in the aws-chunked encoding.
type chunking struct {
	size       int // bytes of data in each chunk
	isSigned   bool
	hasTrailer bool

	// These make the body invalid.
	lengthError  int // is added to x-amz-decoded-content-length
	isAltered    bool
	omitsLastOne bool
}

func setChunks(c chunking) change { return func(r *request) { r.chunks = &c } }

var chunkVariations = []variation{
	{"payload:chunks-signed", setChunks(chunking{size: 65536, isSigned: true})},
	{"payload:chunks-signed-8192", setChunks(chunking{size: 8192, isSigned: true})},
	{"payload:chunks-signed-100", setChunks(chunking{size: 100, isSigned: true})},
	{"payload:chunks-signed-trailer", setChunks(chunking{size: 8192, isSigned: true, hasTrailer: true})},
	{"payload:chunks-unsigned", setChunks(chunking{size: 1448, hasTrailer: true})},
	{"payload:chunks-unsigned-1", all(setBody(strings.Repeat("0123456789", 4000)), setChunks(chunking{size: 1, hasTrailer: true}))},
	{"payload:chunks-too-many", all(setBody(strings.Repeat("x", 68000)), setChunks(chunking{size: 1, hasTrailer: true}))},
	{"payload:chunks-signed-altered", all(setBody("data"), setChunks(chunking{size: 8192, isSigned: true, isAltered: true}))},
	{"payload:chunks-unsigned-altered", all(setBody("data"), setChunks(chunking{size: 8192, hasTrailer: true, isAltered: true}))},
	{"payload:chunks-unfinished", all(setBody("data"), setChunks(chunking{size: 8192, isSigned: true, omitsLastOne: true}))},
	{"payload:chunks-too-short", all(setBody("data"), setChunks(chunking{size: 8192, isSigned: true, lengthError: 1}))},
	{"payload:chunks-too-long", all(setBody("data"), setChunks(chunking{size: 8192, isSigned: true, lengthError: -1}))},
}

// announce adds the headers that describe the encoding.
func (c *chunking) announce(r request) {
	payload := "STREAMING-UNSIGNED-PAYLOAD"
	if c.isSigned {
		payload = "STREAMING-" + algorithm + "-PAYLOAD"
	}
	if c.hasTrailer {
		payload += "-TRAILER"
		r.header.Set("X-Amz-Trailer", "x-amz-checksum-crc32")
	}

	encoding := "aws-chunked"
	if own := r.header.Get("Content-Encoding"); own != "" && own != encoding {
		encoding += "," + own
	}
	r.header.Set("Content-Encoding", encoding)
	r.header.Set(payloadHashHeader, payload)
	r.header.Set("X-Amz-Decoded-Content-Length", strconv.Itoa(len(r.body)+c.lengthError))
}

// encode returns the encoded data. signature is that of the request.
func (c *chunking) encode(data string, s signer, signature string) string {
	var b strings.Builder
	writeHeader := func(chunk string) {
		fmt.Fprintf(&b, "%x", len(chunk))
		if c.isSigned {
			signature = s.signLines(algorithm+"-PAYLOAD", signature, sha256Of(""), sha256Of(chunk))
			b.WriteString(";chunk-signature=" + signature)
		}
		b.WriteString("\r\n")
	}

	for chunk := range slices.Chunk([]byte(data), c.size) {
		writeHeader(string(chunk))
		if c.isAltered {
			chunk[0]++
		}
		b.Write(chunk)
		b.WriteString("\r\n")
	}
	if c.omitsLastOne {
		return b.String()
	}

	writeHeader("")
	trailer := "x-amz-checksum-crc32:" + crc32Of(data)
	if c.hasTrailer {
		b.WriteString(trailer + "\r\n")
	}
	if c.hasTrailer && c.isSigned {
		b.WriteString("x-amz-trailer-signature:" + s.signLines(algorithm+"-TRAILER", signature, sha256Of(trailer+"\n")) + "\r\n")
	}
	return b.String() + "\r\n"
}
