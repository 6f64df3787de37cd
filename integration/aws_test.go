package integration

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
)

// signed sends a signed request without a body and returns the raw response.
func (s *server) signed(t *testing.T, method, path string, headers ...string) (*http.Response, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, s.url()+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	const empty = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
	req.Header.Set("X-Amz-Content-Sha256", empty)
	if err := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true }).
		SignHTTP(t.Context(), aws.Credentials{AccessKeyID: accessKey, SecretAccessKey: secretKey}, req, empty, "s3", "us-east-1", time.Now()); err != nil {
		t.Fatal(err)
	}
	return answer(t, s.client, req)
}

// Read-only tools request every bucket configuration, and fail on a response that differs from
// AWS's.
func awsAbsent(t *testing.T, s *server) {
	c, bucket := s.s3(), s.bucket(t, "absent")
	put(t, c, bucket, "k", []byte("x"))
	for query, want := range map[string]string{
		"policy": "404 NoSuchBucketPolicy", "policyStatus": "404 NoSuchBucketPolicy", "cors": "404 NoSuchCORSConfiguration",
		"lifecycle": "404 NoSuchLifecycleConfiguration", "tagging": "404 NoSuchTagSet", "website": "404 NoSuchWebsiteConfiguration",
		"replication": "404 ReplicationConfigurationNotFoundError", "encryption": "404 ServerSideEncryptionConfigurationNotFoundError",
		"object-lock": "404 ObjectLockConfigurationNotFoundError", "metrics&id=a": "404 NoSuchConfiguration", "inventory&id=a": "404 NoSuchConfiguration",
		"analytics&id=a": "404 NoSuchConfiguration", "intelligent-tiering&id=a": "404 NoSuchConfiguration",
		"metrics": "200 <IsTruncated>false", "inventory": "200 <IsTruncated>false", "analytics": "200 <IsTruncated>false", "intelligent-tiering": "200 <IsTruncated>false",
		"accelerate": "200 <AccelerateConfiguration", "logging": "200 <BucketLoggingStatus", "notification": "200 <NotificationConfiguration",
		"requestPayment": "200 <Payer>BucketOwner<", "ownershipControls": "200 BucketOwnerEnforced", "publicAccessBlock": "200 <RestrictPublicBuckets>true<",
		"acl": "200 FULL_CONTROL", "metadataConfiguration": "404 MetadataConfigurationNotFound", "abac": "200 Disabled",
	} {
		resp, body := s.signed(t, "GET", "/"+bucket+"?"+query)
		code, text, _ := strings.Cut(want, " ")
		if fmt.Sprint(resp.StatusCode) != code || !strings.Contains(body, text) {
			t.Errorf("GET ?%s: %d %s, want %s", query, resp.StatusCode, body, want)
		}
		if v := resp.Header.Get("X-Amz-Server-Side-Encryption"); v != "" {
			t.Errorf("GET ?%s has the encryption header %s, want none", query, v)
		}
	}
	for _, query := range []string{"policy", "cors", "lifecycle", "tagging", "website", "replication", "encryption"} {
		if resp, body := s.signed(t, "DELETE", "/"+bucket+"?"+query); resp.StatusCode != 204 {
			t.Errorf("DELETE ?%s: %d %s", query, resp.StatusCode, body)
		}
	}
	if resp, body := s.signed(t, "GET", "/"+bucket+"/k?acl"); resp.StatusCode != 200 || !strings.Contains(body, "FULL_CONTROL") {
		t.Errorf("ACL of an object: %d %s", resp.StatusCode, body)
	}
}

// Listings and HEAD report the same time, and a conditional header may use any time zone.
func awsTimes(t *testing.T, s *server) {
	c, bucket := s.s3(), s.bucket(t, "times")
	put(t, c, bucket, "k", []byte("x"))
	head, err := c.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: &bucket, Key: aws.String("k")})
	if err != nil {
		t.Fatal(err)
	}
	list, err := c.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: &bucket})
	if err != nil || len(list.Contents) != 1 || !list.Contents[0].LastModified.Equal(*head.LastModified) {
		t.Errorf("the listing has the modification time %v, and HEAD has %v: %v", list.Contents[0].LastModified, head.LastModified, err)
	}
	old := head.LastModified.Add(-24 * time.Hour)
	for zone, east := range map[string]time.Duration{"GMT": 0, "UTC": 0, "PST": -8, "+0100": 1} {
		date := old.Add(east*time.Hour).Format("Mon, 02 Jan 2006 15:04:05 ") + zone
		if resp, _ := s.signed(t, "GET", "/"+bucket+"/k", "If-Unmodified-Since", date); resp.StatusCode != 412 {
			t.Errorf("If-Unmodified-Since: %s: %d, want 412", date, resp.StatusCode)
		}
	}
	if resp, _ := s.signed(t, "GET", "/"+bucket+"/k", "If-Modified-Since", time.Now().UTC().Add(24*time.Hour).Format(http.TimeFormat)); resp.StatusCode != 200 {
		t.Errorf("a condition dated in the future: %d, want 200", resp.StatusCode)
	}
}

