package object

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/parallel"
	"github.com/ostraka/ostraka/metadata"
)

// This file lists a view. It scans the bucket's current records, including those of deleted keys, and
// reads older versions only for the keys that have changed since the view's time.
//
// As in any listing, a truncated page is never empty, and its marker is its last entry. Clients stop at
// an empty page, and ListObjects skips the folder that contains a marker. The search for a page's first
// entry is therefore limited only by the request's context. It keeps one scan per folder in memory.

const (
	viewConcurrency = 8 // keys or folders that one listing resolves concurrently
	// firstFolderScan is the number of keys in the first scan of a folder. Later scans are larger.
	firstFolderScan = 16
)

// viewListing holds the state of one page of a view's listing.
type viewListing struct {
	s        *Store
	op       string
	bucket   Bucket
	o        ListOptions
	describe func(b Bucket, key string, v *metadata.Version, latest bool) Info
}

// viewEntry is a key or a folder that may have existed at the view's time.
type viewEntry struct {
	key    string          // for a folder, its first key
	folder string          // the common prefix, or "" for a key
	state  *metadata.State // the state of key, if its noncurrent versions must be read
	exists bool            // the key or the folder is known to have existed
	info   Info            // of a key that existed
	// searchAfter is set while it is unknown whether the folder existed. It is the last key examined.
	searchAfter string
}

// listView implements List for ListOptions.At.
func (s *Store) listView(ctx context.Context, op string, b Bucket, o ListOptions) (ListResult, error) {
	if err := s.CheckView(ctx, b, o.At); err != nil {
		return ListResult{}, err
	}
	l := viewListing{s: s, op: op, bucket: b, o: o, describe: briefInfoOf}
	if o.Attributes {
		l.describe = infoOf
	}
	res, err := l.page(ctx, min(o.Limit, MaxListKeys))
	if err == nil {
		err = s.recheckView(ctx, op, b, o.At)
	}
	if err != nil {
		return ListResult{}, err
	}
	return res, nil
}

// page returns up to limit keys and folders.
func (l *viewListing) page(ctx context.Context, limit int) (ListResult, error) {
	res := ListResult{Bucket: l.bucket}
	scan := metadata.ScanOptions{
		Kind:        metadata.KindObject,
		WithMarkers: true,
		Brief:       !l.o.Attributes,
		Prefix:      bytesOrNil(l.o.Prefix),
		Delimiter:   bytesOrNil(l.o.Delimiter),
		After:       bytesOrNil(l.o.After),
		AfterPrefix: isCommonPrefix(l.o.After, l.o.Prefix, l.o.Delimiter),
	}
	found := 0
	start := time.Now()
	mayEndEarly := func() bool { return l.s.mayEndShort(&l.o, &res, start) }
	for examined := 0; found < limit && !mayEndEarly(); examined += scan.Limit {
		missing := limit - found
		skipped := examined - found // Probably as many will be skipped again.
		scan.Limit = min(missing+skipped, MaxListKeys)
		entries, end, err := l.scan(ctx, scan)
		if err == nil {
			err = l.resolve(ctx, entries)
		}
		if err != nil {
			return ListResult{}, err
		}

		res.Objects = slices.Grow(res.Objects, min(len(entries), missing))
		for i := range entries {
			e := &entries[i]
			if !e.exists && e.searchAfter == "" {
				continue
			}
			if found == limit || !e.exists && mayEndEarly() {
				res.Truncated = true
				return res, nil
			}

			if err := l.finishFolder(ctx, e); err != nil {
				return ListResult{}, err
			}
			if e.exists {
				res.addEntry(e)
				found++
			}
		}

		res.Truncated = end.Truncated
		if !end.Truncated {
			res.Next = ""
			break
		}
		scan.After = end.After
		scan.AfterPrefix = end.AfterPrefix
	}
	return res, nil
}

// addEntry appends a key or a folder, and advances the marker past it.
func (res *ListResult) addEntry(e *viewEntry) {
	if e.folder != "" {
		res.Next = e.folder
		res.Prefixes = append(res.Prefixes, e.folder)
		return
	}
	res.Next = e.key
	res.Objects = append(res.Objects, e.info)
}

