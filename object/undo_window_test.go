package object

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/wallclock"
	"github.com/ostraka/ostraka/metadata"
)

// undoStack is a judgedStack whose bucket "bkt" has Object Lock. The tests use its key "k".
type undoStack struct {
	*judgedStack
	t       *testing.T
	windows UndoWindows
}

func newUndoStack(t *testing.T) undoStack {
	s := newJudgedStack(t)
	errOf(t, s.SetBucketConfig(t.Context(), "bkt", bucket.LockDocument, bucket.Retention{}.Encode()))
	return undoStack{judgedStack: s, t: t, windows: NewUndoWindows(s.Store)}
}

// at sets both clocks to a time after the start, and runs the leader's job.
func (s undoStack) at(d time.Duration) { s.clocksAt(d, d) }

func (s undoStack) clocksAt(lock, wall time.Duration) {
	s.locks.now = s.start.Add(lock)
	s.setClock(wall, wallclock.Status{})
	errOf(s.t, s.windows.Maintain(s.t.Context()))
}

// setWindow changes the length of the window, or enables an ordinary one.
func (s undoStack) setWindow(days uint32) {
	b, err := s.LatestBucket(s.t.Context(), "bkt")
	errOf(s.t, err)
	errOf(s.t, s.windows.Set(s.t.Context(), "bkt", bucket.UndoRequest{Days: days, Strict: new(b.Config.UndoWindow().Strict)}))
}

func (s undoStack) write(o PutOptions) string { return s.mustPut(s.t, "bkt", "k", o).VersionID }

func (s undoStack) addMarker() string {
	result, err := s.Delete(s.t.Context(), "bkt", "k", DeleteOptions{})
	errOf(s.t, err)
	return result.VersionID
}

func (s undoStack) remove(id string) error {
	return errorOf(s.Delete(s.t.Context(), "bkt", "k", DeleteOptions{VersionID: &id, BypassGovernance: true}))
}

func (s undoStack) wantProtected(when, id string) {
	s.t.Helper()
	if err := s.remove(id); !errors.Is(err, ErrLocked) {
		s.t.Errorf("%s: the deletion returned %v, want %v", when, err, ErrLocked)
	}
}

// wantProtectedUntil checks that the window releases a version at d, plus the margin, and names
// that date.
func (s undoStack) wantProtectedUntil(id string, d time.Duration) {
	s.t.Helper()
	d += undoMargin
	s.at(d - time.Second)
	date := s.start.Add(d).UTC().Format(time.RFC3339)
	if err := s.remove(id); !errors.Is(err, ErrLocked) || !strings.Contains(errs.Public(err), date) {
		s.t.Errorf("a second early, the deletion returned %v, want a rejection with the date %s", err, date)
	}
	s.at(d)
	errOf(s.t, s.remove(id))
}

func (s undoStack) rewind(to time.Duration) RewindResult {
	b, err := s.HeadBucket(s.t.Context(), "bkt")
	errOf(s.t, err)
	r := &Rewind{To: s.start.Add(to), Started: s.now(), Authorize: func(string, *Info, *Info) error { return nil }}
	page, err := r.Page(s.t.Context(), s.Store, b, "", 10)
	errOf(s.t, err)
	return page.Results[0]
}

