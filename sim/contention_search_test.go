package sim

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"slices"
	"sort"
	"strings"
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
	// optional is true if the step may also leave the state unchanged.
	optional bool
	// shows and removes contain version IDs. A removed version never returns, so the search saves
	// time by not removing it before the observations that show it. shows omits the null version
	// ID, which is reused.
	shows   []string
	removes string
}

// searchBudget limits the positions that one search visits. A history that needs more counts as a
// failure.
const searchBudget = 200_000

// A position is a set of placed steps, and the state after them.
type position struct {
	done     []byte // 1 for each placed step
	state    keyState
	deadline int64 // the time by which another step must take place
	reach    int64 // the last deadline on the path that discovered the position

	untried  []int      // the changes that remain to be tried, most likely first
	trying   int        // the change that is being tried
	outcomes []keyState // its remaining results
}

type search struct {
	steps   []step           // sorted by call
	shownBy map[string][]int // the indexes of the observations that show each version ID
	hash    maphash.Hash
	visited map[uint64]bool // A collision could reject a valid history, but not accept an invalid one.
	// open holds the positions that may have untried successors. Its index is their depth, which is
	// the number of placed changes. Each list is sorted by descending reach.
	open     [][]*position
	furthest *position // the first position with the latest deadline
}

// linearize returns an error unless the steps can be ordered so that each is possible.
func linearize(steps []step) error {
	s := newSearch(steps)
	switch {
	case s.run():
		return nil
	case len(s.visited) >= searchBudget:
		return fmt.Errorf("has no linearization within the budget of the search:\n%s", s.report())
	}
	return fmt.Errorf("is not linearizable:\n%s", s.report())
}

func newSearch(steps []step) *search {
	steps = slices.Clone(steps)
	slices.SortStableFunc(steps, func(a, b step) int { return cmp.Compare(a.call, b.call) })
	shownBy := map[string][]int{}
	for i, x := range steps {
		for _, id := range x.shows {
			shownBy[id] = append(shownBy[id], i)
		}
	}
	return &search{steps: steps, shownBy: shownBy, visited: map[uint64]bool{}, open: make([][]*position, len(steps)+1)}
}

// run reports whether it has found a linearization.
//
// A wrong guess may become visible only many steps later. A depth-first search would try every
// order of those steps before it revised the guess. This search backtracks to all depths in turn
// instead: to the deepest in every round, to the second deepest in every second round, and so on.
func (s *search) run() bool {
	if s.descend(s.visit(make([]byte, len(s.steps)), keyState{}, -1), 0) {
		return true
	}
	for round := 1; len(s.visited) < searchBudget; round++ {
		rank := 0
		for depth, list := range slices.Backward(s.open) {
			if len(list) == 0 {
				continue
			}
			if rank++; round%rank == 0 && s.descend(s.tryAlternative(depth), depth+1) {
				return true
			}
		}
		if rank == 0 {
			break
		}
	}
	return false
}

// descend follows the most likely steps from p, which may be nil, and reports whether they complete
// a linearization. It stops at a dead end, or at a position that was visited before.
func (s *search) descend(p *position, depth int) bool {
	var path []*position
	for ; p != nil; p, _ = s.visitSuccessor(p) {
		if p.deadline == forever {
			return true
		}
		path = append(path, p)
	}
	for i, p := range path {
		p.reach = path[len(path)-1].deadline
		list := s.open[depth+i]
		at := sort.Search(len(list), func(j int) bool { return list[j].reach < p.reach })
		s.open[depth+i] = slices.Insert(list, at, p)
	}
	return false
}

// tryAlternative visits a new successor of a position with the given depth. It returns nil if there
// is none.
func (s *search) tryAlternative(depth int) *position {
	for len(s.open[depth]) > 0 {
		next, ok := s.visitSuccessor(s.open[depth][0])
		if next != nil {
			return next
		}
		if !ok {
			s.open[depth][0], s.open[depth] = nil, s.open[depth][1:]
		}
	}
	return nil
}

// visitSuccessor visits the next untried successor of p. ok is false if there is none. next is nil
// if the successor was visited before.
func (s *search) visitSuccessor(p *position) (next *position, ok bool) {
	for len(p.outcomes) == 0 {
		if len(p.untried) == 0 {
			return nil, false
		}
		p.trying, p.untried = p.untried[0], p.untried[1:]
		x := &s.steps[p.trying]
		if !slices.ContainsFunc(s.shownBy[x.removes], func(i int) bool { return p.done[i] == 0 }) {
			p.outcomes = x.apply(&p.state)
		}
		// Skipping a step earlier than at its deadline gains nothing, and doubles the positions.
		if x.optional && x.ret == p.deadline {
			p.outcomes = append(p.outcomes, p.state)
		}
	}
	done, state := slices.Clone(p.done), p.outcomes[0]
	done[p.trying], p.outcomes = 1, p.outcomes[1:]
	return s.visit(done, state, s.steps[p.trying].call), true
}

// visit places the observations that are true in state, and returns the resulting position, or nil
// if it was visited before. It modifies done. lastCall identifies the request that made the last
// change.
func (s *search) visit(done []byte, state keyState, lastCall int64) *position {
	p := &position{done: done, state: state}
	for placed := true; placed; {
		p.untried, p.deadline = s.candidates(done)
		placed = false
		for _, i := range p.untried {
			if holds := s.steps[i].holds; holds != nil && holds(&p.state) {
				done[i], placed = 1, true
			}
		}
	}
	s.hash.Reset()
	must(s.hash.Write(done))
	state.writeHash(&s.hash)
	sum := s.hash.Sum64()
	if s.visited[sum] {
		return nil
	}
	s.visited[sum] = true
	if s.furthest == nil || p.deadline > s.furthest.deadline {
		s.furthest = p
	}
	// Requests usually take effect in the order in which they return, and without interleaving.
	likelyTime := func(i int) int64 {
		if s.steps[i].call == lastCall {
			return lastCall
		}
		return s.steps[i].ret
	}
	p.untried = slices.DeleteFunc(p.untried, func(i int) bool { return s.steps[i].apply == nil })
	slices.SortStableFunc(p.untried, func(a, b int) int { return cmp.Compare(likelyTime(a), likelyTime(b)) })
	return p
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

// report describes the first step that no order explains, and the changes around it.
func (s *search) report() string {
	next, deadline := s.candidates(s.furthest.done)
	// A request's last step is the one that states its result.
	next = slices.DeleteFunc(next, func(i int) bool { return s.steps[i].ret != deadline })
	stuck := next[len(next)-1]
	line := func(i int) string {
		x := &s.steps[i]
		return fmt.Sprintf("    [%d,%s] %s\n", x.call, strings.Replace(fmt.Sprint(x.ret), fmt.Sprint(int64(forever)), "∞", 1), x.text)
	}
	out := "  impossible:\n" + line(stuck) + "  in the last state that the search reached:\n"
	for _, v := range s.furthest.state.versions {
		out += fmt.Sprintf("    %+v\n", v)
	}
	for _, u := range s.furthest.state.uploads {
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
