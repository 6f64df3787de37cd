// Package docstore provides typed collections of control plane documents.
//
// A feature declares each of its collections once, as a Collection value. The declaration states
// the stored name, which field is encrypted, and how a restore treats the documents. Master key
// rotation (Reencrypt) and restore (PlanRestore) work from these declarations alone, so a feature
// does not implement either.
//
// The package adds nothing to the stored format: a document is the JSON encoding of T, or the bytes
// themselves if T is []byte. It performs no caching and no authorization.
package docstore

import (
	"context"
	"encoding/json"
	"iter"
	"strings"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/callback"
	"github.com/ostraka/ostraka/internal/errs"
)

// Getter reads single documents, as *cluster.Transaction does.
type Getter interface {
	Document(collection, key string) (cluster.Document, bool)
}

// Reader is a snapshot of the control plane, such as a *cluster.State.
type Reader interface {
	Getter
	Documents(collection string) iter.Seq[cluster.Document]
}

// Writer changes documents by compare-and-swap, as *cluster.Control does.
type Writer interface {
	// Refresh makes every change that was acknowledged before the call visible in later snapshots.
	Refresh(ctx context.Context) error
	PutDocument(ctx context.Context, d cluster.Document) (cluster.Document, error)
	DeleteDocument(ctx context.Context, collection, key string, revision uint64) error
}

// Store is the control plane as collections use it.
type Store struct {
	Writer
	// Snapshot returns the latest state that this process has.
	Snapshot func() Reader
}

// Control is a Writer that also provides its state, as *cluster.Control does.
type Control interface {
	Writer
	State() *cluster.State
}

// On returns the Store of a control plane.
func On(c Control) Store { return Store{Writer: c, Snapshot: func() Reader { return c.State() }} }

// Collection declares a collection whose documents have type T. Do not modify it after first use.
type Collection[T any] struct {
	// Name is the stored name. Gateways do not receive the values of a collection whose name starts
	// with cluster.SecretCollection.
	Name string
	// PerAccount declares one collection for each account, named Name followed by the account ID.
	// Use In to address one of them.
	PerAccount bool
	// Noun names one document in messages, such as "notification target".
	Noun string

	// Secret is the part of a document that the master keys encrypt. A secret collection must set
	// either Secret or Unencrypted.
	Secret *Secret[T]
	// Unencrypted is the reason why a secret collection has no Secret.
	Unencrypted string

	// Restore is the policy for a restore into a running cluster. It is required.
	Restore Policy
	// Merge combines the cluster's document (the argument live) with the backup's document (the
	// argument saved). It returns a document that holds the key material of both, or nil if the
	// cluster's document already holds all of it. If the cluster has no such document, the argument
	// live is nil. Merge is required if Restore is Merged.
	Merge func(key string, live, saved *T, keys Keys) (*T, error)
	// Owner, if set, returns the ID of the account that owns a document. A restore never replaces a
	// document that belongs to a different account. Set it if keys are shared by all accounts.
	Owner func(v *T) string
	// Conflict, if set, returns the reason why a restore must not replace the document live with the
	// document saved, or "".
	Conflict func(live, saved *T) string
	// Preserve, if set, returns the encoded document with which a restore replaces live. It adds the
	// facts to saved that a restore must not undo.
	Preserve func(live, saved []byte) []byte
	// AccountInKey reports that keys have the form ACCOUNT/NAME.
	AccountInKey bool
	// Label, if set, returns the name under which operators know a document. The default is its key.
	Label func(key string, v *T) string
}

// In returns one account's collection of a PerAccount declaration.
func (c *Collection[T]) In(account string) *Collection[T] {
	one := *c
	one.Name, one.PerAccount = c.Name+account, false
	return &one
}

// Decode parses a stored value. The error is of kind Corrupt.
func (c *Collection[T]) Decode(key string, value []byte) (*T, error) {
	v := new(T)
	if raw, ok := any(v).(*[]byte); ok {
		*raw = value
	} else if json.Unmarshal(value, v) != nil { // The cause is dropped because it may quote a secret.
		return nil, errs.E("docstore", errs.Corrupt, "the stored "+c.Noun+" "+key+" is damaged")
	}
	return v, nil
}

