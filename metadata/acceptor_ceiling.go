package metadata

import "encoding/binary"

// Ceiling returns the durable promise ceiling. After a restart, every ballot up to this counter
// counts as promised. The ceiling never decreases.
func (a *Acceptor) Ceiling() uint64 { return a.ceiling.Load() }

// RaiseCeiling durably increments the promise ceiling, the upper bound on promised ballots. An
// older copy of the drive can then be recognized by its lower ceiling. If nothing was written since
// the last call, RaiseCeiling does nothing unless the argument idle is true.
func (a *Acceptor) RaiseCeiling(idle bool) error {
	written := a.written.Swap(false)
	if !written && !idle {
		return nil
	}
	a.ceilingMu.Lock()
	defer a.ceilingMu.Unlock()
	return a.writeCeiling(a.ceiling.Load() + 1)
}

// Use records that the drive was written to, so that the next RaiseCeiling takes effect.
func (a *Acceptor) Use() {
	if !a.written.Load() { // a load is cheaper than a store on every call
		a.written.Store(true)
	}
}

// ensureCeiling makes sure that a promise with the given ballot counter survives a restart. If
// necessary, it raises the durable upper bound on promised counters (the ceiling).
func (a *Acceptor) ensureCeiling(counter uint64) error {
	if counter <= a.ceiling.Load() {
		return nil
	}

	a.ceilingMu.Lock()
	defer a.ceilingMu.Unlock()
	if counter <= a.ceiling.Load() {
		return nil
	}
	return a.writeCeiling(counter + a.ceilingLead)
}

// writeCeiling durably sets the upper bound on promised ballot counters. The caller holds
// a.ceilingMu.
func (a *Acceptor) writeCeiling(ceiling uint64) error {
	key := ceilingKey()
	var b Batch
	b.Set(key, withSum(key, binary.AppendUvarint([]byte{rowFormat}, ceiling)))
	if err := a.kv.Apply(&b, true); err != nil {
		return err
	}
	a.ceiling.Store(ceiling)
	return nil
}
