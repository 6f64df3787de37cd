package drives

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/duration"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
)

const (
	canRestartTimeout = 20 * time.Second // for each request, and the default for repeating the check
	// minTolerantNodes is the number of storage nodes that a cluster needs to tolerate the loss of one.
	minTolerantNodes = 3
)

// CanRestartCommand returns the command with which the package decides whether to restart the service
// after an upgrade. It exits with code 3 only if the restart would be safer later. After any other
// result, including a failure, the package restarts the service.
func CanRestartCommand(p cli.Process) *cobra.Command {
	timeout := canRestartTimeout
	c := &cobra.Command{
		Use:    "can-restart",
		Short:  "Reserve the packaged service's node for a restart, or report that the restart should wait",
		Args:   cobra.NoArgs,
		Hidden: true,
	}
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		// The variables of the package manager's user may select another server.
		service := cli.Process{Config: p.Config, Environ: cli.ServiceEnviron(p.Config)}
		e := &cli.Endpoint{Region: "us-east-1"} // The server accepts any region.
		var check adminapi.StopCheck
		err := e.Resolve(service)
		if err == nil {
			check, err = reserveSelf(cmd.Context(), e, timeout, cmp.Or(p.PollInterval, canStopInterval))
		}

		why := strings.Join(check.Reasons, "; ")
		switch {
		case err != nil:
			fmt.Fprintln(p.Stderr, "ostraka: restarting the service without a check of its cluster:", adminapi.Explain(err))
		case check.Safe:
		case check.Permanent:
			fmt.Fprintln(p.Stderr, "ostraka: restarting the service, which interrupts its clients:", why)
		default:
			return errs.E("admin", errs.Precondition, fmt.Sprintf("the service was NOT restarted, and still runs the previous version: %s. "+
				"If can-stop still fails when all nodes are online and up to date, plan for downtime, and restart without it. "+
				"To restart it when that is safe, run: sudo ostraka admin node can-stop %s --wait --reserve && sudo systemctl restart ostraka",
				why, check.ID))
		}
		return nil
	}
	c.Flags().Var(duration.NewFlag(&timeout), "timeout", "`DURATION` for which to repeat the check")
	return c
}

// reserveSelf tries to reserve the responding node, until that succeeds, cannot succeed, or the timeout
// has passed. A standalone server needs no reservation.
func reserveSelf(ctx context.Context, e *cli.Endpoint, timeout, interval time.Duration) (adminapi.StopCheck, error) {
	var list adminapi.NodeList
	if _, err := e.Send(ctx, cli.Request{Method: http.MethodGet, Path: "nodes", Timeout: canRestartTimeout}, &list); err != nil {
		return adminapi.StopCheck{}, err
	}
	i := slices.IndexFunc(list.Nodes, func(n adminapi.NodeStatus) bool { return n.Self })
	if i < 0 || len(list.Nodes) == 1 {
		return adminapi.StopCheck{Safe: true}, nil
	}
	self := list.Nodes[i]
	storage := slices.DeleteFunc(list.Nodes, func(n adminapi.NodeStatus) bool { return !slices.Contains(n.Roles, "storage") })

	request := cli.Request{Method: http.MethodPost, Path: "nodes/reserve", Body: adminapi.ReserveRequest{Node: self.ID}, Timeout: canRestartTimeout}
	for deadline := time.Now().Add(timeout); ; {
		var check adminapi.StopCheck
		if _, err := e.Send(ctx, request, &check); errs.Is(err, errs.Unavailable) {
			check = adminapi.StopCheck{ID: self.ID, Unknown: true, Reasons: []string{adminapi.Explain(err)}}
		} else if err != nil {
			return check, err
		}
		if check.Safe || check.Permanent {
			return check, nil
		}
		if !time.Now().Before(deadline) || !retry.Sleep(ctx, interval) {
			// A server without a leader, or of release 0.8.0, cannot report whether waiting helps.
			check.Permanent = len(storage) < minTolerantNodes
			return check, nil
		}
	}
}
