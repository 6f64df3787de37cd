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
	"github.com/ostraka/ostraka/internal/upgrade"
)

// Size and count limits for documents. If the cluster supports upgrade.AccountLimits, hardCapacity
// replaces the two limits on the total, MaxDocuments and MaxDocumentsBytes.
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
	return errs.E(op, errs.Precondition, "this feature requires a finalized cluster; upgrade all nodes, then run `ostraka admin cluster finalize`")
}

// PutDocument stores d if the current revision equals d.Revision (0 if the document must not
// exist), and returns d with its new revision. The error is of kind Stale if the revision differs,
// Precondition if the cluster is not finalized, and Invalid if a limit is exceeded. If ctx carries
// a Charge, the error can also be a *LimitError.
func (k *Control) PutDocument(ctx context.Context, d Document) (Document, error) {
	const op = "cluster.PutDocument"
	if err := d.check(op); err != nil {
		return Document{}, err
	}
	if d.Collection != bucketCollection {
		// For bucket documents, changeBucketConfig has already checked the account limits.
		growth := d.size()
		if old, ok := k.State().Document(d.Collection, d.Key); ok {
			growth -= old.size()
		}
		done, err := k.admitGrowth(ctx, Usage{Bytes: int64(growth)})
		if err != nil {
			return Document{}, err
		}
		defer done()
	}
	d.Value = append([]byte{}, d.Value...)
	result, err := k.changeDocument(ctx, op, &command{op: opPutDocument, collection: d.Collection, document: d.Key, epoch: d.Revision, value: d.Value})
	if err != nil {
		return Document{}, err
	}
	raw, _ := result.(encoded)
	revision, n := protowire.ConsumeVarint(raw)
	if n < 0 {
		return Document{}, errMalformed()
	}
	d.Revision = revision
	return d, nil
}

// DeleteDocument removes a document if it has the given revision. If the revision differs or the
// document does not exist, the error is of kind Stale.
func (k *Control) DeleteDocument(ctx context.Context, collection, key string, revision uint64) error {
	const op = "cluster.DeleteDocument"
	d := Document{Collection: collection, Key: key}
	if err := d.check(op); err != nil {
		return err
	}
	_, err := k.changeDocument(ctx, op, &command{op: opPutDocument, collection: collection, document: key, epoch: revision})
	return err
}

// changeDocument applies a document change, retrying if necessary. The state cannot distinguish a
// retry from another caller's change, so the change gets an ID even in a standalone process.
func (k *Control) changeDocument(ctx context.Context, op string, c *command) (any, error) {
	if !k.State().Supports(upgrade.Documents) {
		if err := k.Refresh(ctx); err != nil {
			return nil, errs.Wrap(op, err)
		}
		if !k.State().Supports(upgrade.Documents) {
			return nil, errNotFinalized(op)
		}
	}
	rand.Read(c.change[:]) //nolint:errcheck // never fails
	result, _, err := k.changeIdempotent(ctx, c)
	return result, err
}

