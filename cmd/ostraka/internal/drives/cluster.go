package drives

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster/trust"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
)

func clusterCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	return cli.Group("cluster", "Finalize upgrades and manage cluster secrets", finalizeCommand(p, e), rotateTrustCommand(p, e),
		generateSecretCommand(p), gatewaySecretCommand(p))
}

func rotateTrustCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON, now bool
	var file string
	c := &cobra.Command{
		Use:   "rotate secret|authority|gossip-key",
		Short: "Rotate the cluster secret, certificate authority or gossip key",
		Long: `Replaces one of the secrets that nodes use to trust each other:

  secret      The cluster secret, which allows a node to join. The new secret is printed or
              written to --file. Copy it to the --cluster-secret-file of every machine.
  authority   The certificate authority (CA) for node certificates. Rotation takes a week, so
              that every node has time to get a new certificate. If the CA's key was stolen,
              use --now, which takes seconds but can lock out nodes.
  gossip-key  The key that encrypts cluster membership messages.

If a drive or a node is stolen, rotate all three secrets and the root credentials ("ostraka
admin keys rotate").`,
		Example: `  ostraka admin cluster rotate secret --file /var/lib/ostraka/secret
  ostraka admin cluster rotate authority --now`,
		Args: cli.Exactly(1, "missing argument: secret, authority or gossip-key"),
		RunE: func(cmd *cobra.Command, args []string) error {
			q := adminapi.TrustRequest{What: args[0], Now: now}
			if now && q.What != "authority" || file != "" && q.What != "secret" {
				return errs.E("admin", errs.Invalid, "--now applies only to `rotate authority`, and --file only to `rotate secret`")
			}
			if q.What == "secret" && e.InTheClear() {
				fmt.Fprintln(p.Stderr, "ostraka: warning: the new secret is sent unencrypted; use HTTPS, or run this command on the server")
			}
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "cluster/rotate", Body: q}, asJSON, func(w io.Writer, n *adminapi.NewTrust) error {
				fmt.Fprintln(p.Stderr, n.Note)
				switch {
				case n.Secret == "":
					return nil
				case file != "":
					err := cli.ReplaceFile(p, file, n.Secret+"\n")
					if err != nil {
						// The new secret is already in effect, and this is the only copy.
						fmt.Fprintln(w, n.Secret)
					}
					return err
				}
				_, err := fmt.Fprintln(w, n.Secret)
				return err
			})
		},
	}
	c.Flags().BoolVar(&now, "now", false, "when rotating the CA, stop trusting the old CA immediately, even if some nodes still depend on it")
	c.Flags().StringVar(&file, "file", "", "when rotating the cluster secret, write the new secret to `FILE`, readable only by you")
	return cli.JSONFlag(c, &asJSON)
}

func generateSecretCommand(p cli.Process) *cobra.Command {
	return &cobra.Command{
		Use:   "generate-secret [FILE]",
		Short: "Generate the secret for a new cluster",
		Long: `Generates a cluster secret, and writes it to the new FILE, readable only by you. Without FILE, it
prints the secret. Copy it securely to the --cluster-secret-file of every node: anyone who has the
secret can join the cluster. This command needs no server.`,
		Example: `  ostraka admin cluster generate-secret /var/lib/ostraka/secret`,
		Args:    cobra.MaximumNArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			text := trust.NewSecret().Reveal() + "\n"
			if len(args) == 0 {
				_, err := io.WriteString(p.Stdout, text)
				return err
			}
			err := vfsx.MakePrivate(args[0], text)
			if errors.Is(err, fs.ErrExist) {
				return errs.E("admin", errs.Exists, args[0]+" already exists; to replace the secret of a cluster, run `ostraka admin cluster rotate secret`")
			}
			if err != nil {
				return &errs.Error{Op: "admin", Kind: errs.Invalid, Msg: "cannot write the cluster secret to " + args[0], Err: err}
			}
			return nil
		},
	}
}

func gatewaySecretCommand(p cli.Process) *cobra.Command {
	return &cobra.Command{
		Use:   "gateway-secret FILE",
		Short: "Create a secret that lets only gateways join the cluster",
		Long: `Reads the cluster secret from the local FILE, and prints a derived secret that admits gateways but
not nodes with drives. Use it as the --cluster-secret-file on gateway machines, so that a stolen
gateway cannot join as a storage node. Run this command again after you rotate the cluster secret.`,
		Example: `  ostraka admin cluster gateway-secret /var/lib/ostraka/secret > gateway-secret`,
		Args:    cli.Exactly(1, "missing argument: cluster secret file"),
		RunE: func(_ *cobra.Command, args []string) error {
			raw, err := os.ReadFile(args[0])
			if err != nil {
				return &errs.Error{Op: "admin", Kind: errs.NotFound, Msg: "cannot read the cluster secret file", Err: err}
			}
			s, err := trust.ParseSecret(raw)
			if err != nil {
				return err
			}
			_, err = fmt.Fprintln(p.Stdout, s.ForGateways().Reveal())
			return err
		},
	}
}
