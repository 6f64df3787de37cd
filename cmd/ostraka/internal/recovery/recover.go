package recovery

import (
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

func recoverCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON, sure bool
	var q adminapi.RecoverRequest
	c := &cobra.Command{
		Use:   "recover",
		Short: "Recover the control plane after losing a majority of its voters",
		Long: `Configuration changes, such as replacing a drive, need a majority of the control plane's Raft
voters. There are up to three voters, or five if at least five nodes have drives. Each has a copy
of the configuration on a different drive. If a majority of the voters is permanently lost, this
command creates new voters on the online drives, from the latest known configuration. Objects are
not changed and remain available. The command is rejected while a majority of the voters is online.

In a cluster, the command stops the old voters on every node that it reaches, and continues from
their newest configuration. If the unreachable nodes could be a working majority, you must name each
of them with --lost. First check on those machines that they have failed. After an interruption,
run the command again on any node.

Offline drives that return later receive the recovered configuration. A node that returns with
changes of its own keeps them, and the doctor reports HISTORIES_DIVERGED. Then send --rejoin to a
node of the stopped side, which saves a backup of its configuration and adopts the other side's.

Warning: Never start another server with only the offline drives. That server would treat their
outdated configuration as current.`,
		Example: `  ostraka admin recover --dry-run
  ostraka admin recover
  ostraka admin recover --lost n2 --lost n3
  ostraka admin drive replace /mnt/d1`,
		Args: cli.Exactly(0, "recover takes no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return recoverControl(cmd, p, e, q, asJSON, sure)
		},
	}
	fs := c.Flags()
	fs.BoolVar(&q.DryRun, "dry-run", false, "show the plan without changing anything")
	fs.StringArrayVar(&q.Lost, "lost", nil, "declare an unreachable `NODE` permanently lost; repeat it for each node")
	fs.BoolVar(&q.Rejoin, "rejoin", false, "discard the diverged configuration of this node's side, and rejoin the other nodes")
	fs.BoolVarP(&sure, "yes", "y", false, "do not ask for confirmation")
	return cli.JSONFlag(c, &asJSON)
}

// recoverControl shows the recovery plan, asks for confirmation, and recovers the control plane.
func recoverControl(cmd *cobra.Command, p cli.Process, e *cli.Endpoint, q adminapi.RecoverRequest, asJSON, sure bool) error {
	var a adminapi.Recovery
	dryRun := q
	dryRun.DryRun = true
	raw, err := e.Send(cmd.Context(), cli.Request{Method: http.MethodPost, Path: "recover", Body: dryRun}, &a)
	if err != nil {
		return err
	}
	if !asJSON {
		if err := printRecovery(p.Stdout, &a); err != nil {
			return err
		}
	}
	if !q.DryRun {
		if err := p.Ask(sure || asJSON); err != nil {
			return err
		}
		a = adminapi.Recovery{}
		if raw, err = e.Send(cmd.Context(), cli.Request{Method: http.MethodPost, Path: "recover", Body: q}, &a); err != nil {
			return err
		}
	}
	switch {
	case asJSON:
		_, err = p.Stdout.Write(raw)
	case !q.DryRun && a.Rejoin != nil:
		_, err = fmt.Fprintf(p.Stdout, "rejoined the cluster; the discarded configuration, with its secrets, is in %s on the node\n", a.Rejoin.Backup)
	case !q.DryRun:
		_, err = fmt.Fprintf(p.Stdout, "recovered the control plane as a new Raft group (generation %d), with voters on %s\n", a.Generation, adminapi.Numbered(a.Drives))
	}
	return err
}

func printRecovery(w io.Writer, a *adminapi.Recovery) error {
	if a.Rejoin != nil {
		return printRejoin(w, a.Rejoin)
	}
	var here, gone []uint16
	for _, v := range a.Former {
		if v.Here {
			here = append(here, v.Drive)
		} else {
			gone = append(gone, v.Drive)
		}
	}
	t := cli.Table(w)
	if len(a.Former) == 0 {
		fmt.Fprint(t, "offline voters\tall\n")
	} else {
		fmt.Fprintf(t, "offline voters\t%s\nonline voters\t%s\n", adminapi.Numbered(gone), adminapi.Numbered(here))
	}
	if len(a.Unreachable) > 0 {
		fmt.Fprintf(t, "unreachable\t%s: could be a working majority, so each needs --lost\n", strings.Join(a.Unreachable, ", "))
	}
	fmt.Fprintf(t, "retire\tall current voters, permanently\ncreate\ta new Raft group (generation %d) with voters on %s\n", a.Generation, adminapi.Numbered(a.Drives))
	fmt.Fprintf(t, "offline\t%s: never start another server with only these drives, because it would treat their outdated state as current\n", adminapi.Numbered(a.Away))
	return t.Flush()
}

func printRejoin(w io.Writer, r *adminapi.Rejoin) error {
	t := cli.Table(w)
	fmt.Fprintf(t, "keep\tthe configuration of %s\n", strings.Join(r.Nodes, ", "))
	fmt.Fprint(t, "discard\tthe changes of buckets, users and keys that only this node's side has made\n")
	if len(r.Forgotten) > 0 {
		fmt.Fprintf(t, "forget\tthe buckets %s; their objects stay on the drives\n", strings.Join(r.Forgotten, ", "))
	}
	return t.Flush()
}
