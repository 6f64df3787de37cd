package lifecycle_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/lifecycle"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
	"github.com/ostraka/ostraka/upkeep/work"
)

// reading is a drive that counts the calls it receives and the rows it returns. It omits the calls for
// the lifecycle time, which is stored even if nothing is due.
type reading struct {
	node.Drive
	rows, calls *int
}

func (r reading) Rows(ctx context.Context, m *metadata.RowsRequest) (*metadata.RowsReply, error) {
	reply, err := r.Drive.Rows(ctx, m)
	if err == nil {
		*r.calls++
		*r.rows += len(reply.Rows)
	}
	return reply, err
}

func (r reading) Job(ctx context.Context, name string) ([]byte, error) {
	if name != work.JobAgingTime {
		*r.calls++
	}
	return r.Drive.Job(ctx, name)
}

func (r reading) SetJob(ctx context.Context, name string, b []byte) error {
	if name != work.JobAgingTime {
		*r.calls++
	}
	return r.Drive.SetJob(ctx, name, b)
}

// counted instruments the world's local drives, and returns counters of the rows read and the calls
// made.
func counted(w *upkeeptest.World) (rows, calls *int) {
	rows, calls = new(int), new(int)
	c := w.Healer.Config
	local := c.Local
	c.Local = func() (list []node.Drive) {
		for _, d := range local() {
			list = append(list, reading{d, rows, calls})
		}
		return list
	}
	w.Healer = upkeep.New(c)
	return rows, calls
}

func rule(t *testing.T, w *upkeeptest.World, text string) {
	t.Helper()
	l := new(bucket.Lifecycle)
	if err := json.Unmarshal([]byte(`{"Rules":[`+text+`]}`), l); err != nil {
		t.Fatal(err)
	}
	w.Control.Only.Config = w.Control.Only.Config.With(bucket.LifecycleDocument, l.Document())
}

func age(t *testing.T, w *upkeeptest.World) {
	t.Helper()
	if err := w.Healer.Parts.Aging.Work(context.Background()); err != nil {
		t.Fatal(err)
	}
}

const day = 24 * time.Hour

func TestDrivesAreReadOnlyIfActionsCanBeDue(t *testing.T) {
	t.Parallel()
	w := upkeeptest.New(t, object.Unversioned)
	for i := range 100 {
		w.Put(fmt.Sprintf("keep/%03d", i), 10)
	}
	for i := range 10 {
		w.Put(fmt.Sprintf("logs/%03d", i), 10)
	}
	w.Settle()
	rows, calls := counted(w)
	for range 5 {
		age(t, w)
		w.Pass(day)
	}
	if *calls != 0 {
		t.Fatalf("no bucket has rules: got %d drive reads, want 0", *calls)
	}
	rule(t, w, `{"ID":"r","Status":"Enabled","Filter":{"Prefix":"logs/"},"Expiration":{"Days":9}}`)
	age(t, w) // The first walk is not due until tomorrow.
	w.Pass(day)
	age(t, w)
	if *rows < 10 || *rows > 4*(10+upkeeptest.Page) {
		t.Errorf("the first walk reads %d rows for 10 objects on 4 drives", *rows)
	}
	*calls = 0
	for range 3 {
		// The objects were six days old at the first walk, so they do not expire during these three
		// days.
		w.Pass(day)
		age(t, w)
	}
	if *calls != 0 {
		t.Errorf("no action can be due: got %d drive reads, want 0", *calls)
	}
	s := w.Healer.Parts.Aging.Status(t.Context())
	if s.Buckets != 1 || s.Begun.IsZero() || s.Ended.IsZero() || !s.Next.Equal(w.Clock.Now().Truncate(day).Add(day)) || s.Done.Versions != 0 {
		t.Errorf("got the status %+v", s)
	}
	w.Pass(day)
	age(t, w)
	list, err := w.Store.List(t.Context(), "bkt", object.ListOptions{Limit: 1000})
	if err != nil || len(list.Objects) != 100 {
		t.Errorf("%d objects are left, %v", len(list.Objects), err)
	}
	if s = w.Healer.Parts.Aging.Status(t.Context()); s.Done.Versions != 10 || s.Done.Bytes != 100 || s.Done.Failed != 0 {
		t.Errorf("got the status %+v", s)
	}
}

func TestNothingIsRemovedByAClockThatIsAheadOfOthers(t *testing.T) {
	t.Parallel()
	w := upkeeptest.New(t, object.Unversioned)
	w.Put("k", 10)
	rule(t, w, `{"ID":"r","Status":"Enabled","Filter":{},"Expiration":{"Days":1}}`)
	ahead := 2 * time.Hour
	c := w.Healer.Config
	c.ClockAhead = func() time.Duration { return ahead }
	w.Healer = upkeep.New(c)
	left := func() int {
		t.Helper()
		for range 4 {
			age(t, w)
			w.Pass(day)
		}
		list, err := w.Store.List(t.Context(), "bkt", object.ListOptions{Limit: 10})
		if err != nil {
			t.Fatal(err)
		}
		return len(list.Objects)
	}
	if n := left(); n != 1 {
		t.Errorf("%d objects remain while the clock is two hours ahead, want 1", n)
	}
	ahead = time.Minute
	if n := left(); n != 0 {
		t.Errorf("%d objects remain after the clock was corrected, want 0", n)
	}
}

