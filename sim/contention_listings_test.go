package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ostraka/ostraka/object"
)

// This file holds the listings of the contention simulation. A listing is not a snapshot: each entry
// must be true at some instant of it, and each omitted entry must be absent at some instant.

// pages sends requests until one fails or page reports the end. It returns a request that spans all
// of them.
func (r *racer) pages(page func() (q *request, more bool)) *request {
	all, more := page()
	for n := 0; more && all.err == nil; n++ {
		if n == object.MaxListKeys {
			r.w.failf("a listing does not end: %s", all.text)
			break
		}
		r.pause(20 * time.Millisecond)
		var q *request
		q, more = page()
		all.ret, all.err = q.ret, q.err
	}
	if _, rejected := all.rejected(); rejected {
		r.w.failf("a listing was rejected: %s, then %v", all.text, all.err)
	}
	return all
}

// entriesByKey checks that the entries are sorted by key, and calls f for every key of the bucket.
func (r *racer) entriesByKey(all *request, entries []object.Info, f func(q *request, own []object.Info)) {
	for _, k := range r.b.keys {
		n := 0
		for n < len(entries) && entries[n].Key == k.name {
			n++
		}
		f(all.on(k), entries[:n])
		entries = entries[n:]
	}
	if len(entries) > 0 {
		r.w.failf("key %q is unknown or out of order: %s", entries[0].Key, all.text)
	}
}

func (r *racer) list(k *racedKey) {
	var entries []object.Info
	o, withMeta := object.ListOptions{Limit: 1 + r.intn(4)}, r.intn(2) == 0
	all := r.pages(func() (q *request, more bool) {
		var page object.ListResult
		if withMeta {
			q = r.send("ListWithMeta", k, "after "+o.After, func(ctx context.Context, s *object.Store) (err error) {
				page, err = object.ListWithMeta(ctx, s, r.b.handle, o)
				return err
			})
		} else {
			q = r.send("List", k, "after "+o.After, func(ctx context.Context, s *object.Store) (err error) {
				page, err = s.List(ctx, r.b.handle, o)
				return err
			})
		}
		entries, o.After = append(entries, page.Objects...), page.Next
		return q, page.Truncated
	})
	if all.err != nil {
		return
	}
	r.entriesByKey(all, entries, func(q *request, own []object.Info) {
		if len(own) == 0 {
			q.observe("omits "+q.k.name, func(s *keyState) bool { return s.live() == nil })
			return
		}
		got := attributesOf(&own[0])
		q.observe(fmt.Sprintf("shows %s %d times as %+v", q.k.name, len(own), got), func(s *keyState) bool {
			v := s.live()
			return len(own) == 1 && v != nil && v.etag == got.etag && v.size == got.size && (!withMeta || v.attributes == got)
		})
	})
}

// listVersions lists all versions. Like a client that empties a bucket, it sometimes deletes the last
// version of a page before it requests the next page.
func (r *racer) listVersions(*racedKey) {
	limit := []int{1, 2, 3, 5, object.MaxListKeys, object.MaxListKeys}[r.intn(6)]
	r.listPages(limit, func(last *object.Info) {
		if k := r.b.key(last.Key); k != nil && k.name != untouchedKey && r.intn(6) == 0 {
			r.deleteVersion(k, &last.VersionID)
		}
	})
}

