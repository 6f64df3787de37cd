package cluster

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/callback"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/upgrade"
)

// This file builds transactions in the proposing process. Every rule that depends on the release
// runs here. state_transaction.go applies the result.

const transactOp = "cluster.Transact"

// Transact changes several documents and bucket settings atomically. It calls build on the current
// state, and commits all of its writes if nothing that it has read or written has changed since.
// Otherwise it calls build again, so build must have no other effects. For example:
//
//	err := control.Transact(ctx, func(tx *cluster.Transaction) error {
//		grant, revision, err := grants.Get(tx, key) // grants is a docstore.Collection.
//		...
//		if _, err := grants.Put(ctx, tx, key, revision, grant); err != nil {
//			return err
//		}
//		return tx.SetBucketConfig(bucketID, bucket.ReplicationDocument, rules)
//	})
//
// If build returns an error, nothing is written. Otherwise the error is of kind Precondition until
// the cluster supports upgrade.Transactions, Invalid if the transaction exceeds 1,024 documents and
// buckets or 4 MiB, and Busy after too many conflicts. If ctx carries a Charge, it can be a
// *LimitError. On a gateway, a transaction can write only bucket settings.
//
// Transact does not fence the drives. After it has changed a bucket setting, call
// object.Store.FenceAfterChange before you acknowledge the change.
func (c *Control) Transact(ctx context.Context, build func(*Transaction) error) error {
	backoff := retry.Backoff{First: time.Millisecond, Max: 50 * time.Millisecond}
	for attempt := range configAttempts {
		if err := c.Refresh(ctx); err != nil {
			return errs.Wrap(transactOp, err)
		}
		s := c.State()
		if !s.Supports(upgrade.Transactions) {
			return upgrade.Transactions.NotFinalized(transactOp, errs.Precondition)
		}
		tx, err := callback.Run(func() (*Transaction, error) {
			tx := newTransaction(s)
			return tx, build(tx)
		})
		if err != nil {
			return err
		}
		if err := c.commit(ctx, tx); !errs.Is(err, errs.Stale) {
			return errs.Wrap(transactOp, err)
		}
		// A random pause keeps this process from losing to the same faster one every time.
		retry.Sleep(ctx, rand.N(backoff.Delay(attempt)))
	}
	return errs.E(transactOp, errs.Busy, "too many concurrent changes to this configuration")
}

// commit submits a transaction. After a conflict, the error is of kind Stale.
func (c *Control) commit(ctx context.Context, tx *Transaction) error {
	result := tx.result()
	if !result.writesAny(func(string) bool { return true }) {
		return nil
	}
	if err := result.checkSize(); err != nil {
		return err
	}

	done, err := c.admitGrowth(ctx, Usage{Bytes: tx.growth()})
	if err != nil {
		return err
	}
	defer done()

	_, err = c.submitDocumentChange(ctx, transactOp, &command{op: opTransaction, transaction: result})
	return err
}

// Transaction collects the reads and writes of one attempt of Control.Transact. Reads see the
// transaction's own writes. It is not safe for concurrent use.
type Transaction struct {
	base      *State
	documents map[string]documentStep   // by documentName
	buckets   map[uint64]*bucket.Bucket // the buckets that were read, with their pending changes
}

func newTransaction(base *State) *Transaction {
	return &Transaction{base: base, documents: map[string]documentStep{}, buckets: map[uint64]*bucket.Bucket{}}
}

// Document returns a document, and whether it exists. The transaction commits only if that is still
// true. The revision is the one that the document had before the transaction, also if it is absent.
func (tx *Transaction) Document(collection, key string) (Document, bool) {
	step := tx.step(collection, key)
	switch step.action {
	case putAction:
		return step.Document, true
	case deleteAction:
		return step.Document, false
	default:
		return tx.base.Document(collection, key)
	}
}

// PutDocument stores d when the transaction commits. It ignores d.Revision, because the transaction
// has recorded the revision. The signature is that of Control.PutDocument, so that typed collections
// can write to both.
func (tx *Transaction) PutDocument(_ context.Context, d Document) (Document, error) {
	if err := checkWritable(d); err != nil {
		return Document{}, err
	}
	return tx.write(d.Collection, d.Key, append([]byte{}, d.Value...)), nil
}

