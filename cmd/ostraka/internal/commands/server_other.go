//go:build !linux && !darwin

package commands

import (
	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/errs"
)

// serverCommands returns placeholders that explain that the server does not run on this system.
func serverCommands(cli.Process) []*cobra.Command {
	var all []*cobra.Command
	for _, name := range []string{"server", "gateway", "node", "health", "move-metadata", "repair", "salvage", "export-backup"} {
		all = append(all, &cobra.Command{Use: name, Short: "Runs on Linux and macOS only", Hidden: true, DisableFlagParsing: true, RunE: func(*cobra.Command, []string) error {
			return errs.E(name, errs.Invalid, "the server runs only on Linux and macOS; this build provides client commands, such as: ostraka admin --endpoint URL info")
		}})
	}
	return all
}

// mcCommand returns the usual commands, because only the Linux container image has the link mc.
func mcCommand(p cli.Process) *cobra.Command { return Root(p) }
