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

	"github.com/ostraka/ostraka/internal/blocking"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/metadata"
)

// storage holds a voter's log, stable values and snapshots on one drive.
//
// raft panics on failed log reads and failed term writes, so all reads after opening are served
// from memory. If a write fails or exceeds writeTimeout, the storage becomes broken. It calls
// onFailure, which isolates the voter, and every later write fails. If the write timed out, the
// callback receives a channel that delivers the write's eventual result.
//
// raft stores a vote as two values, the term and the candidate. storage writes both in one batch.
// With two writes, a crash between them would record an earlier candidate as the choice for the new
// term. raft would then grant that candidate the vote without checking its log.
//
// The log continues from the newest snapshot without a gap; see storage.firstRetainedIndex.
type storage struct {
	kv        metadata.KV
	onFailure func(err error, late <-chan error)
	// onDivergence, if set, is called when a snapshot replaces the whole log and conflicts with the
	// log's last entry, which has the snapshot's index but a different term. raft still caches that
	// entry, and rejects all entries after the snapshot until it is restarted.
	onDivergence func()
	// appliedIndex, if set, returns the index of the last entry that raft has applied.
	appliedIndex func() uint64

	// writeLock is a lock that serializes writes. Acquire it before mu. mu is never held during a
	// write.
	writeLock blocking.Mutex
	// deleteBefore is the index before which the next write deletes log rows. writeLock guards it.
	deleteBefore uint64

	mu      sync.Mutex // guards the fields below
	failure error      // the error of the first failed write
	// pendingVoteTerm is the term of a vote. It is buffered until raft sets the vote's candidate.
	pendingVoteTerm []byte
	logs            map[uint64]*raft.Log
	first           uint64 // lowest index in logs, or 0
	last            uint64 // highest index in logs, or 0
	stable          map[string][]byte
	snapshots       []*raft.SnapshotMeta    // newest first
	bodies          map[string]snapshotBody // by snapshot ID
}

// openStorage loads a voter's rows into memory. It fails with kind Corrupt if they are damaged.
func openStorage(kv metadata.KV, onFailure func(err error, lateResult <-chan error)) (*storage, error) {
	s := &storage{
		kv:        kv,
		onFailure: onFailure,
		logs:      map[uint64]*raft.Log{},
		stable:    map[string][]byte{},
		bodies:    map[string]snapshotBody{},
	}
	oldest, afterLastGap, err := s.readLog()
	if err == nil {
		err = s.readStableValues()
	}
	if err == nil {
		err = s.readSnapshots()
	}
	if err == nil {
		err = s.readDocuments()
	}
	if err != nil {
		return s, errs.Wrap("cluster.openStorage", err)
	}

	if afterLastGap > s.snapshotIndex()+1 {
		return s, errs.E("cluster.openStorage", errs.Corrupt,
			"entries are missing from the control plane log, and no snapshot contains them")
	}
	firstUsable := max(afterLastGap, s.firstRetainedIndex())
	if oldest > 0 && firstUsable > oldest {
		s.deleteBefore = firstUsable
	}
	s.dropCachedBefore(s.deleteBefore)
	return s, nil
}

// readLog loads the log. It returns the indexes of the first entry, and of the first entry after
// the last gap. Both are 0 if the log is empty.
func (s *storage) readLog() (oldest, afterLastGap uint64, err error) {
	err = eachRow(s.kv, rowLog, func(key, value []byte) error {
		entry, err := decodeLog(value)
		if err != nil || len(key) != 8 || binary.BigEndian.Uint64(key) != entry.Index {
			return errMalformed()
		}
		if s.logs[entry.Index-1] == nil {
			afterLastGap = entry.Index
		}
		if oldest == 0 {
			oldest = entry.Index
		}
		s.logs[entry.Index] = entry
		return nil
	})
	return oldest, afterLastGap, err
}

