package server

import (
	"context"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam/api"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine/machine"
	"github.com/ostraka/ostraka/engine/ops"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/feature/growth"
	"github.com/ostraka/ostraka/feature/quota"
	"github.com/ostraka/ostraka/feature/startupbuckets"
	"github.com/ostraka/ostraka/feature/traffic"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/migration/mcadmin"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/s3api"
	"github.com/ostraka/ostraka/s3api/accesslog"
	"github.com/ostraka/ostraka/s3api/archive"
	"github.com/ostraka/ostraka/server/frontend"
	"github.com/ostraka/ostraka/upkeep/safety"
)

// openHandlers creates the HTTP handlers for S3, IAM and the admin API, and starts the background
// jobs that depend on them. The order matters: a component that copies a configuration does not see
// the fields that are set later.
func (s *stack) openHandlers(cfg *config.Server, log *slog.Logger) {
	authConfig := newAuthConfig(s, cfg)
	secrets := authConfig.SessionKeys
	// This verifier does not accept Signature Version 2, because such signatures do not cover the
	// contents of admin requests.
	adminVerifier := auth.NewVerifier(settingsGuard{s.engine.Freshness, s.account()}.configure(authConfig))
	s.startStreams(cfg, adminVerifier)
	s3Verifier := newS3Verifier(s, cfg, authConfig)

	samples := newDriveSampler(s)
	backlog := repairBacklog{s.drives.Set}
	openMetrics(s, samples, backlog)
	adminConfig := prepareAdmin(s, cfg, adminVerifier, samples, backlog, log)
	completeAdminConfig(s, cfg, adminConfig, log)

	iamHandler := newIAMHandler(s, cfg, adminVerifier, secrets, log)
	observers := s.process.logs.observe(s.metrics)
	s3Config := prepareS3(s, cfg, s3Verifier, log)

	s.declare = s.openDeclared(iamHandler, s3Config)
	if cfg.Role != config.GatewayRole {
		adminConfig.Declarer = s.declare
	}
	s.declareForJobs.Store(s.declare)
	s3Config.Freshness = s.engine.Freshness // A declared state is applied after a refresh.

	startAdmin(s, cfg, adminConfig, log)
	adminHandler := s.peers.wrapAdmin(s.admin, adminVerifier)
	mc := mcadmin.New(mcadmin.Config{
		Env:       s.env,
		API:       iamHandler,
		Admin:     s.admin,
		Secrets:   secrets,
		IsRootKey: s.declare.IsRootKey,
		Features:  s.supports,
		Targets:   s.targets,
	})
	s3Config.Next = adminHandler
	s3Config.Query = s.peers.wrapQuery(mc.WithFallback(iamHandler))
	s3Config.Policies = mc

	front := feature.Front{Verifier: adminVerifier, Secrets: secrets}
	if cfg.Role == config.NodeRole {
		s.s3 = s3api.New(s3Config) // This handler only delivers inventories and creates startup buckets.
		s.startInventories(s.s3, log)
		front.Observer = append(observers, &s.streams)
		s.handler = s.withMounts(cfg, front, adminHandler)
		return
	}

	if cfg.Traces.URL != "" {
		observers = append(observers, traceObserver{})
	}
	observers = append(observers, &s.streams)
	startS3(s, cfg, s3Config, adminVerifier, observers, log)
	handler := mc.Intercept(s.countInFlight(s.s3), s3Config.Query, frontend.HostBucket(cfg))
	front.Observer = observers
	s.handler = s.withMounts(cfg, front, handler)
}

// newAuthConfig returns the configuration that the signature verifiers of all APIs share.
func newAuthConfig(s *stack, cfg *config.Server) auth.Config {
	authConfig := baseAuthConfig(cfg)
	authConfig.FindKey = s.iam.FindKey
	s.keys.ConfigureVerifier(&authConfig, s.engine.Freshness)
	return authConfig
}

// baseAuthConfig is like newAuthConfig, but sets no source of access keys.
func baseAuthConfig(cfg *config.Server) auth.Config {
	authConfig := auth.Config{Region: cfg.Region, AnyRegion: true}
	for _, h := range cfg.Public {
		authConfig.PublicHosts = append(authConfig.PublicHosts, h.Host)
	}
	return authConfig
}

