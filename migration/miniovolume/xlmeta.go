package miniovolume

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/google/uuid"
	"github.com/tinylib/msgp/msgp"

	"github.com/ostraka/ostraka/object"
)

// An xl.meta file consists of:
//
//	"XL2 ", major and minor version  little-endian uint16s: 1 and 3
//	MessagePack bin32                header version, body version, count, and two bins for each version
//	MessagePack uint32               the low bits of the bin32's XXH64
//	0x01, MessagePack map            optional; the inline shards, by version ID
//
// xlmetaold.go describes the earlier versions.

const (
	metaHeaderSize = 13
	bin32          = 0xc6     // MessagePack's marker
	maxMetaSize    = 64 << 20 // without inline shards
	maxVersions    = 200_000  // of one key
	maxBlockSize   = 16 << 20
	maxPartSize    = 1 << 46 // keeps sums of sizes from overflowing

	internalPrefix = "x-minio-internal-"
	s2Method       = "klauspost/compress/s2"
)

var (
	errMalformed       = errors.New("xl.meta is damaged")
	errTooManyVersions = unsupported("it has more than 200,000 versions, or more than 64 MiB of metadata")
)

// span is a range of a file.
type span struct{ offset, length int64 }

// version is an object version or a delete marker, as one drive stores it.
type version struct {
	id, dataDir  uuid.UUID
	modTime      int64 // Unix nanoseconds
	deleteMarker bool

	dataShards, parityShards int
	blockSize                int64
	// distribution holds each drive's shard number, from 1. The drive's own copy of that number (EcIndex)
	// is wrong after an object has been copied onto itself.
	distribution []int64
	storedSize   int64
	parts        []part

	headers  map[string]string // the ETag, HTTP headers, tags and locks
	internal map[string]string // by lowercase name, without internalPrefix

	identity    [sha256.Size]byte // equal on all drives that agree on the version
	inlineShard span
}

// part is the unit of compression and erasure coding. A single PUT has one.
type part struct{ number, storedSize, size int64 }

func versionID(id uuid.UUID) string {
	if id == uuid.Nil {
		return object.NullVersion
	}
	return id.String()
}

func (x *version) etag() string { return strings.Trim(x.headers["etag"], `"`) }

func (x *version) isCompressed() bool { return x.internal["compression"] != "" }

// isDeleted reports whether MinIO keeps the version only until it has deleted a replica or a tier's copy.
func (x *version) isDeleted() bool {
	_, free := x.internal["free-version"]
	return free || x.internal["purgestatus"] != ""
}

// checkSupported returns the size of the version as clients see it, or the reason why it cannot be imported.
func (x *version) checkSupported() (size int64, err error) {
	for name := range x.internal {
		if strings.HasPrefix(name, "server-side-encryption") {
			return 0, unsupported("it is encrypted")
		}
	}
	if x.internal["transition-status"] == "complete" {
		return 0, unsupported("it was moved to the tier %.64q", x.internal["transition-tier"])
	}
	if method := x.internal["compression"]; method != "" && method != s2Method {
		return 0, unsupported("it is compressed with %.64q", method)
	}
	for _, p := range x.parts {
		if size += p.size; p.size < 0 {
			return 0, unsupported("its uncompressed size is not recorded")
		}
	}
	return size, nil
}

