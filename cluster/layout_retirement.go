package cluster

import (
	"context"

	"github.com/ostraka/ostraka/internal/errs"
)

// This file ties the retirement of a drive to the safety check that has allowed it. The check counts on
// the other drives, so its result is outdated as soon as one of them is retired. No lock can prevent
// that, because its holder can be paused for any time between the check and the commit.

type retirementRevisionKey struct{}

// WithSafetyCheck returns a context in which BeginReplace and ForceRemove fail with an error of kind
// Conflict if any drive has been retired since the state before. The caller must read that state before
// it starts the safety check.
func WithSafetyCheck(ctx context.Context, before *State) context.Context {
	return context.WithValue(ctx, retirementRevisionKey{}, before.retirementRevision())
}

// expectedRetirementRevision returns the revision of WithSafetyCheck, or 0 if ctx has none.
func expectedRetirementRevision(ctx context.Context) uint64 {
	revision, _ := ctx.Value(retirementRevisionKey{}).(uint64)
	return revision
}

// retirementRevision identifies the set of retired drives, which only grows. It is never 0.
func (s *State) retirementRevision() uint64 { return uint64(len(s.retired)) + 1 }

// checkRetirementRevision rejects a command whose safety check is outdated.
func (s *State) checkRetirementRevision(cmd *command) error {
	if cmd.epoch == 0 || cmd.epoch == s.retirementRevision() || s.follows(uncheckedRetirements) {
		return nil
	}
	return errRejected(errs.Conflict, "another drive was retired during the safety check; repeat the request")
}
