package engine

import (
	"context"
	"log/slog"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/node"
)

const (
	// claimTimeout is how long startup waits for the control plane to register this process start
	// (see Starts). After that, the node starts serving anyway. If there is no leader, startup
	// continues sooner, because the election may need this node.
	claimTimeout = 12 * time.Second
	// claimEvery is the interval of the loop in Starts.Hold. Each iteration retries the
	// registration of this process start if necessary, and checks whether the drives' rollback
	// markers (promise ceilings) must be reported.
	claimEvery = time.Second
	// reportTimeout is the timeout for reporting the drives' rollback markers (promise ceilings) to
	// the control plane.
	reportTimeout = 5 * time.Second
	// finalReportTimeout is the timeout for reporting the drives' rollback markers (promise
	// ceilings) at shutdown. Usually another node is the leader, and the report takes milliseconds.
	finalReportTimeout = time.Second
	// sweepWait is how long the sweeps wait for offline drives, which may know of lost writes.
	// sweepCheckEvery is the interval between two attempts to consult the drives.
	sweepWait       = time.Minute
	sweepCheckEvery = 5 * time.Second
)

// Starts detects cloned nodes, and drives that were rolled back to an earlier state.
//
// To detect clones, it registers each process start of the node with the control plane, which
// numbers the starts. To detect rollbacks, it regularly reports each drive's promise ceiling to the
// control plane. The ceiling is a number that the drive stores and only ever increases. If a
// drive's ceiling is later lower than the reported one, the drive was rolled back.
type Starts struct {
	Control *cluster.Control
	Drives  *Drives
	Self    disk.ID
	Logger  *slog.Logger
	// Nodes is optional. If it is set, the sweeps wait until Hold has consulted the other nodes' drives.
	Nodes Cluster
}

// Claim registers this process start with the control plane, before the process is announced to
// other nodes. If this process is a clone of another node, Claim fails with kind Precondition. The
// callback must run the function that it receives in the background.
func (s *Starts) Claim(ctx context.Context, beside func(func(context.Context))) error {
	err := s.Try(ctx)
	if errs.Is(err, errs.Unavailable) && ctx.Err() == nil {
		s.Logger.Warn("failed to register this startup with the control plane; continuing, and will retry in the background", "err", err)
		return nil
	}
	if err == nil && s.Control.Claimed() {
		ceilings := s.raiseCeilings(ctx, reportTimeout, true)
		beside(func(ctx context.Context) { s.reportCeilings(ctx, reportTimeout, ceilings) })
	}
	return err
}

// Try makes one attempt to register this process start with the control plane. If the control plane
// rejects the start as unsafe, the error is of kind Precondition.
func (s *Starts) Try(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	err := s.Control.ClaimStartWith(ctx, s.Drives.AssumeRollback)
	if err == nil {
		err = s.Control.Superseded()
	}
	if errs.Is(err, errs.Denied) {
		return &errs.Error{Op: "server", Kind: errs.Precondition, Err: err}
	}
	return err
}

// Hold runs until ctx is done. It periodically makes sure that this process start is registered
// with the control plane. It also reports the drives' rollback markers (promise ceilings) when they
// are due. Hold returns an error if another process of this node has registered a later start. This
// process must then stop.
func (s *Starts) Hold(ctx context.Context) error {
	began := time.Now()
	var lastSweepCheck time.Time
	for retry.Sleep(ctx, claimEvery) {
		had := s.Control.Claimed()
		err := s.Try(ctx)
		if errs.Is(err, errs.Precondition) {
			return err
		}
		if err == nil && !had && s.Control.Claimed() {
			s.Logger.Info("the control plane is reachable again; this node's startup is now registered")
		}
		if err == nil && (!had || s.Control.CeilingsDue()) {
			// Errors are retried in the next iteration.
			s.advanceCeilings(ctx, reportTimeout, !had)
		}
		if time.Since(lastSweepCheck) >= sweepCheckEvery {
			s.startSweeps(ctx, time.Since(began) >= sweepWait)
			lastSweepCheck = time.Now()
		}
	}
	return nil
}

// End tells the leader, if there is one, that this process is stopping. The next start of the node
// then does not have to wait for this one to time out.
func (s *Starts) End(ctx context.Context) {
	if !s.Control.HasLeader() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, finalReportTimeout)
	defer cancel()
	s.advanceCeilings(ctx, finalReportTimeout, true)
	if err := s.Control.EndStart(ctx); err != nil {
		s.Logger.Debug("failed to notify the cluster that this process is stopping", "err", err)
	}
}

// advanceCeilings raises the drives' promise ceilings and reports them to the control plane. If an
// older copy of a drive is later put in the drive's place, its lower ceiling reveals that. The
// ceilings are advanced when the process starts and stops, and every few seconds in between.
//
// The new ceiling distinguishes a drive from every copy that is missing writes. If the boolean
// argument is true, the ceilings of idle drives are raised too. The new ceiling then distinguishes
// a drive from every existing copy, even an up-to-date one.
func (s *Starts) advanceCeilings(ctx context.Context, within time.Duration, idle bool) {
	if s.Control.Claimed() {
		s.reportCeilings(ctx, within, s.raiseCeilings(ctx, within, idle))
	}
}

// raiseCeilings raises each open drive's promise ceiling, the stored number that reveals a
// rollback. It returns the ceilings by drive number.
func (s *Starts) raiseCeilings(ctx context.Context, within time.Duration, idle bool) map[uint16]uint64 {
	s.closeRolledBack() // Raising the ceiling of a rolled-back drive would hide the rollback.
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	return s.Drives.RaiseCeilings(ctx, idle)
}

func (s *Starts) reportCeilings(ctx context.Context, within time.Duration, ceilings map[uint16]uint64) {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	if err := s.Control.ReportCeilings(ctx, ceilings); err != nil {
		s.Logger.Debug("failed to send the control plane the counters that detect drives restored from old snapshots", "err", err)
	}
}

// closeRolledBack closes the drives that were rolled back, and prevents them from returning. It
// must run before any drive enters service.
func (s *Starts) closeRolledBack() {
	isCurrent := s.Control.Claimed() // Otherwise the state may come from the rolled-back drives.
	told := func(num uint16) uint64 { return s.Control.State().Ceiling(s.Self, num) }
	for _, d := range s.Drives.Open() {
		if d.Ceiling() < told(d.Num()) {
			s.Control.DriveLost(d.Num())
		}
	}
	s.Drives.SetCeilings(told)
	if isCurrent && s.Nodes == nil {
		s.Drives.startSweeps(s.Control.State())
	}
}

// startSweeps starts the sweeps once the drives of the cluster have reported whether they have lost
// writes. If skipOffline is false, it does nothing until all of them have responded.
func (s *Starts) startSweeps(ctx context.Context, skipOffline bool) {
	state := s.Control.State()
	if s.Nodes == nil || s.Drives.IsSweeping() || !s.Control.Claimed() || !state.Initialized() {
		return
	}
	scope := node.RetentionScope{HasHeldLoss: state.HoldsAnyShards()}
	for _, d := range state.Layout().Drives() {
		switch drive, isOnline := s.Nodes.All().Shards(d.Num); {
		case state.Retired(d.Num):
		case isOnline && !skipOffline:
			scope.Required = append(scope.Required, drive)
		case !skipOffline:
			return
		case isOnline && s.Nodes.Here(d.Num):
			scope.Optional = append(scope.Optional, drive)
		}
	}

	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	if retention, err := scope.Check(ctx); err == nil {
		s.closeRolledBack()
		s.Drives.StartSweeps(retention)
	}
}
