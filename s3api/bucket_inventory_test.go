package s3api

import (
	"context"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/bucket"
)

func inventoryDoc(id, inner string) string {
	return "<InventoryConfiguration><Id>" + id + "</Id><IsEnabled>true</IsEnabled>" + inner + "</InventoryConfiguration>"
}

func TestInventoryConfiguration(t *testing.T) {
	onEveryStore(t, func(t *testing.T, w *world) {
		w.want(200, "PUT", "/bucket", "")
		target := func(inner string) string {
			return "<Destination><S3BucketDestination><Bucket>arn:aws:s3:::logs</Bucket>" + inner + "</S3BucketDestination></Destination>"
		}
		const daily, all = "<Schedule><Frequency>Daily</Frequency></Schedule>", "<IncludedObjectVersions>All</IncludedObjectVersions>"
		plain := target("<Format>CSV</Format>") + daily + all
		for _, c := range []struct{ id, doc, code string }{
			{"a", inventoryDoc("b", plain), "IdMismatch"},
			{"a", inventoryDoc("a", strings.Replace(plain, "arn:aws:s3:::logs", "logs", 1)), "InvalidS3DestinationBucket"},
			{"a", inventoryDoc("a", strings.Replace(plain, "CSV", "TSV", 1)), "MalformedXML"},
			{"a", inventoryDoc("a", strings.Replace(plain, "CSV", "ORC", 1)), "NotImplemented"},
			{"a", inventoryDoc("a", strings.Replace(plain, "Daily", "Hourly", 1)), "MalformedXML"},
			{"a", inventoryDoc("a", strings.Replace(plain, "All", "Some", 1)), "MalformedXML"},
			{"a", inventoryDoc("a", plain+"<OptionalFields><Field>Colour</Field></OptionalFields>"), "MalformedXML"},
			{"a", inventoryDoc("a", plain+"<OptionalFields><Field>LifecycleExpirationDate</Field></OptionalFields>"), "NotImplemented"},
			{"a", inventoryDoc("a", target("<Format>CSV</Format><Encryption><SSE-S3/></Encryption>")+daily+all), "NotImplemented"},
			{"a%20b", inventoryDoc("a b", plain), "InvalidConfigurationId"},
			{"a", inventoryDoc("a", daily+all), "MalformedXML"},
		} {
			if a := w.do("PUT", "/bucket?inventory&id="+c.id, c.doc); a.StatusCode < 400 || a.code() != c.code {
				t.Errorf("%s: %d %s, want %s", c.doc, a.StatusCode, a.body, c.code)
			}
		}
		for _, method := range []string{"GET", "DELETE"} {
			if a := w.do(method, "/bucket?inventory&id=a", ""); a.StatusCode != 404 || a.code() != "NoSuchConfiguration" {
				t.Errorf("%s of a missing configuration returned %d %s, want NoSuchConfiguration", method, a.StatusCode, a.body)
			}
		}
		full := "<Filter><Prefix>p/</Prefix></Filter>" + target(
			"<Format>Parquet</Format><Prefix>lists</Prefix>",
		) + "<Schedule><Frequency>Weekly</Frequency></Schedule><IncludedObjectVersions>Current</IncludedObjectVersions>" +
			"<OptionalFields><Field>Size</Field><Field>ETag</Field></OptionalFields>"
		w.want(204, "PUT", "/bucket?inventory&id=z", inventoryDoc("z", plain))
		w.want(204, "PUT", "/bucket?inventory&id=a", inventoryDoc("a", plain))
		w.want(204, "PUT", "/bucket?inventory&id=a", inventoryDoc("a", full))
		if a := w.want(200, "GET", "/bucket?inventory&id=a", ""); !strings.HasSuffix(a.body, strings.TrimPrefix(inventoryDoc("a", full), "<InventoryConfiguration>")) {
			t.Errorf("the configuration: %s", a.body)
		}
		if a := w.want(200, "GET", "/bucket?inventory", ""); !strings.Contains(a.body, inventoryDoc("a", full)+inventoryDoc("z", plain)+"<IsTruncated>false</IsTruncated>") {
			t.Errorf("the list is %s, want both configurations", a.body)
		}
		w.want(204, "DELETE", "/bucket?inventory&id=a", "")
		w.want(204, "DELETE", "/bucket?inventory&id=z", "")
		if a := w.want(200, "GET", "/bucket?inventory", ""); strings.Contains(a.body, "<Id>") {
			t.Errorf("after the deletion, the list is %s, want it empty", a.body)
		}
	})
}

