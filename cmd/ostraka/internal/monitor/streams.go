package monitor

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/admin/client"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/duration"
	"github.com/ostraka/ostraka/internal/errs"
)

func traceCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var bucket, prefix, user, status string
	var minDuration time.Duration
	var asJSON bool
	c := &cobra.Command{
		Use:   "trace",
		Short: "Show the S3 requests of all nodes and gateways as they complete",
		Long: `Prints one line for each completed S3 request until you press Ctrl-C: time, status, operation,
bucket and key, duration, bytes received and sent, user, client, process and request ID. If you
set several filters, only requests that match all of them are shown. If a node or gateway is
unreachable, or drops requests from the trace, a warning is printed on standard error.

If a request has an existing access key that is inactive, has expired or has another secret, the
line shows the key's ID and "(rejected)" in place of the user.`,
		Example: `  ostraka admin trace --status 5xx
  ostraka admin trace --bucket photos --prefix 2026/ --min-duration 500ms
  ostraka admin trace --user alice --json`,
		Args: cli.Exactly(0, "trace takes no arguments: to select a bucket, use --bucket"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			api, err := e.Client()
			if err != nil {
				return err
			}
			query := url.Values{"bucket": {bucket}, "prefix": {prefix}, "user": {user}, "status": {status}, "min_duration": {minDuration.String()}}
			printer := tracePrinter{p: p, asJSON: asJSON, unreachable: map[string]bool{}}
			return cli.StreamResult(cmd.Context(), api.Stream(cmd.Context(), client.Request{Method: http.MethodGet, Path: "trace", Query: query}, printer.print))
		},
	}
	fs := c.Flags()
	fs.StringVar(&bucket, "bucket", "", "show only requests to `BUCKET`")
	fs.StringVar(&prefix, "prefix", "", "show only requests for keys that start with `PREFIX`")
	fs.StringVar(&user, "user", "", "show only requests of `USER`: a user, role or session name, an ARN, an access key ID, an account ID, \"root\" or \"anonymous\"")
	fs.StringVar(&status, "status", "", "show only requests with these `STATUSES`, separated by commas: codes such as 404, classes such as 5xx, or \"error\" for all failures")
	fs.Var(duration.NewFlag(&minDuration), "min-duration", "show only requests that took at least `DURATION`, such as 500ms")
	fs.BoolVar(&asJSON, "json", false, "print one JSON object per line")
	return c
}

// tracePrinter prints the lines of a trace.
type tracePrinter struct {
	p           cli.Process
	asJSON      bool
	started     bool
	unreachable map[string]bool // by process name
}

func (t *tracePrinter) print(raw []byte) error {
	var line adminapi.TraceLine
	if err := cli.DecodeVisible(raw, &line); err != nil {
		return err
	}
	switch {
	case line.Type == adminapi.TraceKeepalive:
		return nil
	case line.Type == adminapi.TraceEnd:
		return errs.E("admin", errs.Unavailable, "the trace has ended: "+line.Message)
	case t.asJSON:
		_, err := fmt.Fprintf(t.p.Stdout, "%s\n", raw)
		return err
	case !t.started:
		t.started = true
		fmt.Fprintln(t.p.Stderr, "Tracing requests. Press Ctrl-C to stop.")
	}
	if line.Dropped > 0 {
		fmt.Fprintf(t.p.Stderr, "%s dropped %d requests from the trace because this command cannot keep up; use a filter\n", line.Process, line.Dropped)
	}
	switch {
	case line.Type == adminapi.TraceUnreachable:
		t.unreachable[line.Process] = true
		fmt.Fprintf(t.p.Stderr, "%s is unreachable, so its requests are missing: %s\n", line.Process, line.Message)
	case line.Type == adminapi.TraceConnected && t.unreachable[line.Process]:
		delete(t.unreachable, line.Process)
		fmt.Fprintf(t.p.Stderr, "%s is reachable again\n", line.Process)
	case line.Request != nil:
		_, err := fmt.Fprintln(t.p.Stdout, formatRequest(line.Process, line.Request))
		return err
	}
	return nil
}

func formatRequest(process string, r *adminapi.TraceRequest) string {
	resource := cmp.Or(r.Bucket, "/")
	if r.Key != "" {
		resource += "/" + r.Key
	}
	fields := []string{
		r.Time.Local().Format("15:04:05.000"), strings.TrimSpace(strconv.Itoa(r.Status) + " " + r.Code), cmp.Or(r.Operation, r.Method), resource,
		latency(r.Seconds), "in " + cli.BytesOf(r.Received), "out " + cli.BytesOf(r.Sent), r.Caller(), r.Client, process, r.ID, r.Error,
	}
	return strings.TrimSpace(strings.Join(fields, "  "))
}

