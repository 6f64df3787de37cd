package accounts

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/client"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/duration"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rootkeys"
)

func accessKeyCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	c := cli.Group("access-key", "List, create, rotate and revoke the access keys of users",
		listAccessKeysCommand(p, e),
		createAccessKeyCommand(p, e),
		rotateAccessKeyCommand(p, e),
		disableAccessKeyCommand(p, e),
		enableAccessKeyCommand(p, e),
		deleteAccessKeyCommand(p, e),
	)
	c.Long = `These commands manage the access keys of the users in your account. They call the IAM API, and need
its permissions. To find the user of a key, they need iam:GetAccessKeyLastUsed, unless you pass
--user. For the root credentials, see "ostraka admin keys".`
	return c
}

func listAccessKeysCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	c := &cobra.Command{
		Use:   "list [USER]",
		Short: "List access keys with their user, state, restriction, expiry and last use",
		Long: `Lists the access keys of USER, or of all users in your account. A restricted key has a policy that
limits its user's permissions. A use through another node can take an hour to appear.

You need iam:ListAccessKeys and, without USER, iam:ListUsers. The last use is unknown without
iam:GetAccessKeyLastUsed.`,
		Example: "  ostraka admin access-key list\n  ostraka admin access-key list photo-app --json",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			api, err := e.Client()
			if err != nil {
				return err
			}
			var keys []listedKey
			if len(args) == 0 {
				keys, err = keysOfAccount(cmd.Context(), api)
			} else {
				keys, err = keysOfUser(cmd.Context(), api, args[0])
			}
			if err != nil {
				return err
			}
			if err := addLastUse(cmd.Context(), api, keys); err != nil {
				return err
			}

			if asJSON {
				return json.NewEncoder(p.Stdout).Encode(map[string][]listedKey{"access_keys": append([]listedKey{}, keys...)})
			}
			return printAccessKeys(p.Stdout, keys)
		},
	}
	c.Flags().BoolVar(&asJSON, "json", false, "print the keys as JSON")
	return c
}

func printAccessKeys(w io.Writer, keys []listedKey) error {
	t := cli.Table(w)
	fmt.Fprintln(t, "ACCESS KEY\tUSER\tSTATE\tRESTRICTED\tEXPIRES\tLAST USED")
	for _, key := range keys {
		user := key.User
		if user == "" {
			user = "(root)"
		}
		if key.UserDisabled {
			user += " (disabled)"
		}
		state := "active"
		if !key.Active {
			state = "inactive"
		} else if key.Expired {
			state = "expired"
		}
		restricted := "no"
		if key.Restricted {
			restricted = "yes"
		}
		lastUsed := cli.Moment(key.LastUsed)
		if key.LastUseUnknown {
			lastUsed = "unknown"
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\n", key.AccessKey, user, state, restricted, cli.Moment(key.Expires), lastUsed)
	}
	return t.Flush()
}

func createAccessKeyCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	var expiry string
	c := &cobra.Command{
		Use:   "create USER",
		Short: "Create an access key for an existing user",
		Long: `Creates an access key that has the permissions of USER, and prints it as shell exports. The secret
key is shown only once. A user can have two keys that never expire. A key that expires is a service
account, which cannot request temporary credentials or sign in to the console.

To replace a key, use "rotate", which keeps its limits. To create a user together with its key, use
"ostraka admin app-key". You need iam:CreateAccessKey.`,
		Example: "  ostraka admin access-key create ci\n  ostraka admin access-key create contractor --expires 7d",
		Args:    cli.Exactly(1, "missing argument: the name of the user"),
		RunE: func(cmd *cobra.Command, args []string) error {
			expires, err := parseExpiry(expiry, time.Now())
			if err != nil {
				return err
			}
			api, err := e.Client()
			if err != nil {
				return err
			}
			warnOfPlainSecret(p, e)
			key, err := createKey(cmd.Context(), api, args[0], expires)
			if err != nil {
				return err
			}
			return key.print(p.Stdout, asJSON)
		},
	}
	expiresFlag(c, &expiry)
	c.Flags().BoolVar(&asJSON, "json", false, "print the key as JSON")
	return c
}

