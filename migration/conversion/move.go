package conversion

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/migration/importer"
	"github.com/ostraka/ostraka/migration/miniovolume"
)

// A move is a conversion that deletes MinIO's files as it proceeds. For each range of keys, it
// copies the versions, reads them back from all drives, stores the range in the record on all
// disks, and then deletes it.
//
// Invariants:
//
//   - Any surviving record covers every deleted key, because the deletion follows the write to all
//     disks.
//   - For a key up to move.Until, the lack of a version in the volume means nothing. For a later
//     key, the volume is the authority, as in any conversion.
//   - The deletion of a range is durable before the record lists the next one, so only the keys in
//     move.Deleting can be partly deleted. A resumed move finishes their deletion first.
//
// See docs/internals/decisions/0040-moving-a-minio-volume.md.

// The limits of a range. It always has at least one key.
const (
	maxRangeKeys     = 2000
	maxRangeBytes    = 1 << 30   // on each drive
	maxRangeRecord   = 256 << 10 // bytes of move.Deleting
	maxRangeVersions = 50_000    // limits the memory
)

const (
	// maxWalks limits the walks of a move, which are repeated until one finds nothing to move.
	maxWalks = 4
	// spaceInterval is the interval at which a move looks for the space that garbage collection frees.
	spaceInterval = 500 * time.Millisecond
)

// Host is the part of the server that a move needs besides the import.
type Host interface {
	// RestoreRedundancy replaces the lost drives by the empty ones, and waits until all drives are
	// complete.
	RestoreRedundancy(ctx context.Context) error
	// ReadBackSettings returns nil once every drive has its identity and the current control plane
	// state, and the master keys are stored.
	ReadBackSettings(ctx context.Context) error
	// CollectOrphans deletes the shards that interrupted writes have left. No write may be in flight.
	CollectOrphans(ctx context.Context) error
	// EvictShard is an object.EvictFunc.
	EvictShard(ctx context.Context, drive uint16, shard erasure.ShardID)
}

// mover is the state of one run of a move.
type mover struct {
	*Conversion
	host     Host
	importer *importer.Volume
	problems *problemLog
	systems  []fileSystem
	created  map[string]int64 // the buckets' current creation times
	done     atomic.Int64     // the sum of costOf for the processed keys

	moved int // the number of keys that the current walk has moved
}

// moveVolume moves everything that is left of the volume.
func (c *Conversion) moveVolume(ctx context.Context, volume *importer.Volume, host Host, problems *problemLog) error {
	systems, err := fileSystemsOf(c.dirs)
	if err != nil {
		return err
	}
	m := &mover{Conversion: c, host: host, importer: volume, problems: problems, systems: systems}
	if err := m.checkRecreatedBuckets(ctx); err != nil {
		return err
	}
	if err := volume.StartMove(ctx, func(bucket string) bool { return c.record.Move.Until[bucket] != nil }); err != nil {
		return err
	}
	if err := host.ReadBackSettings(ctx); err != nil {
		return err
	}
	if err := m.walkUntilDone(ctx); err != nil {
		return err
	}
	if n := len(c.leftovers); n > 0 {
		slices.Sort(c.leftovers)
		c.notes.Others = append(c.notes.Others, fmt.Sprintf("%d converted keys have older or incomplete files on some disks, which "+
			"the report lists as kept; delete those files yourself, unless MinIO wrote them with a slow clock", n))
	}
	if c.stamps.changedSince(c.record.Move.Stamps) {
		c.notes.Losses = append(c.notes.Losses, "MinIO ran during the conversion, without the objects that were already converted; "+
			"its writes were converted, but its deletions of those objects were not converted")
	}
	return volume.FinishMove(ctx)
}

// checkRecreatedBuckets sets m.created, and withholds the policy and lifecycle rules of a bucket that
// MinIO has deleted and created again. They were written for an empty bucket, and could publish or
// delete the objects that were already moved.
func (m *mover) checkRecreatedBuckets(ctx context.Context) error {
	m.created = map[string]int64{}
	for _, bucket := range m.inventory.Buckets {
		created, err := m.volume.BucketCreated(ctx, bucket)
		if err != nil {
			return err
		}
		m.created[bucket] = created
		if earlier := m.record.Move.Created[bucket]; earlier != 0 && earlier != created {
			m.volume.OmitSettings(bucket, "policy", "lifecycle")
			m.notes.Losses = append(m.notes.Losses, bucket+": MinIO deleted and recreated the bucket during the conversion; "+
				"it also has the earlier bucket's objects, so any policy and lifecycle rules were dropped")
		}
	}
	return nil
}

