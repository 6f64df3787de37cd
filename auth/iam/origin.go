package iam

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/auth"
)

// This file binds sessions and jobs to the secret that started them. Two checks complement each other:
//
//   - The fingerprint detects any change of the secret, including a change by a restore or by a node of
//     an earlier release. It does not depend on clocks.
//   - The time at which the secret was set covers the sessions and jobs of earlier releases, which have
//     no fingerprint. It also keeps a revoked Origin revoked if the old secret is set again.

// KeyOrigin returns the Origin of requests that are signed with an access key. user is a unique ID, or
// "" for the root user. secret is the key's secret, or a digest of it, and set is the time at which it
// was set, in Unix milliseconds.
func (s *Store) KeyOrigin(account, user, key, secret string, set int64) *auth.Origin {
	o := &auth.Origin{Account: account, User: user, Key: key, AsOf: set}
	if s.keyring != nil {
		if ring, err := s.keyring(); err == nil { // A cluster without master keys has no sessions or jobs.
			o.Fingerprint = ring.Fingerprint([]byte(secret), keyContext(key))
		}
	}
	return o
}

// OriginRevoked reports whether the secret or password of o has been replaced, or its key deactivated,
// deleted or expired, or its user or account suspended. A nil Origin is never revoked. Call it only on a
// storage node: a gateway has no secrets, so it reports every access key as revoked.
func (s *Store) OriginRevoked(o *auth.Origin) bool {
	if o == nil {
		return false
	}
	a, err := s.Account(o.Account)
	if err != nil || !a.Closed.IsZero() || s.keyring == nil {
		return true
	}
	keys := a.Keys
	if o.User != "" {
		u, err := s.Users.ByID(a.ID, o.User)
		if err != nil || u.Disabled {
			return true
		}
		if strings.HasPrefix(o.Key, byPassword) {
			return u.Login == nil || u.Login.SignedIn() != o.Key
		}
		keys = u.Keys
	}
	i := slices.IndexFunc(keys, func(k AccessKey) bool { return k.ID == o.Key })
	switch {
	case i < 0 && (o.User != "" || a.ID != s.operator.ID):
		return true
	case i < 0 && s.config.RootSecrets == nil:
		return false
	case i < 0:
		secrets, set := s.config.RootSecrets(o.Key)
		return set > o.AsOf || !slices.ContainsFunc(secrets, func(secret string) bool { return s.hasFingerprint(o, secret) })
	}
	// If a key becomes a service account, its earlier sessions and jobs would escape the new policy.
	if k := &keys[i]; k.Inactive || k.Reactivations != o.Reactivations ||
		o.Service != (k.Service != nil) || k.Service.Expired(s.now()) {
		return true
	}
	current, stored, err := s.secret(o.Key)
	if err != nil || stored.Account != o.Account || stored.User != o.User || stored.Set > o.AsOf {
		return true
	}
	return o.Fingerprint != current.origin.Fingerprint && !s.hasFingerprint(o, current.secret)
}

// hasFingerprint reports whether o's fingerprint is that of secret, or is empty.
func (s *Store) hasFingerprint(o *auth.Origin, secret string) bool {
	if o.Fingerprint == "" {
		return true
	}
	ring, err := s.keyring()
	return err == nil && ring.HasFingerprint([]byte(secret), keyContext(o.Key), o.Fingerprint)
}

// sessionOrigin returns the Origin of a session of the given user, or nil if an identity provider
// authenticated the caller. Role sessions of earlier releases have no Origin either.
func sessionOrigin(account, user string, x *auth.Session) *auth.Origin {
	if x.Origin != nil || x.By == "" {
		return x.Origin
	}
	return &auth.Origin{Account: account, User: user, Key: x.By, AsOf: x.Issued.UnixMilli()}
}

// RevokedSince reports whether the credentials of id, which were valid at the given time, have since
// been revoked. It ignores the expiry of a session. It is for work that outlasts its request.
// The result depends on no clock if id was passed to BindToEpoch.
func (s *Store) RevokedSince(id *auth.Identity, since time.Time) bool {
	a, err := s.Canonical(id.AccountID)
	if err != nil {
		return true
	}
	// Replacing the operator's root keys revokes the account's sessions.
	if (id.Session != nil || id.Root && a.ID == s.operator.ID) && a.revokedSince(id, since) {
		return true
	}
	if s.revocationsOf(a.ID, id.UniqueID).check(id) != nil {
		return true
	}
	var implied *auth.Origin // for a job that an earlier release has stored
	if id.Session != nil {
		implied = sessionOrigin(a.ID, id.UniqueID, id.Session)
	} else if id.AccessKeyID != "" {
		implied = &auth.Origin{Account: a.ID, User: id.UniqueID, Key: id.AccessKeyID, Service: id.ServiceAccount, AsOf: since.UnixMilli()}
	}
	return s.OriginRevoked(cmp.Or(id.Origin, implied))
}
