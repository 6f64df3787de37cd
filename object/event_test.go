package object

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/metadata"
)

// tell enables notifications for all event types on the named bucket and returns the updated
// bucket.
func (s *stack) tell(t *testing.T, name string) Bucket {
	t.Helper()
	b, _ := s.control.Bucket(name)
	n := bucket.Notification{Rules: []bucket.NotificationRule{{ID: "all", Target: "target", Events: bucket.NotificationEvents}}}
	errOf(t, s.Store.SetBucketConfig(t.Context(), b, bucket.NotificationDocument, n.Encode()))
	b, _ = s.control.Bucket(name)
	return b
}

// events returns the pending events of a key and removes them from its record.
func (s *stack) events(t *testing.T, b Bucket, key string) (list []Event) {
	t.Helper()
	loc, err := s.Store.locateIn("Test", b, []byte(key))
	errOf(t, err)
	loc.bucket.Epoch = ^uint64(0)
	view, err := s.Store.read(t.Context(), "Test", loc, loc.objectAddress(), metadata.ReadOptions{})
	errOf(t, err)
	if view.State == nil {
		return nil
	}
	told := EventAck{Address: loc.objectAddress()}
	for i := range view.State.Events {
		e, err := ParseEvent(view.State.Events[i].Note)
		errOf(t, err)
		list, told.Events = append(list, *e), append(told.Events, view.State.Events[i].At)
	}
	if len(list) > 0 {
		errOf(t, s.Store.AckEvents(t.Context(), []EventAck{told})[0])
	}
	return list
}

func TestEventsOfAKeyAreRecordedInOrder(t *testing.T) {
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Unversioned)
	b, ctx := s.tell(t, "bkt"), ByRequest(t.Context(), &Request{Principal: "who", ID: "REQ"})
	form := ByRequest(t.Context(), &Request{Principal: "who", Form: true})
	put := func(ctx context.Context, key string) {
		t.Helper()
		_, err := s.Store.Put(ctx, b, key, strings.NewReader("hello"), PutOptions{Size: 5})
		errOf(t, err)
	}
	retag := func(tags ...metadata.Field) {
		t.Helper()
		_, err := s.Store.Modify(ctx, b, "k", nil, func(v *metadata.Version) error { v.Tags = tags; return nil })
		errOf(t, err)
	}
	put(ctx, "k")
	put(form, "k")
	retag(metadata.Field{Name: "a", Value: "b"})
	retag(metadata.Field{Name: "a", Value: "b"}) // Setting the same tags again records no event.
	retag()
	_, err := s.Store.Modify(ctx, b, "k", nil, func(v *metadata.Version) error { v.ACL = []byte("x"); return nil })
	errOf(t, err)
	_, _, err = s.Store.PutAnnotation(ctx, b, "k", "a", strings.NewReader("note"), AnnotationOptions{Size: 4})
	errOf(t, err)
	for range 2 { // The second deletion finds no annotation and records no event.
		_, err = s.Store.DeleteAnnotation(ctx, b, "k", "a", AnnotationOptions{})
		errOf(t, err)
	}
	_, err = s.Store.Copy(ctx, b, "k", b, "k", CopyOptions{ReplaceMeta: true})
	errOf(t, err)
	_, err = s.Store.Delete(ctx, b, "k", DeleteOptions{})
	errOf(t, err)
	list := s.events(t, b, "k")
	wantEvents(t, list, "ObjectCreated:Put ObjectCreated:Post ObjectTagging:Put ObjectTagging:Delete ObjectAcl:Put ObjectAnnotation:Put ObjectAnnotation:Delete ObjectCreated:Copy ObjectRemoved:Delete")
	if put, gone := list[5].Annotation, list[6].Annotation; put.Name != "a" || put.Size != 4 || put.ETag == "" || gone != (EventAnnotation{Name: "a"}) {
		t.Errorf("got the events %+v for the put and %+v for the deletion of the annotation", put, gone)
	}
	wantEvents(t, s.events(t, b, "k"), "")

	errOf(t, s.Store.SetVersioning(t.Context(), b, Enabled))
	put(ctx, "k")
	gone, err := s.Store.Delete(ctx, b, "k", DeleteOptions{})
	errOf(t, err)
	_, err = s.Store.Delete(ctx, b, "k", DeleteOptions{VersionID: &gone.VersionID})
	errOf(t, err)
	list = s.events(t, b, "k")
	wantEvents(t, list, "ObjectCreated:Put ObjectRemoved:DeleteMarkerCreated ObjectRemoved:Delete")
	if e := list[0]; len(e.Versions) != 1 || e.Versions[0].Size != 5 || e.Versions[0].ID == "" || e.By.Principal != "who" || e.Target != "target" || e.Rule != "all" || e.Bucket != "bkt" {
		t.Errorf("the event of the PUT is %+v", e)
	}
	if is := list[2].Versions; len(is) != 1 || is[0].ID != gone.VersionID {
		t.Errorf("the event of the removed delete marker is %+v", is)
	}
}

