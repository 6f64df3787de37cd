package object

import (
	"crypto/md5" //nolint:gosec // S3 defines ETags by it; nothing relies on it for protection.
	"errors"
	"hash"
	"io"

	"github.com/zeebo/xxh3"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/bufpool"
	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/metadata"
)

const hashBeside = 512 << 10 // minimum size for hashing concurrently with encoding

// hasher is the io.Reader that the encoder reads from. It computes the digests of the data that
// passes through. Large inputs are hashed concurrently with encoding (see hashing), directly from
// the encoder's buffers (see borrower). If a transform changes the data on its way to the encoder, or
// if the data fits into a ring of pooled blocks, it is copied there instead. Small inputs and fast
// checksums are hashed synchronously.
type hasher struct {
	body   io.Reader
	left   int64 // unread bytes of the declared size
	size   int64
	atMost bool // the input may be shorter than size
	algos  []checksum.Algorithm
	md5    hash.Hash    // nil if not requested
	sums   []hash.Hash  // indexed like algos
	fast   []hash.Hash  // the hashes in sums that are about as cheap as copying the data
	slow   []hash.Hash  // the other entries of sums
	quick  *xxh3.Hasher // nil if not requested

	lease *budget.Lease // the admission of the write, if it needs one
	meter *budget.Meter // counts the blocks of the ring

	beside  *hashing       // nil if hashing is synchronous
	borrows bool           // the blocks come from borrower.Borrow instead of the ring
	cur     *bufpool.Buf   // block being filled
	n       int            // bytes in cur
	places  chan struct{}  // semaphore; each block holds a slot until it is hashed
	full    chan hashBlock // blocks waiting to be hashed
	queued  bool           // the hasher is waiting for a hashing round or is in one; guarded by beside.mu
	ended   bool           // the reader waits until all blocks are hashed; guarded by beside.mu
}

// new returns a hasher for a body of size bytes. The caller must close it.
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

// sumETag enables the XXH3 hash if the ETag will be derived from it. See etagOf.
func (h *hasher) sumETag(o *PutOptions) {
	if o.NoMD5 && !o.DrawnETag {
		h.quick = xxh3.New()
	}
}

// hash adds p to all digests, either directly or by queuing it.
func (h *hasher) hash(p []byte) {
	if h.quick != nil {
		h.quick.Write(p) //nolint:errcheck // a hash never fails
	}
	for _, s := range h.fast {
		s.Write(p) //nolint:errcheck // as above
	}
	if h.borrows {
		return
	}
	if h.beside != nil {
		h.enqueue(p)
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

// Read reads from the body, up to its declared size.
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

// borrower is a hasher that only the encoder reads from. It implements erasure.Borrower.
type borrower struct{ *hasher }

// withoutCopy returns the reader to pass to the encoder instead of r, from which nothing has been read.
func withoutCopy(r io.Reader) io.Reader {
	h, ok := r.(*hasher)
	// A body that fits into the ring is copied, because it can then wait for others to fill a round.
	if !ok || h.beside == nil || h.size <= hashBlocks*blockSize {
		return r
	}
	h.borrows = true
	return erasure.Borrower(borrower{h})
}

// Borrow implements erasure.Borrower.
func (b borrower) Borrow(p []byte, release func()) {
	b.places <- struct{}{}
	b.beside.add(b.hasher, hashBlock{p, release})
}

// ReturnAll implements erasure.Borrower.
func (b borrower) ReturnAll() {
	b.places <- struct{}{}
	b.beside.drain(b.hasher)
	<-b.places
}

// enqueue copies p into the ring.
func (h *hasher) enqueue(p []byte) {
	for len(p) > 0 {
		if h.cur == nil {
			h.places <- struct{}{}
			if !h.meter.Take(blockSize) {
				h.beside.drain(h) // The admission covers one block.
				h.meter.Force(blockSize)
			}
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
	if buf := h.cur; buf != nil {
		h.beside.add(h, hashBlock{buf.Bytes()[:h.n], func() {
			buf.Release()
			h.meter.Give(blockSize)
		}})
		h.cur = nil
	}
}

// finish checks that the body ends after its declared size and returns the digests. A longer body
// is rejected like a shorter one.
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
	h.wait()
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

// close releases all blocks and the lease. It is idempotent.
func (h *hasher) close() {
	h.wait()
	h.lease.Release()
}

// wait waits until all blocks are hashed and released. It is idempotent.
func (h *hasher) wait() {
	if h.beside == nil {
		return
	}
	h.flush()
	h.beside.leave(h)
	h.beside = nil
}
