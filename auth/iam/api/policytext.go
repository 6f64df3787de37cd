package api

import (
	"fmt"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/awsquery/iamapi"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/policy"
)

// parsePolicy parses a new identity-based or session policy. It rejects nonexistent actions until
// the cluster's upgrade is finalized, because a node with an older version could not parse the
// policy and would deny every request by a principal that has it.
func (c *call) parsePolicy(kind policy.Kind, text string) (*policy.Policy, error) {
	p, err := policy.ParseLenient(kind, text)
	if err != nil {
		return p, err
	}
	if err := auth.CheckNewActions(p, c.h.Features); err != nil {
		return nil, policy.NewError(iamapi.MalformedPolicyDocument.Code, errs.Public(err))
	}
	if len(p.UnknownActions()) == 0 || c.h.Features.Supports(upgrade.UnknownActions) {
		return p, nil
	}
	why := errs.Public(upgrade.UnknownActions.NotFinalized("api.parsePolicy", errs.Precondition))
	message := fmt.Sprintf("The action %q does not exist, and %s", p.UnknownActions()[0], why)
	return nil, policy.NewError(iamapi.MalformedPolicyDocument.Code, message)
}
