package api

import (
	"strings"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/awsquery"
	"github.com/ostraka/ostraka/auth/awsquery/stsapi"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/policy"
)

// assumption is a request for a role session, made through any STS operation.
type assumption struct {
	*call
	arn             string // role ARN as requested
	account         string
	role            *iam.Role // nil if the role does not exist, which is not disclosed
	keys            keys
	authorizeCaller func(iam.Assumption) error // authorizes the caller
}

// assume looks up the role that an ARN names.
func (c *call) assume(arn string, authorizeCaller func(iam.Assumption) error) (*assumption, error) {
	arn = c.expandARN(arn)
	f := strings.SplitN(arn, ":", 6)
	if len(f) != 6 || f[0] != "arn" || f[1] == "" || f[2] == "" || f[5] == "" {
		return nil, awsquery.ValidationError.Errorf("%s is invalid", arn)
	}
	a := &assumption{call: c, arn: arn, keys: keys{}, authorizeCaller: authorizeCaller}
	account, kind, path, name, ok := iam.ParseARN(arn)
	if !ok || kind != "role" {
		return a, nil
	}
	a.account = account
	if r, err := c.store().Roles.Get(account, name); err == nil && r.Path == path && r.Name == name {
		a.role = r
		for _, t := range r.Tags {
			a.keys["iam:ResourceTag/"+t.Key], a.keys["aws:ResourceTag/"+t.Key] = []string{t.Value}, []string{t.Value}
		}
	}
	return a, nil
}

// may authorizes an action on the role. action has no "sts:" prefix.
func (a *assumption) may(action string) error {
	a.asked = true
	if a.role != nil && a.authorizeCaller(iam.Assumption{Action: "sts:" + action, Account: a.account, Role: a.role, Keys: a.conditions(a.keys)}) == nil {
		return nil
	}
	if a.id.Anonymous {
		return awsquery.AccessDenied.Errorf("Not authorized to perform sts:%s", action)
	}
	return awsquery.AccessDenied.Errorf("User: %s is not authorized to perform: sts:%s on resource: %s", a.sender(), action, a.arn)
}

// authorizeSession authorizes action, and the additional actions that the session's tags and source
// identity require.
func (a *assumption) authorizeSession(action string, x *auth.Session) error {
	err := a.may(action)
	if err == nil && len(x.Tags) > 0 {
		err = a.may("TagSession")
	}
	if err == nil && x.Source != "" {
		err = a.may("SetSourceIdentity")
	}
	return err
}

// life validates the requested duration and returns the session's lifetime.
func (a *assumption) life(asked *int) (time.Duration, error) {
	if asked == nil {
		return hour, nil
	}
	d := time.Duration(*asked) * time.Second
	switch {
	case d > hour && a.id.Session != nil:
		return 0, awsquery.ValidationError.Errorf("The requested DurationSeconds exceeds the 1 hour session limit for roles assumed by role chaining.")
	case d > max(a.role.MaxSession, hour):
		return 0, awsquery.ValidationError.Errorf("The requested DurationSeconds exceeds the MaxSessionDuration set for this role.")
	}
	return d, nil
}

// session issues credentials with the requested duration and session policies.
func (a *assumption) session(x *auth.Session, asked *int, inline *string, managed []stsapi.PolicyDescriptorType) (*stsapi.Credentials, *stsapi.AssumedRoleUser, *int, error) {
	life, err := a.life(asked)
	if err != nil {
		return nil, nil, nil, err
	}
	if err := a.limits(a.account, inline, managed, x); err != nil {
		return nil, nil, nil, err
	}
	x.Generation = iam.Generation(a.role.Revocations) // A revocation since the trust policy was read counts.
	made, packed, err := a.credentials(a.account, a.role.ID, *x, life)
	if err != nil {
		return nil, nil, nil, err
	}
	if *packed == 0 {
		packed = nil
	}
	return made, &stsapi.AssumedRoleUser{Arn: "arn:aws:sts::" + a.account + ":assumed-role/" + a.role.Name + "/" + x.Name, AssumedRoleId: a.role.ID + ":" + x.Name}, packed, nil
}

// assumeRole creates a role session for a user or for a session of another role.
// https://docs.aws.amazon.com/STS/latest/APIReference/API_AssumeRole.html
func assumeRole(c *call, q *stsapi.AssumeRoleRequest) (*stsapi.AssumeRoleResponse, error) {
	if c.id.Root {
		return nil, awsquery.AccessDenied.Errorf("Roles may not be assumed by root accounts.")
	}
	a, err := c.assume(q.RoleArn, func(a iam.Assumption) error { return c.store().MayAssume(c.id, a) })
	if err != nil {
		return nil, err
	}
	x := auth.Session{Type: policy.AssumedRole, Name: q.RoleSessionName}
	if err := c.tags(q.Tags, q.TransitiveTagKeys, &x); err != nil {
		return nil, err
	}
	if x.Source = c.source(); q.SourceIdentity != nil {
		a.keys["sts:SourceIdentity"] = []string{*q.SourceIdentity}
		if x.Source != "" && x.Source != *q.SourceIdentity {
			return nil, awsquery.AccessDenied.Errorf("The source identity of the calling session cannot be changed.")
		}
		x.Source = *q.SourceIdentity
	}
	a.keys["sts:RoleSessionName"] = []string{q.RoleSessionName}
	if q.ExternalId != nil {
		a.keys["sts:ExternalId"] = []string{*q.ExternalId}
	}
	a.keys.setDuration(q.DurationSeconds, hour)
	tagKeys(q.Tags, q.TransitiveTagKeys, a.keys)
	if err := a.authorizeSession("AssumeRole", &x); err != nil {
		return nil, err
	}
	if err := rejectMFA(q.SerialNumber, q.TokenCode); err != nil {
		return nil, err
	}
	if len(q.ProvidedContexts) > 0 {
		return nil, unsupported.Errorf("ProvidedContexts is not supported.")
	}
	made, user, packed, err := a.session(&x, q.DurationSeconds, q.Policy, q.PolicyArns)
	if err != nil {
		return nil, err
	}
	r := &stsapi.AssumeRoleResponse{Credentials: made, AssumedRoleUser: user, PackedPolicySize: packed}
	if x.Source != "" {
		r.SourceIdentity = &x.Source
	}
	return r, nil
}

// source returns the calling session's source identity, which new sessions inherit.
func (c *call) source() string {
	if c.id.Session == nil {
		return ""
	}
	return c.id.Session.Source
}
