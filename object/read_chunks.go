package object

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/tracing"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

// This file reads stored bytes from the shard files of a chunk, and queues a repair if a shard is
// missing or damaged. Data that is stored in the metadata database is read in read_inline.go.

// chunkReader is a chunk that is open for reading. It covers the stored bytes [start, end).
type chunkReader struct {
	r          *erasure.ChunkReader
	start, end int64
}

func (c *chunkReader) close() { c.r.Close() }

// openAt opens the chunk that contains the first byte of p. length is the length of the whole
// response, which decides whether the block cache is used. missing counts the missing shards.
//
// If stream is not nil and the chunk has remote data shards, openAt also starts to read p, which saves
// a round trip. The caller must not be using stream for another chunk, and must close the result before
// it releases the stream's lease.
func (s *Store) openAt(
	ctx context.Context, loc *keyLocation, p *piece, length int64, missing *atomic.Uint64, stream *readStream,
) (*chunkReader, error) {
	d := p.data
	index := uint32(p.off / d.ChunkSize)
	start := int64(index) * d.ChunkSize
	end := min(start+d.ChunkSize, d.Size)
	chunk := erasure.Chunk{Data: d.ID, Index: index, Profile: d.Profile, Size: end - start, Owner: shardOwner(p.addr)}

	// Shards may have moved since the record was read, even in the middle of a long response.
	g, positions, err := s.shardPositions(ctx, d, index, loc.group.Partition)
	if err != nil {
		return nil, err
	}
	openShard := func(ctx context.Context, shard int) (src erasure.Source, err error) {
		_, moving := g.SourceAt(positions[shard]) // The fallback needs the drive's response.
		err = s.callWithFallback(g, positions[shard], func(drive node.Drive) error {
			if remote, ok := drive.(node.Pipeliner); ok && !moving {
				src, err = remote.StartRead(ctx, chunk.Shard(shard))
			} else {
				src, err = drive.OpenShard(ctx, chunk.Shard(shard))
			}
			return err
		})
		return src, err
	}
	var first erasure.Range
	isRemote := func(position int) bool { return s.c.Far != nil && s.c.Far(g.Drives[position]) }
	if stream != nil && slices.ContainsFunc(positions[:d.Profile.Data], isRemote) {
		first = erasure.Range{Offset: p.off - start, Length: min(p.n, end-p.off), Flow: stream.flow}
	}

	// The callback may run after p and loc have changed, so it uses copies.
	addr := p.addr
	keyGroup := loc.group
	onDamage := func(_ int, err error) {
		if errs.Is(err, errs.NotFound) {
			missing.Add(1)
		} else {
			s.stats.damaged.Add(1)
		}
		s.requestRepair(keyGroup, addr)
	}

	ctx, span := tracing.Begin(ctx, "open the shards")
	cache := s.cache.reader(length)
	order := s.shardOrder(g, positions, int(d.Profile.Data))
	r, err := erasure.OpenRange(ctx, chunk, openShard, erasure.ReadOptions{
		Coders:     s.coders,
		Cache:      cache,
		Unverified: p.authenticated && cache == nil, // Only verified blocks may be cached.
		Order:      order,
		ReadAhead:  s.readAhead(g, positions, order[:d.Profile.Data]),
		OnDamage:   onDamage,
	}, first)
	span.End(err)
	if err != nil {
		return nil, err
	}
	return &chunkReader{r: r, start: start, end: end}, nil
}

// shardOrder returns the shards in the order in which to read them. Local shards come first,
// because decoding from local parity is cheaper than fetching a remote shard. Remote ones follow by
// distance, and those on slow nodes come last. The read needs k shards.
func (s *Store) shardOrder(g placement.Group, positions []int, k int) []int {
	drives := make([]uint16, len(positions))
	for shard, position := range positions {
		drives[shard] = g.Drives[position]
	}
	driveOf := func(shard int) uint16 { return drives[shard] }
	isRemote := func(shard int) bool { return s.c.Far != nil && s.c.Far(driveOf(shard)) }

	order := make([]int, 0, len(positions))
	for _, remote := range []bool{false, true} {
		for shard := range positions {
			if isRemote(shard) == remote {
				order = append(order, shard)
			}
		}
	}
	s.c.Meta.NearFirst(order, drives)
	s.c.Meta.SlowLast(order, k, driveOf)
	return order
}

