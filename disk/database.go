package disk

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/disk/internal/pebblefile"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
	"github.com/ostraka/ostraka/metadata"
)

const (
	defaultMemTable = 16 << 20
	// tableSize is the target size of tables in the levels below level 0, including the values that
	// they reference. Tables are kept small because merging into a table rewrites all of it.
	//
	// Tables grow larger starting at level largeTables, where the first level below level 0 counts
	// as 1. Only a database of several gigabytes reaches that level. With small tables, such a
	// database would have too many files.
	tableSize   = 8 << 20
	largeTables = 5
	// baseLevel is the size in bytes of the first level below level 0. It is small to limit
	// rewriting. Each merge of four memtables into this level rewrites nearly all of the level's
	// records. Yet if the memtables are full of inline shards, the merge adds only a few new
	// records.
	baseLevel = 8 << 20
	// blobDepth is the number of overlapping blob files that a compaction's tables may reference
	// before their values are rewritten. Nearly all inline shards are written in ID order, but a
	// few have random IDs (erasure.SampleOneIn). Those few inflate the overlap, so the limit is
	// high.
	blobDepth = 30
	// blobMinimumAge is the age from which a blob file with garbage is rewritten. It is shorter
	// than the default grace period, so that a file is old enough when the deletion of its shards
	// is compacted. Pebble reads it only when it opens, so it also applies under load. Compared with
	// five minutes, steady churn then writes up to an eighth more to tables and blob files, and uses
	// up to a third less space.
	blobMinimumAge = 30 * time.Second
	// separateFrom is the minimum size of values that are stored in blob files. Inline shards reach
	// this size and records rarely do, so listings do not read inline shards.
	separateFrom = 2 << 10
	// slowWrite is the duration after which a single database write is reported as slow.
	slowWrite = 5 * time.Second
)

// bloomFilter is the filter of all tables, with ten bits per key.
const bloomFilter = bloom.FilterPolicy(10)

// bindingKey stores the cluster ID and drive ID, so that the database cannot be used under another
// identity. It sorts before the shard rows, whose keys are longer.
var bindingKey = []byte{nsShard}

// store is the metadata database of one drive: Pebble on top of a vfsx.Guard.
//
// If a log write fails, Pebble exits the process. If its logger prevents the exit, Pebble continues
// in an undefined state. To avoid both, the guard sees the failure first and quarantines the drive.
// From then on, none of Pebble's writes reach the disk and none of its results are trusted.
type store struct {
	db     *pebble.DB
	dir    string     // set by open
	fs     databaseFS // set by open
	guard  *vfsx.Guard
	opened *vfsx.Opened // tracks Pebble's open files; set by open
	sums   *vfsx.Sums   // log checksums; nil if they are not recorded
	log    *slog.Logger
	ev     storeEvents
	pace   syncPace
	fronts fronts
	sparse sparseRanges

	damage       *damagedBlocks
	rewritePause failurePause // of blob file rewrites
	compactions  *compactions
	shardChanges atomic.Uint64 // number of completed batches that touched shard rows
	// idleAfterDeletes is true from the end of a series of deletions until the next change of a
	// shard.
	idleAfterDeletes atomic.Bool
	// If commits is not nil, it counts the completed batches that were synced.
	commits *atomic.Uint64

	opening atomic.Bool
	stall   sync.Once
	stalled chan struct{} // closed if pebble.Open will never return
	// These hold a jobEnd with the result of the last flush and the last compaction.
	flushed, compacted atomic.Value

	// mu guards the fields below.
	mu       sync.Mutex
	active   int           // operations and iterators inside Pebble
	closing  bool          // new operations are rejected
	idle     chan struct{} // idle is closed once the store is closing and no operation is active.
	poisoned bool          // Pebble panicked with its locks held, and cannot be closed
}

// storeEvents holds the callbacks from the store to its drive. They must not block.
type storeEvents struct {
	writeFailed func(op, path string, err error)
	readFailed  func(op, path string, err error)
	corrupt     func(where string, err error)
	slow        func(path string, d time.Duration)
	fault       func() error // returns the drive's fault, or nil
	full        func() bool  // reports whether the drive is rejecting shards for lack of space
}

// newStore returns a store that is not yet open.
func newStore(fsys vfs.FS, log *slog.Logger, ev storeEvents) *store {
	s := &store{log: log, ev: ev, damage: newDamagedBlocks(), compactions: newCompactions(), idle: make(chan struct{}), stalled: make(chan struct{})}
	s.guard = vfsx.NewGuard(fsys, func(op, path string, write bool, err error) {
		if write {
			ev.writeFailed(op, path, err)
		} else {
			ev.readFailed(op, path, err)
		}
	})
	s.guard.ReportSlow(slowWrite, ev.slow)
	return s
}

