package compat

import (
	"slices"
	"strings"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/internal/doctor"
)

// importedPath is the prefix of the IAM path of the users that an import or a conversion has created.
const importedPath = "/minio/"

// RootUsers recognizes the IAM users that stand for MinIO's root user. Such a user exists only to own
// the root user's service accounts, and has full access so that their own policies decide.
type RootUsers struct {
	IAM *iam.Store
	// RootKey is the operator's root access key ID, after which `mc admin` names the user.
	RootKey string
}

// Includes reports whether a user of an account stands for MinIO's root user.
func (r RootUsers) Includes(account string, u *iam.User) bool {
	// An import gives the built-in policy to no other user, because it translates MinIO's policies.
	if !slices.Contains(u.Attached, iam.ProvidedPrefix+"AdministratorAccess") {
		return false
	}
	if !r.isNamedAfterRoot(account, u) && !strings.HasPrefix(u.Path, importedPath) {
		return false
	}

	// The other users from MinIO are named after their own key, and may have got the policy later. A
	// rotation turns that key into a service account.
	return !slices.ContainsFunc(u.Keys, func(k iam.AccessKey) bool {
		name := declare.MinIORootParent(k.ID)
		return u.Name == name || k.Service == nil && strings.HasSuffix(u.Name, name)
	})
}

// isNamedAfterRoot reports whether a user has the name of one of its account's root keys.
func (r RootUsers) isNamedAfterRoot(account string, u *iam.User) bool {
	if account == r.IAM.Operator().ID {
		return r.RootKey != "" && u.Name == declare.MinIORootParent(r.RootKey)
	}
	a, err := r.IAM.Account(account)
	return err == nil && slices.ContainsFunc(a.Keys, func(k iam.AccessKey) bool { return u.Name == declare.MinIORootParent(k.ID) })
}

// Findings reports the active ordinary keys of these users in the operator's account.
func (r RootUsers) Findings() []doctor.Finding {
	account := r.IAM.Operator().ID
	users, _ := r.IAM.Users.All(account) // An unreadable user has no working keys.
	var keys []doctor.UserKey
	for _, u := range users {
		if u.Disabled || !r.Includes(account, u) {
			continue
		}
		for _, k := range u.Keys {
			if k.Service == nil && !k.Inactive {
				keys = append(keys, doctor.UserKey{User: u.Name, ID: k.ID})
			}
		}
	}
	return doctor.UnrestrictedRootKeys(keys)
}
