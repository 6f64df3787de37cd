package s3api

import (
	"strings"
	"testing"

	"github.com/ostraka/ostraka/bucket"
)

// someTargets is a set of notification targets that are available to every account.
type someTargets map[string]bool

func (t someTargets) Has(arn, _ string) bool {
	is, _ := bucket.ParseTarget(arn)
	return t[is.Name]
}

const (
	topicARN    = "arn:aws:sns:us-east-1:123456789012:here"
	queueARN    = "arn:aws:sqs:us-east-1:123456789012:here"
	functionARN = "arn:aws:lambda:us-east-1:123456789012:function:here"
)

func notificationDoc(inner string) string {
	return "<NotificationConfiguration>" + inner + "</NotificationConfiguration>"
}

func matching(rules ...string) string {
	text := ""
	for _, r := range rules {
		name, value, _ := strings.Cut(r, "=")
		text += "<FilterRule><Name>" + name + "</Name><Value>" + value + "</Value></FilterRule>"
	}
	return "<Filter><S3Key>" + text + "</S3Key></Filter>"
}

func topic(id, event, filter string) string {
	return "<TopicConfiguration><Id>" + id + "</Id><Topic>" + topicARN + "</Topic><Event>" + event + "</Event>" + filter + "</TopicConfiguration>"
}

func TestInvalidNotificationConfigurationsAreRejected(t *testing.T) {
	w := newWorld(t, func(c *Config) { c.Targets = someTargets{"here": true} })
	w.want(200, "PUT", "/bucket", "")
	const created, put = "s3:ObjectCreated:*", "s3:ObjectCreated:Put"
	gone := strings.ReplaceAll(topic("a", created, ""), ":here", ":gone")
	for _, c := range []struct{ name, doc, code, says string }{
		{"not the document", "<Notifications/>", "MalformedXML", ""},
		{"no target", notificationDoc("<TopicConfiguration><Event>" + put + "</Event></TopicConfiguration>"), "MalformedXML", ""},
		{"no event", notificationDoc("<TopicConfiguration><Topic>" + topicARN + "</Topic></TopicConfiguration>"), "MalformedXML", ""},
		{"an unknown element", notificationDoc("<StreamConfiguration/>"), "MalformedXML", ""},
		{"EventBridge", notificationDoc("<EventBridgeConfiguration/>"), "NotImplemented", "EventBridge"},
		{"no ARN", notificationDoc(strings.ReplaceAll(topic("a", created, ""), topicARN, "here")), "InvalidArgument", "The ARN could not be parsed"},
		{"a queue as a topic", notificationDoc(strings.ReplaceAll(topic("a", created, ""), topicARN, queueARN)), "InvalidArgument", "<ArgumentName>Topic</ArgumentName>"},
		{"an unknown event", notificationDoc(topic("a", "s3:ObjectRead:*", "")), "InvalidArgument", "The event is not supported for notifications"},
		{"a filter by something else", notificationDoc(topic("a", created, matching("size=7"))), "InvalidArgument", "filter rule name must be either prefix or suffix"},
		{"an id without end", notificationDoc(topic(strings.Repeat("x", 300), created, "")), "InvalidArgument", "must not exceed 255"},
		{"two prefixes", notificationDoc(topic("a", created, matching("prefix=a", "Prefix=b"))), "InvalidArgument", "more than one prefix"},
		{"a filter without a value", notificationDoc(topic("a", created, "<Filter><S3Key><FilterRule><Name>prefix</Name></FilterRule></S3Key></Filter>")), "MalformedXML", ""},
		{"another region", notificationDoc(strings.ReplaceAll(topic("a", created, ""), "us-east-1", "eu-west-1")), "InvalidArgument", "region is not valid"},
		{"a missing target", notificationDoc(gone), "InvalidArgument", "<ArgumentValue1>The destination topic does not exist</ArgumentValue1>"},
		{"the same events twice", notificationDoc(topic("a", created, "") + topic("b", put, "")),
			"InvalidArgument",
			"<ArgumentName>Event</ArgumentName><ArgumentValue>s3:ObjectCreated:*, s3:ObjectCreated:Put</ArgumentValue>"},
		{"one id twice", notificationDoc(topic("a", created, "") + topic("a", "s3:ObjectAcl:Put", "")), "InvalidArgument", "IDs must be unique"},
		{"prefixes and suffixes that overlap",
			notificationDoc(topic("a", created, matching("prefix=im", "suffix=.jpg")) +
				topic("b", put, matching("prefix=images/"))), "InvalidArgument",
			"<ArgumentName>FilterRule</ArgumentName>"},
	} {
		if a := w.do("PUT", "/bucket?notification", c.doc); a.code() != c.code || !strings.Contains(a.body, c.says) {
			t.Errorf("%s: %s, want %s and %q", c.name, a.body, c.code, c.says)
		}
	}
	if a := w.want(200, "GET", "/bucket?notification", ""); strings.Contains(a.body, "Configuration>") && strings.Contains(a.body, "<Id>") {
		t.Errorf("a rejected configuration was stored: %s", a.body)
	}
	w.want(200, "PUT", "/bucket?notification", notificationDoc(gone), "X-Amz-Skip-Destination-Validation", "true")
}

