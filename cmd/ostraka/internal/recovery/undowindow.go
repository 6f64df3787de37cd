package recovery

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/errs"
)

func undoWindowCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	list := &cobra.Command{
		Use: "list", Short: "List the undo windows and their pending changes",
		Args: cli.Exactly(0, "list takes no argument"), Example: "  ostraka admin undo-window list",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodGet, Path: "undo-windows"}, asJSON, printUndoWindows)
		},
	}
	return cli.Group("undo-window", "Keep replaced and deleted versions for a number of days",
		cli.JSONFlag(list, &asJSON), setUndoWindowCommand(p, e), disableUndoWindowCommand(p, e), cancelUndoWindowCommand(p, e))
}

func setUndoWindowCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var o undoWindowOptions
	var strict bool
	c := &cobra.Command{
		Use: "set BUCKET DAYS", Short: "Enable the undo window of a bucket, or change its length or mode",
		Long: `Sets the undo window of a bucket with Object Lock. No user can then remove a version while it is
current, or for DAYS days after it was overwritten or deleted. Existing versions are covered too.

A new window is strict, which protects the bucket against stolen root keys. A strict window also
keeps delete markers, and admin commands that can destroy data or admit a node must then run on a
server. In a cluster, all storage nodes must be online when you enable the first strict window.
An existing window keeps its mode, unless you add --strict or --strict=false.

A longer window and strict mode apply immediately. A shorter window, and leaving strict mode, take
effect after the current window has passed. To skip that wait, run the command on a server with
--immediately. That ends no Object Lock retention or legal hold.`,
		Args: cli.Exactly(2, "missing arguments: bucket name and number of days"),
		Example: `  ostraka admin undo-window set backups 30
  ostraka admin undo-window set backups 7 --immediately`,
		RunE: func(cmd *cobra.Command, args []string) error {
			name, err := cli.ParseBucket(cmd, args[0])
			if err != nil {
				return err
			}
			days, err := strconv.Atoi(strings.TrimSuffix(args[1], "d"))
			if err != nil || days < 1 || days > bucket.MaxUndoDays {
				return errs.E("admin", errs.Invalid, fmt.Sprintf(
					"invalid window %q: expected 1 to %d days; to turn it off, run `ostraka admin undo-window disable`", args[1], bucket.MaxUndoDays))
			}
			q := adminapi.UndoWindowRequest{Bucket: name, Days: &days, Immediately: o.immediately}
			if cmd.Flags().Changed("strict") {
				q.Strict = &strict
			}
			if err := confirmUndoWindow(cmd.Context(), p, e, q, o); err != nil {
				return err
			}
			return cli.Show(cmd, p, e, undoWindowRequest(q), o.asJSON, printUndoWindows)
		},
	}
	c.Flags().BoolVar(&strict, "strict", false, "protect against stolen root keys, as a new window does by default; --strict=false selects an ordinary window")
	return o.addFlags(c)
}

func disableUndoWindowCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var o undoWindowOptions
	return o.addFlags(&cobra.Command{
		Use: "disable BUCKET", Short: "Disable the undo window of a bucket after the window has passed",
		Long: `Disables the undo window of a bucket after the window has passed once more. Until then, the window
stays in force, the doctor warns of the change, and you can cancel it. The change then releases all
versions, including those that were overwritten while it was pending.

To skip the wait, run the command on a server with --immediately. It then asks for confirmation.
That ends no Object Lock retention or legal hold.`,
		Args:    cli.Exactly(1, "missing argument: bucket name"),
		Example: "  ostraka admin undo-window disable backups",
		RunE: func(cmd *cobra.Command, args []string) error {
			name, err := cli.ParseBucket(cmd, args[0])
			if err != nil {
				return err
			}
			q := adminapi.UndoWindowRequest{Bucket: name, Days: new(0), Immediately: o.immediately}
			if o.immediately {
				if err := confirmUndoWindow(cmd.Context(), p, e, q, o); err != nil {
					return err
				}
			}
			return cli.Show(cmd, p, e, undoWindowRequest(q), o.asJSON, printUndoWindows)
		},
	})
}

