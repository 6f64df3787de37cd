// Package metadirs checks that metadata directories are safe to use, and moves the metadata of a
// stopped server into them or back. Package disk stores and moves the metadata of one drive.
package metadirs

import (
	"fmt"
	"log/slog"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/engine/machine"
	"github.com/ostraka/ostraka/engine/peer"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

// Checker checks that the metadata directories of a server are safe to use. Without metadata
// directories, its checks do nothing. It implements ops.MetadataDirs.
type Checker struct {
	Settings *config.Server
	// CheckNewStore does not use the following fields.
	Drives  *engine.Drives
	Control *controlplane.Control
	Markers *machine.Markers
}

// checkRisk returns an error if the loss of one of this machine's metadata disks would lose data,
// unless the operator has accepted that.
func (m Checker) checkRisk(sites node.Sites, l *placement.Layout) error {
	if m.Settings.AcceptMetadataRisk {
		return nil
	}
	return peer.RefuseOverloads(sites.SharedDisks().Overloads(l, nil))
}

// CheckNewStore applies checkRisk to the store that is about to be created, before any drive is
// formatted.
func (m Checker) CheckNewStore(profile erasure.Profile) error {
	if len(m.Settings.MetadataDirs) == 0 || len(m.Settings.Join) > 0 || m.Settings.Expect > 0 {
		return nil
	}
	sites := node.Sites{}
	var drives []placement.Drive
	for i, path := range m.Settings.Drives {
		num := uint16(i + 1)
		sites[num] = node.Site{Path: path, Metadata: node.MetadataDirAt(m.Settings.MetadataDirs, i)}
		drives = append(drives, placement.Drive{Num: num, ID: disk.NewID()})
	}
	l, err := sites.SharedDisks().NewLayout(drives, profile, placement.DefaultBits)
	if err != nil {
		return err
	}
	return m.checkRisk(sites, l)
}

// CheckStart checks the metadata directories against the control plane's state.
func (m Checker) CheckStart(log *slog.Logger) error {
	if len(m.Settings.MetadataDirs) == 0 {
		return nil
	}
	for _, d := range m.Drives.Open() {
		if d.MetadataPath() == "" {
			log.Warn("the drive still stores its own metadata; to use --metadata-dir for it, "+
				"stop the server and run `ostraka move-metadata`", "path", d.Path())
		}
	}
	st := m.Control.State()
	if st.Expects().Nodes > 0 {
		return nil // The layout is provisional.
	}
	err := m.checkRisk(m.Drives.Sites(st.Layout().Drives()), st.Layout())
	if _, moving := st.Plan(); moving && err != nil { // The plan's result was checked when it was applied.
		log.Warn("until the layout plan has finished, the failure of a metadata disk could cause data loss", "err", err)
		return nil
	}
	return err
}

// CheckNew implements ops.MetadataDirs.
func (m Checker) CheckNew(path string) (doubt string, err error) {
	dir := m.Drives.MetadataDirFor(path)
	if dir == "" {
		return "", nil
	}
	if m.Markers.Unmounted(dir) {
		return fmt.Sprintf("nothing is mounted at metadata directory %s, which used to be a mount point: "+
			"is the metadata disk mounted?", dir), nil
	}
	if err := m.Markers.CheckMetadataDir(dir); err != nil {
		return "", err
	}
	return "", disk.CheckMetadataDir(vfs.Default, dir)
}

// CheckReplacement implements ops.MetadataDirs.
func (m Checker) CheckReplacement(old uint16, path string) error {
	dir := m.Drives.MetadataDirFor(path)
	if dir == "" {
		return nil
	}
	l := m.Control.State().Layout()
	sites := m.Drives.Sites(l.Drives())
	for _, r := range m.Control.State().Replacements() {
		// Until its partitions have moved, a replaced drive stands for its successor.
		if next, ok := sites[r.New]; ok {
			sites[r.Old] = next
		}
	}
	sites[old] = node.Site{Path: path, Metadata: dir} // The new drive takes over the old one's partitions.
	return m.checkRisk(sites, l)
}
