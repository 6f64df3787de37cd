package importer

import (
	"context"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/feature/compare"
	"github.com/ostraka/ostraka/feature/remote"
)

// copyHiddenKeys copies the keys that MinIO serves but does not list. It must follow the copy of the
// listed keys, below which it searches. Later walks find the copies in the local bucket.
//
// It returns the problems that keep the bucket from being proven complete.
func (b *bucketPass) copyHiddenKeys(ctx context.Context) (problems []adminapi.KeyProblem, err error) {
	if _, isLive := b.source.(liveSource); !isLive {
		return nil, nil
	}
	pair, err := b.open(ctx)
	if err != nil || !pair.MayHideKeys() {
		return nil, err
	}
	if pair.Local, err = b.Objects.LatestBucket(ctx, b.name); err != nil {
		return nil, err
	}

	c := &copier{Buckets: pair, progress: b, replication: b.replication, limiter: b.limiter, thorough: true}
	c.mayRemove = func(*compare.Key) bool { return false } // Only syncKeys deletes copies.
	err = pair.VisitHiddenKeys(ctx, func(k *compare.Key, complete bool) error {
		problem, err := c.syncKey(ctx, k, new(int64))
		if problem != nil {
			problems = append(problems, *problem)
		} else if !complete {
			problems = append(problems, compare.HiddenVersionsProblem(k))
		}
		return err
	})
	if err != nil && !compare.EndsWalk(ctx, err) {
		return append(problems, unprovenProblem(err)), nil
	}
	return problems, err
}

// previewHiddenKeys returns the problem that a finish would have because it cannot search for hidden keys.
func previewHiddenKeys(ctx context.Context, source *remote.Bucket) []adminapi.KeyProblem {
	if !source.MinIO {
		return nil
	}
	if err := source.CheckHiddenKeySearch(ctx); err != nil {
		return []adminapi.KeyProblem{unprovenProblem(err)}
	}
	return nil
}

func unprovenProblem(cause error) adminapi.KeyProblem {
	const advice = "; remove the cause, or name any such keys with `ostraka admin import start --extra-keys` and finish with --force"
	return adminapi.KeyProblem{Problem: compare.UnprovenNote(cause) + advice}
}

// addProblems records problems of the current stage.
func (b *bucketPass) addProblems(problems []adminapi.KeyProblem) {
	b.change(func(r *record) {
		for _, p := range problems {
			r.addProblem(p)
		}
	})
}
