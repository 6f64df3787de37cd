package compare

import (
	"context"
	"slices"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
)

// MayHideKeys reports whether the source omits "a/b" from its listings if "a" exists.
func (b *Buckets) MayHideKeys() bool { return b.Source.IsLive() && b.Source.MinIO }

// UnprovenNote explains that the search for hidden keys has failed.
func UnprovenNote(cause error) string {
	reason := adminapi.Explain(cause)
	if errs.Is(cause, errs.Denied) {
		reason = "the remote's credentials lack the permission admin:InspectData, which MinIO's root credentials have"
	}
	return "the copy may be incomplete: MinIO does not list a key such as a/b if the object a exists, and the search for such keys failed: " + reason
}

// VisitHiddenKeys calls visit for each key that the source hides below a key of the local bucket. The
// key is resolved. complete is false if it has further versions, which the source does not reveal.
// Unless EndsWalk is true for an error, the error means only that some keys may have been missed.
func (b *Buckets) VisitHiddenKeys(ctx context.Context, visit func(k *Key, complete bool) error) error {
	names := func(yield func(string, error) bool) {
		for versions, err := range b.localKeys(ctx, "", "") {
			if err != nil {
				yield("", err)
				return
			}
			if !yield(versions[0].Key, nil) {
				return
			}
		}
	}
	return b.Source.FindHiddenKeys(ctx, names, func(hidden remote.HiddenKey) error {
		k, err := b.Reload(ctx, hidden.Name)
		if EndsWalk(ctx, err) {
			return err
		}
		if err != nil { // This key must not keep the others from being visited.
			k = &Key{Name: hidden.Name, Source: []remote.Version{{Key: hidden.Name, Err: err}}}
			return visit(k, true)
		}

		k.Unlisted = false // Reload has resolved it.
		allFound := hidden.Versions > 0 && len(k.Source) >= hidden.Versions
		isRemnant := len(k.Source) == 0 && hidden.Versions == 1
		return visit(k, b.Source.Versioning == bucket.Unversioned || allFound || isRemnant)
	})
}

// HiddenVersionsProblem returns the problem of a key that is not complete; see VisitHiddenKeys.
func HiddenVersionsProblem(k *Key) adminapi.KeyProblem {
	return adminapi.KeyProblem{
		Key: k.Name,
		Problem: "MinIO does not list the older versions of this key, because a parent directory in its name is also an object: " +
			"move all versions of that object to another key at the remote",
	}
}

// addHiddenKeys adds the differences in hidden keys to the last page of a comparison.
func (b *Buckets) addHiddenKeys(ctx context.Context, page *adminapi.BucketPage, currentOnly bool) error {
	add := func(problem adminapi.KeyProblem) {
		if len(page.Problems) < 2*pageProblems {
			page.Problems = append(page.Problems, problem)
		}
	}
	err := b.VisitHiddenKeys(ctx, func(k *Key, complete bool) error {
		_, isExtra := slices.BinarySearch(b.Extra, k.Name)
		wasCompared := isExtra || len(k.Local) > 0
		exists := len(k.Source) > 0 && !(currentOnly && k.Source[0].DeleteMarker)
		switch {
		case exists && !wasCompared:
			add(adminapi.KeyProblem{Key: k.Name, Problem: "it exists only at the remote, which does not list it"})
		case !complete && !currentOnly:
			add(HiddenVersionsProblem(k))
		}
		return nil
	})
	switch {
	case err == nil, EndsWalk(ctx, err):
		return err
	case currentOnly, len(b.Extra) > 0: // The request checks the remote as the copy, or names the hidden keys.
		page.Notes = append(page.Notes, UnprovenNote(err))
	default:
		const advice = "; remove the cause, name all such keys with --extra-keys, or compare only the listed current objects with --current"
		page.Problems = append(page.Problems, adminapi.KeyProblem{Problem: UnprovenNote(err) + advice})
	}
	return nil
}
