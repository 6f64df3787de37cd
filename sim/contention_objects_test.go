package sim

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// This file holds the workload of the contention simulation, and its operations on single versions.
// Each sends a request, and describes its possible effects and rejections to the model.

type operation func(*racer, *racedKey)

// drawOperations returns the operations of a round, each as often as it is likely. Every round favors
// other operations, which makes rare combinations more frequent than equal weights would.
func drawOperations(rng *rand.Rand, kind bucketKind) (deck []operation) {
	for _, o := range []struct {
		run    operation
		weight [bucketKinds]int
	}{
		{(*racer).put, [...]int{8, 8, 8}},
		{(*racer).append, [...]int{4, 1, 0}},
		{(*racer).get, [...]int{4, 4, 4}},
		{(*racer).head, [...]int{2, 2, 2}},
		{(*racer).delete, [...]int{3, 6, 6}},
		{(*racer).deleteMany, [...]int{1, 1, 1}},
		{(*racer).copyOntoItself, [...]int{4, 4, 4}},
		{(*racer).copyFromOtherKey, [...]int{1, 1, 1}},
		{(*racer).tag, [...]int{2, 3, 3}},
		{(*racer).retain, [...]int{0, 0, 2}},
		{(*racer).hold, [...]int{0, 0, 2}},
		{(*racer).annotate, [...]int{3, 4, 4}},
		{(*racer).readAnnotations, [...]int{2, 2, 2}},
		{(*racer).upload, [...]int{2, 2, 1}},
		{(*racer).joinUpload, [...]int{2, 2, 1}},
		{(*racer).list, [...]int{1, 1, 1}},
		{(*racer).listVersions, [...]int{1, 6, 4}},
		{(*racer).expire, [...]int{1, 3, 3}},
		{(*racer).rewrite, [...]int{3, 3, 3}},
		{(*racer).inspect, [...]int{1, 1, 1}},
		{(*racer).setVersioning, [...]int{0, 2, 0}},
		{(*racer).useBucket, [...]int{1, 1, 1}},
	} {
		deck = append(deck, slices.Repeat([]operation{o.run}, o.weight[kind]*[]int{1, 1, 1, 5}[rng.IntN(4)])...)
	}
	return deck
}

// prepare writes the first versions, and installs the lifecycle rules.
func (r *racer) prepare() {
	for _, name := range []string{untouchedKey, "a", "b"} {
		r.putIf(r.b.key(name), condition{}, "")
	}
	if k := r.b.key("a"); r.b.kind == switchingKind && r.intn(4) > 0 {
		r.switchVersioning(k, object.Enabled)
		r.put(k)
		r.switchVersioning(k, object.Suspended)
		r.put(k)
	}
	r.beginLifecycle()
}

// audit lists all versions. If read is set, it also reads their data and annotations, which must succeed.
func (r *racer) audit(read bool) {
	for _, v := range r.listPages(object.MaxListKeys, nil) {
		if k := r.b.key(v.Key); read && k != nil && !v.DeleteMarker {
			_, q := r.getVersion(k, &v.VersionID, condition{})
			for _, q := range []*request{q, r.getAnnotation(k, &v.VersionID, 0), r.getAnnotation(k, &v.VersionID, 1)} {
				if q.interrupted() {
					r.w.failf("a request failed although all drives are online: %s", q.text)
				}
			}
		}
	}
}

func (r *racer) key() *racedKey { return r.b.keys[r.intn(4)/3] }

// versionID selects the current version, the null version, or one that was seen recently.
func (r *racer) versionID(k *racedKey) (id *string) {
	n, back := r.intn(10), r.intn(2)*r.intn(6)
	if n < 3 || r.b.kind == unversionedKind && n < 8 {
		return nil
	}
	id = new(object.NullVersion)
	r.b.c.locked(func() {
		if len(k.seen) > 0 && (n < 8 || r.b.kind == lockedKind) {
			*id = k.seen[max(len(k.seen)-1-back, 0)].id
		}
	})
	return id
}

func describeID(id *string) string {
	if id == nil {
		return "current"
	}
	return *id
}

// ifMatch sometimes returns a condition on the ETag that was seen last.
func (r *racer) ifMatch(k *racedKey) (c condition) {
	if r.intn(4) == 0 {
		r.b.c.locked(func() { c.match = k.latest.etag })
	}
	return c
}