// decodeMeta returns the versions in an xl.meta file of the given size. It reads no inline shards.
func decodeMeta(file io.ReaderAt, size int64) ([]*version, error) {
	r := &window{file: file, size: size}
	header := r.read(0, metaHeaderSize)
	if len(header) < metaHeaderSize || string(header[:4]) != "XL2 " {
		return nil, r.failure()
	}
	release, length := string(header[4:8]), int64(binary.BigEndian.Uint32(header[9:]))
	if header[8] == bin32 && length > maxMetaSize && length < size {
		return nil, errTooManyVersions
	}
	if release != "\x01\x00\x03\x00" {
		return decodeOldMeta(r, release, header[8], length)
	}
	body := checkedBody(r, header[8], length)
	if len(body) == 0 || body[0] >= 0x80 { // It starts with a version number.
		return nil, r.failure()
	}
	d := &decoder{rest: body}
	if headerVersion, bodyVersion := d.int(), d.int(); headerVersion > 3 || bodyVersion > 3 {
		return nil, unsupported("its xl.meta has the unknown version %d.%d", headerVersion, bodyVersion)
	}
	var versions []*version
	byID := map[string]*version{}
	for n := d.int(); n > 0 && d.err == nil; n-- {
		if n > maxVersions {
			return nil, errTooManyVersions
		}
		d.bytes() // The header repeats fields of the body.
		x, err := decodeVersion(d.bytes())
		if err != nil {
			return nil, err
		}
		if id := versionID(x.id); byID[id] == nil { // MinIO also uses the first, which is the newest.
			versions, byID[id] = append(versions, x), x
		}
	}
	if d.err != nil {
		return nil, errMalformed
	}
	findInlineShards(r, metaHeaderSize+length+5, byID)
	return versions, nil
}

// checkedBody returns the content of the bin32, or nil unless it matches its checksum.
func checkedBody(r *window, marker byte, length int64) []byte {
	if marker != bin32 || length > maxMetaSize {
		return nil
	}
	b := r.read(metaHeaderSize, length+5)
	if int64(len(b)) < length+5 || binary.BigEndian.Uint32(b[length+1:]) != uint32(xxhash.Sum64(b[:length])) {
		return nil
	}
	return b[:length]
}

// findInlineShards sets version.inlineShard, up to the first damaged entry. The flag that marks a
// version as inline is ignored, because some releases lose it when an object is copied onto itself.
func findInlineShards(r *window, offset int64, byID map[string]*version) {
	const maxEntryHeader = 64
	b := r.read(offset+1, maxEntryHeader)
	count, rest, err := msgp.ReadMapHeaderBytes(b)
	offset += 1 + int64(len(b)-len(rest))
	for ; count > 0 && err == nil; count-- {
		var id []byte
		var length uint32
		b = r.read(offset, maxEntryHeader)
		if id, rest, err = msgp.ReadMapKeyZC(b); err == nil {
			length, rest, err = msgp.ReadBytesHeader(rest)
		}
		offset += int64(len(b) - len(rest))
		if x := byID[string(id)]; x != nil && err == nil {
			x.inlineShard = span{offset, int64(length)}
		}
		offset += int64(length)
	}
}

func decodeVersion(body []byte) (*version, error) {
	x := &version{headers: map[string]string{}, internal: map[string]string{}}
	var kind, codec, hash int64
	var numbers, storedSizes, sizes []int64
	d := &decoder{rest: body}
	for name := range d.fields() {
		switch name {
		case "Type":
			kind = d.int()
		case "V2Obj", "DelObj":
			for name := range d.fields() {
				switch name {
				case "ID":
					x.id = d.uuid()
				case "DDir":
					x.dataDir = d.uuid()
				case "MTime":
					x.modTime = d.int()
				case "EcAlgo":
					codec = d.int()
				case "CSumAlgo":
					hash = d.int()
				case "EcM":
					x.dataShards = int(d.int())
				case "EcN":
					x.parityShards = int(d.int())
				case "EcBSize":
					x.blockSize = d.int()
				case "EcDist":
					x.distribution = d.ints(maxSetSize)
				case "PartNums":
					numbers = d.ints(object.MaxParts)
				case "PartSizes":
					storedSizes = d.ints(object.MaxParts)
				case "PartASizes":
					sizes = d.ints(object.MaxParts)
				case "Size":
					x.storedSize = d.int()
				case "MetaSys", "MetaUsr":
					x.decodeHeaders(d)
				}
			}
		}
	}
	switch x.deleteMarker = kind == 2; {
	case d.err != nil:
		return nil, errMalformed
	case x.deleteMarker:
		*x = version{id: x.id, modTime: x.modTime, deleteMarker: true, internal: x.internal}
	case kind == 3:
		return nil, unsupported("it has a version in MinIO's old xl.json format")
	case kind != 1 || codec != 1 || hash != 1:
		return nil, unsupported("it has a version of the unknown type %d, erasure code %d or hash %d", kind, codec, hash)
	case !x.hasValidShards() || !x.setParts(numbers, storedSizes, sizes):
		return nil, errMalformed
	}
	x.setIdentity()
	return x, nil
}

