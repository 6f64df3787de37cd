package buckets

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"time"
	"unicode/utf8"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/textenc"
)

func lifecycleCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	return cli.Group("lifecycle", "Monitor and preview lifecycle expirations and transitions", lifecycleStatusCommand(p, e), lifecycleTryCommand(p, e))
}

func lifecycleStatusCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	return cli.JSONFlag(&cobra.Command{
		Use: "status", Short: "Show the results of the last lifecycle run and when the next action is due", Args: cli.Exactly(0, "status takes no argument"), Example: "  ostraka admin lifecycle status",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodGet, Path: "lifecycle"}, asJSON, printLifecycle)
		},
	}, &asJSON)
}

func lifecycleTryCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	var file string
	c := &cobra.Command{
		Use:   "try BUCKET",
		Short: "Preview the next run of a bucket's lifecycle rules",
		Long: `Shows the actions that the lifecycle rules of BUCKET would take at the next midnight UTC, based on
the objects that exist now. Nothing is changed. The command lists all versions in the bucket,
which takes about one second per 100,000 versions.

Use --file to preview rules before you set them on the bucket. The file contains XML, or JSON in
the format of "aws s3api put-bucket-lifecycle-configuration".`,
		Example: `  ostraka admin lifecycle try backups
  ostraka admin lifecycle try backups --file rules.json`,
		Args: cli.Exactly(1, "missing argument: bucket name"),
		RunE: func(cmd *cobra.Command, args []string) error {
			q := adminapi.LifecycleTry{Bucket: args[0]}
			if file != "" {
				text, err := readRules(p, file)
				if err != nil {
					return err
				}
				q.Rules = text
			}
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "lifecycle/try", Body: q, Timeout: trialTimeout}, asJSON, printTrial)
		},
	}
	c.Flags().StringVarP(&file, "file", "f", "", "preview the rules in `FILE` instead of the bucket's rules; use - for standard input")
	return cli.JSONFlag(c, &asJSON)
}

// trialTimeout is long enough to list a few hundred million versions.
const trialTimeout = time.Hour

func readRules(p cli.Process, file string) (string, error) {
	from := io.Reader(p.Stdin)
	if file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return "", &errs.Error{Op: "admin", Kind: errs.Invalid, Msg: file + " cannot be read", Err: err}
		}
		defer f.Close()
		from = f
	}
	raw, err := io.ReadAll(io.LimitReader(from, adminapi.MaxRules+1))
	switch {
	case err != nil:
		return "", errs.As("admin", errs.Invalid, err)
	case len(raw) > adminapi.MaxRules:
		return "", errs.E("admin", errs.Invalid, "the lifecycle rules file is too large")
	}

	text, err := textenc.Decode(raw) // The request is JSON, which can carry only UTF-8.
	switch {
	case err != nil:
		return "", errs.E("admin", errs.Invalid, file+": "+errs.Public(err))
	case !utf8.Valid(text):
		return "", errs.E("admin", errs.Invalid, file+" is not valid UTF-8: save it again as UTF-8")
	case len(text) == 0:
		return "", errs.E("admin", errs.Invalid, "the lifecycle rules file is empty")
	}
	return string(text), nil
}

func printLifecycle(w io.Writer, s *adminapi.LifecycleStatus) error {
	t := cli.Table(w)
	fmt.Fprintf(t, "buckets with rules\t%d\n", s.Buckets)
	if s.Begun == nil {
		fmt.Fprint(t, "last run\tnone yet\n")
	} else {
		fmt.Fprintf(t, "last run\t%s", cli.Moment(s.Begun))
		if s.Ended == nil {
			fmt.Fprint(t, " (still running)")
		}
		fmt.Fprintln(t)
		for _, x := range []struct {
			what     string
			n, bytes int64
		}{{"versions removed", s.Removed, s.RemovedBytes}, {"delete markers removed", s.RemovedMarkers, 0}, {"delete markers created", s.Marked, 0},
			{"versions transitioned", s.Transitions, s.TransitionsBytes}, {"uploads aborted", s.Aborted, 0}, {"blocked by Object Lock", s.Locked, 0}, {"failed, will be retried", s.Failed, 0}} {
			if x.n == 0 {
				continue
			}
			fmt.Fprintf(t, "%s\t%s", x.what, humanize.Comma(x.n))
			if x.bytes > 0 {
				fmt.Fprintf(t, ", %s", cli.BytesOf(x.bytes))
			}
			fmt.Fprintln(t)
		}
	}
	if s.Next != nil {
		fmt.Fprintf(t, "next due\t%s\n", cli.Moment(s.Next))
	}
	if s.Silent > 0 {
		fmt.Fprintf(t, "offline drives\t%d (their results are not included)\n", s.Silent)
	}
	return t.Flush()
}

func printTrial(w io.Writer, l *adminapi.LifecycleTrial) error {
	when := l.At.Format("2006-01-02 15:04 UTC")
	if len(l.Rules) == 0 {
		_, err := fmt.Fprintf(w, "no existing object has an action due at %s\n", when)
		return err
	}
	fmt.Fprintf(w, "actions due at %s:\n\n", when)
	t := cli.Table(w)
	fmt.Fprintln(t, "RULE\tACTION\tOBJECTS\tBYTES\tLOCKED")
	for _, r := range l.Rules {
		action := map[string]string{"delete": "delete objects", "remove_version": "remove versions", "abort_upload": "abort uploads", "transition": "transition to " + r.Class}[r.Action]
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\n", r.ID, action, humanize.Comma(r.Objects), cli.BytesOf(r.Bytes), humanize.Comma(r.Locked))
	}
	return t.Flush()
}
