package disk

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"strings"

	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/internal/errs"
)

// blobFS verifies blob files before Pebble reads them, to avoid a crash. When Pebble finds a
// corrupt blob file, it tries to report the corruption with file metadata that it does not have
// (DB.reportCorruption in Pebble 2.1). It then panics on one of its own goroutines, which crashes
// the process. blobFS detects and reports the corruption first, and returns an error that Pebble
// does not treat as corruption.
type blobFS struct {
	vfs.FS
	damaged func(name string, err error)
}

// A blob file's footer consists of these fields (sizes in bytes): masked CRC32C of the rest (4),
// offset and length of the index block (16), block checksum type (1), format (1), file number (8),
// magic (8).
const (
	blobSuffix = ".blob"
	blobFooter = 38
	blobFormat = 1
	blobMagic  = "\xf0\x9f\xaa\xb3\xf0\x9f\xa6\x80"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// maskedCRC is the CRC32C of b as Pebble stores it.
func maskedCRC(b []byte) uint32 {
	c := crc32.Checksum(b, castagnoli)
	return (c>>15 | c<<17) + 0xa282ead8
}

// decodeBlobFooter verifies a blob file's footer and returns the checksum type of its blocks.
func decodeBlobFooter(b []byte) (block.ChecksumType, error) {
	const op = "disk.blob"
	switch {
	case len(b) != blobFooter || binary.LittleEndian.Uint32(b) != maskedCRC(b[4:]):
		return 0, errs.E(op, errs.Corrupt, "a blob file in the metadata database has a checksum mismatch in its footer")
	case string(b[30:]) != blobMagic || b[21] != blobFormat:
		return 0, errs.E(op, errs.Corrupt, "a blob file in the metadata database has an unknown format")
	}
	return block.ChecksumType(b[20]), nil
}

// Open implements vfs.FS.
func (b blobFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := b.FS.Open(name, opts...)
	if err != nil || !strings.HasSuffix(name, blobSuffix) {
		return f, err
	}
	fi, err := f.Stat()
	if err != nil {
		_ = f.Close()
		return nil, err
	}
	footer := make([]byte, blobFooter)
	at := fi.Size() - blobFooter
	if at < 0 {
		err = errs.E("disk.blob", errs.Corrupt, "a blob file in the metadata database is too short")
	} else if _, err = f.ReadAt(footer, at); err != nil {
		_ = f.Close()
		return nil, err
	}
	var sum block.ChecksumType
	if err == nil {
		sum, err = decodeBlobFooter(footer)
	}
	if err != nil {
		_ = f.Close()
		b.damaged(name, err)
		return nil, err
	}
	return &blobFile{File: f, fs: b, name: name, end: at, sum: sum}, nil
}

// blobFile is a blob file open for reading.
type blobFile struct {
	vfs.File
	fs   blobFS
	name string
	end  int64 // offset at which the blocks end
	sum  block.ChecksumType
}

// ReadAt implements vfs.File. Pebble reads whole blocks, each with its trailer.
func (f *blobFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	if err != nil || n < len(p) || off+int64(n) > f.end || n <= block.TrailerLen {
		return n, err
	}
	h := block.Handle{Offset: uint64(off), Length: uint64(n - block.TrailerLen)}
	if cause := block.ValidateChecksum(f.sum, p, h); cause != nil {
		err := errs.E("disk.blob", errs.Corrupt, fmt.Sprintf("a blob file in the metadata database has a checksum mismatch in a block: %v", cause))
		f.fs.damaged(f.name, err)
		return 0, err
	}
	return n, nil
}
