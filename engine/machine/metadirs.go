package machine

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/internal/errs"
)

// CheckMetadataDir returns an error if metadata that is written to dir would be deleted with the
// container, or hidden once the directory's disk is mounted again.
func (n *Markers) CheckMetadataDir(dir string) error {
	return n.checkMetadataDir(dir, inContainerLayer)
}

// checkMetadataDir implements CheckMetadataDir, using inLayer in place of inContainerLayer.
func (n *Markers) checkMetadataDir(dir string, inLayer func([]string) ([]string, bool)) error {
	if within, contained := inLayer([]string{dir}); contained && len(within) > 0 && !n.cfg.NewStore {
		return errs.E("server", errs.Precondition, "no volume is mounted at metadata directory "+dir+
			", so all data would be lost when this container is removed: mount a volume there")
	}
	if n.Unmounted(dir) {
		return errs.E("server", errs.Precondition, fmt.Sprintf("nothing is mounted at metadata directory %s, which used to be a mount point: "+
			"mount the metadata disk, or remove %s if the change is intended", dir, strings.Join(n.files(dir), " and ")))
	}
	return nil
}

// LooksUnmounted reports whether the metadata directory dir looks like a mount point whose disk is
// not mounted, judging by the other directories in all.
func LooksUnmounted(dir string, all []string) bool { return looksUnmounted(dir, all, deviceOf) }

func looksUnmounted(dir string, all []string, device func(string) (uint64, bool)) bool {
	// Compare with each directory separately, because several disks may be missing.
	return slices.ContainsFunc(all, func(other string) bool {
		return other != dir && missingMountWarning(dir, []string{other}, device) != ""
	})
}

// OnRootFileSystem reports whether dir is on the root file system.
func OnRootFileSystem(dir string) bool {
	at, ok := deviceOf(dir)
	root, okRoot := deviceOf("/")
	return ok && okRoot && at == root
}
