package replication

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/bytesize"
	"github.com/ostraka/ostraka/internal/errs"
)

func importCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	c := cli.Group("import", "Import buckets from another S3 store",
		importStartCommand(p, e), importStatusCommand(p, e), cli.AlwaysWaits(importFinishCommand(p, e)), importOpenCommand(p, e),
		importConfirmCommand(p, e), importAcknowledgeCommand(p, e), importCancelCommand(p, e), cli.AlwaysWaits(deleteMinIOFilesCommand(p, e)))
	c.Long = `Copies buckets from another S3 store, which you first define as a remote (see
"ostraka admin remote"). The copy includes all versions, version IDs, modification times, ETags,
tags, locks and settings. If the remote is MinIO, the import also copies users, groups, policies
and access keys.

The import never writes to the remote, and your clients can keep using the remote until you finish
the import. Until then, the local copies of the buckets are read-only.`
	c.Example = `  ostraka admin remote set old https://minio.example.net --credentials-file minio-credentials
  ostraka admin import start old --dry-run
  ostraka admin import start old --wait
  ostraka admin import finish old`
	return c
}

func needsRemote(_ *cobra.Command, args []string) error {
	if len(args) == 0 {
		return errs.E("admin", errs.Invalid, "missing argument: remote name")
	}
	return nil
}

func importStartCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON, dryRun, wait, sure bool
	var bandwidth, keysFile string
	var q adminapi.ImportRequest
	c := &cobra.Command{
		Use: "start REMOTE [BUCKET...]", Short: "Start or resume an import", Args: needsRemote,
		Long: `Starts copying each BUCKET from REMOTE, or all buckets if you specify none. If a local bucket with
the same name already exists, it must be empty.

The import runs on the server and resumes after a restart. It scans the remote repeatedly until
you finish or cancel the import. Each scan, called a pass, copies the changes since the previous
one. If you run the command again, a new pass starts immediately, and flags that you omit keep
their previous values.

Object Lock retention is copied too. If a version is locked in COMPLIANCE mode, you cannot delete
its copy before its retention ends, even if you cancel the import.

If REMOTE is MinIO and this store is not in MinIO mode, the command lists the effects, and asks for
confirmation at a terminal.

With --wait, the command exits with code 3 if some keys or settings could not be copied.`,
		Example: `  ostraka admin import start old --dry-run
  ostraka admin import start old photos backups --bandwidth 50MiB --wait`,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			q.Remote, q.Buckets = args[0], args[1:]
			if q.ExtraKeys, err = readExtraKeys(p, keysFile); err != nil {
				return err
			}
			if cmd.Flags().Changed("bandwidth") {
				size, err := bytesize.Parse(strings.TrimSuffix(bandwidth, "/s"))
				if err != nil {
					return errs.E("admin", errs.Invalid, "invalid --bandwidth: expected bytes per second, such as 50MiB")
				}
				q.Bandwidth = &size
			}
			if cmd.Flags().Changed("concurrency") && q.Concurrency < 1 {
				return errs.E("admin", errs.Invalid, "--concurrency must be at least 1")
			}
			q.SkipIdentities, q.AllowPublic = optionalBool(cmd, "skip-identities"), optionalBool(cmd, "allow-public")
			q.OverwriteSettings = optionalBool(cmd, "overwrite-settings")
			if dryRun {
				return checkImport(cmd.Context(), p, e, &q, asJSON)
			}
			var shown []string
			if !sure && !asJSON && p.MayGoOn(false, false) == nil {
				if shown, err = confirmStart(cmd.Context(), p, e, q.Remote); err != nil {
					return err
				}
			}
			return startImport(cmd.Context(), p, e, &q, shown, wait, asJSON)
		},
	}
	c.Flags().BoolVar(&dryRun, "dry-run", false, "change nothing; list the size of each bucket and everything that cannot be copied")
	c.Flags().BoolVar(&wait, "wait", false, "show progress until the import has finished its current scan of the buckets")
	c.Flags().StringVar(&bandwidth, "bandwidth", "", "read at most `SIZE` per second from the remote, such as 50MiB; 0 removes the limit")
	c.Flags().IntVar(&q.Concurrency, "concurrency", 0, "copy `N` keys at a time, at most 256 (default 32)")
	c.Flags().StringVar(&keysFile, "extra-keys", "", extraKeysUsage)
	c.Flags().Bool("skip-identities", false, skipIdentitiesUsage)
	c.Flags().BoolVar(&q.ShareBuckets, "share-buckets", false, shareBucketsUsage)
	c.Flags().BoolVarP(&sure, "yes", "y", false, "do not ask for confirmation")
	c.Flags().Bool("allow-public", false, "make these buckets public if their policy is, even if no anonymous read succeeds at the remote")
	c.Flags().Bool("overwrite-settings", false, "replace the existing settings of these buckets with the remote's, even if that weakens them")
	return cli.JSONFlag(c, &asJSON)
}

