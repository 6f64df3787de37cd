package api

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/awsquery"
	"github.com/ostraka/ostraka/auth/awsquery/stsapi"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/policy"
)

// This file contains the code shared by all operations that issue temporary credentials.

const (
	// longSession is the default session duration for GetSessionToken and GetFederationToken.
	longSession = 12 * time.Hour
	// hour is the default duration of a role session, and the maximum for root sessions and role
	// chaining.
	hour = time.Hour
	// maxSessionPolicies is the maximum number of managed session policies.
	maxSessionPolicies = 10
)

// admit rejects operations that temporary credentials can never call, regardless of policies.
// https://docs.aws.amazon.com/IAM/latest/UserGuide/id_credentials_sts-comparison.html
func (c *call) admit() error {
	s := c.id.Session
	if s == nil || c.name == "GetCallerIdentity" {
		return nil
	}
	role, federated := s.Type == policy.AssumedRole, s.Type == policy.FederatedUser
	switch {
	case c.service == "iam" && (iam.ByPassword(s) || isConsoleSession(s)): // equivalent to an AWS console session
		return nil
	case c.service == "iam" && (federated || !role && !s.MFA):
		return invalidToken.Errorf("The security token included in the request is invalid")
	case c.service == "iam", unsignedOperations[c.name]:
		return nil
	case role && c.name != "GetSessionToken" && c.name != "GetFederationToken" && c.name != "GetConsoleSessionToken", !federated && c.name == "AssumeRole":
		return nil
	}
	return awsquery.AccessDenied.Errorf("Cannot call %s with session credentials", c.name)
}

// limits validates the requested inline and managed session policies for the given account, and
// adds them to the session to.
func (c *call) limits(account string, inline *string, managed []stsapi.PolicyDescriptorType, to *auth.Session) error {
	if inline != nil {
		text := c.accountsByID(account, *inline)
		if _, err := c.parsePolicy(policy.Session, text); err != nil {
			return err
		}
		to.Policies = []string{text}
	}
	if len(managed) > maxSessionPolicies {
		return awsquery.ValidationError.Errorf("1 validation error detected: Value at 'policyArns' failed to satisfy constraint: Member must have length less than or equal to %d", maxSessionPolicies)
	}
	for _, p := range managed {
		if p.Arn == nil {
			continue
		}
		ref, ok := c.managedPolicy(account, *p.Arn)
		if !ok {
			return stsapi.MalformedPolicyDocument.Errorf("Policy %s does not exist in the session's account.", *p.Arn)
		}
		to.Managed = append(to.Managed, ref)
	}
	return nil
}

// managedPolicy returns the reference for a managed policy that the account can use.
func (c *call) managedPolicy(account, arn string) (ref string, ok bool) {
	if slices.ContainsFunc(iam.ProvidedPolicies(), func(p *iam.Provided) bool { return p.ARN == arn }) {
		return arn, true
	}
	of, kind, path, name, ok := iam.ParseARN(arn)
	if !ok || kind != "policy" || of != account {
		return "", false
	}
	m, err := c.store().Policies.Get(account, name)
	if err != nil || m.Path != path || m.Name != name {
		return "", false
	}
	return m.ID, true
}

// tags validates the requested session tags and adds them to the new session, to. The new session
// also inherits the calling session's transitive tags, which cannot be overridden.
func (c *call) tags(put []stsapi.Tag, transitive []string, to *auth.Session) error {
	has := func(list []policy.Tag, key string) bool {
		return slices.ContainsFunc(list, func(t policy.Tag) bool { return strings.EqualFold(t.Key, key) })
	}
	var inherited []policy.Tag
	if from := c.id.Session; from != nil && from.Type == policy.AssumedRole {
		for _, t := range from.Tags {
			if slices.ContainsFunc(from.Transitive, func(key string) bool { return strings.EqualFold(key, t.Key) }) {
				inherited = append(inherited, t)
				to.Transitive = append(to.Transitive, t.Key)
			}
		}
	}
	for _, t := range put {
		switch {
		case has(to.Tags, t.Key):
			return awsquery.InvalidParameterValue.Errorf("Duplicate tag keys found. Please note that Tag keys are case insensitive.")
		case has(inherited, t.Key):
			return awsquery.InvalidParameterValue.Errorf("One of the specified transitive tag keys can't be set because it conflicts with a transitive tag key from the calling session.")
		case strings.HasPrefix(strings.ToLower(t.Key), "aws:"):
			return awsquery.InvalidParameterValue.Errorf("One or more tag keys begin with aws:, which is reserved.")
		}
		to.Tags = append(to.Tags, policy.Tag{Key: t.Key, Value: t.Value})
	}
	for _, key := range transitive {
		if !has(to.Tags, key) {
			return awsquery.InvalidParameterValue.Errorf("The specified transitive tag key must be included in the requested tags.")
		}
		to.Transitive = append(to.Transitive, key)
	}
	to.Tags = append(to.Tags, inherited...)
	return nil
}

