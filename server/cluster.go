package server

import (
	"context"
	"fmt"
	"log/slog"
	"net"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/engine/peer"
	"github.com/ostraka/ostraka/engine/resources"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/feature/undowindow"
	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/bufpool"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/migration/compat"
	"github.com/ostraka/ostraka/node"
)

// openStandalone opens the control plane of a standalone server.
func (s *stack) openStandalone(ctx context.Context, cfg *config.Server, want erasure.Profile, log *slog.Logger) error {
	if id := s.drives.Node(); !id.IsZero() {
		return errs.E("server", errs.Invalid, fmt.Sprintf("the drives belong to node %s of a cluster: start the server with its previous --node-address", id))
	}
	s.peers = standalone{engine.Alone{Found: node.NewFleet(node.FleetConfig{Local: s.drives}), Drives: s.drives}, s, cfg}
	if len(cfg.Drives)+len(cfg.Spares) > 1 { // A single drive has no other drive to compare with.
		s.background(s.drives.DetectRollbacks(ctx))
	}
	if err := s.openControl(ctx, cfg, want, log); err != nil {
		return err
	}
	if err := s.drives.FinishAdding(ctx, s.control.Cluster()); err != nil { // The new drives have no data yet.
		log.Warn("failed to finish adding a drive; run `ostraka admin drive add` again", "err", err)
	}
	if unlisted := unlistedDrives(s.control.State(), s.drives.Status()); unlisted != "" {
		log.Error("the command line has too few paths for this server's drives; add the missing paths, and restart", "not_found", unlisted)
	}
	return nil
}

// openCluster connects the process to its cluster, and opens the control plane.
func (s *stack) openCluster(ctx context.Context, cfg *config.Server, ln net.Listener, want erasure.Profile, log *slog.Logger) error {
	listener := &peer.Listener{Listener: ln}
	joinVia, err := agreeOnCluster(ctx, s, cfg, listener, log)
	if err != nil {
		return err
	}
	s.drives.CloseRolledBack(ctx)
	s.member = peer.NewMember(peer.Config{
		Settings: cfg, Listener: listener, JoinVia: joinVia, Drives: s.drives, Host: memberHost{s, cfg, want, log}, Version: s.process.version,
		Requests: func() int { return int(s.inFlight.Load()) }, ReportWaiting: s.reportWaiting, Stop: s.stop, Logger: log,
		Capacity: peerCapacity(s.budget, s.buffers, s.limits), RecordJoin: undowindow.RecordJoin,
	})
	s.mesh = s.member.Mesh()
	s.peers = clustered{s.member.Nodes, s, s.mesh}
	return s.member.Open(ctx)
}

// agreeOnCluster runs peer.Agree if this node shares a --join list, and belongs to no cluster yet. If the
// node is to create the cluster, it formats the drives. Otherwise it returns the address of a member.
func agreeOnCluster(ctx context.Context, s *stack, cfg *config.Server, ln *peer.Listener, log *slog.Logger) (joinVia string, err error) {
	if !cfg.SharesJoinList() || !s.drives.Node().IsZero() {
		return "", nil
	}
	d, err := peer.Agree(ctx, peer.Agreement{
		Settings:      cfg,
		Listener:      ln,
		Drives:        s.drives.Set,
		CheckCreate:   func() error { return checkBeforeCreate(s, cfg) },
		ReportWaiting: s.reportWaiting,
		Logger:        log,
	})
	if err != nil || d.Create.IsZero() || !s.drives.Fresh() {
		return d.JoinVia, err
	}
	if err := s.drives.Close(ctx); err != nil {
		return "", err
	}
	return "", s.openDrives(ctx, cfg, d.Create, log)
}

// checkNewCluster returns an error if the secret or its marker shows that the cluster has been created before.
func checkNewCluster(s *stack, cfg *config.Server) error {
	if err := peer.CheckSecretIsUnused(cfg); err != nil || cfg.SharesJoinList() {
		return err
	}
	named, err := peer.ClusterOfSecret(cfg)
	if err != nil {
		return err
	}
	return s.markers.CheckNewCluster(named)
}

// memberHost implements peer.Host.
type memberHost struct {
	s       *stack
	cfg     *config.Server
	profile erasure.Profile // erasure profile to use if a new store is created
	log     *slog.Logger
}

func (h memberHost) OpenControl(ctx context.Context, c cluster.Config) (*controlplane.Control, error) {
	err := h.s.openControlCopies(ctx, h.cfg, c, h.log)
	return h.s.control, err
}

func (h memberHost) ServeDrives(ctx context.Context, starts *engine.Starts) error {
	return h.s.serveDrives(ctx, h.cfg, h.profile, starts, h.log)
}

func (h memberHost) RestoreStagedBackup(ctx context.Context) error {
	return h.s.restoreStaged(ctx, h.cfg, h.log)
}

func (h memberHost) PassBarrier(ctx context.Context) error {
	return passBarrier(ctx, h.s, h.cfg, h.log)
}

func (h memberHost) FormStore(ctx context.Context) error {
	if err := h.s.formStore(ctx, h.cfg, h.profile); err != nil {
		return err
	}
	return controlplane.Persist(ctx, func() error { return compat.StoreDefaults(ctx, h.cfg, h.s.control) })
}

func (h memberHost) OpenMasterKeys(ctx context.Context) error { return h.s.keys.Master.Open(ctx) }
func (h memberHost) CheckMasterKeys() error                   { return h.s.keys.Master.Have() }
func (h memberHost) EncryptTrust(plain []byte) []byte         { return h.s.keys.EncryptTrust(plain) }
func (h memberHost) DecryptTrust(stored []byte) ([]byte, error) {
	return h.s.keys.DecryptTrust(stored)
}
func (h memberHost) OnClose(f func(context.Context) error) { h.s.onClose(f) }

// minPeerRequests is the lowest limit on the concurrent calls of another process, and on its
// streams.
const minPeerRequests = 4096

// peerCapacity returns the limits on the requests of each other process. They grow with this
// machine, on the assumption that the other machines are similar.
func peerCapacity(b *budget.Budget, buffers *bufpool.Pool, l resources.Limits) peer.Capacity {
	peerFiles := int(l.Bodies.Limits[budget.Peers].Files)
	return peer.Capacity{
		Budget:  b,
		Buffers: buffers,
		Calls:   max(4*l.Requests, minPeerRequests),
		Streams: max(2*peerFiles, minPeerRequests),
	}
}
