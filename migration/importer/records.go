package importer

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/internal/errs"
)

// The documents describe data that is stored in this cluster, so a backup does not restore them.
var (
	jobs    = &docstore.Collection[job]{Name: "import", Noun: "import", Restore: docstore.Local}                  // by remote
	records = &docstore.Collection[record]{Name: "import-bucket", Noun: "bucket import", Restore: docstore.Local} // by bucket name
	// extraKeys holds the sorted keys that the source serves but does not list, by bucket name.
	extraKeys = &docstore.Collection[[]string]{Name: "import-keys", Noun: "list of extra keys", Restore: docstore.Local}
)

// job is the operator's last request for one remote, and its outcome.
type job struct {
	State       string    `json:"state"` // adminapi.ImportCopying and so on
	Pass        uint64    `json:"pass"`  // a pass stops once this changes
	PassStarted time.Time `json:"pass_started"`
	NextPass    time.Time `json:"next_pass,omitzero"`

	AllBuckets     bool  `json:"all_buckets,omitempty"` // also import buckets that appear at the source
	Bandwidth      int64 `json:"bandwidth,omitempty"`
	Concurrency    int   `json:"concurrency"`
	SkipIdentities bool  `json:"skip_identities,omitempty"`
	// IdentitiesDue makes the next pass copy the identities. Automatic passes do not, because they would
	// undo changes that were made here after some buckets were finished.
	IdentitiesDue bool `json:"identities_due,omitempty"`

	Finish []string `json:"finish,omitempty"` // the buckets of a finish; if empty, all
	Force  bool     `json:"force,omitempty"`

	// IdentityHost is the host from which identities were first copied. They keep it if the URL changes.
	IdentityHost    string   `json:"identity_host,omitempty"`
	IdentityChanges []string `json:"identity_changes,omitempty"` // made by the latest finish
	// FinishFailed is when the latest finish failed, and FailedURL the remote's URL at that time.
	FinishFailed time.Time `json:"finish_failed,omitzero"`
	FailedURL    string    `json:"failed_url,omitempty"`

	Options map[uint64]bucketOptions `json:"options,omitempty"` // by bucket ID

	// SharedBuckets lists the buckets outside the import that the operator lets imported identities reach.
	SharedBuckets []string `json:"shared_buckets,omitempty"`
	// RecheckAt is when the finished buckets are checked for late writes, or zero.
	RecheckAt time.Time `json:"recheck_at,omitzero"`

	Notes []string `json:"notes,omitempty"`
	Error string   `json:"error,omitempty"`
}

// bucketOptions holds the operator's decisions about the settings of one bucket.
type bucketOptions struct {
	AllowPublic bool `json:"allow_public,omitempty"`
	Overwrite   bool `json:"overwrite,omitempty"`
	// Accepted lists the settingFailure IDs despite which the operator has opened the bucket.
	Accepted []string `json:"accepted,omitempty"`
	// Confirmed is the last hold whose deletions the operator has confirmed.
	Confirmed hold `json:"confirmed,omitzero"`
}

// with returns the options with the changes of a request.
func (o bucketOptions) with(allowPublic, overwrite *bool) bucketOptions {
	o.AllowPublic, o.Overwrite = *cmp.Or(allowPublic, &o.AllowPublic), *cmp.Or(overwrite, &o.Overwrite)
	return o
}

func (j *job) setOptions(bucketID uint64, o bucketOptions) {
	if j.Options == nil {
		j.Options = map[uint64]bucketOptions{}
	}
	if j.Options[bucketID] = o; !o.AllowPublic && !o.Overwrite && o.Accepted == nil && o.Confirmed.Pass == 0 {
		delete(j.Options, bucketID)
	}
}

// running reports whether the job has a pass to run now.
func (j *job) running() bool {
	return j.State == adminapi.ImportCopying || j.State == adminapi.ImportFinishing || j.State == adminapi.ImportReleasing
}

