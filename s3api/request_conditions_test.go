package s3api

import (
	"strings"
	"testing"

	"github.com/ostraka/ostraka/auth"
)

func TestConditionsOfCreateMultipartUploadAreApplied(t *testing.T) {
	w := newMinIOWorld(t)
	for _, key := range []string{"/bucket/minio", "/bucket/aws"} {
		w.off.Store(key == "/bucket/aws")
		w.wantCode(404, "NoSuchKey", "POST", key+"?uploads", "", "If-Match", `"other"`)
		ifAbsent, parts := w.uploadOnePart(key, "new", "If-None-Match", "*")
		first := w.want(200, "PUT", key, "first").Header.Get("ETag")
		w.want(412, "POST", key+"?uploads", "", "If-None-Match", "*")
		w.want(412, "POST", key+"?uploads", "", "If-Match", `"other"`)
		w.want(400, "POST", key+"?uploads", "", "If-Match", strings.Repeat("1", 3500))

		// The completion's own condition does not replace that of the upload.
		w.wantText(w.want(412, "POST", ifAbsent, parts), "<Condition>If-None-Match<")
		w.wantText(w.want(412, "POST", ifAbsent, parts, "If-Match", first), "<Condition>If-None-Match<")

		ifFirst, _ := w.uploadOnePart(key, "new", "If-Match", first)
		w.want(412, "POST", ifFirst, parts, "If-Match", `"other"`)
		w.want(200, "PUT", key, "second")
		w.wantText(w.want(412, "POST", ifFirst, parts), "<Condition>If-Match<")
		w.wantText(w.want(200, "GET", key, ""), "second")
		w.want(204, "DELETE", key, "")
		w.wantCode(404, "NoSuchKey", "POST", ifFirst, parts)

		// As for a PUT, only the current object counts. A repeated completion has the same result.
		w.want(200, "PUT", key, "first")
		w.want(200, "POST", ifFirst, parts)
		w.want(200, "POST", ifFirst, parts)
		w.wantText(w.want(200, "GET", key, ""), "new")
	}
}

func TestPartsAndAttributesEvaluateConditions(t *testing.T) {
	w := newMinIOWorld(t)
	etag := w.want(200, "PUT", "/bucket/k", "x").Header.Get("ETag")
	part := "/bucket/k?partNumber=1&uploadId=" + w.startUpload("/bucket/k")
	for status, value := range map[int]string{200: etag, 412: `"other"`} {
		w.want(status, "PUT", part, "y", "If-Match", value)
		w.want(status, "PUT", part, "", "X-Amz-Copy-Source", "bucket/k", "If-Match", value)
		w.want(status, "GET", "/bucket/k?attributes", "", "X-Amz-Object-Attributes", "ETag", "If-Match", value)
	}
	w.want(304, "GET", "/bucket/k?attributes", "", "X-Amz-Object-Attributes", "ETag", "If-None-Match", etag)
}

func TestConditionsThatAreNotEvaluatedAreRejected(t *testing.T) {
	const date = "Mon, 02 Jan 2006 15:04:05 GMT"
	w := newMinIOWorld(t)
	w.want(200, "PUT", "/bucket/k", "x")
	upload := "/bucket/k?uploadId=" + w.startUpload("/bucket/k")
	for _, c := range []struct{ method, target, body, header, value string }{
		{"POST", "/bucket?delete", "<Delete><Object><Key>k</Key></Object></Delete>", "If-Match", `"other"`},
		{"PUT", "/bucket/k?tagging", "<Tagging><TagSet/></Tagging>", "If-Match", `"other"`},
		{"PUT", "/bucket/k?annotation&annotationName=a", "x", "If-None-Match", "*"},
		{"DELETE", "/bucket/k?tagging", "", "If-Unmodified-Since", date},
		{"DELETE", "/bucket/k", "", "If-None-Match", "*"},
		{"DELETE", upload, "", "If-Match", `"other"`},
		{"PUT", "/bucket/k", "y", "If-Unmodified-Since", date},
		{"POST", "/bucket/k?uploads", "", "If-Unmodified-Since", date},
		{"PUT", "/bucket?versioning", versioningOn, "If-None-Match", "*"},
		{"GET", "/bucket/k?tagging", "", "If-Match", `"other"`},
	} {
		w.wantText(w.want(501, c.method, c.target, c.body, c.header, c.value), "<Header>"+c.header+"<")
	}
	w.want(200, "GET", "/bucket", "", "If-None-Match", `"cached"`, "If-Modified-Since", date)

	w.want(412, "PUT", "/bucket/k", "y", "If-Match", ",")
	w.want(412, "DELETE", "/bucket/k", "", "If-Match", ",")
	w.wantText(w.want(200, "GET", "/bucket/k", ""), "x")
}

func TestHeaderDoesNotReplaceTheConditionOfAPresignedURL(t *testing.T) {
	w := newMinIOWorld(t)
	etag := w.want(200, "PUT", "/bucket/k", "x").Header.Get("ETag")
	url := w.presign("PUT", "/bucket/k?If-Match=other", auth.Credentials{AccessKeyID: testKey, Secret: testSecret})
	for value, want := range map[string]int{"other": 412, etag: 400} {
		r := w.request("PUT", url, "y")
		r.Header.Set("If-Match", value)
		if a := w.send(r); a.StatusCode != want {
			t.Errorf("If-Match: %s: got %d %s, want %d", value, a.StatusCode, a.body, want)
		}
	}
}

func TestStoredConditionSatisfiesAPolicyThatRequiresOne(t *testing.T) {
	w := overDrives(t, withPeople(people{}), func(c *Config) { c.OpenBuckets = true })
	w.want(200, "PUT", "/bucket", "")
	const puts = `"Principal":"*","Action":"s3:PutObject","Resource":"arn:aws:s3:::bucket/*"`
	etag := w.want(200, "PUT", "/bucket/if-match", "x").Header.Get("ETag")
	for _, c := range []struct{ header, strict, loose string }{{"if-none-match", "*", `"other"`}, {"if-match", etag, "*"}, {"if-match", "", "W/*"}} {
		condition := `"Condition":{"Null":{"s3:` + c.header + `":"true"},"Bool":{"s3:ObjectCreationOperation":"true"}}`
		w.want(204, "PUT", "/bucket?policy", policyDoc(`"Effect":"Allow",`+puts, `"Effect":"Deny",`+puts+","+condition))
		key := "/bucket/" + c.header
		plain, parts := w.uploadOnePart(key, "y")
		loose, _ := w.uploadOnePart(key, "y", c.header, c.loose)
		w.play([]step{
			{other, "POST", plain, parts, nil, 403, "AccessDenied"},
			{other, "POST", loose, parts, nil, 403, "AccessDenied"},
		})
		if c.strict == "" {
			continue
		}

		strict, _ := w.uploadOnePart(key, "y", c.header, c.strict)
		completion := step{other, "POST", strict, parts, nil, 200, ""}
		w.play([]step{completion, completion})
	}
}
