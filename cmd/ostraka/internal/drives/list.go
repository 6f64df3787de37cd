package drives

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

func driveListCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	return cli.JSONFlag(&cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the drives, the replacements in progress and the current redundancy",
		Example: "  ostraka admin drive list",
		Args:    cli.Exactly(0, "list takes no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodGet, Path: "drives"}, asJSON, printDrives)
		},
	}, &asJSON)
}

func printDrives(w io.Writer, l *adminapi.DriveList) error {
	t := cli.Table(w)
	PrintDriveRows(t, l.Drives)
	for _, r := range l.Replacements {
		fmt.Fprintf(t, "\ndrive %d is replacing drive %d at %s, started %s, phase: %s\n", r.New, r.Old, r.Path, cli.Moment(&r.Begun), r.Phase)
		if r.Problem != "" {
			fmt.Fprintf(t, "  stalled: %s\n", r.Problem)
		}
	}
	fmt.Fprintf(t, "\n%s\n", l.Redundancy)
	return t.Flush()
}

// PrintDriveRows prints a header and a tab-separated row for each drive.
func PrintDriveRows(t io.Writer, list []adminapi.DriveStatus) {
	node := func(string) string { return "" } // A standalone server has no such column.
	if slices.ContainsFunc(list, func(d adminapi.DriveStatus) bool { return d.Node != "" }) {
		node = func(name string) string { return name + "\t" }
	}
	fmt.Fprintf(t, "DRIVE\t%sSTATE\tROLE\tFREE\tTOTAL\tFREE INODES\tERRORS\tPATH\n", node("NODE"))
	for _, d := range list {
		num := "-"
		free := "-"
		total := "-"
		errors := "-"
		if d.Number != nil {
			num = fmt.Sprint(*d.Number)
		}
		if d.Total > 0 {
			free = humanize.IBytes(d.Free)
			total = humanize.IBytes(d.Total)
			errors = humanize.Comma(int64(d.ReadErrors + d.WriteErrors))
		}
		fmt.Fprintf(t, "%s\t%s%s\t%s\t%s\t%s\t%s\t%s\t%s\n", num, node(d.Node), d.DisplayState(), driveRole(d.Role), free, total, freeInodes(d.Inodes), errors,
			strings.TrimSpace(d.Path+"  "+driveRemarks(&d)))
		if m := d.Metadata; m != nil && m.Total > 0 {
			fmt.Fprintf(t, "\t%s\tmetadata\t%s\t%s\t%s\t\t%s\n", node(""), humanize.IBytes(m.Free), humanize.IBytes(m.Total), freeInodes(m.Inodes), m.Path)
		}
	}
}

// driveRemarks returns the text after a drive's path. It names the device only if the drive needs attention.
func driveRemarks(d *adminapi.DriveStatus) string {
	remarks := []string{d.Reason, d.Problem}
	if d.ReopenAt != nil {
		remarks = append(remarks, "next attempt to reopen it: "+cli.Moment(d.ReopenAt))
	}
	if device := d.Device(); device != "" && (!d.IsOnline() || d.Problem != "") {
		remarks = append(remarks, "last known device: "+device)
	}
	return strings.Join(slices.DeleteFunc(remarks, func(text string) bool { return text == "" }), "; ")
}

// freeInodes formats the free inodes of a file system, which may be unknown.
func freeInodes(n *adminapi.InodeStatus) string {
	if n == nil {
		return "-"
	}
	return fmt.Sprintf("%.0f%%", 100*float64(n.Free)/float64(n.Total))
}

// driveRole returns the display name of a drive's role in the admin API.
func driveRole(role string) string {
	if role == "given up" {
		return "force-removed"
	}
	return role
}
