package object

import (
	"fmt"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
)

// replacedShares holds, by drive, the bytes of the data that a re-encoding replaces. New shards up
// to that amount do not increase the object's share of the drive, so they may use part of its
// reserve. Manifests use it too (see writeManifest). It is nil for other writes.
type replacedShares map[uint16]int64

// sharesOf returns the bytes that each drive stores for d.
func sharesOf(loc *keyLocation, d *metadata.Data) replacedShares {
	shares := make(replacedShares)
	for i := range d.Chunks() {
		size := d.Size
		if !d.Inline() {
			size = min(d.ChunkSize, d.Size-int64(i)*d.ChunkSize)
		}
		g := loc.layout.Group(loc.layout.ChunkPartition(d.ID, i, loc.group.Partition))
		for _, pos := range g.Places(d.Profile, d.Width, d.ID) {
			shares[g.Drives[pos]] += shareOfChunk(d.Profile, size)
		}
	}
	return shares
}

func shareOfChunk(p erasure.Profile, size int64) int64 {
	return (size + int64(p.Data) - 1) / int64(p.Data)
}

// take reports for each shard of a new chunk whether its drive's share covers it, and deducts the
// shards that are covered. The result is nil for nil shares.
func (s replacedShares) take(g placement.Group, positions []int, p erasure.Profile, size int64) map[int]bool {
	if s == nil {
		return nil
	}
	covered := make(map[int]bool)
	share := shareOfChunk(p, size)
	for j, pos := range positions {
		if left, ok := s[g.Drives[pos]]; ok && left >= share {
			s[g.Drives[pos]] = left - share
			covered[j] = true
		}
	}
	return covered
}

// missingShardError explains why a drive did not receive its shard of w.
func (r *recoding) missingShardError(w *stagedData, num uint16) error {
	if full := uint16(w.fullDrive.Load()); full != 0 {
		return errs.E("object."+r.op, errs.Full, fmt.Sprintf("drive %d is full", full))
	}
	return r.offlineError(num)
}

// offlineError returns the error for a drive that is out of service.
func (r *recoding) offlineError(num uint16) error {
	if r.s.c.OutOfRoom != nil && r.s.c.OutOfRoom(num) {
		return errs.E("object."+r.op, errs.Full, fmt.Sprintf("drive %d is full", num))
	}
	return errs.E("object."+r.op, errs.Unavailable, fmt.Sprintf("destination drive %d is offline", num))
}
