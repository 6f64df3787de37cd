package api

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"maps"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/awsquery"
	"github.com/ostraka/ostraka/auth/awsquery/stsapi"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/directory"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/policy"
)

// SignIns authenticates users by password. *directory.Directory implements it.
type SignIns interface {
	SignIn(ctx context.Context, name, password string, admit directory.Admit) (*directory.Person, error)
}

// AWS has no LDAP operation. These types match the operation that MinIO's SDKs use:
// https://min.io/docs/minio/linux/developers/security-token-service/AssumeRoleWithLDAPIdentity.html
type (
	assumeRoleWithLDAPIdentityRequest struct {
		LDAPUsername    string  `aws:"ldapNameType,required"`
		LDAPPassword    string  `aws:"ldapPasswordType,required"`
		Policy          *string `aws:"sessionPolicyDocumentType"`
		DurationSeconds *int    `aws:"roleDurationSecondsType"`
		ConfigName      *string // selects one of several directories
	}
	assumeRoleWithLDAPIdentityResponse struct {
		Credentials      *stsapi.Credentials
		AssumedRoleUser  *stsapi.AssumedRoleUser
		PackedPolicySize *int
	}
)

// ldapProvider is the end of the ARN that identifies the LDAP directory in trust policies. It
// follows the ID of the role's account.
const ldapProvider = ":ldap-provider/default"

// stsWithPasswords is AWS's STS model, extended with the LDAP and password sign-in operations.
var stsWithPasswords = func() *awsquery.Service {
	is := stsapi.Service
	s := &awsquery.Service{Name: is.Name, Version: is.Version, Namespace: is.Namespace, QuoteValues: is.QuoteValues, Operations: maps.Clone(is.Operations), Limits: maps.Clone(is.Limits)}
	s.Operations["AssumeRoleWithLDAPIdentity"] = awsquery.Op[assumeRoleWithLDAPIdentityRequest, assumeRoleWithLDAPIdentityResponse]()
	s.Operations["GetSessionTokenByPassword"] = awsquery.Op[getSessionTokenByPasswordRequest, getSessionTokenByPasswordResponse]()
	s.Operations["GetConsoleSessionToken"] = awsquery.Op[getConsoleSessionTokenRequest, getConsoleSessionTokenResponse]()
	// These limit names must not occur in AWS's model, or they would replace a limit that AWS's own
	// operations use.
	s.Limits["signInNameType"] = awsquery.Limit{Min: 1, Max: 64}
	s.Limits["passwordType"] = awsquery.Limit{Min: 1, Max: 128, Sensitive: true}
	s.Limits["ldapNameType"] = awsquery.Limit{Min: 1, Max: 256}
	s.Limits["ldapPasswordType"] = awsquery.Limit{Min: 1, Max: 1024, Sensitive: true}
	return s
}()

// assumeRoleWithLDAPIdentity gives an LDAP user a session of the role that the user's groups map
// to. The role must trust the directory, so that a mapping cannot grant a role without the consent
// of the account's administrator.
func assumeRoleWithLDAPIdentity(c *call, q *assumeRoleWithLDAPIdentityRequest) (*assumeRoleWithLDAPIdentityResponse, error) {
	c.id = &auth.Identity{Anonymous: true} // Any signature on the request is irrelevant.
	c.skipAuthorization()
	if c.h.SignIns == nil {
		return nil, unsupported.Errorf("No LDAP directory is configured. Start the server with --ldap-file.")
	}
	if q.ConfigName != nil && *q.ConfigName != "" && *q.ConfigName != "default" {
		return nil, awsquery.InvalidParameterValue.Errorf("The LDAP configuration name must be 'default'. No other configuration exists.")
	}
	denied := awsquery.AccessDenied.Errorf("The user name or password is incorrect, or the user is not mapped to a role.")
	refuse := func(why error) error {
		c.h.Logger.Warn("LDAP sign-in denied", "user", q.LDAPUsername, "from", c.h.Proxies.Client(c.r).Addr, "err", why)
		return denied
	}
	p, err := c.h.SignIns.SignIn(c.ctx, q.LDAPUsername, q.LDAPPassword, func(dn string) (func(bool), error) {
		c.identified("", dn)
		return c.store().BeginSignIn(c.ctx, "ldap "+dn)
	})
	switch {
	case errs.Is(err, errs.Denied):
		return nil, refuse(err)
	case err != nil:
		c.h.Logger.Error("LDAP sign-in is unavailable", "err", err)
		return nil, stsapi.IDPCommunicationError.Errorf("%s", errs.Public(err))
	}
	c.store().RecordSignIn("ldap " + p.DN)
	c.trail.Principal = p.DN
	// Other implementations of SignIns may leave Name empty.
	p.Name = cmp.Or(p.Name, q.LDAPUsername)
	provider := ""
	a, err := c.assume(p.Role, func(a iam.Assumption) error { return c.store().MayAssumeBy(provider, a) })
	if err != nil {
		return nil, err
	}
	provider = "arn:aws:iam::" + a.account + ldapProvider
	x := auth.Session{Type: policy.AssumedRole, Name: sessionName(p.Name, p.DN), Provider: provider, Subject: p.DN, Login: p.Name}
	a.keys["aws:FederatedProvider"], a.keys["sts:RoleSessionName"] = []string{provider}, []string{x.Name}
	a.keys["ldap:user"], a.keys["ldap:username"] = []string{p.DN}, []string{p.Name}
	a.keys.setDuration(q.DurationSeconds, hour)
	if a.may("AssumeRoleWithWebIdentity") != nil {
		return nil, refuse(errs.E("api", errs.Denied, "the role "+p.Role+" does not exist or does not trust "+provider))
	}
	made, user, packed, err := a.session(&x, q.DurationSeconds, q.Policy, nil)
	if err != nil {
		return nil, err
	}
	return &assumeRoleWithLDAPIdentityResponse{Credentials: made, AssumedRoleUser: user, PackedPolicySize: packed}, nil
}

// sessionName returns the user name or, if that is not a valid session name, a hash of the DN. The
// result is unique for each user.
func sessionName(name, dn string) string {
	if stsapi.Service.Fits("roleSessionNameType", name) {
		return name
	}
	sum := sha256.Sum256([]byte(dn))
	return "ldap-" + hex.EncodeToString(sum[:16])
}
