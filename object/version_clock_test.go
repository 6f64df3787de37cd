package object

import (
	"bytes"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/wallclock"
	"github.com/ostraka/ostraka/metadata"
)

const fullDay = 24 * time.Hour

// judgedStack is a stack whose wall clock, lock clock and verdict on the wall clock the test sets.
// Its bucket "bkt" is versioned, and its bucket "vault" has a default retention of one day.
type judgedStack struct {
	*stack
	start    time.Time
	offset   atomic.Int64 // of the wall clock from start
	verdict  atomic.Pointer[wallclock.Status]
	admitted atomic.Pointer[time.Time]
	locks    *lockTime
}

func newJudgedStack(t *testing.T) *judgedStack {
	s := &judgedStack{start: time.Now().Truncate(time.Second)}
	s.locks = &lockTime{now: s.start}
	s.setClock(0, wallclock.Status{})
	s.admitted.Store(new(time.Time))
	s.stack = newStack(t, stackOptions{tune: func(c *Config) {
		c.Locks = s.locks
		c.Now = func() time.Time { return s.start.Add(time.Duration(s.offset.Load())) }
		c.CheckClock = func() wallclock.Status { return *s.verdict.Load() }
		c.AdmitsReplicas = func(uint64, time.Time) time.Time { return *s.admitted.Load() }
	}})
	s.bucketFor("bkt", Enabled)
	s.bucketFor("vault", Enabled)
	errOf(t, s.SetBucketConfig(t.Context(), "vault", bucket.LockDocument, bucket.Retention{Mode: bucket.Compliance, Days: 1}.Encode()))
	return s
}

func (s *judgedStack) setClock(offset time.Duration, verdict wallclock.Status) {
	s.offset.Store(int64(offset))
	s.verdict.Store(&verdict)
}

func (s *judgedStack) compliance(d time.Duration) Lock {
	return Lock{RetainMode: bucket.Compliance, RetainUntil: s.start.Add(d)}
}

func (s *judgedStack) mustPut(t *testing.T, bucket, key string, o PutOptions) Info {
	t.Helper()
	info, err := s.put(bucket, key, []byte("x"), o)
	errOf(t, err)
	return info
}

func (s *judgedStack) putError(bucket, key string, o PutOptions) error {
	_, err := s.put(bucket, key, []byte("x"), o)
	return err
}

// replica returns a replica whose number and modification time are ahead of start by d.
func (s *judgedStack) replica(d time.Duration) *Origin {
	at := s.start.Add(d)
	return &Origin{VersionID: "v" + d.String(), ModTime: at, Replica: &Replica{Seq: uint64(at.UnixNano())}}
}

func (s *judgedStack) updateReplica(t *testing.T, name, id string, u ReplicaUpdate) (Info, error) {
	b, err := s.HeadBucket(t.Context(), name)
	errOf(t, err)
	return NewReplicator(s.Store).Update(t.Context(), b, "k", id, u)
}

// rewindError restores the version of a key that was current at start plus to, and returns the
// error.
func (s *judgedStack) rewindError(t *testing.T, name string, to time.Duration) error {
	b, err := s.HeadBucket(t.Context(), name)
	errOf(t, err)
	r := &Rewind{To: s.start.Add(to), Started: s.now(), Authorize: func(string, *Info, *Info) error { return nil }}
	page, err := r.Page(t.Context(), s.Store, b, "", 10)
	errOf(t, err)
	return page.Results[0].Err
}

func errorOf[T any](_ T, err error) error { return err }