const (
	skipIdentitiesUsage = "do not copy MinIO's users, groups, policies and access keys"
	shareBucketsUsage   = "let imported policies, such as readwrite, also cover the buckets that are not part of the import"
)

// confirmStart asks for confirmation if the server warns about the remote. It returns the warnings.
func confirmStart(ctx context.Context, p cli.Process, e *cli.Endpoint, remote string) ([]string, error) {
	var result adminapi.ImportCheck
	body := adminapi.ImportCheckRequest{Remote: remote, SkipIdentities: true}
	_, err := e.Send(ctx, cli.Request{Method: http.MethodPost, Path: "imports/check", Body: body}, &result)
	if err != nil || len(result.Warnings) == 0 { // The start needs other permissions, and reports its own errors.
		return nil, nil
	}
	printWarnings(p.Stdout, result.Warnings)
	return result.Warnings, p.Ask(false)
}

func printWarnings(w io.Writer, warnings []string) {
	for _, text := range warnings {
		fmt.Fprintln(w, "warning:", cli.OneLine(text))
	}
}

// optionalBool returns the value of a Boolean flag, or nil if the command line does not have it.
func optionalBool(cmd *cobra.Command, name string) *bool {
	if value, err := cmd.Flags().GetBool(name); err == nil && cmd.Flags().Changed(name) {
		return &value
	}
	return nil
}

// checkImport runs a dry run.
func checkImport(ctx context.Context, p cli.Process, e *cli.Endpoint, q *adminapi.ImportRequest, asJSON bool) error {
	check := func(ctx context.Context, body adminapi.ImportCheckRequest) (*adminapi.ImportCheck, error) {
		body.Remote = q.Remote
		result := new(adminapi.ImportCheck)
		_, err := e.Send(ctx, cli.Request{Method: http.MethodPost, Path: "imports/check", Body: body, Timeout: pageTimeout}, result)
		return result, err
	}
	first, err := check(ctx, adminapi.ImportCheckRequest{ListBuckets: len(q.Buckets) == 0, SkipIdentities: q.SkipIdentities != nil && *q.SkipIdentities})
	if err != nil {
		return err
	}
	out := io.Writer(p.Stdout)
	if first.Buckets = append(first.Buckets, q.Buckets...); asJSON {
		cli.PrintJSONLine(cli.NewFollower(p, e, true), first)
		out = io.Discard
	}
	printWarnings(out, first.Warnings)
	printNotes(out, "", first.Page.Notes)
	var checked []adminapi.ImportBucket
	var total pageSum
	var refusal error
	for _, name := range first.Buckets {
		sum, err := followPages(ctx, p, e, asJSON, name, func(ctx context.Context, after string) (*adminapi.BucketPage, error) {
			result, err := check(ctx, adminapi.ImportCheckRequest{
				Bucket: name, After: after, ExtraKeys: keysIn(q.ExtraKeys, name), AllowPublic: q.AllowPublic, OverwriteSettings: q.OverwriteSettings,
			})
			if !asJSON {
				b := adminapi.ImportBucket{Name: name, DroppedRules: result.DroppedRules, Warnings: result.Warnings, Notes: result.Page.Notes}
				checked = append(checked, b)
				result.Page.Notes = minorNotes(&b)
			}
			return &result.Page, err
		})
		switch {
		case errs.Is(err, errs.Precondition):
			refusal = cmp.Or(refusal, err)
			fmt.Fprintln(out, cli.OneLine(adminapi.Explain(err)))
		case err != nil:
			return err
		default:
			total = pageSum{versions: total.versions + sum.versions, bytes: total.bytes + sum.bytes, problems: total.problems + sum.problems}
			fmt.Fprintf(out, "%s: %s\n", name, sum)
		}
	}
	printBreakage(out, checked...)
	fmt.Fprintln(out, annotationsNote)
	fmt.Fprintf(out, "dry run: %s in %s; %s; nothing was changed\n",
		total, english.Plural(len(first.Buckets), "bucket", ""), english.Plural(int(total.problems), "problem", ""))
	return refusal
}

