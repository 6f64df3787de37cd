package importer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature/compare"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/bandwidth"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// keyAttempts is how often a pass tries a key. The next pass tries it again.
const keyAttempts = 4

// progress receives the progress of a copier.
type progress interface {
	addRead(bytes int64)
	addCopied(bytes int64)
	note(text string)
}

// copier makes local keys equal to the source's. It is safe for concurrent use with different keys.
type copier struct {
	*compare.Buckets
	progress progress
	limiter  *bandwidth.Limiter // nil if the bandwidth is unlimited
	// replication selects the copies that converted replication rules must send. It may be nil.
	replication *replicationPlan
	// thorough requests the attributes of stored versions if the listing does not include them.
	thorough bool
	// keepLocal keeps the local versions that the source lacks, because a move has deleted them there.
	keepLocal bool
	// mayRemove, if set, is called before copies of a key are deleted or replaced. If it returns false, the
	// key stays as it is.
	mayRemove func(*compare.Key) bool

	locked atomic.Int64 // the versions that are missing at the source, but whose lock has prevented their deletion
}

// syncKey makes one key equal to the source's. It is a keyFunc.
func (c *copier) syncKey(ctx context.Context, k *compare.Key, read *int64) (*adminapi.KeyProblem, error) {
	if err := c.Resolve(ctx, k); err != nil {
		return compare.Problem(ctx, k, "", err)
	}
	if _, extra := slices.BinarySearch(c.Extra, k.Name); extra && len(k.Source) == 0 {
		c.progress.note(fmt.Sprintf("the key %.200q from --extra-keys was not found at the remote", k.Name))
	}
	admitted := false // mayRemove has accepted the versions in k.Source
	for attempt := 1; ; attempt++ {
		if c.mayRemove != nil && !admitted && removesCopies(k) {
			if admitted = c.mayRemove(k); !admitted {
				return nil, nil
			}
		}
		id, err := c.apply(ctx, k, read)
		if err == nil {
			return nil, nil
		}
		if compare.EndsWalk(ctx, err) {
			return nil, err
		}
		fresh, reloadErr := c.Reload(ctx, k.Name)
		if reloadErr != nil {
			return compare.Problem(ctx, k, id, reloadErr)
		}
		changed := !slices.EqualFunc(k.Source, fresh.Source, func(a, b remote.Version) bool { return a.ID == b.ID && a.ETag == b.ETag })
		switch {
		case changed && attempt == keyAttempts:
			return nil, nil // Clients keep writing the key. A later pass copies it, and a finish compares it.
		case changed:
			admitted = false
		case attempt == keyAttempts || !worthRetrying(err):
			return compare.Problem(ctx, k, id, err)
		default:
			retry.Sleep(ctx, retry.Backoff{First: 250 * time.Millisecond, Max: 2 * time.Second}.Delay(attempt-1))
		}
		k = fresh
	}
}

// reloadAndSync is like syncKey, for a key that was listed some time ago.
func (c *copier) reloadAndSync(ctx context.Context, name string, read *int64) (*adminapi.KeyProblem, error) {
	k, err := c.Reload(ctx, name)
	if err != nil {
		return compare.Problem(ctx, &compare.Key{Name: name}, "", err)
	}
	k.Unlisted = false // Reload has resolved it.
	return c.syncKey(ctx, k, read)
}

// removesCopies reports whether apply would delete or replace a local version of a resolved key. A version
// stays if the source has an equal one, in the same order.
func removesCopies(k *compare.Key) bool {
	rest := k.Source
	for i := range k.Local {
		l := &k.Local[i]
		at := slices.IndexFunc(rest, func(v remote.Version) bool { return v.ID == l.VersionID })
		if at < 0 || compare.VersionDifference(&rest[at], l) != "" {
			return true
		}
		rest = rest[at+1:]
	}
	return false
}

// worthRetrying reports whether another attempt may succeed although the source has not changed.
func worthRetrying(err error) bool {
	if _, byRemote := errors.AsType[*remote.ResponseError](err); byRemote || errors.Is(err, remote.ErrPermanent) {
		return false // The source has already retried.
	}
	switch errs.KindOf(err) {
	case errs.Unavailable, errs.Unknown, errs.Busy, errs.Timeout, errs.Conflict, errs.Stale, errs.Corrupt, errs.Drive:
		return true
	}
	return errors.Is(err, object.ErrNeighborsChanged) || errors.Is(err, object.ErrNoSuchUpload)
}

