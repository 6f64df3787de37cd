package iam

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

// This file contains the operator's account management functions.

// rejectOperatorAccount returns an error if id is the operator account.
func (s *Store) rejectOperatorAccount(id string) error {
	if id == s.operator.ID {
		return errs.E("iam", errs.Precondition, "the operator account cannot be closed; to manage its root keys, use `ostraka admin keys`")
	}
	return nil
}

// NewRootKey creates an access key for an account's root user and revokes the previous keys.
func (s *Store) NewRootKey(ctx context.Context, account string) (id, secret string, err error) {
	if err := s.rejectOperatorAccount(account); err != nil {
		return "", "", err
	}
	if _, err := s.Account(account); err != nil {
		return "", "", err
	}
	id, secret = NewKeyID(KeyPrefix), NewSecret()
	if err := s.KeepSecret(ctx, account, "", id, secret); err != nil {
		return "", "", err
	}
	var before []AccessKey
	_, err = s.ChangeAccount(ctx, account, func(a *Account) error {
		before = a.Keys
		a.Keys = []AccessKey{{ID: id, Created: s.now().UTC().Truncate(time.Second)}}
		return nil
	})
	if err != nil {
		_ = s.ForgetSecret(ctx, id) // The secret was never disclosed.
		return "", "", err
	}
	for _, k := range before {
		_ = s.ForgetSecretOf(ctx, account, "", k.ID) // The key no longer works either way.
	}
	return id, secret, nil
}

// CloseAccount immediately disables all keys and sessions of an account. Its buckets are preserved,
// but are inaccessible until the account is reopened.
func (s *Store) CloseAccount(ctx context.Context, id string) (*Account, error) {
	if err := s.rejectOperatorAccount(id); err != nil {
		return nil, err
	}
	return s.ChangeAccount(ctx, id, func(a *Account) error {
		if a.Closed.IsZero() {
			a.Closed = s.now().UTC().Truncate(time.Second)
		}
		return nil
	})
}

// OpenAccount reopens a closed account. Its earlier sessions remain revoked.
func (s *Store) OpenAccount(ctx context.Context, id string) (*Account, error) {
	return s.ChangeAccount(ctx, id, func(a *Account) error {
		if !a.Closed.IsZero() {
			a.Closed = time.Time{}
			a.startEpoch(s.now())
		}
		return nil
	})
}

// RemoveAccount deletes a closed account with all its users, groups, roles and policies. The caller
// must check that the account owns no data. A failed call can be retried.
func (s *Store) RemoveAccount(ctx context.Context, id string) error {
	const op = "iam.RemoveAccount"
	if err := s.rejectOperatorAccount(id); err != nil {
		return err
	}
	if err := s.docs.Refresh(ctx); err != nil {
		return err
	}
	a, err := s.Account(id)
	if err != nil {
		return err
	}
	if a.Closed.IsZero() {
		return errs.E(op, errs.Precondition, "the account is open; close it before you remove it")
	}
	from := s.docs.Snapshot()
	for d := range from.Documents(keyCollection) {
		k, _, err := read[keySecret](s, from, keyCollection, d.Key)
		if err == nil && k.Account != id {
			continue
		}
		if err != nil {
			return err
		}
		if err := s.rememberSecret(ctx, id, d.Key, Revoked{Deleted: true}); err != nil {
			return err
		}
		if err := s.ForgetSecret(ctx, d.Key); err != nil {
			return err
		}
	}
	for d := range from.Documents(passwords(id)) {
		if err := s.rememberPassword(ctx, id, d.Key); err != nil {
			return err
		}
	}
	for _, collection := range s.collections(id) {
		for d := range from.Documents(collection) {
			if err := s.docs.DeleteDocument(ctx, collection, d.Key, d.Revision); err != nil {
				return err
			}
		}
	}
	s.releaseAlias(ctx, id, a.Alias)
	d, _ := from.Document(AccountCollection, id)
	return s.docs.DeleteDocument(ctx, AccountCollection, id, d.Revision)
}

// collections returns the names of an account's own collections.
func (s *Store) collections(account string) (list []string) {
	list = append(list, passwords(account), usedCollection(account))
	for _, b := range []interface{ collections(string) []string }{&s.Users, &s.Groups, &s.Roles, &s.Policies, &s.Providers} {
		list = append(list, b.collections(account)...)
	}
	return list
}
