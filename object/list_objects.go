package object

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/metadata"
)

// isCommonPrefix reports whether the marker after is a common prefix that ended the previous page.
func isCommonPrefix(after, prefix, delimiter string) bool {
	rest, ok := strings.CutPrefix(after, prefix)
	if !ok || rest == "" || delimiter == "" || !strings.HasSuffix(after, delimiter) {
		return false
	}
	// A common prefix ends at the first delimiter after the listing's prefix.
	return !strings.Contains(strings.TrimSuffix(rest, delimiter), delimiter)
}

// fewObjects is the number of results at which List preallocates space for a full page.
const fewObjects = 32

// shortPageDelay is the default of Config.ShortPageDelay. It is well below the timeouts of clients.
const shortPageDelay = 5 * time.Second

// mayEndShort reports whether a page that was started at the given time may end before it is full.
//
// s3fs and Hadoop's S3A list two keys of a folder, ignore IsTruncated, and take the folder for empty
// if only its own marker is listed. The marker sorts first, so a page has another entry unless the
// marker is its last.
func (s *Store) mayEndShort(o *ListOptions, page *ListResult, start time.Time) bool {
	hasOtherEntry := page.Next != "" && page.Next != o.Prefix
	return hasOtherEntry && (o.AllowShort || time.Since(start) >= s.c.ShortPageDelay)
}

// List lists the keys that have a current version, and common prefixes, in byte order. Among very
// many deleted keys, a truncated page may have fewer than Limit entries; see mayEndShort. Only the
// context limits the search for the entry that such a page needs.
func (s *Store) List(ctx context.Context, bucket Bucket, o ListOptions) (ListResult, error) {
	const op = "List"
	b, err := s.bucket(ctx, op, bucket, false)
	if err != nil {
		return ListResult{}, err
	}
	if !o.At.IsZero() {
		return s.listView(ctx, op, b, o)
	}
	res := ListResult{Bucket: b}
	limit := min(o.Limit, MaxListKeys)
	if limit <= 0 {
		return res, nil
	}

	describe := briefInfoOf
	if o.Attributes {
		describe = infoOf
	}
	add := func(item *metadata.ScanItem) {
		switch {
		case item.Prefix != nil:
			res.Next = string(item.Prefix)
			res.Prefixes = append(res.Prefixes, res.Next)
		case currentOf(item.State).IsLive():
			if len(res.Objects) == fewObjects {
				res.Objects = slices.Grow(res.Objects, limit-fewObjects-len(res.Prefixes))
			}
			res.Next = string(item.Address.Key)
			res.Objects = append(res.Objects, describe(b, res.Next, item.State.Current, true))
		}
	}

	start := time.Now()
	scan := metadata.ScanOptions{
		Kind:        metadata.KindObject,
		Brief:       !o.Attributes,
		Prefix:      bytesOrNil(o.Prefix),
		Delimiter:   bytesOrNil(o.Delimiter),
		SkipDeleted: true,
		MayEndShort: func() bool { return s.mayEndShort(&o, &res, start) },
		After:       bytesOrNil(o.After),
		AfterPrefix: isCommonPrefix(o.After, o.Prefix, o.Delimiter),
		Limit:       limit,
	}
	for {
		page, err := s.scanEach(ctx, op, &b, scan, add)
		if err != nil {
			return ListResult{}, err
		}
		foundObject := len(res.Objects)+len(res.Prefixes) > 0
		if foundObject {
			if err := s.requireNoDeletion(ctx, op, b); err != nil {
				return ListResult{}, err
			}
		}

		res.Truncated = page.Truncated
		if !page.Truncated {
			res.Next = ""
			return res, nil
		}
		if foundObject {
			return res, nil
		}

		// The scan found only deleted keys. Continue, because a truncated page must not be empty.
		scan.After = page.After
		scan.AfterPrefix = page.AfterPrefix
	}
}

// briefInfoOf is like infoOf but omits the fields that listings do not show.
func briefInfoOf(b Bucket, key string, v *metadata.Version, latest bool) Info {
	i := infoOf(b, key, v, latest)
	i.Headers = nil
	i.Meta = nil
	i.Tags = nil
	i.ACL = nil
	i.Encryption = nil
	return i
}
