package s3api

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/bytesize"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/policy"
)

// This file handles replication configurations. Package replication/replicate sends the objects.
//
// A destination is written arn:aws:s3:::REMOTE/BUCKET. A rule can have elements that AWS lacks.
// AWS's clients drop them, so a rule without them keeps its stored values.

// ownRuleElements lists the elements of a replication rule that AWS lacks.
var ownRuleElements = []string{"Deletes", "Bandwidth", "Replicas", "DropTags", "UnversionedDestination"}

// ReplicationChecker decides which destinations a bucket may use.
type ReplicationChecker interface {
	// CheckRule returns an error of kind Denied if the owner of source may not use the rule's
	// destination for its prefix, and another error if the destination is unsuitable. It is called
	// for one rule of each destination: if possible, one that is outside the stored rules' prefixes.
	CheckRule(ctx context.Context, source bucket.Bucket, rule *bucket.ReplicationRule) error
}

// replicationGranter is a ReplicationChecker that also grants the destinations of the rules.
type replicationGranter interface {
	// StoreRules is like Store.ChangeBucketConfig for the replication document, but also grants the
	// prefixes of the given rules.
	StoreRules(ctx context.Context, source bucket.Bucket, granted []bucket.ReplicationRule, change func(*bucket.Config) ([]byte, error)) error
}

// destinationCheck is the check of one destination of a replication configuration.
type destinationCheck struct {
	rule     *bucket.ReplicationRule // a rule that needs the widest grant
	required bool                    // a rule sends more than the stored rules, so the check must pass
}

// parsedRule is a replication rule, with the optional elements that the request contained.
type parsedRule struct {
	bucket.ReplicationRule
	priority, deletes, bandwidth, replicas, dropTags, unversioned bool
}

func (h *Handler) getBucketReplication(c *call) (*response, error) {
	r := c.info.Config.Replication()
	if r == nil {
		return absent("ReplicationConfigurationNotFoundError")(h, c)
	}
	return respond(replicationXML(r)), nil
}

func replicationXML(r *bucket.Replication) *xmlBuf {
	x := newXML("ReplicationConfiguration", 1024)
	x.elem("Role", r.Role)
	for i := range r.Rules {
		rule := &r.Rules[i]
		x.open("Rule")
		if x.elem("ID", rule.ID); rule.XML == "" {
			x.replicationRule(rule)
		}
		x.b = append(x.b, rule.XML...)
		if rule.Deletes {
			x.bool("Deletes", true)
		}
		if rule.Bandwidth > 0 {
			x.int("Bandwidth", rule.Bandwidth)
		}
		x.elemIfSet("Replicas", rule.Replicas)
		if rule.DropTags {
			x.bool("DropTags", true)
		}
		if rule.UnversionedDestination {
			x.bool("UnversionedDestination", true)
		}
		x.close("Rule")
	}
	x.close("ReplicationConfiguration")
	return x
}

// replicationRule appends the AWS elements of a rule that was not submitted as XML, except its ID.
func (x *xmlBuf) replicationRule(r *bucket.ReplicationRule) {
	status := func(enabled bool) func() { return func() { x.elem("Status", choose(enabled, "Enabled", "Disabled")) } }
	x.int("Priority", int64(r.Priority))
	x.within("Filter", func() {
		if len(r.Tags) > 0 {
			x.within("And", func() { x.match(&r.Prefix, nil, nil, r.Tags...) })
		} else {
			x.elemIfSet("Prefix", r.Prefix)
		}
	})
	status(!r.Disabled)()
	if r.ReplicaModifications {
		x.within("SourceSelectionCriteria", func() { x.within("ReplicaModifications", status(true)) })
	}
	if r.Existing {
		x.within("ExistingObjectReplication", status(true))
	}
	x.within("Destination", func() {
		x.elem("Bucket", bucketARN(r.Destination()))
		x.elemIfSet("StorageClass", r.Class)
	})
	x.within("DeleteMarkerReplication", status(r.DeleteMarkers))
}