func (r *racer) condition(k *racedKey) condition {
	if r.intn(10) == 0 {
		return condition{absent: true}
	}
	return r.ifMatch(k)
}

// data returns new data and its MD5. Most of it is small, because the races are on the record.
func (r *racer) data() ([]byte, string) {
	size := 8 + r.intn(2*inlineLimit)
	if r.intn(16) == 0 {
		size += chunkSize
	}
	data := r.w.values.junk(size)
	return data, r.b.c.register(data)
}

func (r *racer) newTag() string {
	return []string{"", expiringTag, r.b.c.newLabel()}[r.intn(3)]
}

func tagsOf(tag string) []metadata.Field {
	if tag == "" {
		return nil
	}
	return []metadata.Field{{Name: tagName, Value: tag}}
}

func (r *racer) class() string { return []string{"", "", coldClass, object.ClassReduced}[r.intn(4)] }

// newVersion returns a version without data, and the options that create it.
func (r *racer) newVersion(tag, class string) (keyVersion, object.PutOptions) {
	v := keyVersion{attributes: attributes{versionName: versionName{label: r.b.c.newLabel()}, tag: tag, class: class}}
	return v, object.PutOptions{Headers: []metadata.Field{{Name: labelHeader, Value: v.label}}, Tags: tagsOf(tag),
		Class: class, Owner: rootAccount}
}

// shown returns the attributes in a response, and records that they were seen.
func (r *request) shown(info *object.Info) attributes {
	a := attributesOf(info)
	if r.err == nil {
		r.k.saw(a)
	}
	return a
}

func (r *racer) put(k *racedKey) { r.putIf(k, r.condition(k), r.newTag()) }

func (r *racer) putIf(k *racedKey, cond condition, tag string) {
	v, o := r.newVersion(tag, r.class())
	data, sum := r.data()
	if r.intn(4) == 0 {
		data, sum = r.b.shared, r.b.c.register(r.b.shared)
	}
	v.content, v.etag, v.size = sum, sum, int64(len(data))
	if o.Size, o.If = v.size, cond.options(); r.b.kind == lockedKind && r.intn(6) == 0 {
		o.RetainUntil, o.RetainMode = r.retention()
		v.until, v.mode = o.RetainUntil.Unix(), o.RetainMode
	}
	var info object.Info
	q := r.send("Put", k, fmt.Sprintf("%s %+v", v.label, cond), func(ctx context.Context, s *object.Store) (err error) {
		info, err = s.Put(ctx, r.b.handle, k.name, bytes.NewReader(data), o)
		return err
	})
	got := q.shown(&info)
	q.write(got, cond.rejectWrite, func(s *keyState) []keyState { return q.agreeing(0, got, q.create(s, v)...) })
}

func (r *racer) append(k *racedKey) {
	v, o := r.newVersion("", "")
	data, sum := r.data()
	v.content, v.etag, v.size = sum, sum, int64(len(data))
	cond, offset := r.ifMatch(k), r.headVersion(k, nil, condition{}).size
	o.Size, o.If, o.Append = v.size, cond.options(), &offset
	var info object.Info
	q := r.send("Put", k, fmt.Sprintf("%s at offset %d %+v", v.label, offset, cond), func(ctx context.Context, s *object.Store) (err error) {
		info, err = s.Put(ctx, r.b.handle, k.name, bytes.NewReader(data), o)
		return err
	})
	got := q.shown(&info)
	q.write(got, func(s *keyState) []rejection {
		size, modes := int64(0), q.modes(s)
		if at := s.live(); at != nil {
			size = at.size
		}
		// While versioning is being enabled, the append may succeed or be rejected.
		versioned := !slices.Contains(modes, object.Unversioned) || q.err != nil && !q.uncertain() && len(modes) > 1
		return slices.Concat(cond.rejectWrite(s), rejectIf(size != offset, object.ErrWriteOffset),
			rejectIf(versioned, object.ErrAppendVersions))
	}, func(s *keyState) []keyState {
		if s.live() == nil {
			return q.agreeing(0, got, q.push(s, object.Unversioned, v)...)
		}
		return q.agreeing(0, got, s.edit(0, func(at *keyVersion) { *at = r.b.c.appended(*at, sum) }))
	})
}

