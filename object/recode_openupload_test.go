package object

import (
	"bytes"
	"context"
	"errors"
	"reflect"
	"strings"
	"sync"
	"testing"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/metadata"
)

// reducedUpload is a REDUCED_REDUNDANCY upload of the key k in the bucket bkt.
type reducedUpload struct {
	s    *stack
	id   string
	list []CompletedPart
}

func (s *stack) startReduced(o UploadOptions) *reducedUpload {
	s.t.Helper()
	o.Class = ClassReduced
	up, err := s.CreateUpload(s.t.Context(), "bkt", "k", o)
	errOf(s.t, err)
	return &reducedUpload{s: s, id: up.UploadID}
}

// put uploads the next part, or an earlier one again.
func (u *reducedUpload) put(number int, b []byte, o PartOptions) {
	o.Size = int64(len(b))
	p, err := u.s.PutPart(u.s.t.Context(), "bkt", "k", u.id, number, bytes.NewReader(b), o)
	if err != nil {
		u.s.t.Error(err)
	}
	u.list = append(u.list[:number-1], CompletedPart{Number: number, ETag: p.ETag, Checksums: p.Checksums})
}

func (u *reducedUpload) complete(g Named) (Info, error) {
	return g.CompleteUpload(u.s.t.Context(), "bkt", "k", u.id, u.list, CompleteOptions{})
}

func (u *reducedUpload) handle() multipartUpload {
	b, _ := u.s.control.Bucket("bkt")
	loc, id, err := u.s.locateUploadID(u.s.t.Context(), "test", b, "k", u.id, true)
	if err != nil {
		u.s.t.Error(err)
	}
	return u.s.multipart("test", loc, id)
}

// recode re-encodes a part. It calls rival, if not nil, while the new data is being written.
func (u *reducedUpload) recode(number int, rival func()) (int, error) {
	var once sync.Once
	h := u.handle()
	n, _, err := u.s.RecodePart(u.s.t.Context(), h.loc.partAddress(h.id, number), func(context.Context, int) error {
		if rival != nil {
			once.Do(rival)
		}
		return nil
	})
	return n, err
}

func (u *reducedUpload) partState(number int) *metadata.State {
	h := u.handle()
	view, err := u.s.read(u.s.t.Context(), "test", h.loc, h.loc.partAddress(h.id, number), metadata.ReadOptions{})
	errOf(u.s.t, err)
	return view.State
}

func (s *stack) assertPartProfiles(want erasure.Profile) {
	s.t.Helper()
	for _, b := range bodies(s.t, s.Named, "bkt", "k") {
		if b.part > 0 && b.data.Profile != want {
			s.t.Errorf("part %d has the profile %s, want %s", b.part, b.data.Profile, want)
		}
	}
}

func TestReencodingOfOpenPartsIsInvisibleToClients(t *testing.T) {
	s := newStack(t, stackOptions{tune: coded})
	s.bucketFor("bkt", Unversioned)
	u := s.startReduced(UploadOptions{ChecksumAlgorithm: checksum.SHA256, ChecksumType: checksum.Composite})
	var all []byte
	for i, part := range []struct {
		size int
		o    PartOptions
	}{
		{300 << 10, PartOptions{Transforms: both(5000)}},
		{6000, PartOptions{NoMD5: true, DrawnETag: true}},
		{5, PartOptions{Transforms: boxed(1000)}},
		{0, PartOptions{}},
	} {
		b := body(uint64(i), part.size)
		u.put(i+1, b, part.o)
		all = append(all, b...)
	}
	before, err := s.ListParts(t.Context(), "bkt", "k", u.id, 0, 100)
	errOf(t, err)

	want := s.reduce(1, 3)
	old := make(map[erasure.DataID]bool)
	for _, part := range u.list {
		old[u.partState(part.Number).Current.Data.ID] = true
		for _, wantCount := range []int{1, 0} {
			if n, err := u.recode(part.Number, nil); err != nil || n != wantCount {
				t.Fatalf("part %d: re-encoded %d data IDs, want %d; error %v", part.Number, n, wantCount, err)
			}
		}
	}
	if after, err := s.ListParts(t.Context(), "bkt", "k", u.id, 0, 100); err != nil || !reflect.DeepEqual(before, after) {
		t.Errorf("got the parts %+v, %v, want %+v", after, err, before)
	}

	s.vanish(old)
	_, err = u.complete(s.Named)
	errOf(t, err)
	s.assertPartProfiles(want)
	s.whole("bkt", "k", all)
	errOf(t, s.Flush(t.Context()))
	if dead := u.partState(1).Dead; len(dead) > 0 {
		t.Errorf("the completion has not released the old data: %+v", dead)
	}
}

