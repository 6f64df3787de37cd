package backup

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/keys/masterkeys"
	"github.com/ostraka/ostraka/keys/namedkeys"
)

// This file decides which parts of the control plane a recovery file contains.

// source is where a restore of the control plane finds the documents of a collection.
type source int

const (
	fromFile        source = iota // every recovery file
	fromPrivateFile               // only recovery files that are stored beside a metadata database
	fromBackup
	dropped // Outdated documents would do harm, for example by repeating a finished job.
)

const startsCollection = "starts"

func sourceOf(collection string) source {
	switch collection {
	case iam.AccountCollection, "iam-alias", masterkeys.Collection.Name, namedkeys.Collection.Name:
		return fromFile
	case cluster.SecretCollection + "keys", cluster.SecretCollection + "given", iam.RevokedCollection:
		return fromPrivateFile
	case "rewind", "stop-reservation", "key-problems", "starts-refused", "replica-admissions",
		cluster.UnconfirmedCollection, cluster.RecodedCollection, cluster.VotersCollection:
		return dropped
	case "declared", "usage-history", "import", "import-bucket", "import-keys":
		return fromBackup
	}
	if strings.HasPrefix(collection, "iam-") || strings.HasPrefix(collection, cluster.SecretCollection) {
		return fromBackup
	}
	return fromFile
}

// IsVolatile reports whether a collection changes in normal operation. Such a change alone causes no new
// recovery file or automatic backup.
func IsVolatile(collection string) bool {
	return sourceOf(collection) == dropped || strings.HasPrefix(collection, "iam-used-") ||
		slices.Contains([]string{startsCollection, "usage-history", "quota-usage", "replication-checks", "import-bucket", "import-keys"}, collection)
}

// A subject is a part of the control plane that a recovery file represents only by a digest.
const (
	accountSubject = "account/" // followed by the account ID: its users, groups, roles, policies and providers
	remotesSubject = "remotes"
	importsSubject = "imports"
)

func bucketSubject(id uint64) string { return "bucket/" + strconv.FormatUint(id, 10) }

// subjectOf returns the subject of a collection that only a backup contains, or "".
func subjectOf(collection string) string {
	switch {
	case IsVolatile(collection):
	case strings.HasPrefix(collection, "iam-"):
		return accountSubject + collection[strings.LastIndexByte(collection, '-')+1:]
	case collection == cluster.SecretCollection+"remote":
		return remotesSubject
	case collection == "import":
		return importsSubject
	}
	return ""
}

const digestSize = 16 // bytes

// digests holds a digest for each subject that is not empty.
type digests map[string]string

func (d digests) add(subject, name string, value []byte) {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %s", d[subject], name, value))
	d[subject] = string(sum[:digestSize])
}

// Extract returns the contents of the recovery file for a state.
func Extract(s *cluster.State) *Recovery {
	r := &Recovery{digests: digests{}}
	var documents []cluster.Document
	for d := range s.AllDocuments() {
		switch sourceOf(d.Collection) {
		case fromFile, fromPrivateFile:
			if d.Collection == masterkeys.Collection.Name {
				d.Value = masterkeys.Redact(d.Value)
			}
			documents = append(documents, d)
		case fromBackup:
			if subject := subjectOf(d.Collection); subject != "" {
				r.digests.add(subject, d.Collection+"/"+d.Key, d.Value)
			}
		}
	}
	buckets := s.Buckets()
	for i, b := range buckets {
		for _, d := range bucket.Declarations() {
			if value := b.Config.Document(d.Name); value != nil && d.Backup == bucket.BackupOnly {
				r.digests.add(bucketSubject(b.ID), d.Name, value)
			}
		}
		if r.digests[bucketSubject(b.ID)] != "" {
			buckets[i].Config = withBackupSettings(b.Config, nil)
		}
	}
	r.State = s.Rewrite(buckets, documents)
	r.State.Version = max(s.Version, upgrade.Oldest) // Until finalization, the previous release must read the file.
	return r
}

// withBackupSettings returns c with the bucket.BackupOnly documents of saved in place of its own.
func withBackupSettings(c, saved *bucket.Config) *bucket.Config {
	settings := map[string][]byte{}
	maps.Copy(settings, c.Documents())
	for _, d := range bucket.Declarations() {
		if d.Backup != bucket.BackupOnly {
			continue
		}
		delete(settings, d.Name)
		if value := saved.Document(d.Name); value != nil {
			settings[d.Name] = value
		}
	}
	return bucket.Parse(settings)
}

// WithoutCredentials returns the recovery file for a drive whose metadata database is on another disk.
// Such a drive does not store the encrypted credentials of the cluster, so its file must not either.
func (r *Recovery) WithoutCredentials() *Recovery {
	documents := slices.DeleteFunc(slices.Collect(r.State.AllDocuments()), func(d cluster.Document) bool { return sourceOf(d.Collection) != fromFile })
	state := r.State.WithoutCredentials().Rewrite(r.State.Buckets(), documents)
	state.Version = r.State.Version
	return &Recovery{State: state, digests: r.digests, Partial: true}
}

// fingerprintVersion replaces the cluster version in a fingerprint. It must not change, because the
// records of restores contain fingerprints, and other releases compare them with their own.
const fingerprintVersion = 8

// fingerprint identifies the contents of r, except for those that change when a node stops.
func (r *Recovery) fingerprint() string {
	documents := slices.DeleteFunc(slices.Collect(r.State.AllDocuments()), func(d cluster.Document) bool {
		return IsVolatile(d.Collection) || d.Collection == "lock"
	})
	stable := Recovery{State: r.State.WithoutCredentials().Rewrite(r.State.Buckets(), documents), digests: r.digests}
	stable.State.Applied = 0
	stable.State.Version = fingerprintVersion
	return fmt.Sprintf("%x", sha256.Sum256(stable.contents()))
}
