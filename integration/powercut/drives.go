//go:build linux

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// FS_IOC_SHUTDOWN of linux/fs.h, _IOR('X', 125, __u32), and its mode that drops the journal's
// running transaction: EXT4_GOING_FLAGS_NOLOGFLUSH of fs/ext4/ext4.h.
const (
	fsIocShutdown   = 0x8004587d
	goingNoLogFlush = 2
)

// unmountTimeout is how long a file system may stay busy after the server was killed, or after a
// running server should have released it.
const unmountTimeout = 30 * time.Second

// firstExtraFile is the descriptor of the first element of exec.Cmd.ExtraFiles in the child.
const firstExtraFile = 3

// drive is one ext4 file system on a volatileDisk, behind a loop device.
type drive struct {
	image string
	point string   // mount point
	loop  *os.File // detaches the device when closed, unless it is mounted
	up    bool     // true while mounted
}

func mountPoint(dir string, i int) string { return filepath.Join(dir, "d"+strconv.Itoa(i+1)) }
func imagePath(dir string, i int) string  { return mountPoint(dir, i) + ".img" }

// newDrive creates the loop device for a disk that the outer process serves. Call format to create
// the file system.
func newDrive(dir string, i int) (*drive, error) {
	d := &drive{image: imagePath(dir, i), point: mountPoint(dir, i)}
	if err := mountDisk(firstExtraFile+i, d.image); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(d.image, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if err := os.Mkdir(d.point, 0o755); err != nil {
		return nil, err
	}
	d.loop, err = attach(f, d.image)
	return d, err
}

// attach attaches the file to a free loop device. It retries if another process takes the device
// first.
func attach(f *os.File, name string) (*os.File, error) {
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer control.Close()
	for try := 0; ; try++ {
		n, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return nil, fmt.Errorf("find a free loop device: %w", err)
		}
		path := "/dev/loop" + strconv.Itoa(n)
		if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) {
			if err := unix.Mknod(path, unix.S_IFBLK|0o600, int(unix.Mkdev(7, uint32(n)))); err != nil {
				return nil, fmt.Errorf("mknod %s: %w", path, err)
			}
		}
		loop, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil {
			return nil, err
		}
		c := unix.LoopConfig{Fd: uint32(f.Fd()), Size: sectorSize}
		c.Info.Flags = unix.LO_FLAGS_AUTOCLEAR
		copy(c.Info.File_name[:len(c.Info.File_name)-1], name)
		err = unix.IoctlLoopConfigure(int(loop.Fd()), &c)
		if err == nil {
			return loop, nil
		}
		loop.Close()
		if !errors.Is(err, unix.EBUSY) || try == 20 {
			return nil, fmt.Errorf("attach %s: %w", path, err)
		}
	}
}

// format creates an empty file system, with lazy initialization disabled, and with its journal and
// inode tables at the start of the disk.
func (d *drive) format(ctx context.Context) error {
	cmd := exec.CommandContext(ctx, "mkfs.ext4", "-q", "-F", "-b", "4096", "-J", "size=16", "-i", "32768", "-m", "0",
		"-E", "lazy_itable_init=0,lazy_journal_init=0,packed_meta_blocks=1", d.loop.Name())
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("mkfs.ext4: %w: %s", err, bytes.TrimSpace(out))
	}
	return nil
}

// mount mounts the file system, which replays its journal.
func (d *drive) mount() error {
	if err := unix.Mount(d.loop.Name(), d.point, "ext4", unix.MS_NOATIME, "errors=remount-ro"); err != nil {
		return fmt.Errorf("mount %s: %w", d.image, err)
	}
	d.up = true
	return nil
}

// powerLoss specifies which of the unflushed writes of a disk survive a cut.
type powerLoss struct {
	keptPercent int
	seed        uint64
}

func randomLoss(rng *rand.Rand) powerLoss {
	shares := []int{0, 0, 50, 50, 90, 100}
	return powerLoss{keptPercent: shares[rng.IntN(len(shares))], seed: rng.Uint64()}
}

// cut turns the disk's power off until the drive is unmounted.
func (d *drive) cut(loss powerLoss) error {
	return d.setPower(fmt.Sprintf("off %d %d", loss.keptPercent, loss.seed))
}

