package importer

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/internal/errs"
)

// Imported users join the operator account, so a policy for all buckets also covers the account's
// buckets that do not come from the source. This file requires the operator's consent to that.

// otherBuckets returns the operator account's buckets that do not come from a remote, once the named
// buckets are imported too.
func (s *service) otherBuckets(remoteName string, importing []string) (names []string) {
	state := s.Control.State()
	for _, b := range state.Buckets() {
		isImported := slices.Contains(importing, b.Name) || recordOf(state, remoteName, &b) != nil
		if !isImported && b.Owner == s.Operator.Canonical {
			names = append(names, b.Name)
		}
	}
	return names
}

// checkOtherBuckets returns an error of the kind Precondition if the source's identities would gain
// access to any of otherBuckets that the operator has not shared.
func (s *service) checkOtherBuckets(ctx context.Context, source Source, remoteName string, importing []string) error {
	j := s.jobOf(remoteName)
	buckets := slices.DeleteFunc(s.otherBuckets(remoteName, importing), func(name string) bool { return slices.Contains(j.SharedBuckets, name) })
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
	if _, changes, err := s.importIdentities(ctx, source, j.IdentityHost, true); err != nil || len(changes) == 0 {
		return err // Identities that stay as they are gain nothing.
	}

	const maxNames = 10
	names := strings.Join(reached[:min(len(reached), maxNames)], ", ")
	if len(reached) > maxNames {
		names += fmt.Sprintf(" and %d more", len(reached)-maxNames)
	}
	return errs.E(op, errs.Precondition, fmt.Sprintf("MinIO's identities, such as %s, would gain access to buckets that are not part of the import (%s); "+
		"limit their policies at MinIO, or pass --share-buckets to allow that, or --skip-identities to import no identities", identity, names))
}
