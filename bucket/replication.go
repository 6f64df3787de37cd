package bucket

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/policy"
)

// ReplicationDocument is the name of the document that holds a bucket's replication rules, as JSON.
const ReplicationDocument = "replication"

// BackfillDocument is the name of the document in which package replication/replicate records, for each
// destination, how far it has marked the bucket's existing objects, and the DestinationState.
const BackfillDocument = "replication-backfill"

// MaxReplicationDestinations limits the destinations of one bucket, because every version stores a
// mark for each of them.
const MaxReplicationDestinations = 16

// Replication is a bucket's replication configuration. A nil *Replication has no rules.
type Replication struct {
	Role  string            `json:"role,omitempty"`
	Rules []ReplicationRule `json:"rules"`
	// Former lists the destinations that have been removed. The document keeps it after the last rule
	// is deleted, because versions keep their marks.
	Former []string `json:"former,omitempty"`
	// Staged holds the rules that take effect once versioning is enabled. While it is set, Rules is
	// empty. See Config.WithStagedReplication.
	Staged *Replication `json:"staged,omitempty"`
	// WriteHold identifies a request that has stopped the bucket's writes, so that a mirror can send
	// its last changes before Staged is set.
	WriteHold string `json:"write_hold,omitempty"`
}

// ReplicationRule selects the objects that are copied to one destination.
type ReplicationRule struct {
	ID       string       `json:"id"`
	Priority int          `json:"priority,omitempty"` // the highest applies among the rules of a destination
	Disabled bool         `json:"disabled,omitempty"`
	Prefix   string       `json:"prefix,omitempty"`
	Tags     []policy.Tag `json:"tags,omitempty"` // an object must have all of them

	Remote string `json:"remote"`
	Bucket string `json:"bucket"`
	Class  string `json:"class,omitempty"` // of replicas; empty keeps the source's storage class

	// DeleteMarkers replicates the delete markers that clients create in a versioned bucket.
	DeleteMarkers bool `json:"delete_markers,omitempty"`
	// Deletes replicates the deletions that clients make in an unversioned bucket.
	Deletes bool `json:"deletes,omitempty"`
	// ReplicaModifications replicates changes to the tags and locks of replicas.
	ReplicaModifications bool `json:"replica_modifications,omitempty"`
	// Existing also replicates the objects that were stored before the rule was added.
	Existing bool `json:"existing,omitempty"`
	// Bandwidth limits transfers in bytes per second. Zero means no limit.
	Bandwidth int64 `json:"bandwidth,omitempty"`
	// Replicas is ForwardReplicas, SkipReplicas, or "" for VerifyReplicas.
	Replicas string `json:"replicas,omitempty"`
	// DropTags sends an object without its tags if the destination rejects them.
	DropTags bool `json:"drop_tags,omitempty"`
	// UnversionedDestination declares that the destination bucket is unversioned. It applies if the
	// remote's credentials may not read the bucket's versioning state.
	UnversionedDestination bool `json:"unversioned_destination,omitempty"`

	// Readded is a random ID if the destination was removed from the bucket and added again. The marks
	// from before are then unreliable: changes were missed, and the remote may be a different store.
	Readded string `json:"readded,omitempty"`
	// Checked means that an operator added the rule, or a caller who could read all of its objects.
	// Earlier releases, whose check was incomplete, neither set nor read it. It affects only the status.
	Checked bool `json:"checked,omitempty"`
	// XML holds the AWS elements of the rule as a client sent them, for GetBucketReplication. It is
	// empty for a rule that the admin API created.
	XML string `json:"xml,omitempty"`
	// Legacy means that the rule was sent with a Prefix element instead of a Filter.
	Legacy bool `json:"legacy,omitempty"`
}

// The ways in which a rule treats replicas, the versions that the bucket has received from other sites.
const (
	ForwardReplicas = "forward" // send them, except to a bucket that they have passed through
	SkipReplicas    = "skip"    // ignore them
	VerifyReplicas  = "verify"  // do not send them, but report those that the destination is missing
)

// SetReplicas sets r.Replicas to the stored form of a mode. Validate rejects an unknown mode.
func (r *ReplicationRule) SetReplicas(mode string) {
	if r.Replicas = strings.ToLower(mode); r.Replicas == VerifyReplicas {
		r.Replicas = ""
	}
}

