package heal

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/work"
)

// maxListedOrphanRetries limits each list in skippedShards.
const maxListedOrphanRetries = 256

// skippedShards describes the possible orphans of one drive that could not be collected.
type skippedShards struct {
	// Failures counts the shards that were skipped because of an error. It exceeds the length of the
	// list if the list overflowed, or if the process restarted during the scan.
	Failures int `json:"Aside,omitzero"`
	failed   []disk.ShardRow
	lastErr  error
	// keptForWrites lists the shards that a drive kept because a write might need them. That is
	// normal for a busy key, so these shards do not affect the health status.
	keptForWrites []disk.ShardRow
}

// add records a shard for which CollectShard returned err.
func (s *skippedShards) add(row *disk.ShardRow, err error, limit int) {
	list := &s.keptForWrites
	if !errs.Is(err, errs.Conflict) {
		list, s.lastErr = &s.failed, err
		s.Failures++
	}
	if len(*list) < limit {
		*list = append(*list, disk.ShardRow{ID: row.ID, Address: row.Address})
	}
}

// setSkipped replaces the skipped shards of a drive.
func (o *Orphans) setSkipped(driveNum uint16, skipped skippedShards) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.skippedByDrive[driveNum] = skipped; skipped.Failures == 0 && len(skipped.keptForWrites) == 0 {
		delete(o.skippedByDrive, driveNum)
	}
}

// pruneSkipped drops the skipped shards of drives that are neither local nor in the layout. Those
// drives were replaced or drained, so their shards no longer matter.
func (o *Orphans) pruneSkipped(layout *placement.Layout, local map[uint16]bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for driveNum := range o.skippedByDrive {
		if _, inLayout := layout.Drive(driveNum); !inLayout && !local[driveNum] {
			delete(o.skippedByDrive, driveNum)
		}
	}
}

// ScheduleRetry requests an immediate retry of the skipped shards, and resets the backoff.
func (o *Orphans) ScheduleRetry() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.skippedByDrive) > 0 {
		o.retryNow = true
		o.AskUpkeep.Kick()
	}
}

// RetrySkipped examines the skipped shards again. If all drives are online, it does so with
// exponential backoff. Otherwise, it waits for ScheduleRetry, which is called when a drive returns.
func (o *Orphans) RetrySkipped(ctx context.Context) error {
	o.mu.Lock()
	skipped, retryRequested := maps.Clone(o.skippedByDrive), o.retryNow
	o.retryNow = false
	o.mu.Unlock()
	if retryRequested || len(skipped) == 0 {
		o.backoff = backoffState{}
	}
	if len(skipped) == 0 || !o.backoff.expired(o.Now()) {
		return nil
	}
	if _, offline := o.Members(o.Layout()); len(offline) > 0 && !retryRequested {
		return nil
	}
	var failures []error
	for _, drive := range o.Local() {
		if driveSkipped, ok := skipped[drive.Num()]; ok {
			failures = append(failures, o.retryDrive(ctx, drive, driveSkipped))
		}
	}
	o.backoff.extend(o.Now())
	return errors.Join(failures...)
}

// retryDrive retries the listed shards of one drive. It scans the drive for unlisted shards only
// if the list is no longer full, so that a persistent error does not cause repeated scans.
func (o *Orphans) retryDrive(ctx context.Context, drive node.Drive, skipped skippedShards) error {
	rows, failuresBeyondList := slices.Concat(skipped.failed, skipped.keptForWrites), skipped.Failures-len(skipped.failed)
	stillSkipped := skippedShards{Failures: failuresBeyondList}
	for i := range rows {
		if err := o.Pace.Take(ctx, work.NominalBytes); err != nil {
			return err
		}
		if !o.May(nil) {
			o.ScheduleRetry()
			return nil
		}
		if _, err := o.CollectShard(ctx, o.Layout(), drive, &rows[i]); err != nil {
			stillSkipped.add(&rows[i], err, o.maxListedSkips)
		}
	}
	o.setSkipped(drive.Num(), stillSkipped)
	if stillSkipped.lastErr != nil && ctx.Err() == nil {
		o.Logger.Warn("failed to collect possibly orphaned shards; will retry", "drive", drive.Num(),
			"shards", stillSkipped.Failures, "err", stillSkipped.lastErr)
	}
	if failuresBeyondList == 0 || len(stillSkipped.failed) == o.maxListedSkips {
		return nil
	}
	_, err := o.collectDrive(ctx, drive, o.Now().Add(-o.OrphanAge), make(map[orphanID]bool))
	return err
}

// SetAside returns the number of possible orphans that were skipped because of an error.
func (o *Orphans) SetAside() (count int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, skipped := range o.skippedByDrive {
		count += skipped.Failures
	}
	return count
}
