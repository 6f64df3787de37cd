package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
)

// serverMemory is the memory of each server in a suite that limits it.
const serverMemory = 4 << 30

// memoryGroup is the directory of a control group (cgroup v1) that limits the memory of its processes,
// including the page cache that they fill. The empty name means no limit.
type memoryGroup string

var ownMemoryGroup = regexp.MustCompile(`(?m)^\d+:memory:(.*)$`)

// newMemoryGroup creates a group below that of this process, whose limits therefore continue to apply.
func newMemoryGroup() (memoryGroup, error) {
	groups, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	own := ownMemoryGroup.FindSubmatch(groups)
	if own == nil {
		return "", errors.New("the kernel has no memory controller of cgroup v1")
	}
	dir, err := os.MkdirTemp(filepath.Join("/sys/fs/cgroup/memory", string(own[1])), "ostraka-bench-")
	if err != nil {
		return "", err
	}
	if err := os.WriteFile(filepath.Join(dir, "memory.limit_in_bytes"), []byte(strconv.Itoa(serverMemory)), 0); err != nil {
		return "", errors.Join(err, os.Remove(dir))
	}
	return memoryGroup(dir), nil
}

// confine returns a command that joins the group before it runs cmd, so that a server can read its
// limit when it starts.
func (g memoryGroup) confine(cmd *exec.Cmd) *exec.Cmd {
	if g == "" {
		return cmd
	}
	script := []string{"-ec", `echo $$ >"$0/cgroup.procs"; exec "$@"`, string(g)}
	return exec.Command("sh", append(script, cmd.Args...)...)
}

// remove deletes the group, whose processes must have exited.
func (g memoryGroup) remove() error {
	if g == "" {
		return nil
	}
	return os.Remove(string(g))
}
