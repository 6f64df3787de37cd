package server

import (
	"cmp"

	"github.com/ostraka/ostraka/server/internal/feature"
	"github.com/ostraka/ostraka/server/internal/feature/compare"
	"github.com/ostraka/ostraka/server/internal/feature/conversion"
	"github.com/ostraka/ostraka/server/internal/feature/importer"
	"github.com/ostraka/ostraka/server/internal/feature/remote"
	"github.com/ostraka/ostraka/server/internal/feature/replication"
	"github.com/ostraka/ostraka/server/internal/feature/replication/transport"
)

// remoteModules returns the features that use other S3 stores.
func remoteModules(s *stack, env feature.Env) []feature.Module {
	remotes := remote.New(env, s.keys.MasterKeys)
	storage := compare.Storage{Objects: env.Engine.Objects, Encryption: s.encryption, Compression: s.compressor, StoreID: env.Operator.Canonical}
	s.replication = replication.New(env, transport.New(transport.Config{Storage: storage, Remotes: remotes}))
	imports, rules := importer.Guard(env), replication.Guard(env)
	s.imports = importer.Config{Env: env, Storage: storage, Remotes: remotes, Declared: s.declareForJobs.Load, HasTarget: s.targets.Has}
	return []feature.Module{
		remotes.Module(func(name string, removing bool) error { return cmp.Or(imports(name, removing), rules(name, removing)) }),
		compare.Module(storage, remotes, s.replication.KeepsVersions),
		s.replication.Module(s.process.metricsRestricted),
		importer.Module(s.imports),
		conversion.Module(env, s.conversion),
	}
}
