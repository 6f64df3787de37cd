package object

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// manyParts starts a multipart upload of key "k" and uploads each element of bodies as a part,
// numbered from 1.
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

func TestMultiPagePartListIsValidatedInOrder(t *testing.T) {
	s := newStack(t, stackOptions{drives: 1, prof: erasure.Profile{Data: 1}, raw: true, tune: func(c *Config) { c.MinPartSize = 4 }})
	s.bucketFor("bkt", Unversioned)
	// Part number small is undersized. It is the last part of the first page unless the list omits
	// an earlier part.
	const small = partsPage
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

// partsLeft returns the number of part records of an upload that have not been deleted.
func (s *stack) partsLeft(b Bucket, id metadata.UploadID) (n int) {
	s.t.Helper()
	loc, err := s.locateIn("test", b, []byte("k"))
	if err == nil {
		err = s.multipart("test", loc, id).eachPart(s.t.Context(), 1, func(int, *metadata.State) bool { n++; return true })
	}
	if err != nil {
		s.t.Fatal(err)
	}
	return n
}

func TestPartsAreDroppedTogether(t *testing.T) {
	const round, parts, drives = metadata.MaxManyOfKey, 5*metadata.MaxManyOfKey + 3, 4
	refused := errs.E("test", errs.Drive, "refused")
	for name, c := range map[string]struct {
		// fault is called before each accept message.
		fault       func(cancel func()) error
		fails       bool
		left        int
		least, most int // expected number of accept messages
	}{
		"each drive gets one message for a round": {least: 6 * 3, most: parts / 2},
		"no round follows a cancellation": {fails: true, left: parts - round, most: round, fault: func(cancel func()) error {
			cancel()
			return nil
		}},
		"no round follows one that dropped nothing": {fails: true, left: parts, most: round * drives * 2, fault: func(func()) error { return refused }},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStack(t, stackOptions{})
			s.bucketFor("bkt", Unversioned)
			text, list := s.manyParts("bkt", slices.Repeat([][]byte{[]byte("part")}, parts))
			b, err := s.HeadBucket(t.Context(), "bkt")
			if err != nil {
				t.Fatal(err)
			}
			_, id, _, err := s.locateUpload(t.Context(), "test", b, "k", text, false)
			if err != nil {
				t.Fatal(err)
			}
			var numbers []int
			for _, p := range list {
				numbers = append(numbers, p.Number)
			}
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var accepts atomic.Int32
			fault := func(_ uint16, op string) error {
				if op != "accept" {
					return nil
				}
				if accepts.Add(1); c.fault != nil {
					return c.fault(cancel)
				}
				return nil
			}
			s.fault.Store(&fault)
			if err := s.DropParts(ctx, b.ID, []byte("k"), id, numbers); (err != nil) != c.fails {
				t.Errorf("got %v", err)
			}
			if n := int(accepts.Load()); n < c.least || n > c.most {
				t.Errorf("drives got %d messages to accept, want %d to %d", n, c.least, c.most)
			}
			if n := s.partsLeft(b, id); n != c.left {
				t.Errorf("%d parts are left, want %d", n, c.left)
			}
		})
	}
}
