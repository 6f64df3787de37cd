package iam

import (
	"cmp"
	"context"
	"crypto/subtle"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/errs"
)

// This file handles access keys with externally chosen IDs and secrets: those imported from another
// object store or defined in a declared state.

// MaxKeys is the maximum number of access keys per user. Two keys allow rotation.
const MaxKeys = 2

// Length limits for imported access keys, chosen so that clients can use the keys.
const (
	minGivenID, maxGivenID         = 3, 128
	minGivenSecret, maxGivenSecret = 8, 128
)

// Root returns the root user of the account.
func (a *Account) Root() auth.Identity {
	id := a.identity()
	id.Root = true
	return id
}

// CheckKeyID rejects access key IDs that clients could not use or that look like temporary
// credentials.
func CheckKeyID(id string) error {
	const op = "iam.CheckKeyID"
	switch {
	case len(id) < minGivenID || len(id) > maxGivenID:
		return errs.E(op, errs.Invalid, fmt.Sprintf("an access key ID must have %d to %d characters", minGivenID, maxGivenID))
	case strings.ContainsFunc(id, func(c rune) bool { return c <= ' ' || c > '~' || strings.ContainsRune(`/,=:"\%&`, c) }):
		return errs.E(op, errs.Invalid, `an access key ID must be printable ASCII without spaces or any of / , = : " \ % &`)
	case strings.HasPrefix(id, SessionPrefix):
		return errs.E(op, errs.Invalid, "access key IDs that start with "+SessionPrefix+" are reserved for temporary credentials")
	}
	return nil
}

// HasSecret reports whether an access key has the given secret. It returns false if the key does
// not exist or its secret cannot be read.
func (s *Store) HasSecret(id, secret string) bool {
	if s.keyring == nil {
		return false
	}
	is, _, err := s.secret(id)
	return err == nil && subtle.ConstantTimeCompare([]byte(is.secret), []byte(secret)) == 1
}

// GiveKey adds an access key with the given ID and secret to a user, or replaces the secret if the
// user already has the key. A new secret ends the sessions and jobs of the old one. user is a unique
// ID, or "" for the account's root user. It returns an Exists error if another user has the key ID.
func (s *Store) GiveKey(ctx context.Context, account, user, id, secret string, inactive bool) error {
	return s.PutKey(ctx, account, user, AccessKey{ID: id, Inactive: inactive}, secret)
}

// CheckSecret rejects secret access keys that are too short or too long.
func CheckSecret(secret string) error {
	if len(secret) < minGivenSecret || len(secret) > maxGivenSecret {
		return errs.E("iam.CheckSecret", errs.Invalid, fmt.Sprintf("a secret access key must have %d to %d characters", minGivenSecret, maxGivenSecret))
	}
	return nil
}

