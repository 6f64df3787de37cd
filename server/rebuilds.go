package server

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine/ops"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/keys"
	"github.com/ostraka/ostraka/keys/masterkeys"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/recovery/backup"
)

// newRebuilds creates the job that rebuilds damaged databases in place. Start it once s.admin is set.
func newRebuilds(s *stack, spares *ops.Spares) *ops.Rebuilds {
	return ops.NewRebuilds(ops.RebuildsConfig{
		Spares: spares,
		Set:    s.drives.Set,
		Drives: s.driveOps,
		IfReplaceable: func(ctx context.Context, drive uint16, start func(context.Context) error) error {
			return s.admin.IfReplaceable(ctx, drive, start)
		},
	})
}

// newOldDatabases creates the job that manages old databases, and adds their release to c.
func newOldDatabases(s *stack, c *admin.Config, log *slog.Logger) *ops.OldDatabases {
	old := ops.NewOldDatabases(ops.OldDatabasesConfig{
		Set:       s.drives.Set,
		State:     s.control.State,
		Healer:    c.Healer,
		Retention: s.engine.Healer.Retention,
		Attach:    c.AttachDrive,
		Logger:    log,
	})
	c.ReleaseDatabases = old.Release
	return old
}

// RecallCluster implements peer.Host.
func (h memberHost) RecallCluster() (recorded *cluster.State, trust []byte, failed error) {
	var newest *backup.Recovery
	var dirs []string
	for _, p := range h.s.drives.Status() {
		if !h.lacksCopyBecauseOfDamage(p) {
			continue
		}
		dirs = append(dirs, p.Path)
		homes, err := databaseHomes(p.Path, h.cfg.MetadataDirs)
		failed = errors.Join(failed, err)
		for _, home := range homes {
			file, err := backup.ReadRecovery(home, h.s.drives.Cluster())
			failed = errors.Join(failed, err)
			if file != nil && !file.Partial && file.NewerThan(newest) {
				newest = file
			}
		}
	}
	if newest == nil {
		return nil, nil, failed
	}

	ring, err := masterkeys.Gather(nil, dirs, h.cfg.MasterKeyFile, nil, h.cfg.WrappingKeys)
	if err != nil {
		return nil, nil, err
	}
	stored, _ := newest.State.Trust()
	if trust, err = keys.DecryptTrustWith(ring, stored); err != nil || len(trust) == 0 {
		return nil, nil, err
	}
	return newest.State, trust, nil
}

// lacksCopyBecauseOfDamage reports whether damage or a rebuild explains why a drive has provided no copy of
// the control plane.
func (h memberHost) lacksCopyBecauseOfDamage(p node.PathStatus) bool {
	d, isOpen := h.s.drives.Local(p.Num)
	if !isOpen || !p.Open {
		return p.State == node.PathRetired
	}
	return len(d.OldDatabases()) > 0 || cluster.HasDamagedCopy(cluster.DriveStore{Num: p.Num, KV: d.Control()})
}

// databaseHomes returns the directories that contain the current and the old databases of a drive.
func databaseHomes(path string, metadataDirs []string) ([]string, error) {
	home, err := disk.DatabaseHome(vfs.Default, path, metadataDirs)
	in := disk.Inspect(vfs.Default, path)
	if err != nil || in.Identity == nil {
		return nil, errors.Join(err, in.Err)
	}
	homes := []string{home}
	for _, old := range in.Identity.OldDatabases {
		homes = append(homes, filepath.Join(home, old))
	}
	return homes, nil
}

// databaseFindings returns a finding for each local drive that has damaged records or old databases.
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
	for _, held := range s.oldDatabases.Held() {
		list = append(list, doctor.KeptDatabases(held.Drive, held.Paths, held.Bytes))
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
