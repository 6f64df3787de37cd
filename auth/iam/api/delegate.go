package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/awsquery"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/cluster"
)

// Delegate runs IAM operations for the signer of a request that uses another protocol, such as
// MinIO's admin API. The operations are validated, authorized and audited like IAM requests, except
// that managed policies may be long. Pass its errors to ClientError.
type Delegate struct {
	Identity  *auth.Identity
	Body      []byte // of the request
	RequestID string
	// PolicySource is stored with the policy versions that operations create. See iam.Version.
	PolicySource string

	h      Handler
	r      *http.Request
	signed *auth.Request
	start  time.Time
}

// Delegate authenticates a request that is signed for S3, and reads its body of up to limit bytes.
// The signature must be in the header and cover the body.
func (h *Handler) Delegate(w http.ResponseWriter, r *http.Request, limit int) (*Delegate, error) {
	d := &Delegate{RequestID: requestID(), h: *h, r: r, start: h.Now().UTC()}
	d.h.longPolicies = true
	signed, err := h.Verifier.VerifyService(r, "s3")
	if err == nil && (signed.Identity.Anonymous || signed.Presigned || signed.PayloadSHA256 == "") {
		err = awsquery.AccessDenied.Errorf("The request and its body must be signed with an Authorization header.")
	}
	if err == nil {
		d.Body, err = h.read(w, signed, int64(limit)+1)
	}
	if err != nil {
		d.audit("", nil, nil, err)
		return nil, err
	}
	if len(d.Body) > limit {
		return nil, awsquery.RequestEntityTooLarge.Errorf("The request is longer than %d bytes.", limit)
	}
	d.signed, d.Identity = signed, &signed.Identity
	if d.call("").admit() != nil {
		d.h.Decider = barredSession{}
	}
	return d, h.Refresh(r.Context())
}

// barredSession is the Decider for temporary credentials that cannot call IAM; see call.admit.
type barredSession struct{}

// Decide implements auth.Decider.
func (barredSession) Decide(context.Context, *auth.AccessRequest) error { return errBarredSession }

var errBarredSession = awsquery.AccessDenied.Errorf("These temporary credentials cannot call IAM. Use an access key or a role.")

// ClientError returns the error that IAM would send to a client for err.
func ClientError(err error) *awsquery.Error {
	told := &awsquery.Error{Kind: awsquery.InternalFailure, Message: "The request failed because of an internal error."}
	errors.As(toAWSError(err), &told)
	return told
}

// Trusted returns a copy of d whose operations are audited but not authorized.
func (d *Delegate) Trusted() *Delegate {
	trusted := *d
	trusted.h.Decider = everything{}
	return &trusted
}

func (d *Delegate) call(operation string) *call {
	return &call{ctx: d.r.Context(), h: &d.h, r: d.r, service: iamService.Name, name: operation, signed: d.signed, id: d.Identity,
		request: d.RequestID, trail: new(trail), policySource: d.PolicySource}
}

// Do runs an operation. parameters alternates names and values. When it returns, the local store
// contains the change.
func (d *Delegate) Do(operation string, parameters ...string) error {
	form := url.Values{}
	for i := 0; i+1 < len(parameters); i += 2 {
		form.Set(parameters[i], parameters[i+1])
	}
	request, err := decode(operation, form)
	if err != nil {
		return err
	}
	c := d.call(operation)
	c.ctx = c.charged(request)
	result, err := iamService.operations[operation](c, request)
	d.audit("iam:"+operation, request, result, err)
	if err != nil {
		return err
	}
	return d.h.Refresh(c.ctx)
}

// User authorizes an operation on a user and returns the user. policyARN is the policy that the
// operation attaches or detaches, if any.
func (d *Delegate) User(operation, name, policyARN string) (*iam.User, error) {
	u, err := authorizeOn(d, users, operation, name, policyARN)
	if err == nil && operation == "CreateAccessKey" && d.call(operation).signedWithLimitedKeyOf(&keyOwner{keys: u.Keys}) {
		d.audit("iam:"+operation, map[string]string{"UserName": name}, nil, errLimitedCaller)
		return nil, errLimitedCaller
	}
	return u, err
}

// Group is like User for a group.
func (d *Delegate) Group(operation, name, policyARN string) (*iam.Group, error) {
	return authorizeOn(d, groups, operation, name, policyARN)
}

func authorizeOn[T any](d *Delegate, h holders[T], operation, name, policyARN string) (*T, error) {
	c, more := d.call(operation), keys{}
	if policyARN != "" {
		more["iam:PolicyARN"] = []string{policyARN}
	}
	v, err := h.identities(c.store()).Get(c.account(), name)
	if err == nil {
		err = h.allow(c, v, name, more)
	} else {
		err = h.absent(c, err, name, more)
	}
	if err == nil {
		return v, nil
	}
	if ClientError(err).Kind == awsquery.AccessDenied {
		if d.h.Decider == (barredSession{}) { // absent replaces the message.
			err = errBarredSession
		}
		d.audit("iam:"+operation, map[string]string{map[string]string{"user": "UserName", "group": "GroupName"}[h.kind]: name}, nil, err)
	}
	return nil, err
}

// Allow authorizes an operation on the resource with the given ARN.
func (d *Delegate) Allow(operation, arn string) error { return d.call(operation).allow(arn, nil) }

// AllowPolicy authorizes an operation on a managed policy. m is nil if the policy does not exist.
func (d *Delegate) AllowPolicy(operation, arn string, m *iam.Managed) error {
	err := d.call(operation).allowPolicy(arn, m, nil)
	if err != nil {
		d.audit("iam:"+operation, map[string]string{"PolicyArn": arn}, nil, err)
	}
	return err
}

// Change makes a change that no IAM operation can express, and audits it under the given action,
// such as iam:CreateAccessKey. The caller must have authorized it. details is the request for the
// audit log. If charged is true, the change counts against the limits of the account.
func (d *Delegate) Change(action string, details map[string]string, charged bool, f func(context.Context) error) error {
	ctx := d.r.Context()
	if charged {
		ctx = cluster.WithCharge(ctx, cluster.Charge{Owner: d.Identity.AccountID})
	}
	err := f(ctx)
	d.audit(action, details, nil, err)
	if err != nil {
		return err
	}
	return d.h.Refresh(ctx)
}

// audit records an action such as iam:CreateUser, if it is a change. An empty action stands for
// authentication.
func (d *Delegate) audit(action string, request, result any, err error) {
	t := d.h.newTrail(d.r, d.RequestID)
	t.Time = d.start
	t.service, t.name, _ = strings.Cut(cmp.Or(action, "iam:"), ":")
	if t.request = request; d.Identity != nil {
		t.signedBy(d.Identity)
	}
	d.h.audit(d.r.Context(), t, http.StatusOK, result, err)
}
