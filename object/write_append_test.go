package object

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// After each append, the object's ranges, parts and checksums must match an in-memory copy of the
// expected content.
func TestAppendedObjectReadsAsOneObject(t *testing.T) {
	seed := rand.Uint64()
	rnd := rand.New(rand.NewPCG(seed, 1))
	defer func() {
		if t.Failed() {
			t.Log("seed", seed)
		}
	}()
	ctx := context.Background()
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Unversioned)
	crc := PutOptions{Checksums: []checksum.Algorithm{checksum.CRC64NVME}}
	first := map[string][]byte{"absent": nil, "empty": {}, "small": body(1, 500), "large": body(2, 300<<10)}
	for key, want := range first {
		if want != nil {
			_, err := s.put("bkt", key, want, crc)
			errOf(t, err)
		}
	}
	first["parts"] = s.upload(s.Named, "bkt", "parts", UploadOptions{}, 300<<10, 5000)
	for key, want := range first {
		sizes := []int{len(want)}
		for step := range 6 {
			more := body(uint64(step+3), []int{0, 1, 700, 100 << 10, 200 << 10}[rnd.IntN(5)])
			o := crc
			o.Append = ptr(int64(len(want)))
			var i Info
			var err error
			n := s.shardsOf(func() { i, err = s.put("bkt", key, more, o) })
			if err != nil || i.Size != int64(len(want)+len(more)) || len(more) < 1000 && n > 0 {
				t.Fatalf("%s: %d bytes at %d: %+v, %d shards written, %v", key, len(more), len(want), i, n, err)
			}
			if want = append(bytes.Clone(want), more...); key == "absent" && step == 0 {
				sizes = nil
			}
			sizes = append(sizes, len(more))
			at, got, err := s.get("bkt", key, GetOptions{})
			if err != nil || !bytes.Equal(got, want) || at.ETag != i.ETag {
				t.Fatalf("%s: %d bytes, want %d, %v", key, len(got), len(want), err)
			}
			h := checksum.CRC64NVME.New()
			h.Write(want)
			if key != "parts" && (len(at.Checksums) != 1 || !bytes.Equal(at.Checksums[0].Value, h.Sum(nil))) {
				// An object that was uploaded without a checksum reports no checksum.
				t.Fatalf("%s: want the checksum %x, got %v", key, h.Sum(nil), at.Checksums)
			}
			for range 5 {
				if len(want) == 0 {
					break
				}
				from := rnd.IntN(len(want))
				to := from + rnd.IntN(len(want)-from)
				if _, got, err = s.get("bkt", key, GetOptions{Range: &Range{First: int64(from), Last: int64(to)}}); err != nil || !bytes.Equal(got, want[from:to+1]) {
					t.Fatalf("%s: %d to %d of %d: %d bytes, %v", key, from, to, len(want), len(got), err)
				}
			}
			if key == "parts" {
				continue
			}
			for off, n := 0, 0; n < len(sizes); n++ {
				if _, got, err = s.get("bkt", key, GetOptions{PartNumber: n + 1}); err != nil || !bytes.Equal(got, want[off:off+sizes[n]]) {
					t.Fatalf("%s: part %d of %v has %d bytes, %v", key, n+1, sizes, len(got), err)
				}
				off += sizes[n]
			}
		}
		// Copying the object onto itself merges the appended pieces into one.
		_, err := s.Copy(ctx, "bkt", key, "bkt", key, CopyOptions{ReplaceMeta: true})
		errOf(t, err)
		if i, got, err := s.get("bkt", key, GetOptions{}); err != nil || !bytes.Equal(got, want) || i.PartCount != 0 {
			t.Errorf("%s: the copy has %d bytes in %d parts, %v", key, len(got), i.PartCount, err)
		}
	}
}

func TestOnlyOneAppendAtAnOffsetSucceeds(t *testing.T) {
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Unversioned)
	const writers, each = 4, 5
	var wg sync.WaitGroup
	var mu sync.Mutex
	var order []string
	for w := range writers {
		wg.Go(func() {
			for n := 0; n < each; {
				at := int64(0)
				if i, err := s.Head(t.Context(), "bkt", "k", GetOptions{}); err == nil {
					at = i.Info.Size
				}
				text := fmt.Sprintf("%d.%d;", w, n)
				i, err := s.putAtQuorum("bkt", "k", []byte(text), PutOptions{Append: &at})
				switch {
				case err == nil && i.Size == at+int64(len(text)):
					mu.Lock()
					order = append(order, text)
					mu.Unlock()
					n++
				case !errors.Is(err, ErrWriteOffset) && !errs.Is(err, errs.Busy):
					t.Errorf("%+v, %v", i, err)
					return
				}
			}
		})
	}
	wg.Wait()
	_, got, err := s.get("bkt", "k", GetOptions{})
	errOf(t, err)
	for _, text := range order {
		if bytes.Count(got, []byte(text)) != 1 {
			t.Errorf("%q occurs %d times in %q", text, bytes.Count(got, []byte(text)), got)
		}
	}
	if len(got) != 4*writers*each || len(order) != writers*each {
		t.Errorf("%d appended, %d bytes", len(order), len(got))
	}
}

