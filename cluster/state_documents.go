package cluster

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"iter"
	"strings"
	"unicode/utf8"

	iradix "github.com/hashicorp/go-immutable-radix"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
)

// Size and count limits for documents. The limits on the total are the basis of the
// capacities in state_limits.go.
const (
	MaxDocument       = 1 << 20 // bytes of a value
	MaxDocuments      = 1 << 20 // across all collections
	MaxDocumentsBytes = 256 << 20
	maxCollection     = 64   // bytes
	maxDocumentKey    = 1024 // bytes
)

// Document is a small piece of configuration owned by one feature, such as a user, a policy or a
// job. It is replaced as a whole, by compare-and-swap on its revision.
type Document struct {
	Collection string // lower-case letters, digits and hyphens, at most 64
	Key        string // UTF-8 without zero bytes, 1 to 1024 bytes
	// Revision changes with every write and never repeats, even if the document is deleted and
	// recreated. Zero means that the document does not exist.
	Revision uint64
	Value    []byte // at most MaxDocument; read only
}

// Document returns the document with the given collection and key, and whether it exists.
func (s *State) Document(collection, key string) (Document, bool) {
	v, ok := s.documents.tree.Get(documentName(collection, key))
	if !ok {
		return Document{}, false
	}
	return *v.(*Document), true
}

// Documents returns the documents of a collection, sorted by key.
func (s *State) Documents(collection string) iter.Seq[Document] {
	return func(yield func(Document) bool) {
		s.documents.tree.Root().WalkPrefix(documentName(collection, ""), func(_ []byte, v any) bool {
			return !yield(*v.(*Document))
		})
	}
}

// DocumentsFrom is like Documents, but skips the keys that sort before the given key.
func (s *State) DocumentsFrom(collection, from string) iter.Seq[Document] {
	return func(yield func(Document) bool) {
		it := s.documents.tree.Root().Iterator()
		it.SeekLowerBound(documentName(collection, from))
		for {
			_, v, ok := it.Next()
			if !ok || v.(*Document).Collection != collection || !yield(*v.(*Document)) {
				return
			}
		}
	}
}

// DocumentsMark returns a comparable value that changes whenever any document changes. Use it to
// invalidate caches derived from documents.
func (s *State) DocumentsMark() any { return s.documents.tree }

// errNotFinalized returns the error for a change that an older member might not support.
func errNotFinalized(op string) error {
	return errs.E(op, errs.Precondition,
		"this feature requires a finalized cluster; upgrade all nodes, then run `ostraka admin cluster finalize`")
}

// PutDocument stores d if the current revision equals d.Revision (0 if the document must not
// exist), and returns d with its new revision. The error is of kind Stale if the revision differs,
// Precondition if the cluster is not finalized, and Invalid if a limit is exceeded. If ctx carries
// a Charge, the error can also be a *LimitError.
func (c *Control) PutDocument(ctx context.Context, d Document) (Document, error) {
	const op = "cluster.PutDocument"
	if err := d.validate(op); err != nil {
		return Document{}, err
	}
	if d.Collection != bucketCollection {
		// For bucket documents, tryChangeBucketConfig has already checked the account limits.
		growth := d.size()
		if old, ok := c.State().Document(d.Collection, d.Key); ok {
			growth -= old.size()
		}
		done, err := c.admitGrowth(ctx, Usage{Bytes: int64(growth)})
		if err != nil {
			return Document{}, err
		}
		defer done()
	}

	d.Value = append([]byte{}, d.Value...)
	cmd := &command{op: opPutDocument, collection: d.Collection, document: d.Key, epoch: d.Revision, value: d.Value}
	revision, err := numberOf(c.submitDocumentChange(ctx, op, cmd))
	if err != nil {
		return Document{}, err
	}
	d.Revision = revision
	return d, nil
}

// DeleteDocument removes a document if it has the given revision. If the revision differs or the
// document does not exist, the error is of kind Stale.
func (c *Control) DeleteDocument(ctx context.Context, collection, key string, revision uint64) error {
	const op = "cluster.DeleteDocument"
	d := Document{Collection: collection, Key: key}
	if err := d.validate(op); err != nil {
		return err
	}
	_, err := c.submitDocumentChange(ctx, op, &command{
		op:         opPutDocument,
		collection: collection,
		document:   key,
		epoch:      revision,
	})
	return err
}

