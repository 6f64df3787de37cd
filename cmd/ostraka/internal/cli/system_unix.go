//go:build unix

package cli

import (
	"os"
)

// Environ returns the environment of the process.
func Environ() []string { return os.Environ() }

// enableEscapeSequences reports whether the terminal on stdout supports escape sequences.
func enableEscapeSequences() bool { return true }
