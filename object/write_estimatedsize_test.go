package object

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/object/transformtest"
)

// When the size of an upload is only an estimate, reads, copies and re-encoding must still see
// exactly the uploaded bytes.
func TestPutWithEstimatedSize(t *testing.T) {
	ctx := context.Background()
	s := newStack(t, stackOptions{tune: coded})
	s.bucketFor("bkt", Unversioned)
	sums := []checksum.Algorithm{checksum.SHA256}
	want := map[string][]byte{}
	for _, n := range []int{0, 1, 4096, 4097, 256 << 10, 600<<10 + 1} {
		b := body(uint64(n), n)
		plain, err := s.put("bkt", "plain", b, PutOptions{Checksums: sums})
		if err != nil {
			t.Fatal(err)
		}
		for _, wrong := range []int{0, 1, 2, 150, MaxShorter, -1, -2, -MaxLonger} {
			for name, transforms := range map[string][]Transform{"": nil, " both": both(5000)} {
				guess := n + wrong
				if guess < 0 {
					continue
				}
				key := fmt.Sprintf("%d%+d%s", n, wrong, name)
				o := PutOptions{Size: int64(guess), Guessed: true, Checksums: sums, Transforms: transforms, Class: ClassReduced}
				info, err := s.Put(ctx, "bkt", key, bytes.NewReader(b), o)
				if err != nil {
					t.Fatalf("%s: %v", key, err)
				}
				if info.Size != int64(n) || info.ETag != plain.ETag || !bytes.Equal(info.Checksums[0].Value, plain.Checksums[0].Value) {
					t.Errorf("%s: got %+v, want %+v", key, info, plain)
				}
				s.whole("bkt", key, b, 5000, guess, n-2)
				stored := bodies(t, s.Named, "bkt", key)[0].data
				if plain := wrong == 0 || guess <= 4096; transforms == nil && plain != (stored.Transforms == nil) {
					t.Errorf("%s: %+v is stored", key, stored)
				}
				want[key] = b
			}
		}
	}
	if _, err := s.Copy(ctx, "bkt", fmt.Sprintf("%d+150", 600<<10+1), "bkt", "copy", CopyOptions{}); err != nil {
		t.Fatal(err)
	}
	if _, got, err := s.get("bkt", "copy", GetOptions{}); err != nil || !bytes.Equal(got, body(600<<10+1, 600<<10+1)) {
		t.Errorf("the copy has %d bytes, %v", len(got), err)
	}

	s.reduce(1, 3)
	g := s.later()
	for key, b := range want {
		before := bodies(t, g, "bkt", key)
		if n, err := recodeKey(g, 1, key, seqsOf(before), atOnce); err != nil || n != 1 {
			t.Fatalf("%s: re-encoded %d data IDs, error %v", key, n, err)
		}
		if _, got, err := s.get("bkt", key, GetOptions{Invert: opener(transformtest.Key)}); err != nil || !bytes.Equal(got, b) {
			t.Errorf("%s: read %d bytes after re-encoding, want %d; error %v", key, len(got), len(b), err)
		}
	}
}

func TestSizeEstimateOutsideToleranceIsRejected(t *testing.T) {
	ctx := context.Background()
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Unversioned)
	b := body(1, 300<<10)
	put := func(size int) error {
		_, err := s.Put(ctx, "bkt", "k", bytes.NewReader(b), PutOptions{Size: int64(size), Guessed: true})
		return err
	}
	for _, size := range []int{10, len(b) - MaxLonger - 1, len(b) + MaxShorter + 1} {
		if err := put(size); !errors.Is(err, ErrIncompleteBody) {
			t.Errorf("%d bytes with the estimate %d: got %v, want ErrIncompleteBody", len(b), size, err)
		}
	}
	if _, err := s.Head(ctx, "bkt", "k", GetOptions{}); !errors.Is(err, ErrNoSuchKey) {
		t.Errorf("reading the rejected object: got %v, want ErrNoSuchKey", err)
	}
	if err := put(len(b)); err != nil {
		t.Errorf("an exact estimate: got %v, want nil", err)
	}
}
