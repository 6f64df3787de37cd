package bucket

import (
	"crypto/rand"
	"encoding/json"
	"slices"
	"strconv"

	"github.com/ostraka/ostraka/internal/errs"
)

// MaxReplicationRules is the maximum number of replication rules of a bucket, as on AWS.
const MaxReplicationRules = 1000

const maxReplicationPrefix = 1024 // bytes

// maxFormerDestinations limits Replication.Former. Once the list is full, every new destination is
// treated as a former one.
const maxFormerDestinations = 64

// Destinations returns the distinct destinations of the rules, in the order of the rules.
func (r *Replication) Destinations() (list []string) {
	for i := 0; r != nil && i < len(r.Rules); i++ {
		if d := r.Rules[i].Destination(); !slices.Contains(list, d) {
			list = append(list, d)
		}
	}
	return list
}

// WithReplication returns the contents of ReplicationDocument after the bucket's rules have been
// replaced with those of next, which may be nil. It maintains Replication.Former and
// ReplicationRule.Readded, so every change of the rules must use it.
func (c *Config) WithReplication(next *Replication) []byte {
	var was, is Replication
	_ = json.Unmarshal(c.Document(ReplicationDocument), &was) // A missing or damaged document has no rules.
	if next != nil {
		is.Role, is.Rules = next.Role, slices.Clone(next.Rules)
	}
	readded := map[string]string{}
	for _, d := range is.Destinations() {
		if slices.Contains(was.Former, d) || len(was.Former) >= maxFormerDestinations {
			readded[d] = rand.Text()
		}
	}
	for i := range was.Rules {
		readded[was.Rules[i].Destination()] = was.Rules[i].Readded
	}
	for i := range is.Rules {
		is.Rules[i].Readded = readded[is.Rules[i].Destination()]
	}
	is.Former = was.Former
	kept := is.Destinations()
	for _, d := range was.Destinations() {
		if !slices.Contains(kept, d) && !slices.Contains(is.Former, d) && len(is.Former) < maxFormerDestinations {
			is.Former = append(is.Former, d)
		}
	}
	if len(is.Rules)+len(is.Former) == 0 {
		return nil
	}
	return is.Encode()
}

// Validate checks that the rules suit a bucket with the versioning state v. Its errors have the kind
// errs.Invalid.
func (r *Replication) Validate(v Versioning) error {
	const unversioned = "Versioning must be 'Enabled' on the bucket to apply a replication configuration"
	problem := ""
	switch {
	case v == Suspended:
		problem = unversioned
	case len(r.Rules) > MaxReplicationRules:
		problem = "A bucket can have at most " + strconv.Itoa(MaxReplicationRules) + " replication rules"
	case len(r.Destinations()) > MaxReplicationDestinations:
		problem = "A bucket can have at most " + strconv.Itoa(MaxReplicationDestinations) + " replication destinations"
	}
	for i := 0; i < len(r.Rules) && problem == ""; i++ {
		switch rule := &r.Rules[i]; {
		case len(rule.Prefix) > maxReplicationPrefix:
			problem = "The prefix of a replication rule can have at most 1,024 bytes"
		case rule.Replicas != "" && rule.Replicas != ForwardReplicas && rule.Replicas != SkipReplicas:
			problem = "The replicas option of a replication rule must be forward, skip or verify"
		case rule.Replicas == ForwardReplicas && v == Unversioned:
			problem = unversioned + " that forwards replicas"
		case rule.DeleteMarkers && len(rule.Tags) > 0:
			problem = "Delete marker replication is not supported if any Tag filter is specified"
		case rule.DeleteMarkers && v == Unversioned:
			problem = unversioned + " that includes delete markers. To replicate deletions from an unversioned bucket, use --deletes"
		case rule.Deletes && v != Unversioned:
			problem = "The option --deletes applies only to unversioned buckets. " +
				"For a versioned bucket, use --delete-markers; permanent deletions of versions are never replicated"
		}
	}
	if problem != "" {
		return errs.E("bucket.Replication", errs.Invalid, problem)
	}
	return nil
}
