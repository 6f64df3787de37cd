//go:build linux || darwin

package drives

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/engine/metadirs"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
)

// MoveMetadataCommand returns `ostraka move-metadata`.
func MoveMetadataCommand(p cli.Process) *cobra.Command {
	var m metadirs.MoveRequest
	c := &cobra.Command{
		Use:   "move-metadata --metadata-dir DIRECTORY [flags] DRIVE...",
		Short: "Move the metadata of a stopped server's drives to SSDs, or back",
		Long: `Moves the metadata database of each DRIVE into a metadata directory, usually on an SSD. Stop the
server first, and run the command as the server's user. Drives are assigned to the directories
round-robin, so list both in the same order as in the server's configuration. Afterwards, start
the server with the same --metadata-dir.

If a metadata disk fails, all drives that store their metadata on it fail too. The command is
rejected if the failure of one metadata disk would cause data loss. To proceed anyway, pass
--accept-metadata-risk.

The command is safe to interrupt, even by a power failure. Run it again to finish the move and to
remove leftover copies of the metadata. See docs/operations/metadata-on-ssds.md.`,
		Example: `  # Twelve hard disks share three SSDs.
  sudo -u ostraka ostraka move-metadata --metadata-dir '/mnt/ssd{1...3}' '/mnt/d{01...12}'

  # Move the metadata back to the hard disks.
  sudo -u ostraka ostraka move-metadata --back --metadata-dir '/mnt/ssd{1...3}' '/mnt/d{01...12}'`,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if len(args) == 0 || len(m.MetadataDirs) == 0 {
				return errs.E("move-metadata", errs.Invalid, "specify the drives and --metadata-dir; see ostraka move-metadata --help")
			}
			if m.Drives, err = config.ExpandAll(args); err != nil {
				return err
			}
			if m.MetadataDirs, err = config.ExpandMetadataDirs(m.MetadataDirs, m.Drives); err != nil {
				return err
			}
			m.Report = func(drive, outcome string) { fmt.Fprintf(p.Stdout, "%s: %s\n", drive, outcome) }
			return metadirs.Move(cmd.Context(), m)
		},
	}
	fs := c.Flags()
	fs.StringSliceVar(&m.MetadataDirs, "metadata-dir", nil, "metadata `DIRECTORY`; repeatable, and accepts ranges such as /mnt/ssd{1...3}")
	fs.BoolVar(&m.Back, "back", false, "move the metadata from the --metadata-dir directories back to the drives")
	fs.BoolVar(&m.AcceptRisk, "accept-metadata-risk", false,
		"proceed even if the failure of one metadata disk would cause data loss, or if a directory looks unmounted")
	c.MarkFlagsMutuallyExclusive("back", "accept-metadata-risk")
	return c
}
