package object

import (
	"bytes"
	"crypto/md5"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object/transformtest"
)

// foreignETag looks like an MD5, but is not that of any test data.
var foreignETag = strings.Repeat("ab", md5.Size)

func md5Of(b []byte) string { return fmt.Sprintf("%x", md5.Sum(b)) }

// isMarked reports whether the current version of a key in "bkt" has the mark.
func (s *stack) isMarked(key string) bool {
	s.t.Helper()
	obj, err := s.Head(s.t.Context(), "bkt", key, GetOptions{})
	errOf(s.t, err)
	return obj.version.ETagIsMD5
}

// Each case stores data as the key "k". Its copy must have the true digests, whatever the source's are.
func TestOnlyComputedMD5sAreMarked(t *testing.T) {
	t.Parallel()
	data := body(1, 1000)
	put := func(o PutOptions) func(*stack) {
		return func(s *stack) {
			_, err := s.put("bkt", "k", data, o)
			errOf(s.t, err)
		}
	}
	origin := func(etag string, replica *Replica) *Origin {
		return &Origin{VersionID: "foreign", ModTime: importedAt, ETag: etag, Replica: replica}
	}
	multipart := func(o CompleteOptions) func(*stack) {
		return func(s *stack) {
			ctx := s.t.Context()
			up, err := s.CreateUpload(ctx, "bkt", "k", UploadOptions{})
			errOf(s.t, err)
			part, err := s.PutPart(ctx, "bkt", "k", up.UploadID, 1, bytes.NewReader(data), PartOptions{Size: int64(len(data))})
			errOf(s.t, err)
			_, err = s.CompleteUpload(ctx, "bkt", "k", up.UploadID, []CompletedPart{{Number: 1, ETag: part.ETag}}, o)
			errOf(s.t, err)
		}
	}
	appendRest := func(s *stack) {
		_, err := s.put("bkt", "k", data[:400], PutOptions{})
		errOf(s.t, err)
		_, err = s.put("bkt", "k", data[400:], PutOptions{Append: new(int64(400))})
		errOf(s.t, err)
	}
	then := func(first, second func(*stack)) func(*stack) {
		return func(s *stack) {
			first(s)
			second(s)
		}
	}
	copyOntoItself := func(s *stack) {
		_, err := s.Copy(s.t.Context(), "bkt", "k", "bkt", "k", CopyOptions{ReplaceMeta: true})
		errOf(s.t, err)
	}
	recode := func(s *stack) {
		s.reduce(3, 1)
		n, err := recodeKey(s.later(), bucketOf(s).ID, "k", seqsOf(bodies(s.t, s.Named, "bkt", "k")), atOnce)
		if n != 1 || err != nil {
			s.t.Fatalf("re-encoded %d data IDs: %v", n, err)
		}
	}
	beforeFinalizing := func(s *stack) {
		s.c.Features = upgrade.At(upgrade.MarkedETags.Version() - 1)
		put(PutOptions{})(s)
		s.c.Features = nil
	}

	for _, c := range []struct {
		name       string
		versioning Versioning
		store      func(*stack)
		marked     bool
	}{
		{"upload", Unversioned, put(PutOptions{Checksums: []checksum.Algorithm{checksum.SHA256}}), true},
		{"upload before finalizing", Unversioned, beforeFinalizing, false},
		{"quick ETag", Unversioned, put(PutOptions{NoMD5: true}), false},
		{"encrypted", Unversioned, put(PutOptions{Transforms: encrypting(4096)}), true},
		{"encrypted with a random ETag", Unversioned, put(PutOptions{Transforms: encrypting(4096), DrawnETag: true}), false},
		{"import", Enabled, put(PutOptions{Origin: origin(foreignETag, nil)}), false},
		{"import with the true MD5", Enabled, put(PutOptions{Origin: origin(md5Of(data), nil)}), true},
		{"import without an ETag", Enabled, put(PutOptions{Origin: origin("", nil)}), true},
		{"replica", Enabled, put(PutOptions{Origin: origin(foreignETag, &Replica{Seq: 1})}), false},
		{"replica that is not hashed", Enabled, put(PutOptions{NoMD5: true, Origin: origin(md5Of(data), &Replica{Seq: 1})}), false},
		{"multipart", Unversioned, multipart(CompleteOptions{}), false},
		{"multipart import", Enabled, multipart(CompleteOptions{Origin: origin(foreignETag, nil)}), false},
		{"first append", Unversioned, put(PutOptions{Append: new(int64(0))}), true},
		{"first append with a random ETag", Unversioned, put(PutOptions{Append: new(int64(0)), DrawnETag: true}), false},
		{"append", Unversioned, appendRest, false},
		{"restored upload", Enabled, then(put(PutOptions{}), copyOntoItself), true},
		{"restored import", Enabled, then(put(PutOptions{Origin: origin(foreignETag, nil)}), copyOntoItself), false},
		{"re-encoded upload", Enabled, then(put(PutOptions{Class: ClassReduced}), recode), true},
		{"re-encoded import", Enabled, then(put(PutOptions{Class: ClassReduced, Origin: origin(foreignETag, nil)}), recode), false},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newStack(t, stackOptions{tune: coded})
			s.bucketFor("bkt", c.versioning)
			c.store(s)
			if got := s.isMarked("k"); got != c.marked {
				t.Errorf("the mark is %v, want %v", got, c.marked)
			}

			algos := []checksum.Algorithm{checksum.CRC32C, checksum.SHA256, checksum.Default}
			o := CopyOptions{SourceInvert: opener(transformtest.Key), Put: PutOptions{Checksums: algos}}
			r, err := s.Copy(t.Context(), "bkt", "k", "bkt", "copy", o)
			errOf(t, err)
			if r.Info.ETag != md5Of(data) || !s.isMarked("copy") {
				t.Errorf("the copy has the ETag %s and the mark %v, want %s and true", r.Info.ETag, s.isMarked("copy"), md5Of(data))
			}
			isRight := func(c metadata.Checksum, a checksum.Algorithm) bool {
				return c.Algorithm == uint8(a) && bytes.Equal(c.Value, a.Sum(data))
			}
			if !slices.EqualFunc(r.Info.Checksums, algos, isRight) {
				t.Errorf("the copy has the checksums %+v", r.Info.Checksums)
			}
		})
	}
}

