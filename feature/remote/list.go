package remote

import (
	"context"
	"errors"
	"io"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/object"
)

const maxListPage = 64 << 20 // bytes; MinIO includes the metadata of 1,000 versions

// slowPage is the duration of a page from which a range lets MinIO continue its scan. For an independent
// page, MinIO reads the whole directory again, which is slow if it has millions of keys.
const slowPage = 15 * time.Second

// maxRelistings is how often a listing returns to the start of one key; see lister.relistKey.
const maxRelistings = 5

// Range selects the keys after After, up to and including Until. An empty bound is no limit.
//
// Adjacent ranges can be listed concurrently, and together they omit no key. Use existing keys as
// bounds. Then a key is in two ranges only if the store does not list keys in byte order.
type Range struct{ After, Until string }

// Contains reports whether a listing of r must include key, in whichever order the store lists keys.
func (r Range) Contains(key string) bool {
	return precedes(r.After, key) && (r.Until == "" || key == r.Until || precedes(key, r.Until))
}

// Keys lists the keys after the given one. See KeysIn.
func (b *Bucket) Keys(ctx context.Context, after string) iter.Seq2[[]Version, error] {
	return b.KeysIn(ctx, Range{After: after})
}

// KeysIn lists a range of keys. It yields all versions of a key at a time, newest first. Most stores
// list keys in byte order, but not all. If a page cannot be read or is out of order, the last value has
// an error.
func (b s3Reader) KeysIn(ctx context.Context, r Range) iter.Seq2[[]Version, error] {
	return func(yield func([]Version, error) bool) {
		l := &lister{Bucket: b.Bucket, done: r.After, marker: marker{key: r.After}, withMetadata: b.MinIO && !b.OmitAttributes}
		l.noScan = b.MinIO && r.Until != ""
		for !l.ended {
			started := time.Now()
			keys, err := l.next(ctx)
			l.noScan = l.noScan && time.Since(started) < slowPage
			if b.listing.Add(int64(time.Since(started))); err != nil {
				yield(nil, err)
				return
			}
			for _, versions := range keys {
				if key := versions[0].Key; r.Until != "" && precedes(r.Until, key) || !yield(versions, nil) || key == r.Until {
					return
				}
			}
		}
	}
}

// ListKey returns the listed versions of one key, newest first.
func (b s3Reader) ListKey(ctx context.Context, key string) ([]Version, error) {
	l := &lister{Bucket: b.Bucket, prefix: key, maxKeys: 100, withMetadata: b.MinIO}
	for !l.ended {
		keys, err := l.next(ctx)
		if err != nil {
			return nil, err
		}
		for _, versions := range keys {
			if versions[0].Key == key {
				return versions, nil
			}
		}
		l.ended = l.ended || len(keys) > 0 // A key precedes the keys that start with it.
	}
	return nil, nil
}

// ListingTime returns the total time that listings of ranges have spent waiting for the remote.
func (b *Bucket) ListingTime() time.Duration { return time.Duration(b.listing.Load()) }

// CurrentOnly reports whether a listing has shown that the bucket is versioned, but that the remote
// reveals no version IDs. Listings then contain only the current objects, as null versions.
func (b *Bucket) CurrentOnly() bool { return b.currentOnly.Load() }

// hasVersionIDs reports whether requests can select versions. Not every store implements
// ListObjectVersions for an unversioned bucket.
func (b *Bucket) hasVersionIDs() bool { return b.Versioning != bucket.Unversioned && !b.CurrentOnly() }

// marker is the position from which a page is requested.
type marker struct{ key, version, token string }

// lister reads the pages of one listing. It continues from the entries that it has received, because
// stores disagree on the encoding of the markers that they return.
type lister struct {
	*Bucket
	prefix       string
	maxKeys      int // if 0, the remote's default
	withMetadata bool
	// noScan requests each page from MinIO independently. A scan that MinIO continues would run past the end
	// of a range, to the end of the bucket.
	noScan bool

	marker    marker
	cache     string    // MinIO's suffix for a key marker, which lets it continue its own scan
	useTokens bool      // the remote has ignored start-after
	done      string    // the last key that was returned, or else the start of the range
	started   bool      // done was returned
	partial   []Version // the versions so far of a key that fills whole pages
	relisted  int       // calls of relistKey since done last changed
	ended     bool
	gap       *lister // lists keys that SeaweedFS has skipped; see seaweedfs.go

	// An earlier position, which detects a loop (Brent's algorithm).
	pages       int
	savedMarker marker
	savedDone   string
}

