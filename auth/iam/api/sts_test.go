package api_test

import (
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/api"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/cluster/clustertest"
	"github.com/ostraka/ostraka/policy"
)

// shop is a test fixture with an IAM store, an API handler that verifies signatures, and a fake
// clock.
type shop struct {
	t        *testing.T
	now      time.Time
	store    *iam.Store
	verifier *auth.Verifier
	api      *api.Handler
}

func newShop(t *testing.T, more ...func(*api.Config)) *shop {
	s := &shop{t: t, now: time.Date(2026, 5, 6, 7, 8, 9, 0, time.UTC)}
	clock := func() time.Time { return s.now }
	docs := new(clustertest.Documents)
	s.store = iamtest.New(docs, iam.Config{Now: clock})
	s.verifier = auth.NewVerifier(auth.Config{SessionKeys: s.store, AnyRegion: true, Now: clock})
	c := api.Config{Store: s.store, Verifier: s.verifier, Decider: s.store, Refresh: docs.Refresh, Now: clock}
	for _, f := range more {
		f(&c)
	}
	s.api = api.New(c)
	return s
}

func allow(actions, resource string) string {
	return fmt.Sprintf(`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":%s,"Resource":%q}]}`, actions, resource)
}

func inline(text string) iam.Grants {
	if text == "" {
		return iam.Grants{}
	}
	return iam.Grants{Inline: []iam.Inline{{Name: "p", Text: text}}}
}

func (s *shop) must(err error) {
	if err != nil {
		s.t.Helper()
		s.t.Fatal(err)
	}
}

// root creates and returns an access key for an account's root user.
func (s *shop) root(account string) auth.Credentials {
	k := auth.Credentials{AccessKeyID: iam.NewID(iam.KeyPrefix), Secret: iam.NewSecret()}
	s.must(s.store.KeepSecret(s.t.Context(), account, "", k.AccessKeyID, k.Secret))
	_, err := s.store.ChangeAccount(s.t.Context(), account, func(a *iam.Account) error {
		a.Keys = append(a.Keys, iam.AccessKey{ID: k.AccessKeyID})
		return nil
	})
	s.must(err)
	return k
}

// user creates a user with an inline policy and returns an access key for that user.
func (s *shop) user(name, policy string) auth.Credentials {
	k := auth.Credentials{AccessKeyID: iam.NewID(iam.KeyPrefix), Secret: iam.NewSecret()}
	u, err := s.store.Users.Create(s.t.Context(), iamtest.Operator, &iam.User{Entity: iam.Entity{Name: name}, Grants: inline(policy), Keys: []iam.AccessKey{{ID: k.AccessKeyID}}})
	s.must(err)
	s.must(s.store.KeepSecret(s.t.Context(), iamtest.Operator, u.ID, k.AccessKeyID, k.Secret))
	return k
}

// role creates a role and returns its ARN. The trust policy is built from principals, actions and
// condition, and may is the role's inline policy.
func (s *shop) role(name, principals, actions, condition, may string) string {
	r := &iam.Role{Entity: iam.Entity{Name: name}, Grants: inline(may), MaxSession: 2 * time.Hour,
		Trust: fmt.Sprintf(`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":%s,"Action":%s,"Condition":%s}]}`, principals, actions, condition)}
	trust, err := policy.Parse(policy.Trust, r.Trust)
	s.must(err)
	r.TrustBound, err = s.store.Bindings(trust)
	s.must(err)
	r, err = s.store.Roles.Create(s.t.Context(), iamtest.Operator, r)
	s.must(err)
	return iam.ARN(iamtest.Operator, "role", &r.Entity)
}

const here = `{"AWS":"` + iamtest.Operator + `"}`

// told is a parsed response: the error code, if any, and the first value of each element.
type told struct {
	code   string
	values map[string]string
}

