package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/api"
	"github.com/ostraka/ostraka/auth/iam/directory"
	"github.com/ostraka/ostraka/auth/iam/issuer"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster/lockclock"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/engine/barrier"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/engine/machine"
	"github.com/ostraka/ostraka/engine/metadirs"
	"github.com/ostraka/ostraka/engine/ops"
	"github.com/ostraka/ostraka/engine/peer"
	"github.com/ostraka/ostraka/engine/resources"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/feature/alerts"
	"github.com/ostraka/ostraka/feature/backup"
	"github.com/ostraka/ostraka/feature/clock"
	"github.com/ostraka/ostraka/feature/drivewait"
	"github.com/ostraka/ostraka/feature/notify"
	"github.com/ostraka/ostraka/feature/quota"
	"github.com/ostraka/ostraka/feature/ratelimit"
	"github.com/ostraka/ostraka/feature/startupbuckets"
	"github.com/ostraka/ostraka/feature/storageclass"
	"github.com/ostraka/ostraka/feature/streams"
	"github.com/ostraka/ostraka/feature/undowindow"
	"github.com/ostraka/ostraka/iceberg"
	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/bufpool"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/live"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/rpc"
	"github.com/ostraka/ostraka/keys"
	"github.com/ostraka/ostraka/keys/kms"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/migration/compat"
	"github.com/ostraka/ostraka/migration/conversion"
	"github.com/ostraka/ostraka/migration/importer"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/compress"
	"github.com/ostraka/ostraka/object/sse"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/replication"
	"github.com/ostraka/ostraka/s3api"
	"github.com/ostraka/ostraka/upkeep"
)

// These are the resource limits and timeouts of a process.
const (
	backlogBound = 10000 // maximum repair rows counted per drive
	backlogPage  = 1000  // repair rows read per call

	bufferIdleTimeout = time.Minute     // time until unused stream buffers are released
	catchUpTimeout    = 3 * time.Second // how long startup waits for the latest control plane state
	// how long a new store waits for its control plane to be initialized
	formTimeout = 30 * time.Second
)

// stack holds all components of a running server, from the drives up to the request handlers. Its
// own fields describe the process and its lifetime, and the components are in four groups.
type stack struct {
	storageComponents
	securityComponents
	featureComponents
	handlerComponents

	process processInfo
	gateway bool // this process has the gateway role
	limits  resources.Limits
	buffers *bufpool.Pool  // shared by all streams
	budget  *budget.Budget // for all request and response bodies

	reportWaiting func(reason string) // reports why startup is blocked
	attempt       *drivewait.Attempt  // nil unless the server may wait for its drives

	// stop shuts the server down if it must no longer serve. Server.Wait returns the cause.
	stop context.CancelCauseFunc
	// stopping reports whether shutdown has begun.
	stopping func() bool
	cleanups []func(context.Context) error // in startup order; close runs them in reverse
}

// storageComponents are the drives, the cluster, and the engine that stores objects on them.
type storageComponents struct {
	drives     *engine.Drives         // the local drives
	markers    *machine.Markers       // nil on a gateway
	upgraded   chan struct{}          // closed after passBarrier, which releases the drives' sweeps
	conversion *conversion.Conversion // nil unless the drives hold or held a MinIO volume

	control *controlplane.Control
	peers   peers // the other processes, if any
	// mesh and member are nil in a standalone server.
	mesh   *peer.Mesh
	member *peer.Member

	engine     *engine.Engine
	classes    *storageclass.Profiles
	locks      *lockclock.Clock     // the clock of Object Lock
	compressor *compress.Compressor // for object data

	driveOps     *ops.Drives
	rebuilds     *ops.Rebuilds
	oldDatabases *ops.OldDatabases
	drained      *ops.DrainedDrives

	stopUpkeep context.CancelFunc
	upkeepJobs sync.WaitGroup // the lock clock, the healer and the drive replacer
}

// securityComponents are the sources of identities and keys.
type securityComponents struct {
	iam       *iam.Store           // accounts and their identities
	ldap      api.SignIns          // nil if LDAP is not configured
	directory *directory.Directory // the value of ldap, for its health
	tokens    *issuer.Verifier     // for the tokens of identity providers

	keys       *keys.Manager
	monitor    *keys.Monitor   // watches for problems with keys and certificates
	kms        *kms.Service    // nil if no external KMS is configured
	encryption *sse.KeyManager // for object data
}

