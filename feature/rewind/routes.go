// Package rewind provides point-in-time restore: the admin routes, and the job that the leader runs.
// object.Rewind makes the change to each key.
//
// The control plane stores one document per bucket, with its latest rewind and the position that it has
// reached. The routes only change that document, and the job resumes from it after a restart or a leader
// change.
//
// Invariants:
//
//   - A rewind makes no change that its caller is not allowed to make with S3 requests (access.go).
//   - The position and the counts are stored together, so that each key is counted once.
package rewind

import (
	"cmp"
	"context"
	"encoding/base64"
	"net/http"
	"sync"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/compress"
	"github.com/ostraka/ostraka/object/sse"
)

const (
	op             = "rewind"
	refreshTimeout = 2 * time.Second
)

var errLongPrefix = errs.E(op, errs.Invalid, "the prefix exceeds the maximum key length")

// Config holds the dependencies of the feature.
type Config struct {
	feature.Env
	Encryption  *sse.KeyManager
	Compression *compress.Compressor
}

type service struct {
	Config
	runner   *feature.Runner
	ended    map[string]uint64 // by bucket: the revision of a document that plan need not decode again
	slots    chan struct{}     // limits the rewinds that process keys at a time
	accounts sync.Map          // canonical ID → *accountState
}

// Module returns the point-in-time restore feature.
func Module(c Config) feature.Module {
	s := &service{Config: c, ended: map[string]uint64{}, slots: make(chan struct{}, concurrentRewinds)}
	s.runner = feature.NewRunner(func() bool { return c.Control.Leads() }, func() <-chan struct{} { return c.Control.Changed() }, s.plan)
	m := feature.Module{
		Name: "rewind", Collections: docstore.Catalog{jobs},
		Routes: []admin.Route{
			// Returns a bucket's latest point-in-time restore.
			admin.GetPerBucket("rewinds", s.status, "bucket"),
			// Counts the versions that were replaced or deleted in each hour, for up to 1,000 keys per page.
			// `since` is an RFC 3339 time. Its default is 30 days ago, or the start of a longer undo window.
			// `after` is the value of `next` from the previous page.
			admin.GetPerBucket("rewinds/activity", s.activity, "bucket", "prefix", "since", "after"),
			// Reports what a point-in-time restore would do, for up to 500 keys per page.
			admin.PostPerBucket("rewinds/preview", s.preview),
			// Starts a point-in-time restore. Fails with 400 if `to` is in the future, and with 412 if
			// versioning is not enabled or a restore of the bucket is running.
			admin.PostPerBucket("rewinds/start", s.start),
			// Cancels a point-in-time restore. After an outage, its counts may omit the last batch of keys.
			admin.PostPerBucket("rewinds/cancel", s.cancel),
			// Returns the name of the read-only view of a bucket at the time `at` (RFC 3339), or the reason why
			// there is no such view. It requires s3:ListBucketVersions.
			admin.GetPerBucket("views", s.view, "bucket", "at"),
		},
	}
	if !c.IsGateway() {
		m.Jobs = []feature.Job{s.runner.Run}
	}
	return m
}

// open returns the caller's access to a bucket of the caller's account.
func (s *service) open(r *http.Request, signed *auth.Request, name string) (*access, error) {
	if name == "" {
		return nil, errs.E(op, errs.Invalid, "the name of the bucket is required")
	}
	ctx, cancel := context.WithTimeout(r.Context(), refreshTimeout)
	defer cancel()
	_ = s.Control.Refresh(ctx) // Without a leader, the local state is used.
	b, err := s.Engine.Objects.HeadBucket(r.Context(), name)
	if err != nil {
		return nil, err
	}
	if b.Owner != signed.Identity.AccountID {
		return nil, errs.E(op, errs.Denied, "the bucket belongs to another account: use the credentials of that account")
	}
	return &access{decider: s.decider(), bucket: &b, caller: s.callerOf(r, signed, &b)}, nil
}

// prepare validates and authorizes a request, and returns its job without storing it.
func (s *service) prepare(r *http.Request, signed *auth.Request, q *adminapi.RewindRequest) (*job, *access, error) {
	now := time.Now().UTC()
	switch {
	case q.To.IsZero():
		return nil, nil, errs.E(op, errs.Invalid, "the time to rewind to is required")
	case q.To.After(now):
		return nil, nil, errs.E(op, errs.Invalid, "the time "+q.To.UTC().Format(time.RFC3339)+" is in the future: the server's time is "+
			now.Format(time.RFC3339))
	case len(q.Prefix) > object.MaxKeyLen:
		return nil, nil, errLongPrefix
	}
	a, err := s.open(r, signed, q.Bucket)
	if err == nil {
		err = a.allowList(r.Context(), q.Prefix)
	}
	if err == nil {
		err = validateTimes(q.Times)
	}
	if err == nil {
		err = object.CheckRewindable(r.Context(), *a.bucket)
	}
	if err != nil {
		return nil, nil, err
	}
	isComplete := s.isHistoryComplete(a.bucket, q.To)
	return &job{BucketID: a.bucket.ID, Caller: a.caller, Checking: q.Times == "", HistoryComplete: isComplete, Status: adminapi.Rewind{
		Bucket: q.Bucket, To: q.To.UTC(), Prefix: q.Prefix, DeleteNewer: q.DeleteNewer, Times: q.Times,
		State: adminapi.RewindRunning, Started: now, Keys: []adminapi.RewindKey{},
	}}, a, nil
}

