package object

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

func (s undoStack) request(q bucket.UndoRequest) { errOf(s.t, s.windows.Set(s.t.Context(), "bkt", q)) }

func (s undoStack) setStrict(days uint32) {
	s.request(bucket.UndoRequest{Days: days, Strict: new(true)})
}

// kinds returns the key's versions, oldest first, as "o" for an object and "m" for a delete marker.
func (s undoStack) kinds() (text string) {
	for _, v := range s.listed() {
		text = map[bool]string{false: "o", true: "m"}[v.DeleteMarker] + text
	}
	return text
}

// listed returns the key's versions, newest first.
func (s undoStack) listed() []Info {
	page, err := s.ListVersions(s.t.Context(), "bkt", ListVersionsOptions{Limit: MaxListKeys})
	errOf(s.t, err)
	return page.Versions
}

// fill writes the versions that kinds would return, and returns their IDs.
func (s undoStack) fill(kinds string) (ids []string) {
	for _, kind := range kinds {
		if kind == 'm' {
			ids = append(ids, s.addMarker())
		} else {
			ids = append(ids, s.write(PutOptions{}))
		}
	}
	return ids
}

// expireNoncurrent applies a rule that expires all noncurrent versions, until it removes nothing.
func (s undoStack) expireNoncurrent() {
	for {
		x := Expiry{Address: s.addressOf("bkt"), State: s.stateOfKey(s.t, "bkt").ID}
		for _, v := range s.listed()[1:] {
			id, _ := parseVersionID(v.VersionID)
			x.Versions = append([]uint64{seqOf(id)}, x.Versions...)
		}
		gone, failures := s.Expire(s.t.Context(), []Expiry{x})
		errOf(s.t, failures[0])
		if gone[0].Versions+gone[0].Markers == 0 {
			return
		}
	}
}

func TestStrictWindowKeepsMarkersAboveObjects(t *testing.T) {
	longChain := strings.Repeat("m", firstMarkerPage+2)
	for _, test := range []struct {
		kinds  string
		marker int
		kept   bool
	}{
		{"om", 1, true},
		{"omo", 1, true},
		{"ommm", 3, true},
		{"ommmo", 3, true},
		{"o" + longChain, len(longChain), true},
		{"m", 0, false},
		{"mo", 0, false},
		{"mmm", 2, false},
		{"mmmom", 1, false},
		{longChain, len(longChain) - 1, false},
	} {
		s := newUndoStack(t)
		s.setStrict(1)
		ids := s.fill(test.kinds)
		s.at(10 * fullDay) // The rule also holds for versions that are no longer protected.
		err := s.remove(ids[test.marker])
		want := test.kinds
		if !test.kept {
			want = want[:test.marker] + want[test.marker+1:]
		}
		if got := s.kinds(); got != want || errors.Is(err, ErrLocked) != test.kept {
			t.Errorf("removing marker %d of %s returned %v and left %s, want %s", test.marker, test.kinds, err, got, want)
		}
	}
}

func TestStrictWindowKeepsAMarkerAboveALateReplica(t *testing.T) {
	s := newUndoStack(t)
	s.setStrict(1)
	ids := s.fill("mm")
	s.write(PutOptions{Origin: s.replica(-fullDay)})
	s.wantProtected("above a replica", ids[0])
	s.wantProtected("above a marker and a replica", ids[1])
}

func TestBatchInListingOrderEmptiesAStrictBucket(t *testing.T) {
	s := newUndoStack(t)
	s.setStrict(1)
	s.fill("omomm")
	for _, step := range []struct {
		at   time.Duration
		want string
	}{{time.Hour, "omomm"}, {2 * fullDay, ""}} {
		s.at(step.at)
		var requests []DeleteRequest
		for _, v := range s.listed() {
			requests = append(requests, DeleteRequest{Key: "k", DeleteOptions: DeleteOptions{VersionID: &v.VersionID}})
		}
		outcomes, err := s.DeleteMany(t.Context(), "bkt", requests)
		errOf(t, err)
		for i, outcome := range outcomes {
			if errors.Is(outcome.Err, ErrLocked) != (step.want != "") {
				t.Errorf("after %v, entry %d returned %v", step.at, i, outcome.Err)
			}
		}
		if got := s.kinds(); got != step.want {
			t.Errorf("after %v, the versions are %q, want %q", step.at, got, step.want)
		}
	}
}

