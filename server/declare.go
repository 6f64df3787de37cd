package server

import (
	"context"
	"log/slog"

	"github.com/ostraka/ostraka/auth/iam/api"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/declare/dryrun"
	"github.com/ostraka/ostraka/declare/statefile"
	"github.com/ostraka/ostraka/feature/accountlimits"
	"github.com/ostraka/ostraka/feature/compression"
	"github.com/ostraka/ostraka/feature/quota"
	"github.com/ostraka/ostraka/feature/ratelimit"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication"
	"github.com/ostraka/ostraka/s3api"
)

// openDeclared creates the component that applies declared state. It makes its changes through the
// regular IAM and S3 handlers.
func (s *stack) openDeclared(iamHandler *api.Handler, s3Config s3api.Config) *declare.Store {
	s3Config.Verifier, s3Config.Decider, s3Config.Query, s3Config.Next, s3Config.Observer, s3Config.MaxRequests, s3Config.Relieve = declare.Sender{}, declare.Everything{}, nil, nil, nil, 0, nil
	s3Config.Replication = replication.Declared(s.env)
	store := &declare.Store{
		Quotas:   quota.New(s.env),
		Features: s.supports,
		Targets:  s.targets,
		People:   s.iam, IAM: iamHandler, S3: s3api.New(s3Config), Refresh: s.control.Refresh, Buckets: func() []bucket.Bucket { return s.control.State().Buckets() },
		IsRootKey: func(id string) bool {
			_, _, ok := s.keys.Root.Secret(context.Background(), id)
			return ok
		},
	}
	store.IgnoresACLs = func() bool { return s.minioMode() && !s3Config.OpenBuckets }
	store.RateLimits = ratelimit.New(s.env)
	store.Limits = accountlimits.Declared{Env: s.env}
	store.Remotes = s.declaredRemotes()
	store.SetCompression = compression.Setter(s.env)
	store.SetUndoWindow = object.NewUndoWindows(s.engine.Objects).Set
	store.SetIceberg = s.catalog.Set
	store.Draft = dryrun.DraftOf(store, s.catalog, s.control.Draft, s.env, iamHandler.Config, s3Config)
	return store
}

// startDeclared applies the file that was read at startup, concurrently with the first requests. It
// applies the file again after each change or reload.
func (s *stack) startDeclared(ctx context.Context, f *statefile.File, set *Settings, p Process, log *slog.Logger) {
	reloaded := make(chan struct{}, 1)
	applier := &statefile.Applier{
		Store:    s.declare,
		Control:  s.control,
		Node:     s.peers.id(),
		Settings: set.current.Load,
		Getenv:   p.Getenv,
		Reloaded: reloaded,
		Problems: &set.problems,
		Log:      log,
	}
	first := make(chan struct{})
	if f == nil {
		close(first)
	}
	s.declaring.Store(&first)
	set.reloaded.Store(&reloaded)

	ctx, stop := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if s.member != nil && f != nil && f.DeclaresBuckets() {
			s.member.AwaitJoiningNodes(ctx)
		}
		applier.Run(ctx, f, first)
	}()
	s.onClose(func(context.Context) error {
		set.reloaded.Store(nil)
		stop()
		<-ended
		return nil
	})
}

// isDeclaring reports whether the first file of --apply is still being applied.
func (s *stack) isDeclaring() bool {
	first := s.declaring.Load()
	if first == nil {
		return false
	}
	select {
	case <-*first:
		return false
	default:
		return true
	}
}