func TestUndoWindowCountsFromEveryKindOfReplacement(t *testing.T) {
	ctx := t.Context()
	for name, replace := range map[string]func(s undoStack, id string){
		"PUT":           func(s undoStack, _ string) { s.write(PutOptions{}) },
		"delete marker": func(s undoStack, _ string) { s.addMarker() },
		"copy onto itself": func(s undoStack, _ string) {
			errOf(s.t, errorOf(s.Copy(ctx, "bkt", "k", "bkt", "k", CopyOptions{ReplaceMeta: true})))
		},
		"multipart upload": func(s undoStack, _ string) {
			id, parts := s.openUpload(s.t, "bkt")
			errOf(s.t, errorOf(s.CompleteUpload(ctx, "bkt", "k", id, parts, CompleteOptions{})))
		},
		"backdated replica": func(s undoStack, _ string) {
			origin := s.replica(100 * fullDay)
			origin.ModTime = s.start.AddDate(-1, 0, 0)
			s.write(PutOptions{Origin: origin})
		},
		"replicated delete marker": func(s undoStack, _ string) {
			errOf(s.t, errorOf(s.Delete(ctx, "bkt", "k", DeleteOptions{Origin: s.replica(100 * fullDay)})))
		},
		"import": func(s undoStack, id string) {
			s.write(PutOptions{Origin: &Origin{VersionID: "imported", ModTime: s.start, Older: id}})
		},
		"rewind": func(s undoStack, _ string) { errOf(s.t, s.rewind(time.Hour).Err) },
		"lifecycle rule": func(s undoStack, _ string) {
			_, failures := s.Expire(ctx, []Expiry{{Address: s.addressOf("bkt"), State: s.stateOfKey(s.t, "bkt").ID, Current: true}})
			errOf(s.t, failures[0])
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newUndoStack(t)
			s.write(PutOptions{})
			s.at(fullDay)
			id := s.write(PutOptions{})
			s.setWindow(3)
			s.at(100 * fullDay)
			s.wantProtected("while it is current", id)
			replace(s, id)

			s.at(101 * fullDay)
			errOf(t, errorOf(s.Modify(ctx, "bkt", "k", &id, func(v *metadata.Version) error {
				v.Tags = []metadata.Field{{Name: "changes", Value: "no date"}}
				return nil
			})))
			s.wantProtectedUntil(id, 103*fullDay)
		})
	}
}

func TestUndoWindowCoversVersionsThatItDidNotSeeAsCurrent(t *testing.T) {
	s := newUndoStack(t)
	old := s.write(PutOptions{})
	s.write(PutOptions{})
	for _, v := range s.versionsAt(t, "bkt", "k") {
		if v.NoncurrentSince != 0 {
			t.Errorf("without a window, version %d has the time %d", v.Seq, v.NoncurrentSince)
		}
	}
	s.at(10 * fullDay)
	s.setWindow(3)
	s.wantProtectedUntil(old, 13*fullDay)

	s.at(20 * fullDay)
	late := s.write(PutOptions{Origin: s.replica(-fullDay)})
	s.wantProtectedUntil(late, 23*fullDay)
}

func TestVersionThatIsCurrentAgainGetsANewUndoWindow(t *testing.T) {
	s := newUndoStack(t)
	s.setWindow(3)
	id := s.write(PutOptions{})
	marker := s.addMarker()
	s.at(10 * fullDay)
	errOf(t, s.remove(marker))
	s.wantProtected("after its delete marker was removed", id)
	s.addMarker()
	s.wantProtectedUntil(id, 13*fullDay)
}

func TestNeitherClockAloneEndsAnUndoWindowOrTheWaitForAChange(t *testing.T) {
	s := newUndoStack(t)
	s.setWindow(3)
	id := s.write(PutOptions{})
	s.addMarker()
	s.setWindow(0)
	s.clocksAt(0, 100*fullDay)
	s.wantProtected("with a fast wall clock", id)
	s.clocksAt(100*fullDay, 0)
	s.wantProtected("with a fast lock clock", id)
	if want := s.locks.now.Add(undoCover); s.locks.covered.Before(want) {
		t.Errorf("lock time is covered until %v, want %v", s.locks.covered, want)
	}
	errOf(t, s.windows.Cancel(t.Context(), "bkt"))

	s.clocksAt(200*fullDay, -365*fullDay)
	id = s.write(PutOptions{})
	s.locks.fails = errors.New("no leader")
	s.addMarker()
	s.locks.fails = nil
	s.wantProtectedUntil(id, 203*fullDay)
}

func TestUndoWindowChangesOnlyAfterItHasPassed(t *testing.T) {
	s := newUndoStack(t)
	s.setWindow(10)
	s.setWindow(1)
	s.at(5 * fullDay)
	first := s.write(PutOptions{})
	current := s.write(PutOptions{})
	s.at(10 * fullDay)
	s.wantProtected("before the shortening", first)
	s.at(10*fullDay + undoMargin)
	errOf(t, s.remove(first))

	s.setWindow(0)
	errOf(t, s.windows.Cancel(t.Context(), "bkt"))
	if err := s.windows.Cancel(t.Context(), "bkt"); !errs.Is(err, errs.Precondition) {
		t.Errorf("canceling twice returned %v, want the kind Precondition", err)
	}
	s.at(20 * fullDay)
	s.wantProtected("after the cancellation", current)

	s.setWindow(0)
	s.at(21 * fullDay)
	last := s.write(PutOptions{})
	s.at(21*fullDay + undoMargin)
	errOf(t, errors.Join(s.remove(current), s.remove(last)))
}

