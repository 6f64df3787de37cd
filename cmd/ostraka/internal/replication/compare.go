package replication

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/errs"
)

const (
	// pageTimeout limits one page of a comparison or dry run. A page may have to read very large objects.
	pageTimeout = 24 * time.Hour
	// maxExtraKeysFile leaves room for the JSON encoding within the server's limit of 1 MiB.
	maxExtraKeysFile = 768 << 10
	extraKeysUsage   = "`FILE` with additional object keys that exist on the remote but are missing from its listings, one BUCKET/KEY per line"
)

func compareCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	var q adminapi.CompareRequest
	var keysFile string
	c := &cobra.Command{
		Use: "compare REMOTE/BUCKET BUCKET", Short: "Compare a local bucket with a remote bucket",
		Long: `Compares every version and delete marker: order, version ID, modification time, ETag, size,
metadata, tags, storage class, retention and legal hold. With --data, the command also compares
the contents of the objects. Neither bucket is changed.

If BUCKET replicates to REMOTE/BUCKET, the command compares only the objects that match the
replication rules, and only the attributes that the destination can store. Version deletions and
lifecycle actions are never replicated. Keys that differ only for that reason are reported
separately, and do not count as differences. Use --exact to compare everything.

If either bucket is unversioned, the command compares the current objects, and ignores their
version IDs, times, storage classes and encryption.

Before a failover, use --current. The command then compares only the current objects, and reports
every difference, whatever its cause.

If any keys differ or cannot be read, the command lists them and exits with code 3. With --json,
the command prints one JSON line for each page of results.`,
		Example: "  ostraka admin compare old/photos photos\n  ostraka admin compare old/photos photos --data",
		Args:    cli.Exactly(2, "expected two arguments: REMOTE/BUCKET and the local bucket"),
		RunE: func(cmd *cobra.Command, args []string) error {
			q.Remote, q.RemoteBucket, _ = strings.Cut(strings.TrimSuffix(args[0], "/"), "/")
			q.Bucket = args[1]
			if q.Remote == "" || q.RemoteBucket == "" || strings.Contains(q.RemoteBucket, "/") {
				return errs.E("admin", errs.Invalid, "the first argument must have the form REMOTE/BUCKET, such as old/photos")
			}
			paths, err := readExtraKeys(p, keysFile)
			if err != nil {
				return err
			}
			q.ExtraKeys = keysIn(paths, q.RemoteBucket)
			isUnproven := false // A problem without a key means that some keys may have been missed.
			sum, err := followPages(cmd.Context(), p, e, asJSON, q.Bucket, func(ctx context.Context, after string) (*adminapi.BucketPage, error) {
				q.After = after
				page := new(adminapi.BucketPage)
				_, err := e.Send(ctx, cli.Request{Method: http.MethodPost, Path: "compare", Body: q, Timeout: pageTimeout}, page)
				isUnproven = slices.ContainsFunc(page.Problems, func(x adminapi.KeyProblem) bool { return x.Key == "" })
				return page, err
			})
			if err == nil && !asJSON && sum.excluded > 0 {
				fmt.Fprintf(p.Stdout, "excluded %s from the comparison, because version deletions and lifecycle actions are not replicated. Examples:\n",
					english.Plural(int(sum.excluded), "key", ""))
				printKeyProblems(p.Stdout, q.Bucket, sum.examples)
			}
			switch {
			case err != nil:
				return err
			case isUnproven:
				return errs.E("admin", errs.Precondition, fmt.Sprintf("the remote may have keys that were not compared; the buckets differ in %s that it lists",
					english.Plural(int(sum.problems-1), "key", "")))
			case sum.problems > 0:
				return errs.E("admin", errs.Precondition, fmt.Sprintf("the buckets differ in %s", english.Plural(int(sum.problems), "key", "")))
			case !asJSON:
				_, err = fmt.Fprintf(p.Stdout, "no differences in %s\n", sum)
			}
			return err
		},
	}
	c.Flags().BoolVar(&q.Data, "data", false, "also read both copies of each object and compare their contents")
	c.Flags().BoolVar(&q.Exact, "exact", false, "compare everything, regardless of replication rules and versioning")
	c.Flags().BoolVar(&q.Current, "current", false, "check that the remote serves the same current objects as BUCKET")
	c.Flags().StringVar(&keysFile, "extra-keys", "", extraKeysUsage)
	return cli.JSONFlag(c, &asJSON)
}