// readStableValues loads the current term and the last vote.
func (s *storage) readStableValues() error {
	return eachRow(s.kv, rowStable, func(name, value []byte) error {
		s.stable[string(name)] = value
		return nil
	})
}

// readSnapshots loads the snapshots without their documents.
func (s *storage) readSnapshots() error {
	return eachRow(s.kv, rowSnapshot, func(_, value []byte) error {
		meta, base, err := decodeSnapshot(value)
		if err != nil {
			return err
		}
		s.snapshots = slices.Insert(s.snapshots, 0, meta)
		s.bodies[meta.ID] = snapshotBody{base: base}
		return nil
	})
}

// snapshotIndex returns the last index of the newest snapshot, or 0 if there is none.
func (s *storage) snapshotIndex() uint64 {
	if len(s.snapshots) == 0 {
		return 0
	}
	return s.snapshots[0].Index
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
	end := s.snapshotIndex()
	if end == 0 {
		return 0
	}
	if entry := s.logs[end]; entry != nil && entry.Term == s.snapshots[0].Term {
		return 0 // The log leads up to the snapshot.
	}
	return end + 1
}

// dropCachedBefore drops the in-memory log entries before the given index, and recomputes s.first
// and s.last.
func (s *storage) dropCachedBefore(from uint64) {
	maps.DeleteFunc(s.logs, func(i uint64, _ *raft.Log) bool { return i < from })
	s.first = 0
	s.last = 0
	for i := range s.logs {
		if s.first == 0 || i < s.first {
			s.first = i
		}
		s.last = max(s.last, i)
	}
}

// readDocuments loads the documents of the snapshots.
func (s *storage) readDocuments() error {
	indexes := make([]uint64, len(s.snapshots))
	for i, meta := range s.snapshots {
		indexes[i] = meta.Index
	}
	list, err := readDocuments(s.kv, indexes)
	if err != nil {
		return err
	}
	for i, meta := range s.snapshots {
		body := s.bodies[meta.ID]
		body.docs = list[i]
		if n, err := countDocuments(body.base); err != nil || n != uint64(body.docs.tree.Len()) {
			return errs.E("cluster.openStorage", errs.Corrupt, "a control plane snapshot is missing configuration entries")
		}
		s.bodies[meta.ID] = body
	}
	return nil
}

// write applies batch durably. The caller holds writeLock.
func (s *storage) write(batch *metadata.Batch) error {
	s.mu.Lock()
	earlierFailure := s.failure
	s.mu.Unlock()
	if earlierFailure != nil {
		return earlierFailure
	}
	if s.deleteBefore > 0 {
		var cleanup metadata.Batch
		cleanup.DeleteRange(rowKey(rowLog), indexKey(rowLog, s.deleteBefore))
		batch = &metadata.Batch{Ops: append(cleanup.Ops, batch.Ops...)}
	}

	done := make(chan error, 1)
	// The select below waits for this write. After a timeout, onFailure receives the
	// channel and takes over the wait.
	go func() { done <- s.kv.Apply(batch, true) }()
	timer := time.NewTimer(writeTimeout)
	defer timer.Stop()
	var lateResult <-chan error
	var err error
	select {
	case err = <-done:
	case <-timer.C:
		err = errs.E("cluster.storage", errs.Drive, "the drive is not responding")
		lateResult = done
	}

	if err == nil {
		s.deleteBefore = 0
		return nil
	}
	err = errs.As("cluster.storage", errs.Drive, err)
	s.mu.Lock()
	s.failure = err
	s.mu.Unlock()
	s.onFailure(err, lateResult)
	return err
}

// FirstIndex implements raft.LogStore. If the log is empty, FirstIndex and LastIndex return the
// newest snapshot's last index, consistent with GetLog. raft uses LastIndex to count the entries
// since a snapshot, and a result of 0 would make it take a snapshot every minute.
func (s *storage) FirstIndex() (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return max(s.first, s.indexOfEmptyLog()), nil
}

// LastIndex returns the index of the last entry, or 0 if there is none.
func (s *storage) LastIndex() (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return max(s.last, s.indexOfEmptyLog()), nil
}