func TestRetentionChangesRecordEvents(t *testing.T) {
	now := time.Date(2026, 12, 24, 0, 0, 0, 0, time.UTC)
	s := newStack(t, stackOptions{tune: func(c *Config) { c.Now = func() time.Time { return now } }})
	s.bucketFor("bkt", Enabled)
	b := s.tell(t, "bkt")
	_, err := s.put("bkt", "k", []byte("x"), PutOptions{})
	errOf(t, err)
	_, err = s.Store.Retain(t.Context(), b, "k", nil, now.Add(time.Hour), bucket.Governance, false)
	errOf(t, err)
	_, err = s.Store.Hold(t.Context(), b, "k", nil, true) // AWS defines no event for a legal hold.
	errOf(t, err)
	_, err = s.Store.Retain(t.Context(), b, "k", nil, time.Time{}, 0, true)
	errOf(t, err)
	list := s.events(t, b, "k")
	wantEvents(t, list, "ObjectCreated:Put ObjectRetention:Put ObjectRetention:Put")
	if len(list) == 3 && (list[1].RetainMode != bucket.Governance || !list[1].RetainUntil.Equal(now.Add(time.Hour)) || list[2].RetainMode != 0 || !list[2].RetainUntil.IsZero()) {
		t.Errorf("got the events %+v for setting and %+v for removing the retention", list[1], list[2])
	}
}

func wantEvents(t *testing.T, got []Event, want string) {
	t.Helper()
	var names []string
	for _, e := range got {
		names = append(names, e.Name)
	}
	if !slices.Equal(names, strings.Fields(want)) {
		t.Errorf("got the events %v, want %s", names, want)
	}
}

// The record of a deleted key must keep its pending events until they are delivered, even if the
// bucket is deleted.
func TestDeleteEventSurvivesBucketDeletion(t *testing.T) {
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Unversioned)
	b := s.tell(t, "bkt")
	_, err := s.put("bkt", "k", []byte("x"), PutOptions{})
	errOf(t, err)
	_, err = s.Store.Delete(t.Context(), b, "k", DeleteOptions{})
	errOf(t, err)
	errOf(t, s.Store.DeleteBucket(t.Context(), b))
	g := s.Store.groupOf(metadata.Address{Kind: metadata.KindObject, Bucket: b.ID, Key: []byte("k")})
	if dropped, err := s.Store.meta.Drop(t.Context(), g, metadata.Address{Kind: metadata.KindObject, Bucket: b.ID, Key: []byte("k")}); dropped || err != nil {
		t.Errorf("dropping a tombstone with a pending event: got %v, %v, want it preserved", dropped, err)
	}
	wantEvents(t, s.events(t, b, "k"), "ObjectCreated:Put ObjectRemoved:Delete")
	wantEvents(t, s.events(t, b, "k"), "")
}

// Like AWS, the store records an event for each key in a delete request, whether or not the key
// existed.
func TestDeletingMissingKeyRecordsEvent(t *testing.T) {
	synctest.Test(t, testDeletingMissingKey) // In real time, a drive could exceed agreementTimeout.
}

