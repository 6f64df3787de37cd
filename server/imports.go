package server

import (
	"cmp"
	"context"

	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/feature/compare"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/migration/conversion"
	"github.com/ostraka/ostraka/migration/importer"
	"github.com/ostraka/ostraka/replication"
	"github.com/ostraka/ostraka/replication/transport"
)

// remoteModules returns the features that use other S3 stores.
func remoteModules(s *stack, env feature.Env) []feature.Module {
	remotes := remote.New(env, s.keys.MasterKeys)
	storage := compare.Storage{Objects: env.Engine.Objects, Encryption: s.encryption, Compression: s.compressor, StoreID: env.Operator.Canonical}
	s.replication = replication.New(env, transport.New(transport.Config{Storage: storage, Remotes: remotes}))
	s.imports = importer.Config{Env: env, Storage: storage, Remotes: remotes, Declared: s.declareForJobs.Load, HasTarget: s.targets.Has}
	s.imports.HasMinIOFormat = s.targets.HasMinIOFormat
	return []feature.Module{
		remotes.Module(remoteGuard(env)),
		compare.Module(storage, remotes, s.replication.KeepsVersions),
		s.replication.Module(s.process.metricsRestricted),
		importer.Module(s.imports),
		conversion.Module(env, s.conversion),
	}
}

// remoteGuard protects the remotes that imports and replication rules use.
func remoteGuard(env feature.Env) remote.Guard {
	imports := importer.Guard(env)
	rules := replication.Guard(env)
	return func(name string, removing bool) error { return cmp.Or(imports(name, removing), rules(name, removing)) }
}

// declaredRemotes returns the remotes for the declared state.
func (s *stack) declaredRemotes() remote.Declared {
	return remote.Declared{
		Env:          s.env,
		Guard:        remoteGuard(s.env),
		CancelImport: func(ctx context.Context, name string) error { return importer.Abandon(ctx, s.imports, name) },
	}
}
