//go:build !portable

package vfsx

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestCachedReadsNeverAccessTheDisk(t *testing.T) {
	dir := t.TempDir()
	name := filepath.Join(dir, "shard")
	data := bytes.Repeat([]byte("0123456789abcdefg"), 40_000)
	calls := NewCalls(dir)
	files := NewFiles(calls.Wrap(vfs.Default), dir, true)
	w, err := files.Create(name, int64(len(data)))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.Write(data); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(w.SyncData(), w.Close()); err != nil {
		t.Fatal(err)
	}
	h, err := files.OpenHot(name)
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()

	got := make([]byte, len(data))
	if n, err := h.ReadAt(got, 0); err != nil || !bytes.Equal(got[:n], data) {
		t.Fatalf("filling the cache returned %d bytes and %v, want the file", n, err)
	}
	reads := &calls.counters[0][readCall].started
	if n := reads.Load(); n != 3 {
		t.Errorf("filling the cache took %d reads, want 3 of at most 256 KiB", n)
	}

	clear(got)
	if _, err := h.Cached().ReadAt(got[:Align], Align); err != nil {
		t.Skip("the kernel or the file system has no reads that avoid the disk")
	}
	if !bytes.Equal(got[:Align], data[Align:2*Align]) || reads.Load() != 3 {
		t.Error("a cached read returned other bytes, or counted as progress of the disk")
	}
	if _, err := h.Cached().ReadAt(got, 1); err == nil {
		t.Error("a cached read beyond the end of the file succeeded")
	}

	h.Evict(0, h.Size())
	kernel := h.cache.(*kernelCache)
	if kernel.isResident(0, int64(os.Getpagesize())) {
		t.Skip("the file system keeps its files in memory")
	}
	if _, err := h.Cached().ReadAt(got[:Align], 0); err == nil || kernel.isResident(0, int64(os.Getpagesize())) {
		t.Errorf("a read after an eviction returned %v, or started to fill the cache", err)
	}
}

func TestRecentlyCheckedPagesAreNotCheckedAgain(t *testing.T) {
	type byteRange struct{ start, end int64 }
	const cachedEnd = 100
	var c kernelCache
	for _, step := range []struct {
		name        string
		at          time.Duration
		read, check byteRange
	}{
		{"the first read", 0, byteRange{10, 50}, byteRange{10, 50}},
		{"the next read", residencyLifetime / 2, byteRange{20, 60}, byteRange{50, 60}},
		{"a read of checked bytes", residencyLifetime, byteRange{30, 60}, byteRange{}},
		{"a read after the first check has expired", residencyLifetime + 1, byteRange{30, 70}, byteRange{30, 70}},
		{"a miss", residencyLifetime + 1, byteRange{40, 110}, byteRange{70, 110}},
		{"the same miss", residencyLifetime + 1, byteRange{40, 110}, byteRange{70, 110}},
		{"a read after a gap", residencyLifetime + 1, byteRange{80, 90}, byteRange{80, 90}},
		{"an earlier read", residencyLifetime + 1, byteRange{0, 85}, byteRange{0, 85}},
	} {
		var checked byteRange
		got := c.wasResident(step.read.start, step.read.end, time.Unix(0, 0).Add(step.at), func(start, end int64) bool {
			checked = byteRange{start, end}
			return end <= cachedEnd
		})
		if want := step.read.end <= cachedEnd; got != want || checked != step.check {
			t.Errorf("%s: got %v after checking %v, want %v after checking %v", step.name, got, checked, want, step.check)
		}
	}
}

func TestOnlySomeKernelsAvoidIOWithoutCachestat(t *testing.T) {
	for release, want := range map[string]bool{"4.18.0-553.el8": false, "5.15.0-91-generic": true, "6.1.0": true, "6.12.5": false, "7.1": false, "": false} {
		if got := releaseAvoidsIO(release); got != want {
			t.Errorf("releaseAvoidsIO(%q) = %v, want %v", release, got, want)
		}
	}
}

func TestCachestatIsAvoidedUnderAnUnknownSystemdFilter(t *testing.T) {
	for _, c := range []struct {
		name       string
		isFiltered bool
		env        map[string]string
		want       bool
	}{
		{"a unit without a filter", false, map[string]string{"INVOCATION_ID": "1f"}, true},
		{"a container", true, nil, true},
		{"the packaged unit", true, map[string]string{"INVOCATION_ID": "1f", "CACHESTAT_ALLOWED": "1"}, true},
		{"another unit with a filter", true, map[string]string{"INVOCATION_ID": "1f"}, false},
	} {
		if got := survivesCachestat(c.isFiltered, func(name string) string { return c.env[name] }); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
