package monitor

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

func usageCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON, fresh bool
	c := &cobra.Command{
		Use:   "usage",
		Short: "Show the storage used by each bucket",
		Long: `Shows the number of objects, versions and bytes in each bucket. The drives update these counters
with every write.

While the counters are being initialized, the server computes usage by listing all objects. Listing
takes at least one second per 100,000 object versions, and its result is cached for a few minutes.
--fresh bypasses that cache.`,
		Example: "  ostraka admin usage --json",
		Args:    cli.Exactly(0, "usage takes no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			r := cli.Request{Method: http.MethodGet, Path: "usage", Timeout: usageTimeout}
			if fresh {
				r.Query = url.Values{"fresh": {"true"}}
			}
			return cli.Show(cmd, p, e, r, asJSON, printUsage)
		},
	}
	c.Flags().BoolVar(&fresh, "fresh", false, "recompute usage instead of using a cached result; matters only while the server computes usage by listing all objects")
	return cli.JSONFlag(c, &asJSON)
}

// usageTimeout is long enough to count a hundred million versions by listing them.
const usageTimeout = 2 * time.Hour

func printUsage(w io.Writer, u *adminapi.Usage) error {
	t := cli.Table(w)
	fmt.Fprint(t, "BUCKET\tOBJECTS\tVERSIONS\tBYTES\tNONCURRENT\tUPLOADS\n")
	row := func(name string, b adminapi.BucketUsage) {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\n", name, humanize.Comma(b.Objects), humanize.Comma(b.Versions), cli.BytesOf(b.Bytes), cli.BytesOf(b.NoncurrentBytes), cli.BytesOf(b.UploadBytes))
	}
	for _, b := range u.Buckets {
		row(b.Bucket, b)
	}
	row("total", u.Total)
	fmt.Fprintf(t, "\ncounted at %s; counting took %s\n", cli.Moment(&u.At), cli.Duration(time.Duration(u.Took*float64(time.Second))))
	return t.Flush()
}
