package object

import (
	"crypto/md5" // S3 uses MD5 for ETags, not for security.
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

const minConcurrentHash = 512 << 10 // minimum size for hashing concurrently with encoding

// minSlowDigest is the digest size, in bytes, from which a checksum is treated as slow. The shorter
// ones are CRCs and 64-bit hashes.
const minSlowDigest = 16

// hasher is the io.Reader that the encoder reads from. It computes the digests of the data that
// passes through. Fast checksums are always computed in Read. MD5 and the slow checksums are
// computed in one of three ways:
//
//   - A small input is hashed synchronously, in Read.
//   - A large input is hashed concurrently with its encoding (see hashScheduler), directly from the
//     encoder's buffers (see borrower).
//   - If a transform changes the data on its way to the encoder, or if the input is only a few blocks
//     long, Read copies it into the ring, which is a bounded queue of pooled blocks. The scheduler
//     hashes it from there.
type hasher struct {
	body   io.Reader
	size   int64 // the declared size of body
	unread int64 // the bytes of size that have not been read
	atMost bool  // the input may be shorter than size

	algos    []checksum.Algorithm
	sums     []hash.Hash  // indexed like algos
	fast     []hash.Hash  // the hashes in sums that are about as cheap as copying the data
	slow     []hash.Hash  // the other entries of sums
	md5      hash.Hash    // nil if not requested
	etagHash *xxh3.Hasher // replaces MD5 in the ETag; nil if not requested

	known *knownSums // the digests that need not be computed, or nil

	lease *budget.Lease // the write's share of the budget, if it needs one
	meter *budget.Meter // charges the blocks of the ring to lease

	// The remaining fields are used only for concurrent hashing.
	scheduler *hashScheduler // nil if hashing is synchronous
	group     *hashGroup     // the streams with which this one is hashed
	borrows   bool           // the blocks come from borrower.Borrow instead of the ring
	block     *bufpool.Buf   // the block of the ring that is being filled
	filled    int            // the number of bytes in block
	slots     chan struct{}  // a semaphore; each block holds a slot until it is hashed
	pending   chan hashBlock // the blocks that are waiting to be hashed

	// group.mu guards the fields below.
	queued bool // the hasher is waiting for a hashing round, or is in one
	ended  bool // the reader is waiting until all blocks are hashed
}

// newHasher returns a hasher for a body of size bytes. The caller must close it.
func (g *hashScheduler) newHasher(body io.Reader, size int64, algos []checksum.Algorithm, noMD5 bool) *hasher {
	h := &hasher{body: body, unread: size, size: size, algos: algos}
	if !noMD5 {
		h.md5 = md5.New()
	}
	for _, a := range algos {
		sum := a.New()
		h.sums = append(h.sums, sum)
		if a.Size() >= minSlowDigest {
			h.slow = append(h.slow, sum)
		} else {
			h.fast = append(h.fast, sum)
		}
	}
	if (h.md5 != nil || len(h.slow) > 0) && size >= minConcurrentHash {
		g.join(h)
	}
	return h
}

// enableETagHash enables the XXH3 hash if the ETag will be derived from it. See etagOf.
func (h *hasher) enableETagHash(o *PutOptions) {
	if o.NoMD5 && !o.DrawnETag { // With DrawnETag, the ETag is random.
		h.etagHash = xxh3.New()
	}
}

// hash adds p to all digests, either directly or by queuing it.
func (h *hasher) hash(p []byte) {
	if h.etagHash != nil {
		h.etagHash.Write(p)
	}
	for _, s := range h.fast {
		s.Write(p)
	}
	if h.borrows {
		return // The encoder passes the bytes to Borrow.
	}
	if h.scheduler != nil {
		h.enqueue(p)
		return
	}
	if h.md5 != nil {
		h.md5.Write(p)
	}
	h.hashSlow(p)
}

// hashSlow adds p to the slow checksums.
func (h *hasher) hashSlow(p []byte) {
	for _, s := range h.slow {
		s.Write(p)
	}
}

// Read reads from the body, up to its declared size.
func (h *hasher) Read(p []byte) (int, error) {
	if h.unread == 0 {
		return 0, io.EOF
	}
	if int64(len(p)) > h.unread {
		p = p[:h.unread]
	}
	n, err := h.body.Read(p)
	if n > 0 && n <= len(p) {
		h.unread -= int64(n)
		h.hash(p[:n])
	}
	if h.unread == 0 && errors.Is(err, io.EOF) {
		err = nil
	}
	return n, err
}

// borrower is a hasher that only the encoder reads from. It implements erasure.Borrower.
type borrower struct{ *hasher }

// withoutCopy returns the reader to pass to the encoder instead of r, from which nothing has been
// read.
func withoutCopy(r io.Reader) io.Reader {
	h, ok := r.(*hasher)
	// A body that fits into the ring is copied. Its blocks can then wait to be hashed in one round
	// with those of other requests, without holding up the encoder.
	if !ok || h.scheduler == nil || h.size <= hashBlocks*blockSize {
		return r
	}
	h.borrows = true
	return erasure.Borrower(borrower{h})
}

// Borrow implements erasure.Borrower.
func (b borrower) Borrow(p []byte, release func()) {
	b.slots <- struct{}{}
	b.group.add(b.hasher, hashBlock{p, release})
}

// ReturnAll implements erasure.Borrower.
func (b borrower) ReturnAll() {
	b.slots <- struct{}{} // drain requires its caller to hold one slot.
	b.group.drain(b.hasher)
	<-b.slots
}

// enqueue copies p into the ring.
func (h *hasher) enqueue(p []byte) {
	for len(p) > 0 {
		if h.block == nil {
			h.slots <- struct{}{}
			if !h.meter.Take(blockSize) {
				// The budget has no free memory. Wait for the pending blocks, and then use the one
				// block that the write's admission covers.
				h.group.drain(h)
				h.meter.Force(blockSize)
			}
			h.block = h.scheduler.pool.Get(blockSize)
			h.filled = 0
		}
		n := copy(h.block.Bytes()[h.filled:blockSize], p)
		h.filled += n
		p = p[n:]
		if h.filled == blockSize {
			h.flush()
		}
	}
}

// flush passes the block that is being filled to the scheduler.
func (h *hasher) flush() {
	buf := h.block
	if buf == nil {
		return
	}
	release := func() {
		buf.Release()
		h.meter.Give(blockSize)
	}
	h.group.add(h, hashBlock{bytes: buf.Bytes()[:h.filled], release: release})
	h.block = nil
}

// finish checks that the body ends after its declared size and returns the digests. A longer body
// is rejected like a shorter one.
func (h *hasher) finish() (Sums, error) {
	if h.unread > 0 && !h.atMost {
		return Sums{}, ErrIncompleteBody
	}

	// The limit protects against a reader that keeps returning neither bytes nor an error.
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
	out := Sums{Size: h.size - h.unread}
	if h.md5 != nil {
		out.MD5 = h.md5.Sum(nil)
	}
	if h.etagHash != nil {
		out.etagHash = h.etagHash.Sum128().Bytes()
	}
	for i, a := range h.algos {
		out.Checksums = append(out.Checksums, metadata.Checksum{Algorithm: uint8(a), Value: h.sums[i].Sum(nil)})
	}
	h.known.addTo(&out)
	return out, nil
}

// close releases all blocks and the lease. It is idempotent.
func (h *hasher) close() {
	h.wait()
	h.lease.Release()
}

// wait waits until all blocks are hashed and released. It is idempotent.
func (h *hasher) wait() {
	if h.scheduler == nil {
		return
	}
	h.flush()
	h.group.leave(h)
	h.scheduler = nil
}
