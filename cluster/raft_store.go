package cluster

import (
	"bytes"
	"encoding/binary"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"github.com/zeebo/xxh3"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/metadata"
)

// Row kinds of the control plane in a drive's metadata database. Every value is followed by its
// checksum, which is seeded with the key.
//
//	'c' 'C'          copy: the base state
//	'c' 'D' index    copy: a command after the base state
//	'c' 'O' name     copy: a document of the state
//	'c' 'T'          tokens of the node's last start; see clone_starts.go
//	'c' 'L' index    voter: log entry
//	'c' 'S' name     voter: stable value
//	'c' 'N' id       voter: snapshot metadata, then the state without documents
//	'c' 'M' name n   voter: a snapshot document; see raft_snapshot.go
//	'c' 'V'          voter: Raft ID and generation
const (
	rowCopy     = 'C'
	rowCommand  = 'D'
	rowDocument = 'O'
	rowStart    = 'T'
	rowLog      = 'L'
	rowStable   = 'S'
	rowSnapshot = 'N'
	rowVersion  = 'M'
	rowVoter    = 'V'
)

func rowKey(kind byte, rest ...byte) []byte { return append([]byte{'c', kind}, rest...) }

func indexKey(kind byte, index uint64) []byte {
	return binary.BigEndian.AppendUint64(rowKey(kind), index)
}

const sumSize = 8

func withSum(key, value []byte) []byte {
	return binary.BigEndian.AppendUint64(append([]byte{}, value...), xxh3.HashSeed(value, xxh3.Hash(key)))
}

func open(key, value []byte) ([]byte, error) {
	if len(value) < sumSize {
		return nil, errMalformed()
	}
	body := value[:len(value)-sumSize]
	if binary.BigEndian.Uint64(value[len(body):]) != xxh3.HashSeed(body, xxh3.Hash(key)) {
		return nil, errs.E("cluster.open", errs.Corrupt, "checksum mismatch in a stored control plane entry")
	}
	return body, nil
}

func get(kv metadata.KV, key []byte) ([]byte, error) {
	v, err := kv.Get(key)
	if err != nil || v == nil {
		return nil, err
	}
	return open(key, v)
}

// each calls f for every row of a kind, in key order. f receives the key without the kind prefix,
// and the value.
func each(kv metadata.KV, kind byte, f func(rest, value []byte) error) (err error) {
	it, err := kv.NewIter(rowKey(kind), rowKey(kind+1))
	if err != nil {
		return err
	}
	defer func() {
		if e := it.Close(); err == nil {
			err = e
		}
	}()
	for ok := it.First(); ok; ok = it.Next() {
		v, err := open(it.Key(), it.Value())
		if err == nil {
			err = f(bytes.Clone(it.Key()[2:]), bytes.Clone(v))
		}
		if err != nil {
			return err
		}
	}
	return it.Err()
}

// storage holds a voter's log, stable values and snapshots on one drive.
//
// raft panics on failed log reads and failed term writes, so all reads after opening are served
// from memory. If a write fails or exceeds writeTimeout, the storage becomes broken. It calls the
// fail callback, which isolates the voter, and every later write fails. If the write timed out, the
// callback receives a channel that delivers the write's eventual result.
//
// raft stores a vote as two values, the term and the candidate. storage writes both in one batch.
// With two writes, a crash between them would record an earlier candidate as the choice for the new
// term. raft would then grant that candidate the vote without checking its log.
//
// The log continues from the newest snapshot without a gap; see storage.firstRetainedIndex.
type storage struct {
	kv   metadata.KV
	fail func(err error, late <-chan error)
	// diverged, if set, is called when a snapshot replaces the whole log and conflicts with the
	// log's last entry, which has the snapshot's index but a different term. raft still caches that
	// entry, and rejects all entries after the snapshot until it is restarted.
	diverged func()

	// writing is a lock that serializes writes. Acquire it before mu. mu is never held during a
	// write.
	writing turn
	// unused is the index before which the next write deletes log rows. It is guarded by the
	// s.writing lock.
	unused uint64
	mu     sync.Mutex // guards the fields below
	broken error
	// voted is the term of a vote. It is buffered until raft sets the vote's candidate.
	voted    []byte
	logs     map[uint64]*raft.Log
	first    uint64
	last     uint64
	stable   map[string][]byte
	snaps    []*raft.SnapshotMeta // newest first
	bodies   map[string]snapshotBody
	late     *raft.SnapshotMeta // a snapshot that arrived after a newer one; in memory only
	lateBody snapshotBody
}

