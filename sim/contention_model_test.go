package sim

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// This file is the sequential model of one key for the contention simulation, and turns the result of
// a request into steps on that model.

// versionName identifies a version. The ID alone does not, because null versions share it.
type versionName struct {
	id string
	// label is unique to the request that created the version, and is stored as its content type or
	// as the owner of a delete marker. Only the markers of lifecycle rules share a label.
	label string
}

// attributes is the part of a version that both HEAD and listings show.
type attributes struct {
	versionName
	marker     bool
	etag       string
	size       int64
	tag, class string
	hold       bool
	until      int64
	mode       uint8
}

const (
	labelHeader = "content-type" // Unlike user metadata, it is allowed in an append.
	tagName     = "life"
	unseenID    = "unseen" // stands for a version ID that no client has seen
)

func fieldOf(fields []metadata.Field, name string) string {
	if i := slices.IndexFunc(fields, func(f metadata.Field) bool { return f.Name == name }); i >= 0 {
		return fields[i].Value
	}
	return ""
}

func attributesOf(i *object.Info) attributes {
	a := attributes{versionName: versionName{i.VersionID, fieldOf(i.Headers, labelHeader)}, marker: i.DeleteMarker,
		etag: i.ETag, size: i.Size, tag: fieldOf(i.Tags, tagName), class: i.Class, hold: i.LegalHold, mode: i.RetainMode}
	if a.marker {
		a.label = i.Owner
	}
	if !i.RetainUntil.IsZero() {
		a.until = i.RetainUntil.Unix()
	}
	return a
}

func storedAttributes(v *metadata.Version) attributes {
	a := attributesOf(&object.Info{VersionID: object.NullVersion, Headers: v.Headers, Owner: v.Owner,
		DeleteMarker: !v.IsLive(), ETag: v.ETag, Size: v.Size, Tags: v.Tags, Class: v.Class,
		Lock: object.Lock{LegalHold: v.LegalHold, RetainMode: v.RetainMode}})
	if a.until = v.RetainUntil; v.ID != (metadata.VersionID{}) {
		a.id = hex.EncodeToString(v.ID[:])
	}
	return a
}

func (a *attributes) retained(bypass bool) bool {
	return a.until != 0 && (a.mode != bucket.Governance || !bypass) // No retention ends during a run.
}

func (a *attributes) locked(bypass bool) bool { return a.hold || a.retained(bypass) }

var annotationNames = [2]string{"m", "n"}

// keyVersion is a version in the model.
type keyVersion struct {
	attributes
	content        string // MD5 of the data
	parts, appends int
	annotations    [len(annotationNames)]string // their ETags, or "" for absent ones
	serial         int                          // the value of keyState.writes after its creation
}

// keyState is the state of a key. Its methods return new states and modify none.
type keyState struct {
	versions []keyVersion  // newest first
	writes   int           // number of versions that were ever created
	uploads  []uploadState // sorted by ID
}

// writeHash adds every field of the state to a hash. Without AES instructions, two adjacent empty
// strings cancel out, so a value must not be able to move past two of them.
func (s *keyState) writeHash(h *maphash.Hash) {
	maphash.WriteComparable(h, [2]int{s.writes, len(s.versions)})
	for _, v := range s.versions {
		maphash.WriteComparable(h, v)
	}
	for _, u := range s.uploads {
		maphash.WriteComparable(h, u)
	}
}

// find returns the index of the version with the given ID, or -1. A nil ID selects the current version.
func (s *keyState) find(id *string) int {
	return slices.IndexFunc(s.versions, func(v keyVersion) bool { return id == nil || v.id == *id })
}

func (s *keyState) index(n versionName) int {
	return slices.IndexFunc(s.versions, func(v keyVersion) bool { return v.versionName == n })
}

// live returns the current version, or nil if there is none or it is a delete marker.
func (s *keyState) live() *keyVersion {
	if len(s.versions) == 0 || s.versions[0].marker {
		return nil
	}
	return &s.versions[0]
}

