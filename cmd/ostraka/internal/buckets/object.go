package buckets

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/errs"
)

func objectCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	return cli.Group("object", "Inspect stored objects", inspectCommand(p, e))
}

func inspectCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON, verify bool
	c := &cobra.Command{
		Use:   "inspect BUCKET/KEY",
		Short: "Show the location and state of an object's metadata and shards",
		Example: `  ostraka admin object inspect photos/2026/boat.jpg
  ostraka admin object inspect --verify --json photos/2026/boat.jpg`,
		Args: cli.Exactly(1, "missing argument: BUCKET/KEY"),
		RunE: func(cmd *cobra.Command, args []string) error {
			bucket, key := cli.SplitBucketPath(args[0])
			if bucket == "" || key == "" {
				return errs.E("admin", errs.Invalid, fmt.Sprintf("invalid object %q: expected BUCKET/KEY", args[0]))
			}
			r := cli.Request{Method: http.MethodGet, Path: "object", Query: url.Values{"bucket": {bucket}, "key": {key}}}
			if verify {
				r = cli.Request{Method: http.MethodPost, Path: "object/verify", Body: adminapi.ObjectRequest{Bucket: bucket, Key: key}}
			}
			return cli.Show(cmd, p, e, r, asJSON, func(w io.Writer, o *adminapi.ObjectReport) error {
				o.Key = cli.VisibleKey.Replace(key)
				return printObject(w, o)
			})
		},
	}
	c.Flags().BoolVar(&verify, "verify", false, "read every shard, verify its checksums and repair any damage")
	return cli.JSONFlag(c, &asJSON)
}

func printObject(w io.Writer, o *adminapi.ObjectReport) error {
	t := cli.Table(w)
	fmt.Fprintf(t, "object\t%s/%s\n", o.Bucket, o.Key)
	modified := o.Modified.UTC().Format(time.RFC3339)
	if o.DeleteMarker {
		fmt.Fprintf(t, "version\t%s, a delete marker, created %s\n", o.VersionID, modified)
		fmt.Fprintf(t, "data\tnone, partition %d, ballot %s\n", o.Partition, o.Ballot)
	} else {
		fmt.Fprintf(t, "version\t%s, %s bytes, etag %s, modified %s\n", o.VersionID, humanize.Comma(o.Size), o.ETag, modified)
		fmt.Fprintf(t, "data\t%s, profile %s, partition %d, ballot %s\n", o.DataID, o.Profile, o.Partition, o.Ballot)
	}
	whole := "yes: all metadata and shards are in place"
	if !o.Whole {
		whole = "NO"
	}
	fmt.Fprintf(t, "intact\t%s\n\nDRIVE\tRECORD\tPATH\n", whole)
	for _, r := range o.Rows {
		fmt.Fprintf(t, "%d\t%s\t%s\n", r.Drive, r.State, r.Path)
	}
	if o.DeleteMarker {
		return t.Flush()
	}
	fmt.Fprint(t, "\nPART\tCHUNK\tSHARD\tDRIVE\tSTATE\tBYTES\tPATH\n")
	for _, s := range o.Shards {
		if s.Annotation != "" {
			s.Detail = strings.TrimSpace("annotation " + s.Annotation + "  " + s.Detail)
		}
		fmt.Fprintf(t, "%d\t%d\t%d\t%d\t%s\t%d\t%s\n", s.Part, s.Chunk, s.Index, s.Drive, s.State, s.Bytes, strings.TrimSpace(s.Path+"  "+s.Detail))
	}
	return t.Flush()
}
