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
	// Exactly one of these is set. apply returns the possible next states, and must not modify its
	// argument.
	holds func(*keyState) bool
	apply func(*keyState) []keyState
}

// searchBudget limits the positions that the search visits for one key. A history that needs more
// counts as a failure.
const searchBudget = 200_000

type search struct {
	steps   []step // sorted by call
	visited map[string]bool

	// the position that explains the most steps, for the report
	most      int
	mostDone  []byte
	mostState keyState
}

// linearize returns an error unless the steps can be ordered so that each is possible.
func linearize(steps []step) error {
	s := &search{steps: slices.Clone(steps), visited: map[string]bool{}, most: -1}
	slices.SortStableFunc(s.steps, func(a, b step) int { return cmp.Compare(a.call, b.call) })
	if s.from(make([]byte, len(steps)), keyState{}) {
		return nil
	}
	verdict := "is not linearizable"
	if len(s.visited) >= searchBudget {
		verdict = "has no linearization within the budget of the search"
	}
	return fmt.Errorf("%s:\n%s", verdict, s.report())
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
	if _, deadline := s.candidates(done); int(deadline) > s.most {
		s.most, s.mostDone, s.mostState = int(deadline), done, state
	}
	// Requests usually take effect in the order in which they return.
	slices.SortStableFunc(next, func(a, b int) int { return cmp.Compare(s.steps[a].ret, s.steps[b].ret) })
	for _, i := range next {
		if s.steps[i].apply == nil {
			continue
		}
		for _, after := range s.steps[i].apply(&state) {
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
	} {
		if err := linearize(c.steps); (err == nil) != c.want {
			t.Errorf("%s: got %v, want linearizable = %v", c.name, err, c.want)
		}
	}
}
