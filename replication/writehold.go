package replication

import (
	"context"
	"errors"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/object"
)

// abandonedAfter is the time after which the leader ends a write hold. Ending one early is safe,
// because its request then fails to stage the new rules.
const abandonedAfter = 2 * waitTimeout

// errHoldEnded cancels a needless update of the rules, which would restart the scan of existing objects.
var errHoldEnded = errors.New("the write hold has already ended")

// endWriteHold makes b writable again, if it still has the hold with the given ID.
func (s *Service) endWriteHold(ctx context.Context, b object.Bucket, id string) {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	err := s.env.Engine.Objects.ChangeBucketConfig(ctx, b, bucket.ReplicationDocument, func(c *bucket.Config) ([]byte, error) {
		if c.WriteHold() != id {
			return nil, errHoldEnded
		}
		return c.WithWriteHold(""), nil
	})
	if err != nil && !errors.Is(err, errHoldEnded) {
		s.env.Logger.Warn("failed to make a mirrored bucket writable again; will retry", "bucket", b.Name, "err", err)
	}
}

// endAbandonedHolds ends the write holds of interrupted requests. It takes and returns the times at
// which the holds were first seen, by their IDs.
func (s *Service) endAbandonedHolds(ctx context.Context, seen map[string]time.Time) map[string]time.Time {
	holds := map[string]time.Time{}
	for _, b := range s.env.Control.State().Buckets() {
		id := b.Config.WriteHold()
		if id == "" {
			continue
		}
		since, ok := seen[id]
		if !ok {
			since = time.Now()
		}
		holds[id] = since
		if time.Since(since) >= abandonedAfter {
			s.endWriteHold(ctx, b, id)
		}
	}
	return holds
}
