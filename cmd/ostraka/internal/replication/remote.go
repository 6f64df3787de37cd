package replication

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/textenc"
)

func remoteCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var listJSON, removeJSON bool
	c := cli.Group("remote", "Manage connections to other S3 stores",
		remoteSetCommand(p, e),
		remoteGrantCommand(p, e, &cobra.Command{
			Use: "grant NAME [BUCKET...]", Short: "Let an account replicate to a remote",
			Long: `Lets an account replicate its buckets to the given buckets of the remote NAME. If you specify no
BUCKET, the grant covers all buckets of the remote. A BUCKET that ends in * matches all names with
that prefix.

Replication uses the remote's credentials, so a grant lets the account's users overwrite and
delete objects in those remote buckets. No account has a grant by default.`,
			Example: "  ostraka admin remote grant dr 'research-*' --account research",
		}),
		remoteGrantCommand(p, e, &cobra.Command{
			Use: "revoke NAME [BUCKET...]", Short: "Revoke an account's permission to replicate to a remote",
			Long: `Revokes an account's permission to replicate to the given buckets of the remote NAME. If you
specify no BUCKET, the whole grant is revoked. Replication to those buckets stops, but the
replication rules are kept, and unsent object changes stay pending.`,
			Example: "  ostraka admin remote revoke dr --account research",
		}),
		cli.JSONFlag(&cobra.Command{
			Use: "list", Short: "List the remotes", Long: "Lists the remotes with their URLs and access keys. Secret keys are never shown.",
			Example: "  ostraka admin remote list", Args: cli.Exactly(0, "list takes no argument"),
			RunE: func(cmd *cobra.Command, _ []string) error {
				return cli.Show(cmd, p, e, cli.Request{Method: http.MethodGet, Path: "remotes"}, listJSON, printRemotes)
			},
		}, &listJSON),
		cli.JSONFlag(&cobra.Command{
			Use: "remove NAME", Short: "Remove a remote",
			Long:    "Removes the remote NAME, its credentials and the status of its import. The command fails while\nan import or a replication rule uses the remote.",
			Example: "  ostraka admin remote remove old", Args: cli.Exactly(1, "missing argument: remote name"),
			RunE: func(cmd *cobra.Command, args []string) error {
				r := cli.Request{Method: http.MethodPost, Path: "remotes/remove", Body: adminapi.RemoteName{Name: args[0]}}
				return cli.Show(cmd, p, e, r, removeJSON, printRemotes)
			},
		}, &removeJSON))
	c.Long = `A remote is the address of another S3 store, with credentials for it. "ostraka admin import" and
"ostraka admin compare" read from remotes, and "ostraka admin replication" writes to them. Only
operators can define remotes.`
	c.Example = `  ostraka admin remote set old https://minio.example.net --credentials-file minio-credentials
  ostraka admin remote list`
	return c
}

// remoteGrantCommand completes the command grant or revoke.
func remoteGrantCommand(p cli.Process, e *cli.Endpoint, c *cobra.Command) *cobra.Command {
	var asJSON bool
	var q adminapi.RemoteGrantRequest
	c.Args = func(cmd *cobra.Command, args []string) error {
		return cli.Exactly(max(len(args), 1), "missing argument: remote name")(cmd, args)
	}
	c.RunE = func(cmd *cobra.Command, args []string) error {
		q.Remote, q.Buckets = args[0], args[1:]
		return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "remotes/" + c.Name(), Body: q}, asJSON, printRemotes)
	}
	c.Flags().StringVar(&q.Account, "account", "", "name or ID of the `ACCOUNT` (default: the operator's account)")
	return cli.JSONFlag(c, &asJSON)
}

func remoteSetCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	var q adminapi.RemoteRequest
	var credentialsFile, profile, caFile string
	c := &cobra.Command{
		Use: "set NAME URL", Short: "Create or update a remote",
		Long: `Creates or replaces the remote NAME, after checking that the server can reach URL with the
credentials. The secret key is stored encrypted. The --credentials-file has the same format as
~/.aws/credentials:

  [default]
  aws_access_key_id = ACCESS_KEY
  aws_secret_access_key = SECRET_KEY

To renew the credentials, run the command again with all of its flags. Running imports and
replication switch to the new credentials.`,
		Example: "  ostraka admin remote set old https://minio.example.net --credentials-file minio-credentials",
		Args:    cli.Exactly(2, "expected two arguments: remote name and URL"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if q.Name, q.URL = args[0], args[1]; credentialsFile == "" {
				return errs.E("admin", errs.Invalid, "--credentials-file is required")
			}
			text, err := readTextFile(p, credentialsFile, 1<<20)
			if err != nil {
				return err
			}
			values, err := parseCredentials(text, profile)
			if err != nil {
				return err
			}
			q.AccessKey, q.SecretKey, q.SessionToken = values["aws_access_key_id"], values["aws_secret_access_key"], values["aws_session_token"]
			if q.Region = cmp.Or(q.Region, values["region"]); caFile != "" {
				if q.CA, err = readTextFile(p, caFile, 48<<10); err != nil {
					return err
				}
			}
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "remotes/set", Body: q}, asJSON, printRemotes)
		},
	}
	c.Flags().StringVar(&credentialsFile, "credentials-file", "", "AWS credentials `FILE` with the remote's keys; use - for standard input")
	c.Flags().StringVar(&profile, "profile", "", "`NAME` of the profile in the credentials file (default: \"default\", or the only profile)")
	c.Flags().StringVar(&q.Region, "remote-region", "", "`REGION` used to sign requests to the remote (default: looked up for each bucket)")
	c.Flags().StringVar(&caFile, "remote-ca", "", "PEM `FILE` containing the CA certificate used to verify the remote")
	c.Flags().StringVar(&q.Proxy, "remote-proxy", "", "`URL` of the proxy through which the server reaches the remote, in the syntax of HTTPS_PROXY")
	c.Flags().StringVar(&q.Addressing, "remote-addressing", "", "`STYLE` of bucket URLs: path (HOST/BUCKET), virtual (BUCKET.HOST) or auto (default: auto)")
	return cli.JSONFlag(c, &asJSON)
}

