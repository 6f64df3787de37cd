package s3api

import (
	"crypto/rand"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/object"
)

// This file handles event notification configurations. An operator creates the targets, and package
// upkeep/notify delivers the events.

// Targets provides the event notification targets.
type Targets interface {
	// Has reports whether the target named by arn exists for the account whose canonical ID is
	// owner.
	Has(arn, owner string) bool
}

// targetKinds describes each kind of notification target: its AWS service, the XML element of a
// rule, the XML element of the rule's ARN, and the name that AWS's messages use.
var targetKinds = []struct{ service, rule, arn, name string }{
	{"sns", "TopicConfiguration", "Topic", "topic"},
	{"sqs", "QueueConfiguration", "Queue", "queue"},
	{"lambda", "CloudFunctionConfiguration", "CloudFunction", "Lambda function"},
}

func (h *Handler) getBucketNotification(c *call) (*response, error) {
	x := newXML("NotificationConfiguration", 1024)
	if n := c.info.Config.Notification(); n != nil {
		for _, kind := range targetKinds {
			for i := range n.Rules {
				if t, _ := bucket.ParseTarget(n.Rules[i].Target); t.Service == kind.service {
					x.open(kind.rule)
					x.notificationRule(&n.Rules[i], kind.arn)
					x.close(kind.rule)
				}
			}
		}
	}
	x.close("NotificationConfiguration")
	return respond(x), nil
}

func (x *xmlBuf) notificationRule(r *bucket.NotificationRule, arn string) {
	x.elem("Id", r.ID)
	x.elem(arn, r.Target)
	for _, e := range r.Events {
		x.elem("Event", e)
	}
	if len(r.Filter) == 0 {
		return
	}
	x.open("Filter")
	x.open("S3Key")
	for _, m := range r.Filter {
		x.open("FilterRule")
		x.elem("Name", m.Name)
		x.elem("Value", m.Value)
		x.close("FilterRule")
	}
	x.close("S3Key")
	x.close("Filter")
}

// putBucketNotification sets the notification configuration, or removes it if the document is
// empty.
func (h *Handler) putBucketNotification(c *call) (*response, error) {
	doc, err := c.readRules()
	if err != nil {
		return nil, err
	}
	n, err := parseNotification(doc)
	if err != nil {
		return nil, err
	}
	if len(n.Rules) == 0 {
		return &response{}, c.configure(bucket.NotificationDocument, nil)
	}
	if err := rejectSilentRules(n, c.info.Config.Notification()); err != nil {
		return nil, err
	}
	if err := c.validateTargets(n); err != nil {
		return nil, err
	}
	return &response{}, c.configure(bucket.NotificationDocument, n.Encode())
}

// rejectSilentRules returns an error if n adds a rule whose events are never sent. It accepts such a
// rule if the stored configuration has it, because a client sends all rules to change one. stored may
// be nil.
func rejectSilentRules(n, stored *bucket.Notification) error {
	for _, r := range n.Rules {
		isSame := func(old bucket.NotificationRule) bool {
			return old.Target == r.Target && slices.Equal(old.Events, r.Events)
		}
		isStored := stored != nil && slices.ContainsFunc(stored.Rules, isSame)
		if bucket.AreNeverSent(r.Events) && !isStored {
			return invalid("Event", r.Events[0], "The rule for "+r.Target+" has only events that this server never sends, such as "+
				r.Events[0]+". Remove the rule, or add another event.")
		}
	}
	return nil
}