func openStorage(kv metadata.KV, fail func(err error, late <-chan error)) (*storage, error) {
	s := &storage{kv: kv, fail: fail, writing: newTurn(), logs: map[uint64]*raft.Log{}, stable: map[string][]byte{}, bodies: map[string]snapshotBody{}}
	// oldest is the index of the first entry. run is the index of the first entry after the last
	// gap.
	var oldest, run uint64
	err := each(kv, rowLog, func(rest, v []byte) error {
		l, err := decodeLog(v)
		if err != nil || len(rest) != 8 || binary.BigEndian.Uint64(rest) != l.Index {
			return errMalformed()
		}
		if s.logs[l.Index-1] == nil {
			run = l.Index
		}
		if oldest == 0 {
			oldest = l.Index
		}
		s.logs[l.Index] = l
		return nil
	})
	if err == nil {
		err = each(kv, rowStable, func(rest, v []byte) error { s.stable[string(rest)] = v; return nil })
	}
	if err == nil {
		err = each(kv, rowSnapshot, func(rest, v []byte) error {
			m, body, err := decodeSnapshot(v)
			if err != nil {
				return err
			}
			s.snaps = append([]*raft.SnapshotMeta{m}, s.snaps...)
			s.bodies[m.ID] = snapshotBody{base: body}
			return nil
		})
	}
	if err == nil {
		err = s.readDocuments()
	}
	if err != nil {
		return s, errs.Wrap("cluster.openStorage", err)
	}
	if run > s.covered()+1 {
		return s, errs.E("cluster.openStorage", errs.Corrupt, "entries are missing from the control plane log, and no snapshot contains them")
	}
	if from := max(run, s.firstRetainedIndex()); from > oldest && oldest > 0 {
		s.unused = from
	}
	s.keepFrom(s.unused)
	return s, nil
}

// covered returns the last index of the newest snapshot, or 0 if there is none.
func (s *storage) covered() uint64 {
	if len(s.snaps) == 0 {
		return 0
	}
	return s.snaps[0].Index
}

// firstRetainedIndex returns the first log index to retain alongside the newest snapshot, or 0 to
// retain all.
//
// After a follower installs a snapshot from the leader, its log may still hold older entries that
// do not lead up to the snapshot. raft allows that gap (see LogStore.StoreLogs) and appends after
// it. The older entries may never have been committed. If this voter later became the leader, it
// would still replicate them to a lagging follower as committed. They are therefore deleted when
// the snapshot is stored.
//
// Entries after the snapshot are retained even if they conflict with it, because raft replaces
// those itself.
func (s *storage) firstRetainedIndex() uint64 {
	end := s.covered()
	if l := s.logs[end]; end == 0 || l != nil && l.Term == s.snaps[0].Term {
		return 0
	}
	return end + 1
}

// keepFrom drops the in-memory log entries before the given index.
func (s *storage) keepFrom(from uint64) {
	maps.DeleteFunc(s.logs, func(i uint64, _ *raft.Log) bool { return i < from })
	s.first, s.last = 0, 0
	for i := range s.logs {
		if s.first == 0 || i < s.first {
			s.first = i
		}
		s.last = max(s.last, i)
	}
}

// readDocuments loads the documents of the snapshots.
func (s *storage) readDocuments() error {
	indexes := make([]uint64, len(s.snaps))
	for i, m := range s.snaps {
		indexes[i] = m.Index
	}
	list, err := readDocuments(s.kv, indexes)
	if err != nil {
		return err
	}
	for i, m := range s.snaps {
		body := s.bodies[m.ID]
		body.docs = list[i]
		if n, err := countDocuments(body.base); err != nil || n != uint64(body.docs.tree.Len()) {
			return errs.E("cluster.openStorage", errs.Corrupt, "a control plane snapshot is missing configuration entries")
		}
		s.bodies[m.ID] = body
	}
	return nil
}

