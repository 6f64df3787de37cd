package object

import (
	"context"
	"slices"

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
		concerned := marker && rule.DeleteMarkers || !marker && (rule.Deletes || m.p.bucket.Versioning != Unversioned)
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

// restoresKey reports whether c gives the key a newer object, or makes a deleted key readable again.
func restoresKey(base *metadata.State, c *metadata.Change) bool {
	was := currentOf(base)
	return c.Current.IsLive() && (!was.IsLive() || c.Current.Seq > was.Seq)
}

// ForgetWithheld stops reporting a key's withheld deletion. The deletion is still not sent.
func (r Replicator) ForgetWithheld(ctx context.Context, a metadata.Address, destination string) error {
	return r.editKey(ctx, a, 0, func(e *markEdit, _ *marking) error {
		return e.edit(0, func(s *ReplicationState, _ *metadata.Version) {
			s.withheld = slices.DeleteFunc(s.withheld, func(other string) bool { return other == destination })
		})
	})
}
