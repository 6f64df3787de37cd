package miniovolume

import (
	"iter"

	"github.com/google/uuid"
	"github.com/tinylib/msgp/msgp"
)

// decoder reads MessagePack values. After the first error, it returns zero values. It treats nil as an
// empty value, and allocates no more than the input justifies.
type decoder struct {
	rest []byte
	err  error
}

// next reads one value with a function of package msgp.
func next[T any](d *decoder, read func([]byte) (T, []byte, error)) (value T) {
	switch {
	case d.err != nil:
	case msgp.IsNil(d.rest):
		d.rest = d.rest[1:]
	default:
		var result T
		if result, d.rest, d.err = read(d.rest); d.err == nil {
			return result
		}
	}
	return value
}

func (d *decoder) int() int64 { return next(d, msgp.ReadInt64Bytes) }

// bytes returns a string or a byte array. The result refers to the input.
func (d *decoder) bytes() []byte { return next(d, msgp.ReadMapKeyZC) }

func (d *decoder) uuid() uuid.UUID {
	id, err := uuid.FromBytes(d.bytes())
	if d.err == nil {
		d.err = err
	}
	return id
}

// ints returns an array of at most limit integers.
func (d *decoder) ints(limit uint32) (list []int64) {
	n := next(d, msgp.ReadArrayHeaderBytes)
	if n > limit {
		d.err = msgp.ErrLimitExceeded
	}
	for ; n > 0 && d.err == nil; n-- {
		list = append(list, d.int())
	}
	return list
}

// fields yields the names in a map. It skips each value that the caller does not read.
func (d *decoder) fields() iter.Seq[string] {
	return func(yield func(string) bool) {
		for n := next(d, msgp.ReadMapHeaderBytes); n > 0 && d.err == nil; n-- {
			name := string(d.bytes())
			before := len(d.rest)
			if d.err != nil || !yield(name) {
				return
			}
			if d.err == nil && len(d.rest) == before {
				d.rest, d.err = msgp.Skip(d.rest)
			}
		}
	}
}
