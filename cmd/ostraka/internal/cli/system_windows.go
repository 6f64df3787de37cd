package cli

import (
	"os"
	"strings"

	"golang.org/x/sys/windows"
)

// Environ returns the environment with uppercase names, because Windows ignores their case.
func Environ() []string {
	all := os.Environ()
	for i, v := range all {
		if name, value, ok := strings.Cut(v, "="); ok {
			all[i] = strings.ToUpper(name) + "=" + value
		}
	}
	return all
}

// enableEscapeSequences turns on escape sequences in the console on stdout, and reports whether it
// supports them.
func enableEscapeSequences() bool {
	out := windows.Handle(os.Stdout.Fd())
	var mode uint32
	if err := windows.GetConsoleMode(out, &mode); err != nil {
		return false
	}
	return windows.SetConsoleMode(out, mode|windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING) == nil
}
