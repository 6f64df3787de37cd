package miniovolume

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/reedsolomon"
	"github.com/minio/highwayhash"
)

// A part is divided into blocks, and each block into data shards of equal size. A drive stores its shard
// of each block after the shard's HighwayHash.

// hashKey returns the key of these hashes: the hash of the first 100 decimals of π under a key of zeros.
var hashKey = sync.OnceValue(func() []byte {
	const decimals = "1415926535897932384626433832795028841971693993751058209749445923078164062862089986280348253421170679"
	key := highwayhash.Sum([]byte(decimals), make([]byte, highwayhash.Size))
	return key[:]
})

var errBitRot = errors.New("a block does not match its checksum")

func ceilDiv(a, b int64) int64 { return (a + b - 1) / b }

// shardFileSize returns the bytes that each drive stores for the first size bytes of a part.
func (x *version) shardFileSize(size int64) int64 {
	k := int64(x.dataShards)
	return size/x.blockSize*ceilDiv(x.blockSize, k) + ceilDiv(size%x.blockSize, k) + ceilDiv(size, x.blockSize)*highwayhash.Size
}

// shardFile returns the file and offset at which the nth drive of the set stores a part.
func (x *located) shardFile(n int, p part) (name string, offset int64) {
	if s := x.inline[n]; len(x.parts) == 1 && s.length == x.shardFileSize(p.storedSize) {
		return x.path + "/xl.meta", s.offset
	}
	return fmt.Sprintf("%s/%s/part.%d", x.path, x.dataDir, p.number), 0
}

// dataReader reads the data of a version.
type dataReader struct {
	ctx    context.Context
	volume *Volume
	*located
	checkParity bool // read all shards, and compare them with each other

	next         int       // index of the next part
	left         int64     // bytes of the current part
	current      io.Reader // the current part, decompressed
	stored       *partReader
	decompressor *s2.Reader
	buffers      [][]byte            // by shard
	codec        reedsolomon.Encoder // nil until it is needed
}

func (v *Volume) newReader(ctx context.Context, x *located, checkParity bool) *dataReader {
	return &dataReader{ctx: ctx, volume: v, located: x, checkParity: checkParity, buffers: make([][]byte, len(x.distribution))}
}

// Read implements io.Reader.
func (r *dataReader) Read(b []byte) (int, error) {
	for r.left == 0 {
		if r.next == len(r.parts) {
			return 0, io.EOF
		}
		r.startPart(r.parts[r.next])
		r.next++
	}
	r.volume.Reads.Add(1)
	n, err := r.current.Read(b[:min(int64(len(b)), r.left)])
	if r.left -= int64(n); err != nil {
		return n, cmp.Or(r.stored.err, unreadable("its compressed data is damaged"))
	}
	return n, nil
}

func (r *dataReader) startPart(p part) {
	_ = r.Close()
	r.stored = &partReader{dataReader: r, part: p, shards: make([]shard, len(r.distribution))}
	r.current, r.left = r.stored, p.size
	if r.isCompressed() {
		if r.decompressor == nil {
			r.decompressor = s2.NewReader(nil, s2.ReaderAllocBlock(64<<10))
		}
		r.decompressor.Reset(r.stored)
		r.current = r.decompressor
	}
}

// Close closes the files of the current part. It never fails.
func (r *dataReader) Close() error {
	if r.stored != nil {
		for _, s := range r.stored.shards {
			if s.file != nil {
				s.file.Close()
			}
		}
	}
	return nil
}

// partReader reads the stored bytes of a part.
type partReader struct {
	*dataReader
	part   part
	shards []shard
	offset int64    // of the next block
	block  [][]byte // the unread data of the current block
	err    error
}

// shard is the file of one shard. It is opened when it is first needed.
type shard struct {
	file  *os.File
	start int64
	err   error // from opening it
}

// Read implements io.Reader.
func (r *partReader) Read(b []byte) (int, error) {
	if len(r.block) == 0 && r.err == nil {
		if r.offset == r.part.storedSize {
			return 0, io.EOF
		}
		r.err = r.readBlock()
	}
	if r.err != nil {
		return 0, r.err
	}
	n := copy(b, r.block[0])
	if r.block[0] = r.block[0][n:]; len(r.block[0]) == 0 {
		r.block = r.block[1:]
	}
	return n, nil
}

// readBlock decodes the next block. A shard that is damaged in one block is still used for the others.
func (r *partReader) readBlock() (err error) {
	if err := r.ctx.Err(); err != nil {
		return err
	}
	size := min(r.blockSize, r.part.storedSize-r.offset)
	shards, failures, intact := make([][]byte, len(r.shards)), make([]error, len(r.shards)), 0
	for i := 0; i < len(shards) && (intact < r.dataShards || r.checkParity); i++ {
		if shards[i], failures[i] = r.readShard(i, ceilDiv(size, int64(r.dataShards))); failures[i] == nil {
			intact++
		}
	}
	if intact < r.dataShards {
		return unreadable(fmt.Sprintf("only %d of the %d required shards are intact at byte %d of part %d",
			intact, r.dataShards, r.offset, r.part.number), failures...)
	}
	if intact > r.dataShards || cmp.Or(failures[:r.dataShards]...) != nil {
		if err := r.reconstruct(shards); err != nil {
			return err
		}
	}
	r.offset += size
	for i := 0; size > 0; i++ { // The last shards are padded.
		n := min(size, int64(len(shards[i])))
		r.block, size = append(r.block, shards[i][:n]), size-n
	}
	return nil
}

// readShard returns the verified shard with the given index of the next block.
func (r *partReader) readShard(index int, size int64) ([]byte, error) {
	s := &r.shards[index]
	if s.file == nil && s.err == nil {
		n := slices.Index(r.distribution, int64(index+1))
		var name string
		name, s.start = r.shardFile(n, r.part)
		if s.err = r.volume.top.failures[r.first+n]; s.err == nil {
			s.file, _, s.err = openFile(r.volume.top.roots[r.first+n], name)
		}
	}
	if s.err != nil {
		return nil, s.err
	}
	b := slices.Grow(r.buffers[index][:0], highwayhash.Size+int(size))[:highwayhash.Size+size]
	r.buffers[index] = b
	if _, err := s.file.ReadAt(b, s.start+r.shardFileSize(r.offset)); errors.Is(err, io.EOF) {
		return nil, errors.New("a shard is truncated")
	} else if err != nil {
		return nil, err
	}
	if sum := highwayhash.Sum(b[highwayhash.Size:], hashKey()); !bytes.Equal(sum[:], b[:highwayhash.Size]) {
		return nil, errBitRot
	}
	return b[highwayhash.Size:], nil
}

// reconstruct fills in the missing data shards. If checkParity is set, it also verifies the spare shards.
func (r *dataReader) reconstruct(shards [][]byte) (err error) {
	if r.codec == nil {
		if r.codec, err = reedsolomon.New(r.dataShards, r.parityShards, reedsolomon.WithMaxGoroutines(1)); err != nil {
			return err
		}
	}
	if !r.checkParity {
		return r.codec.ReconstructData(shards)
	}
	if err := r.codec.Reconstruct(shards); err != nil {
		return err
	}
	if ok, err := r.codec.Verify(shards); !ok {
		return unreadable("its data does not match its parity shards", err)
	}
	return nil
}