// indexOfEmptyLog returns the newest snapshot's last index if the log is empty, and otherwise 0.
func (s *storage) indexOfEmptyLog() uint64 {
	if len(s.logs) > 0 {
		return 0
	}
	return s.snapshotIndex()
}

// lastEntry returns the term and index that elections use to compare logs.
func (s *storage) lastEntry() (term, index uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if entry := s.logs[s.last]; entry != nil {
		return entry.Term, entry.Index
	}
	if len(s.snapshots) > 0 {
		return s.snapshots[0].Term, s.snapshots[0].Index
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
	entry := s.logs[index]
	if entry == nil && len(s.snapshots) > 0 && s.snapshots[0].Index == index {
		entry = &raft.Log{Index: index, Term: s.snapshots[0].Term, Type: raft.LogNoop}
	}
	if entry == nil {
		return raft.ErrLogNotFound
	}
	*log = *entry
	return nil
}

// StoreLog stores one entry.
func (s *storage) StoreLog(log *raft.Log) error { return s.StoreLogs([]*raft.Log{log}) }

// StoreLogs stores entries durably.
func (s *storage) StoreLogs(logs []*raft.Log) error {
	s.writeLock.Lock()
	defer s.writeLock.Unlock()
	var batch metadata.Batch
	for _, entry := range logs {
		setRow(&batch, indexKey(rowLog, entry.Index), encodeLog(entry))
	}

	if err := s.write(&batch); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, entry := range logs {
		cached := *entry
		s.logs[entry.Index] = &cached
		if s.first == 0 {
			s.first = entry.Index
		}
		s.last = max(s.last, entry.Index)
	}
	return nil
}

// DeleteRange removes the entries from low to high, inclusive.
func (s *storage) DeleteRange(low, high uint64) error {
	s.writeLock.Lock()
	defer s.writeLock.Unlock()
	var batch metadata.Batch
	batch.DeleteRange(indexKey(rowLog, low), indexKey(rowLog, high+1))
	if err := s.write(&batch); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.logs, func(i uint64, _ *raft.Log) bool { return i >= low && i <= high })
	s.dropCachedBefore(0) // This drops nothing, and only recomputes first and last.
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
	s.writeLock.Lock()
	defer s.writeLock.Unlock()
	values := map[string][]byte{string(key): bytes.Clone(val)}
	s.mu.Lock()
	if string(key) == stableVoteTerm && s.failure == nil {
		s.pendingVoteTerm = bytes.Clone(val)
		s.mu.Unlock()
		return nil
	}
	if string(key) == stableCandidate && s.pendingVoteTerm != nil {
		values[stableVoteTerm] = s.pendingVoteTerm
		s.pendingVoteTerm = nil
	}
	s.mu.Unlock()

	var batch metadata.Batch
	for name, value := range values {
		setRow(&batch, rowKey(rowStable, []byte(name)...), value)
	}
	if err := s.write(&batch); err != nil && string(key) != stableTerm {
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

// GetUint64 returns a number, or 0 if there is none.
func (s *storage) GetUint64(key []byte) (uint64, error) {
	v, _ := s.Get(key)
	if len(v) != 8 {
		return 0, nil
	}
	return binary.BigEndian.Uint64(v), nil
}

// keptSnapshots is the number of snapshots that a voter retains.
const keptSnapshots = 2

// snapshotSink buffers a snapshot and stores it on Close.
type snapshotSink struct {
	storage *storage
	meta    raft.SnapshotMeta
	bytes.Buffer
	docs *documents // the state's documents, if the buffer omits them
	done bool
}

// snapshotID returns an ID that sorts newer snapshots after older ones.
func snapshotID(index, term uint64) string {
	id := binary.BigEndian.AppendUint64(nil, index)
	id = binary.BigEndian.AppendUint64(id, term)
	return string(id)
}

// Create implements raft.SnapshotStore.
func (s *storage) Create(version raft.SnapshotVersion, index, term uint64, conf raft.Configuration,
	confIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	meta := raft.SnapshotMeta{
		Version:            version,
		ID:                 snapshotID(index, term),
		Index:              index,
		Term:               term,
		Configuration:      conf,
		ConfigurationIndex: confIndex,
	}
	return &snapshotSink{storage: s, meta: meta}, nil
}

// List implements raft.SnapshotStore, and returns only the newest snapshot. If raft cannot restore
// that one at a start, it would otherwise fall back to an older one. The log may no longer reach
// back to it, and raft then panics.
func (s *storage) List() ([]*raft.SnapshotMeta, error) {
	stored := s.storedSnapshots()
	return stored[:min(len(stored), 1)], nil
}

// storedSnapshots returns the snapshots, newest first.
func (s *storage) storedSnapshots() []*raft.SnapshotMeta {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.snapshots)
}

// Open returns the body of a snapshot.
func (s *storage) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, stored := range s.snapshots {
		if stored.ID == id {
			data := s.bodies[id].encode()
			meta := *stored
			meta.Size = int64(len(data))
			return &meta, io.NopCloser(bytes.NewReader(data)), nil
		}
	}
	return nil, nil, errs.E("cluster.Open", errs.NotFound, "no such snapshot")
}

