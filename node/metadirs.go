package node

import (
	"cmp"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/devices"
	"github.com/ostraka/ostraka/internal/vfsx"
	"github.com/ostraka/ostraka/placement"
)

// MetadataDirAt returns the metadata directory for a new drive at the given index of the drive
// list, or "" if there are no metadata directories. The directories are assigned in turn, so a
// replacement at the same path gets the same directory.
func MetadataDirAt(dirs []string, index int) string {
	if len(dirs) == 0 || index < 0 {
		return ""
	}
	return dirs[index%len(dirs)]
}

// MetadataDirFor returns the metadata directory for a new drive at path, or "" if there is none.
func (s *Set) MetadataDirFor(path string) string {
	return MetadataDirAt(s.o.Disk.MetadataDirs, slices.IndexFunc(s.slots, func(sl *slot) bool { return sl.path == path }))
}

// checkMetadataDirs returns an error if the metadata directory of a new drive at one of the paths
// is not usable.
func (s *Set) checkMetadataDirs(paths []string) error {
	for _, path := range paths {
		if dir := s.MetadataDirFor(path); dir != "" {
			if err := disk.CheckMetadataDir(s.fs, dir); err != nil {
				return err
			}
			if s.o.CheckMetadataDir != nil {
				if err := s.o.CheckMetadataDir(dir); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// hasFreeSpace reports whether the file system of dir has enough free space to reopen a full drive.
// It requires only half of the reserve, because a drive that is filled with shards never has much
// more free space than its reserve.
func (s *Set) hasFreeSpace(dir string) bool {
	du, err := s.fs.GetDiskUsage(dir)
	if err != nil || du.TotalBytes > 0 && du.AvailBytes <= s.o.Disk.Reserve(du.TotalBytes)/2 {
		return false
	}
	return vfsx.TryRoom(s.fs, dir) == nil
}

// lacksInodes reports whether the file system of dir has too few free inodes to reopen a full drive.
func (s *Set) lacksInodes(dir string) bool {
	inodes, free := vfsx.CountInodes(s.fs, dir)
	return inodes > 0 && free < inodesToReopen
}

// inodesToReopen is enough free inodes to open a metadata database and delete objects.
const inodesToReopen = 32

// Site holds the directories of a drive. Either one may be empty.
type Site struct {
	Path     string // the drive's directory, if it is known
	Metadata string // a directory on the drive's metadata disk, if it has one
}

// Sites holds the directories of one machine's drives, by drive number.
type Sites map[uint16]Site

// FindSites returns those of the drives that have a metadata location in one of dirs. This includes
// drives whose own disk is offline.
func FindSites(fsys vfs.FS, dirs []string, drives []placement.Drive) Sites {
	sites := Sites{}
	for _, d := range drives {
		for _, dir := range dirs {
			if _, err := fsys.Stat(fsys.PathJoin(dir, disk.LocationName(d.Num, d.ID))); err == nil {
				sites[d.Num] = Site{Metadata: dir}
			}
		}
	}
	return sites
}

// Sites returns the directories of those of the drives that are on this machine. It returns no
// drives if there are no metadata directories.
func (s *Set) Sites(drives []placement.Drive) Sites {
	if len(s.o.Disk.MetadataDirs) == 0 {
		return Sites{}
	}
	sites := FindSites(s.fs, s.o.Disk.MetadataDirs, drives)
	for _, d := range s.Open() {
		sites[d.Num()] = Site{Path: d.Path(), Metadata: d.MetadataPath()}
	}
	return sites
}

// SharedDisks returns the drives that fail with each metadata disk: those whose metadata is on it,
// and those whose shards are on it. If a disk cannot be identified, its directory stands for it.
func (s Sites) SharedDisks() placement.SharedDisks {
	diskOf := func(dir string) string { return cmp.Or(devices.Of(dir).Disk, dir) }
	disks := placement.SharedDisks{}
	for num, site := range s {
		if site.Metadata != "" {
			name := diskOf(site.Metadata)
			disks[name] = append(disks[name], num)
		}
	}
	for num, site := range s {
		if site.Path == "" {
			continue
		}
		if name := diskOf(site.Path); disks[name] != nil && !slices.Contains(disks[name], num) {
			disks[name] = append(disks[name], num)
		}
	}
	return disks
}