// latency formats a duration in seconds, or returns "-" for zero.
func latency(seconds float64) string {
	switch {
	case seconds == 0:
		return "-"
	case seconds < 1:
		return fmt.Sprintf("%.2fms", seconds*1000)
	}
	return fmt.Sprintf("%.2fs", seconds)
}

func topCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var seconds, limit int
	var sort string
	var asJSON, watch bool
	c := &cobra.Command{
		Use:   "top",
		Short: "Show the busiest users, access keys, clients and buckets, and the slowest drives",
		Long: `Measures the S3 requests and drive operations of all nodes and gateways for a few seconds. Only
requests that complete during the measurement are counted. Each counts with its full size, even
if it started before the measurement.`,
		Example: `  ostraka admin top
  ostraka admin top --sort bytes --watch`,
		Args: cli.Exactly(0, "top takes no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			query := url.Values{"seconds": {strconv.Itoa(seconds)}, "limit": {strconv.Itoa(limit)}, "sort": {sort}}
			terminal := false
			if p.Terminal != nil {
				_, terminal = p.Terminal()
			}
			for {
				err := cli.Show(cmd, p, e, cli.Request{Method: http.MethodGet, Path: "top", Query: query}, asJSON, func(w io.Writer, top *adminapi.Top) error {
					if watch && terminal {
						fmt.Fprint(cli.Unescaped(w), "\x1b[H\x1b[2J") // Clear the screen.
					}
					return printTop(w, top)
				})
				if !watch {
					return err
				}
				if err != nil {
					return cli.StreamResult(cmd.Context(), err)
				}
			}
		},
	}
	fs := c.Flags()
	fs.IntVar(&seconds, "seconds", 5, "length of the measurement in `SECONDS`, at most 60")
	fs.IntVar(&limit, "limit", 10, "show `N` rows in each table, at most 100")
	fs.StringVar(&sort, "sort", "requests", "rank by `KEY`: requests, bytes, errors or time")
	fs.BoolVar(&watch, "watch", false, "repeat until you press Ctrl-C")
	return cli.JSONFlag(c, &asJSON)
}

func printTop(w io.Writer, top *adminapi.Top) error {
	rate := func(n int64) string { return cli.BytesOf(int64(float64(n)/top.Seconds)) + "/s" }
	fmt.Fprintf(w, "Last %gs: %d requests, %d failed, %s received, %s sent. Processes: %d\n",
		top.Seconds, top.Total.Requests, top.Total.Errors, rate(top.Total.Received), rate(top.Total.Sent), top.Processes)
	for _, reason := range top.Unreachable {
		fmt.Fprintf(w, "Not included: %s\n", reason)
	}
	if top.Dropped > 0 {
		fmt.Fprintf(w, "%d requests are not included, because nodes or gateways were too busy to count them\n", top.Dropped)
	}
	t := cli.Table(w)
	for _, section := range []struct {
		title   string
		entries []adminapi.TopEntry
	}{{"USER", top.Users}, {"ACCESS KEY", top.AccessKeys}, {"CLIENT", top.Clients}, {"BUCKET", top.Buckets}} {
		if len(section.entries) > 0 {
			fmt.Fprintf(t, "\n%s\tREQUESTS/S\tERRORS\tRECEIVED\tSENT\tMEAN TIME\n", section.title)
		}
		for _, e := range section.entries {
			fmt.Fprintf(t, "%s\t%.1f\t%d\t%s\t%s\t%s\n",
				e.Name, float64(e.Requests)/top.Seconds, e.Errors, rate(e.Received), rate(e.Sent), latency(e.Seconds/float64(max(e.Requests, 1))))
		}
	}
	fmt.Fprintln(t, "\nDRIVE\tPROCESS\tPATH\tOPERATIONS/S\tMEAN\tREAD\tWRITE\tMETADATA\tIN FLIGHT")
	for _, d := range top.Drives {
		mean := latency(d.Mean)
		if d.Stalled {
			mean = "stalled"
		}
		fmt.Fprintf(t, "%d\t%s\t%s\t%.1f\t%s\t%s\t%s\t%s\t%d\n",
			d.Number, d.Process, d.Path, float64(d.Operations)/top.Seconds, mean, latency(d.Read), latency(d.Write), latency(d.Metadata), d.InFlight)
	}
	return t.Flush()
}
