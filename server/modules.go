package server

import (
	"context"
	"log/slog"
	"slices"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/declare/statefile"
	"github.com/ostraka/ostraka/engine/ops"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/feature/accountlimits"
	"github.com/ostraka/ostraka/feature/accounts"
	"github.com/ostraka/ostraka/feature/backup"
	"github.com/ostraka/ostraka/feature/bodies"
	"github.com/ostraka/ostraka/feature/clock"
	"github.com/ostraka/ostraka/feature/compression"
	"github.com/ostraka/ostraka/feature/dataloss"
	"github.com/ostraka/ostraka/feature/growth"
	"github.com/ostraka/ostraka/feature/lifecycle"
	"github.com/ostraka/ostraka/feature/notify"
	"github.com/ostraka/ostraka/feature/packs"
	"github.com/ostraka/ostraka/feature/paused"
	"github.com/ostraka/ostraka/feature/providers"
	"github.com/ostraka/ostraka/feature/quota"
	"github.com/ostraka/ostraka/feature/ratelimit"
	"github.com/ostraka/ostraka/feature/rewind"
	"github.com/ostraka/ostraka/feature/storageclass"
	"github.com/ostraka/ostraka/feature/undowindow"
	"github.com/ostraka/ostraka/iceberg"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/migration/compat"
	"github.com/ostraka/ostraka/migration/conversion"
)

// listModules returns the server's features. To add a feature, add one line here.
func (s *stack) listModules(env feature.Env) []feature.Module {
	return []feature.Module{
		accountlimits.Module(env, s.process.metricsRestricted),
		accounts.Module(env),
		s.alerts.Module(),
		backup.Module(s.backups()),
		bodies.Module(env),
		clock.Module(env, s.control, s.locks),
		s.compat.Module(env),
		s.acls.Module(),
		compat.NewPolicies(s.env).Module(),
		compression.Module(env),
		conversion.RemainsModule(s.conversion),
		dataloss.Module(env, s.control.Cluster()),
		growth.Module(env),
		s.keys.Module(s.monitor, s.collections),
		s.catalog.Module(),
		lifecycle.Module(env),
		notify.Module(env, s.targets),
		packs.Module(s.drives.Open),
		paused.Module(env),
		providers.Module(env, s.tokens),
		quota.Module(env),
		ratelimit.Module(env, s.rates),
		rewind.Module(rewind.Config{Env: env, Encryption: s.encryption, Compression: s.compressor}),
		storageclass.Module(env, s.classes),
		s.streams.Module(env, s.drives.Open),
		undowindow.Module(env, s.windows),
	}
}

func (s *stack) backups() backup.Service {
	return backup.Service{Env: s.env, Control: s.control, Keys: s.keys, Recorder: s.recorder, Outcome: &s.lastBackup,
		Collections: s.collections}
}

// openModules creates the feature modules. The engine must be open.
func (s *stack) openModules(cfg *config.Server, log *slog.Logger) {
	s.env = feature.Env{Settings: cfg, Control: s.control, Engine: s.engine, IAM: s.iam, Budget: s.budget, Operator: s.operatorAccount(), Logger: log}
	s.rates = ratelimit.NewEnforcer(s.control.State)
	s.catalog = iceberg.New(iceberg.Config{Env: s.env, Encryption: s.encryption, Compression: s.compressor, RateLimits: s.rates,
		MinIOMode: s.minioMode, Rewinding: rewind.InProgress(s.env)})
	s.acls = compat.NewACLs(s.env)
	s.tokens = tokenVerifier(cfg, log)
	s.monitor = s.keys.NewMonitor(s.process.pair)
	for _, m := range append(s.listModules(s.env), remoteModules(s, s.env)...) {
		s.modules = append(s.modules, m.Gated(s.supports))
	}
}

// startModules starts the modules' jobs, registers their metrics, and returns their admin routes.
func (s *stack) startModules(metrics *admin.Metrics) (routes []admin.Route) {
	for _, m := range s.modules {
		routes = append(routes, m.Routes...)
		metrics.Register(m.Metrics...)
		for _, job := range m.Jobs {
			s.background(job)
		}
	}
	return routes
}

type moduleList []feature.Module

// failingTargets returns the failing targets that the modules of this process report.
func (modules moduleList) failingTargets(ctx context.Context) (list []adminapi.FailingTarget) {
	for _, m := range modules {
		if m.FailingTargets != nil {
			list = append(list, m.FailingTargets(ctx)...)
		}
	}
	return list
}

// findings returns the findings of the modules of this process.
func (modules moduleList) findings() (list []doctor.Finding) {
	for _, m := range modules {
		if m.Findings != nil {
			list = append(list, m.Findings()...)
		}
	}
	return list
}

// warnings returns the modules' part of the `warnings` fields of the admin API.
func (modules moduleList) warnings() []string { return doctor.WarningTexts(modules.findings()) }

// collections returns the declarations of all collections in the control plane.
func (s *stack) collections() docstore.Catalog {
	list := slices.Concat(docstore.ClusterCollections(), iam.Collections(),
		docstore.Catalog{statefile.Collection, ops.ReservationCollection(), ops.SpareCollection()})
	for _, m := range s.modules {
		list = append(list, m.Collections...)
	}
	return list
}