// tagKeys adds the condition keys for the requested session tags to more.
func tagKeys(put []stsapi.Tag, transitive []string, more keys) {
	for _, t := range put {
		more["aws:RequestTag/"+t.Key] = []string{t.Value}
		more["aws:TagKeys"] = append(more["aws:TagKeys"], t.Key)
	}
	if len(transitive) > 0 {
		more["sts:TransitiveTagKeys"] = transitive
	}
}

// setDuration sets the condition key sts:DurationSeconds. If the request specifies no duration, the
// key gets the operation's default, so that omitting the parameter does not evade a Deny.
func (k keys) setDuration(requested *int, otherwise time.Duration) {
	seconds := int(otherwise / time.Second)
	if requested != nil {
		seconds = *requested
	}
	k["sts:DurationSeconds"] = []string{strconv.Itoa(seconds)}
}

// rejectMFA rejects MFA parameters, because MFA devices are not supported.
func rejectMFA(serial, code *string) error {
	if serial == nil && code == nil {
		return nil
	}
	return awsquery.AccessDenied.Errorf("MultiFactorAuthentication failed, unable to validate MFA code. Please verify your MFA serial number is valid and associated with this user.")
}

// credentials issues a session for the user or role with the given unique ID, or for the root user
// if id is empty.
func (c *call) credentials(account, id string, x auth.Session, life time.Duration) (*stsapi.Credentials, *int, error) {
	if c.id.ServiceAccount && !unsignedOperations[c.name] {
		return nil, nil, awsquery.AccessDenied.Errorf("A service account cannot request temporary credentials.")
	}
	if !unsignedOperations[c.name] {
		x.Origin = c.id.Origin
	}
	made, err := c.store().NewSession(account, id, x, life)
	if errors.Is(err, iam.ErrPacked) {
		return nil, nil, stsapi.PackedPolicyTooLarge.Errorf("Packed policy consumes %d%% of allotted space, please use smaller policy.", made.Packed)
	} else if err != nil {
		return nil, nil, err
	}
	return &stsapi.Credentials{AccessKeyId: made.AccessKeyID, SecretAccessKey: made.Secret, SessionToken: made.SessionToken, Expiration: made.Expires}, &made.Packed, nil
}

// life returns the session duration: the requested value or the default, limited to one hour for
// the root user.
func (c *call) life(asked *int, otherwise time.Duration) time.Duration {
	d := otherwise
	if asked != nil {
		d = time.Duration(*asked) * time.Second
	}
	if c.id.Root {
		return min(d, hour)
	}
	return d
}

// getSessionToken needs no permission, and cannot be denied.
// https://docs.aws.amazon.com/STS/latest/APIReference/API_GetSessionToken.html
func getSessionToken(c *call, q *stsapi.GetSessionTokenRequest) (*stsapi.GetSessionTokenResponse, error) {
	c.skipAuthorization()
	if err := rejectMFA(q.SerialNumber, q.TokenCode); err != nil {
		return nil, err
	}
	x := auth.Session{Type: policy.User, By: c.id.AccessKeyID}
	if c.id.Root {
		x.Type = policy.Root
	}
	made, _, err := c.credentials(c.account(), c.id.UniqueID, x, c.life(q.DurationSeconds, longSession))
	if err != nil {
		return nil, err
	}
	return &stsapi.GetSessionTokenResponse{Credentials: made}, nil
}

// getFederationToken issues credentials for a federated user. Their permissions are the
// intersection of the caller's permissions and the session policies.
// https://docs.aws.amazon.com/STS/latest/APIReference/API_GetFederationToken.html
func getFederationToken(c *call, q *stsapi.GetFederationTokenRequest) (*stsapi.GetFederationTokenResponse, error) {
	arn, more := fmt.Sprintf("arn:aws:sts::%s:federated-user/%s", c.account(), q.Name), keys{}
	tagKeys(q.Tags, nil, more)
	more.setDuration(q.DurationSeconds, longSession)
	if err := c.allow(arn, more); err != nil {
		return nil, err
	}
	if len(q.Tags) > 0 {
		if err := c.allowAs("sts:TagSession", arn, more); err != nil {
			return nil, err
		}
	}
	x := auth.Session{Type: policy.FederatedUser, Name: q.Name, By: c.id.AccessKeyID}
	if err := c.limits(c.account(), q.Policy, q.PolicyArns, &x); err != nil {
		return nil, err
	}
	if err := c.tags(q.Tags, nil, &x); err != nil {
		return nil, err
	}
	made, packed, err := c.credentials(c.account(), c.id.UniqueID, x, c.life(q.DurationSeconds, longSession))
	if err != nil {
		return nil, err
	}
	return &stsapi.GetFederationTokenResponse{Credentials: made, PackedPolicySize: packed,
		FederatedUser: &stsapi.FederatedUser{Arn: arn, FederatedUserId: c.account() + ":" + q.Name}}, nil
}
