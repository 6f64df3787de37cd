package object

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/metadata"
)

// manyParts begins an upload of the key k with a part for each of the bodies, numbered from 1.
func (s *stack) manyParts(bucket string, bodies [][]byte) (id string, list []CompletedPart) {
	s.t.Helper()
	ctx := s.t.Context()
	up, err := s.CreateUpload(ctx, bucket, "k", UploadOptions{})
	if err != nil {
		s.t.Fatal(err)
	}
	for i, b := range bodies {
		p, err := s.PutPart(ctx, bucket, "k", up.UploadID, i+1, bytes.NewReader(b), PartOptions{Size: int64(len(b))})
		if err != nil {
			s.t.Fatal(err)
		}
		list = append(list, CompletedPart{Number: i + 1, ETag: p.ETag})
	}
	return up.UploadID, list
}

func TestAListOfSeveralPagesIsCheckedInItsOrder(t *testing.T) {
	s := newStack(t, stackOptions{drives: 1, prof: erasure.Profile{Data: 1}, raw: true, tune: func(c *Config) { c.MinPartSize = 4 }})
	s.bucketFor("bkt", Unversioned)
	const small = partsPage // the last of the first page, unless one before it is left out
	bodies := make([][]byte, partsPage+4)
	for i := range bodies {
		bodies[i] = body(uint64(i), 4)
	}
	bodies[small-1], bodies[len(bodies)-1] = []byte("s"), []byte("l")
	id, all := s.manyParts("bkt", bodies)
	good := slices.Delete(slices.Clone(all), small-1, small)
	wrong := func(at ...int) []CompletedPart {
		list := slices.Clone(good)
		for _, i := range at {
			list[i].ETag = strings.Repeat("0", 32)
		}
		return list
	}
	for name, c := range map[string]struct {
		list   []CompletedPart
		reason *Reason
		part   int
	}{
		"a small part ends the first page": {all, ErrEntityTooSmall, small},
		"a wrong part begins the second":   {wrong(partsPage), ErrInvalidPart, good[partsPage].Number},
		"both have a wrong part":           {wrong(partsPage-1, partsPage), ErrInvalidPart, good[partsPage-1].Number},
		"the last part was never uploaded": {append(slices.Clone(good[:len(good)-1]), CompletedPart{Number: MaxParts, ETag: good[0].ETag}), ErrInvalidPart, MaxParts},
	} {
		_, err := s.CompleteUpload(t.Context(), "bkt", "k", id, c.list, CompleteOptions{})
		if f := new(Failure); !errors.As(err, &f) || f.Reason != c.reason || f.PartNumber != c.part {
			t.Errorf("%s: %v (%+v), want %v of part %d", name, err, f, c.reason, c.part)
		}
	}
	if _, err := s.CompleteUpload(t.Context(), "bkt", "k", id, good, CompleteOptions{}); err != nil {
		t.Fatal(err)
	}
	want := slices.Concat(slices.Delete(bodies, small-1, small)...)
	if _, got, err := s.get("bkt", "k", GetOptions{}); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the object has %d bytes, %v; want the %d of its parts, in order", len(got), err, len(want))
	}
}

func TestThePartsOfAnAbortedUploadGoTogether(t *testing.T) {
	const parts = metadata.MaxMany + 20
	for _, finalized := range []bool{true, false} {
		s := newStack(t, stackOptions{tune: func(c *Config) { c.DataAtRest = func() bool { return finalized } }})
		s.bucketFor("bkt", Unversioned)
		id, _ := s.manyParts("bkt", slices.Repeat([][]byte{[]byte("part")}, parts))
		b, err := s.HeadBucket(t.Context(), "bkt")
		if err != nil {
			t.Fatal(err)
		}
		p, upload, _, err := s.uploadPlace(t.Context(), "test", b, "k", id, false)
		if err != nil {
			t.Fatal(err)
		}
		var accepts atomic.Int32
		count := func(_ uint16, op string) error {
			if op == "accept" {
				accepts.Add(1)
			}
			return nil
		}
		s.fault.Store(&count)
		if err := s.AbortUpload(t.Context(), "bkt", "k", id); err != nil {
			t.Fatal(err)
		}
		// Members that are older know no message about many registers.
		if n := accepts.Load(); finalized != (n < parts/2) {
			t.Errorf("finalized %v: drives got %d messages to accept for %d parts", finalized, n, parts)
		}
		err = s.eachPart(t.Context(), "test", p, upload, 1, func(n int, _ *metadata.State) bool {
			t.Errorf("finalized %v: part %d is left", finalized, n)
			return false
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
