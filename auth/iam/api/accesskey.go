package api

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/auth/awsquery"
	"github.com/ostraka/ostraka/auth/awsquery/iamapi"
	"github.com/ostraka/ostraka/auth/iam"
)

// keyOwner is the user, or the account's root user, whose access keys a request refers to.
type keyOwner struct {
	name string
	id   string // unique id; "" for the root user
	keys []iam.AccessKey
	// disabled is true if the user is disabled, which suspends all of its keys.
	disabled bool
	// forMinIORoot is true if the user stands for MinIO's root user.
	forMinIORoot bool
}

// keyOwner resolves the owner of the keys and authorizes the operation.
func (c *call) keyOwner(name *string) (*keyOwner, error) {
	if name == nil && c.id.Root {
		if err := c.allow(iam.RootARN(c.account()), nil); err != nil {
			return nil, err
		}
		if c.account() == c.store().Operator().ID {
			return nil, unsupported.Errorf("Use `ostraka admin keys` to manage the root keys of the operator account.")
		}
		a, err := c.store().Account(c.account())
		if err != nil {
			return nil, err
		}
		return &keyOwner{name: a.Name, keys: a.Keys}, nil
	}
	own, err := c.own(name)
	if err != nil {
		return nil, err
	}
	u, err := users.get(c, own)
	if err != nil {
		return nil, err
	}
	o := &keyOwner{name: u.Name, id: u.ID, keys: u.Keys, disabled: u.Disabled}
	o.forMinIORoot = c.h.StandsForMinIORoot != nil && c.h.StandsForMinIORoot(c.account(), u)
	return o, nil
}

// changeKeys replaces the owner's keys with the result of f.
func (c *call) changeKeys(o *keyOwner, f func([]iam.AccessKey) ([]iam.AccessKey, error)) error {
	if o.id == "" {
		_, err := c.store().ChangeAccount(c.ctx, c.account(), func(a *iam.Account) (err error) {
			a.Keys, err = f(a.Keys)
			return err
		})
		return err
	}
	_, err := users.change(c, o.name, nil, func(u *iam.User) (err error) {
		if u.ID != o.id {
			return noUser(o.name)
		}
		u.Keys, err = f(u.Keys)
		return err
	})
	return err
}

func noUser(name string) error {
	return iamapi.NoSuchEntity.Errorf("The user with name %s cannot be found.", name)
}

func noKey(id string) error {
	return iamapi.NoSuchEntity.Errorf("The Access Key with id %s cannot be found.", id)
}

func status(k iam.AccessKey) string {
	if k.Inactive {
		return "Inactive"
	}
	return "Active"
}

// suspension explains why a key does not work regardless of its own status, or returns "".
func (c *call) suspension(o *keyOwner, k *iam.AccessKey) string {
	switch {
	case o.disabled:
		return "The user " + o.name + " is disabled. Enable it in the console, with `mc admin user enable`, or with `disabled: false` in a declared state."
	case k.Service.Expired(c.h.Now()):
		return "The access key has expired. Create another one with `ostraka admin access-key create`, " +
			"or change its expiry time with `mc admin accesskey edit`."
	}
	return ""
}

// keyStatus returns Active only if a key works.
func (c *call) keyStatus(o *keyOwner, k iam.AccessKey) string {
	k.Inactive = k.Inactive || c.suspension(o, &k) != ""
	return status(k)
}

func formatServiceAccount(a *iam.ServiceAccount) *iamapi.ServiceAccount {
	if a == nil {
		return nil
	}
	return &iamapi.ServiceAccount{Name: unlessZero(a.Name), Description: unlessZero(a.Description),
		Restricted: a.Policy != "", Expiration: unlessZero(a.Expires)}
}

// unlessZero returns a response field that is omitted if v is zero.
func unlessZero[T comparable](v T) *T {
	if v == *new(T) {
		return nil
	}
	return &v
}

