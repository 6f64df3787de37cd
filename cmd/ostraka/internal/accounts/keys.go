package accounts

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/duration"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rootkeys"
)

// keysCommand prints the root credentials. Its subcommands manage root, master and named keys.
func keysCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	c := &cobra.Command{
		Use:   "keys [DRIVE]",
		Short: "Print or rotate the root credentials, and manage encryption keys",
		Long: `Prints the root credentials stored in the drive directory DRIVE, as shell exports. These are the
credentials generated at the first start, or by the latest rotation. If you omit DRIVE, the
drives in the local server's configuration file are used. If DRIVE is out of service, its
credentials may be outdated, so the command reads another drive of that server, or fails.

The command reads local files and does not contact a server. Its output contains the secret key.`,
		Example: `  eval "$(ostraka admin keys data/d1)"
  aws --endpoint-url http://127.0.0.1:9000 s3 ls
  eval "$(ostraka admin keys rotate --keep 24h)"`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var path string
			cfg, err := p.LocalServer()
			if len(args) == 0 {
				if cfg == nil || len(cfg.Drives) == 0 {
					const msg = "missing argument: drive directory (no readable server configuration was found on this machine)"
					return &errs.Error{Op: "admin", Kind: errs.Invalid, Msg: msg, Err: err}
				}
			} else if _, err := os.Stat(args[0]); errors.Is(err, os.ErrNotExist) && len(cli.SimilarCommands(cmd, args[0])) > 0 {
				return errs.E("admin", errs.Invalid, cli.UnknownCommand(cmd, args[0]))
			} else {
				path = filepath.Clean(args[0])
			}
			drives := cli.NewKeyFinder(cfg).Find(path)
			if err := drives.RequireUsable(); err != nil {
				return err
			}
			k, err := drives.Keys()
			if err != nil {
				return err
			}
			if k.IsZero() {
				return errs.E(
					"admin",
					errs.NotFound,
					filepath.Join(drives[0].Dir, rootkeys.FileName)+" does not exist: either the root credentials come from the server's environment, or this directory is not a drive",
				)
			}
			if drives[0].Use != cli.InService {
				fmt.Fprintf(p.Stderr, "no server has %s open; if the drive has missed a rotation, these credentials no longer work\n", drives[0].Dir)
			}
			return printKeys(p.Stdout, k)
		},
	}
	c.AddCommand(
		rotateKeysCommand(p, e),
		replaceKeysCommand(p),
		listMasterKeysCommand(p, e),
		exportMasterKeysCommand(p, e),
		importMasterKeysCommand(p, e),
		wrapMasterKeysCommand(p, e),
		unwrapMasterKeysCommand(p, e),
		makeMasterKeyCommand(p),
		namedKeysCommand(p, e),
		acceptKMSKeyCommand(p, e),
	)
	return c
}

func printKeys(w io.Writer, k rootkeys.Keys) error {
	_, err := fmt.Fprintf(cli.Unescaped(w), "export AWS_ACCESS_KEY_ID='%s'\nexport AWS_SECRET_ACCESS_KEY='%s'\n", cli.ShellQuoted(k.Access), cli.ShellQuoted(k.Secret))
	return err
}

func rotateKeysCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var keep time.Duration
	var asJSON, master bool
	c := &cobra.Command{
		Use:   "rotate [--keep TIME | --master]",
		Short: "Rotate the root credentials or the master key of a running deployment",
		Long: `Generates new root credentials and prints them as shell exports. The old credentials are revoked
on all nodes immediately, or after the time given by --keep. Gateways may accept them for another
minute. The credential file on each drive is updated too. An offline drive is updated when it
returns.

If a server's environment or configuration file sets root credentials, they override the
generated ones on that server. That server rejects this command, with an error that names the
settings to change.

With --master, the command generates a new master key for encrypting new data, and leaves the root
credentials unchanged. Old master keys are still needed to decrypt existing data, so do not delete
them. Back up the new key with "ostraka admin keys export".`,
		Example: `  eval "$(ostraka admin keys rotate)"     # Revoke leaked credentials immediately.
  ostraka admin keys rotate --keep 24h    # Give clients a day to switch.
  ostraka admin keys rotate --master`,
		Args: cli.Exactly(0, "rotate takes no argument; for a drive directory named rotate, write ./rotate"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if master {
				if keep != 0 {
					return errs.E("admin", errs.Invalid, "--keep applies only to root credentials: old master keys always remain available for decryption")
				}
				return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "master-keys/rotate"}, asJSON, printMasterKeys)
			}
			if e.InTheClear() {
				fmt.Fprintln(p.Stderr, "ostraka: warning: the new secret is sent unencrypted; use HTTPS, or run this command on the server")
			}
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "keys/rotate", Body: adminapi.KeysRequest{Keep: keep.Seconds()}}, asJSON, func(w io.Writer, k *adminapi.NewKeys) error {
				if k.FormerUntil != nil {
					fmt.Fprintf(p.Stderr, "the old credentials remain valid until %s\n", k.FormerUntil.Format(time.RFC3339))
				}
				return printKeys(w, rootkeys.Keys{Access: k.AccessKey, Secret: k.SecretKey})
			})
		},
	}
	c.Flags().Var(duration.NewFlag(&keep), "keep", "`TIME` for which the old credentials remain valid, such as 24h (at most 720h)")
	c.Flags().BoolVar(&master, "master", false, "rotate the master key instead of the root credentials")
	return cli.JSONFlag(c, &asJSON)
}

func replaceKeysCommand(p cli.Process) *cobra.Command {
	return &cobra.Command{
		Use:   "replace DRIVE",
		Short: "Reset lost root credentials by writing new ones to a local drive",
		Long: `Generates new root credentials, prints them, and saves them in the drive directory DRIVE, in a
file that only its owner can read. The server loads the file, and then deletes it. All previous
root credentials are revoked. If DRIVE is out of service, the command uses another drive of that
server, or fails.

If the server is running, the command waits until the new credentials work. After 30 seconds, it
deletes the file and fails. A stopped server loads the file at its next start, unless the drive has
missed a rotation of the keys.

The command needs no credentials, because write access to a drive already gives full control.
Run it as the server's user.`,
		Example: `  eval "$(sudo -u ostraka ostraka admin keys replace /mnt/d1)"`,
		Args:    cli.Exactly(1, "missing argument: drive directory"),
		RunE: func(cmd *cobra.Command, args []string) error {
			args = cli.DriveDirs(args)
			if _, err := os.Stat(filepath.Join(args[0], disk.IdentityFile)); errors.Is(err, os.ErrPermission) {
				return errs.As("admin", errs.Invalid, err)
			} else if err != nil {
				return errs.E("admin", errs.NotFound, args[0]+" is not an Ostraka drive")
			}
			k := rootkeys.Generate()
			cfg, _ := p.LocalServer() // The command also works without a configuration file.
			drives := cli.NewKeyFinder(cfg).Find(filepath.Clean(args[0]))
			if err := drives.ReplaceKeys(cmd.Context(), k); err != nil {
				return err
			}
			if drives[0].Use != cli.InService {
				fmt.Fprintf(p.Stderr, "no server has %s open; the credentials take effect when the server starts with that drive, "+
					"unless the drive has missed a rotation. After the start, check that they work; "+
					"otherwise repeat this command while the server runs\n", drives[0].Dir)
			}
			return printKeys(p.Stdout, k)
		},
	}
}