// ID returns the snapshot's ID.
func (s *snapshotSink) ID() string { return s.meta.ID }

// Cancel drops the snapshot.
func (s *snapshotSink) Cancel() error {
	s.done = true
	return nil
}

// Close stores the snapshot, unless it was canceled or is already stored. It rejects a snapshot from
// the leader that ends before the last applied entry; see raft_latesnapshot.go.
func (s *snapshotSink) Close() error {
	if s.done {
		return nil
	}
	s.done = true
	s.meta.Size = int64(s.Len())
	body := snapshotBody{base: bytes.Clone(s.Bytes())}
	if s.docs != nil { // This server has taken the snapshot.
		body.docs = *s.docs
		return s.storage.storeSnapshot(&s.meta, body)
	}

	// raft installs a snapshot and applies entries in one goroutine, so the index cannot change here.
	if applied := s.storage.appliedIndex; applied != nil && s.meta.Index < applied() {
		return errOutdatedSnapshot()
	}
	return s.storage.storeSnapshot(&s.meta, splitState(body.base))
}

// storeSnapshot stores a snapshot, and removes older snapshots and the log entries that it
// replaces. It uses a single write, so a crash cannot leave a gap. It rejects a snapshot that is
// older than the newest one.
func (s *storage) storeSnapshot(meta *raft.SnapshotMeta, body snapshotBody) error {
	s.writeLock.Lock()
	defer s.writeLock.Unlock()
	if stored := s.storedSnapshots(); len(stored) > 0 && stored[0].ID > meta.ID {
		return errOutdatedSnapshot()
	}

	batch, retained := s.snapshotRows(meta, body)
	setRow(batch, rowKey(rowSnapshot, []byte(meta.ID)...), encodeSnapshot(meta, body.base))
	s.mu.Lock()
	// Evaluate firstRetainedIndex as if the snapshot were already stored.
	afterWrite := storage{logs: s.logs, snapshots: retained}
	firstRetained := afterWrite.firstRetainedIndex()
	lastLogIndex := s.last
	s.mu.Unlock()
	if firstRetained > 0 {
		batch.DeleteRange(rowKey(rowLog), indexKey(rowLog, firstRetained))
	}
	if err := s.write(batch); err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.bodies[meta.ID] = body
	s.snapshots = retained
	maps.DeleteFunc(s.bodies, func(id string, _ snapshotBody) bool {
		return !slices.ContainsFunc(retained, func(m *raft.SnapshotMeta) bool { return m.ID == id })
	})
	s.dropCachedBefore(firstRetained)
	replacedLastEntry := lastLogIndex > 0 && firstRetained == lastLogIndex+1
	if replacedLastEntry && s.onDivergence != nil {
		s.onDivergence()
	}
	return nil
}

