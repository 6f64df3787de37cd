package masterkeys

import (
	"context"
	"fmt"
	"slices"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
)

// Wrap encrypts the master keys on the drives with the current wrapping key, which every storage node
// must have. It also replaces a previous wrapping key, and moves keys that are only in key files to
// the drives. exported is the operator's copy of the keys, and must be complete, because it is the only
// way back if the wrapping key is lost.
func (k *Keys) Wrap(ctx context.Context, exported *crypt.Keyring) error {
	const op = "masterkeys.Wrap"
	if err := k.c.Control.Refresh(ctx); err != nil {
		return errs.Wrap(op, err)
	}
	if !k.c.Supports.Supports(upgrade.WrappedMasterKeys) {
		return upgrade.WrappedMasterKeys.NotFinalized(op, errs.Precondition)
	}
	key, err := crypt.KeyOf([]byte(k.c.Wrapping.Current))
	if err != nil {
		return errs.E(op, errs.Precondition, "the server has no wrapping key: start every node with "+config.WrappingKeyVariable)
	}
	if err := k.checkNodesHaveWrappingKey(ctx, key); err != nil {
		return err
	}

	return k.rewrite(ctx, func(is *document, ring *crypt.Keyring) (string, error) {
		if id, lacks := is.lacks(exported); lacks {
			return "", errs.E(op, errs.Precondition, "nothing was changed, because the exported copy is missing master key "+
				id.String()+": export the keys again")
		}
		return wrap(ring, key), nil
	})
}

// Unwrap stores the master keys on the drives in plaintext.
func (k *Keys) Unwrap(ctx context.Context) error {
	if err := k.c.Control.Refresh(ctx); err != nil {
		return errs.Wrap("masterkeys.Unwrap", err)
	}
	return k.rewrite(ctx, func(is *document, ring *crypt.Keyring) (string, error) {
		if is.Ring == "" {
			return "", errs.E("masterkeys.Unwrap", errs.Precondition, "nothing was changed, because the master keys are not stored on the drives")
		}
		return string(ring.Encode()), nil
	})
}

// rewrite replaces the stored text of the ring with the result of encode.
func (k *Keys) rewrite(ctx context.Context, encode func(is *document, ring *crypt.Keyring) (string, error)) error {
	err := k.update(ctx, func(is *document) error {
		if len(is.Apart) > 0 {
			return errs.E("masterkeys", errs.Precondition, "nothing was changed, because only some nodes use --master-key-file: "+
				"restart the nodes so that either all or none of them use it")
		}
		ring, err := k.Ring()
		if err == nil {
			ring, err = is.from(ring)
		}
		if err != nil {
			return err
		}
		is.Keys = ring.IDs()
		is.Ring, err = encode(is, ring) // Storing this is the commit point.
		return err
	})
	if err != nil {
		return err
	}

	k.Follow(ctx)
	if k.c.Tell != nil {
		k.c.Tell(ctx)
	}
	return nil
}

// checkNodesHaveWrappingKey sends each storage node a ring that is wrapped with key. The ring has only
// a random key, which is never used.
func (k *Keys) checkNodesHaveWrappingKey(ctx context.Context, key crypt.Key) error {
	probe := wrap(crypt.NewKeyring(crypt.NewKey()), key)
	if err := k.checkProbe(probe); err != nil {
		return err
	}
	for _, n := range k.otherStorageNodes() {
		if err := k.c.Give(ctx, n.ID, []byte(probe)); err != nil {
			text := fmt.Sprintf("nothing was changed, because node %s has not confirmed the wrapping key: %s", nodeName(n), errs.Public(err))
			return &errs.Error{Op: "masterkeys.Wrap", Kind: errs.Precondition, Msg: text, Err: err}
		}
	}
	return nil
}

// checkProbe returns an error unless probe is wrapped with this process's current wrapping key.
func (k *Keys) checkProbe(probe string) error {
	if !isWrappedWith(probe, k.c.Wrapping.Current) {
		return errs.E("masterkeys", errs.Precondition, "its "+config.WrappingKeyVariable+" is missing or has another value")
	}
	return nil
}

func (k *Keys) otherStorageNodes() []cluster.Node {
	return slices.DeleteFunc(slices.Clone(k.c.State().Nodes()), func(n cluster.Node) bool {
		return n.ID == k.c.Node || n.Roles&cluster.RoleStorage == 0
	})
}

func nodeName(n cluster.Node) string {
	if n.Name == "" {
		return n.ID.String()
	}
	return n.Name
}

// WrappingProblems describes why this process's wrapping key does not protect the master keys. It
// returns nothing if the key protects them, or if there is no such key. It does no I/O.
func (k *Keys) WrappingProblems() []string {
	is, _ := documentOf(k.c.State())
	isWanted := k.c.Wrapping.IsSet() && k.c.File == ""
	switch {
	case is == nil || !isWanted || isWrappedWith(is.Ring, k.c.Wrapping.Current):
		return nil
	case k.c.Wrapping.Problem != "":
		return []string{k.c.Wrapping.Problem + "; correct or remove the variable, and restart the server"}
	case isWrapped(is.Ring):
		return []string{"the master keys are still wrapped with " + config.PreviousWrappingKeyVariable}
	}
	text := config.WrappingKeyVariable + " is set, but the master keys are stored on the drives in plaintext"
	if !k.c.Supports.Supports(upgrade.WrappedMasterKeys) {
		text += "; before you can wrap them, complete the upgrade with `ostraka admin cluster finalize`"
	}
	return []string{text}
}
