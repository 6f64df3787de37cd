package disk

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/internal/devices"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
)

// Options configures Open. Epoch is required; all other fields have defaults.
type Options struct {
	// Cluster and Drive specify the identity expected at the path. A zero ID matches any.
	Cluster, Drive ID
	// Epoch returns the epoch in which this drive serves a partition, and whether it is a member.
	Epoch func(partition uint32) (epoch uint64, member bool)
	// Layout, if set, returns the current layout, or nil until that is known. The drive uses it
	// only to identify itself in the repairs that it queues.
	Layout func() *placement.Layout
	// MetadataDirs lists the directories that are searched for the drive's metadata location, if its
	// database is not on the drive.
	MetadataDirs []string
	// Cache is the block cache of the metadata database, shared between drives. If nil, the drive
	// gets its own 8 MiB cache. Memtables count against the cache, so it should be larger than the
	// memtables of all drives together.
	Cache *pebble.Cache
	// Logger receives the drive's log messages. If nil, they are discarded.
	Logger *slog.Logger
	// Now returns the current time. If nil, time.Now is used.
	Now func() time.Time
	// MemTableSize is the maximum size in bytes of each of the database's up to three memtables.
	// The default is 16 MiB.
	MemTableSize int
	// Buffered keeps shard files in the page cache even where direct I/O works.
	Buffered bool
	// PageCache is the number of bytes of this drive's files that the page cache is expected to hold.
	// Shards that clients read repeatedly are read through the page cache, up to this total size less
	// that of the metadata database. Zero disables this.
	PageCache int64
	// ReserveBytes is the free space below which new shards are rejected. A negative value disables
	// the reserve, and that of inodes.
	//
	// The default is 5% of the file system or 1 GiB, whichever is less. It is raised to the size of
	// eight memtables if that is more, but on a small file system only up to a quarter of its size.
	ReserveBytes int64
	// Beside, if set, returns the number of bytes that other drives on the same file system need
	// for compactions. This drive keeps that space free in addition to its own reserve. The file
	// system is the one that holds the metadata database.
	Beside func() uint64
	// Grace is how long shards remain available to readers after a committed metadata record has
	// stopped referencing them. The default is 60 seconds.
	Grace time.Duration
	// SweepEvery is the garbage collection interval. The default is 5 seconds. A negative value
	// disables garbage collection.
	SweepEvery time.Duration
	// MaxOpenFiles limits the tables and logs that the database keeps open. The default is 500.
	MaxOpenFiles int
	// MaxInFlight limits the number of concurrent blocking operations. The default is 512.
	MaxInFlight int
	// StuckAfter is how long a busy drive can go without completing an operation before new calls
	// are rejected immediately. The default is 5 seconds.
	StuckAfter time.Duration
	// HoldSweep postpones a startup sweep that would remove shards until StartSweep is called. Set it
	// if the drive may have been rolled back.
	HoldSweep bool
	// Hold, if set, postpones every sweep and garbage collection until it is closed.
	Hold <-chan struct{}
	// Calls, if set, counts the drive's file system calls. It must be new. It is fenced when the drive
	// is closed, or fails to open, so it must be nil for MoveMetadata.
	Calls *vfsx.Calls
	// AfterFailure makes Open test that the disk accepts writes, before it opens the database. That saves
	// replaying the logs in vain.
	AfterFailure bool

	repairing bool // see Stopped.Open
	noPacks   bool // Every shard is written to a file; for tests.
}

func (o Options) withDefaults() Options {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.MemTableSize <= 0 {
		o.MemTableSize = defaultMemTable
	}
	if o.Grace <= 0 {
		o.Grace = 60 * time.Second
	}
	if o.SweepEvery == 0 {
		o.SweepEvery = 5 * time.Second
	}
	if o.MaxOpenFiles <= 0 {
		o.MaxOpenFiles = 500
	}
	if o.MaxInFlight <= 0 {
		o.MaxInFlight = 512
	}
	if o.StuckAfter <= 0 {
		o.StuckAfter = 5 * time.Second
	}
	if o.Epoch == nil {
		o.Epoch = func(uint32) (uint64, bool) { return 0, false }
	}
	return o
}

// NewCache returns a cache of size bytes for Options.Cache, or nil if size is 0. The cache is never
// released, because a drive that hung while opening may still use it later.
func NewCache(size int64) *pebble.Cache {
	if size == 0 {
		return nil
	}
	return pebble.NewCache(size)
}

