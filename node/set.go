package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/tick"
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
	// Layout, Beside, Logger and Now.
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
	// If Join is true and all directories are empty, OpenSet leaves them untouched and succeeds
	// without any open drive. The caller can then join an existing cluster with Enter and Recruit.
	Join bool
	// AllowMetadataDirs, if set, is called before directories are added to a cluster as drives with
	// metadata directories (Disk.MetadataDirs). If it returns an error, Recruit fails with it.
	AllowMetadataDirs func() error
	// CheckMetadataDir, if set, can reject the metadata directory of a drive before it is formatted.
	CheckMetadataDir func(dir string) error
	// AcceptMetadataRisk is reported in PathStatus.
	AcceptMetadataRisk bool
	// ConfirmMembers, if set, lets drives that were retired by a read error at startup return to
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
}

// Set manages the drives of this process. It is safe for concurrent use.
type Set struct {
	o        Options
	fs       vfs.FS
	log      *slog.Logger
	founders []disk.Founder
	epoch    atomic.Pointer[func(drive uint16, partition uint32) (uint64, bool)]
	layout   atomic.Pointer[func() *placement.Layout]
	replaced atomic.Pointer[func(drive uint16) bool]
	ceilings atomic.Pointer[func(drive uint16) uint64] // see rollback.go
	witness  atomic.Pointer[Witness]

	ctx      context.Context // canceled by Close
	cancel   context.CancelFunc
	watchers sync.WaitGroup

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

// slot is one configured path and its drive, if any.
type slot struct {
	path  string
	spare bool          // The path is one of Options.Spares.
	wake  chan struct{} // capacity 1; triggers an immediate check

	// check is a semaphore that serializes the checks of the path. It is held during I/O.
	check chan struct{}
	// rechecked is true once the retired drive at the path has been verified again, and recheckErr is
	// why it stayed retired. Both are guarded by check.
	rechecked  bool
	recheckErr error

	// mu guards the fields below.
	mu    sync.Mutex
	drive *disk.Drive // the open drive, or nil
	// bound is true once a drive has been open at this path. Only that drive, identified by the id
	// field, is then accepted here.
	bound bool
	num   uint16 // number of the drive last seen here, or 0
	id    disk.ID
	err   error     // why the drive is not open
	since time.Time // when the drive went offline, or zero
	// If sticky is true, the drive is not reopened automatically. Its directory must first
	// disappear and return, or an operator must request the reopening.
	sticky bool
	full   bool        // If full is true, the drive is not reopened until its disk has free space.
	hold   *disk.Hold  // quarantined by an operator
	last   *disk.Drive // the previous drive, which may still have hanging operations
}

// errNoDrives indicates that no path has a usable drive.
var errNoDrives = errs.E("node.OpenSet", errs.Drive, "no drive could be opened")

// OpenSet opens the drives at paths, or creates a new cluster if all of them are empty. As long as
// one drive opens, problems with individual paths are reported by Status instead of as an error.
// OpenSet fails if the paths contain drives of two clusters, or the same drive twice.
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
	for _, sl := range s.slots {
		if o.WatchEvery > 0 {
			s.watchers.Add(1)
			go s.watch(sl)
		}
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

// open inspects all paths, starts or resumes the creation of a cluster if necessary, and opens
// every usable drive.
func (s *Set) open(ctx context.Context) error {
	// Omit the unused spares. Spares come last, so every other path keeps the index of its slot.
	var found []disk.Inspection
	for _, sl := range s.slots {
		if in := disk.Inspect(s.formatFS(), sl.path); !sl.spare || in.Identity != nil {
			found = append(found, in)
		}
	}

	joining, err := s.findNode(found)
	if err != nil {
		return err
	}
	p, err := planFormation(found, s.cluster, s.o.NoForm, s.o.Join || joining)
	if err != nil {
		return err
	}
	if err := s.checkBeforeFormat(found, p, joining); err != nil {
		return err
	}
	s.cluster = p.cluster
	s.founders = p.founders
	if err := s.formatFounders(p); err != nil {
		return err
	}

	if anyOpen := s.openSlots(ctx); !anyOpen {
		if s.o.Join && s.Fresh() {
			return nil
		}
		return s.noDrivesError(joining)
	}
	s.formed = p.formed
	if p.formed {
		return s.MarkFormed(ctx)
	}
	return nil
}

// checkBeforeFormat returns an error if the directories that are about to become drives must not be
// formatted. It calls Options.Begin if all directories are empty. The argument joining is true if
// an earlier attempt to join a cluster was interrupted.
func (s *Set) checkBeforeFormat(found []disk.Inspection, p *formationPlan, joining bool) error {
	var all, fresh []string // fresh lists the paths that are about to become drives
	isFirstStart := !joining
	for i := range found {
		all = append(all, found[i].Path)
		isEmpty := found[i].Status == disk.Empty
		_, isFounder := p.format[i]
		if isFounder || s.o.Join && isEmpty {
			fresh = append(fresh, found[i].Path)
		}
		isFirstStart = isFirstStart && isEmpty
	}
	if !isFirstStart && len(p.format) == 0 {
		return nil
	}

	if err := s.checkMetadataDirs(fresh); err != nil {
		return err
	}
	if isFirstStart && s.o.Begin != nil {
		if err := s.o.Begin(); err != nil {
			return err
		}
	}
	return mayFormat(s.fs, fresh, all)
}

// formatFounders formats the directories that p makes founding drives of a new cluster.
func (s *Set) formatFounders(p *formationPlan) error {
	var formatted []string
	for i, id := range p.format {
		id.MetadataDir = MetadataDirAt(s.o.Disk.MetadataDirs, i)
		if err := disk.Format(s.formatFS(), s.slots[i].path, id); err != nil {
			return err
		}
		formatted = append(formatted, s.slots[i].path)
	}
	if len(formatted) > 0 {
		slices.Sort(formatted)
		s.log.Info("formatted new drives", "paths", formatted, "cluster", s.cluster)
	}
	return nil
}

// openSlots opens the drives at all paths, logs the failures, and reports whether any drive is open.
func (s *Set) openSlots(ctx context.Context) (anyOpen bool) {
	results := make([]error, len(s.slots))
	var opening sync.WaitGroup // Open in parallel, because slow syncs make opening slow.
	for i, sl := range s.slots {
		opening.Go(func() {
			sl.check <- struct{}{}
			results[i] = s.openSlot(ctx, sl)
			<-sl.check
		})
	}
	opening.Wait()
	if !slices.Contains(results, nil) {
		s.reinstateAll(ctx, results)
	}

	for i, sl := range s.slots {
		switch err := results[i]; {
		case err == nil:
			anyOpen = true
		case disk.StatusOf(err) == disk.Empty && sl.spare: // This is normal for a spare.
		case disk.StatusOf(err) == disk.Empty:
			s.log.Warn("directory is empty; it is a spare, or its disk is not mounted", "path", sl.path)
		default:
			s.log.Error("failed to open a drive; it is offline", "path", sl.path, "cause", err)
		}
	}
	return anyOpen
}

// noDrivesError explains why no drive could be opened. The argument joining is true if an earlier
// attempt to join a cluster was interrupted.
func (s *Set) noDrivesError(joining bool) error {
	var causes []error
	retired := 0
	for _, st := range s.Status() {
		if st.IdleSpare() {
			continue
		}
		causes = append(causes, st.Err)
		if st.State == PathRetired || st.State == PathReplaced {
			retired++
		}
	}

	msg := "no drive could be opened"
	switch {
	case retired == len(causes):
		msg = "all drives are retired: each was replaced, drained or force-removed, or has damaged metadata. " +
			"Keep their files until you have verified that all objects are readable; `ostraka salvage` reads retired drives. " +
			"To use this machine in a cluster again, start it with new directories and --join"
	case joining:
		msg = "an earlier attempt to join a cluster with these directories was interrupted; start again with --join"
	}
	return &errs.Error{Op: "node.OpenSet", Kind: errs.Drive, Msg: msg, Err: errors.Join(causes...)}
}

// formationPlan is the result of planFormation. It identifies the cluster that the inspected paths
// belong to, and the paths that must be formatted.
type formationPlan struct {
	cluster  disk.ID
	founders []disk.Founder
	formed   bool
	format   map[int]disk.Identity // by index of path
}

// planFormation decides what to do with the inspected paths. They either contain a fully initialized
// cluster, need a new cluster, or contain a cluster whose creation was interrupted and must be
// resumed.
func planFormation(found []disk.Inspection, want disk.ID, noForm, join bool) (*formationPlan, error) {
	const op = "node.OpenSet"
	p := &formationPlan{cluster: want, format: map[int]disk.Identity{}}
	at := map[disk.ID]string{} // the path of each drive
	var first *disk.Inspection // the first path that contains a drive
	var empty, bad []int
	for i := range found {
		in := &found[i]
		switch in.Status {
		case disk.Empty:
			empty = append(empty, i)
			continue
		case disk.Identified:
		default:
			bad = append(bad, i)
			continue
		}

		id := in.Identity
		if other, twice := at[id.Drive]; twice {
			return nil, errs.E(op, errs.Invalid,
				fmt.Sprintf("drives %s and %s are both copies of drive %d (%s): remove one of them", other, in.Path, id.Num, id.Drive))
		}
		at[id.Drive] = in.Path
		if first != nil && first.Identity.Cluster != id.Cluster {
			return nil, errs.E(op, errs.Invalid, fmt.Sprintf("the drives belong to two different clusters: %s belongs to %s, and %s to %s",
				first.Path, first.Identity.Cluster, in.Path, id.Cluster))
		}
		if first == nil {
			first = in
		}
		founder := slices.ContainsFunc(id.Founders, func(f disk.Founder) bool { return f.Drive == id.Drive })
		if !id.Forming || !founder {
			// The cluster already exists. Either this drive is fully initialized, or it is not a
			// founding drive and so is joining an existing cluster.
			p.formed = true
		}
		if len(id.Founders) > len(p.founders) {
			p.founders = id.Founders
		}
	}

	if first != nil {
		if !want.IsZero() && first.Identity.Cluster != want {
			return nil, errs.E(op, errs.Invalid,
				fmt.Sprintf("drive %s belongs to cluster %s, not to %s", first.Path, first.Identity.Cluster, want))
		}
		p.cluster = first.Identity.Cluster
	}
	if p.formed || join && first == nil {
		return p, nil
	}

	if len(bad) > 0 && (first != nil || len(empty) > 0) {
		// Refuse to create the cluster without all of its drives. There is no data to serve yet,
		// and a drive that is left out now could never become a founding drive.
		var unusable problems
		for _, i := range bad {
			unusable = append(unusable, found[i].Err)
		}
		return nil, &errs.Error{
			Op:   op,
			Kind: errs.Drive,
			Msg:  "creating a new cluster requires all drive directories to exist and be empty",
			Err:  unusable,
		}
	}
	if first == nil {
		if len(empty) == 0 {
			return p, nil // nothing usable; each path has its own error
		}
		if noForm {
			return nil, errs.E(op, errs.Drive, "all drives are empty; check that their disks are mounted")
		}
		p.planNewCluster(found)
		return p, nil
	}
	return p, p.planResumption(found, at, empty)
}

// planNewCluster plans the creation of a new cluster with a drive at each path. All paths must be empty.
func (p *formationPlan) planNewCluster(found []disk.Inspection) {
	if p.cluster.IsZero() {
		p.cluster = disk.NewID()
	}
	for i, in := range found {
		p.founders = append(p.founders, disk.Founder{Num: uint16(i + 1), Drive: disk.NewID(), Path: in.Path})
	}
	for i, f := range p.founders {
		p.format[i] = p.identity(f)
	}
}

func (p *formationPlan) identity(f disk.Founder) disk.Identity {
	return disk.Identity{
		Cluster:  p.cluster,
		Drive:    f.Drive,
		Num:      f.Num,
		Founders: p.founders,
		Created:  time.Now().UTC().Truncate(time.Second),
	}
}

// planResumption resumes an interrupted cluster creation. It assigns the identities of the cluster's
// missing original drives (founders) to the empty paths.
func (p *formationPlan) planResumption(found []disk.Inspection, at map[disk.ID]string, empty []int) error {
	var missing []disk.Founder
	for _, f := range p.founders {
		if at[f.Drive] == "" {
			missing = append(missing, f)
		}
	}
	if len(missing) != len(empty) {
		return errs.E("node.OpenSet", errs.Drive, fmt.Sprintf("the initialization of cluster %s with %d drives was interrupted; "+
			"specify the same %d paths to finish it, or start over with other directories",
			p.cluster, len(p.founders), len(p.founders)))
	}

	// Prefer each drive's original path, if it is still among the empty ones.
	for _, i := range empty {
		n := slices.IndexFunc(missing, func(f disk.Founder) bool { return f.Path == found[i].Path })
		if n >= 0 {
			p.format[i] = p.identity(missing[n])
			missing = slices.Delete(missing, n, n+1)
		}
	}
	for _, i := range empty {
		if _, done := p.format[i]; !done {
			p.format[i] = p.identity(missing[0])
			missing = missing[1:]
		}
	}
	return nil
}

// openSlot opens the drive at the slot's path and puts it in service. The caller must hold
// sl.check.
func (s *Set) openSlot(ctx context.Context, sl *slot) error {
	d, err := s.openDrive(ctx, sl)
	if disk.StatusOf(err) == disk.Retired && sl.recheckErr != nil {
		err = sl.recheckErr
	}
	if vfsx.NoRoom(err) {
		s.removeLeftovers(sl.path)
	}
	if err != nil {
		s.recordOpenFailure(sl, err)
		return err
	}

	if err := s.checkRollback(sl.path, d); err != nil {
		d.Quarantine("it was rolled back to an earlier state", nil)
		if closeErr := d.Close(ctx); closeErr != nil {
			s.log.Warn("a rolled-back drive did not close cleanly", "path", sl.path, "cause", closeErr)
		}
		// Retrying would not help, so wait for an operator.
		sl.mu.Lock()
		defer sl.mu.Unlock()
		sl.err = err
		sl.sticky = true
		return err
	}

	// Look up and cache the drive's file system and disk now, while the drive is responsive. Writes
	// to other drives need this information.
	d.Place()
	d.MetadataPlace()
	if w := s.witness.Load(); w != nil {
		w.observe(ctx, d) // This drive must not form a quorum with one that it knows to be rolled back.
	}
	if s.o.BeforeService != nil {
		s.o.BeforeService(d)
	}
	sl.setOnline(d)
	return nil
}

// recordOpenFailure stores why the slot's drive did not open. If the drive is present, it also keeps
// the watcher from retrying every second.
func (s *Set) recordOpenFailure(sl *slot, err error) {
	status := disk.StatusOf(err)
	isPresent := status == disk.Mismatched ||
		status == disk.Unreadable && disk.Inspect(s.fs, sl.path).Status == disk.Identified

	sl.mu.Lock() // Do no I/O under this lock, because other drives query this slot.
	defer sl.mu.Unlock()
	sl.err = err
	if isPresent {
		sl.full = vfsx.NoRoom(err)
		sl.sticky = !sl.full && !vfsx.Exhausted(err)
	}
}

// setOnline makes d the slot's open drive, so that requests can reach it.
func (sl *slot) setOnline(d *disk.Drive) {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	sl.drive = d
	sl.bound = true
	sl.num = d.Num()
	sl.id = d.Identity().Drive
	sl.err = nil
	sl.since = time.Time{}
	sl.sticky = false
	sl.full = false
}

// openDrive opens the drive at the slot's path, unless it belongs to another node, has been
// replaced, or is already open at another path.
func (s *Set) openDrive(ctx context.Context, sl *slot) (*disk.Drive, error) {
	in := disk.Inspect(s.fs, sl.path)
	cluster := s.Cluster()
	if in.Status == disk.Identified && in.Identity.Cluster == cluster {
		if err := s.checkOwner(sl.path, in.Identity); err != nil {
			return nil, err
		}
		num := in.Identity.Num
		if s.isReplaced(num) {
			sl.recordSeenDrive(in.Identity)
			return nil, &disk.StatusError{Path: sl.path, Status: disk.Replaced, Identity: in.Identity,
				Detail: fmt.Sprintf("is drive %d, which was replaced, drained or force-removed and cannot return to service; "+
					"keep its files until the rebuild is verified", num)}
		}
		// Reserve the number before opening the drive, so that two slots never serve the same
		// drive.
		if err := s.claim(sl, in.Identity); err != nil {
			return nil, err
		}
		sl.recordSeenDrive(in.Identity)
	}

	o := s.o.Disk
	o.Cluster = cluster
	o.Logger = s.log
	o.Now = s.o.Now
	o.Layout = s.currentLayout
	o.Beside = func() uint64 { return s.compactingBeside(sl) }
	sl.mu.Lock()
	if sl.bound {
		o.Drive = sl.id
	}
	sl.mu.Unlock()
	if in.Identity != nil {
		num := in.Identity.Num
		o.Epoch = func(partition uint32) (uint64, bool) {
			if f := s.epoch.Load(); f != nil {
				return (*f)(num, partition)
			}
			return 0, false
		}
	}
	return disk.Open(ctx, s.fs, sl.path, o)
}

// compactingBeside returns the space that the other drives need for compactions on the file system
// of sl's metadata database.
func (s *Set) compactingBeside(sl *slot) (need uint64) {
	d := sl.current()
	if d == nil || d.MetadataPlace().FileSystem == "" {
		return 0
	}
	for _, other := range s.slots {
		if o := other.current(); o != nil && o != d && o.MetadataPlace().FileSystem == d.MetadataPlace().FileSystem {
			need += o.Compacting()
		}
	}
	return need
}

// recordSeenDrive records which drive was found at the path, for status reports, unless the slot
// expects a specific drive.
func (sl *slot) recordSeenDrive(id *disk.Identity) {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if !sl.bound {
		sl.num = id.Num
		sl.id = id.Drive
	}
}

// claim registers sl as the slot for the drive with the given identity. It fails if that drive is
// already open in another slot.
func (s *Set) claim(sl *slot, id *disk.Identity) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if other := s.claimant(id.Num); other != nil && other != sl && other.current() != nil {
		return &disk.StatusError{Path: sl.path, Status: disk.WrongDrive, Identity: id,
			Detail: fmt.Sprintf("is drive %d, which is already open at %s", id.Num, other.path)}
	}
	s.byNum.Store(id.Num, sl)
	return nil
}

// claimant returns the slot that last claimed the drive, or nil.
func (s *Set) claimant(num uint16) *slot {
	v, _ := s.byNum.Load(num)
	sl, _ := v.(*slot)
	return sl
}

// Cluster returns the ID of the cluster that the drives belong to, or zero if it is not known yet.
func (s *Set) Cluster() disk.ID {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cluster
}

// Founders returns the drives that the cluster was created with.
func (s *Set) Founders() []disk.Founder { return slices.Clone(s.founders) }

// Forming reports whether the cluster is still being initialized: it is new, and MarkFormed has not
// been called yet.
func (s *Set) Forming() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.formed
}

