package backup

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/keys/masterkeys"
	"github.com/ostraka/ostraka/keys/namedkeys"
)

// Inputs is everything that is left of a control plane. All states belong to the same cluster.
type Inputs struct {
	Backup   *cluster.State // nil if there is none
	Files    []*Recovery
	Keys     *crypt.Keyring // all master keys that were found, or nil
	Operator Operator
	Fences   map[uint64]uint64 // the highest epoch that a drive requires, by bucket ID
	// Incomplete is true if the backup was salvaged from the drives, and may have missing or outdated
	// documents. If there are files, one of them then describes the layout and the keys even if it is
	// older.
	Incomplete bool
	// WrappingKeys are needed to add Keys to master keys that are wrapped.
	WrappingKeys config.WrappingKeys
}

// Composed is a control plane that is ready for cluster.Control.Restore.
type Composed struct {
	State *cluster.State
	// Confirmed is true if the layout comes from a recovery file, and not only from the backup.
	Confirmed bool
	// OutdatedAccounts lists the IDs of the accounts whose identities may have changed since the backup.
	OutdatedAccounts []string
	// UnmergedKeys lists the named keys that have an unreadable copy. Their newest copy is used.
	UnmergedKeys []string
	// Revoked explains which access keys and users of the backup stay revoked.
	Revoked []string
}

// composer holds the intermediate results of Compose.
type composer struct {
	Inputs
	Composed
	all      []*Recovery // the files and the extract of the backup, newest first
	base     *Recovery   // supplies everything that a recovery file contains
	saved    digests     // of the backup
	accounts map[string]cluster.Document
}

// Compose combines the newest recovery file with the parts of the backup that such a file omits. It
// revokes all sessions, because the inputs may lack the latest revocations. It does no I/O.
func Compose(in Inputs) (*Composed, error) {
	c := &composer{Inputs: in}
	if in.Backup == nil && len(in.Files) == 0 {
		return nil, errs.E("backup.Compose", errs.Precondition, "no drive has a readable recovery file: "+
			"repeat `ostraka admin restore --drive` with a backup or --recovery-file, or copy the objects out with `ostraka salvage`")
	}
	c.chooseBase()
	c.examineAccounts()
	s := c.base.State.Superseding(c.all[0].State)
	buckets, reasons := c.buckets()
	documents, err := c.documents(buckets, s.NextBucketID())
	if err != nil {
		return nil, err
	}
	c.State = s.Rewrite(buckets, iam.WithoutSessions(documents, s.ClusterID, time.Now()))
	for _, r := range c.all { // A loss may have been accepted after a restore that missed the base.
		c.State = c.State.WithLossesOf(r.State)
	}
	for _, reason := range slices.Compact(slices.Sorted(maps.Values(reasons))) {
		c.State = c.State.WithPaused(reason, func(b *bucket.Bucket) bool { return reasons[b.ID] == reason })
	}
	return &c.Composed, nil
}

// chooseBase selects the newest input. If that is the result of a restore that missed another input, the
// missed one describes the drives better.
func (c *composer) chooseBase() {
	c.all = slices.Clone(c.Files)
	var extract *Recovery
	if c.Backup != nil {
		extract = Extract(c.Backup)
		c.all, c.saved = append(c.all, extract), extract.digests
	}
	slices.SortStableFunc(c.all, func(a, b *Recovery) int { return b.State.Revision().Compare(a.State.Revision()) })
	candidates := c.all
	if c.Incomplete && len(c.Files) > 0 {
		candidates = slices.DeleteFunc(slices.Clone(c.all), func(r *Recovery) bool { return r == extract })
	}
	c.base = candidates[max(0, slices.IndexFunc(candidates, func(r *Recovery) bool { return r.MissedBy(candidates[0].State) }))]
	want := c.base.fingerprint()
	c.Confirmed = slices.ContainsFunc(c.Files, func(r *Recovery) bool { return r == c.base || r.fingerprint() == want })
}

// isOutdated reports whether a subject may have changed since the backup.
func (c *composer) isOutdated(subject string) bool {
	return !c.Confirmed || c.saved[subject] != c.base.digests[subject]
}

