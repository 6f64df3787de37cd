package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// This file searches for a linearization of the requests on one key. It does not use porcupine,
// because a listing contributes dozens of simultaneous observations, and porcupine would try them in
// every order. An observation changes nothing, so this search places it as soon as it is true.

// A step is an instant of a request at which it observes or changes a key. It takes place between the
// logical times call and ret. If ret is forever, it may also never take place.
type step struct {
	text      string
	call, ret int64
	early     bool // true if the step often takes place at the start of its request
	// Exactly one of these is set. apply returns the possible next states, and must not modify its
	// argument.
	holds func(*keyState) bool
	apply func(*keyState) []keyState
	// optional is true if the step may also leave the state unchanged.
	optional bool
}

// readsKey names the step in which a new upload records the key's content. Only a conditional
// completion, much later, shows when that happened.
const readsKey = "reads the key"

// searchBudget limits the positions that one search visits. A history that needs more counts as a
// failure.
const searchBudget = 200_000

type search struct {
	steps   []step // sorted by call
	visited map[string]bool
	// If earlyFirst is true, the search tries early steps as soon as their requests have started.
	earlyFirst bool
	// missed holds the indexes of the steps that an earlier search postponed until they had become
	// impossible. This search tries them as soon as their requests have started.
	missed []int

	// the position that explains the most steps, for the report
	most      int
	mostDone  []byte
	mostState keyState
}

// linearize returns an error unless the steps can be ordered so that each is possible. A wrong guess
// about a slow request or an early step can use up the budget, so further searches start with the
// opposite guess.
func linearize(steps []step) error {
	steps = slices.Clone(steps)
	slices.SortStableFunc(steps, func(a, b step) int { return cmp.Compare(a.call, b.call) })
	var s *search
	for _, earlyFirst := range []bool{false, true} {
		var missed []int
		for range 3 {
			s = &search{steps: steps, visited: map[string]bool{}, earlyFirst: earlyFirst, missed: missed, most: -1}
			if s.from(make([]byte, len(steps)), keyState{}) {
				return nil
			}
			if len(s.visited) < searchBudget {
				return fmt.Errorf("is not linearizable:\n%s", s.report())
			}
			if missed = slices.Concat(missed, s.newlyMissed()); len(missed) == len(s.missed) {
				break
			}
		}
	}
	return fmt.Errorf("has no linearization within the budget of the search:\n%s", s.report())
}

// newlyMissed returns the required changes that are pending but impossible at the furthest position.
func (s *search) newlyMissed() []int {
	pending, _ := s.candidates(s.mostDone)
	return slices.DeleteFunc(pending, func(i int) bool {
		x := &s.steps[i]
		return x.apply == nil || x.optional || x.ret == forever || slices.Contains(s.missed, i) || len(x.apply(&s.mostState)) > 0
	})
}

// likelyTime orders the steps that the search tries. Requests usually take effect in the order in
// which they return.
func (s *search) likelyTime(i int) int64 {
	if s.earlyFirst && s.steps[i].early || slices.Contains(s.missed, i) {
		return s.steps[i].call
	}
	return s.steps[i].ret
}

// candidates returns the steps that can take place next, and the time by which one of them must.
func (s *search) candidates(done []byte) (list []int, deadline int64) {
	deadline = forever
	for i := 0; i < len(s.steps) && s.steps[i].call < deadline; i++ {
		if done[i] == 0 {
			list, deadline = append(list, i), min(deadline, s.steps[i].ret)
		}
	}
	return list, deadline
}

// from reports whether the steps that are not done can follow state. It modifies done.
func (s *search) from(done []byte, state keyState) bool {
	var next []int
	for placed := true; placed; {
		var deadline int64
		if next, deadline = s.candidates(done); deadline == forever {
			return true
		}
		placed = false
		for _, i := range next {
			if holds := s.steps[i].holds; holds != nil && holds(&state) {
				done[i], placed = 1, true
			}
		}
	}
	position := etagOf(fmt.Append(slices.Clip(done), state))
	if s.visited[position] || len(s.visited) >= searchBudget {
		return false
	}
	s.visited[position] = true
	_, deadline := s.candidates(done)
	if int(deadline) > s.most {
		s.most, s.mostDone, s.mostState = int(deadline), done, state
	}
	slices.SortStableFunc(next, func(a, b int) int { return cmp.Compare(s.likelyTime(a), s.likelyTime(b)) })
	for _, i := range next {
		if s.steps[i].apply == nil {
			continue
		}
		outcomes := s.steps[i].apply(&state)
		// Skipping a step earlier than at its deadline gains nothing, and doubles the positions.
		if s.steps[i].optional && s.steps[i].ret == deadline {
			outcomes = append(outcomes, state)
		}
		for _, after := range outcomes {
			then := slices.Clone(done)
			if then[i] = 1; s.from(then, after) {
				return true
			}
		}
	}
	return false
}

