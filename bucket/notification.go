package bucket

import (
	"encoding/json"
	"slices"
	"strings"
	"time"
)

// NotificationDocument is the name of the document that stores the bucket's Notification as JSON.
const NotificationDocument = "notification"

// MaxNotificationRules is the maximum number of notification rules per bucket, as on AWS.
const MaxNotificationRules = 100

// Notification is the event notification configuration of a bucket.
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/EventNotifications.html
type Notification struct {
	Rules []NotificationRule `json:"rules"`
	// Test is set until a test event has been sent to each topic and queue.
	Test *NotificationTest `json:"test,omitempty"`
}

// NotificationTest identifies the request that stored the configuration.
type NotificationTest struct {
	Time    time.Time `json:"time"`
	Request string    `json:"request"`
	Host    string    `json:"host"`
}

// NotificationRule sends certain events to one target.
type NotificationRule struct {
	ID     string              `json:"id"`
	Target string              `json:"target"` // ARN
	Events []string            `json:"events"` // AWS event names, such as s3:ObjectCreated:*
	Filter []NotificationMatch `json:"filter,omitempty"`
}

// NotificationMatch restricts a rule to keys with a given prefix or suffix.
type NotificationMatch struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// Values of NotificationMatch.Name.
const (
	PrefixMatch = "Prefix"
	SuffixMatch = "Suffix"
)

// NotificationEvents lists the event types that a rule may specify. Events of unsupported features
// (archives, Replication Time Control, tiering, lost objects) are never emitted.
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/notification-how-to-event-types-and-destinations.html
var NotificationEvents = []string{
	"s3:ObjectCreated:*", "s3:ObjectCreated:Put", "s3:ObjectCreated:Post", "s3:ObjectCreated:Copy", "s3:ObjectCreated:CompleteMultipartUpload",
	"s3:ObjectRemoved:*", "s3:ObjectRemoved:Delete", "s3:ObjectRemoved:DeleteMarkerCreated",
	"s3:LifecycleExpiration:*", "s3:LifecycleExpiration:Delete", "s3:LifecycleExpiration:DeleteMarkerCreated", "s3:LifecycleTransition",
	"s3:ObjectTagging:*", "s3:ObjectTagging:Put", "s3:ObjectTagging:Delete", "s3:ObjectAcl:Put",
	"s3:ObjectAnnotation:*", "s3:ObjectAnnotation:Put", "s3:ObjectAnnotation:Delete", "s3:ObjectRetention:Put",
	"s3:ObjectRestore:*", "s3:ObjectRestore:Post", "s3:ObjectRestore:Completed", "s3:ObjectRestore:Delete",
	"s3:Replication:*", "s3:Replication:OperationFailedReplication", "s3:Replication:OperationNotTracked", "s3:Replication:OperationMissedThreshold", "s3:Replication:OperationReplicatedAfterThreshold",
	"s3:ReducedRedundancyLostObject", "s3:IntelligentTiering",
}

// Encode returns the configuration in its stored form, as JSON.
func (n *Notification) Encode() []byte {
	document, _ := json.Marshal(n) // Marshaling strings and times cannot fail.
	return document
}

// notificationOf parses the notification configuration. It ignores a document that a newer version
// wrote in a different format.
func notificationOf(documents map[string][]byte) *Notification {
	document, ok := documents[NotificationDocument]
	if !ok {
		return nil
	}
	n := new(Notification)
	if json.Unmarshal(document, n) != nil || len(n.Rules) == 0 {
		return nil
	}
	return n
}

// Notification returns the bucket's notification configuration, or nil if it has none. The caller
// must not modify it.
func (c *Config) Notification() *Notification {
	if c == nil {
		return nil
	}
	return c.notification
}

// Asks returns the first rule that matches an event (such as ObjectCreated:Put) on a key, or nil if
// there is none.
func (n *Notification) Asks(event, key string) *NotificationRule {
	if n == nil {
		return nil
	}
	for i := range n.Rules {
		if r := &n.Rules[i]; r.matches(event, key) {
			return r
		}
	}
	return nil
}

