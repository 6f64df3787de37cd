package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/awsquery/stsapi"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/issuer"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/policy"
)

// Tokens verifies OpenID Connect tokens. *issuer.Verifier implements it.
type Tokens interface {
	Verify(ctx context.Context, by issuer.Issuer, token string) (*issuer.Token, error)
}

// assumeRoleWithWebIdentity issues a role session to a caller authenticated by an OpenID Connect
// provider of the role's account. A caller without a valid token does not learn whether the role
// exists. https://docs.aws.amazon.com/STS/latest/APIReference/API_AssumeRoleWithWebIdentity.html
func assumeRoleWithWebIdentity(c *call, q *stsapi.AssumeRoleWithWebIdentityRequest) (*stsapi.AssumeRoleWithWebIdentityResponse, error) {
	c.id = &auth.Identity{Anonymous: true} // Any signature on the request is irrelevant.
	if q.ProviderId != nil {
		return nil, unsupported.Errorf("ProviderId is not supported, because OAuth 2.0 access tokens are not supported. Use an OpenID Connect ID token.")
	}
	from := issuer.Of(q.WebIdentityToken)
	if from == "" {
		return nil, stsapi.InvalidIdentityToken.Errorf("The ID Token provided is not a valid JWT. (You may see this error if you sent an Access Token)")
	}
	provider := ""
	a, err := c.assume(q.RoleArn, func(a iam.Assumption) error { return c.store().MayAssumeBy(provider, a) })
	if err != nil {
		return nil, err
	}
	_, name, _ := strings.Cut(from, "://")
	p, err := c.store().Providers.Get(a.account, name)
	if err != nil || p.Issuer() != from {
		// Never fetch keys over HTTP for a provider registered with HTTPS.
		return nil, stsapi.InvalidIdentityToken.Errorf("No OpenIDConnect provider found in your account for %s", from)
	}
	provider = "arn:aws:iam::" + a.account + ":oidc-provider/" + p.Name
	t, err := c.h.Tokens.Verify(c.ctx, issuer.Issuer{URL: from, Thumbprints: p.Thumbprints}, q.WebIdentityToken)
	if err != nil {
		return nil, c.rejectToken(from, err)
	}
	c.trail.Principal = provider + ":" + t.Subject
	audience := t.Audience
	if t.Party != "" {
		// https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_iam-condition-keys.html#condition-keys-wif
		audience = []string{t.Party}
	}
	all := slices.Concat(audience, t.Audience)
	i := slices.IndexFunc(all, func(s string) bool { return slices.Contains(p.Clients, s) })
	if i < 0 {
		return nil, stsapi.InvalidIdentityToken.Errorf("Incorrect token audience")
	}
	x := auth.Session{Type: policy.AssumedRole, Name: q.RoleSessionName, Provider: provider, Subject: t.Subject, Audience: all[i]}
	claimKeys(name, t, audience, a.keys)
	a.keys["aws:FederatedProvider"], a.keys["sts:RoleSessionName"] = []string{provider}, []string{q.RoleSessionName}
	a.keys.setDuration(q.DurationSeconds, hour)
	put, transitive, err := tokenTags(t.Claims)
	if err != nil {
		return nil, err
	}
	if err := c.tags(put, transitive, &x); err != nil {
		return nil, err
	}
	tagKeys(put, transitive, a.keys)
	if raw, ok := t.Claims["https://aws.amazon.com/source_identity"]; ok {
		if json.Unmarshal(raw, &x.Source) != nil || !stsapi.Service.Fits("sourceIdentityType", x.Source) {
			return nil, stsapi.InvalidIdentityToken.Errorf("The token's source identity must be a string of 2 to 64 letters, digits or +=,.@-_.")
		}
		a.keys["sts:SourceIdentity"] = []string{x.Source}
	}
	if err := a.authorizeSession("AssumeRoleWithWebIdentity", &x); err != nil {
		return nil, err
	}
	made, user, packed, err := a.session(&x, q.DurationSeconds, q.Policy, q.PolicyArns)
	if err != nil {
		return nil, err
	}
	r := &stsapi.AssumeRoleWithWebIdentityResponse{Credentials: made, AssumedRoleUser: user, PackedPolicySize: packed,
		SubjectFromWebIdentityToken: &x.Subject, Provider: &from, Audience: &x.Audience}
	if x.Source != "" {
		r.SourceIdentity = &x.Source
	}
	return r, nil
}

