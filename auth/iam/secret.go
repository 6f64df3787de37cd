package iam

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
)

// keyCollection stores the secrets of access keys. Its values are never sent to gateways.
const keyCollection = cluster.SecretCollection + "iam-key"

// keySecret is the document for an access key's secret. The owner's document determines whether the
// key is valid.
type keySecret struct {
	Account string `json:"account"`
	User    string `json:"user,omitempty"` // unique ID, or "" for the root user
	Sealed  []byte `json:"secret"`
	// Set is the time at which a chosen secret was set, in Unix milliseconds. It is 0 for a generated key,
	// whose secret never changes. Cluster version 3 and earlier omitted it.
	Set int64 `json:"set,omitempty"`
}

func keyContext(id string) crypt.Context { return crypt.Context{"purpose": "access key", "id": id} }

// secrets caches decrypted secrets, so that requests do not decrypt them again.
type secrets struct{ opened sync.Map } // id → openedSecret

type openedSecret struct {
	revision uint64
	secret   string
	used     *atomic.Int64 // Unix time of the key's last use; see lastused.go
	origin   *auth.Origin
}

// NewSecret returns a random secret access key of 40 characters, as on AWS.
func NewSecret() string {
	b := make([]byte, 30)
	rand.Read(b)
	return base64.StdEncoding.EncodeToString(b)
}

// KeepSecret stores the secret of an access key. The key works once its owner's document lists it.
// user is a unique ID, or "" for the root user.
func (s *Store) KeepSecret(ctx context.Context, account, user, id, secret string) error {
	return s.storeSecret(ctx, keySecret{Account: account, User: user}, id, secret)
}

func (s *Store) storeSecret(ctx context.Context, k keySecret, id, secret string) error {
	if s.keyring == nil {
		return errs.E("iam", errs.Precondition, "a gateway cannot store secrets; send the request to a storage node")
	}
	ring, err := s.keyring()
	if err != nil {
		return err
	}
	if _, taken := s.docs.Snapshot().Document(keyCollection, id); taken {
		return errs.E("iam", errs.Exists, "access key "+id+" already exists")
	}
	k.Sealed = ring.Seal([]byte(secret), keyContext(id))
	_, err = put(ctx, s, keyCollection, id, 0, &k)
	return err
}

// SecretChosenAt returns when an access key got a secret that the server did not generate. It returns
// the zero time for a generated secret, which never changes, and for an unknown key.
func (s *Store) SecretChosenAt(id string) time.Time {
	k, _, err := read[keySecret](s, s.docs.Snapshot(), keyCollection, id)
	if err != nil || k.Set == 0 {
		return time.Time{}
	}
	return time.UnixMilli(k.Set)
}

// ForgetSecret removes the secret of an access key.
func (s *Store) ForgetSecret(ctx context.Context, id string) error {
	d, ok := s.docs.Snapshot().Document(keyCollection, id)
	if !ok {
		return nil
	}
	s.secrets.opened.Delete(id)
	return s.docs.DeleteDocument(ctx, keyCollection, id, d.Revision)
}

// ForgetSecretOf removes the secret of an access key, but only if the key belongs to the given
// account and user. After a restore, a user's document can list a key ID that has since been
// assigned to another user or account. user is a unique ID, or "" for the root user.
func (s *Store) ForgetSecretOf(ctx context.Context, account, user, id string) error {
	if k, _, err := read[keySecret](s, s.docs.Snapshot(), keyCollection, id); err == nil && (k.Account != account || k.User != user) {
		return nil
	}
	return s.ForgetSecret(ctx, id)
}

// secret returns the secret of an access key with its document.
func (s *Store) secret(id string) (openedSecret, *keySecret, error) {
	k, revision, err := read[keySecret](s, s.docs.Snapshot(), keyCollection, id)
	if err != nil {
		return openedSecret{}, nil, err
	}
	was, had := s.secrets.opened.Load(id)
	if had && was.(openedSecret).revision == revision {
		return was.(openedSecret), k, nil
	}
	ring, err := s.keyring()
	if err != nil {
		return openedSecret{}, nil, err
	}
	plain, err := ring.Open(k.Sealed, keyContext(id))
	if err != nil {
		return openedSecret{}, nil, err
	}
	o := openedSecret{revision, string(plain), new(atomic.Int64), s.KeyOrigin(k.Account, k.User, id, string(plain), k.Set)}
	if had {
		o.used = was.(openedSecret).used
	}
	s.secrets.opened.Store(id, o)
	return o, k, nil
}

// Secret implements auth.SessionKeySource. It handles the access keys of users and account root
// users, and temporary credentials.
func (s *Store) Secret(ctx context.Context, c auth.KeyClaim) (string, auth.Identity, bool) {
	if s.keyring == nil || c.AccessKeyID == "" {
		return "", auth.Identity{}, false
	}
	if strings.HasPrefix(c.AccessKeyID, SessionPrefix) {
		return s.sessionSecret(ctx, c)
	}
	o, k, err := s.secret(c.AccessKeyID)
	if err != nil {
		if !errs.Is(err, errs.NotFound) {
			s.log.Error("failed to read the secret of an access key", "access_key", c.AccessKeyID, "err", err)
		}
		return "", auth.Identity{}, false
	}
	id, reactivations, ok := s.holder(k, c.AccessKeyID, s.now())
	if !ok { // A service account may have expired during a long request.
		if start, rechecked := auth.RequestStart(ctx); rechecked {
			id, reactivations, ok = s.holder(k, c.AccessKeyID, start)
		}
	}
	if ok {
		o.used.Store(s.now().Unix())
	}
	if id.Origin = o.origin; id.ServiceAccount || reactivations > 0 {
		id.Origin = new(*o.origin)
		id.Origin.Service, id.Origin.Reactivations = id.ServiceAccount, reactivations
	}
	return o.secret, id, ok
}

// holder returns the identity of an access key's owner, the key's AccessKey.Reactivations, and whether
// the key is active at now.
func (s *Store) holder(k *keySecret, access string, now time.Time) (auth.Identity, uint32, bool) {
	account, err := s.Account(k.Account)
	if err != nil || !account.Closed.IsZero() {
		return auth.Identity{}, 0, false
	}
	id := account.identity()
	id.AccessKeyID = access
	keys := account.Keys
	if id.Root = k.User == ""; !id.Root {
		u, err := s.Users.ByID(k.Account, k.User)
		if err != nil || u.Disabled {
			return auth.Identity{}, 0, false
		}
		keys, id.UniqueID, id.UserName, id.UserARN = u.Keys, u.ID, u.Name, ARN(account.ID, "user", &u.Entity)
	}
	for _, x := range keys {
		if x.ID == access {
			id.ServiceAccount = x.Service != nil
			return id, x.Reactivations, !x.Inactive && !x.Service.Expired(now)
		}
	}
	return auth.Identity{}, 0, false
}

func (a *Account) identity() auth.Identity {
	return auth.Identity{AccountID: a.Canonical, Account: a.ID, AccountName: a.Name}
}

// KeyAccount returns the account of an access key, active or not, or "" if there is none.
func (s *Store) KeyAccount(id string) string {
	if account := sessionKeyAccount(id); account != "" {
		if a, err := s.Account(account); err == nil {
			return a.ID
		}
		return ""
	}
	if k, _, err := read[keySecret](s, s.docs.Snapshot(), keyCollection, id); err == nil {
		return k.Account
	}
	return ""
}
