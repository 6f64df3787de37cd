package object

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/tracing"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

// chunkReader is a chunk that is open for reading. It covers the stored bytes [start, end).
type chunkReader struct {
	r          *erasure.ChunkReader
	start, end int64
}

func (c *chunkReader) close() { c.r.Close() } //nolint:errcheck // files that were only read

// openAt opens the chunk that contains the first byte of pc. length is the length of the whole
// response, which decides whether the block cache is used. Missing shards are added to missing.
func (s *Store) openAt(ctx context.Context, loc *keyLocation, pc *piece, length int64, missing *atomic.Uint64) (*chunkReader, error) {
	d := pc.data
	i := uint32(pc.off / d.ChunkSize)
	c := &chunkReader{start: int64(i) * d.ChunkSize}
	c.end = min(c.start+d.ChunkSize, d.Size)
	// Shards may have moved since the record was read, even in the middle of a long response.
	g, positions, err := s.shardPositions(ctx, d, i, loc.group.Partition)
	if err != nil {
		return nil, err
	}
	chunk := erasure.Chunk{Data: d.ID, Index: i, Profile: d.Profile, Size: c.end - c.start,
		Owner: erasure.Owner{Bucket: pc.addr.Bucket, Key: pc.addr.Key, Upload: pc.addr.Upload, Part: pc.addr.Part}}
	open := func(ctx context.Context, shard int) (src erasure.Source, err error) {
		err = s.callWithFallback(g, positions[shard], func(dr node.Drive) error {
			src, err = dr.OpenShard(ctx, chunk.Shard(shard))
			return err
		})
		return src, err
	}
	ctx, span := tracing.Begin(ctx, "open the shards")
	addr, keyGroup := pc.addr, loc.group
	cache := s.cache.reader(length)
	c.r, err = erasure.OpenChunk(ctx, chunk, open, erasure.ReadOptions{Coders: s.coders, Cache: cache, Unverified: pc.authenticated && cache == nil,
		Order: s.shardOrder(g, positions, int(d.Profile.Data)),
		OnDamage: func(_ int, err error) {
			if errs.Is(err, errs.NotFound) {
				missing.Add(1)
			} else {
				s.stats.damaged.Add(1)
			}
			s.requestRepair(keyGroup, addr)
		}})
	span.End(err)
	if err != nil {
		return nil, err
	}
	return c, nil
}

// shardOrder returns the shards in the order in which to read them. Local shards come first, because
// decoding from local parity is cheaper than fetching a remote shard. Those on slow nodes come last.
// The read needs k shards.
func (s *Store) shardOrder(g placement.Group, positions []int, k int) []int {
	drive := func(shard int) uint16 { return g.Drives[positions[shard]] }
	order := make([]int, 0, len(positions))
	for _, far := range []bool{false, true} {
		for shard := range positions {
			if far == (s.c.Far != nil && s.c.Far(drive(shard))) {
				order = append(order, shard)
			}
		}
	}
	s.c.Meta.SlowLast(order, k, drive)
	return order
}

// shardPositions returns the group of a chunk and the position of each of its shards. If the data was
// written to a wider partition than the local layout has, it refreshes the layout.
func (s *Store) shardPositions(ctx context.Context, d *metadata.Data, chunk, keyPartition uint32) (placement.Group, []int, error) {
	var refreshErr error
	for again := false; ; again = true {
		l := s.control.Layout()
		g := l.Group(l.ChunkPartition(d.ID, chunk, keyPartition))
		if positions := g.Places(d.Profile, d.Width, d.ID); positions != nil {
			return g, positions, nil
		}
		switch {
		case refreshErr != nil:
			return g, nil, errs.Wrap("object.open", refreshErr)
		case again:
			return g, nil, errs.E("object.open", errs.Corrupt, "the object has more shards than its partition has drives")
		}
		refreshErr = s.control.Refresh(ctx)
	}
}

// callWithFallback calls f with the drive at the given position of g. If that call fails and the
// position is being moved between drives, it calls f again with the source drive of the move. A
// shard counts as missing only if both drives report it missing.
func (s *Store) callWithFallback(g placement.Group, position int, f func(node.Drive) error) error {
	err := errs.E("object.present", errs.Drive, "the drive is offline")
	if dr, ok := s.drives.Shards(g.Drives[position]); ok {
		if err = f(dr); err == nil {
			return nil
		}
	}
	if former, ok := g.FormerAt(position); ok {
		elsewhere := errs.E("object.present", errs.Drive, "the shard has not reached its new drive yet, and its old drive is offline")
		if dr, ok := s.drives.Shards(former); ok {
			elsewhere = f(dr)
		}
		if elsewhere == nil || errs.Is(err, errs.NotFound) {
			return elsewhere
		}
	}
	return err
}

