// Package freshness lets a request establish that it acts on every setting that was acknowledged
// before it started. It defines the control plane revision that nodes exchange, and the check that
// travels in a request's context. It does no I/O: package cluster catches up, and package
// engine queries the drives.
//
// See docs/internals/decisions/0032-current-settings.md.
package freshness

import "cmp"

// Revision identifies the last command that a control plane state includes. The zero value precedes
// all others. Recovery files store its JSON form.
type Revision struct {
	// Generation counts the recoveries and restores of the control plane.
	Generation uint64 `json:"generation"`
	// Started and Tag distinguish generations that have the same number.
	Started int64  `json:"started"`
	Tag     uint64 `json:"tag"`
	Index   uint64 `json:"index"`
}

// Compare returns a positive number if r is newer than o, a negative one if it is older, and
// otherwise 0.
func (r Revision) Compare(o Revision) int {
	return cmp.Or(cmp.Compare(r.Generation, o.Generation), cmp.Compare(r.Started, o.Started),
		cmp.Compare(r.Tag, o.Tag), cmp.Compare(r.Index, o.Index))
}

// Before reports whether r is older than o.
func (r Revision) Before(o Revision) bool { return r.Compare(o) < 0 }

// Mark records what a process knew at one instant. If a later Mark is equal, the local state has
// not changed in between, and no node has reported a newer one.
type Mark struct {
	Revision Revision // of the local state
	Reports  uint64   // number of replies so far whose revision was ahead of the local state
}
