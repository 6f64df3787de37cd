package object

import (
	"bytes"
	"context"
	"errors"
	"testing"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/metadata"
)

// A request authorized for a deleted bucket must not reach a new bucket with the same name.
func TestRecreatedBucketRejectsOldHandle(t *testing.T) {
	s := newStack(t, stackOptions{})
	ctx := context.Background()
	s.bucketFor("bkt", Enabled)
	s.bucketFor("elsewhere", Unversioned)
	old, err := s.HeadBucket(ctx, "bkt")
	if err != nil {
		t.Fatal(err)
	}
	if err := s.DeleteBucket(ctx, "bkt"); err != nil {
		t.Fatal(err)
	}
	s.bucketFor("bkt", Enabled)
	put := func(key string) {
		if _, err := s.Put(ctx, "bkt", key, bytes.NewReader([]byte("theirs")), PutOptions{Size: 6}); err != nil {
			t.Fatal(err)
		}
	}
	put("k")
	up, err := s.CreateUpload(ctx, "bkt", "k", UploadOptions{})
	if err != nil {
		t.Fatal(err)
	}
	elsewhere, err := s.HeadBucket(ctx, "elsewhere")
	if err != nil {
		t.Fatal(err)
	}
	one := func() *bytes.Reader { return bytes.NewReader([]byte("x")) }
	for name, f := range map[string]func(g *Store) error{
		"Put":    func(g *Store) error { _, err := g.Put(ctx, old, "k", one(), PutOptions{Size: 1}); return err },
		"Get":    func(g *Store) error { _, err := g.Get(ctx, old, "k", GetOptions{}); return err },
		"Head":   func(g *Store) error { _, err := g.Head(ctx, old, "k", GetOptions{}); return err },
		"Delete": func(g *Store) error { _, err := g.Delete(ctx, old, "k", DeleteOptions{}); return err },
		"DeleteMany": func(g *Store) error {
			_, err := g.DeleteMany(ctx, old, []DeleteRequest{{Key: "k"}})
			return err
		},
		"Modify": func(g *Store) error {
			_, err := g.Modify(ctx, old, "k", nil, func(v *metadata.Version) error { v.Tags = nil; return nil })
			return err
		},
		"Copy from": func(g *Store) error { _, err := g.Copy(ctx, old, "k", elsewhere, "k", CopyOptions{}); return err },
		"Copy to":   func(g *Store) error { _, err := g.Copy(ctx, elsewhere, "k", old, "k", CopyOptions{}); return err },
		"Parts":     func(g *Store) error { _, _, _, err := g.Parts(ctx, old, "k", nil, 0, 1); return err },
		"List":      func(g *Store) error { _, err := g.List(ctx, old, ListOptions{Limit: 1}); return err },
		"ListVersions": func(g *Store) error {
			_, err := g.ListVersions(ctx, old, ListVersionsOptions{Limit: 1})
			return err
		},
		"CreateUpload": func(g *Store) error { _, err := g.CreateUpload(ctx, old, "k", UploadOptions{}); return err },
		"PutPart": func(g *Store) error {
			_, err := g.PutPart(ctx, old, "k", up.UploadID, 1, one(), PartOptions{Size: 1})
			return err
		},
		"AbortUpload":     func(g *Store) error { return g.AbortUpload(ctx, old, "k", up.UploadID) },
		"ListUploads":     func(g *Store) error { _, err := g.ListUploads(ctx, old, ListUploadsOptions{Limit: 1}); return err },
		"SetVersioning":   func(g *Store) error { return g.SetVersioning(ctx, old, Suspended) },
		"SetBucketConfig": func(g *Store) error { return g.SetBucketConfig(ctx, old, "cors", []byte("x")) },
		"DeleteBucket":    func(g *Store) error { return g.DeleteBucket(ctx, old) },
	} {
		if err := f(s.Store); !errors.Is(err, ErrNoSuchBucket) {
			t.Errorf("%s: %v, want ErrNoSuchBucket", name, err)
		}
	}
	if b, err := s.HeadBucket(ctx, "bkt"); err != nil || b.Versioning != Enabled || b.Config.Document("cors") != nil {
		t.Errorf("the new bucket has changed: %+v, %v", b, err)
	}
	if page, err := s.ListVersions(ctx, "bkt", ListVersionsOptions{Limit: 10}); err != nil || len(page.Versions) != 1 {
		t.Errorf("the new bucket has %+v, %v", page.Versions, err)
	}
	if page, err := s.ListUploads(ctx, "bkt", ListUploadsOptions{Limit: 10}); err != nil || len(page.Uploads) != 1 {
		t.Errorf("the new bucket has the uploads %+v, %v", page.Uploads, err)
	}
}

func TestReservedPrefixNeedsAFinalizedUpgrade(t *testing.T) {
	s := newStack(t, stackOptions{})
	o := CreateBucketOptions{Owner: "owner", AllowReservedName: true}
	s.c.Features = upgrade.At(upgrade.ReservedPrefixes.Version() - 1)
	if _, err := s.Store.CreateBucket(t.Context(), "xn--abc", o); !errs.Is(err, errs.Unsupported) {
		t.Errorf("before the upgrade is finalized: got %v, want an error of kind Unsupported", err)
	}

	s.c.Features = upgrade.At(upgrade.ReservedPrefixes.Version())
	_, err := s.Store.CreateBucket(t.Context(), "xn--abc", o)
	noError(t, err)
}
