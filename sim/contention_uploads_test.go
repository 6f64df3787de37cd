package sim

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ostraka/ostraka/object"
)

// This file holds the multipart uploads of the contention simulation. A completion has two steps: it
// freezes the list of parts, and then commits the version. Any request with the same list can take
// either step.

type uploadStatus string

const (
	uploadAbsent     uploadStatus = ""
	uploadStarting   uploadStatus = "starting" // CreateUpload has read the key
	uploadOpen       uploadStatus = "open"
	uploadCompleting uploadStatus = "completing"
	uploadAborting   uploadStatus = "aborting"
	uploadCompleted  uploadStatus = "completed"
	uploadAborted    uploadStatus = "aborted"
)

// partList holds the MD5 of each part, or "" if there is no such part.
type partList [2]string

// uploadState is an upload in the model.
type uploadState struct {
	id      string
	status  uploadStatus
	parts   partList // the stored parts, or the frozen list once the upload is no longer open
	since   keyContent
	version string // the ID of the version that it has created
}

func (u uploadState) is(status ...uploadStatus) bool { return slices.Contains(status, u.status) }

// keyContent identifies the current version of a key, or the time of its absence.
type keyContent struct{ serial, appends, writes int }

func (s *keyState) content() keyContent {
	if len(s.versions) == 0 {
		return keyContent{writes: s.writes}
	}
	return keyContent{serial: s.versions[0].serial, appends: s.versions[0].appends}
}

func (s *keyState) upload(u *racedUpload) uploadState {
	if i := slices.IndexFunc(s.uploads, func(x uploadState) bool { return x.id == u.id }); i >= 0 {
		return s.uploads[i]
	}
	return uploadState{id: u.id}
}

// advance changes an upload that has the status from. It returns no state for any other status.
func (s keyState) advance(u *racedUpload, from, to uploadStatus, change func(*uploadState)) []keyState {
	next := s.upload(u)
	if next.status != from {
		return nil
	}
	if next.status = to; change != nil {
		change(&next)
	}
	if next.is(uploadCompleted, uploadAborted) {
		next.since = keyContent{} // It has no further effect, and would keep equivalent states apart.
	}
	s.uploads = slices.Clone(s.uploads)
	if i, found := slices.BinarySearchFunc(s.uploads, next, func(a, b uploadState) int { return cmp.Compare(a.id, b.id) }); found {
		s.uploads[i] = next
	} else {
		s.uploads = slices.Insert(s.uploads, i, next)
	}
	return []keyState{s}
}

// racedUpload is an upload whose creation was acknowledged.
type racedUpload struct {
	k       *racedKey
	id      string
	version keyVersion // without data
	created time.Time

	acked partList
	// replaced holds, for each part number, the last time at which a request may have stored it.
	replaced [len(partList{})]int64
}

// resultKept is how long the store must remember a completed upload whose version has been removed
// or rewritten. It is the grace period of the garbage collection.
const resultKept = time.Minute

// upload creates an upload, and then completes it with overlapping requests.
func (r *racer) upload(k *racedKey) {
	cond := r.condition(k)
	if r.intn(2) == 0 {
		if k, cond = r.b.key(uploadKey), (condition{absent: true}); k.exhausted() {
			return
		}
		r.deleteVersion(k, nil)
	}
	u := r.createUpload(k)
	if u == nil {
		return
	}
	for n := range 1 + r.intn(len(u.acked)) {
		r.putPart(u, n)
	}
	var rivals sync.WaitGroup
	for range r.intn(3) {
		rivals.Go(func() {
			if r.pause(20 * time.Millisecond); r.intn(2) == 0 {
				r.complete(u, cond)
			} else {
				r.useUpload(u)
			}
		})
	}
	r.complete(u, cond)
	rivals.Wait()
}

// joinUpload sends a request for a recent upload of any client.
func (r *racer) joinUpload(k *racedKey) {
	if r.intn(2) == 0 {
		k = r.b.key(uploadKey)
	}
	var u *racedUpload
	back := r.intn(2)
	r.b.c.locked(func() {
		if n := len(k.uploads); n > 0 {
			u = k.uploads[max(n-1-back, 0)]
		}
	})
	if u != nil && !k.exhausted() {
		r.useUpload(u)
	}
}

func (r *racer) useUpload(u *racedUpload) {
	k := u.k
	closed := func(s *keyState) []rejection { return rejectIf(!s.upload(u).is(uploadOpen), object.ErrNoSuchUpload) }
	switch r.intn(8) {
	case 0, 1:
		r.send("AbortUpload", k, u.id, func(ctx context.Context, s *object.Store) error {
			return s.AbortUpload(ctx, r.b.handle, k.name, u.id)
		}).aborted(u)
	case 2:
		r.complete(u, r.condition(k))
	case 3, 4:
		r.putPart(u, r.intn(len(u.acked)))
	case 5:
		r.listUploads(k)
	case 6:
		r.send("HeadUpload", k, u.id, func(ctx context.Context, s *object.Store) error {
			_, err := s.HeadUpload(ctx, r.b.handle, k.name, u.id)
			return err
		}).read("open", closed, func(*keyState) bool { return true })
	default:
		var got partList
		q := r.send("ListParts", k, u.id, func(ctx context.Context, s *object.Store) error {
			page, err := s.ListParts(ctx, r.b.handle, k.name, u.id, 0, object.MaxParts)
			for _, p := range page.Parts {
				got[p.Number-1] = p.ETag
			}
			return err
		})
		for n := range got {
			q.read(got, closed, func(s *keyState) bool { return s.upload(u).parts[n] == got[n] })
		}
	}
}