func (d *drive) setPower(value string) error {
	if err := unix.Setxattr(d.image, powerAttribute, []byte(value), 0); err != nil {
		return fmt.Errorf("switch the power of %s: %w", d.image, err)
	}
	return nil
}

// shutDown makes every operation on the file system fail, also those that its cache could serve.
func (d *drive) shutDown() error {
	point, err := os.Open(d.point)
	if err != nil {
		return err
	}
	defer point.Close()
	mode := uint32(goingNoLogFlush)
	_, _, no := unix.Syscall(unix.SYS_IOCTL, point.Fd(), fsIocShutdown, uintptr(unsafe.Pointer(&mode)))
	if no != 0 {
		return fmt.Errorf("FS_IOC_SHUTDOWN of %s: %w", d.point, no)
	}
	return nil
}

// injectError injects a file system error, which makes the kernel remount it read-only.
func (d *drive) injectError() error {
	return os.WriteFile(filepath.Join("/sys/fs/ext4", filepath.Base(d.loop.Name()), "trigger_fs_error"), []byte("power\n"), 0)
}

// String returns the mount point and its free space.
func (d *drive) String() string {
	var st unix.Statfs_t
	if !d.up || unix.Statfs(d.point, &st) != nil {
		return d.point + " is not mounted"
	}
	return fmt.Sprintf("%s has %d of %d MiB free", d.point, int64(st.Bavail)*st.Bsize>>20, int64(st.Blocks)*st.Bsize>>20)
}

// unmount unmounts the file system as soon as it is not busy, drops the kernel's cache of the
// device, and restores the disk's power.
func (d *drive) unmount() error {
	if !d.up {
		return nil
	}
	deadline := time.Now().Add(unmountTimeout)
	for {
		err := unix.Unmount(d.point, 0)
		if err == nil {
			break
		}
		if !errors.Is(err, unix.EBUSY) || time.Now().After(deadline) {
			return fmt.Errorf("unmount %s: %w", d.point, err)
		}
		time.Sleep(5 * time.Millisecond)
	}
	d.up = false
	if err := unix.IoctlSetInt(int(d.loop.Fd()), unix.BLKFLSBUF, 0); err != nil {
		return fmt.Errorf("BLKFLSBUF of %s: %w", d.loop.Name(), err)
	}
	return d.setPower("on")
}

// release frees all resources of the drive except its image file. A busy mount is detached, and
// disappears when its last user exits.
func (d *drive) release() error {
	var list []error
	if err := d.unmount(); err != nil {
		list = append(list, err, unix.Unmount(d.point, unix.MNT_DETACH))
	}
	if d.loop != nil {
		list = append(list, d.loop.Close())
		d.loop = nil
	}
	return errors.Join(list...)
}

// method checks that a cut loses a completed write that was not flushed, and retains a flushed one.
// The drive must be freshly formatted and mounted.
func (d *drive) method() error {
	name := filepath.Join(d.point, "witness")
	if err := overwriteUnflushed(name); err != nil {
		return err
	}
	if err := errors.Join(d.cut(powerLoss{}), d.unmount(), d.mount()); err != nil {
		return err
	}
	switch b, err := os.ReadFile(name); {
	case err != nil || len(b) != sectorSize:
		return fmt.Errorf("a synced file is incomplete after the cut: %d bytes, %v", len(b), err)
	case !bytes.HasPrefix(b, []byte(flushedText)):
		return errors.New("an unflushed write survived the cut, so the test cannot detect data loss")
	}
	return nil
}

const flushedText = "flushed"

// overwriteUnflushed durably creates a file that starts with flushedText. It then overwrites the
// text with direct I/O, which reaches the disk's cache.
func overwriteUnflushed(name string) error {
	aligned, err := unix.Mmap(-1, 0, sectorSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(name, os.O_CREATE|os.O_WRONLY|unix.O_DIRECT, 0o600)
	if err != nil {
		return errors.Join(err, unix.Munmap(aligned))
	}
	copy(aligned, flushedText)
	_, err = f.WriteAt(aligned, 0)
	err = errors.Join(err, unix.Syncfs(int(f.Fd())), f.Sync())
	clear(aligned)
	_, overwriteErr := f.WriteAt(aligned, 0)
	return errors.Join(err, overwriteErr, f.Close(), unix.Munmap(aligned))
}
