package object

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// shardsOf runs f and returns the number of shard files created during the call.
func (s *stack) shardsOf(f func()) int64 {
	var n atomic.Int64
	count := func(_ uint16, op string) error {
		if op == "create" {
			n.Add(1)
		}
		return nil
	}
	s.fault.Store(&count)
	defer s.fault.Store(nil)
	f()
	return n.Load()
}

func ptr[T any](v T) *T { return &v }

func TestACopyOntoItselfMovesNoBytes(t *testing.T) {
	ctx := context.Background()
	s := newStack(t, stackOptions{})
	text := []metadata.Field{{Name: "a", Value: "b"}}
	for _, state := range []Versioning{Unversioned, Enabled, Suspended} {
		bucket := fmt.Sprint("bucket-", state)
		s.bucketFor(bucket, state)
		want := body(1, 600<<10) // three chunks
		old, err := s.put(bucket, "k", want, PutOptions{Checksums: []checksum.Algorithm{checksum.CRC32}})
		if err != nil {
			t.Fatal(err)
		}
		parts := s.upload(s.Named, bucket, "parts", UploadOptions{}, 300<<10, 5000)
		for _, x := range []struct {
			what, key string
			body      []byte
			o         CopyOptions
			moves     bool
		}{
			{"new metadata", "k", want, CopyOptions{ReplaceMeta: true, Put: PutOptions{Meta: text}}, false},
			{"a class with the same profile", "k", want, CopyOptions{Put: PutOptions{Class: "STANDARD_IA"}}, false},
			{"an existing checksum", "k", want, CopyOptions{ReplaceTags: true, Put: PutOptions{Tags: text, Checksums: []checksum.Algorithm{checksum.CRC32}}}, false},
			{"parts", "parts", parts, CopyOptions{ReplaceMeta: true}, false},
			{"another checksum", "k", want, CopyOptions{ReplaceMeta: true, Put: PutOptions{Checksums: []checksum.Algorithm{checksum.SHA256}}}, true},
		} {
			before, _ := s.Head(ctx, bucket, x.key, GetOptions{})
			var r CopyResult
			n := s.shardsOf(func() { r, err = s.Copy(ctx, bucket, x.key, bucket, x.key, x.o) })
			if err != nil || n > 0 != x.moves {
				t.Fatalf("%s, %s: %d shards were written, %v", bucket, x.what, n, err)
			}
			i, got, err := s.get(bucket, x.key, GetOptions{})
			if err != nil || !bytes.Equal(got, x.body) || i.ETag != before.Info.ETag || i.VersionID != r.Info.VersionID || !slices.Equal(i.Meta, x.o.Put.Meta) && x.o.ReplaceMeta {
				t.Fatalf("%s, %s: %d bytes of %+v, %v", bucket, x.what, len(got), i, err)
			}
			if !i.ModTime.After(before.Info.ModTime) || (i.VersionID == before.Info.VersionID) != (state != Enabled) {
				t.Errorf("%s, %s: %v follows %v", bucket, x.what, i, before.Info)
			}
		}
		if state != Enabled {
			continue
		}
		if _, err := s.put(bucket, "k", []byte("newer"), PutOptions{}); err != nil {
			t.Fatal(err)
		}
		if n := s.shardsOf(func() { _, err = s.Copy(ctx, bucket, "k", bucket, "k", CopyOptions{SourceVersionID: &old.VersionID}) }); err != nil || n > 0 {
			t.Errorf("restoring an old version wrote %d shards, want 0; error %v", n, err)
		}
		if _, got, err := s.get(bucket, "k", GetOptions{}); err != nil || !bytes.Equal(got, want) {
			t.Errorf("the restored version has %d bytes, %v", len(got), err)
		}
	}
}

