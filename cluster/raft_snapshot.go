package cluster

import (
	"encoding/binary"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/ostraka/ostraka/metadata"
)

// This file stores the documents of a voter's snapshots incrementally. A snapshot writes only the
// documents that changed since the previous snapshot.
//
// Each row is keyed by a document name and a log index. A row that holds a version of a document
// uses that version's revision as the index. A row that records a deletion is empty, and uses the
// index of the first snapshot without the document. To read a document from a snapshot, take the
// row with the highest index that is not above the snapshot's index.

// snapshotBody is an in-memory snapshot: the encoded base state and its documents.
type snapshotBody struct {
	base []byte
	docs documents
}

// whole returns the snapshot in the wire format of a state.
func (s snapshotBody) whole() []byte { return s.docs.append(s.base[:len(s.base):len(s.base)]) }

// splitState separates the documents from a state in wire format. It leaves unparsable input
// unchanged, so that the error is reported when the snapshot is restored.
func splitState(b []byte) snapshotBody {
	s := snapshotBody{docs: noDocuments()}
	var docs []*Document
	for rest := b; len(rest) > 0; {
		num, typ, head := protowire.ConsumeTag(rest)
		n := protowire.ConsumeFieldValue(num, typ, rest[max(head, 0):])
		if head < 0 || n < 0 {
			return snapshotBody{b, noDocuments()}
		}
		if num == fieldDocument && typ == protowire.BytesType {
			v, _ := protowire.ConsumeBytes(rest[head:])
			d, err := decodeDocument(v, new(Document))
			if err != nil {
				return snapshotBody{b, noDocuments()}
			}
			docs = append(docs, d)
		} else {
			s.base = append(s.base, rest[:head+n]...)
		}
		rest = rest[head+n:]
	}
	s.docs = s.docs.with(docs...)
	return s
}

func versionKey(name []byte, index uint64) []byte {
	return binary.BigEndian.AppendUint64(rowKey(rowVersion, name...), index)
}

func setVersion(b *metadata.Batch, name []byte, d *Document) {
	k := versionKey(name, d.Revision)
	b.Set(k, withSum(k, appendDocument(nil, d)))
}

// writeAllDocuments replaces all document rows with those of a single snapshot.
func writeAllDocuments(b *metadata.Batch, docs documents) {
	b.DeleteRange(rowKey(rowVersion), rowKey(rowVersion+1))
	docs.changed(noDocuments(), func(name []byte, _, is *Document) { setVersion(b, name, is) })
}

// nextDocuments adds to b the rows for a snapshot at index, writing only the differences from the
// previous snapshot. If the new snapshot does not descend from the previous one, it returns false
// and b must be discarded.
func nextDocuments(b *metadata.Batch, previous documents, previousIndex uint64, docs documents, index uint64) bool {
	ok := previousIndex < index
	docs.changed(previous, func(name []byte, _, is *Document) {
		if is == nil {
			k := versionKey(name, index)
			b.Set(k, withSum(k, nil))
			return
		}
		ok = ok && is.Revision > previousIndex && is.Revision <= index
		setVersion(b, name, is)
	})
	return ok
}

// dropDocuments removes the rows that only the oldest snapshot uses. The last two arguments
// describe the second oldest snapshot.
func dropDocuments(b *metadata.Batch, oldest, next documents, nextIndex uint64) {
	next.changed(oldest, func(name []byte, was, is *Document) {
		if was != nil {
			b.Delete(versionKey(name, was.Revision))
		}
		if is == nil {
			b.Delete(versionKey(name, nextIndex))
		}
	})
}

// readDocuments reads the documents of the snapshots at the given indexes.
func readDocuments(kv metadata.KV, indexes []uint64) ([]documents, error) {
	type version struct {
		at uint64
		d  *Document // nil if it was deleted
	}
	// newest[i] maps each document name to the row that snapshot i uses.
	newest := make([]map[string]version, len(indexes))
	for i := range newest {
		newest[i] = map[string]version{}
	}
	var names []string // in row order, which is the cheapest insertion order for the tree
	err := each(kv, rowVersion, func(rest, v []byte) error {
		if len(rest) < 8 {
			return errMalformed()
		}
		name, at := string(rest[:len(rest)-8]), binary.BigEndian.Uint64(rest[len(rest)-8:])
		var d *Document
		if len(v) > 0 {
			var err error
			if d, err = decodeDocument(v, namedDocument(rest[:len(rest)-8])); err != nil {
				return err
			}
		}
		names = append(names, name)
		for i, index := range indexes {
			if at <= index && at >= newest[i][name].at {
				newest[i][name] = version{at, d}
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	// Consecutive snapshots differ little, so each one is built from the one before.
	out := make([]documents, len(indexes))
	docs, before := noDocuments(), map[string]version{}
	for i := range indexes {
		var changed []*Document
		for _, name := range names {
			switch d := newest[i][name].d; {
			case d == before[name].d:
			case d == nil:
				docs = docs.without([]byte(name))
			default:
				changed = append(changed, d)
			}
		}
		docs, before = docs.with(changed...), newest[i]
		out[i] = docs
	}
	return out, nil
}

// countDocuments returns the document count recorded in an encoded base state.
func countDocuments(base []byte) (count uint64, err error) {
	return count, eachField(base, func(f field) (bool, error) {
		if f.num == fieldDocuments {
			count = f.u
		}
		return true, nil
	})
}
