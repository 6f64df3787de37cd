package notify_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/notify"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

// receiver is a fake notification target. It also implements Targets, and resolves every ARN except
// missing to itself.
type receiver struct {
	mu      sync.Mutex // guards the fields below
	down    bool
	refuses string // if not empty, messages that contain this text are rejected
	tries   int
	got     map[string]int // delivery counts, keyed by event name and ETag or sequencer
	last    string
}

const missing = "missing"

func (r *receiver) Target(arn, _ string) (string, notify.Target, error) {
	if arn == missing {
		return "", nil, errs.E("test", errs.NotFound, "there is no target")
	}
	return "target", r, nil
}

func (r *receiver) Send(_ context.Context, message []byte) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tries++
	if r.down {
		return errors.New("not now")
	}
	if r.refuses != "" && strings.Contains(string(message), r.refuses) {
		return fmt.Errorf("500: %w", notify.ErrRefused)
	}
	r.last = string(message)
	var m struct {
		Records []struct {
			EventName string
			S3        struct{ Object struct{ Key, ETag string } }
		}
	}
	if err := json.Unmarshal(message, &m); err != nil {
		return err
	}
	for _, x := range m.Records {
		r.got[x.EventName+" "+x.S3.Object.Key+" "+x.S3.Object.ETag]++
	}
	return nil
}

func (r *receiver) turn(down bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.down = down
}

// telling configures the bucket to send all object creation and removal events to target.
func telling(w *upkeeptest.World, target string) {
	n := bucket.Notification{Rules: []bucket.NotificationRule{{ID: "all", Target: target, Events: []string{"s3:ObjectCreated:*", "s3:ObjectRemoved:*"}}}}
	w.Control.Only.Config = bucket.Parse(map[string][]byte{bucket.NotificationDocument: n.Encode()})
}

func notifier(w *upkeeptest.World, r *receiver) *notify.Notifier {
	w.Rewire(func(c *upkeep.Config) {
		c.Local = func() (out []node.Drive) {
			for _, d := range w.Set.Open() {
				out = append(out, d)
			}
			return out
		}
	})
	return notify.New(w.Healer.Env, w.Store.Store, r, func() bool { return true })
}

// An event must be delivered for every acknowledged change, despite power failures and target
// outages.
func TestEveryAcknowledgedChangeIsDelivered(t *testing.T) {
	for seed := range uint64(2) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			rng, ctx := rand.New(rand.NewPCG(seed, 1)), t.Context()
			w, r := upkeeptest.NewCrashable(t, object.Unversioned, 4), &receiver{got: map[string]int{}}
			telling(w, "target")
			n := notifier(w, r)
			want := map[string]bool{}
			there := map[string]bool{}
			for i := range 60 {
				key := string(rune('a' + rng.IntN(6)))
				switch rng.IntN(8) {
				case 0:
					if there[key] {
						w.Delete(key)
						want["ObjectRemoved:Delete "+key+" "] = true
						there[key] = false
					}
				case 1, 2:
					w.Settle() // Wait until the drives have received the decisions.
					r.turn(rng.IntN(3) == 0)
					n.Step(ctx)
					w.Clock.Pass(time.Duration(rng.IntN(20)) * time.Second)
				case 3:
					if rng.IntN(3) == 0 { // Simulate a power failure.
						after := w.FS.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: rng.IntN(101), RNG: rng})
						w.Stop()
						w.FS = after
						w.Start(w.FS)
						n = notifier(w, r)
					}
				default:
					text := fmt.Sprint(seed, i)
					info, err := w.Store.Put(ctx, "bkt", key, strings.NewReader(text), object.PutOptions{Size: int64(len(text))})
					if err != nil {
						t.Fatal(err)
					}
					want["ObjectCreated:Put "+key+" "+info.ETag], there[key] = true, true
				}
			}
			r.turn(false)
			for range 4 {
				w.Heal()       // Repair any drive that missed writes.
				for range 12 { // Take enough steps to read every page of every drive.
					n.Step(ctx)
				}
			}
			w.Heal()
			for event := range want {
				if r.got[event] == 0 {
					t.Errorf("no event was delivered: %s", event)
				}
			}
			for event := range r.got {
				if !want[event] {
					t.Errorf("got an event for a change that did not happen: %s", event)
				}
			}
			for _, d := range w.Set.Open() {
				if left, err := d.Events(ctx, nil, 0); err != nil || len(left) > 0 {
					t.Errorf("drive %d still has %d keys with pending events: %v", d.Num(), len(left), err)
				}
			}
		})
	}
}

