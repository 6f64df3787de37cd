package compat

import (
	"context"
	"slices"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
)

// On MinIO, the root user's service accounts stop working when the root user gets a new name. Here
// they belong to an IAM user, so the server remembers the name, and deactivates them when it changes.

// rootNameKey is the key of the document in defaults that holds the latest name.
const rootNameKey = "root-name"

// FollowRootName revokes the service accounts of the previous root user, if MinIO's variables specify
// a new one. It can be interrupted and repeated. A standalone server calls it before its first
// request. A node of a cluster must start without a leader, so it relies on the job of Mode.
func FollowRootName(ctx context.Context, env feature.Env) error {
	name := env.Settings.MinIORootUser()
	if name == "" {
		return nil
	}
	if err := env.Control.Refresh(ctx); err != nil {
		return err
	}

	previous, isRecorded := env.Control.State().Document(defaults.Name, rootNameKey)
	if string(previous.Value) == name {
		return nil
	}
	if isRecorded {
		if err := revokeRootServiceAccounts(ctx, env, string(previous.Value)); err != nil {
			return err
		}
	}

	// This is the commit point, after which a key that the operator reactivates stays active.
	return defaults.Set(ctx, docstore.On(env.Control), rootNameKey, new([]byte(name)))
}

// followRootNameUntilDone repeats FollowRootName until it succeeds or ctx is done.
func followRootNameUntilDone(ctx context.Context, env feature.Env) {
	for {
		err := FollowRootName(ctx, env)
		if err == nil || ctx.Err() != nil {
			return
		}
		env.Logger.Warn("failed to check whether the root user has a new name; will retry", "err", err)
		retry.Sleep(ctx, recheckInterval)
	}
}

// revokeRootServiceAccounts deactivates the service accounts of the user that stands for root.
func revokeRootServiceAccounts(ctx context.Context, env feature.Env, root string) error {
	parent, err := env.IAM.Users.Get(env.Operator.ID, declare.MinIORootParent(root))
	if errs.Is(err, errs.NotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	if !slices.Contains(parent.Attached, iam.ProvidedPrefix+"AdministratorAccess") {
		return nil // An unrelated user has the name.
	}

	for _, key := range parent.Keys {
		if key.Service == nil || key.Inactive {
			continue
		}
		if err := env.IAM.SwitchKey(ctx, env.Operator.ID, parent.ID, key.ID, true); err != nil {
			return err
		}
		env.Logger.Warn("deactivated a service account of the previous root user; to keep it, run `mc admin user svcacct enable`",
			"access_key", key.ID, "root_user", root)
	}
	return nil
}