func TestRetentionEndsOnlyByBothClocks(t *testing.T) {
	s := newJudgedStack(t)
	for _, c := range []struct {
		name             string
		lock, wall, lead time.Duration
		ended            bool
	}{
		{"only lock time has passed", clockError, 0, 0, false},
		{"only the wall clock has passed", 0, clockError, 0, false},
		{"both, on a node that is ahead of the others", clockError, clockError, clockError, false},
		{"lock time and the other nodes' clocks", clockError, 0, -clockError, false},
		{"both", fullDay, fullDay, 0, true},
	} {
		s.locks.now = s.start
		s.setClock(0, wallclock.Status{})
		removed := s.mustPut(t, "bkt", "k", PutOptions{Lock: s.compliance(fullDay)})
		released := s.mustPut(t, "bkt", "k", PutOptions{Lock: s.compliance(fullDay)})

		s.locks.now = s.start.Add(c.lock)
		s.setClock(c.wall, wallclock.Status{Lead: c.lead})
		for action, err := range map[string]error{
			"deleting":   errorOf(s.Delete(t.Context(), "bkt", "k", DeleteOptions{VersionID: &removed.VersionID})),
			"shortening": errorOf(s.Retain(t.Context(), "bkt", "k", &released.VersionID, time.Time{}, 0, true)),
		} {
			rejected := errors.Is(err, ErrLocked) || c.lead < 0 && errors.Is(err, ErrWrongClock)
			if c.ended && err != nil || !c.ended && !rejected {
				t.Errorf("%s: %s returned %v, want the retention to have ended: %v", c.name, action, err, c.ended)
			}
		}
	}
}

func TestLockTimeThatIsAheadBlocksOnlyDefaultRetentions(t *testing.T) {
	s := newJudgedStack(t)
	s.mustPut(t, "vault", "a", PutOptions{})
	s.setClock(time.Minute, wallclock.Status{})
	errOf(t, errorOf(s.Delete(t.Context(), "vault", "a", DeleteOptions{})))
	s.setClock(2*time.Minute, wallclock.Status{})
	stored := s.replica(0)
	stored.Lock = s.compliance(2 * fullDay)
	s.mustPut(t, "vault", "k", PutOptions{Origin: stored})
	id, parts := s.openUpload(t, "vault")
	s.locks.now = s.start.Add(clockError)

	expiredByLockTime := s.replica(time.Second)
	expiredByLockTime.Lock = s.compliance(30 * fullDay)
	for name, err := range map[string]error{
		"PUT":        s.putError("vault", "k", PutOptions{}),
		"copy":       errorOf(s.Copy(t.Context(), "vault", "k", "vault", "k", CopyOptions{ReplaceMeta: true})),
		"completion": errorOf(s.CompleteUpload(t.Context(), "vault", "k", id, parts, CompleteOptions{})),
		"replica":    s.putError("vault", "k", PutOptions{Origin: expiredByLockTime}),
		"rewind":     s.rewindError(t, "vault", time.Second),
	} {
		if !errors.Is(err, ErrWrongClock) || !strings.Contains(errs.Public(err), "ostraka admin clock set-back") {
			t.Errorf("%s: got %v, want an error that names the command", name, err)
		}
	}

	extension := ReplicaUpdate{Lock: s.compliance(30 * fullDay), Stamps: Stamps{Retention: 1}}
	info, err := s.updateReplica(t, "vault", stored.VersionID, extension)
	if err != nil || !info.RetainUntil.Equal(extension.Lock.RetainUntil) {
		t.Errorf("a replicated extension: retained until %v, want %v: %v", info.RetainUntil, extension.Lock.RetainUntil, err)
	}
	s.mustPut(t, "vault", "k", PutOptions{Lock: s.compliance(30 * fullDay)})
	if err := s.putError("vault", "k", PutOptions{Lock: s.compliance(0)}); !errors.Is(err, ErrPastRetention) {
		t.Errorf("a date that the wall clock has passed: got %v, want %v", err, ErrPastRetention)
	}
}

