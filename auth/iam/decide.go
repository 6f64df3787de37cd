package iam

import (
	"context"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/policy"
)

// Decide implements auth.Decider. It authorizes the requests of every API. Cluster-wide resources
// belong to the operator account.
func (s *Store) Decide(_ context.Context, r *auth.AccessRequest) error {
	id := r.Identity
	shared := r.Bucket != nil && r.Bucket.Config.Shared()
	if id.Root && id.Session == nil && !id.Anonymous && !shared && r.Resource.Owner == id.AccountID && id.AccountID == s.operator.Canonical {
		return nil // fast path for single-user deployments
	}
	p, err := s.Principal(id)
	if err != nil {
		s.log.Warn("request denied: failed to determine the caller's permissions", "caller", id.String(), "err", err)
		return auth.ErrDenied
	}
	if id.Session != nil {
		with := *r
		with.Keys, r = keysOf(id, r.Keys), &with
	}
	d := auth.EvaluateBucket(r, p, s)
	s.recordProxyDenial(d)
	switch d.Outcome {
	case policy.Allowed:
		return nil
	case policy.Undecided:
		return auth.ErrUndecided
	}
	return auth.Denial(r, p, d)
}

// keysOf adds the condition keys of the caller's session to those of the request.
func keysOf(id *auth.Identity, request policy.Keys) policy.Keys {
	if id.Session == nil {
		return request
	}
	return sessionKeys{request, id.Session}
}

// Assumption is an authorization request to assume a role.
type Assumption struct {
	Action  string // an sts:AssumeRole action, sts:TagSession or sts:SetSourceIdentity
	Account string // the role's account
	Role    *Role
	Keys    policy.Keys
}

// MayAssume authorizes a user or session to assume a role. The role's trust policy must allow it.
// The root user cannot assume roles.
// https://docs.aws.amazon.com/IAM/latest/UserGuide/id_roles_use.html
func (s *Store) MayAssume(id *auth.Identity, a Assumption) error {
	p, err := s.Principal(id)
	if err != nil || p.Type == policy.Root {
		return auth.ErrDenied
	}
	a.Keys = keysOf(id, a.Keys)
	return s.decideAssumption(a, p)
}

// MayAssumeBy is like MayAssume for a caller authenticated by the identity provider with the given
// ARN.
func (s *Store) MayAssumeBy(provider string, a Assumption) error {
	return s.decideAssumption(a, &policy.Principal{Type: policy.WebIdentity, ARN: provider})
}

func (s *Store) decideAssumption(a Assumption, p *policy.Principal) error {
	trust := a.Role.TrustPolicy()
	if trust == nil {
		return auth.ErrDenied
	}
	q := policy.Request{Principal: p, Action: a.Action, Resource: ARN(a.Account, "role", &a.Role.Entity), Owner: a.Account, Policy: trust, Keys: a.Keys}
	d := policy.Evaluate(&q)
	s.recordProxyDenial(d)
	if d.Outcome != policy.Allowed {
		return auth.ErrDenied
	}
	return nil
}
