//go:build linux || darwin

package commands

import (
	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/drives"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/recovery"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/serve"
)

// serverCommands returns the commands that run or probe a local server.
func serverCommands(p cli.Process) []*cobra.Command {
	return []*cobra.Command{
		serve.ServerCommand(p),
		serve.GatewayCommand(p),
		serve.NodeCommand(p),
		serve.HealthCommand(p),
		serve.UnitCommand(p),
		drives.CanRestartCommand(p),
		serve.RolloutCommand(p),
		drives.MoveMetadataCommand(p),
		recovery.RepairCommand(p),
		recovery.SalvageCommand(p),
		recovery.ExportBackupCommand(p),
	}
}

// mcCommand returns the commands of the program when it is started as mc.
func mcCommand(p cli.Process) *cobra.Command { return serve.MCCommand(p) }