// scan returns the entries of one scan, without the keys whose records show that they did not exist.
func (l *viewListing) scan(ctx context.Context, o metadata.ScanOptions) ([]viewEntry, metadata.ScanPage, error) {
	if err := ctx.Err(); err != nil {
		return nil, metadata.ScanPage{}, errs.Wrap("object."+l.op, err)
	}

	var entries []viewEntry
	b := l.bucket // The scan may update its copy.
	end, err := l.s.scanEach(ctx, l.op, &b, o, func(item *metadata.ScanItem) {
		v, known := currentAt(item.State, l.o.At)
		if known && !v.IsLive() && item.Prefix == nil {
			return
		}
		if len(entries) == fewObjects {
			entries = slices.Grow(entries, o.Limit-fewObjects)
		}
		entries = append(entries, viewEntry{key: string(item.Address.Key), folder: string(item.Prefix), exists: v.IsLive()})
		e := &entries[len(entries)-1]
		switch {
		case !known: // The scan reuses the structs of the item.
			e.state = new(*item.State)
			e.state.Current = new(*item.State.Current)
		case e.folder == "":
			e.info = l.describe(b, e.key, v, true)
		}
	})
	if err == nil && len(entries) > 0 {
		err = l.s.requireNoDeletion(ctx, l.op, b)
	}
	return entries, end, err
}

// resolve determines which of the entries existed. Of each folder, it examines only the first keys.
func (l *viewListing) resolve(ctx context.Context, entries []viewEntry) error {
	var pending []*viewEntry
	for i := range entries {
		if !entries[i].exists {
			pending = append(pending, &entries[i])
		}
	}

	return parallel.Try(len(pending), viewConcurrency, func(i int) error {
		e := pending[i]
		err := l.resolveKey(ctx, e)
		if err == nil && !e.exists && e.folder != "" {
			e.searchAfter = e.key
			err = l.searchFolder(ctx, e, firstFolderScan, 1) // Several folders are searched concurrently.
		}
		return err
	})
}

// resolveKey reads the noncurrent versions of an entry's key, if they decide whether it existed.
func (l *viewListing) resolveKey(ctx context.Context, e *viewEntry) error {
	if e.state == nil {
		return nil
	}
	loc, err := l.s.locateIn(l.op, l.bucket, []byte(e.key))
	if err != nil {
		return err
	}
	v, err := l.s.findOlderAt(ctx, l.op, loc, e.state, l.o.At)
	if v.IsLive() {
		e.exists = true
		e.info = l.describe(l.bucket, e.key, v, false)
	}
	return err
}

// finishFolder completes the search of a folder that resolve has left undecided, if e is one.
func (l *viewListing) finishFolder(ctx context.Context, e *viewEntry) error {
	for limit := firstFolderScan; e.searchAfter != ""; {
		limit = min(4*limit, MaxListKeys)
		if err := l.searchFolder(ctx, e, limit, viewConcurrency); err != nil {
			return err
		}
	}
	return nil
}

// searchFolder examines the next limit keys of a folder for one that existed, and updates e.
func (l *viewListing) searchFolder(ctx context.Context, e *viewEntry, limit, concurrency int) error {
	keys, end, err := l.scan(ctx, metadata.ScanOptions{
		Kind:        metadata.KindObject,
		WithMarkers: true,
		Brief:       true,
		Prefix:      []byte(e.folder),
		After:       []byte(e.searchAfter),
		Limit:       limit,
	})
	if err != nil {
		return err
	}

	var found atomic.Bool
	found.Store(slices.ContainsFunc(keys, func(key viewEntry) bool { return key.exists }))
	err = parallel.Try(len(keys), concurrency, func(i int) error {
		if found.Load() {
			return nil
		}
		err := l.resolveKey(ctx, &keys[i])
		if keys[i].exists {
			found.Store(true)
		}
		return err
	})

	e.exists = found.Load()
	e.searchAfter = ""
	if !e.exists && end.Truncated {
		e.searchAfter = string(end.After)
	}
	return err
}
