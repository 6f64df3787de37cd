package accounts

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/recovery"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/recovery/backup"
)

// printMasterKeys prints the IDs of the master keys and where the keys are stored.
func printMasterKeys(w io.Writer, k *adminapi.MasterKeys) error {
	var text strings.Builder
	for _, id := range k.Keys {
		what := "decryption only"
		if id == k.InUse {
			what = "in use"
		}
		fmt.Fprintf(&text, "%s  %s\n", id, what)
	}
	switch {
	case !k.OnDrives:
		fmt.Fprintf(&text, "the keys are stored outside the drives; this node stores them in %s\n", k.File)
	case len(k.Moving) > 0:
		fmt.Fprintf(&text, "the keys stay on every drive until all nodes are started with --master-key-file; nodes that already use it: %s\n", strings.Join(k.Moving, ", "))
	case k.Wrapped:
		text.WriteString("the keys are stored on every drive, wrapped with MINIO_KMS_SECRET_KEY\n")
	default:
		text.WriteString("the keys are stored on every drive, so a stolen disk exposes the keys\n")
	}
	_, err := io.WriteString(w, text.String())
	return err
}

func listMasterKeysCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	c := &cobra.Command{
		Use:   "list",
		Short: "List the master keys and where they are stored",
		Long: `Shows the IDs of the master keys, which key is in use, and whether the keys are stored on the
drives. All server-managed encryption depends on these keys. The key material is not shown.`,
		Args: cli.Exactly(0, "list takes no argument; for a drive directory named list, write ./list"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodGet, Path: "master-keys"}, asJSON, printMasterKeys)
		},
	}
	return cli.JSONFlag(c, &asJSON)
}

func exportMasterKeysCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var file, fromBackup, identity string
	c := &cobra.Command{
		Use:   "export [--file FILE] [--from-backup BACKUP]",
		Short: "Export the master keys for safekeeping",
		Long: `Prints all master keys, or writes them to a file that only you can read. You can use the file as a
--master-key-file, or pass it to "ostraka admin keys import". If FILE already contains other
master keys, they are kept. Export the keys again after each rotation.

Warning: Without the master keys, encrypted data is permanently unreadable. Anyone who has the
keys can decrypt the data.

With --from-backup, the keys are extracted from a file created by "ostraka admin backup",
without contacting a server. Use this to recover a lost master key file. The backup must be
newer than the last rotation.`,
		Example: `  ostraka admin keys export --file /media/safe/master-keys
  sudo -u ostraka ostraka admin keys export --from-backup ostraka.backup --file /etc/ostraka/master-keys`,
		Args: cli.Exactly(0, "export takes no argument; for a drive directory named export, write ./export"),
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			var ring *crypt.Keyring
			if fromBackup != "" {
				ring, err = masterKeysOfBackup(fromBackup, identity)
			} else if identity != "" {
				err = errs.E("admin", errs.Invalid, "--identity requires --from-backup")
			} else {
				ring, err = fetchMasterKeys(cmd.Context(), p, e)
			}
			if err != nil {
				return err
			}
			if file != "" {
				return writeMasterKeys(p, file, ring)
			}
			_, err = p.Stdout.Write(ring.Encode())
			return err
		},
	}
	c.Flags().StringVar(&file, "file", "", "write the keys to `FILE`, readable only by you")
	c.Flags().StringVar(&fromBackup, "from-backup", "", "read the keys from the `BACKUP` file instead of a running server")
	c.Flags().StringVar(&identity, "identity", "", recovery.IdentityUsage)
	return c
}

func fetchMasterKeys(ctx context.Context, p cli.Process, e *cli.Endpoint) (*crypt.Keyring, error) {
	if e.InTheClear() {
		fmt.Fprintln(p.Stderr, "ostraka: warning: the master keys are sent unencrypted; use HTTPS, or run this command on the server")
	}
	var k adminapi.MasterKeyFile
	if _, err := e.Send(ctx, cli.Request{Method: http.MethodPost, Path: "master-keys/export"}, &k); err != nil {
		return nil, err
	}
	return crypt.ParseKeyring([]byte(k.Keys))
}