func (d *Document) check(op string) error {
	if d.Collection == "" || len(d.Collection) > maxCollection || strings.Trim(d.Collection, "abcdefghijklmnopqrstuvwxyz0123456789-") != "" {
		return errs.E(op, errs.Invalid, fmt.Sprintf("a collection name must have 1 to %d lowercase letters, digits and hyphens", maxCollection))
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

// with returns s with documents added or replaced. One call for many documents is much cheaper than
// one call each, because it copies each node of the tree only once.
func (s documents) with(list ...*Document) documents {
	txn := s.tree.Txn()
	growth := map[string]int{} // by ledgerKey
	for _, d := range list {
		if was, existed := txn.Insert(documentName(d.Collection, d.Key), d); existed {
			growth[was.(*Document).ledgerKey()] -= was.(*Document).size()
		}
		growth[d.ledgerKey()] += d.size()
	}
	for key, bytes := range growth {
		s.bytes += bytes
		s.usage = s.usage.add(key, Usage{Bytes: int64(bytes)})
	}
	s.tree = txn.Commit()
	return s
}

func (s documents) without(name []byte) documents {
	tree, was, existed := s.tree.Delete(name)
	if existed {
		d := was.(*Document)
		s.bytes -= d.size()
		s.usage = s.usage.add(d.ledgerKey(), Usage{Bytes: -int64(d.size())})
	}
	s.tree = tree
	return s
}

// changed calls f for each document that differs between old and s, in name order, passing the old
// and the new document. The old one is nil if the document was added, and the new one is nil if it
// was removed.
func (s documents) changed(old documents, f func(name []byte, was, is *Document)) {
	a, b := old.tree.Root().Iterator(), s.tree.Root().Iterator()
	an, av, aok := a.Next()
	bn, bv, bok := b.Next()
	for aok || bok {
		order := bytes.Compare(an, bn)
		switch {
		case !bok || aok && order < 0:
			f(an, av.(*Document), nil)
			an, av, aok = a.Next()
		case !aok || order > 0:
			f(bn, nil, bv.(*Document))
			bn, bv, bok = b.Next()
		default:
			if was, is := av.(*Document), bv.(*Document); was != is && (was.Revision != is.Revision || !bytes.Equal(was.Value, is.Value)) {
				f(bn, was, is)
			}
			an, av, aok = a.Next()
			bn, bv, bok = b.Next()
		}
	}
}

// applyDocuments applies opPutDocument and opFinalize.
func (s *State) applyDocuments(next *State, c *command) (any, error) {
	const op = "cluster.apply"
	if c.op == opFinalize {
		next.Version = max(s.Version, c.version)
		return nil, nil
	}
	if !s.Supports(upgrade.Documents) {
		return nil, errNotFinalized(op)
	}
	d := &Document{Collection: c.collection, Key: c.document, Revision: next.Applied, Value: c.value}
	if err := d.check(op); err != nil {
		return nil, err
	}
	is, _ := s.Document(c.collection, c.document)
	switch {
	case is.Revision != c.epoch && is.Revision == 0:
		return nil, errs.E(op, errs.Stale, "the configuration entry was deleted by another request")
	case is.Revision != c.epoch:
		return nil, errs.E(op, errs.Stale, fmt.Sprintf("the configuration entry was modified concurrently: its revision is now %d, but the update expected %d", is.Revision, c.epoch))
	case c.value == nil && is.Revision == 0:
		return nil, errs.E(op, errs.Stale, "no such document")
	}
	var b *bucket.Bucket
	if c.collection == bucketCollection {
		var err error
		if b, err = s.configured(c.document, c.value); err != nil {
			return nil, err
		}
	}
	if c.value == nil {
		next.documents = s.documents.without(documentName(c.collection, c.document))
		if b != nil {
			next.put(b)
		}
		return nil, nil
	}
	all, capacity := s.documents.with(d), MaxDocumentsBytes
	if s.Supports(upgrade.AccountLimits) {
		capacity = hardCapacity
	}
	if all.tree.Len() > capacity/documentSlot && is.Revision == 0 {
		return nil, errs.E(op, errs.Invalid, fmt.Sprintf("the control plane has reached its limit of %d configuration entries", capacity/documentSlot))
	}
	if all.bytes > capacity && all.bytes > s.documents.bytes {
		return nil, errs.E(op, errs.Invalid, fmt.Sprintf("the control plane has reached its limit of %d MiB of configuration", capacity>>20))
	}
	next.documents = all
	if b != nil {
		next.put(b)
	}
	return encoded(protowire.AppendVarint(nil, d.Revision)), nil
}

// Fields of a finalized state, which older builds reject. fieldDocuments is written even if there
// are no documents.
const (
	fieldDocuments = 20 // number of documents
	fieldDocument  = 21 // one document; only in the wire format of a whole state
)

func (s documents) appendCount(b []byte) []byte {
	return fields.AppendAnyUint(b, fieldDocuments, uint64(s.tree.Len()))
}

func (s documents) append(b []byte) []byte {
	s.tree.Root().Walk(func(_ []byte, v any) bool {
		b = v.(*Document).append(b)
		return false
	})
	return b
}

// append encodes the document as a field of a state in wire format.
func (d *Document) append(b []byte) []byte {
	x := fields.AppendString(fields.AppendString(nil, 1, d.Collection), 2, d.Key)
	return fields.AppendBytes(b, fieldDocument, appendDocument(x, d))
}

// appendDocument encodes the value of a document's row. The row key holds the document's name.
func appendDocument(b []byte, d *Document) []byte {
	return fields.AppendBytes(fields.AppendUint(b, 3, d.Revision), 4, d.Value)
}

func decodeDocument(b []byte, d *Document) (*Document, error) {
	err := eachField(b, func(f field) (bool, error) {
		switch f.num {
		case 1:
			d.Collection = string(f.bytes)
		case 2:
			d.Key = string(f.bytes)
		case 3:
			d.Revision = f.u
		case 4:
			d.Value = bytes.Clone(f.bytes)
		default:
			return false, nil
		}
		return true, nil
	})
	if err == nil && (d.Revision == 0 || d.check("cluster.decode") != nil) {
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
