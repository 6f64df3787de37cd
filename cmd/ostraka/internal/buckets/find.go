package buckets

import (
	"cmp"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/bytesize"
	"github.com/ostraka/ostraka/internal/errs"
)

// searchPage is a response of the S3 extension SearchObjects.
type searchPage struct {
	XMLName               xml.Name `xml:"SearchObjectsResult"`
	ScannedCount          int64
	NextContinuationToken string
	Contents              []foundObject
}

type foundObject struct {
	Key          string    `json:"key"`
	Size         int64     `json:"size"`
	LastModified time.Time `json:"modified"`
	ETag         string    `json:"etag"`
}

// findOptions holds the flags of the find command.
type findOptions struct {
	name, minSize, maxSize, since, before string
	tags, meta                            []string
	asJSON                                bool
}

func findCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var o findOptions
	c := &cobra.Command{
		Use:        "find BUCKET[/PREFIX]",
		SuggestFor: []string{"search"},
		Short:      "Find objects by name, size, date, tag or metadata",
		Long: `Prints the current version of each object that meets all conditions, in key order. The server scans
the bucket, so a prefix makes the search faster.

The command uses the S3 API, and needs s3:ListBucket. --tag matches only objects for which you have
s3:GetObjectTagging, and --meta only objects for which you have s3:GetObject.

A relative TIME has the units s, m (minutes), h, d and w. The text output escapes backslashes and
control characters in keys. In scripts, use --json.`,
		Example: `  ostraka admin find documents --name wayne
  ostraka admin find photos/2026/ --name '*.jpg' --min-size 5MB --since '7 days ago'
  ostraka admin find reports --tag status=final --meta content-type=application/pdf --json`,
		Args: cli.Exactly(1, "missing argument: bucket name"),
		RunE: func(cmd *cobra.Command, args []string) error {
			bucket, prefix := cli.SplitBucketPath(args[0])
			if bucket == "" {
				return errs.E("admin", errs.Invalid, fmt.Sprintf("invalid argument %q: expected BUCKET or BUCKET/PREFIX", args[0]))
			}
			query, err := o.query(prefix, time.Now())
			if err != nil {
				return err
			}
			return find(cmd, p, e, bucket, query, o.asJSON)
		},
	}
	fs := c.Flags()
	fs.StringVar(&o.name, "name", "", "match keys that contain `TEXT` in any case, or file names that match a pattern with * and ?")
	fs.StringVar(&o.minSize, "min-size", "", "match objects of at least `SIZE`, such as 5MB")
	fs.StringVar(&o.maxSize, "max-size", "", "match objects of at most `SIZE`")
	fs.StringVar(&o.since, "since", "", "match objects modified at or after `TIME`, such as 2026-03-01 or '2 days ago'")
	fs.StringVar(&o.before, "before", "", "match objects modified before `TIME`")
	fs.StringArrayVar(&o.tags, "tag", nil, "match objects that have the tag `KEY[=VALUE]`; repeatable")
	fs.StringArrayVar(&o.meta, "meta", nil, "match objects that have the user metadata or header `NAME[=VALUE]`; repeatable")
	fs.BoolVar(&o.asJSON, "json", false, "print one JSON object per line")
	return c
}

// query returns the parameters of the first request.
func (o *findOptions) query(prefix string, now time.Time) (url.Values, error) {
	q := url.Values{"ostraka-search": {""}, "encoding-type": {"url"}, "prefix": {prefix}, "name": {o.name}, "tag": o.tags, "meta": o.meta}
	for _, size := range [][2]string{{"min-size", o.minSize}, {"max-size", o.maxSize}} {
		if size[1] != "" {
			n, err := bytesize.Parse(size[1])
			if err != nil {
				return nil, err
			}
			q.Set(size[0], strconv.FormatInt(int64(n), 10))
		}
	}
	for _, limit := range [][2]string{{"modified-since", o.since}, {"modified-before", o.before}} {
		if limit[1] != "" {
			t, err := cli.ParsePastTime(limit[1], now)
			if err != nil {
				return nil, err
			}
			q.Set(limit[0], t.UTC().Format(time.RFC3339Nano))
		}
	}
	return q, nil
}

// find prints the results of a search as they arrive, and then a summary on standard error.
func find(cmd *cobra.Command, p cli.Process, e *cli.Endpoint, bucket string, query url.Values, asJSON bool) error {
	api, err := e.Client()
	if err != nil {
		return err
	}
	var found, scanned int64
	for {
		raw, err := api.GetBucket(cmd.Context(), bucket, query)
		if err != nil {
			return err
		}
		var page searchPage
		if err := xml.Unmarshal(raw, &page); err != nil {
			return &errs.Error{Op: "admin", Kind: errs.Unsupported, Msg: "the response is not a search result: check the endpoint", Err: err}
		}
		for _, o := range page.Contents {
			if err := o.print(p, asJSON); err != nil {
				return err
			}
		}
		found, scanned = found+int64(len(page.Contents)), scanned+page.ScannedCount
		if page.NextContinuationToken == "" {
			fmt.Fprintf(p.Stderr, "%s of %s objects match.\n", humanize.Comma(found), humanize.Comma(scanned))
			if scanned == 0 {
				fmt.Fprint(p.Stderr, wildcardHint(bucket, query.Get("prefix")))
			}
			return nil
		}
		query.Set("continuation-token", page.NextContinuationToken)
	}
}

// wildcardHint returns advice for a prefix that was meant as a pattern, or "" if it has no wildcard.
func wildcardHint(bucket, prefix string) string {
	wildcard := strings.IndexAny(prefix, "*?")
	if wildcard < 0 {
		return ""
	}
	folder := prefix[:strings.LastIndexByte(prefix[:wildcard], '/')+1]
	name := cmp.Or(prefix[strings.LastIndexByte(prefix, '/')+1:], "*")
	return fmt.Sprintf("In a prefix, * and ? are ordinary characters. To match file names, run: ostraka admin find '%s' --name '%s'\n",
		cli.ShellQuoted(bucket+"/"+folder), cli.ShellQuoted(name))
}

func (o foundObject) print(p cli.Process, asJSON bool) (err error) {
	if o.Key, err = url.QueryUnescape(o.Key); err != nil {
		return &errs.Error{Op: "admin", Kind: errs.Internal, Msg: "cannot decode the server's response", Err: err}
	}
	if asJSON {
		o.ETag = strings.Trim(o.ETag, `"`)
		return json.NewEncoder(p.Stdout).Encode(o)
	}
	_, err = fmt.Fprintf(p.Stdout, "%s  %9s  %s\n", o.LastModified.Format(time.RFC3339), cli.BytesOf(o.Size), cli.VisibleKey.Replace(o.Key))
	return err
}