// Fault describes why a drive is out of service.
type Fault struct {
	Corrupt bool // rows are corrupt, so the drive is permanently retired
	Reason  string
	At      time.Time
	Err     error
}

// Drive is one open drive. It implements metadata.Replica. Its methods are safe for concurrent use.
type Drive struct {
	fs      vfs.FS
	checkFS vfs.FS // fs for periodic checks; see vfsx.Calls.WrapChecks
	path    string
	o       Options
	log     *slog.Logger
	lock    io.Closer
	store   *store
	files   vfsx.Files
	packs   *packs
	rereads rereads
	// resized is the time of the last resizeRereads, and resizing is set while that runs.
	resized  atomic.Pointer[time.Time]
	resizing atomic.Bool
	// sectors reports unreadable sectors of shards as damage.
	sectors *sectorGuard
	sweep   startupSweep
	damage  damageWatcher
	// adopting is true while the identity has featureAdoptShards.
	adopting atomic.Bool
	// place returns the file system and disk that the drive is on. It is computed only once,
	// because a drive that is remounted is also reopened.
	place    func() devices.Place
	gate     *gate
	inode    vfsx.Inode // inode of the meta directory; used by Present
	hasInode bool
	// osFiles is true if fs is the operating system's file system, which has symbolic links.
	osFiles bool
	// ownIdentity caches the contents of the identity file from the last check that found this
	// drive's ID in it. Unchanged contents then need not be parsed again.
	ownIdentity atomic.Pointer[[]byte]

	// location is the drive's metadata location, or "" if the database is on the drive. The other
	// fields of this group are used only if it is set.
	location   string
	metaPlace  func() devices.Place // like place, for the location
	metaUsage  *usageSample         // free space of the location's file system
	driveInode vfsx.Inode           // inode of the drive's directory; used by Present
	generation generationKeeper

	acceptor *metadata.Acceptor
	// recheck is what a retirement stores in Identity.Recheck. It is nil once the drive is open.
	recheck atomic.Pointer[Recheck]

	writesHung atomic.Bool          // see SetWritesHung
	readGate   atomic.Pointer[gate] // replaces gate while writesHung is true; nil until then

	slowDirSyncs atomic.Bool // the last sync of a shard directory was slow; see syncShard

	fault   atomic.Pointer[Fault]
	faulted chan struct{} // closed on the first fault
	stats   driveStats
	usage   usageSample
	deleted deletedRows

	inlineGarbage inlineGarbage

	ctx        context.Context // canceled by Close
	cancel     context.CancelFunc
	goroutines sync.WaitGroup // the drive's goroutines, except the gate's workers

	shardDirsMu sync.Mutex // held while a missing shard directory is created and synced

	identityMu sync.Mutex // serializes identity changes; mu is not held during their I/O

	// shardLocks serialize the operations on each shard: create, persist, remove and sweep. Two
	// shards that share a lock cannot be appended to a pack together.
	shardLocks [4096]sync.Mutex

	// mu guards the fields below.
	mu       sync.Mutex
	identity Identity
	writers  map[shardChunk]*shardWriter
	closed   bool
}

type driveStats struct {
	readErrors, writeErrors, slow, swept, syncs atomic.Uint64
	failedShardReads                            atomic.Uint64 // since the last successful one
	failedReadTests                             atomic.Uint64 // since the last successful one
	needsReadTest                               atomic.Bool   // see TestReads
	sweeping                                    atomic.Bool
	reads, uncachedReads, writes, calls         latencyRecorder
}

// lockDrive takes the drive's lock.
func lockDrive(fsys vfs.FS, path string) (io.Closer, error) {
	l, err := fsys.Lock(fsys.PathJoin(path, lockFile))
	if err == nil {
		return l, nil
	}
	var pe *fs.PathError
	if errors.As(err, &pe) || errors.Is(err, syscall.EIO) || errors.Is(err, syscall.ENOLCK) {
		return nil, &StatusError{Path: path, Status: Unreadable, Detail: "cannot be locked: failed to create its lock file", Err: err}
	}
	return nil, &StatusError{Path: path, Status: InUse,
		Detail: "is in use: stop the other ostraka process that has it open (lock file: " + fsys.PathJoin(path, lockFile) + ")", Err: err}
}