func (a told) credentials() auth.Credentials {
	return auth.Credentials{AccessKeyID: a.values["AccessKeyId"], Secret: a.values["SecretAccessKey"], SessionToken: a.values["SessionToken"]}
}

// ask sends a request, signed with k unless k is empty. form alternates names and values.
func (s *shop) ask(k auth.Credentials, service, action string, form ...string) told {
	s.t.Helper()
	q := url.Values{"Action": {action}, "Version": {map[string]string{"iam": "2010-05-08", "sts": "2011-06-15"}[service]}}
	for i := 0; i < len(form); i += 2 {
		q.Set(form[i], form[i+1])
	}
	r := httptest.NewRequest("POST", "http://store/", strings.NewReader(q.Encode()))
	if k.AccessKeyID != "" {
		s.must(auth.SignRequest(r, k, "us-east-1", service, auth.HashPayload([]byte(q.Encode())), s.now))
	}
	w := httptest.NewRecorder()
	s.api.ServeHTTP(w, r)
	a := told{values: map[string]string{}}
	for d, name := xml.NewDecoder(w.Body), ""; ; {
		x, err := d.Token()
		if err == io.EOF {
			a.code = a.values["Code"]
			return a
		}
		s.must(err)
		switch x := x.(type) {
		case xml.StartElement:
			name = x.Name.Local
		case xml.CharData:
			if a.values[name] == "" {
				a.values[name] = string(x)
			}
		}
	}
}

// session is like ask for operations that must return credentials.
func (s *shop) session(k auth.Credentials, action string, form ...string) auth.Credentials {
	s.t.Helper()
	a := s.ask(k, "sts", action, form...)
	if a.code != "" {
		s.t.Fatalf("%s: %s: %s", action, a.code, a.values["Message"])
	}
	return a.credentials()
}

// may authorizes an S3 request for an object in the operator account. It returns "" if the request
// is allowed, and otherwise the reason for the denial.
func (s *shop) may(k auth.Credentials, action, object string) string {
	s.t.Helper()
	r := httptest.NewRequest(http.MethodGet, "http://store"+(&url.URL{Path: "/" + object}).EscapedPath(), nil)
	s.must(auth.SignRequest(r, k, "us-east-1", "s3", auth.HashPayload(nil), s.now))
	signed, err := s.verifier.Verify(r)
	if err == nil {
		err = auth.Decide(s.t.Context(), s.store, &auth.AccessRequest{Identity: &signed.Identity, Action: auth.Action(action),
			Resource: auth.Resource{ARN: "arn:aws:s3:::" + object, Owner: iamtest.Canonical}, Keys: auth.HTTPKeys{Request: r, At: s.now}})
	}
	if err == nil {
		return ""
	}
	return auth.ReasonOf(err).String()
}

