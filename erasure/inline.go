package erasure

import (
	"fmt"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/ostraka/ostraka/internal/errs"
)

const (
	// InlineOverhead is the size of an inline row's header, which precedes the ⌈size/k⌉ payload
	// bytes.
	InlineOverhead = 24

	inlineVersion        = 1
	inlineKnownMandatory = 0 // the mandatory flags that this build supports
)

// Offsets of the fields in an inline row's header. The package comment describes the format.
const (
	inlineVersionAt   = 0
	inlineMandatoryAt = 1
	inlineIndexAt     = 3
	inlineDataAt      = 4
	inlineParityAt    = 5
	inlineReservedAt  = 6 // two bytes, which must be zero
	inlineSumAt       = 8
)

// EncodeInline is like Coders.EncodeInline, but does not cache the codec. Creating the codec costs
// about a microsecond per call.
func EncodeInline(p Profile, id DataID, body []byte) ([][]byte, error) {
	return new(Coders).EncodeInline(p, id, body)
}

// DecodeInline is like Coders.DecodeInline, but does not cache the codec.
func DecodeInline(p Profile, id DataID, size int64, rows [][]byte) (body []byte, damaged []int, err error) {
	return new(Coders).DecodeInline(p, id, size, rows)
}

// RebuildInline is like Coders.RebuildInline, but does not cache the codec.
func RebuildInline(p Profile, id DataID, size int64, rows [][]byte, missing []int) (map[int][]byte, error) {
	return new(Coders).RebuildInline(p, id, size, rows, missing)
}

// EncodeInline encodes a small object into n rows for the metadata database. The rows share one
// allocation and do not alias body. Errors are of kind errs.Invalid.
func (c *Coders) EncodeInline(p Profile, id DataID, body []byte) ([][]byte, error) {
	const op = "erasure.EncodeInline"
	if !p.Valid() || len(body) > ChunkSize {
		return nil, errs.E(op, errs.Invalid,
			fmt.Sprintf("internal error: cannot store %d bytes as a small object with erasure profile %s", len(body), p))
	}

	n := p.N()
	k := int(p.Data)
	payloadLen := (len(body) + k - 1) / k
	rowLen := InlineOverhead + payloadLen
	mem := make([]byte, n*rowLen)
	rows := make([][]byte, n)
	shards := make([][]byte, n)
	for j := range rows {
		rows[j] = mem[j*rowLen : (j+1)*rowLen : (j+1)*rowLen]
		shards[j] = rows[j][InlineOverhead:]
		if j < k {
			copy(shards[j], body[min(j*payloadLen, len(body)):])
		}
	}

	if err := c.encode(p, shards); err != nil {
		return nil, errs.Wrap(op, err)
	}
	for j := range rows {
		finishInline(rows[j][:InlineOverhead], shards[j], p, id, int64(len(body)), j)
	}
	return rows, nil
}

// DecodeInline decodes the data from at least k of its n rows. A nil row is missing. Rows that fail
// verification also count as missing, and the second result lists their indices. If k is 1, the
// returned data aliases one of the rows.
//
// With fewer than k good rows, DecodeInline fails. The error is errs.Corrupt if the good and
// damaged rows together number at least k. Otherwise it is errs.Unavailable, because more rows may
// still arrive.
func (c *Coders) DecodeInline(p Profile, id DataID, size int64, rows [][]byte) (body []byte, damaged []int, err error) {
	const op = "erasure.DecodeInline"
	shards, damaged, err := openInline(op, p, id, size, rows)
	if err != nil {
		return nil, damaged, err
	}

	k := int(p.Data)
	if k == 1 {
		i := slices.IndexFunc(shards, func(s []byte) bool { return s != nil })
		return shards[i][:size:size], damaged, nil
	}

	payloadLen := int(size+int64(k)-1) / k
	body = make([]byte, k*payloadLen)
	required := make([]bool, len(shards))
	for j := range k {
		part := body[j*payloadLen : (j+1)*payloadLen : (j+1)*payloadLen]
		if shards[j] != nil {
			copy(part, shards[j])
			continue
		}
		shards[j] = part[:0] // The codec decodes into the capacity of an empty shard.
		required[j] = true
	}
	if payloadLen > 0 && slices.Contains(required, true) {
		if err := c.reconstruct(p, shards, required); err != nil {
			return nil, damaged, errs.Wrap(op, err)
		}
	}
	return body[:size], damaged, nil
}

// RebuildInline computes the rows of the missing indices from at least k others. Errors are those
// of DecodeInline.
func (c *Coders) RebuildInline(p Profile, id DataID, size int64, rows [][]byte, missing []int) (map[int][]byte, error) {
	const op = "erasure.RebuildInline"
	shards, _, err := openInline(op, p, id, size, rows)
	if err != nil {
		return nil, err
	}

	payloadLen := int(size+int64(p.Data)-1) / int(p.Data)
	out := make(map[int][]byte, len(missing))
	required := make([]bool, len(shards))
	for _, j := range missing {
		if j < 0 || j >= len(shards) {
			return nil, errs.E(op, errs.Invalid, fmt.Sprintf("invalid shard index %d for profile %s", j, p))
		}
		row := make([]byte, InlineOverhead+payloadLen)
		out[j] = row
		if shards[j] != nil {
			copy(row[InlineOverhead:], shards[j])
			continue
		}
		shards[j] = row[InlineOverhead:InlineOverhead] // The codec decodes into the capacity.
		required[j] = true
	}
	if payloadLen > 0 && slices.Contains(required, true) {
		if err := c.reconstruct(p, shards, required); err != nil {
			return nil, errs.Wrap(op, err)
		}
	}
	for j, row := range out {
		finishInline(row[:InlineOverhead], row[InlineOverhead:], p, id, size, j)
	}
	return out, nil
}

