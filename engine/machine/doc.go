// Package machine inspects the machine that a server runs on: its mounts, its container, and its
// cgroup memory limit. It also maintains the marker files, outside the drives, that prevent an
// unmounted disk from being mistaken for an empty one and formatted.
package machine
