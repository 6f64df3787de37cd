package notify

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

// Events are sent only from the first online drive of a partition. If that drive has missed one
// write to a versioned key, it rejects all later writes to the key until it is repaired. The sender
// then sees no new events, the record's event list fills up, and writes to the key have to wait.
//
// To resolve this, the nodes with the partition's other drives notice the full event list and bring
// the first drive up to date. The writer cannot do that itself, because a gateway is not allowed to
// install records.

const (
	// how long an event list must stay full before the sending drive is updated
	stalledAfter   = 250 * time.Millisecond
	resyncTimeout  = 3 * time.Second
	resyncAttempts = 8
	maxFullRecords = 4096
)

// fullRecords tracks the records whose event list was full when a local drive last saw them change.
type fullRecords struct {
	added work.Signal

	mu      sync.Mutex
	records map[string]fullRecord // by encoded address
}

type fullRecord struct {
	metadata.EventHint
	since    time.Time
	attempts int
}

// track starts tracking the given records whose event list is full. It stops tracking those whose
// event list has space again.
func (f *fullRecords) track(list []metadata.EventHint) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range list {
		h := &list[i]
		if !h.Full && len(f.records) == 0 {
			continue
		}
		key := string(h.Address.AppendTo(nil))
		switch r, known := f.records[key]; {
		case known && h.Until.Less(r.Until): // Another local drive has seen a later change.
		case !h.Full:
			delete(f.records, key)
		case known || len(f.records) < maxFullRecords:
			f.records[key] = fullRecord{EventHint: *h, since: time.Now()}
			f.added.Kick()
		}
	}
}

// takeStalled removes and returns the records that have not changed for stalledAfter.
func (f *fullRecords) takeStalled() (stalled []fullRecord) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for key, r := range f.records {
		if time.Since(r.since) >= stalledAfter {
			stalled = append(stalled, r)
			delete(f.records, key)
		}
	}
	if len(f.records) > 0 {
		f.added.Kick()
	}
	return stalled
}

// retry adds a record again after a failed attempt, unless it has changed or failed too often.
func (f *fullRecords) retry(r fullRecord) {
	f.mu.Lock()
	defer f.mu.Unlock()
	key := string(r.Address.AppendTo(nil))
	r.attempts++
	if _, known := f.records[key]; !known && r.attempts < resyncAttempts {
		f.records[key] = r
		f.added.Kick()
	}
}

// resyncStalled watches for records whose event list stays full, until ctx is done. It brings each
// such record up to date on the drive from which its events are sent.
func (n *Notifier) resyncStalled(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.full.added:
		}
		if !retry.Sleep(ctx, stalledAfter) {
			return
		}
		for _, r := range n.full.takeStalled() {
			if err := n.resyncFirst(ctx, r.Address); err != nil {
				n.full.retry(r)
			}
		}
	}
}

// resyncFirst brings a record up to date on the drive from which its events are sent.
func (n *Notifier) resyncFirst(ctx context.Context, a metadata.Address) error {
	l := n.Layout()
	g := l.Group(l.PartitionOf(a.Bucket, a.Key))
	first, _ := sweep.Owner(n.Env, g)
	if first == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, resyncTimeout)
	defer cancel()
	// Pass the zero ballot so that the drives keep their unsettled marks, the reminders to check
	// the write. A repair pass must still check the shards.
	return n.Meta.ResyncVerified(ctx, g, a, []int{slices.Index(g.Drives, first.Num())}, metadata.Ballot{})
}
