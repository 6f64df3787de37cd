package api

import (
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/awsquery/stsapi"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/internal/share"
)

var (
	requestLimits = share.Limits{Tenants: maxRequests, PerTenant: maxRequests * 3 / 4, Reserve: maxRequests / 4, Operator: maxRequests}
	signInLimits  = share.Limits{Tenants: 32, PerTenant: 16, Reserve: 16, Operator: 16}
)

// takeSlot takes a slot for a request. Anonymous callers count as one tenant.
func (h *Handler) takeSlot(id *auth.Identity) (release func(), err error) {
	return take(h.slots, share.Owner{Account: id.AccountID, Operator: id.AccountID == h.Store.Operator().Canonical})
}

// takeSignInSlot takes a slot of the account that a request signs in to, so that one tenant's slow identity
// provider does not block other accounts. The LDAP directory belongs to the operator, who has separate
// slots for each method: an outage of the directory or provider must not block the sign-in to the console.
func (h *Handler) takeSignInSlot(request any) (release func(), err error) {
	account, method := "", "ldap"
	switch q := request.(type) {
	case *stsapi.AssumeRoleWithWebIdentityRequest:
		account, _, _, _, _ = iam.ParseARN(q.RoleArn)
		method = "token"
	case *getSessionTokenByPasswordRequest:
		method = "password"
		if q.Account != nil {
			account = *q.Account
		}
		if a, err := h.Store.AccountByAlias(account); err == nil {
			account = a.ID
		}
	}
	if account == "" || account == h.Store.Operator().ID {
		return take(h.signInSlots, share.Owner{Account: method, Operator: true})
	}
	return take(h.signInSlots, share.Owner{Account: account})
}

func take(slots *share.Slots, o share.Owner) (release func(), err error) {
	release, ok := slots.Take(o)
	if !ok {
		return nil, throttled
	}
	return release, nil
}
