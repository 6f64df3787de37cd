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

// coverCache caches the covers of the current layout. A cover is a set of drives that includes a
// read quorum of every partition, so a listing needs to query only those. Listings rotate through
// several covers, each computed with a different salt, to spread their load.
type coverCache struct {
	mu           sync.Mutex // guards the fields below
	layoutNumber uint64     // the layout that bySalt belongs to
	turn         uint64     // counts the calls of get
	bySalt       [coverSalts]*placement.Cover
}

const coverSalts = 8 // number of drive sets that listings rotate through

// get returns the next cover of the layout l.
func (c *coverCache) get(l *placement.Layout) (placement.Cover, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.layoutNumber != l.Number() {
		c.layoutNumber = l.Number()
		clear(c.bySalt[:])
	}

	c.turn++
	salt := c.turn % coverSalts
	if c.bySalt[salt] == nil {
		cover, err := l.Cover(salt)
		if err != nil {
			return placement.Cover{}, err
		}
		c.bySalt[salt] = &cover
	}
	return *c.bySalt[salt], nil
}

// scan returns one page of registers or, if versions is set, of versions.
func (s *Store) scan(ctx context.Context, op string, b *Bucket, o metadata.ScanOptions, versions bool) (metadata.ScanPage, error) {
	if versions {
		return s.scanWithRetry(ctx, op, b, o, s.meta.ScanVersions)
	}
	return s.scanWithRetry(ctx, op, b, o, s.meta.Scan)
}

// scanEach scans one page of objects or parts and calls visit for every item. If the scan must be
// retried, it resumes after the last item passed to visit. This is safe because the earlier items
// were read from a quorum of their epoch, just as if they had been returned in a shorter page.
func (s *Store) scanEach(
	ctx context.Context, op string, b *Bucket, o metadata.ScanOptions, visit func(*metadata.ScanItem),
) (metadata.ScanPage, error) {
	var last metadata.ScanItem
	visited := 0
	o.Each = func(item *metadata.ScanItem) {
		last.Address = item.Address
		last.Prefix = item.Prefix
		visited++
		visit(item)
	}

	scanRest := func(ctx context.Context, cover placement.Cover, o metadata.ScanOptions) (metadata.ScanPage, error) {
		if visited == 0 {
			return s.meta.Scan(ctx, cover, o)
		}

		o.After = last.Address.Key
		o.AfterPrefix = last.Prefix != nil
		if o.AfterPrefix {
			o.After = last.Prefix
		}
		o.From = last.Address.Part + 1
		o.Limit -= visited
		if o.Limit > 0 {
			return s.meta.Scan(ctx, cover, o)
		}

		// The page is full. Only check whether more items follow.
		o.Limit = 1
		o.Each = nil
		rest, err := s.meta.Scan(ctx, cover, o)
		return metadata.ScanPage{Truncated: len(rest.Items) > 0, After: o.After, AfterPrefix: o.AfterPrefix}, err
	}
	return s.scanWithRetry(ctx, op, b, o, scanRest)
}

// scanFunc fetches one page from the drives of a cover.
type scanFunc func(context.Context, placement.Cover, metadata.ScanOptions) (metadata.ScanPage, error)

// scanWithRetry fetches a page by calling scan. If the bucket or a partition has a newer epoch, it
// updates b and retries.
func (s *Store) scanWithRetry(ctx context.Context, op string, b *Bucket, o metadata.ScanOptions, scan scanFunc) (metadata.ScanPage, error) {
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

		o.Bucket = b.ID
		o.BucketEpoch = b.Epoch
		page, err := scan(ctx, cover, o)
		if err == nil {
			// The replies show whether the request was authorized with outdated settings.
			if _, err := freshness.AfterQuorum(ctx); err != nil {
				return metadata.ScanPage{}, err
			}
			return page, nil
		}

		layoutReplaced := errs.Is(err, errs.Unavailable) && s.control.Layout().Number() != l.Number()
		if !errs.Is(err, errs.Stale) && !layoutReplaced {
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
	rest, ok := strings.CutPrefix(after, prefix)
	if !ok || rest == "" || delimiter == "" || !strings.HasSuffix(after, delimiter) {
		return false
	}
	// A common prefix ends at the first delimiter after the listing's prefix.
	return !strings.Contains(strings.TrimSuffix(rest, delimiter), delimiter)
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

	scan := metadata.ScanOptions{
		Kind:        metadata.KindObject,
		Brief:       !o.Attributes,
		Prefix:      bytesOrNil(o.Prefix),
		Delimiter:   bytesOrNil(o.Delimiter),
		SkipDeleted: true,
		After:       bytesOrNil(o.After),
		AfterPrefix: isCommonPrefix(o.After, o.Prefix, o.Delimiter),
		Limit:       limit,
	}
	for {
		page, err := s.scanEach(ctx, op, &b, scan, add)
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

	scan := metadata.ScanOptions{
		Kind:      metadata.KindObject,
		Prefix:    bytesOrNil(o.Prefix),
		Delimiter: bytesOrNil(o.Delimiter),
		After:     bytesOrNil(o.KeyMarker),
	}
	if o.VersionMarker == "" {
		scan.AfterPrefix = isCommonPrefix(o.KeyMarker, o.Prefix, o.Delimiter)
	} else {
		scan.AfterSeq, err = s.markerSeq(ctx, op, b, o.Prefix, o.KeyMarker, o.VersionMarker)
		if err != nil {
			return ListVersionsResult{}, err
		}
	}

	for {
		scan.Limit = limit - len(res.Versions) - len(res.Prefixes)
		page, err := s.scan(ctx, op, &b, scan, true)
		if err != nil {
			return ListVersionsResult{}, err
		}
		for i := range page.Items {
			res.add(&b, &page.Items[i], o.Attributes)
		}

		res.Truncated = page.Truncated
		if !page.Truncated {
			res.NextKeyMarker = ""
			res.NextVersionMarker = ""
			return res, nil
		}
		if len(res.Versions)+len(res.Prefixes) >= limit {
			return res, nil
		}
		scan.After = page.After
		scan.AfterPrefix = page.AfterPrefix
		scan.AfterSeq = page.AfterSeq
	}
}

// add appends a version or common prefix of the bucket b, and advances the markers past it. See
// ListVersionsOptions for attributes.
func (res *ListVersionsResult) add(b *Bucket, item *metadata.ScanItem, attributes bool) {
	switch {
	case item.Prefix != nil:
		res.NextKeyMarker = string(item.Prefix)
		res.NextVersionMarker = ""
		res.Prefixes = append(res.Prefixes, res.NextKeyMarker)
	case item.Version != nil:
		describe := briefInfoOf
		if attributes {
			describe = infoOf
		}
		res.NextKeyMarker = string(item.Address.Key)
		res.NextVersionMarker = versionMarkerOf(item.Version, item.State.Older == 0)
		res.Versions = append(res.Versions, describe(*b, res.NextKeyMarker, item.Version, item.Latest))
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
	imported := v.ForeignID != "" || isImportedNull(v)
	null := v.ID == (metadata.VersionID{})
	if imported || null && !only {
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

	id, native := parseVersionID(marker) // A native ID was issued by this store, or is "null".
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
