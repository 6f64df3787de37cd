package s3api

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/errs"
)

func TestErrorsNameTheExceededLimit(t *testing.T) {
	w := newWorld(t)
	w.want(200, "PUT", "/bucket", "", "X-Amz-Object-Ownership", "ObjectWriter")
	repeat := func(root, element string, n int) string {
		return "<" + root + ">" + strings.Repeat(element, n) + "</" + root + ">"
	}
	for _, c := range []struct{ method, target, body, want string }{
		{"POST", "?delete", repeat("Delete", "<Object><Key>k</Key></Object>", 1001), "1000 keys"},
		{"POST", "?delete", repeat("Delete", "<Object/>", maxXMLNodes), "200000 elements"},
		{"POST", "?delete", strings.Repeat("<a>", 20) + strings.Repeat("</a>", 20), "16 levels"},
		{"POST", "/k?uploadId=1", repeat("CompleteMultipartUpload", "<Part/>", 10001), "10000 parts"},
		{"PUT", "?lifecycle", repeat("LifecycleConfiguration",
			"<Rule><Filter/><Status>Enabled</Status><Expiration><Days>1</Days></Expiration></Rule>", 1001), "1000 rules"},
		{"PUT", "?cors", "<CORSConfiguration><CORSRule>" + repeat("ID", "x", 256) + "</CORSRule></CORSConfiguration>", "255 bytes"},
		{"PUT", "?logging", "<BucketLoggingStatus><LoggingEnabled><TargetBucket>bucket</TargetBucket>" +
			repeat("TargetPrefix", "x", 513) + "</LoggingEnabled></BucketLoggingStatus>", "512 bytes"},
		{"PUT", "?acl", "<AccessControlPolicy><Owner/>" + repeat("AccessControlList", "<Grant/>", 101) + "</AccessControlPolicy>", "100 grants"},
	} {
		a := w.do(c.method, "/bucket"+c.target, c.body, "Content-MD5", contentMD5(c.body))
		if a.StatusCode != 400 || !strings.Contains(a.body, "at most "+c.want) {
			t.Errorf("%s: %d %s, want 400 and %q", c.target, a.StatusCode, a.body, c.want)
		}
	}
	for _, kind := range []errs.Kind{errs.Invalid, errs.Precondition} {
		w.store.fail = func(string) error { return errs.E("x", kind, "the control plane's reason") }
		if a := w.do("GET", "/bucket/k", ""); a.StatusCode >= 500 || !strings.Contains(a.body, "s reason") {
			t.Errorf("%v: %d %s", kind, a.StatusCode, a.body)
		}
	}
	_, err := ReadLifecycle(`{"Rules":[{"Expiration":{"Days":"1"}}]}`)
	if text := errs.Public(err); strings.Contains(text, "Go struct") || !strings.Contains(text, "Days") {
		t.Errorf("a lifecycle file with a wrong type: %s", text)
	}
}

func TestReplacingAPartTooOftenIsNotRetryable(t *testing.T) {
	w := newWorld(t, func(c *Config) { c.Store = realStore(t) })
	w.want(200, "PUT", "/bucket", "")
	part := "/bucket/k?partNumber=1&uploadId=" + w.startUpload("/bucket/k")
	for range 257 {
		w.want(200, "PUT", part, "x")
	}
	if a := w.want(400, "PUT", part, "x"); !strings.Contains(a.body, "at most 256 times") {
		t.Error(a.body)
	}
}

// everyTarget is a Config.Targets in which all notification targets exist.
type everyTarget struct{}

func (everyTarget) Has(string, string) bool { return true }

