package declare

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/bucket"
)

// everySetting declares every setting of the bucket "all". The Iceberg catalog needs a bucket of its
// own, because it excludes expiration rules.
const everySetting = `
buckets:
  all:
    region: eu-west-1
    tags: {team: blue}
    quota: 1GiB
    versioning: enabled
    ownership: ObjectWriter
    public-access-block: {block-public-policy: true}
    acl: public-read
    policy: {Version: 2012-10-17, Statement: {Effect: Deny, Principal: "*", Action: "s3:DeleteBucket", Resource: "arn:aws:s3:::all"}}
    cors: [{origins: ["*"], methods: [GET]}]
    lifecycle: [{ID: old, Status: Enabled, Filter: {}, Expiration: {Days: 7}}]
    transition-minimum-size: varies_by_storage_class
    abac: true
    mfa-delete: disabled
    accelerate: suspended
    compression: true
    undo-window: 30
    undo-window-strict: true
    rate-limit: {requests: 100}
    object-lock: {ObjectLockEnabled: Enabled, Rule: {DefaultRetention: {Mode: GOVERNANCE, Days: 30}}}
    encryption: {Rules: [{ApplyServerSideEncryptionByDefault: {SSEAlgorithm: AES256}}]}
    website:
      IndexDocument: {Suffix: index.html}
      RoutingRules: [{Condition: {KeyPrefixEquals: old/}, Redirect: {ReplaceKeyPrefixWith: "", HttpRedirectCode: 302}}]
    notifications:
      QueueConfigurations:
        - Id: uploads
          QueueArn: "arn:aws:sqs:eu-west-1:{account}:hook"
          Events: ["s3:ObjectCreated:*"]
          Filter: {Key: {FilterRules: [{Name: suffix, Value: .jpg}]}}
    logging:
      LoggingEnabled:
        TargetBucket: logs
        TargetPrefix: all/
        TargetGrants: [{Grantee: {Type: CanonicalUser, ID: "{canonical}"}, Permission: READ}]
        TargetObjectKeyFormat: {PartitionedPrefix: {}}
    inventory:
      - Id: weekly
        IsEnabled: true
        IncludedObjectVersions: All
        Schedule: {Frequency: Weekly}
        OptionalFields: [ETag, Size]
        Destination: {S3BucketDestination: {Bucket: "arn:aws:s3:::logs", Format: CSV, AccountId: "{account}"}}
    replication:
      Rules:
        - ID: offsite
          Status: Enabled
          Filter: {And: {Prefix: a/, Tags: [{Key: k, Value: v}]}}
          DeleteMarkerReplication: {Status: Disabled}
          Destination: {Bucket: "arn:aws:s3:::dr/all"}
          Bandwidth: 50MiB
          Replicas: skip
          DropTags: true
          UnversionedDestination: true
  logs: {region: eu-west-1, ownership: ObjectWriter, website: {RedirectAllRequestsTo: {HostName: example.net}}}
  warehouse: {iceberg: true}
`

func TestEveryBucketSettingIsDeclarable(t *testing.T) {
	w := newWorld(t)
	w.apply(everySetting, Options{})
	if again := w.apply(everySetting, Options{}); len(again.Changes) > 0 {
		t.Errorf("the second run changed\n%s", lines(again))
	}
	exported := w.export()
	if again := w.apply(exported, Options{}); len(again.Changes) > 0 {
		t.Errorf("the exported state changed\n%s", lines(again))
	}
	other := newWorld(t)
	other.apply(exported, Options{})
	got, copied := *w.found("all"), *other.found("all")
	for _, declaration := range bucket.Declarations() {
		name := declaration.Name
		holder := "all"
		if name == bucket.IcebergDocument {
			holder = "warehouse"
		}
		a := w.found(holder).Config.Document(name)
		b := other.found(holder).Config.Document(name)
		switch {
		case declaration.WhyNotInState != "":
			if a != nil {
				t.Errorf("the declared state sets the document %q, but its declaration has WhyNotInState", name)
			}
		case a == nil:
			t.Errorf("the declared state cannot set the bucket document %q: add it to this package and to everySetting, "+
				"or give the reason in WhyNotInState in bucket/documents.go", name)
		case name == bucket.NotificationDocument:
			// This document also records the request that stored it, so compare only the rules.
			if b == nil || !reflect.DeepEqual(got.Config.Notification().Rules, copied.Config.Notification().Rules) {
				t.Errorf("notifications are %s after export and apply, want %s", b, a)
			}
		case string(a) != string(b):
			t.Errorf("%s is %q after export and apply, want %q", name, b, a)
		}
	}
	for field, value := range reflect.ValueOf(copied).Fields() {
		if value.IsZero() && field.Name != "Epoch" && field.Name != "Deleting" {
			t.Errorf("bucket.Bucket.%s is not declarable or not exported", field.Name)
		}
	}
	if size := copied.Config.Lifecycle().MinimumSize; size != bucket.VariesByClass {
		t.Errorf("the transition minimum size is %q", size)
	}
}

