package server

import (
	"context"

	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/server/internal/ops"
)

// newRebuilds creates the job that rebuilds damaged databases in place. Start it once s.admin is set.
func newRebuilds(s *stack, spares *ops.Spares) *ops.Rebuilds {
	return ops.NewRebuilds(ops.RebuildsConfig{
		Spares: spares,
		Set:    s.drives.Set,
		Drives: s.driveOps,
		IfReplaceable: func(ctx context.Context, drive uint16, start func() error) error {
			return s.admin.IfReplaceable(ctx, drive, start)
		},
	})
}

// databaseFindings returns a finding for each local drive that has damaged records.
func (x *selfCheck) databaseFindings() (list []doctor.Finding) {
	s := x.s
	var repair []string
	if len(s.control.State().Nodes()) == 0 {
		repair = repairArguments(x.cfg.MetadataDirs, x.cfg.MasterKeyFile)
		for _, p := range s.drives.Status() {
			if p.Known {
				repair = append(repair, p.Path)
			}
		}
	}
	for _, d := range s.drives.Damaged() {
		obstacle := s.rebuilds.Obstacle(d.Identity.Num)
		list = append(list, doctor.DamagedDatabase(doctor.DamagedDrive{
			Number:   d.Identity.Num,
			Path:     d.Path,
			Cause:    d.Cause,
			Obstacle: obstacle.Reason,
			Unsafe:   obstacle.Unsafe,
			Repair:   repair,
		}))
	}
	return list
}

func repairArguments(metadataDirs []string, masterKeyFile string) (args []string) {
	for _, dir := range metadataDirs {
		args = append(args, "--metadata-dir", dir)
	}
	if masterKeyFile != "" {
		args = append(args, "--master-key-file", masterKeyFile)
	}
	return args
}