// MarkFormed marks all open drives as fully initialized. Call it once the control plane has its
// first state. A drive on which this fails is quarantined. MarkFormed returns an error only if it
// fails on all drives.
func (s *Set) MarkFormed(ctx context.Context) error {
	var failed []error
	done := false
	for _, d := range s.Open() {
		if err := d.MarkFormed(ctx); err != nil {
			failed = append(failed, err)
			continue
		}
		done = true
	}
	if !done {
		return errs.Wrap("node.MarkFormed", errors.Join(append(failed, errNoDrives)...))
	}
	s.mu.Lock()
	s.formed = true
	s.mu.Unlock()
	return nil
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

// current returns the slot's open drive, or nil.
func (sl *slot) current() *disk.Drive {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	return sl.drive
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

// OutOfRoom reports whether the drive of that number is out of service because its disk is full.
func (s *Set) OutOfRoom(num uint16) bool {
	sl := s.claimant(num)
	if sl == nil {
		return false
	}
	sl.mu.Lock()
	defer sl.mu.Unlock()
	return sl.drive == nil && sl.full
}

// Close stops the watchers and closes all drives. It waits for operations in flight until ctx is
// done.
func (s *Set) Close(ctx context.Context) error {
	s.cancel()
	done := make(chan struct{})
	go func() {
		s.watchers.Wait()
		close(done)
	}()
	var list []error
	select {
	case <-done:
	case <-ctx.Done():
		list = append(list, errs.As("node.Close", errs.Timeout, ctx.Err()))
	}

	var wg sync.WaitGroup
	results := make([]error, len(s.slots))
	for i, sl := range s.slots {
		sl.mu.Lock()
		d := sl.drive
		sl.drive = nil
		sl.err = errs.E("node.Close", errs.Drive, "closed")
		sl.mu.Unlock()
		if d != nil {
			wg.Go(func() { results[i] = d.Close(ctx) }) // Close returns soon after ctx is done.
		}
	}
	wg.Wait()
	return errors.Join(append(list, results...)...)
}

// watch checks one path periodically until the Set is closed.
func (s *Set) watch(sl *slot) {
	defer s.watchers.Done()
	timer := time.NewTimer(s.o.WatchEvery)
	defer timer.Stop()
	for {
		timer.Reset(tick.Next(s.o.WatchEvery))
		var faulted <-chan struct{}
		if d := sl.current(); d != nil {
			faulted = d.Faulted()
		}
		select {
		case <-s.ctx.Done():
			return
		case <-timer.C:
		case <-faulted:
		case <-sl.wake:
		}
		s.checkPath(sl)
	}
}

// Check checks every path immediately and waits for the result.
func (s *Set) Check() {
	var wg sync.WaitGroup
	for _, sl := range s.slots {
		wg.Go(func() { s.checkPath(sl) })
	}
	wg.Wait()
}

// enter acquires sl.check. It fails if ctx is done first, for example because a check of the path
// hangs.
func (sl *slot) enter(ctx context.Context, op string) error {
	select {
	case sl.check <- struct{}{}:
		return nil
	case <-ctx.Done():
		return &errs.Error{Op: op, Kind: errs.Timeout, Msg: "the drive's directory is not responding", Err: ctx.Err()}
	}
}

// leave releases sl.check.
func (sl *slot) leave() { <-sl.check }

// checkPath checks one path. It closes a drive that has failed or disappeared, and opens one that
// has returned.
func (s *Set) checkPath(sl *slot) {
	sl.check <- struct{}{}
	defer func() { <-sl.check }()
	s.checkPathLocked(sl)
}

// checkPathLocked is like checkPath, for a caller that holds sl.check.
func (s *Set) checkPathLocked(sl *slot) {
	if s.ctx.Err() != nil {
		return
	}
	if d := sl.current(); d != nil {
		s.checkOpenDrive(sl, d)
	} else if s.mayReopen(sl) {
		s.tryReopen(sl)
	}
}

// checkOpenDrive closes the slot's drive d if it was replaced or rolled back, or is missing or faulty.
func (s *Set) checkOpenDrive(sl *slot, d *disk.Drive) {
	if s.isReplaced(d.Num()) {
		_, _ = s.retire(s.ctx, sl, d) // retire itself logs a hanging drive.
		return
	}
	if why := s.checkRollback(sl.path, d); why != nil {
		s.closeRolledBack(sl, d, why)
		return
	}

	missing := d.Present()
	fault := d.Fault()
	if missing != nil || fault != nil {
		s.closeLostDrive(sl, d, fault, missing)
	}
}

// tryReopen puts the slot's offline drive back in service, if it opens.
func (s *Set) tryReopen(sl *slot) {
	sl.mu.Lock()
	before := sl.err
	sl.mu.Unlock()
	if status := disk.StatusOf(before); status == disk.Retired || status == disk.Corrupt {
		s.reinstateOnce(sl)
	}
	if err := s.openSlot(s.ctx, sl); err != nil {
		removed := disk.StatusOf(before) == disk.Replaced && disk.StatusOf(err) == disk.Replaced
		if !removed && (before == nil || before.Error() != err.Error()) {
			s.log.Warn("drive is still offline", "path", sl.path, "cause", err)
		}
		return
	}

	d := sl.current()
	s.log.Info("drive is back online", "path", sl.path, "drive", d.Num())
	s.mu.Lock()
	formed := s.formed
	s.mu.Unlock()
	if formed {
		if err := d.MarkFormed(s.ctx); err != nil {
			return // The drive is now quarantined, which the next check detects.
		}
	}
	if err := s.ensureNodeFile(sl.path, d.Identity()); err != nil {
		s.log.Warn("failed to write the node identity file to a drive", "path", sl.path, "drive", d.Num(), "cause", err)
	}
	if s.o.OnReturn != nil {
		s.o.OnReturn(d.Num())
	}
}

// closeLostDrive closes a drive that is faulty or missing. The arguments f and missing are the
// results of Drive.Fault and Drive.Present, and at least one of them is not nil.
func (s *Set) closeLostDrive(sl *slot, d *disk.Drive, f *disk.Fault, missing error) {
	err := missing
	if f != nil {
		err = errs.E("node.watch", errs.Drive, f.Reason)
	} else {
		d.Quarantine(missing.Error(), missing)
	}
	if !sl.setOffline(d, err, s.o.Now()) {
		return // Retire or Quarantine has already removed the drive from the slot.
	}

	failedWhilePresent := missing == nil && f != nil
	sl.mu.Lock()
	sl.full = failedWhilePresent && vfsx.NoRoom(f.Err)
	sl.sticky = failedWhilePresent && !sl.full && !vfsx.IsNotExist(f.Err) && !vfsx.Exhausted(f.Err)
	sl.mu.Unlock()

	s.log.Error("drive went offline", "path", sl.path, "drive", d.Num(), "cause", err)
	if cerr := d.Close(s.ctx); cerr != nil {
		s.log.Warn("an offline drive did not close cleanly", "path", sl.path, "cause", cerr)
	}
	if f != nil && vfsx.NoRoom(f.Err) {
		s.removeLeftovers(sl.path)
	}
	if s.o.OnLost != nil {
		s.o.OnLost(d.Num(), err)
	}
}

// removeLeftovers frees the space of incomplete compactions on the drive at path, which is closed
// because its disk is full.
func (s *Set) removeLeftovers(path string) {
	freed, err := disk.RemoveLeftovers(s.fs, path, s.log, s.o.Disk.MetadataDirs...)
	if err != nil {
		s.log.Warn("failed to remove incomplete files from a full drive", "path", path, "cause", err)
	} else if freed > 0 {
		s.log.Info("removed incomplete files from a full drive", "path", path, "bytes", freed)
	}
}

// setOffline removes drive d from the slot and records err as the reason. It returns false if another
// goroutine has already removed the drive. The goroutine that removes a drive must close it.
func (sl *slot) setOffline(d *disk.Drive, err error, now time.Time) bool {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.drive != d {
		return false
	}
	sl.drive = nil
	sl.err = err
	sl.since = now
	sl.last = d
	return true
}

// mayReopen reports whether the slot's offline drive may be reopened.
func (s *Set) mayReopen(sl *slot) bool {
	sl.mu.Lock()
	sticky := sl.sticky
	full := sl.full
	hold := sl.hold
	sl.mu.Unlock()
	switch {
	case hold != nil:
		return false
	case sticky:
		// If the drive or its metadata disappears and returns, assume that an operator has attended
		// to it.
		_, err := disk.DatabaseHome(s.fs, sl.path, s.o.Disk.MetadataDirs)
		status := disk.Inspect(s.fs, sl.path).Status
		if status == disk.Missing || status == disk.Empty || disk.StatusOf(err) == disk.Missing {
			sl.mu.Lock()
			sl.sticky = false
			sl.mu.Unlock()
		}
		return false
	case full:
		home, err := disk.DatabaseHome(s.fs, sl.path, s.o.Disk.MetadataDirs)
		return err == nil && s.hasFreeSpace(sl.path) && (home == sl.path || s.hasFreeSpace(home))
	}
	return true
}

// Reopen opens an offline drive at an operator's request, for example after an automatic
// quarantine. path must have been passed to OpenSet. For a drive that an operator has quarantined,
// use Release.
func (s *Set) Reopen(ctx context.Context, path string) error {
	const op = "node.Reopen"
	i := slices.IndexFunc(s.slots, func(sl *slot) bool { return sl.path == path })
	if i < 0 {
		return errs.E(op, errs.NotFound, "no such drive")
	}
	sl := s.slots[i]
	if err := sl.enter(ctx, op); err != nil {
		return err
	}
	defer sl.leave()
	return s.reopen(ctx, op, sl)
}

// reopen is like Reopen, for a caller that holds sl.check.
func (s *Set) reopen(ctx context.Context, op string, sl *slot) error {
	sl.rechecked = false
	s.checkPathLocked(sl)
	sl.mu.Lock()
	sl.sticky = false
	sl.full = false
	open := sl.drive != nil
	sl.mu.Unlock()
	if !open {
		s.checkPathLocked(sl)
	}

	sl.mu.Lock()
	defer sl.mu.Unlock()
	var status *disk.StatusError
	if sl.drive == nil && errors.As(sl.err, &status) {
		// Make the details public, so that the operator sees what to do.
		return &errs.Error{Op: op, Kind: errs.KindOf(sl.err), Msg: status.Error(), Err: sl.err}
	}
	if sl.drive == nil {
		return errs.Wrap(op, sl.err)
	}
	return ctx.Err()
}
