package accounts

import (
	"context"
	"encoding/xml"
	"maps"
	"net/url"
	"slices"
	"time"

	"github.com/ostraka/ostraka/admin/client"
	"github.com/ostraka/ostraka/internal/errs"
)

// This file contains the IAM calls of the access-key commands. An empty user name selects the caller.

// listedKey is an entry of `access-key list`.
type listedKey struct {
	AccessKey string `json:"access_key"`
	User      string `json:"user"` // empty for the root user of a tenant's account
	// Active is the key's own status. The key works only if it has not expired, and its user is enabled.
	Active       bool       `json:"active"`
	Expired      bool       `json:"expired"`
	UserDisabled bool       `json:"user_disabled"`
	Restricted   bool       `json:"restricted"`
	Name         string     `json:"name,omitempty"`
	Created      time.Time  `json:"created"`
	Expires      *time.Time `json:"expires,omitempty"`
	LastUsed     *time.Time `json:"last_used,omitempty"`
	// LastUseUnknown is true if the caller may not read the key's last use.
	LastUseUnknown bool `json:"last_use_unknown,omitempty"`
}

// issuedKey is a new access key.
type issuedKey struct {
	User       string     `json:"user" xml:"AccessKey>UserName"`
	AccessKey  string     `json:"access_key" xml:"AccessKey>AccessKeyId"`
	SecretKey  string     `json:"secret_key" xml:"AccessKey>SecretAccessKey"`
	Restricted bool       `json:"restricted" xml:"ServiceAccount>Restricted"`
	Expires    *time.Time `json:"expires,omitempty" xml:"ServiceAccount>Expiration"`
}

// ofUser returns the parameters that select a user.
func ofUser(user string) url.Values {
	if user == "" {
		return url.Values{}
	}
	return url.Values{"UserName": {user}}
}

// callIAM runs an IAM operation, and returns the content of its result element.
func callIAM[T any](ctx context.Context, api *client.Client, action string, parameters url.Values) (*T, error) {
	document, err := api.CallIAM(ctx, action, parameters)
	if err != nil {
		return nil, err
	}
	var response struct {
		Metadata struct{} `xml:"ResponseMetadata"`
		Result   *T       `xml:",any"`
	}
	if err := xml.Unmarshal(document, &response); err != nil || response.Result == nil {
		return nil, &errs.Error{Op: "admin", Kind: errs.Internal, Msg: "cannot decode the response to " + action, Err: err}
	}
	return response.Result, nil
}

// listIAM returns the items of all pages of ListUsers or ListAccessKeys.
func listIAM[T any](ctx context.Context, api *client.Client, action string, parameters url.Values) ([]T, error) {
	type page struct {
		Users       []T `xml:"Users>member"`
		Keys        []T `xml:"AccessKeyMetadata>member"`
		IsTruncated bool
		Marker      string
	}
	parameters = maps.Clone(parameters)
	parameters.Set("MaxItems", "1000")
	var items []T
	for {
		p, err := callIAM[page](ctx, api, action, parameters)
		if err != nil {
			return nil, err
		}
		items = append(items, slices.Concat(p.Users, p.Keys)...)
		if !p.IsTruncated || p.Marker == parameters.Get("Marker") {
			return items, nil
		}
		parameters.Set("Marker", p.Marker)
	}
}

// keysOfUser lists the access keys of a user, without their last use.
func keysOfUser(ctx context.Context, api *client.Client, user string) ([]listedKey, error) {
	type metadata struct {
		AccessKeyId    string
		Status         string
		CreateDate     time.Time
		Suspended      bool // The key's own status is active, but it does not work.
		ServiceAccount struct {
			Name       string
			Restricted bool
			Expiration *time.Time
		}
	}
	entries, err := listIAM[metadata](ctx, api, "ListAccessKeys", ofUser(user))
	var keys []listedKey
	for _, entry := range entries {
		expires := entry.ServiceAccount.Expiration
		expired := expires != nil && entry.Status != "Active" && !expires.After(time.Now())
		keys = append(keys, listedKey{
			AccessKey:    entry.AccessKeyId,
			User:         user,
			Active:       entry.Status == "Active" || entry.Suspended,
			Expired:      expired,
			UserDisabled: entry.Suspended && !expired,
			Restricted:   entry.ServiceAccount.Restricted,
			Name:         entry.ServiceAccount.Name,
			Created:      entry.CreateDate,
			Expires:      expires,
		})
	}
	return keys, err
}

