package object

import (
	"errors"
	"strings"
	"testing"
	"time"
)

func TestViewNames(t *testing.T) {
	noon := time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
	epoch := time.Unix(0, 0).UTC()
	for name, want := range map[string]ViewName{
		"b.1-20270101t120000z-s3alias":                  {Bucket: "b.1", At: noon},
		"20270101t120000z-id7-20270101t120000z-s3alias": {Bucket: "20270101t120000z-id7", At: noon},
		"20270101t120000z-id42-s3alias":                 {BucketID: 42, At: noon},
		"bkt-20271301t120000z-s3alias":                  {Bucket: "bkt", At: epoch},
		"bkt-00010101t000000z-s3alias":                  {Bucket: "bkt", At: epoch},
	} {
		if got, ok := ParseViewName(name); !ok || got != want {
			t.Errorf("%s: got %+v, %v, want %+v", name, got, ok, want)
		}
	}
	for _, name := range []string{
		"bkt-s3alias", "bkt-20270101t120000z", "bkt20270101t120000z-s3alias", "-20270101t120000z-s3alias", "20270101t120000z-s3alias",
		"bkt-20270101T120000Z-s3alias", "bkt-2027010xt120000z-s3alias", "20270101t120000z-id-s3alias", "20270101t120000z-id0-s3alias",
		"20270101t120000z-id07-s3alias", "20270101t120000z-42-s3alias", "20270101t120000z-id99999999999999999999-s3alias",
	} {
		if IsViewName(name) {
			t.Errorf("%s is parsed as the name of a view", name)
		}
	}
}

func FuzzParseViewName(f *testing.F) {
	f.Add("bkt-20270101t120000z-s3alias")
	f.Add("20270101t120000z-id42-s3alias")
	f.Fuzz(func(t *testing.T, name string) {
		n, ok := ParseViewName(name)
		if ok && (n.At.IsZero() || (n.Bucket == "") == (n.BucketID == 0) || n.At.Unix() != 0 && n.String() != name) {
			t.Errorf("%q is parsed as %+v", name, n)
		}
	})
}

func TestViewIsNamedByIDIfItsNameIsTooLongOrTaken(t *testing.T) {
	s := newStack(t, stackOptions{})
	ctx := t.Context()
	at := time.Date(2027, 1, 1, 13, 0, 0, 999, time.FixedZone("", 3600))
	taken := "old-20270101t120000z-s3alias"
	_, err := s.CreateBucket(ctx, taken, CreateBucketOptions{Owner: "o", AllowReservedName: true})
	if !errors.Is(err, ErrInvalidBucketName) {
		t.Errorf("creating %s returned %v, want %v", taken, err, ErrInvalidBucketName)
	}
	errOf(t, errorOf(s.control.CreateBucket(ctx, Bucket{Name: taken, Owner: "o"}))) // as an earlier release did

	for name, byID := range map[string]bool{"old": true, strings.Repeat("a", 38): false, strings.Repeat("a", 39): true} {
		b, err := s.CreateBucket(ctx, name, CreateBucketOptions{Owner: "o"})
		errOf(t, err)
		view := s.NameView(b, at)
		n, _ := ParseViewName(view)
		found, _ := s.ViewedBucket(n)
		if !WellFormedBucketName(view) || (n.BucketID != 0) != byID || found.ID != b.ID || !n.At.Equal(at.Truncate(time.Second)) {
			t.Errorf("the view of %s is named %s, which shows %q at %v", name, view, found.Name, n.At)
		}
	}
}
