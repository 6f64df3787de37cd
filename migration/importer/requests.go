package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature/compare"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

const defaultConcurrency = 32

var errReleasing = errs.E(op, errs.Precondition, "the import is ending, and its buckets are being switched from read-only to writable; try again in a moment")

// connect returns a client for the duration of an admin request.
func (s *service) connect(ctx context.Context, name string) (liveSource, error) {
	if name == "" {
		return liveSource{}, errs.E(op, errs.Invalid, "the name of the remote is required")
	}
	client, err := s.Remotes.Connect(ctx, name)
	if err == nil {
		client.OutageTimeout = compare.RequestOutageTimeout
	}
	return liveSource{client}, err
}

// start starts or resumes an import. When it returns, the buckets exist and are read-only.
func (s *service) start(r *http.Request, q *adminapi.ImportRequest) (*adminapi.ImportList, error) {
	ctx := r.Context()
	if q.Concurrency < 0 || q.Concurrency > remote.MaxConcurrency || q.Bandwidth != nil && *q.Bandwidth < 0 {
		return nil, errs.E(op, errs.Invalid,
			fmt.Sprintf("the concurrency must be between 1 and %d, and the bandwidth must not be negative", remote.MaxConcurrency))
	}
	client, err := s.connect(ctx, q.Remote)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	if j, _, _ := jobs.Get(s.Control.State(), q.Remote); j != nil && j.State == adminapi.ImportReleasing {
		return nil, errReleasing
	}
	names := slices.Compact(slices.Sorted(slices.Values(q.Buckets)))
	if len(names) == 0 {
		if names, err = s.unfinishedBuckets(ctx, client, q.Remote); err != nil {
			return nil, err
		}
		if len(names) == 0 {
			return nil, errs.E(op, errs.Precondition, "the remote has no buckets left to import")
		}
	}
	extra, err := groupExtraKeys(q.ExtraKeys, names)
	if err != nil {
		return nil, err
	}
	// Check all buckets before changing any.
	notes, err := s.modeWarnings(ctx, client, q.Remote)
	if err != nil {
		return nil, err
	}
	if !q.ShareBuckets && !*cmp.Or(q.SkipIdentities, &s.jobOf(q.Remote).SkipIdentities) {
		if err := s.checkOtherBuckets(ctx, client, q.Remote, names); err != nil {
			return nil, err
		}
	}
	for _, name := range names {
		source, err := s.checkBucket(ctx, client, q.Remote, name)
		if err != nil {
			return nil, err
		}
		if notes, err = appendLockWarning(ctx, notes, source); err != nil {
			return nil, err
		}
		local, _ := s.Control.State().Bucket(name)
		notes = append(notes, windowWarnings(&local)...)
	}
	for _, name := range names {
		if err := s.adopt(ctx, q.Remote, name); err != nil {
			return nil, err
		}
		if err := s.addExtraKeys(ctx, name, extra[name]); err != nil {
			return nil, err
		}
	}
	err = jobs.Update(ctx, s.documents(), q.Remote, func(j *job) (*job, error) {
		switch {
		case j == nil:
			j = &job{}
		case j.State == adminapi.ImportReleasing:
			return nil, errReleasing
		case j.State == adminapi.ImportFinished:
			j = &job{Pass: j.Pass, RecheckAt: j.RecheckAt}
		}
		if q.ShareBuckets {
			j.SharedBuckets = s.otherBuckets(q.Remote, names)
		}
		j.beginPass(adminapi.ImportCopying)
		j.AllBuckets, j.IdentitiesDue = j.AllBuckets || len(q.Buckets) == 0, true
		j.Concurrency = cmp.Or(q.Concurrency, j.Concurrency, defaultConcurrency)
		if q.Bandwidth != nil {
			j.Bandwidth = int64(*q.Bandwidth)
		}
		if q.SkipIdentities != nil {
			j.SkipIdentities = *q.SkipIdentities
		}
		for _, name := range names {
			if b, ok := s.Control.State().Bucket(name); ok {
				j.setOptions(b.ID, j.Options[b.ID].with(q.AllowPublic, q.OverwriteSettings))
			}
		}
		return j, nil
	})
	if err != nil {
		return nil, err
	}
	s.Logger.Info("an operator started an import", "remote", q.Remote, "buckets", len(names))
	s.runner.Wake()
	list := s.report(q.Remote)
	list.Notes = notes
	return list, nil
}

