package backup

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/engine/barrier"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/placement"
)

// Target is the control plane that a backup is restored into, such as an engine.Control.
type Target interface {
	docstore.Control
	CreateBucket(ctx context.Context, b bucket.Bucket) (bucket.Bucket, error)
	SetVersioning(ctx context.Context, id uint64, v bucket.Versioning) error
	SetBucketConfig(ctx context.Context, id uint64, name string, value []byte) error
}

// Options control a restore.
type Options struct {
	// Collections declares how each collection is restored.
	Collections docstore.Catalog
	// Keys returns the cluster's master keys combined with the master keys in the backup.
	Keys docstore.Keys
	// Overwrite replaces existing documents and bucket settings with those of the backup. It never
	// replaces key material, or anything that belongs to a different account.
	Overwrite bool
	// DryRun computes the result without changing anything.
	DryRun bool
	// IsPlaceholder, if set, reports whether an existing bucket is empty and has only initial settings. Such a
	// bucket receives the settings of the backup even without Overwrite.
	IsPlaceholder func(context.Context, bucket.Bucket) (bool, error)
}

// Result describes a restore.
type Result struct {
	BucketsMade       int
	BucketsConfigured int // Existing buckets that received settings.
	BucketsKept       int // Existing buckets that were left unchanged, including skipped ones.
	Documents         int // Documents that were written.
	DocumentsKept     int // Documents that were not written, including skipped ones.

	Changes []docstore.Step // Everything that was written.
	Skipped []docstore.Step // Everything that could not be restored, with the reason.
	Kept    []docstore.Step // Everything else that still differs from the backup, with the reason.
}

// differsReason explains why an existing item was kept.
const differsReason = "it differs from the backup; to replace it, use --overwrite"

// addKept reports the differences that remain after the step for a document.
func (r *Result) addKept(step docstore.Step, collection string) {
	reasons := step.Revoked
	if step.Differs && !IsVolatile(collection) {
		reasons = []string{differsReason}
	}
	step.Action = docstore.Keep
	for _, reason := range reasons {
		step.Reason = reason
		r.Kept = append(r.Kept, step)
	}
}

// addKeptSettings reports the changes that were not made to an existing bucket.
func (r *Result) addKeptSettings(changes []docstore.Step, existing, saved bucket.Bucket, rename func(string) string) {
	for _, step := range changes {
		name := strings.TrimPrefix(step.Name, existing.Name+"/")
		isInternal := name == bucket.ACLUpgradeDocument || name == bucket.PausedDocument ||
			name != "versioning" && bucket.DeclarationOf(name).Backup == bucket.NotRestored
		hasSameRules := name == bucket.ReplicationDocument && encodedRules(existing) == rename(encodedRules(saved))
		if isInternal || hasSameRules {
			continue
		}
		step.Reason = differsReason
		if step.Action == docstore.Create {
			step.Reason = "it is missing, because the bucket has other settings; to replace them, use --overwrite"
		}
		step.Action = docstore.Keep
		r.Kept = append(r.Kept, step)
	}
}

func encodedRules(b bucket.Bucket) string {
	if rules := b.Config.Replication(); rules != nil {
		return string(rules.Encode())
	}
	return ""
}

func (r *Result) add(step docstore.Step) {
	if step.Writes() {
		r.Changes = append(r.Changes, step)
		for _, removed := range step.Removed {
			removed.Account = step.Account
			r.Changes = append(r.Changes, removed)
		}
	} else if step.Action == docstore.Skip {
		r.Skipped = append(r.Skipped, step)
	}
}

// Fits checks whether the backup can be restored into the cluster with the given state. It returns
// an error of kind Precondition unless all members of that cluster support everything in the
// backup. An older version could, for example, delete objects that a restored bucket protects with
// Object Lock.
func (b *Backup) Fits(to *cluster.State) error {
	if to.Version >= b.State.Version {
		return nil
	}
	return errs.E("backup.Restore", errs.Precondition, "the cluster is not finalized: once all nodes are upgraded, run `ostraka admin cluster finalize`")
}

