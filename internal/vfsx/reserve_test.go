//go:build unix

package vfsx

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A drive stops counting a shard against its free space once the file reports a reservation.
func TestReservedMatchesTheAllocatedBlocks(t *testing.T) {
	const size = 1 << 20
	for name, fsys := range map[string]vfs.FS{"plain": vfs.Default, "wrapped": Insist(vfs.Default), "tracked": NewOpened(vfs.Default)} {
		for _, direct := range []bool{false, true} {
			dir := t.TempDir()
			path := filepath.Join(dir, "shard")
			w, err := NewFiles(fsys, dir, direct).Create(path, size)
			if err != nil {
				t.Fatal(err)
			}
			info, err := os.Stat(path)
			if err := errors.Join(err, w.Close()); err != nil {
				t.Fatal(err)
			}
			if allocated := 512 * info.Sys().(*syscall.Stat_t).Blocks; w.Reserved() != (allocated >= size) {
				t.Errorf("%s, direct %v: Reserved() = %v with %d of %d bytes allocated", name, direct, w.Reserved(), allocated, size)
			}
		}
	}
}
