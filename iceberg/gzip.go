package iceberg

import (
	"bytes"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"

	"github.com/klauspost/compress/gzip"
)

// minCompressedResponse is the size in bytes from which compressing a response is worthwhile.
const minCompressedResponse = 16 << 10

var gzipWriters = sync.Pool{New: func() any {
	w, _ := gzip.NewWriterLevel(nil, gzip.BestSpeed) // The level is valid.
	return w
}}

func compressGzip(data []byte) []byte {
	var out bytes.Buffer
	w := gzipWriters.Get().(*gzip.Writer)
	w.Reset(&out)
	_, _ = w.Write(data) // Writing to memory cannot fail.
	_ = w.Close()
	w.Reset(nil)
	gzipWriters.Put(w)
	return out.Bytes()
}

func isGzip(data []byte) bool { return bytes.HasPrefix(data, []byte{0x1f, 0x8b}) }

// decompress returns the JSON in a metadata file, which may be compressed with gzip.
func decompress(data []byte) ([]byte, error) {
	if !isGzip(data) {
		return data, nil
	}
	r, err := gzip.NewReader(bytes.NewReader(data))
	if err == nil {
		data, err = io.ReadAll(io.LimitReader(r, maxMetadataSize+1))
	}
	if err != nil || len(data) > maxMetadataSize {
		return nil, badRequest("the metadata file is damaged, or exceeds %d MiB when it is decompressed", maxMetadataSize>>20)
	}
	return data, nil
}

// acceptsGzip reports whether the Accept-Encoding header lists gzip with a weight above zero.
func acceptsGzip(h http.Header) bool {
	for coding := range strings.SplitSeq(strings.ToLower(strings.Join(h.Values("Accept-Encoding"), ",")), ",") {
		if name, weight, weighted := strings.Cut(strings.ReplaceAll(coding, " ", ""), ";q="); name == "gzip" {
			q, _ := strconv.ParseFloat(weight, 64) // An invalid weight is zero.
			return !weighted || q > 0
		}
	}
	return false
}
