//go:build linux

package main

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// This file serves a volatileDisk as a FUSE file system whose root is a regular file. A loop device
// on that file passes each flush on as an fsync. The structures are those of linux/fuse.h, 7.31.
//
// The outer process is the server, and the inner one mounts and uses the disks. A process that did
// both could not be killed while it waits for its own reply.

// These are FUSE operations.
const (
	fuseForget      = 2
	fuseGetattr     = 3
	fuseOpen        = 14
	fuseRead        = 15
	fuseWrite       = 16
	fuseStatfs      = 17
	fuseRelease     = 18
	fuseFsync       = 20
	fuseSetxattr    = 21
	fuseFlush       = 25
	fuseInit        = 26
	fuseInterrupt   = 36
	fuseBatchForget = 42
	fuseFallocate   = 43
)

const (
	fuseInHeader  = 40 // bytes before the arguments of a request
	fuseOutHeader = 16
	fuseWriteIn   = 40 // bytes before the data of a write
	fuseMaxWrite  = 1 << 20

	fuseBigWrites = 1 << 5
	fuseMaxPages  = 1 << 22
	fuseDirectIO  = 1 // An open file bypasses the page cache.

	// powerAttribute is the extended attribute that switches a disk. Its value is "on",
	// "off KEPT-PERCENT SEED", or "fail WRITES FLUSHES FROM-OFFSET".
	powerAttribute = "user.power"
)

var native = binary.NativeEndian

// diskServer answers the requests for one disk.
type diskServer struct {
	device *os.File // a descriptor of /dev/fuse
	disk   volatileDisk
	size   int64
	reply  []byte
}

// newDiskServer creates a sparse image. The disk is usable once device is mounted; see mountDisk.
func newDiskServer(image string, size int64) (*diskServer, error) {
	// os.OpenFile would register the device with the poller, which fails before it is mounted.
	fd, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("it needs FUSE: open /dev/fuse: %w", err)
	}
	f, err := os.Create(image)
	if err != nil {
		return nil, err
	}
	s := &diskServer{
		device: os.NewFile(uintptr(fd), "/dev/fuse"),
		disk:   volatileDisk{image: f},
		size:   size,
		reply:  make([]byte, fuseOutHeader+fuseMaxWrite),
	}
	return s, f.Truncate(size)
}

// mountDisk mounts the disk that is served through the descriptor fd over its image. It closes fd,
// so that the disk fails if its server exits.
func mountDisk(fd int, image string) error {
	options := fmt.Sprintf("fd=%d,rootmode=%o,user_id=0,group_id=0", fd, unix.S_IFREG)
	if err := errors.Join(unix.Mount("powercut", image, "fuse", 0, options), unix.Close(fd)); err != nil {
		return fmt.Errorf("mount a FUSE file system: %w", err)
	}
	return nil
}

// serve answers requests until the disk is unmounted.
func (s *diskServer) serve() {
	request := make([]byte, fuseMaxWrite+sectorSize)
	fd := int(s.device.Fd())
	for {
		n, err := unix.Read(fd, request)
		switch {
		case errors.Is(err, unix.EPERM): // The disk is not mounted yet.
			time.Sleep(10 * time.Millisecond)
			continue
		case errors.Is(err, unix.EINTR) || errors.Is(err, unix.ENOENT):
			continue
		case err != nil:
			return
		}
		op := native.Uint32(request[4:])
		if op == fuseForget || op == fuseBatchForget || op == fuseInterrupt {
			continue // These have no reply.
		}

		reply, err := s.handle(op, request[fuseInHeader:n], s.reply[:fuseOutHeader])
		var errno unix.Errno
		if err != nil {
			reply = s.reply[:fuseOutHeader]
			if !errors.As(err, &errno) {
				errno = unix.EIO
			}
		}
		native.PutUint32(reply, uint32(len(reply)))
		native.PutUint32(reply[4:], uint32(-int32(errno)))
		copy(reply[8:], request[8:16]) // the ID of the request
		_, _ = unix.Write(fd, reply)   // It fails only if the request was aborted.
	}
}

// handle runs an operation with the arguments in, and appends its result to out.
func (s *diskServer) handle(op uint32, in, out []byte) ([]byte, error) {
	switch op {
	case fuseInit:
		out = appendUint32s(out, 7, 31, 0, fuseBigWrites|fuseMaxPages, 0, fuseMaxWrite, 1)
		out = native.AppendUint16(out, uint16(fuseMaxWrite/os.Getpagesize()))
		return append(out, make([]byte, 34)...), nil
	case fuseGetattr:
		const validSeconds = 3600
		out = appendUint64s(out, validSeconds, 0, 1, uint64(s.size), uint64(s.size/512), 0, 0, 0)
		return appendUint32s(out, 0, 0, 0, unix.S_IFREG|0o600, 1, 0, 0, 0, sectorSize, 0), nil
	case fuseStatfs:
		out = appendUint64s(out, 0, 0, 0, 0, 0)
		return appendUint32s(out, sectorSize, 255, sectorSize, 0, 0, 0, 0, 0, 0, 0), nil
	case fuseOpen:
		return appendUint32s(out, 0, 0, fuseDirectIO, 0), nil
	case fuseFlush, fuseRelease: // A descriptor was closed.
		return out, nil
	case fuseRead:
		out = out[:len(out)+int(native.Uint32(in[16:]))]
		return out, s.disk.read(out[fuseOutHeader:], int64(native.Uint64(in[8:])))
	case fuseWrite:
		data := in[fuseWriteIn:]
		return appendUint32s(out, uint32(len(data)), 0), s.disk.write(data, int64(native.Uint64(in[8:])))
	case fuseFsync:
		return out, s.disk.flush()
	case fuseFallocate:
		return out, s.disk.discard(int64(native.Uint64(in[8:])), int64(native.Uint64(in[16:])))
	case fuseSetxattr:
		_, value, _ := bytes.Cut(in[8:], []byte{0})
		return out, s.switchPower(string(value))
	}
	return out, unix.ENOSYS
}

// switchPower applies a value of powerAttribute.
func (s *diskServer) switchPower(value string) error {
	if value == "on" {
		s.disk.off = false
		return nil
	}
	if counts, ok := strings.CutPrefix(value, "fail "); ok {
		_, err := fmt.Sscan(counts, &s.disk.failingWrites, &s.disk.failingFlushes, &s.disk.failingFrom)
		return err
	}
	var keptPercent int
	var seed uint64
	if _, err := fmt.Sscanf(value, "off %d %d", &keptPercent, &seed); err != nil {
		return unix.EINVAL
	}
	return s.disk.cut(keptPercent, rand.New(rand.NewPCG(seed, 1)))
}

func appendUint32s(b []byte, values ...uint32) []byte {
	for _, v := range values {
		b = native.AppendUint32(b, v)
	}
	return b
}

func appendUint64s(b []byte, values ...uint64) []byte {
	for _, v := range values {
		b = native.AppendUint64(b, v)
	}
	return b
}
