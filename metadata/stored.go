package metadata

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
	"sync"

	"github.com/ostraka/ostraka/internal/errs"
)

// rowFormat is the first byte of every value in the metadata database.
const rowFormat = 1

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// withSum appends a CRC32C checksum to a value that starts with rowFormat. The checksum covers both
// the key and the value, so it also detects a value that is stored under the wrong key.
func withSum(key, value []byte) []byte {
	return binary.LittleEndian.AppendUint32(value, crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, value))
}

// openValue verifies a stored value and returns its payload, which aliases value.
func openValue(key, value []byte) ([]byte, error) {
	const op = "metadata.openValue"
	n := len(value) - 4
	if n < 1 {
		return nil, errs.E(op, errs.Corrupt, "a stored metadata entry is too short")
	}
	if crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, value[:n]) != binary.LittleEndian.Uint32(value[n:]) {
		return nil, errs.E(op, errs.Corrupt, "checksum mismatch in a stored metadata entry")
	}
	if value[0] != rowFormat {
		return nil, errs.E(op, errs.Unsupported, "a stored metadata entry has a format that this version does not support")
	}
	return value[1:n], nil
}

// VerifyRow returns an error if a row that this package owns fails its checksum. It ignores other rows.
func VerifyRow(key, value []byte) error {
	if len(key) == 0 || key[0] != nsHead && key[0] != nsVersion && (key[0] < nsUnsettled || key[0] > nsBacklog) {
		return nil
	}
	_, err := openValue(key, value)
	return err
}

// rowScratch pools buffers for encoding rows, whose length is not known in advance.
var rowScratch = sync.Pool{New: func() any { return new([4096]byte) }}

func encodeRow(key []byte, r *Row) []byte {
	scratch := rowScratch.Get().(*[4096]byte)
	defer rowScratch.Put(scratch)
	return slices.Clone(withSum(key, r.AppendTo(append(scratch[:0], rowFormat))))
}

func decodeRow(key, value []byte) (*Row, error) { return decodeRowBy((*Row).Unmarshal, key, value) }

func decodeRowBy(unmarshal func(*Row, []byte) error, key, value []byte) (*Row, error) {
	b, err := openValue(key, value)
	if err != nil {
		return nil, err
	}
	r := new(Row)
	if err := unmarshal(r, b); err != nil {
		return nil, err
	}
	return r, nil
}

func encodeVersion(key []byte, v *Version) []byte {
	return withSum(key, v.AppendTo(append(make([]byte, 0, 256), rowFormat)))
}

func decodeVersion(key, value []byte) (Version, error) {
	var v Version
	b, err := openValue(key, value)
	if err == nil {
		err = v.Unmarshal(b)
	}
	return v, err
}