// Matching returns the first matching rule of each target. Several rules can match only if the
// configuration has MinIO ARNs, because other rules must not overlap.
func (n *Notification) Matching(event, key string) (rules []*NotificationRule) {
	if n == nil {
		return nil
	}
	for i := range n.Rules {
		r := &n.Rules[i]
		if r.matches(event, key) && !slices.ContainsFunc(rules, func(o *NotificationRule) bool { return o.Target == r.Target }) {
			rules = append(rules, r)
		}
	}
	return rules
}

func (r *NotificationRule) matches(event, key string) bool {
	return r.selects(key) && slices.ContainsFunc(r.Events, func(asked string) bool {
		return covers(asked, "s3:"+event) || r.IsMinIO() && covers(asked, MinIOEventName(event))
	})
}

// match returns the value of the rule's prefix or suffix filter.
func (r *NotificationRule) match(name string) string {
	for _, m := range r.Filter {
		if m.Name == name {
			return m.Value
		}
	}
	return ""
}

// selects reports whether a key passes the rule's filter.
func (r *NotificationRule) selects(key string) bool {
	prefix, suffix := r.match(PrefixMatch), r.match(SuffixMatch)
	if r.IsMinIO() {
		return MatchesMinIOFilter(key, prefix, suffix)
	}
	return strings.HasPrefix(key, prefix) && strings.HasSuffix(key, suffix)
}

// covers reports whether the event pattern asked, which may end in *, includes event.
func covers(asked, event string) bool {
	kind, all := strings.CutSuffix(asked, "*")
	return asked == event || all && strings.HasPrefix(event, kind)
}

// Overlaps checks whether both rules can match the same event on the same key. If so, events names
// the two overlapping event types, one from each rule, and same reports whether the rules' key
// filters are identical. Otherwise events is "".
func (r *NotificationRule) Overlaps(o *NotificationRule) (events string, same bool) {
	prefix, suffix, others, ends := r.match(PrefixMatch), r.match(SuffixMatch), o.match(PrefixMatch), o.match(SuffixMatch)
	if !strings.HasPrefix(prefix, others) && !strings.HasPrefix(others, prefix) || !strings.HasSuffix(suffix, ends) && !strings.HasSuffix(ends, suffix) {
		return "", false
	}
	for _, a := range r.Events {
		if i := slices.IndexFunc(o.Events, func(b string) bool { return covers(a, b) || covers(b, a) }); i >= 0 {
			return a + ", " + o.Events[i], prefix == others && suffix == ends
		}
	}
	return "", false
}

// Target is the parsed ARN of a notification target.
type Target struct {
	Service string // sns, sqs or lambda
	Region  string
	Account string // account ID; empty in a MinIO ARN, which refers to the bucket owner's account
	Name    string
	Type    string // the last part of a MinIO ARN, such as kafka; empty in other ARNs
}

const maxARN = 512 // bytes

// ParseTarget parses the ARN of a topic, queue or function, or a MinIO ARN. It returns false for
// any other string.
func ParseTarget(arn string) (t Target, ok bool) {
	if strings.HasPrefix(arn, minioARNPrefix) {
		return parseMinIOTarget(arn)
	}
	part := strings.Split(arn, ":")
	if len(arn) > maxARN || len(part) < 6 || part[0] != "arn" || !strings.HasPrefix(part[1], "aws") || part[3] == "" || len(part[4]) != 12 || strings.Trim(part[4], "0123456789") != "" {
		return t, false
	}
	t = Target{Service: part[2], Region: part[3], Account: part[4], Name: part[5]}
	switch rest := part[6:]; {
	case t.Service == "lambda" && t.Name == "function" && (len(rest) == 1 || len(rest) == 2):
		// The optional last part is a version, which is ignored.
		t.Name = rest[0]
	case t.Service != "sns" && t.Service != "sqs" || len(rest) > 0:
		return t, false
	}
	return t, t.Name != ""
}

// ARN returns the target's ARN for the given service.
func (t Target) ARN(service string) string {
	if t.Type != "" {
		return minioARNPrefix + t.Region + ":" + t.Name + ":" + t.Type
	}
	name := t.Name
	if service == "lambda" {
		name = "function:" + name
	}
	return strings.Join([]string{"arn:aws", service, t.Region, t.Account, name}, ":")
}