// PutKey is like GiveKey, but can also store a service account. If key.Service is nil, an existing
// service account keeps its restrictions. Unless the cause of ctx is ByCommand, PutKey neither sets a
// revoked secret in place of another one, nor activates an existing key.
func (s *Store) PutKey(ctx context.Context, account, user string, key AccessKey, secret string) error {
	const op = "iam.GiveKey"
	id := key.ID
	if err := cmp.Or(CheckKeyID(id), CheckSecret(secret), key.Service.Check()); err != nil {
		return err
	}
	if user == "" && key.Service != nil {
		return errs.E(op, errs.Invalid, "a service account must belong to a user")
	}
	if user == "" {
		if err := s.rejectOperatorAccount(account); err != nil {
			return err
		}
	}
	if err := s.docs.Refresh(ctx); err != nil {
		return err
	}
	given := s.subjectOfGiven(id, secret)
	records := given.records(s.docs.Snapshot())
	revoked := given.revoked(s.docs.Snapshot())
	isCommand := causeOf(ctx) == ByCommand
	if !isCommand && revoked.Replaced && !s.HasSecret(id, secret) {
		return errStaysRevoked("the secret of access key " + id)
	}
	made, set := false, s.now().UnixMilli()
	if k, _, err := read[keySecret](s, s.docs.Snapshot(), keyCollection, id); err == nil {
		if k.Account != account || k.User != user {
			return errs.E(op, errs.Exists, "another user already has the access key "+id)
		}
		if !s.HasSecret(id, secret) {
			if !isCommand && revoked.Forbids(s.RevokedKey(user, id)) {
				return errStaysRevoked("the secret of access key " + id)
			}
			if !isCommand {
				if err := s.passOnRestrictions(ctx, account, user, given); err != nil {
					return err
				}
			}
			// Replace the secret by deleting the old one and then storing the new one. In between,
			// neither works.
			err := s.rememberSecret(ctx, account, id, Revoked{Replaced: true})
			if err == nil {
				err = s.ForgetSecret(ctx, id)
			}
			if err == nil {
				err = s.docs.Refresh(ctx)
			}
			if err != nil {
				return err
			}
			made, set = true, max(set, k.Set+1) // Another node's clock may be ahead.
		}
	} else if !errs.Is(err, errs.NotFound) {
		return err
	} else {
		made = true
	}
	if made {
		if err := s.storeSecret(ctx, keySecret{Account: account, User: user, Set: set}, id, secret); err != nil {
			return err
		}
	}
	if made && isCommand {
		s.lift(ctx, records, func(r *Revoked) { *r = Revoked{} })
	}
	return s.changeKeys(ctx, account, user, func(keys []AccessKey) ([]AccessKey, error) {
		if i := slices.IndexFunc(keys, func(k AccessKey) bool { return k.ID == id }); i >= 0 {
			s.SetKeyStatus(&keys[i], key.Inactive || keys[i].Inactive && !isCommand)
			keys[i].Service = cmp.Or(key.Service, keys[i].Service)
			return keys, nil
		}
		key.Created = s.now().UTC().Truncate(time.Second)
		return append(keys, key), CheckKeyLimit(keys, key)
	})
}

// SetKeyStatus changes the status in a key's entry, which the caller must then store. A reactivation
// is counted, so that the sessions and jobs that the deactivation ended stay revoked.
func (s *Store) SetKeyStatus(k *AccessKey, inactive bool) {
	if k.Inactive && !inactive {
		k.Reactivations++
	}
	k.Inactive = inactive
}

// SwitchKey activates or deactivates an access key. user is as for GiveKey.
func (s *Store) SwitchKey(ctx context.Context, account, user, id string, inactive bool) error {
	return s.changeKeys(ctx, account, user, func(keys []AccessKey) ([]AccessKey, error) {
		i := slices.IndexFunc(keys, func(k AccessKey) bool { return k.ID == id })
		if i < 0 {
			return nil, errs.E("iam.SwitchKey", errs.NotFound, "no such access key: "+id)
		}
		s.SetKeyStatus(&keys[i], inactive)
		return keys, nil
	})
}

// TakeKey removes an access key. user is as for GiveKey.
func (s *Store) TakeKey(ctx context.Context, account, user, id string) error {
	err := s.changeKeys(ctx, account, user, func(keys []AccessKey) ([]AccessKey, error) {
		return slices.DeleteFunc(keys, func(k AccessKey) bool { return k.ID == id }), nil
	})
	if err != nil {
		return err
	}
	return s.ForgetSecretOf(ctx, account, user, id)
}

// changeKeys replaces the access keys of a user, or of the root user if user is empty, with the
// result of f.
func (s *Store) changeKeys(ctx context.Context, account, user string, f func([]AccessKey) ([]AccessKey, error)) error {
	if user == "" {
		_, err := s.ChangeAccount(ctx, account, func(a *Account) (err error) {
			a.Keys, err = f(a.Keys)
			return err
		})
		return err
	}
	u, err := s.Users.ByID(account, user)
	if err != nil {
		return err
	}
	_, err = s.Users.Change(ctx, account, u.Name, func(u *User) (err error) {
		if u.ID != user {
			return s.Users.missing(u.Name)
		}
		u.Keys, err = f(u.Keys)
		return err
	})
	return err
}
