package monitor

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

func historyCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	return cli.JSONFlag(&cobra.Command{
		Use:     "history",
		Aliases: []string{"findings"},
		Short:   "Show past problems, such as a drive that was offline overnight",
		Long: `Lists the doctor's findings with the times at which they appeared and ended, newest first. The list
has the current problems and up to 200 past ones, with one line for each occurrence. A problem is
recorded once it has lasted for three minutes in total, also if no alerts are configured.

For advice on the current problems, run "ostraka doctor".`,
		Example: "  ostraka admin history",
		Args:    cli.Exactly(0, "history takes no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodGet, Path: "findings/history"}, asJSON, printFindingHistory)
		},
	}, &asJSON)
}

func printFindingHistory(w io.Writer, history *adminapi.FindingHistory) error {
	if len(history.Findings) == 0 {
		_, err := fmt.Fprintln(w, "no problems are recorded; a problem is recorded once it has lasted for three minutes")
		return err
	}
	slices.SortStableFunc(history.Findings, func(a, b adminapi.FindingRecord) int { return b.Appeared.Compare(a.Appeared) })
	t := cli.Table(w)
	fmt.Fprintln(t, "APPEARED\tENDED\tDURATION\tSEVERITY\tCODE\tSUMMARY")
	for _, f := range history.Findings {
		ended := "ongoing"
		lasted := "-"
		end := cmp.Or(f.Cleared, f.AbsentSince)
		switch {
		case f.Event != "": // A past change has no duration.
			ended = "-"
		case end != nil:
			ended = cli.Moment(end)
			lasted = cli.Duration(end.Sub(f.Appeared))
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\n", cli.Moment(&f.Appeared), ended, lasted, f.Severity, f.Code, f.Summary)
	}
	return t.Flush()
}
