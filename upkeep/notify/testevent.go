package notify

import (
	"context"
	"sync"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/work"
)

// As on AWS, topics and queues receive a test event when a bucket is configured to notify them. The
// pending test is stored in the configuration until it has been delivered.

// testEvery is the interval at which to check for pending test events.
const testEvery = time.Second

// testEventRetry is the retry state of a bucket's test event.
type testEventRetry struct {
	fails int
	next  time.Time
}

// sendTestEvents sends the due test events if this process is the leader. It drops a test event
// that is still undelivered after an hour.
func (n *Notifier) sendTestEvents(ctx context.Context) error {
	if !n.leads() {
		return nil
	}
	now := n.Now()
	left := map[uint64]testEventRetry{}
	var due []object.Bucket
	for _, b := range n.store.BucketsWithNotifications() {
		if b.Config.Notification().Test == nil || b.Config.IsPausedInOtherDeployment() {
			continue
		}
		if is := n.tests[b.ID]; now.Before(is.next) {
			left[b.ID] = is
		} else {
			due = append(due, b)
		}
	}
	var mu sync.Mutex // guards left
	work.Each(maxConcurrentDeliveries, due, func(b object.Bucket) {
		// Buckets are handled concurrently, so that a target that hangs delays the others less.
		if (now.Sub(b.Config.Notification().Test.Time) >= missingAge || n.sendTestEvent(ctx, &b)) && n.store.AckTestEvent(ctx, b) == nil {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		fails := n.tests[b.ID].fails + 1
		left[b.ID] = testEventRetry{fails, now.Add(pause(fails))}
	})
	n.tests = left
	return nil
}

// sendTestEvent sends the test event to the bucket's topics and queues, and reports whether all
// accepted it.
func (n *Notifier) sendTestEvent(ctx context.Context, b *object.Bucket) bool {
	c, told := b.Config.Notification(), map[string]bool{}
	for i := range c.Rules {
		arn := c.Rules[i].Target
		if t, ok := bucket.ParseTarget(arn); !ok || told[arn] || t.Service == "lambda" {
			continue
		}
		told[arn] = true
		message := func(t Target) []byte {
			if usesMinIOFormat(t) { // MinIO sends no test event.
				return nil
			}
			return composeTest(b.Name, c.Test)
		}
		if n.deliver(ctx, arn, b.Owner, message) != nil {
			return false
		}
	}
	return true
}
