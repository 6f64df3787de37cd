package notify

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// A broker receives events in batches, one batch at a time. A batch contains only the oldest queued
// event of each key. The broker has therefore acknowledged an event before the key's next event is
// sent. This keeps a key's events in order, even if some messages of a batch fail. To preserve that
// order, an event is queued only if the key's earlier undelivered events are queued too.

// MaxBatch is the maximum number of messages in a batch.
const MaxBatch = 1024

const maxBrokerQueue = 8192 // events queued in memory per broker

// Broker is a Target that accepts batches of messages.
type Broker interface {
	Target
	// SendBatch returns one error for each message. An error is nil if the broker has acknowledged
	// the message. SendBatch returns promptly once ctx is done.
	SendBatch(ctx context.Context, batch []Message) []error
}

// Message is an event in the format of its target.
type Message struct {
	Key   string // BUCKET/KEY
	Event string // the event's name
	ID    string // unique ASCII text that stays the same if the event is sent again; empty in a test event
	Body  []byte
}

// message returns the event in the format of t.
func (e *event) message(t Target) Message {
	routed := *e.change
	routed.Target, routed.Rule = e.route.Target, e.route.Rule
	key, sequencer := string(e.addr.Key), object.Sequencer(&metadata.Event{At: e.id.at})
	m := Message{Key: routed.Bucket + "/" + key, Event: routed.Name, ID: e.messageID(sequencer)}
	if usesMinIOFormat(t) {
		m.Event, m.Body = minioEventName(&routed), composeMinIO(&routed, key, sequencer)
	} else {
		m.Body = compose(&routed, key, sequencer)
	}
	return m
}

func (e *event) messageID(sequencer string) string {
	sum := sha256.Sum256([]byte(e.id.address))
	return fmt.Sprintf("%X-%s-%d", sum[:12], sequencer, e.id.route)
}

// takeBatch removes the next batch from the queue. While the broker is failing, a batch has only
// one event.
func (l *targetQueue) takeBatch(now time.Time) (batch []*event) {
	most := MaxBatch
	if l.fails > 0 {
		most = 1
	}
	oldest := make(map[string]*event, len(l.queue))
	for _, e := range l.queue {
		if o := oldest[e.id.address]; o == nil || e.id.at.Less(o.id.at) {
			oldest[e.id.address] = e
		}
	}
	l.queue = slices.DeleteFunc(l.queue, func(e *event) bool {
		if len(batch) == most || oldest[e.id.address] != e || now.Before(e.next) {
			return false
		}
		batch = append(batch, e)
		return true
	})
	return batch
}

// sendBatch starts the delivery of a batch, unless a batch is in flight or the target's queue is in
// backoff. The caller must hold n.mu.
func (n *Notifier) sendBatch(ctx context.Context, running *sync.WaitGroup, l *targetQueue, b Broker, now time.Time) {
	if l.busy > 0 || now.Before(l.next) {
		return
	}
	batch := l.takeBatch(now)
	if len(batch) == 0 {
		return
	}
	l.busy = len(batch)
	running.Go(func() {
		messages := make([]Message, len(batch))
		for i, e := range batch {
			messages[i] = e.message(b)
		}
		limited, cancel := context.WithTimeout(ctx, sendWithin)
		defer cancel()
		results := b.SendBatch(limited, messages)
		// Record the failures last, so that a success does not hide them.
		for _, failures := range []bool{false, true} {
			for i, err := range results {
				if (err != nil) == failures && (err == nil || ctx.Err() == nil) { // An interruption by shutdown is not a failure.
					n.recordDelivery(batch[i], err)
				}
			}
		}
	})
}

// mergeQueues handles events that were queued while their target did not exist. Once the target
// exists, it moves them to that target's queue. The caller must hold n.mu.
func (n *Notifier) mergeQueues() {
	for _, l := range n.queues {
		if !l.unresolved || len(l.queue) == 0 {
			continue
		}
		name, _, _ := n.targets.Target(l.queue[0].route.Target, l.queue[0].owner)
		if name == "" {
			continue
		}
		to := n.queueOf(name)
		for _, e := range l.queue {
			e.line, e.fails, e.next = to, 0, time.Time{}
			to.add(e)
		}
		to.more, l.more, l.queue = to.more || l.more, false, nil
	}
}
