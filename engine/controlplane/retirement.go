package controlplane

import (
	"context"
	"slices"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/placement"
)

// RetirementHook runs before a command that retires a drive, immediately or at the end of a plan. The
// method is a noun such as "replacement". If the hook fails, the command is not submitted.
type RetirementHook func(ctx context.Context, drive uint16, method string) error

// SetRetirementHook sets the hook for all later retirements.
func (c *Control) SetRetirementHook(hook RetirementHook) { c.retirementHook.Store(&hook) }

// BeginReplace is cluster.Control.BeginReplace with the RetirementHook.
func (c *Control) BeginReplace(ctx context.Context, old uint16, d placement.Drive, path string) (cluster.Replacement, error) {
	if err := c.beforeRetirement(ctx, "replacement", old); err != nil {
		return cluster.Replacement{}, err
	}
	return c.Control.BeginReplace(ctx, old, d, path)
}

// ForceRemove is cluster.Control.ForceRemove with the RetirementHook.
func (c *Control) ForceRemove(ctx context.Context, drives []uint16, successors []placement.Move) error {
	if err := c.beforeRetirement(ctx, "forced removal", drives...); err != nil {
		return err
	}
	return c.Control.ForceRemove(ctx, drives, successors)
}

// ApplyPlan is cluster.Control.ApplyPlan with the RetirementHook.
func (c *Control) ApplyPlan(ctx context.Context, layout uint64, moves []placement.Move, leaving []uint16, p placement.Profiles) (uint64, error) {
	if err := c.beforeRetirement(ctx, "drain", leaving...); err != nil {
		return 0, err
	}
	return c.Control.ApplyPlan(ctx, layout, moves, leaving, p)
}

func (c *Control) beforeRetirement(ctx context.Context, method string, drives ...uint16) error {
	hook := c.retirementHook.Load()
	if hook == nil {
		return nil
	}
	for _, drive := range slices.DeleteFunc(slices.Clone(drives), c.State().Retired) {
		if err := (*hook)(ctx, drive, method); err != nil {
			return err
		}
	}
	return nil
}
