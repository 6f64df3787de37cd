package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

const (
	loopDiskSize = 8 << 30 // The image is sparse.
	// throttleFiles is the prefix of the I/O limits of the root control group (cgroup v1). They also
	// apply to the kernel's journal and writeback threads, unlike the limits of a child group.
	throttleFiles = "/sys/fs/cgroup/blkio/blkio.throttle."
)

// loopDisk is a file system on a loop device.
type loopDisk struct {
	dir    string
	device string // MAJOR:MINOR
}

func output(program string, args ...string) (string, error) {
	out, err := exec.Command(program, args...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", program, err, out)
	}
	return strings.TrimSpace(string(out)), nil
}

// mountLoopDisk creates a file system in an image next to dir, and mounts it at dir.
func mountLoopDisk(dir, fileSystem string) (*loopDisk, error) {
	image := dir + ".img"
	if err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(image, nil, 0o600), os.Truncate(image, loopDiskSize)); err != nil {
		return nil, err
	}
	mkfs := []string{"-q", image}
	if fileSystem == "ext4" { // Otherwise, the kernel initializes the file system during the benchmark.
		mkfs = append([]string{"-E", "lazy_itable_init=0,lazy_journal_init=0"}, mkfs...)
	}
	if _, err := output("mkfs."+fileSystem, mkfs...); err != nil {
		return nil, err
	}
	if _, err := output("mount", "-o", "loop,noatime", image, dir); err != nil {
		return nil, err
	}
	_ = os.Remove(filepath.Join(dir, "lost+found")) // It exists only on ext4.
	d := &loopDisk{dir: dir}
	var err error
	if d.device, err = output("mountpoint", "--fs-devno", dir); err != nil {
		return nil, errors.Join(err, d.unmount())
	}
	return d, nil
}

// unmount also releases the loop device.
func (d *loopDisk) unmount() error {
	_, err := output("umount", d.dir)
	return err
}

// canLimit reports whether the kernel provides the I/O limits that limit sets.
func canLimit() bool {
	_, err := os.Stat(throttleFiles + "read_iops_device")
	return err == nil
}

// limit allows iops reads and iops writes per second. Zero removes the limits.
func (d *loopDisk) limit(iops int) error {
	rule := fmt.Appendf(nil, "%s %d", d.device, iops)
	return errors.Join(os.WriteFile(throttleFiles+"read_iops_device", rule, 0), os.WriteFile(throttleFiles+"write_iops_device", rule, 0))
}

// limitReadRate allows the given number of bytes to be read per second. Zero removes the limit.
func (d *loopDisk) limitReadRate(bytes int) error {
	return os.WriteFile(throttleFiles+"read_bps_device", fmt.Appendf(nil, "%s %d", d.device, bytes), 0)
}

// diskIO counts completed operations and their bytes. The kernel counts a request that only flushes
// the device's cache as a write.
type diskIO struct{ reads, writes, bytes float64 }

func (n diskIO) plus(weight float64, m diskIO) diskIO {
	return diskIO{n.reads + weight*m.reads, n.writes + weight*m.writes, n.bytes + weight*m.bytes}
}

func (d *loopDisk) counts() (n diskIO, err error) {
	text, err := os.ReadFile("/sys/dev/block/" + d.device + "/stat")
	if err != nil {
		return n, err
	}
	var skip, read, written float64 // see Documentation/block/stat.rst in Linux
	_, err = fmt.Sscan(string(text), &n.reads, &skip, &read, &skip, &n.writes, &skip, &written)
	n.bytes = 512 * (read + written)
	return n, err
}