// snapshotRows starts the batch that stores a snapshot. The batch writes the documents and deletes
// older snapshots. snapshotRows also returns the retained snapshots, newest first. The caller holds
// the writeLock.
func (s *storage) snapshotRows(meta *raft.SnapshotMeta, body snapshotBody) (*metadata.Batch, []*raft.SnapshotMeta) {
	stored := s.storedSnapshots()
	s.mu.Lock()
	bodies := maps.Clone(s.bodies)
	s.mu.Unlock()

	batch := new(metadata.Batch)
	retained := []*raft.SnapshotMeta{meta}
	incremental := false
	if len(stored) > 0 {
		newest := stored[0]
		incremental = writeChangedDocuments(batch, bodies[newest.ID].docs, newest.Index, body.docs, meta.Index)
	}
	if !incremental { // Replace all snapshots.
		batch = new(metadata.Batch)
		writeAllDocuments(batch, body.docs)
		for _, old := range stored {
			batch.Delete(rowKey(rowSnapshot, []byte(old.ID)...))
		}
		return batch, retained
	}

	// Delete the surplus snapshots, oldest first.
	retained = append(retained, stored[:min(len(stored), keptSnapshots-1)]...)
	for i := len(stored) - 1; i >= keptSnapshots-1; i-- {
		oldest := stored[i]
		next := stored[i-1]
		dropDocuments(batch, bodies[oldest.ID].docs, bodies[next.ID].docs, next.Index)
		batch.Delete(rowKey(rowSnapshot, []byte(oldest.ID)...))
	}
	return batch, retained
}

func encodeLog(entry *raft.Log) []byte {
	b := fields.AppendUint(nil, 1, entry.Index)
	b = fields.AppendUint(b, 2, entry.Term)
	b = fields.AppendUint(b, 3, uint64(entry.Type))
	b = fields.AppendBytes(b, 4, entry.Data)
	return fields.AppendBytes(b, 5, entry.Extensions)
}

func decodeLog(b []byte) (*raft.Log, error) {
	entry := new(raft.Log)
	err := eachField(b, func(f field) (bool, error) {
		switch f.num {
		case 1:
			entry.Index = f.integer
		case 2:
			entry.Term = f.integer
		case 3:
			entry.Type = raft.LogType(f.integer)
		case 4:
			entry.Data = bytes.Clone(f.bytes)
		case 5:
			entry.Extensions = bytes.Clone(f.bytes)
		default:
			return false, nil
		}
		return true, nil
	})
	return entry, err
}

func encodeSnapshot(meta *raft.SnapshotMeta, body []byte) []byte {
	b := fields.AppendUint(nil, 1, uint64(meta.Version))
	b = fields.AppendString(b, 2, meta.ID)
	b = fields.AppendUint(b, 3, meta.Index)
	b = fields.AppendUint(b, 4, meta.Term)
	b = fields.AppendBytes(b, 5, raft.EncodeConfiguration(meta.Configuration))
	b = fields.AppendUint(b, 6, meta.ConfigurationIndex)
	return fields.AppendBytes(b, 7, body)
}

func decodeSnapshot(b []byte) (*raft.SnapshotMeta, []byte, error) {
	meta := new(raft.SnapshotMeta)
	var body, conf []byte
	err := eachField(b, func(f field) (bool, error) {
		switch f.num {
		case 1:
			meta.Version = raft.SnapshotVersion(f.integer)
		case 2:
			meta.ID = string(f.bytes)
		case 3:
			meta.Index = f.integer
		case 4:
			meta.Term = f.integer
		case 5:
			conf = f.bytes
		case 6:
			meta.ConfigurationIndex = f.integer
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

	if meta.Configuration, err = decodeConfiguration(conf); err != nil {
		return nil, nil, err
	}
	meta.Size = int64(len(body))
	return meta, body, nil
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
