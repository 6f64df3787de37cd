package differential

import (
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

// This file has the keys and the variations that several operations share.

var plainKeys = []string{"a.txt", "docs/b.png", "docs/c", "docs/sub/d.json", "in/e", "z-1"}

var oddKeys = []struct{ kind, key string }{
	{"space", "docs/a b.txt"},
	{"plus", "docs/a+b"},
	{"percent", "docs/50%.txt"},
	{"escape", "docs/a%20b.txt"},
	{"accent", "docs/caf\u00e9"},
	{"decomposed", "docs/cafe\u0301"},
	{"emoji", "in/\U0001f600"},
	{"question", "docs/why?.txt"},
	{"hash", "docs/no#1"}, // MinIO cuts a raw copy source at the #. No key has the remaining name.
	{"marks", "docs/a&b=c;d,e:f@g"},
	{"brackets", "docs/(1)[2]{3}!*'~"},
	{"xml", `docs/<a>"`},
	{"backslash", `docs\w.txt`},
	{"tab", "docs/a\tb"},
	{"newline", "docs/a\nb"},
	{"control", "docs/a\x01b"},
	{"end-space", "docs/end "},
	{"start-space", " start"},
	{"dots", "docs/..a.."},
	{"upper", "DOCS/B.PNG"},
	{"rare-type", "in/a.xul"},
	{"folder", "docs/"},
	{"folder", "docs/new/"},
	{"leading-slash", "/docs/lead"},
	{"longest", strings.Repeat(strings.Repeat("k", 204)+"/", 4) + strings.Repeat("k", 204)},
}

// kindOfKey returns the kind of an odd key, or "".
func kindOfKey(key string) string {
	for _, odd := range oddKeys {
		if odd.key == key {
			return odd.kind
		}
	}
	return ""
}

var nextWeek = time.Now().UTC().Add(7 * 24 * time.Hour).Truncate(time.Second)

func isoDate(t time.Time) string { return t.Format(time.RFC3339) }

const (
	tagsDocument   = "<Tagging><TagSet><Tag><Key>k</Key><Value>v</Value></Tag></TagSet></Tagging>"
	unknownVersion = "8f14e45f-ceea-467f-a8d5-123456789abc"
)

var bypassRetention = setHeader("x-amz-bypass-governance-retention", "true")

// commonVariations apply to every operation.
var commonVariations = slices.Concat(
	each("owner", setHeader, "x-amz-expected-bucket-owner", "", "123456789012", "me"),
	[]variation{
		{"presigned:plain", setStyle(presigned)},
		{"presigned:basic", all(setStyle(presigned), func(r *request) {
			if r.user != anonymous {
				r.header.Set("Authorization", "Basic dXNlcjpwYXNz")
			}
		})},
		{"path:as-browser", setStyle(pathAsBrowser)},
		{"path:lower-hex", setStyle(pathLowerHex)},
		{"path:encoded-slash", setStyle(pathEncodedSlash)},
		{"path:bucket-slash", setStyle(bucketSlash)},
		{"query:plus", setStyle(queryPlus)},
		{"query:bare", setStyle(queryBare)},
		{"query:as-browser", setStyle(queryAsBrowser)},
		{"parameter:cache-buster", setParameter("_", "17")},
		{"parameter:x-id", setParameter("x-id", "Operation")},
		{"parameter:no-value", setParameter("invented", "")},
		{"unsigned-payload", setHeader(payloadHashHeader, unsignedPayload)},
		{"payer", setHeader("x-amz-request-payer", "requester")},
		{"empty-token", setHeader("x-amz-security-token", "")},
		{"invented-header", setHeader("x-amz-invented", "a")},
		{"type:form", setHeader("content-type", "application/x-www-form-urlencoded")},
	},
)

func signV2(zone string) change { return func(r *request) { r.v2Zone = zone } }

func signFor(region string) change { return func(r *request) { r.region = region } }

var signatureVariations = []variation{
	{"signature:region-auto", signFor("auto")},
	{"signature:region-empty", signFor("")},
	{"signature:hash-unsigned", setStyle(unsignedPayloadHash)},
	{"signature:hash-missing", setStyle(noPayloadHash)},
	{"signature:metadata-unsigned", all(setHeader("x-amz-meta-a", "b"), setStyle(unsignedMetadata))},
	{"signature:v2-gmt", signV2("GMT")},
	{"signature:v2-utc", signV2("UTC")},
	{"signature:v2-offset", signV2("+0000")},
	{"signature:v2-presigned", all(signV2("GMT"), setStyle(presigned))},
	{"signature:bearer", all(setUser(anonymous), setHeader("authorization", "Bearer token"))},
}

// strayVariations add the headers of an upload to another operation.
var strayVariations = []variation{
	{"stray:acl", setHeader("x-amz-acl", "public-read")},
	{"stray:class", setHeader("x-amz-storage-class", "REDUCED_REDUNDANCY")},
	{"stray:tags", setHeader("x-amz-tagging", "color=red")},
	{"stray:hold", setHeader("x-amz-object-lock-legal-hold", "ON")},
	{"stray:encryption", setHeader("x-amz-server-side-encryption", "AES256")},
	{"stray:redirect", setHeader("x-amz-website-redirect-location", "/a")},
	{"stray:directive", setHeader("x-amz-metadata-directive", "COPY")},
	{"stray:meta", setHeader("x-amz-meta-a", "b")},
}

var documentVariations = []variation{
	{"namespace:s3", edit(`^<(\w+)>`, `<$1 xmlns="http://s3.amazonaws.com/doc/2006-03-01/">`)},
	{"namespace:other", edit(`^<(\w+)>`, `<$1 xmlns="http://doc.s3.amazonaws.com/2006-03-01">`)},
	{"prolog:utf-8", edit(`^`, `<?xml version="1.0" encoding="utf-8" standalone="yes"?>`+"\n")},
	{"prolog:latin-1", edit(`^`, `<?xml version="1.0" encoding="ISO-8859-1"?>`)},
	{"prolog:byte-order-mark", edit(`^`, "\ufeff")},
	{"indented", edit(`><(\w)`, ">\n  <$1")},
	{"end-newline", edit(`$`, "\n")},
	{"md5:none", setStyle(noMD5)},
	{"md5:wrong", setHeader("content-md5", md5Of("other"))},
}

func lock(mode, date string) change {
	return all(setHeader("x-amz-object-lock-mode", mode), setHeader("x-amz-object-lock-retain-until-date", date))
}

func numberedTags(count int) string {
	var tags []string
	for i := range count {
		tags = append(tags, "k"+strconv.Itoa(i)+"=v")
	}
	return strings.Join(tags, "&")
}

// attributeVariations describe a new object.
var attributeVariations = slices.Concat(
	each("type", setHeader, "content-type", "", "text/plain;charset=UTF-8", "Image/PNG", "false", "multipart/form-data", "application/x-directory"),
	each("encoding", setHeader, "content-encoding", "", "gzip", "utf-8", "aws-chunked", "gzip, br", "identity"),
	each("class", setHeader, "x-amz-storage-class", "", "STANDARD", "REDUCED_REDUNDANCY", "GLACIER", "standard"),
	each("acl", setHeader, "x-amz-acl", "", "private", "public-read", "bucket-owner-full-control", "authenticated-read", "PublicRead"),
	each("redirect", setHeader, "x-amz-website-redirect-location", "", "/b", "b"),
	each("hold", setHeader, "x-amz-object-lock-legal-hold", "", "ON", "OFF", "on"),
	named("meta", setHeader, "x-amz-meta-file_name", map[string]string{
		"":             "",
		"plain":        "x",
		"spaces":       "a  b",
		"tab":          "a\tb",
		"json":         `{"a": [1]}`,
		"utf-8":        "caf\u00e9",
		"latin-1":      "caf\xe9",
		"encoded-word": "=?UTF-8?B?w6k=?=",
		"2028":         strings.Repeat("v", 2028), // With the header's name, this is 2 KiB.
		"2039":         strings.Repeat("v", 2039), // With the name after x-amz-meta-, this is 2 KiB.
		"2040":         strings.Repeat("v", 2040),
	}),
	named("disposition", setHeader, "content-disposition", map[string]string{
		"":        "",
		"plain":   `attachment; filename="a b.txt"`,
		"utf-8":   "inline; filename=\u65e5\u672c.txt",
		"latin-1": "inline; filename=\xe9",
		"long":    "inline; filename=" + strings.Repeat("n", 3000),
	}),
	named("expires", setHeader, "expires", map[string]string{
		"":       "",
		"http":   nextWeek.Format(http.TimeFormat),
		"iso":    isoDate(nextWeek),
		"offset": nextWeek.Format(time.RFC1123Z),
		"zero":   "0",
	}),
	named("tags", setHeader, "x-amz-tagging", map[string]string{
		"":            "",
		"plain":       "a=b&c=d",
		"no-value":    "a",
		"empty-value": "a=",
		"raw-space":   "a=b c",
		"plus":        "a=b+c",
		"encoded":     "a=b%20c%2Bd",
		"padded":      "a=%20b%20",
		"start-amp":   "&a=b",
		"end-amp":     "a=b&",
		"equals":      "a=b=c",
		"marks":       "a=x:/@._-",
		"comma":       "a=b,c",
		"semicolon":   "a=b;c=d",
		"ampersand":   "a=b%26c",
		"question":    "?a=b",
		"raw-accent":  "a=\u00e9",
		"accent":      "a=%C3%A9",
		"aws-prefix":  "aws:a=b",
		"twice":       "a=b&a=c",
		"ten":         numberedTags(10),
		"eleven":      numberedTags(11),
		"longest":     strings.Repeat("k", 128) + "=" + strings.Repeat("v", 256),
		"long-key":    strings.Repeat("k", 129) + "=v",
		"long-value":  "k=" + strings.Repeat("v", 257),
	}),
	[]variation{
		{"meta:twice", setHeader("x-amz-meta-a", "a", "b")},
		{"meta:type", setHeader("x-amz-meta-content-type", "a/b")},
		{"meta:dotted", setHeader("x-amz-meta-a.b", "c")},
		{"meta:minio", setHeader("x-minio-meta-a", "b")},
		{"cache:plain", setHeader("cache-control", "max-age=60, public")},
		{"cache:twice", setHeader("cache-control", "public", "max-age=60")},
		{"language", setHeader("content-language", "de")},
		{"acl:grant", setHeader("x-amz-grant-read", `uri="http://acs.amazonaws.com/groups/global/AllUsers"`)},
		{"acl:empty-grant", setHeader("x-amz-grant-full-control", "")},
		{"encryption:", setHeader("x-amz-server-side-encryption", "")},
		{"encryption:empty-key", setHeader("x-amz-server-side-encryption-aws-kms-key-id", "")},
		{"encryption:bucket-key", setHeader("x-amz-server-side-encryption-bucket-key-enabled", "false")},
		{"lock:", lock("", "")},
		{"lock:plain", lock("GOVERNANCE", isoDate(nextWeek))},
		{"lock:lower", lock("governance", isoDate(nextWeek))},
		{"lock:offset", lock("GOVERNANCE", isoDate(nextWeek.In(time.FixedZone("", 7200))))},
		{"lock:past", lock("GOVERNANCE", "2020-01-01T00:00:00Z")},
		{"response-header:version", setHeader("x-amz-version-id", "a")},
		{"response-header:expiration", setHeader("x-amz-expiration", `expiry-date="Fri, 01 Jan 2100 00:00:00 GMT", rule-id="a"`)},
	},
)

// ofBody sets a header to a value that depends on the body.
func ofBody(name string, value func(body string) string) change {
	return func(r *request) { r.header.Set(name, value(r.body)) }
}

// payloadVariations change how data is sent.
var payloadVariations = slices.Concat(chunkVariations, []variation{
	{"payload:md5", ofBody("content-md5", md5Of)},
	{"payload:md5-wrong", setHeader("content-md5", md5Of("other"))},
	{"payload:md5-empty", setHeader("content-md5", "")},
	{"payload:crc32", all(ofBody("x-amz-checksum-crc32", crc32Of), setHeader("x-amz-sdk-checksum-algorithm", "CRC32"))},
	{"payload:crc32-wrong", setHeader("x-amz-checksum-crc32", "AAAAAQ==")},
	{"payload:crc32-empty", setHeader("x-amz-checksum-crc32", "")},
	{"payload:algorithm-only", setHeader("x-amz-sdk-checksum-algorithm", "CRC32")},
	{"payload:sha256", ofBody("x-amz-checksum-sha256", func(body string) string {
		sum := sha256.Sum256([]byte(body))
		return base64.StdEncoding.EncodeToString(sum[:])
	})},
	{"payload:hash-upper", ofBody(payloadHashHeader, func(body string) string { return strings.ToUpper(sha256Of(body)) })},
	{"payload:hash-wrong", setHeader(payloadHashHeader, sha256Of("other"))},
	{"payload:decoded-length", ofBody("x-amz-decoded-content-length", func(body string) string { return strconv.Itoa(len(body)) })},
	{"payload:http-chunks", setHeader("transfer-encoding", "chunked")},
	{"payload:no-length", setStyle(noLength)},
	{"expect", setHeader("expect", "100-continue")},
})

var ranges = []string{
	"", "bytes=0-0", "bytes=0-", "bytes=1-5", "bytes=9-10", "bytes=10-", "bytes=-3", "bytes=-0", "bytes=-99999999", "bytes=0-99999999",
	"bytes=99999999-", "bytes=5-2", "bytes=0--1", "bytes=0-1,3-4", "bytes=0-9223372036854775807", "bytes=0-18446744073709551615",
	"bytes=1 - 2", "bytes 1-2", "1-2", "Bytes=1-2", "bytes=1-NaN", "bytes=+1-2", "bytes=1-2/10",
}

// The conditions on the request's own key, and on the source of a copy.
var (
	conditionVariations       = conditions("", "")
	sourceConditionVariations = conditions("source-", "x-amz-copy-source-")
)

func conditions(familyPrefix, headerPrefix string) []variation {
	tags := map[string]string{
		"":           "",
		"same":       `"«etag»"`,
		"unquoted":   "«etag»",
		"weak":       `W/"«etag»"`,
		"list":       `"1", "«etag»"`,
		"other":      `"1"`,
		"any":        "*",
		"quoted-any": `"*"`,
	}
	dates := map[string]string{
		"same":          "«modified» GMT",
		"same-offset":   "«modified» +0000",
		"earlier":       "«earlier» GMT",
		"earlier-utc":   "«earlier» UTC",
		"earlier-iso":   "«earlier-iso»",
		"earlier-epoch": time.Unix(0, 0).UTC().Format(http.TimeFormat),
		"future":        nextWeek.Format(http.TimeFormat),
		"not-a-date":    "0",
	}

	var variations []variation
	for _, name := range []string{"if-match", "if-none-match"} {
		variations = append(variations, named(familyPrefix+name, setHeader, headerPrefix+name, tags)...)
	}
	for _, name := range []string{"if-modified-since", "if-unmodified-since"} {
		variations = append(variations, named(familyPrefix+name, setHeader, headerPrefix+name, dates)...)
	}
	return variations
}

// versionVariations has several names for a known version, so that it is picked more often.
var versionVariations = append(named("version", setParameter, "versionId", map[string]string{
	"":        "",
	"known-1": "«version»",
	"known-2": "«version»",
	"known-3": "«version»",
	"known-4": "«version»",
	"null":    "null",
	"unknown": unknownVersion,
	"invalid": "undefined",
}), variation{"version:twice", setParameter("versionId", "", "a")})