// A marker inside a common prefix skips that whole prefix.
func awsMarkers(t *testing.T, s *server) {
	c, bucket := s.s3(), s.bucket(t, "markers")
	for _, key := range []string{"d/a/1", "d/a/2", "d/b"} {
		put(t, c, bucket, key, []byte("x"))
		if _, err := c.CreateMultipartUpload(t.Context(), &s3.CreateMultipartUploadInput{Bucket: &bucket, Key: &key}); err != nil {
			t.Fatal(err)
		}
	}
	for _, query := range []string{"marker", "versions&key-marker", "uploads&key-marker"} {
		_, body := s.signed(t, "GET", "/"+bucket+"?prefix=d%2F&delimiter=%2F&"+query+"=d%2Fa%2F1")
		if strings.Contains(body, "<CommonPrefixes>") || !strings.Contains(body, "<Key>d/b</Key>") {
			t.Errorf("?%s: %s", query, body)
		}
	}
	_, body := s.signed(t, "GET", "/"+bucket+"?uploads")
	if !strings.Contains(body, "<NextKeyMarker>d/b</NextKeyMarker>") {
		t.Errorf("a complete listing of uploads has no NextKeyMarker: %s", body)
	}
}

// A condition on CompleteMultipartUpload covers the whole time since the upload was created.
func awsCompletions(t *testing.T, s *server) {
	c, bucket := s.s3(), s.bucket(t, "completions")
	type change func(key string) (etag *string)
	write := func(text string) change {
		return func(key string) *string { return put(t, c, bucket, key, []byte(text)).ETag }
	}
	remove := func(key string) *string {
		if _, err := c.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: &bucket, Key: &key}); err != nil {
			t.Fatal(err)
		}
		return nil
	}
	nothing := func(string) *string { return nil }
	for i, x := range []struct {
		name           string
		before, during change
		// required ETag: "before" or "during"; if empty, the object must not exist
		match  string
		code   string
		status int
	}{
		{"written meanwhile", nothing, write("a"), "", "PreconditionFailed", 412},
		{"deleted meanwhile", write("a"), remove, "", "ConditionalRequestConflict", 409},
		{"the previous ETag", write("a"), write("b"), "before", "PreconditionFailed", 412},
		{"the ETag of a write that came between", write("a"), write("b"), "during", "ConditionalRequestConflict", 409},
		{"deleted, and If-Match", write("a"), remove, "before", "NoSuchKey", 404},
		{"nothing came", write("a"), nothing, "before", "", 0},
	} {
		key := fmt.Sprint(i)
		etags := map[string]*string{"before": x.before(key)}
		up, err := c.CreateMultipartUpload(t.Context(), &s3.CreateMultipartUploadInput{Bucket: &bucket, Key: &key})
		if err != nil {
			t.Fatal(err)
		}
		part, err := c.UploadPart(t.Context(), &s3.UploadPartInput{Bucket: &bucket, Key: &key, UploadId: up.UploadId, PartNumber: aws.Int32(1), Body: strings.NewReader("part")})
		if err != nil {
			t.Fatal(err)
		}
		etags["during"] = x.during(key)
		in := &s3.CompleteMultipartUploadInput{Bucket: &bucket, Key: &key, UploadId: up.UploadId,
			MultipartUpload: &types.CompletedMultipartUpload{Parts: []types.CompletedPart{{PartNumber: aws.Int32(1), ETag: part.ETag, ChecksumCRC32: part.ChecksumCRC32}}}}
		if in.IfMatch = etags[x.match]; x.match == "" {
			in.IfNoneMatch = aws.String("*")
		}
		switch _, err = c.CompleteMultipartUpload(t.Context(), in); {
		case x.code != "":
			wants(t, x.name, err, x.code, x.status)
		case err != nil:
			t.Errorf("%s: %v", x.name, err)
		}
	}
}

