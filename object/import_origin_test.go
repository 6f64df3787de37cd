package object

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

var importedAt = time.Date(2011, 2, 3, 4, 5, 6, 7e6, time.UTC)

// sourceVersion is a version of key "k" in another store.
type sourceVersion struct {
	id    string
	parts [][]byte // none for a delete marker; more than one for a multipart object
}

func (v sourceVersion) etag() string {
	if v.parts == nil {
		return ""
	}
	return fmt.Sprintf("%032x", len(v.parts[0]))
}

// sourceHistory returns versions, oldest first, with the ID formats of several stores. The IDs that
// look like ours sort in the opposite order of the versions.
func sourceHistory() []sourceVersion {
	return []sourceVersion{
		{"3/L4kqtJlcpXroDTDmJ+rmSpXd3dIbrHY+MTRCxf3vjVBH40Nr8X8gdRQBpUMLUo", [][]byte{body(1, 10)}},
		{"7fffffffffffffff0123456789abcdef", [][]byte{body(2, 100_000)}},
		{NullVersion, [][]byte{body(3, 30)}},
		{"0b1f2a3c-0000-4000-8000-00000000000a", nil},
		{"0b1f2a3c-0000-4000-8000-00000000000b", [][]byte{body(4, 40), body(5, 70_000), body(6, 1)}},
		{"00000000000000010123456789abcdef", [][]byte{body(7, 50)}},
		{"0b1f2a3c-0000-4000-8000-00000000000c", [][]byte{body(8, 60), body(9, 2)}},
	}
}

// importVersion stores v between the given neighbors. All versions have the same time.
func (s *stack) importVersion(name string, v sourceVersion, older, newer string) error {
	ctx := s.t.Context()
	o := &Origin{VersionID: v.id, ModTime: importedAt, ETag: v.etag(), Older: older, Newer: newer}
	switch len(v.parts) {
	case 0:
		_, err := s.Delete(ctx, name, "k", DeleteOptions{Origin: o})
		return err
	case 1:
		_, err := s.put(name, "k", v.parts[0], PutOptions{Class: ClassReduced, Origin: o})
		return err
	}
	up, err := s.CreateUpload(ctx, name, "k", UploadOptions{Class: ClassReduced})
	if err != nil {
		return err
	}
	var list []CompletedPart
	for i, b := range v.parts {
		p, err := s.PutPart(ctx, name, "k", up.UploadID, 3*i+1, bytes.NewReader(b), PartOptions{Size: int64(len(b))})
		if err != nil {
			return err
		}
		list = append(list, CompletedPart{Number: 3*i + 1, ETag: p.ETag})
	}
	if _, err = s.CompleteUpload(ctx, name, "k", up.UploadID, list, CompleteOptions{Origin: o}); err != nil {
		if err := s.AbortUpload(ctx, name, "k", up.UploadID); err != nil {
			s.t.Errorf("abort after a failed import: %v", err)
		}
	}
	return err
}

func (s *stack) importInOrder(name string, history []sourceVersion) {
	s.t.Helper()
	older := ""
	for _, v := range history {
		if err := s.importVersion(name, v, older, ""); err != nil {
			s.t.Fatal(err)
		}
		older = v.id
	}
}

// wantHistory checks the listing, page by page, and reads every version by its ID.
func (s *stack) wantHistory(when, name string, want []sourceVersion) {
	s.t.Helper()
	var got []Info
	for o := (ListVersionsOptions{Limit: 2}); len(got) <= len(want); {
		page, err := s.ListVersions(s.t.Context(), name, o)
		if err != nil {
			s.t.Fatalf("%s: %v", when, err)
		}
		if got = append(got, page.Versions...); !page.Truncated {
			break
		}
		// Some clients send the last ID instead of the marker.
		if o.KeyMarker, o.VersionMarker = page.NextKeyMarker, page.NextVersionMarker; len(got)%4 == 0 {
			o.VersionMarker = got[len(got)-1].VersionID
		}
	}
	if len(got) != len(want) {
		s.t.Fatalf("%s: %d versions, want %d", when, len(got), len(want))
	}
	slices.Reverse(got)
	for i, v := range want {
		infos := []Info{got[i]}
		info, data, err := s.get(name, "k", GetOptions{VersionID: &v.id})
		if v.parts != nil {
			infos = append(infos, info)
			if err != nil || !bytes.Equal(data, bytes.Join(v.parts, nil)) {
				s.t.Errorf("%s: version %s has %d bytes: %v", when, v.id, len(data), err)
			}
		} else if !errors.Is(err, ErrMethodNotAllowed) {
			s.t.Errorf("%s: reading delete marker %s: %v", when, v.id, err)
		}
		for _, x := range infos {
			if x.VersionID != v.id || x.ETag != v.etag() || !x.ModTime.Equal(importedAt) || x.IsLatest != (i == len(want)-1) {
				s.t.Errorf("%s: got %+v, want version %s", when, x, v.id)
			}
		}
	}
}