func TestReencodingOfAPartYieldsToClients(t *testing.T) {
	first := body(1, 300<<10)
	second := body(2, 7000)
	for name, race := range map[string]func(t *testing.T, s *stack, u *reducedUpload){
		"UploadPart": func(t *testing.T, s *stack, u *reducedUpload) {
			if n, err := u.recode(1, func() { u.put(1, second, PartOptions{}) }); n != 0 || err != nil {
				t.Errorf("re-encoded %d data IDs with the error %v, want neither", n, err)
			}
			_, err := u.complete(s.Named)
			errOf(t, err)
			s.whole("bkt", "k", second)
		},
		"abort": func(t *testing.T, s *stack, u *reducedUpload) {
			_, err := u.recode(1, func() { noError(t, s.AbortUpload(t.Context(), "bkt", "k", u.id)) })
			if d := partData(u.partState(1)); d != nil || err != nil {
				t.Errorf("the aborted part has the data %+v, and the error is %v", d, err)
			}
		},
		"a completion first": func(t *testing.T, s *stack, u *reducedUpload) {
			old := u.partState(1).Current.Data.ID
			_, err := u.recode(1, func() {
				_, err := u.complete(s.Named)
				noError(t, errors.Join(err, s.Flush(t.Context())))
			})
			errOf(t, err)
			if st := u.partState(1); len(st.Dead) != 1 || st.Dead[0].Data.ID != old {
				t.Errorf("the part no longer references the object's data: %+v", st)
			}
			s.whole("bkt", "k", first)
		},
		"a completion that has read the old part": func(t *testing.T, s *stack, u *reducedUpload) {
			g := s.racedBy(t, "prepare", metadata.KindUpload, func() {
				_, err := u.recode(1, nil)
				noError(t, err)
			})
			_, err := u.complete(g)
			errOf(t, err)
			s.assertPartProfiles(profileFor(1, 3))
			s.whole("bkt", "k", first)
		},
		"an interrupted completion": func(t *testing.T, s *stack, u *reducedUpload) {
			s.interruptCompletion(t, u.id, u.list)
			if _, err := u.recode(1, nil); !errs.Is(err, errs.Busy) || !strings.Contains(err.Error(), u.id+" of bkt/k") {
				t.Errorf("got %v, want a Busy error that identifies the upload", err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStack(t, stackOptions{tune: coded})
			s.bucketFor("bkt", Unversioned)
			u := s.startReduced(UploadOptions{})
			u.put(1, first, PartOptions{})
			s.reduce(1, 3)
			race(t, s, u)
		})
	}
}

func TestCompletionCanBeRetriedAfterReencoding(t *testing.T) {
	ctx := t.Context()
	s := newStack(t, stackOptions{tune: coded})
	s.bucketFor("bkt", Enabled)
	conditions := Conditions{IfNoneMatch: []string{"*"}}
	u := s.startReduced(UploadOptions{If: conditions})
	u.put(1, body(1, 5000), PartOptions{})
	aborted := s.startReduced(UploadOptions{})
	aborted.put(1, body(1, 5000), PartOptions{})
	errOf(t, s.AbortUpload(ctx, "bkt", "k", aborted.id))
	want, err := u.complete(s.Named)
	errOf(t, err)
	seqs := seqsOf(bodies(t, s.Named, "bkt", "k"))

	// reencode re-encodes the version, and removes its previous upload as garbage collection would.
	reencode := func(k, m uint8) {
		t.Helper()
		h := u.handle()
		v, err := s.versionAt(ctx, "test", h.loc, seqs[0])
		errOf(t, err)
		s.reduce(k, m)
		if n, err := recodeKey(s.Named, 1, "k", seqs, atOnce); n != 1 || err != nil {
			t.Fatalf("re-encoded %d data IDs with the error %v, want 1", n, err)
		}
		errOf(t, s.multipart("test", h.loc, v.Upload).clear(ctx))
	}
	retry := func(when string) {
		t.Helper()
		got, err := u.complete(s.Named)
		if err != nil || got.VersionID != want.VersionID || got.ETag != want.ETag || !reflect.DeepEqual(got.Checksums, want.Checksums) {
			t.Errorf("%s: got %+v, %v, want %+v", when, got, err, want)
		}
	}
	reencode(1, 3)
	retry("after one re-encoding")
	_, err = s.Copy(ctx, "bkt", "k", "bkt", "k", CopyOptions{ReplaceMeta: true, Put: PutOptions{Class: ClassReduced}})
	errOf(t, err)
	putWith(t, s.Named, "k", []byte("newer"))
	reencode(2, 2)
	retry("after a copy, an overwrite and a second re-encoding")

	b, _ := s.control.Bucket("bkt")
	if got, err := s.UploadConditions(ctx, b, "k", u.id); err != nil || !reflect.DeepEqual(got, conditions) {
		t.Errorf("got the conditions %+v, %v, want %+v", got, err, conditions)
	}
	if f, ok := errors.AsType[*Failure](s.AbortUpload(ctx, "bkt", "k", u.id)); !ok || !f.Completed {
		t.Errorf("an abort returned %+v, want it to report the completion", f)
	}
	for name, other := range map[string]*reducedUpload{
		"an aborted upload": aborted,
		"another list":      {s: s, id: u.id, list: []CompletedPart{{Number: 1, ETag: strings.Repeat("0", 32)}}},
		"an altered ID":     {s: s, id: "f" + u.id[1:], list: u.list},
	} {
		if _, err := other.complete(s.Named); !errors.Is(err, ErrNoSuchUpload) {
			t.Errorf("%s: got %v, want NoSuchUpload", name, err)
		}
	}
}

func TestRecentMultipartObjectWaitsIfARetryCouldFail(t *testing.T) {
	for name, prepare := range map[string]func(t *testing.T, s *stack){
		"not finalized": func(_ *testing.T, s *stack) { s.c.Features = upgrade.At(upgrade.UploadLineage.Version() - 1) },
		"appended to": func(t *testing.T, s *stack) {
			_, err := s.put("bkt", "k", []byte("more"), PutOptions{Append: new(int64(300))})
			errOf(t, err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStack(t, stackOptions{})
			s.bucketFor("bkt", Unversioned)
			s.upload(s.Named, "bkt", "k", UploadOptions{Class: ClassReduced}, 100, 200)
			errOf(t, s.Flush(t.Context()))
			prepare(t, s)
			want := s.reduce(2, 2)
			seqs := seqsOf(bodies(t, s.Named, "bkt", "k"))
			if _, err := recodeKey(s.Named, 1, "k", seqs, atOnce); err == nil || !strings.Contains(err.Error(), "postponed until 20") {
				t.Fatalf("got %v, want an error that reports when the wait ends", err)
			}
			_, err := recodeKey(s.later(), 1, "k", seqs, atOnce)
			errOf(t, err)
			s.assertPartProfiles(want)
		})
	}
}

func TestOpenPartIsNotReencodedBeforeFinalizing(t *testing.T) {
	s := newStack(t, stackOptions{tune: coded})
	s.bucketFor("bkt", Unversioned)
	u := s.startReduced(UploadOptions{})
	u.put(1, body(1, 6000), PartOptions{})
	before := u.partState(1).Current.Data.ID
	s.reduce(1, 3)

	s.c.Features = upgrade.At(upgrade.RecodedParts.Version() - 1)
	if _, err := u.recode(1, nil); !errs.Is(err, errs.Busy) || u.partState(1).Current.Data.ID != before {
		t.Errorf("got %v, want a Busy error and an unchanged part", err)
	}
}
