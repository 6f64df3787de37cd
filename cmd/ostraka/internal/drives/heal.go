package drives

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/bytesize"
	"github.com/ostraka/ostraka/internal/errs"
)

func healCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	simple := func(use, short, path string) *cobra.Command {
		var asJSON bool
		return cli.JSONFlag(&cobra.Command{Use: use, Short: short, Args: cli.Exactly(0, use+" takes no argument"), Example: "  ostraka admin heal " + use,
			RunE: func(cmd *cobra.Command, _ []string) error {
				return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: path, Body: struct{}{}}, asJSON, printHeal)
			}}, &asJSON)
	}
	return cli.Group("heal", "Monitor and control repairs, rebuilds and integrity checks", healStatusCommand(p, e), healStartCommand(p, e),
		simple("pause", "Pause repairs, rebuilds and checks until resumed, even across restarts", "heal/pause"),
		simple("resume", "Resume repairs, rebuilds and checks", "heal/resume"),
		limitCommand(p, e))
}

func healStatusCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON, watch bool
	var node string
	c := &cobra.Command{
		Use:   "status",
		Short: "Show data health, pending repairs and running jobs",
		Long: `Shows the health state, pending repairs and background jobs. The state is one of:

  healthy   A complete check has verified every object, and no problem was found since.
  working   Repairs are in progress, and all drives are online.
  degraded  Drives are offline, or a problem could not be repaired.
  unknown   No problem is known, but no recent check has verified the data.

With --watch, the command shows the progress of the repairs and jobs. It exits with code 0 when
all work is done and no drive is missing, and with code 1 if some work cannot be completed.`,
		Example: `  ostraka admin heal status
  ostraka admin heal status --watch`,
		Args: cli.Exactly(0, "status takes no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if watch {
				f := cli.NewFollower(p, e, asJSON)
				f.Node = node
				return followHealing(cmd.Context(), f, nil)
			}
			return cli.ShowWithAdvice(cmd, p, e, cli.Request{Method: http.MethodGet, Path: "heal", Query: cli.NodeQuery(node)}, asJSON, printHeal)
		},
	}
	c.Flags().StringVar(&node, "node", "", "show the jobs of the node `NAME` (default: the node that receives the request)")
	c.Flags().BoolVarP(&watch, "watch", "w", false, "follow progress until all work is done; with --json, print one line per update")
	c.Flags().BoolVar(&watch, "wait", false, "same as --watch")
	return cli.JSONFlag(c, &asJSON)
}

func healStartCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON, watch bool
	c := &cobra.Command{
		Use:   "start",
		Short: "Start a full integrity check of all objects, drives and checksums",
		Long: `Starts a full integrity check. If another check is in progress, the new one starts after it. The
check reads all data. It runs on the server and resumes after a restart. The server saves the
request in the background, so repeat the command if the server restarts immediately after it.

With --watch, the command waits for the result and uses the exit codes of
"ostraka admin heal status --watch".`,
		Example: `  ostraka admin heal start
  ostraka admin heal start --watch`,
		Args: cli.Exactly(0, "start takes no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			start := cli.Request{Method: http.MethodPost, Path: "heal/start", Body: struct{}{}}
			if !watch {
				return cli.Show(cmd, p, e, start, asJSON, printStarted)
			}
			var h adminapi.HealStatus
			var check begun
			if _, err := e.Send(cmd.Context(), cli.Request{Method: http.MethodGet, Path: "heal"}, &h); err != nil {
				return err
			}
			check.before(&h)
			if _, err := e.Send(cmd.Context(), start, &adminapi.HealStatus{}); err != nil {
				return err
			}
			return followHealing(cmd.Context(), cli.NewFollower(p, e, asJSON), &check)
		},
	}
	c.Flags().BoolVarP(&watch, "watch", "w", false, "follow progress until the check and all other work are done; with --json, print one line per update")
	c.Flags().BoolVar(&watch, "wait", false, "same as --watch")
	return cli.JSONFlag(c, &asJSON)
}

// printStarted reports that a check was started. It omits the health state in h, which predates the
// check.
func printStarted(w io.Writer, h *adminapi.HealStatus) error {
	when := "is starting"
	for _, j := range h.Jobs {
		if j.Kind == "check" && j.State != "done" {
			when = "is running"
		}
	}
	if h.Paused {
		when += ", but is paused; resume it with: ostraka admin heal resume"
	}
	_, err := fmt.Fprintf(w, "a full integrity check %s\nfollow it with: ostraka admin heal status --watch\n", when)
	return err
}