// rejectToken converts a token verification error for the client, and logs details meant only for
// the operator.
func (c *call) rejectToken(from string, err error) error {
	var expired *issuer.ExpiredError
	switch {
	case errors.As(err, &expired):
		return stsapi.ExpiredToken.Errorf("Token expired: current date/time %d must be before the expiration date/time %d", c.h.Now().Unix(), expired.At.Unix())
	case errs.Is(err, errs.Denied):
		return stsapi.InvalidIdentityToken.Errorf("%s", errs.Public(err))
	}
	c.h.Logger.Warn("failed to fetch the identity provider's signing keys", "issuer", from, "err", err)
	return stsapi.IDPCommunicationError.Errorf("%s", errs.Public(err))
}

// claimKeys adds a condition key, such as accounts.google.com:sub, for each claim that is a string,
// number, boolean or list of strings.
func claimKeys(provider string, t *issuer.Token, audience []string, more keys) {
	for name, raw := range t.Claims {
		var one any
		var many []string
		if json.Unmarshal(raw, &many) == nil && many != nil {
			more[provider+":"+name] = many
		} else if d := json.NewDecoder(strings.NewReader(string(raw))); true {
			d.UseNumber()
			switch _ = d.Decode(&one); one := one.(type) { // The token has already been parsed.
			case string, json.Number, bool:
				more[provider+":"+name] = []string{fmt.Sprint(one)}
			}
		}
	}
	more[provider+":aud"], more[provider+":oaud"] = audience, t.Audience
	if _, ok := t.Claims["app_id"]; !ok { // Some providers call the audience app_id.
		more[provider+":app_id"] = t.Audience
	}
}

// tokenTags returns a token's session tags, in either of the formats that AWS accepts.
// https://docs.aws.amazon.com/IAM/latest/UserGuide/id_session-tags.html#id_session-tags_adding-assume-role-idp
func tokenTags(claims map[string]json.RawMessage) (put []stsapi.Tag, transitive []string, err error) {
	const name = "https://aws.amazon.com/tags"
	malformed := stsapi.InvalidIdentityToken.Errorf("The claim %s is malformed: each entry of principal_tags must be a list with one string, and transitive_tag_keys must be a list of strings.", name)
	var nested struct {
		Tags       map[string][]string `json:"principal_tags"`
		Transitive []string            `json:"transitive_tag_keys"`
	}
	if raw, ok := claims[name]; ok && json.Unmarshal(raw, &nested) != nil {
		return nil, nil, malformed
	}
	for key, values := range nested.Tags {
		if len(values) != 1 {
			return nil, nil, malformed
		}
		put = append(put, stsapi.Tag{Key: key, Value: values[0]})
	}
	transitive = nested.Transitive
	for claim, raw := range claims {
		var value string
		if key, ok := strings.CutPrefix(claim, name+"/principal_tags/"); ok {
			if json.Unmarshal(raw, &value) != nil {
				return nil, nil, malformed
			}
			put = append(put, stsapi.Tag{Key: key, Value: value})
		}
	}
	if raw, ok := claims[name+"/transitive_tag_keys"]; ok && json.Unmarshal(raw, &transitive) != nil {
		return nil, nil, malformed
	}
	slices.SortFunc(put, func(a, b stsapi.Tag) int { return strings.Compare(a.Key, b.Key) })
	return put, transitive, checkTags(put)
}

// checkTags checks a token's session tags against the same limits that Decode enforces for tags in
// a request form.
func checkTags(put []stsapi.Tag) error {
	if len(put) > stsapi.Service.Limits["tagListType"].Max {
		return stsapi.InvalidIdentityToken.Errorf("The token has too many session tags.")
	}
	for _, t := range put {
		if !stsapi.Service.Fits("tagKeyType", t.Key) || !stsapi.Service.Fits("tagValueType", t.Value) {
			return stsapi.InvalidIdentityToken.Errorf("The token's session tag %q is too long or contains invalid characters.", t.Key)
		}
	}
	return nil
}