func errOf(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestACopyOntoItselfKeepsItsConditions(t *testing.T) {
	ctx := context.Background()
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Enabled)
	old, err := s.put("bkt", "k", body(1, 5000), PutOptions{})
	errOf(t, err)
	_, err = s.Copy(ctx, "bkt", "k", "bkt", "k", CopyOptions{ReplaceMeta: true, Put: PutOptions{If: Conditions{IfNoneMatch: []string{"*"}}}})
	if !errors.Is(err, ErrPrecondition) {
		t.Errorf("a condition on the target: %v", err)
	}
	if _, err := s.Copy(ctx, "bkt", "k", "bkt", "k", CopyOptions{}); !errors.Is(err, ErrCopySelf) {
		t.Errorf("a copy that changes nothing: %v", err)
	}
	// A deleted version cannot be copied, even if another version shares its data.
	_, err = s.Copy(ctx, "bkt", "k", "bkt", "k", CopyOptions{ReplaceMeta: true})
	errOf(t, err)
	_, err = s.Delete(ctx, "bkt", "k", DeleteOptions{VersionID: &old.VersionID})
	errOf(t, err)
	if _, err := s.Copy(ctx, "bkt", "k", "bkt", "k", CopyOptions{SourceVersionID: &old.VersionID}); !errors.Is(err, ErrNoSuchVersion) {
		t.Errorf("a copy of a deleted version: %v", err)
	}
}

// selfCopyModes are the options of a copy that shares its source's data, and of one that rewrites it.
var selfCopyModes = map[string]PutOptions{"shared": {}, "rewritten": {Checksums: []checksum.Algorithm{checksum.SHA256}}}

// copyDuring copies the key k onto itself, and calls rival between each read of the source and the
// commit. It returns the number of attempts.
func (s *stack) copyDuring(bucket string, o CopyOptions, rival func(attempt int) error) (n int, r CopyResult, err error) {
	o.ReplaceMeta = true
	o.CheckSource = func(Info) error {
		n++
		return rival(n)
	}
	r, err = s.Copy(context.Background(), bucket, "k", bucket, "k", o)
	return n, r, err
}

func TestSelfCopyNeverUndoesAWrite(t *testing.T) {
	ctx := t.Context()
	s := newStack(t, stackOptions{})
	writes := map[string]func(bucket string) error{
		"put":    func(b string) error { _, err := s.put(b, "k", []byte("new"), PutOptions{}); return err },
		"delete": func(b string) error { _, err := s.Delete(ctx, b, "k", DeleteOptions{}); return err },
		"append": func(b string) error {
			_, err := s.put(b, "k", []byte("+"), PutOptions{Append: new(int64(3))})
			return err
		},
		"tag": func(b string) error {
			_, err := s.Modify(ctx, b, "k", nil, func(v *metadata.Version) error { v.Tags = tagged("new"); return nil })
			return err
		},
		"annotate": func(b string) error {
			_, err := s.PutAnnotation(ctx, b, "k", "n", strings.NewReader("x"), AnnotationOptions{Size: 1})
			return err
		},
	}
	observe := func(bucket string) string {
		info, data, err := s.get(bucket, "k", GetOptions{annotations: true})
		return fmt.Sprintf("%q, tags %v, %d annotations, missing %v", data, info.Tags, info.Annotations, errors.Is(err, ErrNoSuchKey))
	}
	plain := func(*Info) ([]Transform, bool, error) { return nil, false, nil }
	for i, c := range []struct {
		state  Versioning
		source *string
	}{{Unversioned, nil}, {Unversioned, new(NullVersion)}, {Suspended, nil}, {Suspended, new(NullVersion)}, {Enabled, nil}} {
		bucket := fmt.Sprint("bucket-", i)
		s.bucketFor(bucket, c.state)
		for mode, put := range selfCopyModes {
			for name, write := range writes {
				if name == "append" && c.state != Unversioned {
					continue
				}
				_, err := s.put(bucket, "k", []byte("old"), PutOptions{})
				errOf(t, err)
				var want string
				_, _, err = s.copyDuring(bucket, CopyOptions{SourceVersionID: c.source, Put: put, Annotations: plain}, func(attempt int) error {
					if attempt == 1 {
						errOf(t, write(bucket))
						want = observe(bucket)
					}
					return nil
				})
				if got := observe(bucket); got != want || (err != nil) != (name == "delete") {
					t.Errorf("case %d, %s, %s: the copy returned %v and left %s; want %s", i, mode, name, err, got, want)
				}
			}
		}
	}
}