// decodePosition returns the key after which a page starts.
func decodePosition(text string) (string, error) {
	key, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(key) > object.MaxKeyLen {
		return "", errs.E(op, errs.Invalid, `"after" must be the value of "next" from the previous page`)
	}
	return string(key), nil
}

// preview returns one page of a dry run. It keeps no state, so the next page can come from any node.
func (s *service) preview(r *http.Request, signed *auth.Request, q *adminapi.RewindPreviewRequest) (*adminapi.RewindPreview, error) {
	after, err := decodePosition(q.After)
	if err != nil {
		return nil, err
	}
	j, a, err := s.prepare(r, signed, &adminapi.RewindRequest{Bucket: q.Bucket, To: q.To, Prefix: q.Prefix, DeleteNewer: q.DeleteNewer, Times: q.Times})
	if err != nil {
		return nil, err
	}
	page, err := s.page(r.Context(), j, a, after, true)
	if err != nil {
		return nil, err
	}
	out := &adminapi.RewindPreview{Started: j.Status.Started, Next: base64.RawURLEncoding.EncodeToString([]byte(page.Next))}
	out.Counts, out.Keys = summarize(page.Results)
	if q.After == "" {
		out.Warnings = append(j.historyWarnings(), warnings(r.Context(), a, q.Prefix)...)
	}
	return out, nil
}

// start stores a new rewind. The caller follows its progress with status.
func (s *service) start(r *http.Request, signed *auth.Request, q *adminapi.RewindRequest) (*adminapi.Rewind, error) {
	ctx := r.Context()
	j, a, err := s.prepare(r, signed, q)
	if err == nil {
		err = a.allowControl(ctx, q.Prefix)
	}
	if err != nil {
		return nil, err
	}
	if max(len(a.caller.value("aws:UserAgent")), len(a.caller.value("aws:Referer"))) > maxHeaderBytes {
		return nil, errs.E(op, errs.Invalid, "the User-Agent and Referer headers of a rewind request must not exceed 2 KiB each")
	}
	if q.KeepSince.Before(j.Status.Started) {
		j.KeepSince = q.KeepSince.UTC()
	}
	if err := s.store(ctx, j); err != nil {
		return nil, err
	}
	s.Logger.Info("a point-in-time restore started", "bucket", q.Bucket, "to", j.Status.To, "by", signed.Identity.String())
	s.runner.Wake()
	return j.report(), nil
}

// store stores a new job, even if its account is above its limit.
func (s *service) store(ctx context.Context, j *job) error {
	owner, name := j.Caller.Identity.AccountID, j.Status.Bucket
	account := s.account(owner)
	account.writing.Lock()
	defer account.writing.Unlock()
	charged := cluster.WithCharge(ctx, cluster.Charge{Owner: owner, Restricts: true}) // makeSpace bounds the excess.
	// Commit point: the leader runs the rewind from now on.
	return jobs.Update(charged, docstore.On(s.Control), name, func(previous *job) (*job, error) {
		if previous != nil && previous.BucketID == j.BucketID && previous.Status.Active() && !previous.is(j) {
			return nil, errs.E(op, errs.Precondition, "the bucket is already being rewound: follow that rewind with `ostraka admin rewind "+
				name+" --status`, or stop it with --cancel")
		}
		return j, s.makeSpace(ctx, j)
	})
}

// status reports the latest rewind of a bucket to a caller who may list the keys that it covers.
func (s *service) status(r *http.Request, signed *auth.Request) (*adminapi.RewindStatus, error) {
	a, err := s.open(r, signed, r.URL.Query().Get("bucket"))
	if err == nil {
		err = a.allowAnyList(r.Context())
	}
	if err != nil {
		return nil, err
	}
	j, _, err := jobs.Get(s.Control.State(), a.bucket.Name)
	if err != nil || j == nil || j.BucketID != a.bucket.ID {
		return &adminapi.RewindStatus{}, err
	}
	if err := a.allowList(r.Context(), j.Status.Prefix); err != nil {
		return nil, err
	}
	return &adminapi.RewindStatus{Rewind: j.report()}, nil
}

// cancel tells the job to stop after its current page. Once the state is "canceled", the job makes no more
// changes, so a rewind that starts then can undo all of them.
func (s *service) cancel(r *http.Request, signed *auth.Request, q *adminapi.RewindCancelRequest) (status *adminapi.Rewind, err error) {
	ctx := r.Context()
	a, err := s.open(r, signed, q.Bucket)
	if err == nil {
		err = a.allowAnyList(ctx)
	}
	if err != nil {
		return nil, err
	}
	err = jobs.Update(ctx, docstore.On(s.Control), q.Bucket, func(j *job) (*job, error) {
		if j == nil || j.BucketID != a.bucket.ID {
			// The permission depends on the rewind's prefix. A caller who would be denied must not learn
			// from the error whether there is a rewind.
			return nil, cmp.Or(a.allowControl(ctx, ""), errs.E(op, errs.NotFound, "the bucket has no rewind to cancel"))
		}
		if err := a.allowControl(ctx, j.Status.Prefix); err != nil {
			return nil, err
		}
		if j.Status.State != adminapi.RewindRunning {
			status = j.report()
			return nil, nil
		}
		j.Status.State = adminapi.RewindCanceling
		status = j.report()
		return j, nil
	})
	return status, err
}
