package policy

import "slices"

// AllowsReplicas reports whether a statement allows an action that accepts replicas from another
// site, on any resource and under any condition.
func (p *Policy) AllowsReplicas() bool {
	return slices.ContainsFunc(p.statements, func(s statement) bool { return !s.deny && s.actions.meets(&replicaActionSet) })
}
