package recovery

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/errs"
)

func viewCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	var typed string
	c := &cobra.Command{
		Use: "view BUCKET --at TIME", Short: "Print the name of a read-only view of a bucket at an earlier time",
		Long: `Prints the bucket name under which any S3 client can read BUCKET as it was at TIME. The bucket must
have a strict undo window. A view stores nothing, so you do not have to create or remove it.

TIME can be a date ("2026-03-01"), a time of day ("14:30"), a date with a time, or a relative time
("2 hours ago"). This machine's time zone applies unless you add Z, UTC or an offset such as +02:00.

Only the name goes to standard output. If the bucket has no view at TIME, the command prints the
valid range and exits with code 3. Use credentials of the account that owns the bucket.`,
		Example: `  ostraka admin view backups --at "2 hours ago"
  aws s3 ls "s3://$(ostraka admin view backups --at "yesterday 18:00")/"`,
		Args: cli.Exactly(1, "missing argument: the name of the bucket"),
		RunE: func(cmd *cobra.Command, args []string) error {
			name, err := cli.ParseBucket(cmd, args[0])
			if err != nil {
				return err
			}
			if typed == "" {
				return errs.E("admin", errs.Invalid, `missing --at: specify a time such as "2026-03-01 14:30" or "2 hours ago"`)
			}
			at, err := cli.ParsePastTime(typed, time.Now())
			if err != nil {
				return err
			}

			query := url.Values{"bucket": {name}, "at": {at.UTC().Format(time.RFC3339)}}
			var v adminapi.BucketView
			printName := func(w io.Writer, v *adminapi.BucketView) error {
				if v.Name != "" {
					fmt.Fprintf(p.Stderr, "The view shows %s as of %s.\n", v.Bucket, cli.DescribePastTime(v.At, time.Now()))
					fmt.Fprintln(w, v.Name)
				}
				return nil
			}
			err = cli.ShowResult(cmd, p, e, cli.Request{Method: http.MethodGet, Path: "views", Query: query}, asJSON, printName, &v)
			if err != nil || v.Name != "" {
				return err
			}
			return errs.E("admin", errs.Precondition, fmt.Sprintf("%s has no view at %s. %s", name, v.At.Format(time.RFC3339), v.Reason))
		},
	}
	c.Flags().StringVar(&typed, "at", "", "`TIME` that the view shows, such as \"2026-03-01 14:30 UTC\", \"yesterday 18:00\" or \"2 hours ago\"")
	return cli.JSONFlag(c, &asJSON)
}
