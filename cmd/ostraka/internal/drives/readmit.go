package drives

import (
	"fmt"
	"io"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

func readmitNodeCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	return cli.JSONFlag(&cobra.Command{
		Use:   "readmit NODE",
		Short: "Accept a node's drives from an old snapshot, as a last resort",
		Long: `A drive is rolled back if it was restored from a copy or an older snapshot. Such a drive is
missing acknowledged writes, so the cluster takes the drive out of service or rejects its whole
node. If the rest of the cluster still has all data, do not use this command. Instead, replace the
rolled-back drives or force-remove the node.

Use this command only if the up-to-date drives are permanently lost, and the cluster cannot
recover without the older data on the rolled-back drives. The command accepts the drives of NODE
(a name or ID) as they are.

Warning: Writes made after the copy or snapshot was taken may be lost.

Afterward, start the node. If it is already running, run "ostraka admin drive release" for each
drive. Then run "ostraka admin heal start".`,
		Example: "  ostraka admin node readmit node3",
		Args:    cli.Exactly(1, "missing argument: node name or ID (see `ostraka admin node list`)"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "nodes/readmit", Body: adminapi.NodeRequest{Node: args[0]}}, asJSON, func(w io.Writer, _ *adminapi.NodeList) error {
				_, err := fmt.Fprintf(w, "node %s can now start even if its drives contain outdated data\n", args[0])
				return err
			})
		},
	}, &asJSON)
}