// Each limit on a bucket's configuration in limits.md can be reached with rules of a realistic size.
func TestBucketConfigurationLimitsCanBeReached(t *testing.T) {
	w := newWorld(t, withGrantedRemote, func(c *Config) { c.Targets = everyTarget{} })
	w.want(200, "PUT", "/bucket", "")
	w.want(200, "PUT", "/bucket?versioning", versioningOn)
	long := func(n int) string { return strings.Repeat("x", n) }
	const tag = "<Tag><Key>department</Key><Value>research</Value></Tag>"
	for _, c := range []struct {
		resource, start, rule, end string
		n                          int
	}{
		{"replication", "<ReplicationConfiguration><Role>role</Role>", "<Rule><ID>customer-#</ID><Priority>#</Priority><Filter><And><Prefix>#/" + long(60) +
			"</Prefix>" + tag + "</And></Filter>" + ruleOn + noMarkers + "<ExistingObjectReplication>" + ruleOn + "</ExistingObjectReplication>" +
			"<SourceSelectionCriteria><ReplicaModifications>" + ruleOn + "</ReplicaModifications></SourceSelectionCriteria>" + toCopy + "</Rule>",
			"</ReplicationConfiguration>", 1000},
		{"lifecycle", "<LifecycleConfiguration>",
			"<Rule><ID>#" + long(250) + "</ID><Filter><And><Prefix>#/" + long(200) + "</Prefix>" + tag + "</And></Filter>" +
				ruleOn + "<Expiration><Days>365</Days></Expiration><NoncurrentVersionExpiration><NoncurrentDays>7</NoncurrentDays>" +
				"</NoncurrentVersionExpiration></Rule>", "</LifecycleConfiguration>", 1000},
		{"notification", "<NotificationConfiguration>", "<QueueConfiguration><Id>#" + long(250) + "</Id><Queue>arn:aws:sqs:us-east-1:123456789012:q</Queue>" +
			"<Event>s3:ObjectCreated:*</Event><Filter><S3Key><FilterRule><Name>prefix</Name><Value>#/" + long(1000) + "</Value></FilterRule></S3Key></Filter>" +
			"</QueueConfiguration>", "</NotificationConfiguration>", 100},
		{"website", "<WebsiteConfiguration><IndexDocument><Suffix>index.html</Suffix></IndexDocument><RoutingRules>", "<RoutingRule><Condition>" +
			"<KeyPrefixEquals>#" + long(1000) + "</KeyPrefixEquals></Condition><Redirect><ReplaceKeyWith>" + long(1000) + "</ReplaceKeyWith></Redirect>" +
			"</RoutingRule>", "</RoutingRules></WebsiteConfiguration>", 50},
		{"cors", "<CORSConfiguration>", "<CORSRule><ID>#" + long(250) + "</ID><AllowedOrigin>https://#.example.com</AllowedOrigin>" +
			"<AllowedMethod>GET</AllowedMethod><AllowedHeader>*</AllowedHeader></CORSRule>", "</CORSConfiguration>", 100},
		{"tagging", "<Tagging><TagSet>", "<Tag><Key>#" + strings.Repeat("語", 126) + "</Key><Value>" + strings.Repeat("語", 256) + "</Value></Tag>",
			"</TagSet></Tagging>", 50},
	} {
		var rules strings.Builder
		for i := range c.n {
			rules.WriteString(strings.ReplaceAll(c.rule, "#", fmt.Sprint(i+1)))
		}
		doc := c.start + rules.String() + c.end
		if a := w.do("PUT", "/bucket?"+c.resource, doc, "Content-MD5", contentMD5(doc)); a.StatusCode >= 300 {
			t.Errorf("%s with %d rules: %d %.500s", c.resource, c.n, a.StatusCode, a.body)
		}
	}
	w.want(204, "PUT", "/bucket?inventory&id="+long(64), inventoryDoc(long(64), "<Destination><S3BucketDestination><Bucket>arn:aws:s3:::logs</Bucket>"+
		"<Format>CSV</Format><Prefix>"+long(200)+"</Prefix></S3BucketDestination></Destination><Filter><Prefix>"+long(200)+"</Prefix></Filter>"+
		"<Schedule><Frequency>Daily</Frequency></Schedule><IncludedObjectVersions>All</IncludedObjectVersions>"+
		"<OptionalFields><Field>Size</Field><Field>LastModifiedDate</Field><Field>ETag</Field></OptionalFields>"))
	b, err := w.handler.Store.HeadBucket(t.Context(), "bucket")
	if err != nil {
		t.Fatal(err)
	}
	for name, value := range b.Config.Documents() {
		size := len(value)
		if name == bucket.InventoryDocument {
			size *= bucket.MaxInventories
		}
		if size > cluster.MaxDocument {
			t.Errorf("the %s document has %d bytes, more than the control plane accepts", name, size)
		}
	}
}
