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

// orphanRetryLimit limits each list in skippedShards.
const orphanRetryLimit = 256

// skippedShards describes the possible orphans of one drive that could not be collected.
type skippedShards struct {
	// Failures counts the shards that were skipped because of an error. It exceeds the length of the
	// list if the list overflowed, or if the process restarted during the scan.
	Failures int `json:"Aside,omitzero"`
	failed   []disk.ShardRow
	lastErr  error
	// contended lists the shards that a drive kept because a write might need them. That is normal
	// for a busy key, so these shards do not affect the health status.
	contended []disk.ShardRow
}

// add records a shard for which CollectShard returned err.
func (s *skippedShards) add(row *disk.ShardRow, err error, limit int) {
	list := &s.contended
	if !errs.Is(err, errs.Conflict) {
		list, s.lastErr = &s.failed, err
		s.Failures++
	}
	if len(*list) < limit {
		*list = append(*list, disk.ShardRow{ID: row.ID, Address: row.Address})
	}
}

// setSkipped replaces the skipped shards of a drive.
func (h *Orphans) setSkipped(num uint16, s skippedShards) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.skipped[num] = s; s.Failures == 0 && len(s.contended) == 0 {
		delete(h.skipped, num)
	}
}

// pruneSkipped drops the skipped shards of drives that are neither local nor in the layout. Those
// drives were replaced or drained, so their shards no longer matter.
func (h *Orphans) pruneSkipped(l *placement.Layout, here map[uint16]bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for num := range h.skipped {
		if _, member := l.Drive(num); !member && !here[num] {
			delete(h.skipped, num)
		}
	}
}

// ScheduleRetry requests an immediate retry of the skipped shards, and resets the backoff.
func (h *Orphans) ScheduleRetry() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.skipped) > 0 {
		h.retryNow = true
		h.AskUpkeep.Kick()
	}
}

// RetrySkipped examines the skipped shards again. If all drives are online, it does so with
// exponential backoff. Otherwise, it waits for ScheduleRetry, which is called when a drive returns.
func (h *Orphans) RetrySkipped(ctx context.Context) error {
	h.mu.Lock()
	skipped, requested := maps.Clone(h.skipped), h.retryNow
	h.retryNow = false
	h.mu.Unlock()
	if requested || len(skipped) == 0 {
		h.backoff = pause{}
	}
	if len(skipped) == 0 || !h.backoff.over(h.Now()) {
		return nil
	}
	if _, away := h.Members(h.Layout()); len(away) > 0 && !requested {
		return nil
	}
	var fails []error
	for _, d := range h.Local() {
		if s, ok := skipped[d.Num()]; ok {
			fails = append(fails, h.retryDrive(ctx, d, s))
		}
	}
	h.backoff.extend(h.Now())
	return errors.Join(fails...)
}

// retryDrive retries the listed shards of one drive. It scans the drive for unlisted shards only
// if the list is no longer full, so that a persistent error does not cause repeated scans.
func (h *Orphans) retryDrive(ctx context.Context, d node.Drive, s skippedShards) error {
	rows, unlisted := slices.Concat(s.failed, s.contended), s.Failures-len(s.failed)
	next := skippedShards{Failures: unlisted}
	for i := range rows {
		if err := h.Pace.Take(ctx, work.NominalBytes); err != nil {
			return err
		}
		if !h.May(nil) {
			h.ScheduleRetry()
			return nil
		}
		if _, err := h.CollectShard(ctx, h.Layout(), d, &rows[i]); err != nil {
			next.add(&rows[i], err, h.retryLimit)
		}
	}
	h.setSkipped(d.Num(), next)
	if next.lastErr != nil && ctx.Err() == nil {
		h.Logger.Warn("failed to collect possibly orphaned shards; will retry", "drive", d.Num(), "shards", next.Failures, "err", next.lastErr)
	}
	if unlisted == 0 || len(next.failed) == h.retryLimit {
		return nil
	}
	_, err := h.collectDrive(ctx, d, h.Now().Add(-h.OrphanAge), make(map[orphanID]bool))
	return err
}

// SetAside returns the number of possible orphans that were skipped because of an error.
func (h *Orphans) SetAside() (n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, s := range h.skipped {
		n += s.Failures
	}
	return n
}
