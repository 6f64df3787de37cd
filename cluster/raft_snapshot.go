package cluster

import (
	"encoding/binary"
	"slices"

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

// encode returns the snapshot in the wire format of a state.
func (s snapshotBody) encode() []byte { return s.docs.append(slices.Clip(s.base)) }

// splitState separates the documents from a state in wire format. It leaves unparsable input
// unchanged, so that the error is reported when the snapshot is restored.
func splitState(b []byte) snapshotBody {
	unparsable := snapshotBody{base: b, docs: noDocuments()}
	var base []byte
	var docs []*Document
	for rest := b; len(rest) > 0; {
		number, wireType, tagSize := protowire.ConsumeTag(rest)
		if tagSize < 0 {
			return unparsable
		}
		valueSize := protowire.ConsumeFieldValue(number, wireType, rest[tagSize:])
		if valueSize < 0 {
			return unparsable
		}

		if number == fieldDocument && wireType == protowire.BytesType {
			value, _ := protowire.ConsumeBytes(rest[tagSize:])
			d, err := decodeDocument(value, new(Document))
			if err != nil {
				return unparsable
			}
			docs = append(docs, d)
		} else {
			base = append(base, rest[:tagSize+valueSize]...)
		}
		rest = rest[tagSize+valueSize:]
	}
	return snapshotBody{base: base, docs: noDocuments().with(docs...)}
}

// versionKey returns the key of the row for a document at a log index.
func versionKey(name []byte, index uint64) []byte {
	return binary.BigEndian.AppendUint64(rowKey(rowVersion, name...), index)
}

// setVersion adds to batch the row for the revision that d has.
func setVersion(batch *metadata.Batch, name []byte, d *Document) {
	setRow(batch, versionKey(name, d.Revision), appendDocument(nil, d))
}

// writeAllDocuments replaces all document rows with those of a single snapshot.
func writeAllDocuments(batch *metadata.Batch, docs documents) {
	batch.DeleteRange(rowKey(rowVersion), rowKey(rowVersion+1))
	docs.diff(noDocuments(), func(name []byte, _, doc *Document) { setVersion(batch, name, doc) })
}

// writeChangedDocuments adds to batch the rows for a snapshot at index, writing only the
// differences from the previous snapshot. If the new snapshot does not descend from the previous
// one, it returns false and batch must be discarded.
func writeChangedDocuments(batch *metadata.Batch, previous documents, previousIndex uint64,
	docs documents, index uint64) bool {
	descends := previousIndex < index
	docs.diff(previous, func(name []byte, _, doc *Document) {
		if doc == nil {
			setRow(batch, versionKey(name, index), nil)
			return
		}
		isBetweenSnapshots := doc.Revision > previousIndex && doc.Revision <= index
		descends = descends && isBetweenSnapshots
		setVersion(batch, name, doc)
	})
	return descends
}

// dropDocuments removes the rows that only the oldest snapshot uses. next and nextIndex
// describe the second oldest snapshot.
func dropDocuments(batch *metadata.Batch, oldest, next documents, nextIndex uint64) {
	next.diff(oldest, func(name []byte, before, after *Document) {
		if before != nil {
			batch.Delete(versionKey(name, before.Revision))
		}
		if after == nil {
			batch.Delete(versionKey(name, nextIndex))
		}
	})
}

// readDocuments reads the documents of the snapshots at the given indexes.
func readDocuments(kv metadata.KV, indexes []uint64) ([]documents, error) {
	type version struct {
		index uint64
		doc   *Document // nil if it was deleted
	}
	// newest[i] maps each document name to the row that snapshot i uses.
	newest := make([]map[string]version, len(indexes))
	for i := range newest {
		newest[i] = map[string]version{}
	}

	var names []string // in row order, which is the cheapest insertion order for the tree
	err := eachRow(kv, rowVersion, func(key, value []byte) error {
		if len(key) < 8 {
			return errMalformed()
		}
		nameSize := len(key) - 8
		name := string(key[:nameSize])
		rowIndex := binary.BigEndian.Uint64(key[nameSize:])
		var d *Document
		if len(value) > 0 {
			var err error
			if d, err = decodeDocument(value, namedDocument(key[:nameSize])); err != nil {
				return err
			}
		}
		names = append(names, name)
		for i, index := range indexes {
			if rowIndex <= index && rowIndex >= newest[i][name].index {
				newest[i][name] = version{index: rowIndex, doc: d}
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}

	// Consecutive snapshots differ little, so each one is built from the one before.
	out := make([]documents, len(indexes))
	docs := noDocuments()
	before := map[string]version{}
	for i := range indexes {
		var changed []*Document
		for _, name := range names {
			d := newest[i][name].doc
			switch {
			case d == before[name].doc: // The document is unchanged.
			case d == nil:
				docs = docs.without([]byte(name))
			default:
				changed = append(changed, d)
			}
		}
		docs = docs.with(changed...)
		before = newest[i]
		out[i] = docs
	}
	return out, nil
}

// countDocuments returns the document count recorded in an encoded base state.
func countDocuments(base []byte) (count uint64, err error) {
	err = eachField(base, func(f field) (bool, error) {
		if f.num == fieldDocuments {
			count = f.integer
		}
		return true, nil
	})
	return count, err
}
