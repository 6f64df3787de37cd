package object

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/freshness"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
)

// coverCache is a cache of placement.Cover values, the sets of drives that listings query. It holds one
// for each salt, for the current layout.
type coverCache struct {
	mu           sync.Mutex // guards the fields below
	layoutNumber uint64
	turn         uint64
	bySalt       [coverSalts]*placement.Cover
}

const coverSalts = 8 // number of drive sets that listings rotate through

func (c *coverCache) get(l *placement.Layout) (placement.Cover, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.layoutNumber != l.Number() {
		c.layoutNumber, c.bySalt = l.Number(), [coverSalts]*placement.Cover{}
	}
	c.turn++
	i := c.turn % coverSalts
	if c.bySalt[i] == nil {
		cover, err := l.Cover(i)
		if err != nil {
			return placement.Cover{}, err
		}
		c.bySalt[i] = &cover
	}
	return *c.bySalt[i], nil
}

// scan returns one page of registers or, if versions is set, of versions.
func (s *Store) scan(ctx context.Context, op string, b *Bucket, o metadata.ScanOptions, versions bool) (metadata.ScanPage, error) {
	if versions {
		return s.scanWithRetry(ctx, op, b, o, s.meta.ScanVersions)
	}
	return s.scanWithRetry(ctx, op, b, o, s.meta.Scan)
}

// scanEach scans one page of objects or parts and calls the given function for every item. If the
// scan must be retried, it resumes after the last item passed to the function. This is safe because
// the earlier items were read from a quorum of their epoch, just as if they had been returned in a
// shorter page.
func (s *Store) scanEach(ctx context.Context, op string, b *Bucket, o metadata.ScanOptions, each func(*metadata.ScanItem)) (metadata.ScanPage, error) {
	var last metadata.ScanItem
	got := 0
	o.Each = func(it *metadata.ScanItem) {
		last.Address, last.Prefix = it.Address, it.Prefix
		got++
		each(it)
	}
	return s.scanWithRetry(ctx, op, b, o, func(ctx context.Context, cover placement.Cover, o metadata.ScanOptions) (metadata.ScanPage, error) {
		if got == 0 {
			return s.meta.Scan(ctx, cover, o)
		}
		o.After, o.AfterPrefix, o.From = last.Address.Key, false, last.Address.Part+1
		if last.Prefix != nil {
			o.After, o.AfterPrefix = last.Prefix, true
		}
		if o.Limit -= got; o.Limit > 0 {
			return s.meta.Scan(ctx, cover, o)
		}
		o.Limit, o.Each = 1, nil // the page is full; check whether more items follow
		rest, err := s.meta.Scan(ctx, cover, o)
		return metadata.ScanPage{Truncated: len(rest.Items) > 0, After: o.After, AfterPrefix: o.AfterPrefix}, err
	})
}

// scanWithRetry fetches a page by calling try, and retries if the bucket or a partition has a newer epoch.
func (s *Store) scanWithRetry(ctx context.Context, op string, b *Bucket, o metadata.ScanOptions,
	try func(context.Context, placement.Cover, metadata.ScanOptions) (metadata.ScanPage, error)) (metadata.ScanPage, error) {
	var wait retryBudget
	for {
		l, err := s.layout(op)
		if err != nil {
			return metadata.ScanPage{}, err
		}
		cover, err := s.covers.get(l)
		if err != nil {
			return metadata.ScanPage{}, errs.Wrap("object."+op, err)
		}
		o.Bucket, o.BucketEpoch = b.ID, b.Epoch
		page, err := try(ctx, cover, o)
		if err == nil {
			if _, err := freshness.AfterQuorum(ctx); err != nil {
				return metadata.ScanPage{}, err
			}
		}
		if err == nil || !errs.Is(err, errs.Stale) && (!errs.Is(err, errs.Unavailable) || s.control.Layout().Number() == l.Number()) {
			return page, errs.Wrap("object."+op, err)
		}
		loc := &keyLocation{bucket: *b, layout: l}
		if err := s.follow(ctx, op, loc, false, &wait, err); err != nil {
			return metadata.ScanPage{}, err
		}
		*b = loc.bucket
	}
}

func bytesOrNil(s string) []byte {
	if s == "" {
		return nil
	}
	return []byte(s)
}

// isCommonPrefix reports whether the marker after is a common prefix that ended the previous page.
func isCommonPrefix(after, prefix, delimiter string) bool {
	return delimiter != "" && len(after) > len(prefix) && strings.HasPrefix(after, prefix) && strings.HasSuffix(after, delimiter) &&
		!strings.Contains(strings.TrimSuffix(after[len(prefix):], delimiter), delimiter)
}

// fewObjects is the number of results at which List preallocates space for a full page.
const fewObjects = 32

// List lists the keys that have a current version, and common prefixes, in byte order. Among many
// deleted keys, a truncated page may have fewer than Limit entries, but it is never empty.
func (s *Store) List(ctx context.Context, bucket Bucket, o ListOptions) (ListResult, error) {
	const op = "List"
	b, err := s.bucket(ctx, op, bucket, false)
	if err != nil {
		return ListResult{}, err
	}
	res := ListResult{Bucket: b}
	limit := min(o.Limit, MaxListKeys)
	if limit <= 0 {
		return res, nil
	}
	so := metadata.ScanOptions{Kind: metadata.KindObject, Brief: !o.Attributes, Prefix: bytesOrNil(o.Prefix), Delimiter: bytesOrNil(o.Delimiter),
		SkipDeleted: true, After: bytesOrNil(o.After), AfterPrefix: isCommonPrefix(o.After, o.Prefix, o.Delimiter)}
	describe := briefInfoOf
	if o.Attributes {
		describe = infoOf
	}
	for {
		so.Limit = limit - len(res.Objects) - len(res.Prefixes)
		page, err := s.scanEach(ctx, op, &b, so, func(it *metadata.ScanItem) {
			switch {
			case it.Prefix != nil:
				res.Next = string(it.Prefix)
				res.Prefixes = append(res.Prefixes, res.Next)
			case it.State != nil && it.State.Current.IsLive():
				if len(res.Objects) == fewObjects {
					res.Objects = slices.Grow(res.Objects, limit-fewObjects-len(res.Prefixes))
				}
				res.Next = string(it.Address.Key)
				res.Objects = append(res.Objects, describe(b, res.Next, it.State.Current, true))
			}
		})
		if err != nil {
			return ListResult{}, err
		}
		res.Truncated = page.Truncated
		if !page.Truncated {
			res.Next = ""
			return res, nil
		}
		if len(res.Objects)+len(res.Prefixes) > 0 {
			return res, nil
		}
		so.After, so.AfterPrefix = page.After, page.AfterPrefix
	}
}

