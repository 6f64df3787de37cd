package object

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// basisOf reads the versions of the key k as a lifecycle run does.
func (s *stack) basisOf(t *testing.T, bucket string) *Basis {
	t.Helper()
	a := s.addressOf(bucket)
	view, err := s.meta.Read(t.Context(), s.groupOf(a), a, metadata.ReadOptions{BucketEpoch: ^uint64(0)})
	errOf(t, err)
	return &Basis{State: view.State.ID, Versions: s.versionsAt(t, bucket, "k")}
}

func markForReplication(v *metadata.Version) {
	var s ReplicationState
	s.mark("site/to", metadata.Ballot{Counter: 1}, time.Unix(1, 0))
	v.Replication = s.encode()
}

// insertReplicaAbove stores a replica of the key k directly above v.
func (s *stack) insertReplicaAbove(t *testing.T, bucket string, v *metadata.Version) {
	id := formatVersionID(newVersionID(v.Seq+1, [8]byte{1}))
	o := &Origin{VersionID: id, ModTime: time.Unix(0, v.ModTime), Replica: &Replica{Seq: v.Seq + 1}}
	_, err := s.put(bucket, "k", []byte("replica"), PutOptions{Origin: o})
	noError(t, err)
}

// The key has five versions. The oldest is due, provided that it has three newer noncurrent versions.
func TestLifecycleActionChecksItsBasis(t *testing.T) {
	ctx := t.Context()
	s := newStack(t, stackOptions{})
	const due, successor = 4, 3 // indexes, newest first
	var bucket string
	var basis *Basis
	put := func() {
		_, err := s.put(bucket, "k", body(1, 100), PutOptions{})
		errOf(t, err)
	}
	remove := func(indexes ...int) {
		for _, i := range indexes {
			_, err := s.Delete(ctx, bucket, "k", DeleteOptions{VersionID: new(versionIDOf(&basis.Versions[i]))})
			errOf(t, err)
		}
	}
	modify := func(i int, f func(*metadata.Version)) {
		_, err := s.Modify(ctx, bucket, "k", new(versionIDOf(&basis.Versions[i])), func(v *metadata.Version) error { f(v); return nil })
		errOf(t, err)
	}
	tag := func(v *metadata.Version) { v.Tags = tagged("keep") }
	markPending := func() { modify(due, markForReplication) }
	insert := func() { s.insertReplicaAbove(t, bucket, &basis.Versions[due]) }
	suspendedPut := func() {
		errOf(t, s.SetVersioning(ctx, bucket, Suspended))
		put()
	}
	for i, c := range []struct {
		name        string
		null, newer int // the index of the null version or -1, and the number of versions to retain
		change      func()
		expires     bool
		transitions bool
	}{
		{"a new version", -1, 3, put, true, true},
		{"a tag on the successor", -1, 3, func() { modify(successor, tag) }, true, true},
		{"a tag", -1, 3, func() { modify(due, tag) }, false, false},
		{"a legal hold", -1, 3, func() { modify(due, func(v *metadata.Version) { v.LegalHold = true }) }, false, true},
		{"a pending replication", -1, 3, markPending, false, true},
		{"a replica becomes the successor", -1, 0, insert, false, false},
		{"the successor is deleted", -1, 0, func() { remove(successor) }, false, false},
		{"an unneeded version is deleted", -1, 2, func() { remove(1) }, true, true},
		{"a retained version is deleted", -1, 3, func() { remove(1) }, false, false},
		{"a retained version becomes current", -1, 3, func() { remove(0) }, false, false},
		{"the version becomes current", -1, 0, func() { remove(0, 1, 2, 3) }, false, false},
		{"a suspended PUT replaces the successor", successor, 0, suspendedPut, false, false},
		{"a suspended PUT replaces a retained version", 2, 3, suspendedPut, false, false},
		{"a suspended PUT replaces the current version", 0, 3, suspendedPut, true, true},
	} {
		for _, action := range []string{"expire", "transition"} {
			bucket = fmt.Sprint(action, i)
			s.bucketFor(bucket, Enabled)
			for j := due; j >= 0; j-- {
				errOf(t, s.SetVersioning(ctx, bucket, map[bool]Versioning{true: Suspended, false: Enabled}[j == c.null]))
				put()
			}
			basis = s.basisOf(t, bucket)
			seq := basis.Versions[due].Seq
			basis.Newer = map[uint64]int{seq: c.newer}
			a := s.addressOf(bucket)
			if action == "expire" {
				c.change()
				gone, fails := s.Expire(ctx, []Expiry{{Address: a, State: basis.State, Versions: []uint64{seq}, Basis: basis}})
				left := versionRows(s.versionsAt(t, bucket, "k")).bySeq(seq) != nil
				if left == c.expires || (gone[0].Versions == 1) != c.expires || errs.Is(fails[0], errs.Conflict) == (c.expires || gone[0].Locked == 1) {
					t.Errorf("%s: got %+v, %v, version exists: %v; want expiry: %v", c.name, gone[0], fails[0], left, c.expires)
				}
				continue
			}
			// The change follows the transition's own read, so only the commit can detect it.
			g := s.racedBy(t, "prepare", metadata.KindObject, c.change)
			done, _, err := g.Transition(WithBasis(ctx, basis), a, basis.State, seq, "STANDARD_IA", atOnce)
			if class := versionRows(s.versionsAt(t, bucket, "k")).bySeq(seq).Class; err != nil || done != c.transitions || (class != "") != done {
				t.Errorf("%s: got class %q, done %v, %v; want a transition: %v", c.name, class, done, err, c.transitions)
			}
		}
	}
}

