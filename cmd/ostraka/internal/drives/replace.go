package drives

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/errs"
)

func replaceCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON, sure, wait, noWait bool
	var q adminapi.ReplaceRequest
	c := &cobra.Command{
		Use:   "replace PATH",
		Short: "Replace a failed drive and rebuild its data",
		Long: `Formats the empty directory PATH as a new drive and rebuilds the failed drive's data on it, while
the server keeps serving requests. PATH must be one of the drive paths that the server was started
with. Usually it is the failed drive's path, with a new disk mounted there. Existing files are
never overwritten: a directory that is not empty is rejected.

By default, the command replaces the drive that was at PATH. If no drive was there and exactly one
drive is offline, the command replaces that drive. In other cases, specify the drive's number with
--old.

In a cluster, you can send the command to any node or gateway. If several nodes use the same PATH
and each has an offline drive, select the node with --node or the drive with --old.

Warning: The old drive is retired permanently, and does not return to service. Keep its disk and
files until the rebuild has finished without lost objects, because it can supply missing shards.

Unless you pass --force, the command is rejected in these cases:

  - Some data would become unreadable or unwritable, or the server cannot rule that out.
  - The old drive is still online and may have data that other drives are missing.
  - PATH looks like a mount point whose disk is not mounted.

On a terminal, the command asks for confirmation and shows progress until the rebuild is
verified. The replacement continues if you interrupt the command, and resumes after a server
restart.`,
		Example: `  # The disk at /mnt/d3 failed, and a new one is mounted there.
  ostraka admin drive replace /mnt/d3

  # Replace drive 3 with the spare /mnt/d7, and wait for the rebuild in a script.
  ostraka admin drive replace /mnt/d7 --old 3 --wait

  # Only show the plan.
  ostraka admin drive replace /mnt/d3 --dry-run`,
		Args: cli.Exactly(1, "missing argument: path of the new, empty drive (see `ostraka admin drive list`)"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if wait && noWait {
				return errs.E("admin", errs.Invalid, "--wait and --no-wait cannot be combined")
			}
			var err error
			if q.Path, err = filepath.Abs(args[0]); err != nil {
				return errs.As("admin", errs.Invalid, err)
			}
			if !wait && !noWait && !asJSON && p.Terminal != nil {
				_, wait = p.Terminal()
			}
			return replaceDrive(cmd, p, e, q, asJSON, sure, wait)
		},
	}
	fs := c.Flags()
	fs.Uint16Var(&q.Old, "old", 0, "`NUMBER` of the drive to replace, if PATH does not identify it")
	fs.BoolVar(&q.Force, "force", false, "proceed even if data would be permanently lost or PATH appears to be unmounted")
	fs.BoolVar(&q.DryRun, "dry-run", false, "show the plan without changing anything")
	fs.BoolVarP(&sure, "yes", "y", false, "do not ask for confirmation")
	fs.BoolVar(&wait, "wait", false, "wait until the rebuild has finished (the default on a terminal)")
	fs.BoolVar(&noWait, "no-wait", false, "start the replacement and exit without waiting for the rebuild")
	return cli.JSONFlag(nodeFlag(c, &q.Node), &asJSON)
}

// replans limits how often the plan is recomputed after the drives changed state, for example
// because another rebuild is running.
const replans = 5

// replaceDrive shows the plan, asks for confirmation, starts the replacement and follows its
// progress.
func replaceDrive(cmd *cobra.Command, p cli.Process, e *cli.Endpoint, q adminapi.ReplaceRequest, asJSON, sure, wait bool) error {
	var err error
	for range replans {
		var again bool
		if again, err = replaceOnce(cmd, p, e, q, asJSON, sure, wait); !again {
			return err
		}
		if !asJSON {
			fmt.Fprintln(p.Stderr, "the drives have changed state since the plan was created; this is the new plan:")
		}
	}
	return err
}