// Restore copies accounts, their identities, encryption keys and buckets into a running cluster.
// Everything that belonged to the backup's operator account is assigned to the account given as
// operator. A restore that fails halfway can be repeated. The caller must first import the backup's
// master keys, because the secrets in the backup are encrypted with them.
func (b *Backup) Restore(ctx context.Context, to Target, operator Operator, o Options) (r Result, err error) {
	const op = "backup.Restore"
	if err := b.Fits(to.State()); err != nil {
		return r, err
	}
	rename := b.renaming(operator)
	how := docstore.RestoreOptions{Overwrite: o.Overwrite, Rename: rename, Keys: o.Keys, Removed: iam.RemovedKeys}
	how.Restrict = iam.RestoreFilter{Saved: b.State, Keys: o.Keys, KeepsExisting: !o.Overwrite}.Restrict
	for d := range b.State.AllDocuments() {
		var step docstore.Step
		if o.DryRun {
			step = o.Collections.PlanRestore(d, to.State(), how)
		} else if step, err = o.Collections.Restore(ctx, docstore.On(to), d, how); err != nil {
			return r, errs.Wrap(op, err)
		}
		r.add(step)
		r.addKept(step, d.Collection)
		if step.Writes() {
			r.Documents++
		} else if step.Action != docstore.Ignore {
			r.DocumentsKept++
		}
	}
	for _, x := range b.State.Buckets() {
		if !x.Deleting {
			x.Config = barrier.CorrectPolicy(x.Name, x.Config)
			x = withActiveRules(x)
			x.Config = x.Config.With(bucket.PausedDocument, b.pauseReason(x, to.State(), rename))
			if err := restoreBucket(ctx, to, x, operator, rename, o, &r); err != nil {
				return r, errs.Wrap(op, err)
			}
		}
	}
	return r, nil
}

// withActiveRules returns x as it is once the leader has activated its staged replication rules.
func withActiveRules(x bucket.Bucket) bucket.Bucket {
	if staged := x.Config.StagedReplication(); staged != nil {
		x.Versioning = bucket.Enabled
		x.Config = x.Config.With(bucket.ReplicationDocument, x.Config.WithReplication(staged))
	}
	return x
}

// pauseReason returns the reason why a saved bucket is restored as paused, or nil. Only settings that
// were never reviewed stay paused. Rules from another deployment would overwrite that deployment's
// replicas and send events to its targets, although it may still be running.
func (b *Backup) pauseReason(x bucket.Bucket, to *cluster.State, rename func(string) string) []byte {
	saved := x.Config
	if !saved.IsClosedByRestore() && !saved.HasUnstartedRules() {
		saved = saved.With(bucket.PausedDocument, nil)
	}
	rules := rename(outgoingRules(x))
	// If the bucket already has these rules, the operator may have resumed it after an earlier restore.
	existing, exists := to.Bucket(x.Name)
	if rules == "" || b.State.ClusterID == to.ClusterID || exists && outgoingRules(existing) == rules {
		return saved.Document(bucket.PausedDocument)
	}
	return saved.PausedAlsoFor(bucket.PausedInOtherDeployment)
}

// outgoingRules returns the encoded replication and notification rules of a bucket, or "" if it has none.
func outgoingRules(b bucket.Bucket) string {
	rules := encodedRules(b)
	if n := b.Config.Notification(); n != nil && len(n.Rules) > 0 {
		withoutTestEvent := bucket.Notification{Rules: n.Rules}
		rules += string(withoutTestEvent.Encode())
	}
	return rules
}

