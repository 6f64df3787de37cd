package api

import (
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/awsquery/iamapi"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/policy"
)

// parsePolicy parses a new identity-based or session policy.
func (c *call) parsePolicy(kind policy.Kind, text string) (*policy.Policy, error) {
	p, err := policy.ParseLenient(kind, text)
	if err != nil {
		return p, err
	}
	if err := auth.CheckNewActions(p, c.h.Features); err != nil {
		return nil, policy.NewError(iamapi.MalformedPolicyDocument.Code, errs.Public(err))
	}
	return p, nil
}
