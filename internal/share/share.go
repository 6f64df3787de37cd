// Package share divides a limited number of concurrency slots between accounts, so that a few tenants
// can lock out neither the other tenants nor the operator. It never queues a caller.
package share

import "sync"

// Limits are numbers of slots.
type Limits struct {
	Tenants   int // for all tenant accounts together
	PerTenant int
	// Reserve is the part of Tenants that is kept for accounts that use few slots. An account can take one
	// of these slots only if it holds less than an eighth of the number that are free.
	Reserve int
	// Operator is the number of additional slots for each of the operator's uses. Tenants cannot take them.
	Operator int
}

// Owner identifies the holder of a slot.
type Owner struct {
	Account  string
	Operator bool
}

// Slots tracks the slots that are in use. It is safe for concurrent use.
type Slots struct {
	limits Limits

	mu      sync.Mutex // guards the fields below
	held    map[Owner]int
	total   int
	tenants int
}

// New returns Slots that are all free.
func New(l Limits) *Slots { return &Slots{limits: l, held: map[Owner]int{}} }

// Take takes a slot for o, and returns a function that releases it. Calling that function again has no
// effect. If o cannot have another slot, ok is false.
func (s *Slots) Take(o Owner) (release func(), ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	held, free := s.held[o], s.limits.Tenants-s.tenants
	if ok = held < s.limits.Operator; !o.Operator {
		ok = held < s.limits.PerTenant && (free > s.limits.Reserve || 8*held < free)
	}
	if !ok {
		return nil, false
	}
	s.add(o, 1)
	return sync.OnceFunc(func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.add(o, -1)
	}), true
}

// InUse returns the number of slots that are taken, including the operator's.
func (s *Slots) InUse() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.total
}

// add counts n slots for o. The caller must hold s.mu.
func (s *Slots) add(o Owner, n int) {
	if s.total += n; !o.Operator {
		s.tenants += n
	}
	if s.held[o] += n; s.held[o] == 0 {
		delete(s.held, o)
	}
}
