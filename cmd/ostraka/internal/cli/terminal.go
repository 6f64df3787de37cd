package cli

import (
	"os"

	"golang.org/x/term"
)

// defaultWidth is the width of a terminal that reports none.
const defaultWidth = 80

// InputIsTerminal reports whether stdin is a terminal that is still open.
func InputIsTerminal() bool { return term.IsTerminal(int(os.Stdin.Fd())) }

// Terminal reports whether stdin and stdout are a terminal, and its width. The terminal must support
// escape sequences, which are needed to rewrite a line.
func Terminal() (width int, ok bool) {
	width, _, err := term.GetSize(int(os.Stdout.Fd()))
	if err != nil || !InputIsTerminal() || !enableEscapeSequences() {
		return 0, false
	}
	if width == 0 {
		return defaultWidth, true
	}
	return width, true
}
