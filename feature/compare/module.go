package compare

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

const (
	// MaxRequest is the size limit in bytes of a request with extra keys. A gateway forwards no more.
	MaxRequest = 1 << 20
	// RequestOutageTimeout is how long an admin request waits for a remote that is offline.
	RequestOutageTimeout = 10 * time.Second

	// A page ends after pageDuration or pageProblems, whichever comes first.
	pageDuration = 5 * time.Second
	pageProblems = 1000
	pageWorkers  = 16
)

// CurrentOnlyNote is the note for a bucket for which remote.Bucket.CurrentOnly is true.
const CurrentOnlyNote = "the remote lists no version IDs, so older versions are not copied or compared; only its current objects are"

// Module returns the comparison feature. Its route keeps no state between pages, so a comparison can
// continue on any node.
func Module(storage Storage, remotes *remote.Remotes, keepsVersions KeepsVersions) feature.Module {
	compare := func(r *http.Request, q *adminapi.CompareRequest) (*adminapi.BucketPage, error) {
		ctx := r.Context()
		if q.Remote == "" || q.RemoteBucket == "" || q.Bucket == "" {
			return nil, errs.E(op, errs.Invalid, "a comparison requires a remote, a bucket of the remote, and a local bucket")
		}
		if q.Current && q.Exact {
			return nil, errs.E(op, errs.Invalid, "--current and --exact cannot be combined")
		}
		b := &Buckets{Storage: storage}
		client, err := remotes.Connect(ctx, q.Remote)
		if err != nil {
			return nil, err
		}
		defer client.Close()
		client.OutageTimeout = RequestOutageTimeout
		if b.Extra, err = SortedKeys(q.ExtraKeys); err != nil {
			return nil, err
		}
		if b.Local, err = storage.Objects.HeadBucket(ctx, q.Bucket); err != nil {
			return nil, err
		}
		if rule := b.Local.Config.Replication().EnabledRule(q.Remote + "/" + q.RemoteBucket); rule != nil {
			client.AssumeUnversioned = rule.UnversionedDestination
		}
		if b.Source, err = client.OpenBucket(ctx, q.RemoteBucket); err != nil {
			return nil, err
		}
		if err := b.CheckDistinct(ctx); err != nil {
			return nil, err
		}
		page, err := b.compare(ctx, q, keepsVersions)
		if err != nil || page.Next != "" || page.Replicated || !b.MayHideKeys() {
			return page, err
		}
		return page, b.addHiddenKeys(ctx, page, q.Current)
	}
	return feature.Module{
		Name: "compare",
		Routes: []admin.Route{
			// Returns one page of a comparison with a remote bucket. The body may exceed 64 KiB.
			admin.PostUpTo("compare", "admin:CompareBuckets", MaxRequest, compare),
		},
	}
}

// compare returns one page of the kind of comparison that suits the request and the buckets.
func (b *Buckets) compare(ctx context.Context, q *adminapi.CompareRequest, keepsVersions KeepsVersions) (_ *adminapi.BucketPage, err error) {
	r := &replicas{Buckets: b, destination: q.Remote + "/" + q.RemoteBucket, data: q.Data, currentOnly: q.Current}
	rule := b.Local.Config.Replication().RuleFor(r.destination, "", func(_, _ string) bool { return false })
	switch {
	case q.Exact:
		return b.Page(ctx, q.After, func(ctx context.Context, k *Key) (*adminapi.KeyProblem, error) { return b.Check(ctx, k, q.Data) })
	case rule == nil:
		r.destination, r.currentOnly = "", true
		return r.page(ctx, q.After, func(ctx context.Context, k *Key) (*adminapi.KeyProblem, error) {
			if q.Current || b.Local.Versioning == object.Unversioned || b.Source.Versioning == object.Unversioned || b.Source.CurrentOnly() {
				return r.check(ctx, k)
			}
			return b.Check(ctx, k, q.Data)
		})
	case rule.Disabled:
		return nil, errs.E(op, errs.Precondition,
			"the replication rules for "+r.destination+" are disabled: use --exact to ignore the rules and compare all objects")
	}
	if r.keepsIDs, err = keepsVersions(ctx, b.Local, rule); err != nil {
		return nil, err
	}
	return r.page(ctx, q.After, r.check)
}

// SortedKeys validates keys, and returns them in the form that Buckets.Extra requires.
func SortedKeys(keys []string) ([]string, error) {
	if slices.ContainsFunc(keys, func(key string) bool { return key == "" || len(key) > object.MaxKeyLen }) {
		return nil, errs.E(op, errs.Invalid, "each object key in --extra-keys must be 1 to 1,024 bytes long")
	}
	return slices.Compact(slices.Sorted(slices.Values(keys))), nil
}

// Page calls check for the keys after the given one, for a few seconds, and collects the problems.
func (b *Buckets) Page(ctx context.Context, after string, check func(context.Context, *Key) (*adminapi.KeyProblem, error)) (*adminapi.BucketPage, error) {
	var mu sync.Mutex // guards page
	page := &adminapi.BucketPage{Problems: []adminapi.KeyProblem{}}
	started := time.Now()
	var deadline time.Time
	err := b.Walk(ctx, WalkOptions{
		After: after, Workers: pageWorkers,
		Listed: func(k *Key) bool {
			mu.Lock()
			defer mu.Unlock()
			if deadline.IsZero() { // At some stores, starting a listing takes longer than a page.
				deadline = time.Now().Add(max(pageDuration, 2*time.Since(started)))
			}
			if k.Resumable && (len(page.Problems) >= pageProblems || time.Now().After(deadline)) {
				page.Next = k.Name
			}
			return page.Next == ""
		},
		Visit: func(ctx context.Context, k *Key) error {
			problem, err := check(ctx, k)
			mu.Lock()
			defer mu.Unlock()
			if _, extra := slices.BinarySearch(b.Extra, k.Name); !k.Unlisted || extra { // Other keys may be listed out of order.
				versions, bytes := k.Size()
				page.Versions, page.Bytes = page.Versions+versions, page.Bytes+bytes
			}
			if problem != nil {
				page.Problems = append(page.Problems, *problem)
			}
			return err
		},
	})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(page.Problems, func(a, b adminapi.KeyProblem) int { return strings.Compare(a.Key, b.Key) })
	if page.Problems = slices.Compact(page.Problems); b.Source.CurrentOnly() {
		page.Notes = append(page.Notes, CurrentOnlyNote)
	}
	if b.archived.Load() {
		page.Notes = append(page.Notes, "some objects are archived at the remote, so their ETags were compared instead of their data")
	}
	return page, nil
}
