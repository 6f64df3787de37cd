package replication

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/bytesize"
	"github.com/ostraka/ostraka/internal/duration"
	"github.com/ostraka/ostraka/internal/errs"
)

func replicationCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	c := cli.Group("replication", "Replicate buckets to other S3 stores",
		waitToReplicate(replicationAddCommand(p, e), p, e), replicationStatusCommand(p, e), cli.AlwaysWaits(replicationWaitCommand(p, e)),
		waitToReplicate(replicationResyncCommand(p, e), p, e), waitToReplicate(replicationRetryCommand(p, e), p, e),
		replicationVerifyCommand(p, e), replicationExpiryCommand(p, e),
		waitToReplicate(replicationVersioningCommand(p, e), p, e), replicationRemoveCommand(p, e))
	c.Long = `Replication copies the changes in a local bucket to a bucket on another S3 store, called a
remote (see "ostraka admin remote"). These commands change the same configuration as
PutBucketReplication. You do not need admin permissions: s3:GetReplicationConfiguration on the
bucket lets you read the status, and s3:PutReplicationConfiguration lets you make changes.`
	c.Example = `  ostraka admin replication add photos dr/photos --existing --delete-markers
  ostraka admin replication wait photos
  ostraka admin replication status`
	return c
}

// bucketAndDestination accepts a bucket and an optional destination.
func bucketAndDestination(cmd *cobra.Command, args []string) error {
	return cli.Exactly(min(max(len(args), 1), 2), "missing argument: bucket name")(cmd, args)
}

// pathArgument returns an argument without a trailing slash, or "" if it is omitted.
func pathArgument(args []string, i int) string {
	if i >= len(args) {
		return ""
	}
	return strings.TrimSuffix(args[i], "/")
}

func replicationAddCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	var q adminapi.ReplicationAddRequest
	var bandwidth string
	var dropTags, unversioned bool
	c := &cobra.Command{
		Use: "add BUCKET REMOTE/BUCKET", Short: "Add a replication rule",
		Long: `Adds a rule that replicates BUCKET to REMOTE/BUCKET. An existing rule with the same destination
and prefix is replaced. The command first checks the destination, and exits with code 3 if the
destination cannot be used. Without --existing, the objects that BUCKET already has are not copied.

--create-destination creates the destination bucket unless it exists, and enables its versioning. If
BUCKET has Object Lock, a new destination gets it too, if the remote allows that. This option needs
admin:GrantRemote.

A bucket can replicate to a destination only with a grant (see "ostraka admin remote grant"). If
you have the permission admin:GrantRemote, the command creates that grant for BUCKET.

If BUCKET is versioned, every version is replicated. If it is unversioned, the destination mirrors
the current contents of BUCKET. The deletion of a specific version is never replicated.

Replicas are the versions that BUCKET has received from other sites. By default, they are not sent,
and the replication is incomplete if the destination does not have them. In a chain of sites, use
--replicas forward. If you replace a rule, --replicas, --drop-tags and --unversioned-destination
keep their values unless you specify them.`,
		Example: `  ostraka admin replication add photos dr/photos --existing --delete-markers
  ostraka admin replication add photos offsite/photos-backup --existing --create-destination
  ostraka admin replication add cache offsite/cache --prefix reports/ --deletes --bandwidth 50MiB`,
		Args: cli.Exactly(2, "expected two arguments: the bucket and REMOTE/BUCKET"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			q.Bucket, q.Destination = pathArgument(args, 0), pathArgument(args, 1)
			if cmd.Flags().Changed("bandwidth") {
				if q.Bandwidth, err = bytesize.Parse(strings.TrimSuffix(bandwidth, "/s")); err != nil {
					return errs.E("admin", errs.Invalid, "invalid --bandwidth: expected bytes per second, such as 50MiB")
				}
			}
			if cmd.Flags().Changed("drop-tags") {
				q.DropTags = &dropTags
			}
			if cmd.Flags().Changed("unversioned-destination") {
				q.UnversionedDestination = &unversioned
			}
			// The response has its own note if the rule excludes existing objects.
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "replication/add", Body: q}, asJSON, printRulesAndBacklog)
		},
	}
	c.Flags().StringVar(&q.Prefix, "prefix", "", "replicate only keys that start with `PREFIX`")
	c.Flags().BoolVar(&q.DeleteMarkers, "delete-markers", false, "replicate the delete markers of a versioned bucket")
	c.Flags().BoolVar(&q.Deletes, "deletes", false, "replicate object deletions (unversioned buckets only)")
	c.Flags().BoolVar(&q.Existing, "existing", false, "also replicate the objects that already exist")
	c.Flags().BoolVar(&q.CreateDestination, "create-destination", false, "create the destination bucket if necessary, and enable its versioning")
	c.Flags().StringVar(&bandwidth, "bandwidth", "", "send at most `SIZE` per second, such as 50MiB")
	c.Flags().StringVar(&q.Replicas, "replicas", "", "`MODE` for versions received from other sites: forward, skip or verify (default verify)")
	c.Flags().BoolVar(&dropTags, "drop-tags", false, "send an object without its tags if the destination rejects them")
	c.Flags().BoolVar(&unversioned, "unversioned-destination", false, "assume that the destination is unversioned if its settings cannot be read")
	return cli.JSONFlag(c, &asJSON)
}

func replicationStatusCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	return cli.JSONFlag(&cobra.Command{
		Use: "status [BUCKET]", Aliases: []string{"list"}, Short: "Show replication rules, backlog and progress",
		Long: `Shows the rules and the state of each destination. The COMPLETE UP TO column shows a time, the
watermark: all changes acknowledged before that time have reached the destination, if they match a
rule and are not listed as lost or withheld. UNANSWERED counts the keys with a request that has had
no response. Such a request can still change the copy, until a recheck repairs it. VERIFIED
shows when a sample or a comparison of the copies last found no difference.

If you specify BUCKET, the server scans that bucket for pending changes now. Otherwise, the
command shows the results of the latest scan of each bucket.`,
		Example: "  ostraka admin replication status\n  ostraka admin replication status photos",
		Args:    func(cmd *cobra.Command, args []string) error { return cli.Exactly(min(len(args), 1), "")(cmd, args) },
		RunE: func(cmd *cobra.Command, args []string) error {
			r := cli.Request{Method: http.MethodGet, Path: "replication"}
			if len(args) > 0 {
				r.Query = url.Values{"bucket": {pathArgument(args, 0)}}
			}
			return cli.Show(cmd, p, e, r, asJSON, printReplication)
		},
	}, &asJSON)
}

func replicationWaitCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	var timeout time.Duration
	c := &cobra.Command{
		Use: "wait BUCKET", Short: "Wait until all changes made so far are replicated",
		Long: `Waits until all destinations have every change that was acknowledged before you started the
command. The command exits with code 3 if one of these changes has failed permanently, or if a
destination is disabled, was deleted or replaced, or is missing replicas from other sites. If
--timeout expires first, the exit code is 1. With --json, the command prints one JSON line for each
response.

The command also waits until each destination responds, and looks up a sample of the delivered
objects there. If a copy is missing, the exit code is 3. If the remote's credentials may not read
the copies, the command says so, and succeeds.

The command lists the rules that exclude older objects, withheld deletions, and the written-off
versions that were lost before their replication. They do not affect the exit code.`,
		Example: "  ostraka admin replication wait photos --timeout 10m", Args: cli.Exactly(1, "missing argument: bucket name"),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			if timeout < 0 {
				return errs.E("admin", errs.Invalid, "--timeout must not be negative")
			} else if timeout > 0 {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, timeout)
				defer cancel()
			}
			bucket := pathArgument(args, 0)
			err := followReplication(ctx, cli.NewFollower(p, e, asJSON), bucket)
			if err != nil && ctx.Err() != nil && cmd.Context().Err() == nil {
				return errs.E("admin", errs.Timeout, "changes are still pending or unconfirmed after "+timeout.String()+
					"; see `ostraka admin replication status "+bucket+"`")
			}
			return err
		},
	}
	c.Flags().Var(duration.NewFlag(&timeout), "timeout", "stop waiting after `DURATION` (default: no limit)")
	return cli.JSONFlag(c, &asJSON)
}

