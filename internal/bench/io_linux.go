package bench

import (
	"fmt"
	"os"
	"strconv"
	"strings"
)

// storageBytes returns the number of bytes that a process has read from and written to storage
// (read_bytes and write_bytes in /proc/PID/io, see proc(5)), or zeros if that file is not readable.
func storageBytes(pid int) (read, written int64) {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	for line := range strings.Lines(string(text)) {
		switch name, value, _ := strings.Cut(strings.TrimSpace(line), ": "); name {
		case "read_bytes":
			read, _ = strconv.ParseInt(value, 10, 64)
		case "write_bytes":
			written, _ = strconv.ParseInt(value, 10, 64)
		}
	}
	return read, written
}
