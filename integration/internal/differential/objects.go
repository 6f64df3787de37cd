package differential

import (
	"encoding/xml"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode"
)

// This file has the steps that read and write objects.

// fill writes an ordinary object, so that the other steps find some.
func (c *comparison) fill() {
	p := c.pickPlace(0.2)
	r := newRequest("PUT", p).with(setHeader("content-type", "text/plain"), setBody(c.pickData(p)))
	if c.chance(0.5) {
		r = r.with(setHeader("x-amz-meta-color", "red"), setHeader("cache-control", "no-cache"), setHeader("x-amz-tagging", "t=1"))
	}
	c.compare(newWrite("PutObject", r, p))
}

var putVariations = []variation{
	{"type:none", func(r *request) { r.header.Del("content-type") }},
	{"directive:REPLACE", setHeader("x-amz-metadata-directive", "REPLACE")},
	{"checksum-mode:ENABLED", setHeader("x-amz-checksum-mode", "ENABLED")},
	{"content-range", setHeader("content-range", "bytes 0-9/10")},
	{"in-query:acl", setParameter("x-amz-acl", "private")},
	{"in-query:meta", setParameter("x-amz-meta-q", "b")},
	{"in-query:tags", setParameter("x-amz-tagging", "a=b")},
	{"in-query:type", setParameter("Content-Type", "a/b")},
	{"in-query:class", setParameter("x-amz-storage-class", "STANDARD")},
	{"in-query:response", setParameter("response-content-type", "a/b")},
	{"version:", setParameter("versionId", "")},
	{"version:null", setParameter("versionId", "null")},
	{"source:", setHeader("x-amz-copy-source", "")},
	{"minio-header", setHeader("x-minio-invented", "a")},
	{"payload:archive", all(setHeader("x-amz-meta-snowball-auto-extract", "true"), setBody(strings.Repeat("\x00", 1024)))},
}

func (c *comparison) putObject() {
	p := c.pickPlace(0.4)
	r := newRequest("PUT", p).with(setHeader("content-type", "text/plain"), setBody(c.pickData(p)))
	c.compare(c.vary(newWrite("PutObject", r, p),
		putVariations, attributeVariations, payloadVariations, conditionVariations, signatureVariations, commonVariations))
}

var getVariations = slices.Concat(
	each("range", setHeader, "range", ranges...),
	each("part", setParameter, "partNumber", "", "0", "1", "2"),
	each("checksum-mode", setHeader, "x-amz-checksum-mode", "", "ENABLED", "enabled"),
	each("response-type", setParameter, "response-content-type", "", "a/b; c=d", "application/octet-stream"),
	each("response-cache", setParameter, "response-cache-control", "no-store"),
	named("response-expires", setParameter, "response-expires", map[string]string{
		"http":   nextWeek.Format(http.TimeFormat),
		"iso":    isoDate(nextWeek),
		"number": "3600",
	}),
	named("response-disposition", setParameter, "response-content-disposition", map[string]string{
		"":       "",
		"inline": "inline",
		"utf-8":  "attachment; filename=\"\u00e9 +.txt\"",
	}),
	[]variation{
		{"own-parameter:v", setParameter("v", "1")},
		{"own-parameter:cors", setParameter("cors", "1")},
		{"own-parameter:session", setParameter("session", "1")},
		{"own-parameter:location", setParameter("location", "1")},
		{"own-parameter:prefix", setParameter("prefix", "a")},
		{"own-parameter:length", setParameter("response-content-length", "5")},
		{"range:if-same", all(setHeader("if-range", `"«etag»"`), setHeader("range", "bytes=0-0"))},
		{"range:if-other", all(setHeader("if-range", `"1"`), setHeader("range", "bytes=0-0"))},
		{"key-form:two-slashes", func(r *request) { r.key = "docs//c" }},
		{"key-form:dot-dot", func(r *request) { r.key = "docs/../a.txt" }},
		{"key-form:too-long", func(r *request) { r.key = strings.Repeat("k/", 512) + "k" }},
	},
)