// examineAccounts indexes the accounts by canonical ID, and finds the outdated ones.
func (c *composer) examineAccounts() {
	c.accounts = map[string]cluster.Document{}
	for _, r := range []*Recovery{c.all[0], c.base} {
		for d := range r.State.Documents(iam.AccountCollection) {
			if a := new(iam.Account); json.Unmarshal(d.Value, a) == nil {
				c.accounts[a.Canonical] = d
			}
		}
	}
	outdated := map[string]bool{}
	for _, known := range []digests{c.saved, c.base.digests} {
		for subject := range known {
			if id, ok := strings.CutPrefix(subject, accountSubject); ok && c.isOutdated(subject) {
				outdated[id] = true
			}
		}
	}
	c.OutdatedAccounts = slices.Sorted(maps.Keys(outdated))
}

// buckets returns the restored buckets, and the reasons for which some must be paused.
func (c *composer) buckets() (list []bucket.Bucket, reasons map[uint64]string) {
	list, reasons = append(c.base.State.Buckets(), c.laterBuckets()...), map[uint64]string{}
	for i := range list {
		b := &list[i]
		var saved bucket.Bucket
		if c.Backup != nil {
			saved, _ = c.Backup.BucketByID(b.ID)
		}
		newest, _ := c.all[0].State.BucketByID(b.ID)
		// An unfinished deletion is canceled. The restore raises the epoch, which lifts its fence.
		b.Deleting, b.Epoch = false, max(b.Epoch, newest.Epoch, c.Fences[b.ID])
		if b.Config = withBackupSettings(b.Config, saved.Config); b.Config.WarehouseConflict() != "" {
			b.Config = b.Config.With(bucket.LifecycleDocument, nil) // The rules are older than the warehouse.
		}
		b.Config = withRecoveredUndoWindow(b.Config, newest.Config)
		reason := c.accessDoubt(b, saved.ID != 0)
		if b.Config.ImportedFrom() != "" && c.isOutdated(importsSubject) {
			b.Config, reason = b.Config.With(bucket.ImportDocument, nil), "a restore has canceled its unfinished import"
		}
		if reason != "" && !b.Config.Closed() {
			b.Config = b.Config.With(bucket.ClosedDocument, []byte(bucket.ClosedByRestore))
		}
		replicates := b.Config.Replication() != nil || b.Config.StagedReplication() != nil
		if reason == "" && replicates && c.isOutdated(remotesSubject) {
			reason = "the restored remotes may be outdated"
		}
		if reason != "" {
			reasons[b.ID] = reason
		}
	}
	return list, reasons
}

// laterBuckets returns the buckets that were created after a restore that missed the base.
func (c *composer) laterBuckets() (list []bucket.Bucket) {
	for _, b := range c.all[0].State.Buckets() {
		if b.ID < c.base.State.NextBucketID() {
			continue
		}
		if _, taken := c.base.State.Bucket(b.Name); taken {
			b.Name = fmt.Sprint("restored-", b.ID)
		}
		list = append(list, b)
	}
	return list
}

// accessDoubt returns the reason why b's restored settings might grant access that was revoked, or "".
func (c *composer) accessDoubt(b *bucket.Bucket, inBackup bool) string {
	owner := cmp.Or(c.accounts[b.Owner].Key, c.Operator.Number)
	shared := b.Config.Policy() != nil || b.Config.Ownership().ACLs()
	switch {
	case !inBackup:
		return "it was restored without a backup of its settings"
	case c.isOutdated(bucketSubject(b.ID)), b.ID >= c.base.State.NextBucketID():
		return "its restored settings may be outdated"
	case slices.Contains(c.OutdatedAccounts, owner):
		return "the restored users and policies of its account may be outdated"
	case shared && len(c.OutdatedAccounts) > 0:
		return "it may grant access to an account whose restored users and policies are outdated"
	}
	return ""
}