func TestIcebergIsSwitchedAroundLifecycleRules(t *testing.T) {
	const expiring = "buckets: {lake: {iceberg: false, lifecycle: [{ID: old, Status: Enabled, Filter: {}, Expiration: {Days: 7}}]}}"
	w, other := newWorld(t), newWorld(t)
	w.apply(expiring, Options{})
	w.apply("buckets: {lake: {iceberg: true, lifecycle: []}}", Options{})
	other.apply(w.export(), Options{})
	if !other.found("lake").Config.IsWarehouse() {
		t.Errorf("the export does not enable the catalog:\n%s", w.export())
	}
	w.apply(expiring, Options{})
	if c := w.found("lake").Config; c.IsWarehouse() || c.Lifecycle() == nil {
		t.Errorf("warehouse: %v, lifecycle: %+v", c.IsWarehouse(), c.Lifecycle())
	}
}

func TestBucketSettingsCanBeChangedAndRemoved(t *testing.T) {
	w := newWorld(t)
	w.apply(everySetting, Options{})
	w.apply("buckets: {all: {tags: {cost center: a}, lifecycle: [{ID: new, Status: Enabled, Filter: {}, Expiration: {Days: 1}}]}}", Options{})
	if c := w.found("all").Config; len(c.Tags()) != 1 || c.Tags()[0].Key != "cost center" || c.Lifecycle().MinimumSize != bucket.VariesByClass {
		t.Errorf("with ABAC, the tags are %v; the lifecycle configuration is %+v", c.Tags(), c.Lifecycle())
	}
	const removed = `buckets: {all: {tags: [], abac: false, compression: false, encryption: none, website: none, notifications: none,
  logging: none, replication: none, inventory: [], object-lock: {ObjectLockEnabled: Enabled}}}`
	w.apply(removed, Options{})
	if again := w.apply(removed, Options{}); len(again.Changes) > 0 {
		t.Errorf("the second run changed\n%s", lines(again))
	}
	c := w.found("all").Config
	want := []string{"accelerate", "acl", "cors", "lifecycle", "mfa-delete", "object-lock", "ownership", "policy", "public-access-block", "quota",
		"rate-limit",
		"replication", // It still lists the former destinations.
		"undo-window"}
	if c.Replication() != nil {
		t.Errorf("the replication rules are %+v", c.Replication())
	}
	if got := slices.Sorted(maps.Keys(c.Documents())); !slices.Equal(got, want) || c.Retention().Mode != 0 {
		t.Errorf("the documents are %q, want %q; the retention is %+v", got, want, c.Retention())
	}
}

func TestSettingsOfAClosedAccountAreExported(t *testing.T) {
	w := newWorld(t)
	w.apply("accounts: {gone: {buckets: {site: {website: {IndexDocument: {Suffix: index.html}}}}}}", Options{})
	w.apply("accounts: {gone: {closed: true}}", Options{})
	if file := w.export(); !strings.Contains(file, "Suffix: index.html") {
		t.Errorf("the website is missing in\n%s", file)
	}
}

func TestMalformedSettingsAreRejected(t *testing.T) {
	for setting, want := range map[string]string{
		"website: {Index: a}":                                  `unknown field "Index"`,
		"encryption: AES256":                                   "unexpected string",
		"encryption: {Rules: a}":                               "unexpected string in Rules",
		"logging: {LoggingEnabled: }":                          "LoggingEnabled has no value",
		"inventory: [{Id: a}, {Id: a}]":                        "unique Id",
		"notifications: {QueueConfigurations: [{Events: []}]}": "unique Id",
	} {
		if _, err := Parse([]byte("buckets: {b: {" + setting + "}}")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", setting, err, want)
		}
	}
}