// copyElement appends a parsed element. Only prefixes and tags keep their surrounding white space.
func (x *xmlBuf) copyElement(e *element) {
	switch {
	case !e.leaf():
		x.within(e.name, func() {
			for i := range e.children {
				x.copyElement(&e.children[i])
			}
		})
	case e.name == "Prefix" || e.name == "Key" || e.name == "Value":
		x.elem(e.name, e.text)
	default:
		x.elem(e.name, e.trimmed())
	}
}

func (h *Handler) deleteBucketReplication(c *call) (*response, error) {
	done := &response{status: http.StatusNoContent}
	// The context has no charge, so that an account that is over its limits can remove its rules.
	return done, h.Store.ChangeBucketConfig(c.ctx, c.info, bucket.ReplicationDocument, func(is *bucket.Config) ([]byte, error) {
		return is.WithReplication(nil), nil
	})
}

func (h *Handler) putBucketReplication(c *call) (*response, error) {
	if h.Replication == nil {
		return nil, fail("NotImplemented", "This endpoint does not support replication.")
	}
	doc, err := c.readRules()
	if err != nil {
		return nil, err
	}
	role, rules, err := parseReplication(doc)
	if err != nil {
		return nil, err
	}
	// The checks depend on the stored rules, so they are repeated if those have changed.
	stale := fail("OperationAborted", "")
	for range maxReplicationAttempts {
		r := &bucket.Replication{Role: role}
		for i := range rules {
			r.Rules = append(r.Rules, rules[i].completed(c.info.Config.Replication()))
		}
		if err := r.Validate(c.info.Versioning); err != nil {
			return nil, fail("InvalidRequest", errs.Public(err))
		}
		destinations, err := c.authorizeRules(r)
		if err != nil {
			return nil, err
		}
		if err := c.checkDestinations(destinations); err != nil {
			return nil, err
		}
		checked := c.info.Config.Document(bucket.ReplicationDocument)
		ctx := cluster.WithCharge(c.ctx, cluster.Charge{Owner: c.info.Owner, Restricts: r.Restricts(c.info.Config.Replication())})
		err = c.storeRules(ctx, r, destinations, func(is *bucket.Config) ([]byte, error) {
			if !bytes.Equal(is.Document(bucket.ReplicationDocument), checked) {
				c.info.Config = is
				return nil, stale
			}
			return is.WithReplication(r), nil
		})
		if errors.Is(err, stale) {
			continue
		}
		return &response{}, err
	}
	return nil, stale
}

const maxReplicationAttempts = 16

// authorizeRules checks that the caller may read the rules' objects, and sets their field Checked. A rule
// that sends no more than a stored one is always accepted. It returns the destinations to check.
func (c *call) authorizeRules(r *bucket.Replication) ([]destinationCheck, error) {
	stored := c.info.Config.Replication()
	keys := &accessQuery{c: c, on: target{bucket: &c.info, implied: true}}
	keys.Bucket = &c.info
	decider := auth.ModeDecider{Decider: c.h.Decider, IsMinIOMode: c.h.MinIO}
	// For each destination, this is a rule that needs the widest grant.
	widest, required := map[string]*bucket.ReplicationRule{}, map[string]bool{}
	for i := range r.Rules {
		rule := &r.Rules[i]
		covered, checked := stored.Covers(rule)
		// On AWS, the role needs the permission to read the objects. Here, the caller needs it.
		err := auth.AllowReplication(c.ctx, decider, &c.auth.Identity, keys, &c.info, rule)
		if err != nil && !covered {
			return nil, replicationFailure(err)
		}
		rule.Checked = checked || err == nil
		to := rule.Destination()
		required[to] = required[to] || !covered
		if widest[to] == nil && !rule.Disabled || !covered && (widest[to] == nil || !stored.HasPrefixOf(to, rule.Prefix)) {
			widest[to] = rule
		}
	}
	var destinations []destinationCheck
	for _, to := range r.Destinations() {
		if widest[to] != nil {
			destinations = append(destinations, destinationCheck{rule: widest[to], required: required[to]})
		}
	}
	return destinations, nil
}

// checkDestinations runs the required checks, and returns the first error.
func (c *call) checkDestinations(list []destinationCheck) error {
	for _, destination := range list {
		if !destination.required {
			continue
		}
		if err := c.h.Replication.CheckRule(c.ctx, c.info, destination.rule); err != nil {
			return replicationFailure(err)
		}
	}
	return nil
}

