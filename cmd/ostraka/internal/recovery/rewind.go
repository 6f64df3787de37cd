package recovery

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/errs"
)

// rewinder runs the rewind command.
type rewinder struct {
	*cli.Follower
	adminapi.RewindRequest
}

func rewindCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON, sure, dryRun, status, cancel, activity bool
	var q adminapi.RewindRequest
	var to, since string
	c := &cobra.Command{
		Use: "rewind BUCKET --to TIME", Short: "Restore a versioned bucket to a point in time",
		Long: `Returns each key to its state at TIME. The version that was current at TIME is copied to become
the newest version. The copy normally shares the original's stored data. If the key was in a
deleted state at TIME, it gets a delete marker instead. No version is removed, so you can undo a
rewind.

Keys are restored one by one, not atomically. If a client writes to a key after the rewind has
started, that write is kept.

TIME can be a date ("2026-03-01"), a time of day ("14:30"), a date with a time, or a relative time
("2h ago"). This machine's time zone applies unless you add Z, UTC or an offset such as +02:00. To
find out when the damage began, use --activity. It shows how many versions were replaced or deleted
in each hour of the last 30 days, or of the bucket's undo window if that is longer.

Some keys may have no version from before TIME, because they were created later or because their
old versions have expired. By default, the command lists these keys and leaves them unchanged.
With --delete-newer, they get a delete marker.

A replica from another site has an original time and an arrival time. If these times give different
results, the rewind stops before it changes anything, and you must choose one with --times.

Use credentials of the account that owns the bucket. The rewind runs on the server, and the
command shows its progress until it finishes. If any key could not be restored, the command lists
it and exits with code 3. With --json, the command prints one JSON line for each status update. In
a dry run, it prints one line for each page of results.`,
		Example: `  ostraka admin rewind photos --activity
  ostraka admin rewind photos --to "2026-03-01 14:30" --dry-run
  ostraka admin rewind photos --to "2h ago" --prefix albums/ --delete-newer
  ostraka admin rewind photos --status`,
		Args: cli.Exactly(1, "missing argument: the name of the bucket"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			ctx, r := cmd.Context(), rewinder{cli.NewFollower(p, e, asJSON), q}
			defer r.End()
			r.Bucket = args[0]
			switch {
			case activity && (status || cancel || to != "" || q.DeleteNewer || q.Times != "" || dryRun):
				return errs.E("admin", errs.Invalid, "--activity changes nothing, and can be combined only with --prefix, --since and --json")
			case activity:
				return r.activity(ctx, since)
			case since != "":
				return errs.E("admin", errs.Invalid, "--since requires --activity; to choose the time of a rewind, use --to")
			case (status || cancel) && (status && cancel || to != "" || q.Prefix != "" || q.DeleteNewer || q.Times != "" || dryRun):
				return errs.E("admin", errs.Invalid, "use only one of --status, --cancel, or the flags that start a rewind (such as --to)")
			case status:
				return r.watch(ctx, nil, false)
			case cancel:
				return r.cancel(ctx)
			case to == "":
				return errs.E("admin", errs.Invalid, `missing --to: specify a time such as "2026-03-01 14:30" or "2h ago"; --activity shows when versions were replaced`)
			}
			if r.To, err = cli.ParsePastTime(to, time.Now()); err != nil {
				return err
			}
			if dryRun {
				return r.dryRun(ctx)
			}
			return r.start(ctx, sure)
		},
	}
	fs := c.Flags()
	fs.StringVar(&to, "to", "", "`TIME` to restore the bucket to, such as \"2026-03-01 14:30 UTC\", \"yesterday 18:00\" or \"2h ago\"")
	fs.StringVar(&q.Prefix, "prefix", "", "restore only the keys that start with `PREFIX`")
	fs.BoolVar(&q.DeleteNewer, "delete-newer", false, "add a delete marker to each key whose versions are all newer than the --to time")
	fs.StringVar(&q.Times, "times", "", "date replicas from other sites by this `KIND` of time: original (when written) or arrival (when received)")
	fs.BoolVar(&activity, "activity", false, "show how many versions were replaced or deleted in each hour, and change nothing")
	fs.StringVar(&since, "since", "", "with --activity, start at `TIME`")
	fs.BoolVar(&dryRun, "dry-run", false, "list the changes without making them")
	fs.BoolVarP(&sure, "yes", "y", false, "do not ask for confirmation")
	fs.BoolVar(&status, "status", false, "follow the bucket's latest rewind and show its result")
	fs.BoolVar(&cancel, "cancel", false, "stop the bucket's rewind; keys that are already restored stay restored")
	return cli.JSONFlag(c, &asJSON)
}

