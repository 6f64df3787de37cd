package metadata

import (
	"bytes"
	"context"
	"slices"
	"sync"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata/record"
)

// A change and its pending notification event (State.Events) are stored in the same state, so any
// round that completes the change also stores the event. Notifications are therefore sent for
// exactly the changes that happened. The event stays in the state until it has been delivered and a
// round removes it. A tombstone with pending events is kept until then.
//
// Each drive has an index row for every register with pending events. It also keeps an in-memory
// list of the registers whose recently decided states contain events.

// pendingEvents returns the pending events of the new state that results from applying the change c
// to the base state under ballot b. If there are more than MaxEvents, the oldest are dropped.
func pendingEvents(base *State, c *Change, b Ballot) []Event {
	if c.Tell == nil && (base == nil || len(base.Events) == 0) {
		return nil
	}
	var list []Event
	if base != nil {
		for _, e := range base.Events {
			if note, ok := c.Notes[e.At]; ok {
				e.Note = note
			}
			if !slices.Contains(c.Told, e.At) {
				list = append(list, e)
			}
		}
	}
	if c.Tell != nil {
		list = append(list, Event{At: b, Note: c.Tell})
	}
	return list[max(len(list)-MaxEvents, 0):]
}

func hasEvents(r *Row) bool { return r != nil && len(r.State.Events) > 0 }

// indexEvents adds to b the update of the event index for a change of one head row. The arguments
// row and next are the old and the new row.
func indexEvents(b *Batch, addr *Address, row, next *Row) {
	switch was, is := hasEvents(row), hasEvents(next); {
	case is && !was:
		key := addressKey(nsEvents, addr)
		b.Set(key, withSum(key, []byte{rowFormat}))
	case was && !is:
		b.Delete(addressKey(nsEvents, addr))
	}
}

// maxRecentEvents limits a drive's in-memory list of recently decided registers with events.
// Registers that do not fit in the list are found through the event index.
const maxRecentEvents = 4096

// EventHint identifies a register that has pending events. An event is known to be committed if its
// Event.At is not above the ballot in the Until field. A chosen state contains such an event, and
// every state accepted under a higher ballot derives from that chosen state.
type EventHint struct {
	Address
	Until Ballot
	Full  bool // The register had MaxEvents pending events, so writes to it wait.
}

type recentEvents struct {
	mu   sync.Mutex // guards list
	list []EventHint
}

func (h *recentEvents) add(a *Address, until Ballot, row *Row) {
	full := len(row.State.Events) >= MaxEvents
	h.mu.Lock()
	defer h.mu.Unlock()
	if last := len(h.list) - 1; last >= 0 && equalAddresses(&h.list[last].Address, a) {
		h.list[last].Until = record.MaxBallot(h.list[last].Until, until)
		h.list[last].Full = full
	} else if len(h.list) < maxRecentEvents {
		h.list = append(h.list, EventHint{*a, until, full})
	}
}

func equalAddresses(a, b *Address) bool {
	return a.Kind == b.Kind && a.Bucket == b.Bucket && a.Upload == b.Upload && a.Part == b.Part && bytes.Equal(a.Key, b.Key)
}

// HeardEvents returns the registers that recently got a chosen state with pending events. It covers
// the decisions that this drive has learned of since the last call. The list may be incomplete. Use
// Events to find all registers with pending events.
func (a *Acceptor) HeardEvents() []EventHint {
	a.recentEvents.mu.Lock()
	defer a.recentEvents.mu.Unlock()
	list := a.recentEvents.list
	a.recentEvents.list = nil
	return list
}

// Events lists registers with pending events in address order, starting after the given address. If
// that address is nil, the list starts at the beginning.
func (a *Acceptor) Events(ctx context.Context, after *Address, limit int) (list []Address, err error) {
	err = a.pageAddresses(nsEvents, after, limit, func(addr Address, _ []byte) error {
		list = append(list, addr)
		return ctx.Err()
	})
	return list, errs.Wrap("metadata.Events", err)
}

// MaxEvents is the maximum number of pending events per register. Beyond it, the oldest are lost.
const MaxEvents = record.MaxEvents