// storeRules stores the document with the rules of r that change returns. If the handler applies a
// declared state, the rules for the listed destinations are also granted.
func (c *call) storeRules(ctx context.Context, r *bucket.Replication, list []destinationCheck, change func(*bucket.Config) ([]byte, error)) error {
	granter, ok := c.h.Replication.(replicationGranter)
	if !ok {
		return c.h.Store.ChangeBucketConfig(ctx, c.info, bucket.ReplicationDocument, change)
	}
	granted := slices.DeleteFunc(slices.Clone(r.Rules), func(rule bucket.ReplicationRule) bool {
		return !slices.ContainsFunc(list, func(d destinationCheck) bool { return d.rule.Destination() == rule.Destination() })
	})
	return granter.StoreRules(ctx, c.info, granted, change)
}

// replicationFailure converts the error of a rule's check.
func replicationFailure(err error) error {
	switch errs.KindOf(err) {
	case errs.Denied:
		return fail("AccessDenied", errs.Public(err))
	case errs.Precondition, errs.NotFound:
		return fail("InvalidRequest", errs.Public(err))
	default:
		return err
	}
}

// completed returns the rule, with the stored values of the elements that AWS's clients cannot send.
func (p *parsedRule) completed(stored *bucket.Replication) bucket.ReplicationRule {
	rule := p.ReplicationRule
	var siblings []bucket.ReplicationRule // the stored rules that p may replace
	for i := 0; stored != nil && i < len(stored.Rules); i++ {
		if stored.Rules[i].Destination() == rule.Destination() {
			siblings = append(siblings, stored.Rules[i])
		}
	}
	at := slices.IndexFunc(siblings, func(o bucket.ReplicationRule) bool { return o.ID == rule.ID })
	if at < 0 {
		at = slices.IndexFunc(siblings, func(o bucket.ReplicationRule) bool { return o.Prefix == rule.Prefix })
	}
	if at >= 0 {
		siblings = siblings[at : at+1]
	}
	if len(siblings) > 0 && !p.deletes {
		rule.Deletes = !slices.ContainsFunc(siblings, func(o bucket.ReplicationRule) bool { return !o.Deletes })
	}
	if len(siblings) > 0 && !p.bandwidth {
		rule.Bandwidth = siblings[0].Bandwidth
	}
	if len(siblings) > 0 && !p.replicas {
		rule.Replicas = siblings[0].Replicas
	}
	if len(siblings) > 0 && !p.dropTags {
		rule.DropTags = siblings[0].DropTags
	}
	if len(siblings) > 0 && !p.unversioned {
		rule.UnversionedDestination = siblings[0].UnversionedDestination
	}
	return rule
}

// parseReplication reads a ReplicationConfiguration.
func parseReplication(doc *element) (role string, rules []parsedRule, err error) {
	if doc.name != "ReplicationConfiguration" {
		return "", nil, errXML
	}
	err = members(doc, readers{"Role": leafText(&role), "Rule*": func(e *element) error {
		if len(rules) == bucket.MaxReplicationRules {
			return fail("InvalidRequest", "A bucket can have at most "+strconv.Itoa(bucket.MaxReplicationRules)+" replication rules")
		}
		rule, err := parseReplicationRule(e)
		rules = append(rules, rule)
		return err
	}})
	if err != nil || len(rules) == 0 {
		return "", nil, cmp.Or(err, error(errXML))
	}
	for i := range rules {
		for j := range i {
			switch a, b := &rules[j], &rules[i]; {
			case a.ID == b.ID:
				err = invalid("ID", a.ID, "Rule Id must be unique")
			case a.Legacy != b.Legacy:
				err = fail("MalformedXML", "If one rule has a Filter, every rule must have a Filter.")
			case a.Legacy && a.Destination() != b.Destination():
				err = fail("InvalidRequest", "Rules without a Filter must have the same destination bucket.")
			case a.Legacy && (strings.HasPrefix(a.Prefix, b.Prefix) || strings.HasPrefix(b.Prefix, a.Prefix)):
				err = fail("InvalidRequest", "Found overlapping prefixes '"+a.Prefix+"' and '"+b.Prefix+"'")
			case !a.Legacy && (!a.priority || !b.priority):
				err = fail("InvalidRequest", "Priority must be specified if a configuration has several rules with a Filter.")
			case !a.Legacy && a.Priority == b.Priority:
				err = fail("InvalidRequest", "Found duplicate priority in the rules '"+a.ID+"' and '"+b.ID+"'")
			}
			if err != nil {
				return "", nil, err
			}
		}
	}
	return role, rules, nil
}

