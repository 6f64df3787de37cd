package importer

import (
	"cmp"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/policy"
)

// This file translates MinIO's replication rules and targets. It changes nothing.

const statusEnabled = "Enabled"

// minioRule is a rule of MinIO's replication configuration.
type minioRule struct {
	ID       string
	Status   string
	Priority int

	LegacyPrefix string       `xml:"Prefix"`
	Prefix       string       `xml:"Filter>Prefix"`
	Tags         []policy.Tag `xml:"Filter>Tag"`
	AndPrefix    string       `xml:"Filter>And>Prefix"`
	AndTags      []policy.Tag `xml:"Filter>And>Tag"`

	Destination string `xml:"Destination>Bucket"`
	Class       string `xml:"Destination>StorageClass"`

	DeleteMarkers        string `xml:"DeleteMarkerReplication>Status"`
	VersionDeletions     string `xml:"DeleteReplication>Status"`
	ReplicaModifications string `xml:"SourceSelectionCriteria>ReplicaModifications>Status"`
	Existing             string `xml:"ExistingObjectReplication>Status"`
}

func (x *minioRule) prefix() string { return cmp.Or(x.Prefix, x.AndPrefix, x.LegacyPrefix) }

// tags returns the tag filter, without the empty Tag elements that MinIO also writes.
func (x *minioRule) tags() []policy.Tag {
	return slices.DeleteFunc(slices.Concat(x.Tags, x.AndTags), func(tag policy.Tag) bool { return tag.Key == "" })
}

// minioTarget is a replication target, as MinIO stores and lists it. A listing has no secret key.
type minioTarget struct {
	ARN          string
	Endpoint     string
	Secure       bool
	Region       string
	Path         string // "on" for path-style addressing, "off" or "auto"
	TargetBucket string
	Credentials  struct{ AccessKey, SecretKey, SessionToken string }

	BandwidthLimit  int64 // bytes per second
	ReplicationSync bool
	ResetID         string // set once an operator has started a resync
}

var notInRemoteName = regexp.MustCompile(`[^A-Za-z0-9]+`)

// remote returns the remote for t. Targets with the same address and access key share one.
func (t *minioTarget) remote() adminapi.RemoteRequest {
	q := adminapi.RemoteRequest{
		URL:          "http://" + t.Endpoint,
		Region:       t.Region,
		AccessKey:    t.Credentials.AccessKey,
		SecretKey:    t.Credentials.SecretKey,
		SessionToken: t.Credentials.SessionToken,
		Addressing:   map[string]string{"on": "path", "off": "virtual"}[t.Path],
	}
	if t.Secure {
		q.URL = "https://" + t.Endpoint
	}
	identity := digestOf(fmt.Appendf(nil, "%q %q %q %q", q.URL, q.Region, q.Addressing, q.AccessKey))
	q.Name = fmt.Sprintf("minio-%.40s-%.8s", notInRemoteName.ReplaceAllString(t.Endpoint, "-"), identity)
	return q
}

// replicationPlan is the translation of a bucket's replication configuration.
type replicationPlan struct {
	rules   bucket.Replication
	remotes []adminapi.RemoteRequest // those of the rules
	origins map[string]ruleOrigin    // by rule ID
	losses  []string
	targets int // the number of MinIO's targets, including those without a converted rule
}

// ruleOrigin holds the facts about one of MinIO's rules that decide which versions it had yet to send.
type ruleOrigin struct {
	arn      string
	existing bool // The rule also covers the versions that are older than it.
	resync   bool // A version may be due again although it has been sent.
}

// planReplication translates a replication configuration. targets is a JSON array.
func planReplication(document, targets []byte) (*replicationPlan, error) {
	var config struct {
		Role  string
		Rules []minioRule `xml:"Rule"`
	}
	if xml.Unmarshal(document, &config) != nil {
		return nil, errs.E(op, errs.Invalid, "it is malformed")
	}
	var list []minioTarget
	if len(targets) > 0 && json.Unmarshal(targets, &list) != nil { // The cause may quote a secret key.
		return nil, errs.E(op, errs.Invalid, "its targets are malformed")
	}

	p := &replicationPlan{origins: map[string]ruleOrigin{}, targets: len(list)}
	for i := range config.Rules {
		x := &config.Rules[i]
		if _, taken := p.origins[x.ID]; taken || x.ID == "" {
			x.ID = fmt.Sprintf("minio-rule-%d", i+1)
		}
		if !strings.HasPrefix(x.Destination, "arn:minio:") { // Early releases have one target, which is the role.
			x.Destination = config.Role
		}
		at := slices.IndexFunc(list, func(t minioTarget) bool { return t.ARN == x.Destination })
		if at < 0 {
			p.addLoss("the replication rule %.255q was not copied: the address and credentials of its target %.255q are missing", x.ID, x.Destination)
		} else if err := p.add(x, &list[at]); err != nil {
			p.addLoss("the replication rule %.255q was not copied: %s", x.ID, errs.Public(err))
		}
	}
	for i := range config.Rules {
		p.limitDeleteMarkers(&config.Rules[i])
	}
	return p, nil
}

