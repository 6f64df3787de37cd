package record

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
)

// fieldTail and fieldAnnotation are the field numbers of Version.Tail and Version.Annotations. They
// can have many entries, so listings omit them.
const fieldTail, fieldAnnotation = 27, 28

// fieldForeignID is the field number of Version.ForeignID.
const fieldForeignID = 30

// fieldSince is the field number of Version.Since. The field is optional: older builds preserve it
// unchanged.
const fieldSince = 1002

// fieldACL is the field number of Version.ACL. The field can be optional because an ACL only grants
// access, so a build that ignores it grants too little, never too much.
const fieldACL = 1003

// fieldEncryption is the field number of Version.Encryption. The field can be optional because the
// version's Data also lists an encryption transform, and that already stops older builds from
// serving ciphertext as content.
const fieldEncryption = 1004

// fieldFirstModTime is the field number of Version.FirstModTime. The field is optional: older builds
// preserve it, and without it a read only fails in a case in which it could have continued.
const fieldFirstModTime = 1005

// fieldWriteOff is the field number of Version.WriteOff. The field is written only from cluster
// version 5. It is optional, so that `ostraka salvage` of an older build can still read the record.
const fieldWriteOff = 1006

// fieldNoncurrentSince is the field number of Version.NoncurrentSince. The field is written only
// from cluster version 6, and is optional for the same reason as fieldWriteOff.
const fieldNoncurrentSince = 1007

// fieldNoncurrentLag is the field number of Version.NoncurrentLag. The field is written only from
// cluster version 7. A build that ignores it protects the version for longer.
const fieldNoncurrentLag = 1008

// fieldConditions is the field number of Version.Conditions. The field is written only from cluster
// version 9, and is optional for the same reason as fieldWriteOff.
const fieldConditions = 1009

// fieldETagIsMD5 is the field number of Version.ETagIsMD5. The field is written only from cluster
// version 9. A build that ignores it computes the digests of a copy again.
const fieldETagIsMD5 = 1010

// Decoder limits. They bound memory and work, and each is far above the values that the rest of the
// system produces.
const (
	MaxKey    = 1024 // bytes of an object key, as in S3
	maxString = 16 << 10
	maxFields = 4096 // headers, metadata entries, tags of one version
	// version rows in one message; each costs sender and receiver about 1 KB
	MaxVersions    = 1 << 21
	maxEntries     = 1 << 16  // entries of a scan page
	MaxDead        = 4096     // entries of State.Dead
	MaxShared      = 4096     // entries of State.Shared, and versions in each entry
	MaxTail        = 1024     // entries of Version.Tail
	MaxAnnotations = 1024     // entries of Version.Annotations
	MaxEvents      = 64       // entries of State.Events
	MaxRing        = 64       // entries of State.Ring that the decoder accepts
	MaxPositions   = 64       // members of a partition
	maxOpaque      = 64 << 10 // bytes of an opaque field, and of a message's optional fields
	maxInline      = 1 << 20  // bytes of an inline shard row
	maxTransforms  = 16
)

// TooManyVersions returns the error for a register that cannot be copied to a drive because its
// version rows do not fit in one message.
func TooManyVersions(op string, a *Address, s *State) error {
	return errs.E(
		op,
		errs.Unavailable,
		fmt.Sprintf("key %q in bucket %d has %d versions, but a repair can copy at most %d versions to a drive; delete old versions", a.Key, a.Bucket, s.Older, MaxVersions),
	)
}

var format = fields.Format{Op: "metadata.decode", Malformed: errs.Corrupt, MaxOptional: maxOpaque}

// Reader is a fields.Reader that also decodes this package's types.
type Reader struct{ fields.Reader }

func Read(b []byte) Reader { return Reader{fields.Read(&format, b)} }

// appendHex appends the string s to one of two fields. The arguments plain and packed are their
// field numbers. If s is exactly 2·size lowercase hexadecimal digits, it is decoded to raw bytes
// and written to the packed field. Otherwise it is written unchanged to the plain field.
func appendHex(b []byte, plain, packed fields.Number, size int, s string) []byte {
	var raw [64]byte
	if len(s) == 2*size && size <= len(raw) {
		if packHex(raw[:size], s) {
			return fields.AppendBytes(b, packed, raw[:size])
		}
	}
	return fields.AppendString(b, plain, s)
}

// packHex decodes the hexadecimal digits of s into raw. It returns false if s contains anything
// other than 0–9 and a–f.
func packHex(raw []byte, s string) bool {
	wrong := byte(0)
	for i := range raw {
		high, low := hexDigit(s[2*i]), hexDigit(s[2*i+1])
		wrong |= high | low
		raw[i] = high<<4 | low
	}
	return wrong < 16
}

func hexDigit(c byte) byte {
	switch {
	case '0' <= c && c <= '9':
		return c - '0'
	case 'a' <= c && c <= 'f':
		return c - 'a' + 10
	}
	return 0xff
}

// hex returns the current field, which must be size bytes long, in hexadecimal. The argument likely
// is the caller's guess at the result; if it is correct, hex returns that string without
// allocating.
func (f *Reader) hex(size int, likely string) string {
	v := f.View(size)
	if len(v) != size {
		f.Fail("ID has the wrong length")
	}
	var room [64]byte
	digits := room[:hex.Encode(room[:], v)]
	if string(digits) == likely {
		return likely
	}
	return string(digits)
}

// PutBallot appends a ballot as a field, unless it is zero.
func PutBallot(b []byte, num fields.Number, v Ballot) []byte {
	if v.IsZero() {
		return b
	}
	b = protowire.AppendTag(b, num, protowire.BytesType)
	b = append(b, byte(protowire.SizeVarint(v.Counter)+8))
	return AppendBallot(b, v)
}

// AppendBallot appends a ballot's field value: a varint counter and eight bytes of proposer.
func AppendBallot(b []byte, v Ballot) []byte {
	return binary.BigEndian.AppendUint64(protowire.AppendVarint(b, v.Counter), v.Proposer)
}

func (f *Reader) Ballot() Ballot {
	v, ok := CutBallot(f.View(18))
	if !ok {
		f.Fail("malformed write sequence number")
	}
	return v
}

// CutBallot is the inverse of AppendBallot.
func CutBallot(b []byte) (v Ballot, ok bool) {
	c, n := protowire.ConsumeVarint(b)
	if n < 0 || len(b) != n+8 {
		return Ballot{}, false
	}
	return Ballot{Counter: c, Proposer: binary.BigEndian.Uint64(b[n:])}, true
}