func testDeletingMissingKey(t *testing.T) {
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Unversioned)
	b := s.tell(t, "bkt")
	_, err := s.put("bkt", "gone", []byte("x"), PutOptions{})
	errOf(t, err)
	_, err = s.Store.Delete(t.Context(), b, "gone", DeleteOptions{})
	errOf(t, err)
	s.events(t, b, "gone")
	for _, key := range []string{"never", "gone"} {
		if res, err := s.Store.Delete(t.Context(), b, key, DeleteOptions{}); err != nil || res.DeleteMarker || res.VersionID != "" {
			t.Errorf("%s: %+v, %v", key, res, err)
		}
		list := s.events(t, b, key)
		wantEvents(t, list, "ObjectRemoved:Delete")
		if len(list) == 1 && (len(list[0].Versions) != 1 || list[0].Versions[0] != (EventVersion{})) {
			t.Errorf("%s: %+v", key, list[0].Versions)
		}
	}
	// If no notification rule matches deletions, deleting a missing key must not write a record.
	n := bucket.Notification{Rules: []bucket.NotificationRule{{ID: "new", Target: "target", Events: []string{"s3:ObjectCreated:*"}}}}
	errOf(t, s.Store.SetBucketConfig(t.Context(), b, bucket.NotificationDocument, n.Encode()))
	b, _ = s.control.Bucket("bkt")
	_, err = s.Store.Delete(t.Context(), b, "other", DeleteOptions{})
	errOf(t, err)
	a := metadata.Address{Kind: metadata.KindObject, Bucket: b.ID, Key: []byte("other")}
	if view, err := s.Store.meta.Read(t.Context(), s.Store.groupOf(a), a, metadata.ReadOptions{BucketEpoch: b.Epoch}); err != nil || view.State != nil {
		t.Errorf("%+v, %v", view, err)
	}
}

// failingSender is an EventSender whose targets are all down and whose queues are full.
type failingSender struct{}

func (failingSender) TargetFailing(string, string) bool                    { return true }
func (failingSender) Adopt(metadata.Address, metadata.Ballot, func()) bool { return false }

func TestFullEventListDropsOldest(t *testing.T) {
	s := newStack(t, stackOptions{tune: func(c *Config) { c.Events = failingSender{} }})
	s.bucketFor("bkt", Unversioned)
	b := s.tell(t, "bkt")
	for i := range metadata.MaxEvents + 3 {
		_, err := s.put("bkt", "k", body(uint64(i), i), PutOptions{})
		errOf(t, err)
	}
	list := s.events(t, b, "k")
	if len(list) != metadata.MaxEvents || list[0].Versions[0].Size != 3 || s.Store.Stats().UntoldEvents != 3 {
		t.Errorf("%d events, the first of %+v; %d were lost", len(list), list[0].Versions, s.Store.Stats().UntoldEvents)
	}
	if drops := s.Store.DroppedEvents(); len(drops) != 1 || drops[0].Bucket != "bkt" || drops[0].Owner != b.Owner {
		t.Errorf("got the drops %+v, want the bucket and its owner %q", drops, b.Owner)
	}
}

// Lifecycle expirations have their own event type. Expiring several versions of a key together
// records a single event.
func TestExpiredVersionsShareOneEvent(t *testing.T) {
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Enabled)
	b := s.tell(t, "bkt")
	for i := range 4 {
		_, err := s.put("bkt", "k", body(uint64(i), 100), PutOptions{})
		errOf(t, err)
	}
	s.events(t, b, "k")
	a := metadata.Address{Kind: metadata.KindObject, Bucket: b.ID, Key: []byte("k")}
	state := func() *metadata.State {
		view, err := s.Store.meta.Read(t.Context(), s.Store.groupOf(a), a, metadata.ReadOptions{BucketEpoch: b.Epoch})
		errOf(t, err)
		return view.State
	}
	done, _, err := s.Store.Transition(t.Context(), a, state().ID, state().Current.Seq, "STANDARD_IA", atOnce)
	if !done || err != nil {
		t.Fatalf("the transition: %v, %v", done, err)
	}
	stored := s.versionsAt(t, "bkt", "k")
	older := []uint64{stored[3].Seq, stored[2].Seq, stored[1].Seq}
	gone, err := s.Store.expire(t.Context(), &Expiry{Address: a, State: state().ID, Versions: older, Current: true}, nil)
	if err != nil || gone.Versions != 3 || gone.Marked != 1 {
		t.Fatalf("%+v, %v", gone, err)
	}
	list := s.events(t, b, "k")
	wantEvents(t, list, "LifecycleTransition LifecycleExpiration:Delete LifecycleExpiration:DeleteMarkerCreated")
	if len(list) == 3 && (list[0].Class != "STANDARD_IA" || len(list[1].Versions) != 3 || list[1].By.Principal != "") {
		t.Errorf("%+v", list)
	}
}
