package replicate_test

import (
	"testing"
	"time"

	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

func TestOnlyOwnOrOlderObjectsMayBeReplaced(t *testing.T) {
	changed := time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
	found := object.NewCopyID("found", 1)
	const outage, minute = time.Hour, time.Minute
	for _, c := range []struct {
		name    string
		stored  object.CopyState
		written time.Duration // after the change
		// The clock of the destination is ahead by skew. That of the source was advanced by step during the outage.
		skew, step time.Duration
		want       bool
	}{
		{name: "own copy that arrived after the change", stored: object.CopyState{Own: found}, written: minute, want: true},
		{name: "older object", written: -minute, want: true},
		{name: "newer object", written: minute},
		{name: "object from the same second"},
		{name: "newer object at a slow destination", written: minute, skew: -10 * minute},
		{name: "older object at a slow destination", written: -minute, skew: -10 * minute, want: true},
		{name: "newer object, and the source was set back", written: minute, step: -10 * minute},
		{name: "the source was set back to before the change", written: minute, skew: -10 * minute, step: -2 * outage},
		{name: "replaced copy", stored: object.CopyState{Own: object.NewCopyID("own", 2)}, written: -minute},
		{name: "old copy with another ETag", stored: object.CopyState{Own: object.NewCopyID("own", 1)}, written: -minute, want: true},
		{name: "listed conflict", stored: object.CopyState{Conflict: found}, written: -minute},
		{name: "overruled conflict", stored: object.CopyState{Own: found, Conflict: found}, written: minute, want: true},
	} {
		transfer := &replicate.Transfer{
			Mark: object.Mark{Since: changed},
			Copy: c.stored,
			Now:  func() time.Time { return changed.Add(outage + c.step) },
		}
		if got := transfer.MayReplace(found, changed.Add(c.written+c.skew), outage-c.written); got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
}

func TestVersionSupersedesOnlyOwnOrOlderObjects(t *testing.T) {
	changed := time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
	found := object.NewCopyID("found", 1)
	const outage, minute = time.Hour, time.Minute
	for _, c := range []struct {
		name    string
		own     object.CopyID
		id      string        // of the version
		written time.Duration // after the version
		skew    time.Duration // by which the clock of the destination is ahead
		want    bool
	}{
		{name: "older object", written: -minute, want: true},
		{name: "newer object", written: minute},
		{name: "object from the same second"},
		{name: "newer object at a slow destination", written: minute, skew: -10 * minute},
		{name: "object that only its age shows to be older", written: -minute, skew: 10 * minute},
		{name: "mirror's copy at a fast destination", own: found, skew: 10 * minute, want: true},
		{name: "mirror's copy that arrived late", own: found, id: object.NullVersion, written: minute, want: true},
		{name: "mirror's data that a client has restored", own: found, written: minute},
	} {
		now := changed.Add(outage)
		transfer := &replicate.Transfer{
			Version: &object.MarkedVersion{Info: object.Info{VersionID: c.id, ModTime: changed}},
			Mark:    object.Mark{Since: now}, // as in a resync
			Copy:    object.CopyState{Own: c.own},
			Now:     func() time.Time { return now },
		}
		if got := transfer.Supersedes(found, changed.Add(c.written+c.skew), outage-c.written); got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
}

func TestChangeCanStartToWaitDuringItsTransfer(t *testing.T) {
	changed := time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
	now := changed
	transfer := &replicate.Transfer{Mark: object.Mark{Since: changed}, Now: func() time.Time { return now }}
	for age, want := range map[time.Duration]bool{time.Second: false, time.Minute: true, -time.Minute: true} {
		now = changed.Add(age)
		if got := transfer.HasWaited(); got != want {
			t.Errorf("after %v: got %t, want %t", age, got, want)
		}
	}
}
