//go:build linux

package main

import (
	"errors"
	"math/rand/v2"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

const (
	sectorSize = 4096
	// cacheSize is the size in bytes of a disk's write cache. A full cache is written to the
	// medium.
	cacheSize = 64 << 20
)

// volatileDisk is a disk with a volatile write cache, whose medium is an image file. It is not safe
// for concurrent use.
type volatileDisk struct {
	image  *os.File
	cache  []cachedWrite // the writes since the last flush, oldest first
	cached int           // bytes in cache
	off    bool

	// The next failingWrites writes at or after failingFrom fail, and so do the next failingFlushes flushes.
	failingWrites, failingFlushes int
	failingFrom                   int64
}

type cachedWrite struct {
	offset int64
	data   []byte
}

func (v *volatileDisk) read(p []byte, offset int64) error {
	if v.off {
		return unix.EIO
	}
	if _, err := v.image.ReadAt(p, offset); err != nil {
		return err
	}
	for _, w := range v.cache {
		from := max(offset, w.offset)
		to := min(offset+int64(len(p)), w.offset+int64(len(w.data)))
		if from < to {
			copy(p[from-offset:to-offset], w.data[from-w.offset:])
		}
	}
	return nil
}

func (v *volatileDisk) write(p []byte, offset int64) error {
	if v.off {
		return unix.EIO
	}
	if v.failingWrites > 0 && offset >= v.failingFrom {
		v.failingWrites--
		return unix.EIO
	}
	v.cache = append(v.cache, cachedWrite{offset, slices.Clone(p)})
	v.cached += len(p)
	if v.cached > cacheSize {
		return v.flush()
	}
	return nil
}

func (v *volatileDisk) flush() error {
	if v.off {
		return unix.EIO
	}
	if v.failingFlushes > 0 {
		v.failingFlushes--
		return unix.EIO
	}
	return v.emptyCache(func(w cachedWrite) error {
		_, err := v.image.WriteAt(w.data, w.offset)
		return err
	})
}

func (v *volatileDisk) emptyCache(store func(cachedWrite) error) (err error) {
	for _, w := range v.cache {
		err = errors.Join(err, store(w))
	}
	v.cache = nil
	v.cached = 0
	return err
}

// discard makes a range read as zeros. mkfs uses it.
func (v *volatileDisk) discard(offset, length int64) error {
	if err := v.flush(); err != nil {
		return err
	}
	return unix.Fallocate(int(v.image.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, offset, length)
}

// cut turns the power off. About keptPercent of the cached writes or their sectors reach the
// medium.
func (v *volatileDisk) cut(keptPercent int, rng *rand.Rand) error {
	v.off = true
	return v.emptyCache(func(w cachedWrite) error {
		step := len(w.data)
		if rng.IntN(2) == 0 {
			step = sectorSize
		}
		for at := 0; at < len(w.data); at += step {
			if rng.IntN(100) >= keptPercent {
				continue
			}
			if _, err := v.image.WriteAt(w.data[at:min(at+step, len(w.data))], w.offset+int64(at)); err != nil {
				return err
			}
		}
		return nil
	})
}
