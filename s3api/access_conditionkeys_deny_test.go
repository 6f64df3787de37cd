package s3api

import (
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/policy"
)

// absentS3Keys lists the condition keys of features that are not implemented, so these keys are
// never set. When you implement such a feature, move its keys to the table below.
var absentS3Keys = strings.Fields(`
s3:AccessPointNetworkOrigin s3:AccessPointTag/ s3:DataAccessPointAccount s3:DataAccessPointArn
s3:AccessGrantScope s3:AccessGrantsInstanceArn s3:AccessGrantsLocationScope
s3:ExistingJobOperation s3:ExistingJobPriority s3:JobSuspendedCause s3:RequestJobOperation s3:RequestJobPriority
s3:deliverySourceArn s3:logType s3:resourceArnBeingAuthorized s3:destinationRegion s3:isReplicationPauseRequest
s3:object-lock-event-hold s3:object-lock-event-hold-duration-days`)

// The global keys that do not depend on the service are tested in auth/iam/api.
func TestEveryS3ConditionKeyCanDenyARequest(t *testing.T) {
	d := new(asUser)
	w := newWorld(t, withPeople(people{}), func(c *Config) { c.Decider, c.Store = d, realStore(t) })
	w.server.Close()
	w.server = httptest.NewTLSServer(w.handler)
	w.client = w.server.Client()
	w.want(200, "PUT", "/bucket", "", "X-Amz-Object-Ownership", "ObjectWriter", "X-Amz-Bucket-Object-Lock-Enabled", "true")
	w.want(204, "PUT", "/bucket?tagging", tagDoc("team", "a"), "Content-Md5", contentMD5(tagDoc("team", "a")))
	w.want(200, "PUT", "/bucket?abac", "<AbacStatus><Status>Enabled</Status></AbacStatus>")
	version := w.want(200, "PUT", "/bucket/k", "x", "X-Amz-Tagging", "team=a").Header.Get("X-Amz-Version-Id")

	type request func() *answer
	do := func(method, target, body string, headers ...string) request {
		return func() *answer { return w.do(method, target, body, headers...) }
	}
	presigned := func() *answer {
		keys := auth.Credentials{AccessKeyID: testKey, Secret: testSecret}
		url, err := auth.Presign(w.request("GET", "/bucket/k", ""), keys, "us-east-1", "s3", time.Hour, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		return w.send(w.request("GET", strings.TrimPrefix(url, w.server.URL), ""))
	}
	get, list := do("GET", "/bucket/k", "", "User-Agent", "tool", "Referer", "page"), do("GET", "/bucket?prefix=p&delimiter=/&max-keys=7", "")
	annotations := do("GET", "/bucket/k?annotation&annotation-prefix=p&max-annotation-results=7", "")
	tagged := do("PUT", "/bucket/l", "", "X-Amz-Tagging", "team=b")
	create := do("PUT", "/new", "<CreateBucketConfiguration><LocationConstraint>eu-west-1</LocationConstraint>"+
		"<Tags><Tag><Key>team</Key><Value>c</Value></Tag></Tags></CreateBucketConfiguration>",
		"X-Amz-Object-Ownership", "ObjectWriter", "X-Amz-Bucket-Namespace", "global")
	inventory := do("PUT", "/bucket?inventory&id=i", inventoryDoc("i", "<IncludedObjectVersions>All</IncludedObjectVersions>"+
		"<Schedule><Frequency>Daily</Frequency></Schedule><OptionalFields><Field>Size</Field><Field>ETag</Field></OptionalFields>"+
		"<Destination><S3BucketDestination><Bucket>arn:aws:s3:::logs</Bucket><Format>CSV</Format></S3BucketDestination></Destination>"))
	until := time.Now().Add(36 * time.Hour).UTC().Format(time.RFC3339)
	locked := do("PUT", "/bucket/l", "", lockModeHeader, "GOVERNANCE", lockDateHeader, until, lockHoldHeader, "ON")
	type row struct {
		key, value string // The value is a pattern.
		send       request
	}
	rows := []row{
		{"aws:SecureTransport", "true", get}, {"aws:SourceIp", "127.0.0.1", get}, {"aws:UserAgent", "tool", get}, {"aws:Referer", "page", get},
		{"aws:CurrentTime", "2*Z", get}, {"aws:EpochTime", "??????????", get}, {"aws:RequestedRegion", "us-east-1", get},
		{"aws:ResourceTag/team", "a", get}, {"aws:RequestTag/team", "c", create}, {"aws:TagKeys", "team", create},
		{"s3:authType", "REST-HEADER", get}, {"s3:signatureversion", "AWS4-HMAC-SHA256", get}, {"s3:signatureAge", "?*", presigned},
		{"s3:TlsVersion", "1.3", get}, {"s3:ResourceAccount", testAccount[:12], get},
		{"s3:x-amz-content-sha256", auth.HashPayload(nil), get}, {"s3:x-amz-content-sha256", auth.UnsignedPayload, presigned},
		{"s3:BucketTag/team", "a", get}, {"s3:ResourceTag/team", "a", get}, {"s3:ExistingObjectTag/team", "a", get},
		{"s3:RequestObjectTag/team", "b", tagged}, {"s3:RequestObjectTagKeys", "team", tagged}, {"s3:ObjectCreationOperation", "true", tagged},
		{"s3:prefix", "p", list}, {"s3:delimiter", "/", list}, {"s3:max-keys", "7", list},
		{"s3:annotation-prefix", "p", annotations}, {"s3:max-annotation-results", "7", annotations},
		{"s3:VersionId", version, do("GET", "/bucket/k?versionId="+version, "")},
		{"s3:locationconstraint", "eu-west-1", create}, {"s3:x-amz-object-ownership", "ObjectWriter", create},
		{"s3:x-amz-bucket-namespace", "global", create}, {"s3:InventoryAccessibleOptionalFields", "ETag", inventory},
		{"s3:object-lock-mode", "GOVERNANCE", locked}, {"s3:object-lock-retain-until-date", until, locked},
		{"s3:object-lock-remaining-retention-days", "2", locked}, {"s3:object-lock-legal-hold", "ON", locked},
		{"s3:x-amz-object-if-match", "e", do("DELETE", "/bucket/k?annotation&annotationName=n", "", "X-Amz-Object-If-Match", "e")},
		{"s3:" + annotationDirective, "COPY", do("PUT", "/bucket/l?"+annotationDirective+"=COPY", "", "X-Amz-Copy-Source", "bucket/k")},
	}
	for header, value := range map[string]string{"x-amz-copy-source": "bucket/k", "x-amz-metadata-directive": "COPY", annotationDirective: "COPY"} {
		rows = append(rows, row{"s3:" + header, value, do("PUT", "/bucket/l", "", "X-Amz-Copy-Source", "bucket/k", header, value)})
	}
	grantee := "id=" + otherAccount
	for header, value := range map[string]string{
		"if-match": "e", "if-none-match": "*", "x-amz-acl": "private", "x-amz-storage-class": "STANDARD", "x-amz-website-redirect-location": "/r",
		"x-amz-grant-read": grantee, "x-amz-grant-write": grantee, "x-amz-grant-read-acp": grantee, "x-amz-grant-write-acp": grantee,
		"x-amz-grant-full-control": grantee, "x-amz-server-side-encryption": "AES256", "x-amz-server-side-encryption-aws-kms-key-id": "key",
		"x-amz-server-side-encryption-customer-algorithm": "AES256",
	} {
		rows = append(rows, row{"s3:" + header, value, do("PUT", "/bucket/l", "", header, value)})
	}

	tested := slices.Clone(absentS3Keys)
	for _, r := range rows {
		tested = append(tested, strings.TrimSuffix(r.key, "team"))
		for value, denied := range map[string]bool{r.value: true, "other": false} {
			d.user = &policy.Principal{Identity: identityPolicy(t, `"Effect":"Allow","Action":"*","Resource":"*"`,
				fmt.Sprintf(`"Effect":"Deny","Action":"*","Resource":"*","Condition":{"StringLike":{%q:%q}}`, r.key, value))}
			if a := r.send(); (a.StatusCode == 403) != denied {
				t.Errorf("with a Deny if %s is %s: got %d %s", r.key, value, a.StatusCode, a.body)
			}
		}
	}
	for _, key := range policy.ConditionKeys() {
		if strings.HasPrefix(key, "s3:") && !slices.Contains(tested, key) {
			t.Errorf("policies accept %s, but no test shows that it can deny a request", key)
		}
	}
}

func TestServiceConditionKeysCanDenyADelivery(t *testing.T) {
	w := newWorld(t, withPeople(people{}))
	w.want(200, "PUT", "/bucket", "")
	source, err := w.store.HeadBucket(t.Context(), "bucket")
	if err != nil {
		t.Fatal(err)
	}
	const statement = `"Principal":{"Service":"` + auth.LogDelivery + `"},"Action":"s3:PutObject","Resource":"arn:aws:s3:::bucket/*"`
	for key, value := range map[string]string{
		"aws:SourceArn": "arn:aws:s3:::bucket", "aws:SourceAccount": testAccount[:12],
		"aws:PrincipalServiceName": auth.LogDelivery, "aws:PrincipalServiceNamesList": auth.LogDelivery,
	} {
		for value, denied := range map[string]bool{value: true, "other": false} {
			w.want(204, "PUT", "/bucket?policy", policyDoc(`"Effect":"Allow",`+statement,
				fmt.Sprintf(`"Effect":"Deny",%s,"Condition":{"StringEquals":{%q:%q}}`, statement, key, value)))
			_, err := w.handler.MayDeliver(t.Context(), &Delivery{Service: auth.LogDelivery, Source: &source, Target: "bucket", Key: "k"})
			if (err != nil) != denied {
				t.Errorf("with a Deny if %s is %s: got %v", key, value, err)
			}
		}
	}
}