// submitDocumentChange applies a document change, retrying if necessary. The state cannot
// distinguish a retry from another caller's change, so the change gets an ID even in a standalone
// process.
func (c *Control) submitDocumentChange(ctx context.Context, op string, cmd *command) (any, error) {
	if c.State().AtVersionZero() {
		if err := c.Refresh(ctx); err != nil {
			return nil, errs.Wrap(op, err)
		}
		if c.State().AtVersionZero() {
			return nil, errNotFinalized(op)
		}
	}
	rand.Read(cmd.changeID[:])
	result, _, err := c.submitIdempotent(ctx, cmd)
	return result, err
}

// validate returns an error of kind Invalid if the name or the size of d is not allowed.
func (d *Document) validate(op string) error {
	const collectionCharacters = "abcdefghijklmnopqrstuvwxyz0123456789-"
	hasOtherCharacters := strings.Trim(d.Collection, collectionCharacters) != ""
	if d.Collection == "" || len(d.Collection) > maxCollection || hasOtherCharacters {
		return errs.E(op, errs.Invalid,
			fmt.Sprintf("a collection name must have 1 to %d lowercase letters, digits and hyphens", maxCollection))
	}
	if d.Key == "" || len(d.Key) > maxDocumentKey || !utf8.ValidString(d.Key) || strings.Contains(d.Key, "\x00") {
		return errs.E(op, errs.Invalid, fmt.Sprintf("a document key must be 1 to %d bytes of UTF-8", maxDocumentKey))
	}
	if len(d.Value) > MaxDocument {
		return errs.E(op, errs.Invalid, fmt.Sprintf("a document must not exceed %d KiB", MaxDocument>>10))
	}
	return nil
}

// documents is the immutable set of documents in a State.
type documents struct {
	tree  *iradix.Tree // documentName → *Document; unchanged nodes are shared between states
	bytes int          // total size of all keys and values
	usage ledger       // the same bytes, by ledgerKey
}

func noDocuments() documents { return documents{tree: iradix.New()} }

// documentName returns a document's key in the tree.
func documentName(collection, key string) []byte { return []byte(collection + "\x00" + key) }

func (d *Document) size() int { return len(d.Collection) + len(d.Key) + len(d.Value) }

// with returns docs with documents added or replaced. One call for many documents is much cheaper
// than one call each, because it copies each node of the tree only once.
func (docs documents) with(list ...*Document) documents {
	txn := docs.tree.Txn()
	growth := map[string]int{} // by ledgerKey
	for _, d := range list {
		if old, existed := txn.Insert(documentName(d.Collection, d.Key), d); existed {
			growth[old.(*Document).ledgerKey()] -= old.(*Document).size()
		}
		growth[d.ledgerKey()] += d.size()
	}
	for key, delta := range growth {
		docs.bytes += delta
		docs.usage = docs.usage.add(key, Usage{Bytes: int64(delta)})
	}
	docs.tree = txn.Commit()
	return docs
}

// without returns docs with the named document removed.
func (docs documents) without(name []byte) documents {
	tree, old, existed := docs.tree.Delete(name)
	if existed {
		d := old.(*Document)
		docs.bytes -= d.size()
		docs.usage = docs.usage.add(d.ledgerKey(), Usage{Bytes: -int64(d.size())})
	}
	docs.tree = tree
	return docs
}

// diff calls visit for each document that differs between old and docs, in name order. before is
// nil if the document was added, and after is nil if it was removed.
func (docs documents) diff(old documents, visit func(name []byte, before, after *Document)) {
	oldDocs := old.tree.Root().Iterator()
	newDocs := docs.tree.Root().Iterator()
	oldName, oldValue, hasOld := oldDocs.Next()
	newName, newValue, hasNew := newDocs.Next()
	for hasOld || hasNew {
		order := bytes.Compare(oldName, newName)
		switch {
		case !hasNew || (hasOld && order < 0):
			visit(oldName, oldValue.(*Document), nil)
			oldName, oldValue, hasOld = oldDocs.Next()
		case !hasOld || order > 0:
			visit(newName, nil, newValue.(*Document))
			newName, newValue, hasNew = newDocs.Next()
		default:
			before := oldValue.(*Document)
			after := newValue.(*Document)
			if before != after && (before.Revision != after.Revision || !bytes.Equal(before.Value, after.Value)) {
				visit(newName, before, after)
			}
			oldName, oldValue, hasOld = oldDocs.Next()
			newName, newValue, hasNew = newDocs.Next()
		}
	}
}