// annotationsNote applies to every import, because finding annotations would take a request per object.
const annotationsNote = "note: an import omits the annotations of objects; if the source has any, keep it until you have transferred them"

func printNotes(w io.Writer, prefix string, notes []string) {
	for _, note := range notes {
		fmt.Fprintf(w, "%snote: %s\n", prefix, cli.OneLine(note))
	}
}

// printBreakage lists the rules that will stop working at the cutover, followed by the warnings. A
// warning that several buckets share appears once.
func printBreakage(w io.Writer, buckets ...adminapi.ImportBucket) {
	for _, b := range buckets {
		for _, text := range b.DroppedRules {
			fmt.Fprintf(w, "%s: will break: %s\n", b.Name, cli.OneLine(text))
		}
	}

	var warnings []string
	names := map[string][]string{} // by warning
	for _, b := range buckets {
		for _, text := range b.Warnings {
			if names[text] == nil {
				warnings = append(warnings, text)
			}
			names[text] = append(names[text], b.Name)
		}
	}
	for _, text := range warnings {
		fmt.Fprintf(w, "%s: warning: %s\n", strings.Join(names[text], ", "), cli.OneLine(text))
	}
}

// minorNotes returns the notes that printBreakage does not list.
func minorNotes(b *adminapi.ImportBucket) []string {
	return slices.DeleteFunc(slices.Clone(b.Notes), func(note string) bool {
		return slices.Contains(b.DroppedRules, note) || slices.Contains(b.Warnings, note)
	})
}

func printIdentityChanges(w io.Writer, label string, changes []string) {
	for _, change := range changes {
		fmt.Fprintf(w, "%s: %s\n", label, cli.OneLine(change))
	}
}

// changeImport sends a request that changes the import from one remote, and returns the import.
func changeImport(ctx context.Context, e *cli.Endpoint, path string, body any) (*adminapi.ImportList, error) {
	list := new(adminapi.ImportList)
	// Starting checks and prepares every bucket.
	if _, err := e.Send(ctx, cli.Request{Method: http.MethodPost, Path: path, Body: body, Timeout: time.Hour}, list); err != nil {
		return nil, err
	}
	if len(list.Imports) != 1 {
		return nil, errs.E("admin", errs.Internal, "the server's response does not describe the import")
	}
	return list, nil
}

// startImport starts an import, and prints its warnings except those in shown.
func startImport(ctx context.Context, p cli.Process, e *cli.Endpoint, q *adminapi.ImportRequest, shown []string, wait, asJSON bool) error {
	list, err := changeImport(ctx, e, "imports/start", q)
	if err != nil {
		return err
	}
	if asJSON {
		cli.PrintJSONLine(cli.NewFollower(p, e, true), list)
	} else {
		printWarnings(p.Stdout, slices.DeleteFunc(list.Notes, func(note string) bool { return slices.Contains(shown, note) }))
		fmt.Fprintf(p.Stdout, "importing from %s; the buckets are read-only until you run: ostraka admin import finish %s\n", q.Remote, q.Remote)
	}
	if !wait {
		if !asJSON {
			fmt.Fprintln(p.Stdout, "follow the progress with: ostraka admin import status")
		}
		return nil
	}
	x, err := followImport(ctx, p, e, &list.Imports[0], asJSON)
	if err != nil {
		return err
	}
	return importOutcome(x, nil, "the import could not copy everything in this pass")
}

