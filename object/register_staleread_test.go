package object

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// These tests change a key between an operation's read and its commit.

func TestRecodeFollowsDataIntoASelfCopy(t *testing.T) {
	ctx := t.Context()
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Unversioned)
	want, reduced := body(1, 5000), PutOptions{Class: ClassReduced}
	selfCopy := func() {
		_, err := s.Copy(ctx, "bkt", "k", "bkt", "k", CopyOptions{ReplaceMeta: true, Put: reduced})
		noError(t, err)
	}
	for _, when := range []string{"read", "prepare"} {
		s.reduce(1, 1)
		_, err := s.put("bkt", "k", want, reduced)
		errOf(t, err)
		seq, profile := s.versionsAt(t, "bkt", "k")[0].Seq, s.reduce(1, 3)
		g := s.racedBy(t, when, metadata.KindObject, selfCopy)
		n, _, err := g.Store.Recode(ctx, s.addressOf("bkt"), seq, atOnce)
		if got := s.versionsAt(t, "bkt", "k")[0].Data.Profile; err != nil || n != 1 || got != profile {
			t.Errorf("copy before the %s: got profile %v after %d rewrites, %v; want %v", when, got, n, err, profile)
		}
		if _, got, err := s.get("bkt", "k", GetOptions{}); err != nil || !bytes.Equal(got, want) {
			t.Errorf("copy before the %s: read %d bytes, %v", when, len(got), err)
		}
	}
}

// Data that was written with reduced redundancy must not become part of a STANDARD object.
func TestAddedDataHasTheProfileOfItsObject(t *testing.T) {
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Unversioned)
	s.reduce(1, 1)
	replace := func(Sums) error {
		_, err := s.put("bkt", "k", []byte("new"), PutOptions{})
		return err
	}
	for name, add := range map[string]func(verify func(Sums) error) error{
		"append": func(verify func(Sums) error) error {
			_, err := s.put("bkt", "k", []byte("+"), PutOptions{Append: new(int64(3)), Verify: verify})
			return err
		},
		"annotation": func(verify func(Sums) error) error {
			_, err := s.PutAnnotation(t.Context(), "bkt", "k", "n", strings.NewReader("x"), AnnotationOptions{Size: 1, Verify: verify})
			return err
		},
	} {
		_, err := s.put("bkt", "k", []byte("old"), PutOptions{Class: ClassReduced})
		errOf(t, err)
		if err := add(replace); !errs.Is(err, errs.Busy) {
			t.Errorf("%s: got %v, want Busy", name, err)
		}
		if err := add(nil); err != nil {
			t.Errorf("%s: the retry returned %v", name, err)
		}
	}
}

func TestRewindAuthorizesAChangedSourceAgain(t *testing.T) {
	for name, change := range map[string]func(*metadata.Version){
		"tags": func(v *metadata.Version) { v.Tags = tagged("secret") },
		"ACL":  func(v *metadata.Version) { v.ACL = []byte("changed") },
	} {
		s := newRewindStack(t, Unversioned)
		s.write("shared", body(1, 100), PutOptions{})
		s.write("copied", body(1, 100), PutOptions{})
		s.write("copied", body(2, 100), PutOptions{Append: new(int64(100))})
		errOf(t, s.SetVersioning(t.Context(), "bkt", Enabled))
		to := s.tick()
		s.remove("shared", nil)
		s.remove("copied", nil)
		r := s.rewindTo(to)
		r.Authorize = func(key string, source, _ *Info) error {
			if len(source.Tags)+len(source.ACL) > 0 {
				return errors.New("access denied")
			}
			_, err := s.Modify(t.Context(), "bkt", key, &source.VersionID, func(v *metadata.Version) error { change(v); return nil })
			noError(t, err)
			return nil
		}
		t.Log("changing the", name)
		s.expect(r, map[string]RewindOutcome{"shared": RewindFailed, "copied": RewindFailed})
	}
}

func TestCompletionResultExcludesALaterAppend(t *testing.T) {
	ctx := t.Context()
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Unversioned)
	id, list := s.openUpload(t, "bkt")
	s.interruptCompletion(t, id, list)
	var first Info
	g := s.racedBy(t, "prepare", metadata.KindObject, func() {
		var err error
		if first, err = s.CompleteUpload(ctx, "bkt", "k", id, list, CompleteOptions{}); err == nil {
			_, err = s.put("bkt", "k", []byte("+"), PutOptions{Append: new(int64(100))})
		}
		noError(t, err)
	})
	if got, err := g.CompleteUpload(ctx, "bkt", "k", id, list, CompleteOptions{}); err != nil || got.Size != 100 || got.ETag != first.ETag {
		t.Errorf("got %d bytes with ETag %s, %v; want 100 bytes with ETag %s", got.Size, got.ETag, err, first.ETag)
	}
}

