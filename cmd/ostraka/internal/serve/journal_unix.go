//go:build linux || darwin

package serve

import (
	"fmt"
	"io"
	"os"
	"syscall"

	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

// IsJournal reports whether systemd has connected a standard stream of p to the journal. A process
// can inherit JOURNAL_STREAM with redirected streams, so the variable must match the stream's device
// and inode; see systemd.exec(5).
func IsJournal(p cli.Process, stream io.Writer) bool {
	file, ok := cli.Unescaped(stream).(*os.File)
	if !ok {
		return false
	}
	info, err := file.Stat()
	if err != nil {
		return false
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && p.Getenv("JOURNAL_STREAM") == fmt.Sprintf("%d:%d", stat.Dev, stat.Ino)
}
