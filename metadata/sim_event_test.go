package metadata

import (
	"math/rand/v2"
	"slices"
)

// This file simulates event notifications. Each change stores a pending event in the record, and
// notifiers read, deliver and remove it. The event of every acknowledged change must eventually be
// delivered or still be in the record.

// simNotes tracks the events of a schedule, by operation.
type simNotes struct {
	left      map[int]*register // operations that proposed a change with an event
	sure      map[int]bool      // operations that were acknowledged
	futile    map[int]bool      // operations that certainly changed nothing
	delivered map[int]bool
}

// drawEvents randomly decides whether this schedule creates events. It uses its own random
// generator, so that the schedule's other random choices are not affected.
func (s *sim) drawEvents(seed uint64) {
	s.notes = simNotes{map[int]*register{}, map[int]bool{}, map[int]bool{}, map[int]bool{}}
	s.with.events = s.mut == (mutations{}) && rand.New(rand.NewPCG(seed, 12)).IntN(3) == 0 || s.mut.noEvents
}

// withEvent adds a pending event to a change.
func (c *proc) withEvent(ch *Change, err error) (*Change, error) {
	if err == nil && c.s.with.events && c.kind < opGone {
		ch.Tell = []byte{byte(c.op), byte(c.op >> 8)}
		c.s.notes.left[c.op] = c.reg
	}
	return ch, err
}

// startNotify delivers a record's pending events and then removes them.
func (c *proc) startNotify() {
	c.read(c.reg, func(f simRead) {
		if !f.ok || f.st == nil || len(f.st.Events) == 0 {
			c.end(resDrop, "")
			return
		}
		var delivered []Ballot
		for _, e := range f.st.Events {
			c.s.notes.delivered[int(e.Note[0])|int(e.Note[1])<<8] = true
			delivered = append(delivered, e.At)
		}
		c.update(c.reg, &Operation{ID: OpID(c.op), Apply: func(base *State, _ []Version) (*Change, error) {
			if base == nil || !slices.ContainsFunc(base.Events, func(e Event) bool { return slices.Contains(delivered, e.At) }) {
				return nil, errNothing
			}
			ch := keepState(base)
			ch.Told = delivered
			return ch, nil
		}}, func(*proposer) { c.end(resDrop, "") })
	})
}

// checkEvents runs after healing. It verifies that the event of every acknowledged change was
// delivered or is still pending, and that no event exists for a change that did not happen.
func (s *sim) checkEvents(reg *register, st *State) {
	left := map[int]bool{}
	for _, e := range st.Events {
		left[int(e.Note[0])|int(e.Note[1])<<8] = true
	}
	for op, of := range s.notes.left {
		switch {
		case of != reg:
		case s.notes.sure[op] && !s.notes.delivered[op] && !left[op]:
			s.fail("%s: op%d was acknowledged, but has no event", reg.addr.Key, op)
		case s.notes.futile[op] && (s.notes.delivered[op] || left[op]):
			s.fail("%s: op%d changed nothing, but has an event", reg.addr.Key, op)
		}
	}
}