// newS3Verifier returns the signature verifier of the S3 API. Depending on the settings, it also
// accepts Signature Version 2 and the requests that MinIO tolerates.
func newS3Verifier(s *stack, cfg *config.Server, authConfig auth.Config) *auth.Verifier {
	authConfig.V2 = cfg.SigV2
	authConfig.PostV2 = cfg.SigV2 || cfg.SigV2Presigned
	authConfig.HostBucket = s3api.HostBucketExcept(cfg.Domains, cfg.Names())
	authConfig.PresignedV2 = cfg.SigV2Presigned
	authConfig.FormChecksums = cfg.OpenBuckets
	authConfig.FormChecksumsIf = s.minioMode
	authConfig.RepeatedParamsIf = s.minioMode
	authConfig.SmallChunksIf = s.minioMode
	if !cfg.SigV2Disabled {
		authConfig.HeaderV2If = s.minioMode
	}
	return auth.NewVerifier(authConfig)
}

// newDriveSampler returns a sampler of the open local drives.
func newDriveSampler(s *stack) *admin.Sampler {
	return admin.NewSampler(func() map[uint16]func() disk.DriveInfo {
		open := map[uint16]func() disk.DriveInfo{}
		for _, d := range s.drives.Open() {
			open[d.Num()] = d.Info
		}
		return open
	})
}

// openMetrics sets s.metrics. Some sources are closures because s.admin is set later.
func openMetrics(s *stack, samples *admin.Sampler, backlog repairBacklog) {
	var usage func(context.Context) *adminapi.Usage
	if s.process.metricsRestricted { // Bucket names must not be public.
		usage = usageReporter{s.engine.Objects}.cached
	}
	s.metrics = admin.NewMetrics(admin.Sources{
		KeyProblems:     s.monitor.Count,
		Usage:           usage,
		Drives:          s.drives,
		Samples:         samples,
		Stats:           s.engine.Objects.Stats,
		Backlog:         backlog,
		Healer:          s.engine.Healer,
		Health:          func() admin.Healer { return s.admin.Healer },
		Merged:          s.engine.Healer.Parts.Merging.Total,
		Version:         s.process.version,
		HasLeader:       s.control.HasLeader,
		CertificateLeft: s.process.certificateLeft(),
		Findings:        func(ctx context.Context) []admin.Finding { return s.admin.Findings(ctx) },
		Redundancy:      func(ctx context.Context) adminapi.Redundancy { return s.admin.Redundancy(ctx) },
	})
	s.metrics.Gauge("ostraka_requests_in_flight", "S3 requests in flight.", s.inFlight.Load)
	addSettingsMetrics(s.metrics, s.control.Cluster())
}

// prepareAdmin starts the traffic history and the jobs of the modules, and returns the basic
// configuration of the admin API.
func prepareAdmin(s *stack, cfg *config.Server, adminVerifier *auth.Verifier, samples *admin.Sampler, backlog repairBacklog, log *slog.Logger) *admin.Config {
	history := startTrafficHistory(s, s.metrics, log)
	status := readiness{
		control:         s.control,
		peers:           s.peers,
		member:          s.member,
		applyingState:   s.isDeclaring,
		creatingBuckets: s.creatingBuckets.Load,
	}
	moduleRoutes := s.startModules(s.metrics)

	return &admin.Config{
		History:        history,
		Growth:         func() adminapi.Growth { return growth.Load(s.control) },
		Features:       moduleRoutes,
		Version:        s.process.version,
		Profile:        s.layout().Profile().String(),
		Cluster:        s.drives.Cluster(),
		Region:         cfg.Region,
		MinIOMode:      s.minioMode,
		Started:        time.Now(),
		Layout:         s.layout,
		Buckets:        func() int { return len(s.control.State().Buckets()) },
		Bucket:         s.control.Bucket,
		BucketByID:     func(id uint64) (bucket.Bucket, bool) { return s.control.State().BucketByID(id) },
		State:          s.control.State,
		Operator:       s.driveOps,
		Healer:         s.engine.Healer,
		Blocked:        s.engine.Healer.Parts.Blocked.Count,
		Settings:       ops.Settings{Control: s.control.Cluster(), Apply: s.engine.Healer.Configure},
		Usage:          usageReporter{s.engine.Objects},
		Drives:         s.drives,
		Samples:        samples,
		Inspector:      s.engine.Objects,
		Backlog:        backlog,
		Verifier:       adminVerifier,
		Decider:        auth.ModeDecider{Decider: s.iam, IsMinIOMode: s.minioMode},
		Policies:       s.iam,
		Owner:          s.account(),
		Ready:          status.ready,
		NoLeader:       status.noLeader,
		Voters:         s.control.Voters,
		Metrics:        s.metrics.Handler(),
		MetricsAllowed: s.process.metricsAllowed,
		Logger:         log,
		Audit:          s.process.logs.audit,
		AllBuckets:     func() []bucket.Bucket { return s.control.State().Buckets() },
		Proxies:        cfg.Proxies,
	}
}

