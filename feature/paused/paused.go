// Package paused lists and resumes the buckets whose replication and lifecycle rules a recovery or
// a migration has paused. Packages cluster and importer pause them, and the background jobs honor
// bucket.PausedDocument.
package paused

import (
	"net/http"
	"slices"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/errs"
)

const op = "paused.resume"

// Module returns the feature.
func Module(env feature.Env) feature.Module {
	s := service{env}
	return feature.Module{
		Name: "paused",
		Routes: []admin.Route{
			// Lists the buckets whose replication and lifecycle rules a recovery or a migration has paused.
			admin.Get("paused", "admin:ListPausedBuckets", s.list),
			// Resumes buckets, and lists those that are still paused. Errors: 404 for an unknown bucket, and 412 for
			// a private bucket unless `open` is set, or for converted rules whose import has not finished.
			admin.Post("paused/resume", "admin:ResumeBuckets", s.resume),
		},
	}
}

type service struct{ feature.Env }

func (s service) buckets() []bucket.Bucket {
	return slices.DeleteFunc(s.Control.State().Buckets(), func(b bucket.Bucket) bool { return b.Config.Paused() == "" })
}

func (s service) list(*http.Request) (*adminapi.PausedBuckets, error) {
	list := []adminapi.PausedBucket{}
	for _, b := range s.buckets() {
		list = append(list, adminapi.PausedBucket{Bucket: b.Name, Reason: b.Config.Paused(), Private: b.Config.IsClosedByRestore()})
	}
	return &adminapi.PausedBuckets{Buckets: list}, nil
}

func (s service) resume(r *http.Request, q *adminapi.ResumeRequest) (*adminapi.PausedBuckets, error) {
	ctx := r.Context()
	if q.All == (len(q.Buckets) > 0) {
		return nil, errs.E(op, errs.Invalid, "specify either bucket names or --all")
	}
	if err := s.Control.Refresh(ctx); err != nil {
		return nil, err
	}
	selected, err := s.selectBuckets(q)
	if err != nil {
		return nil, err
	}
	for _, b := range selected {
		if b.Config.IsClosedByRestore() { // It is opened first, so that it stays listed after an interruption.
			if err := s.Engine.Objects.SetBucketConfig(ctx, b, bucket.ClosedDocument, nil); err != nil {
				return nil, err
			}
		}
		err := s.Engine.Objects.ChangeBucketConfig(ctx, b, bucket.PausedDocument, func(c *bucket.Config) ([]byte, error) {
			if c.Paused() != "" && c.Paused() != b.Config.Paused() {
				return nil, errs.E(op, errs.Precondition, "the bucket "+b.Name+" has just been paused for another reason; see `ostraka admin paused list`")
			}
			return nil, nil
		})
		if err != nil {
			return nil, err
		}
		s.Logger.Info("an operator resumed replication and lifecycle rules", "bucket", b.Name, "opened", b.Config.IsClosedByRestore())
	}
	return s.list(r)
}

// selectBuckets returns the paused buckets of a request, or an error if any of them cannot be resumed.
func (s service) selectBuckets(q *adminapi.ResumeRequest) (selected []bucket.Bucket, err error) {
	for _, name := range q.Buckets {
		if _, ok := s.Control.State().Bucket(name); !ok {
			return nil, errs.E(op, errs.NotFound, "no such bucket: "+name)
		}
	}
	for _, b := range s.buckets() {
		if !q.All && !slices.Contains(q.Buckets, b.Name) {
			continue
		}
		if b.Config.AwaitsReplicationStart() && b.Config.ImportedFrom() != "" {
			if q.All {
				continue // The response lists the bucket as still paused.
			}
			return nil, errs.E(op, errs.Precondition, "the bucket "+b.Name+" is still being imported, and MinIO still replicates it: "+
				"run `ostraka admin import finish` first")
		}
		if b.Config.IsClosedByRestore() && !q.Open {
			return nil, errs.E(op, errs.Precondition, "the bucket "+b.Name+" is private, because its access settings may be outdated: "+
				"check its policy and the account's users, then repeat the command with --open")
		}
		selected = append(selected, b)
	}
	return selected, nil
}
