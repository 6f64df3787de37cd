package notify_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/notify"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

// fakeBroker stores the object sizes of the messages that it accepts.
type fakeBroker struct {
	mu      sync.Mutex
	fails   func() bool      // decides the fate of each message; if nil, none fails
	sizes   map[string][]int // by message key, in order of arrival
	largest int              // size of the largest batch
}

func (b *fakeBroker) Send(context.Context, []byte) error { return errors.New("not a batch") }

func (b *fakeBroker) SendBatch(_ context.Context, batch []notify.Message) []error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.largest = max(b.largest, len(batch))
	results := make([]error, len(batch))
	for i, m := range batch {
		var body struct {
			Records []struct {
				S3 struct{ Object struct{ Size int } }
			}
		}
		if b.fails != nil && b.fails() {
			results[i] = errors.New("the broker failed")
		} else if results[i] = json.Unmarshal(m.Body, &body); results[i] == nil {
			b.sizes[m.Key] = append(b.sizes[m.Key], body.Records[0].S3.Object.Size)
		}
	}
	return results
}

// fakeBrokers resolves ARNs to brokers.
type fakeBrokers map[string]*fakeBroker

func (f fakeBrokers) Target(arn, _ string) (string, notify.Target, error) {
	if f[arn] == nil {
		return "", nil, errs.E("test", errs.NotFound, "the target does not exist")
	}
	return "target " + arn, f[arn], nil
}

func brokerNotifier(w *upkeeptest.World, brokers fakeBrokers) *notify.Notifier {
	return notify.New(notifier(w, nil).Env, w.Store.Store, brokers, func() bool { return true })
}

// deliverAll runs enough steps to walk all drives and to outlast several backoffs. After each step,
// it waits for the drives. A drive that lagged by a whole walk would cause a second delivery.
func deliverAll(t *testing.T, w *upkeeptest.World, n *notify.Notifier) {
	w.Heal() // Repair the drive that the notifier reads, in case it missed a write.
	for range 100 {
		n.Step(t.Context())
		w.Pass(10 * time.Second)
	}
}

func TestBrokerReceivesEventsOfEachKeyInOrder(t *testing.T) {
	const seed, keys, writes = 7, 6, 10
	rng := rand.New(rand.NewPCG(seed, 0))
	w, brokers := upkeeptest.New(t, object.Unversioned), fakeBrokers{}
	b := &fakeBroker{sizes: map[string][]int{}, fails: func() bool { return rng.IntN(4) == 0 }}
	telling(w, "broker")
	n := brokerNotifier(w, brokers)
	var want []int
	for size := 1; size <= writes; size++ {
		for k := range keys {
			w.Put(fmt.Sprint(k), size)
		}
		if want = append(want, size); size == 4 { // The first events wait for the target to be created.
			brokers["broker"] = b
		}
		w.Settle()
		n.Step(t.Context())
		w.Pass(time.Second)
	}
	deliverAll(t, w, n)
	b.fails = nil
	deliverAll(t, w, n)
	for k := range keys {
		if got := b.sizes[fmt.Sprint("bkt/", k)]; !slices.Equal(got, want) {
			t.Errorf("seed %d: key %d got the events %v, want %v", seed, k, got, want)
		}
	}
	if b.largest < 2 {
		t.Errorf("seed %d: the largest batch had %d messages, want several", seed, b.largest)
	}
}

// If an event has two targets, each receives it once, although one is down until after a restart.
func TestOverlappingRulesAreDeliveredIndependently(t *testing.T) {
	const first, second = "arn:minio:sqs::a:kafka", "arn:minio:sqs::b:nats"
	for _, down := range []string{first, second} {
		w := upkeeptest.New(t, object.Unversioned)
		brokers := fakeBrokers{first: {sizes: map[string][]int{}}, second: {sizes: map[string][]int{}}}
		var c bucket.Notification
		for i, arn := range []string{first, second, first} {
			c.Rules = append(c.Rules, bucket.NotificationRule{ID: fmt.Sprint(i), Target: arn, Events: []string{"s3:ObjectCreated:*"}})
		}
		w.Control.Only.Config = bucket.Parse(map[string][]byte{bucket.NotificationDocument: c.Encode()})
		w.Put("k", 1)
		w.Put("k", 2)
		for _, outage := range []bool{true, false} {
			brokers[down].fails = func() bool { return outage }
			deliverAll(t, w, brokerNotifier(w, brokers))
			for arn, b := range brokers {
				want := []int{1, 2}
				if outage && arn == down {
					want = nil
				}
				if got := b.sizes["bkt/k"]; !slices.Equal(got, want) {
					t.Errorf("outage of %s: %v: %s got %v, want %v", down, outage, arn, got, want)
				}
			}
		}
		w.Heal()
		for _, d := range w.Set.Open() {
			if left, err := d.Events(t.Context(), nil, 0); err != nil || len(left) > 0 {
				t.Errorf("drive %d still has %d keys with events: %v", d.Num(), len(left), err)
			}
		}
	}
}

func TestBrokerOutageLimits(t *testing.T) {
	w := upkeeptest.New(t, object.Unversioned)
	b := &fakeBroker{sizes: map[string][]int{}, fails: func() bool { return true }}
	telling(w, "broker")
	n := brokerNotifier(w, fakeBrokers{"broker": b})
	w.Put("old", 1)
	w.Pass(6 * 24 * time.Hour)
	w.Put("new", 1)
	deliverAll(t, w, n)
	w.Pass(24 * time.Hour)
	deliverAll(t, w, n)
	b.fails = nil
	deliverAll(t, w, n)
	if status := n.Status()[len(n.Status())-1]; status.Abandoned != 1 || len(b.sizes) != 1 || b.sizes["bkt/new"] == nil {
		t.Errorf("got %v and %+v, want only the event that is younger than a week", b.sizes, status)
	}
}

// lateBroker is a target that does not exist for its first lookups.
type lateBroker struct {
	broker  *fakeBroker
	missing atomic.Int32 // remaining lookups that fail
	single  atomic.Bool  // It received a message outside a batch.
}

func (l *lateBroker) Target(string, string) (string, notify.Target, error) {
	if l.missing.Add(-1) >= 0 {
		return "", nil, errs.E("test", errs.NotFound, "the target does not exist")
	}
	return "target", l, nil
}

func (l *lateBroker) Send(context.Context, []byte) error {
	l.single.Store(true)
	return nil
}

func (l *lateBroker) SendBatch(ctx context.Context, batch []notify.Message) []error {
	return l.broker.SendBatch(ctx, batch)
}

func TestBrokerCreatedDuringDeliveryReceivesOrderedBatches(t *testing.T) {
	for lookups := range int32(10) {
		w, target := upkeeptest.New(t, object.Unversioned), &lateBroker{broker: &fakeBroker{sizes: map[string][]int{}}}
		telling(w, "broker")
		w.Put("k", 1)
		w.Put("k", 2)
		target.missing.Store(lookups)
		deliverAll(t, w, notify.New(notifier(w, nil).Env, w.Store.Store, target, func() bool { return true }))
		if got := target.broker.sizes["bkt/k"]; !slices.Equal(got, []int{1, 2}) || target.single.Load() {
			t.Errorf("created after %d lookups: got %v in batches, want [1 2]; other messages: %v", lookups, got, target.single.Load())
		}
	}
}
