package bucket

import (
	"slices"
	"strings"

	"github.com/ostraka/ostraka/policy"
)

// HasPrefixOf reports whether a rule for the destination, even a disabled one, has a prefix that the
// given key or prefix starts with.
func (r *Replication) HasPrefixOf(destination, key string) bool {
	return r != nil && slices.ContainsFunc(r.Rules, func(o ReplicationRule) bool {
		return strings.HasPrefix(key, o.Prefix) && o.Destination() == destination
	})
}

// Covers reports whether rule sends nothing that one of the rules of r does not send already. checked
// reports that such a rule has ReplicationRule.Checked set.
func (r *Replication) Covers(rule *ReplicationRule) (covered, checked bool) {
	for i := 0; r != nil && i < len(r.Rules) && !checked; i++ {
		if o := &r.Rules[i]; o.covers(rule) {
			covered, checked = true, o.Checked
		}
	}
	return covered, checked
}

// Restricts reports whether r only repeats, narrows, disables or removes the stored rules. An account
// may store it even if the account is over its size limit.
func (r *Replication) Restricts(stored *Replication) bool {
	return stored != nil && len(r.Rules) <= len(stored.Rules) && len(r.Encode()) <= len(stored.Encode())+1024+32*len(r.Rules) &&
		!slices.ContainsFunc(r.Rules, func(rule ReplicationRule) bool {
			covered, _ := stored.Covers(&rule)
			return !covered
		})
}

func (r *ReplicationRule) covers(o *ReplicationRule) bool {
	if r.Remote != o.Remote || r.Bucket != o.Bucket || !strings.HasPrefix(o.Prefix, r.Prefix) {
		return false
	}
	wider := r.Disabled || o.Existing && !r.Existing || o.Deletes && !r.Deletes || o.DeleteMarkers && !r.DeleteMarkers ||
		o.Replicas == ForwardReplicas && r.Replicas != ForwardReplicas ||
		slices.ContainsFunc(r.Tags, func(t policy.Tag) bool { return !slices.Contains(o.Tags, t) })
	return o.Disabled || !wider
}
