package placement

import (
	"encoding/binary"

	"github.com/ostraka/ostraka/erasure"
	"github.com/zeebo/xxh3"
)

// PartitionOf, Slice, ChunkPartition and Positions locate stored data, so they are part of the
// format and must never change. Golden tests enforce this.

// PartitionOf returns the partition of a key: the top Bits bits of xxh3-64 over the bucket ID (8
// bytes, little endian) followed by the key.
func (l *Layout) PartitionOf(bucket uint64, key []byte) uint32 {
	return partitionOf(l.bits, bucket, key)
}

// Keys are hashed into digest slices, the units in which drives compare their records. Slices is
// the number of slices, and SliceBits is its log2. They do not depend on the layout.
const (
	SliceBits = 12
	Slices    = 1 << SliceBits
)

// Slice returns the digest slice of a key: the top SliceBits bits of the same hash that PartitionOf
// uses. Because both use the top bits, slices and partitions nest. For a layout with b bits:
//
//   - If b ≤ SliceBits, partition p consists of 2^(SliceBits−b) consecutive slices, starting at
//     p·2^(SliceBits−b). With DefaultBits, the slice and partition numbers are equal.
//   - If b > SliceBits, slice s consists of 2^(b−SliceBits) consecutive partitions, starting at
//     s·2^(b−SliceBits).
func Slice(bucket uint64, key []byte) uint16 {
	return uint16(partitionOf(SliceBits, bucket, key))
}

// ChunkPartition returns the partition of one chunk. Chunk 0 is in its key's partition. For later
// chunks, the partition is the top Bits bits of xxh3-64 over the data ID (16 bytes) followed by the
// chunk number (4 bytes, little endian).
func (l *Layout) ChunkPartition(id erasure.DataID, chunk uint32, keyPartition uint32) uint32 {
	if chunk == 0 {
		return keyPartition
	}
	var b [len(id) + 4]byte
	copy(b[:], id[:])
	binary.LittleEndian.PutUint32(b[len(id):], chunk)
	return top(xxh3.Hash(b[:]), l.bits)
}

// Positions returns, for each shard of the data, the index of the member that stores it (its
// position). The data has the erasure profile p, and the partition has n members. The result is nil
// if p has more than n shards.
//
// If p has exactly n shards, shard i is at position i. A narrower profile uses the first k+m
// entries of a Fisher-Yates shuffle of the positions. Step i swaps entry i with entry i + (x mod
// (n−i)), where x is the i-th output of splitmix64 seeded with the xxh3-64 of the data ID. Each
// position therefore holds each shard index equally often.
func Positions(p erasure.Profile, n int, id erasure.DataID) []int {
	shards := p.N()
	if shards > n {
		return nil
	}
	pos := make([]int, n)
	for i := range pos {
		pos[i] = i
	}
	if shards == n {
		return pos
	}

	seed := xxh3.Hash(id[:])
	for i := range shards {
		var random uint64
		seed, random = splitmix64(seed)
		j := i + int(random%uint64(n-i))
		pos[i], pos[j] = pos[j], pos[i]
	}
	return pos[:shards]
}

// Places returns, for each shard of the data, the index in g.Drives of the drive that stores it.
// See Positions. The argument width is the number of members that the data was written for, as
// stored in its record. 0 means the number of members in the first layout. Places returns nil if
// the data does not fit the group.
func (g Group) Places(p erasure.Profile, width uint8, id erasure.DataID) []int {
	n := int(width)
	if n == 0 {
		n = g.First
	}
	if n == 0 {
		n = len(g.Drives)
	}
	if n > len(g.Drives) {
		return nil
	}
	return Positions(p, n, id)
}

// partitionOf returns the given number of top bits of a key's hash.
func partitionOf(bits uint8, bucket uint64, key []byte) uint32 {
	var buf [8 + 1024]byte // An S3 key has at most 1024 bytes, so this avoids an allocation.
	b := binary.LittleEndian.AppendUint64(buf[:0], bucket)
	return top(xxh3.Hash(append(b, key...)), bits)
}

// top returns the highest bits of h; bits may be 0 (one partition).
func top(h uint64, bits uint8) uint32 { return uint32(h >> (64 - uint(bits))) }

// splitmix64 is Steele, Lea and Flood's pseudorandom generator. It returns the next seed and an
// output value.
func splitmix64(seed uint64) (next, out uint64) {
	seed += 0x9e3779b97f4a7c15
	z := seed
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return seed, z ^ z>>31
}