// report describes the first step that no order explains, and the changes around it.
func (s *search) report() string {
	next, deadline := s.candidates(s.mostDone)
	// A request's last step is the one that states its result.
	next = slices.DeleteFunc(next, func(i int) bool { return s.steps[i].ret != deadline })
	stuck := next[len(next)-1]
	line := func(i int) string {
		x := &s.steps[i]
		return fmt.Sprintf("    [%d,%s] %s\n", x.call, strings.Replace(fmt.Sprint(x.ret), fmt.Sprint(int64(forever)), "∞", 1), x.text)
	}
	out := "  impossible:\n" + line(stuck) + "  in the last state that the search reached:\n"
	for _, v := range s.mostState.versions {
		out += fmt.Sprintf("    %+v\n", v)
	}
	for _, u := range s.mostState.uploads {
		out += fmt.Sprintf("    %+v\n", u)
	}
	out += "  changes at that time:\n"
	const before = 60 // ticks of the logical clock
	for i, x := range s.steps {
		if x.apply != nil && x.call < deadline && x.ret > s.steps[stuck].call-before {
			out += line(i)
		}
	}
	return out
}

func TestLinearizeAcceptsOnlyPossibleHistories(t *testing.T) {
	write := func(call, ret int64, n int) step {
		return step{call: call, ret: ret, apply: func(*keyState) []keyState { return []keyState{{writes: n}} }}
	}
	mayWrite := func(call, ret int64, n int) step {
		x := write(call, ret, n)
		x.optional = true
		return x
	}
	// This many optional steps can be skipped in more orders than the budget allows.
	var manyPending []step
	for i := range int64(30) {
		manyPending = append(manyPending, step{call: 5, ret: 10 + i, optional: true, apply: func(*keyState) []keyState { return nil }})
	}
	read := func(call, ret int64, n int) step {
		return step{call: call, ret: ret, holds: func(s *keyState) bool { return s.writes == n }}
	}
	for _, c := range []struct {
		name  string
		steps []step
		want  bool
	}{
		{"overlapping writes in either order", []step{write(1, 3, 1), write(2, 4, 2), read(5, 6, 1)}, true},
		{"a stale read", []step{write(1, 2, 1), write(3, 4, 2), read(5, 6, 1)}, false},
		{"a read from the future", []step{read(1, 2, 1), write(3, 4, 1)}, false},
		{"a slow read of an intermediate state", []step{read(1, 6, 1), write(2, 3, 1), write(4, 5, 2)}, true},
		{"a write that is undone", []step{write(1, 6, 1), read(2, 3, 1), read(4, 5, 0)}, false},
		{"an unknown outcome without an effect", []step{write(1, forever, 1), read(2, 3, 0)}, true},
		{"an unknown outcome with a late effect", []step{write(1, forever, 1), write(2, 3, 2), read(4, 5, 1)}, true},
		{"an unknown outcome with two effects", []step{write(1, forever, 1), read(2, 3, 1), write(4, 5, 2), read(6, 7, 1)}, false},
		{"an optional step with an effect", []step{mayWrite(1, 4, 1), read(2, 3, 1)}, true},
		{"optional steps without an effect", []step{mayWrite(1, 4, 1), mayWrite(2, 3, 2), read(5, 6, 0)}, true},
		{"an optional step with a late effect", []step{mayWrite(1, 2, 1), read(3, 4, 0), read(5, 6, 1)}, false},
		{"a wrong guess before many optional steps", append(manyPending, write(1, 3, 1), write(2, 4, 2), read(8, 9, 1)), true},
	} {
		if err := linearize(c.steps); (err == nil) != c.want {
			t.Errorf("%s: got %v, want linearizable = %v", c.name, err, c.want)
		}
	}
}

// Only the last read shows the order of the first two steps. The 18 steps in between have more orders
// than the budget allows, so only the second search succeeds.
func TestLinearizeRevisesAGuessAboutAnEarlyStep(t *testing.T) {
	change := func(call, ret int64, f func(writes int) int) step {
		return step{call: call, ret: ret, apply: func(s *keyState) []keyState { return []keyState{{writes: f(s.writes)}} }}
	}
	steps := []step{change(2, 4, func(int) int { return 1 }), change(1, 3, func(int) int { return 2 })}
	steps[0].early = true
	for range 18 {
		steps = append(steps, change(5, 6, func(writes int) int { return writes }))
	}
	steps = append(steps, step{call: 7, ret: 8, holds: func(s *keyState) bool { return s.writes == 2 }})
	if err := linearize(steps); err != nil {
		t.Error(err)
	}
}

// The slow request is possible only before the write, but it returns last. The 18 steps in between
// have more orders than the budget allows.
func TestLinearizeRevisesAGuessAboutASlowRequest(t *testing.T) {
	steps := []step{
		{call: 1, ret: 9, apply: func(s *keyState) []keyState {
			if s.writes > 0 {
				return nil
			}
			return []keyState{*s}
		}},
		{call: 2, ret: 3, apply: func(*keyState) []keyState { return []keyState{{writes: 1}} }},
	}
	for range 18 {
		steps = append(steps, step{call: 5, ret: 6, apply: func(s *keyState) []keyState { return []keyState{*s} }})
	}
	if err := linearize(steps); err != nil {
		t.Error(err)
	}
}
