package bucket

import (
	"encoding/json"
	"slices"
)

// ForVersionedBucket returns the rules that replace a mirror's rules when versioning is enabled. They
// include existing objects, so that the destination gets every object as a version.
func (r *Replication) ForVersionedBucket() *Replication {
	next := &Replication{Role: r.Role, Rules: slices.Clone(r.Rules)}
	for i := range next.Rules {
		rule := &next.Rules[i]
		rule.DeleteMarkers = rule.Deletes
		rule.Deletes = false
		rule.Existing = true
		rule.ReplicaModifications = true
		rule.XML = ""
	}
	next.ConvertLegacyRules()
	return next
}

// ConvertLegacyRules gives every rule a Filter, because a configuration cannot mix rules with and
// without one.
func (r *Replication) ConvertLegacyRules() {
	for i := range r.Rules {
		if rule := &r.Rules[i]; rule.Legacy {
			rule.Legacy = false
			rule.XML = ""
			rule.Priority = i + 1
		}
	}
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
	if c == nil {
		return nil
	}
	return c.stagedReplication
}

func stagedReplicationOf(documents map[string][]byte) *Replication {
	var r Replication
	if document, ok := documents[ReplicationDocument]; !ok || json.Unmarshal(document, &r) != nil || len(r.Rules) > 0 {
		return nil
	}
	return r.Staged
}

// WithWriteHold returns the contents of ReplicationDocument with the same rules, and with the given
// Replication.WriteHold. The bucket must have rules. Any later WithReplication ends the hold.
func (c *Config) WithWriteHold(id string) []byte {
	r := *c.Replication()
	r.WriteHold = id
	return r.Encode()
}

// WriteHold returns Replication.WriteHold, or "" if the bucket has no rules.
func (c *Config) WriteHold() string {
	if r := c.Replication(); r != nil {
		return r.WriteHold
	}
	return ""
}

// ReplacesMirror reports whether a mirror's rules are being replaced. No rule would send a write
// correctly during that time, so the bucket accepts none.
func (c *Config) ReplacesMirror() bool {
	return c.WriteHold() != "" || c.StagedReplication() != nil
}