func (s *shop) want(what, got, want string) {
	if got != want {
		s.t.Helper()
		s.t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

func TestUserSessionsHaveItsPermissionsUntilTheyExpire(t *testing.T) {
	s := newShop(t)
	ann := s.user("ann", allow(`"s3:GetObject"`, "arn:aws:s3:::b/*"))
	k := s.session(ann, "GetSessionToken", "DurationSeconds", "900")
	s.want("an action that the user is allowed", s.may(k, "s3:GetObject", "b/k"), "")
	s.want("an action that the user is denied", s.may(k, "s3:PutObject", "b/k"), "AccessDenied")
	who := s.ask(k, "sts", "GetCallerIdentity")
	s.want("the caller identity", who.values["Arn"], "arn:aws:iam::"+iamtest.Operator+":user/ann")

	s.want("without its token", s.may(auth.Credentials{AccessKeyID: k.AccessKeyID, Secret: k.Secret}, "s3:GetObject", "b/k"), "InvalidAccessKeyId")
	s.want("with another secret", s.may(auth.Credentials{AccessKeyID: k.AccessKeyID, Secret: "guess", SessionToken: k.SessionToken}, "s3:GetObject", "b/k"), "SignatureDoesNotMatch")
	other := s.session(ann, "GetSessionToken")
	s.want("with the token of another key", s.may(auth.Credentials{AccessKeyID: k.AccessKeyID, Secret: k.Secret, SessionToken: other.SessionToken}, "s3:GetObject", "b/k"), "InvalidToken")

	_, err := s.store.Users.Change(t.Context(), iamtest.Operator, "ann", func(u *iam.User) error { u.Grants = inline(allow(`"s3:PutObject"`, "*")); return nil })
	s.must(err)
	s.want("a revoked permission", s.may(k, "s3:GetObject", "b/k"), "AccessDenied")
	s.want("a newly granted permission", s.may(k, "s3:PutObject", "b/k"), "")

	s.now = s.now.Add(15 * time.Minute)
	s.want("after expiry", s.may(k, "s3:PutObject", "b/k"), "ExpiredToken")
	s.want("after expiry, at STS", s.ask(k, "sts", "GetCallerIdentity").code, "ExpiredToken")
	s.want("another session", s.may(other, "s3:PutObject", "b/k"), "")
	s.now = s.now.Add(12 * time.Hour)
	s.want("another session with the default duration", s.may(other, "s3:PutObject", "b/k"), "ExpiredToken")
}

func TestSessionsEndWithTheirCreator(t *testing.T) {
	for name, end := range map[string]func(*shop) error{
		"the user is deleted": func(s *shop) error {
			return s.store.Users.Delete(s.t.Context(), iamtest.Operator, "ann", func(*iam.User) error { return nil })
		},
		"the user is deleted and recreated": func(s *shop) error {
			err := s.store.Users.Delete(s.t.Context(), iamtest.Operator, "ann", func(*iam.User) error { return nil })
			s.user("ann", allow(`"*"`, "*"))
			return err
		},
		"the sessions of the user are ended": func(s *shop) error {
			_, err := s.store.Users.Change(s.t.Context(), iamtest.Operator, "ann", func(u *iam.User) error { u.ValidAfter = s.now.Add(time.Second); return nil })
			return err
		},
		"the sessions of the account are ended": func(s *shop) error {
			return s.store.EndSessions(s.t.Context(), iamtest.Operator)
		},
		"the access key is deactivated": func(s *shop) error {
			_, err := s.store.Users.Change(s.t.Context(), iamtest.Operator, "ann", func(u *iam.User) error { u.Keys[0].Inactive = true; return nil })
			return err
		},
		"the access key is deleted": func(s *shop) error {
			_, err := s.store.Users.Change(s.t.Context(), iamtest.Operator, "ann", func(u *iam.User) error { u.Keys = nil; return nil })
			return err
		},
		"the account is closed": func(s *shop) error {
			_, err := s.store.ChangeAccount(s.t.Context(), iamtest.Operator, func(a *iam.Account) error { a.Closed = s.now; return nil })
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t)
			k := s.session(s.user("ann", allow(`"*"`, "*")), "GetSessionToken")
			s.want("before", s.may(k, "s3:GetObject", "b/k"), "")
			s.must(end(s))
			s.want("after", s.may(k, "s3:GetObject", "b/k"), "InvalidToken")
		})
	}
}