// appendLockWarning appends a warning if the source bucket has Object Lock.
func appendLockWarning(ctx context.Context, notes []string, source *remote.Bucket) ([]string, error) {
	document, err := source.Document(ctx, lockSetting, lockElement)
	if errs.Is(err, errs.Unavailable) {
		return nil, err
	}
	if enablesLock(document) {
		notes = append(notes, "the bucket "+source.Name+" has Object Lock. COMPLIANCE locks are permanent: a copied version cannot be "+
			"deleted before its retention ends, even if you cancel the import")
	}
	return notes, nil
}

// groupExtraKeys groups keys of the form BUCKET/KEY by bucket.
func groupExtraKeys(keys, buckets []string) (groups map[string][]string, err error) {
	groups = map[string][]string{}
	for _, path := range keys {
		name, key, _ := strings.Cut(path, "/")
		if !slices.Contains(buckets, name) || key == "" || len(key) > object.MaxKeyLen {
			return nil, errs.E(op, errs.Invalid, fmt.Sprintf("the key %q from --extra-keys must have the form BUCKET/KEY, where BUCKET is part of this import", path))
		}
		groups[name] = append(groups[name], key)
	}
	return groups, nil
}

func (s *service) addExtraKeys(ctx context.Context, name string, keys []string) error {
	if len(keys) == 0 {
		return nil
	}
	return extraKeys.Update(ctx, s.documents(), name, func(stored *[]string) (*[]string, error) {
		all := keys
		if stored != nil {
			all = slices.Concat(keys, *stored)
		}
		all, err := compare.SortedKeys(all)
		return &all, err
	})
}

// unfinishedBuckets returns the remote's buckets, except those that an earlier import has handed over.
func (s *service) unfinishedBuckets(ctx context.Context, client Source, remoteName string) ([]string, error) {
	names, err := client.Buckets(ctx)
	if errs.Is(err, errs.Denied) {
		return nil, errs.E(op, errs.Precondition, "the remote's credentials lack permission to list its buckets: specify the buckets to import")
	}
	state := s.Control.State()
	slices.Sort(names)
	return slices.DeleteFunc(names, func(name string) bool {
		r, _, _ := records.Get(state, name)
		if r == nil || r.Remote != remoteName {
			return false
		}
		if b, exists := state.Bucket(name); exists && b.ID == r.BucketID {
			return !isImporting(state, remoteName, &b)
		}
		// A bucket that was deleted after its handover comes back only with a new import.
		j, _, _ := jobs.Get(state, remoteName)
		return j != nil && j.State != adminapi.ImportFinished
	}), err
}

// checkBucket returns the source bucket with the given name, or the reason why it cannot be imported.
func (s *service) checkBucket(ctx context.Context, client Source, remoteName, name string) (*remote.Bucket, error) {
	refuse := func(reason string) (*remote.Bucket, error) {
		return nil, errs.E(op, errs.Precondition, fmt.Sprintf("cannot import the bucket %q: %s", name, reason))
	}
	if !object.WellFormedBucketName(name) {
		return refuse("its name does not follow the naming rules of S3; to skip it, specify only the buckets that you want to import")
	}
	if _, exists := s.Control.State().Bucket(name); !exists && object.IsViewName(name) {
		return refuse("its name is reserved for a view of a bucket; to skip it, specify only the buckets that you want to import")
	}
	if _, exists := s.Control.State().Bucket(name); !exists && !object.ValidBucketName(name) && !s.AcceptsReservedName(name) {
		return refuse("its name has a prefix or a suffix that the naming rules of S3 reserve, which requires --compat minio and a finalized upgrade; " +
			"to skip it, specify only the buckets that you want to import")
	}
	state := s.Control.State()
	switch b, exists := state.Bucket(name); {
	case !exists, isImporting(state, remoteName, &b):
	case b.Owner != s.Operator.Canonical:
		return refuse("a bucket with this name belongs to another account")
	case b.Config.ReservesIcebergPrefix():
		return refuse("the local bucket is an Iceberg warehouse: disable its catalog first")
	case b.Config.ImportedFrom() != "" && b.Config.ImportedFrom() != remoteName:
		return refuse("it is being imported from the remote " + b.Config.ImportedFrom())
	default:
		versions, err := s.Objects.ListVersions(ctx, b, object.ListVersionsOptions{Limit: 1})
		if err != nil {
			return nil, err
		}
		uploads, err := s.Objects.ListUploads(ctx, b, object.ListUploadsOptions{Limit: 1})
		if err != nil {
			return nil, err
		}
		if len(versions.Versions)+len(uploads.Uploads) > 0 {
			return nil, errHoldsData(name)
		}
	}
	return client.OpenBucket(ctx, name)
}

