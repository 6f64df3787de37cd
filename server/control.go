package server

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/feature/backup"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/keys"
	"github.com/ostraka/ostraka/migration/compat"
	"github.com/ostraka/ostraka/placement"
)

// openControl opens the control plane of a standalone server on the available drives. At the first
// start it creates the store.
func (s *stack) openControl(ctx context.Context, cfg *config.Server, want erasure.Profile, log *slog.Logger) error {
	if err := s.openControlCopies(ctx, cfg, cluster.Config{}, log); err != nil {
		return err
	}
	if err := s.restoreStaged(ctx, cfg, log); err != nil {
		return err
	}
	if !s.control.State().Initialized() {
		if !s.drives.Forming() {
			return errNoCopy()
		}
		if err := s.formStore(ctx, cfg, want); err != nil {
			return err
		}
	}
	if s.drives.Forming() { // This also completes a first start that was interrupted.
		if err := compat.StoreDefaults(ctx, cfg, s.control); err != nil {
			return err
		}
		if err := s.drives.MarkFormed(ctx); err != nil {
			return err
		}
	}
	return s.serveDrives(ctx, cfg, want, nil, log)
}

func errNoCopy() error {
	return errs.E("server", errs.Corrupt, "no online drive has a readable copy of the control plane; bring more of the drives online. "+
		"If every copy is lost, run `ostraka admin restore --drive`, with your backup if you have one. "+
		"If a metadata database is damaged, run `ostraka doctor` with the drives first")
}

// openControlCopies opens the control plane on the available drives. cfg holds the cluster-specific
// settings.
func (s *stack) openControlCopies(ctx context.Context, settings *config.Server, cfg cluster.Config, log *slog.Logger) error {
	s.recorder = backup.NewRecorder(s.drives.Open, s.stop, log)
	cfg.Drives, cfg.Logger, cfg.Recorded, cfg.CheckDrives = s.drives.Copies(), log, s.recorder.Await, s.recorder.CheckDrives
	cfg.EarliestTime = s.process.earliestTime
	if n := settings.TestSnapshotAfter; n > 0 {
		cfg.SnapshotAfter, cfg.SnapshotEvery = uint64(n), time.Second
	}
	c, err := cluster.Open(ctx, cfg)
	if err != nil {
		return err
	}
	s.control = controlplane.New(c)
	s.keys = keys.New(keys.Config{Settings: settings, Control: s.control, Mesh: s.mesh, Node: s.peers.id(), KMS: s.kms,
		Dirs: s.openDirs, Paths: func() []string { return openPaths(s.drives.Open()) }, Logger: log})
	s.onClose(func(context.Context) error {
		s.control.Close()
		return nil
	})
	return nil
}

// serveDrives checks the configured profiles against the layout, and puts the drives into service.
func (s *stack) serveDrives(ctx context.Context, cfg *config.Server, want erasure.Profile, starts *engine.Starts, log *slog.Logger) error {
	waits := s.control.State().Expects().Nodes > 0 // The current layout is provisional.
	if cfg.Profile != "" && !waits && !slices.ContainsFunc(s.layout().Profiles(), func(p placement.Profiles) bool { return p.Standard == want }) {
		return errs.E("server", errs.Invalid, fmt.Sprintf("the erasure profile is %s, but --profile specifies %s, which this cluster has never used; "+
			"to widen the profile, run `ostraka admin layout plan --profile`", s.layout().Profile(), want))
	}
	if cfg.RRSProfile != "" && !waits {
		reduced, err := controlplane.ParseProfile(cfg.RRSProfile)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(s.layout().Profiles(), func(p placement.Profiles) bool { return p.Reduced == reduced }) {
			return errs.E("server", errs.Invalid, fmt.Sprintf("the erasure profile of REDUCED_REDUNDANCY is %s, but --rrs-profile specifies %s", s.layout().Reduced(), reduced))
		}
	}
	if err := s.recorder.CheckRestored(ctx, s.control); err != nil {
		return err
	}
	members := func() engine.Members { return s.control.State() }
	s.drives.Serve(members, s.control.DriveLost, starts, log)
	s.drives.Tell(s.control.Cluster())
	if !s.gateway {
		s.background(func(ctx context.Context) {
			if s.control.AwaitOldest(ctx) {
				s.recorder.Run(ctx, s.control)
			}
		})
	}
	return nil
}

// formStore initializes the control plane with the first layout of the founding drives, and the
// operator's account.
func (s *stack) formStore(ctx context.Context, cfg *config.Server, want erasure.Profile) error {
	var list []placement.Drive
	for _, f := range s.drives.Founders() {
		d := placement.Drive{Num: f.Num, ID: f.Drive}
		if cfg.InCluster() {
			// Record the capacity, because drives of other sizes may join the cluster later.
			if local, ok := s.drives.Local(f.Num); ok {
				d.Capacity = local.Info().Total
			}
		}
		list = append(list, d)
	}
	var err error
	if cfg.Expect > 0 { // The layout is provisional; see cluster.Expectation.
		if want, err = placement.DefaultProfile(len(list)); err != nil {
			return err
		}
	}
	l, err := s.drives.Sites(list).SharedDisks().NewLayout(list, want, cmp.Or(cfg.TestLayoutBits, placement.DefaultBits))
	if err == nil && cfg.RRSProfile != "" && cfg.Expect == 0 {
		var p erasure.Profile
		if p, err = controlplane.ParseProfile(cfg.RRSProfile); err == nil {
			l, err = l.WithReduced(p)
		}
	}
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, formTimeout)
	defer cancel()
	return controlplane.Persist(ctx, func() error {
		return s.control.Init(ctx, s.drives.Cluster(), l, cluster.Account{ID: s.account(), Name: "root"}, cluster.AccessKey{})
	})
}

// restoreStaged restores a backup that is staged on a drive, if the drives have lost their control
// plane.
func (s *stack) restoreStaged(ctx context.Context, cfg *config.Server, log *slog.Logger) error {
	return backup.RestoreStaged(ctx, s.control, backupDrives(s, cfg), log)
}

// backupDrives describes the open local drives for backups and restores of the control plane.
func backupDrives(s *stack, cfg *config.Server) backup.Drives {
	drives := backup.Drives{Dirs: s.openDirs(), Open: s.drives.Open(), Cluster: s.drives.Cluster(), Node: s.peers.id(), MasterKeyFile: cfg.MasterKeyFile}
	drives.WrappingKeys = cfg.WrappingKeys
	drives.Operator.Number, drives.Operator.Canonical = s.operatorAccount().ID, s.account()
	drives.AcceptRisks = cfg.AcceptUpgradeRisks
	return drives
}

// hasOtherNodes reports whether the cluster has any node besides this one.
func (s *stack) hasOtherNodes() bool {
	return slices.ContainsFunc(s.control.State().Nodes(), func(n cluster.Node) bool { return n.ID != s.peers.id() })
}

// supports reports whether the cluster supports a feature. The method value can be passed as an
// upgrade.Gate before the control plane is open, but must not be called until the control plane is
// open.
func (s *stack) supports(f *upgrade.Feature) bool { return s.control.Supports(f) }