// includes reports whether the current pass covers a bucket.
func (j *job) includes(name string) bool {
	return len(j.Finish) == 0 || slices.Contains(j.Finish, name)
}

// beginPass supersedes the current pass.
func (j *job) beginPass(state string) {
	j.State, j.Pass, j.PassStarted = state, j.Pass+1, time.Now().UTC()
	j.NextPass, j.Finish, j.Force, j.Error = time.Time{}, nil, false, ""
}

// errSuperseded means that the operator has changed the import since the pass started.
var errSuperseded = errs.E(op, errs.Conflict, "the import was changed by another request")

// updateJob changes a job if it is still in the given pass.
func (s *service) updateJob(ctx context.Context, name string, pass uint64, change func(*job)) error {
	return jobs.Update(ctx, s.documents(), name, func(j *job) (*job, error) {
		if j == nil || j.Pass != pass {
			return nil, errSuperseded
		}
		change(j)
		return j, nil
	})
}

// record is the progress of one bucket.
type record struct {
	Remote   string                `json:"remote"`
	BucketID uint64                `json:"bucket_id"`
	Pass     uint64                `json:"pass"` // the pass that Status and Cursor describe
	Status   adminapi.ImportBucket `json:"status"`
	Cursor   cursor                `json:"cursor,omitzero"`
	// CompareSeconds estimates the duration of a comparison. It is zero until a pass has ended.
	CompareSeconds float64            `json:"compare_seconds,omitempty"`
	Settings       map[string]setting `json:"settings,omitempty"`
	// Splits holds sorted keys that divide the bucket into ranges of similar size, which a finish lists in
	// parallel. They affect only its speed.
	Splits []string `json:"splits,omitempty"`
	// Offline means that the last pass has ended because the source was offline.
	Offline bool `json:"offline,omitempty"`
	// Copies is the number of local versions after the last pass that has visited all keys.
	Copies int64 `json:"copies,omitempty"`
	// Hold, if set, describes the deletions that passes hold back. It is never modified, only replaced.
	Hold *hold `json:"hold,omitempty"`
	// Source is the pinned identity of the source store, or "" if it has revealed none.
	Source string `json:"source,omitempty"`

	// NewestVersion is the latest modification time that a finish has listed at the source.
	NewestVersion time.Time `json:"newest_version,omitzero"`
	// RecheckDue means that the bucket is finished, but has not been checked for late writes yet.
	RecheckDue bool        `json:"recheck_due,omitempty"`
	LateWrites *lateWrites `json:"late_writes,omitempty"`
}

// cursor is a position in a pass. All keys up to Key have been copied without problems.
type cursor struct {
	Key      string `json:"key"`
	Versions int64  `json:"versions"`
	Bytes    int64  `json:"bytes"`
}

// handedOver reports whether the bucket has been handed over to clients.
func (r *record) handedOver() bool {
	return r.Status.State == adminapi.BucketFinished || r.Status.State == adminapi.BucketReleased
}

// recordOf returns the record of a bucket's import from a remote, or nil.
func recordOf(state *cluster.State, remote string, b *bucket.Bucket) *record {
	r, _, _ := records.Get(state, b.Name) // A damaged record is treated as missing.
	if r == nil || r.Remote != remote || r.BucketID != b.ID {
		return nil
	}
	return r
}

// readOnlyBuckets returns the buckets that are read-only for an import from a remote.
func readOnlyBuckets(state *cluster.State, remote string) (list []bucket.Bucket) {
	for _, b := range state.Buckets() {
		if b.Config.ImportedFrom() == remote {
			list = append(list, b)
		}
	}
	return list
}

// isImporting reports whether passes from a remote write to b.
func isImporting(state *cluster.State, remote string, b *bucket.Bucket) bool {
	r := recordOf(state, remote, b)
	return r != nil && !r.handedOver() && b.Config.ImportedFrom() == remote
}