// preview returns one page of a dry run. Before the first page, it prints the plan and the warnings.
func (r rewinder) preview(ctx context.Context, after string) (*adminapi.RewindPreview, error) {
	page := new(adminapi.RewindPreview)
	q := adminapi.RewindPreviewRequest{Bucket: r.Bucket, To: r.To, Prefix: r.Prefix, DeleteNewer: r.DeleteNewer, Times: r.Times, After: after}
	if _, err := r.Endpoint.Send(ctx, cli.Request{Method: http.MethodPost, Path: "rewinds/preview", Body: q}, page); err != nil {
		return nil, err
	}
	if after == "" && !r.AsJSON {
		newer := "are left as they are"
		if r.DeleteNewer {
			newer = "get a delete marker"
		}
		fmt.Fprintf(r.Process.Stdout, "%s\nKeys without a version from before that time %s.\n", rewindTitle(r.Bucket, r.Prefix, r.To), newer)
		printRewindWarnings(r.Process.Stdout, page.Warnings)
	}
	return page, nil
}

func printRewindWarnings(w io.Writer, warnings []string) {
	for _, warning := range warnings {
		fmt.Fprintf(w, "warning: %s\n", cli.OneLine(warning))
	}
}

func rewindTitle(bucket, prefix string, to time.Time) string {
	if prefix != "" {
		bucket = "the keys under " + strconv.Quote(prefix) + " in " + bucket
	}
	return "Rewind " + bucket + " to " + cli.DescribePastTime(to, time.Now()) + "."
}

func (r rewinder) dryRun(ctx context.Context) error {
	var counts adminapi.RewindCounts
	for after := ""; ; {
		page, err := r.preview(ctx, after)
		if err != nil {
			return err
		}
		if counts.Add(page.Counts); r.AsJSON {
			cli.PrintJSONLine(r.Follower, page)
		} else {
			printRewindKeys(r.Process.Stdout, page.Keys, true)
		}
		if after = page.Next; after == "" {
			break
		}
	}
	if !r.AsJSON {
		fmt.Fprintf(r.Process.Stdout, "dry run, nothing was changed: %s\n", describeRewindCounts(&counts))
	}
	if counts.Failed > 0 {
		return errs.E("admin", errs.Precondition, english.Plural(int(counts.Failed), "key", "")+" cannot be restored")
	}
	return nil
}

func (r rewinder) start(ctx context.Context, sure bool) error {
	if _, err := r.preview(ctx, ""); err != nil {
		return err
	}
	if err := r.Process.MayGoOn(sure, r.AsJSON); err != nil {
		return err
	}
	if err := r.Process.Ask(sure); err != nil {
		return err
	}
	started := new(adminapi.Rewind)
	if _, err := r.Endpoint.Send(ctx, cli.Request{Method: http.MethodPost, Path: "rewinds/start", Body: r.RewindRequest}, started); err != nil {
		return err
	}
	return r.watch(ctx, started, false)
}

func (r rewinder) cancel(ctx context.Context) error {
	x := new(adminapi.Rewind)
	q := cli.Request{Method: http.MethodPost, Path: "rewinds/cancel", Body: adminapi.RewindCancelRequest{Bucket: r.Bucket}}
	if _, err := r.Endpoint.Send(ctx, q, x); err != nil {
		return err
	}
	return r.watch(ctx, x, true)
}

