package salvage

import (
	"context"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/metadata"
)

// addSalvagedDatabases opens each damaged database a second time, with all of its intact blocks. Rows
// can be missing or outdated in that view, so it is only evidence.
func (s *source) addSalvagedDatabases(ctx context.Context, o disk.Options) error {
	s.damage = map[*disk.ReadOnly]error{}
	for _, d := range s.drives {
		damage, _ := d.FindDamage(ctx) // The reads that follow report other errors.
		if damage == nil {
			continue
		}
		s.damage[d] = damage
		view, err := disk.OpenSalvaged(vfs.Default, d.Path, o)
		if err != nil {
			return err
		}
		s.salvaged = append(s.salvaged, view)
	}
	return ctx.Err()
}

// salvagedDatabases returns the readable databases that addSalvagedDatabases has opened.
func (s *source) salvagedDatabases() (list []database) {
	for _, view := range s.salvaged {
		if kv := view.Database(); kv != nil {
			list = append(list, database{KV: kv, drive: view})
		}
	}
	return list
}

// salvageState returns the control plane if it is completely readable from damaged databases, or nil.
func (s *source) salvageState() *cluster.State {
	var databases []metadata.KV
	for _, db := range s.salvagedDatabases() {
		databases = append(databases, db.KV)
	}
	if state, complete := cluster.SalvageState(databases); complete {
		return state
	}
	return nil
}

// adviseRepair sets the facts that lead to `ostraka repair`, if that command would accept the drives,
// and a running server could not rebuild the damaged ones.
func (s *source) adviseRepair(x *doctor.Stopped) {
	if s.state == nil {
		return
	}
	var paths []string
	var damaged []uint16
	for _, listed := range s.state.Layout().Drives() {
		if s.state.Retired(listed.Num) {
			continue
		}
		i := slices.IndexFunc(s.drives, func(d *disk.ReadOnly) bool { return d.Identity != nil && d.Identity.Drive == listed.ID })
		if i < 0 {
			return
		}
		d := s.drives[i]
		paths = append(paths, d.Path)
		if s.damage[d] != nil || d.Identity.Repair != nil {
			damaged = append(damaged, listed.Num)
		}
	}

	isMissing := func(num uint16) bool { return slices.Contains(damaged, num) || s.state.Retired(num) }
	isInterrupted := func(d *disk.ReadOnly) bool { return d.Identity != nil && d.Identity.Repair != nil }
	if len(damaged) > 0 && (len(s.state.ShortPartitions(isMissing)) > 0 || slices.ContainsFunc(s.drives, isInterrupted)) {
		x.Damaged = damaged
		x.Repair = slices.Concat(x.Flags, paths)
	}
}
