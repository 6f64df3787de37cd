package recovery

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/errs"
)

// lostPageTimeout allows for a page that verifies very large objects.
const lostPageTimeout = 6 * time.Hour

func lostCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	return cli.Group("lost", "List and write off lost objects, and recover from losing too many drives",
		lostListCommand(p, e), cli.AlwaysWaits(lostWriteOffCommand(p, e)), lostAcceptCommand(p, e), lostReportCommand(p, e), lostReleaseCommand(p, e))
}

func lostListCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON, verify bool
	var filter lostFilter
	c := cli.JSONFlag(&cobra.Command{
		Use:   "list",
		Short: "List the versions and uploads that missing drives or damaged shards affect",
		Long: `Examines all records on the online drives. It needs no quorum. Each entry has one of these states:

  lost         Too few intact shards exist on the drives that are not retired.
  written-off  An operator has acknowledged the loss with "lost write-off".
  unavailable  The version needs an offline drive, or the restart of its partition.
  uncertain    The newest surviving record might be outdated.
  unrecorded   Shards of a write exist, but no surviving record refers to them.

With --json, each entry is one line. The last line has the totals, and what the list cannot know.`,
		Example: "  ostraka admin lost list\n  ostraka admin lost list --json > lost.jsonl",
		Args:    cli.Exactly(0, "list takes no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			summary := lostSummary{Totals: map[string]int{}}
			err := filter.eachPage(cmd.Context(), e, verify, func(page *adminapi.LostPage) error {
				return summary.printPage(p.Stdout, page, asJSON)
			})
			if err != nil {
				return err
			}
			if len(summary.Totals) == 0 && filter.isSet() && !asJSON {
				fmt.Fprintf(p.Stdout, "no entry matches %s\n", &filter)
			}
			return summary.print(p.Stdout, asJSON)
		},
	}, &asJSON)
	filter.flags(c)
	c.Flags().BoolVar(&verify, "verify", false, "read all shards, to also find damage that no read or check has reported")
	return c
}

// eachLostPage calls visit for each page of the list of affected objects.
func eachLostPage(ctx context.Context, e *cli.Endpoint, verify bool, visit func(*adminapi.LostPage) error) error {
	query := url.Values{"verify": {strconv.FormatBool(verify)}}
	for {
		var page adminapi.LostPage
		_, err := e.Send(ctx, cli.Request{Method: http.MethodGet, Path: "lost", Query: query, Timeout: lostPageTimeout}, &page)
		if err == nil {
			err = visit(&page)
		}
		if query.Set("cursor", page.Next); err != nil || page.Next == "" {
			return err
		}
	}
}

// describeLost formats an entry as one line.
func describeLost(x *adminapi.LostEntry) string {
	version := cli.OneLine(cmp.Or(x.VersionID, "-"))
	if x.UploadID != "" {
		version = fmt.Sprintf("upload %s, part %d", x.UploadID, x.Part)
	} else if x.Deleted {
		version += " (deleted)"
	}
	return fmt.Sprintf("%-11s  %s  %q  %s", x.State, x.Bucket, x.Key, version)
}

// lostSummary is the end of the output of `lost list`.
type lostSummary struct {
	Totals  map[string]int `json:"totals"` // by state
	Unknown []string       `json:"unknown,omitempty"`
}

func (s *lostSummary) printPage(w io.Writer, page *adminapi.LostPage, asJSON bool) (err error) {
	for _, text := range page.Unknown {
		if !slices.Contains(s.Unknown, text) {
			s.Unknown = append(s.Unknown, text)
		}
	}
	for _, x := range page.Entries {
		if s.Totals[x.State]++; asJSON {
			err = json.NewEncoder(w).Encode(x)
		} else {
			_, err = fmt.Fprintln(w, describeLost(&x))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *lostSummary) print(w io.Writer, asJSON bool) error {
	if asJSON {
		return json.NewEncoder(w).Encode(s)
	}
	t := cli.Table(w)
	fmt.Fprintf(t, "%d lost, %d unavailable, %d uncertain, %d unrecorded",
		s.Totals["lost"], s.Totals["unavailable"], s.Totals["uncertain"], s.Totals["unrecorded"])
	if n := s.Totals[adminapi.LostStateWrittenOff]; n > 0 {
		fmt.Fprintf(t, ", %d written off", n)
	}
	fmt.Fprintln(t)
	for _, text := range s.Unknown {
		fmt.Fprintf(t, "unknown\t%s\n", text)
	}
	return t.Flush()
}

func lostAcceptCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	var number string
	return cli.WaitFlag(cli.JSONFlag(&cobra.Command{
		Use:   "accept [PLAN]",
		Short: "Restart the partitions that have lost their quorum",
		Long: `Without PLAN, shows what accepting the loss would do, and the number of that plan. With PLAN,
restarts the partitions that have too few drives left from their newest surviving records. First
retire the missing drives, with "drive replace --force" or "node drain --dead --accept-loss".

Warning: This cannot be undone. Keys might revert, reappear or be absent, and retention periods and
legal holds might revert too. Replication and lifecycle rules pause in all buckets.`,
		Example: "  ostraka admin lost accept\n  ostraka admin lost accept 1-5f0c2a9e41d7",
		Args: func(cmd *cobra.Command, args []string) error {
			return cli.Exactly(min(len(args), 1), "specify at most one plan number")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 && cmd.Flags().Changed("wait") {
				return errs.E("admin", errs.Invalid, "--wait requires a plan number")
			} else if len(args) == 0 {
				return cli.Show(cmd, p, e, cli.Request{Method: http.MethodGet, Path: "lost/plan"}, asJSON, printLossPlan)
			}
			var loss adminapi.LossReport
			err := cli.ShowResult(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "lost/accept", Body: adminapi.AcceptLossRequest{Number: args[0]}}, asJSON, printLoss, &loss)
			number = loss.Number
			return err
		},
	}, &asJSON), p, e, "the partitions have restarted", func(ctx context.Context, f *cli.Follower) error { return followRestart(ctx, f, number) })
}