// A walk can last up to a day and resumes after a restart, so checking the clock at its start is
// not enough. A running walk must pause while the clock is ahead.
func TestWalkPausesWhileClockIsAhead(t *testing.T) {
	t.Parallel()
	w := upkeeptest.New(t, object.Unversioned)
	const keys = 30 // This many keys ensure that each drive is responsible for some.
	for i := range keys {
		w.Put(fmt.Sprint("k", i), 10)
	}
	w.Heal()
	rule(t, w, `{"ID":"r","Status":"Enabled","Filter":{},"Expiration":{"Days":1}}`)
	var said []time.Duration // ClockAhead returns these values in turn, and then 0.
	c := w.Healer.Config
	c.ClockAhead = func() (ahead time.Duration) {
		if len(said) > 0 {
			ahead, said = said[0], said[1:]
		}
		return ahead
	}
	w.Healer = upkeep.New(c)
	age(t, w)
	w.Pass(3 * day)
	// The clock jumps ahead after the first walk has started.
	said = append(make([]time.Duration, 1), slices.Repeat([]time.Duration{2 * time.Hour}, 100)...)
	age(t, w)
	if d := w.Healer.Parts.Aging.Total(); d != (lifecycle.Done{}) || len(said) == 101 {
		t.Errorf("a walk continued while the clock was two hours ahead: %+v", d)
	}
	said = nil
	age(t, w)
	if d := w.Healer.Parts.Aging.Total(); d.Versions != keys {
		t.Errorf("after the clock was corrected, the actions were %+v", d)
	}
}

// A dry run predicts the actions that are later applied.
func TestDryRunMatchesAppliedActions(t *testing.T) {
	t.Parallel()
	w := upkeeptest.New(t, object.Enabled)
	ctx := t.Context()
	for i := range 300 { // Write enough versions for several pages.
		w.Put(fmt.Sprintf("k%03d", i/3), i%3+1)
	}
	first, err := w.Store.ListVersions(ctx, "bkt", object.ListVersionsOptions{Limit: 3})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.Store.Modify(ctx, "bkt", "k000", &first.Versions[2].VersionID, func(v *metadata.Version) error { v.LegalHold = true; return nil }); err != nil {
		t.Fatal(err)
	}
	if _, err := w.Store.CreateUpload(ctx, "bkt", "k1", object.UploadOptions{}); err != nil {
		t.Fatal(err)
	}
	// Repair first. If a drive were missing a record, the actions for that key would be postponed
	// to the next day.
	w.Heal()
	rule(t, w, `{"ID":"old","Status":"Enabled","Filter":{},"NoncurrentVersionExpiration":{"NoncurrentDays":1,"NewerNoncurrentVersions":1},"AbortIncompleteMultipartUpload":{"DaysAfterInitiation":1}},
		{"ID":"class","Status":"Enabled","Filter":{"ObjectSizeGreaterThan":2},"Transitions":[{"Days":0,"StorageClass":"GLACIER_IR"}]},
		{"ID":"k00","Status":"Enabled","Filter":{"Prefix":"k00"},"Expiration":{"Days":1}}`)
	age(t, w)
	w.Pass(day)
	b := w.Control.Only
	at := bucket.Day(0).After(w.Clock.Now(), 0)
	list, err := w.Store.TryLifecycle(ctx, b, b.Config.Lifecycle(), at, 0)
	const want = "[{old 0  1 0 0} {old 2  109 119 1} {class 3 GLACIER_IR 100 300 0} {k00 1  10 30 0}]"
	if err != nil || fmt.Sprint(list) != want {
		t.Fatalf("got %v, %v; want %s", list, err, want)
	}
	w.Pass(at.Sub(w.Clock.Now()))
	age(t, w)
	s := w.Healer.Parts.Aging.Status(ctx)
	if d := s.Done; d.Versions != 109 || d.Bytes != 119 || d.Locked != 1 || d.Uploads != 1 || d.Marked != 10 || d.Transitions != 100 || d.Failed != 0 {
		t.Errorf("the walk's counters are %+v, want 109 versions, 100 transitions and no failure", d)
	}
}

