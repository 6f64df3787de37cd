package machine

import (
	"fmt"
	"os"
	"strings"
)

// PhysicalMemory returns the machine's memory in bytes, or 0 if it is unknown.
func PhysicalMemory() int64 {
	raw, _ := os.ReadFile("/proc/meminfo") // empty if unknown
	_, total, _ := strings.Cut(string(raw), "MemTotal:")
	var kib int64
	_, _ = fmt.Sscan(total, &kib) // A failure leaves 0.
	return kib << 10
}
