//go:build !linux || portable

package vfsx

import "errors"

// Outside Linux, Pebble's Preallocate succeeds without reserving space.
const osPreallocates = false

// Direct I/O is used on Linux only; elsewhere the probe fails and files are buffered.
func probeDirect(string) bool { return false }

func createDirect(string, int64) (Writer, error) { return nil, errors.ErrUnsupported }

func openDirect(string) (Reader, error) { return nil, errors.ErrUnsupported }

func syncDir(string) error { return errors.ErrUnsupported }
