package remote

import (
	"context"
	"encoding/xml"
	"net/http"
	"strconv"
	"strings"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

// Part is a part of a multipart object.
type Part struct {
	Number int `xml:"PartNumber"`
	Size   int64
}

// PartCount returns the number of parts that the ETag of v implies, or 0.
func (v *Version) PartCount() int {
	_, suffix, _ := strings.Cut(v.ETag, "-")
	if n, err := strconv.Atoi(suffix); err == nil && n > 0 && n <= object.MaxParts {
		return n
	}
	return 0
}

// Parts returns the parts of v in order. Their numbers may have gaps. It returns nil if v is not a
// multipart object, or if the remote does not reveal its part boundaries.
func (b s3Reader) Parts(ctx context.Context, v *Version) ([]Part, error) {
	count := v.PartCount()
	if count == 0 {
		return nil, nil
	}
	parts, err := b.listParts(ctx, v, count)
	if err != nil {
		return nil, err
	}
	if len(parts) == count {
		if found := partsOfSize(parts, v.Size, b.MinIO); found != nil {
			return found, nil
		}
	} else {
		parts = make([]Part, count)
		for i := range parts {
			parts[i].Number = i + 1
		}
	}
	// AWS lists only parts with checksums, and MinIO lists the sizes after compression. Both select a
	// part by its position in HEAD.
	left := v.Size
	for i := range parts {
		if i > 0 && i == count-1 {
			parts[i].Size = left
			break
		}
		r := b.objectRequest(http.MethodHead, v.Key, v.ID)
		r.query.Set("partNumber", strconv.Itoa(i+1))
		h, _, err := b.client.fetch(ctx, r)
		if err != nil {
			return nil, unlessUnsupported(ctx, err)
		}
		parts[i].Size, err = strconv.ParseInt(h.Get("Content-Length"), 10, 64)
		if left -= parts[i].Size; err != nil || h.Get("X-Amz-Mp-Parts-Count") != strconv.Itoa(count) || left <= 0 && i < count-1 {
			return nil, nil
		}
	}
	return partsOfSize(parts, v.Size, false), nil
}

// unlessUnsupported returns nil if err means that the remote rejects the request permanently.
func unlessUnsupported(ctx context.Context, err error) error {
	if ctx.Err() != nil || errs.Is(err, errs.Unavailable) {
		return err
	}
	return nil
}

// listParts returns up to count parts from GetObjectAttributes.
func (b *Bucket) listParts(ctx context.Context, v *Version, count int) (parts []Part, err error) {
	for marker := 0; len(parts) < count; marker = parts[len(parts)-1].Number {
		r := b.objectRequest(http.MethodGet, v.Key, v.ID)
		r.query.Set("attributes", "")
		r.header.Set("X-Amz-Object-Attributes", "ObjectParts")
		if marker > 0 {
			r.header.Set("X-Amz-Part-Number-Marker", strconv.Itoa(marker))
		}
		_, body, err := b.client.fetch(ctx, r)
		if err != nil {
			return nil, unlessUnsupported(ctx, err)
		}
		var page struct {
			Parts []Part `xml:"ObjectParts>Part"`
		}
		if xml.Unmarshal(body, &page) != nil || len(page.Parts) == 0 {
			return nil, nil
		}
		for _, p := range page.Parts {
			if p.Number <= marker || p.Number > object.MaxParts {
				return nil, nil
			}
			parts, marker = append(parts, p), p.Number
		}
	}
	return parts, nil
}

// partsOfSize returns parts if their sizes are valid and add up to size, and otherwise nil. If
// encrypted is set, it also accepts the sizes of MinIO's ciphertext, and converts them.
func partsOfSize(parts []Part, size int64, encrypted bool) []Part {
	// MinIO encrypts in the DARE format of github.com/minio/sio, which adds 32 bytes to each 64 KiB.
	const overhead, packageSize = 32, 64<<10 + 32
	sum, plain := int64(0), make([]Part, len(parts))
	valid := true
	for i, p := range parts {
		sum += p.Size
		valid = valid && p.Size >= 0 && p.Size <= object.MaxPutSize
		plain[i] = Part{p.Number, p.Size - (p.Size+packageSize-1)/packageSize*overhead}
	}
	switch {
	case valid && sum == size:
		return parts
	case encrypted:
		return partsOfSize(plain, size, false)
	}
	return nil
}
