package metadata

import (
	"fmt"
	"runtime"
	"testing"
	"time"
)

func TestDecideDoesNotQueueBehindALockedStripe(t *testing.T) {
	w := newMarkWorld(t, addr("busy"))
	locked := w.a.stripeOf(&w.addr)
	var list []Decision
	waiting := 0
	for i := range 3 * decideTogether {
		if i > 0 {
			w.addr, w.last = addr(fmt.Sprint(i)), nil
		}
		w.accept(1, false)
		list = append(list, Decision{Header: w.header(), Address: w.addr, Ballot: Ballot{Counter: 1, Proposer: 1}, Settled: true})
		if w.a.stripeOf(&w.addr) == locked {
			waiting++
		}
	}
	unsettled := func() int {
		rows, err := w.a.Unsettled(nil, len(list))
		must(t, err)
		return len(rows)
	}

	locked.mu.Lock() // as an Accept does during its sync
	done := make(chan error, 1)
	go func() { done <- w.a.Decide(t.Context(), list) }()
	for deadline := time.Now().Add(time.Minute); unsettled() > waiting && time.Now().Before(deadline); {
		runtime.Gosched()
	}
	if got := unsettled(); got != waiting {
		t.Errorf("%d writes are unsettled while one stripe is locked, want %d", got, waiting)
	}
	locked.mu.Unlock()
	must(t, <-done)
	if got := unsettled(); got != 0 {
		t.Errorf("%d writes are unsettled at the end, want 0", got)
	}
}

// Nodes must be able to decode a whole queue of decisions.
func TestFullQueueOfDecisionsFitsOneMessage(t *testing.T) {
	list := make(Decisions, maxQueued)
	for i := range list {
		list[i].Address = addr("k")
	}
	var got Decisions
	if err := got.Unmarshal(list.AppendTo(nil)); err != nil || len(got) != len(list) {
		t.Errorf("decoded %d of %d decisions: %v", len(got), len(list), err)
	}
}
