package heal

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/work"
)

// maxGracePeriods limits the number of data IDs whose grace period is tracked.
const maxGracePeriods = 1 << 18

// partsPerPage is the number of a deleted upload's parts that are listed and removed together.
const partsPerPage = 1000

// highestBucketEpoch passes every fence, including that of a deleted bucket. A fence makes drives
// reject requests that carry an older bucket epoch.
const highestBucketEpoch uint64 = math.MaxUint64

// Garbage deletes dead data that a single drive cannot collect on its own. Data is dead, or
// released, once the chosen state of its register no longer references it. It is kept for a grace
// period, so that reads that are in flight can finish.
type Garbage struct {
	*work.Env
	Removed       atomic.Uint64 // data IDs deleted from every online drive that held them
	maxTrackedIDs int           // maximum number of entries in the grace period map below

	mu           sync.Mutex                     // guards the fields below
	gracePeriods map[erasure.DataID]gracePeriod // when each dead data ID was seen; graceExpired limits the size
	lastPruned   time.Time                      // when stale entries were last pruned from the map above
}

// NewGarbage returns a Garbage. Grace periods are kept in memory and restart with each process.
func NewGarbage(env *work.Env) *Garbage {
	return &Garbage{Env: env, maxTrackedIDs: maxGracePeriods, gracePeriods: make(map[erasure.DataID]gracePeriod)}
}

// collectDeadList deletes the data in a register's dead list (State.Dead) that drives cannot
// collect on their own. That is data with several chunks, and the parts of dead manifests. The
// result done is false if any entry has to wait.
func (g *Garbage) collectDeadList(ctx context.Context, addr metadata.Address, state *metadata.State) (done bool, err error) {
	if state == nil {
		return true, nil
	}
	if addr.Kind == metadata.KindPart && state.Current != nil {
		// The dead list of a part holds the data that later uploads of the same part number have
		// replaced. A completion may still reference that data, so there is nothing to collect.
		return true, nil
	}

	done = true
	var failures []error
	for i := range state.Dead {
		dead := &state.Dead[i]
		if !needsCrossDriveDeletion(dead) {
			continue
		}
		if !g.graceExpired(dead.Data.ID) {
			done = false
			continue
		}

		// Once a chosen state has released data, no proposal can reference that data again. It is
		// therefore safe to delete it with a guard ballot that is higher than every real ballot.
		highestBallot := metadata.Ballot{Counter: math.MaxUint64, Proposer: math.MaxUint64}
		row := &metadata.GarbageRow{Address: addr, Dead: *dead, Guard: highestBallot}
		if err := g.deleteDeadData(ctx, row); err != nil {
			done = false
			failures = append(failures, err)
			continue
		}
		g.recordDeletion(dead.Data.ID)
	}
	return done, errors.Join(failures...)
}

// deleteDeadData deletes all shards of one piece of released data. If the data is a manifest, its
// parts are deleted first. The entry is then removed from the register's list of released data
// (State.Dead).
func (g *Garbage) deleteDeadData(ctx context.Context, row *metadata.GarbageRow) error {
	const op = "heal.deleteDeadData"
	layout := g.Layout()
	group := layout.Group(layout.PartitionOf(row.Address.Bucket, row.Address.Key))
	epoch, bucketExists, err := g.Buckets.BucketEpoch(ctx, row.Address.Bucket)
	if err != nil {
		return errs.Wrap(op, err)
	}

	if row.Dead.Manifest && bucketExists {
		if err := g.deleteUpload(ctx, layout, group, epoch, &row.Address, row.Dead.Upload); err != nil {
			return errs.Wrap(op, err)
		}
	}
	if err := g.deleteShards(ctx, layout, group, row); err != nil {
		return err
	}

	if !bucketExists {
		epoch = highestBucketEpoch
	}
	return errs.Wrap(op, g.removeDeadListEntry(ctx, group, epoch, row))
}