// beforeRead wraps replicas so that a hook runs before each read of a record.
type beforeRead struct {
	replicas
	hook func(*metadata.ReadRequest)
}

func (r beforeRead) Replica(num uint16) (metadata.Replica, bool) {
	d, ok := r.replicas.Replica(num)
	return beforeReadDrive{d, r.hook}, ok
}

type beforeReadDrive struct {
	metadata.Replica
	hook func(*metadata.ReadRequest)
}

func (d beforeReadDrive) Read(ctx context.Context, m *metadata.ReadRequest) (*metadata.ReadReply, error) {
	d.hook(m)
	return d.Replica.Read(ctx, m)
}

func TestNullVersionThatKeepsBeingReplacedIsNotReportedMissing(t *testing.T) {
	ctx := t.Context()
	s := newStack(t, stackOptions{drives: 1, prof: profileFor(1, 0)})
	s.bucketFor("bkt", Enabled)
	var null uint64
	replace := func() {
		for _, state := range []Versioning{Suspended, Enabled} {
			noError(t, s.SetVersioning(ctx, "bkt", state))
			putWith(t, s.Named, "k", []byte("data"))
		}
		null = s.stateOfKey(t, "bkt").NullSeq
	}
	replace()
	meta := metadata.NewClient(metadata.ClientConfig{CallTimeout: time.Minute, Replicas: beforeRead{replicas{s, false}, func(m *metadata.ReadRequest) {
		if slices.Contains(m.Query.Seqs, null) {
			replace()
		}
	}}})
	g := s.gateway(meta, stackOptions{})
	if _, err := g.Head(ctx, "bkt", "k", GetOptions{VersionID: new(NullVersion)}); !errs.Is(err, errs.Busy) {
		t.Errorf("got %v, want Busy", err)
	}
	errOf(t, errors.Join(g.Close(ctx), meta.Close(ctx)))
}

// preempted runs victim so that its first proposal is committed after it has computed a second one on
// top of a write by rival.
func (s *stack) preempted(t *testing.T, rival func(Named) error, victim func(Named)) {
	p := &preemption{t: t, s: s, others: func(g Named) { putWith(t, g, "k", []byte("other")) }}
	p.rival = func(g Named) {
		if err := rival(g); !errs.Is(err, errs.Unknown) {
			t.Errorf("the rival's write returned %v, want an unknown outcome", err)
		}
	}
	p.run("bkt", "k", "", victim)
}

func putRival(g Named) error {
	_, err := g.Put(context.Background(), "bkt", "k", strings.NewReader("rival"), PutOptions{Size: 5})
	return err
}

func TestPreemptedReplicaReportsItsCommittedPosition(t *testing.T) {
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Enabled)
	first := putWith(t, s.Named, "k", []byte("first"))
	seq := s.versionsAt(t, "bkt", "k")[0].Seq + 1
	o := &Origin{VersionID: formatVersionID(newVersionID(seq, [8]byte{1})), ModTime: first.ModTime, Replica: &Replica{Seq: seq}}
	s.preempted(t, putRival, func(g Named) {
		got, err := g.Put(t.Context(), "bkt", "k", strings.NewReader("x"), PutOptions{Size: 1, Origin: o})
		if err != nil || !got.IsLatest || got.VersionID != o.VersionID {
			t.Errorf("got version %s, latest %v, %v; want %s as the latest", got.VersionID, got.IsLatest, err, o.VersionID)
		}
	})
}

func TestPreemptedMarkCountsItsCommittedChange(t *testing.T) {
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Enabled)
	old := putWith(t, s.Named, "k", []byte("old"))
	putWith(t, s.Named, "k", []byte("new"))
	s.replicate("bkt", "to", bucket.ReplicationRule{ID: "r"})
	deleteOld := func(g Named) error {
		_, err := g.Delete(t.Context(), "bkt", "k", DeleteOptions{VersionID: &old.VersionID})
		return err
	}
	s.preempted(t, deleteOld, func(g Named) {
		if n, err := NewReplicator(g.Store).Mark(t.Context(), s.addressOf("bkt"), "site/to", MarkExisting); err != nil || n != 2 {
			t.Errorf("marked %d versions, %v; want 2", n, err)
		}
	})
}

func TestPreemptedMergeCountsItsVersionsOnce(t *testing.T) {
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Enabled)
	for range 2 {
		_, err := s.put("bkt", "k", body(1, 5000), PutOptions{}) // A merge needs the shards of all drives.
		errOf(t, err)
	}
	seqs := DuplicateCandidates(s.versionsAt(t, "bkt", "k"))[0]
	s.preempted(t, putRival, func(g Named) {
		got, err := g.Store.Merge(t.Context(), s.addressOf("bkt"), seqs, atOnce)
		if want := (Merged{Versions: 1, Bytes: 5000}); err != nil || got != want {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
	})
}