func (x *version) decodeHeaders(d *decoder) {
	for name := range d.fields() {
		lower, value := strings.ToLower(name), string(d.bytes())
		if rest, ok := strings.CutPrefix(lower, internalPrefix); ok || lower == "purgestatus" || lower == overallStatus {
			x.internal[rest] = value
		} else if !strings.HasSuffix(lower, "-replication-status") || strings.HasPrefix(lower, "x-amz-meta-") {
			x.headers[name] = value // Drives may disagree on the status, which is not imported.
		}
	}
}

func (x *version) hasValidShards() bool {
	for i, shard := range slices.Sorted(slices.Values(x.distribution)) {
		if shard != int64(i+1) {
			return false
		}
	}
	return x.dataShards > 0 && x.parityShards >= 0 && x.dataShards+x.parityShards == len(x.distribution) && x.blockSize > 0 && x.blockSize <= maxBlockSize
}

// setParts combines the parallel lists of xl.meta, and reports whether they are consistent.
func (x *version) setParts(numbers, storedSizes, sizes []int64) bool {
	// If an object is copied onto itself, the release of 2023-08 drops the compression method, and then
	// serves the compressed bytes. The sizes still show it, and the ETag verifies the result.
	if !x.isCompressed() && len(sizes) == len(storedSizes) && !slices.Equal(sizes, storedSizes) && slices.Max(sizes) > 0 {
		x.internal["compression"] = s2Method
	}
	if !x.isCompressed() {
		sizes = storedSizes
	} else if total, err := strconv.ParseInt(x.internal["actual-size"], 10, 64); err == nil && len(numbers) == 1 {
		sizes = []int64{total} // The part's own size is -1 if the upload did not announce it.
	}
	if len(storedSizes) != len(numbers) || len(sizes) != len(numbers) {
		return false
	}
	left, previous := x.storedSize, int64(0)
	for i, number := range numbers {
		if number <= previous || storedSizes[i] < 0 || max(storedSizes[i], sizes[i]) > maxPartSize {
			return false
		}
		x.parts = append(x.parts, part{number, storedSizes[i], sizes[i]})
		left, previous = left-storedSizes[i], number
	}
	return left == 0
}

func (x *version) setIdentity() {
	b := append(append(make([]byte, 0, 256), x.id[:]...), x.dataDir[:]...)
	for _, n := range append([]int64{x.modTime, int64(x.dataShards), x.blockSize, int64(len(x.parts))}, x.distribution...) {
		b = binary.AppendVarint(b, n)
	}
	for _, p := range x.parts {
		b = binary.AppendVarint(binary.AppendVarint(binary.AppendVarint(b, p.number), p.storedSize), p.size)
	}
	b = msgp.AppendBool(msgp.AppendBool(b, x.deleteMarker), x.isDeleted())
	b = msgp.AppendString(b, x.internal["transition-status"])
	for _, name := range slices.Sorted(maps.Keys(x.headers)) {
		b = msgp.AppendString(msgp.AppendString(b, name), x.headers[name])
	}
	x.identity = sha256.Sum256(b)
}

// window reads a file in pieces of at least 4 KiB.
type window struct {
	file         io.ReaderAt
	size, offset int64
	data         []byte
	err          error
}

// read returns n bytes, or fewer at the end of the file or after an error.
func (w *window) read(offset, n int64) []byte {
	if n = min(n, w.size-offset); n <= 0 || w.err != nil {
		return nil
	}
	if offset < w.offset || offset+n > w.offset+int64(len(w.data)) {
		w.offset, w.data = offset, make([]byte, min(max(n, 4<<10), w.size-offset))
		if got, err := w.file.ReadAt(w.data, offset); got < len(w.data) {
			w.err = err
			return nil
		}
	}
	return w.data[offset-w.offset:][:n]
}

func (w *window) failure() error {
	if w.err != nil {
		return w.err
	}
	return errMalformed
}
