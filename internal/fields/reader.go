package fields

import (
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/ostraka/ostraka/internal/errs"
)

// Format holds the settings that all readers of one package share.
type Format struct {
	Op string // operation name for errors
	// Malformed is the error kind for input that does not parse: errs.Corrupt for stored data,
	// errs.Invalid for received data.
	Malformed errs.Kind
	// MaxOptional limits the total size in bytes of the unknown fields in one message. Zero means
	// no limit.
	MaxOptional int
}

// Reader iterates over the fields of a message:
//
//	r := fields.Read(&format, b)
//	for r.Next() {
//		switch r.Num {
//		case 1:
//			m.Size = r.Uint64()
//		default:
//			r.Unknown()
//		}
//	}
//	return r.Err()
//
// On invalid input, a method returns a zero value and stops the iteration, and Err reports the
// error. Results do not alias the input unless the method's comment says so.
type Reader struct {
	Num Number // number of the current field

	typ      protowire.Type
	value    uint64 // value of a varint or fixed64 field
	raw      []byte // value of a bytes field
	field    []byte // input from the start of the current field
	rest     []byte // input after the current field
	optional int    // bytes of unknown fields so far
	format   *Format
	err      error
}

// Read returns a Reader for the message b.
func Read(f *Format, b []byte) Reader { return Reader{format: f, rest: b} }

// Next advances to the next field. It returns false at the end of the message or after an error.
func (r *Reader) Next() bool {
	if r.err != nil || len(r.rest) == 0 {
		return false
	}
	// Fast path: most fields have a one-byte tag, followed by a one-byte value or length.
	if b := r.rest; len(b) >= 2 && b[0]|b[1] < 0x80 && b[0] >= 8 {
		r.Num, r.typ, r.field = Number(b[0]>>3), protowire.Type(b[0]&7), b
		switch end := 2 + int(b[1]); {
		case r.typ == protowire.VarintType:
			r.value, r.raw, r.rest = uint64(b[1]), nil, b[2:]
			return true
		case r.typ == protowire.BytesType && end <= len(b):
			r.value, r.raw, r.rest = 0, b[2:end], b[end:]
			return true
		}
	}
	return r.next()
}

// next is the slow path of Next.
func (r *Reader) next() bool {
	num, typ, n := protowire.ConsumeTag(r.rest)
	if n < 0 {
		r.Fail("malformed tag")
		return false
	}
	r.Num, r.typ, r.value, r.raw, r.field = num, typ, 0, nil, r.rest
	value, n := r.rest[n:], 0
	switch typ {
	case protowire.VarintType:
		r.value, n = protowire.ConsumeVarint(value)
	case protowire.BytesType:
		r.raw, n = protowire.ConsumeBytes(value)
	case protowire.Fixed64Type:
		r.value, n = protowire.ConsumeFixed64(value)
	case protowire.Fixed32Type:
		_, n = protowire.ConsumeFixed32(value)
	default:
		r.Fail("unknown wire type")
		return false
	}
	if n < 0 {
		r.Fail("malformed field")
		return false
	}
	r.rest = value[n:]
	return true
}

// Err returns the first error. Its kind is Format.Malformed, or errs.Unsupported for an unknown
// mandatory field.
func (r *Reader) Err() error { return r.err }

// Fail stops the iteration with an error of kind Format.Malformed, unless there already is an
// error.
func (r *Reader) Fail(msg string) {
	if r.err == nil {
		r.err = errs.E(r.format.Op, r.format.Malformed, msg)
	}
}

// FailWith stops the iteration with err, unless err is nil or there already is an error.
func (r *Reader) FailWith(err error) {
	if r.err == nil {
		r.err = err
	}
}

// Unknown skips a field that the caller does not recognize. If the field is mandatory, it stops the
// iteration with an error.
func (r *Reader) Unknown() {
	if r.err != nil {
		return
	}
	if r.Num < Optional {
		r.err = errs.E(r.format.Op, errs.Unsupported, "the data contains a mandatory field that this version of Ostraka does not support")
		return
	}
	r.optional += len(r.Whole())
	if most := r.format.MaxOptional; most > 0 && r.optional > most {
		r.Fail("too many optional fields")
	}
}

// Whole returns the encoding of the current field, including its tag. The result aliases the input.
func (r *Reader) Whole() []byte {
	return r.field[: len(r.field)-len(r.rest) : len(r.field)-len(r.rest)]
}