func TestLifecycleRulesKeepMarkersUnderEveryWindow(t *testing.T) {
	rules := &bucket.Lifecycle{Rules: []bucket.LifecycleRule{{
		ID: "all", Status: bucket.RuleEnabled, Filter: &bucket.LifecycleFilter{},
		NoncurrentVersionExpiration: &bucket.NoncurrentExpiration{NoncurrentDays: 1},
	}}}
	chain := strings.Repeat("m", maxExpiredPerRound+2)
	for _, strict := range []bool{false, true} {
		s := newUndoStack(t)
		s.request(bucket.UndoRequest{Days: 5, Strict: &strict})
		s.fill("mmo" + chain + "omo")
		for _, step := range []struct {
			at   time.Duration
			want string
		}{{3 * fullDay, "o" + chain + "omo"}, {6 * fullDay, "o"}} {
			s.at(step.at)
			b, err := s.HeadBucket(t.Context(), "bkt")
			errOf(t, err)
			removable := int64(len(s.kinds()) - len(step.want))
			tried, err := s.Store.TryLifecycle(t.Context(), b, rules, s.now(), bucket.Day(0))
			if err != nil || len(tried) != 1 || tried[0].Objects != removable {
				t.Errorf("strict %v, after %v: the dry run returned %+v, %v; want %d removed", strict, step.at, tried, err, removable)
			}
			s.expireNoncurrent()
			if got := s.kinds(); got != step.want {
				t.Errorf("strict %v, after %v: the versions are %s, want %s", strict, step.at, got, step.want)
			}
		}
	}
}

func TestHistoryStartsWithStrictModeAndRisesWithALongerWindow(t *testing.T) {
	s := newUndoStack(t)
	historyFrom := func() (time.Time, error) {
		b, err := s.HeadBucket(t.Context(), "bkt")
		errOf(t, err)
		return s.windows.HistoryFrom(b)
	}
	want := func(when string, d time.Duration) {
		t.Helper()
		got, err := historyFrom()
		if late := got.Sub(s.start.Add(d)); err != nil || late < 0 || late > time.Second {
			t.Errorf("%s: the history starts after %v, %v; want %v", when, got.Sub(s.start), err, d)
		}
	}
	s.setWindow(3)
	if _, err := historyFrom(); !errs.Is(err, errs.Precondition) {
		t.Errorf("an ordinary window returned %v, want the kind Precondition", err)
	}
	s.at(10 * fullDay)
	s.setStrict(3)
	want("in a new strict window", 10*fullDay)
	s.at(20 * fullDay)
	want("after the window has passed", 17*fullDay)
	s.setWindow(30)
	want("after a lengthening", 17*fullDay)
	s.at(40 * fullDay)
	want("while the longer window fills", 17*fullDay)
	s.request(bucket.UndoRequest{Days: 1, Immediately: true})
	s.setWindow(30)
	want("after a shortening and a lengthening", 39*fullDay)
}

func TestImmediateShorteningEndsNoLock(t *testing.T) {
	s := newUndoStack(t)
	s.setStrict(bucket.MaxUndoDays)
	plain := s.write(PutOptions{})
	held := s.write(PutOptions{Lock: Lock{LegalHold: true}})
	retained := s.write(PutOptions{Lock: Lock{RetainMode: bucket.Compliance, RetainUntil: s.start.Add(100 * fullDay)}})
	s.at(2 * fullDay)
	recent := s.write(PutOptions{})
	s.write(PutOptions{})

	s.request(bucket.UndoRequest{Days: 1, Immediately: true})
	errOf(t, s.remove(plain))
	s.wantProtected("within the shorter window", recent)
	s.request(bucket.UndoRequest{Immediately: true})
	errOf(t, s.remove(recent))
	s.wantProtected("with a legal hold", held)
	s.wantProtected("with a COMPLIANCE retention", retained)
}

