package barrier

import (
	"context"
	"errors"
	"log/slog"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/declare"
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

var errAlreadyCorrect = errors.New("the policy has been replaced or corrected")

// correctPolicies applies CorrectPolicy to all buckets. It runs before the cluster version is raised,
// so that the next start repeats it after a crash.
func correctPolicies(ctx context.Context, control *cluster.Control, log *slog.Logger) error {
	for _, b := range control.State().Buckets() {
		if b.Deleting || CorrectPolicy(b.Name, b.Config) == b.Config {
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