func (s keyState) edit(i int, change func(*keyVersion)) keyState {
	s.versions = slices.Clone(s.versions)
	change(&s.versions[i])
	return s
}

// without removes the version with index i. It does nothing if i is -1.
func (s keyState) without(i int) keyState {
	if i >= 0 {
		s.versions = slices.Concat(s.versions[:i], s.versions[i+1:])
	}
	return s
}

// A rejection is an error that makes a statement about a key.
type rejection struct {
	reason *object.Reason
	detail string // the ID of the delete marker that caused it, or "completed" for an upload
}

func rejectIf(condition bool, reason *object.Reason) []rejection {
	if !condition {
		return nil
	}
	return []rejection{{reason: reason}}
}

// rejectTarget returns the rejection of a request that needs the data of the selected version. If
// that version exists, it returns the result of more, which may be nil.
func (s *keyState) rejectTarget(id *string, more func(*keyVersion) []rejection) []rejection {
	switch i := s.find(id); {
	case i < 0 && id == nil:
		return []rejection{{reason: object.ErrNoSuchKey}}
	case i < 0:
		return []rejection{{reason: object.ErrNoSuchVersion}}
	case s.versions[i].marker && id == nil:
		return []rejection{{object.ErrNoSuchKey, s.versions[i].id}}
	case s.versions[i].marker:
		return []rejection{{object.ErrMethodNotAllowed, s.versions[i].id}}
	case more != nil:
		return more(&s.versions[i])
	}
	return nil
}

// condition is the precondition of a request.
type condition struct {
	match  string // If-Match, or ""
	absent bool   // If-None-Match: *
}

func (c condition) options() (o object.Conditions) {
	if c.match != "" {
		o.IfMatch = []string{c.match}
	}
	if c.absent {
		o.IfNoneMatch = []string{"*"}
	}
	return o
}

func (c condition) rejectVersion(v *keyVersion) []rejection {
	return rejectIf(c.absent || c.match != "" && c.match != v.etag, object.ErrPrecondition)
}

func (c condition) rejectWrite(s *keyState) []rejection {
	if v := s.live(); v != nil {
		return c.rejectVersion(v)
	}
	return rejectIf(c.match != "", object.ErrNoSuchKey)
}

// request is a finished call of the store on one key.
type request struct {
	k         *racedKey
	text      string
	call, ret int64
	err       error
	// undisturbed is set if the request was not canceled, and no fault or layout change had occurred.
	undisturbed bool
}

// rejected returns the statement that the request's error makes, if it makes one.
func (r *request) rejected() (x rejection, ok bool) {
	var f *object.Failure
	if !errors.As(r.err, &f) || r.uncertain() {
		return x, false
	}
	switch x.reason = f.Reason; {
	case f.DeleteMarker:
		x.detail = f.VersionID
	case f.Completed:
		x.detail = "completed"
	}
	return x, true
}

// uncertain reports whether a single commit may have taken effect, or still may. After any other
// error it must not.
func (r *request) uncertain() bool { return errs.Is(r.err, errs.Unknown) }

// interrupted reports whether the request failed without a statement about the key. A request with
// several commits may then have completed any of them.
func (r *request) interrupted() bool {
	_, rejected := r.rejected()
	return r.err != nil && !rejected
}

func (r *request) add(what string, x step) {
	x.text, x.call, x.ret = r.text, r.call, r.ret
	if x.apply != nil && r.uncertain() {
		x.ret, x.optional = forever, false
	}
	if x.optional {
		what = "may " + what
	}
	if what != "" {
		x.text += ": " + what
	}
	r.k.b.c.locked(func() { r.k.steps = append(r.k.steps, x) })
}

// observe requires that holds is true at some instant of the request.
func (r *request) observe(what string, holds func(*keyState) bool) { r.add(what, step{holds: holds}) }

// commit requires that the change takes place, unless the outcome of the request is unknown.
func (r *request) commit(what string, apply func(*keyState) []keyState) {
	r.add(what, step{apply: apply})
}

// mayCommit allows the change to take place.
func (r *request) mayCommit(what string, apply func(*keyState) []keyState) {
	r.add(what, step{apply: apply, optional: true})
}

