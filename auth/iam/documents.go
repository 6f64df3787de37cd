package iam

import (
	"context"
	"encoding/json"
	"iter"
	"sync"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/internal/errs"
)

// Documents is the control plane's document storage.
type Documents interface {
	// Snapshot returns a consistent view of all documents.
	Snapshot() Snapshot
	// Refresh makes Snapshot reflect every change that was acknowledged before the call.
	Refresh(ctx context.Context) error
	// PutDocument and DeleteDocument behave as in cluster.Control.
	PutDocument(ctx context.Context, d cluster.Document) (cluster.Document, error)
	DeleteDocument(ctx context.Context, collection, key string, revision uint64) error
}

// Snapshot is a point-in-time view of all documents. *cluster.State implements it.
type Snapshot interface {
	Document(collection, key string) (cluster.Document, bool)
	Documents(collection string) iter.Seq[cluster.Document]
	// DocumentsMark returns a value that changes whenever any document changes.
	DocumentsMark() any
}

// documentsFrom returns the documents of a collection whose keys are not less than key. If the
// snapshot supports seeking, as *cluster.State does, the earlier documents are not scanned.
func documentsFrom(from docstore.Reader, collection, key string) iter.Seq[cluster.Document] {
	if s, ok := from.(interface {
		DocumentsFrom(collection, from string) iter.Seq[cluster.Document]
	}); ok {
		return s.DocumentsFrom(collection, key)
	}
	return func(yield func(cluster.Document) bool) {
		for d := range from.Documents(collection) {
			if d.Key >= key && !yield(d) {
				return
			}
		}
	}
}

// compiler is implemented by document types that need preparation after decoding.
type compiler interface{ compile() }

// parsed caches decoded documents, so that requests do not parse them again.
type parsed struct{ kept sync.Map } // documentName → *parsedDocument

type documentName struct{ collection, key string }

type parsedDocument struct {
	revision uint64
	value    any
}

// read returns a document as a T, with its revision. It returns a Corrupt error if the document
// cannot be parsed.
func read[T any](s *Store, from Snapshot, collection, key string) (*T, uint64, error) {
	d, ok := from.Document(collection, key)
	name := documentName{collection, key}
	if !ok {
		s.parsed.kept.Delete(name)
		return nil, 0, errs.E("iam", errs.NotFound, "the IAM document was not found in the collection "+collection)
	}
	if p, ok := s.parsed.kept.Load(name); ok && p.(*parsedDocument).revision == d.Revision {
		return p.(*parsedDocument).value.(*T), d.Revision, nil
	}
	v, err := decode[T](d.Value)
	if err != nil {
		return nil, d.Revision, err
	}
	s.parsed.kept.Store(name, &parsedDocument{d.Revision, v})
	return v, d.Revision, nil
}

func decode[T any](raw []byte) (*T, error) {
	v := new(T)
	if err := json.Unmarshal(raw, v); err != nil {
		return nil, &errs.Error{Op: "iam", Kind: errs.Corrupt, Msg: "cannot parse a stored IAM document", Err: err}
	}
	if c, ok := any(v).(compiler); ok {
		c.compile()
	}
	return v, nil
}

// put stores v, replacing the document with the given revision, or creating one if revision is 0.
// It returns v decoded from the stored JSON, as later reads will see it.
func put[T any](ctx context.Context, s *Store, collection, key string, revision uint64, v *T) (*T, error) {
	raw, err := json.Marshal(v)
	if err != nil {
		return nil, errs.As("iam", errs.Internal, err)
	}
	if _, err := s.docs.PutDocument(ctx, cluster.Document{Collection: collection, Key: key, Revision: revision, Value: raw}); err != nil {
		return nil, err
	}
	return decode[T](raw)
}
