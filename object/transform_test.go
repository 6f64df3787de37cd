package object

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object/transformtest"
)

// boxed returns a single test transform for one object. The function both returns a chain of two.
func boxed(segment int64) []Transform { return []Transform{transformtest.Boxed(segment)} }

func both(segment int64) []Transform {
	return []Transform{transformtest.Turned(segment - 3), transformtest.Boxed(segment)}
}

// miscounting is a transform that produces one byte more than its StoredSize declares.
type miscounting struct{ *transformtest.Segments }

func (m miscounting) StoredSize(size int64) int64 { return m.Segments.StoredSize(size) - 1 }

// opener returns an Inverter that undoes the test transforms with the given key.
func opener(key uint64) Inverter {
	return InverterFunc(func(_ context.Context, _ *Info, t metadata.Transform, size int64) (Inverse, error) {
		if t.Kind == kindCrypt {
			n, head := binary.Uvarint(t.Params)
			return crypt.NewDecrypter(cryptKey(key), nil, int(n), t.Params[head:], size)
		}
		return transformtest.Open(t, size, key)
	})
}

// kindCrypt marks data encrypted by package crypt directly, without package sse.
const kindCrypt = TransformEncryption

// encryption adapts crypt.Encrypter to Transform by adding Record.
type encryption struct {
	*crypt.Encrypter
	segment int
}

func (e encryption) Record() metadata.Transform {
	return metadata.Transform{Kind: kindCrypt, Params: append(binary.AppendUvarint(nil, uint64(e.segment)), e.Header()...)}
}

func cryptKey(key uint64) crypt.Key {
	k, err := crypt.KeyOf(body(key, crypt.KeySize))
	if err != nil {
		panic(err)
	}
	return k
}

func encrypting(segment int) []Transform {
	e, err := crypt.NewEncrypter(cryptKey(transformtest.Key), nil, segment)
	if err != nil {
		panic(err)
	}
	return []Transform{encryption{e, segment}}
}

// whole checks that an object reads back as want when decrypted with the test key. It reads the
// full object, and ranges that start or end next to each offset in places.
func (s *stack) whole(bucket, key string, want []byte, places ...int) {
	s.t.Helper()
	info, got, err := s.get(bucket, key, GetOptions{Invert: opener(transformtest.Key)})
	if err != nil || !bytes.Equal(got, want) || info.Size != int64(len(want)) {
		s.t.Fatalf("%s: %d bytes of %d, %+v, %v", key, len(got), len(want), info, err)
	}
	near := []int{0, len(want) - 1}
	for _, p := range places {
		near = append(near, p-1, p)
	}
	near = slices.DeleteFunc(near, func(p int) bool { return p < 0 || p >= len(want) })
	slices.Sort(near)
	near = slices.Compact(near)
	for i, a := range near {
		for _, b := range near[i:min(i+4, len(near))] {
			_, got, err := s.get(bucket, key, GetOptions{Invert: opener(transformtest.Key), Range: &Range{First: int64(a), Last: int64(b)}})
			if err != nil || !bytes.Equal(got, want[a:b+1]) {
				s.t.Fatalf("%s, bytes %d-%d of %d: %d bytes, %v", key, a, b, len(want), len(got), err)
			}
		}
	}
}

func TestTransformsAreInvisibleToClients(t *testing.T) {
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Unversioned)
	sums := []checksum.Algorithm{checksum.SHA256}
	for i, segment := range []int{5000, 64 << 10} {
		// The inline limit (4 KiB) and the chunk size (256 KiB) apply to the size after the
		// transforms.
		for j, n := range []int{0, 1, segment - 1, segment, segment + 1, 2 * segment, 4096 - transformtest.Header - 5*transformtest.Tag, 4096, 256<<10 - 100, 300 << 10, 700<<10 + 1} {
			if (i+j)%every(2) != 0 {
				continue
			}
			for name, transforms := range map[string][]Transform{"boxed": boxed(int64(segment)), "both": both(int64(segment)),
				"turned": {transformtest.Turned(int64(segment))}, "encrypted": encrypting(segment)} {
				b := body(uint64(n), n)
				plain, err := s.put("bkt", "plain", b, PutOptions{Checksums: sums})
				if err != nil {
					t.Fatal(err)
				}
				info, err := s.put("bkt", name, b, PutOptions{Checksums: sums, Transforms: transforms})
				if err != nil {
					t.Fatalf("%s, %d bytes: %v", name, n, err)
				}
				if info.ETag != plain.ETag || info.Size != plain.Size || !reflect.DeepEqual(info.Checksums, plain.Checksums) {
					t.Errorf("%s, %d bytes: got %+v, want %+v", name, n, info, plain)
				}
				s.whole("bkt", name, b, segment, 2*segment, 3*segment-3, 256<<10-transformtest.Header, 256<<10)
				stored := bodies(t, s.Named, "bkt", name)[0].data
				want := int64(n)
				for _, x := range transforms {
					want = x.StoredSize(want)
				}
				if stored.Size != want || len(stored.Transforms) != len(transforms)+1 {
					t.Errorf("%s, %d bytes: %+v is stored, want %d bytes", name, n, stored, want)
				}
			}
		}
	}
}