// featureComponents are the feature modules, and their services that other components use.
type featureComponents struct {
	env     feature.Env
	modules []feature.Module

	alerts      *alerts.Service
	streams     streams.Service
	hub         *live.Hub       // for the live streams
	targets     *notify.Targets // event notification targets
	compat      *compat.Mode
	acls        *compat.ACLs
	rates       *ratelimit.Enforcer
	windows     undowindow.Guard
	catalog     *iceberg.Service
	replication *replication.Service
	imports     importer.Config
	recorder    *backup.Recorder // writes the recovery files
	lastBackup  backup.Outcome
}

// handlerComponents are the request handlers, and the components that act through them.
type handlerComponents struct {
	handler  http.Handler // serves all requests of clients
	admin    *admin.Handler
	s3       *s3api.Handler
	metrics  *admin.Metrics
	inFlight atomic.Int64 // S3 requests

	creatingBuckets atomic.Bool // whether startup buckets are still missing
	// bucketDirs is nil unless directories in the drive stand for buckets.
	bucketDirs *startupbuckets.Directories

	declare *declare.Store
	// declareForJobs holds declare for the jobs of modules, which start before it is created.
	declareForJobs atomic.Pointer[declare.Store]
	// declaring holds a channel that is closed once the first attempt to apply the file of --apply
	// has finished.
	declaring atomic.Pointer[chan struct{}]
}

// layout returns the current layout. It is never nil once open has returned.
func (s *stack) layout() *placement.Layout { return s.control.State().Layout() }

// open builds the stack, from the drives up. If it fails, it closes the components that it has
// opened, and may then wait for the drives; see drivewait.Wait. nodes is the listener for other nodes, and
// is nil in a standalone server. end cancels ctx.
func open(
	ctx context.Context,
	end context.CancelCauseFunc,
	cfg *config.Server,
	nodes net.Listener,
	process processInfo,
	limits resources.Limits,
	reportWaiting func(reason string),
	log *slog.Logger,
) (_ *stack, err error) {
	s := &stack{
		stop:          end,
		reportWaiting: reportWaiting,
		limits:        limits,
		budget:        budget.New(limits.Bodies),
		process:       process,
		gateway:       cfg.Role == config.GatewayRole,
	}
	s.upgraded = make(chan struct{})
	s.stopping = func() bool { return ctx.Err() != nil }
	defer func() {
		if err != nil {
			closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), cfg.ShutdownTimeout)
			defer cancel()
			err = errors.Join(machine.AdviseChown(err, cfg.Drives), s.close(closing))
			err = s.attempt.WaitAfter(ctx, err, process.stopHolding)
		}
	}()

	// Check the settings and the files that they refer to, before any drive is touched.
	if err := startupbuckets.CheckNames(cfg); err != nil {
		return nil, err
	}
	if err := backup.CheckSettings(cfg); err != nil {
		return nil, err
	}
	alertTargets, err := alerts.ReadTargets(&cfg.Alerts)
	if err != nil {
		return nil, err
	}
	if err := readLDAPFile(s, cfg); err != nil {
		return nil, err
	}
	if s.compressor, err = compress.New(); err != nil {
		return nil, err
	}
	if err := readKMSFile(s, cfg, log); err != nil {
		return nil, err
	}

	// Open the drives and the control plane. A conversion replaces cfg for all later steps.
	s.attempt = process.driveWait.NewAttempt(cfg, alertTargets, reportWaiting, log)
	if err := s.attempt.AwaitResponse(ctx); err != nil {
		return nil, err
	}
	if cfg, err = prepareConversion(ctx, s, cfg, log); err != nil {
		return nil, err
	}
	if err := openStorage(ctx, s, cfg, nodes, log); err != nil {
		return nil, err
	}
	if err := passBarrier(ctx, s, cfg, log); err != nil {
		return nil, err
	}
	if !s.gateway {
		barrier.CorrectRemainingPolicies(ctx, s.control.Cluster(), log)
	}
	close(s.upgraded)
	if err := openSharedState(ctx, s, cfg, log); err != nil {
		return nil, err
	}

	// Create the engine, the features and the handlers, and start their background work.
	s.openEngine(cfg, log)
	s.encryption = s.keys.ObjectEncryption(s.buffers, s.limits.Requests)
	s.alerts = newAlerts(s, cfg, alertTargets, log)
	s.windows = guardUndoWindows(ctx, s, log)
	s.openModules(cfg, log)
	if !cfg.InCluster() {
		_ = compat.FollowRootName(ctx, s.env) // A job retries, and logs the error.
	}
	s.startUpkeep(ctx, cfg, log)
	s.acls.ApplyAtStartup(ctx)
	s.openHandlers(cfg, log)

	// Finish the work that precedes the first request.
	s.hub.AwaitSubscribers(ctx)
	if err := finishConversion(ctx, s); err != nil {
		return nil, err
	}
	if err := createStartupBuckets(ctx, s, cfg, log); err != nil {
		return nil, err
	}
	return s, nil
}

