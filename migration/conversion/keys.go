package conversion

import (
	"cmp"
	"context"
	"slices"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/internal/errs"
)

// RestrictKeys corrects a conversion by a release up to 0.8.0, which gave a key with an empty list of
// statements all rights of its parent. It needs MinIO's files, and succeeds at most once, so an owner can
// lift the restriction. Call it in the background, after Run.
func (c *Conversion) RestrictKeys(ctx context.Context, identities *iam.Store) {
	c.mu.Lock()
	defer c.mu.Unlock()
	isChecked := slices.ContainsFunc(c.dirs, func(dir string) bool { return exists(pathOf(dir, keysFile)) })
	if isChecked || !c.hasVolume() {
		return
	}
	if err := c.restrictKeys(ctx, identities); err != nil && ctx.Err() == nil {
		c.log.Warn("failed to check the converted access keys against MinIO's files; will retry at the next start", "err", adminapi.Explain(err))
	}
}

func (c *Conversion) restrictKeys(ctx context.Context, identities *iam.Store) error {
	v, err := c.openVolume()
	if err != nil {
		return err
	}
	defer v.Close()
	secrets, failure := v.KeysWithoutStatements(ctx)
	for id, secret := range secrets {
		restricted, err := restrictKey(ctx, identities, id, secret)
		if restricted {
			c.log.Warn("an access key to which MinIO denied everything had its parent's rights since the conversion; it now has none", "key", id)
		}
		failure = cmp.Or(failure, err)
	}
	if failure != nil {
		return failure
	}
	return store(c.mountedDisks(), keysFile, nil)
}

// restrictKey takes all rights from a service account, unless it has got a policy or another secret.
func restrictKey(ctx context.Context, identities *iam.Store, id, secret string) (restricted bool, err error) {
	account := identities.Operator().ID
	owner, err := identities.KeyUser(account, id)
	if errs.Is(err, errs.NotFound) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	inherits := func(k *iam.AccessKey) bool { return k != nil && k.Service != nil && k.Service.Policy == "" }
	if !inherits(owner.Key(id)) || !identities.HasSecret(id, secret) {
		return false, nil
	}

	_, err = identities.Users.Change(ctx, account, owner.Name, func(u *iam.User) error {
		k := u.Key(id)
		restricted = inherits(k)
		if restricted {
			service := *k.Service
			service.Policy = declare.NothingAllowed
			k.Service = &service
		}
		return nil
	})
	return restricted && err == nil, err
}
