package auth

import (
	"fmt"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/policy"
)

// CheckNewActions returns an error of kind Precondition if a policy names an action that some nodes of
// the cluster may not support. Call it before you store a policy. An older node that cannot parse the
// policy would deny every request to which it applies.
func CheckNewActions(p *policy.Policy, features upgrade.Gate) error {
	const op = "auth.CheckNewActions"
	for _, required := range p.Requirements() {
		if !features.Supports(required.Feature) {
			why := errs.Public(required.Feature.NotFinalized(op, errs.Precondition))
			return errs.E(op, errs.Precondition, fmt.Sprintf("the action %q cannot be used yet: %s", required.Element, why))
		}
	}
	return nil
}
