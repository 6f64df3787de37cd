package accounts

import (
	"fmt"
	"io"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/rootkeys"
)

// accountCommand manages tenant accounts.
func accountCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	c := cli.Group(
		"account",
		"Manage accounts: isolated tenants with their own buckets and users",
		accountListCommand(
			p,
			e,
		),
		accountKeyCommand(p, e, "create", "Create an account and print its root credentials", `Creates an account and prints the credentials of its root user as shell exports. The secret key
is shown only once.

Each account has its own buckets, users, roles and policies, which its root user manages with
"aws iam". All accounts share one namespace for bucket names.`, "missing argument: name of the new account", `  eval "$(ostraka admin account create research)"
  aws --endpoint-url http://127.0.0.1:9000 iam create-user --user-name ann`),
		accountKeyCommand(p, e, "key", "Replace the credentials of an account's root user", `Generates and prints new credentials for the root user of ACCOUNT (a name or ID). The old
credentials stop working immediately.`, "missing argument: account name or ID", `  eval "$(ostraka admin account key research)"`),
		accountChangeCommand(p, e, "close", "Disable all access keys and sessions of an account", `Closes ACCOUNT (a name or ID). Its buckets are kept, but are inaccessible until you reopen the
account.`, "closed"),
		accountSessionsCommand(p, e),
		accountLimitsCommand(p, e),
		accountChangeCommand(p, e, "open", "Reopen a closed account", `Reopens ACCOUNT (a name or ID). Its access keys work again. Sessions from before the account was
closed remain revoked.`, "reopened"),
		accountChangeCommand(p, e, "remove", "Delete a closed account that owns no buckets", `Permanently deletes ACCOUNT (a name or ID), including its users, groups, roles and policies.`, "removed"),
	)
	return c
}

func accountListCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	return cli.JSONFlag(&cobra.Command{
		Use: "list", Short: "List accounts", Args: cli.Exactly(0, "list takes no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			type answer struct{ Accounts []adminapi.AccountInfo }
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodGet, Path: "accounts"}, asJSON, func(w io.Writer, a *answer) error {
				t := cli.Table(w)
				fmt.Fprintln(t, "ID\tNAME\tBUCKETS\tSTATE")
				for _, x := range a.Accounts {
					state := "open"
					switch {
					case x.Operator:
						state = "operator account"
					case x.Closed != nil:
						state = "closed since " + x.Closed.Format("2006-01-02")
					}
					fmt.Fprintf(t, "%s\t%s\t%d\t%s\n", x.ID, x.Name, x.Buckets, state)
				}
				return t.Flush()
			})
		},
	}, &asJSON)
}

func accountKeyCommand(p cli.Process, e *cli.Endpoint, name, short, long, missing, example string) *cobra.Command {
	var asJSON bool
	use, q := " ACCOUNT", func(arg string) adminapi.AccountRequest { return adminapi.AccountRequest{Account: arg} }
	if name == "create" {
		use, q = " NAME", func(arg string) adminapi.AccountRequest { return adminapi.AccountRequest{Name: arg} }
	}
	return cli.JSONFlag(&cobra.Command{
		Use: name + use, Short: short, Long: long, Example: example, Args: cli.Exactly(1, missing),
		RunE: func(cmd *cobra.Command, args []string) error {
			if e.InTheClear() {
				fmt.Fprintln(p.Stderr, "ostraka: warning: the new secret is sent unencrypted; use HTTPS, or run this command on the server")
			}
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "accounts/" + name, Body: q(args[0])}, asJSON, func(w io.Writer, a *adminapi.NewAccount) error {
				fmt.Fprintf(p.Stderr, "account %s, %s\n", a.ID, a.Name)
				return printKeys(w, rootkeys.Keys{Access: a.AccessKey, Secret: a.SecretKey})
			})
		},
	}, &asJSON)
}

func accountSessionsCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var q adminapi.SessionsRequest
	c := &cobra.Command{
		Use: "end-sessions ACCOUNT", Short: "Revoke the temporary credentials of an account, user or role",
		Long: `Revokes the existing sessions of ACCOUNT (a name or ID). Access keys keep working, and new
sessions can still be created.`,
		Args: cli.Exactly(1, "missing argument: account name or ID"), Example: "  ostraka admin account end-sessions research --role backup",
		RunE: func(cmd *cobra.Command, args []string) error {
			q.Account = args[0]
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "accounts/end-sessions", Body: q}, false, func(w io.Writer, _ *struct{}) error {
				_, err := fmt.Fprintln(w, "sessions revoked")
				return err
			})
		},
	}
	c.Flags().StringVar(&q.User, "user", "", "revoke only the sessions of the user `NAME`")
	c.Flags().StringVar(&q.Role, "role", "", "revoke only the sessions of the role `NAME`")
	return c
}

func accountChangeCommand(p cli.Process, e *cli.Endpoint, name, short, long, done string) *cobra.Command {
	var asJSON bool
	return cli.JSONFlag(&cobra.Command{
		Use: name + " ACCOUNT", Short: short, Long: long, Args: cli.Exactly(1, "missing argument: account name or ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "accounts/" + name, Body: adminapi.AccountRequest{Account: args[0]}}, asJSON, func(w io.Writer, a *adminapi.AccountInfo) error {
				_, err := fmt.Fprintf(w, "account %s is %s", args[0], done)
				if a.Buckets > 0 {
					_, err = fmt.Fprintf(w, "; it owns %d buckets", a.Buckets)
				}
				fmt.Fprintln(w)
				return err
			})
		},
	}, &asJSON)
}