func (c *comparison) getObject() {
	p := c.pickPlace(0.9)
	call := pick(c, newCall("GetObject", newRequest("GET", p)), newCall("HeadObject", newRequest("HEAD", p)))
	call = c.vary(call, getVariations, conditionVariations, versionVariations, strayVariations, signatureVariations, commonVariations)

	state := c.minio.states[p.stored()]
	version := call.resolve(call.request(), c.minio).query.Get("versionId")
	if etag := state.etags[version]; etag != "" && etag != state.etag {
		call.traits = append(call.traits, "other-etag")
	}
	c.compare(call)
}

// copyFrom makes a call a copy, and returns the other ways to write its source.
func copyFrom(call *call, source place) []variation {
	name := source.bucket + "/" + source.key
	regular := "/" + escape(name, "/")
	call.plain.header.Set("x-amz-copy-source", regular)
	call.subject = source

	forms := map[string]string{
		"no-slash":      escape(name, "/"),
		"all-encoded":   escape(name, ""),
		"slash-encoded": escape("/"+name, ""),
		"two-slashes":   "/" + source.bucket + "//" + escape(source.key, "/"),
		"version":       regular + "?versionId=«version»",
		"null-version":  regular + "?versionId=null",
		"empty-version": regular + "?versionId=",
	}
	if !strings.ContainsFunc(name, unicode.IsControl) && strings.TrimSpace(name) == name {
		// The kind is part of the name, so that each key is sent in this form.
		forms["raw-"+kindOfKey(source.key)] = "/" + name
	}
	return named("source", setHeader, "x-amz-copy-source", forms)
}

var copyVariations = slices.Concat(
	each("directive", setHeader, "x-amz-metadata-directive", "", "REPLACE", "COPY", "replace"),
	each("tag-directive", setHeader, "x-amz-tagging-directive", "", "REPLACE", "COPY"),
	[]variation{
		{"tag-directive:new-tags", all(setHeader("x-amz-tagging-directive", "REPLACE"), setHeader("x-amz-tagging", "n=1"))},
		{"algorithm:CRC32", setHeader("x-amz-checksum-algorithm", "CRC32")},
		{"if-none-match:any", setHeader("if-none-match", "*")},
		{"if-match:other", setHeader("if-match", `"1"`)},
		{"payload:no-length", setStyle(noLength)},
		{"payload:md5", setHeader("content-md5", md5Of(""))},
		{"payload:http-chunks", setHeader("transfer-encoding", "chunked")},
	},
)

func (c *comparison) copyObject() {
	source := c.pickPlace(0.95)
	target := c.pickPlace(0.2)
	if c.chance(0.2) {
		target = source
	}

	call := newWrite("CopyObject", newRequest("PUT", target), target)
	forms := copyFrom(&call, source)
	if source == target {
		call.traits = append(call.traits, "onto-itself")
	}
	if strings.HasSuffix(target.key, "/") {
		call.traits = append(call.traits, "onto-folder")
	}
	if c.chance(0.4) {
		call.plain = call.plain.with(setHeader("x-amz-metadata-directive", "REPLACE"), setHeader("content-type", "a/b"), setHeader("x-amz-meta-n", "1"))
		call.traits = append(call.traits, "replacing")
	}

	if c.chance(0.3) {
		c.compare(c.vary(call, forms))
		return
	}
	c.compare(c.vary(call, forms, copyVariations, attributeVariations, sourceConditionVariations, commonVariations))
}

var deleteVariations = []variation{
	{"bypass:true", bypassRetention},
	{"bypass:false", setHeader("x-amz-bypass-governance-retention", "false")},
	{"mfa:", setHeader("x-amz-mfa", "")},
}

func (c *comparison) deleteObject() {
	p := c.pickPlace(0.8)
	call := newWrite("DeleteObject", newRequest("DELETE", p), p)
	if c.chance(0.3) {
		c.compare(c.vary(call, versionVariations, deleteVariations))
		return
	}
	c.compare(c.vary(call, versionVariations, deleteVariations, conditionVariations, strayVariations, signatureVariations, commonVariations))
}