// write applies b durably. The caller holds the s.writing lock.
func (s *storage) write(b *metadata.Batch) error {
	s.mu.Lock()
	broken := s.broken
	s.mu.Unlock()
	if broken != nil {
		return broken
	}
	if s.unused > 0 {
		var first metadata.Batch
		first.DeleteRange(rowKey(rowLog), indexKey(rowLog, s.unused))
		b = &metadata.Batch{Ops: append(first.Ops, b.Ops...)}
	}
	done := make(chan error, 1)
	// The select below waits for this write. After a timeout, the s.fail callback receives the
	// channel and takes over the wait.
	go func() { done <- s.kv.Apply(b, true) }()
	timer := time.NewTimer(writeTimeout)
	defer timer.Stop()
	var late <-chan error
	var err error
	select {
	case err = <-done:
	case <-timer.C:
		err, late = errs.E("cluster.storage", errs.Drive, "the drive is not responding"), done
	}
	if err == nil {
		s.unused = 0
		return nil
	}
	err = errs.As("cluster.storage", errs.Drive, err)
	s.mu.Lock()
	s.broken = err
	s.mu.Unlock()
	s.fail(err, late)
	return err
}

// FirstIndex implements raft.LogStore. If the log is empty, FirstIndex and LastIndex return the
// newest snapshot's last index, consistent with GetLog. raft uses LastIndex to count the entries
// since a snapshot, and a result of 0 would make it take a snapshot every minute.
func (s *storage) FirstIndex() (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return max(s.first, s.endIfEmpty()), nil
}

// LastIndex returns the index of the last entry, or 0 if there is none.
func (s *storage) LastIndex() (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return max(s.last, s.endIfEmpty()), nil
}

func (s *storage) endIfEmpty() uint64 {
	if len(s.logs) > 0 {
		return 0
	}
	return s.covered()
}

// lastEntry returns the term and index that elections use to compare logs.
func (s *storage) lastEntry() (term, index uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := s.logs[s.last]; l != nil {
		return l.Term, l.Index
	}
	if len(s.snaps) > 0 {
		return s.snaps[0].Term, s.snaps[0].Index
	}
	return 0, 0
}

// GetLog reads an entry. If the last entry of the newest snapshot is not in the log, GetLog returns
// a placeholder with its term. raft needs that term when later entries conflict with the leader's,
// and without it the leader would resend the snapshot forever. The placeholder is never replicated,
// because sending an entry requires the preceding one.
func (s *storage) GetLog(index uint64, log *raft.Log) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.logs[index]
	if l == nil && len(s.snaps) > 0 && s.snaps[0].Index == index {
		l = &raft.Log{Index: index, Term: s.snaps[0].Term, Type: raft.LogNoop}
	}
	if l == nil {
		return raft.ErrLogNotFound
	}
	*log = *l
	return nil
}

// StoreLog stores one entry.
func (s *storage) StoreLog(log *raft.Log) error { return s.StoreLogs([]*raft.Log{log}) }

// StoreLogs stores entries durably.
func (s *storage) StoreLogs(logs []*raft.Log) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	var b metadata.Batch
	for _, l := range logs {
		k := indexKey(rowLog, l.Index)
		b.Set(k, withSum(k, encodeLog(l)))
	}
	if err := s.write(&b); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range logs {
		kept := *l
		s.logs[l.Index] = &kept
		if s.first == 0 {
			s.first = l.Index
		}
		s.last = max(s.last, l.Index)
	}
	return nil
}

// DeleteRange removes the entries from low to high, inclusive.
func (s *storage) DeleteRange(low, high uint64) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	var b metadata.Batch
	b.DeleteRange(indexKey(rowLog, low), indexKey(rowLog, high+1))
	if err := s.write(&b); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.logs, func(i uint64, _ *raft.Log) bool { return i >= low && i <= high })
	s.keepFrom(0)
	return nil
}

// The keys that raft uses in its stable store.
const (
	stableTerm      = "CurrentTerm"
	stableVoteTerm  = "LastVoteTerm"
	stableCandidate = "LastVoteCand"
)

