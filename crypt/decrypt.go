package crypt

import (
	"bytes"
	"crypto/cipher"
	"errors"
	"fmt"
	"io"

	"github.com/ostraka/ostraka/internal/errs"
)

// Decrypter decrypts arbitrary ranges of an encrypted stream. It is safe for concurrent use.
type Decrypter struct {
	grid   grid
	header header
	gcm    cipher.AEAD
	size   int64

	// Buffers, if set, provides the buffer in which each writer holds a few segments. The writer's
	// Close method calls the returned free function. If Buffers is nil, buffers are allocated on
	// the heap.
	Buffers func(size int) (b []byte, free func())
}

// NewDecrypter returns a Decrypter for a stream with size bytes of plaintext. The key, context and
// segment size must be those used for encryption, and header is the stream's first HeaderSize
// bytes. A mismatch is detected only when a segment is decrypted.
func NewDecrypter(key Key, c Context, segment int, header []byte, size int64) (*Decrypter, error) {
	const op = "crypt.NewDecrypter"
	g, err := newGrid(op, segment)
	switch {
	case err != nil:
		return nil, err
	case key.secret == nil:
		return nil, errs.E(op, errs.Invalid, "missing decryption key")
	case len(header) != HeaderSize || header[0] != HeaderSize || size < 0 || size > g.most():
		return nil, errs.E(op, errs.Corrupt, "the encrypted data has an invalid header or size")
	}
	d := &Decrypter{grid: g, size: size}
	copy(d.header[:], header)
	d.gcm = key.cipher(d.header.salt(), c.encode())
	return d, nil
}

// StoredSize returns the size of the ciphertext.
func (d *Decrypter) StoredSize() int64 { return d.grid.stored(d.size) }

// Span returns the ciphertext range, in whole segments, that is needed to decrypt n bytes at offset
// off. If n is 0, it returns the segment at off, so that an empty stream can be verified too.
func (d *Decrypter) Span(off, n int64) (from, length int64) {
	first, last := d.segments(off, n)
	from = first * int64(d.grid)
	return from, d.end(last) - from
}

func (d *Decrypter) segments(off, n int64) (first, last int64) {
	first = d.grid.at(min(off, max(d.size-1, 0)))
	return first, max(first, d.grid.at(off+n-1))
}

// end returns the offset at which a segment ends in the ciphertext.
func (d *Decrypter) end(segment int64) int64 {
	return min((segment+1)*int64(d.grid), d.StoredSize())
}

// Writer returns a writer that accepts the ciphertext of Span(off, n), in order and in pieces of
// any size, and writes the n bytes of plaintext to w. It writes no part of a segment before the
// whole segment is authenticated, and never modifies its input. Close releases the buffer, and
// fails if the input was incomplete.
func (d *Decrypter) Writer(w io.Writer, off, n int64) io.WriteCloser {
	r := &decryptWriter{d: d, w: w}
	if off < 0 || n < 0 || off > d.size-n {
		r.err = errs.E("crypt.Decrypt", errs.Invalid, "the range is outside the object")
		return r
	}
	r.next, r.last = d.segments(off, n)
	r.skip, r.left = off-d.grid.begin(r.next), n
	return r
}

// The constant together is the number of plaintext bytes that are collected for one write, because
// large network writes are cheaper.
const together = 1 << 20

// WriteSizer is a destination of plaintext that chooses how much is collected for one write.
type WriteSizer interface {
	// WriteSize returns the size of the buffer in bytes. It is called again after each write, and may
	// then return more.
	WriteSize() int
}

type decryptWriter struct {
	d     *Decrypter
	w     io.Writer
	next  int64 // next segment
	last  int64 // last segment of the range
	skip  int64 // plaintext bytes of the next segment that precede the range
	left  int64 // bytes of the range that are not verified yet
	nonce nonce
	// buf[begin:end] is verified plaintext that has not been written yet. It is followed in buf by
	// the start of the next segment's ciphertext, whose length is stored in the field have.
	buf              []byte
	begin, end, have int
	free             func()
	err              error
}

func (w *decryptWriter) Write(p []byte) (done int, err error) {
	for done < len(p) && w.err == nil {
		if w.next > w.last {
			w.err = errs.E("crypt.Decrypt", errs.Internal, "internal error: more encrypted data was read than the requested byte range needs")
			break
		}
		size := int(w.d.end(w.next) - w.next*int64(w.d.grid))
		if w.have == 0 && w.end+size > len(w.buf) {
			if w.err = w.flush(); w.err != nil {
				break
			}
			w.growBuffer()
		}
		stored := p[done:]
		if w.have == 0 && len(stored) >= size {
			stored = stored[:size]
			done += size
		} else {
			n := copy(w.buf[w.end+w.have:w.end+size], stored)
			w.have, done = w.have+n, done+n
			if w.have < size {
				break
			}
			stored, w.have = w.buf[w.end:w.end+size], 0
		}
		w.err = w.open(stored)
	}
	return done, w.err
}

// growBuffer replaces the buffer, which must be empty, if a larger one is wanted.
func (w *decryptWriter) growBuffer() {
	size := together
	if s, ok := w.w.(WriteSizer); ok {
		size = s.WriteSize()
	}
	if size = int(min(max(int64(w.d.grid), int64(size)), w.d.end(w.last)-w.next*int64(w.d.grid))); size <= len(w.buf) {
		return
	}
	if w.free != nil {
		w.free()
	}
	if w.d.Buffers == nil {
		w.buf = make([]byte, size)
		return
	}
	w.buf, w.free = w.d.Buffers(size)
}

// open decrypts and authenticates the next segment, and flushes at the end of the range.
func (w *decryptWriter) open(stored []byte) error {
	head := 0
	if w.next == 0 {
		head = HeaderSize
	}
	w.nonce.set(&w.d.header, w.next, w.next == w.d.grid.count(w.d.size)-1)
	// If the ciphertext is in the buffer, this decrypts it in place.
	at := w.end + head
	text, err := w.d.gcm.Open(w.buf[at:at], w.nonce[:], stored[head:], nil)
	if err != nil || !bytes.Equal(stored[:head], w.d.header[:head]) {
		err = errs.As("crypt.Decrypt", errs.Corrupt, fmt.Errorf("cannot decrypt segment %d: the data is damaged, or the key or encryption context is wrong", w.next))
		if e := w.flush(); e != nil {
			return e
		}
		return err
	}
	if w.begin == w.end { // Only the first segment of a range has bytes to skip.
		w.begin = at + int(w.skip)
	}
	n := min(int64(len(text))-w.skip, w.left)
	w.end = at + int(w.skip+n)
	w.next, w.skip, w.left = w.next+1, 0, w.left-n
	if w.left > 0 {
		return nil
	}
	return w.flush()
}

// flush writes the verified plaintext.
func (w *decryptWriter) flush() error {
	text := w.buf[w.begin:w.end]
	w.begin, w.end = 0, 0
	if len(text) == 0 {
		return nil
	}
	n, err := w.w.Write(text)
	if err == nil && n < len(text) {
		err = io.ErrShortWrite
	}
	return err
}

func (w *decryptWriter) Close() error {
	if w.err == nil && w.next <= w.last {
		w.err = errors.Join(w.flush(), errs.E("crypt.Decrypt", errs.Incomplete, "the encrypted data is truncated"))
	}
	if w.free != nil {
		w.free()
		w.free = nil
	}
	w.buf = nil
	return w.err
}
