package iam

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/policy"
)

// unrestricted is a session policy that restricts nothing. Without an Allow, session policies deny all.
const unrestricted = `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}`

var unrestrictedPolicy = sync.OnceValues(func() (*policy.Policy, error) { return policy.Parse(policy.Session, unrestricted) })

// NewNarrowedSession issues temporary credentials for the principal of id, with its permissions minus
// those that the given policies deny. The policies must consist of Deny statements, and must deny IAM
// and STS. The credentials expire after life, and end when the caller's do.
//
// This is the only kind of session that a service account can have.
func (s *Store) NewNarrowedSession(id *auth.Identity, denials []string, life time.Duration) (Credentials, error) {
	a, err := s.Canonical(id.AccountID)
	if err != nil {
		return Credentials{}, err
	}
	now := s.now()
	x, expires := auth.Session{Type: policy.User, By: id.AccessKeyID}, s.limitToKey(id.Origin, now.Add(life))
	switch {
	case id.Session != nil:
		if x = *id.Session; x.Expires.Before(expires) {
			expires = x.Expires
		}
		if x.Provider == "" {
			x.Audience = "" // The credentials are not a console session.
		}
	case id.Root:
		x.Type = policy.Root
	}
	if x.Origin = id.Origin; x.Origin != nil {
		x.By = "" // Nor are they a password sign-in.
	}
	x.Policies = slices.Clone(x.Policies)
	if len(x.Policies)+len(x.Managed) == 0 && x.Type != policy.FederatedUser && !id.ServiceAccount {
		x.Policies = []string{unrestricted}
	}
	for _, text := range denials {
		if _, err := policy.Parse(policy.Session, text); err != nil {
			return Credentials{}, err
		}
		if !slices.Contains(x.Policies, text) {
			x.Policies = append(x.Policies, text)
		}
	}
	x.Issued, x.Expires = now.UTC().Truncate(time.Millisecond), expires.UTC().Truncate(time.Second)
	if id.Session != nil {
		x.Issued = id.Session.Issued // A policy that denies older sessions must also deny this one.
	} else {
		x.Generation = s.currentGeneration(a.ID, id.UniqueID)
	}
	made, err := s.issueSession(a, id.UniqueID, x, func(string) string { return NewSecret() })
	if errors.Is(err, ErrPacked) {
		err = errs.E("iam", errs.Invalid, "the caller's session policies and tags leave no space for narrower credentials: use a smaller session policy")
	}
	return made, err
}