func TestCurrentVersionExpiresOnlyWithoutAnInterveningWrite(t *testing.T) {
	ctx := t.Context()
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Enabled)
	expire := func(basis *Basis, x Expiry, wantLeft int) {
		t.Helper()
		x.Address, x.State, x.Basis = s.addressOf("bkt"), basis.State, basis
		_, fails := s.Expire(ctx, []Expiry{x})
		if left := s.versionsAt(t, "bkt", "k"); !errs.Is(fails[0], errs.Conflict) || len(left) != wantLeft {
			t.Fatalf("got %v and %d versions, want a conflict and %d", fails[0], len(left), wantLeft)
		}
	}
	putWith(t, s.Named, "k", []byte("1"))
	putWith(t, s.Named, "k", []byte("2"))
	basis := s.basisOf(t, "bkt")
	putWith(t, s.Named, "k", []byte("3"))
	expire(basis, Expiry{Versions: []uint64{basis.Versions[1].Seq}, Current: true}, 2)

	versions := s.versionsAt(t, "bkt", "k")
	_, err := s.Delete(ctx, "bkt", "k", DeleteOptions{})
	errOf(t, err)
	for _, v := range versions {
		_, err := s.Delete(ctx, "bkt", "k", DeleteOptions{VersionID: new(versionIDOf(&v))})
		errOf(t, err)
	}
	basis = s.basisOf(t, "bkt")
	newer := putWith(t, s.Named, "k", []byte("4"))
	marker := Expiry{Versions: []uint64{basis.Versions[0].Seq}}
	expire(basis, marker, 2)
	_, err = s.Delete(ctx, "bkt", "k", DeleteOptions{VersionID: &newer.VersionID})
	errOf(t, err)
	expire(basis, marker, 1)
}

// An append restarts the age of an object.
func TestAppendCancelsATransition(t *testing.T) {
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Unversioned)
	putWith(t, s.Named, "k", []byte("one"))
	basis := s.basisOf(t, "bkt")
	g := s.racedBy(t, "prepare", metadata.KindObject, func() {
		_, err := s.put("bkt", "k", []byte("two"), PutOptions{Append: new(int64(3))})
		noError(t, err)
	})
	done, _, err := g.Transition(context.Background(), s.addressOf("bkt"), basis.State, basis.Versions[0].Seq, "STANDARD_IA", atOnce)
	if done || err != nil {
		t.Errorf("got done %v, %v; want no transition", done, err)
	}
}

func TestBatchKeepsTheVersionsBelowAnInsertedReplica(t *testing.T) {
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Enabled)
	for range 5 {
		putWith(t, s.Named, "k", []byte("data"))
	}
	basis := s.basisOf(t, "bkt")
	v := basis.Versions
	s.insertReplicaAbove(t, "bkt", &v[3])
	x := Expiry{Address: s.addressOf("bkt"), State: basis.State, Basis: basis, Versions: []uint64{v[4].Seq, v[3].Seq, v[2].Seq, v[1].Seq}}
	gone, fails := s.Expire(t.Context(), []Expiry{x})
	left := versionRows(s.versionsAt(t, "bkt", "k"))
	if gone[0].Versions != 2 || !errs.Is(fails[0], errs.Conflict) || left.bySeq(v[3].Seq) == nil {
		t.Errorf("got %+v, %v; want a conflict and only the two versions above the replica removed", gone[0], fails[0])
	}
}

func TestBatchSpansALimitedNumberOfVersions(t *testing.T) {
	b := new(Basis)
	for seq := uint64(2 * maxSpan); seq > 0; seq-- {
		b.Versions = append(b.Versions, metadata.Version{Seq: seq})
	}
	got := b.batch([]uint64{1, maxSpan, maxSpan + 1})
	if q := b.query(got); !slices.Equal(got, []uint64{1, maxSpan}) || q.Page != maxSpan || q.Below != maxSpan+1 {
		t.Errorf("got the batch %v with the query %+v, want the first two versions and the %d rows that they span", got, q, maxSpan)
	}
}

func TestExpirationKeepsANullVersionThatAwaitsReplication(t *testing.T) {
	ctx := t.Context()
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Unversioned)
	putWith(t, s.Named, "k", []byte("null"))
	errOf(t, s.SetVersioning(ctx, "bkt", Enabled))
	putWith(t, s.Named, "k", []byte("current"))
	errOf(t, s.SetVersioning(ctx, "bkt", Suspended))
	_, err := s.Modify(ctx, "bkt", "k", new(NullVersion), func(v *metadata.Version) error { markForReplication(v); return nil })
	errOf(t, err)
	gone, fails := s.Expire(ctx, []Expiry{{Address: s.addressOf("bkt"), State: s.basisOf(t, "bkt").State, Current: true}})
	if _, got, err := s.get("bkt", "k", GetOptions{VersionID: new(NullVersion)}); err != nil || gone[0].Locked != 1 || fails[0] != nil {
		t.Errorf("got %+v, %v; the null version reads %q, %v; want it kept", gone[0], fails[0], got, err)
	}
}
