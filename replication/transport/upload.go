package transport

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

const (
	abortTimeout   = 30 * time.Second
	maxOpenUploads = 4096 // unfinished uploads that a process tracks
	maxBadUploads  = 3    // see note.BadUploads
	evenPartSize   = 64 << 20
)

// uploadedPart is a part that the destination has.
type uploadedPart struct {
	PartNumber int
	ETag       string
	Size       int64
}

// upload sends the version as a multipart upload. create starts the upload, and header is added to its
// completion. If the note names an upload, only its missing parts are sent, and resumed is true.
func (t *transfer) upload(ctx context.Context, parts []object.PartInfo, create remote.Request, header http.Header) (
	resp *remote.Response, resumed bool, err error,
) {
	have, err := t.uploadedParts(ctx)
	if err != nil {
		return nil, false, err
	}
	if resumed = t.note.Upload != ""; !resumed {
		if err := t.createUpload(ctx, create); err != nil {
			return nil, false, err
		}
	}
	t.uploads.add(t)
	list := []byte(`<CompleteMultipartUpload xmlns="http://s3.amazonaws.com/doc/2006-03-01/">`)
	for i := range parts {
		part := &parts[i]
		stored, ok := have[part.Number]
		if !ok || stored.Size != part.Size {
			resp, err := t.sendData(ctx, t.request(http.MethodPut, "uploadId", t.note.Upload, "partNumber", strconv.Itoa(part.Number)), part)
			if err != nil {
				return nil, false, err
			}
			stored.ETag = resp.Header.Get("Etag")
		}
		list = fmt.Appendf(list, "<Part><PartNumber>%d</PartNumber><ETag>%s</ETag>", part.Number, escapeXML(stored.ETag))
		for _, sum := range part.Checksums {
			a := checksum.Algorithm(sum.Algorithm)
			list = fmt.Appendf(list, "<Checksum%s>%s</Checksum%[1]s>", a, a.Encode(sum.Value))
		}
		list = append(list, "</Part>"...)
	}
	complete := t.request(http.MethodPost, "uploadId", t.note.Upload)
	complete.Document = append(list, "</CompleteMultipartUpload>"...)
	maps.Copy(complete.Header, header)
	switch resp, err = t.do(ctx, complete); {
	case err == nil:
		t.uploads.remove(t.note.Upload)
		t.note.Upload = ""
	case responseOf(err).Code == "InvalidPart", responseOf(err).Code == "BadDigest":
		t.abortUpload(ctx) // The next attempt must not reuse these parts.
		t.note.EvenParts = t.note.EvenParts || responseOf(err).Code == "InvalidPart" && !areEven(parts)
		if t.note.BadUploads++; t.note.BadUploads >= maxBadUploads {
			return nil, resumed, replicate.Permanent("the destination keeps rejecting the uploaded parts: " + responseOf(err).Error())
		}
		err = cmp.Or(t.saveNote(ctx), err)
	}
	return resp, resumed, err
}

func (t *transfer) createUpload(ctx context.Context, r remote.Request) error {
	r.Method, r.Query = http.MethodPost, maps.Clone(r.Query) // The caller may use its request again.
	r.Query.Set("uploads", "")
	if t.direct != nil && !t.site.MinIO { // S3 evaluates the condition at the completion, and MinIO also here.
		r.Header = r.Header.Clone()
		r.Header.Del("If-None-Match")
	}
	resp, err := t.do(ctx, r)
	if err != nil {
		return err
	}
	var result struct {
		ID string `xml:"UploadId"`
	}
	if xml.Unmarshal(resp.Body, &result) != nil || result.ID == "" {
		return errors.New("the destination returned no upload ID")
	}
	t.note.Upload = result.ID
	if err = t.saveNote(ctx); err != nil {
		t.abortUpload(ctx)
	}
	return err
}