// keysOfAccount is like keysOfUser, for all users of the caller's account.
func keysOfAccount(ctx context.Context, api *client.Client) ([]listedKey, error) {
	type user struct {
		UserName string
		Disabled bool
	}
	users, err := listIAM[user](ctx, api, "ListUsers", url.Values{})
	if err != nil {
		return nil, err
	}
	var all []listedKey
	for _, u := range users {
		keys, err := keysOfUser(ctx, api, u.UserName)
		if err != nil && !errs.Is(err, errs.NotFound) { // The user may have been deleted concurrently.
			return nil, err
		}
		for _, key := range keys {
			key.UserDisabled = u.Disabled
			all = append(all, key)
		}
	}

	// Only a tenant's root user can list its own keys. The request is invalid for the operator's.
	own, err := keysOfUser(ctx, api, "")
	if err != nil && !errs.Is(err, errs.Invalid) && !errs.Is(err, errs.Denied) {
		return nil, err
	}
	own = slices.DeleteFunc(own, func(key listedKey) bool { return findListed(all, key.AccessKey) != nil })
	return append(own, all...), nil
}

// findListed returns the key with the given ID, or nil.
func findListed(keys []listedKey, id string) *listedKey {
	if i := slices.IndexFunc(keys, func(key listedKey) bool { return key.AccessKey == id }); i >= 0 {
		return &keys[i]
	}
	return nil
}

// keyUse is the result of GetAccessKeyLastUsed.
type keyUse struct {
	UserName string
	LastUsed time.Time `xml:"AccessKeyLastUsed>LastUsedDate"`
}

func useOfKey(ctx context.Context, api *client.Client, id string) (*keyUse, error) {
	return callIAM[keyUse](ctx, api, "GetAccessKeyLastUsed", url.Values{"AccessKeyId": {id}})
}

// addLastUse sets the last use of each key.
func addLastUse(ctx context.Context, api *client.Client, keys []listedKey) error {
	for i := range keys {
		use, err := useOfKey(ctx, api, keys[i].AccessKey)
		switch {
		case errs.Is(err, errs.Denied):
			keys[i].LastUseUnknown = true
		case err != nil:
			return err
		case !use.LastUsed.IsZero():
			keys[i].LastUsed = &use.LastUsed
		}
	}
	return nil
}

// userOfKey returns the name of the user that has an access key.
func userOfKey(ctx context.Context, api *client.Client, id string) (string, error) {
	use, err := useOfKey(ctx, api, id)
	if err == nil {
		return use.UserName, nil
	}
	if !errs.Is(err, errs.Denied) {
		return "", err
	}

	// IAM responds to an unknown key with a denial too.
	keys, listErr := keysOfAccount(ctx, api)
	if listErr != nil {
		return "", errs.E("admin", errs.Denied, errs.Public(err)+"; if the key exists, specify its user with --user")
	}
	if key := findListed(keys, id); key != nil {
		return key.User, nil
	}
	return "", errs.E("admin", errs.NotFound, "no user of your account has this access key: see `ostraka admin access-key list`; "+
		"for root keys, use `ostraka admin keys rotate` or `ostraka admin account key`")
}

// createKey creates an access key. If expires is zero, the key never expires.
func createKey(ctx context.Context, api *client.Client, user string, expires time.Time) (*issuedKey, error) {
	parameters := ofUser(user)
	if expires.IsZero() {
		return callIAM[issuedKey](ctx, api, "CreateAccessKey", parameters)
	}
	parameters.Set("Expiration", expires.UTC().Format(time.RFC3339))
	return callIAM[issuedKey](ctx, api, "CreateExpiringAccessKey", parameters)
}