// EncodeCopy returns row 0 of a small object that is stored as full copies (a profile with one data
// shard). CopyInline derives the other rows from it.
func EncodeCopy(p Profile, id DataID, body []byte) ([]byte, error) {
	if !p.Valid() || p.Data != 1 || len(body) > ChunkSize {
		return nil, errs.E("erasure.EncodeCopy", errs.Invalid,
			fmt.Sprintf("internal error: cannot store %d bytes as full copies with erasure profile %s", len(body), p))
	}
	row := make([]byte, InlineOverhead+len(body))
	copy(row[InlineOverhead:], body)
	finishInline(row[:InlineOverhead], row[InlineOverhead:], p, id, int64(len(body)), 0)
	return row, nil
}

// CopyInline derives the row with the given index from any other row of the same object. The object
// must be stored as full copies, which is the case if its profile has one data shard. CopyInline
// returns the new row's header (InlineOverhead bytes) and its payload. The payload aliases the
// input row. Errors are those of VerifyInline.
func CopyInline(p Profile, id DataID, size int64, index int, row []byte) (head, payload []byte, err error) {
	sourceIndex := index
	if len(row) >= InlineOverhead && p.Data == 1 {
		sourceIndex = int(row[inlineIndexAt])
	}
	if err := VerifyInline(p, id, size, sourceIndex, row); err != nil {
		return nil, nil, err
	}

	head = row[:InlineOverhead:InlineOverhead]
	payload = row[InlineOverhead:]
	if sourceIndex == index {
		return head, payload, nil
	}
	if index < 0 || index >= p.N() {
		return nil, nil, errs.E("erasure.CopyInline", errs.Invalid,
			fmt.Sprintf("internal error: shard index %d is out of range for erasure profile %s", index, p))
	}
	head = make([]byte, InlineOverhead)
	finishInline(head, payload, p, id, size, index)
	return head, payload, nil
}

// VerifyInline checks that row is intact, belongs to the data with the given ID, and has the given
// shard index. It returns errs.Corrupt on a mismatch, and errs.Unsupported for a newer format.
func VerifyInline(p Profile, id DataID, size int64, index int, row []byte) error {
	const op = "erasure.VerifyInline"
	if !p.Valid() || size < 0 || index < 0 || index >= p.N() {
		return errs.E(op, errs.Invalid,
			fmt.Sprintf("internal error: invalid shard of a small object (index %d, %d bytes, erasure profile %s)", index, size, p))
	}

	payloadLen := (size + int64(p.Data) - 1) / int64(p.Data)
	if int64(len(row)) != InlineOverhead+payloadLen {
		return errs.E(op, errs.Corrupt, "a shard of a small object has the wrong length")
	}
	if getSum(row[inlineSumAt:]) != inlineSum(row[:InlineOverhead], row[InlineOverhead:], id, size) {
		return errs.E(op, errs.Corrupt, "checksum mismatch in a shard of a small object")
	}

	version := row[inlineVersionAt]
	flags := row[inlineMandatoryAt]
	if version != inlineVersion || flags&^inlineKnownMandatory != 0 {
		return errs.E(op, errs.Unsupported,
			fmt.Sprintf("a shard of a small object has unsupported version %d or flags %#x", version, flags))
	}
	isExpectedShard := int(row[inlineIndexAt]) == index && row[inlineDataAt] == p.Data && row[inlineParityAt] == p.Parity
	if !isExpectedShard || le.Uint16(row[inlineReservedAt:]) != 0 {
		return errs.E(op, errs.Corrupt, "a shard of a small object has the header of another shard")
	}
	return nil
}

// openInline verifies rows and returns their payloads by shard index, with nil for each missing or
// damaged row. It also returns the indices of the damaged rows.
func openInline(op string, p Profile, id DataID, size int64, rows [][]byte) (shards [][]byte, damaged []int, err error) {
	if !p.Valid() || size < 0 || size > ChunkSize || len(rows) != p.N() {
		return nil, nil, errs.E(op, errs.Invalid,
			fmt.Sprintf("internal error: cannot decode a small object (%d shards, %d bytes, erasure profile %s)", len(rows), size, p))
	}

	shards = make([][]byte, len(rows))
	good := 0
	for j, row := range rows {
		if row == nil {
			continue
		}
		if e := VerifyInline(p, id, size, j, row); e != nil {
			damaged = append(damaged, j)
			err = e
			continue
		}
		shards[j] = row[InlineOverhead:]
		good++
	}
	if good >= int(p.Data) {
		return shards, slices.Clip(damaged), nil
	}

	kind := errs.Unavailable
	if good+len(damaged) >= int(p.Data) {
		kind = errs.Corrupt
	}
	if err == nil {
		err = fmt.Errorf("only %d of %d shards are intact, and %d are required", good, len(rows), p.Data)
	}
	return nil, damaged, errs.As(op, kind, err)
}

// finishInline writes the header of an inline row, including the checksum of its payload.
func finishInline(head, payload []byte, p Profile, id DataID, size int64, index int) {
	clear(head)
	head[inlineVersionAt] = inlineVersion
	head[inlineIndexAt] = uint8(index)
	head[inlineDataAt] = p.Data
	head[inlineParityAt] = p.Parity
	putSum(head[inlineSumAt:], inlineSum(head, payload, id, size))
}

// inlineSum returns the checksum of the payload. Its seed covers the data ID, the size of the
// object and the first 8 bytes of the header.
func inlineSum(head, payload []byte, id DataID, size int64) xxh3.Uint128 {
	var b [32]byte
	copy(b[:], id[:])
	le.PutUint64(b[16:], uint64(size))
	copy(b[24:], head[:8])
	return xxh3.Hash128Seed(payload, xxh3.Hash(b[:]))
}