const fileCacheShards = 2

// open opens Pebble in dir. If the last argument is true, a missing database is created. After an
// error, the store is closed.
//
// If ctx is done first, the call of pebble.Open is abandoned. The vfsx.Guard then blocks all writes, so
// that call cannot modify anything. For failed writes, see pebble_failedopen.go.
func (s *store) open(ctx context.Context, dir string, o *Options, create bool) (err error) {
	s.opened = vfsx.NewOpened(s.guard)
	s.dir = dir
	s.fs = databaseFS{
		FS:      s.opened,
		damage:  s.damage,
		rewrite: new(blobRewrite),
		attempt: &openAttempt{guard: s.guard},
		misread: s.ev.readFailed,
	}
	defer func() {
		if err != nil {
			s.guard.Trip(err)
			s.compactions.shutDown()
		}
	}()
	const beside = 10 // number of files that Pebble keeps open in addition to tables
	opts := &pebble.Options{
		FileCache:                   pebble.NewFileCache(fileCacheShards, max(o.MaxOpenFiles-beside, fileCacheShards)),
		FS:                          s.fs,
		Cache:                       o.Cache,
		ErrorIfNotExists:            !create,
		FormatMajorVersion:          pebblefile.Format,
		MemTableSize:                uint64(o.MemTableSize),
		MemTableStopWritesThreshold: 3,
		MaxManifestFileSize:         16 << 20,
		L0CompactionThreshold:       4,
		L0StopWritesThreshold:       maxSublevels,
		LBaseMaxBytes:               baseLevel,
		BytesPerSync:                1 << 20,
		WALBytesPerSync:             0, // Commits sync the whole log.
		WALMinSyncInterval:          func() time.Duration { return s.pace.pause(time.Now(), s.guard.SyncTook()) },
		CompactionConcurrencyRange:  func() (int, int) { return 1, 2 },
		Logger:                      storeLog{s},
		EventListener: &pebble.EventListener{
			BackgroundError:      s.backgroundError,
			BlobFileRewriteBegin: s.onRewriteBegin,
			BlobFileRewriteEnd:   s.onRewriteEnd,
			CompactionEnd:        func(i pebble.CompactionInfo) { s.compacted.Store(jobEnd{i.Err}) },
			FlushEnd:             func(i pebble.FlushInfo) { s.flushed.Store(jobEnd{i.Err}) },
			DataCorruption:       func(i pebble.DataCorruptionInfo) { s.ev.corrupt(i.Path, i.Details) },
			WriteStallBegin: func(i pebble.WriteStallBeginInfo) {
				o.Logger.Warn("metadata database is stalling writes", "dir", dir, "reason", i.Reason)
			},
		},
	}
	// Flush each memtable to a single table. If a flush were split, the tables that contain only
	// inline shards would overlap no other table (see erasure.NewInlineID) and would pile up in
	// level 0.
	opts.TargetFileSizes[0] = max(2*int64(o.MemTableSize), tableSize)
	opts.Levels[0].FilterPolicy = bloomFilter
	for i := 1; i < len(opts.Levels); i++ {
		opts.Levels[i].FilterPolicy = bloomFilter
		if opts.TargetFileSizes[i] = tableSize; i >= largeTables {
			opts.TargetFileSizes[i] = 4 * opts.TargetFileSizes[i-1]
		}
	}
	opts.Experimental.EnableColumnarBlocks = func() bool { return true }
	opts.Experimental.FileCacheShards = fileCacheShards
	opts.Experimental.CompactionScheduler = s.compactions
	opts.Experimental.ValueSeparationPolicy = s.separationPolicy
	return s.openPebble(ctx, dir, opts)
}