// A command stops waiting for the safety check after maxStalledChecks consecutive responses with the
// same count, or after maxCheckRestarts restarts. Each response takes about a minute.
const (
	maxStalledChecks = 10
	maxCheckRestarts = 5
)

// checkProgress detects a safety check that will not finish. A server runs one check at a time, so two
// commands for different drives keep restarting each other's check.
type checkProgress struct {
	last     int64
	stalled  int
	restarts int
}

// record takes the count of a response. It returns an error if the check has stopped advancing.
func (c *checkProgress) record(checked int64) error {
	switch {
	case checked > c.last:
		c.stalled = 0
	case checked < c.last:
		c.restarts++
	default:
		c.stalled++
	}
	c.last = checked
	if c.stalled < maxStalledChecks && c.restarts < maxCheckRestarts {
		return nil
	}
	return errs.E("admin", errs.Precondition, "the safety check is not advancing; it may be reading a very large object, and it starts again "+
		"if a drive goes offline or returns, or if another drive is checked; replace one drive at a time, and repeat the command")
}

// replaceOnce runs one attempt of replaceDrive. again is true if the server rejected the plan as
// outdated.
func replaceOnce(cmd *cobra.Command, p cli.Process, e *cli.Endpoint, q adminapi.ReplaceRequest, asJSON, sure, wait bool) (again bool, err error) {
	ctx := cmd.Context()
	plan := q
	plan.DryRun = true
	var a adminapi.ReplaceAnswer
	raw, err := e.Send(ctx, cli.Request{Method: http.MethodPost, Path: "drives/replace", Body: plan}, &a)
	if err != nil {
		return false, err
	}
	if asJSON && q.DryRun {
		_, err = p.Stdout.Write(raw)
		return false, err
	}
	var progress checkProgress
	for a.Checked > 0 && !q.Force { // The server waits for the check before each response.
		if err := progress.record(a.Checked); err != nil {
			return false, err
		}
		fmt.Fprintf(p.Stderr, "verifying the records that await repair: %d so far\n", a.Checked)
		a = adminapi.ReplaceAnswer{}
		if raw, err = e.Send(ctx, cli.Request{Method: http.MethodPost, Path: "drives/replace", Body: plan}, &a); err != nil {
			return false, err
		}
	}
	if !asJSON {
		if err := printReplace(p.Stdout, &a); err != nil {
			return false, err
		}
	}
	if a.Refused != "" && !q.Force {
		return false, errs.E("admin", errs.Precondition,
			"rejected because "+a.Refused+"; mount missing disks, bring offline drives back, wait for healing, or use --force as a last resort")
	}
	if q.DryRun {
		return false, nil
	}
	if !a.Continued {
		if err := p.Ask(sure || asJSON); err != nil {
			return false, err
		}
		// Apply exactly the plan that was shown.
		q.Old = a.Old
		q.Plan = a.Plan
		a = adminapi.ReplaceAnswer{}
		if raw, err = e.Send(ctx, cli.Request{Method: http.MethodPost, Path: "drives/replace", Body: q}, &a); err != nil {
			return errs.Is(err, errs.Precondition), err
		}
	}
	if a.Replacement == nil {
		return false, errs.E("admin", errs.Internal, "the server's response does not identify the replacement")
	}
	if asJSON {
		if _, err := p.Stdout.Write(raw); err != nil {
			return false, err
		}
	} else if r := a.Replacement; r.Problem != "" {
		fmt.Fprintf(p.Stderr, "drive %d will replace drive %d, but the replacement is stalled: %s\n", r.New, r.Old, r.Problem)
	} else {
		fmt.Fprintf(p.Stdout, "drive %d is replacing drive %d\n", r.New, r.Old)
	}
	if !wait {
		if !asJSON {
			fmt.Fprintln(p.Stdout, "the rebuild continues on the server; follow it with: ostraka admin heal status --watch")
		}
		return false, nil
	}
	f := cli.NewFollower(p, e, asJSON)
	f.Node = a.NodeID
	return false, followReplacement(ctx, f, *a.Replacement)
}