// followImport shows the progress of the import's current pass until it has ended, and prints the result.
func followImport(ctx context.Context, p cli.Process, e *cli.Endpoint, x *adminapi.Import, asJSON bool) (*adminapi.Import, error) {
	f := cli.NewFollower(p, e, asJSON)
	f.Every = min(f.Every, 250*time.Millisecond)
	remote, pass := x.Remote, x.Pass
	err := f.Follow(ctx, "stopped watching; the import continues; follow it with: ostraka admin import status", func(ctx context.Context) (bool, error) {
		var list adminapi.ImportList
		if _, err := e.Send(ctx, cli.Request{Method: http.MethodGet, Path: "imports"}, &list); err != nil {
			return false, err
		}
		i := slices.IndexFunc(list.Imports, func(x adminapi.Import) bool { return x.Remote == remote })
		if i < 0 || list.Imports[i].Pass < pass { // This server has not seen the request yet.
			return false, nil
		}
		if x = &list.Imports[i]; !importRuns(x) {
			return true, nil
		}
		line := importProgress(x)
		if f.Width > 0 && x.Progress != nil {
			line = cli.Bar("import", *x.Progress, line, f.Width)
		}
		f.Line(line, x.State+importOutage(x))
		return false, nil
	})
	switch {
	case err != nil:
		return nil, err
	case asJSON:
		cli.PrintJSONLine(f, adminapi.ImportList{Imports: []adminapi.Import{*x}})
		return x, nil
	}
	return x, printImport(p.Stdout, x)
}

func importRuns(x *adminapi.Import) bool {
	return x.State == adminapi.ImportCopying || x.State == adminapi.ImportFinishing || x.State == adminapi.ImportReleasing
}

// importOutage returns why a running pass is waiting, or "".
func importOutage(x *adminapi.Import) string {
	for _, b := range x.Buckets {
		if b.Error != "" && b.State != adminapi.BucketProblems {
			return cli.OneLine(b.Error)
		}
	}
	return ""
}

func importSeconds(s float64) string {
	return cli.Duration(time.Duration(max(s, 1) * float64(time.Second)).Round(time.Second))
}

// importProgress returns a one-line summary of a running pass.
func importProgress(x *adminapi.Import) string {
	var sum pageSum
	for _, b := range x.Buckets {
		if b.ReadOnly {
			sum = pageSum{versions: sum.versions + b.Versions, bytes: sum.bytes + b.Bytes, problems: sum.problems + b.ProblemCount}
		}
	}
	parts := []string{x.Remote + ": " + x.State}
	if x.Progress != nil {
		parts = append(parts, fmt.Sprintf("%.1f%%", 100**x.Progress))
	}
	if parts = append(parts, sum.String()); sum.problems > 0 {
		parts = append(parts, english.Plural(int(sum.problems), "problem", ""))
	}
	if outage := importOutage(x); outage != "" {
		parts = append(parts, outage)
	} else if x.Remaining != nil {
		parts = append(parts, "about "+importSeconds(*x.Remaining)+" left")
	}
	return strings.Join(parts, ", ")
}

// importOutcome returns an error unless a pass has ended without problems in the given buckets, or in all.
func importOutcome(x *adminapi.Import, buckets []string, failure string) error {
	if x.State == adminapi.ImportCanceled {
		return errs.E("admin", errs.Unavailable, "the import was canceled")
	}
	cause, problems := x.Error, int64(0)
	for _, b := range x.Buckets {
		if b.ReadOnly && (len(buckets) == 0 || slices.Contains(buckets, b.Name)) {
			if b.HeldDeletions > 0 || b.SourceChanged {
				return errs.E("admin", errs.Precondition, failure+": "+cli.OneLine(b.Error))
			}
			cause, problems = cmp.Or(cause, b.Error), problems+b.ProblemCount
		}
	}
	switch {
	case cause != "":
		return errs.E("admin", errs.Unavailable, failure+": "+cli.OneLine(cause))
	case problems > 0:
		return errs.E("admin", errs.Precondition, failure+": "+english.Plural(int(problems), "problem", "")+" with keys or settings")
	}
	return nil
}

func importFinishCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON, sure bool
	var q adminapi.ImportFinishRequest
	c := &cobra.Command{
		Use: "finish REMOTE [BUCKET...]", Short: "Copy the remaining changes, verify the buckets, and make them writable", Args: needsRemote,
		Long: `Stop all writes to the remote first. The command copies the remaining changes in a last pass, then
compares every key with the remote. If nothing differs, the local buckets become writable, and
their lifecycle rules and notifications take effect.

The command also copies MinIO's identities again. If you have disabled users or changed policies
there to stop the writes, pass --skip-identities. At a terminal, the command asks for confirmation
before it changes identities or drops notification or lifecycle rules.

The last pass and the comparison each list all keys on the remote. For a time estimate, run
"ostraka admin import status".

If a key differs or cannot be copied, the command lists it and exits with code 3, and all buckets
stay read-only, and the passes continue. Fix the cause and run the command again, or pass --force
to make the buckets writable anyway. The same applies if the remote is MinIO, and its credentials
cannot search for keys that MinIO does not list.

Five minutes later, the server checks whether clients still write to the remote.`,
		Example: "  ostraka admin import finish old --dry-run\n  ostraka admin import finish old\n  ostraka admin import finish old photos",
		RunE: func(cmd *cobra.Command, args []string) error {
			q.Remote, q.Buckets = args[0], args[1:]
			q.SkipIdentities = optionalBool(cmd, "skip-identities")
			if q.DryRun {
				return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "imports/finish", Body: q, Timeout: time.Hour}, asJSON, printFinishPreview)
			}
			if !sure && !asJSON && p.MayGoOn(false, false) == nil {
				if err := confirmFinish(cmd.Context(), p, e, q); err != nil {
					return err
				}
			}
			list, err := changeImport(cmd.Context(), e, "imports/finish", q)
			if err != nil {
				return err
			}
			x, err := followImport(cmd.Context(), p, e, &list.Imports[0], asJSON)
			if err != nil {
				return err
			}
			const failure = "the import was not finished, and the buckets are still read-only"
			if err := importOutcome(x, q.Buckets, failure); err != nil {
				return err
			}
			for _, b := range x.Buckets {
				switch {
				case len(q.Buckets) > 0 && !slices.Contains(q.Buckets, b.Name):
				case b.ReadOnly:
					return errs.E("admin", errs.Unavailable, failure+": another request changed the import")
				case b.State != adminapi.BucketFinished && !q.Force && (x.Pass != list.Imports[0].Pass || list.Imports[0].State == adminapi.ImportFinished):
					return errs.E("admin", errs.Precondition, "the bucket "+b.Name+" was made writable without verification; check it with: ostraka admin compare")
				}
			}
			return nil
		},
	}
	c.Flags().BoolVar(&q.Force, "force", false, "make the buckets writable even if some objects or settings differ from the remote or failed to copy")
	c.Flags().BoolVar(&q.DryRun, "dry-run", false, "change nothing; list the rules that would be dropped and the identities that would change")
	c.Flags().Bool("skip-identities", false, skipIdentitiesUsage)
	c.Flags().BoolVar(&q.ShareBuckets, "share-buckets", false, shareBucketsUsage)
	c.Flags().BoolVarP(&sure, "yes", "y", false, "do not ask for confirmation")
	return cli.JSONFlag(c, &asJSON)
}

