package accounts

import (
	"io"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/errs"
)

func wrapMasterKeysCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	var file string
	c := &cobra.Command{
		Use:   "wrap --export FILE",
		Short: "Encrypt the master keys on the drives with MINIO_KMS_SECRET_KEY",
		Long: `Exports the master keys to FILE, and then encrypts their copies on the drives with the server's
MINIO_KMS_SECRET_KEY. Every node with drives must be online, and have the same value. The command
also completes a change of that key. If the nodes use --master-key-file, it moves the keys to the
drives; then restart the nodes without that flag.

Warning: From then on, the server starts only with that variable, or with FILE as its
--master-key-file. Keep both, and store neither on the drives.

Afterward, run "ostraka admin keys rotate --master", because the earlier copies might still be
recoverable from the disks. Then export the keys again.`,
		Example: `  ostraka admin keys wrap --export /media/safe/master-keys`,
		Args:    cli.Exactly(0, "wrap takes no argument; for a drive directory named wrap, write ./wrap"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if file == "" {
				return errs.E("admin", errs.Invalid, "missing flag: --export FILE, which receives a copy of the master keys")
			}
			ring, err := fetchMasterKeys(cmd.Context(), p, e)
			if err != nil {
				return err
			}
			if err := writeMasterKeys(p, file, ring); err != nil {
				return err
			}
			saved, err := readKeyring(file)
			if err != nil {
				return err
			}

			body := adminapi.MasterKeyFile{Keys: string(saved.Encode()), Wrap: true}
			request := cli.Request{Method: http.MethodPost, Path: "master-keys/import", Body: body}
			return cli.Show(cmd, p, e, request, asJSON, func(w io.Writer, k *adminapi.MasterKeys) error {
				if !k.Wrapped {
					return errs.E("admin", errs.Precondition, "the server has not wrapped the master keys: upgrade it, and try again")
				}
				return printMasterKeys(w, k)
			})
		},
	}
	c.Flags().StringVar(&file, "export", "", "first write the keys to `FILE`, readable only by you")
	return cli.JSONFlag(c, &asJSON)
}

func unwrapMasterKeysCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var asJSON bool
	c := &cobra.Command{
		Use:   "unwrap",
		Short: "Store the master keys on the drives in plaintext again",
		Long: `Reverses "ostraka admin keys wrap", so a stolen disk exposes the keys again. Afterward, you can
remove MINIO_KMS_SECRET_KEY. A node that is offline needs the variable for one more start.`,
		Example: `  ostraka admin keys unwrap`,
		Args:    cli.Exactly(0, "unwrap takes no argument; for a drive directory named unwrap, write ./unwrap"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			request := cli.Request{Method: http.MethodPost, Path: "master-keys/import", Body: adminapi.MasterKeyFile{Unwrap: true}}
			return cli.Show(cmd, p, e, request, asJSON, printMasterKeys)
		},
	}
	return cli.JSONFlag(c, &asJSON)
}
