// Package md5lanes computes the MD5 of several streams in parallel on one core. Each step of MD5
// depends on the previous one, which leaves most of a core idle. Hashing two streams together
// therefore takes barely longer than hashing one. With vector registers, the same is true of eight
// streams.
package md5lanes

import (
	"crypto/md5" // S3 uses MD5 for ETags, not for security.
	"encoding"
	"encoding/binary"
	"hash"
	"slices"
)

// MaxLanes is the largest value that Lanes returns.
const MaxLanes = 8

// atOnce is the number of blocks hashed between preemption points, as in crypto/md5.
const atOnce = 1024

// Piece is data to be written to a crypto/md5 hash.
type Piece struct {
	Hash  hash.Hash
	Bytes []byte
}

// Write writes each piece to its hash. The hashes must be distinct.
func Write(pieces []Piece) {
	for some := range slices.Chunk(pieces, MaxLanes) {
		if len(some) > 1 && Lanes(len(some)) > 1 {
			write(some, blocks)
			continue
		}
		for _, p := range some {
			p.Hash.Write(p.Bytes)
		}
	}
}

// body is a piece that is being hashed.
type body struct {
	state
	p []byte // remaining data
}

// write implements Write for up to MaxLanes pieces. While at least two pieces have whole blocks
// left, it hashes them in parallel with the add function. The remaining bytes are written to each
// hash normally.
func write(pieces []Piece, add func(bodies []*body, n int)) {
	bodies := make([]body, len(pieces))
	going := make([]*body, 0, MaxLanes)
	for i, p := range pieces {
		bodies[i].p = p.Bytes
		if len(p.Bytes) >= md5.BlockSize && bodies[i].load(p.Hash) {
			going = append(going, &bodies[i])
		}
	}
	for len(going) > 1 {
		n := atOnce
		for _, b := range going {
			n = min(n, len(b.p)/md5.BlockSize)
		}
		add(going, n)
		for _, b := range going {
			b.blocks, b.p = b.blocks+uint64(n), b.p[n*md5.BlockSize:]
		}
		going = slices.DeleteFunc(going, func(b *body) bool { return len(b.p) < md5.BlockSize })
	}
	for i, p := range pieces {
		if len(bodies[i].p) < len(p.Bytes) {
			bodies[i].store(p.Hash)
		}
		p.Hash.Write(bodies[i].p)
	}
}

// state is the state of an MD5 hash at a block boundary.
type state struct {
	sum    [4]uint32
	blocks uint64
	// raw is the crypto/md5 encoding: magic, state, partial block and total length.
	raw [4 + md5.Size + md5.BlockSize + 8]byte
}

// load copies the state of h. It returns false if h is not at a block boundary or uses an unknown
// encoding.
func (s *state) load(h hash.Hash) bool {
	m, ok := h.(encoding.BinaryAppender)
	if !ok {
		return false
	}
	b, err := m.AppendBinary(s.raw[:0])
	if err != nil || len(b) != len(s.raw) || string(b[:4]) != "md5\x01" {
		return false
	}
	for i := range s.sum {
		s.sum[i] = binary.BigEndian.Uint32(b[4+4*i:])
	}
	size := binary.BigEndian.Uint64(b[len(b)-8:])
	s.blocks = size / md5.BlockSize
	return size%md5.BlockSize == 0
}

func (s *state) store(h hash.Hash) {
	for i, v := range s.sum {
		binary.BigEndian.PutUint32(s.raw[4+4*i:], v)
	}
	binary.BigEndian.PutUint64(s.raw[len(s.raw)-8:], s.blocks*md5.BlockSize)
	if err := h.(encoding.BinaryUnmarshaler).UnmarshalBinary(s.raw[:]); err != nil {
		panic(err) // crypto/md5 produced this encoding.
	}
}