func TestSelfCopyThatStartsOver(t *testing.T) {
	for mode, put := range selfCopyModes {
		t.Run(mode, func(t *testing.T) {
			s := newStack(t, stackOptions{})
			s.bucketFor("bkt", Enabled)
			last := putWith(t, s.Named, "k", body(0, 100))
			overwrite := func(times int) func(int) error {
				return func(attempt int) error {
					if attempt <= times {
						last = putWith(t, s.Named, "k", []byte(last.VersionID))
					}
					return nil
				}
			}
			_, _, err := s.copyDuring("bkt", CopyOptions{Put: put, SourceIf: Conditions{IfMatch: []string{last.ETag}}}, overwrite(1))
			if !errors.Is(err, ErrPrecondition) {
				t.Errorf("a condition on the old source: got %v, want a failed precondition", err)
			}

			n, _, err := s.copyDuring("bkt", CopyOptions{Put: put}, overwrite(100))
			if want := map[string]int{"shared": maxAttempts, "rewritten": maxRewrites}[mode]; !errs.Is(err, errs.Busy) || n != want {
				t.Errorf("a source that keeps changing: got %v after %d attempts, want Busy after %d", err, n, want)
			}

			old := last
			n, r, err := s.copyDuring("bkt", CopyOptions{Put: put, SourceVersionID: &old.VersionID}, overwrite(1))
			if err != nil || n != 1 || r.Info.ETag != old.ETag {
				t.Errorf("a named source that becomes noncurrent: got ETag %s, %v after %d attempts", r.Info.ETag, err, n)
			}
		})
	}
}

func TestSelfCopyKeepsWhatItHasAnnounced(t *testing.T) {
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Enabled)
	for _, announceSource := range []bool{false, true} {
		putWith(t, s.Named, "k", []byte("old"))
		var started []*PendingWrite
		var newer Info
		var id string
		o := CopyOptions{Put: selfCopyModes["rewritten"], Begun: func(u *PendingWrite) {
			started, id = append(started, u), u.VersionID()
			if announceSource {
				u.Source()
			}
			newer = putWith(t, s.Named, "k", []byte("new"))
		}}
		_, r, err := s.copyDuring("bkt", o, func(int) error { return nil })
		switch {
		case len(started) != 1:
			t.Errorf("Begun was called %d times, want once", len(started))
		case announceSource && !errs.Is(err, errs.Busy):
			t.Errorf("got %v after the announced source was overwritten, want Busy", err)
		case !announceSource && (err != nil || r.Info.VersionID != id || started[0].Source() != newer.VersionID):
			t.Errorf("got version %s of %s, %v; want %s of %s", r.Info.VersionID, started[0].Source(), err, id, newer.VersionID)
		}
	}
}

func TestSelfCopyIgnoresReencodingAndReplicationMarks(t *testing.T) {
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Unversioned)
	want := body(1, 5000)
	for mode, put := range selfCopyModes {
		s.reduce(1, 1)
		_, err := s.put("bkt", "k", want, PutOptions{Class: ClassReduced})
		errOf(t, err)
		put.Class = ClassReduced
		n, _, err := s.copyDuring("bkt", CopyOptions{Put: put}, func(int) error {
			s.reduce(1, 3)
			if n, err := recodeKey(s.Named, s.addressOf("bkt").Bucket, "k", []uint64{s.versionsAt(t, "bkt", "k")[0].Seq}, atOnce); n != 1 {
				return fmt.Errorf("nothing was re-encoded: %w", err)
			}
			_, err := s.Modify(t.Context(), "bkt", "k", nil, func(v *metadata.Version) error {
				v.Replication = (&ReplicationState{Stamps: Stamps{Tags: 1}}).encode()
				return nil
			})
			return err
		})
		if _, got, readErr := s.get("bkt", "k", GetOptions{}); err != nil || n != 1 || !bytes.Equal(got, want) {
			t.Errorf("%s: got %v after %d attempts; then read %d bytes, %v", mode, err, n, len(got), readErr)
		}
	}
}

