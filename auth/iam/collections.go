package iam

import (
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/crypt"
)

// accessKeySecrets holds the secrets of the access keys of all accounts, by access key ID.
var accessKeySecrets = &docstore.Collection[keySecret]{
	Name: keyCollection, Noun: "access key", Restore: docstore.Portable,
	Owner: func(k *keySecret) string { return k.Account },
	Secret: &docstore.Secret[keySecret]{
		Field:   func(k *keySecret) *[]byte { return &k.Sealed },
		Context: func(id string, _ *keySecret) crypt.Context { return keyContext(id) },
	},
}

// passwordHashes holds the password hashes of one account, by password ID.
var passwordHashes = &docstore.Collection[passwordHash]{
	Name: cluster.SecretCollection + "iam-password-", PerAccount: true, Noun: "password", Restore: docstore.Portable,
	Label: func(_ string, p *passwordHash) string { return "of user " + p.User },
	Secret: &docstore.Secret[passwordHash]{
		Field:   func(p *passwordHash) *[]byte { return &p.Sealed },
		Context: func(id string, p *passwordHash) crypt.Context { return passwordContext(p.User, id) },
	},
}

// Collections declares the collections of IAM for master key rotation and restore.
func Collections() docstore.Catalog {
	all := docstore.Catalog{
		accessKeySecrets,
		passwordHashes,
		revokedKeys,
		&docstore.Collection[Account]{
			Name: AccountCollection, Noun: "account", Restore: docstore.Portable,
			Owner:    func(a *Account) string { return a.ID },
			Label:    func(_ string, a *Account) string { return a.Name },
			Preserve: keepRevocations(func(a *Account) (*time.Time, *uint64) { return &a.ValidAfter, nil }),
		},
		&docstore.Collection[[]byte]{
			Name: aliasCollection, Noun: "account alias", Restore: docstore.Portable,
			Owner: func(account *[]byte) string { return string(*account) },
		},
		&docstore.Collection[[]byte]{Name: usedCollection(""), PerAccount: true, Noun: "last-use record", Restore: docstore.Portable},
	}
	preserve := map[string]func(live, saved []byte) []byte{
		"user": keepRevocations((*User).revocationFields),
		"role": keepRevocations((*Role).revocationFields),
	}
	for _, kind := range []string{"user", "group", "role", "policy", "provider"} {
		book := Book[Entity]{kind: kind}
		all = append(all,
			&docstore.Collection[Entity]{
				Name: book.entities(""), PerAccount: true, Noun: kind, Restore: docstore.Portable,
				Label:    func(_ string, e *Entity) string { return e.Name },
				Preserve: preserve[kind],
			},
			&docstore.Collection[[]byte]{Name: book.names(""), PerAccount: true, Noun: kind + " name", Restore: docstore.Portable},
		)
	}
	return all
}