func restoreBucket(ctx context.Context, to Target, x bucket.Bucket, operator Operator, rename func(string) string, o Options, r *Result) error {
	documents := map[string][]byte{}
	for name, value := range x.Config.Documents() {
		if bucket.DeclarationOf(name).Backup != bucket.NotRestored {
			documents[name] = []byte(rename(string(value)))
		}
	}
	setRestoredUndoWindow(documents, nil, x.Config)
	is, there := to.State().Bucket(x.Name)
	if !there {
		r.add(docstore.Step{Action: docstore.Create, Noun: "bucket", Name: x.Name})
		if x.Config.Paused() != "" {
			r.add(docstore.Step{Action: docstore.Create, Noun: "bucket setting", Name: x.Name + "/" + bucket.PausedDocument})
		}
		if r.BucketsMade++; o.DryRun {
			return nil
		}
		documents[placement.NoReduced] = []byte("1") // The new bucket has no objects yet.
		_, err := to.CreateBucket(
			ctx,
			bucket.Bucket{Name: x.Name, Owner: rename(x.Owner), Region: x.Region, Created: x.Created, Versioning: x.Versioning, ObjectLock: x.ObjectLock, Config: bucket.Parse(documents)},
		)
		return err
	}
	if reason := bucketConflict(is, rename(x.Owner), operator); reason != "" {
		r.add(docstore.Step{Action: docstore.Skip, Noun: "bucket", Name: x.Name, Reason: reason})
		r.BucketsKept++
		return nil
	}
	if reason := keepCatalog(is, documents, r); reason != "" {
		r.add(docstore.Step{Action: docstore.Skip, Noun: "bucket", Name: x.Name, Reason: reason})
		r.BucketsKept++
		return nil
	}
	// The NoReduced document describes the objects that are stored in this cluster, so it is not
	// restored. The other settings are restored either all together or not at all, because one
	// setting could grant access that another one is meant to deny.
	delete(documents, placement.NoReduced)
	if x.ObjectLock && documents[bucket.LockDocument] == nil && (!is.ObjectLock || is.Config.Document(bucket.LockDocument) != nil) {
		// This enables Object Lock on the bucket, or clears its default retention.
		documents[bucket.LockDocument] = bucket.Retention{}.Encode()
	}
	configured := is.Versioning != bucket.Unversioned
	for name := range is.Config.Documents() {
		configured = configured || name != placement.NoReduced && name != bucket.ACLUpgradeDocument
	}
	if configured && !o.Overwrite && o.IsPlaceholder != nil && !is.Created.Equal(x.Created) {
		placeholder, err := o.IsPlaceholder(ctx, is)
		if err != nil {
			return err
		}
		if configured = !placeholder; documents[bucket.EncryptionDocument] == nil {
			keepSetting(is, documents, bucket.EncryptionDocument)
		}
	}
	if configured && !o.Overwrite && lacksProtection(is, x) {
		r.add(docstore.Step{Action: docstore.Skip, Noun: "bucket", Name: x.Name,
			Reason: "it already has other settings, so its versioning and Object Lock settings were not restored; use --overwrite"})
	}
	// Versioning cannot be turned off again, and Object Lock requires it to stay enabled.
	setVersioning := x.Versioning != is.Versioning && x.Versioning != bucket.Unversioned && !is.ObjectLock
	empty := len(documents) == 0 || len(documents) == 1 && is.Config.ReservesIcebergPrefix() && !x.Config.ReservesIcebergPrefix()
	// The rules must not inherit the backup's knowledge of what their destinations have received.
	if delete(documents, bucket.ReplicationDocument); is.Config.Document(bucket.BackfillDocument) != nil {
		documents[bucket.BackfillDocument] = is.Config.Document(bucket.BackfillDocument)
	}
	if is.Config.Paused() != "" {
		documents[bucket.PausedDocument] = is.Config.PausedAlsoFor(x.Config.Paused())
	}
	if is.Config.IsClosedByRestore() {
		keepSetting(is, documents, bucket.ClosedDocument)
	}
	setRestoredUndoWindow(documents, is.Config, x.Config)
	rules := is.Config
	if setVersioning { // This requires the removal of the bucket's current rules.
		rules = rules.With(bucket.ReplicationDocument, rules.WithReplication(nil))
	}
	if restored := rules.WithReplication(x.Config.Replication()); restored != nil {
		documents[bucket.ReplicationDocument] = restored
	}
	changes := settingChanges(is, documents, setVersioning)
	if len(changes) == 0 || empty && x.Versioning == is.Versioning {
		r.BucketsKept++
		return nil
	}
	if configured && !o.Overwrite {
		r.addKeptSettings(changes, is, x, rename)
		r.BucketsKept++
		return nil
	}
	r.Changes = append(r.Changes, changes...)
	if r.BucketsConfigured++; o.DryRun {
		return nil
	}
	if setVersioning && is.Config.Replication() != nil {
		if err := to.SetBucketConfig(ctx, is.ID, bucket.ReplicationDocument, rules.Document(bucket.ReplicationDocument)); err != nil {
			return err
		}
	}
	if setVersioning {
		if err := to.SetVersioning(ctx, is.ID, x.Versioning); err != nil {
			return err
		}
	}
	// Remove the public access block document first, and write the backup's version last. Without
	// the document, the default applies, which blocks public access while the other settings are
	// being changed.
	block := documents[bucket.PublicAccessBlockDocument]
	documents[bucket.PublicAccessBlockDocument] = nil
	names := []string{bucket.PublicAccessBlockDocument}
	if documents[bucket.PausedDocument] != nil { // The pause must precede the rules that it stops.
		names = append(names, bucket.PausedDocument)
	}
	for name := range is.Config.Documents() {
		if _, stays := documents[name]; !stays && name != placement.NoReduced {
			documents[name] = nil
		}
	}
	for _, name := range slices.Sorted(maps.Keys(documents)) {
		if !slices.Contains(names, name) && name != bucket.IcebergDocument && name != bucket.UndoWindowDocument {
			names = append(names, name)
		}
	}
	for _, name := range names {
		if err := to.SetBucketConfig(ctx, is.ID, name, documents[name]); err != nil {
			return err
		}
	}
	if err := restoreUndoWindow(ctx, to, is, x); err != nil {
		return err
	}
	if block == nil {
		return nil
	}
	return to.SetBucketConfig(ctx, is.ID, bucket.PublicAccessBlockDocument, block)
}

