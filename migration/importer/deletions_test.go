package importer

import (
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/feature/compare"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/object"
)

func TestWhichDeletionsAreHeld(t *testing.T) {
	found := hold{Pass: 3, Missing: 40, Copies: 50}
	for _, c := range []struct {
		name            string
		missing, copies int64
		before          record
		confirmed       hold
		want            bool
	}{
		{name: "an empty bucket"},
		{name: "half of the copies", missing: 25, copies: 50},
		{name: "more than half", missing: 26, copies: 50, want: true},
		{name: "new keys of an interrupted pass", missing: 50, copies: 500, before: record{Copies: 50}, want: true},
		{name: "the same after an upgrade", missing: 50, copies: 500, before: record{Status: adminapi.ImportBucket{TotalVersions: 50}}, want: true},
		{name: "an interrupted deletion", missing: 20, copies: 50, before: record{Copies: 50, Status: adminapi.ImportBucket{TotalVersions: 30}}},
		{name: "a source that is almost restored", missing: 1, copies: 50, before: record{Hold: &found}, want: true},
		{name: "a restored source", copies: 50, before: record{Hold: &found}},
		{name: "confirmed deletions", missing: 40, copies: 50, before: record{Hold: &found}, confirmed: found},
		{name: "a few more than were confirmed", missing: 45, copies: 50, before: record{Hold: &found}, confirmed: found},
		{name: "a second loss", missing: 46, copies: 50, before: record{Hold: &found}, confirmed: found, want: true},
		{name: "a confirmation that was used", missing: 10, copies: 10, confirmed: found, want: true},
		{name: "a loss next to locked copies", missing: 12, copies: 12, before: record{Hold: &hold{Pass: 3, Missing: 2}}, confirmed: found, want: true},
		{name: "a confirmation of another hold", missing: 40, copies: 50, before: record{Hold: &found}, confirmed: hold{Pass: 1, Missing: 90}, want: true},
	} {
		j := &job{Pass: 4, Options: map[uint64]bucketOptions{0: {Confirmed: c.confirmed}}}
		b := &bucketPass{pass: &pass{job: j}}
		got := b.newHold(&removalGate{missing: c.missing, copies: c.copies}, &c.before, "")
		if (got != nil) != c.want || got != nil && unconfirmedHold(j, &record{Hold: got}) == nil {
			t.Errorf("%s: got the hold %+v, want an unconfirmed one: %t", c.name, got, c.want)
		}
	}
}

func TestOpenGateAdmitsOnlyTheCountedDeletions(t *testing.T) {
	deleted := &compare.Key{Name: "deleted", Local: []object.Info{{VersionID: "1"}}}
	overwritten := &compare.Key{Name: "overwritten", Local: deleted.Local, Source: []remote.Version{{ID: "1", ETag: "new"}}}
	var g removalGate
	for _, k := range []*compare.Key{deleted, overwritten} {
		if !removesCopies(k) || g.admit(k) {
			t.Errorf("the key %s is not postponed", k.Name)
		}
	}
	g.open = true
	got := []bool{g.admit(deleted), g.admit(deleted), g.admit(overwritten)}
	if want := []bool{true, false, true}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestFailureIsReportedAfterAMinuteUntilItEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &pass{service: new(service), remote: "old"}
		want := func(when string, causes ...string) {
			t.Helper()
			if got := p.failures.lasting(func(failureKey) bool { return true })["old"]; !reflect.DeepEqual(got, causes) {
				t.Errorf("%s: got %q, want %q", when, got, causes)
			}
		}
		p.setOutage(errSuperseded)
		want("at first")
		time.Sleep(reportAfter)
		p.failures.set(failureKey{remote: "old"}, "refused")
		want("after a minute", "refused")
		p.setOutage(nil)
		want("after the outage")
	})
}