// readInline returns data that is stored inline in the metadata database. It uses the shards that
// were already read (have, indexed by position), and fetches more from the drives if necessary.
// Missing shards are added to missing.
func (s *Store) readInline(
	ctx context.Context, g placement.Group, addr metadata.Address, d *metadata.Data, have [][]byte, missing *atomic.Uint64,
) ([]byte, error) {
	positions := g.Places(d.Profile, d.Width, d.ID)
	if positions == nil {
		return nil, errs.E("object.inline", errs.Corrupt, "the object has more shards than its partition has drives")
	}
	got := make([][]byte, len(positions))
	n := 0
	for j, pos := range positions {
		if pos < len(have) && have[pos] != nil && erasure.VerifyInline(d.Profile, d.ID, d.Size, j, have[pos]) == nil {
			got[j] = have[pos]
			n++
		}
	}
	if n < int(d.Profile.Data) {
		if err := s.fetchInline(ctx, g, addr, d, positions, got, missing); err != nil {
			return nil, err
		}
	}
	body, _, err := s.coders.DecodeInline(d.Profile, d.ID, d.Size, got)
	return body, err
}

// fetchInline fetches the inline shards that are missing from got.
func (s *Store) fetchInline(
	ctx context.Context, g placement.Group, addr metadata.Address, d *metadata.Data, positions []int, got [][]byte, missing *atomic.Uint64,
) error {
	bad := make([]error, len(positions))
	// Stop waiting for slow drives once enough shards have arrived.
	ctx, enough := context.WithCancel(ctx)
	defer enough()
	var good atomic.Int32
	for _, row := range got {
		if row != nil {
			good.Add(1)
		}
	}
	each(len(positions), len(positions), func(j int) {
		if got[j] != nil {
			return
		}
		bad[j] = s.callWithFallback(g, positions[j], func(dr node.Drive) error {
			ctx, cancel := context.WithTimeout(ctx, s.c.CallTimeout)
			defer cancel()
			row, err := dr.InlineShard(ctx, d.ID)
			if err == nil && row == nil {
				err = errs.E("object.inline", errs.NotFound, "no such inline shard")
			}
			if err == nil {
				err = erasure.VerifyInline(d.Profile, d.ID, d.Size, j, row)
			}
			if err == nil {
				got[j] = row
			}
			return err
		})
		if bad[j] != nil {
			return
		}
		if int(good.Add(1)) == int(d.Profile.Data) {
			enough()
		}
	})
	se := &erasure.ShardsError{Err: errors.Join(bad...)}
	n := 0
	for j, err := range bad {
		switch {
		case got[j] != nil:
			n++
		case errs.Is(err, errs.NotFound):
			se.Missing = append(se.Missing, j)
		case errs.Is(err, errs.Corrupt):
			se.Damaged = append(se.Damaged, j)
		default:
			se.Unreachable = append(se.Unreachable, j)
		}
	}
	if len(se.Missing)+len(se.Damaged) > 0 {
		missing.Add(uint64(len(se.Missing)))
		s.stats.damaged.Add(uint64(len(se.Damaged)))
		s.requestRepair(g, addr)
	}
	switch {
	case n >= int(d.Profile.Data):
		return nil
	case n+len(se.Unreachable) >= int(d.Profile.Data):
		return errs.As("object.inline", errs.Unavailable, se)
	}
	return errs.As("object.inline", errs.Corrupt, se)
}

// readAll reads all of d, which may have at most limit bytes. It is used for manifests.
func (s *Store) readAll(ctx context.Context, loc *keyLocation, addr metadata.Address, d *metadata.Data, limit int64, have [][]byte) ([]byte, error) {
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
	pc := piece{data: d, addr: addr, n: d.Size}
	for pc.n > 0 {
		c, err := s.openAt(ctx, loc, &pc, d.Size, &s.stats.damaged)
		if err != nil {
			return nil, err
		}
		n := c.end - pc.off
		err = c.r.WriteRange(ctx, &buf, pc.off-c.start, n)
		c.close()
		if err != nil {
			return nil, err
		}
		pc.off, pc.n = pc.off+n, pc.n-n
	}
	return buf, nil
}

// appender is an io.Writer that appends to a slice.
type appender []byte

func (a *appender) Write(p []byte) (int, error) {
	*a = append(*a, p...)
	return len(p), nil
}
