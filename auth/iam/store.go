package iam

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/policy"
)

// Config configures a Store.
type Config struct {
	Documents Documents // required
	// Operator is the operator account, the first account of the deployment. It exists even without
	// a document.
	Operator Account
	// Keyring returns the master keys that encrypt secrets. It is nil on gateways, which have no
	// master keys.
	Keyring func() (*crypt.Keyring, error)
	// KeySince returns the time of the last master key rotation. If it is nil or returns zero, the
	// key has never been rotated. Because a previous key may have leaked, its session tokens are
	// accepted only for the maximum session duration after the rotation.
	KeySince func() time.Time
	// RootSecrets returns the valid secrets of one of the operator's root access keys, in the form that
	// was passed to KeyOrigin, and the time at which the secret was last set. If it is nil, sessions are
	// not bound to the operator's root keys.
	RootSecrets func(accessKeyID string) (secrets []string, set int64)
	Now         func() time.Time // defaults to time.Now
	Logger      *slog.Logger     // if nil, logs are discarded
}

// Store contains all accounts and their entities. It is safe for concurrent use and starts no
// goroutines.
type Store struct {
	Users     Holders[User]
	Groups    Holders[Group]
	Roles     Holders[Role]
	Policies  Book[Managed]
	Providers Book[Provider]

	config   Config
	docs     Documents
	operator Account
	keyring  func() (*crypt.Keyring, error)
	keySince func() time.Time
	now      func() time.Time
	log      *slog.Logger

	parsed     parsed
	accounts   atomic.Pointer[accountIndex]
	principals atomic.Pointer[principals]
	usage      atomic.Pointer[policyUsage]
	secrets    secrets
	keyIndex   keyIndex
	guessing   guessing
	sessions   sessions

	proxyDenial atomic.Pointer[proxyDenial] // the latest one
}

// New returns a Store backed by c.Documents.
func New(c Config) *Store {
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.KeySince == nil {
		c.KeySince = func() time.Time { return time.Time{} }
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	s := &Store{config: c, docs: c.Documents, operator: c.Operator, keyring: c.Keyring, keySince: c.KeySince, now: c.Now, log: c.Logger}
	s.Users = Holders[User]{Book[User]{s, "user", userPrefix, func(u *User) *Entity { return &u.Entity }}, func(u *User) uses { return uses{&u.Grants, &u.Bounds} }}
	s.Groups = Holders[Group]{Book[Group]{s, "group", groupPrefix, func(g *Group) *Entity { return &g.Entity }}, func(g *Group) uses { return uses{&g.Grants, new(Bounds)} }}
	s.Roles = Holders[Role]{Book[Role]{s, "role", rolePrefix, func(r *Role) *Entity { return &r.Entity }}, func(r *Role) uses { return uses{&r.Grants, &r.Bounds} }}
	s.Policies = Book[Managed]{s, "policy", policyPrefix, func(m *Managed) *Entity { return &m.Entity }}
	s.Providers = Book[Provider]{s, "provider", providerPrefix, func(p *Provider) *Entity { return &p.Entity }}
	return s
}

// WithDocuments returns a new Store that has the same configuration and master keys as s, but is
// backed by d.
func (s *Store) WithDocuments(d Documents) *Store {
	c := s.config
	c.Documents = d
	return New(c)
}

// UniqueID returns the unique ID of the user or role that currently has the given ARN, or "" if
// there is none. It can be passed to policy.Policy.Bind.
func (s *Store) UniqueID(arn string) string {
	account, kind, path, name, ok := ParseARN(arn)
	if !ok {
		return ""
	}
	var e *Entity
	switch kind {
	case "user":
		if u, err := s.Users.Get(account, name); err == nil {
			e = &u.Entity
		}
	case "role":
		if r, err := s.Roles.Get(account, name); err == nil {
			e = &r.Entity
		}
	}
	if e == nil || e.Path != path || e.Name != name {
		return ""
	}
	return e.ID
}

// NameNow returns the current ARN of a user or role, given its unique ID and an ARN that it had
// earlier. If the entity has been deleted, it returns the ID, as AWS does.
func (s *Store) NameNow(arn, id string) string {
	account, kind, _, _, _ := ParseARN(arn)
	var e *Entity
	var err error
	switch kind {
	case "user":
		var u *User
		if u, err = s.Users.ByID(account, id); err == nil {
			e = &u.Entity
		}
	case "role":
		var r *Role
		if r, err = s.Roles.ByID(account, id); err == nil {
			e = &r.Entity
		}
	}
	switch {
	case e != nil:
		return ARN(account, kind, e)
	case errs.Is(err, errs.NotFound):
		return id
	}
	return arn
}

// Bindings returns the unique IDs of the users and roles in p, to be stored with the policy. It
// fails if one of them does not exist.
func (s *Store) Bindings(p *policy.Policy) (list []Binding, err error) {
	_, err = p.Bind(func(arn string) string {
		id := s.UniqueID(arn)
		list = append(list, Binding{ARN: arn, ID: id})
		return id
	})
	return list, err
}
