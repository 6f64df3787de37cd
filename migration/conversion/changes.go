package conversion

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/migration/miniovolume"
)

// MinIO holds no lock on its volume, and can be started on it again. This file finds MinIO's
// changes since the conversion. Those that it finds while the store is served are an error until the
// operator accepts them, and others prevent a start. They are never applied.

const (
	// watchPeriod is how long after its completion a conversion compares the volume even if the stamps
	// are unchanged.
	watchPeriod = time.Hour
	watchPause  = 30 * time.Second // between two comparisons
)

// stamps holds miniovolume.Stamp for each directory that has one.
type stamps map[string]string

func (c *Conversion) readStamps() stamps {
	all := stamps{}
	for _, dir := range c.dirs {
		if stamp := miniovolume.Stamp(dir); stamp != "" {
			all[dir] = stamp
		}
	}
	if len(all) == 0 {
		return nil // as after decoding a record
	}
	return all
}

// changedSince reports whether MinIO may have used a directory since earlier was read.
func (s stamps) changedSince(earlier stamps) bool {
	for dir, stamp := range s {
		if earlier[dir] != stamp {
			return true
		}
	}
	return false
}

// comparison is the result of comparing the volume with the manifest.
type comparison struct {
	Stamps stamps `json:"stamps,omitempty"` // read before the comparison
	// Changes counts all differences, and First describes one of them.
	Changes int64  `json:"changes,omitempty"`
	First   string `json:"first,omitempty"`
	// ByMinIO holds the differences that unreadable files cannot explain.
	ByMinIO changeSet `json:"by_minio,omitzero"`
	// Unreadable reports whether some items have become unreadable, which may hide changes.
	Unreadable bool `json:"unreadable,omitempty"`
}

// changeSet identifies a set of changes, in any order.
type changeSet struct {
	Count int64  `json:"count"`
	Sum   uint64 `json:"sum"`
}

func (s *changeSet) add(now *entry) {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %t %x", now.Bucket, now.Key, now.Exists, now.Digest))
	s.merge(changeSet{1, binary.BigEndian.Uint64(sum[:])})
}

func (s *changeSet) merge(other changeSet) {
	s.Count += other.Count
	s.Sum += other.Sum
}

// id returns the value of --convert-ignore-changes that accepts exactly these changes.
func (s changeSet) id() string { return fmt.Sprintf("c%011x", s.Sum>>20) }

// isCurrent reports whether the volume is known to be as it was at the comparison. seen may be nil.
func (seen *comparison) isCurrent(now stamps) bool {
	return seen != nil && len(now) > 0 && !now.changedSince(seen.Stamps)
}

// hasOnly reports whether the comparison has found no changes by MinIO other than the given ones.
func (seen *comparison) hasOnly(known changeSet) bool {
	return seen.ByMinIO == known || seen.ByMinIO.Count == 0 || seen.Unreadable && seen.ByMinIO.Count < known.Count
}

// compare reads the metadata of all items of the volume, and compares them with the manifest.
func (c *Conversion) compare(ctx context.Context) (*comparison, error) {
	result := &comparison{Stamps: c.readStamps()}
	v, err := c.openVolume()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	deletions := map[string]changeSet{} // by bucket
	incomplete := map[string]bool{}     // the buckets with an unreadable directory, whose keys only seem deleted
	err = c.eachItem(ctx, v, func(was, now *entry) error {
		change := describeChange(was, now)
		if change == "" || !now.Exists && c.record.hasDeleted() {
			return nil
		}
		result.Changes++
		if result.First == "" {
			result.First = change
		}
		switch {
		case now.Unreadable:
			result.Unreadable = true
			incomplete[now.Bucket] = incomplete[now.Bucket] || strings.HasSuffix(now.Key, "/")
		case was != nil && was.Unreadable, c.record.wasSkipped(now.Bucket, now.Key): // A drive may have recovered.
		case !now.Exists:
			set := deletions[now.Bucket]
			set.add(now)
			deletions[now.Bucket] = set
		default:
			result.ByMinIO.add(now)
		}
		return nil
	})
	for bucket, set := range deletions {
		if !incomplete[bucket] {
			result.ByMinIO.merge(set)
		}
	}
	return result, err
}

// hasVolume reports whether the conversion is complete, and MinIO could still serve its volume.
func (c *Conversion) hasVolume() bool {
	return (c.record.State == complete || c.record.State == deletingObjects) && slices.ContainsFunc(c.dirs, miniovolume.Detect)
}

