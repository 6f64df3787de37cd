package object

import (
	"context"
	"errors"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/metadata"
)

// A record holds at most metadata.MaxEvents pending events. A write to a full record waits until
// the notification sender has delivered some of them. If none is delivered within maxRetryWait, the
// target counts as unavailable and the write evicts (displaces) the oldest event. The write then
// flags its own event, so that later writes through any gateway do not wait again until the record
// has free space.

// EventSender is the notification sender of this process. In a cluster it knows only about the keys
// whose events this node delivers. Its methods must not block.
type EventSender interface {
	// TargetFailing reports whether the target is known to accept no messages at present.
	TargetFailing(arn, owner string) bool
	// Adopt is called for an event that was evicted from a full record. It reports whether the
	// sender has already delivered the event or has it in memory. If the sender later discards the
	// event, it calls lost.
	Adopt(a metadata.Address, at metadata.Ballot, lost func()) bool
}

// displacesField is the number of the field, in an encoded event, that is set if the event evicted
// the oldest event of a full record.
const displacesField = fields.Optional

// HasDisplaced reports whether the event evicted the oldest event of a full record.
func (e *Event) HasDisplaced() bool { return e.displaces }

// errEventsFull makes an update wait for free space in the record's event list.
var errEventsFull = errors.New("object: too many notification events are pending for the key")

// eventWait applies the limit on pending events to one update.
type eventWait struct {
	retryBudget retryBudget
	event       *Event          // the event that does not fit
	newest      metadata.Ballot // the newest event of the full record
	progress    bool            // the record had free space at some time during the wait
	outage      bool            // the update may displace the oldest event
	displaced   map[*metadata.Change]metadata.Event
}

// admit returns errEventsFull if the update must wait before it applies c to base.
func (w *eventWait) admit(base *metadata.State, c *metadata.Change) (err error) {
	if c == nil || c.Tell == nil || base == nil || len(base.Events) < metadata.MaxEvents {
		return nil
	}
	if w.event, err = ParseEvent(c.Tell); err != nil {
		return err
	}
	newest := &base.Events[len(base.Events)-1]
	if e, _ := ParseEvent(newest.Note); !w.outage && !e.displaces {
		w.newest = newest.At
		return errEventsFull
	}
	if w.displaced == nil {
		w.displaced = map[*metadata.Change]metadata.Event{}
	}
	w.displaced[c] = base.Events[0]
	c.Tell = fields.AppendBool(c.Tell, displacesField, true)
	return nil
}

// wait blocks until the update should be retried. It returns an error of kind Busy if the target
// accepts messages but other writes have taken all free space for maxRetryWait.
func (w *eventWait) wait(ctx context.Context, s *Store, op string, loc *keyLocation) error {
	for {
		failing := func(r EventRoute) bool { return s.c.Events.TargetFailing(r.Target, w.event.Owner) }
		if s.c.Events != nil && slices.ContainsFunc(w.event.PendingRoutes(), failing) {
			w.outage = true
			return nil
		}
		if !w.retryBudget.pause(ctx) {
			break
		}
		view, err := s.read(ctx, op, loc, loc.objectAddress(), metadata.ReadOptions{})
		if err != nil {
			return err
		}
		if st := view.State; st == nil || len(st.Events) < metadata.MaxEvents || st.Events[len(st.Events)-1].At != w.newest {
			w.progress = true
			return nil
		}
	}
	switch {
	case ctx.Err() != nil:
		return errs.Wrap("object."+op, ctx.Err())
	case w.progress:
		return errs.E("object."+op, errs.Busy, "this object is being changed faster than the notification target accepts the resulting events")
	}
	w.outage = true
	return nil
}

// countLoss is called after the change c has been committed. If c evicted a pending event,
// countLoss counts that event as lost, unless the sender can still deliver it.
func (w *eventWait) countLoss(s *Store, a metadata.Address, c *metadata.Change) {
	evicted, ok := w.displaced[c]
	if !ok {
		return
	}
	event := w.event
	lost := func() {
		s.stats.drops.Record(event)
		if n := s.stats.droppedEvents.Add(1); n&(n-1) == 0 { // log at powers of two
			s.log.Warn("dropped notification events: too many are pending for one key", "bucket", event.Bucket, "target", event.Target, "events", n)
		}
	}
	// The sender vouches only for the first route, so an event with several counts as lost.
	if e, _ := ParseEvent(evicted.Note); s.c.Events == nil || e.HasSeveralRoutes() || !s.c.Events.Adopt(a, evicted.At, lost) {
		lost()
	}
}