// readLDAPFile sets s.directory and s.ldap, if LDAP is configured.
func readLDAPFile(s *stack, cfg *config.Server) error {
	if cfg.LDAPFile == "" {
		return nil
	}
	file, err := directory.Read(cfg.LDAPFile)
	if err != nil {
		return err
	}
	s.directory = directory.New(file)
	s.ldap = s.directory
	return nil
}

// readKMSFile sets s.kms, if an external KMS is configured.
func readKMSFile(s *stack, cfg *config.Server, log *slog.Logger) (err error) {
	if cfg.KMSFile == "" {
		return nil
	}
	if s.kms, err = kms.Read(cfg.KMSFile); err != nil {
		return err
	}
	machine.WarnReadableFile(log, "kms-file", s.kms.SecretFile(), "anyone with this file can use the KMS with this server's credentials")
	return nil
}

// openStorage opens the local drives and the control plane, and joins the cluster if there is one.
// nodes is the listener for other nodes.
func openStorage(ctx context.Context, s *stack, cfg *config.Server, nodes net.Listener, log *slog.Logger) error {
	profile, err := configuredProfile(cfg)
	if err != nil {
		return err
	}
	s.buffers = openStreamBuffers(s)
	if err := s.openDrives(ctx, cfg, disk.ID{}, log); err != nil {
		return err
	}
	if cfg.InCluster() {
		return s.openCluster(ctx, cfg, nodes, profile, log)
	}
	return s.openStandalone(ctx, cfg, profile, log)
}

// openSharedState opens the components whose state is in the control plane, and applies this
// process's settings to them: identities, notification targets, the compatibility mode, keys and
// storage classes.
func openSharedState(ctx context.Context, s *stack, cfg *config.Server, log *slog.Logger) (err error) {
	s.openIAM(cfg, log)
	s.targets = notify.New(notify.Config{
		State:     func() notify.State { return s.control.State() },
		Control:   s.control,
		Master:    s.keys.MasterKeys,
		Account:   s.iam.AccountID,
		Now:       time.Now,
		MinIOMode: s.minioMode,

		AwaitedByImport: func(account, name string) bool {
			return account == s.iam.Operator().ID && importer.AwaitsTarget(s.control.State(), name)
		},
	})

	s.catchUp(ctx, log)
	if err := metadataChecker(s, cfg).CheckStart(log); err != nil {
		return err
	}
	if s.compat, err = compat.Open(ctx, cfg, s.control, s.openDirs, log); err != nil {
		return err
	}
	if err := s.keys.Open(ctx, s.iam, s.operatorAccount()); err != nil {
		return err
	}
	s.classes = storageclass.New(s.control)
	if err := s.classes.Apply(ctx, cfg, log); err != nil {
		return err
	}
	if cfg.Role != config.GatewayRole {
		return s.targets.ApplyMinIOEnv(ctx, s.operatorAccount().ID, cfg.MinIOEnv, log)
	}
	return nil
}

// close shuts down all components, in the reverse order of startup.
func (s *stack) close(ctx context.Context) error {
	var failed []error
	for i := len(s.cleanups) - 1; i >= 0; i-- {
		failed = append(failed, s.cleanups[i](ctx))
	}
	s.cleanups = nil
	return errors.Join(failed...)
}

// onClose makes close call f, before the functions that were added earlier.
func (s *stack) onClose(f func(context.Context) error) { s.cleanups = append(s.cleanups, f) }

