package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// traceSeeks calls f, and returns the number of seeks on each block device, by MAJOR:MINOR. On a
// loop device, the kernel splits a large read or write into requests of 1,280 KiB, which a hard disk
// would serve with one seek. traceSeeks mounts tracefs at dir while it runs.
func traceSeeks(dir string, f func() error) (_ map[string]float64, err error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	if _, err := output("mount", "-t", "tracefs", "tracefs", dir); err != nil {
		return nil, err
	}
	instance := filepath.Join(dir, "instances", fmt.Sprint("ostraka-bench-", os.Getpid()))
	defer func() {
		removed := os.Remove(instance)
		_, failed := output("umount", dir)
		err = errors.Join(err, removed, failed)
	}()
	set := func(name, value string) error { return os.WriteFile(filepath.Join(instance, name), []byte(value), 0) }
	if err := os.Mkdir(instance, 0o755); err != nil {
		return nil, err
	}
	const event = "events/block/block_rq_issue/"
	if err := errors.Join(set("buffer_size_kb", "32768"), set("trace_clock", "mono"), set(event+"enable", "1")); err != nil {
		return nil, err
	}
	if err := errors.Join(f(), set(event+"enable", "0")); err != nil {
		return nil, err
	}
	trace, err := os.ReadFile(filepath.Join(instance, "trace"))
	if err != nil {
		return nil, err
	}
	return countSeeks(string(trace))
}

// countSeeks counts the flushes in a trace, and the requests that do not continue the previous
// request in the same direction.
func countSeeks(trace string) (map[string]float64, error) {
	type position struct {
		sector int64
		read   bool
	}
	seeks := map[string]float64{}
	next := map[string]position{}
	for line := range strings.Lines(trace) {
		var kept, written int
		if n, _ := fmt.Sscanf(line, "# entries-in-buffer/entries-written: %d/%d", &kept, &written); n == 2 && kept != written {
			return nil, fmt.Errorf("the trace buffer kept only %d of %d requests", kept, written)
		}
		_, request, ok := strings.Cut(line, " block_rq_issue: ")
		if !ok {
			continue
		}
		var device, flags string
		var size, sector, sectors int64
		if _, err := fmt.Sscanf(request, "%s %s %d () %d + %d", &device, &flags, &size, &sector, &sectors); err != nil {
			return nil, fmt.Errorf("cannot parse the trace line %q: %w", line, err)
		}
		device = strings.Replace(device, ",", ":", 1)
		read := strings.HasPrefix(flags, "R")
		if sectors == 0 || next[device] != (position{sector, read}) {
			seeks[device]++
		}
		next[device] = position{sector + sectors, read}
		if sectors == 0 {
			next[device] = position{sector: -1} // The next request waits for the disk to turn.
		}
	}
	return seeks, nil
}
