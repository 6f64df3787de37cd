package remote

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
)

// SeaweedFS fills a page of versions in the order of its directories, in which a key has the suffix
// ".versions". It then sorts the page, and compares markers, by bytes. A truncated page that ends with
// the key "a/b" can therefore lack "a" and "a-b", or some of their versions, and no later page has them.
// This file looks up such keys at each page boundary.

// reliableEntries is how much of a SeaweedFS page of current objects is used. SeaweedFS reads only as many
// entries of a directory as the page still needs, and skips the rest if some of those are empty folders.
// In the first half of a page, that takes hundreds of empty folders instead of three.
const reliableEntries = 500

// beforeSlash holds the characters that SeaweedFS can list and that sort before "/".
const beforeSlash = "\t\n\r !\"#$%&'()*+,-."

// firstGap looks for keys after l.done that may be missing from a truncated page that ends with last. It
// returns the lowest ones that exist, or nil. If more of them may follow, it sets l.gap.
func (l *lister) firstGap(ctx context.Context, last string) ([][]Version, error) {
	for i := max(len(l.prefix), 1); i < len(last); i++ {
		key := last[:i]
		if last[i] <= '/' && key > l.done {
			if versions, err := l.versionsOf(ctx, key); err != nil || versions != nil {
				return [][]Version{versions}, err
			}
		}
		if last[i] != '/' || l.done >= last[:i+1] {
			continue
		}
		for _, c := range beforeSlash {
			gap := &lister{Bucket: l.Bucket, prefix: key + string(c), done: l.done, marker: marker{key: l.done}}
			for !gap.ended {
				if keys, err := gap.next(ctx); err != nil || len(keys) > 0 {
					l.gap = gap
					return keys, err
				}
			}
		}
	}
	return nil, nil
}

// versionsOf returns the versions of a key, or nil if it does not exist.
func (l *lister) versionsOf(ctx context.Context, key string) ([]Version, error) {
	switch h, _, err := l.client.fetch(ctx, l.objectRequest(http.MethodHead, key, "")); {
	case err == nil && etagOf(h) == "": // It is a directory.
		return nil, nil
	case errs.Is(err, errs.NotFound):
		if responseOf(err).Header.Get("X-Amz-Delete-Marker") != "true" {
			return nil, nil
		}
	case err != nil:
		return nil, err
	}
	p, err := (&lister{Bucket: l.Bucket, prefix: key}).fetchPage(ctx, true)
	if err != nil {
		return nil, err
	}
	if err := p.verifyOrder(); err != nil {
		return nil, err
	}
	if p.IsTruncated {
		return nil, errs.E(op, errs.Unavailable, fmt.Sprintf("SeaweedFS may omit versions of %.200q from its listings, "+
			"because more than a page of keys start with that key: rename that object at the remote, and delete its versions", key))
	}
	keys, err := groupVersions(nil, slices.DeleteFunc(p.Entries, func(e listEntry) bool { return e.Key != key }), true)
	if len(keys) == 0 {
		return nil, err
	}
	return keys[0], nil
}

// resumeAfter makes the listing continue after keys that were found in a gap, and returns them.
func (l *lister) resumeAfter(keys [][]Version) [][]Version {
	if len(keys) > 0 {
		l.markDone(keys)
		l.marker, l.partial = marker{key: l.done}, nil
	}
	return keys
}