// The source's digests are falsified, so that the result shows whether a copy has computed them.
func TestCopiesOfWholeMarkedSourcesDoNotHash(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Unversioned)
	data := body(1, minConcurrentHash+1)
	falseSum := checksum.SHA256.Sum(nil)
	_, err := s.put("bkt", "k", data, PutOptions{Checksums: []checksum.Algorithm{checksum.SHA256}})
	errOf(t, err)
	_, err = s.Modify(ctx, "bkt", "k", nil, func(v *metadata.Version) error {
		v.ETag = foreignETag
		v.Checksums = []metadata.Checksum{{Algorithm: uint8(checksum.SHA256), Value: falseSum}}
		return nil
	})
	errOf(t, err)

	copyWith := func(o PutOptions) Info {
		t.Helper()
		r, err := s.Copy(ctx, "bkt", "k", "bkt", "copy", CopyOptions{Put: o})
		errOf(t, err)
		if _, got, err := s.get("bkt", "copy", GetOptions{}); err != nil || !bytes.Equal(got, data) {
			t.Fatalf("the copy has %d bytes that differ from its source: %v", len(got), err)
		}
		return r.Info
	}
	if got := copyWith(PutOptions{}); got.ETag != foreignETag || !bytes.Equal(got.Checksums[0].Value, falseSum) {
		t.Errorf("a copy has hashed its data: %s, %+v", got.ETag, got.Checksums)
	}
	if got := copyWith(PutOptions{Checksums: []checksum.Algorithm{checksum.SHA1}}); !bytes.Equal(got.Checksums[0].Value, checksum.SHA1.Sum(data)) {
		t.Errorf("a copy with another algorithm has the checksums %+v", got.Checksums)
	}
	for _, o := range []PutOptions{{DrawnETag: true}, {DrawnETag: true, NoMD5: true}, {NoMD5: true}} {
		if got := copyWith(o); strings.HasPrefix(got.ETag, foreignETag) || got.ETag == md5Of(data) || s.isMarked("copy") {
			t.Errorf("random ETag %v, no MD5 %v: the copy has the ETag %s and the mark %v", o.DrawnETag, o.NoMD5, got.ETag, s.isMarked("copy"))
		}
	}

	up, err := s.CreateUpload(ctx, "bkt", "parts", UploadOptions{})
	errOf(t, err)
	last := int64(len(data) - 1)
	for r, want := range map[*Range]string{
		nil:                        foreignETag,
		{First: 0, Last: last}:     foreignETag,
		{First: 1, Last: last}:     md5Of(data[1:]),
		{First: 0, Last: last - 1}: md5Of(data[:last]),
	} {
		part, err := s.CopyPart(ctx, "bkt", "k", "bkt", "parts", up.UploadID, 1, r, CopyOptions{})
		if err != nil || part.Info.ETag != want {
			t.Errorf("the part from the range %+v has the ETag %s (%v), want %s", r, part.Info.ETag, err, want)
		}
	}
}

func TestCopyThatKeepsItsDigestsFailsForADamagedSource(t *testing.T) {
	t.Parallel()
	var rotten atomic.Bool
	s := newStack(t, stackOptions{tune: func(c *Config) { c.Drives = rottingDrives{c.Drives, &rotten} }})
	s.bucketFor("bkt", Unversioned)
	_, err := s.put("bkt", "k", body(1, 300<<10), PutOptions{})
	errOf(t, err)

	rotten.Store(true)
	if _, err := s.Copy(t.Context(), "bkt", "k", "bkt", "copy", CopyOptions{}); err == nil {
		t.Error("damaged data was copied")
	}
	if _, err := s.Head(t.Context(), "bkt", "copy", GetOptions{}); err == nil {
		t.Error("the failed copy exists")
	}
}