// Open opens the drive at path. It returns a *StatusError if the directory is not a drive, is not
// the expected drive, is in use, has a newer format, is retired, or is corrupt. In those cases
// nothing is modified, except that a corrupt drive is marked as retired. If the drive is still
// being initialized (Identity.Forming), Open creates its missing files and directories.
func Open(ctx context.Context, fsys vfs.FS, path string, o Options) (*Drive, error) {
	o = o.withDefaults()
	if err := ctx.Err(); err != nil {
		return nil, errs.Wrap("disk.Open", err)
	}
	osFiles := fsys == vfs.Default
	calls := cmp.Or(o.Calls, vfsx.NewCalls(path))
	checkFS := vfsx.Insist(calls.WrapChecks(fsys))
	fsys = vfsx.Insist(calls.Wrap(fsys))
	in := Inspect(fsys, path)
	if in.Status == Empty {
		return nil, &StatusError{Path: path, Status: Empty, Detail: "is empty, but should contain a formatted drive; check that its disk is mounted"}
	}
	if in.Err != nil {
		return nil, in.Err
	}
	if err := checkExpectedIdentity(path, in.Identity, &o); err != nil {
		return nil, err
	}
	lock, err := lockDrive(fsys, path)
	if err != nil {
		return nil, err
	}
	if len(o.MetadataDirs) > 0 {
		// The previous holder of the lock may have advanced the generation or moved the metadata.
		if again := Inspect(fsys, path); again.Status == Identified && again.Identity.Drive == in.Identity.Drive {
			in = again
		}
	}
	d := &Drive{fs: fsys, path: path, place: sync.OnceValue(func() devices.Place { return devices.Of(path) }), o: o, lock: lock, identity: *in.Identity, faulted: make(chan struct{}),
		writers: make(map[shardChunk]*shardWriter), osFiles: osFiles, checkFS: checkFS}
	d.generation.d = d
	d.sweep.d = d
	d.sweep.start = make(chan struct{}, 1)
	d.adopting.Store(in.Identity.adoptsShards())
	d.damage.d = d
	d.damage.blobs = map[string]*damagedBlobFile{}
	d.log = o.Logger.With("drive", in.Identity.Num, "path", path)
	d.ctx, d.cancel = context.WithCancel(context.WithoutCancel(ctx))
	d.gate = newGate(o.MaxInFlight, o.StuckAfter, o.Now, d.serve)
	if err := d.open(ctx, in.Warning); err != nil {
		d.cancel()
		d.goroutines.Wait()
		calls.Fence()
		return nil, errors.Join(err, d.lock.Close())
	}
	return d, nil
}

// checkExpectedIdentity checks that id is the identity that o expects, and that the drive is
// neither retired nor quarantined by an operator.
func checkExpectedIdentity(path string, id *Identity, o *Options) error {
	switch {
	case !o.Cluster.IsZero() && id.Cluster != o.Cluster:
		return &StatusError{Path: path, Status: Foreign, Identity: id,
			Detail: fmt.Sprintf("belongs to cluster %s, but this is cluster %s; mount the correct disk", id.Cluster, o.Cluster)}
	case !o.Drive.IsZero() && id.Drive != o.Drive:
		return &StatusError{Path: path, Status: WrongDrive, Identity: id,
			Detail: fmt.Sprintf("is drive %d (%s), but should be drive %s; mount the correct disk", id.Num, id.Drive, o.Drive)}
	case o.repairing && (id.Repair != nil || id.Retired == ""):
	case id.Retired != "":
		return &StatusError{Path: path, Status: Retired, Identity: id,
			Detail: fmt.Sprintf("(drive %d) was retired: %s. %s", id.Num, id.Retired, id.retirementAdvice())}
	case id.Hold != nil:
		return &StatusError{Path: path, Status: Held, Identity: id,
			Detail: fmt.Sprintf("(drive %d) was quarantined by an operator: %s; release it to use it again", id.Num, id.Hold.Why)}
	}
	return nil
}

