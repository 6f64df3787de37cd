package machine

import "golang.org/x/sys/unix"

// PhysicalMemory returns the machine's memory in bytes, or 0 if it is unknown.
func PhysicalMemory() int64 {
	n, _ := unix.SysctlUint64("hw.memsize") // 0 after an error
	return int64(n)
}
