package object

import (
	"context"
	"io"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
)

// Availability describes whether enough shards of a version exist. Higher values are worse.
type Availability uint8

// The values of Availability.
const (
	DataAvailable Availability = iota
	DataOffline                // too few shards were found, but drives that did not respond may have the rest
	DataLost                   // too few shards exist on the drives that are not retired
)

// Availability counts the shards of a version of a key. It needs no quorum. If verify is set, it
// reads the shards, and counts only their intact blocks.
func (s *Store) Availability(ctx context.Context, b Bucket, key []byte, v *metadata.Version, verify bool) Availability {
	return s.availability(ctx, placeIn(s.control.Layout(), b, key), v, verify, false)
}

// availability implements Availability. If skipComplete is set, it does not read the chunks that
// have all of their shards.
func (s *Store) availability(ctx context.Context, p *place, v *metadata.Version, verify, skipComplete bool) Availability {
	worst := DataAvailable
	count := func(d *metadata.Data) {
		for i := uint32(0); i < d.Chunks() && worst != DataLost; i++ {
			if !skipComplete || s.chunkAvailability(ctx, p, d, i, d.Profile.N(), false) != DataAvailable {
				worst = max(worst, s.chunkAvailability(ctx, p, d, i, int(d.Profile.Data), verify))
			}
		}
	}
	for d := range v.Bodies {
		count(d)
	}
	if v.Manifest == nil || worst != DataAvailable {
		return worst
	}
	parts, err := s.manifestOf(ctx, "Availability", p, v.Upload, v.Manifest, nil)
	if err != nil {
		verify, skipComplete = true, false // The manifest has enough shards, so they are damaged or have just gone offline.
		count(v.Manifest)
		return max(worst, DataOffline)
	}
	for i := range parts {
		count(&parts[i].data)
	}
	return worst
}

// chunkAvailability reports whether a chunk has the needed number of shards.
func (s *Store) chunkAvailability(ctx context.Context, p *place, d *metadata.Data, chunk uint32, needed int, verify bool) Availability {
	l := s.control.Layout()
	g := l.Group(l.ChunkPartition(d.ID, chunk, p.group.Partition))
	positions := g.Places(d.Profile, d.Width, d.ID)
	found, unknown := 0, d.Profile.N()-len(positions)
	for index, position := range positions {
		shard := s.shardAvailability(ctx, g.Drives[position], d, chunk, index, verify)
		if source, moving := g.FormerAt(position); moving && shard != DataAvailable {
			shard = min(shard, s.shardAvailability(ctx, source, d, chunk, index, verify))
		}
		if shard == DataOffline {
			unknown++
		} else if shard == DataAvailable {
			if found++; found == needed {
				return DataAvailable
			}
		}
	}
	if found+unknown >= needed {
		return DataOffline
	}
	// Damaged files can still have enough intact blocks for every stripe.
	if verify && !d.Inline() && s.chunkAvailability(ctx, p, d, chunk, needed, false) != DataLost {
		return s.stripeAvailability(ctx, g, d, chunk)
	}
	return DataLost
}

// stripeAvailability reads a chunk from the drives of g that are not retired, and reports whether
// every stripe can be decoded.
func (s *Store) stripeAvailability(ctx context.Context, g placement.Group, d *metadata.Data, chunk uint32) Availability {
	const op = "object.Availability"
	c, positions := chunkOf(d, chunk), g.Places(d.Profile, d.Width, d.ID)
	ctx, cancel := context.WithTimeout(ctx, time.Duration(len(positions))*s.c.CallTimeout)
	defer cancel()
	openOn := func(ctx context.Context, num uint16, index int) (erasure.Source, error) {
		if s.c.Retired != nil && s.c.Retired(num) {
			return nil, errs.E(op, errs.NotFound, "the drive is retired")
		}
		drive, ok := s.drives.Shards(num)
		if !ok {
			return nil, errs.E(op, errs.Drive, "the drive is offline")
		}
		return drive.OpenShard(ctx, c.Shard(index))
	}
	r, err := erasure.OpenChunk(ctx, c, func(ctx context.Context, index int) (erasure.Source, error) {
		src, err := openOn(ctx, g.Drives[positions[index]], index)
		if source, moving := g.FormerAt(positions[index]); moving && errs.Is(err, errs.NotFound) {
			return openOn(ctx, source, index)
		}
		return src, err
	}, erasure.ReadOptions{Coders: s.coders})
	if err == nil {
		err = r.WriteRange(ctx, io.Discard, 0, c.Size)
		_ = r.Close() // The files were only read.
	}
	switch {
	case err == nil:
		return DataAvailable
	case errs.Is(err, errs.Corrupt):
		return DataLost
	}
	return DataOffline
}

func (s *Store) shardAvailability(ctx context.Context, drive uint16, d *metadata.Data, chunk uint32, index int, verify bool) Availability {
	if s.c.Retired != nil && s.c.Retired(drive) {
		return DataLost
	}
	ctx, cancel := context.WithTimeout(ctx, s.c.CallTimeout)
	defer cancel()
	switch _, err := s.statShard(ctx, drive, d, chunk, index, verify); {
	case err == nil:
		return DataAvailable
	case errs.Is(err, errs.NotFound), errs.Is(err, errs.Corrupt):
		return DataLost
	}
	return DataOffline
}

// VersionIDOf returns the ID by which clients refer to v.
func VersionIDOf(v *metadata.Version) string { return versionIDOf(v) }