func errHoldsData(name string) error {
	return errs.E(op, errs.Precondition, fmt.Sprintf("cannot import the bucket %q: a local bucket with this name already holds objects or uploads"+
		"; empty the local bucket, or skip it by specifying only the buckets that you want to import", name))
}

// adopt creates a bucket if necessary, makes it read-only, and adds it to the import.
func (s *service) adopt(ctx context.Context, remoteName, name string) error {
	b, exists := s.Control.State().Bucket(name)
	if exists && isImporting(s.Control.State(), remoteName, &b) {
		return nil
	}
	if !exists {
		if err := s.Declared().SendS3(ctx, &s.Operator, http.MethodPut, name, "", nil); err != nil && !errs.Is(err, errs.Exists) {
			return errs.E(op, errs.KindOf(err), "cannot create the bucket "+name+": "+errs.Public(err))
		}
	}
	b, err := s.Objects.LatestBucket(ctx, name)
	switch {
	case err != nil:
		return err
	case b.Owner != s.Operator.Canonical, b.Config.ImportedFrom() != "" && b.Config.ImportedFrom() != remoteName:
		return errs.E(op, errs.Precondition, "cannot import the bucket "+name+": another account or import has just claimed that name")
	}
	if err := object.BeginImport(ctx, s.Objects, b, remoteName); errors.Is(err, object.ErrBucketNotEmpty) {
		return errHoldsData(name)
	} else if err != nil {
		return err
	}
	// Commit point: from now on, passes write to the bucket.
	return records.Set(ctx, s.documents(), name, &record{
		Remote: remoteName, BucketID: b.ID, Status: adminapi.ImportBucket{State: adminapi.BucketQueued}, Settings: initialSettings(&b, exists),
	})
}

// finish requests the last pass. The caller follows its progress with status.
func (s *service) finish(r *http.Request, q *adminapi.ImportFinishRequest) (*adminapi.ImportList, error) {
	ctx := r.Context()
	if err := s.Control.Refresh(ctx); err != nil {
		return nil, err
	}
	state := s.Control.State()
	for _, name := range q.Buckets {
		if b, ok := state.Bucket(name); !ok || !isImporting(state, q.Remote, &b) {
			return nil, errNotImporting(name, q.Remote)
		}
	}
	if err := s.checkNoHold(q.Remote, q.Buckets); err != nil {
		return nil, err
	}
	if q.DryRun {
		return s.previewFinish(ctx, q)
	}
	err := jobs.Update(ctx, s.documents(), q.Remote, func(j *job) (*job, error) {
		switch {
		case j == nil:
			return nil, errNoImport(q.Remote)
		case j.State == adminapi.ImportReleasing:
			return nil, errReleasing
		case j.State == adminapi.ImportFinished:
			return nil, nil
		}
		j.beginPass(adminapi.ImportFinishing)
		if q.ShareBuckets {
			j.SharedBuckets = s.otherBuckets(q.Remote, nil)
		}
		j.Finish, j.Force, j.IdentitiesDue = q.Buckets, q.Force, true
		j.SkipIdentities, j.IdentityChanges, j.FinishFailed = *cmp.Or(q.SkipIdentities, &j.SkipIdentities), nil, time.Time{}
		return j, nil
	})
	if err != nil {
		return nil, err
	}
	s.Logger.Info("an operator requested the final copy pass to finish an import", "remote", q.Remote, "force", q.Force)
	s.runner.Wake()
	return s.report(q.Remote), nil
}

func errNoImport(remoteName string) error {
	return errs.E(op, errs.NotFound, fmt.Sprintf("there is no import from a remote named %q: see `ostraka admin import status`", remoteName))
}

func errNotImporting(name, remoteName string) error {
	return errs.E(op, errs.NotFound, fmt.Sprintf("the bucket %q is not being imported from %q", name, remoteName))
}

// cancel stops imports, and releases buckets if the request says so. It deletes no object.
func (s *service) cancel(r *http.Request, q *adminapi.ImportCancelRequest) (*adminapi.ImportList, error) {
	return s.cancelImports(r.Context(), q, s.runner.Wake)
}

// Abandon cancels the import from a remote, if there is one, and releases its buckets.
func Abandon(ctx context.Context, c Config, remote string) error {
	state := c.Control.State()
	if _, exists := state.Document(jobs.Name, remote); !exists && len(readOnlyBuckets(state, remote)) == 0 {
		return nil
	}
	s := &service{Config: c}
	_, err := s.cancelImports(ctx, &adminapi.ImportCancelRequest{Remote: remote, Release: true}, func() {})
	return err
}

