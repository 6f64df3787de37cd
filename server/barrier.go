package server

import (
	"context"
	"log/slog"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/engine/barrier"
	"github.com/ostraka/ostraka/engine/ops"
	"github.com/ostraka/ostraka/feature/undowindow"
	"github.com/ostraka/ostraka/internal/config"
)

// passBarrier returns once the store has the oldest cluster version that this release serves.
func passBarrier(ctx context.Context, s *stack, cfg *config.Server, log *slog.Logger) error {
	if !s.control.State().BelowOldest() {
		return nil
	}
	s.drives.Tell(s.control.Cluster()) // The election may need a drive that opens late.

	c := barrier.Config{
		Control:     s.control.Cluster(),
		Gateway:     s.gateway,
		AcceptRisks: cfg.AcceptUpgradeRisks,
		Logger:      log,
		Report: func(o barrier.Obstacle) {
			if s.attempt != nil {
				s.attempt.Announce(o.Finding())
			}
			s.reportWaiting(o.Reason())
			if s.process.stopHolding != nil {
				s.process.stopHolding()
			}
		},
	}
	if s.member != nil {
		c.OldProcesses = s.member.OldProcesses
	}
	b := barrier.New(c)

	if s.process.serveEarly != nil {
		s.process.serveEarly(b.AdminAPI(barrierAdminConfig(ctx, s, cfg, log)))
		defer s.process.serveEarly(nil)
	}
	return b.Pass(ctx)
}

// barrierAdminConfig returns the argument of barrier.Barrier.AdminAPI.
func barrierAdminConfig(ctx context.Context, s *stack, cfg *config.Server, log *slog.Logger) admin.Config {
	authConfig := baseAuthConfig(cfg)
	authConfig.Keys = s.keys.RootBeforeOpen(s.operatorAccount())

	operator := ops.NewDrives(s.drives, s.control, s.peers.id(), func() {}, log)
	operator.Online = s.peers.Here
	operator.SaveState = stateSaver(s, cfg, log)
	proof := undowindow.Guard{Token: undowindow.NewToken(s.drives.Status, log), Control: s.control}
	proof.Store(ctx)

	return admin.Config{
		Verifier: auth.NewVerifier(authConfig),
		Owner:    s.account(),
		Operator: operator,
		Proof:    proof,
		Audit:    s.process.logs.audit,
		Proxies:  cfg.Proxies,
		Logger:   log,
	}
}