func TestImportedVersionsMayArriveInAnyOrder(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 3))
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", []Versioning{Enabled, Suspended}[rnd.IntN(2)])
	history := sourceHistory()
	stored := make([]bool, len(history))
	for _, i := range rnd.Perm(len(history)) {
		older, newer := "", ""
		var want []sourceVersion
		stored[i] = true
		for j, v := range history {
			switch {
			case !stored[j]:
				continue
			case j < i:
				older = v.id
			case j > i && newer == "":
				newer = v.id
			}
			want = append(want, v)
		}
		if err := s.importVersion("bkt", history[i], older, newer); err != nil {
			t.Fatalf("version %d: %v", i, err)
		}
		if err := s.importVersion("bkt", history[i], older, newer); !errors.Is(err, ErrNeighborsChanged) {
			t.Fatalf("importing version %d twice: %v", i, err)
		}
		s.wantHistory(fmt.Sprint("after version ", i), "bkt", want)
	}
	// An imported ETag may look like an MD5 without being the MD5 of the data. Re-encoding must
	// still succeed.
	s.reduce(1, 3)
	b, _ := s.control.Bucket("bkt")
	var seqs []uint64
	for _, v := range s.versionsAt(t, "bkt", "k") {
		if v.IsLive() {
			seqs = append(seqs, v.Seq)
		}
	}
	if n, err := recodeKey(s.later(), b.ID, "k", seqs, atOnce); err != nil || n == 0 {
		t.Errorf("%d versions were re-encoded: %v", n, err)
	}
	s.wantHistory("after re-encoding", "bkt", history)

	for len(history) > 0 {
		i := rnd.IntN(len(history))
		v := history[i]
		for _, marker := range []bool{v.parts == nil, false} { // Deleting twice succeeds.
			res, err := s.Delete(t.Context(), "bkt", "k", DeleteOptions{VersionID: &v.id})
			if err != nil || res.VersionID != v.id || res.DeleteMarker != marker {
				t.Fatalf("deleting %s: %+v, %v", v.id, res, err)
			}
		}
		if _, _, err := s.get("bkt", "k", GetOptions{VersionID: &v.id}); !errors.Is(err, ErrNoSuchVersion) {
			t.Errorf("reading the deleted version %s: %v", v.id, err)
		}
		history = slices.Delete(history, i, i+1)
		s.wantHistory("after deleting "+v.id, "bkt", history)
	}
}

func TestImportedVersionsBehaveLikeOthers(t *testing.T) {
	ctx := t.Context()
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Enabled)
	history := sourceHistory()
	s.importInOrder("bkt", history)

	first, last := history[0], history[len(history)-1]
	tags := []metadata.Field{{Name: "a", Value: "b"}}
	info, err := s.Modify(ctx, "bkt", "k", &first.id, func(v *metadata.Version) error { v.Tags = tags; return nil })
	if err != nil || info.VersionID != first.id || !slices.Equal(info.Tags, tags) {
		t.Errorf("tagging: %+v, %v", info, err)
	}
	for _, v := range s.versionsAt(t, "bkt", "k") {
		if internal := formatVersionID(v.ID); v.ForeignID != "" {
			if _, _, err := s.get("bkt", "k", GetOptions{VersionID: &internal}); !errors.Is(err, ErrNoSuchVersion) {
				t.Errorf("reading %s by its internal ID: %v", v.ForeignID, err)
			}
			if _, err := s.Delete(ctx, "bkt", "k", DeleteOptions{VersionID: &internal}); err != nil {
				t.Error(err)
			}
		}
	}
	s.wantHistory("after deleting by internal IDs", "bkt", history)

	info, err = s.put("bkt", "k", nil, PutOptions{If: Conditions{IfMatch: []string{last.etag()}}})
	if _, native := parseVersionID(info.VersionID); err != nil || !info.IsLatest || !native {
		t.Errorf("a write with a condition on the imported ETag: %+v, %v", info, err)
	}

	// A client that empties the bucket deletes each page before it requests the next one.
	deleted := 0
	for o := (ListVersionsOptions{Limit: 1}); deleted <= len(history)+1; {
		page, err := s.ListVersions(ctx, "bkt", o)
		if err != nil {
			t.Fatal(err)
		}
		for _, v := range page.Versions {
			if _, err := s.Delete(ctx, "bkt", "k", DeleteOptions{VersionID: &v.VersionID}); err != nil {
				t.Fatal(err)
			}
			deleted++
		}
		if o.KeyMarker, o.VersionMarker = page.NextKeyMarker, page.NextVersionMarker; !page.Truncated {
			break
		}
	}
	if deleted != len(history)+1 {
		t.Errorf("%d versions were deleted", deleted)
	}
}