// The client's region stands in for AWS's regional endpoint. Putting a bucket's default
// configuration succeeds.
func awsNewBuckets(t *testing.T, s *server) {
	for i, x := range []struct{ client, constraint, code, region string }{
		{"us-east-1", "", "", "us-east-1"},
		{"eu-central-1", "", "", "us-east-1"},
		{"eu-central-1", "eu-central-1", "", "eu-central-1"},
		{"us-east-1", "EU", "", "eu-west-1"},
		{"us-east-1", "eu-centrall", "InvalidLocationConstraint", ""},
		{"us-west-2", "eu-central-1", "IllegalLocationConstraintException", ""},
	} {
		c := s.s3(func(o *s3.Options) { o.Region = x.client })
		in := &s3.CreateBucketInput{Bucket: aws.String(fmt.Sprint("region-", i))}
		if x.constraint != "" {
			in.CreateBucketConfiguration = &types.CreateBucketConfiguration{LocationConstraint: types.BucketLocationConstraint(x.constraint)}
		}
		_, err := c.CreateBucket(t.Context(), in)
		if x.code != "" {
			wants(t, x.client+" requests the region "+x.constraint, err, x.code, 400)
			continue
		}
		if err != nil {
			t.Errorf("%s requests the region %q: %v", x.client, x.constraint, err)
			continue
		}
		if head, err := c.HeadBucket(t.Context(), &s3.HeadBucketInput{Bucket: in.Bucket}); err != nil || *head.BucketRegion != x.region {
			t.Errorf("%s requests the region %q: got %v %v, want %s", x.client, x.constraint, head, err, x.region)
		}
	}
	c, bucket := s.s3(), aws.String("region-0")
	if _, err := c.PutBucketOwnershipControls(t.Context(), &s3.PutBucketOwnershipControlsInput{Bucket: bucket,
		OwnershipControls: &types.OwnershipControls{Rules: []types.OwnershipControlsRule{{ObjectOwnership: types.ObjectOwnershipBucketOwnerEnforced}}}}); err != nil {
		t.Errorf("setting the bucket's current ownership again: %v", err)
	}
	yes := aws.Bool(true)
	if _, err := c.PutPublicAccessBlock(t.Context(), &s3.PutPublicAccessBlockInput{Bucket: bucket, PublicAccessBlockConfiguration: &types.PublicAccessBlockConfiguration{
		BlockPublicAcls: yes, BlockPublicPolicy: yes, IgnorePublicAcls: yes, RestrictPublicBuckets: yes}}); err != nil {
		t.Errorf("setting the current public access block again: %v", err)
	}
	_, err := c.PutBucketAcl(t.Context(), &s3.PutBucketAclInput{Bucket: bucket, ACL: types.BucketCannedACLPublicRead})
	wants(t, "an ACL", err, "AccessControlListNotSupported", 400)
}

func TestResponsesMatchAWS(t *testing.T) {
	t.Parallel()
	s := start(t, 1)
	t.Run("absent configurations", func(t *testing.T) { awsAbsent(t, s) })
	t.Run("times", func(t *testing.T) { awsTimes(t, s) })
	t.Run("markers", func(t *testing.T) { awsMarkers(t, s) })
	t.Run("new buckets", func(t *testing.T) { awsNewBuckets(t, s) })
	t.Run("conditional completions", func(t *testing.T) { awsCompletions(t, s) })
}

// The storage class is stored and returned, archive classes are reported as a directly readable
// class, and the operator chooses the erasure profile of each class.
func TestStorageClassesHaveProfilesOfTheirOwn(t *testing.T) {
	t.Parallel()
	s := start(t, 4, "--class-profile", "STANDARD_IA=1+3, glacier=2+1")
	c, bucket := s.s3(), s.bucket(t, "classes")
	check := func(class, shown, profile string) {
		t.Helper()
		// Smaller objects are replicated regardless of the profile.
		body := bytes.Repeat([]byte(class), 2000)
		put(t, c, bucket, class, body, func(in *s3.PutObjectInput) { in.StorageClass = types.StorageClass(class) })
		if b, out := get(t, c, &s3.GetObjectInput{Bucket: &bucket, Key: &class}); !bytes.Equal(b, body) || string(out.StorageClass) != shown {
			t.Errorf("%s: %d bytes as %s, want %d as %s", class, len(b), out.StorageClass, len(body), shown)
		}
		text, stderr, err := s.ostraka("admin", "object", "inspect", bucket+"/"+class, "--json")
		var at struct {
			Profile string `json:"profile"`
		}
		if err == nil {
			err = json.Unmarshal([]byte(text), &at)
		}
		if err != nil || at.Profile != profile {
			t.Errorf("%s is encoded as %s, want %s: %v %s", class, at.Profile, profile, err, stderr)
		}
	}
	check("STANDARD_IA", "STANDARD_IA", "1+3")
	check("ONEZONE_IA", "ONEZONE_IA", "2+2")
	check("INTELLIGENT_TIERING", "INTELLIGENT_TIERING", "2+2")
	check("GLACIER", "GLACIER_IR", "2+1")
	check("DEEP_ARCHIVE", "GLACIER_IR", "2+2")
	// Specifying the storage class makes a copy onto the same key legal.
	_, err := c.CopyObject(t.Context(), &s3.CopyObjectInput{Bucket: &bucket, Key: aws.String("STANDARD_IA"), CopySource: aws.String(bucket + "/STANDARD_IA"), StorageClass: types.StorageClassStandardIa})
	if err != nil {
		t.Errorf("a copy that restates its class: %v", err)
	}
	s.stop(20 * time.Second)
	s.args = []string{"--class-profile", "STANDARD_IA=default"}
	s.start()
	check("STANDARD_IA", "STANDARD_IA", "2+2")
	check("GLACIER", "GLACIER_IR", "2+1") // The other class is not listed, so it keeps its profile.
	for text, says := range map[string]string{"STANDARD_IA": "CLASS=K+M", "STANDARD=2+2": "--profile", "GLACIER_IR=8+4": "GLACIER_IR=8+4", "GLACIER_IR=x": "x"} {
		if out := refused(t, s.env, "server", "--class-profile", text, t.TempDir()); !strings.Contains(out, says) {
			t.Errorf("--class-profile %s: the error does not contain %s:\n%s", text, says, out)
		}
	}
}
