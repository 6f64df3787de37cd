package crypt

import (
	"crypto/cipher"
	"errors"
	"io"

	"github.com/ostraka/ostraka/internal/errs"
)

// Encrypter encrypts object data as a stream of segments.
type Encrypter struct {
	key     Key
	context string // already encoded, so that the caller may modify its map
	grid    grid
	header  header
}

// NewEncrypter returns an Encrypter with the given ciphertext segment size. SegmentSize is the
// recommended value.
func NewEncrypter(key Key, c Context, segment int) (*Encrypter, error) {
	const op = "crypt.NewEncrypter"
	g, err := newGrid(op, segment)
	switch {
	case err != nil:
		return nil, err
	case key.secret == nil:
		return nil, errs.E(op, errs.Invalid, "missing encryption key")
	}
	return &Encrypter{key: key, context: c.encode(), grid: g}, nil
}

// StoredSize returns the ciphertext size for size bytes of plaintext.
func (e *Encrypter) StoredSize(size int64) int64 { return e.grid.stored(size) }

// Reader returns the ciphertext of the first size bytes of body, and reads no further. It encrypts
// in place in the caller's buffer, and allocates only if a segment does not fit there. If body ends
// early, the read fails with io.ErrUnexpectedEOF, and the output so far does not decrypt as a
// complete stream. Every call generates a new salt, so no two streams share a key.
func (e *Encrypter) Reader(body io.Reader, size int64) io.Reader {
	r := &encryptReader{grid: e.grid, body: body, left: size}
	if size < 0 || size > e.grid.most() {
		r.err = errs.E("crypt.Encrypt", errs.Invalid, "the data size is outside the range that can be encrypted")
		return r
	}
	e.header = newHeader()
	r.header, r.gcm = e.header, e.key.cipher(e.header.salt(), e.context)
	return r
}

// Header returns the first HeaderSize bytes of the ciphertext from the most recent call to Reader.
// If the caller stores them in the object's record, a range can later be decrypted without reading
// the start of the stream.
func (e *Encrypter) Header() []byte { return e.header[:] }

type encryptReader struct {
	grid   grid
	header header
	gcm    cipher.AEAD
	body   io.Reader
	left   int64 // remaining plaintext bytes
	next   int64 // next segment
	nonce  nonce
	ready  []byte // encrypted bytes in the buffer r.own that the caller has not read yet
	own    []byte
	err    error
}

func (r *encryptReader) Read(p []byte) (int, error) {
	if len(r.ready) == 0 && r.err == nil && len(p) > 0 {
		head, text := 0, r.grid.text()
		if r.next == 0 {
			head, text = HeaderSize, text-HeaderSize
		}
		text = min(text, r.left)
		size := head + int(text) + tagSize
		if len(p) >= size {
			return r.segment(p[:size], head)
		}
		if cap(r.own) < size {
			r.own = make([]byte, size)
		}
		n, _ := r.segment(r.own[:size], head)
		r.ready = r.own[:n]
	}
	if len(r.ready) == 0 {
		return 0, r.err
	}
	n := copy(p, r.ready)
	r.ready = r.ready[n:]
	return n, nil
}

// segment fills p with the next encrypted segment. The first head bytes of p receive the stream
// header.
func (r *encryptReader) segment(p []byte, head int) (int, error) {
	copy(p[:head], r.header[:])
	text := p[head : len(p)-tagSize]
	if _, err := io.ReadFull(r.body, text); err != nil {
		clear(text) // Leave no plaintext in a buffer that is meant for storage.
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		r.err = err
		return 0, err
	}
	r.left -= int64(len(text))
	r.nonce.set(&r.header, r.next, r.left == 0)
	r.gcm.Seal(text[:0], r.nonce[:], text, nil)
	r.next++
	if r.left == 0 {
		r.err = io.EOF
	}
	return len(p), nil
}
