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
	sets  atomic.Uint64 // rows that were set, counted once their batch is applied
	known atomic.Pointer[gap]
}

// gap says that there is no row below end, as long as sets has not changed.
type gap struct {
	sets uint64
	end  []byte
}

// applied takes note of a batch that may have been applied, before its writer learns of that.
func (f *fronts) applied(b *metadata.Batch) {
	for i := range b.Ops {
		if op := &b.Ops[i]; op.Kind == metadata.OpSet && len(op.Key) > 0 {
			f[op.Key[0]].sets.Add(1)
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
	l.sets = l.of.sets.Load()
	if known := l.of.known.Load(); known != nil && known.sets == l.sets {
		l.end = known.end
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
