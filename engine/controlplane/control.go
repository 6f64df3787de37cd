// Package controlplane adapts the replicated control plane (package cluster) for use inside a
// server process. It coalesces refreshes, waits for gateways to learn of bucket changes, and
// retries idempotent changes during leader elections.
package controlplane

import (
	"context"
	"sync/atomic"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/httpfront"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
)

// Control is the control plane as the rest of the server uses it.
type Control struct {
	engine.Control
	refresher    *refresher
	syncGateways GatewaySync // nil in a standalone server

	undoWindowHook atomic.Pointer[UndoWindowHook]
	retirementHook atomic.Pointer[RetirementHook]
}

var (
	_ object.Control    = (*Control)(nil)
	_ object.PeerClocks = (*Control)(nil)
)

// New wraps c. Closing the result closes c.
func New(c *cluster.Control) *Control {
	return &Control{Control: engine.Control{Control: c}, refresher: newRefresher(c.Refresh)}
}

// Close closes the control plane, and waits for running refreshes.
func (c *Control) Close() {
	c.Control.Close()
	c.refresher.close()
}

// Cluster returns the wrapped control plane.
func (c *Control) Cluster() *cluster.Control { return c.Control.Control }

// SetGatewaySync sets the implementation of SyncGateways. Call it before c is used concurrently.
func (c *Control) SetGatewaySync(sync GatewaySync) { c.syncGateways = sync }

// SyncGateways waits until the reachable gateways have applied all committed changes. It does
// nothing in a standalone server.
func (c *Control) SyncGateways(ctx context.Context) {
	if c.syncGateways != nil {
		c.syncGateways(ctx, func() bool { return false })
	}
}

// Refresh implements object.Control.
func (c *Control) Refresh(ctx context.Context) error {
	if httpfront.IsUntrustedClient(ctx) {
		return c.refresher.RefreshRateLimited(ctx)
	}
	return c.refresher.Refresh(ctx)
}

// SetVersioning changes the versioning state of a bucket, and waits until the gateways have applied
// the change or timed out. A gateway with the old state would overwrite objects whose versions must
// be kept.
func (c *Control) SetVersioning(ctx context.Context, id uint64, v object.Versioning) error {
	const covered = true // The revision check covers the versioning state.
	err := c.Control.SetVersioning(ctx, id, v)
	if err == nil {
		c.syncBucketChange(ctx, covered)
	}
	return err
}

// SetBucketConfig sets one document of a bucket's configuration. Like SetVersioning, it waits for
// the gateways, so that a policy that revokes access takes effect everywhere.
func (c *Control) SetBucketConfig(ctx context.Context, id uint64, document string, value []byte) error {
	return c.ChangeBucketConfig(ctx, id, document, func(*bucket.Config) ([]byte, error) { return value, nil })
}

// ChangeBucketConfig is like SetBucketConfig, but computes the document from the current
// configuration, so that concurrent changes are not lost.
func (c *Control) ChangeBucketConfig(ctx context.Context, id uint64, document string, change func(is *bucket.Config) ([]byte, error)) error {
	covered := bucket.DeclarationOf(document).DecidesRequests
	var err error
	if hook := c.undoWindowHook.Load(); hook != nil && document == bucket.UndoWindowDocument {
		err = c.changeUndoWindow(ctx, id, *hook, change)
	} else {
		err = c.Control.ChangeBucketConfig(ctx, id, document, change)
	}
	if err == nil && document != placement.NoReduced { // Gateways do not use this document.
		c.syncBucketChange(ctx, covered)
	}
	return err
}

// Transact is like cluster.Control.Transact, but also waits for the gateways. It rejects a change of
// an undo window, which would bypass the UndoWindowHook.
func (c *Control) Transact(ctx context.Context, build func(*cluster.Transaction) error) error {
	err := c.Control.Transact(ctx, func(tx *cluster.Transaction) error {
		if err := build(tx); err != nil {
			return err
		}
		if tx.SetsBucketConfig(bucket.UndoWindowDocument) {
			return errs.E("controlplane.Transact", errs.Invalid, "a transaction cannot change an undo window")
		}
		return nil
	})
	if err == nil {
		c.SyncGateways(ctx)
	}
	return err
}