// confirmFinish asks for confirmation if a finish would drop rules or change identities.
func confirmFinish(ctx context.Context, p cli.Process, e *cli.Endpoint, q adminapi.ImportFinishRequest) error {
	q.DryRun = true
	list, err := changeImport(ctx, e, "imports/finish", q)
	if errs.Is(err, errs.Invalid) { // The server is too old for a dry run, or the finish will report the same error.
		return nil
	} else if err != nil {
		return err
	}
	x := &list.Imports[0]
	if len(x.IdentityChanges) == 0 && !slices.ContainsFunc(x.Buckets, func(b adminapi.ImportBucket) bool { return len(b.DroppedRules) > 0 }) {
		return nil
	}
	printFinishPlan(p.Stdout, x)
	return p.Ask(false)
}

func printFinishPlan(w io.Writer, x *adminapi.Import) {
	printBreakage(w, x.Buckets...)
	if printIdentityChanges(w, "will change", x.IdentityChanges); len(x.IdentityChanges) > 0 {
		fmt.Fprintln(w, "to keep the identities as they are in this store, add --skip-identities")
	}
	for _, b := range x.Buckets {
		if printKeyProblems(w, b.Name, b.Problems); b.Error != "" {
			fmt.Fprintf(w, "%s: %s\n", b.Name, cli.OneLine(b.Error))
		}
	}
}

func printFinishPreview(w io.Writer, l *adminapi.ImportList) error {
	for i := range l.Imports {
		printFinishPlan(w, &l.Imports[i])
	}
	_, err := fmt.Fprintln(w, "dry run: the settings and identities were checked, but not the objects; nothing was changed")
	return err
}

func importOpenCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	return cli.JSONFlag(&cobra.Command{
		Use: "open BUCKET", Short: "Allow access to a bucket whose protective settings could not be copied",
		Args: cli.Exactly(1, "missing argument: the name of the bucket"),
		Long: `If an import cannot read or copy a bucket's policy, public access block, Object Lock configuration
or default encryption, it closes the bucket to everyone except its owner's root user. The bucket
stays closed even after "finish --force" or "cancel --release".

Configure the missing settings as the root user, then run this command to accept them in place of
the remote's. If one of these settings changes at the remote and still cannot be copied, the import
closes the bucket again.`,
		Example: "  ostraka admin import open photos",
		RunE: func(cmd *cobra.Command, args []string) error {
			q := cli.Request{Method: http.MethodPost, Path: "imports/open", Body: adminapi.ImportOpenRequest{Bucket: args[0]}}
			return cli.Show(cmd, p, e, q, asJSON, func(w io.Writer, _ *adminapi.ImportList) error {
				_, err := fmt.Fprintf(w, "%s is open; its local settings determine who has access\n", args[0])
				return err
			})
		},
	}, &asJSON)
}

func importStatusCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	return cli.JSONFlag(&cobra.Command{
		Use: "status", Aliases: []string{"list"}, Short: "Show the progress and problems of imports",
		Args: cli.Exactly(0, "status takes no argument"),
		Long: `Shows each import's progress and remaining time, and estimates how long
"ostraka admin import finish" would take. Also lists the keys and settings that could not be
copied.`,
		Example: "  ostraka admin import status",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodGet, Path: "imports"}, asJSON, printImports)
		},
	}, &asJSON)
}

func importCancelCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	var q adminapi.ImportCancelRequest
	c := &cobra.Command{
		Use: "cancel [REMOTE [BUCKET...]]", Short: "Stop an import, and keep the copied data",
		Long: `Stops the import from REMOTE. If you omit REMOTE, all imports stop. The copied data is kept and
the buckets stay read-only, so "ostraka admin import start" can resume the import.

With --release, each BUCKET becomes writable without being verified. If you specify no BUCKET, all
buckets of the import become writable. These buckets may be incomplete, and their import cannot be
resumed.

If the import from REMOTE is finished, the command only dismisses the report of late writes.`,
		Example: "  ostraka admin import cancel\n  ostraka admin import cancel old photos --release",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				q.Remote, q.Buckets = args[0], args[1:]
			}
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "imports/cancel", Body: q}, asJSON, printImports)
		},
	}
	c.Flags().BoolVar(&q.Release, "release", false, "make the buckets writable without verifying them")
	return cli.JSONFlag(c, &asJSON)
}

