package node

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
)

// Options configures OpenSet. All fields are optional.
type Options struct {
	// FS is the file system that contains the drives. If nil, the OS file system is used.
	FS vfs.FS
	// Cluster, if not zero, rejects drives of any other cluster. If zero, the cluster ID is taken
	// from the drives.
	Cluster disk.ID
	// Disk holds the options for opening each drive. The Set overrides Cluster, Drive, Epoch,
	// Layout, Beside, Calls, AfterFailure, Logger and Now.
	Disk disk.Options
	// WatchEvery is the interval between checks of each path. The default is 1 second. If negative,
	// paths are checked only by Check.
	WatchEvery time.Duration
	// Logger receives log messages. If nil, they are discarded.
	Logger *slog.Logger
	// Now returns the current time. If nil, time.Now is used.
	Now func() time.Time
	// Begin, if set, is called when all directories are empty, before they become drives of a new
	// cluster (or of an existing cluster, if Join is set). If it returns an error, nothing is
	// written and OpenSet fails with that error.
	Begin func() error
	// Ignore, if set, selects the entries of a directory that do not prevent OpenSet from formatting
	// it. It receives the path of an entry. The entries are left as they are.
	Ignore func(path string) bool
	// Spares lists further paths, which are never formatted when a cluster is created or joined. Once a
	// spare has become a drive, it is opened like any other path.
	Spares []string
	// NoForm makes OpenSet fail instead of creating a new cluster from empty directories.
	NoForm bool
	// Waiting, if set, is called with the paths that do not respond if OpenSet cannot return without them.
	Waiting func(late []string)
	// If Join is true and all directories are empty, OpenSet leaves them untouched and succeeds
	// without any open drive. The caller can then join an existing cluster with Enter and Recruit.
	Join bool
	// Create overrides Join: the empty directories become the founding drives of the cluster with the ID
	// Cluster. Set it once all nodes have promised to join that cluster.
	Create bool
	// CheckMetadataDir, if set, can reject the metadata directory of a drive before it is formatted.
	CheckMetadataDir func(dir string) error
	// AcceptMetadataRisk is reported in PathStatus.
	AcceptMetadataRisk bool
	// ConfirmMembers, if set, lets drives that were retired because of a damaged database return to
	// service (see disk.Reinstate). It must return an error unless the current control plane lists
	// all the given drives. If alone is true, no other drive is open, and the control plane has not
	// started.
	ConfirmMembers func(ctx context.Context, drives []*disk.ReadOnly, alone bool) error
	// OnLost is called when an open drive is closed because it is faulty, missing or taken out of
	// service. OnReturn is called when an offline drive is opened. Both run either on the goroutine
	// that watches the drive or in the method call that caused the change. They never run
	// concurrently for the same drive.
	OnLost   func(num uint16, err error)
	OnReturn func(num uint16)
	// BeforeService, if set, is called for each drive that was opened, before requests can reach it.
	BeforeService func(d *disk.Drive)
	// StopOnFork, if set, keeps drives that have forked out of service (see history.go). It is called if a
	// late drive reveals that a drive in service has forked. It must stop the process, without blocking.
	StopOnFork func(error)
}

// Set manages the drives of this process. It is safe for concurrent use.
type Set struct {
	o        Options
	fs       vfs.FS
	log      *slog.Logger
	founders []disk.Founder
	forks    *forkGuard // nil without Options.StopOnFork
	epoch    atomic.Pointer[func(drive uint16, partition uint32) (uint64, bool)]
	layout   atomic.Pointer[func() *placement.Layout]
	replaced atomic.Pointer[func(drive uint16) bool]
	ceilings atomic.Pointer[func(drive uint16) uint64] // see rollback.go
	witness  atomic.Pointer[Witness]
	online   atomic.Pointer[func(drive uint16) bool] // see IsNeeded
	sweeping atomic.Bool                             // StartSweeps was called.

	rollbackAssumed atomic.Bool   // AssumeRollback was called.
	retention       atomic.Uint32 // the argument of StartSweeps
	// inheritsLostWrites is true if new drives take over the report of a retired drive's lost writes.
	inheritsLostWrites atomic.Bool

	ctx     context.Context // canceled by Close
	cancel  context.CancelFunc
	monitor sync.WaitGroup // the goroutine that runs detectHangs
	closers sync.WaitGroup // the goroutines that it starts

	needMu sync.Mutex // keeps two drives from leaving a quorum that can spare only one of them

	slots []*slot // one per path, in the order given

	// byNum maps drive numbers to slots. Every drive call reads it, so reading takes no lock.
	byNum sync.Map

	// mu guards the fields below, and serializes changes to byNum.
	mu      sync.Mutex
	retired map[uint16]bool // drives that Retire has retired, which are never opened again
	formed  bool
	// cluster and node are zero until they are known.
	cluster, node disk.ID
}

