package s3api

import (
	"strings"
	"testing"
)

// The expected results in this file are those of MinIO RELEASE.2025-01-20T14-49-07Z, unless a comment
// names a difference.

func TestMinIOModeReturnsMetadataAsSent(t *testing.T) {
	w := newMinIOWorld(t)
	for _, value := range []string{"caf\u00e9", "=?UTF-8?B?Y2Fmw6k=?="} {
		w.want(200, "PUT", "/bucket/k", "", "X-Amz-Meta-Name", value)
		for off, want := range map[bool]string{false: value, true: "=?UTF-8?Q?caf=C3=A9?="} {
			w.off.Store(off)
			if got := w.want(200, "HEAD", "/bucket/k", "").Header.Get("X-Amz-Meta-Name"); got != want {
				t.Errorf("with the mode off %t, %q is returned as %q, want %q", off, value, got, want)
			}
		}
	}
}

func TestMinIOModeOverwritesNothingOnAConditionThatMinIOFindsFalse(t *testing.T) {
	w := newMinIOWorld(t)
	etag := w.want(200, "PUT", "/bucket/k", "old").Header.Get("Etag")
	copyIf := func(name, value string) []string {
		return []string{"X-Amz-Copy-Source", "bucket/k", "X-Amz-Copy-Source-" + name, value}
	}

	for _, value := range []string{"W/" + etag, `"1", ` + etag, `"*"`} {
		w.want(412, "PUT", "/bucket/k", "new", "If-Match", value)
		w.want(412, "PUT", "/bucket/copy", "", copyIf("If-Match", value)...)
	}
	future := copyIf("If-Modified-Since", "Fri, 01 Jan 2100 00:00:00 GMT")
	w.want(412, "PUT", "/bucket/copy", "", future...)
	both := append(copyIf("If-Unmodified-Since", "Sat, 01 Jan 1994 00:00:00 GMT"), "X-Amz-Copy-Source-If-Match", "*")
	w.want(412, "PUT", "/bucket/copy", "", both...)
	w.want(200, "PUT", "/bucket/k", "new", "If-Match", etag)

	w.off.Store(true)
	w.want(200, "PUT", "/bucket/copy", "", future...)
	w.want(200, "PUT", "/bucket/copy", "", both...)
}

func TestMinIOModeTagsTheCopyOfAnUntaggedObject(t *testing.T) {
	w := newMinIOWorld(t)
	w.want(200, "PUT", "/bucket/untagged", "")
	w.want(200, "PUT", "/bucket/tagged", "", "X-Amz-Tagging", "old=1")

	for _, c := range []struct {
		off                     bool
		source, directive, want string
	}{
		{false, "untagged", "REPLACE", "<Key>new</Key>"},
		{false, "untagged", "COPY", ""},
		{false, "tagged", "REPLACE", "<Key>old</Key>"},
		{true, "untagged", "REPLACE", ""},
	} {
		w.off.Store(c.off)
		w.want(200, "PUT", "/bucket/copy", "", "X-Amz-Copy-Source", "bucket/"+c.source, metadataDirective, c.directive, "X-Amz-Tagging", "new=1")
		tags := w.want(200, "GET", "/bucket/copy?tagging", "").body
		if !strings.Contains(tags, c.want) || c.want == "" && strings.Contains(tags, "<Key>") {
			t.Errorf("%+v: the copy has the tags %s", c, tags)
		}
	}
}

func TestMinIOModeDeletesAnUnknownVersion(t *testing.T) {
	const id = "8f14e45f-ceea-467f-a8d5-123456789abc"
	w := newMinIOWorld(t)
	w.want(200, "PUT", "/bucket/k", "x")

	w.want(204, "DELETE", "/bucket/k?versionId="+id, "")
	w.want(400, "DELETE", "/bucket/k?versionId=undefined", "")
	body := "<Delete><Object><Key>k</Key><VersionId>" + id + "</VersionId></Object></Delete>"
	w.wantText(w.want(200, "POST", "/bucket?delete", body, "Content-Md5", contentMD5(body)), "<Deleted><Key>k</Key>")
	w.want(200, "GET", "/bucket/k", "")
}

func TestMinIOModeKeepsTheNullVersionOfADeletedKey(t *testing.T) {
	w := newMinIOWorld(t)
	w.want(200, "PUT", "/bucket/k", "x")
	w.want(200, "PUT", "/bucket?versioning", versioningOn)
	w.want(204, "DELETE", "/bucket/k", "")
	w.want(200, "PUT", "/bucket?versioning", strings.Replace(versioningOn, "Enabled", "Suspended", 1))

	const body = "<Delete><Object><Key>k</Key></Object></Delete>"
	w.wantText(w.want(200, "POST", "/bucket?delete", body, "Content-Md5", contentMD5(body)), "<Deleted><Key>k</Key>")
	w.want(204, "DELETE", "/bucket/k", "")
	w.want(404, "GET", "/bucket/k", "")
	w.want(200, "GET", "/bucket/k?versionId=null", "")

	w.off.Store(true)
	w.want(204, "DELETE", "/bucket/k", "")
	w.want(405, "GET", "/bucket/k?versionId=null", "")
}

func TestMinIOModeKeepsTheNullVersionBehindACopyOntoItself(t *testing.T) {
	// A copy shares the data of its source, unless that is empty.
	for _, current := range []string{"new", ""} {
		w := newMinIOWorld(t)
		w.want(200, "PUT", "/bucket/k", "old data")
		w.want(200, "PUT", "/bucket?versioning", versioningOn)
		w.want(200, "PUT", "/bucket/k", current)
		w.want(200, "PUT", "/bucket/no-null", current)
		w.want(200, "PUT", "/bucket?versioning", strings.Replace(versioningOn, "Enabled", "Suspended", 1))
		copyOntoItself := func(path string) {
			w.want(200, "PUT", path, "", "X-Amz-Copy-Source", path, "X-Amz-Metadata-Directive", "REPLACE", "X-Amz-Meta-Mode", "644")
		}

		copyOntoItself("/bucket/k")
		copyOntoItself("/bucket/k")
		w.wantText(w.want(200, "GET", "/bucket/k?versionId=null", ""), "old data")
		w.wantText(w.want(200, "GET", "/bucket?list-type=2&prefix=k&metadata=true", ""), ">644<")

		copyOntoItself("/bucket/no-null")
		w.want(200, "GET", "/bucket/no-null?versionId=null", "")

		// As on AWS, the copy becomes the null version outside the mode.
		w.off.Store(true)
		copyOntoItself("/bucket/k")
		if got := w.want(200, "GET", "/bucket/k?versionId=null", "").body; got != current {
			t.Errorf("outside the mode, the null version is %q, want %q", got, current)
		}
	}
}

func TestMinIOModeListsUploadsWithALimitOfZero(t *testing.T) {
	w := newMinIOWorld(t)
	id := w.startUpload("/bucket/k")
	w.wantText(w.want(200, "GET", "/bucket?uploads&max-uploads=0", ""), id)
}

// MinIO rejects an unsigned form with 400.
func TestMinIOModeRejectsAnUnsignedForm(t *testing.T) {
	for _, open := range []bool{false, true} {
		w := newMinIOWorld(t, func(c *Config) { c.OpenBuckets = open })
		a := fields{"key", "k"}.post(w.world, "x")
		if isRejected := strings.Contains(a.body, "a form must be signed"); isRejected == open {
			t.Errorf("with open buckets %t: got %d %s", open, a.StatusCode, a.body)
		}
		if !open {
			w.want(404, "GET", "/bucket/k", "")
		}
	}
}