// waitToReplicate adds --wait to a command whose first argument is a replicated bucket.
func waitToReplicate(c *cobra.Command, p cli.Process, e *cli.Endpoint) *cobra.Command {
	return cli.WaitFlag(c, p, e, "the bucket is replicated, like \"replication wait\"", func(ctx context.Context, f *cli.Follower) error {
		return followReplication(ctx, f, pathArgument(c.Flags().Args(), 0))
	})
}

// followReplication waits until all earlier changes of a bucket are replicated.
func followReplication(ctx context.Context, f *cli.Follower, bucket string) error {
	q := adminapi.ReplicationWaitRequest{Bucket: bucket}
	var last adminapi.BucketReplication
	err := f.Follow(ctx, "stopped waiting; replication continues on the server", func(ctx context.Context) (bool, error) {
		var w adminapi.ReplicationWait
		raw, err := f.Endpoint.Send(ctx, cli.Request{Method: http.MethodPost, Path: "replication/wait", Body: q}, &w)
		if err != nil {
			return false, err
		}
		last = w.Status
		last.Bucket = bucket
		q.Token = w.Token
		if f.AsJSON {
			f.JSON(raw)
		} else if !w.Done {
			f.Line(describeBacklog(&w.Status), bucket)
		}
		return w.Done, nil
	})
	return f.Finish(err, describeCompletion(&last))
}

// describeCompletion returns the result of a successful wait, including the changes that were not sent.
func describeCompletion(b *adminapi.BucketReplication) string {
	var unsent strings.Builder
	printExclusions(&unsent, b)
	for i := range b.Destinations {
		printLostVersions(&unsent, b.Bucket, &b.Destinations[i])
		printWithheldDeletions(&unsent, b.Bucket, &b.Destinations[i])
	}
	text := b.Bucket + ": all earlier changes are replicated"
	if unsent.Len() > 0 {
		text += ", except for the following\n" + strings.TrimSuffix(unsent.String(), "\n")
	}
	for i := range b.Destinations {
		if d := &b.Destinations[i]; d.NotVerified != "" {
			text += "\n" + describeUnverified(b.Bucket, d)
		}
	}
	return text
}

// printExclusions lists the rules that exclude older objects, each with the way to copy those objects.
func printExclusions(w io.Writer, b *adminapi.BucketReplication) {
	for i := range b.Rules {
		r := &b.Rules[i]
		if r.Disabled || r.Existing {
			continue
		}
		fmt.Fprintf(w, "\n%s to %s: the rule %s excludes objects that are older than the rule; to copy them, %s\n",
			b.Bucket, r.Destination, cli.OneLine(r.ID), howToIncludeExisting(b, r))
	}
}

// howToIncludeExisting returns the step that adds existing objects to a rule, and keeps its other options.
func howToIncludeExisting(b *adminapi.BucketReplication, r *adminapi.ReplicationRule) string {
	// A prefix with an escape may have been changed for display, so a command would select other keys.
	escaped := strings.ContainsFunc(r.Prefix, func(c rune) bool { return c == '\\' || !strconv.IsPrint(c) })
	// The command cannot set tags, and enables ReplicaModifications in every versioned bucket.
	if escaped || len(r.Tags) > 0 || r.ReplicaModifications != b.Versioned {
		return "enable the rule's ExistingObjectReplication with an S3 client"
	}
	command := "ostraka admin replication add " + b.Bucket + " " + r.Destination + " --existing"
	if r.Prefix != "" {
		command += " --prefix='" + cli.ShellQuoted(r.Prefix) + "'"
	}
	if r.DeleteMarkers {
		command += " --delete-markers"
	}
	if r.Deletes {
		command += " --deletes"
	}
	if r.Bandwidth > 0 {
		command += " --bandwidth " + strconv.FormatInt(r.Bandwidth, 10)
	}
	return "run: " + command
}

// printLostVersions lists the versions that were lost before they reached a destination, if any.
func printLostVersions(w io.Writer, bucket string, d *adminapi.ReplicationStatus) {
	if d.LostVersions > 0 {
		fmt.Fprintf(w, "\n%s to %s: %s lost before replication\n", bucket, d.Destination, english.Plural(int(d.LostVersions), "version", ""))
		printKeyProblems(w, bucket, d.Lost)
	}
}