func TestMinIORuleNeedsAnEventThatIsSent(t *testing.T) {
	w := newWorld(t, func(c *Config) { c.Targets = someTargets{"here": true} })
	w.want(200, "PUT", "/bucket", "")
	for events, want := range map[string]int{
		"s3:ObjectAccessed:*":                           400,
		"s3:ObjectAccessed:Get s3:Scanner:ManyVersions": 400,
		"s3:ObjectRemoved:NoOP":                         200,
		// These are the defaults of `mc event add`.
		"s3:ObjectCreated:* s3:ObjectRemoved:* s3:ObjectAccessed:*": 200,
	} {
		rule := "<QueueConfiguration><Queue>arn:minio:sqs::here:webhook</Queue><Event>" +
			strings.ReplaceAll(events, " ", "</Event><Event>") + "</Event></QueueConfiguration>"
		a := w.want(want, "PUT", "/bucket?notification", notificationDoc(rule), "X-Amz-Skip-Destination-Validation", "true")
		if want == 400 && !strings.Contains(a.body, "never sends") {
			t.Errorf("%s: got %s, want the reason", events, a.body)
		}
	}
}

func TestStoredRuleWithUnsentEventsDoesNotBlockAChange(t *testing.T) {
	reads := bucket.NotificationRule{Target: "arn:minio:sqs::reads:webhook", Events: []string{"s3:ObjectAccessed:*"}}
	writes := bucket.NotificationRule{Target: "arn:minio:sqs::writes:webhook", Events: []string{"s3:ObjectCreated:*"}}
	otherReads := bucket.NotificationRule{Target: writes.Target, Events: reads.Events}
	stored := &bucket.Notification{Rules: []bucket.NotificationRule{reads}}

	if err := rejectSilentRules(&bucket.Notification{Rules: []bucket.NotificationRule{reads, writes}}, stored); err != nil {
		t.Errorf("adding a rule for writes: got %v, want no error", err)
	}
	if err := rejectSilentRules(&bucket.Notification{Rules: []bucket.NotificationRule{reads, otherReads}}, stored); err == nil {
		t.Error("adding a rule for reads: got no error, want one")
	}
}

func TestNotificationConfigurationRoundTrip(t *testing.T) {
	w := newWorld(t, func(c *Config) { c.Targets = someTargets{"here": true} })
	w.want(200, "PUT", "/bucket", "")
	doc := notificationDoc(topic("a", "s3:ObjectCreated:*", matching("prefix=img/", "suffix=.jpg")) + topic("b", "s3:ObjectCreated:*", matching("prefix=img/", "suffix=.png")) +
		"<QueueConfiguration><Id>c</Id><Queue>" + queueARN + "</Queue><Event>s3:ObjectRemoved:*</Event><Event>s3:ObjectTagging:Put</Event></QueueConfiguration>" +
		"<CloudFunctionConfiguration><Id>d</Id><CloudFunction>" + functionARN + "</CloudFunction><Event>s3:Replication:*</Event></CloudFunctionConfiguration>")
	w.want(200, "PUT", "/bucket?notification", doc)
	want := strings.NewReplacer("<Name>prefix", "<Name>Prefix", "<Name>suffix", "<Name>Suffix").Replace(strings.TrimPrefix(doc, "<NotificationConfiguration>"))
	if a := w.want(200, "GET", "/bucket?notification", ""); !strings.HasSuffix(a.body, want) {
		t.Errorf("got %s\nwant %s", a.body, want)
	}
	w.want(200, "PUT", "/bucket?notification", notificationDoc(""))
	if a := w.want(200, "GET", "/bucket?notification", ""); strings.Contains(a.body, "<Id>") {
		t.Errorf("after an empty document: %s", a.body)
	}
}
