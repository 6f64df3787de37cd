package salvage

import (
	"context"
	"errors"
	"path/filepath"
	"slices"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/recovery/backup"
)

// Examine gathers the facts about stopped drives for `ostraka doctor`. It never writes to them.
func Examine(ctx context.Context, drives, metadataDirs []string) (x *doctor.Stopped, err error) {
	drives = disk.ResolvePaths(drives)
	if denied, err := findDenied(drives, metadataDirs); denied != nil || err != nil {
		return denied, err
	}
	s, err := openSource(ctx, &Options{Drives: drives, MetadataDirs: metadataDirs, Warn: func(string) {}})
	defer func() { err = errors.Join(err, s.close()) }()
	if errs.Is(err, errs.Precondition) {
		return nil, errs.E(op, errs.Precondition, "a drive is in use: to query the running server, run `ostraka doctor` without drives")
	} else if err != nil {
		return nil, err
	}
	x = new(doctor.Stopped)
	for _, dir := range metadataDirs {
		x.Flags = append(x.Flags, "--metadata-dir", dir)
	}
	var copies []cluster.DriveStore
	var newest *backup.Recovery
	given := map[disk.ID]bool{}
	for _, path := range drives {
		hasPath := func(d *disk.ReadOnly) bool { return d.Path == path }
		if i := slices.IndexFunc(s.forks, hasPath); i >= 0 {
			given[s.forks[i].Identity.Drive] = true
			x.Problems = append(x.Problems, path+forkWarning)
			continue
		}
		i := slices.IndexFunc(s.drives, hasPath)
		if i < 0 || s.drives[i].Identity == nil {
			x.Problems = append(x.Problems, path+" has no readable drive identity; if it is not a spare, check that its disk is mounted")
			continue
		}
		d := s.drives[i]
		switch given[d.Identity.Drive] = true; {
		case s.state != nil && s.state.Retired(d.Identity.Num): // It was replaced or force-removed.
		case d.Identity.Retired != "":
			x.Problems = append(x.Problems, path+" is retired: "+d.Identity.Retired)
		case d.Damage != nil || d.Database() == nil:
			x.Problems = append(x.Problems, path+" has missing or damaged metadata; if the server uses --metadata-dir, pass that flag too")
		default:
			if damage := s.damage[d]; damage != nil {
				x.Problems = append(x.Problems, path+" has damaged records: "+damage.Error())
			}
			copies = append(copies, cluster.DriveStore{KV: d.Database()})
			if r := recoveryOf(d, metadataDirs); r != nil && !r.Partial && r.NewerThan(newest) {
				newest, x.RestoreAt, x.HasRecoveryFile = r, path, true
			} else if x.RestoreAt == "" {
				x.RestoreAt = path
			}
		}
	}
	if state, missing := cluster.ReadState(copies); missing == nil {
		x.HasControlPlane = true
		for _, d := range state.Layout().Drives() {
			if !given[d.ID] && !state.Retired(d.Num) {
				x.NotGiven = append(x.NotGiven, d.Num)
			}
		}
	}
	s.adviseRepair(x)
	return x, nil
}

// recoveryOf returns the recovery file of an identified drive, or nil if it is missing or damaged.
func recoveryOf(d *disk.ReadOnly, metadataDirs []string) *backup.Recovery {
	homes := []string{d.Path}
	for _, dir := range metadataDirs {
		homes = append(homes, filepath.Join(dir, disk.LocationName(d.Identity.Num, d.Identity.Drive)))
	}
	var newest *backup.Recovery
	for _, home := range homes {
		if r, _ := backup.ReadRecovery(home, d.Identity.Cluster); r != nil && r.NewerThan(newest) {
			newest = r
		}
	}
	return newest
}