// deleteShards deletes the shards of released data from every online drive that may hold them.
//
// It does not wait for an offline drive. That drive may stay offline for months, and the register's
// dead list would grow until the key rejects writes. When the drive returns, it finds some of its
// shards as garbage while its rows are updated, and orphan collection finds the others. Neither
// needs the dead list, because each shard's row has the address of its register.
//
// Likewise, it does not wait for a drive that has left the key's partition, which keeps the shards
// that its outdated records reference. They become orphans when those records are removed.
func (g *Garbage) deleteShards(ctx context.Context, layout *placement.Layout, group placement.Group, row *metadata.GarbageRow) error {
	const op = "heal.deleteDeadData"
	data := &row.Dead.Data
	for chunkIndex := range data.Chunks() {
		chunkGroup := group
		if chunkIndex > 0 {
			chunkGroup = layout.Group(layout.ChunkPartition(data.ID, chunkIndex, group.Partition))
		}

		for _, driveNum := range work.Holders(chunkGroup) {
			drive, online := g.Drive(driveNum)
			_, inLayout := layout.Drive(driveNum)
			if !online || !inLayout || g.Retired(driveNum) {
				continue
			}
			err := drive.DeleteShard(ctx, row.Address, data.ID, chunkIndex, row.Guard)
			keptForOldRecord := errs.Is(err, errs.Conflict) && group.Position(driveNum) < 0
			if err != nil && !keptForOldRecord {
				return errs.Wrap(op, err)
			}
		}
	}
	return nil
}

// deleteUpload removes the registers of an upload whose object was deleted. It first replaces the
// parts with tombstones, which releases their data, and then the upload itself.
func (g *Garbage) deleteUpload(
	ctx context.Context, layout *placement.Layout, group placement.Group, epoch uint64, addr *metadata.Address,
	upload metadata.UploadID,
) error {
	var offline []uint16
	for _, member := range layout.Drives() {
		if _, ok := g.Drive(member.Num); !ok {
			offline = append(offline, member.Num)
		}
	}
	drivesToScan, err := layout.Cover(0, offline...) // The salt 0 only breaks ties.
	if err != nil {
		return err
	}

	nextPart := uint32(1)
	for {
		page, err := g.Meta.Scan(ctx, drivesToScan, metadata.ScanOptions{
			Kind:        metadata.KindPart,
			Bucket:      addr.Bucket,
			BucketEpoch: epoch,
			Prefix:      addr.Key,
			Upload:      upload,
			From:        nextPart,
			Limit:       partsPerPage,
		})
		if err != nil {
			return err
		}

		partNumbers := make([]int, len(page.Items))
		for i := range page.Items {
			part := page.Items[i].Address.Part
			partNumbers[i] = int(part)
			nextPart = part + 1
		}
		if err := g.Buckets.DropParts(ctx, addr.Bucket, addr.Key, upload, partNumbers); err != nil {
			return err
		}
		if !page.Truncated || len(page.Items) == 0 {
			break
		}
	}

	uploadAddr := metadata.Address{Kind: metadata.KindUpload, Bucket: addr.Bucket, Key: addr.Key, Upload: upload}
	return g.writeTombstone(ctx, group, epoch, uploadAddr)
}

// writeTombstone replaces a register's state with a tombstone. A register with noncurrent versions
// is left unchanged. For an object register, writeTombstone is called only if the bucket has been
// deleted, which means that the bucket was verified to have no versions.
func (g *Garbage) writeTombstone(ctx context.Context, group placement.Group, epoch uint64, addr metadata.Address) error {
	_, err := g.Meta.Update(ctx, group, addr, metadata.Operation{ID: newOpID(), BucketEpoch: epoch,
		Apply: func(base *metadata.State, _ []metadata.Version) (*metadata.Change, error) {
			if base == nil || base.Current == nil || base.Older > 0 {
				return nil, errNoChange
			}
			if addr.Kind == metadata.KindObject {
				return &metadata.Change{NextSeq: base.NextSeq, Dead: base.Current.Dead()}, nil
			}
			// The register is a part or an upload. A part keeps its replaced data in State.Dead,
			// where it is not collected. The drives collect it once it is removed from the list.
			change := &metadata.Change{NextSeq: base.NextSeq}
			for i := range base.Dead {
				change.ClearDead = append(change.ClearDead, base.Dead[i].Data.ID)
			}
			return change, nil
		}})
	if errors.Is(err, errNoChange) {
		return nil
	}
	return err
}

// errNoChange stops an operation that has nothing to change.
var errNoChange = errs.E("heal.Garbage", errs.Precondition, "skipped garbage collection of a metadata record: it needs no change")

