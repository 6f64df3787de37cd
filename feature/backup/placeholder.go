package backup

import (
	"bytes"
	"context"
	"slices"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
)

// isPlaceholder reports whether a bucket is empty, and has only the settings with which the server creates
// buckets at startup.
func (s Service) isPlaceholder(ctx context.Context, b bucket.Bucket) (bool, error) {
	listed := slices.ContainsFunc(s.Env.Settings.StartupBuckets(), func(x config.StartupBucket) bool { return x.Name == b.Name })
	public := listed && b.Config.PolicyIsPublic()
	initial := b.Versioning == bucket.Unversioned
	for name, value := range b.Config.Documents() {
		switch name {
		case placement.NoReduced, bucket.ACLUpgradeDocument:
		case bucket.EncryptionDocument:
			initial = initial && bytes.Equal(value, (&bucket.Encryption{Algorithm: bucket.AES256}).Encode())
		case bucket.PolicyDocument:
			initial = initial && public
		case bucket.PublicAccessBlockDocument:
			isDefault := bytes.Equal(value, bucket.Unblocked()) || bytes.Equal(value, bucket.IgnoringACLs.Encode())
			initial = initial && (public || isDefault)
		case bucket.OwnershipDocument:
			initial = initial && bytes.Equal(value, bucket.NoOwnership.Encode())
		default:
			initial = false
		}
	}
	if !initial {
		return false, nil
	}
	list, err := s.Env.Engine.Objects.ListVersions(ctx, b, object.ListVersionsOptions{Limit: 1})
	return err == nil && len(list.Versions) == 0, err
}
