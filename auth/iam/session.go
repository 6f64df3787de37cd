package iam

import (
	"context"
	"crypto/subtle"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/policy"
)

// Temporary credentials are not stored. The token contains the session's own data, and all other
// state is read when the credentials are used. Revoking a permission or deleting a user or role
// therefore affects all of its sessions.

// Credentials are newly issued temporary credentials.
type Credentials struct {
	auth.Credentials
	Expires time.Time
	// Packed is the percentage of the token's space for policies and tags that is used.
	Packed int
}

// ErrPacked reports that a session's policies and tags do not fit into its token.
var ErrPacked error = errs.E("iam", errs.Invalid, "the session policies and tags exceed the combined size limit")

// NewSession issues temporary credentials that are valid for life. id is the unique ID of the user
// or role, or "" for the account's root user. x contains all session attributes except the times.
// If the session does not fit into a token, the error is ErrPacked and Packed is above 100.
func (s *Store) NewSession(account, id string, x auth.Session, life time.Duration) (Credentials, error) {
	return s.NewDerivedSession(account, id, x, life, func(string) string { return NewSecret() })
}

// NewDerivedSession is like NewSession, but calls secretFor to compute the session's secret key from
// its access key ID.
func (s *Store) NewDerivedSession(account, id string, x auth.Session, life time.Duration, secretFor func(string) string) (Credentials, error) {
	a, err := s.Account(account)
	if err != nil {
		return Credentials{}, err
	}
	x.Issued = s.now().UTC().Truncate(time.Millisecond)
	x.Expires = x.Issued.Add(life).Truncate(time.Second)
	if x.Generation == 0 {
		x.Generation = s.currentGeneration(account, id)
	}
	return s.issueSession(a, id, x, secretFor)
}

// issueSession returns the credentials of a session whose times are set.
func (s *Store) issueSession(a *Account, id string, x auth.Session, secretFor func(string) string) (Credentials, error) {
	if s.keyring == nil {
		return Credentials{}, errs.E("iam", errs.Precondition, "a gateway cannot issue temporary credentials; send the request to a storage node")
	}
	ring, err := s.keyring()
	if err != nil {
		return Credentials{}, err
	}
	key := newSessionKey(a.ID)
	c := claims{Secret: secretFor(key), Account: a.ID, Epoch: a.epoch(), ID: id, Session: sealedSession(x)}
	out := Credentials{Credentials: auth.Credentials{AccessKeyID: key, Secret: c.Secret}, Expires: x.Expires}
	if out.SessionToken, out.Packed, err = c.seal(ring, out.AccessKeyID); err == nil && out.SessionToken == "" {
		return Credentials{Packed: out.Packed}, ErrPacked
	}
	return out, err
}

// sessions caches decrypted tokens, so that requests do not decrypt them again.
type sessions struct {
	opened sync.Map // access key → openedToken
	count  atomic.Int64
}

type openedToken struct {
	token string
	by    crypt.KeyID // master key that encrypted the token
	*claims
}

// longestSession is the maximum session duration, which GetSessionToken and GetFederationToken
// allow.
const longestSession = 36 * time.Hour

// maxSessions is the size at which the cache is cleared.
const maxSessions = 4096

// claimsOf returns the claims in a request's session token.
func (s *Store) claimsOf(k auth.KeyClaim) (*claims, error) {
	ring, err := s.keyring()
	if err != nil {
		return nil, err
	}
	kept, had := s.sessions.opened.Load(k.AccessKeyID)
	if had && subtle.ConstantTimeCompare([]byte(kept.(openedToken).token), []byte(k.SessionToken)) == 1 {
		return kept.(openedToken).claims, s.checkTokenKey(ring, kept.(openedToken).by)
	}
	c, by, err := openToken(ring, k)
	if err == nil {
		err = s.checkTokenKey(ring, by)
	}
	if err != nil {
		return nil, err
	}
	if !had && s.sessions.count.Add(1) > maxSessions {
		s.sessions.opened.Clear()
		s.sessions.count.Store(1)
	}
	s.sessions.opened.Store(k.AccessKeyID, openedToken{strings.Clone(k.SessionToken), by, c})
	return c, nil
}

// checkTokenKey rejects a token that was encrypted with a previous master key, once every session
// issued under that key must have expired. By then, such a token can only have been forged with a
// leaked key. A rotation that a fast clock has dated in the future does not extend that time.
func (s *Store) checkTokenKey(ring *crypt.Keyring, by crypt.KeyID) error {
	if by != ring.InUse() && (s.now().Sub(s.keySince()) > longestSession || s.isFromFuture(s.keySince())) {
		return errs.E("iam", errs.Invalid, "the session token is no longer valid, because it was encrypted with a previous master key")
	}
	return nil
}