func (d *Drive) open(ctx context.Context, warning string) error {
	if err := d.openLocation(); err != nil {
		return err
	}
	if warning != "" {
		d.log.Warn(warning)
		// One of the two identity files is damaged or outdated, so rewrite both. Having two good
		// copies matters more than preserving the damaged file as evidence.
		d.identity.Revision++
		if err := writeIdentity(d.fs, d.path, &d.identity); err != nil {
			return &StatusError{Path: d.path, Status: Unreadable, Detail: "is not writable: failed to repair its damaged identity file", Err: err}
		}
	}
	if err := d.makeDirs(); err != nil {
		return err
	}
	if d.o.AfterFailure {
		if err := d.testWrite(); err != nil {
			return &StatusError{Path: d.path, Status: Unreadable, Detail: "is not writable", Err: err}
		}
	}
	if fi, err := d.fs.Stat(d.subdir(metaDir)); err == nil {
		d.inode, d.hasInode = vfsx.InodeOf(fi)
	}
	d.files = vfsx.NewFiles(d.fs, d.path, !d.o.Buffered)
	d.sectors = newSectorGuard(d.files, d.o.Now, d)
	d.packs = newPacks(d)
	d.rereads.budget.Store(d.o.PageCache)
	meta := d.subdir(metaDir)
	st := newStore(d.fs, d.log, storeEvents{
		writeFailed: d.onWriteFailed, readFailed: d.onDatabaseReadFailed, corrupt: d.retire, slow: d.onSlow, fault: d.faultError,
		full: d.databaseUsage().full})
	d.store = st
	if d.location != "" {
		st.commits = &d.generation.commits
	}
	d.recheck.Store(newRecheck(d.fs, meta))
	sums, err := checkAndRestoreLogs(d.fs, meta, d.identity.Forming, d.log)
	if err != nil {
		return d.storeFailed(err)
	}
	if err := removeOutdatedManifestCopies(d.fs, meta); err != nil {
		return d.storeFailed(err)
	}
	st.recordSums(d.fs, meta, sums)
	if err := st.open(ctx, meta, &d.o, d.identity.Forming); err != nil {
		return d.storeFailed(err)
	}
	if err := d.start(ctx); err != nil {
		err = d.storeFailed(err)
		wait := closeTimeout
		if d.fault.Load() != nil {
			wait = faultyTimeout
		}
		ctx, cancel := context.WithTimeout(d.ctx, wait)
		defer cancel()
		return errors.Join(err, st.close(ctx))
	}
	d.recheck.Store(nil)
	d.spawn(d.packs.closeWithDrive)
	d.spawnAfterHold(d.sweep.run)
	d.spawnAfterHold(d.sweepGarbage)
	d.spawn(d.damage.run)
	if d.location != "" {
		d.spawn(d.generation.advancePeriodically)
	}
	return nil
}

// start checks that the database belongs to this drive (see store.bind), and creates the acceptor.
// It does both on a separate goroutine. If the drive fails in the meantime, start abandons that
// goroutine, which may be blocked in the database forever.
func (d *Drive) start(ctx context.Context) error {
	type result struct {
		a   *metadata.Acceptor
		err error
	}
	// Copy the identity. If another goroutine detects corruption, it modifies the original.
	id := d.Identity()
	done := make(chan result, 1)
	go func() {
		bind := d.store.bind
		if d.location != "" {
			bind = d.generation.bind
		}
		err := bind(&id)
		var a *metadata.Acceptor
		if err == nil {
			a, err = metadata.NewAcceptor(metadata.AcceptorConfig{KV: d.store, Shards: shardStore{d}, Epoch: d.o.Epoch, Now: d.o.Now})
		}
		done <- result{a, err}
	}()
	select {
	case r := <-done:
		d.acceptor = r.a
		return r.err
	case <-d.faulted:
		return d.faultError()
	case <-ctx.Done():
		d.Quarantine("opening the drive timed out", ctx.Err())
		return errs.Wrap("disk.Open", ctx.Err())
	}
}

// spawn runs f on a goroutine that Close waits for. f must return when d.ctx is done. After Close,
// spawn does nothing and returns false.
func (d *Drive) spawn(f func()) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return false
	}
	d.goroutines.Add(1)
	go func() {
		defer d.goroutines.Done()
		f()
	}()
	return true
}

// spawnAfterHold is like spawn, but runs f only once Options.Hold is closed.
func (d *Drive) spawnAfterHold(f func()) {
	d.spawn(func() {
		if d.o.Hold != nil {
			select {
			case <-d.o.Hold:
			case <-d.ctx.Done():
				return
			}
		}
		f()
	})
}

