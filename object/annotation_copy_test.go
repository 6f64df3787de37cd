package object

import (
	"errors"
	"maps"
	"testing"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// A copy reads the source's record first and its annotations last. Each case changes the source in
// between, and removes the annotations' old data.
func TestCopyFollowsAnnotationsThatMove(t *testing.T) {
	want := map[string]string{"small": words(1, 100), "large": words(2, 300_000)}
	reencode := func(s *stack, v *metadata.Version) error {
		s.reduce(1, 3)
		_, err := recodeKey(s.later(), bucketOf(s).ID, "k", []uint64{v.Seq}, atOnce)
		return err
	}
	for name, c := range map[string]struct {
		change func(*stack, *metadata.Version) error
		to     string
		check  func(error) bool // nil if the copy must succeed
	}{
		"re-encoded":            {reencode, "copy", nil},
		"re-encoded, self-copy": {reencode, "k", nil},
		"lost": {func(*stack, *metadata.Version) error { return nil }, "copy",
			func(err error) bool { return hasMissingShards(err) && !errs.Is(err, errs.Conflict) }},
		"expired": {func(s *stack, _ *metadata.Version) error {
			_, err := s.Delete(s.t.Context(), "bkt", "k", DeleteOptions{VersionID: new(s.see("bkt").Versions[0].VersionID)})
			return err
		}, "copy", func(err error) bool { return errors.Is(err, ErrNoSuchKey) }},
		"replaced by a client": {func(s *stack, _ *metadata.Version) error {
			_, err := s.annotate("k", "small", "new", AnnotationOptions{})
			return err
		}, "copy", func(err error) bool { return errs.Is(err, errs.Conflict) }},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStack(t, stackOptions{tune: coded})
			s.bucketFor("bkt", Enabled)
			_, err := s.put("bkt", "k", body(1, 5000), PutOptions{Class: ClassReduced})
			errOf(t, err)
			for name, text := range want {
				_, err := s.annotate("k", name, text, AnnotationOptions{})
				errOf(t, err)
			}
			loc, err := s.locate(t.Context(), "Test", bucketOf(s), "k", false)
			errOf(t, err)
			view, err := s.read(t.Context(), "Test", loc, loc.objectAddress(), metadata.ReadOptions{})
			errOf(t, err)
			v, changed := view.State.Current, false
			r, err := s.Copy(t.Context(), "bkt", "k", "bkt", c.to, CopyOptions{ReplaceMeta: true, Put: PutOptions{Class: ClassReduced},
				Annotations: func(*Info) ([]Transform, bool, error) {
					if !changed {
						changed = true
						errOf(t, c.change(s, v))
						s.vanish(map[erasure.DataID]bool{v.Annotations[0].Data.ID: true, v.Annotations[1].Data.ID: true})
					}
					return nil, false, nil
				}})
			if c.check != nil {
				if !c.check(err) {
					t.Errorf("unexpected result: %v", err)
				}
				return
			}
			errOf(t, err)
			if got := s.annotations(c.to, r.Info.VersionID, nil); !maps.Equal(got, want) {
				t.Errorf("the copy's %d annotations differ from the source's", len(got))
			}
		})
	}
}
