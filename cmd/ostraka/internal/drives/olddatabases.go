package drives

import (
	"fmt"
	"io"
	"net/http"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/errs"
)

// ReleaseDatabasesWarning precedes the prompt of each command that deletes old databases.
const ReleaseDatabasesWarning = "WARNING: old databases can have the last copies of missing objects, and deleting them cannot be undone"

func releaseDatabasesCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON, sure bool
	c := cli.JSONFlag(&cobra.Command{
		Use:   "release-databases NUMBER",
		Short: "Delete the old metadata databases that a drive keeps after a repair or rebuild",
		Long: `Deletes the old databases of the drive with this NUMBER. "ostraka doctor" lists them with their
size. They contain deleted objects and revoked keys.

Warning: they can also have the last copies of objects that are missing, lost or written off.

If the server is stopped, use "ostraka repair --release-databases".`,
		Example: "  ostraka admin drive release-databases 1",
		Args:    cli.Exactly(1, "specify the number of the drive; see `ostraka doctor`"),
		RunE: func(cmd *cobra.Command, args []string) error {
			num, err := strconv.ParseUint(args[0], 10, 16)
			if err != nil {
				return errs.E("admin", errs.Invalid, fmt.Sprintf("%q is not the number of a drive; see `ostraka doctor`", args[0]))
			}
			if err := p.MayGoOn(sure, asJSON); err != nil {
				return err
			}
			if !sure {
				fmt.Fprintln(p.Stderr, ReleaseDatabasesWarning)
			}
			if err := p.Ask(sure); err != nil {
				return err
			}
			body := adminapi.ReleaseDatabasesRequest{Drive: uint16(num)}
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "drives/release-databases", Body: body}, asJSON, printReleasedDatabases)
		},
	}, &asJSON)
	c.Flags().BoolVarP(&sure, "yes", "y", false, "delete the databases without a prompt")
	return c
}

func printReleasedDatabases(w io.Writer, r *adminapi.ReleasedDatabases) error {
	if r.Bytes == 0 {
		_, err := fmt.Fprintf(w, "drive %d has no old databases\n", r.Drive)
		return err
	}
	_, err := fmt.Fprintf(w, "deleted %d MiB of old databases from drive %d\n", r.Bytes>>20+1, r.Drive)
	return err
}