// listPages lists all versions, and calls between, if it is not nil, after every truncated page.
func (r *racer) listPages(limit int, between func(last *object.Info)) (entries []object.Info) {
	o := object.ListVersionsOptions{Limit: limit, Attributes: true}
	all := r.pages(func() (*request, bool) {
		var page object.ListVersionsResult
		arguments := fmt.Sprintf("%d after %q %q", o.Limit, o.KeyMarker, o.VersionMarker)
		q := r.send("ListVersions", r.b.keys[0], arguments, func(ctx context.Context, s *object.Store) (err error) {
			page, err = s.ListVersions(ctx, r.b.handle, o)
			return err
		})
		if q.err != nil {
			return q, false
		}
		for _, v := range slices.Backward(page.Versions) { // The newest version is seen last.
			if k := r.b.key(v.Key); k != nil {
				k.saw(attributesOf(&v))
			}
		}
		entries, o.KeyMarker, o.VersionMarker = append(entries, page.Versions...), page.NextKeyMarker, page.NextVersionMarker
		if n := len(page.Versions); page.Truncated && n > 0 && between != nil {
			between(&page.Versions[n-1])
		}
		o.Limit = min(o.Limit+r.intn(3), object.MaxListKeys) // A long history would take too many requests.
		return q, page.Truncated
	})
	if all.err != nil {
		if r.patient {
			r.w.failf("a listing failed although all drives are online: %v", all.err)
		}
		return nil
	}
	r.entriesByKey(all, entries, (*request).listedVersions)
	return entries
}

// listedVersions records the versions that a listing shows for the key.
func (r *request) listedVersions(own []object.Info) {
	if len(own) == 0 {
		r.observe("omits "+r.k.name, func(s *keyState) bool { return len(s.versions) == 0 })
	}
	// Successive null markers of lifecycle rules cannot be told apart.
	ambiguous := versionName{object.NullVersion, rootAccount}
	position := map[versionName]int{}
	for n := range own {
		got, latest := attributesOf(&own[n]), own[n].IsLatest
		if _, twice := position[got.versionName]; twice && got.versionName != ambiguous || n == 0 && !latest {
			r.k.b.c.w.failf("a listing repeats version %+v of %s, or starts with a noncurrent one: %s", got, r.k.name, r.text)
		}
		if got.versionName != ambiguous {
			position[got.versionName] = n
		}
		r.observe(fmt.Sprintf("shows %+v at position %d, latest %v", got, n, latest), func(s *keyState) bool {
			i := s.index(got.versionName)
			if i < 0 || s.versions[i].attributes != got || latest && i > 0 {
				return false
			}
			for j := range s.versions {
				if m, listed := position[s.versions[j].versionName]; listed && j != i && (j < i) != (m < n) {
					return false
				}
			}
			return true
		})
	}
	r.k.b.later(func() {
		for _, v := range r.k.seen {
			if _, listed := position[v.versionName]; !listed && v.versionName != ambiguous {
				r.observe(fmt.Sprintf("omits %+v", v.versionName), func(s *keyState) bool { return s.index(v.versionName) < 0 })
			}
		}
	})
}

func (b *racedBucket) later(addSteps func()) {
	b.c.locked(func() { b.late = append(b.late, addSteps) })
}

func (r *racer) listUploads(k *racedKey) {
	var listed []string
	o := object.ListUploadsOptions{Limit: 1 + r.intn(4)}
	all := r.pages(func() (*request, bool) {
		var page object.ListUploadsResult
		q := r.send("ListUploads", k, "after "+o.UploadMarker, func(ctx context.Context, s *object.Store) (err error) {
			page, err = s.ListUploads(ctx, r.b.handle, o)
			return err
		})
		for _, u := range page.Uploads {
			if slices.Contains(listed, u.UploadID) {
				r.w.failf("a listing repeats upload %s: %s", u.UploadID, q.text)
			}
			listed = append(listed, u.UploadID)
		}
		o.KeyMarker, o.UploadMarker = page.NextKeyMarker, page.NextUploadMarker
		return q, page.Truncated
	})
	if all.err != nil {
		return
	}
	r.b.later(func() {
		for _, k := range r.b.keys {
			for _, u := range k.uploads {
				shown := slices.Contains(listed, u.id)
				all.on(k).observe(fmt.Sprintf("shows upload %s: %v", u.id, shown), func(s *keyState) bool {
					return s.upload(u).is(uploadOpen, uploadCompleting, uploadAborting) == shown
				})
			}
		}
	})
}
