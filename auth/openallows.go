package auth

import (
	"context"
	"errors"
)

// LimitOpenAllows checks a signed request that AWS's rules allow, in MinIO mode. MinIO applies an Allow
// for the principal * only to anonymous requests. If r depends on such a statement, allowAnonymous must
// therefore succeed too. It decides the same action without a signature.
func LimitOpenAllows(ctx context.Context, d Decider, r *AccessRequest, allowAnonymous func() error) error {
	if r.Bucket == nil || r.Bucket.Config.Policy() == nil || !r.Bucket.Config.Policy().Anybody() {
		return nil
	}

	own := *r
	own.WithoutOpenAllows = true
	ownResult := Decide(ctx, d, &own)
	if ownResult == nil {
		return nil
	}
	if err := allowAnonymous(); !errors.Is(err, ErrDenied) {
		return err
	}
	return ownResult
}

// ModeDecider is a Decider that applies LimitOpenAllows while the cluster is in MinIO mode.
type ModeDecider struct {
	Decider
	// IsMinIOMode is optional. If it is nil, the mode is off.
	IsMinIOMode func() bool
}

// Decide implements Decider.
func (d ModeDecider) Decide(ctx context.Context, r *AccessRequest) error {
	err := d.Decider.Decide(ctx, r)
	if err != nil || r.Identity.Anonymous || d.IsMinIOMode == nil || !d.IsMinIOMode() {
		return err
	}
	return LimitOpenAllows(ctx, d.Decider, r, func() error {
		anonymous := *r
		anonymous.Identity = &Identity{Anonymous: true}
		anonymous.Keys = unsignedKeys{r.Keys}
		return d.Decider.Decide(ctx, &anonymous)
	})
}

// IsSignatureKey reports whether only signed requests have a condition key.
func IsSignatureKey(name string) bool {
	return name == "s3:authType" || name == "s3:signatureversion" || name == "s3:signatureAge"
}

// unsignedKeys has the condition keys that a request would have without its signature. The request's
// keys may be nil.
type unsignedKeys struct{ signed ConditionKeys }

func (k unsignedKeys) ConditionKey(name string) (values []string, unread bool) {
	if k.signed == nil || IsSignatureKey(name) {
		return nil, false
	}
	return k.signed.ConditionKey(name)
}
