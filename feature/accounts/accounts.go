// Package accounts provides the admin routes that create, close and remove accounts (tenants).
// Package auth/iam stores the accounts.
package accounts

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/feature/accountlimits"
	"github.com/ostraka/ostraka/feature/quota"
	"github.com/ostraka/ostraka/internal/errs"
)

// Module returns the accounts feature.
func Module(env feature.Env) feature.Module {
	s := service{env}
	return feature.Module{
		Name: "accounts",
		Routes: []admin.Route{
			// Lists the accounts, starting with the operator's.
			admin.Get("accounts", "admin:ListAccounts", s.list),
			// Creates an account, and returns its root credentials.
			admin.Post("accounts/create", "admin:CreateAccount", s.create).WithSecrets(),
			// Replaces an account's root credentials.
			admin.Post("accounts/key", "admin:CreateAccountKey", withAccount(env, s.replaceRootKey)).WithSecrets(),
			// Disables an account's keys and sessions.
			admin.Post("accounts/close", "admin:CloseAccount", withAccount(env, s.close)),
			// Revokes the existing temporary credentials of an account, user or role.
			admin.Post("accounts/end-sessions", "admin:EndSessions", s.revokeSessions),
			// Reopens a closed account.
			admin.Post("accounts/open", "admin:OpenAccount", withAccount(env, s.reopen)),
			// Removes an account. Fails with 412 unless it is closed and owns no buckets.
			admin.Post("accounts/remove", "admin:RemoveAccount", withAccount(env, s.remove)),
		},
	}
}

// withAccount returns a handler that calls do with the ID of the account that the request names.
func withAccount[A any](env feature.Env, do func(context.Context, string) (*A, error)) func(*http.Request, *adminapi.AccountRequest) (*A, error) {
	return func(r *http.Request, q *adminapi.AccountRequest) (*A, error) {
		id, err := env.ResolveAccount(q.Account)
		if err != nil {
			return nil, err
		}
		return do(r.Context(), id)
	}
}

type service struct{ feature.Env }

func (s service) list(*http.Request) (*adminapi.AccountList, error) {
	var list adminapi.AccountList
	for a, err := range s.IAM.Accounts() {
		if err != nil {
			return nil, err
		}
		list.Accounts = append(list.Accounts, *s.describe(a))
	}
	return &list, nil
}

// create creates an account and an access key for its root user.
func (s service) create(r *http.Request, q *adminapi.AccountRequest) (*adminapi.NewAccount, error) {
	a, err := s.IAM.CreateAccount(r.Context(), strings.TrimSpace(q.Name))
	if err != nil {
		return nil, err
	}
	return s.replaceRootKey(r.Context(), a.ID)
}

// replaceRootKey creates an access key for the account's root user, and revokes the previous ones.
func (s service) replaceRootKey(ctx context.Context, id string) (*adminapi.NewAccount, error) {
	access, secret, err := s.IAM.NewRootKey(ctx, id)
	if err != nil {
		return nil, err
	}
	a, err := s.IAM.Account(id)
	if err != nil {
		return nil, err
	}
	return &adminapi.NewAccount{AccountInfo: *s.describe(a), AccessKey: access, SecretKey: secret}, nil
}

// close disables all keys and sessions of an account.
func (s service) close(ctx context.Context, id string) (*adminapi.AccountInfo, error) {
	a, err := s.IAM.CloseAccount(ctx, id)
	if err != nil {
		return nil, err
	}
	return s.describe(a), nil
}

// reopen undoes close.
func (s service) reopen(ctx context.Context, id string) (*adminapi.AccountInfo, error) {
	a, err := s.IAM.OpenAccount(ctx, id)
	if err != nil {
		return nil, err
	}
	return s.describe(a), nil
}

// revokeSessions revokes the temporary credentials of a user or a role. If the request names
// neither, it revokes those of the whole account.
func (s service) revokeSessions(r *http.Request, q *adminapi.SessionsRequest) (*struct{}, error) {
	if q.User != "" && q.Role != "" {
		return nil, errs.E("accounts.revokeSessions", errs.Invalid, "specify either a user or a role, not both")
	}
	id, err := s.ResolveAccount(q.Account)
	if err != nil {
		return nil, err
	}
	if q.User == "" && q.Role == "" {
		return &struct{}{}, s.IAM.EndSessions(r.Context(), id)
	}
	return &struct{}{}, s.IAM.EndSessionsOf(r.Context(), id, q.User, q.Role)
}

// remove deletes a closed account that owns no buckets, with its limits and quota.
func (s service) remove(ctx context.Context, id string) (*struct{}, error) {
	if err := s.Control.Refresh(ctx); err != nil {
		return nil, err
	}
	a, err := s.IAM.Account(id)
	if err != nil {
		return nil, err
	}
	if n := s.describe(a).Buckets; n > 0 {
		return nil, errs.E("accounts.remove", errs.Precondition, fmt.Sprintf("the account still owns %d buckets: reopen it, delete the buckets, and close it again", n))
	}
	if err := s.IAM.RemoveAccount(ctx, id); err != nil {
		return nil, err
	}
	if err := accountlimits.Remove(ctx, s.Env, a.Canonical); err != nil {
		return nil, err
	}
	return &struct{}{}, quota.NewAccounts(s.Control).Set(ctx, a.Canonical, 0)
}

func (s service) describe(a *iam.Account) *adminapi.AccountInfo {
	info := &adminapi.AccountInfo{
		ID: a.ID, Canonical: a.Canonical, Name: a.Name, Operator: a.Canonical == s.Operator.Canonical,
		Created: feature.OptionalTime(a.Created), Closed: feature.OptionalTime(a.Closed),
	}
	for _, key := range a.Keys {
		info.RootKeys = append(info.RootKeys, key.ID)
	}
	for _, b := range s.Control.State().Buckets() {
		if b.Owner == a.Canonical {
			info.Buckets++
		}
	}
	return info
}
