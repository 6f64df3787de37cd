package object

import (
	"context"
	"errors"
	"testing"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/placement"
)

// A storage class uses the erasure profile that the operator configured for it, provided that there
// are enough drives.
func TestStorageClasses(t *testing.T) {
	ctx := context.Background()
	s := newStack(t, stackOptions{tune: coded})
	own := map[string]erasure.Profile{"STANDARD_IA": {Data: 1, Parity: 3}, "ONEZONE_IA": {Data: 9, Parity: 3}}
	s.c.ClassProfile = func(class string) (erasure.Profile, bool) { p, ok := own[class]; return p, ok }
	s.bucketFor("bkt", Unversioned)
	want := erasure.Profile{Data: 2, Parity: 2}
	for _, class := range append(placement.OtherClasses(), ClassStandard) {
		p := want
		if class == "STANDARD_IA" {
			p = own[class]
		}
		for _, n := range []int{100, 300 << 10} {
			if _, err := s.put("bkt", class, body(uint64(n), n), PutOptions{Class: class}); err != nil {
				t.Fatalf("%s: %v", class, err)
			}
			i, got, err := s.get("bkt", class, GetOptions{})
			if err != nil || len(got) != n {
				t.Fatalf("%s: %d bytes, %v", class, len(got), err)
			}
			stored := class
			if stored == ClassStandard {
				stored = ""
			}
			if i.Class != stored {
				t.Errorf("%s: stored as %q", class, i.Class)
			}
			at, err := s.Inspect(ctx, "bkt", class, false)
			if err != nil || at.Profile != p.String() {
				t.Errorf("%s: profile %s, want %s: %v", class, at.Profile, p, err)
			}
		}
	}
	for _, class := range []string{"standard_ia", "OUTPOSTS", "EXPRESS_ONEZONE", "x"} {
		if _, err := s.put("bkt", "k", nil, PutOptions{Class: class}); !errors.Is(err, ErrStorageClass) {
			t.Errorf("%s: %v", class, err)
		}
	}
}