func createAccessKey(c *call, q *iamapi.CreateAccessKeyRequest) (*iamapi.CreateAccessKeyResponse, error) {
	o, err := c.keyOwner(q.UserName)
	if err != nil {
		return nil, err
	}
	if c.signedWithLimitedKeyOf(o) {
		return nil, errLimitedCaller
	}
	created, err := c.addKey(o, func(keys []iam.AccessKey, next iam.AccessKey) ([]iam.AccessKey, error) {
		if err := o.rejectWiderKey(keys, (*iam.ServiceAccount).Limited); err != nil {
			return nil, err
		}
		return append(keys, next), checkQuota(iam.CountPlainKeys(keys), maxKeys, "AccessKeysPerUser")
	})
	if err != nil {
		return nil, err
	}
	return &iamapi.CreateAccessKeyResponse{AccessKey: created.AccessKey}, nil
}

// rejectWiderKey returns an error if a new key with all permissions of o is probably meant to
// replace a key that has fewer. That is the case if each of the existing keys is limited.
func (o *keyOwner) rejectWiderKey(keys []iam.AccessKey, limited func(*iam.ServiceAccount) bool) error {
	const advice = "To replace a key and keep its limits, run `ostraka admin access-key rotate KEY`."
	if o.forMinIORoot {
		return iamapi.InvalidInput.Errorf("The user %s stands for MinIO's root user, so a new key would have full access. %s "+
			"For a new application, create a separate user, such as with `ostraka admin app-key`.", o.name, advice)
	}
	hasUnlimited := slices.ContainsFunc(keys, func(k iam.AccessKey) bool { return !limited(k.Service) })
	if len(keys) > 0 && !hasUnlimited {
		return iamapi.InvalidInput.Errorf("Each access key of the user %s is restricted or expires, and a new key would not have those limits. %s "+
			"If you do want a key without them, delete the user's keys first.", o.name, advice)
	}
	return nil
}

// addKey generates an access key, which insert must append to the owner's keys. It stores the secret
// first, because the key works as soon as the owner's document lists it.
func (c *call) addKey(o *keyOwner, insert func(keys []iam.AccessKey, next iam.AccessKey) ([]iam.AccessKey, error)) (*newKeyResponse, error) {
	key := iam.AccessKey{ID: iam.NewKeyID(iam.KeyPrefix), Created: c.h.Now().UTC().Truncate(time.Second)}
	if _, err := insert(slices.Clone(o.keys), key); err != nil { // A rejected request writes nothing.
		return nil, err
	}

	secret := iam.NewSecret()
	if err := c.store().KeepSecret(c.ctx, c.account(), o.id, key.ID, secret); err != nil {
		return nil, err
	}
	var added iam.AccessKey
	err := c.changeKeys(o, func(keys []iam.AccessKey) ([]iam.AccessKey, error) { // This is the commit point.
		keys, err := insert(keys, key)
		if err == nil {
			added = keys[len(keys)-1]
		}
		return keys, err
	})
	if err != nil {
		c.deleteSecret(o, key.ID) // The secret is never disclosed.
		return nil, err
	}

	return &newKeyResponse{
		AccessKey: iamapi.AccessKey{
			UserName:        o.name,
			AccessKeyId:     key.ID,
			Status:          c.keyStatus(o, added),
			SecretAccessKey: secret,
			CreateDate:      &key.Created,
		},
		ServiceAccount: formatServiceAccount(added.Service),
	}, nil
}

// deleteSecret deletes the secret of a key that no longer works, even if the client has
// disconnected. On failure the encrypted secret remains, but grants no access.
func (c *call) deleteSecret(o *keyOwner, key string) {
	if err := c.store().ForgetSecretOf(context.WithoutCancel(c.ctx), c.account(), o.id, key); err != nil {
		c.h.Logger.Warn("deleted an access key, but failed to delete its encrypted secret; the key no longer works", "access_key", key, "err", err)
	}
}

