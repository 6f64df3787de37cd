package object

import (
	"context"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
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
// reads the shards, and counts only the intact ones.
func (s *Store) Availability(ctx context.Context, b Bucket, key []byte, v *metadata.Version, verify bool) Availability {
	p := placeIn(s.control.Layout(), b, key)
	worst := DataAvailable
	count := func(d *metadata.Data) {
		for i := uint32(0); i < d.Chunks() && worst != DataLost; i++ {
			worst = max(worst, s.chunkAvailability(ctx, p, d, i, verify))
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
		verify = true // The manifest has enough shards, so they are damaged or have just gone offline.
		count(v.Manifest)
		return max(worst, DataOffline)
	}
	for i := range parts {
		count(&parts[i].data)
	}
	return worst
}

func (s *Store) chunkAvailability(ctx context.Context, p *place, d *metadata.Data, chunk uint32, verify bool) Availability {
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
			if found++; found == int(d.Profile.Data) {
				return DataAvailable
			}
		}
	}
	if found+unknown >= int(d.Profile.Data) {
		return DataOffline
	}
	return DataLost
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

// lossCheck finds out whether an update removes a version whose data is lost. Such a removal is not
// replicated, because a destination may have the only good copy.
type lossCheck struct {
	version *metadata.Version // the version whose shards were, or must be, counted
	counted bool
	result  Availability
}

// errCountShards interrupts a round, which must not wait for other drives. See lossCheck.count.
var errCountShards = errs.E("object.update", errs.Precondition, "internal error: the shards of the removed version have not been counted")

// removesLost reports whether c deletes the current version or hides it behind a delete marker, and
// that version is lost.
func (k *lossCheck) removesLost(s *Store, p *place, base *metadata.State, c *metadata.Change) (bool, error) {
	was := currentOf(base)
	removes := was.IsLive() && (!c.Current.IsLive() || c.Current.Seq < was.Seq)
	if !removes || p.unmarked || p.bucket.Config.Replication() == nil || s.c.MayHaveLostData == nil || !s.c.MayHaveLostData() {
		return false, nil
	}
	if !k.counted || k.version.Seq != was.Seq || k.version.ModTime != was.ModTime {
		*k = lossCheck{version: was}
		return false, errCountShards
	}
	if k.result == DataOffline {
		return false, errs.E("object.update", errs.Unavailable, "cannot delete a replicated object while drives with its data are offline")
	}
	return k.result == DataLost, nil
}

// count verifies the shards, because a damaged shard that still exists cannot restore the version.
func (k *lossCheck) count(ctx context.Context, s *Store, p *place) {
	k.counted, k.result = true, s.Availability(ctx, p.bucket, p.key, k.version, true)
}

// VersionIDOf returns the ID by which clients refer to v.
func VersionIDOf(v *metadata.Version) string { return versionIDOf(v) }
