// Package accounts implements the admin commands for accounts, access keys, encryption keys, quotas
// and rate limits, and those that apply and export a declared state.
package accounts

import (
	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

// AdminCommands returns the section "Accounts, keys and limits" of `ostraka admin`.
func AdminCommands(p cli.Process, e *cli.Endpoint) []*cobra.Command {
	return []*cobra.Command{
		accountCommand(p, e),
		appKeyCommand(p, e),
		accessKeyCommand(p, e),
		keysCommand(p, e),
		applyCommand(p, e),
		exportCommand(p, e),
		quotaCommand(p, e),
		rateLimitCommand(p, e),
	}
}
