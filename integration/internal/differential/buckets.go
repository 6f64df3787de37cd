package differential

import (
	"maps"
	"slices"
	"strings"
)

// This file has the steps that create, read and configure buckets.

func addToVersioning(elements string) change { return edit("</Status>", "</Status>"+elements) }

var versioningVariations = []variation{
	{"mfa:", addToVersioning("<MfaDelete/>")},
	{"mfa:disabled", addToVersioning("<MfaDelete>Disabled</MfaDelete>")},
	{"mfa:upper", addToVersioning("<MFADelete>Disabled</MFADelete>")},
	{"exclude-folders:false", addToVersioning("<ExcludeFolders>false</ExcludeFolders>")},
	{"exclude-folders:true", addToVersioning("<ExcludeFolders>true</ExcludeFolders>")},
}

func (c *comparison) toggleVersioning() {
	r := setVersioning(toggledBucket, pick(c, "Enabled", "Suspended"))
	call := newCall("PutBucketVersioning", r)
	call.probes = map[string]request{"versioning": newRequest("GET", place{bucket: toggledBucket}, "versioning", "")}
	c.compare(c.vary(call, versioningVariations, documentVariations, strayVariations))

	for _, s := range c.servers() {
		s.mustSend(r)
	}
}

// bucketReads maps the operations that read a setting to their subresources.
var bucketReads = map[string]string{
	"GetBucketAccelerateConfiguration": "accelerate",
	"GetBucketAcl":                     "acl",
	"GetBucketCors":                    "cors",
	"GetBucketEncryption":              "encryption",
	"GetBucketLifecycle":               "lifecycle",
	"GetBucketLocation":                "location",
	"GetBucketLogging":                 "logging",
	"GetBucketNotification":            "notification",
	"GetBucketPolicy":                  "policy",
	"GetBucketPolicyStatus":            "policyStatus",
	"GetBucketReplication":             "replication",
	"GetBucketRequestPayment":          "requestPayment",
	"GetBucketTagging":                 "tagging",
	"GetBucketVersioning":              "versioning",
	"GetBucketWebsite":                 "website",
	"GetObjectLockConfiguration":       "object-lock",
}

func (c *comparison) readBucket() {
	p := place{bucket: pick(c, buckets...)}
	operation := pick(c, append(slices.Sorted(maps.Keys(bucketReads)), "HeadBucket", "ListBuckets")...)

	switch operation {
	case "HeadBucket":
		c.compare(c.vary(newCall(operation, newRequest("HEAD", p)), strayVariations, signatureVariations, commonVariations))
	case "ListBuckets":
		c.compare(c.vary(newCall(operation, newRequest("GET", place{})), signatureVariations, commonVariations))
	case "GetBucketPolicyStatus":
		omitted := []variation{{"signature:v2-without-subresource", signV2("GMT")}}
		c.compare(c.vary(newCall(operation, newRequest("GET", p, bucketReads[operation], "")), pick(c, omitted, commonVariations)))
	default:
		c.compare(c.vary(newCall(operation, newRequest("GET", p, bucketReads[operation], "")), commonVariations))
	}
}

const lifecycleDocument = "<LifecycleConfiguration><Rule><ID>a</ID><Status>Enabled</Status><Filter><Prefix>tmp/</Prefix></Filter>" +
	"<Expiration><Days>30</Days></Expiration></Rule></LifecycleConfiguration>"

func setLifecycleAction(element string) change { return edit("<Expiration>.*</Expiration>", element) }

var lifecycleVariations = []variation{
	{"filter:none", edit("<Filter>.*</Filter>", "")},
	{"filter:empty-and", edit("</Filter>", "<And></And></Filter>")},
	{"filter:tag-without-key", edit("<Prefix>.*</Prefix>", "<Tag><Key></Key><Value>v</Value></Tag>")},
	{"action:all-versions", edit("</Days>", "</Days><ExpiredObjectAllVersions>true</ExpiredObjectAllVersions>")},
	{"action:marker-expiration", setLifecycleAction("<DelMarkerExpiration><Days>1</Days></DelMarkerExpiration>")},
	{"action:newer-only", setLifecycleAction(
		"<NoncurrentVersionExpiration><NewerNoncurrentVersions>2</NewerNoncurrentVersions></NoncurrentVersionExpiration>")},
}

func addToStatement(members string) change { return edit(`"Effect"`, members+`,"Effect"`) }