func TestOperationsAllowedToSessions(t *testing.T) {
	s := newShop(t)
	all := allow(`"*"`, "*")
	ann, root := s.user("ann", all), s.root(iamtest.Operator)
	role := s.role("r", here, `"sts:AssumeRole"`, `{}`, all)
	assume := []string{"RoleArn", role, "RoleSessionName", "job"}
	sessions := map[string]auth.Credentials{
		"a user's":     s.session(ann, "GetSessionToken"),
		"the root's":   s.session(root, "GetSessionToken"),
		"a role's":     s.session(ann, "AssumeRole", assume...),
		"a federated ": s.session(ann, "GetFederationToken", "Name", "bob", "Policy", all),
	}
	const invalid, denied = "InvalidClientTokenId", "AccessDenied"
	for _, c := range []struct {
		service, action string
		form            []string
		// the expected error code for each session; no entry means success
		want map[string]string
	}{
		{"sts", "GetCallerIdentity", nil, nil},
		{"iam", "ListUsers", nil, map[string]string{"a user's": invalid, "the root's": invalid, "a federated ": invalid}},
		{"sts", "AssumeRole", assume, map[string]string{"the root's": denied, "a federated ": denied}},
		{"sts", "GetSessionToken", nil, map[string]string{"a user's": denied, "the root's": denied, "a role's": denied, "a federated ": denied}},
		{"sts", "GetFederationToken", []string{"Name", "eve"}, map[string]string{"a user's": denied, "the root's": denied, "a role's": denied, "a federated ": denied}},
		{"sts", "GetAccessKeyInfo", []string{"AccessKeyId", ann.AccessKeyID}, map[string]string{"a user's": denied, "the root's": denied, "a federated ": denied}},
	} {
		for whose, k := range sessions {
			if got := s.ask(k, c.service, c.action, c.form...); got.code != c.want[whose] {
				t.Errorf("%s session calls %s: got %q (%s), want %q", whose, c.action, got.code, got.values["Message"], c.want[whose])
			}
		}
	}
	s.want("a session of the root user", s.may(sessions["the root's"], "s3:GetObject", "b/k"), "")
	for _, k := range []auth.Credentials{ann, root, sessions["a role's"]} {
		s.want("the account of "+k.AccessKeyID, s.ask(root, "sts", "GetAccessKeyInfo", "AccessKeyId", k.AccessKeyID).values["Account"], iamtest.Operator)
	}
	s.want("an unknown access key", s.ask(root, "sts", "GetAccessKeyInfo", "AccessKeyId", "AKIAIOSFODNN7EXAMPLE").code, "ValidationError")
	s.want("an invalid encoded message",
		s.ask(root, "sts", "DecodeAuthorizationMessage", "EncodedMessage", "abc").code, "InvalidAuthorizationMessageException")
}