// completeAdminConfig adds the operator's actions, the warnings and the parts that differ in a
// cluster to the configuration of the admin API.
func completeAdminConfig(s *stack, cfg *config.Server, adminConfig *admin.Config, log *slog.Logger) {
	adminConfig.FailingTargets = func(ctx context.Context) ([]adminapi.FailingTarget, []string) {
		return moduleList(s.modules).failingTargets(ctx), nil // A cluster replaces this function.
	}
	planner := s.newPlanner(log)
	adminConfig.Planner = planner
	adminConfig.Changes = planner.Changes
	s.peers.configureAdmin(adminConfig, log)

	if cfg.Role != config.GatewayRole { // A gateway is never the leader.
		adminConfig.TrustRotator = ops.TrustRotator{Member: s.member, Logger: log}
		adminConfig.Proof = s.windows
	}
	adminConfig.LeastParity = func(l *placement.Layout) safety.ClassParity { return ops.LeastParity(s.engine, l) }
	adminConfig.RebuildSpace = ops.Sizes{Engine: s.engine, State: s.control.State}.RebuildSpace
	adminConfig.AttachDrive = ops.Attacher{Drives: s.drives, Engine: s.engine, MetadataDirs: cfg.MetadataDirs}.Attach
	adminConfig.LocalDrive = s.drives.Local
	adminConfig.Finalizer = ops.Finalizer{Control: s.control, OlderMembers: s.peers.olderMembers, Logger: log}
	adminConfig.Backup = s.lastBackup.Status
	adminConfig.Warnings = func() []string {
		return slices.Concat(
			doctor.WarningTexts(copyFindings(s.control.State())),
			s.monitor.Warnings(),
			moduleList(s.modules).warnings(),
			s.engine.Healer.WindowWarnings(),
		)
	}
}

// newIAMHandler returns the handler of the IAM and STS APIs.
func newIAMHandler(s *stack, cfg *config.Server, adminVerifier *auth.Verifier, secrets auth.SessionKeySource, log *slog.Logger) *api.Handler {
	return api.New(api.Config{
		MinIO:        s.minioMode,
		Store:        s.iam,
		Verifier:     adminVerifier,
		Decider:      s.iam,
		Refresh:      s.control.Refresh,
		Proxies:      cfg.Proxies,
		Logger:       log,
		Tokens:       s.tokens,
		SignIns:      s.ldap,
		OpenAccounts: cfg.OpenBuckets,
		Founded:      func() time.Time { return creationTime(s.control.State(), s.drives) },
		Features:     s.supports,
		Region:       cfg.Region,
		Audit:        s.process.logs.audit,
		Secrets:      secrets,
		Bucket:       s.control.Bucket,

		StandsForMinIORoot:     s.minioRootUsers().Includes,
		TranslateSessionPolicy: sessionPolicyTranslator(s.control),
	})
}

// prepareS3 returns the configuration that all S3 handlers of the process share. If directories in
// the drive stand for buckets, it also sets s.bucketDirs.
func prepareS3(s *stack, cfg *config.Server, s3Verifier *auth.Verifier, log *slog.Logger) s3api.Config {
	s3Config := s3api.Config{
		MinIO:              s.minioMode,
		StoreID:            s.account(),
		Store:              s3api.Adapt(s.engine.Objects),
		Verifier:           s3Verifier,
		Decider:            s.iam,
		Domains:            cfg.Domains,
		WebsiteDomains:     cfg.WebsiteDomains,
		OwnHosts:           cfg.Names(),
		Region:             cfg.Region,
		AnyRegion:          true,
		ObserveTouched:     s.process.logs.access.isEnabled,
		Proxies:            cfg.Proxies,
		Schemes:            publicSchemes(cfg),
		Logger:             log,
		MaxRequests:        s.limits.Requests,
		OwnerName:          s.iam.OwnerName,
		Features:           s.supports,
		Targets:            s.targets,
		Accounts:           s.iam,
		OpenBuckets:        cfg.OpenBuckets,
		Public:             s.isPublicBucket,
		Compression:        s.compressor,
		Encryption:         s.encryption,
		EncryptBuckets:     cfg.EncryptBuckets,
		QuickETags:         cfg.QuickETags,
		DefaultOrigins:     s.env.DefaultCORSOrigins,
		Space:              newSpaceReporter(s).VisibleSpace,
		RegionConfigured:   cfg.RegionConfigured,
		IgnoreLeadingSlash: s.env.MinIODefaults,
		Audit:              s.process.logs.audit,
		Replication:        s.replication,
	}
	if machine.HasBucketDirectories(cfg) {
		s.bucketDirs = startupbuckets.NewDirectories(s3Config.Store, bucketCreator(s, cfg, log))
		s3Config.Store = s.bucketDirs
	}
	return s3Config
}