// The notifier must tolerate having no open drives, as happens during shutdown, and must deliver
// the pending events once the drives are back.
func TestNotifierWithAllDrivesOffline(t *testing.T) {
	w, r := upkeeptest.New(t, object.Unversioned), &receiver{got: map[string]int{}}
	telling(w, "target")
	n := notifier(w, r)
	w.Put("k", 5)
	drives := n.Open
	n.Open = func() []node.Drive { return nil }
	n.Step(t.Context())
	n.Open = drives
	w.Pass(time.Minute)
	w.Healer.Trigger()
	if err := w.Healer.Pass(t.Context()); err != nil {
		// The pass repairs the drive that the notifier reads, in case it missed the write.
		t.Fatal(err)
	}
	for range 12 {
		n.Step(t.Context())
	}
	if len(r.got) != 1 {
		t.Errorf("after the drives returned, got the events %v", r.got)
	}
}

// Events for a target that does not exist must eventually be dropped. Otherwise the records of
// deleted keys would remain forever.
func TestEventsForMissingTargetAreDropped(t *testing.T) {
	w, r := upkeeptest.New(t, object.Unversioned), &receiver{got: map[string]int{}}
	telling(w, missing)
	n := notifier(w, r)
	for _, key := range []string{"k", "l", "m"} {
		w.Put(key, 5)
	}
	for _, c := range []struct {
		pass      time.Duration
		abandoned uint64
		pending   int
	}{{2 * time.Hour, 0, 3}, {time.Hour, 3, 0}} {
		// The time limit for a missing target starts at the first delivery attempt.
		w.Pass(c.pass)
		w.Healer.Trigger()
		if err := w.Healer.Pass(t.Context()); err != nil {
			// The pass repairs the drive that the notifier reads, in case it missed a write.
			t.Fatal(err)
		}
		for range 12 {
			n.Step(t.Context())
		}
		var abandoned uint64
		pending := 0
		for _, s := range n.Status() {
			abandoned, pending = abandoned+s.Abandoned, pending+s.Pending
		}
		if drops := n.Drops.Recent(); (len(drops) > 0) != (c.abandoned > 0) {
			t.Errorf("after %v: got the drops %+v, with %d abandoned events", c.pass, drops, c.abandoned)
		}
		if abandoned != c.abandoned || pending != c.pending || len(r.got) > 0 {
			t.Errorf("after %v: the status is %+v, and the delivered events are %v", c.pass, n.Status(), r.got)
		}
	}
}

// A message that the target always rejects does not block the others.
func TestRejectedMessageDoesNotBlockOthers(t *testing.T) {
	w, r := upkeeptest.New(t, object.Unversioned), &receiver{got: map[string]int{}, refuses: `"key":"bad"`}
	telling(w, "target")
	n := notifier(w, r)
	for i := range 40 {
		w.Put("bad", i+1)
	}
	step := func() {
		w.Heal()       // Repair the drive that the notifier reads, in case it missed a write.
		for range 48 { // Many steps are needed because messages are attempted one at a time.
			n.Step(t.Context())
		}
	}
	step()
	w.Put("good", 5)
	w.Pass(time.Minute)
	step()
	if len(r.got) != 1 {
		t.Errorf("got the events %v and the status %+v", r.got, n.Status())
	}
}

