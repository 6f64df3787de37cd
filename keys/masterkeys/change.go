package masterkeys

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
)

// This file implements the operator's actions on master keys. Each can be repeated after a crash: a
// key that has not reached every node yet is already in a file, and is distributed by the next
// attempt.

// Status describes the master keys. It contains no key material.
type Status struct {
	Use      crypt.KeyID
	Keys     []crypt.KeyID // oldest first
	OnDrives bool
	Wrapped  bool      // true if the keys on the drives are encrypted with a wrapping key
	File     string    // this process's --master-key-file, if any
	Apart    []disk.ID // nodes that have a key file while the keys are still on the drives
}

// Status returns the status of the master keys.
func (k *Keys) Status() (Status, error) {
	if _, err := k.Ring(); err != nil {
		return Status{}, err
	}
	is, err := documentOf(k.c.State())
	if err != nil {
		return Status{}, err
	}
	return Status{
		Use:      is.Use,
		Keys:     is.Keys,
		OnDrives: is.Ring != "",
		Wrapped:  isWrapped(is.Ring),
		File:     k.c.File,
		Apart:    is.Apart,
	}, nil
}

// Rotate activates a key that has not been used yet, and returns its ID. It first distributes the
// key to all nodes. Earlier keys still decrypt the data that they encrypted. The rate of new keys is
// limited; see checkRotationRate.
func (k *Keys) Rotate(ctx context.Context) (id crypt.KeyID, err error) {
	err = k.change(ctx, func(is *document, has *crypt.Keyring) (*crypt.Keyring, error) {
		for _, of := range slices.Backward(has.IDs()) {
			if !slices.Contains(is.Keys, of) {
				// The key is not listed in the document yet, so it was added to the key files
				// manually or by an interrupted rotation. Use it instead of generating a new one.
				id = of
				return has, nil
			}
		}
		now := time.Now().UTC()
		if err := checkRotationRate(len(has.IDs()), is.Rotated, now); err != nil {
			return nil, err
		}
		is.Rotated = now
		key := crypt.NewKey()
		id = key.ID()
		return has.Add(key)
	})
	if err != nil {
		return id, err
	}
	defer k.Follow(ctx) // The key files on the drives also record which key is in use.
	return id, k.update(ctx, func(is *document) error {
		is.Use, is.Since = id, time.Now().UTC()
		if is.Ring == "" {
			return nil
		}
		ring, err := parseStored(is.Ring, k.c.Wrapping)
		if err == nil {
			ring, err = ring.Use(id)
		}
		if err == nil {
			is.Ring, err = encodeLike(is.Ring, ring, k.c.Wrapping)
		}
		return err
	})
}

// Restore adds the keys of a backup's ring, for decryption only. Unlike Import, it may exceed
// crypt.MaxKeysAfterImport, provided that authorize then returns nil.
func (k *Keys) Restore(ctx context.Context, saved *crypt.Keyring, authorize func() error) error {
	return k.change(ctx, func(_ *document, has *crypt.Keyring) (*crypt.Keyring, error) {
		total, isTooMany := countAfterImport(has, saved)
		if !isTooMany {
			return has.Merge(saved)
		}
		if err := authorize(); err != nil {
			text := fmt.Sprintf("the restore would leave %d master keys, which limits later rotations, so %s", total, errs.Public(err))
			return nil, errs.E("masterkeys.Restore", errs.KindOf(err), text)
		}
		return has.Merge(saved)
	})
}

// countAfterImport returns the size of the ring has with the keys of more, and whether an import must
// not make it that large.
func countAfterImport(has, more *crypt.Keyring) (total int, isTooMany bool) {
	added := len(slices.DeleteFunc(more.IDs(), has.Has))
	total = len(has.IDs()) + added
	return total, added > 0 && total > crypt.MaxKeysAfterImport
}

// Import adds the keys of another ring, for decryption only, up to crypt.MaxKeysAfterImport. If
// toDrives is set, all keys are stored on the drives again in plaintext, and they stay there until every
// node has been restarted with a key file. A process with a wrapping key rejects that; see Wrap.
func (k *Keys) Import(ctx context.Context, more *crypt.Keyring, toDrives bool) error {
	err := k.change(ctx, func(is *document, has *crypt.Keyring) (*crypt.Keyring, error) {
		if toDrives && is.Ring == "" && k.c.Wrapping.IsSet() {
			return nil, errs.E("masterkeys", errs.Precondition, "nothing was changed, because the drives would get the master keys in plaintext although "+
				config.WrappingKeyVariable+" is set: run `ostraka admin keys wrap --export FILE` instead, or restart the server without that variable")
		}
		if total, isTooMany := countAfterImport(has, more); isTooMany {
			return nil, errs.E("masterkeys", errs.Invalid, fmt.Sprintf(
				"the import would leave %d master keys, but imports may fill the key ring only up to %d, so that it can still be rotated: "+
					"import a file with fewer keys, or restore a backup that has them", total, crypt.MaxKeysAfterImport))
		}
		return has.Merge(more)
	})
	if err != nil || !toDrives {
		return err
	}
	ring, err := k.Ring()
	if err != nil {
		return err
	}
	return k.update(ctx, func(is *document) error {
		if is.Ring == "" {
			is.Use = ring.InUse()
			is.Keys = ring.IDs()
			is.Ring = string(ring.Encode())
			is.Apart = nil
		}
		return nil
	})
}

