package drives

import (
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

// discardTimeout is long, because the server reads every bad sector again.
const discardTimeout = 6 * time.Hour

func discardUnreadableCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON, sure bool
	var q adminapi.DiscardRequest
	c := &cobra.Command{
		Use:   "discard-unreadable DRIVE",
		Short: "Permanently delete a drive's unreadable shards of small objects",
		Long: `A drive keeps the shards of small objects that it cannot read, because the fault may pass. Until
they are gone, it cannot free the space of other deleted small objects. This command shows the
unreadable shards of DRIVE (a number or path), and asks for confirmation. It then reads them once
more, and deletes them if they are all still unreadable.

Warning: Objects that the other drives cannot repair are lost permanently, even if they are
locked. Their versions remain, and "ostraka admin lost list" lists them. Check the disk and its
cable first.`,
		Example: `  ostraka admin drive discard-unreadable 1 --dry-run
  ostraka admin drive discard-unreadable /mnt/d1`,
		Args: cli.Exactly(1, "missing argument: drive number or path (see `ostraka admin drive list`)"),
		RunE: func(cmd *cobra.Command, args []string) error {
			var err error
			if q.Drive, q.Path, err = named(args[0]); err != nil {
				return err
			}
			return discardUnreadable(cmd, p, e, q, asJSON, sure)
		},
	}
	c.Flags().BoolVar(&q.DryRun, "dry-run", false, "show the plan without changing anything")
	c.Flags().BoolVarP(&sure, "yes", "y", false, "do not ask for confirmation")
	return cli.JSONFlag(nodeFlag(c, &q.Node), &asJSON)
}

// discardUnreadable shows the plan, asks for confirmation, and applies exactly that plan.
func discardUnreadable(cmd *cobra.Command, p cli.Process, e *cli.Endpoint, q adminapi.DiscardRequest, asJSON, sure bool) error {
	dryRun := q
	dryRun.DryRun = true
	post := cli.Request{Method: http.MethodPost, Path: "drives/discard-unreadable", Body: dryRun}
	var plan adminapi.DiscardResult
	raw, err := e.Send(cmd.Context(), post, &plan)
	if err != nil {
		return err
	}
	isFinished := q.DryRun || plan.Shards == 0
	switch {
	case !asJSON:
		err = printDiscardPlan(p.Stdout, &plan)
	case isFinished:
		_, err = p.Stdout.Write(raw)
	}
	if err != nil || isFinished {
		return err
	}

	if err := p.MayGoOn(sure, asJSON); err != nil {
		return err
	}
	if err := p.Ask(sure); err != nil {
		return err
	}
	post.Body = adminapi.DiscardRequest{Drive: plan.Drive, Plan: plan.Plan}
	post.Timeout = discardTimeout
	return cli.Show(cmd, p, e, post, asJSON, printDiscarded)
}

func printDiscardPlan(w io.Writer, plan *adminapi.DiscardResult) error {
	if plan.Shards == 0 {
		_, err := fmt.Fprintf(w, "drive %d has found no unreadable shards of small objects since it was opened\n", plan.Drive)
		return err
	}
	t := cli.Table(w)
	fmt.Fprintf(t, "drive\t%d\n", plan.Drive)
	fmt.Fprintf(t, "shards to discard\t%d (%s)\n", plan.Shards, cli.BytesOf(plan.Bytes))
	fmt.Fprintf(t, "deleted data to free\tup to %s\n", cli.BytesOf(plan.UnfreedBytes))
	fmt.Fprintln(t, "warning\tobjects that the other drives cannot repair are lost permanently, even if they are locked")
	return t.Flush()
}

func printDiscarded(w io.Writer, result *adminapi.DiscardResult) error {
	_, err := fmt.Fprintf(w, "discarded the unreadable shards of drive %d; list the lost objects with: ostraka admin lost list\n", result.Drive)
	return err
}
