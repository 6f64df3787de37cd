package metadata

import (
	"context"

	"github.com/ostraka/ostraka/erasure"
)

// KV is a drive's metadata database, an ordered key-value store. The first byte of a key is its
// namespace. This package owns 'a', 'b' and 'd' to 'n' (see the package documentation), the control
// plane owns 'c', and the shard store owns 's'.
type KV interface {
	// Get returns the value of key, or nil and no error when it is absent. The result belongs to
	// the caller. A value is never empty.
	Get(key []byte) ([]byte, error)
	// NewIter returns an iterator over [lower, upper). A nil upper means no upper bound. The
	// iterator sees at least the batches applied before the call. The caller must close it.
	NewIter(lower, upper []byte) (Iter, error)
	// Apply writes the batch atomically. With sync, the batch and every batch applied before it
	// are durable when it returns; concurrent syncs are expected to share one flush.
	Apply(b *Batch, sync bool) error
}

// ManyKV is a KV that reads adjacent keys more cheaply than repeated Get calls.
type ManyKV interface {
	// GetMany is Get for each of the keys, which are mostly in order.
	GetMany(keys [][]byte) ([][]byte, error)
}

// ScatteredKV is a KV that finds absent keys more cheaply than repeated Get calls.
type ScatteredKV interface {
	// GetScattered is Get for each of the keys, which ascend, but are far apart and often absent.
	GetScattered(keys [][]byte) ([][]byte, error)
}

// Iter walks a KV in key order. Key and Value are valid until the next move.
type Iter interface {
	SeekGE(key []byte) bool
	SeekLT(key []byte) bool
	First() bool
	Last() bool
	Next() bool
	Prev() bool
	Key() []byte
	Value() []byte
	Err() error
	Close() error
}

// OpKind is the type of an operation in a Batch.
type OpKind uint8

// The operations of a Batch.
const (
	OpSet         OpKind = 1
	OpDelete      OpKind = 2
	OpDeleteRange OpKind = 3 // [Key, Value)
)

// Op is one operation of a Batch. For OpDeleteRange, Value is the upper bound. For OpSet, the
// stored value is Value followed by Tail. Only the drive's Shards implementation sets Tail. That
// saves copying a header and the object data into one buffer.
type Op struct {
	Kind       OpKind
	Key, Value []byte
	Tail       []byte
}

// Batch is a list of writes that are applied in order. It retains the slices passed to it.
type Batch struct{ Ops []Op }

// Set writes value under key.
func (b *Batch) Set(key, value []byte) {
	b.Ops = append(b.Ops, Op{Kind: OpSet, Key: key, Value: value})
}

// Delete removes key.
func (b *Batch) Delete(key []byte) { b.Ops = append(b.Ops, Op{Kind: OpDelete, Key: key}) }

// DeleteRange removes the keys in [lower, upper).
func (b *Batch) DeleteRange(lower, upper []byte) {
	b.Ops = append(b.Ops, Op{Kind: OpDeleteRange, Key: lower, Value: upper})
}

// Shards is the acceptor's interface to the drive's shard store. Every method may be called
// concurrently.
type Shards interface {
	// Persist makes the shard of chunk 0 durable and is idempotent. A shard file must have been
	// streamed earlier; if it does not exist, the error is of kind NotFound.
	Persist(ctx context.Context, addr Address, s *Persist) error
	// PersistChunk makes this drive's shard of a later chunk durable, and is idempotent.
	PersistChunk(ctx context.Context, id erasure.DataID, chunk uint32) error
	// Have reports whether the shard exists on this drive and is durable.
	Have(ctx context.Context, id erasure.DataID, chunk uint32) (bool, error)
	// Inline returns the inline shard row of id, or nil if it does not exist.
	Inline(ctx context.Context, id erasure.DataID) ([]byte, error)
	// Row returns the database operation that stores the inline shard s. For data stored as full
	// copies, s may hold another drive's copy. If there is no free space, the error is of kind
	// Full.
	Row(addr *Address, s *Persist) (Op, error)
	// Room returns an error of kind Full if the Row method would fail for lack of free space.
	Room() error
	// RowRoom returns an error of kind Full if there is almost no free space left for records.
	RowRoom() error
}
