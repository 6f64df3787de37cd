package importer

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"sync"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/server/internal/feature/compare"
	"github.com/ostraka/ostraka/server/internal/feature/remote"
)

// check performs one step of a dry run. It changes nothing.
func (s *service) check(r *http.Request, q *admin.ImportCheckRequest) (_ *admin.ImportCheck, err error) {
	ctx := r.Context()
	client, err := s.connect(ctx, q.Remote)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	result := &admin.ImportCheck{Page: admin.BucketPage{Problems: []admin.KeyProblem{}}}
	if q.Bucket == "" {
		if q.ListBuckets {
			if result.Buckets, err = s.unfinishedBuckets(ctx, client, q.Remote); err != nil {
				return nil, err
			}
		}
		if !q.SkipIdentities {
			result.Page.Notes, err = s.importIdentities(ctx, client, true)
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
	var problems []admin.KeyProblem
	var notes []string
	if q.After == "" {
		if problems, notes, err = s.checkSettings(ctx, pair.Source); err != nil {
			return nil, err
		}
	}
	page, err := s.checkKeys(ctx, pair, q.After)
	if err != nil {
		return nil, err
	}
	page.Problems, page.Notes = append(page.Problems, problems...), append(notes, page.Notes...)
	result.Page = *page
	return result, nil
}

// checkSettings copies the settings of a bucket into a draft of the store, and returns what is lost.
func (s *service) checkSettings(ctx context.Context, source *remote.Bucket) (problems []admin.KeyProblem, notes []string, err error) {
	draft := s.Declared().Draft()
	b, exists := s.Control.State().Bucket(source.Name)
	if !exists {
		if err := draft.SendS3(ctx, &s.Operator, http.MethodPut, source.Name, "", nil); err != nil {
			return nil, nil, errs.E(op, errs.KindOf(err), "cannot create the bucket "+source.Name+": "+errs.Public(err))
		}
	}
	if notes, err = appendLockWarning(ctx, nil, source); err != nil {
		return nil, nil, err
	}
	settings, problems, err := s.copySettings(asWriterOf(ctx, &b), draft, source, nil)
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		notes = append(notes, settings[name].Notes...)
	}
	return problems, notes, err
}

// asWriterOf returns a context that may change the versioning state of b.
func asWriterOf(ctx context.Context, b *bucket.Bucket) context.Context {
	if b.Config.ImportedFrom() != "" {
		return object.ByImport(ctx)
	}
	return ctx
}

// checkKeys reads the first byte of each version on one page, and reports the versions that cannot be read.
func (s *service) checkKeys(ctx context.Context, pair *compare.Buckets, after string) (*admin.BucketPage, error) {
	var mu sync.Mutex // guards notes
	var notes []string
	page, err := pair.Page(ctx, after, func(ctx context.Context, k *compare.Key) (*admin.KeyProblem, error) {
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
			_, note, err := encryptionFor(ctx, s.Encryption, &bucket.Bucket{Name: pair.Source.Name}, a)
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
