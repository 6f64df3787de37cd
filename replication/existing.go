package replication

import (
	"context"
	"slices"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

// mirrorExisting makes a mirror send the existing objects of b to the given destinations, waits for that,
// and returns the bucket with its changed rules. These destinations store a version from before
// versioning below the mirror's copies, so an outdated copy would stay current.
func (s *Service) mirrorExisting(ctx context.Context, b object.Bucket, destinations []string) (object.Bucket, error) {
	stored := b.Config.Replication()
	next := &bucket.Replication{Role: stored.Role, Rules: slices.Clone(stored.Rules)}
	changed := false
	for i := range next.Rules {
		rule := &next.Rules[i]
		if !rule.Existing && !rule.Disabled && slices.Contains(destinations, rule.Destination()) {
			rule.Existing = true
			rule.XML = ""
			changed = true
		}
	}
	if !changed {
		return b, nil
	}

	next.ConvertLegacyRules()
	document := b.Config.WithReplication(next)
	if err := s.swapRules(ctx, b, b.Config.Document(bucket.ReplicationDocument), document); err != nil {
		return b, err
	}
	b.Config = b.Config.With(bucket.ReplicationDocument, document)

	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	_, err := s.sender.Wait(ctx, b.Name)
	switch {
	case err == nil:
		return b, nil
	case ctx.Err() != nil:
		return b, errs.E(op, errs.Precondition, "versioning is not enabled yet, because the mirror is first sending the existing objects: "+
			"try again when `ostraka admin replication wait "+b.Name+"` has finished")
	}
	return b, mirrorError(ctx, b.Name, err)
}