func TestOnlyDowntimeWithinAPeriodExtendsIt(t *testing.T) {
	const before, during = 200 * fullDay, 10 * fullDay
	for _, enabledFirst := range []bool{true, false} {
		s := newUndoStack(t)
		if enabledFirst {
			s.setWindow(7)
		}
		id := s.write(PutOptions{})
		s.clocksAt(0, before)
		s.setWindow(7)
		s.write(PutOptions{})
		wantDate := func(d time.Duration) {
			t.Helper()
			date := "until " + s.start.Add(d+undoMargin).UTC().Format(time.RFC3339)
			if err := s.remove(id); !errors.Is(err, ErrLocked) || !strings.Contains(errs.Public(err), date) {
				t.Errorf("the deletion returned %v, want a rejection %s", err, date)
			}
		}
		wantDate(before + 7*fullDay)
		s.clocksAt(6*fullDay, before+during+6*fullDay)
		wantDate(before + during + 7*fullDay)
		s.clocksAt(100*fullDay, before+6*fullDay)
		s.wantProtected("after lock time has jumped ahead", id)
		s.clocksAt(8*fullDay, before+during+8*fullDay)
		errOf(t, s.remove(id))
	}
}

func TestEarlierDowntimeDoesNotPostponeAChange(t *testing.T) {
	s := newUndoStack(t)
	s.setWindow(7)
	id := s.write(PutOptions{})
	s.clocksAt(0, 200*fullDay)
	s.setWindow(0)
	s.clocksAt(6*fullDay, 300*fullDay)
	s.wantProtected("after six days of operation", id)
	s.clocksAt(8*fullDay, 302*fullDay)
	errOf(t, s.remove(id))
}

func TestVersionThatInheritsAFutureTimeIsRewound(t *testing.T) {
	const century = 100 * 365 * fullDay
	for name, overwrite := range map[string]func(s undoStack){
		"PUT":           func(s undoStack) { s.write(PutOptions{}) },
		"two PUTs":      func(s undoStack) { s.fill("oo") },
		"delete marker": func(s undoStack) { s.addMarker() },
	} {
		s := newUndoStack(t)
		s.setWindow(3)
		id := s.write(PutOptions{})
		s.at(fullDay)
		s.admitted.Store(new(s.start.Add(2 * century)))
		s.replicate("bkt", "elsewhere", bucket.ReplicationRule{DeleteMarkers: true})
		s.write(PutOptions{Origin: s.replica(century)})
		overwrite(s)
		if current := s.listed()[0]; current.ModTime.Before(s.start.Add(century)) {
			t.Errorf("%s: the version has not inherited the time, but has %v", name, current.ModTime)
		}
		s.at(fullDay + time.Second)
		if got := s.rewind(time.Hour); got.Outcome != RewindRestored || got.VersionID != id {
			t.Errorf("%s: the rewind returned %+v, want version %s restored", name, got, id)
		}
	}
}

func TestOnlyACompletePageProvesThatNoObjectIsBelow(t *testing.T) {
	marker := func(seq uint64, size int) metadata.Version {
		return metadata.Version{Seq: seq, Kind: metadata.VersionDeleteMarker, Replication: make([]byte, size)}
	}
	object := metadata.Version{Seq: 9, Kind: metadata.VersionObject}
	for name, test := range map[string]struct {
		query metadata.Query
		rows  []metadata.Version
		want  bool
	}{
		"no row":             {metadata.Query{Below: 5}, []metadata.Version{object}, true},
		"one row of one":     {metadata.Query{Below: 5}, []metadata.Version{marker(4, 0)}, false},
		"a short page":       {metadata.Query{Below: 5, Page: 2}, []metadata.Version{marker(4, 0)}, true},
		"a page of 4 MiB":    {metadata.Query{Below: 5, Page: 2}, []metadata.Version{marker(4, 4<<20)}, false},
		"a page with object": {metadata.Query{Below: 10, Page: 2}, []metadata.Version{object}, false},
	} {
		if got := metadata.OnlyMarkersBelow(test.query, test.rows); got != test.want {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}