// parseNotification reads a NotificationConfiguration.
func parseNotification(doc *element) (*bucket.Notification, error) {
	n := new(bucket.Notification)
	if doc.name != "NotificationConfiguration" {
		return nil, errXML
	}
	for i := range doc.children {
		e := &doc.children[i]
		if e.name == "EventBridgeConfiguration" {
			return nil, fail("NotImplemented", "EventBridge is not supported. Specify a topic, queue or function.").with("Element", e.name)
		}
		kind := slices.IndexFunc(targetKinds, func(k struct{ service, rule, arn, name string }) bool { return k.rule == e.name })
		if kind < 0 {
			return nil, errXML
		}
		r, err := parseNotificationRule(e, targetKinds[kind].service, targetKinds[kind].arn)
		if err != nil {
			return nil, err
		}
		if n.Rules = append(n.Rules, *r); len(n.Rules) > bucket.MaxNotificationRules {
			break // checkNotification reports it.
		}
	}
	return n, checkNotification(n)
}

// maxNotificationID is the maximum length of a notification rule's ID, in bytes.
const maxNotificationID = 255

func parseNotificationRule(doc *element, service, arn string) (*bucket.NotificationRule, error) {
	r := new(bucket.NotificationRule)
	once := onceSet{}
	for i := range doc.children {
		e := &doc.children[i]
		if e.name != "Event" && !once.first(e) {
			return nil, errXML
		}
		switch e.name {
		case "Id":
			if r.ID = e.trimmed(); len(r.ID) > maxNotificationID {
				return nil, invalid("Id", r.ID[:maxNotificationID], "The ID of a notification configuration must not exceed "+strconv.Itoa(maxNotificationID)+" bytes")
			}
		case arn:
			r.Target = e.trimmed()
			if t, ok := bucket.ParseTarget(r.Target); !ok || t.Service != service {
				return nil, invalid(arn, r.Target, "The ARN could not be parsed")
			}
		case "Event":
			event := e.trimmed()
			if !slices.Contains(bucket.NotificationEvents, event) && !slices.Contains(bucket.MinIOEvents, event) {
				return nil, errEventType(event)
			}
			if !slices.Contains(r.Events, event) {
				r.Events = append(r.Events, event)
			}
		case "Filter":
			if err := parseNotificationFilter(e, r); err != nil {
				return nil, err
			}
		default:
			return nil, errXML
		}
	}
	if r.Target == "" || len(r.Events) == 0 {
		return nil, errXML
	}
	for _, event := range r.Events {
		if !r.IsMinIO() && !slices.Contains(bucket.NotificationEvents, event) {
			return nil, errEventType(event)
		}
	}
	if r.ID == "" {
		r.ID = rand.Text()
	}
	return r, nil
}

func errEventType(event string) error {
	return invalid("Event", event, "The event is not supported for notifications")
}

// maxMatch is the maximum length of a filter's prefix or suffix, in bytes.
const maxMatch = 1024

func parseNotificationFilter(doc *element, r *bucket.NotificationRule) error {
	if doc.leaf() && doc.trimmed() == "" {
		return nil
	}
	if len(doc.children) != 1 || doc.children[0].name != "S3Key" {
		return errXML
	}
	for i := range doc.children[0].children {
		rule := &doc.children[0].children[i]
		if rule.name != "FilterRule" || len(rule.children) != 2 || rule.children[0].name == rule.children[1].name {
			return errXML
		}
		var m bucket.NotificationMatch
		for j := range rule.children {
			switch e := &rule.children[j]; e.name {
			case "Name":
				m.Name = e.trimmed()
			case "Value":
				m.Value = e.text
			default:
				return errXML
			}
		}
		switch strings.ToLower(m.Name) {
		case "prefix":
			m.Name = bucket.PrefixMatch
		case "suffix":
			m.Name = bucket.SuffixMatch
		default:
			return invalid("FilterRule.Name", m.Name, "filter rule name must be either prefix or suffix")
		}
		if slices.ContainsFunc(r.Filter, func(o bucket.NotificationMatch) bool { return o.Name == m.Name }) {
			return invalid("FilterRule.Name", strings.ToLower(m.Name), "Cannot specify more than one "+strings.ToLower(m.Name)+" rule in a filter.")
		}
		if len(m.Value) > maxMatch {
			return fail("InvalidArgument", "The value of a filter rule must not exceed "+strconv.Itoa(maxMatch)+" bytes")
		}
		r.Filter = append(r.Filter, m)
	}
	return nil
}

