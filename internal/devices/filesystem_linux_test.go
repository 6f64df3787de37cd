package devices

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestFileSystemsAreComparedWithoutDeviceNumbers(t *testing.T) {
	const (
		system = "1 0 8:1 / / rw - ext4 /dev/sda1 rw"
		disk   = "2 1 8:17 / /mnt/disk rw - ext4 /dev/sdb1 rw"
		bound  = "2 1 8:1 /srv/data /mnt/disk rw - ext4 /dev/sda1 rw"
	)
	describe := func(line, id string) FileSystem {
		m, _ := parseMount(line)
		f := m.describe("/mnt/disk/minio")
		f.ID = id
		return f
	}
	for name, c := range map[string]struct {
		was, now            FileSystem
		differs, lacksMount bool
	}{
		"renumbered":         {describe(disk, "b"), describe("7 1 8:33 / /mnt/disk rw - ext4 /dev/sdc1 rw", "b"), false, false},
		"under systemd":      {describe(disk, ""), describe("3 2 8:17 /minio /mnt/disk/minio rw - ext4 /dev/sdb1 rw", ""), false, false},
		"unmounted":          {describe(disk, "b"), describe(system, "a"), true, true},
		"unmounted, no IDs":  {describe(disk, ""), describe(system, ""), true, true},
		"unmounted, systemd": {describe(disk, "b"), describe("3 1 8:1 /mnt/disk/minio /mnt/disk/minio rw - ext4 /dev/sda1 rw", "a"), true, true},
		"new disk":           {describe(disk, "b"), describe(disk, "c"), true, false},
		"new subvolume":      {describe(disk, "b"), describe("2 1 0:40 /@data /mnt/disk rw - btrfs /dev/sdb1 rw,subvol=/@data", "c"), true, false},
		"missing bind mount": {describe(bound, "a"), describe(system, "a"), true, true},
		"new Docker volume":  {describe(bound, "a"), describe("2 1 8:1 /volumes/x/_data /mnt/disk rw - ext4 /dev/sda1 rw", "a"), false, false},
		"unknown":            {describe(disk, "b"), FileSystem{}, false, false},
	} {
		if differs, lacksMount := c.now.Differs(c.was), c.now.LacksMount(c.was); differs != c.differs || lacksMount != c.lacksMount {
			t.Errorf("%s: %+v after %+v differs: %t, lacks a mount: %t; want %t and %t", name, c.now, c.was, differs, lacksMount, c.differs, c.lacksMount)
		}
	}
}

func TestMissingDirectoryIsOnTheFileSystemOfItsParent(t *testing.T) {
	base := t.TempDir()
	target := filepath.Join(base, "disk", "minio")
	link := filepath.Join(base, "link")
	if err := errors.Join(os.MkdirAll(target, 0o755), os.Symlink("disk/minio", link)); err != nil {
		t.Fatal(err)
	}
	want := FileSystemOf(target)
	if err := os.RemoveAll(filepath.Dir(target)); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{target, link} {
		if got := FileSystemOf(path); got != want || got.Type == "" {
			t.Errorf("%s is on %+v, want %+v", path, got, want)
		}
	}
}
