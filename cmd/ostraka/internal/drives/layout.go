package drives

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/errs"
)

func layoutCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	return cli.Group("layout", "Show and change the assignment of partitions to drives", layoutShowCommand(p, e), layoutPlanCommand(p, e), layoutApplyCommand(p, e),
		layoutRevertCommand(p, e), layoutHistoryCommand(p, e))
}

func layoutShowCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	return cli.WaitFlag(cli.JSONFlag(&cobra.Command{
		Use:   "show",
		Short: "Show each drive's share of the partitions, and rebalancing progress",
		Args:  cli.Exactly(0, "show takes no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.ShowWithAdvice(cmd, p, e, cli.Request{Method: http.MethodGet, Path: "layout"}, asJSON, printLayout)
		},
	}, &asJSON), p, e, "the running plan has finished", new(layoutGoal).wait)
}

func printLayout(w io.Writer, l *adminapi.LayoutReport) error {
	t := cli.Table(w)
	standalone := len(l.Drives) > 0 && !slices.ContainsFunc(l.Drives, func(d adminapi.LayoutDrive) bool { return d.Node != "" })
	fmt.Fprintf(t, "layout %d, profile %s, %d partitions\n\n", l.Number, l.Profile, l.Partitions)
	fmt.Fprint(t, "DRIVE\t"+domainColumns(standalone, "NODE", "ZONE")+"SIZE\tPARTITIONS\n")
	for _, d := range l.Drives {
		places := fmt.Sprint(d.Places)
		if d.GivenUp {
			places += ", force-removed"
		}
		fmt.Fprintf(t, "%d\t%s%s\t%s\n", d.Drive, domainColumns(standalone, d.Node, d.Zone), sizeOf(d.Capacity), places)
	}
	if l.Expects > 0 {
		fmt.Fprintf(t, "\nthe new cluster will create its first layout when it has %d nodes with drives\n", l.Expects)
	}
	if l.Narrow > 0 {
		fmt.Fprintf(t, "\n%d of %d partitions have not been widened to the erasure profile %s yet\n", l.Narrow, l.Partitions, l.Profile)
	}
	if x := l.Plan; x != nil {
		fmt.Fprintf(t, "\nplan %d for layout %d, started %s: %d of %d moves done, %d in progress, %d not started\n", x.ID, x.Layout, cli.Moment(&x.Begun), x.Done, x.Total, x.Moving, x.Planned)
		if len(x.Leaving) > 0 {
			fmt.Fprintf(t, "%s will leave the layout\n", adminapi.Numbered(x.Leaving))
		}
		if x.Problem != "" {
			fmt.Fprintf(t, "blocked: %s\n", x.Problem)
		}
	}
	return t.Flush()
}

func sizeOf(n uint64) string {
	if n == 0 {
		return "unknown"
	}
	return cli.BytesOf(int64(n))
}

func layoutHistoryCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	return cli.JSONFlag(&cobra.Command{
		Use:   "history",
		Short: "List completed rebalancing plans",
		Args:  cli.Exactly(0, "history takes no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodGet, Path: "layout"}, asJSON, func(w io.Writer, l *adminapi.LayoutReport) error {
				t := cli.Table(w)
				fmt.Fprint(t, "PLAN\tFOR LAYOUT\tSTARTED\tMOVES\n")
				for _, r := range l.History {
					how := fmt.Sprint(r.Done)
					if r.Reverted {
						how += ", then reverted"
					}
					fmt.Fprintf(t, "%d\t%d\t%s\t%s\n", r.ID, r.Layout, cli.Moment(&r.Begun), how)
				}
				return t.Flush()
			})
		},
	}, &asJSON)
}