// apply removes, copies and updates the versions of a key, oldest first. It continues after a version that
// fails, and returns the first failure with the ID of its version.
func (c *copier) apply(ctx context.Context, k *compare.Key, read *int64) (failedID string, failure error) {
	if c.keepLocal {
		var err error
		if k, err = c.withLocalVersions(ctx, k); err != nil {
			return "", err
		}
	}
	// fail records an error, and reports whether the local versions may now differ from the list.
	fail := func(id string, err error) (stop bool) {
		stop = compare.EndsWalk(ctx, err) || errs.Is(err, errs.Unknown) || errors.Is(err, object.ErrNeighborsChanged)
		if failure == nil || stop {
			failedID, failure = id, err
		}
		return stop
	}
	index := make(map[string]int, len(k.Source))
	for i := range k.Source {
		index[k.Source[i].ID] = i
	}
	var stored []string                // IDs of the local versions, oldest first
	equal := map[string]*object.Info{} // the local versions that stay
	blocked := map[string]bool{}       // the local versions that should have been removed
	below := len(k.Source)             // index in k.Source of the newest version that stays
	for i := range slices.Backward(k.Local) {
		l := &k.Local[i]
		at, listed := index[l.VersionID]
		if listed && at < below && compare.VersionDifference(&k.Source[at], l) == "" {
			below, equal[l.VersionID], stored = at, l, append(stored, l.VersionID)
			continue
		}
		if listed && c.Local.Versioning == object.Unversioned {
			continue // The copy replaces it.
		}
		if err := c.remove(ctx, l, listed); err != nil {
			if blocked[l.VersionID], stored = true, append(stored, l.VersionID); fail(l.VersionID, err) {
				return failedID, failure
			}
		}
	}
	next := 0 // the position in stored at which the next version belongs
	for i := range slices.Backward(k.Source) {
		v := &k.Source[i]
		var err error
		switch {
		case blocked[v.ID]:
		case equal[v.ID] != nil:
			next += slices.Index(stored[next:], v.ID) + 1
			if _, onlyLocal := v.Handle.(localVersion); !onlyLocal {
				err = c.updateAttributes(ctx, v, equal[v.ID])
			}
		default:
			origin := &object.Origin{VersionID: v.ID, ModTime: v.ModTime, ETag: v.ETag}
			if next > 0 {
				origin.Older = stored[next-1]
			}
			if next < len(stored) {
				origin.Newer = stored[next]
			}
			if err = c.copyVersion(ctx, v, origin, read); err == nil {
				c.progress.addCopied(v.Size)
				stored, next = slices.Insert(stored, next, v.ID), next+1
			}
		}
		if err != nil && fail(v.ID, err) {
			break
		}
	}
	return failedID, failure
}

// remove deletes a local version. replaced means that the source lists something else under its ID.
// Otherwise the source must confirm that the version no longer exists.
func (c *copier) remove(ctx context.Context, l *object.Info, replaced bool) error {
	if !replaced {
		exists, err := c.Source.Exists(ctx, l.Key, l.VersionID)
		if err != nil {
			return err
		}
		if exists {
			return errs.E(op, errs.Conflict, "this version still exists at the remote, but is missing from the remote's listing")
		}
	}
	if l.LegalHold {
		if _, err := c.Objects.Hold(ctx, c.Local, l.Key, &l.VersionID, false); err != nil {
			return err
		}
	}
	_, err := c.Objects.Delete(ctx, c.Local, l.Key, object.DeleteOptions{VersionID: &l.VersionID, BypassGovernance: true})
	if errors.Is(err, object.ErrLocked) {
		if !replaced {
			c.locked.Add(1)
		}
		problem := "this version was deleted or changed at the remote, but the local copy has a COMPLIANCE lock or an undo window"
		if c.Local.Config.UndoWindow().IsEnabled() {
			problem += "; see " + adminapi.ImportWindowGuide
		}
		return errs.E(op, errs.Denied, problem)
	}
	return err
}

// verifyStored compares the data of a stored version with the source's before the version is locked
// permanently. An earlier release may have copied the version without verifying its data.
// If the data differs, verifyStored removes the version, so that the next attempt copies it again.
func (c *copier) verifyStored(ctx context.Context, v *remote.Version, l *object.Info) error {
	source, err := c.Source.Open(ctx, v)
	if err != nil {
		return err
	}
	defer source.Close()
	if same, err := c.SameData(ctx, c.limited(ctx, source), l); err != nil || same {
		return err
	}
	if err := c.remove(ctx, l, true); err != nil {
		return err
	}
	return errTwoReads
}

// updateAttributes copies the attributes that can change without a new version, such as tags and locks.
func (c *copier) updateAttributes(ctx context.Context, v *remote.Version, l *object.Info) error {
	if v.DeleteMarker || v.Listed == nil && !c.thorough || compare.ListedAttributesMatch(v, l) {
		return nil
	}
	a, err := c.Source.Stat(ctx, v)
	if err != nil || compare.AttributeDifference(a, l) == "" {
		return err
	}
	if a.Lock.RetainMode == bucket.Compliance && l.RetainMode != bucket.Compliance {
		if err := c.verifyStored(ctx, v, l); err != nil {
			return err
		}
	}
	if note := eventHoldNote(a); note != "" {
		c.progress.note(note)
	}
	hold := a.LocalLock().LegalHold
	if hold && !l.LegalHold {
		if _, err := c.Objects.Hold(ctx, c.Local, l.Key, &l.VersionID, true); err != nil {
			return err
		}
	}
	expired := false // Retain rejects a date in the past, so Modify stores it.
	if !compare.SameRetention(&a.Lock, &l.Lock) {
		_, err := c.Objects.Retain(ctx, c.Local, l.Key, &l.VersionID, a.Lock.RetainUntil, a.Lock.RetainMode, true)
		if expired = errors.Is(err, object.ErrPastRetention); expired {
			_, err = c.Objects.Retain(ctx, c.Local, l.Key, &l.VersionID, time.Time{}, 0, true)
		}
		if err != nil {
			return err
		}
	}
	if !hold && l.LegalHold { // This comes second, because the new retention may take over from the hold.
		if _, err := c.Objects.Hold(ctx, c.Local, l.Key, &l.VersionID, false); err != nil {
			return err
		}
	}
	_, err = c.Objects.Modify(ctx, c.Local, l.Key, &l.VersionID, func(stored *metadata.Version) error {
		stored.Headers, stored.Meta, stored.Tags = a.Headers, a.Meta, a.Tags
		// As in a lifecycle transition, the data is re-encoded later. No transition leads to REDUCED_REDUNDANCY.
		if class := compare.LocalClass(a.Class); class != object.ClassReduced {
			stored.Class = class
		}
		if expired {
			stored.RetainMode, stored.RetainUntil = a.Lock.RetainMode, a.Lock.RetainUntil.Unix()
		}
		return nil
	})
	return err
}
