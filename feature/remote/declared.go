package remote

import (
	"context"
	"slices"

	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/feature"
)

// Declared implements declare.RemoteStore.
type Declared struct {
	Env   feature.Env
	Guard Guard
	// CancelImport ends the import from a remote, if there is one.
	CancelImport func(ctx context.Context, remote string) error
}

// List returns the remotes with their grants. It omits automatic grants, which follow the rules.
func (d Declared) List() (list []declare.Remote) {
	for name, stored := range collection.All(d.Env.Control.State()) {
		x := declare.Remote{Name: name, URL: stored.URL, AccessKey: stored.AccessKey, Proxy: stored.Proxy}
		for _, g := range (Grants{Env: d.Env}).list(name) {
			if g.Source == "" {
				x.Grants = append(x.Grants, declare.RemoteGrant{Account: g.Account, Buckets: g.Buckets})
			}
		}
		list = append(list, x)
	}
	return list
}

// SetGrant replaces the buckets of a remote to which an account may replicate.
func (d Declared) SetGrant(ctx context.Context, remote string, g declare.RemoteGrant) error {
	if err := checkPatterns(g.Buckets); err != nil {
		return err
	}
	return Grants{Env: d.Env}.change(ctx, g.Account, remote, func(next *grant) error {
		next.Buckets = slices.Clone(g.Buckets)
		return nil
	})
}

// Remove cancels the import from a remote, and removes the remote with its grants.
func (d Declared) Remove(ctx context.Context, name string) error {
	if err := d.CancelImport(ctx, name); err != nil {
		return err
	}
	return New(d.Env, nil).remove(ctx, name, d.Guard)
}
