package drives

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/errs"
)

func driveCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	return cli.Group("drive", "List, add, replace, quarantine and drain drives", driveListCommand(p, e), replaceCommand(p, e),
		quarantineCommand(p, e), waitToCatchUp(releaseCommand(p, e), p, e), waitToCatchUp(reopenCommand(p, e), p, e),
		cli.AlwaysWaits(attachCommand(p, e)), addDriveCommand(p, e), drainDriveCommand(p, e), releaseDatabasesCommand(p, e), discardUnreadableCommand(p, e))
}

// named parses a drive argument, which is either a number or a path. It makes a path absolute. A
// directory with a numeric name must be written as ./7.
func named(arg string) (num uint16, path string, err error) {
	if n, err := strconv.ParseUint(arg, 10, 16); err == nil && n > 0 {
		return uint16(n), "", nil
	}
	if arg == "" {
		return 0, "", errs.E("admin", errs.Invalid, "missing argument: drive number or path (see `ostraka admin drive list`)")
	}
	path, err = filepath.Abs(arg)
	return 0, path, errs.As("admin", errs.Invalid, err)
}

// nodeFlag adds --node to a command that takes a drive's path.
func nodeFlag(c *cobra.Command, to *string) *cobra.Command {
	c.Flags().StringVar(to, "node", "", "`NAME` of the drive's node, if several nodes have a drive at the same path")
	return c
}

func quarantineCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON, sure bool
	var q adminapi.DriveRequest
	c := &cobra.Command{
		Use:   "quarantine DRIVE",
		Short: "Take a drive out of service until it is released or replaced",
		Long: `Takes DRIVE (a number or path) out of service. Use this command for an unreliable drive, or before
you pull its disk. The quarantine persists across restarts. The drive's data is kept, and after
you run "ostraka admin drive release", healing copies the changes that the drive missed.

Unless you pass --force, the command is rejected if data would become unreadable or unwritable,
or if the drive may have data that other drives are missing.`,
		Example: `  ostraka admin drive quarantine 3 --reason 'SMART: reallocated sectors'
  ostraka admin drive quarantine /mnt/d3 --yes`,
		Args: cli.Exactly(1, "missing argument: drive number or path (see `ostraka admin drive list`)"),
		RunE: func(cmd *cobra.Command, args []string) error {
			var err error
			if q.Drive, q.Path, err = named(args[0]); err != nil {
				return err
			}
			plan := q
			plan.DryRun = true
			var a adminapi.DriveAnswer
			raw, err := e.Send(cmd.Context(), cli.Request{Method: http.MethodPost, Path: "drives/quarantine", Body: plan}, &a)
			if err != nil {
				return err
			}
			if !asJSON {
				t := cli.Table(p.Stdout)
				fmt.Fprintf(t, "quarantine\tdrive %d %s, until it is released\nnow\t%s\nafterward\t%s\n", a.Drive, a.Path, a.Before, a.After)
				if err := t.Flush(); err != nil {
					return err
				}
			}
			if a.Refused != "" && !q.Force {
				return errs.E("admin", errs.Precondition, "rejected because "+a.Refused+"; wait for healing, bring offline drives back, or use --force")
			}
			if !q.DryRun {
				if err := p.Ask(sure || asJSON); err != nil {
					return err
				}
				a = adminapi.DriveAnswer{}
				if raw, err = e.Send(cmd.Context(), cli.Request{Method: http.MethodPost, Path: "drives/quarantine", Body: q}, &a); err != nil {
					return err
				}
			}
			switch {
			case asJSON:
				_, err = p.Stdout.Write(raw)
			case !q.DryRun:
				_, err = fmt.Fprintf(p.Stdout, "drive %d is quarantined; return it to service with: ostraka admin drive release %d\n", a.Drive, a.Drive)
			}
			return err
		},
	}
	fs := c.Flags()
	fs.StringVar(&q.Reason, "reason", "", "`TEXT` to show as the reason in the drive list")
	fs.BoolVar(&q.Force, "force", false, "proceed even if data would become unavailable")
	fs.BoolVar(&q.DryRun, "dry-run", false, "show the effect without changing anything")
	fs.BoolVarP(&sure, "yes", "y", false, "do not ask for confirmation")
	return cli.JSONFlag(nodeFlag(c, &q.Node), &asJSON)
}

func releaseCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	var node string
	return cli.JSONFlag(nodeFlag(&cobra.Command{
		Use:   "release DRIVE",
		Short: "Return a quarantined drive to service",
		Long: `Returns DRIVE (a number or path) to service after a quarantine. Healing then brings it up to date.
If the drive is online and the doctor reports WRITES_LOST for it, this acknowledges the loss. The
server then deletes the shards that have no record, so salvage them first if you need them.

A server whose drives are all quarantined cannot start. In that case, run this command on its
machine with the drive's path, and then start the server.`,
		Example: "  ostraka admin drive release 3",
		Args:    cli.Exactly(1, "missing argument: drive number or path (see `ostraka admin drive list`)"),
		RunE: func(cmd *cobra.Command, args []string) error {
			num, path, err := named(args[0])
			if err != nil {
				return err
			}
			body := adminapi.DriveRequest{Drive: num, Path: path, Node: node}
			err = cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "drives/release", Body: body}, asJSON, printReturned)
			if noServer := e.Usable() != nil || errors.Is(err, syscall.ECONNREFUSED); noServer && path != "" && node == "" {
				return releaseStoppedDrive(p, path, asJSON, err)
			}
			return err
		},
	}, &node), &asJSON)
}

func reopenCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	var node string
	return cli.JSONFlag(nodeFlag(&cobra.Command{
		Use:   "reopen DRIVE",
		Short: "Retry a failed drive now, and clear its recorded failures",
		Long: `The server takes a drive out of service if a write or sync fails, and reopens it after a delay
of up to five minutes. This command reopens DRIVE (a number or path) immediately. It also clears
the drive's recorded failures, so run it after you have fixed their cause.`,
		Example: "  ostraka admin drive reopen /mnt/d3",
		Args:    cli.Exactly(1, "missing argument: drive number or path (see `ostraka admin drive list`)"),
		RunE: func(cmd *cobra.Command, args []string) error {
			num, path, err := named(args[0])
			if err != nil {
				return err
			}
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "drives/reopen", Body: adminapi.ReopenRequest{Drive: num, Path: path, Node: node}}, asJSON, printReturned)
		},
	}, &node), &asJSON)
}

// waitToCatchUp adds --wait to a command that returns a drive to service.
func waitToCatchUp(c *cobra.Command, p cli.Process, e *cli.Endpoint) *cobra.Command {
	return cli.WaitFlag(c, p, e, "healing has brought the drive up to date", func(ctx context.Context, f *cli.Follower) error {
		f.CatchUp = true
		return followHealing(ctx, f, nil)
	})
}

func printReturned(w io.Writer, a *adminapi.DriveAnswer) error {
	_, err := fmt.Fprintf(w, "drive %d at %s is back in service; healing will bring it up to date\n%s\n", a.Drive, a.Path, a.After)
	return err
}