// CheckCurrent returns an error if MinIO has changed the volume since the store was last served,
// unless the operator has chosen the store. Call it before Run if the conversion is not pending. It
// changes no file, and calls onWalk before it reads the metadata of all objects.
func (c *Conversion) CheckCurrent(ctx context.Context, onWalk func()) error {
	seen := c.record.Seen // It is nil if a release up to 0.5.0 wrote the record.
	if seen == nil || !c.hasVolume() || c.record.hasDeleted() || seen.isCurrent(c.readStamps()) {
		return nil
	}
	onWalk()
	c.log.Info("checking whether MinIO has changed its volume since the last start")
	now, err := c.compare(ctx)
	if ctx.Err() != nil {
		return errs.Wrap(op, ctx.Err())
	} else if err != nil {
		return c.checkUncompared(seen, err)
	}
	if !now.hasOnly(seen.ByMinIO) && c.Settings.ConvertIgnoreChanges != now.ByMinIO.id() {
		details := fmt.Sprintf("changes: %d, such as %s", now.Changes, now.First)
		return refusal("%s. Choose one copy. %s", describeOutdated("has changed", details), c.describeChoice(now.ByMinIO))
	}
	c.record.Seen = now
	c.record.Step++ // Run stores the record.
	return nil
}

// checkUncompared decides about a start whose comparison has failed with cause. Damage to the volume alone
// does not prevent it, but a sign that MinIO has run does. The operator's choice is not recorded, so that
// the changes are still found once the volume can be compared.
func (c *Conversion) checkUncompared(seen *comparison, cause error) error {
	var used changeSet
	known := slices.Collect(maps.Values(seen.Stamps)) // The paths do not count, because a disk can be mounted elsewhere.
	for _, stamp := range c.readStamps() {
		if !slices.Contains(known, stamp) {
			used.add(&entry{Key: stamp})
		}
	}
	if used.Count > 0 && c.Settings.ConvertIgnoreChanges != used.id() {
		return refusal("%s. If a disk is missing, mount it and start again. Otherwise, choose one copy. %s, and keep that option for later starts",
			describeOutdated("may have changed", "the volume cannot be compared: "+adminapi.Explain(cause)), c.describeChoice(used))
	}
	c.log.Warn("starting although MinIO's files cannot be compared with the converted store", "err", adminapi.Explain(cause))
	return nil
}

// describeOutdated explains why the store is not served. verb and details describe MinIO's changes.
func describeOutdated(verb, details string) string {
	return fmt.Sprintf("MinIO %s its volume since Ostraka last served the converted copy, so that copy may have outdated objects, "+
		"users and policies (%s); nothing was changed", verb, details)
}

// describeChoice asks the operator to choose between the store and the volume.
func (c *Conversion) describeChoice(changes changeSet) string {
	backup := config.NotesDirectory + "-" + c.record.Completed.Format("20060102-150405")
	var renames []string
	for _, dir := range c.mountedDisks() {
		renames = append(renames, fmt.Sprintf("mv %s %s", shellQuote(dir+"/"+config.NotesDirectory), shellQuote(dir+"/"+backup)))
	}
	return fmt.Sprintf("To convert MinIO's current data, without Ostraka's own writes, run `%s`, and start with --new-store (OSTRAKA_NEW_STORE=on). "+
		"To serve Ostraka's copy, without MinIO's changes, start with --convert-ignore-changes %s (OSTRAKA_CONVERT_IGNORE_CHANGES)",
		strings.Join(renames, " && "), changes.id())
}

func shellQuote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

// changeMonitor reports MinIO's changes while the store is served.
type changeMonitor struct{ *Conversion }

// WatchChanges reports if MinIO's objects or identities differ from those that were converted, until
// they are deleted. Call it in the background, after Run.
func (c *Conversion) WatchChanges(ctx context.Context) {
	monitor := changeMonitor{c}
	monitor.watchFirstHour(ctx)
	monitor.watchStamps(ctx)
}

// watchStamps compares the volume whenever MinIO has used it. It does not record the changes, so they
// also prevent the next start.
func (c changeMonitor) watchStamps(ctx context.Context) {
	c.mu.Lock()
	last := cmp.Or(c.record.Seen, &comparison{}).Stamps
	hasVolume := c.hasVolume()
	c.mu.Unlock()

	for pause := watchPause; hasVolume && retry.Sleep(ctx, pause); {
		now := c.readStamps()
		if !now.changedSince(last) {
			continue
		}
		last = now
		started := time.Now()
		hasVolume = c.reportLateChanges(ctx)
		pause = max(watchPause, 10*time.Since(started)) // This limits the load of the walks.
	}
}