func TestSlowClockStoresNoTime(t *testing.T) {
	for _, verdict := range []wallclock.Status{{TooEarly: true}, {Lead: -2 * time.Hour}} {
		s, ctx := newJudgedStack(t), t.Context()
		s.bucketFor("plain", Unversioned)
		s.bucketFor("copied", Enabled)
		s.replicate("copied", "copied", bucket.ReplicationRule{})
		for _, name := range []string{"plain", "copied"} {
			s.mustPut(t, name, "k", PutOptions{})
		}
		old := s.mustPut(t, "bkt", "k", PutOptions{})
		id, parts := s.openUpload(t, "bkt")
		s.setClock(-2*time.Hour, verdict)

		tag := func(v *metadata.Version) error { v.Tags = []metadata.Field{{Name: "a"}}; return nil }
		for name, err := range map[string]error{
			"PUT":             s.putError("bkt", "new", PutOptions{}),
			"overwrite":       s.putError("plain", "k", PutOptions{}),
			"append":          s.putError("plain", "k", PutOptions{Append: new(int64(1))}),
			"copy":            errorOf(s.Copy(ctx, "bkt", "k", "plain", "k", CopyOptions{})),
			"copy in place":   errorOf(s.Copy(ctx, "bkt", "k", "bkt", "k", CopyOptions{ReplaceMeta: true})),
			"delete marker":   errorOf(s.Delete(ctx, "bkt", "k", DeleteOptions{})),
			"new upload":      errorOf(s.CreateUpload(ctx, "bkt", "k", UploadOptions{})),
			"part":            errorOf(s.PutPart(ctx, "bkt", "k", id, 2, bytes.NewReader([]byte("x")), PartOptions{Size: 1})),
			"completion":      errorOf(s.CompleteUpload(ctx, "bkt", "k", id, parts, CompleteOptions{})),
			"annotation":      errorOf(s.annotate("k", "note", "text", AnnotationOptions{})),
			"retention":       errorOf(s.Retain(ctx, "bkt", "k", nil, s.start.Add(fullDay), bucket.Governance, false)),
			"replica":         s.putError("bkt", "k", PutOptions{Origin: s.replica(0)}),
			"replica marker":  errorOf(s.Delete(ctx, "bkt", "k", DeleteOptions{Origin: s.replica(0)})),
			"replicated tags": errorOf(s.Modify(ctx, "copied", "k", nil, tag)),
		} {
			if !errors.Is(err, ErrWrongClock) || !errs.Is(err, errs.Unavailable) || !strings.Contains(errs.Public(err), verdict.Problem()) {
				t.Errorf("%+v, %s: got %v, want an error that names the cause", verdict, name, err)
			}
		}

		_, _, err := s.get("bkt", "k", GetOptions{})
		errOf(t, err)
		errOf(t, errorOf(s.Modify(ctx, "bkt", "k", nil, tag)))
		errOf(t, s.AbortUpload(ctx, "bkt", "k", id))
		errOf(t, errorOf(s.Delete(ctx, "plain", "k", DeleteOptions{})))
		errOf(t, errorOf(s.Delete(ctx, "bkt", "k", DeleteOptions{VersionID: &old.VersionID})))

		s.setClock(0, wallclock.Status{})
		stepBack := func(Sums) error { s.setClock(-2*time.Hour, verdict); return nil }
		if err := s.putError("plain", "k", PutOptions{Verify: stepBack}); !errors.Is(err, ErrWrongClock) {
			t.Errorf("%+v, a step during the upload: got %v, want %v", verdict, err, ErrWrongClock)
		}
	}
}

func TestFastNodeRejectsOnlyDefaultRetentions(t *testing.T) {
	s := newJudgedStack(t)
	s.mustPut(t, "vault", "k", PutOptions{})
	s.setClock(time.Minute, wallclock.Status{})
	errOf(t, errorOf(s.Delete(t.Context(), "vault", "k", DeleteOptions{})))
	s.setClock(2*time.Hour, wallclock.Status{Lead: 2 * time.Hour})
	for name, err := range map[string]error{"PUT": s.putError("vault", "k", PutOptions{}), "rewind": s.rewindError(t, "vault", time.Second)} {
		if !errors.Is(err, ErrWrongClock) {
			t.Errorf("%s: got %v, want %v", name, err, ErrWrongClock)
		}
	}
	s.mustPut(t, "vault", "k", PutOptions{Lock: s.compliance(fullDay)})
	s.mustPut(t, "bkt", "k", PutOptions{})
}

