package cluster

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
)

// This file applies and encodes opTransaction: "if these revisions still hold, write these values".
// The command carries its result, so applying it needs no knowledge of any document's meaning. Add no
// such knowledge here, or a later release would replay the command differently.

// Limits of one transaction. Only the proposer checks them.
const (
	maxTransactionSteps = 1024
	maxTransactionBytes = 4 << 20
)

// transaction is the content of opTransaction.
type transaction struct {
	documents []documentStep
	buckets   []bucketStep
}

// documentAction is the effect of a documentStep. The numbers are stored.
type documentAction uint8

const (
	checkAction  documentAction = 0 // no effect
	putAction    documentAction = 1
	deleteAction documentAction = 2
)

// documentStep is a condition on one document, and its change. Revision is the expected revision,
// which is 0 if the document must not exist.
type documentStep struct {
	Document
	action documentAction
}

// bucketStep is a condition on one bucket, and the change of its record. The changes of its settings
// are documentSteps in bucketCollection.
type bucketStep struct {
	id          uint64
	revision    [sha256.Size]byte // the expected bucketRevision
	startsEpoch bool
	enablesLock bool
}

// bucketRevision stands in for the revision of a bucket, which has none. It covers every mutable
// field and all settings. Log entries contain it, so its definition must not change.
func bucketRevision(b *bucket.Bucket) [sha256.Size]byte {
	hash := sha256.New()
	fmt.Fprintf(hash, "%d %d %t %t\n", b.Epoch, uint8(b.Versioning), b.Deleting, b.ObjectLock)
	settings := b.Config.Documents()
	for _, name := range sortedKeys(settings) {
		for _, part := range [][]byte{[]byte(name), settings[name]} {
			hash.Write(binary.BigEndian.AppendUint64(nil, uint64(len(part))))
			hash.Write(part)
		}
	}
	return [sha256.Size]byte(hash.Sum(nil))
}

// applyTransaction applies opTransaction. If it fails, next is unchanged.
func (s *State) applyTransaction(next *State, t *transaction) error {
	conflict := errRejected(errs.Stale, "another request changed the configuration at the same time; try again")
	buckets := map[uint64]*bucket.Bucket{}
	for _, step := range t.buckets {
		b, exists := s.BucketByID(step.id)
		if !exists || bucketRevision(&b) != step.revision {
			return conflict
		}
		if step.startsEpoch {
			b.Epoch++
		}
		b.ObjectLock = b.ObjectLock || step.enablesLock
		buckets[step.id] = &b
	}

	updated := s.documents
	for _, step := range t.documents {
		if current, _ := s.Document(step.Collection, step.Key); current.Revision != step.Revision {
			return conflict
		}
		if step.action == checkAction {
			continue
		}
		d := &Document{Collection: step.Collection, Key: step.Key, Revision: next.Applied, Value: step.Value}
		if err := d.validate("cluster.apply"); err != nil {
			return err
		}
		if step.action == putAction {
			updated = updated.with(d)
		} else {
			updated = updated.without(documentName(d.Collection, d.Key))
		}

		if d.Collection == bucketCollection {
			id, name, ok := parseConfigurationKey(d.Key)
			if !ok || buckets[id] == nil {
				return errRejected(errs.Invalid, "a transaction changes a setting without a condition on its bucket")
			}
			buckets[id].Config = buckets[id].Config.With(name, d.Value) // This also replaces an inline setting.
		}
	}
	if err := s.checkCapacity(updated); err != nil {
		return err
	}

	next.documents = updated
	for _, step := range t.buckets {
		next.putBucket(buckets[step.id])
	}
	return nil
}

// writesAny reports whether t writes or deletes a document in a matching collection.
func (t *transaction) writesAny(matches func(collection string) bool) bool {
	return slices.ContainsFunc(t.documents, func(step documentStep) bool {
		return step.action != checkAction && matches(step.Collection)
	})
}

// checkSize returns an error of kind Invalid if t exceeds the limits of one transaction.
func (t *transaction) checkSize() error {
	size := 0
	for _, step := range t.documents {
		size += step.size()
	}
	if len(t.documents)+len(t.buckets) > maxTransactionSteps || size > maxTransactionBytes {
		return errs.E(transactOp, errs.Invalid, fmt.Sprintf("one atomic change can involve at most %d configuration entries and %d MiB",
			maxTransactionSteps, maxTransactionBytes>>20))
	}
	return nil
}

// redact removes the secret values from t, whose result is the state s. It returns false if t has
// values and was rejected.
func (t *transaction) redact(s *State) bool {
	for i := range t.documents {
		step := &t.documents[i]
		if step.action != putAction {
			continue
		}
		if d, _ := s.Document(step.Collection, step.Key); d.Revision != s.Applied {
			return false
		}
		if strings.HasPrefix(step.Collection, SecretCollection) {
			step.Value = []byte{}
		}
	}
	return true
}

// The fields of a command that contain a transaction. Both are repeated.
const (
	fieldDocumentStep = 24
	fieldBucketStep   = 25
)

func (t *transaction) append(b []byte) []byte {
	for _, step := range t.documents {
		entry := fields.AppendString(nil, 1, step.Collection)
		entry = fields.AppendString(entry, 2, step.Key)
		entry = appendDocument(entry, &step.Document)
		entry = fields.AppendUint(entry, 5, uint64(step.action))
		b = fields.AppendAnyBytes(b, fieldDocumentStep, entry)
	}
	for _, step := range t.buckets {
		entry := fields.AppendUint(nil, 1, step.id)
		entry = fields.AppendBytes(entry, 2, step.revision[:])
		entry = fields.AppendBool(entry, 3, step.startsEpoch)
		entry = fields.AppendBool(entry, 4, step.enablesLock)
		b = fields.AppendBytes(b, fieldBucketStep, entry)
	}
	return b
}

func decodeDocumentStep(b []byte) (step documentStep, err error) {
	err = eachField(b, func(f field) (known bool, err error) {
		switch f.num {
		case 1:
			step.Collection = string(f.bytes)
		case 2:
			step.Key = string(f.bytes)
		case 3:
			step.Revision = f.integer
		case 4:
			step.Value = bytes.Clone(f.bytes)
		case 5:
			step.action = documentAction(f.integer)
			if f.integer > uint64(deleteAction) {
				err = errMalformed()
			}
		default:
			return false, nil
		}
		return true, err
	})

	switch {
	case step.action != putAction && step.Value != nil:
		return step, errMalformed()
	case step.action == putAction && step.Value == nil:
		step.Value = []byte{}
	}
	return step, err
}

func decodeBucketStep(b []byte) (step bucketStep, err error) {
	err = eachField(b, func(f field) (known bool, err error) {
		switch f.num {
		case 1:
			step.id = f.integer
		case 2:
			err = decodeFixed(step.revision[:], f.bytes)
		case 3:
			step.startsEpoch = f.integer != 0
		case 4:
			step.enablesLock = f.integer != 0
		default:
			return false, nil
		}
		return true, err
	})
	return step, err
}