// background runs f in a goroutine. Closing the stack cancels f's context and waits for f to
// return.
func (s *stack) background(f func(context.Context)) {
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { f(ctx) })
	s.onClose(func(context.Context) error {
		stop()
		running.Wait()
		return nil
	})
}

// configuredProfile returns the configured erasure profile for a new store. It is called before any
// drive is formatted, and fails if there are too few drives for the profile.
func configuredProfile(cfg *config.Server) (erasure.Profile, error) {
	if _, err := storageclass.Parse(cfg); err != nil {
		return erasure.Profile{}, err // Fail before any drive is formatted.
	}
	if cfg.Role == config.GatewayRole {
		return erasure.Profile{}, nil
	}
	if cfg.Profile == "" {
		return placement.DefaultProfile(len(cfg.Drives))
	}
	p, err := controlplane.ParseProfile(cfg.Profile)
	hasOnlyLocalDrives := len(cfg.Join) == 0 && cfg.Expect == 0 && !cfg.InCluster()
	if err == nil && p.N() > len(cfg.Drives) && hasOnlyLocalDrives {
		err = errs.E("server", errs.Invalid, fmt.Sprintf("profile %s needs %d drives, but only %d were given", cfg.Profile, p.N(), len(cfg.Drives)))
	}
	return p, err
}

// openDrives opens the local drives. It may format them if all of their directories are empty. If
// create is not zero, it formats them for a new cluster with that ID, although --join is set.
func (s *stack) openDrives(ctx context.Context, cfg *config.Server, create disk.ID, log *slog.Logger) error {
	if cfg.Role == config.GatewayRole {
		s.drives = engine.NoDrives()
		s.onClose(s.drives.Close)
		return nil
	}

	s.markers = machine.NewMarkers(cfg, log)
	s.markers.ForbidReset = s.attempt != nil
	if err := s.markers.PrepareDrives(ctx); err != nil {
		return err
	}
	options := driveOptions(s, cfg, log)
	options.Cluster = create
	options.Create = !create.IsZero()
	set, err := engine.OpenDrives(ctx, cfg.Drives, options)
	if err != nil {
		return err
	}
	s.drives = set
	s.onClose(set.Close)

	for _, p := range set.Status() {
		if disk.StatusOf(p.Err) == disk.InUse { // Two servers must not each serve a part of the drives.
			return p.Err
		}
	}
	if set.Fresh() {
		return nil // The drives are about to join a cluster.
	}

	if s.conversion.Pending() {
		if err := s.conversion.Bind(set.Set); err != nil {
			return err
		}
	}
	s.markers.Update(set.Set, true)
	s.markers.RestoreDevices(set.Set)
	machine.WarnIfOwnedByAnotherUser(set.Open(), log)
	if set.Forming() && cfg.StartsInMinIOMode() { // A restart must find the mode even if this start is interrupted.
		if err := machine.RecordMode(s.openDirs(), true); err != nil {
			return errs.Wrap("server", err)
		}
	}
	return nil
}

// driveOptions returns the options for opening the local drives. s.markers must be set.
func driveOptions(s *stack, cfg *config.Server, log *slog.Logger) node.Options {
	return node.Options{
		Logger:             log,
		Join:               len(cfg.Join) > 0,
		Spares:             cfg.Spares,
		Ignore:             machine.IgnoredEntries(cfg),
		NoForm:             s.process.driveWait.ForbidsFormat(),
		Waiting:            s.attempt.AnnounceHung,
		Begin:              func() error { return checkBeforeFormat(s, cfg) },
		CheckMetadataDir:   s.markers.CheckMetadataDir,
		AcceptMetadataRisk: cfg.AcceptMetadataRisk,
		Disk: disk.Options{
			MemTableSize: s.limits.MemTable,
			PageCache:    s.limits.PageCache,
			MaxOpenFiles: s.limits.DatabaseFiles,
			Cache:        disk.NewCache(s.limits.MetadataCache),
			Grace:        cfg.TestGrace,
			SweepEvery:   cfg.TestGrace,
			Hold:         s.upgraded,
			MetadataDirs: cfg.MetadataDirs,
		},
		StopOnFork: func(err error) { s.stop(err) },
		OnLost:     func(uint16, error) { s.markers.Update(s.drives.Set, false) },
		OnReturn:   func(num uint16) { s.markers.UpdateOpened(s.drives.Set, num) },
	}
}