// openPebble opens Pebble.
//
// Pebble starts compactions and statistics collection before pebble.Open returns. If Open failed
// after that point, Pebble would release the file cache while these background tasks still use it,
// and the process would crash. So if a background task finds corruption, the vfsx.Guard starts
// blocking writes only after Pebble has opened. Pebble can then be closed normally, and closing
// waits for the tasks.
func (s *store) openPebble(ctx context.Context, dir string, opts *pebble.Options) error {
	type result struct {
		db  *pebble.DB
		err error
	}
	done := make(chan result, 1)
	var settled atomic.Bool
	s.opening.Store(true)
	go func() {
		defer opts.FileCache.Unref() // An open Pebble holds its own reference.
		r := result{err: errors.New("failed to open the metadata database")}
		defer func() {
			if p := recover(); p != nil {
				r.err = fmt.Errorf("failed to open the metadata database: %v", p)
			}
			if settled.CompareAndSwap(false, true) {
				done <- r
				return
			}
			if r.db != nil {
				_ = r.db.Close() // The caller has stopped waiting.
			}
			_ = s.closeFiles()
		}()
		r.db, r.err = pebble.Open(dir, opts)
		s.fs.attempt.returned.Store(true)
	}()
	var err error
	select {
	case r := <-done:
		s.db, err, done = r.db, r.err, nil
	case <-s.stalled:
		err = s.guard.Tripped()
	case <-ctx.Done():
		err = errs.Wrap("disk.Open", ctx.Err())
	}
	left := s.db == nil && settled.CompareAndSwap(false, true)
	if done != nil && !left { // Pebble has returned just as the wait ended.
		if r := <-done; r.db != nil {
			err = errors.Join(err, r.db.Close())
		}
	}
	if s.db == nil && !left && err == nil {
		err = errors.New("failed to open the metadata database")
	}
	s.opening.Store(false)
	if err == nil && (s.guard.Tripped() != nil || s.ev.fault() != nil) {
		err = errors.Join(s.guard.Tripped(), s.ev.fault(), s.db.Close())
	}
	if err != nil && !left {
		_ = s.closeFiles()
		s.fs.attempt.removeOutputs()
	}
	return err
}

// closeFiles closes the checksum file, and the files that Pebble has left open.
func (s *store) closeFiles() error { return errors.Join(s.opened.CloseLeft(), s.sums.Close()) }

// binding returns the value of bindingKey for the drive with the given identity.
func binding(id *Identity) []byte { return append(append([]byte{1}, id.Cluster[:]...), id.Drive[:]...) }

// bind checks that the database belongs to the drive with the given identity. In a new database, it
// records the binding.
func (s *store) bind(id *Identity) error {
	want := binding(id)
	got, err := s.Get(bindingKey)
	switch {
	case err != nil:
		return err
	case got == nil && id.Forming:
		b := new(metadata.Batch)
		b.Set(bindingKey, want)
		return s.Apply(b, true)
	case got == nil:
		return errs.E("disk.Open", errs.Corrupt, "the metadata database has no drive ID; its contents are lost")
	case !slices.Equal(got, want):
		return errs.E("disk.Open", errs.Corrupt, "the metadata database belongs to another drive")
	}
	return nil
}

func (s *store) enter() error {
	if err := s.ev.fault(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closing {
		return errs.E("disk.store", errs.Drive, "drive is closed")
	}
	s.active++
	return nil
}

func (s *store) leave() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.active--; s.active == 0 && s.closing {
		close(s.idle)
	}
}

// result converts a Pebble error to an errs error. Damage has the kind errs.Drive, because it leaves
// the state of the rows unknown. Corruption that databaseFS has not detected retires the drive.
func (s *store) result(op string, err error) error {
	if err == nil {
		return nil
	}
	if pebble.IsCorruptionError(err) {
		s.ev.corrupt("a row read", err)
		return errs.As(op, errs.Corrupt, err)
	}
	if f := s.ev.fault(); f != nil {
		return f
	}
	return errs.As(op, errs.Drive, err)
}

// valueResult is like result, for an error of reading the row with the given key. It recognizes a
// damaged inline shard.
func (s *store) valueResult(op string, key []byte, err error) error {
	_, _, isShard := parseShardKey(key)
	if damage := damageIn(err); damage != nil && isShard && pebblefile.IsBlobFile(damage.at.name) {
		return fmt.Errorf("%w: %w", errDamagedShard, damage)
	}
	return s.result(op, err)
}

// recoverReadPanic recovers from a Pebble panic during a read. It must be deferred directly. The
// only plausible cause of such a panic is corruption, so the drive is retired. Pebble is neither
// used nor closed afterwards, because it may still hold its locks.
//
// A panic on one of Pebble's own goroutines still crashes the process; see databaseFS for the known
// case.
func (s *store) recoverReadPanic(op string, err *error) {
	p := recover()
	if p == nil {
		return
	}
	s.mu.Lock()
	s.poisoned = true
	s.mu.Unlock()
	cause := fmt.Errorf("metadata database: %v", p)
	s.ev.corrupt("a row read", cause)
	*err = errs.As(op, errs.Corrupt, cause)
}