// A delivered event must not be sent again if removing it from the record fails, or if a drive
// misses the removal.
func TestDeliveredEventIsNotResent(t *testing.T) {
	w, r := upkeeptest.New(t, object.Unversioned), &receiver{got: map[string]int{}}
	telling(w, "target")
	n := notifier(w, r)
	w.Put("k", 5)
	w.Heal()
	l := w.Control.Layout()
	for _, d := range l.Group(l.PartitionOf(1, []byte("k"))).Drives[1:] {
		// Take all other members offline so that the removal cannot reach a quorum.
		w.Down[d].Store(true)
	}
	for range 4 {
		for range 12 {
			n.Step(t.Context())
		}
		w.Pass(10 * time.Minute)
	}
	for event, times := range r.got {
		if times != 1 {
			t.Errorf("%s was delivered %d times", event, times)
		}
	}
	if len(r.got) != 1 {
		t.Errorf("got the events %v and the status %+v", r.got, n.Status())
	}
}

// A restore into another deployment may be a rehearsal, whose events must not reach the real targets.
func TestRestoredBucketSendsNoEventsUntilItIsResumed(t *testing.T) {
	w, r := upkeeptest.New(t, object.Unversioned), &receiver{got: map[string]int{}}
	rule := bucket.NotificationRule{ID: "all", Target: "arn:aws:sns:us-east-1:123456789012:hook", Events: []string{"s3:ObjectCreated:*"}}
	c := bucket.Notification{Rules: []bucket.NotificationRule{rule}, Test: &bucket.NotificationTest{Time: w.Clock.Now(), Request: "R"}}
	resumed := bucket.Parse(map[string][]byte{bucket.NotificationDocument: c.Encode()})
	w.Control.Only.Config = resumed.With(bucket.PausedDocument, []byte(bucket.PausedInOtherDeployment))
	n := notifier(w, r)
	upload := func(key string) {
		w.Put(key, 5)
		w.Heal()
		for range 3 {
			w.Pass(10 * time.Minute)
			for range 12 {
				n.Step(t.Context())
			}
		}
	}
	upload("paused")
	if err := n.Test(t.Context()); err != nil || r.tries > 0 {
		t.Fatalf("the paused bucket has sent %d messages: %v", r.tries, err)
	}

	w.Control.Only.Config = resumed
	upload("resumed")
	if len(r.got) != 1 || !strings.Contains(r.last, `"resumed"`) {
		t.Errorf("got the events %v, want only that of the upload after the pause", r.got)
	}
}

// The test event for an unreachable target is retried with backoff.
func TestFailingTestEventBacksOff(t *testing.T) {
	w, r := upkeeptest.New(t, object.Unversioned), &receiver{got: map[string]int{}, down: true}
	const topic = "arn:aws:sns:us-east-1:123456789012:hook"
	c := bucket.Notification{Rules: []bucket.NotificationRule{{ID: "all", Target: topic, Events: []string{"s3:ObjectCreated:*"}}}, Test: &bucket.NotificationTest{Time: w.Clock.Now(), Request: "R"}}
	w.Control.Only.Config = bucket.Parse(map[string][]byte{bucket.NotificationDocument: c.Encode()})
	n := notifier(w, r)
	for range 59 * 60 {
		_ = n.Test(t.Context())
		w.Clock.Pass(time.Second)
	}
	if r.tries < 59 || r.tries > 70 {
		t.Errorf("the issuer got %d requests in an hour", r.tries)
	}
}

// If a key is written continuously, the notifier almost never finds its record in a decided state.
// The key's events must be delivered anyway.
func TestEventsOfContinuouslyWrittenKeyAreDelivered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, r := upkeeptest.New(t, object.Unversioned), &receiver{got: map[string]int{}}
		telling(w, "target")
		n := notifier(w, r)
		const writes = 4 * metadata.MaxEvents
		for i := range writes {
			w.Put("k", i+1)
			if i%40 == 39 {
				n.Step(t.Context())
			}
			time.Sleep(5 * time.Millisecond) // The sleep uses virtual time.
		}
		w.Settle()
		for range writes / 10 { // Each step sends only a few events.
			n.Step(t.Context())
		}
		if len(r.got) != writes {
			t.Errorf("got events for %d of %d writes", len(r.got), writes)
		}
	})
}