// storeFailed classifies an error from opening the database. Corruption retires the drive.
func (d *Drive) storeFailed(err error) error {
	if vfsx.IsMediaError(err) && d.fault.Load() == nil {
		if damage := findUnreadableLog(d.fs, d.subdir(metaDir)); damage != nil {
			err = damage
		}
	}
	switch f := d.fault.Load(); {
	case f != nil && f.Corrupt:
		err = f.Err
	case f == nil && damageIn(err) != nil:
		err = errs.As("disk.Open", errs.Corrupt, damageIn(err))
	case d.location != "" && StatusOf(err) != 0:
		return err
	case vfsx.NoRoom(err):
		return &StatusError{Path: d.path, Status: Unreadable, Err: err,
			Detail: "has a metadata database that cannot be opened because the disk is full or has no free inodes; free some space (see \"Drives are full\" in docs/operations/troubleshooting.md)"}
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EIO) || errors.Is(err, syscall.EROFS) || vfsx.Exhausted(err) || f != nil:
		return &StatusError{Path: d.path, Status: Unreadable, Detail: "has a metadata database that cannot be opened", Err: err}
	}
	damaged := pebble.IsCorruptionError(err) || errs.Is(err, errs.Corrupt) || vfsx.IsNotExist(err) || errors.Is(err, pebble.ErrDBDoesNotExist)
	if !damaged || d.Identity().Forming {
		return &StatusError{Path: d.path, Status: Unreadable, Detail: "has a metadata database that cannot be opened", Err: err}
	}
	if err := d.checkRecordsMounted(); err != nil {
		return err
	}
	id := d.Identity()
	d.retire("startup", err)
	return &StatusError{Path: d.path, Status: Corrupt, Identity: &id,
		Detail: fmt.Sprintf("(drive %d): the metadata database is corrupt. %s", id.Num, recheckAdvice), Err: err}
}

// makeDirs creates the drive's directories if the drive is still being initialized
// (Identity.Forming). Otherwise it checks that they exist.
func (d *Drive) makeDirs() error {
	meta, shards := d.subdir(metaDir), d.subdir(shardsDir)
	if !d.identity.Forming {
		if err := cmp.Or(d.checkMounted(metaDir), d.checkMounted(shardsDir)); err != nil {
			return err
		}
		d.restrictDirs(meta, shards)
		// If an earlier sync has failed, the identity that was just read may exist only in the cache.
		// The same applies to a shard directory that was created again.
		if err := cmp.Or(vfsx.SyncDir(d.fs, d.path), vfsx.SyncDir(d.fs, shards)); err != nil {
			return &StatusError{Path: d.path, Status: Unreadable, Detail: "is not writable", Err: err}
		}
		return nil
	}
	// Only the process owner gets access. These directories hold the data and metadata of all
	// buckets, and the control plane records, which include the root secret key.
	err := d.fs.MkdirAll(meta, privateDir)
	for i := 0; i < 256 && err == nil; i++ {
		err = d.fs.MkdirAll(d.fs.PathJoin(shards, fmt.Sprintf("%02x", i)), privateDir)
	}
	if err == nil {
		err = vfsx.SyncDir(d.fs, shards)
	}
	if err == nil {
		err = vfsx.SyncDir(d.fs, d.path)
	}
	if err != nil {
		return &StatusError{Path: d.path, Status: Unreadable, Detail: "cannot be formatted", Err: err}
	}
	return nil
}

// testWrite writes, syncs and removes a small file on the disk of the database.
func (d *Drive) testWrite() error {
	name := d.fs.PathJoin(cmp.Or(d.location, d.path), "write"+vfsx.TempSuffix)
	err := vfsx.WriteFile(d.fs, name, make([]byte, page))
	return cmp.Or(err, d.fs.Remove(name))
}

// restrictDirs makes the drive's directories private again, for example after a copy that did not
// preserve modes. A user who can read the database obtains the root secret key and can impersonate
// any node of the cluster. It only logs a warning if a directory is not the server's own, or if just its
// group has access, which an operator grants deliberately, such as for a backup job.
func (d *Drive) restrictDirs(dirs ...string) {
	for _, dir := range dirs {
		fi, err := d.fs.Stat(dir)
		switch {
		case err != nil || fi.Mode().Perm()&^privateDir == 0:
		case fi.Mode().Perm()&0o007 != 0 && vfsx.RestrictOwnDir(dir, fi):
			d.log.Warn("removed the access of other users to a directory of this drive; rotate the keys if another user could have read them",
				"directory", dir, "previous_mode", fmt.Sprintf("%#o", fi.Mode().Perm()))
		default:
			d.log.Warn("other users on this machine can read this drive's object data or metadata, including the cluster's secrets; "+
				"run chmod 700 on the directory (or restrict its ACL or mount options), and rotate the keys if another user could have read them",
				"directory", dir, "mode", fmt.Sprintf("%#o", fi.Mode().Perm()))
		}
	}
}

