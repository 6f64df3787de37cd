package ops

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/server/internal/controlplane"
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
type RetirementLock struct {
	Control *controlplane.Control
	Self    disk.ID
	Logger  *slog.Logger
	// IsOnline reports whether a drive is online.
	IsOnline func(drive uint16) bool
}

// Lock implements admin.Config.LockRetirements. It must not be called concurrently. It locks nothing
// at a cluster version that cannot store claims.
func (l RetirementLock) Lock(ctx context.Context) (context.Context, func(), error) {
	if !l.Control.State().Supports(upgrade.HotSpares) {
		return ctx, func() {}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, spareClaimTTL/2)
	if err := l.claim(ctx); err != nil {
		cancel()
		return nil, nil, err
	}
	return ctx, func() {
		cancel()
		l.release(context.WithoutCancel(ctx))
	}, nil
}

func (l RetirementLock) claim(ctx context.Context) error {
	const op = "server.LockRetirements"
	if _, err := l.Control.PlanRecovery(); err == nil {
		return errs.E(op, errs.Unavailable, lostQuorum)
	}
	var expires time.Time
	take := func(held *spareClaim) (*spareClaim, error) {
		if l.mustWaitFor(held) {
			expires = held.Expires
			return nil, errRetirementClaimed
		}
		return &spareClaim{Node: l.Self.String(), Expires: time.Now().Add(spareClaimTTL).UTC()}, nil
	}
	for until := time.Now().Add(retirementWait); ; {
		// An interrupted change could leave a claim that is never released.
		err := l.update(context.WithoutCancel(ctx), take)
		if !errors.Is(err, errRetirementClaimed) {
			return errs.Wrap(op, err)
		}
		if time.Now().After(until) || !retry.Sleep(ctx, retirementPoll) {
			return errs.E(op, errs.Busy, "another node is checking whether it can retire a drive: try again. "+
				"If that node has restarted, its claim expires at "+expires.UTC().Format(time.DateTime)+" UTC")
		}
	}
}

// mustWaitFor reports whether a claim keeps this node from retiring drives. The claim of an offline node
// does not, because the safety check does not count on that node's drives.
func (l RetirementLock) mustWaitFor(held *spareClaim) bool {
	if held == nil || held.Node == l.Self.String() || !held.isValid(time.Now()) {
		return false
	}
	return slices.ContainsFunc(l.Control.State().Layout().Drives(), func(d placement.Drive) bool {
		return disk.ID(d.Node).String() == held.Node && l.IsOnline(d.Num)
	})
}

func (l RetirementLock) release(ctx context.Context) {
	err := l.update(ctx, func(held *spareClaim) (*spareClaim, error) {
		if held == nil || held.Node != l.Self.String() {
			return nil, nil
		}
		return new(spareClaim), nil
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