// readVersion records a read of the selected version. more checks the rest of the response.
func (r *request) readVersion(id *string, cond condition, info *object.Info, more func(v *keyVersion, current bool) bool) attributes {
	got := r.shown(info)
	r.read(got, func(s *keyState) []rejection { return s.rejectTarget(id, cond.rejectVersion) }, func(s *keyState) bool {
		i := s.find(id)
		return s.versions[i].attributes == got && more(&s.versions[i], i == 0)
	})
	return got
}

func (r *racer) head(k *racedKey) {
	id := r.versionID(k)
	if r.intn(2) == 0 {
		r.headVersion(k, id, r.ifMatch(k))
		return
	}
	var info object.Info
	var parts []object.PartInfo
	q := r.send("Parts", k, describeID(id), func(ctx context.Context, s *object.Store) (err error) {
		info, parts, _, err = s.Parts(ctx, r.b.handle, k.name, id, 0, object.MaxParts)
		return err
	})
	q.readVersion(id, condition{}, &info, func(v *keyVersion, _ bool) bool { return len(parts) == v.parts })
}

func (r *racer) headVersion(k *racedKey, id *string, cond condition) attributes {
	var info object.Info
	q := r.send("Head", k, fmt.Sprintf("%s %+v", describeID(id), cond), func(ctx context.Context, s *object.Store) error {
		o, err := s.Head(ctx, r.b.handle, k.name, object.GetOptions{VersionID: id, If: cond.options()})
		if err == nil {
			info = o.Info
		}
		return err
	})
	return q.readVersion(id, cond, &info, func(_ *keyVersion, current bool) bool { return info.IsLatest == current })
}

func (r *racer) get(k *racedKey) { r.getVersion(k, r.versionID(k), r.ifMatch(k)) }

// download reads an open object, sometimes after a pause, and registers its data.
func (r *racer) download(o *object.Object) (sum string, err error) {
	defer o.Close()
	if !r.patient {
		r.pause(20 * time.Millisecond)
	}
	var data bytes.Buffer
	if _, err := o.WriteTo(&data); err != nil {
		return "", err
	}
	return r.b.c.register(data.Bytes()), nil
}

// getVersion returns the attributes and the content of a version.
func (r *racer) getVersion(k *racedKey, id *string, cond condition) (got keyVersion, q *request) {
	var info object.Info
	q = r.send("Get", k, fmt.Sprintf("%s %+v", describeID(id), cond), func(ctx context.Context, s *object.Store) error {
		o, err := s.Get(ctx, r.b.handle, k.name, object.GetOptions{VersionID: id, If: cond.options()})
		if err == nil {
			info = o.Info
			got.content, err = r.download(o)
		}
		return err
	})
	got.attributes = q.readVersion(id, cond, &info, func(v *keyVersion, current bool) bool {
		return v.content == got.content && info.IsLatest == current
	})
	return got, q
}

func (r *racer) deletion(k *racedKey, id *string) object.DeleteOptions {
	return object.DeleteOptions{VersionID: id, If: r.ifMatch(k).options(), Owner: r.b.c.newLabel(), BypassGovernance: r.intn(2) == 0}
}

func describeDeletion(o *object.DeleteOptions) string {
	return fmt.Sprintf("%s %s match %v bypass %v", describeID(o.VersionID), o.Owner, o.If.IfMatch, o.BypassGovernance)
}

func (r *racer) delete(k *racedKey) { r.deleteVersion(k, r.versionID(k)) }

func (r *racer) deleteVersion(k *racedKey, id *string) {
	o := r.deletion(k, id)
	var got object.DeleteResult
	q := r.send("Delete", k, describeDeletion(&o), func(ctx context.Context, s *object.Store) (err error) {
		got, err = s.Delete(ctx, r.b.handle, k.name, o)
		return err
	})
	q.deleted(&o, got)
}

