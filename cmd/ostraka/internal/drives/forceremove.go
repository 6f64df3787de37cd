package drives

import (
	"fmt"
	"io"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/upkeep/safety"
)

// abandon shows the consequences of force-removing drives, asks for confirmation, and removes them.
// With asJSON, it prints only the result. It stores the expected outcome in goal.
func abandon(cmd *cobra.Command, p cli.Process, e *cli.Endpoint, q adminapi.GiveUpRequest, asJSON, sure bool, goal *layoutGoal) error {
	if err := p.MayGoOn(sure, asJSON); err != nil {
		return err
	}
	q.DryRun = true
	var a adminapi.GiveUpAnswer
	post := func() (raw []byte, err error) {
		a = adminapi.GiveUpAnswer{}
		return e.Send(cmd.Context(), cli.Request{Method: http.MethodPost, Path: "drives/give-up", Body: q}, &a)
	}
	if _, err := post(); err != nil {
		return err
	}
	if !asJSON {
		if err := printForcedRemoval(p.Stdout, &a); err != nil {
			return err
		}
	}
	if a.Refused != "" && !q.AcceptLoss {
		return errs.E("admin", errs.Precondition, "rejected because "+a.Refused+"; bring offline drives back, or use --accept-loss as a last resort")
	}
	if err := p.Ask(sure); err != nil {
		return err
	}
	q.DryRun = false
	raw, err := post()
	if err != nil {
		return err
	}
	if goal.leaving = a.Drives; a.Plan != nil {
		goal.plan = a.Plan.ID
	}
	if asJSON {
		_, err = p.Stdout.Write(raw)
		return err
	}
	if a.Plan == nil {
		_, err = fmt.Fprintf(p.Stdout, "%s force-removed; %s\n", adminapi.AreGiven(a.Drives), a.Problem)
		return err
	}
	_, err = fmt.Fprintf(p.Stdout, "%s force-removed; plan %d is running; check its progress with: ostraka admin layout show\n", adminapi.AreGiven(a.Drives), a.Plan.ID)
	return err
}

func printForcedRemoval(w io.Writer, a *adminapi.GiveUpAnswer) error {
	if a.Plan != nil {
		if err := printPlan(w, a.Plan); err != nil {
			return err
		}
	}
	t := cli.Table(w)
	fmt.Fprintf(t, "\nWARNING: %s will be removed permanently and can never rejoin; continue only if the failure is permanent\n", adminapi.Numbered(a.Drives))
	for _, text := range a.Warnings {
		fmt.Fprintf(t, "WARNING: %s\n", text)
	}
	label := "DATA LOSS"
	if a.Safety == safety.Unknown.String() {
		label = "NOT VERIFIED"
	}
	for _, text := range a.Losses {
		fmt.Fprintf(t, "%s\t%s\n", label, text)
	}
	if a.Problem != "" {
		fmt.Fprintf(t, "pending\t%s\n", a.Problem)
	}
	return t.Flush()
}
