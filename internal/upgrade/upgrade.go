// Package upgrade defines the features that a cluster can use only after a rolling upgrade has been
// finalized. It holds no state: the control plane stores the cluster version, and callers test a
// feature with cluster.State.Supports or with a Gate.
//
// A feature needs an entry in the table if it writes anything that the previous release cannot
// read, or if it changes how a Raft command is applied. That includes limits, because all nodes
// must accept and reject the same commands.
//
// The cluster version never decreases, so a feature that is supported stays supported.
package upgrade

import "github.com/ostraka/ostraka/internal/errs"

// Feature is a capability that requires a cluster version above Oldest. A nil *Feature stands for a
// capability that every cluster has.
type Feature struct {
	version     uint64
	description string
}

// table lists all features in declaration order. It is read-only after features.go is initialized.
var table []*Feature

func define(version uint64, description string) *Feature {
	f := &Feature{version, description}
	table = append(table, f)
	return f
}

// Version returns the first cluster version that supports f.
func (f *Feature) Version() uint64 { return f.version }

// SupportedAt reports whether a cluster that is finalized at the given version supports f.
func (f *Feature) SupportedAt(version uint64) bool { return f == nil || version >= f.version }

// NotFinalized returns the error for a request that needs f before the cluster supports it. Use
// errs.Unsupported for S3 requests and errs.Precondition for others; clients retry neither.
func (f *Feature) NotFinalized(op string, kind errs.Kind) error {
	return errs.E(op, kind, "the cluster does not support "+f.description+
		" until the upgrade is finalized: upgrade all nodes, then run `ostraka admin cluster finalize`")
}

// Pending returns the descriptions of the features that the given cluster version does not support.
func Pending(version uint64) []string {
	var list []string
	for _, f := range table {
		if !f.SupportedAt(version) {
			list = append(list, f.description)
		}
	}
	return list
}

// Gate tests features for packages that have no access to the control plane state.
type Gate func(*Feature) bool

// At returns a Gate that behaves like a cluster that is fixed at the given version.
func At(version uint64) Gate { return func(f *Feature) bool { return f.SupportedAt(version) } }

// Supports reports whether the cluster supports f. A nil Gate supports every feature.
func (g Gate) Supports(f *Feature) bool { return g == nil || f == nil || g(f) }
