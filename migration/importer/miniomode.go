package importer

import (
	"context"
	"slices"

	"github.com/ostraka/ostraka/cluster"
)

const modeWarning = "the remote is MinIO, but this store is not in MinIO mode, so keys for one bucket cannot list buckets, " +
	"`mc anonymous` fails, and new notification targets get the message format of AWS. " +
	"To keep MinIO's behavior, restart with --compat minio before you import, because a later change repairs only the listing of buckets. " +
	"For the format alone, create each target with --format minio"

// modeWarnings returns the warning about MinIO mode, if a new import from the remote needs it.
func (s *service) modeWarnings(ctx context.Context, client liveSource, remoteName string) ([]string, error) {
	if s.MinIOMode() || s.jobOf(remoteName).State != "" {
		return nil, nil
	}
	if isMinIO, err := client.IsMinIO(ctx); err != nil || !isMinIO {
		return nil, err
	}
	return []string{modeWarning}, nil
}

// AwaitsTarget reports whether an import has a rule from MinIO that needs a notification target of the
// operator account with the given name.
func AwaitsTarget(state *cluster.State, name string) bool {
	for _, r := range records.All(state) {
		if !r.handedOver() && slices.Contains(r.Settings[notificationSetting].AwaitedTargets, name) {
			return true
		}
	}
	return false
}
