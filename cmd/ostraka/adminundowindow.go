package main

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
)

func undoWindowCommand(p process, e *endpoint) *cobra.Command {
	var asJSON bool
	list := &cobra.Command{
		Use: "list", Short: "List the undo windows and their pending changes",
		Args: exactly(0, "list takes no argument"), Example: "  ostraka admin undo-window list",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return show(cmd, p, e, request{method: http.MethodGet, path: "undo-windows"}, asJSON, printUndoWindows)
		},
	}
	return group("undo-window", "Keep replaced and deleted versions, even if the root keys are stolen",
		jsonFlag(list, &asJSON), setUndoWindowCommand(p, e), disableUndoWindowCommand(p, e), cancelUndoWindowCommand(p, e))
}

func setUndoWindowCommand(p process, e *endpoint) *cobra.Command {
	var asJSON, sure bool
	c := &cobra.Command{
		Use: "set BUCKET DAYS", Short: "Enable the undo window of a bucket, or change its length",
		Long: `Sets the undo window of a bucket with Object Lock. No user can then remove a version while it is
current, or for DAYS days after it was overwritten or deleted. Existing versions are covered too.

A longer window applies immediately. A shorter one takes effect after the current window has
passed, so you cannot free the space of protected versions early, even if the drives are full.`,
		Args:    exactly(2, "missing arguments: bucket name and number of days"),
		Example: "  ostraka admin undo-window set backups 30",
		RunE: func(cmd *cobra.Command, args []string) error {
			name, err := parseBucket(cmd, args[0])
			if err != nil {
				return err
			}
			days, err := strconv.Atoi(strings.TrimSuffix(args[1], "d"))
			if err != nil || days < 1 || days > bucket.MaxUndoDays {
				return errs.E("admin", errs.Invalid, fmt.Sprintf(
					"invalid window %q: expected 1 to %d days; to turn it off, run `ostraka admin undo-window disable`", args[1], bucket.MaxUndoDays))
			}

			if !asJSON {
				length := formatUndoDays(days)
				fmt.Fprintf(p.stdout, "No user can remove a version in %s while it is current, or for %s after it was overwritten or deleted.\n",
					name, length)
				fmt.Fprintf(p.stdout, "Shortening or disabling this window takes %s, even if the drives are full.\n", length)
			}
			if err := p.mayGoOn(sure, asJSON); err != nil {
				return err
			}
			if err := p.ask(sure); err != nil {
				return err
			}
			return show(cmd, p, e, undoWindowRequest(name, days), asJSON, printUndoWindows)
		},
	}
	c.Flags().BoolVarP(&sure, "yes", "y", false, "do not ask for confirmation")
	return jsonFlag(c, &asJSON)
}

func disableUndoWindowCommand(p process, e *endpoint) *cobra.Command {
	var asJSON bool
	return jsonFlag(&cobra.Command{
		Use: "disable BUCKET", Short: "Disable the undo window of a bucket after the window has passed",
		Long: `Disables the undo window of a bucket after the window has passed once more. Until then, the window
stays in force, the doctor warns of the change, and you can cancel it. The change then releases all
versions, including those that were overwritten while it was pending.`,
		Args:    exactly(1, "missing argument: bucket name"),
		Example: "  ostraka admin undo-window disable backups",
		RunE: func(cmd *cobra.Command, args []string) error {
			name, err := parseBucket(cmd, args[0])
			if err != nil {
				return err
			}
			return show(cmd, p, e, undoWindowRequest(name, 0), asJSON, printUndoWindows)
		},
	}, &asJSON)
}

func cancelUndoWindowCommand(p process, e *endpoint) *cobra.Command {
	var asJSON bool
	return jsonFlag(&cobra.Command{
		Use: "cancel BUCKET", Short: "Cancel the pending change of an undo window",
		Args:    exactly(1, "missing argument: bucket name"),
		Example: "  ostraka admin undo-window cancel backups",
		RunE: func(cmd *cobra.Command, args []string) error {
			name, err := parseBucket(cmd, args[0])
			if err != nil {
				return err
			}
			q := admin.CancelUndoWindowChangeRequest{Bucket: name}
			return show(cmd, p, e, request{method: http.MethodPost, path: "undo-windows/cancel", body: q}, asJSON, printUndoWindows)
		},
	}, &asJSON)
}

func undoWindowRequest(name string, days int) request {
	return request{method: http.MethodPost, path: "undo-windows/set", body: admin.UndoWindowRequest{Bucket: name, Days: &days}}
}

func formatUndoDays(days int) string {
	if days == 1 {
		return "1 day"
	}
	return fmt.Sprintf("%d days", days)
}

func printUndoWindows(w io.Writer, l *admin.UndoWindowList) error {
	if len(l.Windows) == 0 {
		_, err := fmt.Fprintln(w, "no bucket has an undo window")
		return err
	}
	t := table(w)
	fmt.Fprintln(t, "BUCKET\tWINDOW\tPENDING CHANGE")
	for _, x := range l.Windows {
		pending := "none"
		switch {
		case x.Pending == nil:
		case x.Pending.Days == 0:
			pending = "disabled on " + moment(&x.Pending.At)
		default:
			pending = formatUndoDays(x.Pending.Days) + " from " + moment(&x.Pending.At)
		}
		length := formatUndoDays(x.Days)
		if x.Starting {
			length += " (starting; releases no version yet)"
		}
		fmt.Fprintf(t, "%s\t%s\t%s\n", x.Bucket, length, pending)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	for _, step := range l.Advice {
		fmt.Fprintf(w, "\n%s\n", step)
	}
	return nil
}
