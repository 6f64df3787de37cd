package policy

import "slices"

// NewAction returns an element of Action or NotAction that requires cluster version 3 or later, or
// "".
//
// Deprecated: Use Requirements.
func (p *Policy) NewAction() string { return p.elementRequiring(3) }

// Version4Action is like NewAction for cluster version 4.
//
// Deprecated: Use Requirements.
func (p *Policy) Version4Action() string { return p.elementRequiring(4) }

// Version5Action is like NewAction for cluster version 5.
//
// Deprecated: Use Requirements.
func (p *Policy) Version5Action() string { return p.elementRequiring(5) }

// Version6Action is like NewAction for cluster version 6.
//
// Deprecated: Use Requirements.
func (p *Policy) Version6Action() string { return p.elementRequiring(6) }

// IsVersion6Action reports whether the action with this name was added with cluster version 6.
//
// Deprecated: Use ActionVersion.
func IsVersion6Action(name string) bool { return ActionVersion(name) == 6 }

// elementRequiring returns the last element that requires at least the given cluster version, or
// "".
func (p *Policy) elementRequiring(version uint64) string {
	for _, r := range slices.Backward(p.requirements) {
		if r.Feature.Version() >= version {
			return r.Element
		}
	}
	return ""
}
