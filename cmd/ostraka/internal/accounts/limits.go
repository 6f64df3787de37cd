package accounts

import (
	"fmt"
	"io"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/bytesize"
	"github.com/ostraka/ostraka/internal/errs"
)

func accountLimitsCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	return cli.Group("limits", "Limit each account's number of buckets and configuration size", limitsListCommand(p, e), limitsSetCommand(p, e))
}

func limitsListCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	return cli.JSONFlag(&cobra.Command{
		Use:     "list",
		Short:   "List the limits and the usage of all accounts",
		Example: "  ostraka admin account limits list",
		Args:    cli.Exactly(0, "list takes no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodGet, Path: "accounts/limits"}, asJSON, printLimits)
		},
	}, &asJSON)
}

func limitsSetCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var (
		asJSON  bool
		q       adminapi.LimitsRequest
		size    string
		buckets int64
	)
	c := &cobra.Command{
		Use:   "set (ACCOUNT | --default) [--bytes SIZE] [--buckets N]",
		Short: "Change the limits of an account, or the default limits",
		Long: `Limits the number of an account's buckets, and the size of its IAM and bucket configuration. To
limit object data, use a quota instead. A value of 0 resets a limit to the default.

An account above its limit keeps working. However, changes that add configuration fail, unless
they revoke access or add Deny statements. Deleting configuration is always allowed. The
operator's account has no limits.`,
		Example: `  ostraka admin account limits set research --bytes 64MiB --buckets 20000
  ostraka admin account limits set --default --buckets 100`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 || q.Default == (len(args) == 1) {
				return errs.E("admin", errs.Invalid, "specify either one account name or ID, or --default")
			}
			if !q.Default {
				q.Account = args[0]
			}
			if cmd.Flags().Changed("bytes") {
				n, err := bytesize.Parse(size)
				if err != nil {
					return err
				}
				q.MaxBytes = &n
			}
			if cmd.Flags().Changed("buckets") {
				q.MaxBuckets = &buckets
			}
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "accounts/limits/set", Body: q}, asJSON, printLimits)
		},
	}
	c.Flags().BoolVar(&q.Default, "default", false, "change the default for all accounts")
	c.Flags().StringVar(&size, "bytes", "", "maximum `SIZE` of the IAM and bucket configuration, such as 64MiB")
	c.Flags().Int64Var(&buckets, "buckets", 0, "allow at most `N` buckets")
	return cli.JSONFlag(c, &asJSON)
}

func printLimits(w io.Writer, l *adminapi.Limits) error {
	t := cli.Table(w)
	fmt.Fprintln(t, "ID\tNAME\tCONFIGURATION\tLIMIT\tBUCKETS\tLIMIT")
	for _, a := range l.Accounts {
		maxBytes, maxBuckets := "none", "none"
		if a.MaxBytes > 0 {
			maxBytes, maxBuckets = cli.BytesOf(a.MaxBytes), fmt.Sprint(a.MaxBuckets)
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%d\t%s\n", a.Account, a.Name, cli.BytesOf(a.Bytes), maxBytes, a.Buckets, maxBuckets)
	}
	fmt.Fprintf(t, "\nDefault limits: %s and %d buckets\n", cli.BytesOf(l.DefaultBytes), l.DefaultBuckets)
	fmt.Fprintf(t, "Control plane: %s of %s used\n", cli.BytesOf(l.UsedBytes), cli.BytesOf(l.CapacityBytes))
	return t.Flush()
}
