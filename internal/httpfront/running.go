package httpfront

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
)

// stripes is the number of parts of a set of exchanges.
const stripes = 64

// exchanges is the set of running exchanges. Every request adds and removes one, so the set is
// divided into stripes with separate locks. The zero value is an empty set.
type exchanges struct {
	stripes [stripes]stripe
	count   atomic.Int64
}

// stripe is one part of a set of exchanges.
type stripe struct {
	// mu guards members, and the deadlines of the members. A deadline is therefore never set on
	// behalf of a request that has ended.
	mu      sync.Mutex
	members map[*exchange]struct{}
	_       [48]byte // Each stripe has its own cache line.
}

// add adds x, and returns the new size of the set.
func (e *exchanges) add(x *exchange) int {
	s := &e.stripes[rand.IntN(stripes)]
	x.stripe = s
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.members == nil {
		s.members = make(map[*exchange]struct{})
	}
	s.members[x] = struct{}{}
	return int(e.count.Add(1))
}

// remove removes x, unless it has been evicted.
func (e *exchanges) remove(x *exchange) {
	x.stripe.mu.Lock()
	defer x.stripe.mu.Unlock()
	e.removeLocked(x)
}

// removeLocked implements remove. The caller must hold x.stripe.mu.
func (e *exchanges) removeLocked(x *exchange) {
	if _, found := x.stripe.members[x]; found {
		delete(x.stripe.members, x)
		e.count.Add(-1)
	}
}

// all iterates over the exchanges. The body of the loop runs with the lock of the exchange's stripe.
func (e *exchanges) all(yield func(*exchange) bool) {
	for i := range e.stripes {
		if !e.stripes[i].visit(yield) {
			return
		}
	}
}

// visit calls yield for each member until it returns false, and reports whether it never did.
func (s *stripe) visit(yield func(*exchange) bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for x := range s.members {
		if !yield(x) {
			return false
		}
	}
	return true
}

// evictEarliest removes the exchange for which since returns the earliest time other than 0, passes
// it to abort, and returns it. It returns nil if there is no such exchange. Both functions run with
// the lock of the exchange's stripe.
func (e *exchanges) evictEarliest(since func(*exchange) int64, abort func(*exchange)) *exchange {
	// Lock the whole set, so that concurrent callers evict different exchanges.
	for i := range e.stripes {
		e.stripes[i].mu.Lock()
	}
	defer func() {
		for i := range e.stripes {
			e.stripes[i].mu.Unlock()
		}
	}()

	var earliest *exchange
	var earliestAt int64
	for i := range e.stripes {
		for x := range e.stripes[i].members {
			if at := since(x); at != 0 && (earliest == nil || at < earliestAt) {
				earliest = x
				earliestAt = at
			}
		}
	}
	if earliest != nil {
		e.removeLocked(earliest)
		abort(earliest)
	}
	return earliest
}
