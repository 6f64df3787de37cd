package conversion

import (
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine/machine"
	"github.com/ostraka/ostraka/migration/miniovolume"
)

// diskContents describes a drive directory that has responded at the start.
type diskContents struct {
	isPlainDrive bool // The path refers directly to a drive.
	hasStore     bool // The directory has a fully initialized drive, converted or not.
	hasMinIO     bool
	state        state
}

// readDisk reads the same files as Find, so that a disk that hangs blocks here instead.
func readDisk(path string) diskContents {
	dir := machine.DiskOf(path)
	id := disk.Inspect(vfs.Default, disk.ResolvePath(path)).Identity
	return diskContents{
		isPlainDrive: isDrive(path),
		hasStore:     id != nil && !id.Forming,
		hasMinIO:     miniovolume.Detect(dir),
		state:        recordOn(dir).State,
	}
}

// haveCompleteStore reports whether the disks show a store that needs no conversion. Only such a store can
// start without its other disks.
func haveCompleteStore(disks map[string]diskContents) bool {
	var all diskContents
	for _, d := range disks {
		all.isPlainDrive = all.isPlainDrive || d.isPlainDrive
		all.hasStore = all.hasStore || d.hasStore
		all.hasMinIO = all.hasMinIO || d.hasMinIO
		all.state = max(all.state, d.state)
	}
	neverStarted := all.state == notStarted && (all.isPlainDrive || !all.hasMinIO)
	return all.hasStore && (all.state >= complete || neverStarted)
}
