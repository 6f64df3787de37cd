package server

import (
	"log/slog"
	"strings"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine/machine"
	"github.com/ostraka/ostraka/engine/ops"
	"github.com/ostraka/ostraka/internal/serverproof"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/keys"
	"github.com/ostraka/ostraka/migration/miniovolume"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/recovery/backup"
)

// newDrainedDrives creates the job that erases the secrets of drained drives.
func newDrainedDrives(s *stack, healer admin.Healer, log *slog.Logger) *ops.DrainedDrives {
	return ops.NewDrainedDrives(ops.DrainedDrivesConfig{
		Set:             s.drives.Set,
		State:           s.control.State,
		Refresh:         s.control.Refresh,
		Healer:          healer,
		Drive:           s.engine.Healer.Drive,
		CheckKeys:       s.keys.CheckKeysCopied,
		PredatesRecords: predatesDrainRecords,
		IsSecret:        isSecretFile,
		Remains:         describeMinIOFiles,
		Logger:          log,
	})
}

// predatesDrainRecords reports whether the recovery file of a drive is from a cluster version that
// records no drains. The server updates that file only while the drive is in service.
func predatesDrainRecords(drive string) bool {
	file, _ := backup.ReadRecovery(drive, disk.ID{})
	return file != nil && !file.State.Supports(upgrade.DrainRecords)
}

// isSecretFile reports whether the server stores secrets in a drive's file with the given name.
func isSecretFile(name string) bool {
	final := strings.TrimSuffix(name, ".new")
	return keys.IsKeyFile(name) || final == backup.RecoveryName || final == serverproof.FileName || strings.HasPrefix(name, "control-plane.")
}

// describeMinIOFiles describes the MinIO volume on the disk of a drive, or returns "" if there is none.
// Only the operator deletes such a volume.
func describeMinIOFiles(drive string) string {
	dir := machine.DiskOf(drive)
	if !miniovolume.Detect(dir) {
		return ""
	}
	return "MinIO's files remain in " + dir + ", with secret keys and objects: " +
		"run `ostraka admin import delete-minio-files` before you remove the disk, or erase it yourself"
}

// minioFilesOf returns describeMinIOFiles for a drive of the set, and "" for any other.
func minioFilesOf(set *node.Set, num uint16) string {
	for _, p := range set.Status() {
		if p.Open && !p.Blocked && p.Num == num {
			return describeMinIOFiles(p.Path)
		}
	}
	return ""
}