// justify requires that the request's rejection, if it has one, is among those that are true at some
// instant.
func (r *request) justify(rejections func(*keyState) []rejection) {
	if x, ok := r.rejected(); ok {
		r.observe("", func(s *keyState) bool { return slices.Contains(rejections(s), x) })
	}
}

// read records an atomic read. holds is called only for states that give no reason to reject it.
func (r *request) read(result any, rejections func(*keyState) []rejection, holds func(*keyState) bool) {
	if r.justify(rejections); r.err == nil {
		r.observe(fmt.Sprintf("%+v", result), func(s *keyState) bool { return len(rejections(s)) == 0 && holds(s) })
	}
}

// write records an atomic write. apply is called only for states that give no reason to reject it.
func (r *request) write(result any, rejections func(*keyState) []rejection, apply func(*keyState) []keyState) {
	if r.justify(rejections); r.err == nil || r.uncertain() {
		r.commit(fmt.Sprintf("%+v", result), func(s *keyState) []keyState {
			if len(rejections(s)) > 0 {
				return nil
			}
			return apply(s)
		})
	}
}

// agreeing returns the states whose version i has the attributes in the response, if there was one.
func (r *request) agreeing(i int, got attributes, states ...keyState) []keyState {
	return slices.DeleteFunc(states, func(s keyState) bool { return r.err == nil && s.versions[i].attributes != got })
}

// modes returns the versioning states that the request may have acted on. It omits Unversioned if s
// shows that versioning has been enabled.
func (r *request) modes(s *keyState) []object.Versioning {
	versioned := slices.ContainsFunc(s.versions, func(v keyVersion) bool { return v.id != object.NullVersion })
	return slices.DeleteFunc(r.k.b.modesBetween(r.call, r.ret), func(m object.Versioning) bool {
		return m == object.Unversioned && versioned
	})
}

// push returns the states in which v has become the current version in the given versioning state.
// The model cannot predict version IDs, so it tries those that clients later saw with v's label.
func (r *request) push(s *keyState, mode object.Versioning, v keyVersion) (list []keyState) {
	ids, rest := []string{object.NullVersion}, *s
	if mode == object.Enabled {
		ids = slices.DeleteFunc(r.k.idsSeenAfter(r.call, v.label), func(id string) bool {
			// IDs start with a sequence number, which is higher for a newer version.
			return id != unseenID && slices.ContainsFunc(s.versions, func(old keyVersion) bool {
				return old.id != object.NullVersion && old.id != unseenID && old.id >= id
			})
		})
	} else {
		rest = s.without(s.find(&ids[0]))
	}
	v.serial = s.writes + 1
	for _, v.id = range ids {
		list = append(list, keyState{slices.Concat([]keyVersion{v}, rest.versions), v.serial, s.uploads})
	}
	return list
}

// create is like push for every versioning state that the request may have acted on.
func (r *request) create(s *keyState, v keyVersion) (list []keyState) {
	for _, mode := range r.modes(s) {
		list = append(list, r.push(s, mode, v)...)
	}
	return list
}

// deleteCurrent returns the states after a deletion without a version ID.
func (r *request) deleteCurrent(s *keyState, mode object.Versioning, label string) []keyState {
	if mode == object.Unversioned {
		return []keyState{s.without(s.find(nil))}
	}
	return r.push(s, mode, keyVersion{attributes: attributes{versionName: versionName{label: label}, marker: true}})
}

// appended returns v after the data with the MD5 more has been appended to it.
func (c *contention) appended(v keyVersion, more string) keyVersion {
	pair := v.content + more
	if c.joined[pair] == "" {
		c.joined[pair] = c.register(slices.Concat(c.contents[v.content], c.contents[more]))
	}
	v.content, v.appends = c.joined[pair], v.appends+1
	v.size = int64(len(c.contents[v.content]))
	v.etag = fmt.Sprintf("%s-%d", etagOf([]byte(v.etag+" "+more)), cmp.Or(v.parts, 1)+v.appends)
	return v
}
