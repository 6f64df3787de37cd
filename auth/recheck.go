package auth

import (
	"context"
	"net/http"
	"time"
)

type startKey struct{}

// WithRequestStart returns a context for which RequestStart returns start.
func WithRequestStart(ctx context.Context, start time.Time) context.Context {
	return context.WithValue(ctx, startKey{}, start)
}

// RequestStart returns the start of the request whose credentials Recheck is looking up with ctx. A key
// source must judge the expiry of a key by that time.
func RequestStart(ctx context.Context) (start time.Time, ok bool) {
	start, ok = ctx.Value(startKey{}).(time.Time)
	return start, ok
}

// rechecker is a SessionSigningKeySource that can detect the revocation of an identity that it has
// returned.
type rechecker interface {
	// Recheck returns the current form of id. Its errors are those of SigningKey.
	Recheck(ctx context.Context, id *Identity) (Identity, error)
}

// Recheck returns an error if credentials that v has verified were revoked or changed since. Their
// expiry counts only at the start of the request. Every error is an *Error.
func (v *Verifier) Recheck(ctx context.Context, id *Identity, start time.Time) error {
	if err := v.recheck(WithRequestStart(ctx, start), id); err != nil {
		return err
	}
	return nil
}

func (v *Verifier) recheck(ctx context.Context, id *Identity) *Error {
	const op = "auth.Recheck"
	if id.Anonymous {
		return nil
	}
	now, err := v.currentIdentity(ctx, op, id)
	if err != nil {
		return err
	}
	newSecret := now.Origin != nil && id.Origin != nil && now.Origin.AsOf != id.Origin.AsOf
	if newSecret || now.AccountID != id.AccountID || now.UniqueID != id.UniqueID || now.UserARN != id.UserARN {
		return reject(op, ReasonUnavailable, "The credentials changed during the request. Please try again.")
	}
	return nil
}

// currentIdentity looks up the credentials of id again.
func (v *Verifier) currentIdentity(ctx context.Context, op string, id *Identity) (Identity, *Error) {
	claim := KeyClaim{id.AccessKeyID, id.SessionToken}
	switch source := v.cfg.SessionSigningKeys.(type) {
	case nil:
		_, now, err := v.lookup(ctx, op, claim)
		return now, err
	case rechecker:
		now, err := source.Recheck(ctx, id)
		return known(op, claim, now, err)
	}
	return *id, nil
}

// confirm runs Config.Refresh for a verified request, and then checks its credentials again.
func (v *Verifier) confirm(r *http.Request, id *Identity) *Error {
	if v.cfg.Refresh == nil || id.Anonymous {
		return nil
	}
	if err := v.cfg.Refresh(r, id); err != nil {
		return rejectWithCause("auth.Verify", ReasonUnavailable,
			"This server cannot verify that its settings are current. Please try again, or use another server.", err)
	}
	return v.recheck(r.Context(), id)
}
