//go:build linux || darwin

package devices

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// system holds the paths at which the kernel describes mounts and devices. On macOS, the paths do
// not exist, so each file system is identified by its device number and counts as a disk.
type system struct {
	mountinfo string // proc_pid_mountinfo(5)
	sys       string // sysfs
	udev      string // udev's database
}

var kernel = system{mountinfo: "/proc/self/mountinfo", sys: "/sys", udev: "/run/udev/data"}

func placeOf(dir string) Place {
	p, _ := kernel.place(dir, 0)
	return p
}

// deepest limits how many layers of stacked devices are followed.
const deepest = 8

func (k system) place(dir string, depth int) (Place, bool) {
	dev, ok := device(dir)
	if !ok {
		return Place{}, false
	}
	m := k.mountOf(dir)
	switch m.kind {
	case "btrfs", "bcachefs":
		// Each subvolume has its own device number, but all share the disks and free space of one
		// file system.
		if n, ok := blockDevice(m.source); ok {
			return k.on(n, depth), true
		}
		return Place{m.kind + " " + m.source, m.kind + " " + m.source}, true
	case "zfs":
		pool, _, _ := strings.Cut(m.source, "/")
		return Place{"zfs " + pool, "zfs " + pool}, true
	}
	if unix.Major(dev) == 0 { // tmpfs, overlay and NFS have no visible disk.
		name := strings.TrimSpace(m.kind + " " + number(dev))
		return Place{name, name}, true
	}
	return k.on(dev, depth), true
}

// on returns the Place of a file system on the block device dev.
func (k system) on(dev uint64, depth int) Place {
	return Place{FileSystem: k.name(dev), Disk: k.disk(dev, depth)}
}

func number(dev uint64) string { return fmt.Sprintf("%d:%d", unix.Major(dev), unix.Minor(dev)) }

// entry returns the sysfs directory of a block device, or "" if it does not exist.
func (k system) entry(dev uint64) string {
	dir, err := filepath.EvalSymlinks(filepath.Join(k.sys, "dev/block", number(dev)))
	if err != nil {
		return ""
	}
	return dir
}

// name returns the kernel's name for a block device.
func (k system) name(dev uint64) string {
	if dir := k.entry(dev); dir != "" {
		return filepath.Base(dir)
	}
	return number(dev)
}

// disk returns the name of the whole disk that a block device belongs to. A mapped device with a
// single underlying device belongs to the disk of that underlying device. A loop device belongs to
// the disk that holds its backing file. A device with several underlying devices, such as a RAID,
// counts as a disk itself.
func (k system) disk(dev uint64, depth int) string {
	dir := k.entry(dev)
	if dir == "" {
		return number(dev)
	}
	if _, err := os.Stat(filepath.Join(dir, "partition")); err == nil {
		dir = filepath.Dir(dir)
	}
	if depth >= deepest {
		return filepath.Base(dir)
	}
	if below, err := os.ReadDir(filepath.Join(dir, "slaves")); err == nil && len(below) == 1 {
		if raw, err := os.ReadFile(filepath.Join(dir, "slaves", below[0].Name(), "dev")); err == nil {
			if n, ok := parseDevice(strings.TrimSpace(string(raw))); ok {
				return k.disk(n, depth+1)
			}
		}
	}
	if raw, err := os.ReadFile(filepath.Join(dir, "loop/backing_file")); err == nil {
		if p, ok := k.place(strings.TrimSpace(string(raw)), depth+1); ok {
			return p.Disk
		}
	}
	return filepath.Base(dir)
}

func parseDevice(s string) (uint64, bool) {
	major, minor, _ := strings.Cut(s, ":")
	a, err := strconv.ParseUint(major, 10, 32)
	b, err2 := strconv.ParseUint(minor, 10, 32)
	return unix.Mkdev(uint32(a), uint32(b)), err == nil && err2 == nil
}

// device returns the number of the device that holds a file.
func device(name string) (uint64, bool) {
	st, err := os.Stat(name)
	if err != nil {
		return 0, false
	}
	s, ok := st.Sys().(*syscall.Stat_t)
	if !ok {
		return 0, false
	}
	return uint64(s.Dev), true // The field is narrower on some architectures.
}

// blockDevice returns the device number of a block device file.
func blockDevice(name string) (uint64, bool) {
	st, err := os.Stat(name)
	if err != nil || st.Mode()&os.ModeDevice == 0 || st.Mode()&os.ModeCharDevice != 0 {
		return 0, false
	}
	s, ok := st.Sys().(*syscall.Stat_t)
	if !ok {
		return 0, false
	}
	return uint64(s.Rdev), true
}

// mount is one line of mountinfo.
type mount struct{ point, root, kind, source, options string }

// mountOf returns the mount that contains dir, or the zero value if it is unknown.
func (k system) mountOf(dir string) mount {
	dir, err := filepath.Abs(dir)
	if err == nil {
		dir, err = filepath.EvalSymlinks(dir)
	}
	if err != nil {
		return mount{}
	}
	return k.mountAt(dir)
}

// mountAt is like mountOf for an absolute path without symbolic links, which need not exist.
func (k system) mountAt(dir string) (found mount) {
	raw, err := os.ReadFile(k.mountinfo)
	if err != nil {
		return mount{}
	}
	for line := range strings.Lines(string(raw)) {
		m, ok := parseMount(line)
		if !ok || dir != m.point && !strings.HasPrefix(dir, strings.TrimSuffix(m.point, "/")+"/") {
			continue
		}
		if len(m.point) >= len(found.point) {
			// If several mounts share a mount point, the last one hides the others.
			found = m
		}
	}
	return found
}

// parseMount parses a mountinfo line such as
//
//	36 35 98:0 /mnt1 /mnt2 rw,noatime master:1 - ext3 /dev/root rw,errors=continue
func parseMount(line string) (mount, bool) {
	before, after, ok := strings.Cut(line, " - ")
	left, right := strings.Fields(before), strings.Fields(after)
	if !ok || len(left) < 5 || len(right) < 2 {
		return mount{}, false
	}
	m := mount{point: unescape(left[4]), root: unescape(left[3]), kind: right[0], source: unescape(right[1])}
	if len(right) > 2 {
		m.options = right[2]
	}
	return m, true
}

// unescape reads the octal escapes of mountinfo, such as \040 for a space.
func unescape(s string) string {
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		if s[i] == '\\' && i+3 < len(s) {
			if n, err := strconv.ParseUint(s[i+1:i+4], 8, 8); err == nil {
				b.WriteByte(byte(n))
				i += 3
				continue
			}
		}
		b.WriteByte(s[i])
	}
	return b.String()
}
