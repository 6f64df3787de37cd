package rewind

import (
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature"
)

// InProgress returns a function that reports whether a bucket is being rewound.
func InProgress(env feature.Env) func(*bucket.Bucket) bool {
	return func(b *bucket.Bucket) bool {
		j, _, err := jobs.Get(env.Control.State(), b.Name)
		return err == nil && j != nil && j.BucketID == b.ID && j.Status.Active()
	}
}
