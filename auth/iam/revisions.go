package iam

import (
	"strings"
	"time"

	"github.com/ostraka/ostraka/auth"
)

// CredentialRevisions returns the revisions of the documents that determine whether the credentials of
// id are valid. A missing document has the revision 0. Gateways get the same result as nodes,
// because they receive the revisions of secret documents too.
func CredentialRevisions(from Snapshot, id *auth.Identity) []uint64 {
	revision := func(collection, key string) uint64 {
		d, _ := from.Document(collection, key)
		return d.Revision
	}
	users := Book[Entity]{kind: "user"}
	roles := Book[Entity]{kind: "role"}
	principals := users.entities(id.Account)
	if strings.HasPrefix(id.UniqueID, rolePrefix) {
		principals = roles.entities(id.Account)
	}

	list := []uint64{revision(AccountCollection, id.Account), revision(principals, id.UniqueID)}
	if o := id.Origin; o != nil { // The key of a session can belong to another account.
		list = append(list, revision(AccountCollection, o.Account), revision(users.entities(o.Account), o.User), revision(keyCollection, o.Key))
	}
	return list
}

// KeyExpiry returns the expiry time of the service account that id depends on, or the zero time.
func KeyExpiry(from Snapshot, id *auth.Identity) time.Time {
	o := id.Origin
	if o == nil || !o.Service {
		return time.Time{}
	}
	users := Book[Entity]{kind: "user"}
	d, _ := from.Document(users.entities(o.Account), o.User)
	if u, err := decode[User](d.Value); err == nil {
		if k := u.Key(o.Key); k != nil && k.Service != nil {
			return k.Service.Expires
		}
	}
	return time.Time{}
}
