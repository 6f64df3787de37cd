//go:build !linux && !darwin

package serve

import (
	"io"

	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

// IsJournal returns false, because this platform has no journal.
func IsJournal(cli.Process, io.Writer) bool { return false }