func (r *racer) createUpload(k *racedKey) *racedUpload {
	v, put := r.newVersion(r.newTag(), r.class())
	u := &racedUpload{k: k, version: v, created: time.Now()}
	q := r.send("CreateUpload", k, v.label, func(ctx context.Context, s *object.Store) error {
		got, err := s.CreateUpload(ctx, r.b.handle, k.name,
			object.UploadOptions{Headers: put.Headers, Tags: put.Tags, Class: put.Class, Owner: put.Owner})
		u.id = got.UploadID
		return err
	})
	if q.justify(condition{}.rejectWrite); q.err != nil {
		return nil // No client knows the ID, so the upload cannot affect the key.
	}
	q.commit("reads the key", func(s *keyState) []keyState {
		return s.advance(u, uploadAbsent, uploadStarting, func(x *uploadState) { x.since = s.content() })
	})
	q.commit("opens "+u.id, func(s *keyState) []keyState { return s.advance(u, uploadStarting, uploadOpen, nil) })
	r.b.c.locked(func() { k.uploads = append(k.uploads, u) })
	return u
}

// putPart uploads or copies the part with the index n.
func (r *racer) putPart(u *racedUpload, n int) {
	k := u.k
	var q *request
	var got string
	data, sum := r.data()
	if r.intn(4) > 0 {
		q = r.send("PutPart", k, fmt.Sprint(u.id, " ", n+1, " ", sum), func(ctx context.Context, s *object.Store) error {
			part, err := s.PutPart(ctx, r.b.handle, k.name, u.id, n+1, bytes.NewReader(data), object.PartOptions{Size: int64(len(data))})
			got = part.ETag
			return err
		})
	} else {
		from := r.key()
		source, o, ok := r.source(from)
		if sum = source.content; !ok {
			return
		}
		q = r.send("CopyPart", k, fmt.Sprint(u.id, " ", n+1, " ", sum), func(ctx context.Context, s *object.Store) error {
			part, err := s.CopyPart(ctx, r.b.handle, from.name, r.b.handle, k.name, u.id, n+1, nil, o)
			got = part.Info.ETag
			return err
		})
		if q.copied(from, &o) {
			return
		}
	}
	store := func(s *keyState) []keyState {
		return s.advance(u, uploadOpen, uploadOpen, func(x *uploadState) { x.parts[n] = sum })
	}
	r.b.c.locked(func() {
		if u.replaced[n] = max(u.replaced[n], q.ret); q.uncertain() {
			u.replaced[n] = forever
		}
		if q.err == nil {
			u.acked[n] = sum
		}
	})
	switch {
	case q.err != nil: // The request checks the upload again after it has stored the part.
		q.mayCommit("store the part", store)
		q.justify(func(s *keyState) []rejection { return rejectIf(!s.upload(u).is(uploadOpen), object.ErrNoSuchUpload) })
	case got != sum:
		r.w.failf("the part has the ETag %s: %s", got, q.text)
	default:
		q.commit("", store)
	}
}

