package drives

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

func nodeAdminCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	return cli.Group("node", "List, drain and remove cluster nodes",
		nodeListCommand(p, e), drainNodeCommand(p, e), removeNodeCommand(p, e), readmitNodeCommand(p, e), zoneCommand(p, e),
		canStopCommand(p, e), unreserveCommand(p, e))
}

func nodeListCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	return cli.JSONFlag(&cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List nodes and report those that are unavailable",
		Long: `Lists the nodes of the cluster, followed by any unavailable nodes and drives.

To add a node, start it with --join (see "ostraka server --help"). Its drives store data only
after you apply a new layout (see "ostraka admin layout plan").`,
		Args: cli.Exactly(0, "list takes no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodGet, Path: "nodes"}, asJSON, printNodes)
		},
	}, &asJSON)
}

func printNodes(w io.Writer, l *adminapi.NodeList) error {
	t := cli.Table(w)
	if len(l.Nodes) == 0 {
		fmt.Fprint(t, "this is a standalone server, not a cluster\n")
		return t.Flush()
	}
	fmt.Fprint(t, "NAME\tZONE\tROLES\tSTATE\tNODE ADDRESS\tS3\tDRIVES\tVERSION\tID\n")
	for _, n := range l.Nodes {
		state := n.State
		if n.Unreachable != "" {
			state += ", not reachable"
		}
		if n.Leader {
			state += ", leader"
		}
		if n.Flapping {
			state += ", flapping"
		}
		drives := fmt.Sprint(len(n.Members))
		if len(n.Away) > 0 {
			drives += fmt.Sprintf(", %d offline", len(n.Away))
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n",
			n.Name, n.Zone, strings.Join(n.Roles, "+"), state, n.Address, n.S3, drives, cmp.Or(n.Version, "unknown"), n.ID)
	}
	for _, n := range l.Nodes {
		if n.Unreachable != "" {
			fmt.Fprintf(t, "\nNOT REACHABLE: %s: %s\n", n.Name, n.Unreachable)
		}
	}
	for _, what := range l.Warnings {
		fmt.Fprintf(t, "\nWARNING: %s\n", what)
	}
	for _, what := range l.Missing {
		fmt.Fprintf(t, "\nMISSING: %s", what)
	}
	if len(l.Missing) > 0 {
		fmt.Fprintln(t)
	}
	return t.Flush()
}