func TestOnlyTrustedPrincipalsAssumeARole(t *testing.T) {
	s := newShop(t)
	assumes := allow(`["sts:AssumeRole","sts:TagSession","sts:SetSourceIdentity"]`, "*")
	ann, bob, root := s.user("ann", assumes), s.user("bob", ""), s.root(iamtest.Operator)
	arn := func(name string) string { return "arn:aws:iam::" + iamtest.Operator + ":user/" + name }
	account := s.role("account", here, `["sts:AssumeRole","sts:TagSession","sts:SetSourceIdentity"]`, `{}`, allow(`"s3:*"`, "arn:aws:s3:::b/*"))
	onlyBob := s.role("only-bob", `{"AWS":"`+arn("bob")+`"}`, `"sts:AssumeRole"`, `{}`, "")
	external := s.role("external", here, `"sts:AssumeRole"`, `{"StringEquals":{"sts:ExternalId":"x-1"}}`, "")
	service := s.role("service", `{"Service":"logging.s3.amazonaws.com"}`, `"sts:AssumeRole"`, `{}`, "")
	for _, c := range []struct {
		name string
		who  auth.Credentials
		role string
		form []string
		want string
	}{
		{"the account is trusted, and the user may", ann, account, nil, ""},
		{"the account is trusted, and the user may not", bob, account, nil, "AccessDenied"},
		{"the user itself is trusted", bob, onlyBob, nil, ""},
		{"another user is trusted", ann, onlyBob, nil, "AccessDenied"},
		{"the root user", root, account, nil, "AccessDenied"},
		{"the external id", ann, external, []string{"ExternalId", "x-1"}, ""},
		{"another external id", ann, external, []string{"ExternalId", "x-2"}, "AccessDenied"},
		{"no external id", ann, external, nil, "AccessDenied"},
		{"a role of a service", ann, service, nil, "AccessDenied"},
		{"a role that does not exist", ann, account + "x", nil, "AccessDenied"},
		{"a user in place of a role", ann, arn("bob"), nil, "AccessDenied"},
		{"no ARN", ann, "nothing-that-is-one-at-all", nil, "ValidationError"},
		{"an ARN without a resource", ann, "arn:aws:iam::aaaaaaaaaa:", nil, "ValidationError"},
		{"two hours, which the role allows", ann, account, []string{"DurationSeconds", "7200"}, ""},
		{"three hours, which it does not", ann, account, []string{"DurationSeconds", "10800"}, "ValidationError"},
		{"a tag", ann, account, []string{"Tags.member.1.Key", "team", "Tags.member.1.Value", "blue"}, ""},
		{"a tag that the role does not accept", bob, onlyBob, []string{"Tags.member.1.Key", "team", "Tags.member.1.Value", "blue"}, "AccessDenied"},
		{"a source identity", ann, account, []string{"SourceIdentity", "ann@work"}, ""},
		{"a source identity that the role does not accept", bob, onlyBob, []string{"SourceIdentity", "bob@work"}, "AccessDenied"},
		{"a code of an unknown device", ann, account, []string{"SerialNumber", "arn:aws:iam::1:mfa/x", "TokenCode", "123456"}, "AccessDenied"},
		{"a policy that does not parse", ann, account, []string{"Policy", "{"}, "MalformedPolicyDocument"},
		{"a policy that does not exist", ann, account, []string{"PolicyArns.member.1.arn", "arn:aws:iam::" + iamtest.Operator + ":policy/none"}, "MalformedPolicyDocument"},
		{"two spellings of a tag", ann, account, []string{"Tags.member.1.Key", "team", "Tags.member.1.Value", "a", "Tags.member.2.Key", "TEAM", "Tags.member.2.Value", "b"}, "InvalidParameterValue"},
		{"a transitive tag that is not given", ann, account, []string{"Tags.member.1.Key", "team", "Tags.member.1.Value", "a", "TransitiveTagKeys.member.1", "unit"}, "InvalidParameterValue"},
	} {
		got := s.ask(c.who, "sts", "AssumeRole", append([]string{"RoleArn", c.role, "RoleSessionName", "job"}, c.form...)...)
		if got.code != c.want {
			t.Errorf("%s: got %q (%s), want %q", c.name, got.code, got.values["Message"], c.want)
		}
	}
	r, err := s.store.Roles.Get(iamtest.Operator, "account")
	s.must(err)
	got := s.ask(ann, "sts", "AssumeRole", "RoleArn", account, "RoleSessionName", "job")
	s.want("its ARN", got.values["Arn"], "arn:aws:sts::"+iamtest.Operator+":assumed-role/account/job")
	s.want("its id", got.values["AssumedRoleId"], r.ID+":job")
	s.want("an action that the role is allowed", s.may(got.credentials(), "s3:PutObject", "b/k"), "")
	s.want("an action that the user is denied", s.may(got.credentials(), "s3:PutObject", "c/k"), "AccessDenied")
	who := s.ask(got.credentials(), "sts", "GetCallerIdentity")
	s.want("the caller identity", who.values["UserId"]+" "+who.values["Arn"], r.ID+":job "+got.values["Arn"])
	s.must(s.store.Roles.Delete(t.Context(), iamtest.Operator, "account", func(*iam.Role) error { return nil }))
	s.want("after the role was deleted", s.may(got.credentials(), "s3:PutObject", "b/k"), "InvalidToken")
}

