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
			r.rolledBack = append(r.rolledBack, m)
			r.skipped = append(r.skipped, fmt.Sprintf("%s: drive %d was rolled back to an earlier state, and must be replaced", m.Path, m.Identity.Num))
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