func (c *Collection[T]) encode(v *T) ([]byte, error) {
	if raw, ok := any(v).(*[]byte); ok {
		return *raw, nil
	}
	value, err := json.Marshal(v)
	return value, errs.As("docstore", errs.Internal, err)
}

// Get returns a document and its revision, or nil and 0 if it does not exist. If the document is
// damaged, Get returns its revision and an error of kind Corrupt.
func (c *Collection[T]) Get(from Getter, key string) (*T, uint64, error) {
	d, ok := from.Document(c.Name, key)
	if !ok {
		return nil, 0, nil
	}
	v, err := c.Decode(key, d.Value)
	return v, d.Revision, err
}

// All returns the keys and documents in ascending key order. A damaged document is returned as the
// zero T, so that it can still be listed and deleted.
func (c *Collection[T]) All(from Reader) iter.Seq2[string, *T] {
	return func(yield func(string, *T) bool) {
		for d := range from.Documents(c.Name) {
			v, err := c.Decode(d.Key, d.Value)
			if err != nil {
				v = new(T)
			}
			if !yield(d.Key, v) {
				return
			}
		}
	}
}

// Putter is the part of Writer that Put needs. A *cluster.Transaction is a Putter too.
type Putter interface {
	PutDocument(ctx context.Context, d cluster.Document) (cluster.Document, error)
}

// Put stores v if the document still has the given revision (0 if it must not exist), and returns
// the new revision. Otherwise the error is of kind Stale.
func (c *Collection[T]) Put(ctx context.Context, to Putter, key string, revision uint64, v *T) (uint64, error) {
	value, err := c.encode(v)
	if err != nil {
		return 0, err
	}
	d, err := to.PutDocument(ctx, cluster.Document{Collection: c.Name, Key: key, Revision: revision, Value: value})
	return d.Revision, err
}

// maxAttempts bounds the compare-and-swap attempts of one change.
const maxAttempts = 32

// Update replaces a document with the result of the change callback. The callback receives nil if
// the document does not exist. If the callback returns nil, nothing is written. If another process
// changes the document concurrently, Update runs the callback again. After 32 attempts it fails
// with kind Stale.
func (c *Collection[T]) Update(ctx context.Context, s Store, key string, change func(current *T) (*T, error)) error {
	return retry(ctx, s, func(from Reader) error {
		var revision uint64
		next, err := callback.Run(func() (current *T, err error) {
			current, revision, err = c.Get(from, key) // The callback may modify its copy.
			if err != nil {
				return nil, err
			}
			return change(current)
		})
		if err != nil || next == nil {
			return err
		}
		_, err = c.Put(ctx, s, key, revision, next)
		return err
	})
}

// Set stores v regardless of the current value, which may be damaged.
func (c *Collection[T]) Set(ctx context.Context, s Store, key string, v *T) error {
	return retry(ctx, s, func(from Reader) error {
		d, _ := from.Document(c.Name, key)
		_, err := c.Put(ctx, s, key, d.Revision, v)
		return err
	})
}

// Delete removes a document, and reports whether it existed.
func (c *Collection[T]) Delete(ctx context.Context, s Store, key string) (existed bool, err error) {
	err = retry(ctx, s, func(from Reader) error {
		var d cluster.Document
		if d, existed = from.Document(c.Name, key); !existed {
			return nil
		}
		return s.DeleteDocument(ctx, c.Name, key, d.Revision)
	})
	return existed, err
}

// retry runs the callback with a fresh snapshot. It repeats this while the callback fails with kind
// Stale, up to maxAttempts times.
func retry(ctx context.Context, s Store, attempt func(Reader) error) (err error) {
	for range maxAttempts {
		if err = s.Refresh(ctx); err != nil {
			return err
		}
		if err = attempt(s.Snapshot()); !errs.Is(err, errs.Stale) {
			return err
		}
	}
	return err
}

// match reports whether a stored collection name belongs to the declaration. For a PerAccount
// declaration it also returns the account ID.
func (c *Collection[T]) match(collection string) (account string, ok bool) {
	if !c.PerAccount {
		return "", collection == c.Name
	}
	account, ok = strings.CutPrefix(collection, c.Name)
	return account, ok && account != "" && strings.Trim(account, "0123456789") == ""
}