// resumeMove restores the redundancy, and finishes the deletion that an earlier run has recorded.
// Bind has stored that record on all disks.
func (c *Conversion) resumeMove(ctx context.Context, host Host) error {
	c.reportStatus("converting a MinIO volume: waiting until all drives are complete")
	if err := host.RestoreRedundancy(ctx); err != nil {
		return err
	}
	if err := c.watch.checkStopped(); err != nil {
		return err
	}
	_, err := c.volume.Delete(c.record.Move.Deleting) // The walk finds the keys that MinIO has changed since.
	return err
}

// walkUntilDone walks the volume until it has only the keys that must stay.
func (m *mover) walkUntilDone(ctx context.Context) error {
	defer m.logProgress(ctx, func() (string, float64) { return "moving", fractionOf(m.done.Load(), m.inventory) })()
	for range maxWalks {
		m.moved = 0
		m.leftovers = nil
		clear(m.problems.skipped) // The walk tries these keys again.
		for _, bucket := range m.inventory.Buckets {
			if err := m.moveBucket(ctx, bucket); err != nil {
				return err
			}
		}
		if m.moved == 0 {
			return m.watch.checkStopped()
		}
	}
	return errs.E(op, errs.Precondition, "new objects keep appearing in the volume")
}

// keyRange is a range of keys that is moved in one step.
type keyRange struct {
	remote.Range
	bucket string
	items  []*miniovolume.Item

	footprint            footprint
	versions, recordSize int
}

// add appends a key, unless the range would exceed its limits or the free space of a drive.
func (r *keyRange) add(item *miniovolume.Item, p erasure.Profile, free space) bool {
	const entrySize, dataDirSize = 100, 40 // in JSON
	total := r.footprint.plus(footprintOf(item, p))
	versions := r.versions + len(item.Versions)
	recordSize := r.recordSize + entrySize + 2*len(item.Path) + dataDirSize*len(item.DataDirs)
	fits := total.bytes <= min(free.bytes/2, maxRangeBytes) && total.inodes <= free.inodes/2 &&
		len(r.items) < maxRangeKeys && versions <= maxRangeVersions && recordSize <= maxRangeRecord
	if !fits && len(r.items) > 0 {
		return false
	}
	r.items = append(r.items, item)
	r.footprint = total
	r.versions = versions
	r.recordSize = recordSize
	return true
}

// freePerDrive returns the space that each drive can still fill.
func (m *mover) freePerDrive() space {
	least := space{unlimited, unlimited}
	for _, f := range m.systems {
		free, reserve := f.measure()
		free = free.minus(reserve)
		n := int64(len(f.drives))
		least = space{min(least.bytes, free.bytes/n), min(least.inodes, free.inodes/n)}
	}
	return least
}

func (m *mover) moveBucket(ctx context.Context, bucket string) error {
	r := &keyRange{bucket: bucket}
	free := m.freePerDrive()
	previous := ""
	for item := range m.volume.Walk(ctx, bucket, "") {
		if item.Err != nil && item.Key <= previous { // A directory has failed after some of its keys were listed.
			return item.Err
		}
		if item.Err == nil && len(item.Versions) == 0 { // Only a stale drive has the key.
			continue
		}
		if !r.add(item, m.profile, free) {
			r.Until = previous
			if err := m.moveRange(ctx, r); err != nil {
				return err
			}
			r = &keyRange{bucket: bucket, Range: remote.Range{After: previous}}
			free = m.freePerDrive()
			r.add(item, m.profile, free)
		}
		previous = item.Key
	}
	if err := ctx.Err(); err != nil { // An interrupted walk must not look like the end of the bucket.
		return err
	}
	return m.moveRange(ctx, r)
}

// moveRange moves a range. If a drive is full, it moves each half in turn, and waits for space for
// a single key.
func (m *mover) moveRange(ctx context.Context, r *keyRange) error {
	const defaultGrace = time.Minute // until a drive deletes garbage
	deadline := time.Time{}
	for {
		result, err := m.copyRange(ctx, r)
		if err == nil {
			return m.deleteRange(r, result)
		}
		if !errs.Is(err, errs.Full) {
			return err
		}
		if n := len(r.items) / 2; n > 0 {
			middle := r.items[n-1].Key
			first := &keyRange{bucket: r.bucket, items: r.items[:n], Range: remote.Range{After: r.After, Until: middle}}
			if err := m.moveRange(ctx, first); err != nil {
				return err
			}
			r = &keyRange{bucket: r.bucket, items: r.items[n:], Range: remote.Range{After: middle, Until: r.Until}}
			continue
		}
		if deadline.IsZero() {
			deadline = time.Now().Add(3 * cmp.Or(m.Settings.TestGrace, defaultGrace))
		}
		if err := m.awaitSpace(ctx, r, deadline, err); err != nil {
			return err
		}
	}
}