// OpenSet opens the drives at paths, or creates a new cluster if all of them are empty. As long as
// one drive opens, problems with individual paths are reported by Status instead of as an error.
// A node of a cluster needs no open drive if one awaits a rebuild in place. OpenSet fails if the paths
// contain drives of two clusters, or the same drive twice.
func OpenSet(ctx context.Context, paths []string, o Options) (*Set, error) {
	if o.FS == nil {
		o.FS = vfs.Default
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.WatchEvery == 0 {
		o.WatchEvery = time.Second
	}
	paths, err := cleanPaths(o.FS, slices.Concat(paths, o.Spares))
	if err != nil {
		return nil, err
	}

	s := &Set{
		o:       o,
		fs:      o.FS,
		log:     o.Logger,
		cluster: o.Cluster,
		retired: make(map[uint16]bool),
	}
	s.ctx, s.cancel = context.WithCancel(context.WithoutCancel(ctx))
	for i, path := range paths {
		s.slots = append(s.slots, &slot{
			path:  path,
			spare: i >= len(paths)-len(o.Spares),
			wake:  make(chan struct{}, 1),
			check: make(chan struct{}, 1),
		})
	}

	if err := s.open(ctx); err != nil {
		return nil, errors.Join(err, s.Close(context.WithoutCancel(ctx)))
	}
	if o.WatchEvery > 0 {
		for _, sl := range s.slots {
			sl.watched = make(chan struct{})
			go s.watch(sl)
		}
		s.monitor.Go(s.detectHangs)
	}
	return s, nil
}

// cleanPaths makes the paths absolute, and rejects duplicates.
func cleanPaths(fsys vfs.FS, paths []string) ([]string, error) {
	const op = "node.OpenSet"
	if len(paths) == 0 {
		return nil, errs.E(op, errs.Invalid, "no drive was specified")
	}
	var out []string
	for _, p := range paths {
		if fsys == vfs.Default {
			abs, err := filepath.Abs(p)
			if err != nil {
				return nil, errs.As(op, errs.Invalid, err)
			}
			p = abs
		}
		if slices.Contains(out, p) {
			return nil, errs.E(op, errs.Invalid, "drive "+p+" is specified twice")
		}
		out = append(out, p)
	}
	return out, nil
}

// Cluster returns the ID of the cluster that the drives belong to, or zero if it is not known yet.
func (s *Set) Cluster() disk.ID {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cluster
}

// SetEpoch sets the function that returns the epoch in which a local drive serves a partition. Call
// it once the layout is known. Until then, drives are not members of any partition.
func (s *Set) SetEpoch(f func(drive uint16, partition uint32) (epoch uint64, member bool)) {
	s.epoch.Store(&f)
}

// SetLayout sets the function that returns the current layout; see disk.Options.Layout.
func (s *Set) SetLayout(f func() *placement.Layout) { s.layout.Store(&f) }

func (s *Set) currentLayout() *placement.Layout {
	if f := s.layout.Load(); f != nil {
		return (*f)()
	}
	return nil
}

// Open returns the open drives, sorted by number.
func (s *Set) Open() []*disk.Drive {
	var out []*disk.Drive
	for _, sl := range s.slots {
		if d := sl.current(); d != nil {
			out = append(out, d)
		}
	}
	slices.SortFunc(out, func(a, b *disk.Drive) int { return int(a.Num()) - int(b.Num()) })
	return out
}

// Local returns the drive with the given number, if it is open.
func (s *Set) Local(num uint16) (*disk.Drive, bool) {
	sl := s.claimant(num)
	if sl == nil {
		return nil, false
	}
	d := sl.current()
	if d == nil || d.Fault() != nil || d.Num() != num {
		return nil, false
	}
	return d, true
}

// Replica implements metadata.Replicas over the open drives.
func (s *Set) Replica(num uint16) (metadata.Replica, bool) {
	if d, ok := s.Local(num); ok {
		return d, true
	}
	return nil, false // Return an untyped nil, not an interface that holds a nil *disk.Drive.
}

// Shards returns the drive with the given number as a Drive, if it is open.
func (s *Set) Shards(num uint16) (Drive, bool) {
	if d, ok := s.Local(num); ok {
		return d, true
	}
	return nil, false // Return an untyped nil, not an interface that holds a nil *disk.Drive.
}

// IsFull reports whether the drive of that number is out of service because its disk is full.
func (s *Set) IsFull(num uint16) bool {
	sl := s.claimant(num)
	if sl == nil {
		return false
	}
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.drive == nil {
		return sl.full
	}
	fault := sl.drive.Fault() // The watcher may not have closed the drive yet.
	return fault != nil && vfsx.NoRoom(fault.Err)
}

// Close stops the watchers and closes all drives. It waits for operations in flight until ctx is
// done.
func (s *Set) Close(ctx context.Context) error {
	s.cancel()
	s.monitor.Wait()
	var wg sync.WaitGroup
	results := make([]error, len(s.slots))
	for i, sl := range s.slots {
		wg.Go(func() { results[i] = sl.close(ctx) })
	}
	wg.Wait()

	closed := make(chan struct{})
	go func() {
		s.closers.Wait()
		close(closed)
	}()
	select {
	case <-closed:
	case <-ctx.Done(): // These drives hang, and are already fenced off.
	}
	return errors.Join(results...)
}

// close waits for the slot's watcher, unless the disk hangs, and closes the drive.
func (sl *slot) close(ctx context.Context) (err error) {
	if sl.watched != nil && sl.currentStall().Longest() < LateAfter {
		select {
		case <-sl.watched:
		case <-ctx.Done():
			err = errs.As("node.Close", errs.Timeout, ctx.Err())
		}
	}
	sl.mu.Lock()
	d := sl.drive
	sl.drive = nil
	sl.closed = true
	sl.err = errs.E("node.Close", errs.Drive, "closed")
	sl.mu.Unlock()
	if d == nil {
		return err
	}
	return errors.Join(err, d.Close(ctx)) // Close returns soon after ctx is done.
}