// uploadedParts returns the parts of the note's upload by number. If that upload cannot be resumed, it
// removes it from the note.
func (t *transfer) uploadedParts(ctx context.Context) (map[int]uploadedPart, error) {
	have := map[int]uploadedPart{}
	for marker := 0; t.note.Upload != ""; {
		r := t.request(http.MethodGet, "uploadId", t.note.Upload)
		if marker > 0 {
			r.Query.Set("part-number-marker", strconv.Itoa(marker))
		}
		resp, err := t.do(ctx, r)
		if e := responseOf(err); e.Code == "NoSuchUpload" || isMissing(err) || rejectsObject(e) && t.site.checkReachable(ctx) == nil { // Ceph sends NoSuchKey.
			t.abortUpload(ctx)
			return nil, nil
		} else if err != nil {
			return nil, err
		}
		var page struct {
			XMLName     xml.Name `xml:"ListPartsResult"`
			IsTruncated bool
			Part        []uploadedPart
		}
		if xml.Unmarshal(resp.Body, &page) != nil {
			return nil, errors.New("the destination returned a malformed list of parts")
		}
		first := marker
		for _, part := range page.Part {
			if part.PartNumber > marker && part.PartNumber <= object.MaxParts {
				have[part.PartNumber], marker = part, part.PartNumber
			}
		}
		if !page.IsTruncated || marker == first {
			break
		}
	}
	return have, nil
}

// abortUpload aborts the note's upload, if there is one. If the destination is unavailable, Run
// repeats the request.
func (t *transfer) abortUpload(ctx context.Context) {
	if t.note.Upload == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, abortTimeout)
	defer cancel()
	_, err := t.do(ctx, t.request(http.MethodDelete, "uploadId", t.note.Upload))
	if errs.Is(err, errs.Unavailable) {
		t.uploads.add(t)
	} else {
		t.uploads.remove(t.note.Upload)
	}
	t.note.Upload = ""
}

// openUploads tracks the unfinished uploads of this process. If a version is deleted or overwritten
// during its transfer, its note is lost, and nothing else refers to the upload.
type openUploads struct {
	mu   sync.Mutex
	byID map[string]transfer
}

func (u *openUploads) add(t *transfer) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.byID == nil {
		u.byID = map[string]transfer{}
	}
	if _, known := u.byID[t.note.Upload]; known || len(u.byID) < maxOpenUploads {
		u.byID[t.note.Upload] = *t
	}
}

func (u *openUploads) remove(id string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.byID, id)
}

// abortAbandoned aborts the uploads of versions that no longer need to be sent.
func (d *Destinations) abortAbandoned(ctx context.Context) {
	d.uploads.mu.Lock()
	open := maps.Clone(d.uploads.byID)
	d.uploads.mu.Unlock()
	for _, t := range open {
		o, err := d.Storage.Objects.Head(ctx, t.Source, t.Key, t.getOptions())
		if err == nil && o.Info.ModTime.Equal(t.Version.ModTime) {
			if status := o.Info.Replication; status == object.ReplicationPending || status == object.ReplicationFailed {
				continue
			}
		}
		if err == nil || isReplaced(err) {
			t.abortUpload(ctx)
		}
	}
}

// standardParts returns the parts in which the destination accepts the version, or nil if one request
// suffices. They are the source's parts if possible, which preserves the ETag.
func (t *transfer) standardParts(ctx context.Context) ([]object.PartInfo, error) {
	original, err := t.sourceParts(ctx)
	if err != nil {
		return nil, err
	}
	if n := len(original); n > 0 && original[n-1].Size == 0 { // Garage rejects an empty part.
		original = original[:n-1]
	}
	var parts []object.PartInfo
	for i, p := range original {
		if p.Size < object.MinPartSize && i < len(original)-1 || p.Size == 0 {
			parts = nil
			break
		}
		parts = append(parts, object.PartInfo{Number: i + 1, Offset: p.Offset, Size: p.Size})
	}
	if t.note.Upload == "" && t.site.needsEvenParts.Load() && !areEven(parts) {
		t.note.EvenParts = true
	}
	if t.note.EvenParts {
		parts = nil
	}
	size := t.Version.Size
	if parts != nil || size <= evenPartSize || t.Version.PartCount == 0 && size <= object.MaxPutSize {
		if parts == nil && slices.ContainsFunc(t.Version.Meta, requestsExtraction) {
			parts = []object.PartInfo{{Number: 1, Size: size}}
		}
		return parts, nil
	}
	each := min(max(evenPartSize, size/object.MaxParts+1), object.MaxPutSize)
	for offset := int64(0); offset < size; offset += each {
		parts = append(parts, object.PartInfo{Number: len(parts) + 1, Offset: offset, Size: min(each, size-offset)})
	}
	return parts, nil
}