func (r *racer) deleteMany(*racedKey) {
	var list []object.DeleteRequest
	for _, k := range r.b.keys[:2] {
		list = append(list, object.DeleteRequest{Key: k.name, DeleteOptions: r.deletion(k, r.versionID(k))})
	}
	var out []object.DeleteOutcome
	all := r.send("DeleteMany", r.b.keys[0], "", func(ctx context.Context, s *object.Store) (err error) {
		out, err = s.DeleteMany(ctx, r.b.handle, list)
		return err
	})
	for i := range list {
		q, got := all.on(r.b.keys[i]), object.DeleteResult{}
		if q.err == nil {
			q.err, got = out[i].Err, out[i].DeleteResult
		}
		q.text += fmt.Sprintf(", entry %s -> %v", describeDeletion(&list[i].DeleteOptions), q.err)
		q.deleted(&list[i].DeleteOptions, got)
	}
}

// on returns the request as a part of the history of another key.
func (r request) on(k *racedKey) *request {
	r.k = k
	return &r
}

// deleted records a deletion.
func (r *request) deleted(o *object.DeleteOptions, got object.DeleteResult) {
	id := o.VersionID
	if r.err == nil && id == nil && got.DeleteMarker {
		r.k.saw(attributes{versionName: versionName{got.VersionID, o.Owner}, marker: true})
	}
	r.write(got, func(s *keyState) []rejection {
		i := s.find(id)
		if i < 0 {
			return rejectIf(o.If.IfMatch != nil, object.ErrNoSuchKey)
		}
		v := &s.versions[i]
		return slices.Concat(rejectIf(o.If.IfMatch != nil && o.If.IfMatch[0] != v.etag, object.ErrPrecondition),
			rejectIf(id != nil && v.locked(o.BypassGovernance), object.ErrLocked))
	}, func(s *keyState) (list []keyState) {
		if i := s.find(id); id != nil {
			if r.err == nil && got.DeleteMarker != (i >= 0 && s.versions[i].marker) {
				return nil
			}
			return []keyState{s.without(i)}
		}
		for _, mode := range r.modes(s) {
			if r.err != nil || mode == got.Versioning {
				list = append(list, r.deleteCurrent(s, mode, o.Owner)...)
			}
		}
		return slices.DeleteFunc(list, func(s keyState) bool {
			return r.err == nil && got.Versioning != object.Unversioned && s.versions[0].id != got.VersionID
		})
	})
}

// rejectSource is like rejectTarget for the source of a copy.
func (s *keyState) rejectSource(id *string, cond condition) []rejection {
	list := s.rejectTarget(id, cond.rejectVersion)
	if len(list) > 0 && list[0].reason == object.ErrMethodNotAllowed {
		return []rejection{{reason: object.ErrCopyMarker}}
	}
	return list
}

// authorize stands for an authorization callback, during which other requests proceed.
func (r *racer) authorize() error {
	r.pause(20 * time.Millisecond)
	return nil
}

// copyOntoItself must read its source and write the new version at the same instant.
func (r *racer) copyOntoItself(k *racedKey) {
	v, put := r.newVersion(r.newTag(), r.class())
	id, sourceCond, cond := r.versionID(k), r.ifMatch(k), r.ifMatch(k)
	if put.If = cond.options(); r.intn(3) == 0 { // A new checksum makes the copy rewrite the data.
		put.Checksums = []checksum.Algorithm{[]checksum.Algorithm{checksum.CRC32C, checksum.SHA256}[r.intn(2)]}
	}
	o := object.CopyOptions{SourceVersionID: id, SourceIf: sourceCond.options(), ReplaceMeta: true, ReplaceTags: r.intn(2) == 0,
		Put: put, CheckSource: func(object.Info) error { return r.authorize() }}
	if r.intn(2) == 0 {
		o.Annotations = func(*object.Info) ([]object.Transform, bool, error) { return nil, false, nil }
	}
	var res object.CopyResult
	arguments := fmt.Sprintf("%s from its version %s %+v, %+v", v.label, describeID(id), sourceCond, cond)
	q := r.send("Copy", k, arguments, func(ctx context.Context, s *object.Store) (err error) {
		res, err = s.Copy(ctx, r.b.handle, k.name, r.b.handle, k.name, o)
		return err
	})
	got := q.shown(&res.Info)
	q.write(got, func(s *keyState) []rejection {
		return slices.Concat(s.rejectSource(id, sourceCond), cond.rejectWrite(s))
	}, func(s *keyState) []keyState {
		source, v := &s.versions[s.find(id)], v
		if q.err == nil && res.SourceVersionID != "" && res.SourceVersionID != source.id {
			return nil
		}
		if !o.ReplaceTags {
			v.tag = source.tag
		}
		if o.Annotations != nil {
			v.annotations = source.annotations
		}
		v.content, v.etag, v.size = source.content, source.content, source.size
		list := q.create(s, v)
		if source.parts > 0 && source.appends == 0 { // A copy that shares the data keeps the parts.
			v.etag, v.parts = source.etag, source.parts
			list = append(list, q.create(s, v)...)
		}
		return q.agreeing(0, got, list...)
	})
}

