package object

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

func TestObjectLockDecisions(t *testing.T) {
	const now, compliance = 1000, 2
	for _, c := range []struct {
		name       string
		v          metadata.Version
		kept       bool
		keptBypass bool
	}{
		{"nothing", metadata.Version{}, false, false},
		{"governance retention", metadata.Version{RetainUntil: now + 1, RetainMode: bucket.Governance}, true, false},
		{"compliance retention", metadata.Version{RetainUntil: now + 1, RetainMode: compliance}, true, true},
		{"retention that has ended", metadata.Version{RetainUntil: now, RetainMode: compliance}, false, false},
		{"a legal hold", metadata.Version{LegalHold: true}, true, true},
		{"a legal hold after the retention", metadata.Version{LegalHold: true, RetainUntil: now - 1, RetainMode: bucket.Governance}, true, true},
	} {
		if a, b := locked(&c.v, false, now), locked(&c.v, true, now); a != c.kept || b != c.keptBypass {
			t.Errorf("%s: %v, with bypass %v", c.name, a, b)
		}
	}
}

// The test runs every kind of request that removes or replaces a version against a locked version,
// which must survive.
func TestNoRequestRemovesALockedVersion(t *testing.T) {
	ctx := context.Background()
	null := NullVersion
	put := func(s *stack) error { _, err := s.put("bkt", "k", body(2, 20), PutOptions{}); return err }
	remove := func(s *stack) error { _, err := s.Delete(ctx, "bkt", "k", DeleteOptions{}); return err }
	removeNull := func(s *stack) error { _, err := s.Delete(ctx, "bkt", "k", DeleteOptions{VersionID: &null}); return err }
	above := func(s *stack) error {
		// above writes a newer version, with a version ID, on top of the locked version.
		err := s.SetVersioning(ctx, "bkt", Enabled)
		if err == nil {
			err = put(s)
		}
		return errors.Join(err, s.SetVersioning(ctx, "bkt", Suspended))
	}
	for _, c := range []struct {
		name string
		// prepare runs before the request, on an unversioned bucket that contains the locked null
		// version.
		prepare func(s *stack) error
		request func(s *stack) error
		// true if the request must succeed because it leaves the locked version in place
		allowed bool
	}{
		{"an overwrite", nil, put, false},
		{"a large overwrite", nil, func(s *stack) error { _, err := s.put("bkt", "k", body(2, 300<<10), PutOptions{}); return err }, false},
		{"an overwrite of the null version", above, put, false},
		{"a copy upon it", nil, func(s *stack) error {
			_, err := s.Copy(ctx, "bkt", "other", "bkt", "k", CopyOptions{})
			return err
		}, false},
		{"a completion upon it", nil, func(s *stack) error {
			up, err := s.CreateUpload(ctx, "bkt", "k", UploadOptions{})
			if err != nil {
				return err
			}
			part, err := s.CopyPart(ctx, "bkt", "other", "bkt", "k", up.UploadID, 1, nil, CopyOptions{})
			if err != nil {
				return err
			}
			_, err = s.CompleteUpload(ctx, "bkt", "k", up.UploadID, []CompletedPart{{Number: 1, ETag: part.Info.ETag}}, CompleteOptions{})
			return err
		}, false},
		{"a deletion", nil, remove, false},
		{"a deletion of the version", nil, removeNull, false},
		{"a deletion of an older version", above, removeNull, false},
		{"a delete marker in its place", above, remove, false},
		{"a deletion of many", nil, func(s *stack) error {
			out, err := s.DeleteMany(ctx, "bkt", []DeleteRequest{{Key: "k"}})
			return errors.Join(err, out[0].Err)
		}, false},
		{"looser retention", nil, func(s *stack) error {
			_, err := s.Modify(ctx, "bkt", "k", nil, func(v *metadata.Version) error { v.RetainUntil -= 60; return nil })
			return err
		}, false},
		{"the deletion of the bucket", nil, func(s *stack) error {
			if err := s.DeleteBucket(ctx, "bkt"); !errors.Is(err, ErrBucketNotEmpty) {
				return errors.Join(errors.New("it was not rejected"), err)
			}
			return nil
		}, true},
		{"re-coding", nil, func(s *stack) error {
			s.reduce(1, 3)
			g := s.later()
			n, err := recodeKey(g, 1, "k", seqsOf(bodies(t, g, "bkt", "k")), atOnce)
			if n != 1 {
				err = errors.Join(err, errors.New("nothing was re-coded"))
			}
			return err
		}, true},
		{"a version above it", func(s *stack) error { return s.SetVersioning(ctx, "bkt", Enabled) }, put, true},
		{"a delete marker above it", func(s *stack) error { return s.SetVersioning(ctx, "bkt", Enabled) }, remove, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newStack(t, stackOptions{tune: coded})
			s.bucketFor("bkt", Unversioned)
			until := time.Now().Add(24 * time.Hour).Truncate(time.Second).UTC()
			want := body(1, 1000)
			_, err := s.put("bkt", "k", want, PutOptions{Class: ClassReduced, Lock: Lock{RetainUntil: until, RetainMode: bucket.Governance}})
			if err == nil {
				_, err = s.put("bkt", "other", body(3, 30), PutOptions{})
			}
			if err == nil && c.prepare != nil {
				err = c.prepare(s)
			}
			if err != nil {
				t.Fatal(err)
			}
			err = c.request(s)
			if c.allowed && err != nil || !c.allowed && (!errors.Is(err, ErrLocked) || !errs.Is(err, errs.Denied)) {
				t.Errorf("got %v; want success: %t, or else ErrLocked", err, c.allowed)
			}
			info, got, err := s.get("bkt", "k", GetOptions{VersionID: &null})
			if err != nil || !slices.Equal(got, want) || !info.RetainUntil.Equal(until) {
				t.Errorf("the locked version: %d bytes, %+v, %v", len(got), info, err)
			}
			if _, err := s.Delete(ctx, "bkt", "k", DeleteOptions{VersionID: &null, BypassGovernance: true}); err != nil {
				t.Errorf("a deletion that bypasses governance: %v", err)
			}
		})
	}
}