// requestsExtraction reports whether a metadata field makes MinIO extract the body of a PutObject
// request as a tar archive, which overwrites other keys. Ostraka rejects such a request in MinIO
// compatibility mode. Both store a multipart upload with this field as an ordinary object.
func requestsExtraction(f metadata.Field) bool {
	return strings.EqualFold(f.Name, "snowball-auto-extract") && strings.Contains(f.Value, "true")
}

// areEven reports whether all parts except the last have the same size, and the last is not larger.
// Cloudflare R2 completes only such uploads.
func areEven(parts []object.PartInfo) bool {
	n := len(parts)
	return n == 0 || parts[n-1].Size <= parts[0].Size &&
		!slices.ContainsFunc(parts[:n-1], func(p object.PartInfo) bool { return p.Size != parts[0].Size })
}

// store sends the version with standard S3 requests. put is the request for a single part, and header
// is added to the completion of an upload. It returns the ID and the ETag of the copy.
func (t *transfer) store(ctx context.Context, put remote.Request, header http.Header) (id, etag string, err error) {
	t.setAttributes(put.Header)
	t.setLock(put.Header)
	tags := encodeTags(t.Version.Tags)
	if tags != "" && len(tags) <= maxTaggingHeader {
		put.Header.Set("X-Amz-Tagging", tags)
	}
	resp, resumed, err := t.storeData(ctx, put, header)
	if err != nil {
		return "", "", err
	}
	var result struct {
		XMLName xml.Name
		ETag    string
	}
	_ = xml.Unmarshal(resp.Body, &result) // Only a completion has a body.
	id, etag = resp.Header.Get("X-Amz-Version-Id"), unquote(cmp.Or(result.ETag, resp.Header.Get("Etag")))
	if etag == "" && result.XMLName.Local == "CompleteMultipartUploadResult" { // Ceph 16 omits the ETag.
		current, err := t.site.Current(ctx, t.Key)
		if err != nil {
			return "", "", err
		}
		if current != nil && current.Size == t.Version.Size && (id == "" || id == current.ID) {
			etag = current.ETag
		}
	}
	switch {
	case etag == "":
		return "", "", errors.New("the destination did not confirm the object: its response has no ETag")
	case resumed: // The upload has the attributes of an earlier attempt.
		err = t.updateAttributes(ctx, id)
	case len(tags) > maxTaggingHeader:
		err = t.updateTags(ctx, id)
	case tags != "" && result.XMLName.Local == "CompleteMultipartUploadResult":
		err = t.restoreTags(ctx, id)
	}
	if err == nil && tags != "" {
		t.checkTagsKept(ctx, id)
	}
	return id, etag, err
}

// storeData sends the data for store. If the destination rejects uneven parts, it sends even ones.
func (t *transfer) storeData(ctx context.Context, put remote.Request, header http.Header) (resp *remote.Response, resumed bool, err error) {
	parts, err := t.standardParts(ctx)
	switch {
	case err != nil:
		return nil, false, err
	case parts == nil:
		t.abortUpload(ctx) // An earlier attempt may have used other parts.
		resp, err = t.sendData(ctx, put, &object.PartInfo{Size: t.Version.Size})
		return resp, false, err
	}
	resp, resumed, err = t.upload(ctx, parts, put, header)
	if responseOf(err).Code != "InvalidPart" || areEven(parts) {
		return resp, resumed, err
	}
	if resp, resumed, err = t.storeData(ctx, put, header); err == nil {
		t.site.needsEvenParts.Store(true)
	}
	return resp, resumed, err
}
