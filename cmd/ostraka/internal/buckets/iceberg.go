package buckets

import (
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

func icebergCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON, adopt bool
	command := func(verb, short, long string, q func(bucket string) cli.Request) *cobra.Command {
		return cli.JSONFlag(&cobra.Command{
			Use: verb + " BUCKET", Short: short, Long: long, Args: cli.Exactly(1, "missing argument: bucket name"),
			Example: "  ostraka admin iceberg " + verb + " lake",
			RunE: func(cmd *cobra.Command, args []string) error {
				return cli.Show(cmd, p, e, q(args[0]), asJSON, printIceberg)
			},
		}, &asJSON)
	}
	enable := command("enable", "Serve an Iceberg catalog for a bucket",
		`Makes BUCKET a warehouse of the Iceberg REST catalog at /_iceberg on the S3 address. The catalog
stores its state under the prefix .iceberg/, which S3 clients can then no longer change.

A warehouse cannot expire current objects, be rewound, or receive replicas or imports.`,
		func(bucket string) cli.Request {
			body := adminapi.IcebergEnableRequest{Bucket: bucket, Adopt: adopt}
			return cli.Request{Method: http.MethodPost, Path: "iceberg/enable", Body: body, Timeout: trialTimeout} // It may list all versions.
		})
	enable.Flags().BoolVar(&adopt, "adopt", false, "verify and take over the catalog state in the bucket, for example after a failover to a replica")
	return cli.Group("iceberg", "Manage the Iceberg REST catalog", enable,
		command("disable", "Stop serving the catalog of a bucket", "Stops serving the catalog of BUCKET, and deletes nothing. To resume, run enable --adopt.",
			func(bucket string) cli.Request {
				return cli.Request{Method: http.MethodPost, Path: "iceberg/disable", Body: adminapi.IcebergDisableRequest{Bucket: bucket}}
			}),
		command("status", "Show the catalog of a bucket",
			"Shows whether BUCKET is a warehouse, and counts its namespaces, tables, views and unfinished purges.",
			func(bucket string) cli.Request {
				return cli.Request{Method: http.MethodGet, Path: "iceberg", Query: url.Values{"bucket": {bucket}}}
			}))
}

func printIceberg(w io.Writer, s *adminapi.IcebergStatus) error {
	text := fmt.Sprintf("the Iceberg catalog of %s is %s\n", s.Bucket, s.State)
	switch {
	case s.State == adminapi.IcebergEnabled:
		text += fmt.Sprintf("catalog URI: the S3 address, followed by %s\nwarehouse:   %s\nnamespaces: %d, tables: %d, views: %d, unfinished purges: %d\n",
			s.Path, s.Bucket, s.Namespaces, s.Tables, s.Views, s.Purges)
	case s.State == adminapi.IcebergEnabling:
		text += "if that command was interrupted, run enable or disable again\n"
	case s.PrefixInUse:
		text += fmt.Sprintf("the bucket has catalog state: to use it, run `ostraka admin iceberg enable --adopt %s`\n", s.Bucket)
	}
	for _, warning := range s.Warnings {
		text += "warning: " + warning + "\n"
	}
	_, err := fmt.Fprint(w, text)
	return err
}