func TestRestoredUndoWindowProtectsEverythingUntilItStarts(t *testing.T) {
	s := newUndoStack(t)
	id := s.write(PutOptions{})
	s.addMarker()
	s.at(50 * fullDay)
	errOf(t, s.SetBucketConfig(t.Context(), "bkt", bucket.UndoWindowDocument, bucket.UndoWindow{Days: 1}.Document()))
	s.wantProtected("before the start", id)
	s.at(60 * fullDay)
	s.wantProtectedUntil(id, 61*fullDay)
}

func TestLifecycleRulesWaitForTheUndoWindow(t *testing.T) {
	s := newUndoStack(t)
	s.setWindow(3)
	s.write(PutOptions{})
	s.write(PutOptions{})
	b, err := s.HeadBucket(t.Context(), "bkt")
	errOf(t, err)
	rules := &bucket.Lifecycle{Rules: []bucket.LifecycleRule{{
		ID: "all", Status: bucket.RuleEnabled, Filter: &bucket.LifecycleFilter{},
		NoncurrentVersionExpiration: &bucket.NoncurrentExpiration{NoncurrentDays: 1},
	}}}
	versions := s.versionsAt(t, "bkt", "k")
	older := min(versions[0].Seq, versions[1].Seq)
	for removed, d := range []time.Duration{3 * fullDay, 4 * fullDay} {
		s.at(d)
		tried, err := s.Store.TryLifecycle(t.Context(), b, rules, s.now(), bucket.Day(0))
		if err != nil || len(tried) != 1 || tried[0].Objects != int64(removed) || tried[0].Locked != int64(1-removed) {
			t.Errorf("after %v, the dry run returned %+v, %v; want %d removed", d, tried, err, removed)
		}
		x := Expiry{Address: s.addressOf("bkt"), State: s.stateOfKey(t, "bkt").ID, Versions: []uint64{older}}
		gone, failures := s.Expire(t.Context(), []Expiry{x})
		if failures[0] != nil || gone[0].Versions != removed || gone[0].Locked != 1-removed {
			t.Errorf("after %v, the expiry returned %+v, %v; want %d removed", d, gone[0], failures[0], removed)
		}
	}
}

func TestForgedTimesDoNotMisleadARewindWithAnUndoWindow(t *testing.T) {
	for name, attack := range map[string]func(s undoStack, id string){
		"a PUT above a future replica": func(s undoStack, _ string) {
			s.write(PutOptions{Origin: s.replica(fullDay + 50*time.Minute)})
			s.write(PutOptions{})
		},
		"a backdated import": func(s undoStack, id string) {
			s.replicate("bkt", "elsewhere", bucket.ReplicationRule{})
			s.write(PutOptions{Origin: &Origin{VersionID: "imported", ModTime: s.start, Older: id}})
		},
	} {
		s := newUndoStack(t)
		s.setWindow(3)
		id := s.write(PutOptions{})
		s.at(fullDay)
		attack(s, id)
		s.at(fullDay + time.Second)
		if got := s.rewind(time.Hour); got.Outcome != RewindRestored || got.VersionID != id {
			t.Errorf("%s: the rewind returned %+v, want version %s restored", name, got, id)
		}
	}
}

func TestUndoWindowRejectsBadRequests(t *testing.T) {
	s := newUndoStack(t)
	s.bucketFor("unlocked", Enabled)
	for _, test := range []struct {
		bucket string
		days   int
		want   errs.Kind
	}{
		{"bkt", -1, errs.Invalid},
		{"bkt", bucket.MaxUndoDays + 1, errs.Invalid},
		{"missing", 1, errs.NotFound},
		{"unlocked", 1, errs.Precondition},
	} {
		if err := s.windows.Set(t.Context(), test.bucket, bucket.UndoRequest{Days: uint32(test.days)}); !errs.Is(err, test.want) {
			t.Errorf("%+v: got %v", test, err)
		}
	}
	errOf(t, s.remove(s.write(PutOptions{})))
}
