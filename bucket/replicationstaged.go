package bucket

import (
	"encoding/json"
	"slices"
)

// ForVersionedBucket returns the rules that replace a mirror's rules when versioning is enabled. They
// include existing objects, because no rule marks the writes during the replacement.
func (r *Replication) ForVersionedBucket() *Replication {
	next := &Replication{Role: r.Role, Rules: slices.Clone(r.Rules)}
	for i := range next.Rules {
		rule := &next.Rules[i]
		rule.DeleteMarkers = rule.Deletes
		rule.Deletes = false
		rule.Existing = true
		rule.ReplicaModifications = true
		rule.XML = ""
		if rule.Legacy {
			rule.Legacy = false
			rule.Priority = i + 1
		}
	}
	return next
}

// WithStagedReplication returns the contents of ReplicationDocument without rules, so that versioning
// can be enabled, and with the rules that must follow. Any later WithReplication discards those.
func (c *Config) WithStagedReplication(next *Replication) []byte {
	var r Replication
	_ = json.Unmarshal(c.WithReplication(nil), &r) // The document is valid or empty.
	r.Staged = next
	return r.Encode()
}

// StagedReplication returns the rules that wait for versioning to be enabled, or nil.
func (c *Config) StagedReplication() *Replication {
	document := c.Document(ReplicationDocument)
	if document == nil || c.Replication() != nil {
		return nil
	}
	var r Replication
	if json.Unmarshal(document, &r) != nil {
		return nil
	}
	return r.Staged
}
