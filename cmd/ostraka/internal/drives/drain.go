package drives

import (
	"fmt"
	"io"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/errs"
)

// drain shows a plan that empties some drives, asks for confirmation, and starts the plan. With
// asJSON, it prints only the started plan. It stores the expected outcome in goal.
func drain(cmd *cobra.Command, p cli.Process, e *cli.Endpoint, q adminapi.PlanRequest, asJSON, sure bool, goal *layoutGoal) error {
	if err := p.MayGoOn(sure, asJSON); err != nil {
		return err
	}
	var r adminapi.PlanReport
	if _, err := e.Send(cmd.Context(), cli.Request{Method: http.MethodPost, Path: "layout/plan", Body: q}, &r); err != nil {
		return err
	}
	if !asJSON {
		if err := printPlan(p.Stdout, &r); err != nil {
			return err
		}
	}
	if err := p.Ask(sure); err != nil {
		return err
	}
	var begun adminapi.PlanReport
	apply := adminapi.ApplyRequest{Layout: r.Layout, Number: r.Number, PlanRequest: q}
	raw, err := e.Send(cmd.Context(), cli.Request{Method: http.MethodPost, Path: "layout/apply", Body: apply}, &begun)
	if err != nil {
		return err
	}
	*goal = layoutGoal{plan: begun.ID, leaving: begun.Leaving}
	if asJSON {
		_, err = p.Stdout.Write(raw)
		return err
	}
	_, err = fmt.Fprintf(p.Stdout, "plan %d is running; check its progress with: ostraka admin layout show\n", begun.ID)
	return err
}

// deadFlags defines the flags that force-remove drives instead of draining them.
func deadFlags(c *cobra.Command, dead, accept *bool) {
	c.Flags().BoolVar(dead, "dead", false, "force-remove permanently failed drives, and rebuild their data from the other drives")
	c.Flags().BoolVar(accept, "accept-loss", false, "with --dead: proceed even if the listed data would be lost")
}

// checkDead rejects --accept-loss without --dead.
func checkDead(dead, accept bool) error {
	if accept && !dead {
		return errs.E("admin", errs.Invalid, "--accept-loss requires --dead")
	}
	return nil
}

const longDead = `

With --dead, the drives are force-removed without being read. Their partitions are assigned to
other drives, and their data is rebuilt from the remaining shards. The command is rejected while
the drives are online. If there is any risk of data loss, the command lists the affected data and
requires --accept-loss.

Warning: --dead retires the drives permanently. If they come back, the cluster rejects them.`

func drainDriveCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON, sure, dead, accept bool
	var goal layoutGoal
	c := &cobra.Command{
		Use:   "drain NUMBER...",
		Short: "Move all data off drives and remove them from the layout",
		Long: `Moves all data off the online drives with the given numbers, then removes them from the layout.
For a failed drive, you usually want "ostraka admin drive replace" instead.` + longDead,
		Example: `  ostraka admin drive drain 7 8
  ostraka admin drive drain 9 --dead`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return errs.E("admin", errs.Invalid, "missing argument: drive numbers (see `ostraka admin drive list`)")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			nums, err := driveNumbersOf(args)
			if err != nil {
				return err
			}
			if err := checkDead(dead, accept); err != nil {
				return err
			}
			if dead {
				return abandon(cmd, p, e, adminapi.GiveUpRequest{Drives: nums, AcceptLoss: accept}, asJSON, sure, &goal)
			}
			return drain(cmd, p, e, adminapi.PlanRequest{DrainDrives: nums}, asJSON, sure, &goal)
		},
	}
	deadFlags(c, &dead, &accept)
	c.Flags().BoolVarP(&sure, "yes", "y", false, "do not ask for confirmation; required with --json and outside a terminal")
	return cli.WaitFlag(cli.JSONFlag(c, &asJSON), p, e, "the drives have left the layout", goal.wait)
}

func drainNodeCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON, sure, dead, accept bool
	var goal layoutGoal
	c := &cobra.Command{
		Use:   "drain NODE",
		Short: "Move all data off a node and remove its drives from the layout",
		Long: `Moves all data off the drives of NODE (a name or ID), then removes the drives from the layout.
When the plan has finished (see --wait), stop the node and run "ostraka admin node remove".` + longDead,
		Example: `  ostraka admin node drain node5 --wait
  ostraka admin node drain node5 --dead`,
		Args: cli.Exactly(1, "missing argument: node name or ID (see `ostraka admin node list`)"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkDead(dead, accept); err != nil {
				return err
			}
			if dead {
				return abandon(cmd, p, e, adminapi.GiveUpRequest{Nodes: args, AcceptLoss: accept}, asJSON, sure, &goal)
			}
			return drain(cmd, p, e, adminapi.PlanRequest{DrainNodes: args}, asJSON, sure, &goal)
		},
	}
	deadFlags(c, &dead, &accept)
	c.Flags().BoolVarP(&sure, "yes", "y", false, "do not ask for confirmation; required with --json and outside a terminal")
	return cli.WaitFlag(cli.JSONFlag(c, &asJSON), p, e, "the drives have left the layout", goal.wait)
}

func removeNodeCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	return cli.JSONFlag(&cobra.Command{
		Use:   "remove NODE",
		Short: "Permanently remove a drained, stopped node from the cluster",
		Args:  cli.Exactly(1, "missing argument: node name or ID (see `ostraka admin node list`)"),
		RunE: func(cmd *cobra.Command, args []string) error {
			request := cli.Request{Method: http.MethodPost, Path: "nodes/remove", Body: adminapi.NodeRequest{Node: args[0]}}
			return cli.Show(cmd, p, e, request, asJSON, printNodes)
		},
	}, &asJSON)
}

func zoneCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	return cli.JSONFlag(&cobra.Command{
		Use:   "zone NODE ZONE",
		Short: "Assign a node to a zone (failure domain)",
		Long: `Assigns NODE (a name or ID) and its drives to ZONE, a failure domain such as a rack. This
assignment overrides the node's --zone setting from now on.

No data moves automatically. To preview a rebalance for the new zones, run
"ostraka admin layout plan". The plan tries to spread each object's shards so that the object
survives the loss of any one zone. With the erasure profile 4+2, for example, that means at most
two shards per zone.`,
		Example: `  ostraka admin node zone node5 rack2`,
		Args:    cli.Exactly(2, "expected two arguments: node name or ID (see `ostraka admin node list`), and zone"),
		RunE: func(cmd *cobra.Command, args []string) error {
			r := cli.Request{Method: http.MethodPost, Path: "nodes/zone", Body: adminapi.ZoneRequest{Node: args[0], Zone: args[1]}}
			return cli.Show(cmd, p, e, r, asJSON, func(w io.Writer, l *adminapi.NodeList) error {
				if err := printNodes(w, l); err != nil {
					return err
				}
				_, err := fmt.Fprint(w, "\nno data was moved; to rebalance for the new zones, run: ostraka admin layout plan\n")
				return err
			})
		},
	}, &asJSON)
}
