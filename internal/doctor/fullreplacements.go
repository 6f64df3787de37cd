package doctor

import (
	"fmt"
	"slices"
)

// FullReplacement is a new drive that has filled up during its rebuild.
type FullReplacement struct {
	Drive
	// MayDrain is true if a plan can drain the drive, and enough other drives accept shards.
	MayDrain bool
	Draining bool // The open plan drains the drive.
	// OutOfService is true if the drive is too full to stay open. A drain then moves nothing.
	OutOfService bool
}

// fullDriveAdvice returns the branches of DRIVES_FULL. No rebalance can start during a replacement,
// so a full new drive comes first.
func (d *diagnosis) fullDriveAdvice() []Branch {
	i := slices.IndexFunc(d.FullReplacements, func(r FullReplacement) bool { return !r.Draining || r.OutOfService })
	switch {
	case i >= 0:
		return d.fullReplacementAdvice(d.FullReplacements[i])
	case len(d.FullReplacements) == len(d.Full):
		return []Branch{wait("The open plan finishes the rebuild on other drives, and then removes the full drive.")}
	}
	return []Branch{freeSpace()}
}

func (d *diagnosis) fullReplacementAdvice(r FullReplacement) []Branch {
	name := outage{r.Drive}.String()
	free := fmt.Sprintf("The rebuild of %s is waiting for space. Enlarge its file system, or delete other programs' files, "+
		"or objects and old versions. The rebuild then continues.", name)
	freeing := branch(manual(Review, free))
	if len(d.Full) > len(d.FullReplacements) {
		freeing.Steps = append(freeing.Steps, freeSpace().Steps...)
	}
	branches := []Branch{freeing.when(IfCanFreeSpace, "you can free space")}

	if r.MayDrain && !r.OutOfService {
		var step Step
		if d.Plan == nil {
			drain := admin("drive", "drain", fmt.Sprint(r.Number), "--yes").on(r.Node, r.Drive)
			step = drain.saying("This keeps the rebuilt shards, and finishes the rebuild on the other drives.")
		} else {
			step = manual(Review, fmt.Sprintf("Run `ostraka admin layout revert %d --wait`, and then `ostraka admin drive drain %d`.",
				d.Plan.ID, r.Number))
		}
		branches = append(branches, branch(step).when(IfNoEmptyDisk, "you have no larger disk, and the other drives have space for its data"))
	}

	larger := fmt.Sprintf("Use a larger disk. Run `ostraka admin drive quarantine %d`, mount the larger disk in its place, and run "+
		"`ostraka admin drive replace` with its path. Keep both earlier disks until the rebuild has finished. "+
		"If the quarantine is rejected only because writes would stop, add `--force`. Writes resume with the replacement.", r.Number)
	return append(branches, branch(manual(Review, larger).on(r.Node, r.Drive)))
}
