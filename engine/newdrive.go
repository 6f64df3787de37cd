package engine

import (
	"context"
	"errors"
	"slices"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

// This file decides whether the new drive of a replacement may be formatted. An empty directory can
// be a new disk, or the mount point of a disk that is not mounted. A drive that is formatted twice
// forgets its votes, and a quorum that includes it can miss acknowledged writes.
//
// An empty directory is therefore formatted in only two cases:
//
//   - This process generated the drive's ID. node.Set formats an ID at most once.
//   - The control plane confirms that the drive has never served; see confirmUnused.
//
// Otherwise the drive is absent, until its disk returns or an operator replaces it.

// ReplacementControl is the part of the control plane that a Replacer uses. Control implements it.
type ReplacementControl interface {
	// Refresh brings the local state up to date with all acknowledged changes.
	Refresh(ctx context.Context) error
	// TakeOver starts the next term of a replacement.
	TakeOver(ctx context.Context, id uint64) (term uint64, err error)
}

// Expect records that this process has generated the ID of a new drive, so no earlier process can
// have formatted it. Call it before the replacement begins.
func (r *Replacer) Expect(id disk.ID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.generated[id] = true
}

// openNewDrive opens the new drive of x, and formats it first if that is necessary and safe.
func (r *Replacer) openNewDrive(ctx context.Context, x cluster.Replacement) error {
	identity := disk.Identity{Cluster: r.Drives.Cluster(), Drive: x.NewID, Num: x.New}
	err := r.Drives.OpenAdopted(ctx, x.Path, identity)
	if errors.Is(err, node.ErrDriveAbsent) {
		if err := r.confirmUnused(ctx, x); err != nil {
			return err
		}
		err = r.Drives.Adopt(ctx, x.Path, identity)
	}
	if err != nil {
		return err
	}

	// Commit point: the first term tells later processes that the drive has been formatted.
	if creator, ok := cluster.CreatorOf(r.Now().Replacements(), x.New); ok && creator.Term == 0 {
		_, err = r.Control.TakeOver(ctx, creator.ID)
	}
	return err
}

// confirmUnused returns node.ErrDriveAbsent if the new drive of x may have served a request.
func (r *Replacer) confirmUnused(ctx context.Context, x cluster.Replacement) error {
	r.mu.Lock()
	generated := r.generated[x.NewID]
	r.mu.Unlock()
	if generated {
		return nil
	}

	check := func() error {
		if now := r.Now(); cluster.MayHaveServed(now.Layout(), now.Replacements(), x.New) {
			return node.ErrDriveAbsent
		}
		return nil
	}
	// After a crash, the local state can be older than the one under which the drive served.
	refreshAndCheck := func() error {
		if err := r.Control.Refresh(ctx); err != nil {
			return &errs.Error{Op: "server", Kind: errs.Unavailable, Err: err,
				Msg: "cannot confirm that the new drive has never been in service: the control plane does not respond"}
		}
		return check()
	}
	if err := check(); err != nil {
		return err
	}
	if err := refreshAndCheck(); err != nil {
		return err
	}
	if err := r.supersedeMovers(ctx, x.New); err != nil {
		return err
	}
	return refreshAndCheck()
}

// supersedeMovers starts a new term of each transition that inherited drive num. A mover of an earlier
// term may have copied records to the drive, and must not publish an epoch that relies on them.
func (r *Replacer) supersedeMovers(ctx context.Context, num uint16) error {
	for _, x := range r.Now().Replacements() {
		if x.New != num || x.Term == 0 {
			continue
		}
		if _, err := r.Control.TakeOver(ctx, x.ID); err != nil {
			return err
		}
	}
	if r.Plans == nil {
		return nil
	}
	plan, open := r.Plans.Plan()
	if !open || !slices.ContainsFunc(plan.Moves, func(m placement.PlannedMove) bool { return m.To == num }) {
		return nil
	}
	_, err := r.Plans.TakeOverPlan(ctx, plan.ID)
	return err
}
