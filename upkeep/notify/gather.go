package notify

import (
	"context"
	"slices"
	"time"

	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/upkeep/sweep"
)

// page is the number of records that are read together.
const page = 256

// findPending finds pending events and queues them.
func (n *Notifier) findPending(ctx context.Context) {
	if n.Layout() == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, n.Timeout) // a drive may hang
	defer cancel()
	open := n.Open()
	if len(open) == 0 { // all local drives are offline, or the process is stopping
		return
	}
	for _, d := range open {
		if k, ok := node.LocalFeedsOf(d); ok {
			heard := k.HeardEvents()
			n.full.track(heard)
			n.readEvents(ctx, d, heard)
		}
	}
	now := n.Now()
	switch {
	case len(n.walking) > 0:
	case now.Sub(n.swept) < sweepEvery:
		return
	default:
		n.began, n.spent, n.counts = now, 0, map[string]int{}
		for _, d := range open {
			n.walking = append(n.walking, d.Num())
		}
		n.NewPass()
	}
	// Read only one page of the walk per call, so that it does not delay deliveries.
	for _, d := range open {
		if len(n.walking) > 0 && d.Num() == n.walking[0] {
			more := n.walk(ctx, d)
			if n.spent += n.Now().Sub(now); more {
				return
			}
			break
		}
	}
	if n.walking = n.walking[1:]; len(n.walking) > 0 { // the drive is finished or offline
		n.wake.Kick()
		return
	}
	n.finishWalk(now)
}

// walk reads the next page of a drive's event index, and reports whether more may follow.
func (n *Notifier) walk(ctx context.Context, d node.Drive) (more bool) {
	k, ok := node.LocalFeedsOf(d)
	if !ok {
		return false
	}
	list, err := k.Events(ctx, n.cursor[d.Num()], page)
	if err != nil || len(list) == 0 {
		delete(n.cursor, d.Num())
		return false
	}
	all := make([]metadata.EventHint, len(list))
	for i := range list {
		all[i].Address = list[i]
	}
	n.readEvents(ctx, d, all)
	n.cursor[d.Num()] = &list[len(list)-1]
	n.wake.Kick()
	return true
}

// finishWalk records the results of a walk over all drives. The longer the walk took, the later the
// next one starts.
func (n *Notifier) finishWalk(now time.Time) {
	n.swept = now.Add(min(19*n.spent, maxRest))
	n.mu.Lock()
	defer n.mu.Unlock()
	for name := range n.counts {
		n.queueOf(name)
	}
	gone := n.queueOf("")
	for name, l := range n.queues {
		if l.Pending = n.counts[name]; l != gone && l.Pending == 0 && l.Sent == 0 && l.busy == 0 && len(l.queue) == 0 {
			// Remove idle queues, because clients can reference any number of nonexistent targets.
			delete(n.queues, name)
			gone.Failed += l.Failed
			gone.Abandoned += l.Abandoned
		}
	}
	for id, told := range n.known {
		if !told.IsZero() && told.Before(n.began) { // the walk did not find the event in any record
			delete(n.known, id)
		}
	}
	n.counts = nil
}

// readEvents reads the given records from drive d and queues their events. It skips records for
// which d is not the first online member.
//
// It queues only events that are known to be chosen. Completing an undecided write is normally left
// to its writer. There is one exception: the undecided row is old, and the list entry has no ballot
// that is known to be chosen. In that case readEvents reads the record from a quorum.
func (n *Notifier) readEvents(ctx context.Context, d node.Drive, list []metadata.EventHint) {
	l := n.Layout()
	var own []metadata.Address
	until := map[string]metadata.Ballot{} // by address
	for i := range list {
		a := &list[i].Address
		if first, _ := sweep.Owner(n.Env, l.Group(l.PartitionOf(a.Bucket, a.Key))); first != nil && first.Num() == d.Num() {
			own = append(own, *a)
			until[string(a.AppendTo(nil))] = list[i].Until // later entries are newer
		}
	}
	for len(own) > 0 {
		some := own[:min(len(own), page)]
		own = own[len(some):]
		r, err := d.Lookup(ctx, &metadata.LookupRequest{Addresses: some})
		if err != nil {
			return // the next walk finds them again
		}
		for i := range r.Rows {
			w := &r.Rows[i]
			if w.Row == nil {
				continue
			}
			chosen := until[string(w.Address.AppendTo(nil))]
			switch {
			case w.Row.Decided:
				n.enqueueEvents(&w.Address, &w.Row.State)
			case chosen != metadata.Ballot{}:
				st := w.Row.State
				st.Events = slices.DeleteFunc(slices.Clone(st.Events), func(e metadata.Event) bool { return chosen.Less(e.At) })
				n.enqueueEvents(&w.Address, &st)
			case mayBeAbandoned(w.Row.Ballot, n.Now()):
				g := l.Group(l.PartitionOf(w.Address.Bucket, w.Address.Key))
				if v, err := n.Meta.Read(ctx, g, w.Address, metadata.ReadOptions{BucketEpoch: ^uint64(0)}); err == nil && v.State != nil {
					n.enqueueEvents(&w.Address, v.State)
				}
			}
		}
	}
}

// mayBeAbandoned reports whether an undecided write may have lost its writer. Ballots stay in the
// future after a clock was fast, and then do not show the age of a write.
func mayBeAbandoned(b metadata.Ballot, now time.Time) bool { return now.Sub(b.Time()).Abs() > settled }