func printLossPlan(w io.Writer, plan *adminapi.LossPlan) error {
	if plan.Problem != "" {
		return errs.E("admin", errs.Precondition, plan.Problem)
	}
	t := cli.Table(w)
	fmt.Fprintf(t, "retired\t%s\n", adminapi.Numbered(plan.Drives))
	fmt.Fprintf(t, "restart\t%d of %d partitions; %d might have outdated records, and %d of those have no surviving drive\n",
		plan.Partitions, plan.Total, plan.Uncertain, plan.Empty)
	for _, text := range plan.Warnings {
		fmt.Fprintf(t, "WARNING\t%s\n", text)
	}
	fmt.Fprintf(t, "\nNothing has changed yet. To confirm this plan, run: ostraka admin lost accept %s\n", plan.Number)
	return t.Flush()
}

func printLoss(w io.Writer, r *adminapi.LossReport) error {
	t := cli.Table(w)
	var retired string // A repair of damaged databases retires no drive.
	if len(r.Drives) > 0 {
		retired = adminapi.Numbered(r.Drives) + ", "
	}
	fmt.Fprintf(t, "loss %d\t%saccepted %s with plan %s\n", r.ID, retired, cli.Moment(&r.Accepted), r.Number)
	fmt.Fprintf(t, "partitions\t%d affected; %d might have outdated records\n", len(r.Partitions), len(r.Uncertain))
	if r.Restarting > 0 {
		fmt.Fprintf(t, "restart\t%d partitions are waiting for new drives; see `ostraka admin heal status` or `layout show`\n", r.Restarting)
	} else {
		fmt.Fprintln(t, "restart\tcomplete")
	}
	fmt.Fprintf(t, "buckets\t%d were paused; see `ostraka admin paused list`\n", r.Buckets)
	if r.Released.IsZero() {
		fmt.Fprintf(t, "unreferenced shards\tkept until you run `ostraka admin lost release %d`\n", r.ID)
	} else {
		fmt.Fprintf(t, "unreferenced shards\treleased %s\n", cli.Moment(&r.Released))
	}
	return t.Flush()
}

func lostReportCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	return cli.JSONFlag(&cobra.Command{
		Use:     "report",
		Short:   "Show the accepted losses and the progress of their restarts",
		Example: "  ostraka admin lost report",
		Args:    cli.Exactly(0, "report takes no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodGet, Path: "lost/reports"}, asJSON, func(w io.Writer, all *adminapi.LossReports) (err error) {
				if len(all.Losses) == 0 {
					_, err = fmt.Fprintln(w, "no loss has been accepted")
				}
				for i := range all.Losses {
					err = cmp.Or(err, printLoss(w, &all.Losses[i]))
				}
				return err
			})
		},
	}, &asJSON)
}

func lostReleaseCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	return cli.JSONFlag(&cobra.Command{
		Use:   "release LOSS",
		Short: "Allow the deletion of the shards that were kept after a loss",
		Long: `After "lost accept", Ostraka keeps all unreferenced shards of the keys in the restarted partitions,
because their records might be on a lost drive. This command lets garbage collection delete them.
LOSS is the number that "lost report" shows. If "ostraka repair" has recorded the loss, its old
databases are deleted too, once the health state is healthy.

Warning: "ostraka salvage" can then no longer use these shards, and "lost list" no longer shows the
uncertain and unrecorded keys of this loss.`,
		Example: "  ostraka admin lost release 1",
		Args:    cli.Exactly(1, "specify the number of the loss; see `ostraka admin lost report`"),
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := strconv.ParseUint(args[0], 10, 64)
			if err != nil {
				return errs.E("admin", errs.Invalid, fmt.Sprintf("%q is not the number of a loss; see `ostraka admin lost report`", args[0]))
			}
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "lost/release", Body: adminapi.ReleaseLossRequest{ID: id}}, asJSON, printLoss)
		},
	}, &asJSON)
}

// followRestart waits until the partitions of the loss with the given plan number have restarted.
func followRestart(ctx context.Context, f *cli.Follower, number string) error {
	const interrupted = "stopped watching; the restart continues on the server; check it with: ostraka admin lost report"
	return f.Finish(f.Follow(ctx, interrupted, func(ctx context.Context) (bool, error) {
		var all adminapi.LossReports
		err := f.Poll(ctx, "lost/reports", "", &all)
		i := slices.IndexFunc(all.Losses, func(r adminapi.LossReport) bool { return r.Number == number })
		if i < 0 {
			return false, err
		}
		left, total := all.Losses[i].Restarting, len(all.Losses[i].Partitions)
		if left > 0 {
			f.Progress("restart", 1-float64(left)/float64(max(total, left)), fmt.Sprintf("%d partitions left", left), "")
		}
		return left == 0, nil
	}), "the restart is complete")
}