var policyVariations = []variation{
	{"leading-space", edit("^", "\n  ")},
	{"element:null-sid", addToStatement(`"Sid":null`)},
	{"element:id", edit(`"Version"`, `"ID":"a","Version"`)},
	{"element:unknown", addToStatement(`"Comment":"a"`)},
	{"element:lowercase", edit(`"Action"`, `"action"`)},
	{"statement:none", edit(`\[\{.*\}\]`, "[]")},
	{"statement:deny-user", all(edit("Allow", "Deny"), edit(`\["\*"\]`, `["basic"]`))},
	{"statement:version-condition", addToStatement(`"Condition":{"StringEquals":{"s3:versionid":["a"]}}`)},
	{"statement:everything", all(edit("s3:GetObject", "s3:*"), edit(`/\*"`, `/*","arn:aws:s3:::plain"`))},
}

// configureBucket stores a setting of a bucket, and then deletes it.
func (c *comparison) configureBucket() {
	p := place{bucket: "plain"}
	var call call
	var subresource string
	switch c.random.IntN(3) {
	case 0:
		subresource = "tagging"
		call = c.vary(newCall("PutBucketTagging", newDocument("PUT", p, subresource, tagsDocument)), taggingVariations, documentVariations)
	case 1:
		subresource = "lifecycle"
		call = c.vary(newCall("PutBucketLifecycle", newDocument("PUT", p, subresource, lifecycleDocument)), lifecycleVariations)
	case 2:
		subresource = "policy"
		policy := policyOf(everyone, statement("Allow", "GetObject", "plain/*"))
		call = c.vary(newCall("PutBucketPolicy", newDocument("PUT", p, subresource, policy)), policyVariations)
	}

	call.probes = map[string]request{"setting": newRequest("GET", p, subresource, "")}
	if subresource == "policy" {
		call.probes["anonymous read"] = newRequest("HEAD", place{p.bucket, "missing"}).with(setUser(anonymous))
	}
	minio, ostraka := c.compare(call)
	if subresource == "policy" && minio.succeeded() && ostraka.succeeded() {
		c.compare(newCall("GetBucketPolicy", newRequest("GET", p, subresource, "").with(setUser(anonymous))))
	}

	for _, s := range c.servers() {
		s.mustSend(newRequest("DELETE", p, subresource, ""))
	}
}

func setLocation(location string) change {
	return setBody("<CreateBucketConfiguration><LocationConstraint>" + location + "</LocationConstraint></CreateBucketConfiguration>")
}

var createBucketVariations = slices.Concat(
	each("acl", setHeader, "x-amz-acl", "", "private", "public-read", "public-read-write"),
	each("lock", setHeader, "x-amz-bucket-object-lock-enabled", "", "false", "False", "True"),
	each("ownership", setHeader, "x-amz-object-ownership", "", "BucketOwnerEnforced", "ObjectWriter"),
	[]variation{
		{"location:none", setBody("<CreateBucketConfiguration></CreateBucketConfiguration>")},
		{"location:", setLocation("")},
		{"location:default", setLocation("us-east-1")},
		{"location:aws", setLocation("eu-west-1")},
		{"location:invented", setLocation("garage")},
		{"location:underscore", setLocation("my_region")},
		{"location:conflicting", all(setLocation("eu-west-1"), signFor("us-west-2"))},
		{"location:signed-auto", all(setLocation("us-east-1"), signFor("auto"))},
		{"payload:no-length", setStyle(noLength)},
		{"signature:v2-gmt", all(signV2("GMT"), setStyle(bucketSlash))},
	},
)

// createBucket creates a bucket and deletes it.
func (c *comparison) createBucket() {
	p := place{bucket: "new"}
	if c.chance(0.3) {
		p.bucket = pick(c, "a.b-c", "123", "a--b", "xn--new", "new--table-s3", "ab", "New", strings.Repeat("b", 63), strings.Repeat("b", 64))
	}

	call := newCall("CreateBucket", newRequest("PUT", p))
	call.probes = map[string]request{
		"location":          newRequest("GET", p, "location", ""),
		"versioning":        newRequest("GET", p, "versioning", ""),
		"anonymous listing": newRequest("HEAD", p).with(setUser(anonymous)),
	}
	if p.bucket != "new" {
		call.probes = nil // The errors for an invalid name differ.
	}

	minio, ostraka := c.compare(c.vary(call, createBucketVariations, strayVariations))
	if minio.succeeded() && ostraka.succeeded() {
		deletion := newCall("DeleteBucket", newRequest("DELETE", p))
		deletion.probes = map[string]request{"bucket": newRequest("HEAD", p)}
		c.compare(c.vary(deletion, commonVariations))
	}

	for _, s := range c.servers() {
		s.send(newRequest("DELETE", p)) // The bucket may not exist.
	}
}
