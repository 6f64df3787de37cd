package server

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/node"
)

const (
	// conversionPoll is the interval at which a conversion checks the drives while it waits for them.
	conversionPoll = 100 * time.Millisecond
	// conversionTimeout is how long a conversion waits for a problem with a drive to clear.
	conversionTimeout = 2 * time.Minute
)

// conversionHost implements conversion.Host.
type conversionHost struct{ *stack }

// RestoreRedundancy implements conversion.Host.
func (h conversionHost) RestoreRedundancy(ctx context.Context) error {
	for _, old := range h.lostDrives() {
		at := slices.IndexFunc(h.drives.Status(), h.isUnusedPath)
		if at < 0 {
			return errs.E("server", errs.Precondition, fmt.Sprintf("drive %d is missing, and no empty directory can replace it", old))
		}
		if _, err := h.driveOps.Replace(ctx, old, h.drives.Status()[at].Path); err != nil {
			return err
		}
	}
	// A rebuild can take any time, so only a problem that lasts ends the wait.
	deadline := time.Now().Add(conversionTimeout)
	for len(h.driveOps.Replacements()) > 0 {
		problem := h.replacementProblem()
		if problem == "" {
			deadline = time.Now().Add(conversionTimeout)
		} else if time.Now().After(deadline) {
			return errs.E("server", errs.Precondition, "the lost drive cannot be rebuilt: "+problem)
		}
		if !retry.Sleep(ctx, conversionPoll) {
			return errs.Wrap("server", ctx.Err())
		}
	}
	return nil
}

// lostDrives returns the drives of the layout that are neither open nor replaced.
func (h conversionHost) lostDrives() (lost []uint16) {
	state := h.control.State()
	for _, d := range state.Layout().Drives() {
		_, open := h.drives.Local(d.Num)
		awaitsFormat := slices.ContainsFunc(state.Replacements(), func(r cluster.Replacement) bool {
			return r.New == d.Num && h.driveOps.Replacer.AwaitsFormat(r)
		})
		if !open && !state.Retired(d.Num) && !awaitsFormat {
			lost = append(lost, d.Num)
		}
	}
	return lost
}

// isUnusedPath reports whether a path is an empty directory that no replacement is about to format.
func (h conversionHost) isUnusedPath(p node.PathStatus) bool {
	claimed := slices.ContainsFunc(h.control.State().Replacements(), func(r cluster.Replacement) bool {
		return r.Path == p.Path && h.driveOps.Replacer.AwaitsFormat(r)
	})
	return p.State == node.PathEmpty && !p.Spare && !claimed
}

// replacementProblem returns the reason why the replacements may not progress, or "".
func (h conversionHost) replacementProblem() string {
	for _, r := range h.driveOps.Replacements() {
		if r.Problem != "" {
			return r.Problem
		}
	}
	for _, p := range h.drives.Status() {
		if !p.Open && !p.IdleSpare() {
			return p.Path + " is offline"
		}
	}
	return ""
}

// ReadBackSettings implements conversion.Host.
func (h conversionHost) ReadBackSettings(ctx context.Context) error {
	applied := h.control.State().Applied
	deadline := time.Now().Add(conversionTimeout)
	for {
		err := h.checkStoredSettings(applied)
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) || !retry.Sleep(ctx, conversionPoll) {
			return errs.E("server", errs.Precondition, "the converted users and settings cannot be read back: "+adminapi.Explain(err))
		}
	}
}

// checkStoredSettings returns nil if all drives have the control plane's changes up to the given
// index. Those include the master keys, unless a file has them.
func (h conversionHost) checkStoredSettings(applied uint64) error {
	if _, err := h.keys.MasterKeys(); err != nil {
		return err
	}
	if err := h.keys.Master.CheckFile(); err != nil {
		return err
	}
	for _, p := range h.drives.Status() {
		if p.IdleSpare() {
			continue
		}
		d, ok := h.drives.Local(p.Num)
		if !ok || !p.Open {
			return errs.E("server", errs.Drive, p.Path+" is offline")
		}
		if in := disk.Inspect(vfs.Default, p.Path); in.Status != disk.Identified || in.Identity.Forming {
			return errs.E("server", errs.Drive, p.Path+" has no complete identity file")
		}
		stored, err := cluster.ReadState([]cluster.DriveStore{{Num: d.Num(), KV: d.Control()}})
		if err != nil || stored.Applied < applied {
			return errs.E("server", errs.Drive, p.Path+" has not stored them")
		}
	}
	return nil
}

// CollectOrphans implements conversion.Host.
func (h conversionHost) CollectOrphans(ctx context.Context) error {
	_, err := h.engine.Healer.Orphans(ctx, 0)
	return err
}

// EvictShard implements conversion.Host.
func (h conversionHost) EvictShard(ctx context.Context, drive uint16, shard erasure.ShardID) {
	if d, ok := h.drives.Local(drive); ok {
		d.EvictShard(ctx, shard)
	}
}