// recoverRotationPanic recovers from the panic that Pebble raises if it cannot create a new log.
// Pebble's commit pipeline is still locked at that point. recoverRotationPanic takes the drive out
// of service. It must be deferred directly.
func (s *store) recoverRotationPanic(op string, err *error) {
	p := recover()
	if p == nil {
		return
	}
	s.mu.Lock()
	s.poisoned = true
	s.mu.Unlock()
	storeLog{s}.Fatalf("metadata database: %v", p)
	*err = s.result(op, fmt.Errorf("%v", p))
}

// Get implements metadata.KV.
func (s *store) Get(key []byte) (_ []byte, err error) {
	if err := s.enter(); err != nil {
		return nil, err
	}
	defer s.leave()
	defer s.recoverReadPanic("disk.Get", &err)
	v, closer, err := s.db.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, s.valueResult("disk.Get", key, err)
	}
	out := make([]byte, len(v))
	copy(out, v)
	if err := closer.Close(); err != nil { // Pebble reports an unreadable value only here.
		return nil, s.valueResult("disk.Get", key, err)
	}
	return out, nil
}

// GetMany implements metadata.ManyKV.
func (s *store) GetMany(keys [][]byte) ([][]byte, error) {
	return s.seekEach("disk.GetMany", keys, nil)
}

// GetScattered implements metadata.ScatteredKV. Get ignores the Bloom filters of the last level, and
// therefore reads a data block for each absent key.
func (s *store) GetScattered(keys [][]byte) ([][]byte, error) {
	return s.seekEach("disk.GetScattered", keys, &pebble.IterOptions{UseL6Filters: true})
}

// seekEach reads the values of the keys with one iterator.
func (s *store) seekEach(op string, keys [][]byte, options *pebble.IterOptions) (_ [][]byte, err error) {
	if err := s.enter(); err != nil {
		return nil, err
	}
	defer s.leave()
	defer s.recoverReadPanic(op, &err)
	it, err := s.db.NewIter(options)
	if err != nil {
		return nil, s.result(op, err)
	}
	values := make([][]byte, len(keys))
	for i, key := range keys {
		// SeekPrefixGE uses the Bloom filters, like Get.
		found := it.SeekPrefixGE(key) && bytes.Equal(it.Key(), key)
		err := it.Error()
		if found {
			var v []byte
			v, err = it.ValueAndErr()
			values[i] = bytes.Clone(v)
		}
		if err != nil {
			return nil, s.result(op, errors.Join(err, it.Close()))
		}
	}
	return values, s.result(op, it.Close())
}

// Apply implements metadata.KV. It is the commit point for everything that a drive acknowledges. If
// sync is true and Apply returns nil, the batch survives a power failure.
func (s *store) Apply(b *metadata.Batch, sync bool) (err error) {
	if err := s.enter(); err != nil {
		return err
	}
	defer s.leave()
	if err := s.checkNotBlocked(); err != nil {
		return err
	}
	pb := s.db.NewBatch()
	if sync && len(b.Ops) == 0 {
		// Pebble skips an empty batch, but earlier batches must still be synced.
		err = pb.LogData(nil, nil)
	}
	for i := range b.Ops {
		op := &b.Ops[i]
		switch op.Kind {
		case metadata.OpSet:
			set := pb.SetDeferred(len(op.Key), len(op.Value)+len(op.Tail))
			copy(set.Key, op.Key)
			copy(set.Value[copy(set.Value, op.Value):], op.Tail)
			err = set.Finish()
		case metadata.OpDelete:
			err = pb.Delete(op.Key, nil)
		case metadata.OpDeleteRange:
			err = pb.DeleteRange(op.Key, op.Value, nil)
		default:
			err = errs.E("disk.Apply", errs.Internal, "unknown operation in a batch")
		}
		if err != nil {
			return errors.Join(err, pb.Close())
		}
	}
	defer s.recoverRotationPanic("disk.Apply", &err)
	s.fronts.begin(b)
	defer s.fronts.end(b)
	if slices.ContainsFunc(b.Ops, func(op metadata.Op) bool { return len(op.Key) > 0 && op.Key[0] == nsShard }) {
		defer s.shardChanges.Add(1)
	}
	opts := pebble.NoSync
	if sync {
		opts = pebble.Sync
		s.pace.enter()
		defer s.pace.leave()
	}
	if err := s.db.Apply(pb, opts); err != nil {
		return s.result("disk.Apply", err)
	}
	// After a fatal error, Pebble returns nil if its logger does not exit. Check the vfsx.Guard,
	// which has already recorded the failure in that case.
	if err := s.guard.Tripped(); err != nil {
		return s.result("disk.Apply", err)
	}
	if sync && s.commits != nil {
		s.commits.Add(1)
	}
	return pb.Close()
}

