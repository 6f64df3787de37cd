package server

import (
	"context"
	"log/slog"

	"github.com/ostraka/ostraka/feature/startupbuckets"
	"github.com/ostraka/ostraka/internal/config"
)

// bucketCreator returns the creator of startup buckets. Do not use it before s.s3 is set.
func bucketCreator(s *stack, cfg *config.Server, log *slog.Logger) startupbuckets.Creator {
	return startupbuckets.Creator{
		Settings: cfg,
		Control:  s.control,
		Owner:    s.account(),
		Create: func(ctx context.Context, owner, name string, public bool) (bool, error) {
			return s.s3.CreateStartupBucket(ctx, owner, name, public)
		},
		HasOtherNodes: s.hasOtherNodes,
		IsMinIOBucket: s.conversion.IsMinIOBucket,
		Log:           log,
	}
}

// createStartupBuckets creates the missing buckets of the settings, and those of empty directories in
// the drive. A cluster node does so in the background, because the control plane may need other nodes
// first. The node is not ready until it has finished.
func createStartupBuckets(ctx context.Context, s *stack, cfg *config.Server, log *slog.Logger) error {
	creator := bucketCreator(s, cfg, log)
	if !cfg.InCluster() {
		if err := creator.CreateListed(ctx); err != nil {
			return err
		}
		if s.bucketDirs == nil {
			return nil
		}
		return s.bucketDirs.Adopt(ctx)
	}
	if len(cfg.StartupBuckets()) == 0 {
		return nil
	}

	s.creatingBuckets.Store(true)
	s.background(func(ctx context.Context) {
		s.member.AwaitJoiningNodes(ctx)
		err := creator.CreateWithRetries(ctx)
		if err == nil {
			s.creatingBuckets.Store(false)
		} else if ctx.Err() == nil {
			s.stop(err)
		}
	})
	return nil
}