// drains defines the flags that describe the requested plan.
func drains(c *cobra.Command, q *adminapi.PlanRequest) (drives *[]string) {
	c.Flags().StringVar(&q.Profile, "profile", "", "change to the erasure profile `K+M`, which must have more shards than the current profile")
	c.Flags().StringSliceVar(&q.DrainNodes, "drain-node", nil, "move all data off this `NODE` (name or ID); repeatable")
	return c.Flags().StringSlice("drain-drive", nil, "move all data off the drive with this `NUMBER`; repeatable")
}

func driveNumbersOf(list []string) (nums []uint16, err error) {
	for _, text := range list {
		n, err := strconv.ParseUint(text, 10, 16)
		if err != nil || n == 0 {
			return nil, errs.E("admin", errs.Invalid, fmt.Sprintf("invalid drive number %q (see `ostraka admin drive list`)", text))
		}
		nums = append(nums, uint16(n))
	}
	return nums, nil
}

func layoutPlanCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	var q adminapi.PlanRequest
	var drives *[]string
	c := &cobra.Command{
		Use:   "plan",
		Short: "Preview a rebalancing plan without changing anything",
		Long: `Objects are grouped into partitions, and the layout assigns each partition to a set of drives.
This command computes a new layout in which each drive's share is proportional to its size. Drives
that you drain get no partitions.

The output shows how much data would move, the resulting failure tolerance, and the reasons for
any imbalance. Nothing is changed. To start the plan, run "ostraka admin layout apply" with the
printed plan number and the same flags.

With --profile, the plan switches to an erasure profile with more shards. Each partition gets
one drive per shard, such as six drives for 4+2. Use --profile to add parity, or to spread
a single-node deployment over several nodes. You cannot return to a profile with fewer shards.
New writes use the new profile. Existing objects gain its parity only when they have been
re-encoded in the background (see "ostraka admin heal status").`,
		Example: `  ostraka admin layout plan
  ostraka admin layout plan --drain-node node5
  ostraka admin layout plan --profile 4+2`,
		Args: cli.Exactly(0, "plan takes no argument"),
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if q.DrainDrives, err = driveNumbersOf(*drives); err != nil {
				return err
			}
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "layout/plan", Body: q}, asJSON, func(w io.Writer, r *adminapi.PlanReport) error {
				return printPreview(w, r, q)
			})
		},
	}
	drives = drains(c, &q)
	return cli.JSONFlag(c, &asJSON)
}

// printPreview prints the plan that q has produced, and the command that starts it.
func printPreview(w io.Writer, r *adminapi.PlanReport, q adminapi.PlanRequest) error {
	if err := printPlan(w, r); err != nil {
		return err
	}
	_, err := fmt.Fprintf(w, "\nto start this plan: ostraka admin layout apply %s%s\n", cmp.Or(r.Number, fmt.Sprint(r.Layout)), planFlags(q))
	return err
}

// domainColumns returns the cells of a drive's node and zone. A standalone server has no such columns.
func domainColumns(standalone bool, node, zone string) string {
	if standalone {
		return ""
	}
	return node + "\t" + zone + "\t"
}