// Keep is like Unknown, but also appends the field's encoding to extra, so that it can be written
// back.
func (r *Reader) Keep(extra []byte) []byte {
	if r.Unknown(); r.err != nil {
		return extra
	}
	return append(extra, r.Whole()...)
}

func (r *Reader) is(t protowire.Type) bool {
	if r.typ != t {
		r.Fail("unexpected wire type")
	}
	return r.typ == t
}

// Uint returns the field as an integer. It fails if the value exceeds the given maximum.
func (r *Reader) Uint(most uint64) uint64 {
	if !r.is(protowire.VarintType) {
		return 0
	}
	if r.value > most {
		r.Fail("number out of range")
		return 0
	}
	return r.value
}

// Uint8 returns the field as a uint8. It fails if the value is out of range.
func (r *Reader) Uint8() uint8 { return uint8(r.Uint(1<<8 - 1)) }

// Uint16 returns the field as a uint16. It fails if the value is out of range.
func (r *Reader) Uint16() uint16 { return uint16(r.Uint(1<<16 - 1)) }

// Uint32 returns the field as a uint32. It fails if the value is out of range.
func (r *Reader) Uint32() uint32 { return uint32(r.Uint(1<<32 - 1)) }

// Uint64 returns the field as a uint64.
func (r *Reader) Uint64() uint64 { return r.Uint(1<<64 - 1) }

// Int63 returns the field as a non-negative int64. It fails if the value is out of range.
func (r *Reader) Int63() int64 { return int64(r.Uint(1<<63 - 1)) }

// Bool returns the field as a boolean.
func (r *Reader) Bool() bool { return r.Uint(1) == 1 }

// Fixed returns the value of a fixed64 field.
func (r *Reader) Fixed() uint64 {
	if !r.is(protowire.Fixed64Type) {
		return 0
	}
	return r.value
}

// View returns the field's bytes without copying them. It fails if there are more than limit.
func (r *Reader) View(limit int) []byte {
	if !r.is(protowire.BytesType) {
		return nil
	}
	if len(r.raw) > limit {
		r.Fail("field too long")
		return nil
	}
	return r.raw
}

// Bytes returns a copy of the field's bytes, or nil if the field is empty. It fails if the field is
// longer than limit bytes.
func (r *Reader) Bytes(limit int) []byte {
	v := r.View(limit)
	if len(v) == 0 {
		return nil
	}
	return append(make([]byte, 0, len(v)), v...)
}

// AnyBytes is like Bytes, but never returns nil. Use it for fields whose presence is significant.
func (r *Reader) AnyBytes(limit int) []byte { return append([]byte{}, r.View(limit)...) }

// String returns the field as a string of at most limit bytes. It does not validate UTF-8.
func (r *Reader) String(limit int) string { return string(r.View(limit)) }

// ID returns the field as a 16-byte ID.
func (r *Reader) ID() (id [16]byte) {
	if v := r.View(16); copy(id[:], v) != 16 {
		r.Fail("ID has the wrong length")
	}
	return id
}

// Value returns the field's integer or bytes, for formats that allow either type. The bytes alias
// the input. ok is false if the field has any other type.
func (r *Reader) Value() (u uint64, b []byte, ok bool) {
	if r.typ != protowire.VarintType && r.typ != protowire.BytesType {
		return 0, nil, false
	}
	return r.value, r.raw, true
}

// Message calls parse with the encoded nested message that the current field contains. The slice
// passed to parse aliases the input.
func (r *Reader) Message(parse func([]byte) error) {
	if r.is(protowire.BytesType) {
		r.FailWith(parse(r.raw))
	}
}

// Room reports whether another entry may be added to a list, given the list's current length and
// its limit. If the list is full, Room also stops the iteration with an error.
func (r *Reader) Room(have, limit int) bool {
	if have >= limit {
		r.Fail("list too long")
	}
	return have < limit
}

// Uints returns the current field of r as a list of at most limit numbers, or nil if the list is
// empty.
func Uints[T uint16 | uint32 | uint64](r *Reader, limit int) (list []T) {
	for b := r.View(len(r.raw)); len(b) > 0; {
		v, n := protowire.ConsumeVarint(b)
		switch {
		case n < 0:
			r.Fail("malformed list")
			return nil
		case v != uint64(T(v)):
			r.Fail("number out of range")
			return nil
		case !r.Room(len(list), limit):
			return nil
		}
		list, b = append(list, T(v)), b[n:]
	}
	return list
}
