package replication

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/errs"
)

func replicationVerifyCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	c := &cobra.Command{
		Use: "verify BUCKET [REMOTE/BUCKET]", Short: "Start a verification of the copies at a destination",
		Long: `Starts a comparison of the bucket's current objects with their copies, by listing both buckets. The
server also does this once a month. The comparison runs in the background, also outside the
maintenance window, and changes nothing. "ostraka admin replication status" shows the result.

With --wait, the exit code is 3 if a copy is missing or differs. If the remote's credentials may not
read the copies, the command says so, and succeeds.`,
		Example: "  ostraka admin replication verify photos", Args: bucketAndDestination,
		RunE: func(cmd *cobra.Command, args []string) error {
			q := adminapi.ReplicationRequest{Bucket: pathArgument(args, 0), Destination: pathArgument(args, 1)}
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "replication/verify", Body: q}, asJSON, printReplication)
		},
	}
	return cli.WaitFlag(cli.JSONFlag(c, &asJSON), p, e, "the comparison has finished", func(ctx context.Context, f *cli.Follower) error {
		args := c.Flags().Args()
		return followVerification(ctx, f, pathArgument(args, 0), pathArgument(args, 1))
	})
}

// followVerification waits for the comparisons of a bucket with one destination or, if that is empty, with all.
func followVerification(ctx context.Context, f *cli.Follower, bucket, destination string) error {
	f.Every *= 5 // Each poll sends a request to the destinations.
	var results []string
	err := f.Follow(ctx, "stopped waiting; the verification continues on the server", func(ctx context.Context) (bool, error) {
		var list adminapi.ReplicationList
		raw, err := f.Endpoint.Send(ctx, cli.Request{Method: http.MethodGet, Path: "replication", Query: url.Values{"bucket": {bucket}}}, &list)
		if err != nil {
			return false, err
		}
		if f.AsJSON {
			f.JSON(raw)
		}

		results = nil
		for _, b := range list.Buckets {
			for i := range b.Destinations {
				d := &b.Destinations[i]
				if destination != "" && d.Destination != destination {
					continue
				}
				text, done, err := verificationResult(bucket, d)
				if err != nil {
					return false, err
				}
				if !done {
					f.Line(text, d.Destination)
					return false, nil
				}
				results = append(results, text)
			}
		}
		if len(results) == 0 {
			return false, errs.E("admin", errs.Precondition, "the replication rule was removed during the verification")
		}
		return true, nil
	})
	return f.Finish(err, strings.Join(results, "\n"))
}

// verificationResult describes the progress or the result of a requested comparison. It returns an error if
// the copy is incomplete, or if the comparison cannot run without an operator.
func verificationResult(bucket string, d *adminapi.ReplicationStatus) (text string, done bool, err error) {
	route := bucket + " to " + d.Destination + ": "
	failure := func(problem string) error {
		return errs.E("admin", errs.Precondition, route+cli.OneLine(problem)+"; see `ostraka admin replication status "+bucket+"`")
	}
	// A known miss does not end the wait, because the comparison looks it up again.
	isBucketLost := d.State == adminapi.ReplicationUnknown && d.Error != "" || d.State == adminapi.ReplicationIncomplete && d.MissingCopies == 0
	switch {
	case d.State == adminapi.ReplicationDisabled, d.State == adminapi.ReplicationPaused:
		return "", false, failure("replication is " + d.State)
	case isBucketLost:
		return "", false, failure(d.Error)
	case d.Verifying && d.State == adminapi.ReplicationUnreachable:
		return route + "waiting for the destination: " + cli.OneLine(d.Error), false, nil
	case d.Verifying && d.NotVerified != "":
		return route + "comparing; the last result was: " + cli.OneLine(d.NotVerified), false, nil
	case d.Verifying:
		return route + "comparing", false, nil
	case d.MissingCopies > 0:
		return "", false, failure(describeMisses(d))
	case d.NotVerified != "":
		return describeUnverified(bucket, d), true, nil
	case d.Compared == nil: // Until an upgrade is finalized, a restart discards the request.
		return "", false, failure("the comparison was interrupted, so start it again")
	}
	return route + "the comparison has found no difference", true, nil
}

func describeMisses(d *adminapi.ReplicationStatus) string {
	return "at least " + english.Plural(d.MissingCopies, "copy is", "copies are") + " missing or different"
}

func replicationExpiryCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON, off bool
	var days int
	c := &cobra.Command{
		Use: "declare-expiry BUCKET [REMOTE/BUCKET]", Short: "Declare that a destination removes old copies",
		Long: `Declares that the destination removes copies by its own rules, such as a lifecycle rule. Objects
that are at least --days old are then no longer verified, or reported as missing. With --days 0, no
object is verified. The declaration lasts until you withdraw it with --off, or remove the rule.`,
		Example: "  ostraka admin replication declare-expiry photos dr/photos --days 90", Args: bucketAndDestination,
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("days") == off {
				return errs.E("admin", errs.Invalid, "specify either --days or --off")
			}
			q := adminapi.ReplicationExpiryRequest{Bucket: pathArgument(args, 0), Destination: pathArgument(args, 1)}
			if !off {
				q.Days = &days
			}
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "replication/declare-expiry", Body: q}, asJSON, printReplication)
		},
	}
	c.Flags().IntVar(&days, "days", 0, "the destination may remove the copies of objects that are at least `N` days old")
	c.Flags().BoolVar(&off, "off", false, "withdraw the declaration")
	return cli.JSONFlag(c, &asJSON)
}

func formatLocalTime(t time.Time) string { return t.Local().Format("2006-01-02 15:04:05 MST") }

// describeVerified returns the column VERIFIED of the status.
func describeVerified(d *adminapi.ReplicationStatus) string {
	if d.Verified == nil {
		return "not verified"
	}
	return formatLocalTime(*d.Verified)
}

func describeUnverified(bucket string, d *adminapi.ReplicationStatus) string {
	return bucket + " to " + d.Destination + ": not verified: " + cli.OneLine(d.NotVerified)
}

// printVerification prints the results of the probes and verifications. It continues the destination's error.
func printVerification(w io.Writer, bucket string, d *adminapi.ReplicationStatus) {
	line := func(text string) { fmt.Fprintf(w, "\n%s to %s: %s\n", bucket, d.Destination, text) }
	if d.State != adminapi.ReplicationIncomplete && d.Error != "" && d.LastAnswer != nil {
		fmt.Fprintf(w, "the destination last answered at %s\n", formatLocalTime(*d.LastAnswer))
	}
	if d.MissingCopies > 0 {
		line(describeMisses(d))
	}
	printKeyProblems(w, bucket, d.Misses)

	if d.NotVerified != "" {
		fmt.Fprintf(w, "\n%s\n", describeUnverified(bucket, d))
	}
	if d.Verifying {
		line("a comparison of the whole bucket is in progress")
	} else if d.Compared != nil {
		line("the whole bucket was last compared at " + formatLocalTime(*d.Compared))
	}
	if d.ExpiryDays != nil && *d.ExpiryDays > 0 {
		line("objects older than " + english.Plural(*d.ExpiryDays, "day", "") + " are not verified, because their copies may have expired")
	}
}