// limitDeleteMarkers turns off the delete markers of the rules that x overrides at MinIO, if it cannot
// override them here. That is so if x was not copied, or has a tag filter: MinIO matches a deletion
// against the tags of the deleted object, but this store against the delete marker, which has none.
func (p *replicationPlan) limitDeleteMarkers(x *minioRule) {
	_, isCopied := p.origins[x.ID]
	if x.Status != statusEnabled || isCopied && len(x.tags()) == 0 {
		return
	}
	for i := range p.rules.Rules {
		rule := &p.rules.Rules[i]
		overlaps := strings.HasPrefix(rule.Prefix, x.prefix()) || strings.HasPrefix(x.prefix(), rule.Prefix)
		isOverridden := overlaps && p.origins[rule.ID].arn == x.Destination && x.Priority >= rule.Priority
		if isOverridden && rule.DeleteMarkers {
			rule.DeleteMarkers = false
			p.addLoss("the replication rule %.255q no longer replicates delete markers, because it would also send those that "+
				"the rule %.255q has held back at MinIO", rule.ID, x.ID)
		}
	}
}

// sendsDeleteMarkers reports whether an enabled rule replicates delete markers. p may be nil.
func (p *replicationPlan) sendsDeleteMarkers() bool {
	return p != nil && slices.ContainsFunc(p.rules.Rules, func(rule bucket.ReplicationRule) bool { return rule.DeleteMarkers && !rule.Disabled })
}

func (p *replicationPlan) addLoss(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(p.losses, text) {
		p.losses = append(p.losses, text)
	}
}

// add translates one rule. The result never includes existing objects, because the search for them
// would also send the delete markers that MinIO has not replicated, such as those of lifecycle rules.
// Instead, each copy is marked for replication if isUnsent selects it.
func (p *replicationPlan) add(x *minioRule, target *minioTarget) error {
	q := target.remote()
	if err := remote.CheckAdoption(&q); err != nil {
		return err
	}
	if !object.WellFormedBucketName(target.TargetBucket) {
		return errs.E(op, errs.Invalid, "the name of its destination bucket does not follow the naming rules of S3")
	}
	tags := x.tags()
	rule := bucket.ReplicationRule{
		ID:                   x.ID,
		Priority:             x.Priority,
		Disabled:             x.Status != statusEnabled,
		Prefix:               x.prefix(),
		Tags:                 tags,
		Remote:               q.Name,
		Bucket:               target.TargetBucket,
		Class:                x.Class,
		DeleteMarkers:        x.DeleteMarkers == statusEnabled && len(tags) == 0,
		ReplicaModifications: x.ReplicaModifications == statusEnabled,
		Bandwidth:            max(target.BandwidthLimit, 0),
		Checked:              true,
	}
	next := bucket.Replication{Rules: append(slices.Clip(p.rules.Rules), rule)}
	if err := next.Validate(bucket.Enabled); err != nil {
		return err
	}
	p.rules = next
	p.origins[x.ID] = ruleOrigin{arn: target.ARN, existing: x.Existing == statusEnabled, resync: target.ResetID != ""}
	if !slices.ContainsFunc(p.remotes, func(o adminapi.RemoteRequest) bool { return o.Name == q.Name }) {
		p.remotes = append(p.remotes, q)
	}

	if rule.Disabled {
		return nil
	}
	if x.VersionDeletions == statusEnabled {
		p.addLoss("deletions of versions are no longer replicated to %s; to remove old versions there, use a lifecycle rule", rule.Destination())
	}
	if x.DeleteMarkers == statusEnabled && !rule.DeleteMarkers {
		p.addLoss("the replication rule %.255q has a tag filter, so it does not replicate delete markers", x.ID)
	}
	if target.ReplicationSync {
		p.addLoss("replication to %s is no longer synchronous", rule.Destination())
	}
	return nil
}

// isUnsent reports whether MinIO had yet to send a version under a rule. status is the version's
// replication status at MinIO. A delete marker hides an object at the destination, so it is sent only
// on evidence that MinIO was going to send it. p may be nil.
func (p *replicationPlan) isUnsent(rule *bucket.ReplicationRule, v *remote.Version, status string) bool {
	if p == nil || p.origins[rule.ID].arn == "" {
		return !v.DeleteMarker
	}
	origin := p.origins[rule.ID]
	switch statusOfTarget(status, origin.arn) {
	case "PENDING", "FAILED":
		return true
	case "REPLICA":
		return false
	case "COMPLETED", "COMPLETE":
		// A status without targets does not cover a target that was added later.
		uncertain := !strings.Contains(status, "=") && origin.existing && len(p.rules.Destinations()) > 1
		return !v.DeleteMarker && (origin.resync || uncertain)
	}
	return !v.DeleteMarker && origin.existing
}

// statusOfTarget returns the status for one target. status is either a word that applies to all
// targets, or a series of "ARN=WORD;".
func statusOfTarget(status, arn string) string {
	if !strings.Contains(status, "=") {
		return status
	}
	for entry := range strings.SplitSeq(status, ";") {
		if word, ok := strings.CutPrefix(entry, arn+"="); ok {
			return word
		}
	}
	return ""
}