func printReplace(w io.Writer, a *adminapi.ReplaceAnswer) error {
	t := cli.Table(w)
	if a.Continued {
		fmt.Fprintf(t, "the replacement of drive %d by drive %d at %s has been running since %s\n",
			a.Old, a.Replacement.New, a.Path, cli.Moment(&a.Replacement.Begun))
		fmt.Fprintf(t, "now\t%s\n", a.Before)
		return t.Flush()
	}
	where := ""
	if a.OldPath != "" {
		where = " at " + a.OldPath
	}
	if a.Node != "" {
		fmt.Fprintf(t, "node\t%s\n", a.Node)
	}
	oldState := a.OldState
	if old := (adminapi.DriveStatus{State: a.OldState}); !old.IsOnline() {
		oldState = "offline"
	}
	fmt.Fprintf(t, "retire\tdrive %d%s (%s), permanently; keep its disk until the rebuild has finished without lost objects\n", a.Old, where, oldState)
	fmt.Fprintf(t, "create\ta new drive in the empty directory %s\n", a.Path)
	fmt.Fprint(t, "rebuild\tthe data of drive ", a.Old, ", while the server continues to handle requests\n")
	fmt.Fprintf(t, "now\t%s\n", a.Before)
	fmt.Fprintf(t, "until rebuilt\t%s\n", a.After)
	for _, warning := range a.Warnings {
		fmt.Fprintf(t, "note\t%s\n", warning)
	}
	return t.Flush()
}

// followReplacement follows a drive replacement until the new drive is rebuilt and verified.
func followReplacement(ctx context.Context, f *cli.Follower, r adminapi.Replacement) error {
	var drives adminapi.DriveList
	var last *adminapi.Job
	var over time.Time
	err := f.Follow(ctx, healContinues, func(ctx context.Context) (bool, error) {
		drives = adminapi.DriveList{}
		if _, err := f.Endpoint.Send(ctx, cli.Request{Method: http.MethodGet, Path: "drives", Query: cli.NodeQuery(f.Node)}, &drives); err != nil {
			return false, err
		}
		var h adminapi.HealStatus
		if err := f.Poll(ctx, "heal", f.Node, &h); err != nil {
			return false, err
		}
		i := slices.IndexFunc(drives.Replacements, func(x adminapi.Replacement) bool { return x.ID == r.ID })
		for _, j := range h.Jobs {
			if j.Kind == "rebuild" && j.Drive == r.New {
				last = &j
				break
			}
		}
		switch {
		case i < 0:
		case drives.Replacements[i].Problem != "":
			f.Line("stalled: "+drives.Replacements[i].Problem, "problem")
		case last != nil:
			f.Job(last, 0)
		default:
			f.Line(fmt.Sprintf("drive %d: waiting for healing to start", r.New), "waiting")
		}
		if i < 0 && over.IsZero() {
			over = time.Now()
		}
		// Wait for the drives to catch up, so that the final report does not show a transient
		// state.
		return i < 0 && (drives.Redundancy.Behind == 0 || time.Since(over) > cli.Settled), nil
	})
	if err != nil {
		return err
	}
	left := last != nil && last.Bad > last.Repaired
	if !f.AsJSON {
		if last != nil {
			last.State = "done"
			fmt.Fprintln(f.Process.Stdout, cli.DescribeJob(last))
		}
		end := "rebuilt and verified"
		if left {
			end = "but some data could not be rebuilt"
		}
		if _, err = fmt.Fprintf(f.Process.Stdout, "drive %d has replaced drive %d, %s\n%s\n", r.New, r.Old, end, drives.Redundancy); err != nil {
			return err
		}
	}
	if left {
		return errs.E("admin", errs.Unavailable, fmt.Sprintf("%s items could not be repaired (%s); `ostraka admin heal status` lists the lost objects",
			humanize.Comma(last.Bad-last.Repaired), cmp.Or(last.LastError, "too few intact shards remain")))
	}
	return nil
}
