package disk

import (
	"bytes"
	"sync/atomic"

	"github.com/ostraka/ostraka/metadata"
)

// fronts remember where the first row of each namespace of a record store is, until a row is set there. Work lists are read from their beginning every few
// seconds, and what was taken off them lies in the way until it is compacted: in a store at rest, for ever.
type fronts [256]front

// front is that of one namespace.
type front struct {
	// Rows that were set, counted before their batch is applied and after. In between, for as long as a sync takes, an iterator may see them or not.
	begun, ended atomic.Uint64
	known        atomic.Pointer[gap]
}

// gap says that there is no row below end, until more rows than sets were set.
type gap struct {
	sets uint64
	end  []byte
}

// begin is called before b is applied, and end after, whatever came of it.
func (f *fronts) begin(b *metadata.Batch) { f.each(b, func(x *front) { x.begun.Add(1) }) }
func (f *fronts) end(b *metadata.Batch)   { f.each(b, func(x *front) { x.ended.Add(1) }) }

// each calls count for each row that b sets.
func (f *fronts) each(b *metadata.Batch, count func(*front)) {
	for i := range b.Ops {
		if op := &b.Ops[i]; op.Kind == metadata.OpSet && len(op.Key) > 0 {
			count(&f[op.Key[0]])
		}
	}
}

// frontLook is what an iterator knows of the front of its range. The zero value knows nothing, and learns nothing.
type frontLook struct {
	gap
	of    *front
	upper []byte
}

// look is called before an iterator over [lower, upper) is made. It keeps upper.
func (f *fronts) look(lower, upper []byte) frontLook {
	if len(lower) != 1 || upper == nil || bytes.Compare(upper, []byte{lower[0] + 1}) > 0 {
		return frontLook{}
	}
	l := frontLook{of: &f[lower[0]], upper: upper}
	l.sets = l.of.ended.Load()
	if known := l.of.known.Load(); known != nil && known.sets == l.sets {
		l.end = known.end
	}
	return l
}

// made is called once the iterator is made. If it may see a row that look did not count, nothing is known.
func (l frontLook) made() frontLook {
	if l.of == nil || l.of.begun.Load() != l.sets {
		return frontLook{}
	}
	return l
}

// found takes note of the first key of the iterator; nil: it has none.
func (l *frontLook) found(first []byte) {
	if first == nil {
		first = l.upper
	}
	if l.of != nil && bytes.Compare(first, l.end) > 0 {
		l.of.known.Store(&gap{l.sets, bytes.Clone(first)})
	}
}
