package differential

import (
	"cmp"
	"crypto/md5"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

const minPartSize = 5 << 20

var (
	createUploadVariations = append(each("algorithm", setHeader, "x-amz-checksum-algorithm", "", "CRC32", "crc32"),
		variation{"payload:no-length", setStyle(noLength)},
		variation{"payload:md5-wrong", setHeader("content-md5", md5Of("whole"))},
	)
	copyRangeVariations = each("range", setHeader, "x-amz-copy-source-range", ranges...)

	// The marker is never the last part's number, because MinIO fails with a panic then.
	listPartsVariations = slices.Concat(
		each("max", setParameter, "max-parts", "", "0", "1", "1000", "1001", "10000", "10001"),
		each("marker", setParameter, "part-number-marker", "", "0"),
	)
	listUploadsVariations = slices.Concat(
		each("max", setParameter, "max-uploads", "", "0", "1", "1000", "1001", "10000"),
		each("encoding-type", setParameter, "encoding-type", "", "URL"),
		each("delimiter", setParameter, "delimiter", "/"),
		[]variation{{"marker:", all(setParameter("key-marker", ""), setParameter("upload-id-marker", ""))}},
	)

	completeVariations = []variation{
		{"etag:unquoted", edit(`"(«\w+»)"`, "$1")},
		{"etag:quoted-twice", edit(`("«\w+»")`, `"$1"`)},
		{"etag:entities", edit(`"(«\w+»)"`, "&quot;$1&quot;")},
		{"etag:weak", edit("<ETag>", "<ETag>W/")},
		{"etag:other", edit(`«\w+»`, strings.Repeat("1", 32))},
		{"entry:listed", edit("</ETag>", "</ETag><Size>1</Size><LastModified>2020-01-01T00:00:00.000Z</LastModified>")},
		{"entry:empty-checksum", edit("</ETag>", "</ETag><ChecksumCRC32/>")},
		{"entry:padded", edit("<PartNumber>", "<PartNumber> ")},
		{"parts:twice", edit("(<Part>.*</Part>)", "$1$1")},
		{"parts:last-only", edit("<Part>.*<Part>", "<Part>")},
		{"parts:none", edit("<Part>.*</Part>", "")},
		{"root-name", edit("(</?)Complete", "$1")},
		{"size:wrong", setHeader("x-amz-mp-object-size", "7")},
		{"payload:http-chunks", setHeader("transfer-encoding", "chunked")},
		{"forwarded-proto", setHeader("x-forwarded-proto", "https")},
	}
)

// An upload is a multipart upload that both servers have.
type upload struct {
	*comparison
	place  place
	start  call
	values map[*server]map[string]string // «upload», and the ETag of each part, such as «part1»
	parts  map[int]bool
}

// multipartUpload runs an upload from its start to its completion or abort.
func (c *comparison) multipartUpload() {
	p := c.pickPlace(0.4)
	if strings.HasSuffix(p.key, "/") {
		p.key += "file"
	}

	start := newCall("CreateMultipartUpload", newRequest("POST", p, "uploads", "").with(setHeader("content-type", "text/plain")))
	if c.chance(0.25) {
		start = c.vary(start, conditionVariations)
	} else {
		start = c.vary(start, createUploadVariations, attributeVariations, commonVariations)
	}
	minio, ostraka := c.compare(start)

	u := upload{comparison: c, place: p, start: start, parts: map[int]bool{}}
	u.values = map[*server]map[string]string{
		c.minio:   {"upload": uploadID(minio.response)},
		c.ostraka: {"upload": uploadID(ostraka.response)},
	}
	if minio.succeeded() && ostraka.succeeded() && u.sendParts() {
		u.list()
		u.finish()
	}

	for _, s := range c.servers() {
		if id := u.values[s]["upload"]; id != "" {
			s.send(newRequest("DELETE", p, "uploadId", id)) // The upload may have ended.
		}
	}
}

// uploadID returns the ID in a response, even if that is not valid XML.
func uploadID(r response) string {
	_, rest, _ := strings.Cut(r.body, "<UploadId>")
	id, _, _ := strings.Cut(rest, "<")
	return id
}

// send compares a request of the upload. Usually, the user who started the upload sends it.
func (u *upload) send(call call, groups ...[]variation) (minio, ostraka observation) {
	call.values = u.values
	call.start = new(u.start.request())
	for _, v := range u.start.variations {
		if v.family() == "algorithm" || call.writes != nil {
			call.traits = append(call.traits, "begun-"+v.name)
		}
	}

	if u.chance(0.2) {
		return u.compare(u.vary(call, groups...))
	}
	call.plain.user = u.start.plain.user
	return u.compare(u.varyRequest(call, groups...))
}

// sendParts uploads or copies some parts, and reports whether both servers have the same ones.
func (u *upload) sendParts() bool {
	numbers := []int{1}
	if u.chance(0.4) {
		numbers = pick(u.comparison, []int{0}, []int{2}, []int{10000}, []int{10001}, []int{1, 1}, []int{1, 2}, []int{1, 3})
	}

	for _, number := range numbers {
		r := newRequest("PUT", u.place, "uploadId", "«upload»", "partNumber", strconv.Itoa(number))
		var minio, ostraka observation
		switch {
		case u.hasChecksums():
			data := u.pickData(u.place)
			call := newCall("UploadPart", r.with(setBody(data), setHeader("x-amz-checksum-crc32", crc32Of(data))))
			minio, ostraka = u.send(call, []variation{{"checksum:none", func(r *request) { r.header.Del("x-amz-checksum-crc32") }}})
		case number < slices.Max(numbers) && u.chance(0.5):
			call := newCall("UploadPart", r.with(setBody(u.randomData(minPartSize-pick(u.comparison, 0, 0, 1)))))
			call.values = u.values
			minio, ostraka = u.compare(call)
		case u.chance(0.3):
			call := newCall("UploadPartCopy", r)
			forms := copyFrom(&call, u.pickPlace(0.95).stored()) // One of the forms has a leading slash.
			minio, ostraka = u.send(call, forms, copyRangeVariations, sourceConditionVariations, strayVariations)
		default:
			call := newCall("UploadPart", r.with(setBody(u.pickData(u.place))))
			minio, ostraka = u.send(call, payloadVariations, strayVariations, commonVariations)
		}

		if minio.succeeded() != ostraka.succeeded() || partETag(minio) != partETag(ostraka) {
			return false
		}
		if minio.succeeded() {
			u.parts[number] = true
			for _, values := range u.values {
				values["part"+strconv.Itoa(number)] = partETag(minio)
				values["checksum-"+strconv.Itoa(number)] = minio.header.Get("X-Amz-Checksum-Crc32")
			}
		}
	}
	return len(u.parts) > 0
}

// hasChecksums reports whether the upload was started with a checksum algorithm.
func (u *upload) hasChecksums() bool {
	return u.start.request().header.Get("X-Amz-Checksum-Algorithm") != ""
}

func partETag(o observation) string {
	return strings.Trim(cmp.Or(o.root.text("ETag"), o.header.Get("Etag")), `"`)
}

// expectedPart calculates the ETag of a copied part from the current version of its source.
func (s *server) expectedPart(c call) string {
	r := newRequest("GET", c.subject)
	if span := c.request().header.Get("X-Amz-Copy-Source-Range"); span != "" {
		r.header.Set("Range", span)
	}

	source := s.send(r)
	if !source.succeeded() {
		return source.outcome()
	}
	return fmt.Sprintf("%x", md5.Sum([]byte(source.body)))
}

func (u *upload) list() {
	if u.chance(0.3) {
		u.send(newCall("ListParts", newRequest("GET", u.place, "uploadId", "«upload»")), listPartsVariations, commonVariations)
	}
	if u.chance(0.3) {
		call := listUploads(u.place)
		u.send(call, listUploadsVariations, commonVariations)
	}
}

// listUploads lists the uploads of one key, because MinIO takes a prefix for a key.
func listUploads(p place) call {
	call := newCall("ListMultipartUploads", newRequest("GET", place{bucket: p.bucket}, "uploads", "", "prefix", p.key, "encoding-type", "url"))
	call.subject = p
	return call
}

func (u *upload) finish() {
	abort := newCall("AbortMultipartUpload", newRequest("DELETE", u.place, "uploadId", "«upload»"))
	if u.chance(0.15) {
		abort.probes = map[string]request{"parts": newRequest("GET", u.place, "uploadId", "«upload»")}
		if minio, ostraka := u.send(abort, strayVariations, commonVariations); minio.succeeded() && ostraka.succeeded() {
			abort.traits = []string{"again"}
			u.send(abort, commonVariations)
		}
		return
	}

	var parts strings.Builder
	for _, number := range slices.Sorted(maps.Keys(u.parts)) {
		fmt.Fprintf(&parts, `<Part><PartNumber>%d</PartNumber><ETag>"«part%d»"</ETag>`, number, number)
		if u.hasChecksums() {
			fmt.Fprintf(&parts, "<ChecksumCRC32>«checksum-%d»</ChecksumCRC32>", number)
		}
		parts.WriteString("</Part>")
	}
	r := newDocument("POST", u.place, "uploadId", "<CompleteMultipartUpload>"+parts.String()+"</CompleteMultipartUpload>")
	r = r.with(setParameter("uploadId", "«upload»"))
	u.send(newWrite("CompleteMultipartUpload", r, u.place),
		completeVariations, documentVariations, conditionVariations, strayVariations, commonVariations)
}
