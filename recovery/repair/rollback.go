package repair

import (
	"context"
	"fmt"
	"slices"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
)

// A drive that was restored from an older copy has records that were deleted or overwritten since,
// so it is no source for a repair. The repair never writes to it. The server keeps it out of service,
// because the new databases and the control plane inherit the ceilings that reveal the rollback.

// excludeForks moves the drives that have forked to r.rolledBack. It must precede the choice of a control
// plane, because that of a fork can have the highest revision.
func (r *run) excludeForks(ctx context.Context) error {
	var views []*disk.ReadOnly
	hasGaps := map[*disk.ReadOnly]bool{}
	for _, d := range r.given {
		views = append(views, d.ReadOnly)
		hasGaps[d.ReadOnly] = d.mayLack(disk.JobNamespace) || d.mayLack(metadata.CeilingNamespace)
	}
	forks, err := node.FindForks(ctx, views, func(d *disk.ReadOnly) bool { return hasGaps[d] })
	if err != nil {
		return err
	}

	isFork := func(d drive) bool { return slices.Contains(forks, d.ReadOnly) }
	for _, d := range r.given {
		if !isFork(d) {
			continue
		}
		if err := d.CheckReads(d.Planned); err != nil { // A failed read can have hidden its newest token.
			return err
		}
	}
	for _, d := range r.given {
		if isFork(d) {
			r.exclude(d)
		}
	}
	r.given = slices.DeleteFunc(r.given, isFork)
	return nil
}

// exclude adds d to r.rolledBack. The caller must remove it from r.given.
func (r *run) exclude(d drive) {
	r.rolledBack = append(r.rolledBack, d)
	r.skipped = append(r.skipped, fmt.Sprintf("%s: drive %d was rolled back to an earlier state, and must be replaced", d.Path, d.Identity.Num))
}

// excludeRolledBack moves the members that were rolled back to r.rolledBack, and chooses the control
// plane again without them.
func (r *run) excludeRolledBack(ctx context.Context) error {
	witnessed := node.WitnessedCeilings(ctx, r.members)
	for i, m := range r.given {
		isMember := slices.ContainsFunc(r.members, func(other drive) bool { return other.Stopped == m.Stopped })
		switch {
		case !isMember || !r.isBelowCeiling(m, witnessed):
		case m.Identity.Repair != nil: // Release 0.7.0 has started to repair it, and only finishing undoes that.
			r.given[i].gaps = append(m.gaps, disk.Gap{Cause: "the drive was rolled back to an earlier state"})
		default:
			r.exclude(m)
		}
	}
	r.given = slices.DeleteFunc(r.given, func(d drive) bool { return r.isRolledBack(d.Identity.Num) })
	if err := r.findControlPlane(); err != nil {
		return err
	}
	return r.findMembers()
}

// isBelowCeiling reports whether the promise ceiling of d is certainly lower than it has been. Damage
// can hide the ceiling or expose an older one, which proves nothing.
func (r *run) isBelowCeiling(d drive, witnessed map[uint16]uint64) bool {
	kv := d.Database()
	if kv == nil || d.mayLack(metadata.CeilingNamespace) {
		return false
	}
	stored, err := metadata.StoredCeiling(kv)
	if err != nil || d.CheckReads(d.Planned) != nil { // checkReads reports a failed read.
		return false
	}

	num := d.Identity.Num
	known := witnessed[num]
	if owner, ok := r.state.NodeOfDrive(num); ok {
		known = max(known, r.state.Ceiling(owner, num))
	}
	return stored < known
}

func (r *run) isRolledBack(num uint16) bool {
	return slices.ContainsFunc(r.rolledBack, func(d drive) bool { return d.Identity.Num == num })
}