// next reads one page, and returns the keys whose versions have all been received.
func (l *lister) next(ctx context.Context) (keys [][]Version, err error) {
	if l.gap != nil && !l.gap.ended {
		keys, err = l.gap.next(ctx)
		return l.resumeAfter(keys), err
	}
	versioned := l.hasVersionIDs()
	p, err := l.fetchPage(ctx, versioned)
	if status := responseOf(err).Status; status == http.StatusBadRequest || status == http.StatusNotFound {
		return nil, l.relistKey(err)
	}
	if err != nil {
		return nil, err
	}
	if versioned && p.lacksVersionIDs() {
		l.currentOnly.Store(true)
		return nil, nil
	}
	if !versioned && p.fromRclone {
		return l.readUnsorted(ctx, p)
	}
	if err := p.verifyOrder(); err != nil {
		return nil, err
	}
	entries, err := l.newEntries(p.Entries)
	if err != nil {
		return nil, err
	}
	if !versioned && p.fromSeaweedFS && len(entries) > 0 { // Only an empty page proves the end.
		entries, p.IsTruncated = entries[:min(len(entries), reliableEntries)], true
	}
	if keys, err = groupVersions(l.partial, entries, versioned); err != nil {
		return nil, l.relistKey(err)
	}
	if versioned && p.IsTruncated && p.fromSeaweedFS && len(keys) > 0 {
		if gap, err := l.firstGap(ctx, keys[len(keys)-1][0].Key); err != nil {
			return nil, err
		} else if gap != nil {
			keys = slices.DeleteFunc(keys, func(versions []Version) bool { return versions[0].Key >= gap[0][0].Key })
			return l.resumeAfter(append(keys, gap...)), nil
		}
	}
	l.partial, l.ended = nil, !p.IsTruncated
	if versioned && !l.ended && len(keys) > 0 { // The last key may have more versions.
		keys, l.partial = keys[:len(keys)-1], keys[len(keys)-1]
	}
	if len(keys) > 0 {
		l.markDone(keys)
	}
	if l.ended {
		return keys, nil
	}
	if versioned {
		l.continueVersions(p, len(keys) > 0)
	} else {
		l.useTokens = l.useTokens || len(entries) == 0 && len(p.Entries) > 0
		if l.marker = (marker{key: l.done}); l.MinIO && !l.noScan || l.useTokens || len(entries) == 0 {
			l.marker.token = p.NextContinuationToken
		}
	}
	if l.marker == l.savedMarker && l.done == l.savedDone {
		return nil, errListingStuck
	}
	if l.pages++; l.pages&(l.pages-1) == 0 {
		l.savedMarker, l.savedDone = l.marker, l.done
	}
	return keys, nil
}

// markDone records that keys, which must not be empty, are about to be returned.
func (l *lister) markDone(keys [][]Version) {
	l.done = keys[len(keys)-1][0].Key
	l.started = true
	l.relisted = 0
}

// relistKey handles a page that was rejected or that repeats versions. Stores respond in these ways
// if the marker's version has been deleted or replaced, so the listing returns to the start of the
// key. If the page had no version marker, or the key keeps failing, relistKey returns cause.
func (l *lister) relistKey(cause error) error {
	if l.marker.version == "" || l.relisted == maxRelistings {
		return cause
	}
	l.relisted++
	l.marker = marker{key: l.done}
	l.cache = ""
	l.partial = nil

	// The same markers will appear again, which is not a loop.
	l.pages = 0
	l.savedMarker = l.marker
	l.savedDone = l.done
	return nil
}

// newEntries removes the entries up to the key l.done. Some stores repeat the marker's key, and some
// ignore a marker that is not an existing key.
func (l *lister) newEntries(entries []listEntry) ([]listEntry, error) {
	for i := range slices.Backward(entries) {
		if key := entries[i].Key; key == l.done || !l.started && precedes(key, l.done) {
			return entries[i+1:], nil
		}
	}
	if len(entries) > 0 && (precedes(entries[0].Key, l.done) || l.partial != nil && precedes(entries[0].Key, l.partial[0].Key)) {
		return nil, errListingOrder(entries[0].Key)
	}
	return entries, nil
}