func TestImportKeepsLocksAndSkipsDefaultRetention(t *testing.T) {
	ctx := t.Context()
	s := newStack(t, stackOptions{})
	if _, err := s.CreateBucket(ctx, "bkt", CreateBucketOptions{Owner: "owner", ObjectLock: true}); err != nil {
		t.Fatal(err)
	}
	errOf(t, s.SetBucketConfig(ctx, "bkt", bucket.LockDocument, bucket.Retention{Mode: bucket.Compliance, Days: 2}.Encode()))
	older := ""
	for i, lock := range []Lock{
		{},
		{RetainMode: bucket.Compliance, RetainUntil: importedAt.Truncate(time.Second)},
		{RetainMode: bucket.Compliance, RetainUntil: time.Date(2150, 1, 1, 0, 0, 0, 0, time.UTC)},
		{LegalHold: true},
	} {
		id := fmt.Sprint("v", i)
		info, err := s.put("bkt", "k", nil, PutOptions{Origin: &Origin{VersionID: id, ModTime: importedAt, Lock: lock, Older: older}})
		if err != nil || info.Lock != lock {
			t.Fatalf("lock %+v: stored %+v, %v", lock, info.Lock, err)
		}
		older = id
	}
	for i, locked := range []bool{false, false, true, true} {
		_, err := s.Delete(ctx, "bkt", "k", DeleteOptions{VersionID: new(fmt.Sprint("v", i))})
		if errors.Is(err, ErrLocked) != locked || !locked && err != nil {
			t.Errorf("deleting version %d: %v", i, err)
		}
	}
}

func TestImportReplacesUnversionedObjects(t *testing.T) {
	s := newStack(t, stackOptions{})
	s.bucketFor("plain", Unversioned)
	for _, v := range sourceHistory() {
		if v.id = NullVersion; v.parts != nil {
			if err := s.importVersion("plain", v, "", ""); err != nil {
				t.Fatal(err)
			}
			s.wantHistory("unversioned", "plain", []sourceVersion{v})
		}
	}
}

func TestInvalidOriginIsRejected(t *testing.T) {
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Enabled)
	s.bucketFor("plain", Unversioned)
	for _, c := range []struct {
		bucket string
		o      Origin
	}{
		{"bkt", Origin{ModTime: importedAt}},
		{"bkt", Origin{VersionID: "a\r\nb", ModTime: importedAt}},
		{"bkt", Origin{VersionID: strings.Repeat("a", maxForeignID+1), ModTime: importedAt}},
		{"plain", Origin{VersionID: "a", ModTime: importedAt}},
		{"plain", Origin{VersionID: NullVersion, ModTime: importedAt, Lock: Lock{LegalHold: true}}},
		{"bkt", Origin{VersionID: "a", ModTime: importedAt, ETag: `a"b`}},
		{"bkt", Origin{VersionID: "a", ModTime: importedAt, ETag: "a\nb"}},
		{"bkt", Origin{VersionID: "a", ModTime: time.Unix(1<<40, 0)}},
		{"bkt", Origin{VersionID: "a"}},
	} {
		if _, err := s.put(c.bucket, "k", nil, PutOptions{Origin: &c.o}); !errs.Is(err, errs.Invalid) {
			t.Errorf("%+v in %s: %v", c.o, c.bucket, err)
		}
	}
}
