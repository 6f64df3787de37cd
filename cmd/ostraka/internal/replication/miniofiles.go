package replication

import (
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/errs"
)

func deleteMinIOFilesCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON, sure bool
	var q adminapi.DeleteMinIOFilesRequest
	c := &cobra.Command{
		Use: "delete-minio-files", Short: "Delete MinIO's files after its volume was converted",
		Args: cli.Exactly(0, "delete-minio-files takes no argument"),
		Long: `Frees the space of MinIO's files in the directories that the server has converted. Afterwards, you
cannot return to MinIO. The command requires a full integrity check that started after the
conversion and found no losses. If you interrupt the command, run it again.

Only objects that were converted are deleted. Objects that the conversion skipped, or that MinIO has
written since, are kept together with .minio.sys. If MinIO's objects or identities have changed, the
command lists the changes, and requires --accept-changes or a second confirmation.

MinIO must be stopped, and all of its disks must be mounted, because each has the secret keys. If you
have destroyed or erased a disk, specify it with --destroyed.`,
		Example: "  ostraka admin heal start --watch\n  ostraka admin import delete-minio-files",
		RunE: func(cmd *cobra.Command, _ []string) error {
			call := func(q adminapi.DeleteMinIOFilesRequest) cli.Request { // The server reads the metadata of every object.
				return cli.Request{Method: http.MethodPost, Path: "imports/delete-minio-files", Body: q, Timeout: 7 * 24 * time.Hour}
			}
			if q.DryRun || asJSON && sure {
				return cli.Show(cmd, p, e, call(q), asJSON, printMinIOFiles)
			}
			if err := p.MayGoOn(sure, asJSON); err != nil {
				return err
			}
			var plan adminapi.MinIOFiles
			if _, err := e.Send(cmd.Context(), call(adminapi.DeleteMinIOFilesRequest{DryRun: true, Destroyed: q.Destroyed}), &plan); err != nil {
				return err
			}
			if sure && !plan.Deleted { // There is no prompt, so only the result reports the counts.
				printMinIOWarnings(p.Stdout, &plan)
			} else if err := printMinIOFiles(p.Stdout, &plan); err != nil || plan.Deleted {
				return err
			}
			if plan.Obstacle != "" {
				return errs.E("admin", errs.Precondition, "nothing was deleted: "+cli.OneLine(plan.Obstacle))
			}
			if err := p.Ask(sure); err != nil {
				return err
			}
			if (plan.ChangeCount > 0 || plan.AcceptedLoss) && !q.AcceptChanges && !sure {
				fmt.Fprintln(p.Stdout, "MinIO's files may have data that this store lacks.")
				if err := p.Ask(false); err != nil {
					return err
				}
				q.AcceptChanges = true
			}
			return cli.Show(cmd, p, e, call(q), false, printMinIOFiles)
		},
	}
	c.Flags().BoolVar(&q.DryRun, "dry-run", false, "delete nothing; count the objects, and list MinIO's changes since the conversion")
	c.Flags().BoolVar(&q.AcceptChanges, "accept-changes", false, "proceed even if MinIO's data has changed, or if you have accepted a data loss in this store")
	c.Flags().StringArrayVar(&q.Destroyed, "destroyed", nil, "proceed without this missing `DISK` of MinIO, which you have destroyed or erased; can be repeated")
	c.Flags().BoolVarP(&sure, "yes", "y", false, "do not ask for confirmation")
	return cli.JSONFlag(c, &asJSON)
}

func printMinIOFiles(w io.Writer, f *adminapi.MinIOFiles) error {
	verb := "deleted"
	if !f.Deleted {
		verb = "would delete"
		printMinIOWarnings(w, f)
	}
	_, err := fmt.Fprintf(w, "%s %s of MinIO; %s kept\n", verb, english.Plural(int(f.Objects), "object", ""), english.Plural(int(f.Kept), "skipped or changed item", ""))
	if err == nil && f.Deleted && f.Kept > 0 {
		_, err = fmt.Fprintln(w, ".minio.sys, which has MinIO's secret keys, was kept too. "+
			"When you no longer need the kept items, delete their files, and run this command again.")
	}
	return err
}

// printMinIOWarnings prints the reasons against a deletion that a dry run has found.
func printMinIOWarnings(w io.Writer, f *adminapi.MinIOFiles) {
	for _, change := range f.Changes {
		fmt.Fprintln(w, cli.OneLine(change))
	}
	if f.ChangeCount > 0 {
		fmt.Fprintf(w, "%s in MinIO since the conversion (%d listed)\n", english.Plural(int(f.ChangeCount), "change", ""), len(f.Changes))
	}
	if f.AcceptedLoss {
		fmt.Fprintln(w, "warning: this store has lost data, which MinIO's files may still have")
	}
	if f.Obstacle != "" {
		fmt.Fprintln(w, "not possible yet:", cli.OneLine(f.Obstacle))
	}
}