// keepSetting copies a setting of an existing bucket, if it has that setting, to the saved documents.
func keepSetting(existing bucket.Bucket, saved map[string][]byte, name string) {
	if value := existing.Config.Document(name); value != nil {
		saved[name] = value
	}
}

// lacksProtection reports whether an existing bucket is missing the versioning, Object Lock, default
// retention or undo window of the saved one.
func lacksProtection(existing, saved bucket.Bucket) bool {
	if hasWeakerUndoWindow(existing, saved) {
		return true
	}
	return saved.Versioning == bucket.Enabled && existing.Versioning != bucket.Enabled || saved.ObjectLock && !existing.ObjectLock ||
		saved.Config.Document(bucket.LockDocument) != nil && existing.Config.Document(bucket.LockDocument) == nil
}

// bucketConflict checks whether an existing bucket may receive the settings of a bucket in the
// backup that has the same name and the given owner. It returns the reason if not, and ""
// otherwise. A bucket without an owner belongs to the operator.
func bucketConflict(existing bucket.Bucket, owner string, operator Operator) string {
	switch {
	case cmp.Or(existing.Owner, operator.Canonical) != cmp.Or(owner, operator.Canonical):
		return "a bucket with this name now belongs to a different account"
	case existing.Config.ImportedFrom() != "":
		return "a bucket with this name is being imported; repeat the restore afterwards"
	case existing.Deleting:
		return "a bucket with this name is being deleted; repeat the restore afterwards"
	}
	return ""
}

// keepCatalog changes the saved documents of an existing bucket so that the restore neither enables nor
// disables its Iceberg catalog, whose state is in the bucket and must be verified. It returns the reason
// if the other documents would then corrupt the tables, and "" otherwise.
func keepCatalog(existing bucket.Bucket, saved map[string][]byte, r *Result) string {
	if existing.Config.ReservesIcebergPrefix() {
		saved[bucket.IcebergDocument] = existing.Config.Document(bucket.IcebergDocument)
	} else if saved[bucket.IcebergDocument] != nil {
		delete(saved, bucket.IcebergDocument)
		r.add(docstore.Step{Action: docstore.Skip, Noun: "bucket setting", Name: existing.Name + "/" + bucket.IcebergDocument,
			Reason: "the catalog state in the bucket must be verified: run `ostraka admin iceberg enable --adopt " + existing.Name + "`"})
	}
	return bucket.Parse(saved).WarehouseConflict()
}

// settingChanges lists the settings of an existing bucket that differ from the saved ones.
func settingChanges(existing bucket.Bucket, saved map[string][]byte, versioning bool) (changes []docstore.Step) {
	add := func(action docstore.Action, setting string) {
		changes = append(changes, docstore.Step{Action: action, Noun: "bucket setting", Name: existing.Name + "/" + setting})
	}
	if versioning {
		add(docstore.Overwrite, "versioning")
	}
	for name, value := range saved {
		if current := existing.Config.Document(name); current == nil {
			add(docstore.Create, name)
		} else if !bytes.Equal(current, value) {
			add(docstore.Overwrite, name)
		}
	}
	for name := range existing.Config.Documents() {
		if _, stays := saved[name]; !stays && name != placement.NoReduced {
			add(docstore.Remove, name)
		}
	}
	slices.SortFunc(changes, func(a, b docstore.Step) int { return strings.Compare(a.Name, b.Name) })
	return changes
}

// renaming returns a function that rewrites text so that references to the backup's operator
// account refer to the given operator account instead. The function replaces the account ID only
// where it denotes an account, as in an ARN, and not inside other names.
func (b *Backup) renaming(to Operator) func(string) string {
	if to == b.Operator {
		return func(s string) string { return s }
	}
	// Do not match the number after ":::", because in an ARN a bucket name follows there.
	number := regexp.MustCompile(`(^|"|[^:]::?)` + b.Operator.Number + `($|[":\\])`)
	return func(s string) string {
		s = strings.ReplaceAll(s, b.Operator.Canonical, to.Canonical)
		return number.ReplaceAllString(s, "${1}"+to.Number+"${2}")
	}
}
