package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/s3api/s3access"
)

// Some routes concern one bucket. The bucket's users can call them without an admin permission.

// OrOnBucket returns a copy of the route that also accepts callers who may perform an S3 action on a
// bucket. The query parameter or JSON field "bucket" selects that bucket. The route's function must
// not reveal or change anything else unless BucketUserOf returns nil.
func (x Route) OrOnBucket(action auth.Action) Route {
	x.BucketAction = action
	return x
}

// OnLeader returns a copy of the route that runs on the control plane leader, if there is one.
func (x Route) OnLeader() Route {
	x.onLeader = true
	return x
}

// BucketUser is a caller that has been authorized through Route.OrOnBucket.
type BucketUser struct {
	// Bucket is the bucket for which the caller was authorized.
	Bucket bucket.Bucket

	decider auth.Decider
	request auth.AccessRequest
}

type bucketUserKey struct{}

// BucketUserOf returns the caller of a request, or nil if the caller has the route's admin permission.
func BucketUserOf(ctx context.Context) *BucketUser {
	u, _ := ctx.Value(bucketUserKey{}).(*BucketUser)
	return u
}

// Allow returns an error of kind Denied unless the caller may perform an action on a key, or on the
// bucket if the key is empty.
func (u *BucketUser) Allow(ctx context.Context, action auth.Action, key string) error {
	q := u.request
	q.Action, q.Bucket, q.Resource = action, &u.Bucket, auth.Resource{ARN: s3Prefix + u.Bucket.Name, Owner: u.Bucket.Owner}
	if key != "" {
		q.Resource.ARN += "/" + key
	}
	err := auth.Decide(ctx, u.decider, &q)
	if errs.Is(err, errs.Denied) || errors.Is(err, auth.ErrUndecided) {
		return errs.E("admin.Serve", errs.Denied, "you need the permission "+string(action)+" on "+q.Resource.ARN)
	}
	return err
}

// AllowReplication returns an error of kind Denied unless the caller may read every object that a
// replication rule of b can select. b is the current state of u.Bucket.
func (u *BucketUser) AllowReplication(ctx context.Context, b *bucket.Bucket, rule *bucket.ReplicationRule) error {
	return auth.AllowReplication(ctx, u.decider, u.request.Identity, u.request.Keys, b, rule)
}

// authorizeBucketUser authorizes a caller who lacks the admin permission of a route. It returns the
// request to pass to the route.
func (h *Handler) authorizeBucketUser(r *http.Request, signed *auth.Request, x Route) (*http.Request, error) {
	var target struct {
		Bucket string `json:"bucket"`
	}
	if x.Method == http.MethodGet {
		target.Bucket = r.URL.Query().Get("bucket")
	} else if body, err := peekBody(signed); err != nil {
		return r, err
	} else {
		auditRequest(r, body, maxBody)
		_ = json.Unmarshal(body, &target) // A malformed body selects no bucket, or the route rejects it.
	}
	// The response does not reveal whether the bucket exists.
	denied := errs.E("admin.Serve", errs.Denied, "you need the permission "+string(x.Action)+", or the bucket permission "+string(x.BucketAction))
	b, ok := h.Bucket(target.Bucket)
	if !ok {
		return r, denied
	}
	u := &BucketUser{Bucket: b, decider: h.Decider,
		request: auth.AccessRequest{Identity: &signed.Identity, Keys: BucketConditionKeys(r.Context(), &b)}}
	err := u.Allow(r.Context(), x.BucketAction, "")
	if errs.Is(err, errs.Denied) {
		err = denied
	}
	return r.WithContext(context.WithValue(r.Context(), bucketUserKey{}, u)), err
}

// InOwnerAccount reports whether the caller belongs to the account that owns the bucket.
func (u *BucketUser) InOwnerAccount() bool { return u.request.Identity.AccountID == u.Bucket.Owner }

type bucketKeysKey struct{}

// withBucketKeys prepares a request for BucketConditionKeys.
func (h *Handler) withBucketKeys(r *http.Request, signed *auth.Request) *http.Request {
	from := h.Proxies.Client(r)
	sender := s3access.Sender{
		HTTP:   auth.HTTPKeys{Request: r, Client: from, At: h.Now()},
		Signed: signed,
	}
	keys := s3access.Request{Sender: sender, Region: h.Region}
	return r.WithContext(context.WithValue(r.Context(), bucketKeysKey{}, keys))
}

// BucketConditionKeys returns the condition keys that a request to a POST or OrOnBucket route has
// for b. They are those of an S3 request for the bucket's configuration.
func BucketConditionKeys(ctx context.Context, b *bucket.Bucket) auth.ConditionKeys {
	keys, _ := ctx.Value(bucketKeysKey{}).(s3access.Request)
	keys.Bucket = b
	return &keys
}

type operatorKey struct{}

// operatorCaller is a caller that has the admin permission of a route.
type operatorCaller struct {
	may      func(auth.Action) bool
	identity *auth.Identity
	decider  auth.Decider
}

// withOperator prepares a request for OperatorMay and AllowOperator.
func (h *Handler) withOperator(r *http.Request, id *auth.Identity) *http.Request {
	may := func(action auth.Action) bool { return h.authorize(r, id, action) == nil }
	caller := operatorCaller{may: may, identity: id, decider: h.Decider}
	return r.WithContext(context.WithValue(r.Context(), operatorKey{}, caller))
}

// OperatorMay reports whether the caller has both the route's admin permission and another one.
func OperatorMay(ctx context.Context, action auth.Action) bool {
	caller, ok := ctx.Value(operatorKey{}).(operatorCaller)
	return ok && caller.may(action)
}

// AllowOperator returns an error of kind Denied unless the caller has the route's admin permission,
// and may also perform an S3 action on b.
func AllowOperator(ctx context.Context, b bucket.Bucket, action auth.Action) error {
	caller, ok := ctx.Value(operatorKey{}).(operatorCaller)
	if !ok {
		return errs.E("admin.Serve", errs.Denied, "you need an admin permission")
	}
	request := auth.AccessRequest{Identity: caller.identity, Keys: BucketConditionKeys(ctx, &b)}
	user := BucketUser{Bucket: b, decider: caller.decider, request: request}
	return user.Allow(ctx, action, "")
}

// peekBody returns the body of a request, and leaves it in place for the route.
func peekBody(signed *auth.Request) ([]byte, error) {
	body, err := io.ReadAll(io.LimitReader(signed.Body, maxBody+1))
	signed.Body = io.NopCloser(bytes.NewReader(body))
	return body, errs.As("admin.Serve", errs.Invalid, err)
}

// relayToLeader wraps the function of a route that has been marked with OnLeader.
func (h *Handler) relayToLeader(next handlerFunc) handlerFunc {
	return func(r *http.Request, signed *auth.Request) (any, error) {
		if h.Relay == nil || hopOf(r) == Relayed {
			return next(r, signed)
		}
		for _, n := range h.knownNodes() {
			if !n.Leader || n.Self || n.State != "alive" {
				continue
			}
			var body []byte
			if r.Method != http.MethodGet {
				var err error
				if body, err = peekBody(signed); err != nil {
					return nil, err
				}
				auditRequest(r, body, maxBody)
			}
			// If the leader is unreachable, this node can still serve a read.
			if result, err := h.relay(r, body, n); err == nil || r.Method != http.MethodGet {
				return result, err
			}
		}
		return next(r, signed)
	}
}
