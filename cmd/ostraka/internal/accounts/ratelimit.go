package accounts

import (
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/bytesize"
	"github.com/ostraka/ostraka/internal/errs"
)

func rateLimitCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	return cli.Group("rate-limit", "Manage the rate limits of buckets, accounts and users",
		rateLimitListCommand(p, e), rateLimitSetCommand(p, e), rateLimitRemoveCommand(p, e))
}

func rateLimitListCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	return cli.JSONFlag(&cobra.Command{
		Use: "list", Short: "List rate limits", Args: cli.Exactly(0, "list takes no argument"), Example: "  ostraka admin rate-limit list",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodGet, Path: "rate-limits"}, asJSON, printRateLimits)
		},
	}, &asJSON)
}

func rateLimitSetCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var (
		asJSON   bool
		q        adminapi.RateLimitRequest
		requests int64
		bytes    string
	)
	c := &cobra.Command{
		Use:   "set",
		Short: "Limit the requests and bytes per second of a bucket, account or user",
		Long: `S3 requests that exceed the --requests rate fail with 503 SlowDown, which clients retry. Uploads
and downloads are throttled to the --bytes rate. If you omit one of these flags, that limit keeps
its current value. To remove a limit, set it to 0.

Each server and gateway enforces the limit separately. If a load balancer spreads the requests
over three servers, the total can reach three times the limit.`,
		Example: `  ostraka admin rate-limit set --bucket photos --requests 500 --bytes 100MiB
  ostraka admin rate-limit set --account research --bytes 1GiB
  ostraka admin rate-limit set --account research --user crawler --requests 20`,
		Args: cli.Exactly(0, "set takes no argument: use --bucket, --account or --user"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("requests") {
				q.Requests = &requests
			}
			if cmd.Flags().Changed("bytes") {
				size, err := bytesize.Parse(strings.TrimSuffix(bytes, "/s"))
				if err != nil {
					return err
				}
				q.Bytes = &size
			}
			if q.Requests == nil && q.Bytes == nil {
				return errs.E("admin", errs.Invalid, "specify --requests, --bytes or both")
			}
			return sendRateLimit(cmd, p, e, q, asJSON)
		},
	}
	c.Flags().Int64Var(&requests, "requests", 0, "`NUMBER` of requests per second")
	c.Flags().StringVar(&bytes, "bytes", "", "`SIZE` of object data per second, uploads and downloads together, such as 10MiB")
	return cli.JSONFlag(rateLimitScopeFlags(c, &q), &asJSON)
}

func rateLimitRemoveCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	q := adminapi.RateLimitRequest{Requests: new(int64), Bytes: new(bytesize.Size)}
	return cli.JSONFlag(rateLimitScopeFlags(&cobra.Command{
		Use: "remove", Short: "Remove the rate limit of a bucket, account or user",
		Args:    cli.Exactly(0, "remove takes no argument: use --bucket, --account or --user"),
		Example: "  ostraka admin rate-limit remove --bucket photos",
		RunE:    func(cmd *cobra.Command, _ []string) error { return sendRateLimit(cmd, p, e, q, asJSON) },
	}, &q), &asJSON)
}

func rateLimitScopeFlags(c *cobra.Command, q *adminapi.RateLimitRequest) *cobra.Command {
	c.Flags().StringVar(&q.Bucket, "bucket", "", "`NAME` of the bucket")
	c.Flags().StringVar(&q.Account, "account", "", "name or ID of the `ACCOUNT`")
	c.Flags().StringVar(&q.User, "user", "", "`NAME` of the user; add --account if the user is not in the operator's account")
	return c
}

func sendRateLimit(cmd *cobra.Command, p cli.Process, e *cli.Endpoint, q adminapi.RateLimitRequest, asJSON bool) error {
	if (q.Bucket == "") == (q.Account == "" && q.User == "") {
		return errs.E("admin", errs.Invalid, "specify --bucket, --account or --user; --bucket cannot be combined with the other two")
	}
	return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "rate-limits/set", Body: q}, asJSON, printRateLimits)
}

func printRateLimits(w io.Writer, list *adminapi.RateLimitList) error {
	t := cli.Table(w)
	fmt.Fprintln(t, "SCOPE\tREQUESTS/S\tBYTES/S")
	for _, l := range list.Limits {
		of, requests, bytes := "bucket "+l.Bucket, "unlimited", "unlimited"
		if l.Bucket == "" {
			of = "account " + l.Account + " (" + l.Name + ")"
		}
		if l.User != "" {
			of = "user " + l.User + " of " + of
		}
		if l.Requests > 0 {
			requests = fmt.Sprint(l.Requests)
		}
		if l.Bytes > 0 {
			bytes = cli.BytesOf(l.Bytes)
		}
		fmt.Fprintf(t, "%s\t%s\t%s\n", of, requests, bytes)
	}
	if len(list.Limits) == 0 {
		fmt.Fprintln(t, "(none)")
	}
	return t.Flush()
}
