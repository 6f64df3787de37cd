package metadata

import (
	"bytes"
	"encoding/binary"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
)

// This package's namespaces in the metadata database. The package documentation shows the key formats.
const (
	nsHead      = 'a'
	nsVersion   = 'b'
	nsUnsettled = 'd'
	nsRepair    = 'e'
	nsFence     = 'f'
	nsGarbage   = 'g'
	nsCeiling   = 'h'
	nsFloor     = 'i'
	nsDigest    = 'j'
	nsEpoch     = 'k'
	nsUsage     = 'l'
	nsEvents    = 'm'
	nsBacklog   = 'n'
)

// These namespaces concern several packages. A repair uses them to identify the contents of a damaged
// range of keys.
const (
	// HeadNamespace contains the head rows.
	HeadNamespace = nsHead
	// VersionNamespace contains the version rows. It directly follows HeadNamespace.
	VersionNamespace = nsVersion
	// CeilingNamespace contains the drive's promise ceiling.
	CeilingNamespace = nsCeiling
	// EpochNamespace contains the drive's membership state of each partition.
	EpochNamespace = nsEpoch
	// ControlNamespace belongs to the control plane.
	ControlNamespace = 'c'
	// ShardNamespace belongs to the shard store.
	ShardNamespace = 's'
)

// IsRecordKey reports whether a database key is in the namespace of head rows or of version rows.
func IsRecordKey(key []byte) bool {
	return len(key) > 0 && (key[0] == nsHead || key[0] == nsVersion)
}

// appendEscaped appends an escaped form of the key to b. A zero byte becomes 00 FF, and 00 01 ends
// the key. Escaped keys sort in the same order as the original keys, and no escaped key is a prefix
// of another.
func appendEscaped(b, key []byte) []byte {
	for {
		i := bytes.IndexByte(key, 0)
		if i < 0 {
			return append(append(b, key...), 0x00, 0x01)
		}
		b = append(append(b, key[:i]...), 0x00, 0xff)
		key = key[i+1:]
	}
}

// cutEscaped unescapes the object key at the start of b. It returns the argument key with the
// unescaped bytes appended, and the rest of b.
func cutEscaped(key, b []byte) (_, rest []byte, ok bool) {
	for {
		i := bytes.IndexByte(b, 0)
		if i < 0 || i+1 >= len(b) {
			return nil, nil, false
		}
		key = append(key, b[:i]...)
		switch b[i+1] {
		case 0x01:
			return key, b[i+2:], true
		case 0xff:
			key = append(key, 0)
		default:
			return nil, nil, false
		}
		b = b[i+2:]
	}
}

// appendAddress appends kind, bucket, key and sub-address.
func appendAddress(b []byte, a *Address) []byte {
	b = append(b, byte(a.Kind))
	b = binary.BigEndian.AppendUint64(b, a.Bucket)
	b = appendEscaped(b, a.Key)
	if a.Kind != KindObject {
		b = append(b, a.Upload[:]...)
	}
	if a.Kind == KindPart {
		b = binary.BigEndian.AppendUint32(b, a.Part)
	}
	return b
}

// cutAddress is the inverse of appendAddress.
func cutAddress(b []byte) (a Address, rest []byte, err error) {
	a, rest, _, err = cutAddressTo(nil, b)
	return a, rest, err
}

// cutAddressTo is like cutAddress, but stores the object key by appending it to mem, and also
// returns the extended mem.
func cutAddressTo(mem, b []byte) (a Address, rest, _ []byte, err error) {
	fail := func() (Address, []byte, []byte, error) {
		return Address{}, nil, mem, errs.E("metadata.cutAddress", errs.Corrupt, "malformed key in the metadata database")
	}
	if len(b) < 9 {
		return fail()
	}
	a.Kind, a.Bucket = RegisterKind(b[0]), binary.BigEndian.Uint64(b[1:])
	all, b, ok := cutEscaped(mem, b[9:])
	if !ok {
		return fail()
	}
	a.Key = all[len(mem):len(all):len(all)]
	if a.Kind != KindObject {
		if len(b) < 16 {
			return fail()
		}
		b = b[copy(a.Upload[:], b):]
	}
	if a.Kind == KindPart {
		if len(b) < 4 {
			return fail()
		}
		a.Part, b = binary.BigEndian.Uint32(b), b[4:]
	}
	if a.Check() != nil {
		return fail()
	}
	return a, b, all, nil
}

