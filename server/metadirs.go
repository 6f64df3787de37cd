package server

import (
	"fmt"
	"log/slog"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine/peer"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

// metadataDirs checks that the metadata directories of a server are safe to use. Without metadata
// directories, its checks do nothing. It implements ops.MetadataDirs.
type metadataDirs struct {
	s   *stack
	cfg *config.Server
}

// checkRisk returns an error if the loss of one of this machine's metadata disks would lose data,
// unless the operator has accepted that.
func (m metadataDirs) checkRisk(sites node.Sites, l *placement.Layout) error {
	if m.cfg.AcceptMetadataRisk {
		return nil
	}
	return peer.RefuseOverloads(sites.SharedDisks().Overloads(l, nil))
}

// checkNewStore applies checkRisk to the store that is about to be created, before any drive is
// formatted.
func (m metadataDirs) checkNewStore() error {
	if len(m.cfg.MetadataDirs) == 0 || len(m.cfg.Join) > 0 || m.cfg.Expect > 0 {
		return nil
	}
	profile, err := configuredProfile(m.cfg)
	if err != nil {
		return err
	}
	sites, drives := node.Sites{}, []placement.Drive(nil)
	for i, path := range m.cfg.Drives {
		num := uint16(i + 1)
		sites[num] = node.Site{Path: path, Metadata: node.MetadataDirAt(m.cfg.MetadataDirs, i)}
		drives = append(drives, placement.Drive{Num: num, ID: disk.NewID()})
	}
	l, err := sites.SharedDisks().NewLayout(drives, profile, placement.DefaultBits)
	if err != nil {
		return err
	}
	return m.checkRisk(sites, l)
}

// checkStart checks the metadata directories against the control plane's state.
func (m metadataDirs) checkStart(log *slog.Logger) error {
	if len(m.cfg.MetadataDirs) == 0 {
		return nil
	}
	for _, d := range m.s.drives.Open() {
		if d.MetadataPath() == "" {
			log.Warn("the drive still stores its own metadata; to use --metadata-dir for it, "+
				"stop the server and run `ostraka move-metadata`", "path", d.Path())
		}
	}
	st := m.s.control.State()
	if st.Expects().Nodes > 0 {
		return nil // The layout is provisional.
	}
	err := m.checkRisk(m.s.drives.Sites(st.Layout().Drives()), st.Layout())
	if _, moving := st.Plan(); moving && err != nil { // The plan's result was checked when it was applied.
		log.Warn("until the layout plan has finished, the failure of a metadata disk could cause data loss", "err", err)
		return nil
	}
	return err
}

// CheckNew implements ops.MetadataDirs.
func (m metadataDirs) CheckNew(path string) (doubt string, err error) {
	dir := m.s.drives.MetadataDirFor(path)
	if dir == "" {
		return "", nil
	}
	if m.s.markers.Unmounted(dir) {
		return fmt.Sprintf("nothing is mounted at metadata directory %s, which used to be a mount point: "+
			"is the metadata disk mounted?", dir), nil
	}
	if err := m.s.markers.CheckMetadataDir(dir); err != nil {
		return "", err
	}
	return "", disk.CheckMetadataDir(vfs.Default, dir)
}

// CheckReplacement implements ops.MetadataDirs.
func (m metadataDirs) CheckReplacement(old uint16, path string) error {
	dir := m.s.drives.MetadataDirFor(path)
	if dir == "" {
		return nil
	}
	l := m.s.layout()
	sites := m.s.drives.Sites(l.Drives())
	for _, r := range m.s.control.State().Replacements() {
		// Until its partitions have moved, a replaced drive stands for its successor.
		if next, ok := sites[r.New]; ok {
			sites[r.Old] = next
		}
	}
	sites[old] = node.Site{Path: path, Metadata: dir} // The new drive takes over the old one's partitions.
	return m.checkRisk(sites, l)
}

// metadataDisks returns the physical disk of each open drive's metadata directory, if known.
func metadataDisks(drives *node.Set) map[uint16]string {
	on := map[uint16]string{}
	for _, d := range drives.Open() {
		if at := d.MetadataPlace(); d.MetadataPath() != "" && at.Disk != "" {
			on[d.Num()] = at.Disk
		}
	}
	return on
}
