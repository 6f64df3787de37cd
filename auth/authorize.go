package auth

import (
	"context"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/policy"
)

// Action is an operation as policies name it, such as "s3:GetObject".
type Action string

// Resource is the target of an action.
type Resource struct {
	ARN   string // For example, "arn:aws:s3:::bucket/key".
	Owner string // Canonical ID of the owning (or creating) account; never empty.
}

// AccessRequest describes an action that an identity wants to perform on a resource, with all
// inputs of the authorization decision.
type AccessRequest struct {
	Identity *Identity
	Action   Action
	Resource Resource
	// Prefix extends the request to all ARNs that start with Resource.ARN. If the decision may
	// differ between them, Decide returns ErrUndecided.
	Prefix bool
	// WithoutOpenAllows ignores the bucket policy's grants to everyone. See policy.Request.
	WithoutOpenAllows bool
	// Bucket is the resource's bucket, with its configuration. It is nil if the request involves no
	// existing bucket.
	Bucket *bucket.Bucket
	// Object provides the object's owner and ACL. It is nil if the resource is not an object.
	Object ObjectACL
	Keys   ConditionKeys
}

// ConditionKeys provides the condition keys of one request on one resource. Values are computed on
// demand.
type ConditionKeys interface {
	// ConditionKey returns the values of a key such as aws:SourceIp, spelled as in AWS's
	// documentation. It returns no values if the request does not have the key. unread is true if
	// the value is stored in the object's record (as for s3:ExistingObjectTag/…) and the record has
	// not been read yet.
	ConditionKey(name string) (values []string, unread bool)
}

// Decider makes authorization decisions from in-memory state. It is called concurrently, once for
// each action on each resource.
type Decider interface {
	// Decide returns nil if the request is allowed, and ErrUndecided if the decision needs an
	// unread key. Otherwise it returns an *Error with ReasonAccessDenied and kind errs.Denied. It
	// must not retain r.
	Decide(ctx context.Context, r *AccessRequest) error
}

// ErrUndecided means that the decision depends on the object's record. A caller that can read the
// record without disclosing it should do so and call Decide again. All other callers treat the
// error as a denial.
var ErrUndecided error = reject("auth.Decide", ReasonAccessDenied, accessDenied)

// ErrDenied is returned by a Decider that denies a request.
var ErrDenied error = reject("auth.Decide", ReasonAccessDenied, accessDenied)

// ErrExplicitDeny is in the chain of a denial that a Deny statement caused. It wraps ErrDenied, and
// has the same message.
var ErrExplicitDeny error = rejectWithCause("auth.Decide", ReasonAccessDenied, accessDenied, ErrDenied)

const accessDenied = "Access Denied"

// Denial returns the error to report when decision d denies request r by principal p. It wraps
// ErrDenied.
//
// If the caller belongs to the account that owns the resource, the message names the principal,
// action, resource and kind of policy. Other callers learn nothing about the owner's policies.
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/troubleshoot-403-errors.html
func Denial(r *AccessRequest, p *policy.Principal, d policy.Decision) error {
	cause := ErrDenied
	if d.Outcome == policy.ExplicitDeny {
		cause = ErrExplicitDeny
	}
	if p.CanonicalID == "" || p.CanonicalID != r.Resource.Owner {
		return cause
	}
	action := string(r.Action)
	text := "User: " + p.ARN + " is not authorized to perform: " + action + ` on resource: "` + r.Resource.ARN + `"`
	switch kind, ok := policyKinds[d.Source]; {
	case r.Bucket != nil && r.Bucket.Config.IsClosedByRestore() && p.Type != policy.Root:
		text += " because the bucket's restored settings may be outdated; an operator can allow access with `ostraka admin paused resume --open`"
	case r.Bucket != nil && r.Bucket.Config.Closed() && p.Type != policy.Root:
		text += " because an import could not copy the bucket's protective settings; an operator can allow access with `ostraka admin import open`"
	case !ok:
	case d.Outcome == policy.ExplicitDeny:
		text += " with an explicit deny in " + kind.article + " " + kind.name
	default:
		text += " because no " + kind.name + " allows the " + action + " action"
	}
	return rejectWithCause("auth.Decide", ReasonAccessDenied, text, cause)
}

// policyKinds are the names that AWS's denial messages use for the kinds of policies.
var policyKinds = map[policy.Source]struct{ article, name string }{
	policy.IdentityBased:  {"an", "identity-based policy"},
	policy.ResourceBased:  {"a", "resource-based policy"},
	policy.BoundaryPolicy: {"a", "permissions boundary"},
	policy.SessionPolicy:  {"a", "session policy"},
}

// Decide calls d.Decide. A resource without a known owner is always denied.
func Decide(ctx context.Context, d Decider, r *AccessRequest) error {
	if r.Resource.Owner == "" {
		return reject("auth.Decide", ReasonAccessDenied, accessDenied)
	}
	return d.Decide(ctx, r)
}

// RootOnly allows every action to the root identity of the account that owns the resource, and
// denies all other identities. It applies when there are no policies. A resource without an owner
// is denied to all.
type RootOnly struct{}

// Decide implements Decider.
func (RootOnly) Decide(_ context.Context, r *AccessRequest) error {
	if id := r.Identity; id.Root && id.Session == nil && !id.Anonymous && id.AccountID != "" && r.Resource.Owner == id.AccountID {
		return nil
	}
	return reject("auth.Authorize", ReasonAccessDenied, accessDenied)
}

// Authorize implements Authorizer.
func (o RootOnly) Authorize(ctx context.Context, id Identity, _ Action, resource Resource, _ Conditions) error {
	return o.Decide(ctx, &AccessRequest{Identity: &id, Resource: resource})
}

// Conditions are the condition keys of a request, such as "aws:SourceIp", with their values.
type Conditions map[string][]string

// Authorizer authorizes a request from precomputed conditions, without access to the bucket.
// DeciderOf adapts it to a Decider.
type Authorizer interface {
	// Authorize returns nil if id may perform action on resource. Otherwise it returns an *Error
	// with ReasonAccessDenied and kind errs.Denied.
	Authorize(ctx context.Context, id Identity, action Action, resource Resource, conditions Conditions) error
}

// DeciderOf returns a Decider that collects the given condition keys and calls a. RootOnly needs no
// keys and is returned unchanged.
func DeciderOf(a Authorizer, keys ...string) Decider {
	// Test for RootOnly itself rather than for the Decider interface: a type that embeds RootOnly
	// inherits its Decide method, but may override Authorize.
	if only, ok := a.(RootOnly); ok {
		return only
	}
	return gatherer{a, keys}
}

type gatherer struct {
	to   Authorizer
	keys []string
}

func (g gatherer) Decide(ctx context.Context, r *AccessRequest) error {
	have := make(Conditions, len(g.keys))
	for _, k := range g.keys {
		if v, _ := r.Keys.ConditionKey(k); v != nil {
			have[k] = v
		}
	}
	return g.to.Authorize(ctx, *r.Identity, r.Action, r.Resource, have)
}