// checkBeforeFormat returns an error if the empty drive directories must not be formatted.
func checkBeforeFormat(s *stack, cfg *config.Server) error {
	if err := s.markers.CheckFormat(); err != nil {
		return err
	}
	if len(cfg.Join) == 0 {
		if err := checkBeforeCreate(s, cfg); err != nil {
			return err
		}
	}
	profile, err := configuredProfile(cfg)
	if err != nil {
		return err
	}
	return metadirs.Checker{Settings: cfg}.CheckNewStore(profile)
}

// checkBeforeCreate returns an error if the empty drive directories must not become a new store or cluster.
func checkBeforeCreate(s *stack, cfg *config.Server) error {
	if cfg.InCluster() {
		if err := checkNewCluster(s, cfg); err != nil {
			return err
		}
	}
	if cfg.StartsInMinIOMode() {
		return nil
	}
	return config.CheckNewSecret(string(cfg.RootSecretKey))
}

// metadataChecker returns the checks of the metadata directories. The control plane must be open.
func metadataChecker(s *stack, cfg *config.Server) metadirs.Checker {
	return metadirs.Checker{Settings: cfg, Drives: s.drives, Control: s.control, Markers: s.markers}
}

// openEngine creates the engine, together with the drive operations and the lock clock that it
// uses.
func (s *stack) openEngine(cfg *config.Server, log *slog.Logger) {
	s.driveOps = ops.NewDrives(s.drives, s.control, s.peers.id(), func() { s.engine.Healer.Trigger() }, log)
	s.driveOps.Online = s.peers.Here
	s.driveOps.SaveState = stateSaver(s, cfg, log)
	if s.markers != nil {
		s.driveOps.Unmounted = s.markers.Unmounted
		s.driveOps.Metadata = metadataChecker(s, cfg)
	}
	s.locks = lockclock.New(s.control, log)

	s.engine = engine.New(engine.Config{
		Drives:  s.drives,
		Control: s.control,
		Cluster: s.peers,
		Logger:  log,
		Objects: objectConfig(s, cfg),
		Upkeep:  upkeepConfig(s, cfg),
	})
	s.onClose(s.engine.Close)
}

// objectConfig returns the configuration of the engine's object store.
func objectConfig(s *stack, cfg *config.Server) object.Config {
	cache := s.limits.ObjectCache
	if cache == 0 {
		cache = -1 // Disable the cache; 0 would select the object store's default.
	}
	return object.Config{
		Buffers:          s.buffers,
		Budget:           s.budget,
		CacheBytes:       cache,
		MinPartSize:      int64(cfg.TestMinPartSize),
		ChunkSize:        int64(cfg.TestChunkSize),
		Late:             resources.OpenFiles() / 4,
		AccountQuota:     quota.NewAccounts(s.control).Get,
		SavedUsage:       quota.SavedUsage(s.control),
		ClassProfile:     s.classes.Get,
		Features:         s.supports,
		Locks:            objectLockClock(s),
		Changes:          &s.streams.Changes,
		MayHaveForgotten: s.backups().MayHaveForgotten,
		AdmitsReplicas:   clock.AdmitsReplicas(s.control.State),
	}
}

// upkeepConfig returns the configuration of the engine's background work.
func upkeepConfig(s *stack, cfg *config.Server) upkeep.Config {
	return upkeep.Config{
		Keys:          s.keys.KeyCheck(),
		Changed:       s.control.Changed,
		Grace:         cfg.TestGrace,
		Every:         cfg.TestGrace,
		OrphanAge:     cfg.TestOrphanAge,
		OrphanEvery:   cfg.TestOrphanAge,
		Layout:        s.layout,
		Day:           bucket.Day(cfg.TestDay),
		ClassProfiles: s.classes.Fingerprint,
		Replacements:  s.driveOps.Replacer.Ready,
		Load:          s.peers.load,
		Settings:      ops.HealSettings(s.control.State()),
		Targets:       s.targets,
		SharedDisks:   func(ctx context.Context) placement.SharedDisks { return s.peers.metadataDisks(ctx).Shared },
	}
}