// DeleteDocument removes a document, if it exists, when the transaction commits.
func (tx *Transaction) DeleteDocument(collection, key string) error {
	if err := checkWritable(Document{Collection: collection, Key: key}); err != nil {
		return err
	}
	tx.write(collection, key, nil)
	return nil
}

// Bucket returns a bucket. The transaction commits only if the bucket and all of its settings are
// unchanged. If there is no such bucket, the error is of kind NotFound.
func (tx *Transaction) Bucket(id uint64) (bucket.Bucket, error) {
	if tx.buckets[id] == nil {
		b := tx.base.bucketByID(id)
		if b == nil {
			return bucket.Bucket{}, errs.E(transactOp, errs.NotFound, "no such bucket")
		}
		tx.buckets[id] = b
	}
	return *tx.buckets[id], nil
}

// SetBucketConfig replaces a setting of a bucket when the transaction commits. A nil value removes
// it. It rejects the same values as Control.SetBucketConfig.
func (tx *Transaction) SetBucketConfig(id uint64, name string, value []byte) error {
	d := Document{Collection: bucketCollection, Key: configurationKey(id, name), Value: value}
	if _, _, ok := parseConfigurationKey(d.Key); !ok {
		return errs.E(transactOp, errs.Invalid, "a bucket setting needs a name")
	}
	if err := d.validate(transactOp); err != nil {
		return err
	}
	if feature := bucket.DeclarationOf(name).Requires; value != nil && !tx.base.Supports(feature) {
		return feature.NotFinalized(transactOp, errs.Precondition)
	}
	current, err := tx.Bucket(id)
	if err != nil {
		return err
	}

	value = bytes.Clone(value)
	changed, err := tx.base.withSetting(current, name, value)
	if err != nil {
		return err
	}
	tx.buckets[id] = changed
	tx.write(d.Collection, d.Key, value)
	return nil
}

// SetsBucketConfig reports whether the transaction sets or removes the named setting of any bucket.
func (tx *Transaction) SetsBucketConfig(name string) bool {
	for id := range tx.buckets {
		step := tx.documents[string(documentName(bucketCollection, configurationKey(id, name)))]
		if step.action != checkAction {
			return true
		}
	}
	return false
}

// checkWritable returns an error unless a transaction may write d directly.
func checkWritable(d Document) error {
	if d.Collection == bucketCollection {
		return errs.E(transactOp, errs.Invalid, fmt.Sprintf("the collection %q is reserved for bucket settings", d.Collection))
	}
	return d.validate(transactOp)
}

// step returns the step for a document. If there is none yet, it adds one that checks the revision.
func (tx *Transaction) step(collection, key string) documentStep {
	name := string(documentName(collection, key))
	step, exists := tx.documents[name]
	if !exists {
		current, _ := tx.base.Document(collection, key)
		step.Document = Document{Collection: collection, Key: key, Revision: current.Revision}
		tx.documents[name] = step
	}
	return step
}

// write records the new value of a document, or its removal if value is nil.
func (tx *Transaction) write(collection, key string, value []byte) Document {
	step := tx.step(collection, key)
	step.Value = value
	step.action = putAction
	if value == nil {
		step.action = deleteAction
	}
	tx.documents[string(documentName(collection, key))] = step
	return step.Document
}

// result returns the conditions and the values that the command carries.
func (tx *Transaction) result() transaction {
	var result transaction
	for _, name := range sortedKeys(tx.documents) {
		result.documents = append(result.documents, tx.documents[name])
	}
	for _, id := range sortedKeys(tx.buckets) {
		before := tx.base.bucketByID(id)
		after := tx.buckets[id]
		result.buckets = append(result.buckets, bucketStep{
			id:          id,
			revision:    bucketRevision(before),
			startsEpoch: after.Epoch != before.Epoch,
			enablesLock: after.ObjectLock && !before.ObjectLock,
		})
	}
	return result
}

// growth returns the bytes that the transaction adds to an account's usage.
func (tx *Transaction) growth() (growth int64) {
	for id, b := range tx.buckets {
		growth += bucketUsage(b).minus(bucketUsage(tx.base.bucketByID(id))).Bytes
	}
	for _, step := range tx.documents {
		if step.action == checkAction || step.Collection == bucketCollection {
			continue
		}
		if old, exists := tx.base.Document(step.Collection, step.Key); exists {
			growth -= int64(old.size())
		}
		if step.action == putAction {
			growth += int64(step.size())
		}
	}
	return growth
}