// undoWindowOptions are the flags of the commands that can weaken a window.
type undoWindowOptions struct{ asJSON, sure, immediately bool }

func (o *undoWindowOptions) addFlags(c *cobra.Command) *cobra.Command {
	c.Flags().BoolVar(&o.immediately, "immediately", false, "weaken the window without waiting; requires access to a server's drives")
	c.Flags().BoolVarP(&o.sure, "yes", "y", false, "do not ask for confirmation")
	return cli.JSONFlag(c, &o.asJSON)
}

// confirmUndoWindow explains the effect of q on the bucket's present window, and asks for confirmation.
func confirmUndoWindow(ctx context.Context, p cli.Process, e *cli.Endpoint, q adminapi.UndoWindowRequest, o undoWindowOptions) error {
	if !o.asJSON {
		var list adminapi.UndoWindowList
		_, err := e.Send(ctx, cli.Request{Method: http.MethodGet, Path: "undo-windows"}, &list)
		switch {
		case errs.Is(err, errs.Denied): // Changing a window does not require the permission to list it.
			fmt.Fprintln(p.Stdout, explainUnknownUndoWindow(q))
		case err != nil:
			return err
		default:
			var current adminapi.UndoWindow
			if i := slices.IndexFunc(list.Windows, func(w adminapi.UndoWindow) bool { return w.Bucket == q.Bucket }); i >= 0 {
				current = list.Windows[i]
			}
			fmt.Fprintln(p.Stdout, strings.Join(explainUndoWindow(current, q), "\n"))
		}
	}
	if err := p.MayGoOn(o.sure, o.asJSON); err != nil {
		return err
	}
	if !o.sure && *q.Days != 0 && isBeingImported(ctx, e, q.Bucket) {
		fmt.Fprintln(p.Stdout, "Warning:", adminapi.ImportWindowWarning(q.Bucket))
	}
	return p.Ask(o.sure)
}

// isBeingImported reports whether a bucket is known to be part of an unfinished import.
func isBeingImported(ctx context.Context, e *cli.Endpoint, name string) bool {
	var list adminapi.UsableBuckets
	_, err := e.Send(ctx, cli.Request{Method: http.MethodGet, Path: "buckets/mine"}, &list)
	return err == nil && slices.ContainsFunc(list.Buckets, func(b adminapi.UsableBucket) bool { return b.Bucket == name && b.ReadOnly })
}

const (
	undoLocksStay = "Object Lock retentions and legal holds stay in force."
	undoNotStrict = "An ordinary window does not protect against stolen root keys or admin permissions, " +
		"and a client that removes delete markers makes a rewind restore deleted keys."
)

// explainUnknownUndoWindow is like explainUndoWindow for a caller who may not list the windows.
func explainUnknownUndoWindow(q adminapi.UndoWindowRequest) string {
	text := "The current window of " + q.Bucket + " is unknown, because you may not list it. "
	if q.Immediately {
		return text + "The change applies immediately, and can release protected versions. " + undoLocksStay
	}
	text += "A longer window applies immediately, and a weaker one after the current window has passed."
	switch {
	case q.Strict == nil:
		text += " A new window is strict, and an existing one keeps its mode."
	case !*q.Strict:
		text += "\n" + undoNotStrict
	}
	return text
}