// sessionSecret returns the secret and identity of temporary credentials. It also returns expired
// credentials, because the verifier checks expiry.
func (s *Store) sessionSecret(_ context.Context, k auth.KeyClaim) (string, auth.Identity, bool) {
	if k.SessionToken == "" {
		return "", auth.Identity{}, false
	}
	c, err := s.claimsOf(k)
	if err != nil {
		if !errs.Is(err, errs.Corrupt) && !errs.Is(err, errs.Invalid) {
			s.log.Error("failed to read a session token", "access_key", k.AccessKeyID, "err", err)
		}
		return "", auth.Identity{}, false
	}
	a, err := s.Account(c.Account)
	if err != nil || !a.Closed.IsZero() || a.epoch() != c.Epoch || s.isFromFuture(c.Session.Issued) {
		return "", auth.Identity{}, false
	}
	x := auth.Session(c.Session)
	id := a.identity()
	if id.Origin = sessionOrigin(a.ID, c.ID, &x); s.OriginRevoked(id.Origin) {
		return "", auth.Identity{}, false
	}
	id.AccessKeyID, id.SessionToken, id.UniqueID, id.Root, id.Session = k.AccessKeyID, k.SessionToken, c.ID, c.ID == "", &x
	id.ServiceAccount = id.Origin != nil && id.Origin.Service // See NewNarrowedSession.
	p, err := s.Principal(&id)
	if err != nil {
		// The user or role was deleted, or its sessions were revoked.
		return "", auth.Identity{}, false
	}
	if id.UserName = p.UserName; p.Type != policy.Root {
		id.UserARN = p.ARN
	}
	return c.Secret, id, true
}

// byPassword is the prefix of Session.By for a password sign-in, and is followed by the password
// ID. No access key ID has this prefix.
const byPassword = "password "

// SignedIn returns the Session.By value for sessions created with the current password.
func (l *Login) SignedIn() string { return byPassword + l.Password }

// ByPassword reports whether a session was created by a password sign-in.
func ByPassword(x *auth.Session) bool { return strings.HasPrefix(x.By, byPassword) }

// applySession converts p from a user or role into the principal of the session in id.
func (s *Store) applySession(from Snapshot, p *policy.Principal, id *auth.Identity) error {
	x := id.Session
	switch {
	case x.Type == p.Type && x.Type != policy.AssumedRole:
	case x.Type == p.Type:
		name := p.Issuer[strings.LastIndexByte(p.Issuer, '/')+1:]
		p.ARN, p.UserID = "arn:aws:sts::"+p.Account+":assumed-role/"+name+"/"+x.Name, p.UniqueID+":"+x.Name
	case x.Type == policy.FederatedUser && (p.Type == policy.User || p.Type == policy.Root):
		p.Type, p.Issuer, p.UserName = policy.FederatedUser, p.ARN, ""
		p.ARN, p.UserID = "arn:aws:sts::"+p.Account+":federated-user/"+x.Name, p.Account+":"+x.Name
	default:
		return errs.E("iam", errs.Denied, "the session type does not match the principal type "+p.Type.String())
	}
	p.Tags = sessionTags(p.Tags, x.Tags)
	for _, text := range x.Policies {
		c, err := policy.ParseLenient(policy.Session, text)
		if err != nil {
			return errs.As("iam", errs.Corrupt, err)
		}
		p.Session = append(p.Session, c)
	}
	for _, ref := range x.Managed {
		c, err := s.managed(from, p.Account, ref)
		if err != nil { // A deleted policy is an error, because ignoring it could widen access.
			return err
		}
		p.Session = append(p.Session, c)
	}
	return nil
}

// sessionTags merges the tags of a user or role with the session's tags, which take precedence.
func sessionTags(own, session []policy.Tag) []policy.Tag {
	if len(session) == 0 {
		return own
	}
	all := slices.Clone(session)
	for _, t := range own {
		if !slices.ContainsFunc(session, func(x policy.Tag) bool { return strings.EqualFold(x.Key, t.Key) }) {
			all = append(all, t)
		}
	}
	return all
}

// sessionKeys provides the condition keys that derive from a request's temporary credentials.
// https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_condition-keys.html#condition-keys-role-session-properties
type sessionKeys struct {
	policy.Keys // of the request; may be nil
	*auth.Session
}

// ConditionKey implements policy.Keys.
func (k sessionKeys) ConditionKey(name string) (values []string, unread bool) {
	v := ""
	switch name {
	case "aws:TokenIssueTime":
		v = k.Issued.UTC().Format(time.RFC3339)
	case "aws:MultiFactorAuthPresent":
		v = "false"
		if k.MFA {
			v = "true"
		}
	case "aws:SourceIdentity":
		v = k.Source
	case "aws:FederatedProvider":
		v = k.Provider
	case "ldap:user":
		if strings.Contains(k.Provider, ":"+ldapProvider) {
			v = k.Subject
		}
	case "ldap:username":
		v = k.Login
	default:
		if claim, ok := providerKey(k.Provider, name); ok {
			switch claim {
			case "sub":
				v = k.Subject
			case "aud":
				v = k.Audience
			}
			break
		}
		if k.Keys == nil {
			return nil, false
		}
		return k.Keys.ConditionKey(name)
	}
	if v == "" {
		return nil, false
	}
	return []string{v}, false
}

// Kinds of identity providers, as their ARNs name them.
const (
	oidcProvider = "oidc-provider/"
	ldapProvider = "ldap-provider/"
)

// providerKey returns the claim name in a condition key such as accounts.google.com:aud, if the key
// belongs to the given identity provider.
func providerKey(provider, name string) (claim string, ok bool) {
	_, address, ok := strings.Cut(provider, ":"+oidcProvider)
	if n := len(address); ok && len(name) > n && name[n] == ':' && strings.EqualFold(name[:n], address) {
		return name[n+1:], true
	}
	return "", false
}
