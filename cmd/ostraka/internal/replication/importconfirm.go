package replication

import (
	"context"
	"fmt"
	"io"
	"net/http"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

func importConfirmCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON, sure bool
	c := &cobra.Command{
		Use:   "confirm-deletions REMOTE BUCKET",
		Short: "Let an import delete the copies that the remote no longer lists",
		Args:  cli.Exactly(2, "expected two arguments: remote name and bucket name"),
		Long: `If the remote no longer lists more than half of a bucket's copies, it may have lost its data. The
import then deletes and replaces nothing in that bucket, and cannot be finished. The same applies if
the remote leads to another store than before. This command then accepts that store as the source.

Run this command if the objects were deleted at the remote on purpose. The next pass permanently
deletes their copies, even those under legal hold. If the remote has lost the objects, keep the
copies with "ostraka admin import cancel REMOTE BUCKET --release" instead.`,
		Example: "  ostraka admin import confirm-deletions old photos",
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			q := adminapi.ImportConfirmRequest{Remote: args[0], Bucket: args[1]}
			status, err := bucketStatus(cmd.Context(), e, q.Remote, q.Bucket)
			if err != nil {
				return err
			}
			q.Copies = status.HeldDeletions
			q.HoldID = status.HoldID
			if (q.Copies > 0 || status.SourceChanged) && !sure {
				if err := p.MayGoOn(sure, asJSON); err != nil {
					return err
				}
				fmt.Fprintf(p.Stdout, "this permanently deletes %s from the bucket %s\n", english.Plural(int(q.Copies), "version", ""), q.Bucket)
				if status.SourceChanged {
					fmt.Fprintln(p.Stdout, "the remote leads to another store, whose objects also replace the copies that differ")
				}
				if err := p.Ask(sure); err != nil {
					return err
				}
			}
			confirm := cli.Request{Method: http.MethodPost, Path: "imports/confirm-deletions", Body: q}
			return cli.Show(cmd, p, e, confirm, asJSON, func(w io.Writer, _ *adminapi.ImportList) error {
				_, err := fmt.Fprintln(w, "the next pass deletes the copies; follow it with: ostraka admin import status")
				return err
			})
		},
	}
	c.Flags().BoolVarP(&sure, "yes", "y", false, "do not ask for confirmation")
	return cli.JSONFlag(c, &asJSON)
}

// bucketStatus returns the status of a bucket's import, which is empty if there is no such import.
func bucketStatus(ctx context.Context, e *cli.Endpoint, remote, bucket string) (adminapi.ImportBucket, error) {
	var list adminapi.ImportList
	if _, err := e.Send(ctx, cli.Request{Method: http.MethodGet, Path: "imports"}, &list); err != nil {
		return adminapi.ImportBucket{}, err
	}
	for _, x := range list.Imports {
		for _, b := range x.Buckets {
			if x.Remote == remote && b.Name == bucket {
				return b, nil
			}
		}
	}
	return adminapi.ImportBucket{}, nil
}
