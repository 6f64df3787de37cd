package integration

import (
	"bytes"
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	s3types "github.com/aws/aws-sdk-go-v2/service/s3/types"
)

// fillAtRest uses the features of cluster version 2: encryption, compression, appends, annotations,
// notifications, Object Lock, deduplicated versions and lifecycle rules.
func fillAtRest(t *testing.T, ctx context.Context, s *server, c *s3.Client) {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	bucket := func(name string, locked bool) {
		t.Helper()
		_, err := c.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: &name, ObjectLockEnabledForBucket: &locked})
		must(err)
	}
	put := func(bucket, key string, size int, change func(*s3.PutObjectInput)) {
		t.Helper()
		in := &s3.PutObjectInput{Bucket: &bucket, Key: &key, Body: bytes.NewReader(imageBody(uint64(size), size)),
			ChecksumAlgorithm: s3types.ChecksumAlgorithmCrc32} // Object Lock requires a checksum.
		if change != nil {
			change(in)
		}
		_, err := c.PutObject(ctx, in)
		must(err)
	}
	bucket("sealed", false)
	_, err := c.PutBucketEncryption(ctx, &s3.PutBucketEncryptionInput{Bucket: aws.String("sealed"), ServerSideEncryptionConfiguration: &s3types.ServerSideEncryptionConfiguration{
		Rules: []s3types.ServerSideEncryptionRule{{ApplyServerSideEncryptionByDefault: &s3types.ServerSideEncryptionByDefault{SSEAlgorithm: s3types.ServerSideEncryptionAes256}}}}})
	must(err)
	put("sealed", "small", 1000, nil)
	put("sealed", "large", 66_000, nil)
	put("sealed", "named", 5000, func(in *s3.PutObjectInput) { in.ServerSideEncryption = s3types.ServerSideEncryptionAwsKms })

	if _, stderr, err := s.operate(rootPair, "compression", "on", "first"); err != nil {
		t.Fatalf("compression: %v\n%s", err, stderr)
	}
	put("first", "compressed", 400_000, nil)

	bucket("grown", false)
	for _, where := range []string{"grown", "sealed"} {
		put(where, "appended", 5000, nil)
		for _, size := range []int{1000, 66_000} {
			// one replicated object and one erasure-coded object
			head, err := c.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &where, Key: aws.String("appended")})
			must(err)
			put(where, "appended", size, func(in *s3.PutObjectInput) { in.WriteOffsetBytes = head.ContentLength })
		}
	}

	for _, where := range []string{"first", "sealed"} {
		// two small annotations and an erasure-coded one
		put(where, "annotated", 1000, nil)
		for name, size := range map[string]int{"small": 100, "middle": 9000, "large": 66_000} {
			_, err := c.PutObjectAnnotation(
				ctx,
				&s3.PutObjectAnnotationInput{Bucket: &where, Key: aws.String("annotated"), AnnotationName: &name, AnnotationPayload: strings.NewReader(strings.Repeat(name, size/len(name)))},
			)
			must(err)
		}
	}
	_, err = c.CopyObject(ctx, &s3.CopyObjectInput{Bucket: aws.String("first"), Key: aws.String("annotated-copy"), CopySource: aws.String("first/annotated")})
	must(err)

	// The target is unreachable, so the event stays pending in the record.
	out, stderr, err := s.operate(rootPair, "notify", "set", "away", "http://127.0.0.1:9/", "--json")
	var targets struct{ Targets []struct{ ARNs []string } }
	if err != nil || json.Unmarshal([]byte(out), &targets) != nil {
		t.Fatalf("creating a notification target: %v\n%s%s", err, out, stderr)
	}
	bucket("told", false)
	_, err = c.PutBucketNotificationConfiguration(ctx, &s3.PutBucketNotificationConfigurationInput{Bucket: aws.String("told"), NotificationConfiguration: &s3types.NotificationConfiguration{
		TopicConfigurations: []s3types.TopicConfiguration{{Id: aws.String("all"), TopicArn: &targets.Targets[0].ARNs[0], Events: []s3types.Event{"s3:ObjectCreated:*"}}}}})
	must(err)
	put("told", "news", 1000, nil)

	bucket("locked", true)
	until := time.Date(2090, 1, 1, 0, 0, 0, 0, time.UTC)
	put("locked", "retained", 1000, func(in *s3.PutObjectInput) {
		in.ObjectLockMode, in.ObjectLockRetainUntilDate = s3types.ObjectLockModeGovernance, &until
	})
	put("locked", "held", 100_000, func(in *s3.PutObjectInput) { in.ObjectLockLegalHoldStatus = s3types.ObjectLockLegalHoldStatusOn })

	put("locked", "shared", 200_000, nil)
	for _, text := range []string{"one", "two"} {
		_, err := c.CopyObject(ctx, &s3.CopyObjectInput{Bucket: aws.String("locked"), Key: aws.String("shared"), CopySource: aws.String("locked/shared"),
			MetadataDirective: s3types.MetadataDirectiveReplace, Metadata: map[string]string{"text": text}})
		must(err)
	}
	_, err = c.PutBucketLifecycleConfiguration(ctx, &s3.PutBucketLifecycleConfigurationInput{Bucket: aws.String("second"), LifecycleConfiguration: &s3types.BucketLifecycleConfiguration{
		Rules: []s3types.LifecycleRule{{ID: aws.String("far"), Status: s3types.ExpirationStatusEnabled, Filter: &s3types.LifecycleRuleFilter{Prefix: aws.String("list/")},
			Expiration: &s3types.LifecycleExpiration{Days: aws.Int32(100_000)}}}}})
	must(err)
}