func expiresFlag(c *cobra.Command, to *string) {
	c.Flags().StringVar(to, "expires", "", "`TIME` at which the key expires: a duration such as 7d, or a time such as 2030-01-31T00:00:00Z")
}

// parseExpiry parses the value of --expires. It returns the zero time for an empty value.
func parseExpiry(text string, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	expires, err := time.Parse(time.RFC3339, strings.TrimSpace(text))
	if err != nil {
		lifetime, err := duration.Parse(text)
		if err != nil {
			return time.Time{}, errs.E("admin", errs.Invalid,
				fmt.Sprintf("invalid --expires %q: expected a duration such as 7d, or a time such as 2030-01-31T00:00:00Z", text))
		}
		expires = now.Add(lifetime)
	}
	if !expires.After(now) {
		return time.Time{}, errs.E("admin", errs.Invalid, fmt.Sprintf("invalid --expires %q: the time must be in the future", text))
	}
	return expires, nil
}

func warnOfPlainSecret(p cli.Process, e *cli.Endpoint) {
	if e.InTheClear() {
		fmt.Fprintln(p.Stderr, "ostraka: warning: the new secret is sent unencrypted; use HTTPS, or run this command on the server")
	}
}

func (k *issuedKey) print(w io.Writer, asJSON bool) error {
	if asJSON {
		return json.NewEncoder(w).Encode(k)
	}
	if err := printKeys(w, rootkeys.Keys{Access: k.AccessKey, Secret: k.SecretKey}); err != nil {
		return err
	}
	if k.Restricted {
		fmt.Fprintln(w, "# The key is restricted by its own policy.")
	}
	return printExpiry(w, k.Expires)
}

func printExpiry(w io.Writer, expires *time.Time) error {
	if expires == nil {
		return nil
	}
	_, err := fmt.Fprintf(w, "# The key expires at %s.\n", cli.Moment(expires))
	return err
}

// selectedKey is the existing access key on which a command acts.
type selectedKey struct {
	api    *client.Client
	id     string
	user   string
	asJSON bool
}

// actOnKey completes a command whose argument is an access key ID.
func actOnKey(c *cobra.Command, e *cli.Endpoint, act func(context.Context, *selectedKey) error) *cobra.Command {
	var key selectedKey
	c.Args = cli.Exactly(1, "missing argument: the access key ID, as shown by `ostraka admin access-key list`")
	c.RunE = func(cmd *cobra.Command, args []string) (err error) {
		key.id = strings.TrimSpace(args[0])
		if key.api, err = e.Client(); err != nil {
			return err
		}
		if key.user == "" {
			if key.user, err = userOfKey(cmd.Context(), key.api, key.id); err != nil {
				return err
			}
		}
		return act(cmd.Context(), &key)
	}
	c.Flags().StringVar(&key.user, "user", "", "`NAME` of the key's user, if you may not look it up")
	c.Flags().BoolVar(&key.asJSON, "json", false, "print the result as JSON")
	return c
}

// parameters returns the IAM parameters that select the key.
func (k *selectedKey) parameters() url.Values {
	parameters := ofUser(k.user)
	parameters.Set("AccessKeyId", k.id)
	return parameters
}

// setStatus sets the key's status to Active or Inactive, and prints the result.
func (k *selectedKey) setStatus(ctx context.Context, w io.Writer, status string) error {
	parameters := k.parameters()
	parameters.Set("Status", status)
	if _, err := k.api.CallIAM(ctx, "UpdateAccessKey", parameters); err != nil {
		return err
	}
	return k.printState(w, strings.ToLower(status))
}

func (k *selectedKey) printState(w io.Writer, state string) error {
	if k.asJSON {
		return json.NewEncoder(w).Encode(map[string]string{"access_key": k.id, "user": k.user, "state": state})
	}
	_, err := fmt.Fprintf(w, "The access key %s is now %s.\n", k.id, state)
	return err
}

func rotateAccessKeyCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var keep time.Duration
	c := &cobra.Command{
		Use:   "rotate KEY",
		Short: "Replace an access key with one that has the same limits",
		Long: `Creates an access key with the user, the restriction and the expiry of KEY, and prints it as shell
exports. KEY and its sessions stop working immediately.

With --keep, KEY works for that much longer, but it can no longer use temporary credentials or the
console. To end it earlier, disable it. Do not use --keep for a key that has leaked.

KEY stays in the list until you delete it, so that "ostraka admin trace --user KEY" shows the clients
that still use it. You need iam:CreateAccessKey and iam:UpdateAccessKey.`,
		Example: "  ostraka admin access-key rotate AKIAIOSFODNN7EXAMPLE\n  ostraka admin access-key rotate AKIAIOSFODNN7EXAMPLE --keep 24h",
	}
	c.Flags().Var(duration.NewFlag(&keep), "keep", "`TIME` for which the old key keeps working, such as 24h (at most 30d)")
	return actOnKey(c, e, func(ctx context.Context, old *selectedKey) error {
		parameters := old.parameters()
		parameters.Set("KeepSeconds", strconv.FormatFloat(math.Ceil(keep.Seconds()), 'f', 0, 64))
		warnOfPlainSecret(p, e)
		key, err := callIAM[issuedKey](ctx, old.api, "RotateAccessKey", parameters)
		if err != nil {
			return err
		}
		if err := key.print(p.Stdout, old.asJSON); err != nil || old.asJSON {
			return err
		}

		fate := "no longer works"
		if keep > 0 {
			fate = "stops working by " + cli.Moment(new(time.Now().Add(keep)))
		}
		_, err = fmt.Fprintf(p.Stdout, "# The old key %s. To find its clients, run: ostraka admin trace --user '%s'\n", fate, cli.ShellQuoted(old.id))
		return err
	})
}

func disableAccessKeyCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	c := &cobra.Command{
		Use:     "disable KEY",
		Short:   "Deactivate an access key",
		Long:    `KEY and its sessions stop working immediately. You need iam:UpdateAccessKey.`,
		Example: "  ostraka admin access-key disable AKIAIOSFODNN7EXAMPLE",
	}
	return actOnKey(c, e, func(ctx context.Context, key *selectedKey) error { return key.setStatus(ctx, p.Stdout, "Inactive") })
}

func enableAccessKeyCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	c := &cobra.Command{
		Use:   "enable KEY",
		Short: "Activate an inactive access key",
		Long: `Activates KEY, but not its previous sessions. You cannot activate a key that has expired, or that
"rotate" has ended. You need iam:UpdateAccessKey.`,
		Example: "  ostraka admin access-key enable AKIAIOSFODNN7EXAMPLE",
	}
	return actOnKey(c, e, func(ctx context.Context, key *selectedKey) error {
		// IAM would change the status of an expired key, although the key would still not work.
		keys, err := keysOfUser(ctx, key.api, key.user)
		if err != nil && !errs.Is(err, errs.Denied) {
			return err
		}
		if listed := findListed(keys, key.id); listed != nil && listed.Expired {
			return errs.E("admin", errs.Precondition, "the access key has expired or was rotated: create another one with `ostraka admin access-key create`")
		}
		return key.setStatus(ctx, p.Stdout, "Active")
	})
}

func deleteAccessKeyCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	c := &cobra.Command{
		Use:   "delete KEY",
		Short: "Delete an access key permanently",
		Long: `Deletes KEY, and revokes its sessions. Logs and traces then show its clients as anonymous, so disable
the key first if you want to find them. You need iam:DeleteAccessKey.`,
		Example: "  ostraka admin access-key delete AKIAIOSFODNN7EXAMPLE",
	}
	return actOnKey(c, e, func(ctx context.Context, key *selectedKey) error {
		if _, err := key.api.CallIAM(ctx, "DeleteAccessKey", key.parameters()); err != nil {
			return err
		}
		return key.printState(p.Stdout, "deleted")
	})
}
