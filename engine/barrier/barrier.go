// Package barrier raises a store that is below upgrade.Oldest to that cluster version, before a
// process serves requests. The rest of the server can therefore assume every feature of that version.
// Finalizing this release's own version is not part of the barrier.
//
// Each attempt runs these steps. The first one that fails is the obstacle, and the attempt is repeated:
//
//  1. No node or gateway of a release that does not support upgrade.Oldest is running. A process that
//     does not respond counts as stopped, because the handshake rejects it if it returns.
//  2. The control plane has a leader, and the local state is current.
//  3. The new version harms no stored data, or the operator has accepted that (see CheckRisks).
//  4. Stored bucket policies are corrected (see CorrectPolicy).
//  5. The cluster version is raised. This is the commit point.
//
// Before the commit point, the process writes only what the release that last ran the store can read.
// Open layout plans and replacements are no obstacle: they continue under the new version.
package barrier

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/upgrade"
)

const (
	retryInterval = time.Second
	// electionWait is how long an attempt waits for a leader, before it reports that there is none.
	electionWait = 3 * time.Second
)

// Config holds the dependencies of a Barrier.
type Config struct {
	Control *cluster.Control
	// Gateway is true if the process has no drives. It then waits for a node to raise the version.
	Gateway bool
	// OldProcesses names the running nodes and gateways that do not support upgrade.Oldest. It is nil
	// in a standalone server.
	OldProcesses func(context.Context) []string
	// AcceptRisks skips CheckRisks.
	AcceptRisks bool
	// Report is called whenever the obstacle has changed.
	Report func(Obstacle)
	Logger *slog.Logger
}

// Barrier is the upgrade barrier of one process.
type Barrier struct {
	c        Config
	obstacle atomic.Pointer[Obstacle] // nil until an attempt has failed
}

// Obstacle is the reason why the cluster version cannot be raised.
type Obstacle struct {
	Cause, Remedy string // full sentences, without the names of buckets or users
	// Affected lists buckets and policies by name, so only the operator may see it.
	Affected []string
}

// Reason returns the cause and the remedy.
func (o Obstacle) Reason() string { return o.Cause + " " + o.Remedy }

// Finding returns the obstacle as the doctor reports it, without Affected.
func (o Obstacle) Finding() doctor.Finding { return doctor.BlockedUpgrade(o.Cause, o.Remedy) }

// New returns the barrier of a process.
func New(c Config) *Barrier { return &Barrier{c: c} }

// Pass returns nil once the store has reached upgrade.Oldest. It fails only if ctx is done first.
func (b *Barrier) Pass(ctx context.Context) error {
	control := b.c.Control
	from := control.State().Version
	for control.State().BelowOldest() {
		obstacle := b.attempt(ctx)
		if !control.State().BelowOldest() {
			break
		}
		if ctx.Err() == nil {
			b.report(obstacle)
		}
		if !retry.Sleep(ctx, retryInterval) {
			return errs.Wrap("barrier.Pass", ctx.Err())
		}
	}

	if to := control.State().Version; to != from {
		b.c.Logger.Info("the cluster version was raised; releases before "+upgrade.OldestRelease+" can no longer open the drives",
			"from", from, "to", to)
	}
	return nil
}

// attempt runs the steps of the package comment once. If the store is still below upgrade.Oldest
// afterward, the result is the reason.
func (b *Barrier) attempt(ctx context.Context) Obstacle {
	control := b.c.Control
	// Refresh first, so that the search for old processes includes those that have just joined.
	refreshErr := b.refresh(ctx)
	if !control.State().BelowOldest() {
		return Obstacle{}
	}

	conflict := control.Conflict()
	switch old := b.oldProcesses(ctx); {
	case len(old) > 0:
		return runningOldProcesses(old)
	case b.c.Gateway:
		return waitingGateway()
	case conflict != nil && conflict.Outcome != cluster.Continues:
		return divergedHistory()
	case refreshErr != nil:
		return missingLeader()
	}
	if risks := findRisks(time.Now(), control.State()); risks != nil {
		if !b.c.AcceptRisks {
			return *risks
		}
		b.c.Logger.Warn("continuing because of --accept-upgrade-risks", "risks", risks.Cause, "affected", risks.Affected)
	}

	if err := correctPolicies(ctx, control, b.c.Logger); err != nil {
		return failedWrite(err)
	}
	return failedWrite(control.FinalizeAt(ctx, upgrade.Oldest))
}

func (b *Barrier) refresh(ctx context.Context) error {
	if !b.c.Control.HasLeader() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, electionWait)
		defer cancel()
	}
	return b.c.Control.Refresh(ctx)
}

func (b *Barrier) oldProcesses(ctx context.Context) []string {
	if b.c.OldProcesses == nil {
		return nil
	}
	return b.c.OldProcesses(ctx)
}

// report publishes an obstacle. It logs the obstacle only if its cause has changed.
func (b *Barrier) report(o Obstacle) {
	if last := b.obstacle.Swap(&o); last != nil && last.Cause == o.Cause {
		return
	}
	fields := []any{"cause", o.Cause, "remedy", o.Remedy}
	if len(o.Affected) > 0 {
		fields = append(fields, "affected", o.Affected)
	}
	b.c.Logger.Warn("cannot raise the cluster version yet, so no requests are served", fields...)
	b.c.Report(o)
}

// mustBeRaised starts the cause of every obstacle.
var mustBeRaised = fmt.Sprintf("The store must be raised to cluster version %d before this release can serve it", upgrade.Oldest)

func runningOldProcesses(names []string) Obstacle {
	return Obstacle{
		Cause: mustBeRaised + ", but a release before " + upgrade.OldestRelease + " is still running on " + strings.Join(names, " and ") + ".",
		Remedy: "Stop all such nodes and gateways, and start them with this release. To avoid downtime, " +
			"return this process to its previous release, and upgrade the cluster to " + upgrade.OldestRelease + " first.",
	}
}

func waitingGateway() Obstacle {
	return Obstacle{
		Cause:  mustBeRaised + ", which only a storage node can do.",
		Remedy: "Upgrade a storage node. If you have done so, run `ostraka doctor` against that node.",
	}
}

func missingLeader() Obstacle {
	return Obstacle{
		Cause: mustBeRaised + ", but the control plane has no leader.",
		Remedy: "Start the other nodes, and bring offline drives back or free space on full ones. " +
			"If most of the voters are permanently lost, run `ostraka admin recover` with the root keys.",
	}
}

func divergedHistory() Obstacle {
	return Obstacle{
		Cause: mustBeRaised + ", but this node's configuration has diverged from that of other nodes since a recovery of the control plane.",
		Remedy: "To adopt their configuration, send `ostraka admin recover --rejoin` to this node, with the root keys. " +
			"The changes of buckets, users and keys that only this side has made are then lost.",
	}
}

func failedWrite(err error) Obstacle {
	return Obstacle{
		Cause:  mustBeRaised + ", but the control plane has not stored the change: " + errs.Public(err) + ".",
		Remedy: "Bring offline drives and nodes back, and free space on full drives. The server keeps trying.",
	}
}