// source reads a version, so that a copy with the returned options has a known content.
func (r *racer) source(k *racedKey) (keyVersion, object.CopyOptions, bool) {
	id := r.versionID(k)
	v, q := r.getVersion(k, id, condition{})
	return v, object.CopyOptions{SourceVersionID: id, SourceIf: condition{match: v.etag}.options()}, q.err == nil
}

// copied records the read of a copy's source. It reports whether a rejection concerns the source.
func (r *request) copied(from *racedKey, o *object.CopyOptions) bool {
	if x, ok := r.rejected(); ok && x.reason == object.ErrNoSuchUpload {
		return false
	}
	r.on(from).read("source", func(s *keyState) []rejection {
		return s.rejectSource(o.SourceVersionID, condition{match: o.SourceIf.IfMatch[0]})
	}, func(*keyState) bool { return true })
	_, rejected := r.rejected()
	return rejected
}

func (r *racer) copyFromOtherKey(k *racedKey) {
	from := r.b.keys[1-slices.Index(r.b.keys, k)]
	source, o, ok := r.source(from)
	if !ok {
		return
	}
	v, put := r.newVersion(r.newTag(), r.class())
	v.content, v.etag, v.size = source.content, source.content, source.size
	o.Put, o.ReplaceMeta, o.ReplaceTags = put, true, true
	var res object.CopyResult
	arguments := fmt.Sprintf("%s from %s %s %s", v.label, from.name, describeID(o.SourceVersionID), source.etag)
	q := r.send("Copy", k, arguments, func(ctx context.Context, s *object.Store) (err error) {
		res, err = s.Copy(ctx, r.b.handle, from.name, r.b.handle, k.name, o)
		return err
	})
	if got := q.shown(&res.Info); !q.copied(from, &o) {
		q.write(got, condition{}.rejectWrite, func(s *keyState) []keyState { return q.agreeing(0, got, q.create(s, v)...) })
	}
}

// modified records a change of the selected version. more may be nil, as in rejectTarget.
func (r *request) modified(id *string, info *object.Info, more func(*keyVersion) []rejection, change func(*keyVersion)) {
	got := r.shown(info)
	r.write(got, func(s *keyState) []rejection { return s.rejectTarget(id, more) }, func(s *keyState) []keyState {
		i := s.find(id)
		if r.err == nil && info.IsLatest != (i == 0) {
			return nil
		}
		return r.agreeing(i, got, s.edit(i, change))
	})
}

func (r *racer) tag(k *racedKey) {
	id, tag := r.versionID(k), r.newTag()
	var info object.Info
	q := r.send("Modify", k, describeID(id)+" tag "+tag, func(ctx context.Context, s *object.Store) (err error) {
		info, err = s.Modify(ctx, r.b.handle, k.name, id, func(v *metadata.Version) error {
			v.Tags = tagsOf(tag)
			return nil
		})
		return err
	})
	q.modified(id, &info, nil, func(v *keyVersion) { v.tag = tag })
}

// retention returns a retention that lasts longer than the run, whatever the clocks show.
func (r *racer) retention() (until time.Time, mode uint8) {
	if mode = bucket.Governance; r.intn(4) == 0 {
		mode = bucket.Compliance
	}
	return r.w.began.AddDate(1, 0, r.intn(3)).Truncate(time.Second), mode
}

func (r *racer) retain(k *racedKey) {
	id, bypass := r.versionID(k), r.intn(2) == 0
	until, mode := r.retention()
	seconds := until.Unix()
	if r.intn(3) == 0 {
		until, mode, seconds = time.Time{}, 0, 0
	}
	var info object.Info
	arguments := fmt.Sprintf("%s until %d mode %d bypass %v", describeID(id), seconds, mode, bypass)
	q := r.send("Retain", k, arguments, func(ctx context.Context, s *object.Store) (err error) {
		info, err = s.Retain(ctx, r.b.handle, k.name, id, until, mode, bypass)
		return err
	})
	q.modified(id, &info, func(v *keyVersion) []rejection {
		return rejectIf(v.retained(bypass) && (seconds < v.until || mode != v.mode), object.ErrLocked)
	}, func(v *keyVersion) { v.until, v.mode = seconds, mode })
}

