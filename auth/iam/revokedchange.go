package iam

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

// This file derives the records of revokedkeys.go from each change of a user or account.
//
// A revocation is recorded before the owner's document is written, and lifted afterwards. A change that
// has read the revoked document therefore also sees the record. A failure in between leaves a record for
// a key that works, which only matters once that key has been removed.

// Cause is the reason for a change, which determines the revocations that the change may undo.
type Cause int

const (
	// ByCommand is a request about one key or user. It may undo every revocation.
	ByCommand Cause = iota
	// ByApply is a state file that an operator applies. It may reactivate a key and enable a user.
	ByApply
	// Unattended is the server's own state file, or an import. It undoes no recorded revocation.
	Unattended
)

type causeKey struct{}

// WithCause returns a context whose changes have the given cause. The default is ByCommand.
func WithCause(ctx context.Context, c Cause) context.Context {
	return context.WithValue(ctx, causeKey{}, c)
}

func causeOf(ctx context.Context) Cause {
	c, _ := ctx.Value(causeKey{}).(Cause)
	return c
}

func errStaysRevoked(what string) error {
	return errs.E("iam", errs.Precondition, what+" was revoked, so a state file or an import cannot reinstate it")
}

// credentials is the part of a user or account that can be revoked.
type credentials struct {
	user     string // unique ID, or "" for the root user
	keys     []AccessKey
	disabled bool
	password string // ID, or "" if there is none
}

func (u *User) credentials() credentials {
	c := credentials{user: u.ID, keys: u.Keys, disabled: u.Disabled}
	if u.Login != nil {
		c.password = u.Login.Password
	}
	return c
}

// credentialChange is one attempt to change the document of a user or account.
type credentialChange struct {
	*Store
	ctx     context.Context
	from    Snapshot
	cause   Cause
	account string
	user    string
	lifts   []func() // to run once the document is written
}

// changeCredentials calls write, which replaces a document of from, and updates the revocations.
func (s *Store) changeCredentials(ctx context.Context, from Snapshot, account string, was, next credentials, write func() error) error {
	c := &credentialChange{
		Store:   s,
		ctx:     ctx,
		from:    from,
		cause:   causeOf(ctx),
		account: account,
		user:    was.user,
	}
	if err := c.changeStatus(was.disabled, next.disabled); err != nil {
		return err
	}
	if was.password != "" && was.password != next.password {
		if err := s.rememberPassword(ctx, account, was.password); err != nil {
			return err
		}
	}

	removed := map[string]*AccessKey{}
	for i, k := range was.keys {
		removed[k.ID] = &was.keys[i]
	}
	for _, k := range next.keys {
		if err := c.changeKey(removed[k.ID], k); err != nil {
			return err
		}
		delete(removed, k.ID)
	}
	for _, k := range was.keys {
		if removed[k.ID] == nil {
			continue
		}
		if err := c.rememberKey(k.ID, Revoked{Deleted: c.cause == ByCommand, Pruned: c.cause != ByCommand}); err != nil {
			return err
		}
	}

	if err := write(); err != nil { // This is the commit point.
		return err
	}
	for _, lift := range c.lifts {
		lift()
	}
	return nil
}

func (c *credentialChange) changeStatus(wasDisabled, disabled bool) error {
	x := subjectOfUser(c.user)
	switch {
	case disabled && !wasDisabled && c.cause != Unattended:
		return c.remember(c.ctx, c.account, x, Revoked{Inactive: true})
	case wasDisabled && !disabled:
		if c.cause == Unattended && x.revoked(c.from).Ended() {
			return errStaysRevoked("the user")
		}
		c.liftLater(x, func(r *Revoked) { *r = Revoked{} })
	}
	return nil
}

// changeKey handles a key that the changed document lists. was is nil if the key is new.
func (c *credentialChange) changeKey(was *AccessKey, next AccessKey) error {
	activates := !next.Inactive && (was == nil || was.Inactive)
	extends := was == nil || isEarlier(expiryOf(was.Service), expiryOf(next.Service))
	if activates || extends {
		if err := c.grant(next, was == nil, activates, extends); err != nil {
			return err
		}
	}
	if was == nil {
		return nil
	}

	var r Revoked
	r.Inactive = next.Inactive && !was.Inactive && c.cause != Unattended
	if c.cause == ByCommand && isEarlier(expiryOf(next.Service), expiryOf(was.Service)) {
		r.Expires = next.Service.Expires
	}
	if !r.Inactive && r.Expires.IsZero() {
		return nil
	}
	return c.rememberKey(next.ID, r)
}

// grant checks that the cause may activate a key or extend its life, and lifts the revocations.
func (c *credentialChange) grant(k AccessKey, isNew, activates, extends bool) error {
	x, ok := subjectOfKey(c.from, c.keyring, c.user, k.ID)
	if !ok {
		return nil
	}
	if c.cause != ByCommand {
		r := x.revoked(c.from)
		mayActivate := !r.Ended() || c.cause == ByApply && !isNew && !r.Deleted
		if activates && !mayActivate || extends && isEarlier(r.Expires, expiryOf(k.Service)) {
			return errStaysRevoked("access key " + k.ID)
		}
	}
	c.liftLater(x, func(r *Revoked) {
		if activates {
			*r = Revoked{Account: r.Account, Expires: r.Expires, Generated: r.Generated}
		}
		if extends && c.cause == ByCommand {
			r.Expires = time.Time{}
		}
	})
	return nil
}

func (c *credentialChange) rememberKey(id string, r Revoked) error {
	x, ok := subjectOfKey(c.from, c.keyring, c.user, id)
	if !ok {
		return nil
	}
	return c.remember(c.ctx, c.account, x, r)
}

func (c *credentialChange) liftLater(x subject, clearFields func(*Revoked)) {
	records := x.records(c.from)
	c.lifts = append(c.lifts, func() { c.lift(c.ctx, records, clearFields) })
}

// rememberSecret records the revocation of a key's stored secret, before that secret is removed.
func (s *Store) rememberSecret(ctx context.Context, account, id string, r Revoked) error {
	d, ok := s.docs.Snapshot().Document(keyCollection, id)
	if !ok {
		return nil
	}
	return s.remember(ctx, account, subjectOfSecret(d, s.keyring), r)
}

// passOnRestrictions makes the deactivation and the shortened life of a key apply to its next secret too.
func (s *Store) passOnRestrictions(ctx context.Context, account, user string, next subject) error {
	current := s.RevokedKey(user, next.id)
	if !current.Inactive && current.Expires.IsZero() {
		return nil
	}
	return s.remember(ctx, account, next, Revoked{Inactive: current.Inactive, Expires: current.Expires})
}

// rememberPassword records that the password with the given ID is about to be changed or deleted.
func (s *Store) rememberPassword(ctx context.Context, account, id string) error {
	return s.remember(ctx, account, subjectOfPassword(id), Revoked{Deleted: true})
}