// Destination returns "REMOTE/BUCKET", which identifies the destination in the marks of versions.
func (r *ReplicationRule) Destination() string { return r.Remote + "/" + r.Bucket }

func (r *ReplicationRule) matches(key string, tagged func(key, value string) bool) bool {
	return !r.Disabled && strings.HasPrefix(key, r.Prefix) &&
		!slices.ContainsFunc(r.Tags, func(t policy.Tag) bool { return !tagged(t.Key, t.Value) })
}

// Match returns the rule that applies to an object for each destination that has one.
func (r *Replication) Match(key string, tagged func(key, value string) bool) (list []*ReplicationRule) {
	if r == nil {
		return nil
	}
	for i := range r.Rules {
		rule := &r.Rules[i]
		if !rule.matches(key, tagged) {
			continue
		}
		at := slices.IndexFunc(list, func(o *ReplicationRule) bool { return o.Remote == rule.Remote && o.Bucket == rule.Bucket })
		if at < 0 {
			list = append(list, rule)
		} else if rule.Priority > list[at].Priority {
			list[at] = rule
		}
	}
	return list
}

// RuleFor returns the rule that governs the transfer of a marked object to a destination. That is
// the rule that matches the object now or, because tags and rules can change after an object was
// marked, another rule of the destination, which may be disabled. A rule whose prefix matches the key
// is preferred. RuleFor returns nil if no rule has the destination.
func (r *Replication) RuleFor(destination, key string, tagged func(key, value string) bool) (found *ReplicationRule) {
	for _, rule := range r.Match(key, tagged) {
		if rule.Destination() == destination {
			return rule
		}
	}
	best := -1
	for i := 0; r != nil && i < len(r.Rules); i++ {
		rule, rank := &r.Rules[i], 0
		if strings.HasPrefix(key, rule.Prefix) {
			rank += 2
		}
		if !rule.Disabled {
			rank++
		}
		if rank > best && rule.Destination() == destination {
			found, best = rule, rank
		}
	}
	return found
}

// EnabledRule returns an enabled rule of a destination, or nil.
func (r *Replication) EnabledRule(destination string) *ReplicationRule {
	for i := 0; r != nil && i < len(r.Rules); i++ {
		if rule := &r.Rules[i]; !rule.Disabled && rule.Destination() == destination {
			return rule
		}
	}
	return nil
}

// Prefixes returns the distinct prefixes of a destination's enabled rules. r may be nil.
func (r *Replication) Prefixes(destination string) (prefixes []string) {
	for i := 0; r != nil && i < len(r.Rules); i++ {
		if rule := &r.Rules[i]; !rule.Disabled && rule.Destination() == destination && !slices.Contains(prefixes, rule.Prefix) {
			prefixes = append(prefixes, rule.Prefix)
		}
	}
	return prefixes
}

// MirrorsDeletion reports whether any rule, even a disabled one, lets the deletion of a key reach a
// destination.
func (r *Replication) MirrorsDeletion(destination, key string) bool {
	return r != nil && slices.ContainsFunc(r.Rules, func(rule ReplicationRule) bool {
		return rule.Deletes && strings.HasPrefix(key, rule.Prefix) && rule.Destination() == destination
	})
}

// Encode returns the document for r.
func (r *Replication) Encode() []byte {
	var document bytes.Buffer
	e := json.NewEncoder(&document)
	e.SetEscapeHTML(false) // Escaping would nearly double the size of each rule's XML.
	_ = e.Encode(r)        // cannot fail: r contains only strings, numbers and booleans
	return bytes.TrimSuffix(document.Bytes(), []byte("\n"))
}

// Replication returns the bucket's replication configuration, or nil if it has none.
func (c *Config) Replication() *Replication {
	if c == nil {
		return nil
	}
	return c.replication
}

func replicationOf(documents map[string][]byte) *Replication {
	var r Replication
	if document, ok := documents[ReplicationDocument]; !ok || json.Unmarshal(document, &r) != nil || len(r.Rules) == 0 {
		return nil
	}
	return &r
}
