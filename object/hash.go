package object

import (
	"crypto/md5" //nolint:gosec // S3 defines ETags by it; nothing relies on it for protection.
	"errors"
	"hash"
	"io"

	"github.com/zeebo/xxh3"

	"github.com/ostraka/ostraka/internal/bufpool"
	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/metadata"
)

const hashBeside = 512 << 10 // bodies from this size on are hashed beside the encoding

// hasher computes the sums of a body while it is read. It is the io.Reader that the encoder reads:
// what passes is copied into a ring of pooled blocks, which are hashed beside it (see hashing), since the encoder's
// own buffers are gone by then; a copy costs a fiftieth of MD5. Small bodies, and fast
// checksums, are hashed in passing.
type hasher struct {
	body   io.Reader
	left   int64 // of the announced size
	size   int64
	atMost bool // the body may have fewer bytes
	algos  []checksum.Algorithm
	md5    hash.Hash    // nil: not asked for
	sums   []hash.Hash  // by algos
	fast   []hash.Hash  // those of sums that cost about as much as a copy
	slow   []hash.Hash  // the others
	quick  *xxh3.Hasher // nil: not asked for

	beside *hashing       // nil: hashed in passing
	cur    *bufpool.Buf   // block being filled
	n      int            // bytes in it
	places chan struct{}  // one is taken for each block, until it was hashed
	full   chan hashBlock // wait to be hashed
	queued bool           // they wait for a round, or are in one; guarded by beside.mu
	ended  bool           // no more come; guarded by beside.mu
}

// new wraps a body of size bytes. close must be called.
func (g *hashing) new(body io.Reader, size int64, algos []checksum.Algorithm, noMD5 bool) *hasher {
	h := &hasher{body: body, left: size, size: size, algos: algos}
	if !noMD5 {
		h.md5 = md5.New() //nolint:gosec // see the import
	}
	for _, a := range algos {
		sum := a.New()
		h.sums = append(h.sums, sum)
		if a.Size() >= 16 {
			h.slow = append(h.slow, sum)
		} else {
			h.fast = append(h.fast, sum)
		}
	}
	if (h.md5 != nil || len(h.slow) > 0) && size >= hashBeside {
		g.join(h)
	}
	return h
}

// sumETag has the quick sum computed where the ETag is made of it: see etagOf.
func (h *hasher) sumETag(o *PutOptions) {
	if o.NoMD5 && !o.DrawnETag {
		h.quick = xxh3.New()
	}
}

// hash adds p to all sums, or has it added.
func (h *hasher) hash(p []byte) {
	if h.quick != nil {
		h.quick.Write(p) //nolint:errcheck // a hash never fails
	}
	for _, s := range h.fast {
		s.Write(p) //nolint:errcheck // as above
	}
	if h.beside != nil {
		h.hand(p)
		return
	}
	if h.md5 != nil {
		h.md5.Write(p) //nolint:errcheck // as above
	}
	h.hashSlow(p)
}

func (h *hasher) hashSlow(p []byte) {
	for _, s := range h.slow {
		s.Write(p) //nolint:errcheck // a hash never fails
	}
}

// Read reads from the body, not beyond its announced size.
func (h *hasher) Read(p []byte) (int, error) {
	if h.left == 0 {
		return 0, io.EOF
	}
	if int64(len(p)) > h.left {
		p = p[:h.left]
	}
	n, err := h.body.Read(p)
	if n > 0 && n <= len(p) {
		h.left -= int64(n)
		h.hash(p[:n])
	}
	if h.left == 0 && errors.Is(err, io.EOF) {
		err = nil
	}
	return n, err
}

// hand copies p into the ring.
func (h *hasher) hand(p []byte) {
	for len(p) > 0 {
		if h.cur == nil {
			h.places <- struct{}{}
			h.cur = h.beside.pool.Get(blockSize)
			h.n = 0
		}
		n := copy(h.cur.Bytes()[h.n:blockSize], p)
		h.n += n
		p = p[n:]
		if h.n == blockSize {
			h.flush()
		}
	}
}

func (h *hasher) flush() {
	if h.cur != nil {
		h.beside.add(h, hashBlock{h.cur, h.n})
		h.cur = nil
	}
}

// finish reads to the end of the body, whose announced bytes were all read, and returns the sums. A
// body with more bytes than announced is refused: whoever announced it is confused.
func (h *hasher) finish() (Sums, error) {
	if h.left > 0 && !h.atMost {
		return Sums{}, ErrIncompleteBody
	}
	var extra [1]byte
	for range 100 {
		n, err := h.body.Read(extra[:])
		if n > 0 {
			return Sums{}, ErrIncompleteBody
		}
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return Sums{}, err
		}
	}
	h.close()
	out := Sums{Size: h.size - h.left}
	if h.md5 != nil {
		out.MD5 = h.md5.Sum(nil)
	}
	if h.quick != nil {
		out.quick = h.quick.Sum128().Bytes()
	}
	for i, a := range h.algos {
		out.Checksums = append(out.Checksums, metadata.Checksum{Algorithm: uint8(a), Value: h.sums[i].Sum(nil)})
	}
	return out, nil
}

// close waits until everything is hashed and returns the blocks. It may be called twice.
func (h *hasher) close() {
	if h.beside == nil {
		return
	}
	h.flush()
	h.beside.leave(h)
	h.beside = nil
}
