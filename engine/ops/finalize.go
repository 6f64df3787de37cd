package ops

import (
	"context"
	"log/slog"
	"strings"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
)

// Finalizer implements admin.Finalizer.
type Finalizer struct {
	Control *controlplane.Control
	// OlderMembers describes the members that prevent finalization.
	OlderMembers func() []string
	Logger       *slog.Logger
}

// Finalization implements admin.Finalizer.
func (f Finalizer) Finalization() adminapi.Finalization {
	at := f.Control.State().Version
	if at >= cluster.Version {
		return adminapi.Finalization{Finalized: true, ClusterVersion: at}
	}
	return adminapi.Finalization{ClusterVersion: at, Waiting: upgrade.Pending(at), Older: f.OlderMembers()}
}

// Finalize implements admin.Finalizer.
func (f Finalizer) Finalize(ctx context.Context) error {
	const op = "server.Finalize"
	if f.Control.State().Version >= cluster.Version {
		return nil
	}
	// Include members that have just joined. An election is likely here, because finalizing follows
	// the restart of the last node.
	if err := controlplane.Persist(ctx, func() error { return f.Control.Refresh(ctx) }); err != nil {
		return errs.Wrap(op, err)
	}
	if f.Control.State().Version >= cluster.Version { // Another process has just finalized it.
		return nil
	}
	if older := f.OlderMembers(); len(older) > 0 {
		return errs.E(op, errs.Precondition, "the cluster cannot be finalized yet: "+strings.Join(older, "; "))
	}
	if err := controlplane.Persist(ctx, func() error { return f.Control.Finalize(ctx) }); err != nil {
		return err
	}
	f.Logger.Info("the cluster is finalized: older versions can no longer join it")
	return nil
}
