package conversion

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/migration/miniovolume"
)

// Every one of MinIO's disks has the secret keys. A disk that misses the deletion can never be compared
// with the store again, so nothing is deleted until each disk is mounted or declared destroyed.

// drivePaths returns the directory of each of the volume's usable drives, by MinIO's ID of the drive.
func drivePaths(v *miniovolume.Volume) map[string]string {
	paths := map[string]string{}
	for _, d := range v.Drives {
		if d.Err == nil {
			paths[d.ID] = d.Dir
		}
	}
	return paths
}

// missingDisks returns the names of MinIO's disks that a deletion would not reach. A name is the path
// that the disk had, or else MinIO's ID of the drive.
func (c cleanup) missingDisks() (names []string, err error) {
	switch c.record.State {
	case deleted:
		return nil, nil
	case deletingSystem: // The volume may no longer open.
		reachable := c.recordedDisks()
		return slices.DeleteFunc(slices.Clone(c.record.Emptied), func(dir string) bool { return slices.Contains(reachable, dir) }), nil
	}

	v, err := c.openVolume()
	if err != nil {
		return nil, refusal("MinIO's files cannot be compared with this store, so nothing was deleted: %s. Mount all of MinIO's disks. "+
			"If too many are lost, delete .minio.sys and the buckets' directories on the others yourself. %s", adminapi.Explain(err), onlyCopy)
	}
	defer v.Close()
	for _, id := range v.AbsentIDs {
		names = append(names, cmp.Or(c.record.Paths[id], id))
	}
	return names, nil
}

// checkDisks returns the names of all disks that count as destroyed, given those that a request
// declares. obstacle describes the other missing disks, if there are any.
func (c cleanup) checkDisks(declared []string) (destroyed []string, obstacle string, err error) {
	missing, err := c.missingDisks()
	if err != nil {
		return nil, "", err
	}
	destroyed = slices.Clone(c.record.Destroyed)
	for _, name := range declared {
		name = filepath.Clean(name)
		switch {
		case slices.Contains(destroyed, name):
		case slices.Contains(missing, name):
			destroyed = append(destroyed, name)
		default:
			return nil, "", errs.E(op, errs.Invalid, fmt.Sprintf("%q is not a missing disk of MinIO; to list those, run `%s --dry-run`", name, deleteCommand))
		}
	}

	missing = slices.DeleteFunc(missing, func(name string) bool { return slices.Contains(destroyed, name) })
	if len(missing) == 0 {
		return destroyed, "", nil
	}
	var options []string
	for _, name := range missing {
		options = append(options, "--destroyed "+shellQuote(name))
	}
	return destroyed, fmt.Sprintf("these disks of MinIO are missing or unreadable, and would keep their objects and secret keys: %s. "+
		"Mount them at the server's drive paths. If you have destroyed or erased them, add %s",
		strings.Join(missing, ", "), strings.Join(options, " ")), nil
}