func TestRoleSessionsAreRevokedByIssueTime(t *testing.T) {
	s := newShop(t)
	ann := s.user("ann", allow(`"sts:*"`, "*"))
	form := []string{"RoleArn", s.role("r", here, `"sts:AssumeRole"`, `{}`, allow(`"s3:*"`, "*")), "RoleSessionName", "job"}
	before := s.session(ann, "AssumeRole", form...)
	s.now = s.now.Add(time.Second)
	_, err := s.store.Roles.Change(t.Context(), iamtest.Operator, "r", func(r *iam.Role) error {
		r.Inline = append(r.Inline, iam.Inline{Name: "q", Text: `{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Action":"*","Resource":"*","Condition":{"DateLessThan":{"aws:TokenIssueTime":"` +
			s.now.Format(time.RFC3339) + `"}}}]}`})
		return nil
	})
	s.must(err)
	s.want("a session from before the change", s.may(before, "s3:GetObject", "b/k"), "AccessDenied")
	s.want("a session from after the change", s.may(s.session(ann, "AssumeRole", form...), "s3:GetObject", "b/k"), "")
}

func TestSessionsOfOneUserOrRoleAreRevoked(t *testing.T) {
	s := newShop(t)
	ann, bob := s.user("ann", allow(`["s3:*","sts:*"]`, "*")), s.user("bob", allow(`["s3:*","sts:*"]`, "*"))
	form := []string{"RoleArn", s.role("r", here, `"sts:AssumeRole"`, `{}`, allow(`"s3:*"`, "*")), "RoleSessionName", "job"}
	role, own, other := s.session(ann, "AssumeRole", form...), s.session(ann, "GetSessionToken"), s.session(bob, "GetSessionToken")
	s.now = s.now.Add(time.Second)
	s.must(s.store.EndSessionsOf(t.Context(), iamtest.Operator, "", "r"))
	s.want("a session of the role", s.may(role, "s3:GetObject", "b/k"), "InvalidToken")
	s.want("a session of the role's user", s.may(own, "s3:GetObject", "b/k"), "")
	s.want("another session of the role", s.may(s.session(ann, "AssumeRole", form...), "s3:GetObject", "b/k"), "")
	s.must(s.store.EndSessionsOf(t.Context(), iamtest.Operator, "ann", ""))
	s.want("the user's session afterward", s.may(own, "s3:GetObject", "b/k"), "InvalidToken")
	s.want("a session of another user", s.may(other, "s3:GetObject", "b/k"), "")
	s.want("the user's access key", s.may(ann, "s3:GetObject", "b/k"), "")
}

func TestRoleChainingInheritsTagsAndSource(t *testing.T) {
	s := newShop(t)
	all := allow(`"*"`, "*")
	ann := s.user("ann", all)
	actions := `["sts:AssumeRole","sts:TagSession","sts:SetSourceIdentity"]`
	first, second := s.role("first", here, actions, `{}`, all), s.role("second", here, actions, `{}`,
		`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::b/${aws:PrincipalTag/team}/*","Condition":{"StringEquals":{"aws:SourceIdentity":"ann@work"}}}]}`)
	k := s.session(ann, "AssumeRole", "RoleArn", first, "RoleSessionName", "one", "SourceIdentity", "ann@work", "TransitiveTagKeys.member.1", "team",
		"Tags.member.1.Key", "team", "Tags.member.1.Value", "blue", "Tags.member.2.Key", "unit", "Tags.member.2.Value", "7")
	next := func(form ...string) told {
		return s.ask(k, "sts", "AssumeRole", append([]string{"RoleArn", second, "RoleSessionName", "two"}, form...)...)
	}
	chained := next()
	s.want("the source identity", chained.values["SourceIdentity"], "ann@work")
	s.want("the transitive tag", s.may(chained.credentials(), "s3:GetObject", "b/blue/k"), "")
	s.want("another value", s.may(chained.credentials(), "s3:GetObject", "b/red/k"), "AccessDenied")
	s.want("overriding the transitive tag", next("Tags.member.1.Key", "Team", "Tags.member.1.Value", "red").code, "InvalidParameterValue")
	s.want("overriding the non-transitive tag", next("Tags.member.1.Key", "unit", "Tags.member.1.Value", "8").code, "")
	s.want("another source identity", next("SourceIdentity", "bob@work").code, "AccessDenied")
	s.want("more than an hour", next("DurationSeconds", "7200").code, "ValidationError")
}