// groupVersions groups entries by key. partial, if not nil, holds the entries before them.
func groupVersions(partial []Version, entries []listEntry, versioned bool) (keys [][]Version, err error) {
	seen := map[[2]string]bool{}
	if partial != nil {
		keys = append(keys, partial)
	}
	for _, v := range partial {
		seen[[2]string{v.Key, v.ID}] = true
	}
	// A page can start with the last two versions again. Some stores repeat the marker's version, and a
	// null version can follow it (see canRelistNull).
	for _, v := range partial[max(len(partial)-2, 0):] {
		if len(entries) > 0 && entries[0].Key == v.Key && entries[0].version().ID == v.ID {
			entries = entries[1:]
		}
	}
	for i := range entries {
		if !versioned {
			entries[i].VersionID = ""
		}
		v, last := entries[i].version(), len(keys)-1
		id := [2]string{v.Key, v.ID}
		if seen[id] {
			return nil, errListingOrder(v.Key)
		}
		seen[id] = true
		if last >= 0 && keys[last][0].Key == v.Key {
			keys[last] = append(keys[last], v)
		} else {
			keys = append(keys, []Version{v})
		}
	}
	return keys, nil
}

// continueVersions sets the marker that follows a truncated page of versions.
func (l *lister) continueVersions(p *listPage, advanced bool) {
	decoded, err := url.QueryUnescape(p.NextKeyMarker)
	if err != nil || !strings.EqualFold(p.EncodingType, "url") {
		decoded = p.NextKeyMarker
	}
	if l.cache = ""; l.MinIO {
		if i := strings.LastIndex(decoded, "[minio_cache:"); i >= 0 {
			decoded, l.cache = decoded[:i], decoded[i:]
		}
	}
	if l.noScan && len(p.Entries) > 0 {
		l.cache = ""
	}
	switch {
	case advanced:
		// The next page lists the last key again. That needs no version marker, which fails at some
		// stores if the version is null or has just been deleted.
		l.marker, l.partial = marker{key: l.done}, nil
	case len(p.Entries) > 0 && l.canRelistNull():
		above := l.partial[len(l.partial)-2]
		l.marker = marker{key: above.Key, version: above.ID}
	case len(p.Entries) > 0:
		last := p.Entries[len(p.Entries)-1].version()
		l.marker = marker{key: last.Key, version: last.ID}
	case decoded != "":
		// An empty page has only its own marker, which may or may not be encoded. The lower reading
		// cannot skip a key.
		if raw := p.NextKeyMarker; l.cache == "" && raw >= l.marker.key && (raw < decoded || decoded < l.marker.key) {
			decoded = raw
		}
		l.marker = marker{key: decoded, version: p.NextVersionIDMarker}
	}
}

// canRelistNull reports whether the last version so far is null, and the listing advances even if the
// next page starts with it again. Null is a poor marker, because it does not identify a position: once
// that version is deleted, some stores silently skip the key's older versions.
func (l *lister) canRelistNull() bool {
	n := len(l.partial)
	return n >= 2 && l.partial[n-1].ID == object.NullVersion && l.partial[n-2].ID != l.marker.version
}

// fetchPage requests the page at the marker, with retries.
func (l *lister) fetchPage(ctx context.Context, versioned bool) (p *listPage, err error) {
	query := url.Values{"encoding-type": {"url"}, "prefix": {l.prefix}}
	set := func(name, value string) {
		if value != "" {
			query.Set(name, value)
		}
	}
	if versioned {
		query.Set("versions", "")
		set("key-marker", l.marker.key+l.cache)
		set("version-id-marker", l.marker.version)
	} else {
		query.Set("list-type", "2")
		if set("continuation-token", l.marker.token); l.marker.token == "" {
			set("start-after", l.marker.key)
		}
	}
	if l.maxKeys > 0 {
		query.Set("max-keys", strconv.Itoa(l.maxKeys))
	}
	err = l.client.Retry(ctx, func() error {
		if query.Del("metadata"); l.withMetadata {
			query.Set("metadata", "true")
		}
		resp, err := l.client.sendOnce(ctx, request{url: l.url, region: l.Region, query: query})
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		document, err := io.ReadAll(io.LimitReader(resp.Body, maxListPage))
		if err != nil {
			return classify(err)
		}
		if p, err = parseListPage(document); errors.Is(err, errMalformedListing) {
			l.withMetadata = false // MinIO uses metadata names as element names, which may be invalid XML.
		} else if err == nil {
			p.fromSeaweedFS, p.fromRclone = strings.HasPrefix(resp.Header.Get("Server"), "SeaweedFS"), isRclone(resp.Header)
		}
		return err
	})
	return p, err
}
