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

func quotaCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	return cli.Group("quota", "Manage bucket and account quotas", quotaListCommand(p, e), quotaSetCommand(p, e), quotaRemoveCommand(p, e))
}

func quotaListCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	return cli.JSONFlag(&cobra.Command{
		Use: "list", Short: "List quotas and their usage", Args: cli.Exactly(0, "list takes no argument"), Example: "  ostraka admin quota list",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodGet, Path: "quotas"}, asJSON, printQuotas)
		},
	}, &asJSON)
}

func quotaSetCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON, account bool
	c := &cobra.Command{
		Use:   "set BUCKET SIZE",
		Short: "Set the quota of a bucket or account",
		Long: `Limits the total size of all object versions and incomplete multipart uploads in BUCKET,
excluding parity. With --account, the first argument is an account name or ID, and the limit
applies to all of its buckets together. A write that would exceed the quota fails with
QuotaExceeded, which clients do not retry.

Concurrent writes through several servers can exceed the quota by as much data as clients upload
in five seconds. If a drive missed a write or deletion, the usage that counts toward the quota
may be out of date for a minute.`,
		Example: `  ostraka admin quota set photos 10GiB
  ostraka admin quota set --account research 2TB`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) < 2 || len(args) > 3 {
				return errs.E("admin", errs.Invalid, "expected two arguments: bucket and size, such as photos 10GiB")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			size, err := bytesize.Parse(strings.Join(args[1:], " "))
			if err == nil && size == 0 {
				err = errs.E("admin", errs.Invalid, "a quota must be greater than 0; to remove it, run `ostraka admin quota remove`")
			}
			if err != nil {
				return err
			}
			return cli.Show(cmd, p, e, quotaRequest(args[0], account, size), asJSON, printQuotas)
		},
	}
	c.Flags().BoolVar(&account, "account", false, "treat BUCKET as an account name or ID")
	return cli.JSONFlag(c, &asJSON)
}

func quotaRemoveCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON, account bool
	c := &cobra.Command{
		Use: "remove BUCKET", Short: "Remove the quota of a bucket or account", Args: cli.Exactly(1, "missing argument: bucket name, or account name or ID with --account"),
		Example: "  ostraka admin quota remove photos",
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.Show(cmd, p, e, quotaRequest(args[0], account, 0), asJSON, printQuotas)
		},
	}
	c.Flags().BoolVar(&account, "account", false, "treat BUCKET as an account name or ID")
	return cli.JSONFlag(c, &asJSON)
}

func quotaRequest(of string, account bool, size bytesize.Size) cli.Request {
	q := adminapi.QuotaRequest{Bucket: of, Bytes: &size}
	if account {
		q.Bucket, q.Account = "", of
	}
	return cli.Request{Method: http.MethodPost, Path: "quotas/set", Body: q}
}

func printQuotas(w io.Writer, l *adminapi.QuotaList) error {
	t := cli.Table(w)
	fmt.Fprintln(t, "SCOPE\tQUOTA\tUSED\t")
	for _, q := range l.Quotas {
		of, used := "bucket "+q.Bucket, "unknown\t"
		if q.Bucket == "" {
			of = "account " + q.Account + " (" + q.Name + ")"
		}
		if q.Used != nil {
			used = fmt.Sprintf("%s\t%.0f%%", cli.BytesOf(*q.Used), 100*float64(*q.Used)/float64(q.Bytes))
		}
		fmt.Fprintf(t, "%s\t%s\t%s\n", of, cli.BytesOf(q.Bytes), used)
	}
	if len(l.Quotas) == 0 {
		fmt.Fprintln(t, "(none)")
	}
	return t.Flush()
}