func printHeal(w io.Writer, h *adminapi.HealStatus) error {
	t := cli.Table(w)
	fmt.Fprintf(t, "health\t%s\n", cli.Health(h.State, h.Why))
	fmt.Fprintf(t, "last verified\t%s", cli.Moment(h.Verified))
	if h.Verified != nil {
		fmt.Fprintf(t, ": %s records, %s shards, %s", humanize.Comma(h.VerifiedRegisters), humanize.Comma(h.VerifiedShards), cli.BytesOf(h.VerifiedBytes))
		fmt.Fprintf(t, "; %s shards written since that check started", humanize.Comma(h.WrittenSince))
	}
	if h.ReadFrom != nil {
		fmt.Fprintf(t, "\nlast read\tevery shard that existed at %s has been read and verified since that time", cli.Moment(h.ReadFrom))
	}
	fmt.Fprintf(t, "\nrepairs\t%s, %s in progress\n", pendingRepairs(h), humanize.Comma(int64(h.Active)))
	fmt.Fprintf(t, "limit\t%s\n", rate(h.Rate))
	fmt.Fprintf(t, "paused\t%v\n", h.Paused)
	for i, x := range h.Lost {
		bucket := cmp.Or(x.BucketName, fmt.Sprintf("with ID %d", x.Bucket))
		fmt.Fprintf(t, "%s\tbucket %s, key %q\n", map[bool]string{true: "LOST"}[i == 0], bucket, x.Key)
	}
	if h.LostCount > len(h.Lost) {
		fmt.Fprintf(t, "LOST\t%s; listing them needs admin:ListLost\n", english.Plural(h.LostCount, "key", ""))
	}
	if h.MoreLost {
		fmt.Fprint(t, "\tand more\n")
	}
	for i, x := range h.WrittenOff {
		bucket := cmp.Or(x.BucketName, fmt.Sprintf("with ID %d", x.Bucket))
		fmt.Fprintf(t, "%s\tbucket %s, key %q\n", map[bool]string{true: "written off"}[i == 0], bucket, x.Key)
	}
	if h.Failures > 0 {
		fmt.Fprintf(t, "failures\t%s since the server started; latest: %s\n", humanize.Comma(int64(h.Failures)), h.LastError)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	for i, j := range h.Jobs {
		if i == 0 {
			fmt.Fprintln(w)
		}
		fmt.Fprintln(w, cli.DescribeJob(&j))
		if j.LastError != "" && j.State != "done" {
			fmt.Fprintln(w, "  "+j.LastError)
		}
	}
	return nil
}

func rate(n int64) string {
	if n == 0 {
		return "none (background work yields to client requests)"
	}
	return cli.BytesOf(n) + "/s"
}

func limitCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	return cli.JSONFlag(&cobra.Command{
		Use:   "limit RATE",
		Short: "Limit the throughput of repairs, rebuilds, checks and scrubs",
		Long: `Limits all background work to a combined RATE in bytes per second. The limit persists across
restarts. "off" removes the limit: background work then runs at the speed of the drives, but
still yields to client requests.`,
		Example: `  ostraka admin heal limit 50MiB
  ostraka admin heal limit off`,
		Args: cli.Exactly(1, "missing argument: a rate such as 50MiB, or off"),
		RunE: func(cmd *cobra.Command, args []string) error {
			n, err := parseRate(args[0])
			if err != nil {
				return err
			}
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "heal/settings", Body: adminapi.HealSettings{Rate: &n}}, asJSON, printHeal)
		},
	}, &asJSON)
}

func parseRate(text string) (bytesize.Size, error) {
	if text == "off" || text == "none" || text == "0" {
		return 0, nil
	}
	n, err := bytesize.Parse(strings.TrimSuffix(text, "/s"))
	if err != nil || n < adminapi.MinRate || n > adminapi.MaxRate {
		return 0, errs.E("admin", errs.Invalid, fmt.Sprintf("invalid rate %q: expected bytes per second from %s to %s, such as 50MiB, or off",
			text, humanize.IBytes(adminapi.MinRate), humanize.IBytes(adminapi.MaxRate)))
	}
	return n, nil
}

// pendingRepairs describes the backlog of healing.
func pendingRepairs(h *adminapi.HealStatus) string {
	n := humanize.Comma(int64(h.Backlog))
	if h.MoreBacklog {
		n += " or more"
	}
	return fmt.Sprintf("%s pending (%s waiting for drives or a retry)", n, humanize.Comma(int64(h.Blocked)))
}
