package server

import (
	"cmp"
	"context"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/engine/peer"
	"github.com/ostraka/ostraka/feature/streams"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/live"
)

// startStreams makes the live streams of this process available to clients and other processes.
func (s *stack) startStreams(cfg *config.Server, verifier *auth.Verifier) {
	c := live.Config{Name: cmp.Or(cfg.Name, "local"), Gateway: s.gateway, OperatorAccount: s.account(), Stopping: s.process.draining}
	if s.mesh != nil {
		c.Name, c.Cluster = peer.NewStreams(s.mesh).Name(), peer.NewStreams(s.mesh)
	}
	s.hub = s.streams.Start(streams.Config{Hub: c, Verifier: verifier, InFlight: &s.inFlight})
	if s.mesh != nil {
		peer.NewStreams(s.mesh).Serve(s.hub)
	}
	s.onClose(func(context.Context) error {
		s.hub.Close()
		return nil
	})
}