// addressKey returns the database key for the address a in the namespace ns.
func addressKey(ns byte, a *Address) []byte {
	size := 20 + len(a.Key) // includes the sequence number of a version row
	if a.Kind != KindObject {
		size += 20 // upload ID and part number
	}
	return appendAddress(append(make([]byte, 0, size), ns), a)
}

func headKey(a *Address) []byte { return addressKey(nsHead, a) }

// versionKey returns the database key of a version row. The keys of one register sort newest first.
func versionKey(a *Address, seq uint64) []byte {
	return binary.BigEndian.AppendUint64(addressKey(nsVersion, a), ^seq)
}

// versionSpan returns the range of database keys for the version rows whose Seq is less than the
// argument below. No sequence number reaches ^0, so that value selects all rows.
func versionSpan(a *Address, below uint64) (lower, upper []byte) {
	base := addressKey(nsVersion, a)
	upper = successor(base)
	if below == 0 {
		return upper, upper
	}
	return binary.BigEndian.AppendUint64(bytes.Clone(base), ^below+1), upper
}

// successor returns the smallest key above all keys with prefix b, or nil if there is none.
func successor(b []byte) []byte {
	b = bytes.Clone(b)
	for i := len(b) - 1; i >= 0; i-- {
		if b[i]++; b[i] != 0 {
			return b[:i+1]
		}
	}
	return nil
}

// bucketKey returns the common prefix of all head rows of one kind in one bucket.
func bucketKey(kind RegisterKind, bucket uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{nsHead, byte(kind)}, bucket)
}

// prefixKey returns the common prefix of all head rows whose object key starts with prefix.
func prefixKey(kind RegisterKind, bucket uint64, prefix []byte) []byte {
	b := appendEscaped(bucketKey(kind, bucket), prefix)
	return b[:len(b)-2]
}

func fenceKey(bucket uint64) []byte { return binary.BigEndian.AppendUint64([]byte{nsFence}, bucket) }

func floorKey(partition uint32) []byte {
	return binary.BigEndian.AppendUint32([]byte{nsFloor}, partition)
}

func ceilingKey() []byte { return []byte{nsCeiling} }

func digestKey(slice uint16) []byte {
	return binary.BigEndian.AppendUint16([]byte{nsDigest}, slice)
}

// digestMarker returns the key of the row that marks the digests as complete.
func digestMarker() []byte { return []byte{nsDigest} }

func epochKey(partition uint32) []byte {
	return binary.BigEndian.AppendUint32([]byte{nsEpoch}, partition)
}

// garbageKey returns the key of a garbage row. The keys sort by the time at which the data was
// released.
func garbageKey(at int64, id erasure.DataID) []byte {
	return append(binary.BigEndian.AppendUint64([]byte{nsGarbage}, uint64(at)), id[:]...)
}

// usageKey returns the database key that stores a bucket's usage in one slice of the key hash
// space. The argument gen identifies the usage count that the row belongs to. Bucket 0 selects the
// slice's own row, which stores the usage of the bucket that changed last.
func usageKey(gen byte, slice uint16, bucket uint64) []byte {
	b := binary.BigEndian.AppendUint16(append(make([]byte, 0, 12), nsUsage, gen), slice)
	if bucket != 0 {
		b = binary.BigEndian.AppendUint64(b, bucket)
	}
	return b
}
