package accounts

import (
	"fmt"
	"io"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

// acceptKMSKeyCommand ends the finding KMS_KEY_CHANGED for one key.
func acceptKMSKeyCommand(p cli.Process, e *cli.Endpoint) *cobra.Command {
	var sure bool
	c := &cobra.Command{
		Use:   "accept NAME",
		Short: "Accept that a Vault key has been replaced",
		Long: `Accepts Vault's current key NAME in place of the key that it had before, which clears the finding
KMS_KEY_CHANGED. Objects that were written with the old key stay unreadable. Restore the old key in
Vault instead, if you can. The command changes no object and no key.`,
		Example: "  ostraka admin keys accept ledger",
		Args:    cli.Exactly(1, "missing argument: key name"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := p.MayGoOn(sure, false); err != nil {
				return err
			}
			fmt.Fprintf(p.Stdout, "Objects that need the old key %s stay unreadable, and the doctor stops reporting the change.\n", args[0])
			if err := p.Ask(sure); err != nil {
				return err
			}
			q := cli.Request{Method: http.MethodPost, Path: "kms-keys/accept", Body: adminapi.KMSKey{Name: args[0]}}
			return cli.Show(cmd, p, e, q, false, func(w io.Writer, _ *adminapi.KMSKey) error {
				_, err := fmt.Fprintln(w, "accepted the new key; to find the objects that need the old one, run `ostraka admin heal start --watch`")
				return err
			})
		},
	}
	c.Flags().BoolVarP(&sure, "yes", "y", false, "do not ask for confirmation")
	return c
}
