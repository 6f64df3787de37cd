package ops

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/placement"
)

const (
	// retirementKey is the key of the claim in spareClaims. A node that uses a hot spare, or rebuilds a
	// drive in place, holds both claims.
	retirementKey = "retirement"
	// A request checks another node's claim every retirementPoll, for up to retirementWait.
	retirementWait = 30 * time.Second
	retirementPoll = 200 * time.Millisecond
)

var errRetirementClaimed = errors.New("another node holds the claim")

// RetirementLock lets one node at a time run the safety check and retire drives. Concurrent checks on
// several nodes could each count on a drive that another node is about to retire.
//
// The claim is only a lease: it expires, and can be overridden while its holder is paused. From cluster
// version 8, the commit therefore fails if its check is outdated; see cluster.WithSafetyCheck.
type RetirementLock struct {
	Control *controlplane.Control
	Self    disk.ID
	Logger  *slog.Logger
}

// Lock implements admin.Config.LockRetirements. It must not be called concurrently.
func (l RetirementLock) Lock(ctx context.Context, drives []uint16) (context.Context, func(), error) {
	ctx, cancel := context.WithTimeout(ctx, spareClaimTTL/2)
	displaced, err := l.claim(ctx, drives)
	if err != nil {
		cancel()
		return nil, nil, err
	}
	return cluster.WithSafetyCheck(ctx, l.Control.State()), func() {
		cancel()
		l.release(context.WithoutCancel(ctx), displaced)
	}, nil
}

// claim takes the claim for this node. If it overrides another node's claim, it returns that claim.
func (l RetirementLock) claim(ctx context.Context, drives []uint16) (displaced spareClaim, err error) {
	const op = "server.LockRetirements"
	if _, err := l.Control.PlanRecovery(); err == nil {
		return displaced, errs.E(op, errs.Unavailable, lostQuorum)
	}
	var expires time.Time
	take := func(held *spareClaim) (*spareClaim, error) {
		if l.mustWaitFor(held, drives) {
			expires = held.Expires
			return nil, errRetirementClaimed
		}
		if held != nil && held.Node != l.Self.String() && held.isValid(time.Now()) {
			displaced = *held
		}
		return &spareClaim{Node: l.Self.String(), Expires: time.Now().Add(spareClaimTTL).UTC()}, nil
	}
	for until := time.Now().Add(retirementWait); ; {
		// An interrupted change could leave a claim that is never released.
		err := l.update(context.WithoutCancel(ctx), take)
		if !errors.Is(err, errRetirementClaimed) {
			return displaced, errs.Wrap(op, err)
		}
		if time.Now().After(until) || !retry.Sleep(ctx, retirementPoll) {
			return displaced, errs.E(op, errs.Busy, "another node is checking whether it can retire a drive: try again. "+
				"If that node has crashed, its claim expires at "+expires.UTC().Format(time.DateTime)+" UTC")
		}
	}
}

// mustWaitFor reports whether a claim keeps this node from retiring the given drives. It does not if
// they include all drives of its holder, because the safety check then counts on none of those.
func (l RetirementLock) mustWaitFor(held *spareClaim, drives []uint16) bool {
	if held == nil || held.Node == l.Self.String() || !held.isValid(time.Now()) {
		return false
	}
	state := l.Control.State()
	return slices.ContainsFunc(state.Layout().Drives(), func(d placement.Drive) bool {
		stays := !state.Retired(d.Num) && !slices.Contains(drives, d.Num)
		return stays && disk.ID(d.Node).String() == held.Node
	})
}

// release ends this node's claim, and restores any claim that it has displaced. If the removal of the
// displaced node was rejected, that node may still be retiring a drive. If the node was removed, its
// claim blocks nothing.
func (l RetirementLock) release(ctx context.Context, displaced spareClaim) {
	err := l.update(ctx, func(held *spareClaim) (*spareClaim, error) {
		if held == nil || held.Node != l.Self.String() {
			return nil, nil
		}
		return &displaced, nil
	})
	if err != nil {
		l.Logger.Warn("failed to release the claim to retire drives, so other nodes must wait until it expires", "err", err)
	}
}

// update changes the claim. It waits for an election, which retiring the leader's drive can cause.
func (l RetirementLock) update(ctx context.Context, change func(*spareClaim) (*spareClaim, error)) error {
	return controlplane.Persist(ctx, func() error {
		return spareClaims.Update(ctx, docstore.On(l.Control), retirementKey, change)
	})
}
