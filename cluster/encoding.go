package cluster

import (
	"math"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
)

// This file has the helpers for the encodings that the control plane stores and sends.

// Decoding limits, which prevent a corrupt length from causing a large allocation.
const (
	maxBucketDocument = 1 << 20 // one bucket configuration document
	maxFenceNumbers   = 16 << 20
	maxFieldBytes     = 1 << 30 // any single field, since a field may hold a whole state
	maxPath           = 4096
)

// format is the encoding of all data that the control plane stores or sends.
var format = fields.Format{Op: "cluster.decode", Malformed: errs.Corrupt}

func errMalformed() error { return errs.E(format.Op, format.Malformed, "malformed control-plane data") }

// field is one decoded field. Its value is either an integer or bytes.
type field struct {
	num     fields.Number
	integer uint64
	bytes   []byte
}

// eachField calls visit for each field of b. visit returns false if it does not recognize the
// field.
func eachField(b []byte, visit func(field) (known bool, err error)) error {
	r := fields.Read(&format, b)
	for r.Next() {
		integer, data, supported := r.Value()
		required := r.Num < fields.Optional
		if (required && !supported) || len(data) > maxFieldBytes {
			return errMalformed()
		}
		known, err := visit(field{num: r.Num, integer: integer, bytes: data})
		if err != nil {
			return err
		}
		if !known {
			r.Unknown()
		}
	}
	return r.Err()
}

// appendNumbers appends list as consecutive varints.
func appendNumbers[T uint16 | uint32](b []byte, list []T) []byte {
	for _, v := range list {
		b = protowire.AppendVarint(b, uint64(v))
	}
	return b
}

// decodeNumbers decodes a list of varints. It fails if the list is longer than maxCount, or
// if a value is greater than maxValue.
func decodeNumbers[T uint16 | uint32 | uint64](b []byte, maxCount int, maxValue uint64) (list []T, err error) {
	for len(b) > 0 {
		v, size := protowire.ConsumeVarint(b)
		if size < 0 || v > maxValue || len(list) == maxCount {
			return nil, errMalformed()
		}
		list = append(list, T(v))
		b = b[size:]
	}
	return list, nil
}

// decodeDriveNum converts a decoded integer to a drive number.
func decodeDriveNum(v uint64) (uint16, error) {
	if v > math.MaxUint16 {
		return 0, errMalformed()
	}
	return uint16(v), nil
}

// decodeFixed copies b into the destination slice, and fails if their lengths differ.
func decodeFixed(destination, b []byte) error {
	if len(b) != len(destination) {
		return errMalformed()
	}
	copy(destination, b)
	return nil
}