func TestReadWithoutInverseFails(t *testing.T) {
	s := newStack(t, stackOptions{})
	ctx := context.Background()
	s.bucketFor("bkt", Unversioned)
	for _, n := range []int{10, 300 << 10} {
		if _, err := s.put("bkt", "k", body(1, n), PutOptions{Transforms: boxed(1000)}); err != nil {
			t.Fatal(err)
		}
		if _, _, err := s.get("bkt", "k", GetOptions{}); !errs.Is(err, errs.Unsupported) {
			t.Errorf("a read without an Inverter: got %v, want the kind Unsupported", err)
		}
		if h, err := s.Head(ctx, "bkt", "k", GetOptions{}); err != nil || h.Info.Size != int64(n) || h.Length != int64(n) {
			t.Errorf("Head returned %+v, %v", h, err)
		}
		if _, got, err := s.get("bkt", "k", GetOptions{Invert: opener(transformtest.Key + 1)}); !errs.Is(err, errs.Corrupt) || len(got) > 0 {
			t.Errorf("a read with another key: %d bytes, %v", len(got), err)
		}
		if _, err := s.Copy(ctx, "bkt", "k", "bkt", "copy", CopyOptions{}); !errs.Is(err, errs.Unsupported) {
			t.Errorf("a copy without an Inverter: got %v, want the kind Unsupported", err)
		}
		if _, err := s.Put(ctx, "bkt", "short", bytes.NewReader(body(1, n-1)), PutOptions{Size: int64(n), Transforms: boxed(1000)}); !errors.Is(err, ErrIncompleteBody) {
			t.Errorf("a body that is too short: %v", err)
		}
	}
	if _, err := s.put("bkt", "wrong", body(1, 5000), PutOptions{Transforms: []Transform{miscounting{transformtest.Boxed(1000)}}}); !errs.Is(err, errs.Internal) {
		t.Errorf("a transform that exceeds its stored size: got %v, want the kind Internal", err)
	}
}

// uploadBoxed creates an object whose parts have different transforms, and returns its content and
// the part offsets.
func (s *stack) uploadBoxed(key string, o UploadOptions) (all []byte, begins []int) {
	s.t.Helper()
	ctx := context.Background()
	up, err := s.CreateUpload(ctx, "bkt", key, o)
	if err != nil {
		s.t.Fatal(err)
	}
	var list []CompletedPart
	for i, p := range []struct {
		n          int
		transforms []Transform
	}{{300 << 10, boxed(64 << 10)}, {5, boxed(1000)}, {6000, nil}, {1270<<10 + 1, both(5000)}, {77, both(50)}, {0, boxed(1000)}} {
		b := body(uint64(i), p.n)
		for _, b := range [][]byte{b[p.n/2:], b} {
			// Upload each part twice. The second upload replaces the first.
			o := PartOptions{Size: int64(len(b)), Transforms: p.transforms}
			info, err := s.PutPart(ctx, "bkt", key, up.UploadID, i+1, bytes.NewReader(b), o)
			if err != nil {
				s.t.Fatal(err)
			}
			if len(b) == p.n {
				list = append(list[:i], CompletedPart{Number: i + 1, ETag: info.ETag, Checksums: info.Checksums})
			}
		}
		begins, all = append(begins, len(all)), append(all, b...)
	}
	if _, err := s.CompleteUpload(ctx, "bkt", key, up.UploadID, list, CompleteOptions{}); err != nil {
		s.t.Fatal(err)
	}
	return all, begins
}

