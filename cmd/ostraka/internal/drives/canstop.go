package drives

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/duration"
	"github.com/ostraka/ostraka/internal/errs"
)

const (
	canStopInterval = time.Second // between checks with --wait
	canStopTimeout  = time.Minute // for one check
)

// canStopOptions holds the flags of `ostraka admin node can-stop`.
type canStopOptions struct {
	wait, reserve, asJSON bool
	timeout, reserveFor   time.Duration
}

func canStopCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var o canStopOptions
	c := &cobra.Command{
		Use:   "can-stop NODE",
		Short: "Check whether a node can be stopped without an outage",
		Long: `Checks that stopping NODE (a name or ID) would leave every acknowledged object readable, and would
leave a quorum for both object writes and the control plane. If so, the command exits with code 0.
If stopping the node is not safe, or if the state of the cluster is unknown, the command prints
the reason and exits with code 3.

With --reserve, a successful check also reserves NODE as the only node that may be stopped: the
check then fails for every other node. The reservation ends when NODE has restarted and caught up
on missed writes, or after the time given by --reserve-for. Use --reserve whenever more than one
person or program can restart nodes.`,
		Example: "  ostraka admin node can-stop node3 --wait --reserve && ssh node3 sudo systemctl restart ostraka",
		Args:    cli.Exactly(1, "missing argument: node name or ID (see `ostraka admin node list`)"),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case cmd.Flags().Changed("timeout") && (!o.wait || o.timeout < 0):
				return errs.E("admin", errs.Invalid, "--timeout requires --wait, and must not be negative")
			case cmd.Flags().Changed("reserve-for") && (!o.reserve || o.reserveFor <= 0):
				return errs.E("admin", errs.Invalid, "--reserve-for requires --reserve, and must be positive")
			}
			return o.run(cmd.Context(), p, e, args[0])
		},
	}
	c.Flags().BoolVar(&o.wait, "wait", false, "repeat the check until the node can be stopped")
	c.Flags().Var(duration.NewFlag(&o.timeout), "timeout", "with --wait, give up with exit code 3 after this `DURATION` (default: no limit)")
	c.Flags().BoolVar(&o.reserve, "reserve", false, "reserve NODE for a restart: can-stop then fails for every other node until NODE has restarted and caught up")
	o.reserveFor = adminapi.DefaultReservation
	c.Flags().Var(duration.NewFlag(&o.reserveFor), "reserve-for", "`DURATION` after which the reservation expires")
	return cli.JSONFlag(c, &o.asJSON)
}

func (o *canStopOptions) run(ctx context.Context, p cli.Process, e *cli.Endpoint, node string) error {
	begun, shown := time.Now(), ""
	f := &cli.Follower{Every: cmp.Or(p.PollInterval, canStopInterval)} // It retries no error.
	return f.Follow(ctx, "canceled while waiting until the node can be stopped safely", func(ctx context.Context) (bool, error) {
		c, raw, err := o.check(ctx, e, node)
		if err != nil || ctx.Err() != nil {
			return false, err
		}
		why := strings.Join(c.Reasons, "; ")
		if c.Safe || !o.wait || o.timeout > 0 && time.Since(begun) >= o.timeout {
			return true, o.finish(p, node, c, raw, why)
		}
		if why != shown {
			fmt.Fprintln(p.Stderr, "waiting:", why)
			shown = why
		}
		return false, nil
	})
}

// finish prints the final result, and returns an error unless the node can be stopped.
func (o *canStopOptions) finish(p cli.Process, node string, c adminapi.StopCheck, raw []byte, why string) (err error) {
	switch {
	case o.asJSON:
		_, err = p.Stdout.Write(raw)
	case c.Safe && o.reserve && c.Reservation != nil:
		_, err = fmt.Fprintf(p.Stdout, "node %s can be stopped, and is reserved until %s\n", node, cli.Moment(&c.Reservation.Expires))
	case c.Safe:
		_, err = fmt.Fprintf(p.Stdout, "node %s can be stopped\n", node)
	}
	switch {
	case c.Safe || err != nil:
		return err
	case c.Unknown:
		return errs.E("admin", errs.Precondition, fmt.Sprintf("it is unknown whether node %s can be stopped: %s", node, why))
	}
	return errs.E("admin", errs.Precondition, fmt.Sprintf("node %s cannot be stopped: %s", node, why))
}

// check makes one check. If the server is unavailable, the result is unknown.
func (o *canStopOptions) check(ctx context.Context, e *cli.Endpoint, node string) (c adminapi.StopCheck, raw []byte, err error) {
	r := cli.Request{Method: http.MethodGet, Path: "nodes/can-stop", Query: url.Values{"node": {node}}, Timeout: canStopTimeout}
	if o.reserve {
		r.Method, r.Path, r.Query = http.MethodPost, "nodes/reserve", nil
		r.Body = adminapi.ReserveRequest{Node: node, Seconds: o.reserveFor.Seconds()}
	}
	raw, err = e.Send(ctx, r, &c)
	if !errs.Is(err, errs.Unavailable) {
		return c, raw, err
	}

	c = adminapi.StopCheck{Node: node, Unknown: true, Reasons: []string{adminapi.Explain(err)}}
	raw, err = json.MarshalIndent(c, "", "  ")
	return c, append(raw, '\n'), err
}

func unreserveCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	return cli.JSONFlag(&cobra.Command{
		Use:   "unreserve NODE",
		Short: "Cancel the reservation of a node that you no longer plan to stop",
		Args:  cli.Exactly(1, "missing argument: node name or ID (see `ostraka admin node list`)"),
		RunE: func(cmd *cobra.Command, args []string) error {
			r := cli.Request{Method: http.MethodPost, Path: "nodes/unreserve", Body: adminapi.NodeRequest{Node: args[0]}}
			return cli.Show(cmd, p, e, r, asJSON, func(w io.Writer, u *adminapi.Unreserved) error {
				text := "node %s was not reserved\n"
				if u.Released {
					text = "node %s is no longer reserved\n"
				}
				_, err := fmt.Fprintf(w, text, args[0])
				return err
			})
		},
	}, &asJSON)
}