// printWithheldDeletions lists the keys whose deletion was not sent to a destination, if any.
func printWithheldDeletions(w io.Writer, bucket string, d *adminapi.ReplicationStatus) {
	if d.WithheldDeletions > 0 {
		fmt.Fprintf(w, "\n%s to %s: %s withheld; the destination may have the only good copy, so copy it back; "+
			"if you do not need it, run: ostraka admin replication resync %s %s --forget-withheld\n",
			bucket, d.Destination, english.Plural(int(d.WithheldDeletions), "deletion", ""), bucket, d.Destination)
		printKeyProblems(w, bucket, d.Withheld)
	}
}

// describeBacklog returns the state of a bucket's destinations on one line.
func describeBacklog(b *adminapi.BucketReplication) string {
	var parts []string
	for _, d := range b.Destinations {
		text := fmt.Sprintf("%s: %s, %s left (%s)", d.Destination, d.State, english.Plural(int(d.Pending), "change", ""), cli.BytesOf(d.PendingBytes))
		if d.Error != "" {
			text += ": " + cli.OneLine(d.Error)
		}
		if len(d.Stalled) > 0 {
			text += " (key " + strconv.Quote(d.Stalled[0].Key) + ")"
		}
		parts = append(parts, text)
	}
	return strings.Join(parts, "; ")
}

func replicationResyncCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	var q adminapi.ReplicationResyncRequest
	c := &cobra.Command{
		Use: "resync BUCKET [REMOTE/BUCKET]", Short: "Replicate all objects in a bucket again",
		Long: `Resends every version that matches a replication rule, for example to refill a destination that
has lost its data, or whose bucket was deleted and created again. This includes versions that BUCKET
itself received as replicas, unless the rule skips them. The resync runs in the background. Until it
finishes, "ostraka admin replication status" shows COMPLETE UP TO as unknown.

If the status lists a key's deletion as withheld, the destination may have the only copy of a lost
object. The key's remaining versions could replace that copy, so they fail instead of being sent.
Copy the object back, or use --forget-withheld if you no longer need the copy.`,
		Example: "  ostraka admin replication resync photos --wait", Args: bucketAndDestination,
		RunE: func(cmd *cobra.Command, args []string) error {
			q.Bucket = pathArgument(args, 0)
			q.Destination = pathArgument(args, 1)
			r := cli.Request{Method: http.MethodPost, Path: "replication/resync", Body: q, Timeout: pageTimeout}
			return cli.Show(cmd, p, e, r, asJSON, printReplication)
		},
	}
	c.Flags().BoolVar(&q.ForgetWithheld, "forget-withheld", false,
		"also resend keys with a withheld deletion, which can replace the only copies of lost objects")
	return cli.JSONFlag(c, &asJSON)
}

func replicationRetryCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	var q adminapi.ReplicationRetryRequest
	c := &cobra.Command{
		Use: "retry BUCKET [REMOTE/BUCKET]", Short: "Retry the changes that failed to replicate",
		Long: `Resends the changes that the destination rejected. First fix the cause, which
"ostraka admin replication status" shows.

The status lists a key as a conflict if the destination has another object, for example from a
client after a failover. Examine both objects, and choose one with --keep. "source" replaces or
deletes the destination's object, and "destination" discards the pending change. Without --keep,
a retry resolves only the conflicts with objects that the status calls outdated.`,
		Example: `  ostraka admin replication retry photos
  ostraka admin replication retry photos --keep source --key 2026/cat.jpg
  ostraka admin replication retry photos --keep destination`,
		Args: bucketAndDestination,
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("key") && q.Key == "" { // An empty variable must not select all keys.
				return errs.E("admin", errs.Invalid, "--key must not be empty")
			}
			q.Bucket = pathArgument(args, 0)
			q.Destination = pathArgument(args, 1)
			r := cli.Request{Method: http.MethodPost, Path: "replication/retry", Body: q, Timeout: pageTimeout}
			return cli.Show(cmd, p, e, r, asJSON, printReplication)
		},
	}
	c.Flags().StringVar(&q.Keep, "keep", "", "resolve conflicts in favor of `SIDE`: source or destination")
	c.Flags().StringVar(&q.Key, "key", "", "with --keep, resolve only the conflict of `KEY`")
	return cli.JSONFlag(c, &asJSON)
}

func replicationVersioningCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	var q adminapi.ReplicationVersioningRequest
	c := &cobra.Command{
		Use: "enable-versioning BUCKET", Short: "Enable the versioning of a mirrored bucket",
		Long: `Enables the versioning of BUCKET, and replaces its rules with versioned ones for the same
destinations. All objects that match a rule are then sent again. Clients may have to retry their
writes for a few seconds. You need the permissions admin:SetReplication, admin:GrantRemote and
s3:PutBucketVersioning.

If a destination cannot receive versions, or changes are still pending, the command changes nothing
and exits with code 3. If it is interrupted, the server completes the replacement.

At Ostraka and MinIO, a rule without --existing first gets that option. If sending those objects
takes over ten seconds, the command exits with code 3. Run "replication wait", and repeat it.`,
		Example: "  ostraka admin replication enable-versioning photos", Args: cli.Exactly(1, "missing argument: bucket name"),
		RunE: func(cmd *cobra.Command, args []string) error {
			q.Bucket = pathArgument(args, 0)
			r := cli.Request{Method: http.MethodPost, Path: "replication/enable-versioning", Body: q, Timeout: pageTimeout}
			return cli.Show(cmd, p, e, r, asJSON, printReplication)
		},
	}
	c.Flags().BoolVar(&q.DryRun, "dry-run", false, "change nothing; only check the bucket and its destinations")
	return cli.JSONFlag(c, &asJSON)
}

func replicationRemoveCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	var q adminapi.ReplicationRemoveRequest
	c := &cobra.Command{
		Use: "remove BUCKET [REMOTE/BUCKET]", Short: "Remove replication rules",
		Long: `Removes all rules of BUCKET, or only the rules for the destination REMOTE/BUCKET. The objects at
the destination are kept. If changes are still pending, the command keeps the rules and exits with
code 3. Use --force to discard those changes and remove the rules.`,
		Example: "  ostraka admin replication remove photos dr/photos", Args: bucketAndDestination,
		RunE: func(cmd *cobra.Command, args []string) error {
			q.Bucket, q.Destination = pathArgument(args, 0), pathArgument(args, 1)
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "replication/remove", Body: q}, asJSON, printReplication)
		},
	}
	c.Flags().StringVar(&q.ID, "id", "", "remove only the rule with this `ID`")
	c.Flags().BoolVar(&q.Force, "force", false, "discard pending changes")
	return cli.JSONFlag(c, &asJSON)
}

// maxStalledShown limits the stalled keys of a destination in the text output. During an
// outage, all keys stall.
const maxStalledShown = 10

func printReplication(w io.Writer, l *adminapi.ReplicationList) error {
	err := printRulesAndBacklog(w, l)
	for i := range l.Buckets {
		printExclusions(w, &l.Buckets[i])
	}
	if slices.ContainsFunc(l.Buckets, func(b adminapi.BucketReplication) bool { return len(b.Rules) > 0 }) {
		fmt.Fprintln(w, "\nnote: replicas do not get the annotations or ACLs of objects")
	}
	return err
}

