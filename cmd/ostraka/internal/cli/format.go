package cli

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/dustin/go-humanize"
)

// ShellQuoted escapes s for use between single quotes in a shell.
func ShellQuoted(s string) string { return strings.ReplaceAll(s, "'", `'\''`) }

// OneLine keeps text from a remote on one line.
func OneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

// Table returns a writer that aligns tab-separated columns.
func Table(w io.Writer) *tabwriter.Writer { return tabwriter.NewWriter(w, 0, 0, 2, ' ', 0) }

// Health formats a health state with its reasons.
func Health(state string, why []string) string {
	if len(why) > 0 {
		state += ": " + strings.Join(why, "; ")
	}
	return state
}

// Moment formats t in UTC, or returns "never" if t is nil.
func Moment(t *time.Time) string {
	if t == nil {
		return "never"
	}
	return t.UTC().Format("2006-01-02 15:04:05 UTC")
}

// Duration formats d with at most two units.
func Duration(d time.Duration) string {
	switch {
	case d < 0:
		return "0s"
	case d < 10*time.Second:
		return fmt.Sprintf("%.1fs", d.Seconds())
	case d < time.Minute:
		return fmt.Sprintf("%ds", int(d.Seconds()))
	case d < time.Hour:
		return fmt.Sprintf("%dm%02ds", int(d.Minutes()), int(d.Seconds())%60)
	case d < 24*time.Hour:
		return fmt.Sprintf("%dh%02dm", int(d.Hours()), int(d.Minutes())%60)
	}
	return fmt.Sprintf("%dd%02dh", int(d.Hours())/24, int(d.Hours())%24)
}

// BytesOf formats a size in binary units. A negative size counts as zero.
func BytesOf(n int64) string { return humanize.IBytes(uint64(max(n, 0))) }

// SingleLine keeps text from the server, such as a node's name, from forging a line with a command.
var SingleLine = strings.NewReplacer("\n", `\n`, "\t", `\t`)