// All due versions of a key must expire in one walk. That includes multipart versions, whose
// uploads must first be marked completed.
func TestManyVersionsOfAKeyExpireTogether(t *testing.T) {
	t.Parallel()
	w := upkeeptest.New(t, object.Enabled)
	for i := range 230 {
		if i%40 == 0 {
			_, complete := w.Upload("k", 10, 20)
			complete()
		}
		w.Put("k", 1)
	}
	// Repair first. If a drive were missing a record, it would apply the actions for that key a day
	// late.
	w.Heal()
	rule(t, w, `{"ID":"r","Status":"Enabled","Filter":{},"NoncurrentVersionExpiration":{"NoncurrentDays":1}}`)
	age(t, w)
	w.Pass(3 * day)
	age(t, w)
	list, err := w.Store.ListVersions(t.Context(), "bkt", object.ListVersionsOptions{Limit: 1000})
	if err != nil || len(list.Versions) != 1 {
		t.Errorf("%d versions are left, %v: %+v", len(list.Versions), err, w.Healer.Parts.Aging.Total())
	}
	w.Heal() // Repair first, because Same reads the object with two drives offline.
	w.Same(map[string][]byte{"k": bytes.Repeat([]byte("k"), 1)})
	w.Collected()
}

// expiring is a Store that counts the calls to Expire and the keys passed to them.
type expiring struct {
	lifecycle.Store
	calls, keys *atomic.Int32
}

func (s expiring) Expire(ctx context.Context, list []object.Expiry) ([]object.Expired, []error) {
	if len(list) > 0 {
		s.calls.Add(1)
		s.keys.Add(int32(len(list)))
	}
	return s.Store.Expire(ctx, list)
}

func TestManyKeysExpireInFewRounds(t *testing.T) {
	t.Parallel()
	w := upkeeptest.New(t, object.Unversioned)
	const keys = 60
	for i := range keys {
		w.Put(fmt.Sprint("k", i), 10)
	}
	w.Heal()
	s := expiring{w.Store.Store, new(atomic.Int32), new(atomic.Int32)}
	c := w.Healer.Config
	c.Lifecycle, c.Page = s, keys
	w.Healer = upkeep.New(c)
	rule(t, w, `{"ID":"r","Status":"Enabled","Filter":{},"Expiration":{"Days":1}}`)
	age(t, w)
	w.Pass(3 * day)
	age(t, w)
	if d := w.Healer.Parts.Aging.Total(); d != (lifecycle.Done{Versions: keys, Bytes: 10 * keys}) {
		t.Errorf("it did %+v", d)
	}
	// Expect about one Expire call per drive. A drive that has not yet seen the deletion of a key
	// may cause an extra call.
	if calls, n := s.calls.Load(), s.keys.Load(); n < keys || calls > keys/2 {
		t.Errorf("%d keys were deleted in %d rounds, want all of them, in batches", n, calls)
	}
	w.Same(map[string][]byte{})
}

// A storage-only process may learn of bucket changes late, so it must reload the bucket before it
// expires objects.
func TestBucketIsRefreshedBeforeExpiring(t *testing.T) {
	t.Parallel()
	for what, change := range map[string]func(*object.Bucket){
		"the rules were taken back": func(b *object.Bucket) { b.Config = b.Config.With(bucket.LifecycleDocument, nil) },
		"the bucket keeps versions": func(b *object.Bucket) { b.Versioning = object.Enabled },
		"the bucket was paused":     func(b *object.Bucket) { b.Config = b.Config.With(bucket.PausedDocument, []byte("a drill")) },
	} {
		w := upkeeptest.New(t, object.Unversioned)
		w.Put("k", 10)
		w.Settle()
		rule(t, w, `{"ID":"r","Status":"Enabled","Filter":{},"Expiration":{"Days":1}}`)
		age(t, w)
		w.Pass(3 * day)
		w.Control.News = func() { change(&w.Control.Only) }
		age(t, w)
		list, err := w.Store.ListVersions(t.Context(), "bkt", object.ListVersionsOptions{Limit: 9})
		if err != nil || len(list.Versions) == 0 || list.Versions[len(list.Versions)-1].Size != 10 {
			t.Errorf("%s, and the object is missing: %+v, %v", what, list.Versions, err)
		}
	}
}

// A transition may take hours, and the rules may be removed in that time. The actions that follow
// the transition must use the current rules.
func TestRuleRemovedDuringTransitionExpiresNothing(t *testing.T) {
	t.Parallel()
	w := upkeeptest.New(t, object.Enabled)
	for _, key := range []string{"a", "b"} {
		w.Put(key, 10)
		w.Put(key, 20)
	}
	w.Heal()
	rule(t, w, `{"ID":"r","Status":"Enabled","Filter":{"ObjectSizeGreaterThan":2},"NoncurrentVersionExpiration":{"NoncurrentDays":1},"Transitions":[{"Days":1,"StorageClass":"GLACIER_IR"}]}`)
	c := w.Healer.Config
	c.Concurrency = 1
	c.Lifecycle = meddling{w.Store.Store, func(string) { w.Control.Only.Config = w.Control.Only.Config.With(bucket.LifecycleDocument, nil) }}
	w.Healer = upkeep.New(c)
	age(t, w)
	w.Pass(3 * day)
	age(t, w)
	list, err := w.Store.ListVersions(t.Context(), "bkt", object.ListVersionsOptions{Limit: 1000})
	if d := w.Healer.Parts.Aging.Total(); err != nil || len(list.Versions) != 4 || d.Transitions == 0 {
		t.Errorf("%d of 4 versions are left, %v: %+v", len(list.Versions), err, d)
	}
}
