package iam

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
)

// A bearer token stands in for an access key at one API, its audience. It is not a session: its holder
// has exactly the identity of the key. The token is encrypted with the master key:
//
//	base64url( Keyring.Seal( bearerClaims as JSON ) )

type bearerClaims struct {
	Origin  *auth.Origin `json:"r"`
	Epoch   int64        `json:"e,omitempty"` // of the account
	Issued  time.Time    `json:"f"`
	Expires time.Time    `json:"u"`

	Generation uint64 `json:"c,omitempty"` // as in auth.Session
}

func bearerContext(audience string) crypt.Context {
	return crypt.Context{"purpose": "bearer token", "id": audience}
}

// NewBearerToken returns a token for the access key of id. It expires after life, or with the key.
func (s *Store) NewBearerToken(id *auth.Identity, audience string, life time.Duration) (token string, expires time.Time, err error) {
	if s.keyring == nil || id.Session != nil || id.Origin == nil {
		return "", expires, errs.E("iam", errs.Precondition, "a bearer token requires an access key and a storage node")
	}
	ring, err := s.keyring()
	if err != nil {
		return "", expires, err
	}
	a, err := s.Canonical(id.AccountID)
	if err != nil {
		return "", expires, err
	}
	c := bearerClaims{Origin: id.Origin, Epoch: a.epoch(), Issued: s.now().UTC()}
	c.Generation = s.currentGeneration(id.Origin.Account, id.Origin.User)
	c.Expires = s.limitToKey(id.Origin, c.Issued.Add(life))
	raw, err := json.Marshal(c)
	return base64.RawURLEncoding.EncodeToString(ring.Seal(raw, bearerContext(audience))), c.Expires, errs.As("iam", errs.Internal, err)
}

// limitToKey returns the earlier of t and the expiry of the service account in o, if it has one.
func (s *Store) limitToKey(o *auth.Origin, t time.Time) time.Time {
	if o != nil && o.Service {
		if u, err := s.Users.ByID(o.Account, o.User); err == nil && u.Key(o.Key) != nil && u.Key(o.Key).Service.Expired(t) {
			return u.Key(o.Key).Service.Expires
		}
	}
	return t
}

// BearerIdentity returns the identity of a token's access key, which it looks up in keys. The error is
// of kind Denied if the token is invalid, has expired, or was revoked in any way that ends a session.
func (s *Store) BearerIdentity(ctx context.Context, keys auth.SessionKeySource, audience, token string) (auth.Identity, error) {
	denied := errs.E("iam", errs.Denied, "the token is invalid, has expired or was revoked")
	sealed, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil || len(token) > MaxToken || s.keyring == nil {
		return auth.Identity{}, denied
	}
	ring, err := s.keyring()
	if err != nil {
		return auth.Identity{}, errs.As("iam", errs.Unavailable, err)
	}
	var c bearerClaims
	raw, err := ring.Open(sealed, bearerContext(audience))
	if err != nil || json.Unmarshal(raw, &c) != nil || c.Origin == nil || !s.now().Before(c.Expires) || s.isFromFuture(c.Issued) {
		return auth.Identity{}, denied
	}
	if by, err := crypt.SealedBy(sealed); err != nil || s.checkTokenKey(ring, by) != nil {
		return auth.Identity{}, denied
	}
	_, id, ok := keys.Secret(ctx, auth.KeyClaim{AccessKeyID: c.Origin.Key})
	if !ok || s.OriginRevoked(c.Origin) {
		return auth.Identity{}, denied
	}
	if a, err := s.Canonical(id.AccountID); err != nil || a.epoch() != c.Epoch {
		return auth.Identity{}, denied
	}
	if s.revocationsOf(c.Origin.Account, c.Origin.User).revokes(c.Generation, c.Issued) {
		return auth.Identity{}, denied
	}
	id.Origin = c.Origin // Whatever is derived from the token ends with the same secret.
	return id, nil
}