// Set implements raft.StableStore. If writing the current term fails, Set returns no error, because
// raft would panic. This is safe: the voter is isolated before Set returns, and any later vote or
// log write fails.
func (s *storage) Set(key, val []byte) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	values := map[string][]byte{string(key): bytes.Clone(val)}
	s.mu.Lock()
	if string(key) == stableVoteTerm && s.broken == nil {
		s.voted = bytes.Clone(val)
		s.mu.Unlock()
		return nil
	}
	if string(key) == stableCandidate && s.voted != nil {
		values[stableVoteTerm], s.voted = s.voted, nil
	}
	s.mu.Unlock()
	var b metadata.Batch
	for name, v := range values {
		k := rowKey(rowStable, []byte(name)...)
		b.Set(k, withSum(k, v))
	}
	if err := s.write(&b); err != nil && string(key) != stableTerm {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.Copy(s.stable, values)
	return nil
}

// Get returns a value, or an empty slice if there is none.
func (s *storage) Get(key []byte) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return bytes.Clone(s.stable[string(key)]), nil
}

// SetUint64 stores a number.
func (s *storage) SetUint64(key []byte, val uint64) error {
	return s.Set(key, binary.BigEndian.AppendUint64(nil, val))
}

// GetUint64 returns a number, 0 when there is none.
func (s *storage) GetUint64(key []byte) (uint64, error) {
	v, _ := s.Get(key)
	if len(v) != 8 {
		return 0, nil
	}
	return binary.BigEndian.Uint64(v), nil
}

const keptSnapshots = 2

// snapshotSink buffers a snapshot and stores it on Close.
type snapshotSink struct {
	s    *storage
	meta raft.SnapshotMeta
	bytes.Buffer
	docs *documents // the state's documents, if the buffer omits them
	done bool
}

// snapshotID returns an ID that sorts newer snapshots after older ones.
func snapshotID(index, term uint64) string {
	return string(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, index), term))
}

// Create implements raft.SnapshotStore.
func (s *storage) Create(version raft.SnapshotVersion, index, term uint64, c raft.Configuration, cIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	return &snapshotSink{s: s, meta: raft.SnapshotMeta{Version: version, ID: snapshotID(index, term), Index: index, Term: term, Configuration: c, ConfigurationIndex: cIndex}}, nil
}

// List returns the snapshots, newest first.
func (s *storage) List() ([]*raft.SnapshotMeta, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]*raft.SnapshotMeta{}, s.snaps...), nil
}

// Open returns the body of a snapshot.
func (s *storage) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	open := func(m *raft.SnapshotMeta, body snapshotBody) (*raft.SnapshotMeta, io.ReadCloser, error) {
		whole, meta := body.whole(), *m
		meta.Size = int64(len(whole))
		return &meta, io.NopCloser(bytes.NewReader(whole)), nil
	}
	for _, m := range s.snaps {
		if m.ID == id {
			return open(m, s.bodies[id])
		}
	}
	if s.late != nil && s.late.ID == id {
		return open(s.late, s.lateBody)
	}
	return nil, nil, errs.E("cluster.Open", errs.NotFound, "no such snapshot")
}

// ID returns the snapshot's ID.
func (k *snapshotSink) ID() string { return k.meta.ID }

// Cancel drops the snapshot.
func (k *snapshotSink) Cancel() error {
	k.done = true
	return nil
}

// Close stores the snapshot, and removes older snapshots and the log entries that it replaces. It
// uses a single write, so a crash cannot leave a gap. A snapshot that is older than the newest one
// is not stored, but it is kept in memory because raft opens it right after Close.
func (k *snapshotSink) Close() error {
	if k.done {
		return nil
	}
	k.done = true
	k.meta.Size = int64(k.Len())
	body := snapshotBody{base: bytes.Clone(k.Bytes())}
	if k.docs != nil {
		body.docs = *k.docs
	} else {
		body = splitState(body.base)
	}
	s := k.s
	s.writing.Lock()
	defer s.writing.Unlock()
	if is, _ := s.List(); len(is) > 0 && is[0].ID > k.meta.ID {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.late, s.lateBody = &k.meta, body
		return nil
	}
	b, keep := s.snapshotRows(&k.meta, body)
	key := rowKey(rowSnapshot, []byte(k.meta.ID)...)
	b.Set(key, withSum(key, encodeSnapshot(&k.meta, body.base)))
	s.mu.Lock()
	next := storage{logs: s.logs, snaps: keep}
	from, end := next.firstRetainedIndex(), s.last
	s.mu.Unlock()
	if from > 0 {
		b.DeleteRange(rowKey(rowLog), indexKey(rowLog, from))
	}
	if err := s.write(b); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.bodies[k.meta.ID] = body
	s.snaps = keep
	maps.DeleteFunc(s.bodies, func(id string, _ snapshotBody) bool {
		return !slices.ContainsFunc(keep, func(m *raft.SnapshotMeta) bool { return m.ID == id })
	})
	s.keepFrom(from)
	if from == end+1 && end > 0 && s.diverged != nil {
		s.diverged()
	}
	return nil
}