// removeDeadListEntry removes an entry from its register's list of released data (State.Dead).
func (g *Garbage) removeDeadListEntry(ctx context.Context, group placement.Group, epoch uint64, row *metadata.GarbageRow) error {
	_, err := g.Meta.Update(ctx, group, row.Address, metadata.Operation{ID: newOpID(), BucketEpoch: epoch,
		Apply: func(base *metadata.State, _ []metadata.Version) (*metadata.Change, error) {
			if base == nil {
				return nil, errNoChange
			}
			listed := slices.ContainsFunc(base.Dead, func(dead metadata.DeadData) bool { return dead.Data.ID == row.Dead.Data.ID })
			if !listed {
				return nil, errNoChange
			}
			return &metadata.Change{
				Current:   base.Current,
				Older:     base.Older,
				NextSeq:   base.NextSeq,
				NullSeq:   base.NullSeq,
				ClearDead: []erasure.DataID{row.Dead.Data.ID},
			}, nil
		}})
	if errors.Is(err, errNoChange) {
		return nil
	}
	return err
}

// newOpID generates a random operation ID, which is never zero.
func newOpID() metadata.OpID {
	var randomBytes [8]byte
	rand.Read(randomBytes[:])
	return metadata.OpID(binary.BigEndian.Uint64(randomBytes[:]) | 1)
}

// recordDeletion stops tracking the grace period of deleted data, and counts the deletion.
func (g *Garbage) recordDeletion(id erasure.DataID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.gracePeriods, id)
	g.Removed.Add(1)
}

// forgetGracePeriods stops tracking the grace periods of garbage that was deleted from single
// drives.
func (g *Garbage) forgetGracePeriods(ids map[erasure.DataID]bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for id := range ids {
		delete(g.gracePeriods, id)
	}
}

// needsCrossDriveDeletion reports whether released data has shards or parts that a drive cannot
// find from its own rows.
func needsCrossDriveDeletion(dead *metadata.DeadData) bool {
	return dead.Manifest || dead.Data.Chunks() > 1
}

// hasDeadDataToCollect reports whether a state lists released data that healing must delete.
func hasDeadDataToCollect(state *metadata.State) bool {
	return state != nil &&
		slices.ContainsFunc(state.Dead, func(dead metadata.DeadData) bool { return needsCrossDriveDeletion(&dead) })
}

// graceExpired reports whether the grace period of a piece of released data has passed. The first
// call for an ID starts the grace period. If the map g.gracePeriods is full, the grace period
// starts only when a later call finds space for the ID.
func (g *Garbage) graceExpired(id erasure.DataID) bool {
	now := g.Now()
	g.mu.Lock()
	defer g.mu.Unlock()

	period, tracked := g.gracePeriods[id]
	if !tracked || period.firstSeen.After(now) {
		// Start the period, or restart it if the clock was set back.
		g.pruneGracePeriods(now)
		if tracked || len(g.gracePeriods) < g.maxTrackedIDs {
			g.gracePeriods[id] = gracePeriod{firstSeen: now, lastQueried: now}
		}
		return false
	}

	period.lastQueried = now
	g.gracePeriods[id] = period
	return now.Sub(period.firstSeen) >= g.Grace
}

// gracePeriod records when dead data was first seen and last queried.
type gracePeriod struct{ firstSeen, lastQueried time.Time }

// pruneGracePeriods periodically removes the entries of g.gracePeriods that are no longer queried.
// That happens if the data was deleted by another process, or without a call to
// Garbage.recordDeletion. If the data does still exist, its grace period restarts. The caller must
// hold g.mu.
func (g *Garbage) pruneGracePeriods(now time.Time) {
	idleTimeout := max(graceIdleTimeout, 2*g.Grace)
	if !work.Passed(now, g.lastPruned, idleTimeout/2) {
		return
	}

	g.lastPruned = now
	maps.DeleteFunc(g.gracePeriods, func(_ erasure.DataID, period gracePeriod) bool {
		return work.Passed(now, period.lastQueried, idleTimeout)
	})
}

// graceIdleTimeout is how long an entry of Garbage.gracePeriods is kept without being queried. It
// exceeds the longest retry backoff.
const graceIdleTimeout = time.Hour