// behind is a store whose HeadBucket can return a stale bucket, as a concurrent request would see
// it.
type behind struct {
	Store
	is *bucket.Bucket
}

func (b *behind) HeadBucket(ctx context.Context, name string) (bucket.Bucket, error) {
	if b.is != nil {
		return *b.is, nil
	}
	return b.Store.HeadBucket(ctx, name)
}

// Terraform puts all inventory configurations of a bucket concurrently, and they are stored in a
// single document, as are individual tags. Concurrent updates must not overwrite each other.
func TestConcurrentChangesToOneConfigurationAreAllStored(t *testing.T) {
	var store *behind
	w := newWorld(t, withPeople(people{}), func(c *Config) {
		store = &behind{Store: c.Store}
		c.Store = store
	})
	w.want(200, "PUT", "/bucket", "")
	before, err := store.HeadBucket(t.Context(), "bucket")
	if err != nil {
		t.Fatal(err)
	}
	store.is = &before
	for _, id := range []string{"one", "two"} {
		w.want(204, "PUT", "/bucket?inventory&id="+id, inventoryDoc(id, "<Destination><S3BucketDestination><Bucket>arn:aws:s3:::logs</Bucket><Format>CSV</Format></S3BucketDestination></Destination>"+
			"<Schedule><Frequency>Daily</Frequency></Schedule><IncludedObjectVersions>All</IncludedObjectVersions>"))
		w.want(204, "POST", tagsOfBucket, resourceTags(id, "x"), "X-Amz-Account-Id", "111111111111")
	}
	store.is = nil
	if a := w.want(200, "GET", "/bucket?inventory", ""); strings.Count(a.body, "<Id>") != 2 {
		t.Errorf("the inventories are %s", a.body)
	}
	if a := w.want(200, "GET", "/bucket?tagging", ""); strings.Count(a.body, "<Key>") != 2 {
		t.Errorf("the tags are %s", a.body)
	}
}

// Configurations from before cluster version 3 have another layout.
func TestOnlyNewInventoriesGetTheAWSLayout(t *testing.T) {
	w := newWorld(t)
	w.want(200, "PUT", "/bucket", "")
	put := func(id string) {
		w.want(204, "PUT", "/bucket?inventory&id="+id, inventoryDoc(id, "<Destination><S3BucketDestination>"+
			"<Bucket>arn:aws:s3:::logs</Bucket><Format>CSV</Format></S3BucketDestination></Destination>"+
			"<Schedule><Frequency>Daily</Frequency></Schedule><IncludedObjectVersions>All</IncludedObjectVersions>"))
	}
	put("old")
	b, err := w.store.HeadBucket(t.Context(), "bucket")
	if err != nil {
		t.Fatal(err)
	}
	err = w.store.ChangeBucketConfig(t.Context(), b, bucket.InventoryDocument, func(is *bucket.Config) ([]byte, error) {
		old := is.Inventories()[0]
		old.AWSLayout = false
		return is.WithInventory(old), nil
	})
	if err != nil {
		t.Fatal(err)
	}

	put("old")
	put("new")
	put("new")
	b, err = w.store.HeadBucket(t.Context(), "bucket")
	if all := b.Config.Inventories(); err != nil || len(all) != 2 || !all[0].AWSLayout || all[1].AWSLayout {
		t.Errorf("got %+v, %v; want the AWS layout for the new configuration only", all, err)
	}
}