func TestRewindThatAFastClockHasStartedFails(t *testing.T) {
	s := newJudgedStack(t)
	for early, want := range map[time.Duration]errs.Kind{time.Minute: errs.Busy, clockError: errs.Precondition} {
		if err := (&Rewind{Started: s.start.Add(early)}).checkStarted(s.Store); !errs.Is(err, want) {
			t.Errorf("started %v ahead: got %v, want the kind %v", early, err, want)
		}
	}
}

// The stack's ballots follow the real clock, so they are a year ahead of the store's.
func TestVersionNumbersReturnToThePresent(t *testing.T) {
	s := newJudgedStack(t)
	s.mustPut(t, "bkt", "old", PutOptions{})
	s.setClock(-clockError, wallclock.Status{})
	for _, key := range []string{"old", "new", "new"} {
		s.mustPut(t, "bkt", key, PutOptions{})
	}
	old, fresh := s.versionsAt(t, "bkt", "old"), s.versionsAt(t, "bkt", "new")
	if len(old) != 2 || old[0].Seq <= old[1].Seq || len(fresh) != 2 || fresh[0].Seq <= fresh[1].Seq {
		t.Fatalf("the numbers of a key do not rise: %+v and %+v", old, fresh)
	}
	if lead := time.Unix(0, int64(fresh[0].Seq)).Sub(s.now()); lead.Abs() > time.Second {
		t.Errorf("the number of a new key is %v ahead, want the present", lead)
	}
}

func TestFutureReplicasNeedAnAdmissionOnce(t *testing.T) {
	s := newJudgedStack(t)
	expect := func(what string, err error, accepted bool) {
		t.Helper()
		if accepted && err != nil || !accepted && !errors.Is(err, ErrReplicaTooNew) {
			t.Errorf("%s: got %v, want it to be accepted: %v", what, err, accepted)
		}
	}
	put := func(key string, g *Origin) error { return s.putError("bkt", key, PutOptions{Origin: g}) }
	numbered := func(d time.Duration) *Origin {
		g := s.replica(d)
		g.ModTime = s.start
		return g
	}
	first := s.replica(clockError)
	retag := func(d time.Duration) error {
		return errorOf(s.updateReplica(t, "bkt", first.VersionID, ReplicaUpdate{Stamps: Stamps{Tags: uint64(s.start.Add(d).UnixMicro())}}))
	}

	err := put("k", first)
	expect("without an admission", err, false)
	date := first.ModTime.UTC().AddDate(0, 0, 1).Format(time.DateOnly)
	if !strings.Contains(errs.Public(err), "admit-replicas bkt --up-to "+date) {
		t.Errorf("got %v, want the command with the date %s", err, date)
	}
	expect("at the limit", put("near", numbered(maxReplicaLead)), true)
	expect("climbing from the limit", put("near", numbered(maxReplicaLead+time.Second)), false)

	s.admitted.Store(new(s.start.Add(clockError + fullDay)))
	expect("admitted", put("k", first), true)
	expect("an admitted stamp", retag(clockError), true)
	expect("beyond the admitted date", put("k", s.replica(2*clockError)), false)

	s.admitted.Store(new(time.Time))
	inherited := s.replica(clockError + time.Millisecond)
	inherited.ModTime = first.ModTime
	expect("the next version", put("k", inherited), true)
	expect("the next stamp", retag(clockError+time.Microsecond), true)
	expect("a later modification time", put("k", s.replica(clockError+2*time.Millisecond)), false)
	expect("a much higher number", put("k", numbered(clockError+time.Minute)), false)
	expect("a much higher stamp", retag(clockError+time.Minute), false)
	expect("another key", put("other", numbered(clockError)), false)
}
