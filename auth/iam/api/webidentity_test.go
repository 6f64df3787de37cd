package api_test

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha1"
	"encoding/hex"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc/oidctest"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/api"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/auth/iam/issuer"
)

func TestAssumeRoleWithWebIdentity(t *testing.T) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	keys := &oidctest.Server{PublicKeys: []oidctest.PublicKey{{PublicKey: key.Public(), KeyID: "k", Algorithm: "RS256"}}}
	idp := httptest.NewTLSServer(keys)
	defer idp.Close()
	keys.SetIssuer(idp.URL)

	var s *shop
	s = newShop(t, func(c *api.Config) {
		c.Tokens, c.OpenAccounts = issuer.New(true, func() time.Time { return s.now }), true
	})
	name := strings.TrimPrefix(idp.URL, "https://")
	sum := sha1.Sum(idp.Certificate().Raw)
	_, err = s.store.Providers.Create(t.Context(), iamtest.Operator, &iam.Provider{Entity: iam.Entity{Name: name}, Clients: []string{"app"}, Thumbprints: []string{hex.EncodeToString(sum[:])}})
	s.must(err)
	provider := "arn:aws:iam::" + iamtest.Operator + ":oidc-provider/" + name
	trusted := fmt.Sprintf(`{"Federated":%q}`, provider)
	may := fmt.Sprintf(
		`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::b/${%s:sub}/*","Condition":{"StringEquals":{"aws:FederatedProvider":%q}}},`+
			`{"Effect":"Allow","Action":"s3:PutObject","Resource":"*","Condition":{"StringEquals":{"aws:PrincipalTag/team":"blue"}}}]}`,
		name,
		provider,
	)
	role := s.role("r", trusted, `["sts:AssumeRoleWithWebIdentity","sts:TagSession"]`, fmt.Sprintf(`{"StringEquals":{"%s:aud":"app"},"StringLike":{"%[1]s:sub":"a*"}}`, name), may)
	groups := s.role("groups", trusted, `"sts:AssumeRoleWithWebIdentity"`, fmt.Sprintf(`{"ForAnyValue:StringEquals":{"%s:groups":"admins"},"Bool":{"%[1]s:email_verified":"true"}}`, name), "")
	others := s.role("others", here, `"sts:AssumeRole"`, `{}`, "")
	claims := func(more string) string {
		return fmt.Sprintf(`{"iss":%q,"exp":%d,%s}`, idp.URL, s.now.Add(time.Hour).Unix(), more)
	}
	sign := func(claims string) string { return oidctest.SignIDToken(key, "k", "RS256", claims) }
	const ann, app = `"sub":"ann"`, `"aud":["other","app"]`
	for _, c := range []struct {
		name, role, token string
		form              []string
		want              string
	}{
		{"a good token", role, sign(claims(ann + "," + app)), nil, ""},
		{"a role of no account, which is one of the first", strings.Replace(role, iamtest.Operator, "", 1), sign(claims(ann + "," + app)), nil, ""},
		{"an audience that is a text", role, sign(claims(ann + `,"aud":"app"`)), nil, ""},
		{"another audience", role, sign(claims(ann + `,"aud":"other"`)), nil, "InvalidIdentityToken"},
		{"another subject", role, sign(claims(`"sub":"bob",` + app)), nil, "AccessDenied"},
		{"a role that trusts others", others, sign(claims(ann + "," + app)), nil, "AccessDenied"},
		{"a role that does not exist", role + "x", sign(claims(ann + "," + app)), nil, "AccessDenied"},
		{"a role that does not exist, and a bad token", role + "x", sign(claims(ann+","+app)) + "x", nil, "InvalidIdentityToken"},
		{"claims of other kinds", groups, sign(claims(ann + "," + app + `,"groups":["staff","admins"],"email_verified":true`)), nil, ""},
		{"claims that are others", groups, sign(claims(ann + "," + app + `,"groups":["staff"],"email_verified":true`)), nil, "AccessDenied"},
		{"an expired token", role, sign(fmt.Sprintf(`{"iss":%q,"exp":%d,%s,%s}`, idp.URL, s.now.Unix()-1, ann, app)), nil, "ExpiredTokenException"},
		{"an issuer that is no provider", role, sign(fmt.Sprintf(`{"iss":"https://issuer.example","exp":%d,%s,%s}`, s.now.Unix()+9, ann, app)), nil, "InvalidIdentityToken"},
		{"the provider without TLS", role, sign(fmt.Sprintf(`{"iss":"http://%s","exp":%d,%s,%s}`, name, s.now.Unix()+9, ann, app)), nil, "InvalidIdentityToken"},
		{"no token", role, "abcdef", nil, "InvalidIdentityToken"},
		{"an access token of another kind", role, sign(claims(ann + "," + app)), []string{"ProviderId", "www.amazon.com"}, "OperationNotSupported"},
		{"a session policy", role, sign(claims(ann + "," + app)), []string{"Policy", "{}"}, "MalformedPolicyDocument"},
		{"a tag with two values", role, sign(claims(ann + "," + app + `,"https://aws.amazon.com/tags":{"principal_tags":{"team":["blue","red"]}}`)), nil, "InvalidIdentityToken"},
		{"a tag that the role does not accept", groups,
			sign(claims(ann + "," + app + `,"groups":["admins"],"email_verified":true,` +
				`"https://aws.amazon.com/tags":{"principal_tags":{"team":["blue"]}}`)), nil, "AccessDenied"},
		{"a source identity that the role does not accept", role, sign(claims(ann + "," + app + `,"https://aws.amazon.com/source_identity":"ann"`)), nil, "AccessDenied"},
	} {
		got := s.ask(auth.Credentials{}, "sts", "AssumeRoleWithWebIdentity", append([]string{"RoleArn", c.role, "RoleSessionName", "web", "WebIdentityToken", c.token}, c.form...)...)
		if got.code != c.want {
			t.Errorf("%s: got %q (%s), want %q", c.name, got.code, got.values["Message"], c.want)
		}
	}

	got := s.ask(auth.Credentials{}, "sts", "AssumeRoleWithWebIdentity", "RoleArn", role, "RoleSessionName", "web", "WebIdentityToken", sign(claims(ann+","+app)))
	s.want("for whom", got.values["SubjectFromWebIdentityToken"]+" "+got.values["Audience"]+" "+got.values["Provider"], "ann app "+idp.URL)
	k := got.credentials()
	s.want("the user's own folder", s.may(k, "s3:GetObject", "b/ann/k"), "")
	s.want("somebody else's", s.may(k, "s3:GetObject", "b/bob/k"), "AccessDenied")
	s.want("without a tag", s.may(k, "s3:PutObject", "b/k"), "AccessDenied")
	for _, tags := range []string{`"https://aws.amazon.com/tags":{"principal_tags":{"team":["blue"]},"transitive_tag_keys":["team"]}`,
		`"https://aws.amazon.com/tags/principal_tags/team":"blue","https://aws.amazon.com/tags/transitive_tag_keys":["team"]`} {
		tagged := s.session(auth.Credentials{}, "AssumeRoleWithWebIdentity", "RoleArn", role, "RoleSessionName", "web", "WebIdentityToken", sign(claims(ann+","+app+","+tags)))
		s.want("with the tag of the token", s.may(tagged, "s3:PutObject", "b/k"), "")
	}
}