func (r *racer) hold(k *racedKey) {
	id, on := r.versionID(k), r.intn(2) == 0
	var info object.Info
	q := r.send("Hold", k, fmt.Sprint(describeID(id), " ", on), func(ctx context.Context, s *object.Store) (err error) {
		info, err = s.Hold(ctx, r.b.handle, k.name, id, on)
		return err
	})
	q.modified(id, &info, nil, func(v *keyVersion) { v.hold = on })
}

// annotate sets or deletes an annotation.
func (r *racer) annotate(k *racedKey) {
	id, cond, n := r.versionID(k), r.ifMatch(k), r.intn(len(annotationNames))
	o := object.AnnotationOptions{VersionID: id, IfMatch: cond.options().IfMatch, BypassGovernance: r.intn(2) == 0}
	arguments := fmt.Sprintf("%s %s %+v bypass %v", describeID(id), annotationNames[n], cond, o.BypassGovernance)
	var info object.Info
	var q *request
	sum := ""
	if r.intn(3) == 0 {
		q = r.send("DeleteAnnotation", k, arguments, func(ctx context.Context, s *object.Store) (err error) {
			info, err = s.DeleteAnnotation(ctx, r.b.handle, k.name, annotationNames[n], o)
			return err
		})
	} else {
		text := []byte(r.b.c.newLabel() + strings.Repeat(".", r.intn(2*inlineLimit)))
		sum, o.Size = etagOf(text), int64(len(text))
		q = r.send("PutAnnotation", k, arguments+" "+sum, func(ctx context.Context, s *object.Store) (err error) {
			info, _, err = s.PutAnnotation(ctx, r.b.handle, k.name, annotationNames[n], bytes.NewReader(text), o)
			return err
		})
	}
	q.modified(id, &info, func(v *keyVersion) []rejection {
		return slices.Concat(cond.rejectVersion(v), rejectIf(v.annotations[n] != "" && v.locked(o.BypassGovernance), object.ErrLocked))
	}, func(v *keyVersion) { v.annotations[n] = sum })
	if r.intn(3) == 0 { // A random read would rarely find an annotation.
		r.getAnnotation(k, id, n)
	}
}

func (r *racer) readAnnotations(k *racedKey) {
	id := r.versionID(k)
	if r.intn(2) == 0 {
		r.getAnnotation(k, id, r.intn(len(annotationNames)))
		return
	}
	var info object.Info
	var got [len(annotationNames)]string
	q := r.send("Annotations", k, describeID(id), func(ctx context.Context, s *object.Store) error {
		of, list, err := s.Annotations(ctx, r.b.handle, k.name, id)
		for _, a := range list {
			got[slices.Index(annotationNames[:], a.Name)] = a.ETag
		}
		info = of
		return err
	})
	q.text += fmt.Sprintf(" %q", got)
	q.readVersion(id, condition{}, &info, func(v *keyVersion, _ bool) bool { return v.annotations == got })
}

func (r *racer) getAnnotation(k *racedKey, id *string, n int) *request {
	var info object.Info
	var sum string
	q := r.send("GetAnnotation", k, describeID(id)+" "+annotationNames[n], func(ctx context.Context, s *object.Store) error {
		o, _, err := s.GetAnnotation(ctx, r.b.handle, k.name, annotationNames[n], object.GetOptions{VersionID: id})
		if err == nil {
			info = o.Info
			sum, err = r.download(o)
		}
		return err
	})
	got := q.shown(&info)
	q.read(fmt.Sprintf("%s of %+v", sum, got), func(s *keyState) []rejection {
		return s.rejectTarget(id, func(v *keyVersion) []rejection { return rejectIf(v.annotations[n] == "", object.ErrNoSuchAnnotation) })
	}, func(s *keyState) bool {
		v := &s.versions[s.find(id)]
		return v.attributes == got && v.annotations[n] == sum
	})
	return q
}
