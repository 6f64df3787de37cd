//go:build linux || darwin

package recovery

import (
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/drives"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/recovery/repair"
)

// RepairCommand returns `ostraka repair`.
func RepairCommand(p cli.Process) *cobra.Command {
	r := repair.Request{Dial: p.DialNode}
	var sure, release bool
	c := &cobra.Command{
		Use:   "repair [flags] DRIVE...",
		Short: "Replace the damaged metadata databases of a stopped server or cluster",
		Long: `Gives each damaged DRIVE a new metadata database with everything that is still readable on any
of the drives. Use it if "ostraka doctor" advises it, for example with a single drive. With enough
other drives, the running server rebuilds a damaged database automatically.

Stop the server first, run the command as the server's user, and pass all of its drives. In a cluster,
stop all nodes, and mount the drives of all nodes on one machine.

The command first prints what might be lost. If you confirm, it records that as an accepted loss. It
keeps the old databases until you release them. They contain deleted objects and revoked keys.

The command is safe to interrupt, even by a power failure. Run it again to finish the repair. See
docs/operations/database-damage.md.`,
		Example: `  sudo -u ostraka ostraka repair /srv/ostraka`,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if len(args) == 0 {
				return errs.E("repair", errs.Invalid, "specify the server's drives; see ostraka repair --help")
			}
			if r.Drives, err = config.ExpandAll(args); err != nil {
				return err
			}
			if r.MetadataDirs, err = config.ExpandMetadataDirs(r.MetadataDirs, r.Drives); err != nil {
				return err
			}
			r.Confirm = func(plan []string) error {
				for _, line := range plan {
					fmt.Fprintln(p.Stdout, line)
				}
				if err := p.MayGoOn(sure, false); err != nil {
					return err
				}
				return p.Ask(sure)
			}
			if release {
				return releaseStoppedDatabases(p, r)
			}
			if r.WrappingKeys, err = config.ReadWrappingKeys(p.Environ, os.ReadFile); err != nil {
				return err
			}
			result, err := repair.Databases(cmd.Context(), r)
			if err == nil {
				printRepair(p.Stdout, result)
			}
			return err
		},
	}
	fs := c.Flags()
	fs.StringSliceVar(&r.MetadataDirs, "metadata-dir", nil, "metadata `DIRECTORY` of the server; repeatable, and accepts ranges such as /mnt/ssd{1...3}")
	fs.StringVar(&r.MasterKeyFile, "master-key-file", "", "`FILE` with the master keys, if they are not stored on the drives")
	fs.BoolVar(&r.AcceptUpgradeRisks, "accept-upgrade-risks", false, acceptRisksUsage)
	fs.BoolVarP(&sure, "yes", "y", false, "accept the plan without a prompt")
	fs.BoolVar(&release, "release-databases", false, "repair nothing, but delete the old databases of earlier repairs and rebuilds")
	c.MarkFlagsMutuallyExclusive("release-databases", "master-key-file")
	c.MarkFlagsMutuallyExclusive("release-databases", "accept-upgrade-risks")
	return c
}

func releaseStoppedDatabases(p cli.Process, r repair.Request) error {
	confirm := r.Confirm
	r.Confirm = func(plan []string) error { return confirm(append(plan, drives.ReleaseDatabasesWarning)) }
	n, err := repair.ReleaseOldDatabases(r)
	if err == nil || n > 0 {
		fmt.Fprintf(p.Stdout, "deleted the old databases of %d of %d drives\n", n, len(r.Drives))
	}
	return err
}

func printRepair(w io.Writer, r *repair.Result) {
	for _, reason := range r.Skipped {
		fmt.Fprintln(w, "skipped", reason)
	}
	if len(r.Drives) == 0 {
		fmt.Fprintln(w, "no drive that could be read has damaged records, so nothing was changed")
		return
	}
	fmt.Fprintf(w, "repaired %s; start the server, or all nodes\n", adminapi.Numbered(r.Drives))
	if r.Inconsistent > 0 {
		fmt.Fprintf(w, "the versions of %d keys were only partly readable\n", r.Inconsistent)
	}
	if r.Loss != 0 {
		fmt.Fprintf(w, "recorded the loss %d; `ostraka admin lost list` shows the affected objects, and `ostraka doctor` the next steps\n", r.Loss)
	}
}
