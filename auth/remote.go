package auth

import (
	"context"
	"crypto/hmac"

	"github.com/ostraka/ostraka/internal/errs"
)

// Scope is the credential scope of a Signature Version 4 signing key. Day has the format 20060102.
type Scope struct{ Day, Region, Service string }

// SigningKeySource supports signature verification in a process that must not hold secrets, such as
// a gateway. It is called concurrently, once per request, and may use the network. Its arguments
// come from an unverified request. An errs.NotFound error means that the access key is unknown,
// disabled or expired; any other error is a temporary failure.
type SigningKeySource interface {
	// SigningKey returns an access key's signing key for a scope, and its identity. The caller must
	// not modify the key.
	SigningKey(ctx context.Context, accessKeyID string, s Scope) (key []byte, id Identity, err error)
	// SignedV2 returns the index of the text that a Signature Version 2 signature matches, or -1,
	// and the access key's identity.
	SignedV2(ctx context.Context, accessKeyID, signature string, texts []string) (which int, id Identity, err error)
}

// SigningKey derives the key of a scope from a secret.
func (s Scope) SigningKey(secret string) []byte {
	return signingKey(secret, scope{s.Day, s.Region, s.Service})
}

// SignedV2 returns the index of the text whose Signature Version 2 signature with secret equals
// signature, or -1.
func SignedV2(secret, signature string, texts []string) int {
	for i, text := range texts {
		if secret != "" && sameSignature(signatureV2(secret, text), signature) {
			return i
		}
	}
	return -1
}

// proof contains the key and identity for verifying a Signature Version 4 signature.
type proof struct {
	id         Identity
	key        []byte
	onVerified func() // called after a signature has been verified with key
}

// findSigningKey looks up the signing key of an access key for a scope.
func (v *Verifier) findSigningKey(ctx context.Context, op string, c KeyClaim, s scope) (proof, *Error) {
	accessKeyID := c.AccessKeyID
	if v.cfg.SessionSigningKeys != nil {
		key, id, err := v.cfg.SessionSigningKeys.SigningKey(ctx, c, Scope{s.day, s.region, s.service})
		id, refused := known(op, c, id, err)
		if refused == nil && len(key) == 0 {
			refused = unknownKey(op, c)
		}
		return proof{id, key, func() {}}, refused
	}
	secret, id, err := v.lookup(ctx, op, c)
	if err != nil {
		return proof{}, err
	}
	key := v.keys.derive(accessKeyID, secret, s)
	return proof{id, key, func() { v.keys.keep(accessKeyID, secret, s, key) }}, nil
}

// updateSigningKey runs Config.UpdateKeys after a signature did not match. If the access key then has a
// new secret, it replaces *by and returns true.
func (v *Verifier) updateSigningKey(ctx context.Context, op string, c KeyClaim, s scope, by *proof) bool {
	if v.cfg.UpdateKeys == nil {
		return false
	}
	v.cfg.UpdateKeys(ctx)
	now, err := v.findSigningKey(ctx, op, c, s)
	if err != nil || hmac.Equal(now.key, by.key) {
		return false
	}
	*by = now
	return true
}

// signedV2 returns the index of the text that a Signature Version 2 signature matches, or -1.
func (v *Verifier) signedV2(ctx context.Context, op string, c KeyClaim, signature string, texts []string) (which int, id Identity, refused *Error) {
	if v.cfg.SessionSigningKeys != nil {
		which, id, err := v.cfg.SessionSigningKeys.SignedV2(ctx, c, signature, texts)
		if which >= len(texts) {
			which = -1
		}
		id, refused = known(op, c, id, err)
		return which, id, refused
	}
	secret, id, refused := v.lookup(ctx, op, c)
	if which = SignedV2(secret, signature, texts); which >= 0 || refused != nil || v.cfg.UpdateKeys == nil {
		return which, id, refused
	}
	v.cfg.UpdateKeys(ctx)
	secret, id, refused = v.lookup(ctx, op, c)
	return SignedV2(secret, signature, texts), id, refused
}

// known converts the result of a SigningKeySource into an identity or an Error.
func known(op string, c KeyClaim, id Identity, err error) (Identity, *Error) {
	switch {
	case errs.Is(err, errs.NotFound):
		return Identity{}, unknownKey(op, c)
	case err != nil:
		return Identity{}, rejectWithCause(op, ReasonUnavailable, "The access key cannot be verified at the moment. Please try again.", err)
	}
	id.Anonymous, id.AccessKeyID = false, c.AccessKeyID
	return id, nil
}

// unknownKey returns the error for an unknown access key. If the request has a session token, the
// error reports an invalid token instead, because a temporary key exists only in its token.
func unknownKey(op string, c KeyClaim) *Error {
	if c.SessionToken != "" {
		return reject(op, ReasonInvalidToken, invalidToken)
	}
	e := reject(op, ReasonInvalidAccessKeyID, "The AWS Access Key Id you provided does not exist in our records.")
	e.AccessKeyID = c.AccessKeyID
	return e
}