// briefInfoOf is like infoOf but omits the fields that listings do not show.
func briefInfoOf(b Bucket, key string, v *metadata.Version, latest bool) Info {
	i := infoOf(b, key, v, latest)
	i.Headers, i.Meta, i.Tags = nil, nil, nil
	return i
}

// ListVersions lists versions and delete markers, newest first within a key.
func (s *Store) ListVersions(ctx context.Context, bucket Bucket, o ListVersionsOptions) (ListVersionsResult, error) {
	const op = "ListVersions"
	b, err := s.bucket(ctx, op, bucket, false)
	if err != nil {
		return ListVersionsResult{}, err
	}
	res := ListVersionsResult{Bucket: b}
	limit := min(o.Limit, MaxListKeys)
	if limit <= 0 {
		return res, nil
	}
	so := metadata.ScanOptions{Kind: metadata.KindObject, Prefix: bytesOrNil(o.Prefix), Delimiter: bytesOrNil(o.Delimiter),
		After: bytesOrNil(o.KeyMarker), AfterPrefix: o.VersionMarker == "" && isCommonPrefix(o.KeyMarker, o.Prefix, o.Delimiter)}
	if o.VersionMarker != "" {
		if so.AfterSeq, err = s.markerSeq(ctx, op, b, o.Prefix, o.KeyMarker, o.VersionMarker); err != nil {
			return ListVersionsResult{}, err
		}
	}
	for {
		so.Limit = limit - len(res.Versions) - len(res.Prefixes)
		page, err := s.scan(ctx, op, &b, so, true)
		if err != nil {
			return ListVersionsResult{}, err
		}
		for i := range page.Items {
			it := &page.Items[i]
			switch {
			case it.Prefix != nil:
				res.Prefixes = append(res.Prefixes, string(it.Prefix))
				res.NextKeyMarker, res.NextVersionMarker = string(it.Prefix), ""
			case it.Version != nil:
				describe := briefInfoOf
				if o.Attributes {
					describe = infoOf
				}
				res.Versions = append(res.Versions, describe(b, string(it.Address.Key), it.Version, it.Latest))
				res.NextKeyMarker = string(it.Address.Key)
				res.NextVersionMarker = versionMarkerOf(it.Version, it.State.Older == 0)
			}
		}
		res.Truncated = page.Truncated
		if !page.Truncated {
			res.NextKeyMarker, res.NextVersionMarker = "", ""
			return res, nil
		}
		if len(res.Versions)+len(res.Prefixes) >= limit {
			return res, nil
		}
		so.After, so.AfterPrefix, so.AfterSeq = page.After, page.AfterPrefix, page.AfterSeq
	}
}

// positionPrefix starts the listing marker of a version whose ID does not contain its position: a
// null version or an imported version. The version's sequence number follows it. The ID would be a
// poor marker: it no longer has a position once the version is deleted or replaced, and clients
// often delete a page before they request the next one.
const positionPrefix = "position-"

// versionMarkerOf returns the marker that continues a listing after v. If v is the only version of
// its key, the marker "null" is sufficient, because any version that follows it was written later.
func versionMarkerOf(v *metadata.Version, only bool) string {
	if v.ForeignID != "" || isImportedNull(v) || v.ID == (metadata.VersionID{}) && !only {
		return positionPrefix + strconv.FormatUint(v.Seq, 10)
	}
	return formatVersionID(v.ID)
}

// markerSeq returns the sequence number after which a version listing continues.
func (s *Store) markerSeq(ctx context.Context, op string, b Bucket, prefix, key, marker string) (uint64, error) {
	invalid := fail(op, &Failure{Reason: ErrInvalidVersionID, Bucket: b.Name, Key: key, VersionID: marker})
	if key == "" {
		return 0, invalid
	}
	if digits, ok := strings.CutPrefix(marker, positionPrefix); ok {
		if seq, err := strconv.ParseUint(digits, 10, 64); err == nil {
			return seq, nil
		}
	}
	id, native := parseVersionID(marker)
	// The response must not depend on a key outside the prefix, which the client may not list.
	if checkKey(key) != nil || !strings.HasPrefix(key, prefix) {
		if !native {
			return 0, invalid
		}
		return 0, nil
	}
	loc, err := s.locateIn(op, b, []byte(key))
	if err != nil {
		return 0, err
	}
	v, _, err := s.resolveVersion(ctx, op, loc, marker, metadata.ReadOptions{Unannotated: true})
	switch {
	case err != nil:
		return 0, err
	case v != nil:
		return v.Seq, nil
	case !native || marker == NullVersion:
		// The version was deleted, and its ID does not show where it was. Listing the key again may
		// repeat versions, but omits none.
		return ^uint64(0), nil
	}
	return seqOf(id), nil
}