// privateDir is the mode of the directories of a drive.
const privateDir = 0o700

// MarkFormed clears Identity.Forming to record that the drive is fully initialized. From then on,
// the drive's database must exist.
func (d *Drive) MarkFormed(ctx context.Context) error {
	return d.run(ctx, "disk.MarkFormed", func(context.Context) error {
		err := d.updateIdentity(func(id *Identity) bool {
			formed := id.Forming
			id.Forming = false
			return formed
		})
		if err != nil {
			return d.failed("write identity", identityFile, err)
		}
		return nil
	})
}

// SetHold records an operator's quarantine (a hold) in the identity. The drive keeps working until
// it is closed. It cannot be reopened until the package-level SetHold function releases the hold.
func (d *Drive) SetHold(ctx context.Context, hold Hold) error {
	return d.run(ctx, "disk.SetHold", func(context.Context) error {
		if err := d.updateIdentity(func(id *Identity) bool { id.Hold = &hold; return true }); err != nil {
			return d.failed("write identity", identityFile, err)
		}
		return nil
	})
}

// SetRetired records in the identity that the drive is permanently out of service and why, for
// example because it was replaced. The drive keeps working until it is closed.
func (d *Drive) SetRetired(ctx context.Context, why string) error {
	return d.run(ctx, "disk.SetRetired", func(context.Context) error {
		if err := d.updateIdentity(func(id *Identity) bool { id.Retired, id.Recheck = why, nil; return true }); err != nil {
			return d.failed("write identity", identityFile, err)
		}
		return nil
	})
}

// updateIdentity modifies the identity with the given callback, and stores the result first on disk
// and then in memory. If the callback returns false, updateIdentity does nothing.
func (d *Drive) updateIdentity(change func(*Identity) bool) error {
	return d.updateIdentityOn(d.fs, change)
}

// updateIdentityOn is like updateIdentity, but writes through fsys.
func (d *Drive) updateIdentityOn(fsys vfs.FS, change func(*Identity) bool) error {
	d.identityMu.Lock()
	defer d.identityMu.Unlock()
	id := d.Identity()
	if !change(&id) {
		return nil
	}
	// If the directory was emptied while the drive was in service, do not make it look like a drive
	// again. If another disk was mounted there, do not overwrite its identity.
	if err := d.checkIdentityFile(); StatusOf(err) == WrongDrive || vfsx.IsNotExist(err) {
		return err
	}
	id.Revision++
	if err := writeIdentity(fsys, d.path, &id); err != nil {
		return err
	}
	d.mu.Lock()
	d.identity = id
	d.mu.Unlock()
	return nil
}

// Identity returns the drive's identity.
func (d *Drive) Identity() Identity {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.identity
}

// Path returns the directory of the drive.
func (d *Drive) Path() string { return d.path }

// Num returns the drive's number in its cluster.
func (d *Drive) Num() uint16 { return d.Identity().Num }

// Fault returns the reason why the drive is out of service, or nil if it is in service.
func (d *Drive) Fault() *Fault { return d.fault.Load() }

// Faulted returns a channel that is closed when the drive is quarantined or retired.
func (d *Drive) Faulted() <-chan struct{} { return d.faulted }

// Present checks that the drive is still mounted at its path. It returns an error if the directory
// there is no longer the one that was opened, or has lost its identity file. Present accesses the
// file system and may block.
func (d *Drive) Present() error {
	fi, err := d.checkFS.Stat(d.subdir(metaDir))
	if vfsx.Exhausted(err) {
		return nil // A resource limit is no evidence that the drive is missing.
	}
	if err != nil {
		return &StatusError{Path: d.path, Status: Missing, Detail: "is no longer accessible", Err: err}
	}
	if in, ok := vfsx.InodeOf(fi); ok && d.hasInode && in != d.inode {
		return &StatusError{Path: d.path, Status: WrongDrive, Detail: "is no longer the directory that the server opened; check whether its disk was unmounted or replaced"}
	}
	return cmp.Or(d.checkIdentityFile(), d.checkDriveInode(), d.checkShardsMounted())
}