// rejectCalls makes the store reject new operations.
func (s *store) rejectCalls() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closing {
		s.closing = true
		if s.active == 0 {
			close(s.idle)
		}
	}
}

// flush starts flushing the memtables to tables in the background.
func (s *store) flush() (err error) {
	if err := s.enter(); err != nil {
		return err
	}
	defer s.leave()
	defer s.recoverRotationPanic("disk.flush", &err)
	_, err = s.db.AsyncFlush()
	return s.result("disk.flush", err)
}

// longLog is the maximum amount of write-ahead log that store.close leaves for the next start to
// replay. Replaying takes several times as long as flushing the same data to a table.
const longLog = 4 << 20

// close waits for operations in flight and closes Pebble. If ctx is done first, it abandons any
// goroutine that still hangs in the kernel or in Pebble. Such a goroutine cannot modify anything,
// because the vfsx.Guard now blocks all writes. The goroutine exits when its operation returns.
func (s *store) close(ctx context.Context) error {
	defer s.compactions.shutDown()
	s.rejectCalls()
	select {
	case <-s.idle:
	case <-ctx.Done():
		s.guard.Trip(errs.E("disk.Close", errs.Drive, "drive is closed"))
		// Release the files and the memory once the operations return. The drive may be reopened then.
		go func() { _ = s.close(context.WithoutCancel(ctx)) }()
		return errs.As("disk.Close", errs.Timeout, ctx.Err())
	}
	s.mu.Lock()
	poisoned := s.poisoned
	s.mu.Unlock()
	if poisoned {
		// The drive is already out of service.
		_ = s.closeFiles()
		return nil
	}
	done := make(chan error, 1)
	go func() {
		defer func() {
			if p := recover(); p != nil {
				done <- fmt.Errorf("metadata database: %v", p)
			}
		}()
		s.shortenLog(ctx)
		err := s.db.Close()
		done <- errors.Join(err, s.closeFiles())
	}()
	select {
	case err := <-done:
		s.guard.Trip(errs.E("disk.Close", errs.Drive, "drive is closed"))
		return err
	case <-ctx.Done():
		s.guard.Trip(errs.E("disk.Close", errs.Drive, "drive is closed"))
		return errs.As("disk.Close", errs.Timeout, ctx.Err())
	}
}

// shortenLog flushes the memtables if the log is long, so that the next start need not replay it.
// It stops waiting if the vfsx.Guard reports a failure, because Pebble would retry the flush
// forever on a failing drive.
func (s *store) shortenLog(ctx context.Context) {
	if s.guard.Tripped() != nil || s.db.Metrics().MemTable.Size <= longLog {
		return
	}
	written, err := s.db.AsyncFlush()
	if err != nil {
		return
	}
	poll := time.NewTicker(50 * time.Millisecond)
	defer poll.Stop()
	for s.guard.Tripped() == nil {
		select {
		case <-written:
			return
		case <-ctx.Done():
			return
		case <-poll.C:
		}
	}
}

// storeLog forwards Pebble's messages to the drive's logger. Informational messages are logged at
// debug level.
type storeLog struct{ s *store }

func (l storeLog) Infof(format string, args ...any) {
	if l.s.log.Enabled(context.Background(), slog.LevelDebug) {
		l.s.log.Debug("metadata database: " + fmt.Sprintf(format, args...))
	}
}

func (l storeLog) Errorf(format string, args ...any) {
	l.s.log.Warn("metadata database: " + fmt.Sprintf(format, args...))
}

// Fatalf is called when Pebble cannot continue. It takes the drive out of service and returns
// instead of exiting the process.
func (l storeLog) Fatalf(format string, args ...any) {
	err := fmt.Errorf(format, args...)
	for _, a := range args {
		if e, ok := a.(error); ok && pebble.IsCorruptionError(e) {
			l.s.ev.corrupt("commit", err)
		}
	}
	l.s.ev.writeFailed("commit", metaDir, err)
	l.s.guard.Trip(err)
}

var (
	_ metadata.KV   = (*store)(nil)
	_ metadata.Iter = (*storeIter)(nil)
)