// checkNotification rejects conflicting rules.
func checkNotification(n *bucket.Notification) error {
	if len(n.Rules) > bucket.MaxNotificationRules {
		return fail("InvalidArgument", "A bucket can have up to "+strconv.Itoa(bucket.MaxNotificationRules)+" notification configurations")
	}
	for i := range n.Rules {
		for j := range i {
			a, b := &n.Rules[j], &n.Rules[i]
			if a.ID == b.ID {
				return fail("InvalidArgument", "Same ID used for multiple configurations. IDs must be unique")
			}
			switch events, same := a.Overlaps(b); {
			case a.IsMinIO() || b.IsMinIO(): // MinIO allows overlapping rules.
			case same:
				return invalid("Event", events, "Configurations overlap. Configurations on the same bucket cannot share a common event type.")
			case events != "":
				return fail("InvalidArgument", "Configuration is ambiguously defined. Cannot have overlapping suffixes in two rules if the prefixes are overlapping for the same event type.").
					with("ArgumentName", "FilterRule")
			}
		}
	}
	return nil
}

// validateTargets rejects targets that the bucket's owner does not have, and requests a test event
// for the new configuration.
func (c *call) validateTargets(n *bucket.Notification) error {
	if c.h.Targets == nil {
		return fail("NotImplemented", "This endpoint does not support notification targets.")
	}
	region := c.h.regionOf(&c.info)
	for i := range n.Rules {
		target, _ := bucket.ParseTarget(n.Rules[i].Target)
		if !n.Rules[i].IsMinIO() && target.Region != region { // MinIO ignores the region.
			return fail("InvalidArgument", "The notification destination service region is not valid for the bucket location constraint")
		}
	}
	if c.r.Header.Get("X-Amz-Skip-Destination-Validation") == "true" {
		return nil
	}
	refused, missing := fail("InvalidArgument", "Unable to validate the following destination configurations"), 0
	for i := range n.Rules {
		arn := n.Rules[i].Target
		if c.h.Targets.Has(arn, c.info.Owner) {
			continue
		}
		missing++
		t, _ := bucket.ParseTarget(arn)
		for _, kind := range targetKinds {
			if kind.service == t.Service {
				number := strconv.Itoa(missing)
				refused.with("ArgumentName"+number, arn).with("ArgumentValue"+number, "The destination "+kind.name+" does not exist")
			}
		}
	}
	if missing > 0 {
		return refused
	}
	n.Test = &bucket.NotificationTest{Time: c.rec.Start.UTC(), Request: c.rec.RequestID, Host: c.h.hostID}
	return nil
}

// attachEventContext adds the request's details to the context for event notifications, if the
// bucket has any configured.
func (c *call) attachEventContext() {
	if c.r.Method == http.MethodGet || c.r.Method == http.MethodHead || c.info.Config.Notification() == nil && !c.hasListeners() {
		return
	}
	scheme := "http://"
	if c.r.TLS != nil {
		scheme = "https://"
	}
	c.ctx = object.ByRequest(c.ctx, &object.Request{Principal: PrincipalID(&c.auth.Identity), Address: c.rec.ClientAddr, ID: c.rec.RequestID, Host: c.h.hostID,
		Region: c.h.regionOf(&c.info), Form: c.form != nil, UserAgent: c.rec.UserAgent[:min(len(c.rec.UserAgent), 256)],
		AccessKey: c.auth.Identity.AccessKeyID, Endpoint: scheme + c.r.Host})
}

// PrincipalID returns the caller's principalId for event records.
func PrincipalID(id *auth.Identity) string {
	switch {
	case id.Anonymous:
		return "AWS:Anonymous"
	case id.UniqueID == "":
		return id.AccountID
	case id.Session != nil && id.Session.Name != "":
		return "AWS:" + id.UniqueID + ":" + id.Session.Name
	}
	return "AWS:" + id.UniqueID
}
