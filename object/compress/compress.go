// Package compress compresses object data with zstd. Each block is an independent frame, so a range
// read decodes only the blocks that it covers.
//
//	stored  one zstd frame for each 256 KiB of input, concatenated
//	record  the size of each frame
//
// The stored size must be known before writing, so the input is compressed in memory before the
// first shard is created. Only inputs of up to 16 MiB are compressed. Nearly all clients upload
// larger objects in parts, and each part is compressed separately. Data is stored uncompressed if
// it does not shrink by an eighth, or if too many compressions are running, which bounds memory.
//
// Compression never changes the content, size, ETag or checksums that a client sees.
package compress

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"

	"github.com/klauspost/compress/zstd"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

const (
	block         = 256 << 10 // uncompressed bytes per frame
	maxInput      = 16 << 20
	minInput      = 4 << 10 // smaller inputs save no space
	maxConcurrent = 16      // concurrent compressions; at most 512 MiB in total
)

// Compressor creates compression transforms. It is safe for concurrent use.
type Compressor struct {
	encoder *zstd.Encoder
	decoder *zstd.Decoder
	slots   chan struct{}
}

// New returns a Compressor.
func New() (*Compressor, error) {
	e, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedDefault), zstd.WithWindowSize(block))
	if err != nil {
		return nil, errs.As("compress.New", errs.Internal, err)
	}
	d, err := zstd.NewReader(nil, zstd.WithDecoderMaxMemory(2*block), zstd.WithDecoderMaxWindow(block))
	if err != nil {
		return nil, errs.As("compress.New", errs.Internal, err)
	}
	return &Compressor{encoder: e, decoder: d, slots: make(chan struct{}, maxConcurrent)}, nil
}

// Transform returns a transform for a single object or part.
func (c *Compressor) Transform() object.Transform { return &compression{c: c} }

// compression is an object.Transform.
type compression struct {
	c      *Compressor
	frames []int // frame sizes; nil if the data is stored uncompressed
	stored int64
}

// Reader implements object.Transform. If it tries to compress, it reads all of r before returning.
func (b *compression) Reader(r io.Reader, size int64) io.Reader {
	b.frames, b.stored = nil, size
	if size < minInput || size > maxInput {
		return r
	}
	select {
	case b.c.slots <- struct{}{}:
		defer func() { <-b.c.slots }()
	default:
		return r
	}
	plain := make([]byte, size)
	if n, err := io.ReadFull(r, plain); err != nil {
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return io.MultiReader(bytes.NewReader(plain[:n]), failing{err})
	}
	var out []byte
	var frames []int
	for at := 0; at < len(plain); at += block {
		piece := plain[at:min(at+block, len(plain))]
		before := len(out)
		out = b.c.encoder.EncodeAll(piece, out)
		frames = append(frames, len(out)-before)
		if at == 0 && !shrinks(len(out), len(piece)) { // assume that the rest is incompressible too
			return bytes.NewReader(plain)
		}
	}
	if !shrinks(len(out), len(plain)) {
		return bytes.NewReader(plain)
	}
	b.frames, b.stored = frames, int64(len(out))
	return bytes.NewReader(out)
}

// BufferSize implements object.Buffering. The input and the output are both in memory.
func (b *compression) BufferSize(size int64) int64 {
	if size < minInput || size > maxInput {
		return 0
	}
	return 2 * size
}

func shrinks(to, from int) bool { return to <= from-from/8 }

type failing struct{ err error }

func (f failing) Read([]byte) (int, error) { return 0, f.err }

// StoredSize implements object.Transform. It is called after Reader.
func (b *compression) StoredSize(int64) int64 { return b.stored }

// Record implements object.Transform. Its Params are the sizes of the frames, as varints.
func (b *compression) Record() metadata.Transform {
	if b.frames == nil {
		return metadata.Transform{}
	}
	t := metadata.Transform{Kind: object.TransformCompression}
	for _, n := range b.frames {
		t.Params = binary.AppendUvarint(t.Params, uint64(n))
	}
	return t
}

// Keeps implements object.ReusableTransform.
func (b *compression) Keeps(_ *object.Info, t metadata.Transform, size int64) bool {
	return t.Kind == object.TransformCompression || t.Kind == 0 && (size < minInput || size > maxInput)
}

// Open returns the inverse of t for data whose uncompressed size is size bytes.
func (c *Compressor) Open(t metadata.Transform, size int64) (object.Inverse, error) {
	v := &inverse{c: c, size: size, ends: []int64{0}}
	for p := t.Params; len(p) > 0; {
		n, used := binary.Uvarint(p)
		if used <= 0 || n > 2*block {
			return nil, errs.E("compress.Open", errs.Corrupt, "the object's compression metadata is invalid")
		}
		v.ends = append(v.ends, v.ends[len(v.ends)-1]+int64(n))
		p = p[used:]
	}
	if int64(len(v.ends)-1) != (size+block-1)/block {
		return nil, errs.E("compress.Open", errs.Corrupt, "the object's compression metadata is invalid")
	}
	return v, nil
}

// inverse is an object.Inverse.
type inverse struct {
	c    *Compressor
	size int64
	ends []int64 // the start offset of each frame, then the end of the last
}

// StoredSize implements object.Inverse.
func (v *inverse) StoredSize() int64 { return v.ends[len(v.ends)-1] }

// Span implements object.Inverse.
func (v *inverse) Span(off, n int64) (from, length int64) {
	from = v.ends[off/block]
	return from, v.ends[(off+n-1)/block+1] - from
}

// Writer implements object.Inverse.
func (v *inverse) Writer(w io.Writer, off, n int64) io.WriteCloser {
	return &writer{v: v, w: w, next: off / block, skip: off % block, left: n}
}

type writer struct {
	v    *inverse
	w    io.Writer
	next int64 // index of the next frame
	skip int64 // uncompressed bytes of the next frame that precede the range
	left int64 // bytes of the range to write
	have []byte
	text []byte
}

func (w *writer) Write(p []byte) (done int, err error) {
	for done < len(p) {
		if w.left == 0 {
			return done, errs.E("compress.Write", errs.Internal, "internal error: more compressed data was read than the requested byte range needs")
		}
		size := int(w.v.ends[w.next+1] - w.v.ends[w.next])
		frame := p[done:]
		if len(w.have) == 0 && len(frame) >= size {
			frame = frame[:size]
			done += size
		} else {
			n := min(size-len(w.have), len(frame))
			w.have, done = append(w.have, frame[:n]...), done+n
			if len(w.have) < size {
				break
			}
			frame = w.have
		}
		err = w.open(frame)
		if w.have = w.have[:0]; err != nil {
			return done, err
		}
	}
	return done, nil
}

func (w *writer) open(frame []byte) (err error) {
	want := min(block, w.v.size-w.next*block)
	if w.text, err = w.v.c.decoder.DecodeAll(frame, w.text[:0]); err != nil || int64(len(w.text)) != want {
		return errs.E("compress.Write", errs.Corrupt, "a compressed block is damaged")
	}
	text := w.text[w.skip:]
	text = text[:min(int64(len(text)), w.left)]
	w.next, w.skip, w.left = w.next+1, 0, w.left-int64(len(text))
	_, err = w.w.Write(text)
	return err
}

func (w *writer) Close() error {
	if w.left > 0 {
		return errs.E("compress.Write", errs.Incomplete, "the compressed data is truncated")
	}
	return nil
}
