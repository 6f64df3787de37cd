package replicate

import (
	"context"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

// PauseProblem describes a pause with the given reason, and how to end it.
func PauseProblem(reason string) string {
	return "replication is paused until the operator runs `ostraka admin paused resume`: " + reason
}

// openUnlessPaused opens a destination. It reads the bucket again, because the record that is about to be
// sent may have been read after the recovery that paused the bucket, and b before it.
func (s *Sender) openUnlessPaused(ctx context.Context, b object.Bucket, rule *bucket.ReplicationRule) (Destination, error) {
	if reason := s.marks.Paused(b.ID); reason != "" {
		return nil, errs.E("replicate.open", errs.Unavailable, PauseProblem(reason))
	}
	return s.destinations.Open(ctx, b, rule)
}
