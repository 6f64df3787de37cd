package quota

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/coalesce"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

// SpaceReporter computes the storage space that S3 clients see.
type SpaceReporter struct {
	Objects  *object.Store
	Operator string // canonical ID of the operator's account
	// UsableSpace is admin.Handler.UsableSpace.
	UsableSpace func(context.Context) (total, free uint64)

	samples coalesce.Cache[spaceSample]
}

// VisibleSpace implements s3api.Config.Space. It reports the quota that leaves the least space, or
// the cluster's capacity if there is no quota. Only the bucket owner's account sees the account
// quota, and no figure for another account than the operator's depends on the cluster's free space.
func (s *SpaceReporter) VisibleSpace(ctx context.Context, b bucket.Bucket, account string) (object.Space, error) {
	space, ofAccount, err := s.Objects.QuotaSpace(ctx, b)
	if err != nil {
		return space, err
	}
	if account == b.Owner && ofAccount.Capacity > 0 && (space.Capacity == 0 || ofAccount.Available < space.Available) {
		space = ofAccount
	}
	if account != s.Operator {
		return space, nil
	}
	total, free := s.clusterSpace(ctx)
	switch {
	case total == 0:
		return space, errs.E("server", errs.Unavailable, "the drives have not reported their capacity")
	case space.Capacity == 0:
		return object.Space{Capacity: int64(total), Used: int64(total - min(free, total)), Available: int64(free)}, nil
	}
	space.Available = min(space.Available, int64(free))
	return space, nil
}

// spaceSample is a result of admin.Handler.UsableSpace.
type spaceSample struct {
	total, free uint64
}

// spaceSampleLifetime is how long a spaceSample is reused. Many clients send HEAD, and then a GET
// that requires the same ETag. That would fail on a busy cluster if each request took a sample.
const spaceSampleLifetime = time.Minute

// clusterSpace returns the usable capacity of the cluster and its free part, in bytes.
func (s *SpaceReporter) clusterSpace(ctx context.Context) (total, free uint64) {
	// The caller detects a failure by the missing capacity.
	sample, _ := s.samples.Get(ctx, coalesce.Reuse{For: spaceSampleLifetime}, func() (spaceSample, error) {
		total, free := s.UsableSpace(ctx)
		if total == 0 {
			return spaceSample{}, errs.E("server", errs.Unavailable, "the drives have not reported their capacity")
		}
		return spaceSample{total: total, free: free}, ctx.Err()
	})
	return sample.total, sample.free
}
