package object

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/metadata"
)

// RuleEffect summarizes the effect that one action of a lifecycle rule would have.
type RuleEffect struct {
	Rule    string
	Action  bucket.LifecycleAction // 0 means aborting multipart uploads
	Class   string                 // the target class of a transition
	Objects int64                  // number of versions or uploads
	Bytes   int64                  // total size of the versions
	Locked  int64                  // versions that would be removed if they were not locked
}

// TryLifecycle is a dry run of lifecycle rules on a bucket at the given time. It lists all versions
// from a quorum, at the same rate as ListUsage.
func (s *Store) TryLifecycle(ctx context.Context, b Bucket, l *bucket.Lifecycle, at time.Time, day bucket.Day) ([]RuleEffect, error) {
	const op = "TryLifecycle"
	b, err := s.bucket(ctx, op, b, false)
	if err != nil {
		return nil, err
	}
	type actionKey struct {
		rule   string
		action bucket.LifecycleAction
		class  string
	}
	found := map[actionKey]*RuleEffect{}
	of := func(w actionKey) *RuleEffect {
		if found[w] == nil {
			found[w] = &RuleEffect{Rule: w.rule, Action: w.action, Class: w.class}
		}
		return found[w]
	}
	var key []byte
	var versions []metadata.Version // of key
	evaluate := func() {
		s.simulateRules(string(key), versions, &b, l, at, day, func(d *bucket.Due, v *metadata.Version, locked bool) {
			t := of(actionKey{d.Rule, d.Action, d.Class})
			if locked {
				t.Locked++
				return
			}
			t.Objects++
			t.Bytes += v.Size
		})
		versions = nil
	}
	o := metadata.ScanOptions{Kind: metadata.KindObject, Limit: s.usage.page, Prefix: bytesOrNil(l.Prefix())}
	err = s.forEachItem(ctx, op, &b, o, true, func(it *metadata.ScanItem) error {
		if !bytes.Equal(key, it.Address.Key) {
			evaluate()
			key = it.Address.Key
		}
		versions = append(versions, *it.Version)
		return nil
	})
	if err != nil {
		return nil, err
	}
	evaluate()
	if l.AbortsUploads() {
		o.Kind = metadata.KindUpload
		err = s.forEachItem(ctx, op, &b, o, false, func(it *metadata.ScanItem) error {
			if isFinished(it.State) {
				return nil
			}
			if end, rule := l.Aborts(string(it.Address.Key), time.Unix(0, it.State.Current.ModTime), day); !end.IsZero() && !end.After(at) {
				of(actionKey{rule: rule}).Objects++
			}
			return nil
		})
	}
	list := make([]RuleEffect, 0, len(found))
	for _, t := range found {
		list = append(list, *t)
	}
	order := func(id string) int {
		return slices.IndexFunc(l.Rules, func(r bucket.LifecycleRule) bool { return r.ID == id })
	}
	slices.SortFunc(list, func(a, b RuleEffect) int {
		return cmp.Or(cmp.Compare(order(a.Rule), order(b.Rule)), cmp.Compare(a.Action, b.Action), cmp.Compare(a.Class, b.Class))
	})
	return list, err
}

// simulateRules simulates the rules on the versions of one key and calls report for each action. It
// repeats until no action is due, because one action can make another due.
func (s *Store) simulateRules(
	key string, versions []metadata.Version, b *Bucket, l *bucket.Lifecycle, at time.Time, day bucket.Day,
	report func(*bucket.Due, *metadata.Version, bool),
) {
	locks := &roundState{locks: retentionClock{s}, windows: NewUndoWindows(s), bucket: b}
	lockedVersions := map[uint64]bool{} // locked versions
	for {
		aged := make([]bucket.Aged, len(versions))
		for i := range versions {
			aged[i] = AgedOf(&versions[i])
		}
		due, _ := l.Due(key, aged, b.Versioning != Unversioned, at, day)
		// Expire the current version last, and process the others oldest first, so that the
		// remaining indexes stay valid.
		slices.SortStableFunc(due, func(a, b bucket.Due) int {
			if (a.Action == bucket.Expire) != (b.Action == bucket.Expire) {
				return map[bool]int{true: 1, false: -1}[a.Action == bucket.Expire]
			}
			return cmp.Compare(b.Version, a.Version)
		})
		done := false
		for _, d := range due {
			v := versions[d.Version]
			locks.currentSeq = versions[0].Seq
			_, err := locks.releaseData(&v)
			isKeptMarker := !v.IsLive() && b.Config.UndoWindow().IsEnabled() && versionRows(versions).hasObjectBelow(v.Seq)
			locked := errors.Is(err, ErrLocked) || isKeptMarker
			replaced := b.Versioning != Enabled && v.ID == (metadata.VersionID{})
			switch {
			case lockedVersions[v.Seq]:
				continue
			case d.Action == bucket.Transition:
				versions[d.Version].Class = d.Class
			case locked && (d.Action == bucket.Remove || replaced):
				lockedVersions[v.Seq] = true
				report(&d, &v, true)
				continue
			case d.Action == bucket.Remove || replaced:
				versions = slices.Delete(versions, d.Version, d.Version+1)
			}
			if d.Action == bucket.Expire && b.Versioning != Unversioned {
				if !replaced && b.Versioning == Suspended { // the marker is the null version
					versions = slices.DeleteFunc(versions, func(o metadata.Version) bool { return o.ID == (metadata.VersionID{}) })
				}
				versions = slices.Insert(versions, 0, metadata.Version{Kind: metadata.VersionDeleteMarker, Seq: ^uint64(0), ModTime: at.UnixNano()})
			}
			done = true
			report(&d, &v, false)
		}
		if !done {
			return
		}
	}
}
