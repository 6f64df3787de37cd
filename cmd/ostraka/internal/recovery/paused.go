package recovery

import (
	"fmt"
	"io"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

func pausedCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	var q adminapi.ResumeRequest
	list := &cobra.Command{
		Use: "list", Short: "List paused buckets, with the reason", Args: cli.Exactly(0, "list takes no argument"), Example: "  ostraka admin paused list",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodGet, Path: "paused"}, asJSON, printPaused)
		},
	}
	resume := &cobra.Command{
		Use: "resume [BUCKET...]", Short: "Resume replication and lifecycle rules",
		Long: `Resumes replication and lifecycle rules in buckets that a recovery or a migration from MinIO has
paused, and lists the buckets that are still paused. Changes that clients made during the pause are
then replicated.

Check the rules first, and copy back any objects that only a replica still has. If a restore has
made a bucket private, also check its policy and the account's users, and pass --open. If you have
restored a backup as a rehearsal, do not resume, because that overwrites the real replicas and sends
events to the real notification targets.`,
		Example: "  ostraka admin paused resume photos\n  ostraka admin paused resume --all --open",
		Args: func(cmd *cobra.Command, args []string) error {
			if q.All {
				return cli.Exactly(0, "--all takes no bucket names")(cmd, args)
			}
			return cli.Exactly(max(len(args), 1), "missing argument: bucket name, or --all")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			q.Buckets = args
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "paused/resume", Body: q}, asJSON, printPaused)
		},
	}
	resume.Flags().BoolVar(&q.All, "all", false, "resume all paused buckets")
	resume.Flags().BoolVar(&q.Open, "open", false, "put the access settings of private buckets into effect")
	return cli.Group("paused", "List and resume buckets that a recovery or a migration has paused", cli.JSONFlag(list, &asJSON), cli.JSONFlag(resume, &asJSON))
}

func printPaused(w io.Writer, list *adminapi.PausedBuckets) error {
	if len(list.Buckets) == 0 {
		_, err := fmt.Fprintln(w, "no bucket is paused")
		return err
	}
	t := cli.Table(w)
	fmt.Fprintln(t, "BUCKET\tACCESS\tREASON")
	for _, b := range list.Buckets {
		access := "unchanged"
		if b.Private {
			access = "private"
		}
		fmt.Fprintf(t, "%s\t%s\t%s\n", b.Bucket, access, b.Reason)
	}
	return t.Flush()
}
