package integration

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
)

// A website's access log and inventory are delivered to another bucket.
func TestAWebsiteWithItsLogAndInventory(t *testing.T) {
	t.Parallel()
	s := start(t, 4, "--website-domain", "web.test", "--shutdown-delay", "0s")
	c := s.s3()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	site, logs := aws.String("site"), aws.String("logs")
	must(c.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: site}))
	must(c.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: logs}))
	must(c.DeletePublicAccessBlock(t.Context(), &s3.DeletePublicAccessBlockInput{Bucket: site}))
	must(c.PutBucketPolicy(t.Context(), &s3.PutBucketPolicyInput{Bucket: site, Policy: aws.String(
		`{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::site/*"}]}`)}))
	must(c.PutBucketPolicy(t.Context(), &s3.PutBucketPolicyInput{Bucket: logs, Policy: aws.String(
		`{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": {"Service": ` +
			`["logging.s3.amazonaws.com", "s3.amazonaws.com"]}, "Action": "s3:PutObject", "Resource": ` +
			`"arn:aws:s3:::logs/*"}]}`,
	)}))
	must(
		c.PutBucketWebsite(t.Context(), &s3.PutBucketWebsiteInput{Bucket: site, WebsiteConfiguration: &types.WebsiteConfiguration{IndexDocument: &types.IndexDocument{Suffix: aws.String("index.html")}}}),
	)
	must(c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: site, Key: aws.String("index.html"), Body: strings.NewReader("hello"), ContentType: aws.String("text/html")}))
	must(c.PutBucketLogging(t.Context(), &s3.PutBucketLoggingInput{Bucket: site, BucketLoggingStatus: &types.BucketLoggingStatus{
		LoggingEnabled: &types.LoggingEnabled{TargetBucket: logs, TargetPrefix: aws.String("log/")}}}))
	must(c.PutBucketInventoryConfiguration(t.Context(), &s3.PutBucketInventoryConfigurationInput{Bucket: site, Id: aws.String("all"), InventoryConfiguration: &types.InventoryConfiguration{
		Id: aws.String("all"), IsEnabled: aws.Bool(true), IncludedObjectVersions: types.InventoryIncludedObjectVersionsCurrent, Schedule: &types.InventorySchedule{Frequency: types.InventoryFrequencyDaily},
		Destination: &types.InventoryDestination{S3BucketDestination: &types.InventoryS3BucketDestination{Bucket: aws.String("arn:aws:s3:::logs"), Format: types.InventoryFormatParquet}}}}))

	r, err := http.NewRequest(http.MethodGet, s.url()+"/", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	r.Host = "site.web.test"
	// Browsers send this header, which redirects them to the console on the S3 endpoint.
	r.Header.Set("Accept", "text/html")
	answer, err := s.client.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	page, err := io.ReadAll(answer.Body)
	answer.Body.Close()
	if err != nil || string(page) != "hello" || answer.Header.Get("Content-Type") != "text/html" {
		t.Errorf("the page: %v, %s %q", err, answer.Status, page)
	}

	s.stop(time.Minute) // Shutdown flushes the log.
	s.start()
	found := func(prefix, part string) (key string) {
		t.Helper()
		poll(t, time.Minute, 50*time.Millisecond, prefix, func() error {
			list, err := c.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: logs, Prefix: aws.String(prefix)})
			if err != nil {
				return err
			}
			for _, o := range list.Contents {
				if key = *o.Key; strings.Contains(key, part) {
					return nil
				}
			}
			return fmt.Errorf("found %d other objects", len(list.Contents))
		})
		return key
	}
	o, err := c.GetObject(t.Context(), &s3.GetObjectInput{Bucket: logs, Key: aws.String(found("log/", ""))})
	if err != nil {
		t.Fatal(err)
	}
	lines, err := io.ReadAll(o.Body)
	if err != nil || !strings.Contains(string(lines), " site [") || !strings.Contains(string(lines), ` WEBSITE.GET.OBJECT index.html "GET / HTTP/1.1" 200 - 5 5 `) {
		t.Errorf("the log: %v\n%s", err, lines)
	}
	found("site/all/", "/manifest.checksum")
	found("site/all/data/", ".parquet")
}
