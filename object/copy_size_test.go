package object

import (
	"errors"
	"testing"

	"github.com/ostraka/ostraka/metadata"
)

func TestOnlyAnOversizedCopyAcceptsASourceAbove5GiB(t *testing.T) {
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Unversioned)
	s.putEmpty("k")
	b, err := s.Store.HeadBucket(t.Context(), "bkt")
	noError(t, err)
	noError(t, errorOf(s.Store.Modify(t.Context(), b, "k", nil, func(v *metadata.Version) error {
		v.Size = MaxPutSize + 1 // The data is never read.
		return nil
	})))

	for _, oversized := range []bool{false, true} {
		src, err := s.Store.source(t.Context(), "Copy", b, "k", nil, &CopyOptions{Put: PutOptions{Oversized: oversized}})
		if err == nil {
			noError(t, src.Close())
		}
		if oversized && err != nil || !oversized && !errors.Is(err, ErrCopySource) {
			t.Errorf("with Oversized = %t: got the error %v", oversized, err)
		}
	}
}
