package object

import (
	"context"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/metadata"
)

// withhold records the destinations that would have received the deletion of a lost object by c.
// The removal of a version is never sent, but it concerns every destination, because later changes
// of the key could replace the copy there.
func (m *marking) withhold(base *metadata.State, c *metadata.Change, key *ReplicationState) {
	marker := addsMarker(base, c)
	deleted := base.Current
	if marker {
		deleted = c.Current
	}
	s, _ := parseReplication(deleted.Replication) // A damaged state adds no destinations.
	for _, rule := range m.rulesOf(&s, deleted) {
		concerned := marker && rule.DeleteMarkers || !marker && (rule.Deletes || m.loc.bucket.Versioning != Unversioned)
		if concerned && !slices.Contains(key.withheld, rule.Destination()) {
			key.withheld = append(key.withheld, rule.Destination())
		}
	}
}

// hasWithheldDeletion reports whether a destination may have the only copy of the key's newest object.
func hasWithheldDeletion(base *metadata.State) bool {
	if base == nil {
		return false
	}
	key, _ := parseReplication(base.Backlog.Deletion) // marking.apply reports a damaged state.
	return len(key.withheld) > 0
}

// addsObject reports whether c gives the key an object that is newer than all its versions.
func addsObject(base *metadata.State, c *metadata.Change) bool {
	was := currentOf(base)
	return c.Current.IsLive() && (was == nil || c.Current.Seq > was.Seq)
}

// The failures of versions that are not sent because they could replace the only copy of a lost one.
// They are stored in marks, and protectsCopy recognizes them by their causes.
const (
	causeNewerLost   = "a newer version of the key is lost, so this one could become current at the destination"
	causeWithheld    = "a lost version of the key was deleted, and this one could replace its copy at the destination"
	failureNewerLost = causeNewerLost + "; upload the object again, then retry"
	failureWithheld  = causeWithheld + "; copy the object back and retry, or resync with --forget-withheld"
)

// protectsCopy reports whether m has failed because its version could replace the copy of a lost one,
// or another writer's object.
func protectsCopy(m Mark) bool {
	return m.IsConflict() || strings.HasPrefix(m.Failure, causeNewerLost) || strings.HasPrefix(m.Failure, causeWithheld)
}

// ForgetWithheld removes a key's withheld deletion, so that its older versions can be sent again. The
// deletion itself is still not sent.
func (r Replicator) ForgetWithheld(ctx context.Context, a metadata.Address, destination string) error {
	return r.editKey(ctx, a, 0, func(e *markEdit, _ *marking) error {
		return e.edit(0, func(s *ReplicationState, _ *metadata.Version) {
			s.withheld = slices.DeleteFunc(s.withheld, func(other string) bool { return other == destination })
		})
	})
}
