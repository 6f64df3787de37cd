package monitor

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/errs"
)

// alertTestTimeout allows for a diagnosis, and for four nodes that each wait for a hung service.
const alertTestTimeout = 3 * time.Minute

func alertsCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	status := &cobra.Command{
		Use:     "status",
		Short:   "Show the alert targets and their last deliveries",
		Args:    cli.Exactly(0, "status takes no argument"),
		Example: "  ostraka admin alerts status",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodGet, Path: "alerts"}, asJSON, printAlertStatus)
		},
	}
	test := &cobra.Command{
		Use:   "test",
		Short: "Send a test message to every alert target",
		Long: `Makes the server send a real message to each of its alert targets, and a heartbeat unless a
problem has stopped it. The exit code is 1 if a target fails. The doctor then reports that target
until a message reaches it.

The targets are settings of the server, such as --alert-url-file. No admin command can change them.
See docs/operations/alerts.md.`,
		Args:    cli.Exactly(0, "test takes no argument"),
		Example: "  ostraka admin alerts test",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var results adminapi.AlertTestResults
			r := cli.Request{Method: http.MethodPost, Path: "alerts/test", Timeout: alertTestTimeout}
			if err := cli.ShowResult(cmd, p, e, r, asJSON, printAlertTest, &results); err != nil {
				return err
			}
			if slices.ContainsFunc(results.Targets, func(t adminapi.AlertTestResult) bool { return t.Result == adminapi.AlertFailed }) {
				return errs.E("alerts", errs.Unavailable, "the test did not reach every target")
			}
			return nil
		},
	}
	return cli.Group("alerts", "Show and test the alerts and the heartbeat", cli.JSONFlag(status, &asJSON), cli.JSONFlag(test, &asJSON))
}

func printAlertStatus(w io.Writer, status *adminapi.AlertStatus) error {
	if len(status.Targets) == 0 {
		_, err := fmt.Fprintln(w, "no alerts are configured: start the server with OSTRAKA_ALERT_URL or --alert-url-file")
		return err
	}
	t := cli.Table(w)
	fmt.Fprintln(t, "TARGET\tLAST DELIVERED\tLAST TESTED\tERROR")
	for _, target := range status.Targets {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\n", target.Name, cli.Moment(target.LastDelivered), cli.Moment(target.LastTested), target.Error)
	}
	return t.Flush()
}

func printAlertTest(w io.Writer, results *adminapi.AlertTestResults) error {
	t := cli.Table(w)
	fmt.Fprintln(t, "TARGET\tRESULT")
	for _, target := range results.Targets {
		text := target.Result
		switch target.Result {
		case adminapi.AlertFailed:
			text += ": " + target.Error
		case adminapi.AlertRelayed:
			text = "delivered by another node; from this one, " + target.Error
		case adminapi.AlertSkipped:
			text += ", because of an error or an undelivered warning, which may have only just ended"
		}
		fmt.Fprintf(t, "%s\t%s\n", target.Name, text)
	}
	return t.Flush()
}
