package drives

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
)

func addDriveCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	var q adminapi.AddDriveRequest
	c := &cobra.Command{
		Use:   "add PATH",
		Short: "Add an empty directory as a new drive",
		Long: `Formats the empty directory PATH as a new drive. PATH must be one of the drive paths that the
server was started with. If several nodes of a cluster use the same PATH, select one with --node;
the default is the node at --endpoint.

The drive stores data only after you apply a plan. The command prints the recommended plan, with
its usable capacity, its failure tolerance and the data that it moves. If the erasure profile has
no parity, that plan adds parity. To add several drives, add them all before you apply a plan.
For other plans, see "ostraka admin layout plan".

If one of the server's drives is offline, PATH might be empty only because that drive's disk is
not mounted. The command then fails unless you pass --force. So does a standalone server if PATH,
unlike its drives, seems to have no disk mounted. To replace a failed drive, use
"ostraka admin drive replace".`,
		Example: `  ostraka admin drive add /mnt/d2
  ostraka admin drive add /mnt/d5 --node node3`,
		Args: cli.Exactly(1, "missing argument: path of the new, empty drive (see `ostraka admin drive list`)"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if q.Path, err = filepath.Abs(args[0]); err != nil {
				return errs.As("admin", errs.Invalid, err)
			}
			err = cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "drives/add", Body: q}, asJSON, printAddedDrive)
			if err != nil || asJSON {
				return err
			}

			// The drive has been added, so the command succeeds even if no plan is available.
			if err := printRecommendedPlan(cmd.Context(), p.Stdout, e); err != nil {
				fmt.Fprintf(p.Stdout, "cannot show a plan now: %s\nto move data to the drive later, run: ostraka admin layout plan\n", adminapi.Explain(err))
			}
			return printUnusedPaths(cmd.Context(), p.Stdout, e)
		},
	}
	c.Flags().BoolVar(&q.Force, "force", false, "proceed even if PATH might be the mount point of a disk that is not mounted")
	return cli.JSONFlag(nodeFlag(c, &q.Node), &asJSON)
}

func printAddedDrive(w io.Writer, a *adminapi.AddDriveAnswer) error {
	_, err := fmt.Fprintf(w, "%s is now drive %d; it stores no data until you start a plan\n", a.Path, a.Drive)
	return err
}

// printRecommendedPlan previews the plan that the server recommends.
func printRecommendedPlan(ctx context.Context, w io.Writer, e *cli.Endpoint) error {
	var layout adminapi.LayoutReport
	if _, err := e.Send(ctx, cli.Request{Method: http.MethodGet, Path: "layout"}, &layout); err != nil {
		return err
	}
	if layout.Plan != nil {
		return errs.E("admin", errs.Precondition, fmt.Sprintf("plan %d is still running", layout.Plan.ID))
	}
	q := adminapi.PlanRequest{Profile: layout.RecommendedProfile}
	var plan adminapi.PlanReport
	if _, err := e.Send(ctx, cli.Request{Method: http.MethodPost, Path: "layout/plan", Body: q}, &plan); err != nil {
		return err
	}

	if q.Profile == "" {
		fmt.Fprintf(w, "\nrecommended plan: rebalance, and keep the erasure profile %s\n\n", layout.Profile)
	} else {
		fmt.Fprintf(w, "\nrecommended plan: add parity by widening the erasure profile from %s to %s\n\n", layout.Profile, q.Profile)
	}
	return printPreview(w, &plan, q)
}

// printUnusedPaths lists the paths that could still be added. It prints nothing if the doctor is unavailable.
func printUnusedPaths(ctx context.Context, w io.Writer, e *cli.Endpoint) error {
	var d doctor.Diagnosis
	if _, err := e.Send(ctx, cli.Request{Method: http.MethodGet, Path: "doctor", Timeout: cli.AdviceTimeout}, &d); err != nil {
		return nil
	}
	unused := slices.DeleteFunc(d.Findings, func(f doctor.Finding) bool { return f.Code != doctor.PathUnused })
	if len(unused) == 0 {
		return nil
	}
	fmt.Fprint(w, "\nif you want to use further paths, add them before you start a plan:")
	return cli.PrintFindings(w, unused)
}