// distantReadAhead keeps 6 MiB of each shard in flight, which is more than TCP sends in one round trip.
const distantReadAhead = 2

// readAhead returns erasure.ReadOptions.ReadAhead for a read of the given shards.
func (s *Store) readAhead(g placement.Group, positions, shards []int) int {
	for _, shard := range shards {
		drive, _ := s.drives.Shards(g.Drives[positions[shard]])
		if remote, ok := drive.(node.Pipeliner); ok && remote.IsDistant() {
			return distantReadAhead
		}
	}
	return 1
}

// shardPositions returns the group of a chunk, and for each shard the index of its drive in that
// group. If the data was written to a wider partition than the local layout has, it refreshes the
// layout.
func (s *Store) shardPositions(ctx context.Context, d *metadata.Data, chunk, keyPartition uint32) (placement.Group, []int, error) {
	find := func() (placement.Group, []int) {
		l := s.control.Layout()
		g := l.Group(l.ChunkPartition(d.ID, chunk, keyPartition))
		return g, g.Places(d.Profile, d.Width, d.ID)
	}
	if g, positions := find(); positions != nil {
		return g, positions, nil
	}

	refreshErr := s.control.Refresh(ctx)
	g, positions := find()
	switch {
	case positions != nil:
		return g, positions, nil
	case refreshErr != nil:
		return g, nil, errs.Wrap("object.open", refreshErr)
	}
	return g, nil, errs.E("object.open", errs.Corrupt, "the object has more shards than its partition has drives")
}

// callWithFallback calls f with the drive at the given position of g. If that call fails and the
// position is being moved between drives, it calls f again with the source drive of the move. A
// shard counts as missing only if both drives report it missing.
func (s *Store) callWithFallback(g placement.Group, position int, f func(node.Drive) error) error {
	call := func(num uint16, ifOffline string) error {
		drive, online := s.drives.Shards(num)
		if !online {
			return errs.E("object.present", errs.Drive, ifOffline)
		}
		return f(drive)
	}

	err := call(g.Drives[position], "the drive is offline")
	if err == nil {
		return nil
	}
	source, moving := g.SourceAt(position)
	if !moving {
		return err
	}

	sourceErr := call(source, "the shard has not reached its new drive yet, and its old drive is offline")
	if sourceErr == nil || errs.Is(err, errs.NotFound) {
		return sourceErr
	}
	return err
}

// readAll reads all of d, which may have at most limit bytes. It is used for manifests. have holds
// the inline shards that were already read, indexed by position.
func (s *Store) readAll(
	ctx context.Context, loc *keyLocation, addr metadata.Address, d *metadata.Data, limit int64, have [][]byte,
) ([]byte, error) {
	if d.Size > limit {
		return nil, errs.E("object.read", errs.Corrupt, "the stored data exceeds its size limit")
	}
	if len(d.Transforms) > 0 {
		return nil, errs.E("object.read", errs.Unsupported, "the part list is stored in a format that this version does not support")
	}
	if d.Inline() {
		return s.readInline(ctx, loc.group, addr, d, have, &s.stats.damaged)
	}

	buf := make(appender, 0, d.Size)
	unread := piece{data: d, addr: addr, n: d.Size}
	for unread.n > 0 {
		c, err := s.openAt(ctx, loc, &unread, d.Size, &s.stats.damaged, &readStream{})
		if err != nil {
			return nil, err
		}
		n := c.end - unread.off
		err = c.r.WriteRange(ctx, &buf, unread.off-c.start, n)
		c.close()
		if err != nil {
			return nil, err
		}
		unread.off += n
		unread.n -= n
	}
	return buf, nil
}

// appender is an io.Writer that appends to a slice.
type appender []byte

func (a *appender) Write(p []byte) (int, error) {
	*a = append(*a, p...)
	return len(p), nil
}