// checkIdentityFile returns an error if the identity on disk is missing or belongs to another
// drive.
func (d *Drive) checkIdentityFile() error {
	var main *Identity
	text, err := vfsx.ReadFile(d.checkFS, d.fs.PathJoin(d.path, identityFile), maxIdentity)
	if err == nil {
		if own := d.ownIdentity.Load(); own != nil && bytes.Equal(text, *own) {
			return nil
		}
		if main, err = decodeIdentity(text); err == nil && main.Drive == d.Identity().Drive {
			d.ownIdentity.Store(&text)
		}
	}
	if err != nil {
		main, err = readIdentity(d.checkFS, d.fs.PathJoin(d.path, identityCopy))
	}
	if vfsx.Exhausted(err) {
		return nil
	}
	if err != nil {
		return &StatusError{Path: d.path, Status: Missing, Detail: "has lost its identity file", Err: err}
	}
	if main.Drive != d.Identity().Drive {
		return &StatusError{Path: d.path, Status: WrongDrive, Identity: main, Detail: "is no longer the drive that the server opened: the identity file at this path belongs to another drive"}
	}
	return nil
}

// ReasonRemoved is the reason for taking a drive out of service that no longer belongs to the
// cluster.
const ReasonRemoved = "it was replaced, drained or force-removed"

// Quarantine takes the drive out of service for the given reason. Later calls have no effect. The
// drive does not log its fault, because its owner logs the change of state.
func (d *Drive) Quarantine(reason string, err error) {
	d.setFault(&Fault{Reason: reason, Err: err, At: d.o.Now()})
}

func (d *Drive) setFault(f *Fault) bool {
	if !d.fault.CompareAndSwap(nil, f) {
		return false
	}
	if d.store != nil && !(f.Corrupt && d.store.opening.Load()) { // see openPebble
		d.store.guard.Trip(d.faultError())
	}
	close(d.faulted)
	d.failGates(d.faultError())
	return true
}

// faultError returns the error that all operations fail with after a fault, or nil if there is no
// fault.
func (d *Drive) faultError() error {
	f := d.fault.Load()
	if f == nil {
		return nil
	}
	what := "drive is quarantined: "
	if f.Corrupt {
		what = "drive is retired: "
	}
	return &errs.Error{Op: "disk", Kind: errs.Drive, Msg: what + f.Reason, Err: f.Err}
}

// retire permanently takes the drive out of service because rows are corrupt. It records this in
// the identity if the drive is still writable.
func (d *Drive) retire(where string, err error) {
	d.mu.Lock()
	num, forming := d.identity.Num, d.identity.Forming
	d.mu.Unlock()
	if forming {
		d.Quarantine("found damage in the metadata database while initializing the drive, at "+where, err)
		return
	}
	reason := fmt.Sprintf("drive %d (%s) has a corrupt metadata database, detected at %s: %v", num, d.path, where, err)
	recheck := d.recheck.Load()
	// Start the goroutine before publishing the fault, so that a Close triggered by the fault waits
	// for it.
	first := make(chan bool, 1)
	d.spawn(func() {
		if !<-first {
			return
		}
		if err := d.checkRecordsMounted(); err != nil {
			d.log.Warn("taking the drive offline: part of its metadata database is inaccessible; check that the disk is mounted", "cause", err)
			return
		}
		if err := d.updateIdentity(func(id *Identity) bool { id.retire(reason, recheck); return true }); err != nil {
			d.log.Error("failed to mark the drive as retired", "cause", err)
		}
	})
	first <- d.setFault(&Fault{Corrupt: true, Reason: reason, Err: err, At: d.o.Now()})
}

func (d *Drive) onWriteFailed(op, path string, err error) {
	if vfsx.Exhausted(err) {
		// The database cannot continue without this file, but the drive can be reopened once the
		// process has resources again.
		d.Quarantine(fmt.Sprintf("%s of %s failed because the process or machine reached a resource limit: %v; the drive is not faulty and will be reopened", op, path, err), err)
		return
	}
	d.stats.writeErrors.Add(1)
	d.Quarantine(fmt.Sprintf("%s of %s failed: %v", op, path, err), err)
}

