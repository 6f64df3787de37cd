package api

import (
	"maps"
	"slices"
	"time"

	"github.com/ostraka/ostraka/auth/awsquery"
	"github.com/ostraka/ostraka/auth/awsquery/iamapi"
	"github.com/ostraka/ostraka/auth/iam"
)

// This file adds two operations that AWS does not have. They are not parameters of CreateAccessKey,
// because a server that ignored such a parameter would return a key without limits.

// maxKeepSeconds limits the time for which a rotated key keeps working.
const maxKeepSeconds = 30 * 24 * 60 * 60

type createExpiringAccessKeyRequest struct {
	UserName   *string `aws:"existingUserNameType"`
	Expiration string  `aws:",required"` // in the format of RFC 3339
}

type rotateAccessKeyRequest struct {
	UserName    *string `aws:"existingUserNameType"`
	AccessKeyId string  `aws:"accessKeyIdType,required"`
	KeepSeconds *int    // If nil or 0, the old key stops working immediately.
}

type newKeyResponse struct {
	AccessKey      iamapi.AccessKey `aws:",required"`
	ServiceAccount *iamapi.ServiceAccount
}

// iamWithKeyRotation is AWS's IAM model, extended with the operations of this file.
var iamWithKeyRotation = func() *awsquery.Service {
	model := iamapi.Service
	operations := maps.Clone(model.Operations)
	operations["CreateExpiringAccessKey"] = awsquery.Op[createExpiringAccessKeyRequest, newKeyResponse]()
	operations["RotateAccessKey"] = awsquery.Op[rotateAccessKeyRequest, newKeyResponse]()
	return &awsquery.Service{
		Name:        model.Name,
		Version:     model.Version,
		Namespace:   model.Namespace,
		QuoteValues: model.QuoteValues,
		Operations:  operations,
		Limits:      model.Limits,
	}
}()

// createExpiringAccessKey creates a service account with an expiry time. It needs iam:CreateAccessKey.
func createExpiringAccessKey(c *call, q *createExpiringAccessKeyRequest) (*newKeyResponse, error) {
	c.name = "CreateAccessKey"
	o, err := c.keyOwner(q.UserName)
	if err != nil {
		return nil, err
	}
	expires, err := time.Parse(time.RFC3339, q.Expiration)
	expires = expires.UTC().Truncate(time.Second)
	switch {
	case err != nil || expires.Year() > 9999:
		return nil, iamapi.InvalidInput.Errorf("Expiration must be a time such as 2030-01-31T00:00:00Z.")
	case !expires.After(c.h.Now()):
		return nil, iamapi.InvalidInput.Errorf("The expiry time is in the past.")
	case o.id == "":
		return nil, iamapi.InvalidInput.Errorf("The keys of a root user cannot expire. Create the key for an IAM user.")
	case c.signedWithLimitedKeyOf(o):
		return nil, errLimitedCaller
	}

	isRestricted := func(a *iam.ServiceAccount) bool { return a != nil && a.Policy != "" }
	return c.addKey(o, func(keys []iam.AccessKey, next iam.AccessKey) ([]iam.AccessKey, error) {
		if err := o.rejectWiderKey(keys, isRestricted); err != nil {
			return nil, err
		}
		next.Service = &iam.ServiceAccount{Expires: expires}
		return append(keys, next), checkServiceAccountQuota(keys)
	})
}

// rotateAccessKey adds a key with the limits of an existing one, and ends that one, in a single change.
// It needs iam:UpdateAccessKey and iam:CreateAccessKey.
//
// The old key stays listed, so that logs can identify the clients that still use it. It becomes a
// service account with an expiry time, which does not count toward the limit of two keys.
func rotateAccessKey(c *call, q *rotateAccessKeyRequest) (*newKeyResponse, error) {
	c.name = "UpdateAccessKey"
	if _, err := c.keyOwner(q.UserName); err != nil {
		return nil, err
	}
	c.name = "CreateAccessKey"
	o, err := c.keyOwner(q.UserName)
	if err != nil {
		return nil, err
	}
	seconds := 0
	if q.KeepSeconds != nil {
		seconds = *q.KeepSeconds
	}
	switch {
	case seconds < 0 || seconds > maxKeepSeconds:
		return nil, iamapi.InvalidInput.Errorf("The old key can be kept for at most 30 days, and not for a negative time.")
	case seconds > 0 && o.id == "":
		return nil, iamapi.InvalidInput.Errorf("The keys of a root user cannot expire. Create a second key, and disable the first one later.")
	case c.signedWithLimitedKeyOf(o) && q.AccessKeyId != c.id.AccessKeyID:
		return nil, errLimitedCaller
	}

	return c.addKey(o, func(keys []iam.AccessKey, next iam.AccessKey) ([]iam.AccessKey, error) {
		i := slices.IndexFunc(keys, func(k iam.AccessKey) bool { return k.ID == q.AccessKeyId })
		if i < 0 {
			return nil, noKey(q.AccessKeyId)
		}
		old := &keys[i]
		now := c.h.Now()
		// The new key would inherit the end of the old key's remaining period.
		if slices.ContainsFunc(keys, func(k iam.AccessKey) bool { return k.ID == old.Successor }) {
			return nil, iamapi.InvalidInput.Errorf("The access key %s was already rotated to %s. If you do not have that key's secret, "+
				"run `ostraka admin access-key rotate %[2]s`. If the old key still works, you can disable it.", old.ID, old.Successor)
		}
		if old.Service.Expired(now) {
			return nil, iamapi.InvalidInput.Errorf("The access key %s has expired or was rotated, so its replacement would not work. "+
				"Rotate a current key, or run `ostraka admin access-key create`.", old.ID)
		}

		next.Service = old.Service
		old.Successor = next.ID
		if seconds == 0 {
			c.store().SetKeyStatus(old, true) // Unlike an expiry, this depends on no clock.
		}
		if o.id == "" && len(keys) >= maxKeys {
			return nil, iamapi.LimitExceeded.Errorf("A root user can have only %d access keys, including rotated ones, so nothing was changed. "+
				"Delete its other key first, or disable this one.", maxKeys)
		}
		if o.id == "" {
			return append(keys, next), nil
		}
		if err := checkServiceAccountQuota(keys); err != nil {
			return nil, err
		}
		old.Service = expiringBy(old.Service, now.Add(time.Duration(seconds)*time.Second))
		return append(keys, next), nil
	})
}

// expiringBy returns a copy of a, which may be nil, that expires at the given time or earlier.
func expiringBy(a *iam.ServiceAccount, end time.Time) *iam.ServiceAccount {
	ending := new(iam.ServiceAccount)
	if a != nil {
		*ending = *a
	}
	if !ending.Expired(end) {
		ending.Expires = end.UTC().Truncate(time.Second)
	}
	return ending
}

func checkServiceAccountQuota(keys []iam.AccessKey) error {
	return checkQuota(len(keys)-iam.CountPlainKeys(keys), iam.MaxServiceAccounts, "ServiceAccountsPerUser")
}

var errLimitedCaller = awsquery.AccessDenied.Errorf("A key that is restricted or expires can rotate itself, but cannot obtain other keys of its user.")

// signedWithLimitedKeyOf reports whether the caller uses a key of o that is restricted or expires.
func (c *call) signedWithLimitedKeyOf(o *keyOwner) bool {
	key := c.id.AccessKeyID
	if c.id.Origin != nil {
		key = c.id.Origin.Key // The caller may use a session of the key.
	}
	return slices.ContainsFunc(o.keys, func(k iam.AccessKey) bool { return k.ID == key && k.Service.Limited() })
}