// snapshotRows starts the batch that stores a snapshot. The batch writes the documents and deletes
// older snapshots. snapshotRows also returns the retained snapshots, newest first. The caller holds
// the s.writing lock.
func (s *storage) snapshotRows(meta *raft.SnapshotMeta, body snapshotBody) (*metadata.Batch, []*raft.SnapshotMeta) {
	b, keep := new(metadata.Batch), []*raft.SnapshotMeta{meta}
	was, _ := s.List()
	s.mu.Lock()
	bodies := maps.Clone(s.bodies)
	s.mu.Unlock()
	if len(was) == 0 || !nextDocuments(b, bodies[was[0].ID].docs, was[0].Index, body.docs, meta.Index) {
		b = new(metadata.Batch)
		writeAllDocuments(b, body.docs)
		for _, m := range was {
			b.Delete(rowKey(rowSnapshot, []byte(m.ID)...))
		}
		return b, keep
	}
	keep = append(keep, was[:min(len(was), keptSnapshots-1)]...)
	for i := len(was) - 1; i >= keptSnapshots-1; i-- {
		next := was[i-1]
		dropDocuments(b, bodies[was[i].ID].docs, bodies[next.ID].docs, next.Index)
		b.Delete(rowKey(rowSnapshot, []byte(was[i].ID)...))
	}
	return b, keep
}

func encodeLog(l *raft.Log) []byte {
	b := fields.AppendUint(nil, 1, l.Index)
	b = fields.AppendUint(b, 2, l.Term)
	b = fields.AppendUint(b, 3, uint64(l.Type))
	b = fields.AppendBytes(b, 4, l.Data)
	return fields.AppendBytes(b, 5, l.Extensions)
}

func decodeLog(b []byte) (*raft.Log, error) {
	l := new(raft.Log)
	return l, eachField(b, func(f field) (bool, error) {
		switch f.num {
		case 1:
			l.Index = f.u
		case 2:
			l.Term = f.u
		case 3:
			l.Type = raft.LogType(f.u)
		case 4:
			l.Data = bytes.Clone(f.bytes)
		case 5:
			l.Extensions = bytes.Clone(f.bytes)
		default:
			return false, nil
		}
		return true, nil
	})
}

func encodeSnapshot(m *raft.SnapshotMeta, body []byte) []byte {
	b := fields.AppendUint(nil, 1, uint64(m.Version))
	b = fields.AppendString(b, 2, m.ID)
	b = fields.AppendUint(b, 3, m.Index)
	b = fields.AppendUint(b, 4, m.Term)
	b = fields.AppendBytes(b, 5, raft.EncodeConfiguration(m.Configuration))
	b = fields.AppendUint(b, 6, m.ConfigurationIndex)
	return fields.AppendBytes(b, 7, body)
}

func decodeSnapshot(b []byte) (*raft.SnapshotMeta, []byte, error) {
	m := new(raft.SnapshotMeta)
	var body, conf []byte
	err := eachField(b, func(f field) (bool, error) {
		switch f.num {
		case 1:
			m.Version = raft.SnapshotVersion(f.u)
		case 2:
			m.ID = string(f.bytes)
		case 3:
			m.Index = f.u
		case 4:
			m.Term = f.u
		case 5:
			conf = f.bytes
		case 6:
			m.ConfigurationIndex = f.u
		case 7:
			body = f.bytes
		default:
			return false, nil
		}
		return true, nil
	})
	if err != nil {
		return nil, nil, err
	}
	if m.Configuration, err = decodeConfiguration(conf); err != nil {
		return nil, nil, err
	}
	m.Size = int64(len(body))
	return m, body, nil
}

// decodeConfiguration wraps raft.DecodeConfiguration, which panics on malformed input.
func decodeConfiguration(b []byte) (c raft.Configuration, err error) {
	defer func() {
		if recover() != nil {
			err = errMalformed()
		}
	}()
	return raft.DecodeConfiguration(b), nil
}
