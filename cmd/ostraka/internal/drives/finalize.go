package drives

import (
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
)

func finalizeCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	return cli.JSONFlag(&cobra.Command{
		Use:   "finalize",
		Short: "Complete an upgrade and enable the new version's features",
		Long: `Enables the features and data formats of this version. Run this command after you have upgraded
all nodes. Until you run it, the cluster writes only formats that the previous version can read,
so you can still downgrade any node. New deployments do not need this command.

Warning: After finalizing, you cannot downgrade, and nodes with an older version cannot join.

The command exits with code 3 if any node runs an older version. An offline node also blocks the
command, unless the cluster has already seen that node run this version.`,
		Example: "  ostraka admin cluster finalize",
		Args:    cli.Exactly(0, "finalize takes no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var result adminapi.Finalization
			request := cli.Request{Method: http.MethodPost, Path: "cluster/finalize", Body: struct{}{}}
			if err := cli.ShowResult(cmd, p, e, request, asJSON, printFinalized, &result); err != nil {
				return err
			}
			if result.ClusterVersion < upgrade.Version {
				return errs.E("admin", errs.Precondition, "the server is older than this command, and has finalized only its own release; "+
					"to finalize this release, upgrade all servers, and repeat the command")
			}
			return nil
		},
	}, &asJSON)
}

func printFinalized(w io.Writer, f *adminapi.Finalization) error {
	if f.ClusterVersion < upgrade.Version {
		return nil // The command fails with an explanation.
	}
	_, err := fmt.Fprintln(w, "the upgrade is finalized: older versions of Ostraka can no longer read this deployment's data")
	return err
}

// PrintUnfinalized lists the features that require finalization, and the nodes that prevent it.
func PrintUnfinalized(w io.Writer, f *adminapi.Finalization) {
	if f == nil {
		return
	}
	fmt.Fprintf(w, "not finalized\tthese features are unavailable: %s\n", strings.Join(f.Waiting, "; "))
	for _, what := range f.Older {
		fmt.Fprintf(w, "\t%s\n", what)
	}
}
