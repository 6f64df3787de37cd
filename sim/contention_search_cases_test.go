package sim

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// This file tests the linearization search with constructed histories.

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

// Only the last read shows the order of the first two steps. The 18 steps in between have more
// orders than the budget allows.
func TestLinearizeRevisesAGuessAboutAnEarlyStep(t *testing.T) {
	change := func(call, ret int64, f func(writes int) int) step {
		return step{call: call, ret: ret, apply: func(s *keyState) []keyState { return []keyState{{writes: f(s.writes)}} }}
	}
	steps := []step{change(2, 4, func(int) int { return 1 }), change(1, 3, func(int) int { return 2 })}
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

// Two lifecycle jobs expire the same key, and both end with a conflict. Only the slower one
// includes the oldest versions, and it must remove them before the faster one removes their
// successor.
func TestLinearizeOrdersOverlappingExpirations(t *testing.T) {
	const versions = 14
	basis, initial := new(object.Basis), keyState{}
	var noncurrent []uint64 // oldest first
	for seq := uint64(versions); seq > 0; seq-- {
		v := metadata.Version{Kind: metadata.VersionObject, Seq: seq, ID: metadata.VersionID{byte(seq)}}
		basis.Versions = append(basis.Versions, v)
		initial.versions = append(initial.versions, keyVersion{attributes: storedAttributes(&v)})
		if seq < versions {
			noncurrent = slices.Insert(noncurrent, 0, seq)
		}
	}
	for _, c := range []struct {
		onlySlower int   // the number of oldest versions that only the slower job includes
		kept       []int // the indexes of the remaining versions
	}{
		{1, []int{0, 1}},
		{5, []int{0, 1}},
		{1, []int{0, 5}},
		{3, []int{0, 2, 6}},
		{0, []int{0, 2, 5, 8, 11}},
		{3, []int{0, 2, 4, 6, 9}},
	} {
		k := &racedKey{b: &racedBucket{c: &contention{w: &world{hist: new(history)}}}}
		at := func(call, ret int64, err error) *request { return &request{k: k, call: call, ret: ret, err: err} }
		conflict := errs.E("sim", errs.Conflict, "the key changed concurrently")
		at(1, 2, nil).commit("", func(*keyState) []keyState { return []keyState{initial} })
		removed := versions - len(c.kept)
		at(3, 8, conflict).expired(&object.Expiry{Versions: noncurrent}, basis, object.Expired{Versions: c.onlySlower + 1})
		at(4, 5, conflict).expired(&object.Expiry{Versions: noncurrent[c.onlySlower:]}, basis, object.Expired{Versions: removed - c.onlySlower - 1})
		var kept []attributes
		for _, i := range c.kept {
			kept = append(kept, initial.versions[i].attributes)
		}
		at(6, 7, nil).observeVersions(kept)
		if err := linearize(k.steps); err != nil {
			t.Errorf("%+v: the history %v", c, err)
		}
	}
}

func TestLinearizeAgreesWithExhaustiveSearch(t *testing.T) {
	const histories = 1000
	accepted := 0
	for seed := *flagFrom; seed < *flagFrom+histories; seed++ {
		steps := randomHistory(rand.New(rand.NewPCG(seed, 0)))
		want := hasLinearization(steps, keyState{})
		if err := linearize(steps); (err == nil) != want {
			t.Fatalf("seed %d: got %v, want linearizable = %v", seed, err, want)
		}
		if want {
			accepted++
		}
	}
	if accepted < histories/10 || accepted > histories*9/10 {
		t.Errorf("%d of %d histories from seed %d are linearizable, want 10%% to 90%%", accepted, histories, *flagFrom)
	}
}

// randomHistory returns requests that read, remove and create the versions of a key.
func randomHistory(rng *rand.Rand) []step {
	var all []keyVersion
	for _, id := range []string{object.NullVersion, "b", "a"} {
		all = append(all, keyVersion{attributes: attributes{versionName: versionName{id: id}}})
	}
	k := &racedKey{b: &racedBucket{c: new(contention)}}
	(&request{k: k, ret: 1}).commit("", func(*keyState) []keyState { return []keyState{{versions: all}} })
	for times := range slices.Chunk(rng.Perm(10), 2) {
		r := &request{k: k, call: int64(2 + slices.Min(times)), ret: int64(2 + slices.Max(times))}
		if rng.IntN(4) == 0 {
			r.err = errCrashed
		}
		switch rng.IntN(5) {
		case 0, 1:
			var got []attributes
			for _, v := range all {
				if rng.IntN(3) > 0 {
					got = append(got, v.attributes)
				}
			}
			r.observeVersions(got)
		case 2:
			r.commit("remove or create the null version", func(s *keyState) []keyState {
				rest := s.without(s.find(&all[0].id))
				return []keyState{rest, {versions: slices.Concat(all[:1], rest.versions)}}
			})
		default:
			for range 1 + rng.IntN(2) {
				id := all[rng.IntN(len(all))].id
				r.add("remove "+id, step{optional: rng.IntN(2) == 0, removes: id, apply: func(s *keyState) []keyState {
					if i := s.find(&id); i >= 0 {
						return []keyState{s.without(i)}
					}
					return nil
				}})
			}
		}
	}
	return k.steps
}

// hasLinearization tries every order of the steps, without any of the shortcuts of linearize.
func hasLinearization(steps []step, state keyState) bool {
	for i, x := range steps {
		if slices.ContainsFunc(steps, func(other step) bool { return other.ret < x.call }) {
			continue
		}
		var outcomes []keyState
		if x.apply != nil {
			outcomes = x.apply(&state)
		}
		if x.optional || x.ret == forever || x.holds != nil && x.holds(&state) {
			outcomes = append(outcomes, state)
		}
		rest := slices.Concat(steps[:i], steps[i+1:])
		if slices.ContainsFunc(outcomes, func(next keyState) bool { return hasLinearization(rest, next) }) {
			return true
		}
	}
	return len(steps) == 0
}
