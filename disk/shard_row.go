package disk

import (
	"encoding/binary"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/metadata"
)

// nsShard is the first byte of the shard row keys in the metadata database.
const nsShard = metadata.ShardNamespace

// shardKeyLen is the length of a shard row's key: namespace, data ID and big-endian chunk number.
const shardKeyLen = 1 + 16 + 4

func shardKey(id erasure.DataID, chunk uint32) []byte {
	b := make([]byte, 0, shardKeyLen)
	b = append(b, nsShard)
	b = append(b, id[:]...)
	return binary.BigEndian.AppendUint32(b, chunk)
}

func parseShardKey(b []byte) (id erasure.DataID, chunk uint32, ok bool) {
	if len(b) != shardKeyLen || b[0] != nsShard {
		return id, 0, false
	}
	copy(id[:], b[1:17])
	return id, binary.BigEndian.Uint32(b[17:]), true
}

// ShardRow records that a shard is present on this drive, complete and durable. The metadata
// consensus protocol counts a shard only if its row exists. The exception is a file row with Size 0;
// see isRemnant.
type ShardRow struct {
	ID     erasure.ShardID
	Inline []byte // the inline shard, or nil if the shard is in a file or a pack
	Size   int64  // bytes stored
	// Address identifies the metadata record (register) that the data belongs to, as far as it is
	// known. For chunk 0 it comes from the Persist request. For later chunks it is derived from the
	// owner stored in the shard file.
	Address   metadata.Address
	Persisted time.Time // by this drive's clock
	// Profile and BodySize describe the object data of an inline shard, so that the shard can be
	// verified on its own.
	Profile  erasure.Profile
	BodySize int64

	at extent // set if the shard is in a pack
}

// isPacked reports whether r is not nil and describes an entry of a pack.
func (r *ShardRow) isPacked() bool { return r != nil && r.at.pack != 0 }

// isFile reports whether r is not nil and describes a shard file.
func (r *ShardRow) isFile() bool { return r != nil && r.Inline == nil && !r.isPacked() }

func (r *ShardRow) placed() placed { return placed{r.at, r.ID} }

// isRemnant reports whether the row describes a damaged file that was found without a row. The file
// may be a torn upload, so it is only a source of intact blocks, and never counts as stored.
func (r *ShardRow) isRemnant() bool { return r.Inline == nil && r.Size == 0 }

// Field numbers of a shard row. Readers must reject unknown fields numbered below 1000.
const (
	rowIndex     = 1
	rowSize      = 2
	rowPersisted = 3
	rowKind      = 4
	rowBucket    = 5
	rowKey       = 6
	rowUpload    = 7
	rowPart      = 8
	rowData      = 9
	rowParity    = 10
	rowBodySize  = 11
	rowInline    = 12
	rowPack      = 13
	rowOffset    = 14 // in pages
	rowLength    = 15 // in pages
)

func (r *ShardRow) appendTo(b []byte) []byte { return append(r.appendBefore(b), r.Inline...) }

// appendBefore appends the encoded row to b, except for the contents of r.Inline, which form the
// end of the encoding.
func (r *ShardRow) appendBefore(b []byte) []byte {
	// The index is written even if it is zero, so that an encoded row is never empty.
	b = fields.AppendAnyUint(b, rowIndex, uint64(r.ID.Index))
	b = fields.AppendUint(b, rowSize, uint64(r.Size))
	if !r.Persisted.IsZero() { // UnixNano is undefined for the zero time.
		b = fields.AppendUint(b, rowPersisted, uint64(r.Persisted.UnixNano()))
	}
	b = fields.AppendUint(b, rowKind, uint64(r.Address.Kind))
	b = fields.AppendUint(b, rowBucket, r.Address.Bucket)
	b = fields.AppendBytes(b, rowKey, r.Address.Key)
	b = fields.AppendID(b, rowUpload, r.Address.Upload)
	b = fields.AppendUint(b, rowPart, uint64(r.Address.Part))
	b = fields.AppendUint(b, rowData, uint64(r.Profile.Data))
	b = fields.AppendUint(b, rowParity, uint64(r.Profile.Parity))
	b = fields.AppendUint(b, rowBodySize, uint64(r.BodySize))
	if r.Inline != nil {
		b = fields.AppendLength(b, rowInline, len(r.Inline))
	}
	b = fields.AppendUint(b, rowPack, r.at.pack)
	b = fields.AppendUint(b, rowOffset, uint64(r.at.offset/page))
	return fields.AppendUint(b, rowLength, uint64(r.at.length/page))
}

var rowFormat = fields.Format{Op: "disk.ShardRow", Malformed: errs.Corrupt}

// unmarshal decodes a row. The caller takes the data ID and the chunk number from the row's key.
// r.Inline aliases b; no other field does.
func (r *ShardRow) unmarshal(id erasure.DataID, chunk uint32, b []byte) error {
	*r = ShardRow{ID: erasure.ShardID{Data: id, Chunk: chunk}}
	var last fields.Number
	f := fields.Read(&rowFormat, b)
	for f.Next() {
		if f.Num <= last && f.Num < fields.Optional {
			f.Fail("the fields of the encoded data are out of order or repeated")
		}
		last = f.Num
		switch f.Num {
		case rowIndex:
			r.ID.Index = f.Uint8()
		case rowSize:
			r.Size = int64(f.Uint64())
		case rowPersisted:
			if v := f.Uint64(); v != 0 { // A value of 0 is never encoded, so treat it as unset.
				r.Persisted = time.Unix(0, int64(v))
			}
		case rowKind:
			r.Address.Kind = metadata.RegisterKind(f.Uint8())
		case rowBucket:
			r.Address.Bucket = f.Uint64()
		case rowKey:
			r.Address.Key = f.Bytes(len(b))
		case rowUpload:
			r.Address.Upload = f.ID()
		case rowPart:
			r.Address.Part = f.Uint32()
		case rowData:
			r.Profile.Data = f.Uint8()
		case rowParity:
			r.Profile.Parity = f.Uint8()
		case rowBodySize:
			r.BodySize = int64(f.Uint64())
		case rowInline:
			r.Inline = f.View(len(b))
		case rowPack:
			r.at.pack = f.Uint64()
		case rowOffset:
			r.at.offset = int64(f.Uint32()) * page
		case rowLength:
			r.at.length = int64(f.Uint32()) * page
		default:
			f.Unknown()
		}
	}
	if last == 0 {
		f.Fail("a shard's metadata entry is empty")
	}
	if r.Inline != nil && r.at != (extent{}) {
		f.Fail("a shard's metadata entry has both inline data and a position in a pack")
	}
	return f.Err()
}
