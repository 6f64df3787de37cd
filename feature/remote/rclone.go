package remote

import (
	"context"
	"encoding/base64"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/internal/errs"
)

// `rclone serve s3` lists keys by modification time, at least up to version 1.73, so a marker does not
// select a range of keys. Its listings are read completely, and sorted in memory.

const maxUnsortedKeys = 500_000

// isRclone recognizes the request IDs of rclone's S3 library. Its Server header is that of AWS.
func isRclone(h http.Header) bool {
	id := h.Get("X-Amz-Request-Id")
	return id != "" && h.Get("X-Amz-Id-2") == base64.StdEncoding.EncodeToString([]byte(strings.Repeat(id, 4)))
}

// readUnsorted returns all keys after l.done, and ends the listing. p is the page at l.marker.
func (l *lister) readUnsorted(ctx context.Context, p *listPage) (keys [][]Version, err error) {
	if l.marker != (marker{}) {
		p, l.marker = nil, marker{}
	}
	found := map[string]Version{} // A key that is overwritten during the listing appears again.
	for read := 0; ; p = nil {
		if p == nil {
			if p, err = l.fetchPage(ctx, false); err != nil {
				return nil, err
			}
		}
		for i := range p.Entries {
			if e := &p.Entries[i]; e.Key > l.done {
				found[e.Key] = e.version()
			}
		}
		if !p.IsTruncated {
			break
		}
		if len(p.Entries) == 0 || p.Entries[len(p.Entries)-1].Key == l.marker.key {
			return nil, errListingStuck
		}
		if read += len(p.Entries); read > maxUnsortedKeys {
			return nil, errs.E(op, errs.Unsupported, "the remote lists more than 500,000 keys in no fixed order: copy the bucket with `rclone sync`")
		}
		l.marker = marker{key: p.Entries[len(p.Entries)-1].Key}
	}
	for _, key := range slices.Sorted(maps.Keys(found)) {
		keys = append(keys, []Version{found[key]})
	}
	l.ended = true
	return keys, nil
}