func addToFirstObject(elements string) change { return edit(`^(.*?</Key>)`, "${1}"+elements) }

// addCondition makes the deletion of the first key conditional, and removes the other keys.
func addCondition(element string) change {
	return edit(`</Key>.*</Object>`, "</Key>"+element+"</Object>")
}

func addToDeletion(elements string) change { return edit(`</Delete>`, elements+"</Delete>") }

// fillDeletion adds missing keys until a deletion has count keys. Only a bucket without versioning
// gets them, because they would leave delete markers.
func fillDeletion(count int) change {
	return func(r *request) {
		if r.bucket != "plain" {
			return
		}
		var more strings.Builder
		for i := range count - strings.Count(r.body, "<Object>") {
			fmt.Fprintf(&more, "<Object><Key>missing-%d</Key></Object>", i)
		}
		addToDeletion(more.String())(r)
	}
}

var deleteManyVariations = []variation{
	{"quiet:", addToDeletion("<Quiet></Quiet>")},
	{"quiet:true", addToDeletion("<Quiet>true</Quiet>")},
	{"quiet:True", addToDeletion("<Quiet>True</Quiet>")},
	{"quiet:1", addToDeletion("<Quiet>1</Quiet>")},
	{"quiet:false", addToDeletion("<Quiet>false</Quiet>")},
	{"version:", addToFirstObject("<VersionId/>")},
	{"version:known-1", addToFirstObject("<VersionId>«version»</VersionId>")},
	{"version:known-2", addToFirstObject("<VersionId>«version»</VersionId>")},
	{"version:null", addToFirstObject("<VersionId>null</VersionId>")},
	{"version:unknown", addToFirstObject("<VersionId>" + unknownVersion + "</VersionId>")},
	{"entry:size", addCondition("<Size>7</Size>")},
	{"entry:etag", addCondition("<ETag>1</ETag>")},
	{"entry:class", addToFirstObject("<StorageClass>STANDARD</StorageClass>")},
	{"keys:twice", edit(`(<Object>.*</Object>)`, "$1$1")},
	{"keys:none", edit(`<Object>.*</Object>`, "")},
	{"keys:empty", addToDeletion("<Object><Key></Key></Object>")},
	{"keys:1000", fillDeletion(1000)},
	{"keys:1001", fillDeletion(1001)},
	{"root-name", edit(`(</?)Delete\b`, "${1}DeleteRequest")},
	{"bypass:true", bypassRetention},
}

func (c *comparison) deleteObjects() {
	first := c.pickPlace(0.8)
	if kindOfKey(first.key) == "control" { // XML cannot contain this key.
		first.key = plainKeys[0]
	}
	keys := []place{first}
	// A request that a bucket's policy allows in part could not be repeated as the user's twin.
	if second := (place{first.bucket, pick(c, plainKeys...)}); second != first && bucketPolicies[first.bucket] == nil {
		keys = append(keys, second)
	}

	var objects strings.Builder
	for _, p := range keys {
		objects.WriteString("<Object><Key>")
		_ = xml.EscapeText(&objects, []byte(p.key)) // A strings.Builder does not fail.
		objects.WriteString("</Key></Object>")
	}
	r := newDocument("POST", place{bucket: first.bucket}, "delete", "<Delete>"+objects.String()+"</Delete>")
	c.compare(c.vary(newWrite("DeleteObjects", r, keys...), deleteManyVariations, documentVariations, strayVariations, commonVariations))
}

func setTagValue(value string) change { return edit(">v<", ">"+value+"<") }

var taggingVariations = []variation{
	{"tags:empty-value", setTagValue("")},
	{"tags:marks", setTagValue("a +-=._:/@")},
	{"tags:accent", setTagValue("\u00e9")},
	{"tags:comma", setTagValue("a,b")},
	{"tags:padded", setTagValue(" v ")},
	{"tags:ampersand", setTagValue("a&amp;b")},
	{"tags:longest", setTagValue(strings.Repeat("v", 256))},
	{"tags:long-value", setTagValue(strings.Repeat("v", 257))},
	{"tags:no-value", edit("<Value>v</Value>", "")},
	{"tags:none", edit("<Tag>.*</Tag>", "")},
	{"tags:no-set", edit("<TagSet>.*</TagSet>", "")},
	{"tags:aws-prefix", edit(">k<", ">aws:k<")},
	{"tags:twice", edit("(<Tag>.*</Tag>)", "$1$1")},
}