// documents returns the restored documents, including the record of the restore with the given ID.
func (c *composer) documents(buckets []bucket.Bucket, id uint64) ([]cluster.Document, error) {
	list := slices.Collect(c.base.State.AllDocuments())
	if !c.Confirmed { // The backup may be newer than all drives, which would then count as rolled back.
		list = slices.DeleteFunc(list, func(d cluster.Document) bool { return d.Collection == startsCollection })
	}
	if c.Backup != nil {
		for d := range c.Backup.AllDocuments() {
			staleImport := strings.HasPrefix(d.Collection, "import") && c.isOutdated(importsSubject)
			if sourceOf(d.Collection) == fromBackup && !staleImport {
				list = c.appendRestricted(list, d)
			}
		}
	}
	list = append(list, c.salvagedStarts()...)
	for _, b := range buckets { // The owners of laterBuckets may be new too.
		if account, ok := c.accounts[b.Owner]; ok {
			list = append(list, account)
		}
	}
	master, err := masterkeys.Complete(c.base.State, c.Keys, c.WrappingKeys)
	if err != nil {
		return nil, err
	}
	record, err := restoreDocument(id, c.base)
	list = append(list, record)
	return slices.Concat(list, master, c.namedKeys(), slices.Collect(c.all[0].State.Documents(Restores.Name))), err
}

// appendRestricted appends a document of the backup, without the access that has since been revoked.
func (c *composer) appendRestricted(list []cluster.Document, d cluster.Document) []cluster.Document {
	filter := iam.RestoreFilter{Saved: c.Backup, Keys: func() (*crypt.Keyring, error) { return c.Keys, nil }}
	value, reasons := filter.Restrict(d, c.base.State)
	for _, reason := range reasons {
		c.Revoked = append(c.Revoked, d.Key+": "+reason)
	}
	if value == nil && d.Value != nil {
		return list
	}
	d.Value = value
	return append(list, d)
}

// salvagedStarts returns the start records of an incomplete state, except those that are newer in
// the base. Their ceilings reveal rolled-back drives, and a recovery file is not updated for them.
func (c *composer) salvagedStarts() (list []cluster.Document) {
	if !c.Incomplete || c.Backup == nil {
		return nil
	}
	for d := range c.Backup.Documents(startsCollection) {
		if known, _ := c.base.State.Document(startsCollection, d.Key); d.Revision >= known.Revision {
			list = append(list, d)
		}
	}
	return list
}

// restoreDocument returns the record of the restore with the given ID, which starts from base.
func restoreDocument(id uint64, base *Recovery) (cluster.Document, error) {
	from := base.State
	record := restoreRecord{ID: id, Parent: LastRestore(from), NextBucket: from.NextBucketID(), Revision: from.Revision(), Fingerprint: base.fingerprint()}
	value, err := json.Marshal(record)
	return cluster.Document{Collection: Restores.Name, Key: record.key(), Revision: 1, Value: value}, err
}

// AsRestored returns a state that supersedes s, which is complete but may lack the latest changes.
// MayHaveForgotten is true in it for the buckets that such changes have created. All sessions are
// revoked, as by Compose.
func AsRestored(s *cluster.State) (*cluster.State, error) {
	next := s.Superseding(s)
	record, err := restoreDocument(next.NextBucketID(), Extract(s))
	documents := append(slices.Collect(s.AllDocuments()), record)
	return next.Rewrite(s.Buckets(), iam.WithoutSessions(documents, s.ClusterID, time.Now())), err
}

// namedKeys returns the union of the named keys of all inputs. The base decides which material is active.
func (c *composer) namedKeys() []cluster.Document {
	keys := map[string]cluster.Document{}
	for _, r := range append([]*Recovery{c.base}, c.all...) {
		for d := range r.State.Documents(namedkeys.Collection.Name) {
			if newer, ok := keys[d.Key]; ok && !bytes.Equal(newer.Value, d.Value) {
				var err error
				if d.Value, err = namedkeys.MergeValues(d.Key, newer.Value, d.Value, c.Keys); err != nil {
					c.UnmergedKeys = append(c.UnmergedKeys, d.Key)
					continue
				}
			}
			keys[d.Key] = d
		}
	}
	return slices.Collect(maps.Values(keys))
}