func TestPoliciesOfASessionLimitIt(t *testing.T) {
	s := newShop(t)
	ann := s.user("ann", allow(`["s3:*","sts:*"]`, "*"))
	role := s.role("r", here, `"sts:AssumeRole"`, `{}`, allow(`"s3:*"`, "arn:aws:s3:::b/*"))
	_, err := s.store.Policies.Create(t.Context(), iamtest.Operator, &iam.Managed{Entity: iam.Entity{Name: "reads"}, Default: 1, Last: 1,
		Versions: []iam.Version{{Number: 1, Text: allow(`"s3:GetObject"`, "*")}}})
	s.must(err)
	managed := "arn:aws:iam::" + iamtest.Operator + ":policy/reads"
	for name, k := range map[string]auth.Credentials{
		"an inline policy":          s.session(ann, "AssumeRole", "RoleArn", role, "RoleSessionName", "job", "Policy", allow(`"s3:GetObject"`, "*")),
		"a managed policy":          s.session(ann, "AssumeRole", "RoleArn", role, "RoleSessionName", "job", "PolicyArns.member.1.arn", managed),
		"a policy of AWS":           s.session(ann, "AssumeRole", "RoleArn", role, "RoleSessionName", "job", "PolicyArns.member.1.arn", iam.ProvidedPrefix+"AmazonS3ReadOnlyAccess"),
		"a federated user's policy": s.session(ann, "GetFederationToken", "Name", "bob", "Policy", allow(`"s3:GetObject"`, "arn:aws:s3:::b/*")),
	} {
		s.want(name+" allows", s.may(k, "s3:GetObject", "b/k"), "")
		s.want(name+" does not allow", s.may(k, "s3:PutObject", "b/k"), "AccessDenied")
		s.want(name+" allows more than there is", s.may(k, "s3:GetObject", "c/k"), "AccessDenied")
	}
	s.want("a federated user without a policy", s.may(s.session(ann, "GetFederationToken", "Name", "bob"), "s3:GetObject", "b/k"), "AccessDenied")

	limited := s.session(ann, "AssumeRole", "RoleArn", role, "RoleSessionName", "job", "PolicyArns.member.1.arn", managed)
	s.must(s.store.Policies.Delete(t.Context(), iamtest.Operator, "reads", func(*iam.Managed) error { return nil }))
	if got := s.may(limited, "s3:GetObject", "b/k"); got == "" {
		t.Error("a session stays valid without the policy that limited it")
	}
}

func TestOversizedSessionIsRejected(t *testing.T) {
	s := newShop(t)
	ann := s.user("ann", allow(`"sts:*"`, "*"))
	role := s.role("r", here, `["sts:AssumeRole","sts:TagSession"]`, `{}`, "")
	form := []string{"RoleArn", role, "RoleSessionName", "job"}
	for i := range 50 {
		form = append(form, fmt.Sprintf("Tags.member.%d.Key", i+1), iam.NewSecret()[:20]+fmt.Sprint(i), fmt.Sprintf("Tags.member.%d.Value", i+1), iam.NewSecret()+iam.NewSecret()+iam.NewSecret())
	}
	s.want("fifty long tags", s.ask(ann, "sts", "AssumeRole", form...).code, "PackedPolicyTooLarge")
	few := s.ask(ann, "sts", "AssumeRole", form[:4+4*10]...)
	s.want("ten", few.code, "")
	if n := len(few.values["SessionToken"]); n > iam.MaxToken || few.values["PackedPolicySize"] == "" {
		t.Errorf("a token of %d bytes, packed size %q", n, few.values["PackedPolicySize"])
	}
	s.want("nothing to pack", s.ask(ann, "sts", "GetFederationToken", "Name", "bob").values["PackedPolicySize"], "0")
}
