// Package importer copies buckets from a remote S3 store, with their versions, settings and, for
// MinIO, identities.
//
// An import is a series of passes, which the leader runs. A pass lists both buckets and makes each
// local key equal to the source's. It depends on no earlier pass, so it can be interrupted and
// repeated at any point. The control plane stores the operator's last request (job) and the progress
// of each bucket (record); the admin routes only change these documents.
//
// Invariants:
//
//   - The source is only read.
//   - The import writes only to buckets that were empty when it made them read-only for clients. The
//     drives enforce this (object.BeginImport).
//   - A version is deleted only if the source states that it does not exist, or lists something else
//     under its ID. If most versions of a bucket are missing there, the operator must also confirm their
//     deletion (deletions.go). The same applies if the source is another store than before (pin.go).
//   - A bucket is reported as finished only after a complete comparison without differences.
//   - A bucket is never more accessible than the source or than the operator has configured it, unless the
//     operator says so (protection.go, public.go).
//   - Converted replication rules send nothing until the operator resumes the bucket (replication.go).
package importer

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/feature/compare"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/wallclock"
)

const op = "import"

// Config holds the dependencies of the import.
type Config struct {
	feature.Env
	compare.Storage
	Remotes *remote.Remotes
	// Declared returns the component that changes bucket settings and identities. It returns nil
	// while the server starts.
	Declared func() *declare.Store
	// HasTarget reports whether the account with the canonical ID owner has a notification target.
	HasTarget func(arn, owner string) bool
	// HasMinIOFormat reports whether such a target receives messages in MinIO's format.
	HasMinIOFormat func(arn, owner string) bool
}

type service struct {
	Config
	runner   *feature.Runner
	failures failureLog
}

// Module returns the import feature.
func Module(c Config) feature.Module {
	s := &service{Config: c}
	leads := func() bool { return c.Control.Leads() && c.Declared() != nil }
	s.runner = feature.NewRunner(leads, func() <-chan struct{} { return c.Control.Changed() }, s.plan)
	m := feature.Module{
		Name: "import", Collections: docstore.Catalog{jobs, records, extraKeys},
		Routes: []admin.Route{
			// Reports the progress of all imports. Poll it, because the other routes do not wait.
			admin.Get("imports", "admin:ListImports", s.status),
			// Returns one page of a dry run. The body may exceed 64 KiB.
			admin.PostUpTo("imports/check", "admin:CheckImport", compare.MaxRequest, s.check),
			// Starts or changes an import. It can create users and keys, so allow it only to administrators.
			// Fails with 412 if a destination bucket contains other data, or if imported identities would reach
			// existing buckets without `share_buckets`. The body may exceed 64 KiB.
			admin.PostUpTo("imports/start", "admin:StartImport", compare.MaxRequest, s.start),
			// Starts the final pass. It can create users and keys, so allow it only to administrators.
			admin.Post("imports/finish", "admin:FinishImport", s.finish),
			// Opens a bucket that an import has left closed.
			admin.Post("imports/open", "admin:FinishImport", s.openBucket),
			// Lets the next pass delete the copies that the remote no longer lists, if they are more than half
			// of a bucket, or if the remote leads to another store. Fails with 412 if no deletions are held back.
			admin.Post("imports/confirm-deletions", "admin:FinishImport", s.confirmDeletions),
			// Ends the finding about the rules that an import or a conversion has not kept, and lists them.
			// Fails with 412 if a bucket is still being imported.
			admin.Post("imports/acknowledge", "admin:FinishImport", s.acknowledge),
			// Cancels imports. `buckets` requires `release`. For a finished import, it dismisses the report of
			// late writes.
			admin.Post("imports/cancel", "admin:CancelImport", s.cancel),
		},
	}
	if !c.IsGateway() {
		m.Jobs = []feature.Job{s.runner.Run}
		m.Findings = s.findings
	}
	return m
}

// Guard returns the check that protects the remotes that imports use. A different store behind the same
// name would make the next pass replace what has been copied.
func Guard(env feature.Env) remote.Guard {
	return func(name string, removing bool) error {
		state := env.Control.State()
		j, _, _ := jobs.Get(state, name) // A damaged job does not run.
		if j != nil && (j.running() || j.State == adminapi.ImportWaiting) {
			return errs.E(op, errs.Precondition, "an import uses the remote: finish the import, or run `ostraka admin import cancel "+name+"` first")
		}
		if removing && len(readOnlyBuckets(state, name)) > 0 {
			return errs.E(op, errs.Precondition, "buckets are still read-only because they are being imported from this remote: "+
				"finish the import, or run `ostraka admin import cancel "+name+" --release` first")
		}
		return nil
	}
}

func (s *service) documents() docstore.Store { return docstore.On(s.Control) }

// plan is the feature.Plan that runs one pass per remote. It also starts the passes that are due. If a step
// fails, the next call tries it again.
func (s *service) plan(ctx context.Context, running func(string) bool) (tasks []feature.Task) {
	for name, j := range jobs.All(s.Control.State()) {
		task := feature.Task{Name: name, Generation: j.Pass}
		switch {
		case running(name):
		case j.running():
			task.Run = func(ctx context.Context) {
				if err := runPass(ctx, s, name, j); err != nil && ctx.Err() == nil {
					s.Logger.Warn("an import pass was interrupted; will retry", "remote", name, "err", err)
				}
			}
		case j.State != adminapi.ImportWaiting && !s.Remotes.Exists(name):
			_ = s.removeStatus(ctx, name)
		case j.State == adminapi.ImportWaiting && j.isPassDue(time.Now()):
			if err := s.updateJob(ctx, name, j.Pass, func(j *job) { j.beginPass(adminapi.ImportCopying) }); err == nil {
				s.runner.Wake()
			}
		case j.State == adminapi.ImportFailed && !j.NextPass.IsZero() && j.isPassDue(time.Now()):
			_ = s.resumeFailed(ctx, name, j)
		}
		tasks = append(tasks, task)
		if recheck, isDue := s.recheckTask(name, j); isDue {
			tasks = append(tasks, recheck)
		}
	}
	return tasks
}

// longestPause is more than the pause between two passes of any import.
const longestPause = 7 * 24 * time.Hour

// isPassDue reports whether the next pass is due, or was scheduled by a fast clock.
func (j *job) isPassDue(now time.Time) bool {
	return now.After(j.NextPass) || wallclock.IsFuture(j.PassStarted, now) || j.NextPass.Sub(now) > longestPause
}

// resumeFailed continues the passes after a failed finish. The operator may change the remote's URL after
// such a failure. A pass would then replace the copy with the contents of the other store, so the import is
// canceled instead.
func (s *service) resumeFailed(ctx context.Context, name string, failed *job) error {
	client, err := s.Remotes.Connect(ctx, name)
	if err != nil {
		return err
	}
	defer client.Close()
	return s.updateJob(ctx, name, failed.Pass, func(j *job) {
		if j.FailedURL == "" || j.FailedURL == client.URL {
			j.beginPass(adminapi.ImportCopying)
			return
		}
		j.beginPass(adminapi.ImportCanceled)
		j.Error = "the passes were not resumed after the failed finish, because the URL of the remote has changed"
	})
}

// removeStatus deletes the documents of an import whose remote has been removed.
func (s *service) removeStatus(ctx context.Context, remoteName string) error {
	for name, r := range records.All(s.Control.State()) {
		if r.Remote == remoteName {
			if _, err := records.Delete(ctx, s.documents(), name); err != nil {
				return err
			}
		}
	}
	_, err := jobs.Delete(ctx, s.documents(), remoteName)
	return err
}