// reportLateChanges updates the warning without recording the changes, and returns hasVolume.
func (c changeMonitor) reportLateChanges(ctx context.Context) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.hasVolume() {
		return false
	}
	if now := c.compareOrLog(ctx); now != nil {
		c.setWarning(now)
	}
	return true
}

// compareOrLog is like compare, but logs a failure, and then returns nil.
func (c changeMonitor) compareOrLog(ctx context.Context) *comparison {
	now, err := c.compare(ctx)
	if err == nil {
		return now
	}
	if ctx.Err() == nil {
		c.log.Warn("cannot check whether MinIO's data has changed since the conversion", "err", adminapi.Explain(err))
	}
	return nil
}

// watchFirstHour keeps comparing the volume until an hour after the conversion.
func (c changeMonitor) watchFirstHour(ctx context.Context) {
	c.mu.Lock()
	end := time.Now().Add(min(time.Until(c.record.Completed.Add(watchPeriod)), watchPeriod))
	c.mu.Unlock()
	c.updateWarning(ctx, false)
	for time.Now().Before(end) && retry.Sleep(ctx, watchPause) {
		c.updateWarning(ctx, true)
	}
}

// updateWarning sets the warning about MinIO's changes, and records them. Unless repeated is set,
// it trusts the last comparison if MinIO has not run since.
func (c changeMonitor) updateWarning(ctx context.Context, repeated bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.hasVolume() {
		c.warning.Store(nil)
		return
	}
	now := c.record.Seen
	if repeated || !now.isCurrent(c.readStamps()) {
		now = c.compareOrLog(ctx)
	}
	if now == nil {
		return
	}
	accepted := c.record.Accepted
	if c.Settings.ConvertIgnoreChanges == now.ByMinIO.id() {
		accepted = now.ByMinIO
	}
	c.recordComparison(now, accepted)
	c.setWarning(now)
	switch {
	case repeated || now.Changes > 0:
	case c.record.hasDeleted():
		c.log.Info("some of MinIO's files remain; to delete them, run `" + deleteCommand + "`")
	default:
		c.log.Info("MinIO's files are unchanged since the conversion; to free their space, run `" + deleteCommand + "`")
	}
}

// recordComparison stores a comparison and the accepted changes, unless the record has them.
func (c changeMonitor) recordComparison(now *comparison, accepted changeSet) {
	if reflect.DeepEqual(now, c.record.Seen) && accepted == c.record.Accepted {
		return
	}
	c.record.Seen = now
	c.record.Accepted = accepted
	if err := c.advance(c.record.State, c.mountedDisks()); err != nil {
		c.log.Warn("failed to record the comparison with MinIO's files", "err", err)
	}
}

// setWarning sets or clears the warning about the changes that a comparison has found, and logs a new one.
func (c changeMonitor) setWarning(now *comparison) {
	isUndecided := !now.hasOnly(c.record.Accepted)
	c.isUndecided.Store(isUndecided)
	if now.Changes == 0 {
		c.warning.Store(nil)
		return
	}

	text := fmt.Sprintf("MinIO's objects or identities have changed since the conversion (changes: %d), and Ostraka does not have "+
		"these changes. Make sure that MinIO is stopped, and list them with `%s --dry-run`", now.Changes, deleteCommand)
	level := slog.LevelWarn
	if isUndecided {
		level = slog.LevelError
		text += ". To continue without them, restart with --convert-ignore-changes " + now.ByMinIO.id() + " (OSTRAKA_CONVERT_IGNORE_CHANGES)"
	}
	if !c.record.hasDeleted() {
		text += ". To abandon Ostraka's own writes and convert again, " + startOver
	}
	if previous := c.warning.Swap(&text); previous == nil || *previous != text {
		c.log.Log(context.Background(), level, text, "changes", now.Changes, "first", now.First)
	}
}

// findings returns the finding about MinIO's changes, if there are any.
func (c changeMonitor) findings() []doctor.Finding {
	text := c.warning.Load()
	if text == nil {
		return nil
	}
	findings := doctor.Warn(doctor.MinIOFilesChanged, *text)
	if c.isUndecided.Load() {
		findings[0].Severity = doctor.Error
	}
	return findings
}