// startUpkeep starts the background work: the lock clock, the healer and the drive replacer.
func (s *stack) startUpkeep(ctx context.Context, cfg *config.Server, log *slog.Logger) {
	// The priority lets other nodes distinguish these calls from client requests.
	ctx = rpc.WithMeta(context.WithoutCancel(ctx), rpc.Meta{Priority: rpc.Background})
	ctx, s.stopUpkeep = context.WithCancel(ctx)
	healer := s.engine.Healer

	// Any other change of the control plane, such as a node's start, wakes the drives anyway.
	s.locks.Idle = func(saved uint64) bool { return !healer.InWindow() && s.control.State().Applied == saved }
	s.locks.AllNodesOnline = func() bool { return allNodesOnline(s.peers, s.control.State()) }
	s.upkeepJobs.Go(func() { s.locks.Run(ctx) })

	s.peers.attachEngine()
	if cfg.Role != config.GatewayRole { // Repairs run on the nodes that have the drives.
		s.upkeepJobs.Go(func() { healer.Run(ctx) })
		s.upkeepJobs.Go(func() { engine.FinishFences(ctx, s.control.Cluster(), s.drives) })
		s.upkeepJobs.Go(func() { s.driveOps.Replacer.Run(ctx) })
	} else {
		s.upkeepJobs.Go(func() { healer.WatchPartitions(ctx) })
	}

	s.onClose(func(ctx context.Context) error {
		s.stopUpkeep()
		s.upkeepJobs.Wait()
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if err := healer.Wait(ctx); err != nil {
			// Do not delay shutdown; closing the drives fences the repair.
			log.Warn("abandoning a repair that is blocked on a hung drive", "err", err)
		}
		return nil
	})
}

// openStreamBuffers creates the buffer pool that all streams share.
func openStreamBuffers(s *stack) *bufpool.Pool {
	pool := bufpool.New(bufpool.Options{MaxIdle: s.limits.IdleBuffers})
	s.onClose(func(context.Context) error {
		pool.Close()
		return nil
	})
	s.background(func(ctx context.Context) {
		for retry.Sleep(ctx, bufferIdleTimeout) {
			pool.Trim(bufferIdleTimeout)
		}
	})
	return pool
}

// catchUp fetches the control plane changes, such as new keys, that this process missed while it
// was stopped. If there is no leader, startup continues with the local state.
func (s *stack) catchUp(ctx context.Context, log *slog.Logger) {
	if !s.hasOtherNodes() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	if err := s.control.Refresh(ctx); err != nil {
		log.Info("failed to refresh the control plane state; root credentials may be out of date", "err", err)
	}
	s.control.ReadClocks(ctx)
}

// openDirs returns the directories of the drives that are open and still present in their
// directories. It omits the directory of a drive that has disappeared, for two reasons. If the
// directory was emptied for a new drive, writing a file there would prevent it from being
// formatted. If it now holds a drive of another cluster, that drive has keys of its own.
func (s *stack) openDirs() (dirs []string) {
	for _, p := range s.drives.Status() {
		if d, ok := s.drives.Local(p.Num); ok && p.Open && d.Present() == nil {
			dirs = append(dirs, p.Path)
		}
	}
	return dirs
}

// openPaths returns the directories of drives. Unlike openDirs, it does not verify that the drives are
// still present.
func openPaths(drives []*disk.Drive) (paths []string) {
	for _, d := range drives {
		paths = append(paths, d.Path())
	}
	return paths
}

// account returns the canonical ID of the operator's account.
func (s *stack) account() string { return s.operatorAccount().Canonical }

// repairBacklog counts the repair rows of the open local drives.
type repairBacklog struct{ set *node.Set }

// Backlog implements admin.Backlog. A record that is queued on several drives counts once for each.
func (r repairBacklog) Backlog(ctx context.Context) (int, error) {
	total := 0
	for _, d := range r.set.Open() {
		var after *metadata.Address
		for n := 0; n < backlogBound; {
			rows, err := d.Repairs(ctx, after, backlogPage)
			if err != nil {
				return 0, errs.Wrap("server.Backlog", err)
			}
			n += len(rows)
			total += len(rows)
			if len(rows) < backlogPage {
				break
			}
			after = &rows[len(rows)-1].Address
		}
	}
	return total, nil
}
