package replication

import (
	"fmt"
	"io"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

func importAcknowledgeCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	var q adminapi.ImportAcknowledgeRequest
	c := &cobra.Command{
		Use:   "acknowledge [BUCKET...]",
		Short: "Accept that an import or a conversion has not kept some rules",
		Long: `If an import or a conversion cannot keep a lifecycle, notification or replication rule of a bucket,
"ostraka doctor" reports PROTECTION_NOT_CONVERTED. Run this command once you have replaced these
rules, or have decided that you do not need them. It lists them a last time, and ends the finding.`,
		Example: "  ostraka admin import acknowledge photos\n  ostraka admin import acknowledge --all",
		Args: func(cmd *cobra.Command, args []string) error {
			if q.All {
				return cli.Exactly(0, "--all takes no bucket names")(cmd, args)
			}
			return cli.Exactly(max(len(args), 1), "missing argument: bucket name, or --all")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			q.Buckets = args
			request := cli.Request{Method: http.MethodPost, Path: "imports/acknowledge", Body: q}
			return cli.Show(cmd, p, e, request, asJSON, printAcknowledged)
		},
	}
	c.Flags().BoolVar(&q.All, "all", false, "acknowledge the missing rules of all buckets")
	return cli.JSONFlag(c, &asJSON)
}

func printAcknowledged(w io.Writer, list *adminapi.UnconvertedList) error {
	if len(list.Buckets) == 0 {
		_, err := fmt.Fprintln(w, "there is nothing to acknowledge")
		return err
	}
	for _, b := range list.Buckets {
		for _, text := range b.Protections {
			if _, err := fmt.Fprintf(w, "%s: acknowledged: %s\n", b.Bucket, text); err != nil {
				return err
			}
		}
	}
	return nil
}