func printImports(w io.Writer, l *adminapi.ImportList) error {
	if len(l.Imports) == 0 {
		_, err := fmt.Fprintln(w, "no imports exist; start one with: ostraka admin import start")
		return err
	}
	for i := range l.Imports {
		if i > 0 {
			fmt.Fprintln(w)
		}
		if err := printImport(w, &l.Imports[i]); err != nil {
			return err
		}
	}
	return nil
}

func printImport(w io.Writer, x *adminapi.Import) error {
	switch {
	case importRuns(x):
		fmt.Fprintln(w, importProgress(x))
	case x.NextPass != nil:
		fmt.Fprintf(w, "%s: %s; the next pass starts in %s\n", x.Remote, x.State, importSeconds(time.Until(*x.NextPass).Seconds()))
	default:
		fmt.Fprintf(w, "%s: %s\n", x.Remote, x.State)
	}
	printBreakage(w, x.Buckets...)
	t := cli.Table(w)
	fmt.Fprintln(t, "BUCKET\tSTATE\tACCESS\tVERSIONS\tSIZE\tPROBLEMS")
	for _, b := range x.Buckets {
		versions, size, access := humanize.Comma(b.Versions), cli.BytesOf(b.Bytes), "writable"
		if b.Counted && b.Versions < b.TotalVersions {
			versions, size = versions+" of "+humanize.Comma(b.TotalVersions), size+" of "+cli.BytesOf(b.TotalBytes)
		}
		if b.ReadOnly {
			access = "read-only"
		}
		if b.Closed {
			access += ", root only"
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\n", b.Name, b.State, access, versions, size, humanize.Comma(b.ProblemCount))
	}
	if err := t.Flush(); err != nil {
		return err
	}
	printIdentityChanges(w, "changed by finish", x.IdentityChanges)
	printNotes(w, "", x.Notes)
	fmt.Fprintln(w, annotationsNote)
	for _, b := range x.Buckets {
		printNotes(w, b.Name+": ", minorNotes(&b))
		printKeyProblems(w, b.Name, b.Problems)
		if more := b.ProblemCount - int64(len(b.Problems)); more > 0 {
			fmt.Fprintf(w, "%s: %s more not shown; list all problems with: ostraka admin compare %s/%s %[1]s\n", b.Name, humanize.Comma(more), x.Remote, b.Name)
		}
		if b.Error != "" {
			fmt.Fprintf(w, "%s: %s\n", b.Name, cli.OneLine(b.Error))
		}
	}
	if x.Error != "" {
		fmt.Fprintln(w, "error:", cli.OneLine(x.Error))
	}
	switch x.State {
	case adminapi.ImportCopying, adminapi.ImportWaiting:
		if x.FinishFailed != nil {
			fmt.Fprintf(w, "the last finish failed %s ago\n", importSeconds(time.Since(*x.FinishFailed).Seconds()))
		}
		if x.FinishSeconds != nil {
			estimate := "takes at least " + importSeconds(*x.FinishSeconds)
			if x.ParallelFinish {
				estimate += ", unless the remote lists faster in parallel"
			}
			fmt.Fprintf(w, "to finish, stop all writes to the remote and run: ostraka admin import finish %s (%s)\n", x.Remote, estimate)
		}
	case adminapi.ImportFailed:
		fmt.Fprintf(w, "stop all writes to the remote, fix the problems, and run again: ostraka admin import finish %s\n", x.Remote)
	case adminapi.ImportCanceled:
		fmt.Fprintf(w, "the copied data is kept; resume with: ostraka admin import start %s\n", resumeArguments(x))
		fmt.Fprintf(w, "or, to make the buckets writable without verifying them, run: ostraka admin import cancel %s --release\n", x.Remote)
	}
	return nil
}

// resumeArguments returns the arguments of the start command that resumes an import without adding buckets.
func resumeArguments(x *adminapi.Import) string {
	args := []string{x.Remote}
	for _, b := range x.Buckets {
		if b.ReadOnly && !x.AllBuckets {
			args = append(args, b.Name)
		}
	}
	return strings.Join(args, " ")
}
