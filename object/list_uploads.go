package object

import (
	"bytes"
	"context"
	"encoding/hex"
	"strings"

	"github.com/ostraka/ostraka/metadata"
)

// recordsPerEntry is the number of records that a listing of uploads may read for each one that it
// needs. The others belong to a common prefix that is already listed. Reading a few of them is
// cheaper than starting a new scan after the prefix.
const recordsPerEntry = 32

// ListUploads lists the multipart uploads in progress, ordered by key and then by start time.
func (s *Store) ListUploads(ctx context.Context, bucket Bucket, o ListUploadsOptions) (ListUploadsResult, error) {
	const op = "ListUploads"
	b, err := s.bucket(ctx, op, bucket, false)
	if err != nil || o.Limit <= 0 {
		return ListUploadsResult{}, err
	}
	var afterUpload []byte
	if o.UploadMarker != "" && o.KeyMarker != "" {
		if id, ok := parseUploadID(o.UploadMarker); ok {
			if err := s.checkUploadMarker(ctx, op, b, o.KeyMarker, id); err != nil {
				return ListUploadsResult{}, err
			}
			afterUpload = id[:]
		}
	}
	return collectUploads(&b, o, afterUpload, func(so metadata.ScanOptions) (metadata.ScanPage, error) {
		page, err := s.scan(ctx, op, &b, so, false)
		if err == nil {
			page.Items, err = s.dropCompletedUploads(ctx, op, b, page.Items)
		}
		return page, err
	})
}

// dropCompletedUploads removes the uploads whose objects exist from the items of a scan. A completion
// commits the object before it marks the upload, and can fail in between.
func (s *Store) dropCompletedUploads(ctx context.Context, op string, b Bucket, items []metadata.ScanItem) ([]metadata.ScanItem, error) {
	kept := items[:0]
	for _, it := range items {
		if isCompleting(it.State) {
			loc, err := s.locateIn(op, b, it.Address.Key)
			if err != nil {
				return nil, err
			}
			inProgress, err := s.multipart(op, loc, it.Address.Upload).isInProgress(ctx, it.State)
			if err != nil {
				return nil, err
			}
			if !inProgress {
				continue
			}
		}
		kept = append(kept, it)
	}
	return kept, nil
}

// collectUploads builds one page of a listing of uploads from the results of scan. afterUpload is the
// decoded upload marker, or nil.
//
// It computes the common prefixes itself. The drives would report each prefix of finished uploads,
// and each of those would need a scan of its own to find out whether it must be listed.
func collectUploads(b *Bucket, o ListUploadsOptions, afterUpload []byte,
	scan func(metadata.ScanOptions) (metadata.ScanPage, error)) (ListUploadsResult, error) {
	limit := min(o.Limit, MaxListUploads)
	so := metadata.ScanOptions{
		Kind:        metadata.KindUpload,
		SkipDeleted: true,
		Prefix:      bytesOrNil(o.Prefix),
		After:       bytesOrNil(o.KeyMarker),
		AfterPrefix: o.UploadMarker == "" && isCommonPrefix(o.KeyMarker, o.Prefix, o.Delimiter),
		AfterSub:    afterUpload,
	}
	var res ListUploadsResult
	var lastPrefix []byte
	isListed := func(key []byte) bool { return lastPrefix != nil && bytes.HasPrefix(key, lastPrefix) }

	// The size of each scan follows the number of records that were needed from the previous one.
	needed := limit
	for {
		so.Limit = min(max(needed, 1)*recordsPerEntry, MaxListKeys)
		page, err := scan(so)
		if err != nil {
			return ListUploadsResult{}, err
		}

		needed = 0
		for i := range page.Items {
			it := &page.Items[i]
			if isListed(it.Address.Key) {
				continue
			}
			needed++
			if len(res.Uploads)+len(res.Prefixes) == limit {
				res.Truncated = true
				return res, nil
			}
			key := string(it.Address.Key)
			if prefix := commonPrefixOf(key, o.Prefix, o.Delimiter); prefix != "" {
				lastPrefix = []byte(prefix)
				res.Prefixes = append(res.Prefixes, prefix)
				res.NextKeyMarker = prefix
				res.NextUploadMarker = ""
				continue
			}
			loc := keyLocation{bucket: *b, key: it.Address.Key}
			res.Uploads = append(res.Uploads, uploadOf(&loc, it.Address.Upload, it.State.Current))
			res.NextKeyMarker = key
			res.NextUploadMarker = hex.EncodeToString(it.Address.Upload[:])
		}

		switch {
		case !page.Truncated:
			res.NextKeyMarker = ""
			res.NextUploadMarker = ""
			return res, nil
		case isListed(page.After):
			so.After = lastPrefix
			so.AfterPrefix = true
			so.AfterSub = nil
		default:
			so.After = page.After
			so.AfterPrefix = page.AfterPrefix
			so.AfterSub = page.AfterSub
		}
	}
}

// commonPrefixOf returns key up to and including the first delimiter after prefix, or "" if there is
// none. key must start with prefix.
func commonPrefixOf(key, prefix, delimiter string) string {
	n := strings.Index(key[len(prefix):], delimiter)
	if delimiter == "" || n < 0 {
		return ""
	}
	return key[:len(prefix)+n+len(delimiter)]
}
