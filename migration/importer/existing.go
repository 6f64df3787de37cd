package importer

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/internal/errs"
)

// Imported users join the operator account, so a policy for all buckets also covers the buckets that
// the account had before the import. This file requires the operator's consent to that.

// existingBuckets returns job.ExistingBuckets as it is after a request to import the named buckets.
func (s *service) existingBuckets(remoteName string, importing []string) (names []string) {
	j := s.jobOf(remoteName)
	state := s.Control.State()
	for _, b := range state.Buckets() {
		isNewImport := j.State == ""
		existed := isNewImport || slices.Contains(j.ExistingBuckets, b.Name)
		isImported := slices.Contains(importing, b.Name) || recordOf(state, remoteName, &b) != nil
		if existed && !isImported && b.Owner == s.Operator.Canonical {
			names = append(names, b.Name)
		}
	}
	return names
}

// checkExistingBuckets returns an error of the kind Precondition if the source's identities would gain
// access to any of the given buckets.
func checkExistingBuckets(ctx context.Context, source Source, buckets []string) error {
	client, isLive := source.(liveSource)
	if !isLive || len(buckets) == 0 {
		return nil
	}
	if isMinIO, err := client.IsMinIO(ctx); err != nil || !isMinIO {
		return err
	}
	var reached []string
	var identity string
	err := client.Retry(ctx, func() (err error) {
		reached, identity, err = client.adminAPI("").ReachedBuckets(ctx, buckets)
		return err
	})
	if err != nil || len(reached) == 0 {
		return err
	}

	const maxNames = 10
	names := strings.Join(reached[:min(len(reached), maxNames)], ", ")
	if len(reached) > maxNames {
		names += fmt.Sprintf(" and %d more", len(reached)-maxNames)
	}
	return errs.E(op, errs.Precondition, fmt.Sprintf("MinIO's identities, such as %s, would gain access to buckets that existed before the import (%s); "+
		"limit their policies at MinIO, or pass --share-buckets to allow that, or --skip-identities to import no identities", identity, names))
}