func updateAccessKey(c *call, q *iamapi.UpdateAccessKeyRequest) error {
	o, err := c.keyOwner(q.UserName)
	if err != nil {
		return err
	}
	return c.changeKeys(o, func(keys []iam.AccessKey) ([]iam.AccessKey, error) {
		i := slices.IndexFunc(keys, func(k iam.AccessKey) bool { return k.ID == q.AccessKeyId })
		if i < 0 {
			return nil, noKey(q.AccessKeyId)
		}
		// The key is listed as inactive, and this request would not change that.
		if why := c.suspension(o, &keys[i]); why != "" && q.Status == "Active" && !keys[i].Inactive {
			return nil, iamapi.InvalidInput.Errorf("%s", why)
		}
		// A root user's key cannot expire, so only its status keeps it from working after a rotation.
		if o.id == "" && keys[i].Successor != "" && keys[i].Inactive && q.Status == "Active" {
			return nil, iamapi.InvalidInput.Errorf("The access key %s was rotated to %s, so it cannot be activated. "+
				"If you need another key, delete this one, and run `aws iam create-access-key`.", keys[i].ID, keys[i].Successor)
		}
		c.store().SetKeyStatus(&keys[i], q.Status != "Active")
		return keys, nil
	})
}

func deleteAccessKey(c *call, q *iamapi.DeleteAccessKeyRequest) error {
	o, err := c.keyOwner(q.UserName)
	if err != nil {
		return err
	}
	err = c.changeKeys(o, func(keys []iam.AccessKey) ([]iam.AccessKey, error) {
		i := slices.IndexFunc(keys, func(k iam.AccessKey) bool { return k.ID == q.AccessKeyId })
		if i < 0 {
			return nil, noKey(q.AccessKeyId)
		}
		return slices.Delete(keys, i, i+1), nil
	})
	if err == nil {
		c.deleteSecret(o, q.AccessKeyId)
	}
	return err
}

func listAccessKeys(c *call, q *iamapi.ListAccessKeysRequest) (*iamapi.ListAccessKeysResponse, error) {
	o, err := c.keyOwner(q.UserName)
	if err != nil {
		return nil, err
	}
	all := slices.SortedFunc(slices.Values(o.keys), func(a, b iam.AccessKey) int { return strings.Compare(a.ID, b.ID) })
	part, truncated, next, err := pageBy(all, func(k iam.AccessKey) string { return k.ID }, q.Marker, q.MaxItems)
	if err != nil {
		return nil, err
	}
	r := &iamapi.ListAccessKeysResponse{IsTruncated: truncated, Marker: next}
	for _, k := range part {
		is := c.keyStatus(o, k)
		suspended := !k.Inactive && c.suspension(o, &k) != "" // The key works again when the suspension ends.
		r.AccessKeyMetadata = append(r.AccessKeyMetadata, iamapi.AccessKeyMetadata{UserName: &o.name, AccessKeyId: &k.ID, Status: &is, CreateDate: &k.Created,
			ServiceAccount: formatServiceAccount(k.Service), Suspended: unlessZero(suspended)})
	}
	return r, nil
}

// getAccessKeyLastUsed reports only on keys of the caller's account, and does not reveal whether
// other keys exist.
func getAccessKeyLastUsed(c *call, q *iamapi.GetAccessKeyLastUsedRequest) (*iamapi.GetAccessKeyLastUsedResponse, error) {
	id, at, err := c.store().LastUsed(c.account(), q.AccessKeyId)
	name := ""
	if err == nil && id != "" {
		if u, e := c.store().Users.ByID(c.account(), id); e == nil {
			name, err = u.Name, users.allow(c, u, u.Name, nil)
		} else {
			err = e
		}
	} else if err == nil {
		err = c.allow(iam.RootARN(c.account()), nil)
	}
	if err != nil {
		c.skipAuthorization() // The request is denied.
		return nil, awsquery.AccessDenied.Errorf("User: %s is not authorized to perform: iam:GetAccessKeyLastUsed on resource: access key %s", c.sender(), q.AccessKeyId)
	}
	r := &iamapi.GetAccessKeyLastUsedResponse{AccessKeyLastUsed: &iamapi.AccessKeyLastUsed{LastUsedDate: at, ServiceName: "N/A", Region: "N/A"}}
	if !at.IsZero() {
		// IAM and STS share the S3 endpoint, so all use is reported as S3.
		r.AccessKeyLastUsed.ServiceName = "s3"
	}
	if name != "" {
		r.UserName = &name
	}
	return r, nil
}