func (c *comparison) objectTagging() {
	p := c.pickPlace(0.9)
	switch c.random.IntN(4) {
	case 0:
		call := newCall("GetObjectTagging", newRequest("GET", p, "tagging", ""))
		c.compare(c.vary(call, versionVariations, strayVariations, commonVariations))
	case 1:
		call := newWrite("DeleteObjectTagging", newRequest("DELETE", p, "tagging", ""), p)
		c.compare(c.vary(call, versionVariations, commonVariations))
	default:
		call := newWrite("PutObjectTagging", newDocument("PUT", p, "tagging", tagsDocument), p)
		c.compare(c.vary(call, versionVariations, taggingVariations, documentVariations, strayVariations, commonVariations))
	}
}

var (
	attributeListVariations = []variation{
		{"attributes:spaced", setHeader("x-amz-object-attributes", "ETag, ObjectSize, StorageClass")},
		{"attributes:twice", setHeader("x-amz-object-attributes", "ETag", "ObjectSize", "StorageClass")},
		{"attributes:parts", setHeader("x-amz-object-attributes", "ObjectParts")},
	}
	lockVariations = []variation{
		{"root-name", edit(`(</?)(Retention|LegalHold)\b`, "${1}ObjectLock$2")},
		{"bypass:true", bypassRetention},
		{"retention:cleared", all(edit("<Mode>.*Date>", ""), bypassRetention)},
		{"retention:milliseconds", edit("Z<", ".123Z<")},
	}
)

// objectDetails reads or writes the ACL, the attributes or the lock of an object.
func (c *comparison) objectDetails() {
	p := c.pickPlace(0.95)
	locked := p
	if i := slices.IndexFunc(c.recent, func(p place) bool { return p.bucket == lockedBucket }); i >= 0 && c.chance(0.8) {
		locked = c.recent[i]
	}

	var call call
	var own []variation
	switch c.random.IntN(8) {
	case 0:
		call = newCall("GetObjectAcl", newRequest("GET", p, "acl", ""))
	case 1:
		call = newWrite("PutObjectAcl", newRequest("PUT", p, "acl", "").with(setHeader("x-amz-acl", "private")), p)
		own = slices.Repeat(each("acl", setHeader, "x-amz-acl", "public-read"), 3)
	case 2:
		r := newRequest("GET", p, "attributes", "").with(setHeader("x-amz-object-attributes", "ETag,ObjectSize,StorageClass"))
		call = newCall("GetObjectAttributes", r)
		own = attributeListVariations
	case 3:
		call = newCall("GetObjectRetention", newRequest("GET", locked, "retention", ""))
	case 4:
		call = newCall("GetObjectLegalHold", newRequest("GET", locked, "legal-hold", ""))
	case 5:
		document := "<LegalHold><Status>" + pick(c, "ON", "OFF") + "</Status></LegalHold>"
		call = newWrite("PutObjectLegalHold", newDocument("PUT", locked, "legal-hold", document), locked)
		own = slices.Concat(lockVariations, documentVariations)
	default:
		until := isoDate(nextWeek.Add(pick(c, -time.Minute, 0, time.Minute)))
		document := "<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>" + until + "</RetainUntilDate></Retention>"
		call = newWrite("PutObjectRetention", newDocument("PUT", locked, "retention", document), locked)
		own = slices.Concat(lockVariations, documentVariations)
	}

	versions := versionVariations
	if strings.HasSuffix(call.operation, "Acl") { // MinIO ignores the version, so it cannot confirm an old one's ACL.
		versions = each("version", setParameter, "versionId", "", "undefined", unknownVersion)
	}
	c.compare(c.vary(call, own, versions, commonVariations))
}
