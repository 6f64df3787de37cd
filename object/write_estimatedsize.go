package object

import (
	"encoding/binary"
	"errors"
	"io"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// This file handles uploads whose length is only approximately known in advance, such as the file
// in a browser form, which may be followed by other fields. Shard files are created for a fixed
// size, so the caller estimates one (PutOptions.Guessed), usually correctly. If the data is
// shorter, it is padded with zeros. If it is longer, the last bytes are stored in the record. The
// correction is recorded as a transform, so that a reader that does not support it cannot mistake
// the stored bytes for the object.

// TransformEnding is the kind of the transform that corrects an estimated size. It is always first
// in the list. Its Params are the number of padding zeros as a varint, followed by the trailing
// bytes that are not in the shards.
const TransformEnding = 2

// MaxShorter and MaxLonger are the most bytes by which the data may be shorter or longer than the
// estimated size.
const (
	MaxShorter = 128 << 10
	MaxLonger  = 1 << 10
)

// sizeCorrection is a reader that pads or truncates its input to the estimated size.
type sizeCorrection struct {
	body  io.Reader // yields at most size+MaxLonger bytes
	size  int64
	read  int64 // bytes returned so far
	zeros int64 // bytes of padding
}

// Read returns the input, followed by zeros up to the estimated size.
func (e *sizeCorrection) Read(p []byte) (int, error) {
	if e.read == e.size {
		return 0, io.EOF
	}
	p = p[:min(int64(len(p)), e.size-e.read)]
	if e.zeros == 0 {
		n, err := e.body.Read(p)
		e.read += int64(n)
		if n > 0 || !errors.Is(err, io.EOF) {
			return n, err
		}
		if e.zeros = e.size - e.read; e.zeros > MaxShorter {
			return 0, ErrIncompleteBody
		}
	}
	clear(p)
	e.read += int64(len(p))
	return len(p), nil
}

// record returns the transform that corrects the size, or nil if the estimate was exact. Call it
// after all size bytes have been read.
func (e *sizeCorrection) record() ([]metadata.Transform, error) {
	tail, err := io.ReadAll(e.body)
	switch {
	case err != nil:
		return nil, sourceError(err)
	case e.zeros == 0 && len(tail) == 0:
		return nil, nil
	}
	return []metadata.Transform{{Kind: TransformEnding, Params: append(binary.AppendUvarint(nil, uint64(e.zeros)), tail...)}}, nil
}

// readShort reads a body of at most limit bytes.
func readShort(body io.Reader, limit int64) ([]byte, error) {
	b, err := io.ReadAll(io.LimitReader(body, limit+1))
	switch {
	case err != nil:
		return nil, sourceError(err)
	case int64(len(b)) > limit:
		return nil, ErrIncompleteBody
	}
	return b, nil
}

// sizeCorrectionInverse implements Inverse for TransformEnding. On a read, it removes the zero
// padding or adds the trailing bytes, which restores the object's true content.
type sizeCorrectionInverse struct {
	stored int64 // object bytes that are in the shards
	zeros  int64
	tail   []byte
}

// parseSizeCorrection parses t, a transform of kind TransformEnding, for an object of size bytes.
func parseSizeCorrection(t metadata.Transform, size int64) (*sizeCorrectionInverse, error) {
	zeros, n := binary.Uvarint(t.Params)
	if n <= 0 || zeros > MaxShorter || int64(len(t.Params)-n) >= size {
		return nil, errs.E("object.ending", errs.Corrupt, "the metadata that describes the object's last bytes is invalid")
	}
	tail := t.Params[n:]
	return &sizeCorrectionInverse{stored: size - int64(len(tail)), zeros: int64(zeros), tail: tail}, nil
}

// StoredSize implements Inverse.
func (e *sizeCorrectionInverse) StoredSize() int64 { return e.stored + e.zeros }

// Span implements Inverse. If the range is entirely in the tail, the last stored byte is read and
// discarded.
func (e *sizeCorrectionInverse) Span(off, n int64) (from, length int64) {
	from = min(off, e.stored-1)
	return from, max(min(off+n, e.stored)-from, 1)
}

// Writer implements Inverse.
func (e *sizeCorrectionInverse) Writer(w io.Writer, off, n int64) io.WriteCloser {
	return &sizeCorrectionWriter{w: w, left: max(min(off+n, e.stored)-off, 0), tail: e.tail[max(off-e.stored, 0):max(off+n-e.stored, 0)]}
}

type sizeCorrectionWriter struct {
	w    io.Writer
	left int64 // stored bytes still to write
	tail []byte
}

func (e *sizeCorrectionWriter) Write(p []byte) (int, error) {
	if wanted := p[:min(int64(len(p)), e.left)]; len(wanted) > 0 {
		e.left -= int64(len(wanted))
		if n, err := e.w.Write(wanted); err != nil {
			return n, err
		}
	}
	return len(p), nil
}

// Close writes the tail, or fails if some of the preceding bytes were not written.
func (e *sizeCorrectionWriter) Close() error {
	switch {
	case e.left > 0:
		return io.ErrUnexpectedEOF
	case len(e.tail) == 0:
		return nil
	}
	_, err := e.w.Write(e.tail)
	return err
}
