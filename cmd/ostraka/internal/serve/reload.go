//go:build linux || darwin

package serve

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

// follow calls reload for each signal until ctx is done. Closing a terminal also sends SIGHUP, so
// follow calls stop instead if the terminal is gone.
func follow(ctx context.Context, signals <-chan os.Signal, gone func() bool, reload, stop func(), log *slog.Logger) {
	for {
		select {
		case <-signals:
			if gone() {
				log.Info("stopping because the terminal was closed")
				stop()
				return
			}
			reload()
		case <-ctx.Done():
			return
		}
	}
}

// hangups redirects SIGHUP to a channel, so that it does not terminate the process.
func hangups() <-chan os.Signal {
	c := make(chan os.Signal, 1)
	signal.Notify(c, syscall.SIGHUP)
	return c
}

// terminalClosed returns a function that reports whether the terminal on stdin has since been
// closed.
func terminalClosed() func() bool {
	wasOpen := cli.InputIsTerminal()
	return func() bool { return wasOpen && !cli.InputIsTerminal() }
}