// readTextFile reads a file of at most limit bytes, or standard input for "-". It removes a byte-order
// mark and converts UTF-16.
func readTextFile(p cli.Process, name string, limit int64) (string, error) {
	from := io.Reader(p.Stdin)
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return "", &errs.Error{Op: "admin", Kind: errs.Invalid, Msg: "cannot read " + name, Err: err}
		}
		defer f.Close()
		from = f
	}
	raw, err := io.ReadAll(io.LimitReader(from, limit+1))
	if err != nil {
		return "", &errs.Error{Op: "admin", Kind: errs.Invalid, Msg: "cannot read " + name, Err: err}
	}
	if int64(len(raw)) > limit {
		return "", errs.E("admin", errs.Invalid, fmt.Sprintf("%s is larger than %s", name, cli.BytesOf(limit)))
	}
	text, err := textenc.Decode(raw)
	if err != nil {
		return "", errs.E("admin", errs.Invalid, name+": "+errs.Public(err))
	}
	return string(text), nil
}

// parseCredentials returns the settings of one profile of an AWS credentials file. An empty profile selects
// the default or only one. Its errors never quote a line, which could contain a secret.
func parseCredentials(text, profile string) (map[string]string, error) {
	invalid := func(format string, args ...any) (map[string]string, error) {
		return nil, errs.E("admin", errs.Invalid, "invalid credentials file: "+fmt.Sprintf(format, args...))
	}
	profiles, section := map[string]map[string]string{}, "default"
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line)
		name, value, isSetting := strings.Cut(line, "=")
		switch {
		case line == "" || line[0] == '#' || line[0] == ';':
		case line[0] == '[' && strings.Contains(line, "]"):
			section = strings.TrimSpace(strings.TrimPrefix(line[1:strings.Index(line, "]")], "profile "))
		case !isSetting:
			return invalid("line %d is neither [PROFILE] nor NAME = VALUE", i+1)
		default:
			if profiles[section] == nil {
				profiles[section] = map[string]string{}
			}
			profiles[section][strings.ToLower(strings.TrimSpace(name))] = strings.TrimSpace(value)
		}
	}
	if names := slices.Collect(maps.Keys(profiles)); profile == "" && len(names) == 1 {
		profile = names[0]
	}
	profile = cmp.Or(profile, "default")
	switch values := profiles[profile]; {
	case values == nil && len(profiles) > 0:
		return invalid("the profile %q is missing; select one with --profile", profile)
	case values["aws_access_key_id"] == "" || values["aws_secret_access_key"] == "":
		return invalid("the profile %q must set aws_access_key_id and aws_secret_access_key", profile)
	default:
		return values, nil
	}
}

func printRemotes(w io.Writer, l *adminapi.RemoteList) error {
	if len(l.Remotes) == 0 {
		_, err := fmt.Fprintln(w, "no remotes exist; create one with: ostraka admin remote set")
		return err
	}
	t := cli.Table(w)
	fmt.Fprintln(t, "NAME\tURL\tREGION\tACCESS KEY\tADDRESSING\tPROXY")
	for _, r := range l.Remotes {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\n", r.Name, r.URL, cmp.Or(r.Region, "automatic"), r.AccessKey,
			cmp.Or(r.Addressing, "automatic"), cmp.Or(r.Proxy, "none"))
	}
	header := "\nREMOTE\tGRANTED TO\tBUCKETS\n"
	for _, r := range l.Remotes {
		for _, g := range r.Grants {
			to := cmp.Or(g.AccountName, g.Account)
			if g.Source != "" {
				to += ", only bucket " + g.Source
			}
			if len(g.Prefixes) > 0 {
				to += fmt.Sprintf(", prefixes %q", g.Prefixes)
			}
			fmt.Fprintf(t, "%s%s\t%s\t%s\n", header, r.Name, to, strings.Join(g.Buckets, " "))
			header = ""
		}
	}
	return t.Flush()
}