// complete completes an upload with the parts that have been acknowledged.
func (r *racer) complete(u *racedUpload, cond condition) {
	k, c, v := u.k, r.b.c, u.version
	var parts partList
	var list []object.CompletedPart
	var data, sums []byte
	c.locked(func() {
		parts = u.acked
		for n, sum := range parts {
			if sum != "" {
				list = append(list, object.CompletedPart{Number: n + 1, ETag: sum})
				data, sums = append(data, c.contents[sum]...), append(sums, must(hex.DecodeString(sum))...)
			}
		}
	})
	if len(list) == 0 {
		return
	}
	v.content, v.size, v.parts = c.register(data), int64(len(data)), len(list)
	v.etag = fmt.Sprintf("%s-%d", etagOf(sums), len(list))
	o := object.CompleteOptions{If: cond.options(), Check: func(object.Upload) error { return r.authorize() }}
	var info object.Info
	q := r.send("CompleteUpload", k, fmt.Sprintf("%s %s %q %+v", v.label, u.id, parts, cond), func(ctx context.Context, s *object.Store) (err error) {
		info, err = s.CompleteUpload(ctx, r.b.handle, k.name, u.id, list, o)
		return err
	})
	got, forgotten := q.shown(&info), time.Since(u.created) > resultKept
	// An upload keeps replaced parts, so a list is also valid if a part is replaced during the request.
	invalid := func(x uploadState, tolerant bool) bool {
		for n, sum := range parts {
			if sum != "" && x.parts[n] != sum && (!tolerant || u.replaced[n] < q.call) {
				return true
			}
		}
		return false
	}
	// If the key is absent, its tombstone may have been dropped, and a write in between goes unnoticed.
	written := func(s *keyState, surely bool) bool {
		then, now := s.upload(u).since, s.content()
		return cond != condition{} && then != now && (!surely || then.serial != 0 || now.serial != 0)
	}
	q.mayFreezePartList(u, parts, func(x uploadState) bool { return !invalid(x, true) })
	if q.err == nil || q.interrupted() {
		q.mayCommit("commit the version", func(s *keyState) (list []keyState) {
			if s.upload(u).parts != parts || len(cond.rejectWrite(s)) > 0 || written(s, true) {
				return nil
			}
			for _, next := range q.create(s, v) {
				list = append(list, next.advance(u, uploadCompleting, uploadCompleted, func(x *uploadState) { x.version = next.versions[0].id })...)
			}
			return list
		})
	}
	if q.err == nil {
		q.observe(fmt.Sprintf("%+v", got), func(s *keyState) bool {
			x := s.upload(u)
			return x.is(uploadCompleted) && x.parts == parts && x.version == got.id && got.etag == v.etag && got.size == v.size
		})
	}
	q.justify(func(s *keyState) []rejection {
		switch x := s.upload(u); {
		case x.is(uploadOpen), x.is(uploadCompleting) && x.parts == parts:
			return slices.Concat(cond.rejectWrite(s), rejectIf(written(s, false), object.ErrWrittenSinceUpload),
				rejectIf(invalid(x, false), object.ErrInvalidPart))
		default:
			return rejectIf(!x.is(uploadCompleted) || x.parts != parts || forgotten, object.ErrNoSuchUpload)
		}
	})
}

// mayFreezePartList allows a completion to freeze the list of parts if the list is valid. A
// completion that is rejected for an invalid part must leave the upload open, so that the client
// can correct the list.
func (r *request) mayFreezePartList(u *racedUpload, parts partList, valid func(uploadState) bool) {
	if x, _ := r.rejected(); x.reason == object.ErrInvalidPart {
		return
	}
	r.mayCommit("freeze the list", func(s *keyState) []keyState {
		if !valid(s.upload(u)) {
			return nil
		}
		return s.advance(u, uploadOpen, uploadCompleting, func(x *uploadState) { x.parts = parts })
	})
}

// aborted records an AbortUpload. If a completion has started, any abort can block it, but only one
// succeeds.
func (r *request) aborted(u *racedUpload) {
	r.mayCommit("block the completion", func(s *keyState) []keyState { return s.advance(u, uploadCompleting, uploadAborting, nil) })
	abort := func(s *keyState) []keyState {
		return slices.Concat(s.advance(u, uploadOpen, uploadAborted, nil), s.advance(u, uploadAborting, uploadAborted, nil))
	}
	switch {
	case r.err == nil:
		r.commit("", abort)
	case r.interrupted():
		r.mayCommit("abort", abort)
	}
	forgotten := time.Since(u.created) > resultKept
	r.justify(func(s *keyState) []rejection {
		x := s.upload(u)
		list := rejectIf(x.is(uploadAborted) || x.is(uploadCompleted) && forgotten, object.ErrNoSuchUpload)
		if x.is(uploadCompleted) {
			list = append(list, rejection{object.ErrNoSuchUpload, "completed"})
		}
		return list
	})
}

func TestCompletionWithAnInvalidPartLeavesTheUploadOpen(t *testing.T) {
	for _, c := range []struct {
		reason  *object.Reason
		between int // the number of concurrent steps before the status is observed
		status  uploadStatus
		want    bool
	}{
		{object.ErrInvalidPart, 0, uploadCompleting, false},
		{object.ErrInvalidPart, 18, uploadOpen, true}, // A wrong guess would use up the search budget.
		{object.ErrPrecondition, 0, uploadCompleting, true},
		{object.ErrPrecondition, 0, uploadOpen, true},
	} {
		k := &racedKey{b: &racedBucket{c: new(contention)}}
		u := &racedUpload{k: k, id: "upload"}
		at := func(call int64, err error) *request { return &request{k: k, call: call, ret: call + 1, err: err} }
		at(1, nil).commit("", func(s *keyState) []keyState { return s.advance(u, uploadAbsent, uploadOpen, nil) })
		at(3, &object.Failure{Reason: c.reason}).mayFreezePartList(u, partList{"part"}, func(uploadState) bool { return true })
		for range c.between {
			at(5, nil).commit("", func(s *keyState) []keyState { return []keyState{*s} })
		}
		at(7, nil).observe("", func(s *keyState) bool { return s.upload(u).is(c.status) })
		if err := linearize(k.steps); (err == nil) != c.want {
			t.Errorf("status %q after %v: got %v, want linearizable = %v", c.status, c.reason, err, c.want)
		}
	}
}