// leafText returns a parser that stores an element's text without the surrounding white space.
func leafText(to *string) func(*element) error {
	return func(e *element) error {
		if *to = e.trimmed(); !e.leaf() {
			return errXML
		}
		return nil
	}
}

// enabledStatus returns a parser for an element with a Status and, optionally, other children.
func enabledStatus(to *bool, others readers) func(*element) error {
	return func(e *element) error {
		var status string
		read := readers{"Status": leafText(&status)}
		maps.Copy(read, others)
		if err := members(e, read); err != nil {
			return err
		}
		if *to = status == "Enabled"; !*to && status != "Disabled" {
			return errXML
		}
		return nil
	}
}

func errReplicationElement(name, reason string) error {
	return fail("NotImplemented", "The replication element "+name+" is not supported: "+reason).with("Element", name)
}

func parseReplicationRule(doc *element) (p parsedRule, err error) {
	var prefix *string
	var priority *int
	var enabled, filtered, timed, versionDeletes bool
	kms := true
	option := func(to, present *bool) func(*element) error {
		return func(e *element) (err error) {
			*present = true
			*to, err = xmlBool(e)
			return err
		}
	}
	err = enabledStatus(&enabled, readers{
		"ID": leafText(&p.ID), "Priority": value(&priority, number), "Prefix": value(&prefix, plainText),
		"Filter": func(e *element) error {
			filtered = true
			return parseReplicationFilter(e, &p.ReplicationRule)
		},
		"Destination":               func(e *element) error { return parseReplicationDestination(e, &p.ReplicationRule, &timed) },
		"DeleteMarkerReplication":   enabledStatus(&p.DeleteMarkers, nil),
		"DeleteReplication":         enabledStatus(&versionDeletes, nil), // MinIO's clients always send it.
		"ExistingObjectReplication": enabledStatus(&p.Existing, nil),
		"SourceSelectionCriteria": func(e *element) error {
			return members(e, readers{
				"ReplicaModifications":   enabledStatus(&p.ReplicaModifications, nil),
				"SseKmsEncryptedObjects": enabledStatus(&kms, nil),
			})
		},
		"Deletes":                option(&p.Deletes, &p.deletes),
		"DropTags":               option(&p.DropTags, &p.dropTags),
		"UnversionedDestination": option(&p.UnversionedDestination, &p.unversioned),
		"Replicas": func(e *element) error {
			var mode string
			err := leafText(&mode)(e)
			p.SetReplicas(mode)
			p.replicas = true
			return err
		},
		"Bandwidth": func(e *element) error {
			size, err := bytesize.Parse(cmp.Or(e.trimmed(), "0"))
			if p.bandwidth, p.Bandwidth = true, int64(size); err != nil || !e.leaf() {
				return invalid("Bandwidth", e.trimmed(), "Bandwidth must be a number of bytes per second, or a size such as 50MiB")
			}
			return nil
		},
	})(doc)
	p.Disabled, p.Legacy, p.priority = !enabled, !filtered, priority != nil
	markers := doc.child("DeleteMarkerReplication") != nil
	const schema = " this version of Cross Region Replication configuration schema. " +
		"Please refer to S3 Developer Guide for more information."
	switch {
	case err != nil:
		return p, err
	case p.Remote == "" || filtered && prefix != nil || p.priority && *priority < 0:
		return p, errXML
	case utf8.RuneCountInString(p.ID) > maxRuleID:
		return p, fail("InvalidArgument", "ID length should not exceed allowed limit of 255")
	case filtered && !markers:
		return p, fail("InvalidRequest", "DeleteMarkerReplication must be specified for"+schema)
	case !filtered && markers:
		return p, fail("InvalidRequest", "DeleteMarkerReplication cannot be used for"+schema)
	case !filtered && p.priority && *priority != 0:
		return p, fail("InvalidRequest", "Priority cannot be used for"+schema)
	case enabled && versionDeletes:
		return p, errReplicationElement("DeleteReplication", "the deletion of a specific version is never replicated.")
	case enabled && timed:
		return p, errReplicationElement("ReplicationTime", "to monitor replication lag, use the replication watermark metric and its alert instead.")
	case enabled && !kms:
		return p, errReplicationElement("SseKmsEncryptedObjects", "it cannot be Disabled, because SSE-KMS objects are always replicated.")
	}
	if p.ID == "" {
		p.ID = rand.Text()
	}
	if p.priority {
		p.Priority = *priority
	}
	if p.Legacy { // As on AWS, such a rule replicates delete markers.
		p.DeleteMarkers, p.Prefix = true, *cmp.Or(prefix, new(string))
	}
	var x xmlBuf
	for i := range doc.children {
		if e := &doc.children[i]; e.name != "ID" && !slices.Contains(ownRuleElements, e.name) {
			x.copyElement(e)
		}
	}
	p.XML = string(x.b)
	return p, nil
}