// applyDocuments applies opPutDocument and opFinalize.
func (s *State) applyDocuments(next *State, cmd *command) (any, error) {
	const op = "cluster.apply"
	if cmd.op == opFinalize {
		next.Version = max(s.Version, cmd.version)
		return nil, nil
	}
	d := &Document{Collection: cmd.collection, Key: cmd.document, Revision: next.Applied, Value: cmd.value}
	if err := d.validate(op); err != nil {
		return nil, err
	}
	current, _ := s.Document(cmd.collection, cmd.document)
	switch {
	case current.Revision != cmd.epoch && current.Revision == 0:
		return nil, errs.E(op, errs.Stale, "the configuration entry was deleted by another request")
	case current.Revision != cmd.epoch:
		return nil, errs.E(op, errs.Stale, fmt.Sprintf("the configuration entry was modified concurrently: "+
			"its revision is now %d, but the update expected %d", current.Revision, cmd.epoch))
	case cmd.value == nil && current.Revision == 0:
		return nil, errs.E(op, errs.Stale, "no such document")
	}

	var b *bucket.Bucket // the changed bucket, if the document configures one
	if cmd.collection == bucketCollection {
		var err error
		if b, err = s.withConfigDocument(cmd.document, cmd.value); err != nil {
			return nil, err
		}
	}
	if cmd.value == nil {
		next.documents = s.documents.without(documentName(cmd.collection, cmd.document))
		if b != nil {
			next.putBucket(b)
		}
		return nil, nil
	}

	updated := s.documents.with(d)
	if err := s.checkCapacity(updated); err != nil {
		return nil, err
	}
	next.documents = updated
	if b != nil {
		next.putBucket(b)
	}
	return encodedResult(protowire.AppendVarint(nil, d.Revision)), nil
}

// checkCapacity rejects a change that would grow the documents of s beyond their capacity.
func (s *State) checkCapacity(updated documents) error {
	capacity := hardCapacity
	if s.follows(lowerCapacity) {
		capacity = MaxDocumentsBytes
	}
	maxCount := capacity / documentSlot
	if updated.tree.Len() > maxCount && updated.tree.Len() > s.documents.tree.Len() {
		return errRejected(errs.Invalid, fmt.Sprintf("the control plane has reached its limit of %d configuration entries", maxCount))
	}
	if updated.bytes > capacity && updated.bytes > s.documents.bytes {
		return errRejected(errs.Invalid, fmt.Sprintf("the control plane has reached its limit of %d MiB of configuration", capacity>>20))
	}
	return nil
}

// Fields of a finalized state, which older builds reject. fieldDocuments is written even if there
// are no documents.
const (
	fieldDocuments = 20 // number of documents
	fieldDocument  = 21 // one document; only in the wire format of a whole state
)

func (docs documents) appendCount(b []byte) []byte {
	return fields.AppendAnyUint(b, fieldDocuments, uint64(docs.tree.Len()))
}

func (docs documents) append(b []byte) []byte {
	docs.tree.Root().Walk(func(_ []byte, v any) bool {
		b = v.(*Document).append(b)
		return false
	})
	return b
}

// append encodes the document as a field of a state in wire format.
func (d *Document) append(b []byte) []byte {
	entry := fields.AppendString(nil, 1, d.Collection)
	entry = fields.AppendString(entry, 2, d.Key)
	entry = appendDocument(entry, d)
	return fields.AppendBytes(b, fieldDocument, entry)
}

// appendDocument encodes the value of a document's row. The row key holds the document's name.
func appendDocument(b []byte, d *Document) []byte {
	b = fields.AppendUint(b, 3, d.Revision)
	return fields.AppendBytes(b, 4, d.Value)
}

// decodeDocument decodes b into d, which already has its name if b comes from a row.
func decodeDocument(b []byte, d *Document) (*Document, error) {
	err := eachField(b, func(f field) (bool, error) {
		switch f.num {
		case 1:
			d.Collection = string(f.bytes)
		case 2:
			d.Key = string(f.bytes)
		case 3:
			d.Revision = f.integer
		case 4:
			d.Value = bytes.Clone(f.bytes)
		default:
			return false, nil
		}
		return true, nil
	})
	if err == nil && (d.Revision == 0 || d.validate("cluster.decode") != nil) {
		err = errMalformed()
	}

	if d.Value == nil {
		d.Value = []byte{}
	}
	return d, err
}

// namedDocument returns a Document with only the collection and key from a row key.
func namedDocument(name []byte) *Document {
	collection, key, _ := strings.Cut(string(name), "\x00")
	return &Document{Collection: collection, Key: key}
}
