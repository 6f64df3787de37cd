package iam

import (
	"fmt"
	"slices"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/policy"
)

// ServiceAccount contains the attributes of an access key that behaves like a service account on
// MinIO. The key acts as its user, so it follows every change to the user's permissions and status.
// It cannot create sessions with STS, which would escape its policy and its expiry time.
type ServiceAccount struct {
	Name        string `json:"name,omitempty"`
	Description string `json:"description,omitempty"`
	// Policy, if set, limits the user's permissions like a session policy.
	Policy string `json:"policy,omitempty"`
	// Source is the MinIO policy from which Policy was translated, if any. It is only for display.
	Source  string    `json:"source,omitempty"`
	Expires time.Time `json:"expires,omitzero"` // zero if the key never expires
}

// Limits of service accounts.
const (
	MaxServiceAccounts = 1000 // per user
	maxServiceText     = 256  // bytes of a name or description
)

// Expired reports whether the service account has expired. A nil one never expires.
func (a *ServiceAccount) Expired(now time.Time) bool {
	return a != nil && !a.Expires.IsZero() && !now.Before(a.Expires)
}

// Limited reports whether the service account has a policy or an expiry time. It accepts nil.
func (a *ServiceAccount) Limited() bool {
	return a != nil && (a.Policy != "" || !a.Expires.IsZero())
}

// Check returns an error if the service account cannot be stored. It accepts nil.
func (a *ServiceAccount) Check() error { return a.CheckForCluster(nil) }

// CheckForCluster is like Check, but also rejects actions that the cluster does not support yet.
func (a *ServiceAccount) CheckForCluster(features upgrade.Gate) error {
	switch {
	case a == nil:
	case len(a.Name) > maxServiceText || len(a.Description) > maxServiceText:
		return errs.E("iam", errs.Invalid, fmt.Sprintf("a service account's name and description must not exceed %d bytes each", maxServiceText))
	case a.Policy != "":
		p, err := policy.ParseLenient(policy.Long, a.Policy)
		if err != nil {
			return err
		}
		return auth.CheckNewActions(p, features)
	}
	return nil
}

// CountPlainKeys returns the number of keys that are not service accounts.
func CountPlainKeys(keys []AccessKey) (n int) {
	for _, k := range keys {
		if k.Service == nil {
			n++
		}
	}
	return n
}

// CheckKeyLimit returns an error if an owner of keys cannot have next as well.
func CheckKeyLimit(keys []AccessKey, next AccessKey) error {
	switch plain := CountPlainKeys(keys); {
	case next.Service == nil && plain >= MaxKeys:
		return errs.E("iam", errs.Precondition, fmt.Sprintf("the limit of %d access keys has been reached", MaxKeys))
	case next.Service != nil && len(keys)-plain >= MaxServiceAccounts:
		return errs.E("iam", errs.Precondition, fmt.Sprintf("the limit of %d service accounts has been reached", MaxServiceAccounts))
	}
	return nil
}

// Key returns the user's access key with the given ID, or nil.
func (u *User) Key(id string) *AccessKey {
	if i := slices.IndexFunc(u.Keys, func(k AccessKey) bool { return k.ID == id }); i >= 0 {
		return &u.Keys[i]
	}
	return nil
}

// KeyUser returns the user in an account that has the access key with the given ID.
func (s *Store) KeyUser(account, id string) (*User, error) {
	k, _, err := read[keySecret](s, s.docs.Snapshot(), keyCollection, id)
	if err == nil && k.Account == account {
		var u *User
		if u, err = s.Users.ByID(account, k.User); err == nil && u.Key(id) != nil {
			return u, nil
		}
	}
	if err == nil || errs.Is(err, errs.NotFound) {
		err = errs.E("iam", errs.NotFound, "no such access key: "+id)
	}
	return nil, err
}

// restrict adds the policy of the caller's service account to p. It fails if the user is disabled.
func (u *User) restrict(p *policy.Principal, id *auth.Identity) error {
	if u.Disabled {
		return errs.E("iam", errs.Denied, "the user is disabled")
	}
	if !id.ServiceAccount {
		return nil
	}
	// Since the request was verified, the key may have been deleted together with its policy.
	k := u.Key(id.AccessKeyID)
	if id.Session != nil && id.Origin != nil {
		k = u.Key(id.Origin.Key)
	}
	if k == nil || k.Service == nil || k.Inactive {
		return errs.E("iam", errs.Denied, "the service account was deleted or disabled")
	}
	if k.Service.Policy == "" && id.Session != nil { // The policies of a narrowed session only deny.
		all, err := unrestrictedPolicy()
		p.Session = append(p.Session, all)
		return err
	}
	if k.Service.Policy == "" {
		return nil
	}
	limit, err := policy.ParseLenient(policy.Long, k.Service.Policy)
	p.Session = append(p.Session, limit)
	return errs.As("iam", errs.Corrupt, err)
}