// change calls f with the current key ring, and distributes the ring that f returns to all nodes.
// The returned ring must extend the current one. f may also set document.Rotated.
func (k *Keys) change(ctx context.Context, f func(is *document, has *crypt.Keyring) (*crypt.Keyring, error)) error {
	const op = "masterkeys"
	select {
	case k.changing <- struct{}{}: // Concurrent changes would each add a key to the key files.
		defer func() { <-k.changing }()
	case <-ctx.Done():
		return errs.Wrap(op, ctx.Err())
	}
	if err := k.c.Control.Refresh(ctx); err != nil {
		return errs.Wrap(op, err)
	}
	has, err := k.Ring()
	if err != nil {
		return err
	}
	is, err := documentOf(k.c.State())
	if err != nil {
		return err
	}
	apart := is.Ring == ""
	if !apart && len(is.Apart) > 0 {
		return errs.E(op, errs.Precondition, "cannot change the master keys while they are being moved from the drives to key files: first restart the nodes so that either all or none of them use --master-key-file")
	}
	if apart {
		if has, err = k.reload(has); err != nil {
			return err
		}
	}
	ring, err := f(is, has)
	if err != nil {
		return err
	}
	if apart {
		if err := k.distribute(ctx, ring); err != nil {
			return err
		}
	}
	err = k.update(ctx, func(now *document) error {
		if now.revision != is.revision {
			return errs.E(op, errs.Conflict, "the master keys were changed concurrently: check them, and try again")
		}
		next, err := is.with(ring, k.c.Wrapping)
		next.Use = is.Use
		*now = next
		return err
	})
	if err != nil || apart {
		return err
	}
	// If the control plane is restored from a backup, only the files on the drives have a newer key.
	k.Follow(ctx)
	if k.c.Tell != nil {
		k.c.Tell(ctx) // Nodes must have a new key before it is used.
	}
	return nil
}

// reload returns the given ring together with any keys that were added to the key file manually.
func (k *Keys) reload(has *crypt.Keyring) (*crypt.Keyring, error) {
	ring, err := load(k.c.File)
	if err != nil || ring == nil {
		return has, err
	}
	return has.Merge(ring)
}

// distribute adds the keys of ring to the key files of all storage nodes.
func (k *Keys) distribute(ctx context.Context, ring *crypt.Keyring) error {
	raw := ring.Encode()
	if err := k.Take(raw); err != nil {
		return err
	}
	for _, n := range k.otherStorageNodes() {
		if err := k.c.Give(ctx, n.ID, raw); err != nil {
			return &errs.Error{Op: "masterkeys", Kind: errs.Precondition, Msg: fmt.Sprintf("nothing was changed, because node %s failed to store the new master key: %s", nodeName(n), errs.Public(err)), Err: err}
		}
	}
	return nil
}

// Take adds the keys of an encoded ring to this process's key file. For a wrapped ring, it stores
// nothing, and only checks that this process has the same wrapping key. It also answers storedQuery.
func (k *Keys) Take(raw []byte) error {
	const op = "masterkeys"
	if list, isQuery := strings.CutPrefix(string(raw), storedQuery); isQuery {
		return k.answerStoredQuery(list)
	}
	if isWrapped(string(raw)) {
		return k.checkProbe(string(raw))
	}
	more, err := crypt.ParseKeyring(raw)
	if err != nil {
		return err
	}
	if k.c.File == "" {
		return errs.E(op, errs.Precondition, "the node has no --master-key-file")
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	has, err := load(k.c.File)
	switch {
	case err != nil:
		return err
	case has == nil:
		return errs.E(op, errs.Precondition, k.c.File+" (--master-key-file) is missing: recreate it with `ostraka admin keys export --file`")
	}
	ring, err := has.Merge(more)
	if err != nil {
		return err
	}
	if len(ring.IDs()) > len(has.IDs()) {
		if err := vfsx.ReplacePrivate(k.c.File, string(ring.Encode())); err != nil {
			return &errs.Error{Op: op, Kind: errs.Precondition, Msg: k.c.File + " is not writable: add a key to a copy of the file with `ostraka admin keys make FILE`, install that copy on every node, and try again", Err: err}
		}
	}
	k.own.Store(ring)
	return nil
}

// update applies f to the document, and retries after concurrent changes.
func (k *Keys) update(ctx context.Context, f func(is *document) error) error {
	const op = "masterkeys"
	for {
		is, err := documentOf(k.c.State())
		if err == nil && is == nil {
			err = errs.E(op, errs.Unavailable, "the cluster has no master keys")
		}
		if err == nil {
			err = f(is)
		}
		if err == nil {
			err = k.put(ctx, is)
		}
		if !errs.Is(err, errs.Stale) {
			return errs.Wrap(op, err)
		}
		if err := k.c.Control.Refresh(ctx); err != nil {
			return errs.Wrap(op, err)
		}
	}
}