func masterKeysOfBackup(path, identity string) (*crypt.Keyring, error) {
	b, err := backup.Load(path, identity)
	if err != nil {
		return nil, err
	}
	if b.Keys == nil {
		return nil, errs.E("admin", errs.Invalid, "the backup contains no master keys: it was made before an upgrade was completed with `ostraka admin cluster finalize`")
	}
	return b.Keys, nil
}

// writeMasterKeys writes ring to a file. Keys that the file already holds are kept, because it may
// be their only copy.
func writeMasterKeys(p cli.Process, path string, ring *crypt.Keyring) error {
	if existing, err := readKeyring(path); err == nil {
		exported := len(ring.IDs())
		if ring, err = ring.Merge(existing); err != nil {
			return err
		}
		if kept := len(ring.IDs()) - exported; kept > 0 {
			fmt.Fprintf(p.Stderr, "ostraka: kept %d other master keys that %s already contained\n", kept, path)
		}
	}
	return cli.ReplaceFile(p, path, string(ring.Encode()))
}

func importMasterKeysCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON, toDrives bool
	c := &cobra.Command{
		Use:   "import [FILE] [--to-drives]",
		Short: "Import master keys from a file",
		Long: `Adds the master keys in FILE, which was created by "ostraka admin keys export". Use this command
to read data that another deployment encrypted. Imported keys are used only for decryption.

With --to-drives, the master keys are stored on every drive again instead of in each node's
--master-key-file. Afterward, restart the nodes without --master-key-file. If the server has
MINIO_KMS_SECRET_KEY, use "ostraka admin keys wrap" instead.`,
		Example: `  ostraka admin keys import /media/safe/master-keys
  ostraka admin keys import --to-drives`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			q := adminapi.MasterKeyFile{ToDrives: toDrives}
			switch {
			case len(args) == 0 && !toDrives:
				return errs.E("admin", errs.Invalid, "missing argument: master key file")
			case len(args) == 1:
				ring, err := readKeyring(args[0])
				if err != nil {
					return err
				}
				q.Keys = string(ring.Encode())
				if e.InTheClear() {
					fmt.Fprintln(p.Stderr, "ostraka: warning: the master keys are sent unencrypted; use HTTPS, or run this command on the server")
				}
			}
			return cli.Show(cmd, p, e, cli.Request{Method: http.MethodPost, Path: "master-keys/import", Body: q}, asJSON, printMasterKeys)
		},
	}
	c.Flags().BoolVar(&toDrives, "to-drives", false, "store all master keys on the drives again, instead of in each node's --master-key-file")
	return cli.JSONFlag(c, &asJSON)
}

func readKeyring(path string) (*crypt.Keyring, error) {
	raw, err := os.ReadFile(path)
	if err != nil {
		return nil, &errs.Error{Op: "admin", Kind: errs.Invalid, Msg: "cannot read the master key file", Err: err}
	}
	ring, err := crypt.ParseKeyring(raw)
	if err != nil {
		return nil, &errs.Error{Op: "admin", Kind: errs.Invalid, Msg: path + " is not a valid master key file", Err: err}
	}
	return ring, nil
}

func makeMasterKeyCommand(p cli.Process) *cobra.Command {
	return &cobra.Command{
		Use:   "make FILE",
		Short: "Create a master key file, or add a key to one",
		Long: `Creates FILE with a new master key, readable only by you. To start several nodes with the same
key, give each a copy of FILE as its --master-key-file. The command does not contact a server.

If FILE exists, a new key is added to it. This lets you rotate the key if the server cannot
write its key file: copy the updated file to all nodes, then run "ostraka admin keys rotate
--master".`,
		Example: `  ostraka admin keys make master-keys`,
		Args:    cli.Exactly(1, "missing argument: master key file"),
		RunE: func(_ *cobra.Command, args []string) error {
			key := crypt.NewKey()
			ring, err := readKeyring(args[0])
			switch {
			case errors.Is(err, os.ErrNotExist):
				ring, err = crypt.NewKeyring(key), nil
			case err == nil:
				ring, err = ring.Add(key)
			}
			if err == nil {
				err = cli.ReplaceFile(p, args[0], string(ring.Encode()))
			}
			if err == nil {
				_, err = fmt.Fprintf(p.Stdout, "%s now contains master key %s\n", args[0], key.ID())
			}
			return err
		},
	}
}