// An interrupted lifecycle transition is resumed only if the version still has its old storage
// class, so the class must change only after every appended piece has been re-encoded.
func TestTransitionSetsClassAfterLastAppendedPiece(t *testing.T) {
	s := newStack(t, stackOptions{tune: func(c *Config) {
		c.ClassProfile = func(string) (erasure.Profile, bool) { return profileFor(1, 3), true }
	}})
	s.bucketFor("bkt", Unversioned)
	var want []byte
	for i := range 3 {
		more := body(uint64(i), 100<<10)
		_, err := s.put("bkt", "k", more, PutOptions{Append: ptr(int64(len(want)))})
		errOf(t, err)
		want = append(want, more...)
	}
	b, _ := s.control.Bucket("bkt")
	a := metadata.Address{Kind: metadata.KindObject, Bucket: b.ID, Key: []byte("k")}
	away := errs.E("test", errs.Unavailable, "a drive is away")
	for try := range 4 {
		loc, err := s.Store.locate(t.Context(), "Test", b, "k", false)
		errOf(t, err)
		view, err := s.Store.read(t.Context(), "Test", loc, loc.objectAddress(), metadata.ReadOptions{})
		errOf(t, err)
		var last int64
		done, size, err := s.Store.Transition(t.Context(), a, view.State.ID, view.State.Current.Seq, "STANDARD_IA", func(_ context.Context, n int) error {
			if last += int64(n); try < 3 && last > 600<<10 {
				// Re-encoding one byte takes 5 bytes of I/O.
				return away
			}
			return nil
		})
		v := s.versionsAt(t, "bkt", "k")[0]
		old := 0
		for _, d := range []metadata.Data{*v.Data, v.Tail[0].Data, v.Tail[1].Data} {
			if d.Profile != profileFor(1, 3) {
				old++
			}
		}
		if is := v.Class == "STANDARD_IA"; is != done || is != (old == 0) {
			t.Errorf("attempt %d: %d bytes written, %v; class %q, %d data IDs in the old profile", try, size, err, v.Class, old)
		}
		if _, got, err := s.get("bkt", "k", GetOptions{}); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("%d bytes, %v", len(got), err)
		}
	}
}

func TestAppendingChangesNothingElse(t *testing.T) {
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Unversioned)
	s.bucketFor("versions", Enabled)
	is := PutOptions{Meta: []metadata.Field{{Name: "a", Value: "b"}}, Tags: []metadata.Field{{Name: "t", Value: "1"}}, Class: "STANDARD_IA"}
	before, err := s.put("bkt", "k", []byte("one"), is)
	errOf(t, err)
	_, err = s.put("versions", "k", []byte("one"), is)
	errOf(t, err)
	for what, x := range map[string]struct {
		bucket string
		at     int64
		o      PutOptions
		want   error
	}{
		"before the end":       {"bkt", 2, PutOptions{}, ErrWriteOffset},
		"behind the end":       {"bkt", 4, PutOptions{}, ErrWriteOffset},
		"other metadata":       {"bkt", 3, PutOptions{Meta: []metadata.Field{{Name: "a", Value: "c"}}}, ErrAppendChanges},
		"other tags":           {"bkt", 3, PutOptions{Tags: []metadata.Field{{Name: "t", Value: "2"}}}, ErrAppendChanges},
		"another class":        {"bkt", 3, PutOptions{Class: "STANDARD"}, ErrAppendChanges},
		"another encryption":   {"bkt", 3, PutOptions{Encryption: []byte("x")}, ErrEncryptionType},
		"another ETag":         {"bkt", 3, PutOptions{If: Conditions{IfMatch: []string{"x"}}}, ErrPrecondition},
		"a bucket of versions": {"versions", 3, PutOptions{}, ErrAppendVersions},
	} {
		x.o.Append = &x.at
		if _, err := s.put(x.bucket, "k", []byte("two"), x.o); !errors.Is(err, x.want) {
			t.Errorf("%s: %v", what, err)
		}
	}
	is.Append, is.If.IfMatch = ptr(int64(3)), []string{before.ETag}
	after, err := s.put("bkt", "k", []byte("two"), is)
	errOf(t, err)
	if after.ETag == before.ETag || !after.ModTime.After(before.ModTime) || after.Class != before.Class || len(after.Meta) != 1 || len(after.Tags) != 1 {
		t.Errorf("after the append, the object is %+v; want a new ETag and time, and the other fields of %+v", after, before)
	}
}

func TestAppendFailsIfVersioningIsEnabledBeforeItsCommit(t *testing.T) {
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Unversioned)
	putWith(t, s.Named, "k", []byte("one"))
	b, _ := s.control.Bucket("bkt")
	loc := newKeyLocation(s.control.Layout(), b, []byte("k"))
	o := &PutOptions{Size: 3, Append: new(int64(3)), Verify: func(Sums) error {
		errOf(t, s.SetVersioning(t.Context(), "bkt", Enabled))
		return s.refresh(t.Context(), "Put", loc, true) // as after a stale reply
	}}
	_, err := s.appendTo(t.Context(), "Put", loc, bytes.NewReader([]byte("two")), &metadata.Version{Kind: metadata.VersionObject}, o)
	if !errors.Is(err, ErrAppendVersions) {
		t.Errorf("got %v, want %v", err, ErrAppendVersions)
	}
}
