package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/awsquery"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/internal/errs"
)

// call is one request to an operation.
type call struct {
	ctx     context.Context
	h       *Handler
	r       *http.Request
	service string // "iam" or "sts"
	name    string // operation name
	signed  *auth.Request
	id      *auth.Identity
	request string // request ID
	trail   *trail // for the audit log
	asked   bool   // whether authorization has been checked

	policySource string // see iam.Version.Source
}

func (c *call) store() *iam.Store { return c.h.Store }

// account returns the caller's account ID. All IAM operations act on this account.
func (c *call) account() string { return c.id.Account }

// keys maps operation-specific condition keys to their values.
type keys map[string][]string

// allow authorizes the operation on a resource in the caller's account.
func (c *call) allow(arn string, more keys) error { return c.allowAs(c.service+":"+c.name, arn, more) }

// allowAs is like allow, but authorizes the given action instead of the operation's own.
func (c *call) allowAs(action, arn string, more keys) error {
	c.asked = true
	err := auth.Decide(c.ctx, c.h.Decider, &auth.AccessRequest{
		Identity: c.id, Action: auth.Action(action), Resource: auth.Resource{ARN: arn, Owner: c.id.AccountID}, Keys: c.conditions(more),
	})
	if errors.Is(err, auth.ErrDenied) || errs.Is(err, errs.Denied) {
		return awsquery.AccessDenied.Errorf("User: %s is not authorized to perform: %s on resource: %s", c.sender(), action, arn)
	}
	return err
}

// skipAuthorization records that the operation needs no authorization.
func (c *call) skipAuthorization() { c.asked = true }

// sender returns the caller's ARN.
func (c *call) sender() string {
	if c.id.UserARN != "" {
		return c.id.UserARN
	}
	return iam.RootARN(c.account())
}

// globalRegion is the region of global services such as IAM, as on AWS.
const globalRegion = "us-east-1"

type conditions struct {
	auth.HTTPKeys
	call *call
	more keys
}

// conditions returns the request's condition keys, extended by more.
func (c *call) conditions(more keys) *conditions {
	from := c.h.Proxies.Client(c.r)
	return &conditions{auth.HTTPKeys{Request: c.r, Client: from, At: c.h.Now()}, c, more}
}

// ConditionKey implements auth.ConditionKeys.
func (k *conditions) ConditionKey(name string) (values []string, unread bool) {
	if v, ok := k.more[name]; ok {
		return v, false
	}
	for have, v := range k.more { // Tag keys are case-insensitive.
		if strings.EqualFold(have, name) {
			return v, false
		}
	}
	v := ""
	switch c := k.call; {
	case name == "aws:RequestedRegion" && c.service == "iam":
		v = globalRegion
	case name == "aws:RequestedRegion":
		v = cmp.Or(c.h.Region, globalRegion)
	case c.service == "s3":
		v = auth.SignatureKey(name, c.r, c.signed, k.At)
	}
	if v != "" {
		return []string{v}, false
	}
	return k.HTTPKeys.ConditionKey(name)
}