// newSpaceReporter returns the source of the storage space that S3 clients see.
func newSpaceReporter(s *stack) *quota.SpaceReporter {
	return &quota.SpaceReporter{
		Objects:     s.engine.Objects,
		Operator:    s.account(),
		UsableSpace: func(ctx context.Context) (total, free uint64) { return s.admin.UsableSpace(ctx) },
	}
}

// publicSchemes returns the URL scheme of each public host name for which one is configured.
func publicSchemes(cfg *config.Server) map[string]string {
	schemes := map[string]string{}
	for _, h := range cfg.Public {
		if h.Scheme != "" {
			schemes[h.Host] = h.Scheme
		}
	}
	return schemes
}

// startAdmin sets s.admin, and starts the jobs that use it. The jobs are created first, because
// they add to its configuration.
func startAdmin(s *stack, cfg *config.Server, adminConfig *admin.Config, log *slog.Logger) {
	spares := newSpares(s, cfg, adminConfig, log)
	s.rebuilds = newRebuilds(s, spares)
	s.oldDatabases = newOldDatabases(s, adminConfig, log)
	s.drained = newDrainedDrives(s, adminConfig.Healer, log)
	adminConfig.DiskRemains = func(drive uint16) string { return minioFilesOf(s.drives.Set, drive) }
	shareFindings(s, cfg, adminConfig, spares)
	s.admin = admin.New(*adminConfig)

	if !s.gateway {
		startup := s.process.driveWait.StartupAlerts()
		s.background(func(ctx context.Context) { s.alerts.RunAfter(ctx, startup) })
	}
	s.background(spares.Run)
	if !s.gateway {
		s.background(s.rebuilds.Run)
		s.background(s.oldDatabases.Run)
		s.background(s.drained.Run)
	}
	s.background(s.admin.WatchDrives)
}

// startS3 sets s.s3 to the handler that serves clients, and starts the delivery of bucket logs and
// inventories.
func startS3(s *stack, cfg *config.Server, s3Config s3api.Config, adminVerifier *auth.Verifier, observers accesslog.Observers, log *slog.Logger) {
	bucketLogs, startDelivery := s.bucketLogs(cfg, s.metrics, log)
	s3Config.Changes = &s.streams
	s3Config.Observer = append(observers, bucketLogs)
	s3Config.RateLimits = s.rates
	s3Config.Budget = s.budget
	s3Config.Next = archive.New(s3Config, adminVerifier, admin.Refuse) // It wraps the previous Next.
	s.s3 = s3api.New(s3Config)

	startDelivery(s.s3)
	if cfg.Role != config.GatewayRole { // A gateway is never the leader.
		s.startInventories(s.s3, log)
	}
}

// newPlanner returns the planner of layout changes. The engine must be open.
func (s *stack) newPlanner(log *slog.Logger) ops.Planner {
	return ops.Planner{
		Member:        s.member,
		Drives:        s.drives,
		Control:       s.control,
		Engine:        s.engine,
		Logger:        log,
		Online:        s.peers.Here,
		MetadataDisks: s.peers.metadataDisks,
		Reports:       func(ctx context.Context) []doctor.Report { return s.admin.Reports(ctx) },
	}
}

// isPublicBucket reports whether a bucket may allow anonymous access.
func (s *stack) isPublicBucket(name string) bool {
	b, ok := s.control.Bucket(name)
	return ok && b.Config.Open()
}

// countInFlight wraps h to count the S3 requests in flight. Background work uses the count to yield
// to client requests. Requests under /-/ are not counted.
func (s *stack) countInFlight(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.URL.Path, "/-/") {
			s.inFlight.Add(1)
			defer s.inFlight.Add(-1)
		}
		h.ServeHTTP(w, r)
	})
}

// startTrafficHistory records the traffic until s is closed.
func startTrafficHistory(s *stack, metrics *admin.Metrics, log *slog.Logger) *admin.History {
	drives := func() (open []traffic.Drive) {
		for _, d := range s.drives.Open() {
			open = append(open, d)
		}
		return open
	}
	t := traffic.Saver{History: admin.NewHistory(metrics), Drives: drives, Log: log}
	s.onClose(func(ctx context.Context) error {
		t.Save(ctx)
		return nil
	})
	s.background(func(ctx context.Context) {
		t.Restore(ctx)
		t.History.Run(ctx)
	})
	return t.History
}
