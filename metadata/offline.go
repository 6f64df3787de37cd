package metadata

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/ostraka/ostraka/internal/errs"
)

// This file reads records directly from a metadata database, without an Acceptor. It never writes.
// The results show what one drive has stored, which is not necessarily what was committed.

// StoredCeiling returns the promise ceiling that is stored in kv, or 0 if there is none.
func StoredCeiling(kv KV) (uint64, error) {
	key := ceilingKey()
	value, err := kv.Get(key)
	if err != nil || value == nil {
		return 0, err
	}
	b, err := openValue(key, value)
	if err != nil {
		return 0, err
	}
	h, n := binary.Uvarint(b)
	if n <= 0 {
		return 0, errs.E("metadata.StoredCeiling", errs.Corrupt, "the metadata database has a damaged write sequence counter")
	}
	return h, nil
}

// StoredRow returns the row of a register with its undo record, or nil if kv has none.
func StoredRow(kv KV, a *Address) (*Row, error) {
	key := headKey(a)
	value, err := kv.Get(key)
	if err != nil || value == nil {
		return nil, err
	}
	return decodeRow(key, value)
}

// StoredVersion returns the newest version row of a register whose Seq is less than below, or nil
// if there is none.
func StoredVersion(kv KV, a *Address, below uint64) (_ *Version, err error) {
	it, err := kv.NewIter(versionSpan(a, below))
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, it.Err(), it.Close()) }()
	if !it.First() {
		return nil, nil
	}
	v, err := decodeVersion(it.Key(), bytes.Clone(it.Value()))
	return &v, err
}

// RowMerger iterates over the object records of several databases in key order. If a part of one
// database is unreadable, it reports that for the affected keys and continues.
type RowMerger struct {
	cursors []rowCursor
	upper   []byte
	damaged bool
}

// StoredCopy is one database's copy of a record.
type StoredCopy struct {
	Row *Row  // nil if the database has no copy, or if Err is set
	Err error // why it is unknown whether the database has a copy
}

// rowCursor is a position in one database.
type rowCursor struct {
	kv KV
	it Iter // positioned at key; nil at the end and after an error
	// key is the next readable key, or nil if there is none.
	key []byte
	// err is set if unreadable keys may precede key.
	err error
}

// NewRowMerger returns a merger of the records in one bucket whose keys start with prefix. Bucket 0
// selects all records. The caller must close the merger.
func NewRowMerger(databases []KV, bucket uint64, prefix []byte) *RowMerger {
	lower := []byte{nsHead, byte(KindObject)}
	if bucket != 0 {
		lower = prefixKey(KindObject, bucket, prefix)
	}
	m := &RowMerger{cursors: make([]rowCursor, len(databases)), upper: successor(lower)}
	for i, kv := range databases {
		m.cursors[i].kv = kv
		m.seek(&m.cursors[i], lower)
	}
	return m
}

// Next returns the next record and its copy in each database. ok is false at the end.
func (m *RowMerger) Next() (a Address, copies []StoredCopy, ok bool) {
	for {
		var key []byte
		for i := range m.cursors {
			if c := &m.cursors[i]; c.key != nil && (key == nil || bytes.Compare(c.key, key) < 0) {
				key = c.key
			}
		}
		if key == nil {
			return a, nil, false
		}
		copies = make([]StoredCopy, len(m.cursors))
		for i := range m.cursors {
			copies[i] = m.take(&m.cursors[i], key)
		}
		if a, rest, err := cutAddress(key[1:]); err == nil && len(rest) == 0 {
			return a, copies, true
		}
		m.damaged = true
	}
}

// take returns the cursor's copy of the row with the given key, and moves the cursor past the key.
func (m *RowMerger) take(c *rowCursor, key []byte) (found StoredCopy) {
	var value []byte
	switch {
	case bytes.Equal(c.key, key):
		value = bytes.Clone(c.it.Value())
		found.Err, c.err = c.it.Err(), nil
		if found.Err == nil && c.it.Next() {
			c.key = bytes.Clone(c.it.Key())
		} else {
			m.seek(c, append(bytes.Clone(key), 0))
		}
	case c.err != nil: // The key may be in a readable block between two damaged ones.
		value, found.Err = c.kv.Get(key)
	}
	if found.Err == nil && value != nil {
		found.Row, found.Err = decodeRow(key, value)
	}
	m.damaged = m.damaged || found.Err != nil
	return found
}

// seek moves c to the first readable key at or after from. If that position is unreadable, it walks
// back from the end of the range to the first key after the damage.
func (m *RowMerger) seek(c *rowCursor, from []byte) {
	if c.open(from, m.upper) && c.it.First() {
		c.key = bytes.Clone(c.it.Key())
		return
	}
	if c.it != nil {
		c.err = c.it.Err()
	}
	if c.err == nil {
		c.close()
		return
	}
	m.damaged = true
	var first []byte
	if c.open(from, m.upper) {
		for ok := c.it.Last(); ok; ok = c.it.Prev() {
			first = append(first[:0], c.it.Key()...)
		}
	}
	if first != nil && c.open(first, m.upper) && c.it.First() {
		c.key = bytes.Clone(c.it.Key())
		return
	}
	c.close()
}

func (c *rowCursor) open(lower, upper []byte) bool {
	c.close()
	it, err := c.kv.NewIter(lower, upper)
	if err != nil {
		c.err = err
		return false
	}
	c.it = it
	return true
}

func (c *rowCursor) close() {
	if c.it != nil {
		_ = c.it.Close() // It repeats the error that Err has reported.
	}
	c.it, c.key = nil, nil
}

// Damaged reports whether a part of any database has been unreadable so far.
func (m *RowMerger) Damaged() bool { return m.damaged }

// Close releases the iterators.
func (m *RowMerger) Close() {
	for i := range m.cursors {
		m.cursors[i].close()
	}
}