// The number of versions that can share data is limited, because their list is stored in the head
// of the record. A self-copy that would exceed the limit must write new shards.
func TestSelfCopyRespectsSharingLimit(t *testing.T) {
	ctx := context.Background()
	s := newStack(t, stackOptions{drives: 1, prof: profileFor(1, 0)})
	s.bucketFor("bkt", Enabled)
	_, err := s.put("bkt", "k", body(1, 5000), PutOptions{})
	errOf(t, err)
	for i := range maxSharers + 1 {
		n := s.shardsOf(func() { _, err = s.Copy(ctx, "bkt", "k", "bkt", "k", CopyOptions{ReplaceMeta: true}) })
		if err != nil || n > 0 != (i == maxSharers-1) {
			t.Fatalf("copy %d wrote %d shards, %v", i+1, n, err)
		}
	}
}

// Re-encoding one version must also update every version of the same storage class that shares its
// data. Versions of a different class keep referencing the old data.
func TestReencodingUpdatesAllSharingVersions(t *testing.T) {
	ctx := context.Background()
	s := newStack(t, stackOptions{tune: func(c *Config) {
		// Backdate the writes so that multipart objects are old enough to re-encode.
		c.Now = func() time.Time { return time.Now().Add(-2 * time.Hour) }
	}})
	s.bucketFor("bkt", Enabled)
	rare := CopyOptions{ReplaceMeta: true, Put: PutOptions{Class: "STANDARD_IA"}}
	one, parts := body(1, 300<<10), []byte(nil)
	_, err := s.put("bkt", "one", one, PutOptions{})
	errOf(t, err)
	parts = s.upload(s.Named, "bkt", "parts", UploadOptions{}, 300<<10, 5000)
	for _, key := range []string{"one", "parts"} {
		for i := range 5 {
			o := rare
			if i == 2 {
				o.Put.Class = ""
			}
			_, err := s.Copy(ctx, "bkt", key, "bkt", key, o)
			errOf(t, err)
		}
	}
	g := s.gateway(s.meta, stackOptions{tune: func(c *Config) {
		c.ClassProfile = func(string) (erasure.Profile, bool) { return profileFor(1, 3), true }
	}})
	defer func() { errOf(t, g.Close(ctx)) }()
	b, _ := s.control.Bucket("bkt")
	for key, want := range map[string][]byte{"one": one, "parts": parts} {
		before := distinct(bodies(t, g, "bkt", key))
		stored := s.versionsAt(t, "bkt", key)
		n, err := recodeKey(g, b.ID, key, []uint64{stored[len(stored)-2].Seq}, atOnce) // the first copy
		errOf(t, err)
		list := bodies(t, g, "bkt", key)
		if after := distinct(list); n == 0 || len(after) != 2*len(before) {
			t.Errorf("%s: %d data IDs were written; %d are referenced now, and %d before", key, n, len(after), len(before))
		}
		for _, x := range list {
			if other := x.seq == stored[5].Seq || x.seq == stored[2].Seq; before[x.data.ID.String()] != other {
				t.Errorf("%s: version %d references the old data: %v", key, x.seq, !other)
			}
		}
		versions, err := s.ListVersions(ctx, "bkt", ListVersionsOptions{Prefix: key, Limit: 10})
		errOf(t, err)
		for _, v := range versions.Versions {
			if _, got, err := s.get("bkt", key, GetOptions{VersionID: ptr(v.VersionID)}); err != nil || !bytes.Equal(got, want) {
				t.Errorf("%s: version %s has %d bytes, %v", key, v.VersionID, len(got), err)
			}
		}
	}
}

func distinct(list []bodyOf) map[string]bool {
	out := map[string]bool{}
	for _, b := range list {
		out[b.data.ID.String()] = true
	}
	return out
}
