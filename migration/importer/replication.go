package importer

import (
	"bytes"
	"context"
	"slices"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

// This file stores the converted replication rules of a bucket. They are stored before its objects, so
// that each copy is marked for replication when it is written. The bucket is paused first: the source
// may still be replicating, or this store may be a trial on a copy of the source's volume.

const pausedNote = "its replication rules were converted; they and its lifecycle rules are paused until you run `ostraka admin paused resume`"

// replication sets r.plan, unless the bucket's rules must stay as they are. It returns no document,
// because the S3 API would contact the destinations.
func (r *settingsRun) replication(document []byte) ([]byte, error) {
	local := r.local().Config
	switch {
	case !bytes.Contains(document, []byte("<Rule>")):
		r.plan = &replicationPlan{}
		return nil, nil
	case !r.source.MinIO:
		return nil, errs.E(op, errs.Unsupported, "only MinIO's rules can be converted; add rules with `ostraka admin replication add`")
	case r.source.Versioning != bucket.Enabled:
		return nil, errs.E(op, errs.Precondition, "versioning is not enabled")
	case local.Replication() != nil && !local.AwaitsReplicationStart():
		return nil, errs.E(op, errs.Precondition, "the local bucket has replication rules of its own")
	}
	targets, err := r.from.ReplicationTargets(r.ctx, r.source.Name)
	if err != nil {
		return nil, err
	}
	plan, err := planReplication(document, targets)
	if err != nil {
		return nil, err
	}
	for _, q := range plan.remotes {
		if err := r.Remotes.CheckURL(q.Name, q.URL); err != nil {
			return nil, err
		}
		if q.SecretKey == "" && !r.Remotes.HasSecretKey(q.Name) {
			r.notef("replication to %s needs a secret key, which MinIO does not reveal: "+
				"run `ostraka admin remote set %s %s --credentials-file FILE`", q.URL, q.Name, q.URL)
		}
	}
	if r.source.IsLive() && plan.targets > 1 && plan.sendsDeleteMarkers() {
		r.notef("pending delete markers are not taken over, because MinIO does not reveal which of its targets needs them: " +
			"keep MinIO running until `mc replicate status` shows no backlog")
	}
	r.notes = append(r.notes, plan.losses...)
	r.plan = plan
	return nil, nil
}

// storeProtections stores the replication rules of a completed run, and the protections that it could
// not convert.
func (b *bucketPass) storeProtections(ctx context.Context, run *settingsRun) error {
	local := run.local()
	m := local.Config.Migration()
	switch {
	case run.plan == nil:
	case len(run.plan.rules.Rules) > 0:
		if err := b.storeRules(ctx, local, run.plan, &m); err != nil {
			return err
		}
		b.note(pausedNote)
	case local.Config.AwaitsReplicationStart():
		if run.mayRemove != nil {
			if remove, err := run.mayRemove(); !remove {
				return err
			}
		}
		if err := b.removeRules(ctx); err != nil {
			return err
		}
		m = bucket.Migration{}
	}
	b.replication = run.plan

	m.Unconverted, _, _ = sortedNotes(run.settings)
	if m.LateRules {
		m.Unconverted = append(m.Unconverted, "its replication rules changed after objects were copied, so some of these may never be sent; "+
			"check the destination with `ostraka admin compare`")
	}
	if bytes.Equal(m.Encode(), run.local().Config.Document(bucket.MigrationDocument)) {
		return nil
	}
	return b.storeMigration(ctx, m)
}

func (b *bucketPass) storeMigration(ctx context.Context, m bucket.Migration) error {
	return b.changeImportedConfig(ctx, bucket.MigrationDocument, func(*bucket.Config) []byte { return m.Encode() })
}

// storeRules stores the remotes and rules of a plan, and updates m. It keeps the operator's corrections
// unless the source's rules have changed.
func (b *bucketPass) storeRules(ctx context.Context, local *bucket.Bucket, plan *replicationPlan, m *bucket.Migration) error {
	digest := digestOf(plan.rules.Encode())
	unchanged := digest == m.Rules && local.Config.AwaitsReplicationStart()
	if unchanged && b.remote != volumeName { // A volume's secret keys may have changed since the last attempt.
		return nil
	}
	for i := range plan.remotes {
		if err := b.Remotes.Adopt(ctx, &plan.remotes[i]); err != nil {
			return err
		}
	}
	if unchanged {
		return nil
	}

	copies, err := b.Objects.ListVersions(ctx, *local, object.ListVersionsOptions{Limit: 1})
	if err != nil {
		return err
	}
	sendsMore := slices.ContainsFunc(plan.rules.Rules, func(rule bucket.ReplicationRule) bool {
		covered, _ := local.Config.Replication().Covers(&rule)
		return !covered && !rule.Disabled
	})
	m.Rules = digest
	if sendsMore && len(copies.Versions) > 0 && !m.LateRules {
		// This must be stored before the rules, which hide the fact from the next attempt.
		m.LateRules = true
		pending := bucket.Migration{Rules: "changing", LateRules: true, Unconverted: m.Unconverted}
		if err := b.storeMigration(ctx, pending); err != nil {
			return err
		}
	}

	pause := func(c *bucket.Config) []byte { return c.PausedAlsoFor(bucket.PausedByMigration) }
	if err := b.changeImportedConfig(ctx, bucket.PausedDocument, pause); err != nil {
		return err
	}
	grants := remote.Grants{Env: b.Env}
	return grants.ChangeRules(ctx, *local, plan.rules.Rules, func(c *bucket.Config) ([]byte, error) {
		if c.ImportedFrom() != b.remote || !c.AwaitsReplicationStart() {
			return nil, errSuperseded
		}
		return c.WithReplication(&plan.rules), nil
	})
}

// removeRules removes the converted rules, and then their pause unless it has other reasons too.
func (b *bucketPass) removeRules(ctx context.Context) error {
	grants := remote.Grants{Env: b.Env}
	err := grants.ChangeRules(ctx, b.local, nil, func(c *bucket.Config) ([]byte, error) {
		if c.ImportedFrom() != b.remote {
			return nil, errSuperseded
		}
		return c.WithReplication(nil), nil
	})
	if err != nil {
		return err
	}
	b.change(func(r *record) {
		r.Status.Notes = slices.DeleteFunc(r.Status.Notes, func(note string) bool { return note == pausedNote })
	})
	return b.changeImportedConfig(ctx, bucket.PausedDocument, func(c *bucket.Config) []byte {
		if c.Paused() == bucket.PausedByMigration {
			return nil
		}
		return c.Document(bucket.PausedDocument)
	})
}

// changeImportedConfig changes a document of the bucket, unless the import has handed it over.
func (b *bucketPass) changeImportedConfig(ctx context.Context, document string, change func(*bucket.Config) []byte) error {
	return b.Objects.ChangeBucketConfig(ctx, b.local, document, func(c *bucket.Config) ([]byte, error) {
		if c.ImportedFrom() != b.remote {
			return nil, errSuperseded
		}
		return change(c), nil
	})
}

// selectReplication makes the converted rules mark the copy of v only if the source had yet to send it.
func (c *copier) selectReplication(origin *object.Origin, v *remote.Version, status string) {
	if c.Local.Config.AwaitsReplicationStart() {
		origin.Replicates = func(rule *bucket.ReplicationRule) bool { return c.replication.isUnsent(rule, v, status) }
	}
}

// markerStatus returns the replication status of a delete marker at the source, or "" if it is not
// needed. A running MinIO reports one status for all targets, which is evidence only if it has just one.
func (c *copier) markerStatus(ctx context.Context, v *remote.Version) (string, error) {
	if !c.Source.IsLive() {
		return v.ReplicationStatus, nil
	}
	if !c.replication.sendsDeleteMarkers() || c.replication.targets > 1 {
		return "", nil
	}
	return c.Source.MarkerReplicationStatus(ctx, v)
}