func printPlan(w io.Writer, r *adminapi.PlanReport) error {
	t := cli.Table(w)
	standalone := len(r.Drives) > 0 && !slices.ContainsFunc(r.Drives, func(d adminapi.DriveChange) bool { return d.Node != "" })
	fmt.Fprint(t, "DRIVE\t"+domainColumns(standalone, "NODE", "ZONE")+"SIZE\tPARTITIONS\tAFTER\tTO RECEIVE\tTO MOVE OFF\n")
	for _, d := range r.Drives {
		then := fmt.Sprint(d.After)
		if d.Leaving {
			then = "removed"
		}
		fmt.Fprintf(t, "%d\t%s%s\t%d\t%s\t%s\t%s\n", d.Drive, domainColumns(standalone, d.Node, d.Zone), sizeOf(d.Capacity), d.Before, then,
			cli.BytesOf(int64(d.BytesIn)), cli.BytesOf(int64(d.BytesOut)))
	}
	fmt.Fprintf(t, "\nmoves\t%d shard moves (theoretical minimum: %d), about %s\n", r.Moves, r.Least, cli.BytesOf(int64(r.Bytes)))
	if r.Warning != "" {
		fmt.Fprintf(t, "warning\t%s\n", r.Warning)
	}
	if r.Widened > 0 {
		fmt.Fprintf(t, "profile\t%d partitions will be widened to the erasure profile %s; their data is then re-encoded\n", r.Widened, r.Profile)
	}
	if r.RecodedBytes != nil {
		fmt.Fprintf(t, "re-encoding\tabout %s of existing objects, after the moves\n", cli.BytesOf(int64(*r.RecodedBytes)))
	}
	if r.ObjectBytesAfter > 0 {
		fmt.Fprintf(t, "capacity\t%s usable for objects (currently %s)\n", cli.BytesOf(int64(r.ObjectBytesAfter)), cli.BytesOf(int64(r.ObjectBytesBefore)))
	}
	if r.UsableAfter > 0 {
		fmt.Fprintf(t, "raw capacity\t%s including parity (currently %s); the placement constraints allow at most %s\n",
			cli.BytesOf(int64(r.UsableAfter)), cli.BytesOf(int64(r.UsableBefore)), cli.BytesOf(int64(r.Limit)))
	}
	if standalone {
		fmt.Fprintf(t, "failure tolerance\t%s (currently %s)\n", english.Plural(r.After.Drives, "drive", ""), english.Plural(r.Before.Drives, "drive", ""))
	} else {
		printDomainTolerance(t, r)
	}
	for _, why := range r.Reasons {
		fmt.Fprintf(t, "limitation\t%s\n", why)
	}
	for _, text := range r.Notes {
		fmt.Fprintf(t, "note\t%s\n", text)
	}
	for _, text := range r.Warnings {
		fmt.Fprintf(t, "\nWARNING: %s\n", text)
	}
	if r.ID != 0 {
		fmt.Fprintf(t, "\nplan %d is running; check its progress with: ostraka admin layout show\n", r.ID)
	}
	return t.Flush()
}

// printDomainTolerance prints the failures of drives, nodes and zones that a cluster survives after a plan.
func printDomainTolerance(t io.Writer, r *adminapi.PlanReport) {
	fmt.Fprintf(t, "failure tolerance\tdrives %d, nodes %d, zones %d (current layout: drives %d, nodes %d, zones %d)\n", r.After.Drives, r.After.Nodes, r.After.Zones,
		r.Before.Drives, r.Before.Nodes, r.Before.Zones)
	for _, d := range r.Domains {
		says := "all data remains readable and writable"
		if d.Unreadable > 0 {
			says = fmt.Sprintf("%d partitions become unreadable, %d unwritable", d.Unreadable, d.NoWrites)
		} else if d.NoWrites > 0 {
			says = fmt.Sprintf("all data remains readable, %d partitions become unwritable", d.NoWrites)
		}
		if d.Name == "zone " {
			d.Name = "the unnamed zone"
		}
		fmt.Fprintf(t, "if %s fails\t%s\n", d.Name, says)
	}
}

// planFlags returns the flags that request the same plan again.
func planFlags(q adminapi.PlanRequest) string {
	var b strings.Builder
	if q.Profile != "" {
		fmt.Fprintf(&b, " --profile %s", q.Profile)
	}
	for _, num := range q.DrainDrives {
		fmt.Fprintf(&b, " --drain-drive %d", num)
	}
	for _, name := range q.DrainNodes {
		fmt.Fprintf(&b, " --drain-node %s", name)
	}
	return b.String()
}

func layoutApplyCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	var q adminapi.ApplyRequest
	var goal layoutGoal
	var drives *[]string
	c := &cobra.Command{
		Use:   "apply NUMBER",
		Short: "Start a rebalancing plan",
		Long: `Starts the plan that "ostraka admin layout plan" printed with this NUMBER, such as 377-9f2c41d0.
Pass the same flags as you did to that command. If the layout has changed since you created the
plan, or if the flags describe a different plan, the command exits with code 3, and you must plan
again.

Data moves in the background while the server handles requests. The plan resumes after a restart.

NUMBER has two parts: the number of the current layout (377) and a checksum of the plan
(9f2c41d0). If you pass only the layout number, the command computes a plan from your flags and
starts it. That plan might differ from the one you previewed. If it spreads data without parity
over more drives, the command first warns on standard error, and asks for confirmation on a
terminal. With --json, the warning is only in the result.`,
		Example: `  ostraka admin layout apply 377-9f2c41d0 --wait
  ostraka admin layout apply 377-51b20c9e --profile 4+2`,
		Args: cli.Exactly(1, "missing argument: plan number (see `ostraka admin layout plan`)"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if q.Layout, err = strconv.ParseUint(args[0], 10, 64); err != nil {
				q.Number = args[0]
				q.Layout, err = adminapi.LayoutOf(q.Number)
			}
			if err != nil {
				return err
			}
			if q.Layout == 0 {
				return errs.E("admin", errs.Invalid, "invalid layout number 0; use the number that `ostraka admin layout plan` prints")
			}
			if q.DrainDrives, err = driveNumbersOf(*drives); err != nil {
				return err
			}
			if q.Number == "" && !asJSON {
				if err := confirmSpreading(cmd.Context(), p, e, q.PlanRequest); err != nil {
					return err
				}
			}
			var r adminapi.PlanReport
			err = cli.ShowResult(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "layout/apply", Body: q}, asJSON, printPlan, &r)
			goal.plan = r.ID
			return err
		},
	}
	drives = drains(c, &q.PlanRequest)
	return cli.WaitFlag(cli.JSONFlag(c, &asJSON), p, e, "the data has moved; re-encoding for --profile continues afterward", goal.wait)
}

// confirmSpreading warns before a plan that the user may not have seen spreads data without parity.
// It asks for confirmation only on a terminal, because existing scripts must keep working.
func confirmSpreading(ctx context.Context, p cli.Process, e *cli.Endpoint, q adminapi.PlanRequest) error {
	var r adminapi.PlanReport
	_, err := e.Send(ctx, cli.Request{Method: http.MethodPost, Path: "layout/plan", Body: q}, &r)
	if err != nil || !r.SpreadsWithoutParity { // Applying needs another permission, and reports its own errors.
		return nil
	}
	for _, text := range r.Warnings {
		fmt.Fprintf(p.Stderr, "WARNING: %s\n", text)
	}
	return p.Ask(false)
}

func layoutRevertCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	goal := layoutGoal{revert: true}
	return cli.WaitFlag(cli.JSONFlag(&cobra.Command{
		Use:   "revert PLAN",
		Short: "Cancel a plan's remaining moves",
		Long: `Cancels the moves that have not started, and any drains. Started moves finish, unless their
destination drive is full. Those return to their source drives. Moves whose partitions cannot
finish their switch to the new drives are canceled too. You can repeat the command if a drive
fills up later.`,
		Args: cli.Exactly(1, "missing argument: plan ID (see `ostraka admin layout show`)"),
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := strconv.ParseUint(args[0], 10, 64)
			if err != nil {
				return errs.E("admin", errs.Invalid, fmt.Sprintf("invalid plan ID %q", args[0]))
			}
			goal.plan = id
			var layout adminapi.LayoutReport
			err = cli.ShowResult(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "layout/revert", Body: adminapi.RevertRequest{Plan: id}}, asJSON, printLayout, &layout)
			if slices.ContainsFunc(layout.History, func(r adminapi.PlanRecord) bool { return r.ID == id && !r.Reverted }) {
				fmt.Fprintf(p.Stderr, "warning: plan %d had already finished, so nothing was reverted\n", id)
			}
			return err
		},
	}, &asJSON), p, e, "the moves in progress have finished", goal.wait)
}