func printRulesAndBacklog(w io.Writer, l *adminapi.ReplicationList) error {
	rules, states := [][]any{}, [][]any{}
	for _, b := range l.Buckets {
		for i := range b.Rules {
			r := &b.Rules[i]
			rules = append(rules, []any{b.Bucket, r.Destination, r.ID, describeReplicationRule(r)})
		}
		for _, d := range b.Destinations {
			pending, failed, watermark := "unknown", "unknown", "unknown"
			unanswered := "unknown"
			if d.Surveyed != nil {
				unanswered = humanize.Comma(d.UnansweredKeys)
				pending, failed = humanize.Comma(d.Pending)+" ("+cli.BytesOf(d.PendingBytes)+")", humanize.Comma(d.Failed)
			}
			if d.Watermark != nil {
				watermark = formatLocalTime(*d.Watermark)
			}
			states = append(states, []any{b.Bucket, d.Destination, d.State, pending, failed, watermark, unanswered, describeVerified(&d)})
		}
	}
	t := cli.Table(w)
	if len(rules) == 0 {
		fmt.Fprintln(t, "no replication rules exist; add one with: ostraka admin replication add")
	} else {
		fmt.Fprintln(t, "BUCKET\tDESTINATION\tRULE\tREPLICATES")
		for _, row := range rules {
			fmt.Fprintf(t, "%s\t%s\t%s\t%s\n", row...)
		}
		fmt.Fprintln(t, "\nBUCKET\tDESTINATION\tSTATE\tPENDING\tFAILED\tCOMPLETE UP TO\tUNANSWERED\tVERIFIED")
		for _, row := range states {
			fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", row...)
		}
	}
	err := t.Flush()
	for _, b := range l.Buckets {
		for _, r := range b.Rules {
			if len(r.Warnings) > 0 {
				fmt.Fprintf(w, "\nwarning: the rule %s of %s might be rejected if it were added now: %s; remove it, or confirm it by adding it again\n",
					cli.OneLine(r.ID), b.Bucket, cli.OneLine(strings.Join(r.Warnings, "; ")))
			}
		}
		for _, d := range b.Destinations {
			if d.Error != "" {
				fmt.Fprintf(w, "\n%s to %s: %s\n", b.Bucket, d.Destination, cli.OneLine(d.Error))
			}
			printVerification(w, b.Bucket, &d)
			if len(d.Stalled) > 0 {
				printKeyProblems(w, b.Bucket, d.Stalled[:min(len(d.Stalled), maxStalledShown)])
			}
			if d.TagsDropped {
				example := ""
				if d.TagsDroppedKey != "" {
					example = ", starting with " + strconv.Quote(d.TagsDroppedKey)
				}
				fmt.Fprintf(w, "\n%s to %s: tags dropped: the destination has stored objects without their tags%s\n", b.Bucket, d.Destination, example)
			}
			printLostVersions(w, b.Bucket, &d)
			printWithheldDeletions(w, b.Bucket, &d)
			if d.Rechecks > 0 {
				fmt.Fprintf(w, "\n%s to %s: rechecking %s for delayed requests\n",
					b.Bucket, d.Destination, english.Plural(int(d.Rechecks), "key", ""))
			}
			if d.Failed > 0 {
				fmt.Fprintf(w, "\n%s to %s: %s failed; fix the cause, and run: ostraka admin replication retry %s\n",
					b.Bucket, d.Destination, english.Plural(int(d.Failed), "change", ""), b.Bucket)
				if d.HasConflicts {
					fmt.Fprintln(w, "if a conflict remains, examine both objects, and add --keep source or --keep destination")
				}
				printKeyProblems(w, b.Bucket, d.Failures)
			}
		}
	}
	for _, note := range l.Notes {
		fmt.Fprintln(w, "note:", note)
	}
	return err
}

// describeReplicationRule lists what a rule replicates.
func describeReplicationRule(r *adminapi.ReplicationRule) string {
	if r.Disabled {
		return "nothing (disabled)"
	}
	text := "new objects"
	if r.Existing {
		text = "new and existing objects"
	}
	if r.Prefix != "" {
		text += " under " + strconv.Quote(r.Prefix)
	}
	for _, key := range slices.Sorted(maps.Keys(r.Tags)) {
		text += ", tagged " + strconv.Quote(key+"="+r.Tags[key])
	}
	if r.DeleteMarkers {
		text += ", delete markers"
	}
	if r.Deletes {
		text += ", deletions"
	}
	text += map[string]string{"forward": ", replicas from other sites", "skip": ", no replicas from other sites"}[r.Replicas]
	if r.DropTags {
		text += ", without tags if rejected"
	}
	if r.UnversionedDestination {
		text += ", to an unversioned bucket"
	}
	if r.Bandwidth > 0 {
		text += ", at most " + bytesize.Size(r.Bandwidth).String() + "/s"
	}
	return text
}