// watch follows the rewind x until it ends, and prints its result. If x is nil, it follows the bucket's
// latest rewind. If canceling is set, an incomplete rewind is not an error.
func (r rewinder) watch(ctx context.Context, x *adminapi.Rewind, canceling bool) error {
	introduce := x == nil || canceling
	interrupted := "stopped watching; the rewind continues on the server; follow it with `ostraka admin rewind " +
		r.Bucket + " --status`, or stop it with --cancel"
	err := r.Follow(ctx, interrupted, func(ctx context.Context) (bool, error) {
		var status adminapi.RewindStatus
		raw, err := r.Endpoint.Send(ctx, cli.Request{Method: http.MethodGet, Path: "rewinds", Query: url.Values{"bucket": {r.Bucket}}}, &status)
		switch latest := status.Rewind; {
		case err != nil:
			return false, err
		case x == nil && latest == nil:
			return false, errs.E("admin", errs.NotFound, "the bucket has not been rewound")
		case x != nil && (latest == nil || latest.Started.Before(x.Started)):
			return false, errs.E("admin", errs.Unavailable, "the rewind was started, but this server does not report its status yet")
		case x != nil && !latest.Started.Equal(x.Started):
			return false, errs.E("admin", errs.Precondition, "the rewind has ended, but its result is no longer available because a newer rewind has started")
		}
		if x = status.Rewind; r.AsJSON {
			r.JSON(raw)
			return !x.Active(), nil
		}
		if introduce {
			introduce = false
			r.End()
			fmt.Fprintln(r.Process.Stdout, rewindTitle(x.Bucket, x.Prefix, x.To))
		}
		if x.Active() && x.Error != "" {
			r.Line("waiting: "+cli.OneLine(x.Error), x.Error)
		} else if x.Active() && x.Checked > 0 && x.Counts.Keys() == 0 {
			r.Line("checking: "+english.Plural(int(x.Checked), "key", ""), "checking")
		} else if x.Active() {
			r.Line(x.State+": "+describeRewindCounts(&x.Counts), x.State)
		}
		return !x.Active(), nil
	})
	if err != nil {
		return err
	}
	if !r.AsJSON {
		printRewind(r.Process.Stdout, x)
	}
	switch missed := x.Counts.Failed + x.Counts.Skipped; {
	case canceling:
	case x.TimesRequired:
		return errs.E("admin", errs.Precondition, cli.OneLine(x.Error))
	case x.State == adminapi.RewindFailed:
		return errs.E("admin", errs.Precondition, "the rewind stopped before all keys were processed: "+cli.OneLine(x.Error))
	case x.State == adminapi.RewindCanceled:
		return errs.E("admin", errs.Canceled, "the rewind was canceled before all keys were processed")
	case missed > 0:
		return errs.E("admin", errs.Precondition, english.Plural(int(missed), "key", "")+" could not be restored")
	}
	return nil
}

// printRewind prints the result of a rewind that has ended.
func printRewind(w io.Writer, x *adminapi.Rewind) {
	printRewindKeys(w, x.Keys, false)
	if more := x.Counts.NoVersion + x.Counts.Skipped + x.Counts.Failed - int64(len(x.Keys)); more > 0 {
		fmt.Fprintf(w, "and %s more; use --dry-run to list all keys that are not restored yet\n", humanize.Comma(more))
	}
	if !x.TimesRequired {
		printRewindWarnings(w, x.Warnings)
	}
	fmt.Fprintf(w, "%s after %s: %s\n", x.State, cli.Duration(x.Ended.Sub(x.Started)), describeRewindCounts(&x.Counts))
	if x.State == adminapi.RewindDone && x.Counts.Restored+x.Counts.Deleted == 0 || x.TimesRequired {
		return
	}
	undo := "ostraka admin rewind " + x.Bucket + " --to " + x.Started.UTC().Format(time.RFC3339Nano)
	if x.Prefix != "" {
		undo += " --prefix '" + cli.ShellQuoted(x.Prefix) + "'"
	}
	if x.Times != "" { // The bucket has replicas, and the undo returns to the state of this site.
		undo += " --times " + adminapi.RewindArrivalTimes
	}
	fmt.Fprintf(w, "To undo the rewind, together with any later writes:\n  %s\n", undo)
}

func printRewindKeys(w io.Writer, keys []adminapi.RewindKey, dryRun bool) {
	for _, k := range keys {
		text := k.Outcome
		switch k.Outcome {
		case adminapi.RewindRestored:
			text = "would restore version " + cli.OneLine(k.VersionID)
		case adminapi.RewindDeleted:
			if text = "would add a delete marker"; k.VersionID == "" {
				text += "; no version from the --to time"
			}
		case adminapi.RewindNoVersion:
			text = "no version from the --to time"
		case adminapi.RewindSkipped:
			text = "skipped: written after the rewind started"
		case adminapi.RewindKeyFailed:
			if text = "failed: " + cli.OneLine(k.Error); dryRun {
				text = "would fail: " + cli.OneLine(k.Error)
			}
		}
		fmt.Fprintf(w, "%s: %s\n", strconv.Quote(k.Key), text)
	}
}

func describeRewindCounts(c *adminapi.RewindCounts) string {
	text := fmt.Sprintf("%s, %s restored (%s, %s copied), %s deleted, %s unchanged", english.Plural(int(c.Keys()), "key", ""),
		humanize.Comma(c.Restored), cli.BytesOf(c.RestoredBytes), cli.BytesOf(c.CopiedBytes), humanize.Comma(c.Deleted), humanize.Comma(c.Unchanged))
	add := func(n int64, label string) {
		if n > 0 {
			text += ", " + humanize.Comma(n) + " " + label
		}
	}
	add(c.NoVersion, "without a version from the --to time")
	add(c.Skipped, "skipped")
	add(c.Failed, "failed")
	return text
}