// explainUndoWindow returns sentences that describe the effect of q on the current window, which is
// zero if there is none.
func explainUndoWindow(current adminapi.UndoWindow, q adminapi.UndoWindowRequest) (lines []string) {
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	days := *q.Days
	request := bucket.UndoRequest{Days: uint32(days), Strict: q.Strict}
	strict := request.WantsStrict(bucket.UndoWindow{Days: uint32(current.Days), Strict: current.Strict})
	isWeaker := days < current.Days || current.Strict && !strict
	wait := formatUndoDays(max(days, current.Days))

	if isWeaker && !q.Immediately && days > current.Days {
		add("This lengthens the window of %s to %s immediately, and schedules a change that ends strict mode.", q.Bucket, wait)
	}
	switch pending := current.Pending; {
	case days == 0:
		add("This disables the window of %s immediately. Users and lifecycle rules can then remove all of its versions.", q.Bucket)
		add(undoLocksStay)
		return lines
	case !isWeaker:
		add("No user can remove a version in %s while it is current, or for %s after it was overwritten or deleted.", q.Bucket, wait)
		add("Shortening or disabling this window takes %s, unless you do it on a server with --immediately.", wait)
	case q.Immediately:
		add("This sets the window of %s to %s immediately. Users and lifecycle rules can then remove the versions "+
			"that were overwritten or deleted before that period.", q.Bucket, formatUndoDays(days))
		add(undoLocksStay)
	case pending != nil && pending.Days == days && pending.Strict == strict:
		add("This change of the window of %s is already pending, and takes effect on %s.", q.Bucket, cli.Moment(&pending.At))
	default:
		add("This change takes effect in %s, after the window of %s has passed. Until then, you cannot free the space "+
			"of protected versions, even if the drives are full.", wait, q.Bucket)
		add("To skip the wait, run the command on a server with --immediately.")
	}

	switch {
	case !strict:
		add(undoNotStrict)
	case !current.Strict:
		add("In strict mode, a delete marker cannot be removed while a version lies below it, " +
			"and admin commands that can destroy data or admit a node must run on a server.")
	}
	return lines
}

func cancelUndoWindowCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	return cli.JSONFlag(&cobra.Command{
		Use: "cancel BUCKET", Short: "Cancel the pending change of an undo window",
		Args:    cli.Exactly(1, "missing argument: bucket name"),
		Example: "  ostraka admin undo-window cancel backups",
		RunE: func(cmd *cobra.Command, args []string) error {
			name, err := cli.ParseBucket(cmd, args[0])
			if err != nil {
				return err
			}
			q := adminapi.CancelUndoWindowChangeRequest{Bucket: name}
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "undo-windows/cancel", Body: q}, asJSON, printUndoWindows)
		},
	}, &asJSON)
}

func undoWindowRequest(q adminapi.UndoWindowRequest) cli.Request {
	return cli.Request{Method: http.MethodPost, Path: "undo-windows/set", Body: q}
}

func formatUndoDays(days int) string {
	if days == 1 {
		return "1 day"
	}
	return fmt.Sprintf("%d days", days)
}

func printUndoWindows(w io.Writer, l *adminapi.UndoWindowList) error {
	if len(l.Windows) == 0 {
		_, err := fmt.Fprintln(w, "no bucket has an undo window")
		return err
	}
	t := cli.Table(w)
	fmt.Fprintln(t, "BUCKET\tWINDOW\tPENDING CHANGE\tMODE\tHISTORY COMPLETE FROM")
	for _, x := range l.Windows {
		pending := "none"
		switch {
		case x.Pending == nil:
		case x.Pending.Days == 0:
			pending = "disabled on " + cli.Moment(&x.Pending.At)
		case x.Strict && !x.Pending.Strict:
			pending = formatUndoDays(x.Pending.Days) + " and not strict from " + cli.Moment(&x.Pending.At)
		default:
			pending = formatUndoDays(x.Pending.Days) + " from " + cli.Moment(&x.Pending.At)
		}
		length := formatUndoDays(x.Days)
		if x.Starting {
			length += " (starting; releases no version yet)"
		}
		mode := "ordinary"
		history := "-"
		if x.Strict {
			mode = "strict"
			history = "not started yet"
		}
		if x.CompleteFrom != nil {
			history = cli.Moment(x.CompleteFrom)
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\n", x.Bucket, length, pending, mode, history)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	for _, step := range l.Advice {
		fmt.Fprintf(w, "\n%s\n", step)
	}
	return nil
}