func parseReplicationFilter(doc *element, r *bucket.ReplicationRule) error {
	var prefix *string
	tag := func(e *element) error {
		t, err := parseTag(e)
		if err == nil && (t.Name == "" || slices.ContainsFunc(r.Tags, func(o policy.Tag) bool { return o.Key == t.Name })) {
			return fail("InvalidRequest", "The tag keys of a filter must be unique and must not be empty.")
		}
		r.Tags = append(r.Tags, policy.Tag{Key: t.Name, Value: t.Value})
		return err
	}
	if len(doc.children) > 1 {
		return errXML
	}
	not := func(*element) error {
		return errReplicationElement("Not", "select the objects by prefix or tag instead.")
	}
	err := members(doc, readers{"Prefix": value(&prefix, plainText), "Tag": tag, "Not": not, "And": func(e *element) error {
		return members(e, readers{"Prefix": value(&prefix, plainText), "Tag*": tag, "Not": not})
	}})
	r.Prefix = *cmp.Or(prefix, new(string))
	return err
}

// parseReplicationDestination reads a Destination. It sets timed if the element requests Replication
// Time Control or its events.
func parseReplicationDestination(doc *element, r *bucket.ReplicationRule, timed *bool) error {
	var arn string
	var metrics, threshold bool
	minutes := func(e *element) error { return members(e, readers{"Minutes": value(new(*int), number)}) }
	unsupported := func(reason string) func(*element) error {
		return func(e *element) error { return errReplicationElement(e.name, reason) }
	}
	const owner = "the destination determines the owner of replicas from the credentials of the remote."
	err := members(doc, readers{
		"Bucket": leafText(&arn), "StorageClass": leafText(&r.Class),
		"Metrics": enabledStatus(&metrics, readers{"EventThreshold": func(e *element) error {
			threshold = true
			return minutes(e)
		}}),
		"ReplicationTime": enabledStatus(timed, readers{"Time": minutes}),
		"Account":         unsupported(owner), "AccessControlTranslation": unsupported(owner),
		"EncryptionConfiguration": unsupported("set the default encryption of the destination bucket instead."),
	})
	if err != nil || arn == "" {
		return cmp.Or(err, error(errXML))
	}
	*timed = *timed || metrics && threshold
	path, isARN := strings.CutPrefix(arn, bucketARN(""))
	if r.Remote, r.Bucket, _ = strings.Cut(path, "/"); !isARN || r.Remote == "" || !object.WellFormedBucketName(r.Bucket) {
		return invalid("Bucket", arn, "Invalid bucket ARN. A destination has the form arn:aws:s3:::REMOTE/BUCKET, "+
			"where REMOTE is a remote that the operator has granted to your account.")
	}
	if !object.ValidClass(r.Class) {
		return fail("InvalidStorageClass", "").with("StorageClassRequested", r.Class)
	}
	return nil
}
