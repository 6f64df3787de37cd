package drives

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/duration"
	"github.com/ostraka/ostraka/internal/errs"
)

func scrubCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	set := func(use, short string, paused bool) *cobra.Command {
		var asJSON bool
		return cli.JSONFlag(&cobra.Command{Use: use, Short: short, Args: cli.Exactly(0, use+" takes no argument"), Example: "  ostraka admin scrub " + use,
			RunE: func(cmd *cobra.Command, _ []string) error {
				return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "scrub/settings", Body: adminapi.ScrubSettings{Paused: &paused}}, asJSON, printScrub)
			}}, &asJSON)
	}
	var asJSON bool
	var node string
	status := cli.JSONFlag(&cobra.Command{Use: "status", Short: "Show scrub progress and findings for each drive", Args: cli.Exactly(0, "status takes no argument"),
		Example: "  ostraka admin scrub status",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodGet, Path: "scrub", Query: cli.NodeQuery(node)}, asJSON, printScrub)
		}}, &asJSON)
	status.Flags().StringVar(&node, "node", "", "show the drives of the node `NAME` (default: the node that receives the request)")
	return cli.Group("scrub", "Manage the scrub, which periodically verifies every shard", status, scrubStartCommand(p, e),
		set("pause", "Pause scrubbing until resumed, even across restarts", true), set("resume", "Resume scrubbing", false), periodCommand(p, e), windowCommand(p, e))
}

func scrubStartCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON, wait bool
	var q adminapi.ScrubStart
	c := &cobra.Command{
		Use:   "start [DRIVE]",
		Short: "Start scrubbing one drive, or all drives, now",
		Example: `  ostraka admin scrub start
  ostraka admin scrub start /mnt/d3`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 1 {
				return errs.E("admin", errs.Invalid, "too many arguments: specify one drive, or none to scrub all drives")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if len(args) == 1 {
				if q.Drive, q.Path, err = named(args[0]); err != nil {
					return err
				}
			}
			f := cli.NewFollower(p, e, asJSON)
			var before, started adminapi.ScrubReport
			if wait { // A short scrub can finish before the server responds.
				if before, err = pollScrubs(cmd.Context(), f); err != nil {
					return err
				}
			}
			err = cli.ShowResult(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "scrub/start", Body: q}, asJSON, func(w io.Writer, s *adminapi.ScrubReport) error {
				return printScrubStarted(w, s, cmp.Or(strings.Join(args, ""), "all drives"))
			}, &started)
			if err != nil || !wait {
				return err
			}
			return followScrub(cmd.Context(), f, scrubbedDrives(q, before.Drives, started.Drives))
		},
	}
	c.Flags().BoolVar(&wait, "wait", false, "show progress until the scrub has finished; exit with code 1 if it finds damage")
	return cli.JSONFlag(nodeFlag(c, &q.Node), &asJSON)
}

// scrubbedDrives returns the drives among all that q selects. onNode lists the drives of the node that
// handled q.
func scrubbedDrives(q adminapi.ScrubStart, all, onNode []adminapi.Scrub) []adminapi.Scrub {
	return slices.DeleteFunc(all, func(d adminapi.Scrub) bool {
		local := slices.ContainsFunc(onNode, func(x adminapi.Scrub) bool { return x.Drive == d.Drive })
		return q != adminapi.ScrubStart{} && (!local || q.Drive != 0 && d.Drive != q.Drive || q.Path != "" && !disk.IsConfiguredAs(d.Path, q.Path))
	})
}

// printScrubStarted reports that a scrub was started. It omits the counts in s, which predate that
// scrub.
func printScrubStarted(w io.Writer, s *adminapi.ScrubReport, of string) error {
	if _, err := strconv.Atoi(of); err == nil {
		of = "drive " + of
	}
	when := "is starting, or speeding up if it was already running"
	if s.Paused {
		when = "is queued, but scrubbing is paused; resume it with: ostraka admin scrub resume"
	}
	_, err := fmt.Fprintf(w, "the scrub of %s %s\ncheck its progress with: ostraka admin scrub status\n", of, when)
	return err
}

func periodCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	return cli.JSONFlag(&cobra.Command{
		Use:   "period TIME",
		Short: "Set how often every shard is verified (default 30 days)",
		Example: `  ostraka admin scrub period 14d
  ostraka admin scrub period default`,
		Args: cli.Exactly(1, `missing argument: a period such as 14d or 36h, or "default"`),
		RunE: func(cmd *cobra.Command, args []string) error {
			d, err := parsePeriod(args[0])
			if err != nil {
				return err
			}
			sec := d.Seconds()
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "scrub/settings", Body: adminapi.ScrubSettings{Period: &sec}}, asJSON, printScrub)
		},
	}, &asJSON)
}

func windowCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	return cli.JSONFlag(&cobra.Command{
		Use:   "window START-END [ZONE]",
		Short: "Limit scrubs, checks and scans to a daily maintenance window",
		Long: `Limits periodic work to a daily window, so that idle disks can sleep. ZONE is a time zone name, and
defaults to UTC. "off" removes the window. If the window is too short, "scrub status" warns.`,
		Example: `  ostraka admin scrub window 22:00-04:00 Europe/Berlin
  ostraka admin scrub window off`,
		RunE: func(cmd *cobra.Command, args []string) error {
			text := strings.TrimSpace(strings.Join(args, " "))
			if text == "" {
				return errs.E("admin", errs.Invalid, `missing argument: a window such as 22:00-04:00, or "off"`)
			}
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "scrub/settings", Body: adminapi.ScrubSettings{Window: &text}}, asJSON, printScrub)
		},
	}, &asJSON)
}

func parsePeriod(text string) (time.Duration, error) {
	if text == "default" {
		return 0, nil
	}
	d, err := duration.Parse(text)
	if err != nil || d < adminapi.MinScrubPeriod || d > adminapi.MaxScrubPeriod {
		return 0, errs.E("admin", errs.Invalid, fmt.Sprintf("invalid period %q: expected a duration from 1h to 366d, such as 14d or 36h, or \"default\"", text))
	}
	return d, nil
}

func printScrub(w io.Writer, s *adminapi.ScrubReport) error {
	t := cli.Table(w)
	for _, warning := range s.Warnings {
		fmt.Fprintf(t, "warning\t%s\n", warning)
	}
	if s.Window != "" {
		fmt.Fprintf(t, "window\t%s\n", s.Window)
	}
	fmt.Fprintf(t, "period\t%s\npaused\t%v\n\nDRIVE\tSTATE\tDONE\tSHARDS\tBYTES\tFINDINGS\tSTARTED\tLAST FINISHED\tPATH\n", cli.Duration(time.Duration(s.Period*float64(time.Second))), s.Paused)
	for _, d := range s.Drives {
		done, begun := "-", "-"
		if d.Begun != nil {
			done, begun = fmt.Sprintf("%.1f%%", 100*d.Done), cli.Moment(d.Begun)
		}
		fmt.Fprintf(t, "%d\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", d.Drive, d.State, done, humanize.Comma(d.Shards), cli.BytesOf(d.Bytes), humanize.Comma(d.Bad), begun, cli.Moment(d.LastDone), d.Path)
	}
	return t.Flush()
}

// pollScrubs returns the scrub progress of the drives of all reachable nodes.
func pollScrubs(ctx context.Context, f *cli.Follower) (all adminapi.ScrubReport, err error) {
	var l adminapi.NodeList
	if _, err := f.Endpoint.Send(ctx, cli.Request{Method: http.MethodGet, Path: "nodes"}, &l); err != nil {
		return all, err
	}
	nodes := slices.DeleteFunc(l.Nodes, func(n adminapi.NodeStatus) bool {
		return len(n.Members) == 0 || n.State != "alive" || n.Unreachable != ""
	})
	if len(nodes) == 0 {
		nodes = []adminapi.NodeStatus{{}} // a standalone server
	}
	for _, n := range nodes {
		var s adminapi.ScrubReport
		if err := f.Poll(ctx, "scrub", n.ID, &s); err != nil {
			return all, err
		}
		all = adminapi.ScrubReport{Paused: s.Paused, Period: s.Period, Drives: append(all.Drives, s.Drives...)}
	}
	return all, nil
}

// followScrub waits until each of the drives has finished a round since its given status was read.
func followScrub(ctx context.Context, f *cli.Follower, drives []adminapi.Scrub) error {
	if len(drives) == 0 {
		return errs.E("admin", errs.Unavailable, "none of the selected drives reports its scrub; see `ostraka admin drive list`")
	}
	var findings int64
	const interrupted = "stopped watching; the scrub continues on the server; check it with: ostraka admin scrub status"
	err := f.Follow(ctx, interrupted, func(ctx context.Context) (bool, error) {
		s, err := pollScrubs(ctx, f)
		if err != nil {
			return false, err
		}
		finished, part, problem := 0, 0.0, ""
		findings = 0
		for _, before := range drives {
			i := slices.IndexFunc(s.Drives, func(d adminapi.Scrub) bool { return d.Drive == before.Drive })
			if i < 0 {
				return false, errs.E("admin", errs.Unavailable, fmt.Sprintf("drive %d is offline", before.Drive))
			}
			d := s.Drives[i]
			if d.LastDone != nil && (before.LastDone == nil || !d.LastDone.Equal(*before.LastDone)) {
				finished, findings, d.Done = finished+1, findings+d.Bad, 1
			}
			part += d.Done / float64(len(drives))
		}
		if s.Paused {
			problem = "scrubbing is paused; run `ostraka admin scrub resume`"
		}
		if finished < len(drives) {
			f.Progress("scrub", part, fmt.Sprintf("%d of %d drives done", finished, len(drives)), problem)
		}
		return finished == len(drives), nil
	})
	if err == nil && findings > 0 {
		err = errs.E("admin", errs.Corrupt, "the scrub found "+english.Plural(int(findings), "damaged shard", "")+"; follow the repairs with: ostraka admin heal status --wait")
	}
	return f.Finish(err, "the scrub of "+english.Plural(len(drives), "drive", "")+" found no damage")
}
