package importer

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/feature/compare"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

// This file finds clients that still write to the source after a finish. It only reads, and reports.

// recheckDelay returns the time between a finish and the check for late writes.
func (s *service) recheckDelay() time.Duration { return cmp.Or(s.Settings.TestDay, 5*time.Minute) }

// lateWrites describes the keys that were written at the source after the finish.
type lateWrites struct {
	Keys    int64  `json:"keys"`
	Example string `json:"example"`
}

func (w *lateWrites) describe() string {
	return fmt.Sprintf("keys that were written at the remote after the finish, and were not copied: %d, such as %.200q", w.Keys, w.Example)
}

// trackNewest advances r.NewestVersion. A version from the future would hide all late writes, so it is
// left to isAccountedFor.
func (r *record) trackNewest(versions []remote.Version) {
	for i := range versions {
		if t := versions[i].ModTime; t.After(r.NewestVersion) && t.Before(time.Now()) {
			r.NewestVersion = t.UTC()
		}
	}
}

// markForRecheck includes a bucket that is about to be handed over in the next check.
func (s *service) markForRecheck(ctx context.Context, name string) error {
	return records.Update(ctx, s.documents(), name, func(r *record) (*record, error) {
		if r != nil {
			r.RecheckDue = true
		}
		return r, nil
	})
}

// recheckTask returns the task that checks the finished buckets of a remote, if that is due.
func (s *service) recheckTask(remoteName string, j *job) (task feature.Task, isDue bool) {
	wait := time.Until(j.RecheckAt)
	scheduledByFastClock := wait > 2*s.recheckDelay()
	isReleasing := j.State == adminapi.ImportReleasing // The check is about to be scheduled again.
	if j.RecheckAt.IsZero() || isReleasing || wait > 0 && !scheduledByFastClock {
		return task, false
	}
	task.Name = "recheck " + remoteName // No remote has such a name.
	task.Run = func(ctx context.Context) {
		if err := s.recheck(ctx, remoteName, j.RecheckAt); err != nil && ctx.Err() == nil {
			s.Logger.Warn("failed to store the result of a check for writes to an import's source; will retry", "remote", remoteName, "err", err)
		}
	}
	return task, true
}

// recheck checks each finished bucket of a remote once. due is job.RecheckAt.
func (s *service) recheck(ctx context.Context, remoteName string, due time.Time) error {
	for name, r := range records.All(s.Control.State()) {
		if r.Remote != remoteName || !r.RecheckDue || !r.handedOver() {
			continue
		}
		found, err := s.checkForLateWrites(ctx, name, r)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil { // The operator may have removed or stopped the source.
			s.Logger.Info("skipped the check for writes to an import's source", "remote", remoteName, "bucket", name, "err", err)
		}

		err = records.Update(ctx, s.documents(), name, func(stored *record) (*record, error) {
			if stored == nil || stored.BucketID != r.BucketID || !stored.RecheckDue {
				return nil, nil
			}
			stored.RecheckDue = false
			stored.LateWrites = found
			return stored, nil
		})
		if err != nil {
			return err
		}
	}

	return jobs.Update(ctx, s.documents(), remoteName, func(j *job) (*job, error) {
		if j == nil || !j.RecheckAt.Equal(due) {
			return nil, nil
		}
		j.RecheckAt = time.Time{}
		return j, nil
	})
}

// checkForLateWrites lists the source of a finished bucket. It returns nil if it finds no late write.
func (s *service) checkForLateWrites(ctx context.Context, name string, r *record) (*lateWrites, error) {
	local, exists := s.Control.State().Bucket(name)
	if !exists || local.ID != r.BucketID {
		return nil, nil
	}
	client, err := s.connect(ctx, r.Remote)
	if err != nil {
		return nil, err
	}
	defer client.Close()

	pair := &compare.Buckets{Storage: s.Storage, Local: local}
	if pair.Source, err = client.OpenBucket(ctx, name); err != nil {
		return nil, err
	}
	if err := pair.CheckDistinct(ctx); err != nil {
		return nil, err
	}
	if identity, err := pair.Source.Identity(ctx); err == nil && identity != "" && r.Source != "" && identity != r.Source {
		return nil, errs.E(op, errs.Precondition, "the remote now leads to another store")
	}
	pair.Source.OmitAttributes = true

	replicates := slices.ContainsFunc(replicationRules(&local), func(rule bucket.ReplicationRule) bool {
		return rule.Destination() == r.Remote+"/"+name
	})
	var found *lateWrites
	err = pair.Walk(ctx, compare.WalkOptions{
		Workers: 1,
		Queue:   listAhead,
		Listed:  func(*compare.Key) bool { return true },
		Visit: func(ctx context.Context, k *compare.Key) error {
			isNew := func(v remote.Version) bool { return v.ModTime.After(r.NewestVersion) }
			if !slices.ContainsFunc(k.Source, isNew) {
				return nil
			}
			// A replica can be newer than the walk's listing of the local bucket.
			versions, err := pair.LocalVersions(ctx, k.Name)
			if err != nil {
				return err
			}
			isLate := func(v remote.Version) bool {
				return isNew(v) && !isAccountedFor(&v, versions, replicates) && !(replicates && pair.Source.IsReplica(ctx, &v))
			}
			if slices.ContainsFunc(k.Source, isLate) {
				found = cmp.Or(found, &lateWrites{Example: k.Name})
				found.Keys++
			}
			return nil
		},
	})
	return found, err
}

func replicationRules(b *bucket.Bucket) []bucket.ReplicationRule {
	if config := b.Config.Replication(); config != nil {
		return config.Rules
	}
	return nil
}

// isAccountedFor reports whether a version at the source is a copy or a replica of a local version.
// replicates means that the local bucket replicates to the source.
func isAccountedFor(v *remote.Version, local []object.Info, replicates bool) bool {
	return slices.ContainsFunc(local, func(l object.Info) bool {
		sameID := v.ID == l.VersionID && v.ID != object.NullVersion
		sameSize := v.DeleteMarker == l.DeleteMarker && v.Size == l.Size
		sameContent := sameSize && !v.DeleteMarker && v.ETag == l.ETag
		// Some stores give a replica its own ID and ETag.
		isDelivered := replicates && sameSize && l.Replication == object.ReplicationCompleted
		// Until a version is delivered, the source can have the replica of one that it has replaced.
		isUndelivered := replicates && l.Replication == object.ReplicationPending
		return sameID || sameContent || isDelivered || isUndelivered
	})
}

// dismissLateWrites ends the report of the late writes to a remote whose import is finished.
func (s *service) dismissLateWrites(ctx context.Context, remoteName string) error {
	for name, r := range records.All(s.Control.State()) {
		if r.Remote != remoteName || r.LateWrites == nil {
			continue
		}
		err := records.Update(ctx, s.documents(), name, func(stored *record) (*record, error) {
			if stored != nil {
				stored.LateWrites = nil
			}
			return stored, nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