// readExtraKeys returns the lines of the file of --extra-keys. Spaces are part of a key.
func readExtraKeys(p cli.Process, file string) (paths []string, err error) {
	if file == "" {
		return nil, nil
	}
	text, err := readTextFile(p, file, maxExtraKeysFile)
	for i, line := range strings.Split(text, "\n") {
		if line = strings.TrimSuffix(line, "\r"); line == "" {
			continue
		}
		name, key := cli.SplitBucketPath(line)
		if name == "" || key == "" {
			return nil, errs.E("admin", errs.Invalid, fmt.Sprintf("line %d of %s must have the form BUCKET/KEY", i+1, file))
		}
		paths = append(paths, name+"/"+key)
	}
	return paths, err
}

// keysIn returns the keys of the paths in one bucket.
func keysIn(paths []string, bucket string) (keys []string) {
	for _, path := range paths {
		if key, ok := strings.CutPrefix(path, bucket+"/"); ok {
			keys = append(keys, key)
		}
	}
	return keys
}

// pageSum is the total of several pages.
type pageSum struct {
	versions, bytes, problems, excluded int64
	examples                            []adminapi.KeyProblem // the first excluded keys
}

const maxExamples = 20

func (s pageSum) String() string {
	return english.Plural(int(s.versions), "version", "") + ", " + cli.BytesOf(s.bytes)
}

// followPages requests the pages of a bucket, and prints their problems and notes as they arrive.
func followPages(ctx context.Context, p cli.Process, e *cli.Endpoint, asJSON bool, bucket string,
	get func(ctx context.Context, after string) (*adminapi.BucketPage, error),
) (sum pageSum, err error) {
	f := cli.NewFollower(p, e, asJSON)
	defer f.End()
	printed := map[string]bool{}
	for after := ""; ; {
		page, err := get(ctx, after)
		if ctx.Err() != nil {
			return sum, errs.E("admin", errs.Canceled, "canceled before all keys were compared")
		} else if err != nil {
			return sum, err
		}
		sum = pageSum{sum.versions + page.Versions, sum.bytes + page.Bytes, sum.problems + int64(len(page.Problems)),
			sum.excluded + page.ExcludedCount, append(sum.examples, page.Excluded...)}
		sum.examples = sum.examples[:min(len(sum.examples), maxExamples)]
		if asJSON {
			cli.PrintJSONLine(f, page)
		} else {
			if len(page.Problems)+len(page.Notes) > 0 {
				f.End()
			}
			for _, note := range page.Notes {
				if !printed[note] {
					printed[note] = true
					fmt.Fprintf(p.Stdout, "%s: note: %s\n", bucket, cli.OneLine(note))
				}
			}
			printKeyProblems(p.Stdout, bucket, page.Problems)
		}
		if after = page.Next; after == "" {
			return sum, nil
		}
		if !asJSON {
			f.Line(fmt.Sprintf("%s: %s so far", bucket, sum), bucket)
		}
	}
}

func printKeyProblems(w io.Writer, bucket string, problems []adminapi.KeyProblem) {
	for _, x := range problems {
		name := bucket
		if x.Key != "" {
			name = strconv.Quote(bucket + "/" + x.Key)
		}
		if x.VersionID != "" && x.VersionID != "null" {
			name += " (version " + cli.OneLine(x.VersionID) + ")"
		}
		fmt.Fprintf(w, "%s: %s\n", name, cli.OneLine(x.Problem))
	}
}