// cancelImports implements cancel. It calls stopPasses once the imports are stored as canceled.
// Otherwise, the leader stops them within a second.
func (s *service) cancelImports(ctx context.Context, q *adminapi.ImportCancelRequest, stopPasses func()) (*adminapi.ImportList, error) {
	switch {
	case len(q.Buckets) > 0 && !q.Release:
		return nil, errs.E(op, errs.Invalid, "to specify buckets, add --release; without --release, the command cancels the whole import")
	case q.Release && q.Remote == "":
		return nil, errs.E(op, errs.Invalid, "--release requires the name of the remote")
	}
	if err := s.Control.Refresh(ctx); err != nil {
		return nil, err
	}
	state := s.Control.State()
	var release []bucket.Bucket
	if q.Release {
		release = readOnlyBuckets(state, q.Remote)
		for _, name := range q.Buckets {
			if !slices.ContainsFunc(release, func(b bucket.Bucket) bool { return b.Name == name }) {
				return nil, errNotImporting(name, q.Remote)
			}
		}
		release = slices.DeleteFunc(release, func(b bucket.Bucket) bool { return len(q.Buckets) > 0 && !slices.Contains(q.Buckets, b.Name) })
	}
	var names []string
	for name := range jobs.All(state) {
		if q.Remote == "" || name == q.Remote {
			names = append(names, name)
		}
	}
	if q.Remote != "" && len(names)+len(release) == 0 {
		return nil, errNoImport(q.Remote)
	}
	if j, _, _ := jobs.Get(state, q.Remote); j != nil && j.State == adminapi.ImportFinished {
		if err := s.dismissLateWrites(ctx, q.Remote); err != nil {
			return nil, err
		}
	}
	for _, name := range names {
		err := jobs.Update(ctx, s.documents(), name, func(j *job) (*job, error) {
			switch {
			case j == nil || j.State == adminapi.ImportFinished:
				return nil, nil
			case j.State == adminapi.ImportReleasing:
				return nil, errReleasing
			}
			j.beginPass(adminapi.ImportCanceled)
			return j, nil
		})
		if err != nil {
			return nil, err
		}
		s.Logger.Info("an operator canceled an import", "remote", name)
	}
	stopPasses()
	for _, b := range release {
		if err := s.release(ctx, q.Remote, b, adminapi.BucketReleased); err != nil {
			return nil, err
		}
	}
	if len(names) == 1 && q.Release && len(readOnlyBuckets(s.Control.State(), q.Remote)) == 0 {
		err := jobs.Update(ctx, s.documents(), q.Remote, func(j *job) (*job, error) {
			if j == nil || j.State != adminapi.ImportCanceled {
				return nil, nil
			}
			j.State = adminapi.ImportFinished
			return j, nil
		})
		if err != nil {
			return nil, err
		}
	}
	return s.report(q.Remote), nil
}

// release hands a bucket over to clients, and closes its record with the given state. It can be repeated.
func (s *service) release(ctx context.Context, remoteName string, b bucket.Bucket, state string) error {
	if b.Config.ImportedFrom() == remoteName {
		if err := s.abortUploads(object.ByImport(ctx), b); err != nil {
			return err
		}
	}
	if _, err := extraKeys.Delete(ctx, s.documents(), b.Name); err != nil {
		return err
	}
	if err := object.EndImport(ctx, s.Objects, b); err != nil {
		return err
	}
	s.Logger.Info("an imported bucket now accepts writes", "remote", remoteName, "bucket", b.Name, "state", state)
	return records.Update(ctx, s.documents(), b.Name, func(r *record) (*record, error) {
		if r == nil || r.BucketID != b.ID || r.handedOver() {
			return nil, nil
		}
		r.Status.State, r.Status.Error, r.Cursor = state, "", cursor{}
		return r, nil
	})
}

// abortUploads removes the multipart uploads that interrupted passes have left in a bucket.
func (s *service) abortUploads(ctx context.Context, b bucket.Bucket) error {
	o := object.ListUploadsOptions{Limit: object.MaxListKeys}
	for more := true; more; {
		page, err := s.Objects.ListUploads(ctx, b, o)
		if err != nil {
			return err
		}
		for _, u := range page.Uploads {
			if err := s.Objects.AbortUpload(ctx, b, u.Key, u.UploadID); err != nil && !errors.Is(err, object.ErrNoSuchUpload) {
				return err
			}
		}
		more, o.KeyMarker, o.UploadMarker = page.Truncated, page.NextKeyMarker, page.NextUploadMarker
	}
	return nil
}