func TestPartsWithDifferentTransforms(t *testing.T) {
	s := newStack(t, stackOptions{})
	ctx := context.Background()
	s.bucketFor("bkt", Unversioned)
	all, begins := s.uploadBoxed("k", UploadOptions{})
	s.whole("bkt", "k", all, append(slices.Clone(begins), 64<<10, 256<<10)...)
	for i, from := range begins {
		to := len(all)
		if i+1 < len(begins) {
			to = begins[i+1]
		}
		if _, got, err := s.get("bkt", "k", GetOptions{Invert: opener(transformtest.Key), PartNumber: i + 1}); err != nil || !bytes.Equal(got, all[from:to]) {
			t.Errorf("part %d: %d bytes, %v", i+1, len(got), err)
		}
	}
	// A copy can have different transforms than its source.
	for name, transforms := range map[string][]Transform{"plain": nil, "other": both(700)} {
		o := CopyOptions{SourceInvert: opener(transformtest.Key), Put: PutOptions{Transforms: transforms}}
		if _, err := s.Copy(ctx, "bkt", "k", "bkt", name, o); err != nil {
			t.Fatal(err)
		}
		s.whole("bkt", name, all, 700, 256<<10)
		if got := bodies(t, s.Named, "bkt", name)[0].data.Transforms; (transforms == nil) != (got == nil) {
			t.Errorf("the copy %s is stored with %+v", name, got)
		}
	}
	up, err := s.CreateUpload(ctx, "bkt", "range", UploadOptions{})
	if err != nil {
		t.Fatal(err)
	}
	o := CopyOptions{SourceInvert: opener(transformtest.Key), Put: PutOptions{Transforms: boxed(900)}}
	part, err := s.CopyPart(ctx, "bkt", "k", "bkt", "range", up.UploadID, 1, &Range{First: 299 << 10, Last: 310 << 10}, o)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.CompleteUpload(ctx, "bkt", "range", up.UploadID, []CompletedPart{{Number: 1, ETag: part.Info.ETag}}, CompleteOptions{}); err != nil {
		t.Fatal(err)
	}
	s.whole("bkt", "range", all[299<<10:310<<10+1], 900)
}

// Re-encoding has no access to the encryption key, so it must process the stored bytes without
// undoing the transforms.
func TestTransformedDataIsReencodedAsStored(t *testing.T) {
	s := newStack(t, stackOptions{tune: coded})
	s.bucketFor("bkt", Unversioned)
	want := map[string][]byte{}
	places := map[string][]int{}
	for _, n := range []int{0, 10, 300 << 10} {
		key := fmt.Sprint(n)
		want[key] = body(uint64(n), n)
		if _, err := s.put("bkt", key, want[key], PutOptions{Class: ClassReduced, Transforms: both(4000)}); err != nil {
			t.Fatal(err)
		}
	}
	want["parts"], places["parts"] = s.uploadBoxed("parts", UploadOptions{Class: ClassReduced})

	// A read that started before the re-encoding must continue from the re-encoded data, even in
	// the middle of a segment.
	reader := s.gateway(s.meta, stackOptions{tune: func(c *Config) { c.CacheBytes = -1 }})
	defer reader.Close(context.Background())
	slow, err := reader.Get(context.Background(), "bkt", "parts", GetOptions{Invert: opener(transformtest.Key)})
	if err != nil {
		t.Fatal(err)
	}
	defer slow.Close()

	profile := s.reduce(1, 3)
	g := s.later()
	old := map[erasure.DataID]bool{}
	for key := range want {
		before := bodies(t, g, "bkt", key)
		for _, b := range before {
			old[b.data.ID] = true
		}
		if n, err := recodeKey(g, 1, key, seqsOf(before), atOnce); err != nil || n == 0 {
			t.Fatalf("%s: re-encoded %d data IDs, error %v", key, n, err)
		}
		for i, b := range bodies(t, g, "bkt", key) {
			if b.part >= 0 && (b.data.Profile != profile || b.data.Size != before[i].data.Size || !reflect.DeepEqual(b.data.Transforms, before[i].data.Transforms)) {
				t.Errorf("%s: %+v became %+v", key, before[i], b)
			}
		}
	}
	var got bytes.Buffer
	if _, err := slow.WriteTo(&meddler{w: &got, f: func() { s.vanish(old) }}); err != nil || !bytes.Equal(got.Bytes(), want["parts"]) || reader.Stats().Rereads == 0 {
		t.Errorf("a slow reader got %d bytes of %d, %v, %+v", got.Len(), len(want["parts"]), err, reader.Stats())
	}
	s.Named.manifests = manifestCache{}
	for key, b := range want {
		s.whole("bkt", key, b, places[key]...)
	}
}