func (d *Drive) onReadFailed(op, path string, err error) {
	d.stats.readErrors.Add(1)
	d.log.Warn("read failed", "op", op, "file", path, "cause", err)
}

func (d *Drive) onSlow(path string, took time.Duration) {
	d.stats.slow.Add(1)
	d.log.Warn("drive is slow", "file", path, "took", took)
}

// failed handles an error from modifying a file. It classifies the error, quarantines the drive if
// necessary, and returns the error to pass to the caller.
func (d *Drive) failed(op, path string, err error) error {
	switch {
	case vfsx.NoRoom(err):
		d.usage.invalidate()
		return &errs.Error{Op: "disk", Kind: errs.Full, Msg: "drive is full", Err: err}
	case vfsx.Exhausted(err):
		// The process or the machine has reached a resource limit. The drive is not faulty.
		return &errs.Error{Op: "disk", Kind: errs.Busy, Err: err}
	case errs.Is(err, errs.Exists):
		return &errs.Error{Op: "disk", Kind: errs.Exists, Err: err}
	}
	d.onWriteFailed(op, path, err)
	return d.faultError()
}

// closeTimeout limits how long Close waits for a hanging drive.
const closeTimeout = 10 * time.Second

// faultyTimeout limits how long Open waits for the database to close if the drive failed while
// opening.
const faultyTimeout = time.Second

// Close closes the drive and releases its lock. It waits for operations in flight until ctx is
// done, for at most ten seconds. Operations that still hang are abandoned and fenced off. Close
// reports them as an error, unless the drive is already faulty.
func (d *Drive) Close(ctx context.Context) error {
	left, err := d.close(ctx)
	if d.fault.Load() == nil {
		return errors.Join(left, err)
	}
	if left != nil {
		d.log.Debug("a faulty drive did not close cleanly", "cause", left)
	}
	return err
}

// Retire takes the drive out of service for the given reason and closes it. If Retire returns nil,
// no operation is in flight on the drive. An error of kind errs.Timeout means that some operations
// still hang. The drive was fenced off first, so those operations cannot change any record, and
// their results are never delivered.
func (d *Drive) Retire(ctx context.Context, reason string) error {
	d.Quarantine(reason, nil)
	left, err := d.close(ctx)
	if errs.Is(left, errs.Timeout) || errs.Is(left, errs.Canceled) {
		return d.hangingError("disk.Retire", left)
	}
	return err // Errors from closing the database do not matter, because the drive is never reused.
}

// Settle waits until no operation is in flight on a closed drive. If ctx is done or ten seconds
// pass first, it returns errs.Timeout, which has the same meaning as for Retire.
func (d *Drive) Settle(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, closeTimeout)
	defer cancel()
	if err := d.closeGates(ctx); err != nil {
		return d.hangingError("disk.Settle", err)
	}
	return nil
}

func (d *Drive) hangingError(op string, err error) error {
	return &errs.Error{Op: op, Kind: errs.Timeout, Msg: fmt.Sprintf("%d operations on the drive are still hanging; they are now blocked from changing its metadata", d.gate.inFlight()), Err: err}
}

// close closes the drive and returns two errors. The first reports abandoned operations or a
// failure to close the database. The second reports a failure to release the drive's lock.
func (d *Drive) close(ctx context.Context) (left, err error) {
	ctx, cancel := context.WithTimeout(ctx, closeTimeout)
	defer cancel()
	if d.location != "" && d.ctx.Err() == nil {
		d.generation.advanceIfWritten(ctx)
	}
	d.mu.Lock()
	if d.closed {
		d.mu.Unlock()
		return nil, nil
	}
	d.closed = true
	open := d.writers
	d.writers = map[shardChunk]*shardWriter{}
	d.mu.Unlock()
	d.cancel()
	d.store.rejectCalls()
	for _, w := range open {
		w.abandon()
	}
	left = d.closeGates(ctx)
	left = errors.Join(left, d.store.close(ctx))
	done := make(chan struct{})
	go func() { d.goroutines.Wait(); close(done) }()
	select {
	case <-done:
	case <-ctx.Done():
		left = errors.Join(left, errs.As("disk.Close", errs.Timeout, ctx.Err()))
	}
	if d.o.Calls != nil {
		d.o.Calls.Fence()
	}
	return left, d.lock.Close()
}
