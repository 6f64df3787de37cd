package barrier

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/internal/upgrade"
)

// CorrectPolicy returns the configuration of the named bucket without the anonymous listing that
// releases up to 0.6.0 added to its policy. It returns c itself if there is nothing to correct.
func CorrectPolicy(name string, c *bucket.Config) *bucket.Config {
	if c.Policy() == nil {
		return c
	}
	stored := c.Policy().String()
	corrected := declare.RemoveImpliedListing(name, stored)
	if corrected == stored {
		return c
	}
	return c.With(bucket.PolicyDocument, c.PolicyWithText(corrected))
}

// CorrectState returns a state that is about to be restored, with CorrectPolicy applied to all buckets.
func CorrectState(s *cluster.State) *cluster.State {
	buckets := s.Buckets()
	if !slices.ContainsFunc(buckets, needsCorrection) {
		return s
	}
	for i, b := range buckets {
		buckets[i].Config = CorrectPolicy(b.Name, b.Config)
	}
	return s.Rewrite(buckets, slices.Collect(s.AllDocuments()))
}

func needsCorrection(b bucket.Bucket) bool {
	return !b.Deleting && CorrectPolicy(b.Name, b.Config) != b.Config
}

// CorrectRemainingPolicies corrects the policies of a store that is at upgrade.Oldest already. The
// previous release can raise a store without serving it, for example in a repair. A node must start
// without a leader, so a failure is only logged, and the next start of any node tries again.
func CorrectRemainingPolicies(ctx context.Context, control *cluster.Control, log *slog.Logger) {
	if s := control.State(); s.Version != upgrade.Oldest || !slices.ContainsFunc(s.Buckets(), needsCorrection) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, correctionTimeout)
	defer cancel()
	err := control.Refresh(ctx)
	if err == nil {
		err = correctPolicies(ctx, control, log)
	}
	if err != nil {
		log.Warn("failed to remove the anonymous listing that an earlier release had added to a bucket policy; restart a node to retry", "err", err)
	}
}

const correctionTimeout = 30 * time.Second

var errAlreadyCorrect = errors.New("the policy has been replaced or corrected")

// correctPolicies applies CorrectPolicy to all buckets. It runs before the cluster version is raised,
// so that the next start repeats it after a crash.
func correctPolicies(ctx context.Context, control *cluster.Control, log *slog.Logger) error {
	for _, b := range control.State().Buckets() {
		if !needsCorrection(b) {
			continue
		}

		// The update is conditional, because nodes of the previous release may be serving clients.
		err := control.ChangeBucketConfig(ctx, b.ID, bucket.PolicyDocument, func(current *bucket.Config) ([]byte, error) {
			corrected := CorrectPolicy(b.Name, current)
			if corrected == current {
				return nil, errAlreadyCorrect
			}
			return corrected.Document(bucket.PolicyDocument), nil
		})
		switch {
		case err == nil:
			log.Info("removed the anonymous listing that an earlier release had added to a bucket policy", "bucket", b.Name)
		case !errors.Is(err, errAlreadyCorrect):
			return err
		}
	}
	return nil
}
