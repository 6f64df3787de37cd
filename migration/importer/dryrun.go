package importer

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"sync"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature/compare"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/parallel"
	"github.com/ostraka/ostraka/object"
)

// check performs one step of a dry run. It changes nothing.
func (s *service) check(r *http.Request, q *adminapi.ImportCheckRequest) (_ *adminapi.ImportCheck, err error) {
	ctx := r.Context()
	client, err := s.connect(ctx, q.Remote)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	result := &adminapi.ImportCheck{Page: adminapi.BucketPage{Problems: []adminapi.KeyProblem{}}}
	if q.Bucket == "" {
		if q.ListBuckets {
			if result.Buckets, err = s.unfinishedBuckets(ctx, client, q.Remote); err != nil {
				return nil, err
			}
		}
		if result.Warnings, err = s.modeWarnings(ctx, client, q.Remote); err != nil {
			return nil, err
		}
		if !q.SkipIdentities {
			result.Page.Notes, _, err = s.importIdentities(ctx, client, s.jobOf(q.Remote).IdentityHost, true)
		}
		return result, err
	}
	pair := &compare.Buckets{Storage: s.Storage}
	if pair.Extra, err = compare.SortedKeys(q.ExtraKeys); err != nil {
		return nil, err
	}
	if pair.Source, err = s.checkBucket(ctx, client, q.Remote, q.Bucket); err != nil {
		return nil, err
	}
	var problems []adminapi.KeyProblem
	var notes []string
	if q.After == "" {
		b, _ := s.Control.State().Bucket(q.Bucket)
		run, err := s.checkSettings(ctx, q.Remote, client, pair.Source, s.jobOf(q.Remote).Options[b.ID].with(q.AllowPublic, q.OverwriteSettings))
		if err != nil {
			return nil, err
		}
		if notes, err = appendLockWarning(ctx, nil, pair.Source); err != nil {
			return nil, err
		}
		var others []string
		result.DroppedRules, result.Warnings, others = sortedNotes(run.settings)
		result.Warnings = append(windowWarnings(&b), result.Warnings...)
		problems, notes = run.problems(), slices.Concat(result.DroppedRules, result.Warnings, notes, others)
	}
	page, err := s.checkKeys(ctx, pair, q.After)
	if err != nil {
		return nil, err
	}
	page.Problems, page.Notes = append(page.Problems, problems...), append(notes, page.Notes...)
	result.Page = *page
	return result, nil
}

// jobOf returns the job of a remote, or an empty one if no import from it is in progress.
func (s *service) jobOf(remoteName string) *job {
	if j, _, _ := jobs.Get(s.Control.State(), remoteName); j != nil && j.State != adminapi.ImportFinished {
		return j
	}
	return &job{}
}

// checkSettings copies the settings of a bucket into a draft of the store, and returns the completed run.
func (s *service) checkSettings(ctx context.Context, remoteName string, from Source, source *remote.Bucket, o bucketOptions) (*settingsRun, error) {
	draft, state := s.Declared().Draft(), s.Control.State()
	b, exists := state.Bucket(source.Name)
	if !exists {
		if err := draft.SendS3(ctx, &s.Operator, http.MethodPut, source.Name, "", nil); err != nil {
			return nil, errs.E(op, errs.KindOf(err), "cannot create the bucket "+source.Name+": "+errs.Public(err))
		}
	}
	run := &settingsRun{service: s, ctx: asWriterOf(ctx, &b), store: draft, dryRun: true, from: from, source: source, options: o}
	if isImporting(state, remoteName, &b) {
		run.settings = recordOf(state, remoteName, &b).Settings
	} else {
		run.settings = initialSettings(run.local(), exists)
	}
	return run, run.run()
}

// previewFinish reports the import with the identity changes and the notes about settings that a finish
// would now have. It reads no objects and changes nothing.
func (s *service) previewFinish(ctx context.Context, q *adminapi.ImportFinishRequest) (*adminapi.ImportList, error) {
	list, j := s.report(q.Remote), s.jobOf(q.Remote)
	if len(list.Imports) == 0 {
		return nil, errNoImport(q.Remote)
	}
	x := &list.Imports[0]
	x.IdentityChanges = nil
	x.Buckets = slices.DeleteFunc(x.Buckets, func(b adminapi.ImportBucket) bool {
		return !b.ReadOnly || len(q.Buckets) > 0 && !slices.Contains(q.Buckets, b.Name)
	})
	if x.State == adminapi.ImportFinished {
		return list, nil
	}
	client, err := s.connect(ctx, q.Remote)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	if !*cmp.Or(q.SkipIdentities, &j.SkipIdentities) {
		if !q.ShareBuckets {
			if err := s.checkOtherBuckets(ctx, client, q.Remote, nil); err != nil {
				return nil, err
			}
		}
		if x.Notes, x.IdentityChanges, err = s.importIdentities(ctx, client, j.IdentityHost, true); err != nil {
			return nil, err
		}
	}
	parallel.For(len(x.Buckets), concurrentBuckets, func(i int) {
		status := &x.Buckets[i]
		b, _ := s.Control.State().Bucket(status.Name)
		var run *settingsRun
		source, err := client.OpenBucket(ctx, status.Name)
		if err == nil {
			run, err = s.checkSettings(ctx, q.Remote, client, source, j.Options[b.ID])
		}
		if status.Error, status.Problems, status.ProblemCount = "", nil, 0; err != nil {
			status.Error = adminapi.Explain(err)
			return
		}
		status.Notes, status.Problems, status.ProblemCount = nil, run.problems(), int64(len(run.failures))
		unproven := previewHiddenKeys(ctx, source)
		status.Problems = append(status.Problems, unproven...)
		status.ProblemCount += int64(len(unproven))
		status.Warnings = windowWarnings(&b)
		addSettingNotes(status, run.settings)
	})
	return list, nil
}

// asWriterOf returns a context that may change the versioning state of b.
func asWriterOf(ctx context.Context, b *bucket.Bucket) context.Context {
	if b.Config.ImportedFrom() != "" {
		return object.ByImport(ctx)
	}
	return ctx
}

// checkKeys reads the first byte of each version on one page, and reports the versions that cannot be read.
func (s *service) checkKeys(ctx context.Context, pair *compare.Buckets, after string) (*adminapi.BucketPage, error) {
	var mu sync.Mutex // guards notes
	var notes []string
	page, err := pair.Page(ctx, after, func(ctx context.Context, k *compare.Key) (*adminapi.KeyProblem, error) {
		if err := pair.Resolve(ctx, k); err != nil {
			return compare.Problem(ctx, k, "", err)
		}
		for i := range k.Source {
			v := &k.Source[i]
			if v.DeleteMarker {
				continue
			}
			a, err := pair.Source.Stat(ctx, v)
			if err != nil {
				if fresh, e := pair.Reload(ctx, k.Name); e == nil && !slices.ContainsFunc(fresh.Source, func(x remote.Version) bool {
					return x.ID == v.ID && x.ETag == v.ETag
				}) {
					continue // A client has replaced the version since it was listed.
				}
				return compare.Problem(ctx, k, v.ID, err)
			}
			_, note, err := encryptionFor(s.Encryption, &bucket.Bucket{Name: pair.Source.Name}, a)
			if err != nil {
				return compare.Problem(ctx, k, v.ID, err)
			}
			mu.Lock()
			notes = addNote(addNote(notes, note), classNote(a))
			mu.Unlock()
		}
		return nil, nil
	})
	if err == nil {
		page.Notes = append(page.Notes, notes...)
	}
	return page, err
}
