package monitor

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
	"unicode"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/drives"
)

func yes(ok bool, otherwise string) string {
	if ok {
		return "yes"
	}
	return strings.TrimSuffix("NO: "+otherwise, ": ")
}

func infoCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON, wait bool
	c := &cobra.Command{
		Use:     "info",
		Short:   "Show the version, erasure profile, capacity, redundancy and health",
		Example: "  ostraka admin info",
		Args:    cli.Exactly(0, "info takes no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if wait {
				if err := waitUntilOnline(cmd.Context(), cli.NewFollower(p, e, asJSON)); err != nil {
					return err
				}
			}
			return cli.ShowWithAdvice(cmd, p, e, cli.Request{Method: http.MethodGet, Path: "info"}, asJSON, printInfo)
		},
	}
	c.Flags().BoolVar(&wait, "wait", false, "first wait until the server is ready, and all nodes and drives are online")
	return cli.JSONFlag(c, &asJSON)
}

func printInfo(w io.Writer, i *adminapi.Info) error {
	t := cli.Table(w)
	fmt.Fprintf(t, "version\t%s (%s), up %s\n", i.Version, i.Go, cli.Duration(time.Duration(i.Uptime*float64(time.Second))))
	fmt.Fprintf(t, "cluster\t%s, region %s\n", i.Cluster, i.Region)
	if i.Compat != "" {
		fmt.Fprintf(t, "compat\t%s\n", i.Compat)
	}
	fmt.Fprintf(t, "ready\t%s\n", yes(i.Ready, i.Reason))
	printNoLeader(t, i.NoLeader)
	fmt.Fprintf(t, "profile\t%s, REDUCED_REDUNDANCY %s\n", i.Profile, i.Reduced)
	fmt.Fprintf(t, "layout\tnumber %d, %s partitions\n", i.Layout, humanize.Comma(int64(i.Partitions)))
	if i.Nodes > 0 {
		fmt.Fprintf(t, "nodes\t%d\n", i.Nodes)
	}
	for _, what := range i.Missing {
		fmt.Fprintf(t, "MISSING\t%s\n", what)
	}
	fmt.Fprintf(t, "drives\t%d of %d online", i.Online, i.Members)
	if i.Replacing > 0 {
		fmt.Fprintf(t, ", %d being replaced", i.Replacing)
	}
	fmt.Fprintf(t, "\ncapacity\t%s free of %s raw; about %s available for objects", humanize.IBytes(i.Free), humanize.IBytes(i.Total), humanize.IBytes(i.Usable))
	if i.FullFirst != 0 {
		fmt.Fprintf(t, ", limited by drive %d, which will fill up first", i.FullFirst)
	}
	if i.FullIn != nil && *i.FullIn < 3650 {
		fmt.Fprintf(t, "; full in about %.0f days if usage grows by %s per day", *i.FullIn, humanize.IBytes(uint64(*i.Growth)))
	}
	fmt.Fprintln(t)
	fmt.Fprintf(t, "redundancy\t%s\n", i.Redundancy)
	for _, c := range i.CatchingUp {
		fmt.Fprintf(t, "catching up\t%s\n", c)
	}
	fmt.Fprintf(t, "health\t%s\n", cli.Health(i.Heal, i.HealWhy))
	if i.Delivery != nil {
		printDelivery(t, i.Delivery)
	}
	fmt.Fprintf(t, "last verified\t%s\n", cli.Moment(i.Verified))
	fmt.Fprintf(t, "buckets\t%s\n", humanize.Comma(int64(i.Buckets)))
	drives.PrintUnfinalized(t, i.Finalization)
	printWarnings(t, i.Warnings)
	return t.Flush()
}

func printWarnings(t io.Writer, warnings []string) {
	for _, warning := range warnings {
		fmt.Fprintf(t, "WARNING\t%s\n", warning)
	}
}

// printDelivery prints a line for each of the first failing targets of each kind, and counts the others.
func printDelivery(w io.Writer, d *adminapi.Delivery) {
	const maxLines = 10
	printKind := func(kind, noun string, total int) {
		printed := 0
		for _, x := range d.Failing {
			if x.Kind != kind || printed == maxLines {
				continue
			}
			line := noun + " " + x.Name
			if x.Bucket != "" {
				line = "replication of " + x.Bucket + " to " + x.Name
			}
			if x.Error != "" { // The text can come from the target.
				line += ": " + strings.Join(strings.FieldsFunc(x.Error, func(r rune) bool { return !unicode.IsPrint(r) }), " ")
			}
			fmt.Fprintf(w, "FAILING\t%s\n", line)
			printed++
		}
		if total > printed {
			fmt.Fprintf(w, "FAILING\t%s in total\n", english.Plural(total, noun, ""))
		}
	}
	printKind(adminapi.TargetReplication, "replication destination", d.FailingDestinations)
	printKind(adminapi.TargetNotification, "notification target", d.FailingTargets)
	if len(d.Unknown) > 0 {
		fmt.Fprintf(w, "UNKNOWN\tno replication or notification status from %s\n", strings.Join(d.Unknown, ", "))
	}
}

func printNoLeader(w io.Writer, why string) {
	if why != "" {
		fmt.Fprintf(w, "NO LEADER\t%s\n", why)
	}
}

func statusCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	return cli.JSONFlag(&cobra.Command{
		Use:   "status",
		Short: "Show readiness, drives and pending repairs",
		Long: `Shows whether the node that you query accepts reads and writes, and lists the drives. For a general
check, run "ostraka doctor" and "ostraka admin info" instead.`,
		Args: cli.Exactly(0, "status takes no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.ShowWithAdvice(cmd, p, e, cli.Request{Method: http.MethodGet, Path: "status"}, asJSON, printStatus)
		},
	}, &asJSON)
}

func printStatus(w io.Writer, s *adminapi.Status) error {
	t := cli.Table(w)
	backlog := "unknown"
	if s.Repairs != nil {
		backlog = humanize.Comma(int64(*s.Repairs))
	}
	fmt.Fprintf(t, "version\t%s\nprofile\t%s\nready\t%s\n", s.Version, s.Profile, yes(s.Ready, s.Reason))
	if s.WritesReason != "" {
		fmt.Fprintf(t, "writes\tFAILING: %s\n", s.WritesReason)
	}
	printNoLeader(t, s.NoLeader)
	for _, what := range s.Missing {
		fmt.Fprintf(t, "MISSING\t%s\n", what)
	}
	fmt.Fprintf(t, "pending repairs\t%s\n", backlog)
	drives.PrintUnfinalized(t, s.Finalization)
	printWarnings(t, s.Warnings)
	fmt.Fprintln(t)
	drives.PrintDriveRows(t, s.Drives)
	return t.Flush()
}

// waitUntilOnline waits until the server is ready, and all nodes and drives are online.
func waitUntilOnline(ctx context.Context, f *cli.Follower) error {
	return f.Follow(ctx, "canceled while waiting for nodes and drives", func(ctx context.Context) (bool, error) {
		var i adminapi.Info
		if _, err := f.Endpoint.Send(ctx, cli.Request{Method: http.MethodGet, Path: "info"}, &i); err != nil {
			return false, err
		}
		done := i.Ready && len(i.Missing) == 0 && i.Online >= i.Members && i.Redundancy.Here >= i.Redundancy.Members
		if !done {
			f.Progress("online", float64(i.Online)/float64(max(i.Members, 1)), fmt.Sprintf("%d of %d drives", i.Online, i.Members),
				cmp.Or(append(i.Missing, i.Reason)...))
		}
		return done, nil
	})
}