// awaitSpace frees the garbage of interrupted copies, and waits until a range is likely to fit.
// full is the error of the last attempt.
func (m *mover) awaitSpace(ctx context.Context, r *keyRange, deadline time.Time, full error) error {
	var need footprint
	for _, item := range r.items {
		need = need.plus(footprintOf(item, m.profile))
	}
	m.log.Warn("a disk is full; waiting for garbage collection", "err", adminapi.Explain(full))
	if err := m.host.CollectOrphans(ctx); err != nil {
		m.log.Warn("failed to delete orphaned shards", "err", err)
	}
	for time.Now().Before(deadline) && retry.Sleep(ctx, spaceInterval) {
		if free := m.freePerDrive(); free.bytes >= need.bytes && free.inodes >= need.inodes {
			return nil
		}
	}
	var short examples
	for _, f := range m.systems {
		n := int64(len(f.drives))
		f.addShortfall(space{need.bytes * n, need.inodes * n}, &short)
	}
	if short.count == 0 {
		return full
	}
	return errs.E(op, errs.Full, "for the next key, "+short.String())
}

func (m *mover) copyRange(ctx context.Context, r *keyRange) (importer.RangeResult, error) {
	request := importer.MoveRange{Range: r.Range, Bucket: r.bucket}
	request.OnKey = func() { m.activity.Add(1) }
	request.Evict = func(ctx context.Context, drive uint16, shard erasure.ShardID) {
		m.activity.Add(1)
		m.host.EvictShard(ctx, drive, shard)
	}
	request.MovedUntil = string(m.record.Move.Until[r.bucket])
	for _, item := range r.items {
		versions := item.Versions
		if item.Err != nil {
			versions = []remote.Version{{Key: item.Key, Err: item.Err}}
		}
		request.Keys = append(request.Keys, versions)
	}
	return m.importer.CopyRange(ctx, request)
}

// deleteRange records and deletes the keys of a range that were verified.
func (m *mover) deleteRange(r *keyRange, result importer.RangeResult) error {
	for key := range result.Leftovers {
		m.leftovers = append(m.leftovers, objectName(r.bucket, key))
	}
	next := *m.record.Move
	next.Until = map[string][]byte{}
	maps.Copy(next.Until, m.record.Move.Until)
	next.Deleting = nil
	for _, item := range r.items {
		m.done.Add(costOf(item))
		if result.Verified[item.Key] {
			next.Deleting = append(next.Deleting, item.Files())
			next.Until[r.bucket] = []byte(max(string(next.Until[r.bucket]), item.Key))
		}
	}
	if len(next.Deleting) == 0 {
		return nil
	}
	if m.record.Move.Until[r.bucket] == nil {
		next.Created = map[string]int64{r.bucket: m.created[r.bucket]}
		maps.Copy(next.Created, m.record.Move.Created)
	}
	if err := m.watch.checkStopped(); err != nil {
		return err
	}

	// Commit point: once every disk has this record, the store has the only copy of the range that
	// counts.
	m.record.Move = &next
	if err := m.advance(converting, m.dirs); err != nil {
		return err
	}
	m.log.Debug("recorded a range of converted keys", "bucket", r.bucket, "keys", len(next.Deleting))
	changed, err := m.volume.Delete(next.Deleting)
	if err != nil {
		return err
	}
	if changed > 0 {
		return errs.E(op, errs.Precondition, fmt.Sprintf("%d keys of the bucket %s changed while they were converted", changed, r.bucket))
	}
	m.moved += len(next.Deleting)
	m.log.Debug("deleted a range of converted keys from the MinIO volume", "bucket", r.bucket, "keys", len(next.Deleting))
	return nil
}

// movedBuckets returns the sorted names of the buckets that the volume has, or had when keys were
// moved.
func movedBuckets(inventory *miniovolume.Inventory, m *move) []string {
	names := slices.AppendSeq(slices.Clone(inventory.Buckets), maps.Keys(m.Until))
	slices.Sort(names)
	return slices.Compact(names)
}
